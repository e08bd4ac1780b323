//! Invalid configurations are rejected with an error that says what to do.

use std::time::Duration;

use raft_cluster::rules::Core;
use raft_cluster::service::{Options, Service, StartError};
use raft_cluster::{Config, ConfigError, Index, Machine, NodeId, Stored};
use tempfile::TempDir;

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

struct Stateless;

impl Machine for Stateless {
    type Answer = ();

    fn apply(&mut self, _: Index, _: &[u8]) {}

    fn snapshot(&self) -> Vec<u8> {
        Vec::new()
    }

    fn restore(&mut self, _: &[u8]) {}
}

fn start_service(configure: impl FnOnce(&mut Config)) -> Result<(), StartError> {
    let directory = TempDir::new().unwrap();
    let mut options = Options::new(1, directory.path(), "127.0.0.1:0".parse().unwrap());
    configure(&mut options.raft);
    Service::start(options, Stateless).map(drop)
}

/// An entry that the network cannot carry would block all later ones.
#[test]
fn a_service_rejects_limits_that_its_network_cannot_carry() {
    const LIMIT: usize = 64 << 20;
    for (name, result) in [
        ("uncommitted", start_service(|config| config.uncommitted = LIMIT + 1)),
        ("batch", start_service(|config| config.batch = LIMIT + 1)),
        ("chunk", start_service(|config| config.chunk = LIMIT + 1)),
    ] {
        let error = result.unwrap_err().to_string();
        assert!(error.contains(name) && error.contains("at most 64 MiB"), "{error}");
    }
    let at_the_limit = start_service(|config| {
        config.uncommitted = LIMIT;
        config.batch = LIMIT;
        config.chunk = LIMIT;
    });
    at_the_limit.unwrap();
}
