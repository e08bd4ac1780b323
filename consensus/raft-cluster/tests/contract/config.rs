//! Invalid configurations are rejected with an error that says what to do.

use std::time::Duration;

use raft_cluster::rules::Core;
use raft_cluster::{Config, ConfigError, NodeId, Stored};

use crate::test_node::ms;

fn founders_error(id: NodeId, founders: &[NodeId]) -> String {
    Config::new(id, founders.iter().copied()).unwrap_err().to_string()
}

fn start(configure: impl FnOnce(&mut Config)) -> Result<Core, ConfigError> {
    let mut config = Config::new(1, 1..=3).unwrap();
    configure(&mut config);
    Core::new(config, Stored::default(), ms(0))
}

fn start_with_timeouts(heartbeat: Duration, election: Duration) -> Result<Core, ConfigError> {
    start(|config| {
        config.heartbeat = heartbeat;
        config.election = election;
    })
}

#[test]
fn an_invalid_list_of_founders_is_rejected() {
    assert_eq!(
        founders_error(4, &[1, 2, 3]),
        "node 4 is not among the founders; add it to them, or let it join"
    );
    assert_eq!(founders_error(1, &[1, 2, 2]), "node 2 is listed twice; give each node its own ID");
    assert_eq!(founders_error(1, &[1, 1]), "node 1 is listed twice; give each node its own ID");
    assert_eq!(
        founders_error(1, &[]),
        "there are no founders; list them, or let this node join an existing cluster"
    );
    for founders in [&[0, 1, 2][..], &[0]] {
        assert_eq!(founders_error(1, founders), "0 is not a valid node ID; IDs start at 1");
    }
    assert_eq!(Config::joining(0), Err(ConfigError::ZeroId));
    assert!(Config::new(3, [3, 1, 2]).is_ok(), "the order does not matter");
}

#[test]
fn invalid_timeouts_are_rejected() {
    for (heartbeat, election) in [
        (ms(0), ms(150)),
        (ms(50), ms(0)),
        (ms(50), ms(99)),
        (ms(150), ms(150)),
        (Duration::from_nanos(1), ms(150)),
        (ms(50), Duration::MAX),
    ] {
        let error = start_with_timeouts(heartbeat, election).unwrap_err();
        assert_eq!(error, ConfigError::InvalidTimeouts { heartbeat, election });
        assert!(error.to_string().contains("at least two heartbeats"), "{error}");
    }
    start_with_timeouts(Duration::from_micros(1), Duration::from_micros(2)).unwrap();
}

#[test]
fn a_message_size_of_zero_is_rejected() {
    assert_eq!(start(|config| config.batch = 0).unwrap_err(), ConfigError::ZeroLimit);
    assert_eq!(start(|config| config.chunk = 0).unwrap_err(), ConfigError::ZeroLimit);
}
