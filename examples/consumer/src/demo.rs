//! A demonstration on the mock cluster that is built into librdkafka. It speaks Kafka's protocol on
//! a loopback port, and keeps its records in memory.

use std::time::Duration;

use rdkafka::ClientConfig;
use rdkafka::mocking::MockCluster;
use rdkafka::producer::{BaseProducer, BaseRecord, Producer as _};

use crate::kafka;
use crate::workers::Settings;

const TOPIC: &str = "orders";
const SCRIPT: &str = r#"
    if [ "$KEY" = alice ]; then sleep 2; else sleep 0.5; fi
    echo "$KEY: $(cat)"
"#;

/// Publishes the orders of three customers to one partition, and consumes them until Ctrl-C.
pub(crate) async fn run(mut settings: Settings) -> anyhow::Result<()> {
    let cluster = MockCluster::new(1)?;
    cluster.create_topic(TOPIC, 1, 1)?;
    let brokers = cluster.bootstrap_servers();
    tracing::info!("started a mock Kafka cluster at {brokers}; joining it takes three seconds");

    let producer: BaseProducer = ClientConfig::new().set("bootstrap.servers", &brokers).create()?;
    for step in ["ordered", "paid", "shipped"] {
        for customer in ["alice", "bob", "carol"] {
            let record = BaseRecord::to(TOPIC).key(customer).payload(step);
            producer.send(record).map_err(|(error, _record)| error)?;
        }
    }
    producer.flush(Duration::from_secs(30))?;
    tracing::info!("published nine records, of which alice's are slow; Ctrl-C stops");

    if settings.command.is_empty() {
        settings.command = ["sh", "-c", SCRIPT].map(String::from).to_vec();
    }
    kafka::consume(&brokers, TOPIC, "demo", settings).await
}
