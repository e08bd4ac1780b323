//! Runs the program against RabbitMQ and, with the feature `kafka`, against Kafka.

mod guarantees;
mod harness;
#[cfg(feature = "kafka")]
mod kafka;
mod rabbit;
