//! Runs the program against RabbitMQ and, with the feature `kafka`, against Kafka.

mod guarantees;
mod harness;
#[cfg(feature = "kafka")]
mod kafka;
#[cfg(feature = "kafka")]
mod kafka_chaos;
mod rabbit;

/// Makes the test report say that the tests of Kafka were left out.
#[cfg(not(feature = "kafka"))]
#[test]
#[ignore = "compiles a large C library, so `.ci/nightly kafka` runs it"]
fn kafka() {
    test_support::report_skip("consumer on Kafka: the feature `kafka` is off");
}
