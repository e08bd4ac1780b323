//! Searches for a run in which a whole cluster breaks one of Raft's guarantees.
//!
//! Each test allows more to go wrong than the one before. They are the stages of the project "Build
//! it yourself" too, so they must accept every correct implementation of the API of `figure2.rs`.
//!
//! Steps that are chosen uniformly almost never add up to four elections that are each interrupted
//! at the right moment, as in Figure 8 of the paper. So a run consists of short terms of office,
//! each within a bare majority, with random steps in between.

use std::{env, fs};

use raft::figure2::{ELECTION_TIMEOUT, Term};
use simnet::Rng;
use simnet::diagram::name;
use simnet::search::{Run, Verdict, search};

use crate::invariants::{Action, Cluster, Stage};

/// Small clusters give the shortest runs, but some bugs need an even size, or five nodes.
const SIZES: [usize; 8] = [3, 3, 3, 3, 3, 3, 4, 5];
/// Orderly runs reach the deepest states, and disorderly ones find the races within one term.
const STYLES: [Style; 4] = [
    Style { terms: 6, max_random_steps: 0 },
    Style { terms: 6, max_random_steps: 4 },
    Style { terms: 4, max_random_steps: 12 },
    Style { terms: 1, max_random_steps: 100 },
];
/// A candidate may first have to step down as a leader, and then to catch up with the term.
const ATTEMPTS_PER_ELECTION: usize = 3;
/// A healthy cluster falls silent long before it has exchanged this number of messages in one tick.
const MAX_MESSAGES: usize = 200;
/// This leaves time for many elections. A correct cluster never splits its votes in all of them.
const MAX_RECOVERY_TICKS: u32 = 15 * ELECTION_TIMEOUT.end;

struct Style {
    terms: usize,
    max_random_steps: u64,
}

#[test]
fn one_leader_is_elected_per_term() {
    check(Stage::Election, 1_000);
}

#[test]
fn a_leader_replicates_its_log_over_an_unreliable_network() {
    check(Stage::Replication, 150);
}

#[test]
fn committed_entries_survive_changes_of_leader() {
    check(Stage::Safety, 2_500);
}

#[test]
fn votes_and_committed_entries_survive_restarts() {
    check(Stage::Persistence, 400);
}

#[test]
fn a_majority_commits_again_once_the_faults_end() {
    check(Stage::Liveness, 400);
}

fn check(stage: Stage, runs: u64) {
    let start = |seed| Cluster::new(stage, SIZES[seed as usize % SIZES.len()], seed);
    let Err(diagram) = search(runs, start) else { return };
    // The runner of the projects shows this file in the browser.
    if let Some(path) = env::var_os("PROJECT_DIAGRAM") {
        fs::write(path, diagram.html()).expect("the diagram can be written");
    }
    panic!("{diagram}");
}

/// Lets one node after another try to lead, and interrupts each of them.
pub(crate) fn disturb(run: &mut Run<Cluster>, rng: &mut Rng) -> Verdict {
    let &Style { terms, max_random_steps } = rng.pick(&STYLES).unwrap();
    for _ in 0..terms {
        let group = choose_majority(run.cluster(), rng);
        let leader = group[0];
        campaign(run, leader, &group)?;
        if run.cluster().stage >= Stage::Persistence && rng.chance(300) {
            run.act(*rng.pick(&group).unwrap(), Action::Restart)?;
        }
        take_random_steps(run, rng.below(max_random_steps), rng)?;

        for _ in 0..=rng.below(2) {
            if rng.chance(500) {
                run.act(leader, Action::Propose)?;
            }
            if rng.chance(400) {
                replicate(run, leader, &group, 1 + rng.below(3))?;
            }
        }
        take_random_steps(run, rng.below(max_random_steps), rng)?;
    }
    Ok(())
}

/// Returns a bare majority. Its first node is the next candidate.
fn choose_majority(cluster: &Cluster, rng: &mut Rng) -> Vec<usize> {
    let mut nodes: Vec<_> = cluster.nodes().collect();
    nodes.sort_by_cached_key(|_| rng.next());
    if cluster.stage == Stage::Replication {
        nodes.sort_by_key(|&node| node != 0);
    } else if rng.chance(800) {
        // The most dangerous candidate lacks a committed entry. The most dangerous voter has none
        // of the recent ones, so the previous leader comes last.
        nodes.sort_by_key(|&node| {
            (cluster.has_all_committed(node), cluster.is_current_leader(node))
        });
    }
    nodes.truncate(cluster.majority());
    nodes
}

/// Stops as soon as the candidate has won, before the others hear of it.
fn campaign(run: &mut Run<Cluster>, candidate: usize, group: &[usize]) -> Verdict {
    for _ in 0..ATTEMPTS_PER_ELECTION {
        run.delay_all();
        // A stale leader learns of the new term from the replies to its heartbeats.
        let is_leader = run.cluster().is_leader(candidate);
        run.act(candidate, if is_leader { Action::Tick } else { Action::Timeout })?;
        for _ in 0..MAX_MESSAGES {
            if run.cluster().is_current_leader(candidate) {
                return Ok(());
            }
            let was_delivered = run.deliver_next(group)?;
            if !was_delivered {
                break;
            }
        }
    }
    Ok(())
}

fn replicate(run: &mut Run<Cluster>, leader: usize, group: &[usize], rounds: u64) -> Verdict {
    for _ in 0..rounds {
        run.act(leader, Action::Tick)?;
        deliver_all(run, group)?;
    }
    Ok(())
}

fn take_random_steps(run: &mut Run<Cluster>, count: u64, rng: &mut Rng) -> Verdict {
    let stage = run.cluster().stage;
    let nodes: Vec<_> = run.cluster().nodes().collect();
    for _ in 0..count {
        let node = rng.below(nodes.len() as u64) as usize;
        match rng.below(10) {
            0 | 1 if stage != Stage::Replication => run.act(node, Action::Timeout)?,
            2 if stage >= Stage::Persistence => run.act(node, Action::Restart)?,
            3 => run.act(node, Action::Propose)?,
            4 if run.cluster().is_leader(node) => run.act(node, Action::Tick)?,
            5 | 6 => run.deliver_any(usize::MAX, rng)?,
            _ => run.deliver_any(2 * nodes.len(), rng)?,
        }
    }
    Ok(())
}

/// Returns whether the group has fallen silent.
fn deliver_all(run: &mut Run<Cluster>, group: &[usize]) -> Result<bool, String> {
    for _ in 0..MAX_MESSAGES {
        let was_delivered = run.deliver_next(group)?;
        if !was_delivered {
            return Ok(true);
        }
    }
    Ok(false)
}

/// Lets time pass for a bare majority whose messages all arrive. It must commit a new command.
pub(crate) fn recover(run: &mut Run<Cluster>) -> Verdict {
    if matches!(run.cluster().stage, Stage::Safety | Stage::Persistence) {
        return Ok(());
    }
    let group: Vec<_> = (0..run.cluster().majority()).collect();
    let names: Vec<_> = group.iter().map(|&node| name(node).to_string()).collect();
    let stuck = |problem: &str| {
        let names = names.join(" and ");
        Err(format!("No progress, although {names} are a majority and in contact: {problem}."))
    };

    run.delay_all();
    let mut term_of_leader: Option<Term> = None;
    let mut ticks_left = 0;
    for _ in 0..MAX_RECOVERY_TICKS {
        let is_silent = deliver_all(run, &group)?;
        if !is_silent {
            return stuck("they never stop answering each other's messages");
        }

        let cluster = run.cluster();
        let term = group.iter().map(|&node| cluster.term(node)).max();
        let leads = |node: &usize| cluster.is_leader(*node) && Some(cluster.term(*node)) == term;
        if let Some(leader) = group.iter().copied().find(leads) {
            if term != term_of_leader {
                term_of_leader = term;
                // A leader may go back through its log, and forward again, by one entry per tick.
                ticks_left = 2 * cluster.log(leader).len() + ELECTION_TIMEOUT.end as usize;
                run.act(leader, Action::Propose)?;
                continue;
            }
            let Some(problem) = find_missing_progress(cluster, leader, &group) else {
                return Ok(());
            };
            if ticks_left == 0 {
                return stuck(&problem);
            }
            ticks_left -= 1;
        }
        for &node in &group {
            run.act(node, Action::Tick)?;
        }
    }
    stuck(match term_of_leader {
        None => "they hold one election after another, and no candidate wins",
        Some(_) => "every leader is deposed before it has committed a command",
    })
}

/// Returns the first thing that has yet to happen for the leader's last entry to be applied.
fn find_missing_progress(cluster: &Cluster, leader: usize, group: &[usize]) -> Option<String> {
    let find =
        |test: &dyn Fn(usize) -> bool| group.iter().copied().find(|&node| test(node)).map(name);
    let log = cluster.log(leader);
    let last = log.len();
    let leader_name = name(leader);

    if let Some(node) = find(&|node| !cluster.follows(node, leader)) {
        Some(format!("`leader()` on {node} never returns {leader_name}"))
    } else if let Some(node) = find(&|node| !cluster.log(node).starts_with(log)) {
        Some(format!("the log of {node} never catches up with that of its leader {leader_name}"))
    } else if cluster.commit_index(leader) < last {
        Some(format!("they all have entry {last}, but their leader {leader_name} never commits it"))
    } else {
        let node = find(&|node| cluster.commit_index(node) < last)?;
        Some(format!("{leader_name} has committed entry {last}, but {node} never does"))
    }
}
