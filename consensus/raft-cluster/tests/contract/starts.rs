//! Configurations with which no node starts.

use std::time::Duration;

use raft_cluster::rules::Core;
use raft_cluster::{Config, ConfigError, NodeId, Stored};

use crate::solo::ms;

fn list(id: NodeId, founders: &[NodeId]) -> String {
    Config::new(id, founders.iter().copied()).expect_err("the list is bad").to_string()
}

#[test]
fn a_bad_peer_list_is_refused_and_says_what_to_do() {
    assert_eq!(
        list(4, &[1, 2, 3]),
        "node 4 is not among the founders; add it to them, or let it join"
    );
    assert_eq!(list(1, &[1, 2, 2]), "node 2 is listed twice; give each node its own ID");
    assert_eq!(list(1, &[1, 1]), "node 1 is listed twice; give each node its own ID");
    assert_eq!(
        list(1, &[]),
        "there are no founders; list them, or let this node join an existing cluster"
    );
    for founders in [&[0, 1, 2][..], &[0]] {
        assert_eq!(list(1, founders), "0 is not a valid node ID; IDs start at 1");
    }
    assert_eq!(Config::joining(0), Err(ConfigError::ZeroId));
    assert!(Config::new(3, [3, 1, 2]).is_ok(), "the order is nobody's business");
}

fn refused(change: impl FnOnce(&mut Config)) -> String {
    let mut config = Config::new(1, 1..=3).expect("the list is good");
    change(&mut config);
    Core::new(config, Stored::default(), ms(0)).expect_err("it makes no sense").to_string()
}

#[test]
fn waits_that_make_no_sense_are_refused() {
    let cases: [(Duration, Duration); 6] = [
        (ms(0), ms(150)),
        (ms(50), ms(0)),
        (ms(50), ms(99)),
        (ms(150), ms(150)),
        (Duration::from_nanos(1), ms(150)),
        (ms(50), Duration::MAX),
    ];
    for (heartbeat, election) in cases {
        let said = refused(|config| (config.heartbeat, config.election) = (heartbeat, election));
        let waits = format!(
            "the heartbeat interval is {heartbeat:?} and the election timeout {election:?}"
        );
        assert!(said.starts_with(&waits) && said.contains("at least two heartbeats"), "{said}");
    }
    let mut least = Config::new(1, 1..=3).expect("the list is good");
    (least.heartbeat, least.election) = (Duration::from_micros(1), Duration::from_micros(2));
    assert!(Core::new(least, Stored::default(), ms(0)).is_ok());
}

#[test]
fn limits_under_which_nothing_could_be_sent_are_refused() {
    assert!(refused(|config| config.batch = 0).contains("nothing could be sent"));
    assert!(refused(|config| config.chunk = 0).contains("nothing could be sent"));
}
