//! Kills coordinators of both variants and two PostgreSQL servers at random.
//!
//! Each transfer updates one hot row and inserts its random ID on both servers, so the two tables
//! must be equal at the end. `CHAOS_SECONDS=600` makes the run longer.

use std::collections::BTreeSet;
use std::path::Path;
use std::sync::Arc;
use std::time::{Duration, Instant};
use std::{env, thread};

use test_support::{Process, chaos_duration, report};
use two_phase_commit::log::DiskLog;
use two_phase_commit::{CommitError, Operation, Participant, Postgres, PrepareError};

use super::{CREATE_ACCOUNT, Coordinator, VARIANTS, block_on, connect, update, wait_until};
use crate::chaos::{RETRY_DELAY, sleep_up_to};

#[test]
fn random_kills_leave_no_transaction_half_committed() {
    let start = || block_on(test_support::Postgres::start("two-phase commit under chaos"));
    let (Some(one), Some(two)) = (start(), start()) else { return };
    let mut servers = [one, two];
    let urls = servers.each_ref().map(test_support::Postgres::url);
    for url in &urls {
        let tables = format!("{CREATE_ACCOUNT}; CREATE TABLE transfers (id bigint PRIMARY KEY)");
        connect(url).batch_execute(&tables).unwrap();
    }
    let folder = tempfile::tempdir().unwrap();

    let lines = block_on(inject_faults(&mut servers, folder.path()));

    let [one, two] = open_databases(&urls);
    let _recovery = Coordinator::open("lock", DiskLog::open(&folder).unwrap(), &[&one, &two]);
    wait_until(|| [&one, &two].iter().all(|database| database.in_doubt().unwrap().is_empty()));

    let [first, second] = urls.map(|url| {
        let rows = connect(&url).query("SELECT id FROM transfers", &[]).unwrap();
        rows.iter().map(|row| row.get(0)).collect::<BTreeSet<i64>>()
    });
    let half_committed: Vec<_> = first.symmetric_difference(&second).collect();
    assert!(half_committed.is_empty(), "half committed: {half_committed:?}");
    for line in &lines {
        let (outcome, id) = line.split_once(' ').unwrap();
        assert_eq!(first.contains(&id.parse().unwrap()), outcome == "committed", "{line}");
    }
    println!("{} commits", first.len());
}

/// Returns the outcomes that the coordinators have reported.
async fn inject_faults(servers: &mut [test_support::Postgres; 2], folder: &Path) -> Vec<String> {
    let end = Instant::now() + chaos_duration(8);
    let mut lines = Vec::new();
    let mut rounds = 0;
    let mut server_kills = 0;

    while Instant::now() < end || rounds < 10 {
        let urls = servers.each_ref().map(test_support::Postgres::url);
        let variables = [
            ("VARIANT", VARIANTS[rounds % 2]),
            ("FOLDER", folder.to_str().unwrap()),
            ("FIRST_URL", &urls[0]),
            ("SECOND_URL", &urls[1]),
        ];
        let mut process =
            Process::start("two_phase_commit::chaos::coordinator_process", &variables);
        // A commit shows that the previous round's locks are gone.
        lines.push(format!("committed {}", process.wait_for("committed ").await));

        for server in servers.iter_mut().filter(|_| fastrand::u8(..5) == 0) {
            sleep_up_to(Duration::from_millis(100)).await;
            server.kill();
            server_kills += 1;
            // Otherwise the server stays down until the coordinator is dead too.
            if fastrand::bool() {
                server.ensure_running().await;
                sleep_up_to(Duration::from_secs(2)).await;
            }
        }
        sleep_up_to(Duration::from_millis(200)).await;
        lines.extend(process.kill().await);

        for server in servers.iter_mut() {
            server.ensure_running().await;
        }
        rounds += 1;
    }
    println!("{rounds} kills of a coordinator, {server_kills} of a server");
    lines
}

fn open_databases(urls: &[String; 2]) -> [Arc<Postgres>; 2] {
    [0, 1].map(|id| Arc::new(Postgres::new(id as u64, &urls[id], Duration::from_secs(5)).unwrap()))
}

#[test]
#[ignore = "the chaos test runs this as a child process"]
#[expect(clippy::disallowed_methods, reason = "a server that is down can only be polled")]
fn coordinator_process() {
    let Ok(variant) = env::var("VARIANT") else { return };
    let [one, two] =
        open_databases(&["FIRST_URL", "SECOND_URL"].map(|name| env::var(name).unwrap()));
    let log = DiskLog::open(env::var("FOLDER").unwrap()).unwrap();
    let coordinator = Coordinator::open(&variant, log, &[&one, &two]);

    let client = || {
        loop {
            let id = fastrand::i64(0..);
            match coordinator.commit([record(&one, id), record(&two, id)]) {
                Ok(()) => report(&format!("committed {id}")),
                Err(CommitError::Aborted { .. }) => {
                    report(&format!("aborted {id}"));
                    thread::sleep(RETRY_DELAY);
                }
                Err(CommitError::LogFailed) => panic!("the log has failed"),
            }
        }
    };
    thread::scope(|scope| {
        for _ in 0..4 {
            scope.spawn(client);
        }
    });
}

fn record(database: &Postgres, id: i64) -> Operation<'_> {
    database.operation(move |db| {
        db.execute("INSERT INTO transfers VALUES ($1)", &[&id])?;
        update(db, 1)?;
        if fastrand::u8(..20) == 0 {
            Err(PrepareError::VotedNo("by chance".into()))
        } else {
            Ok(())
        }
    })
}
