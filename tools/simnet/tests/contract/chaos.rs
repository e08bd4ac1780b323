//! Random fault injection, and running many seeds.

use std::env;
use std::process::{Command, Output};

use simnet::{Chaos, Fault, World, seeds};

use crate::peer::{Peer, busy_world, idle_world, ms, received, send};

/// Injects the default faults for five seconds.
fn after_chaos(mut world: World<Peer>) -> World<Peer> {
    Chaos::default().run(&mut world, ms(5_000), |_| ());
    world
}

fn recorded_world(seed: u64) -> World<Peer> {
    let mut world = busy_world(seed);
    world.record();
    world
}

#[test]
fn the_same_seed_gives_the_same_run_whether_or_not_it_is_recorded() {
    let world = after_chaos(recorded_world(1));
    assert!(world.trace().lines().count() > 1_000);
    assert_eq!(after_chaos(recorded_world(1)).trace(), world.trace());
    assert_eq!(after_chaos(busy_world(1)).counts(), world.counts());
    assert_ne!(after_chaos(recorded_world(2)).trace(), world.trace());
}

/// If these numbers change, old seeds no longer reproduce their failures.
#[test]
fn a_seed_gives_the_same_run_on_every_machine_and_in_every_version() {
    let delivered = [1, 2, 3].map(|seed| after_chaos(busy_world(seed)).counts().delivered);
    assert_eq!(delivered, [725, 650, 763]);
}

#[test]
fn the_default_injects_every_kind_of_fault() {
    let mut world = recorded_world(3);
    Chaos::default().run(&mut world, ms(60_000), |_| ());

    let counts = world.counts();
    for count in [counts.crashes, counts.pauses, counts.cuts, counts.lost, counts.duplicated] {
        assert!(count > 5, "{counts:?}");
    }
    for text in ["all links change", "healed", "a write of", "drifts", "is resumed", "starts"] {
        assert!(world.trace().matches(text).count() > 5, "{text}");
    }
}

#[test]
fn only_the_listed_faults_are_injected() {
    let mut world = busy_world(3);
    assert!(world.counts().is_fault_free());
    let chaos = Chaos { faults: vec![Fault::Partition, Fault::Heal], ..Chaos::default() };
    chaos.run(&mut world, ms(20_000), |_| ());

    let counts = world.counts();
    assert_eq!([counts.crashes, counts.pauses, counts.lost, counts.duplicated], [0; 4]);
    assert!(counts.cuts > 20);
    assert!(!counts.is_fault_free());
}

#[test]
fn an_exempt_node_is_neither_crashed_nor_paused() {
    let mut world = busy_world(3);
    let faults = vec![Fault::Crash, Fault::Pause];
    let chaos = Chaos { faults, exempt: vec![4], ..Chaos::default() };
    chaos.run(&mut world, ms(20_000), |world| assert!(world.is_running(4)));
    assert!(!world.counts().is_fault_free());
}

#[test]
fn every_message_arrives_after_the_faults_have_ended() {
    seeds(50, |seed| {
        let mut world = idle_world(seed, 4);
        Chaos::default().run(&mut world, ms(5_000), |_| ());
        world.end_faults();
        for from in 1..=4 {
            for to in 1..=4 {
                send(&mut world, from, to, 77);
            }
        }
        world.run_for(ms(2));
        for id in 1..=4 {
            assert_eq!(received(&world, id), [77; 4]);
        }
    });
}

const FAILING_SEED: &str = "SIMNET_TEST_FAILING_SEED";
const CHILD_TEST: &str = "chaos::a_failing_seed_is_shrunk_and_can_be_repeated";

/// Runs ten seeds in a child process, where `failing_seed` panics.
fn run_child(failing_seed: &str, variables: &[(&str, &str)]) -> Output {
    let mut command = Command::new(env::current_exe().unwrap());
    command.args(["--exact", CHILD_TEST, "--nocapture"]);
    for inherited in ["COOKBOOK_DEEP", simnet::SEEDS, simnet::SEED, simnet::FAULTS] {
        command.env_remove(inherited);
    }
    command.env("CI", "true").env(FAILING_SEED, failing_seed).envs(variables.iter().copied());
    command.output().unwrap()
}

#[test]
fn a_failing_seed_is_shrunk_and_can_be_repeated() {
    // This test is also the child process.
    if let Ok(failing_seed) = env::var(FAILING_SEED) {
        seeds(10, |seed| {
            let mut world = idle_world(seed, 4);
            Chaos::default().run(&mut world, ms(20_000), |world| {
                let both_are_down = world.node(1).is_none() && world.node(2).is_none();
                assert!(!both_are_down || seed.to_string() != failing_seed, "both are down");
            });
            // Shrinking must not take this other failure for the same one.
            assert!(!world.counts().is_fault_free());
        });
        return;
    }

    let output = run_child("7", &[]);
    let stderr = String::from_utf8_lossy(&output.stderr);
    assert!(!output.status.success());
    let command = format!("SIMNET_SEED=7 cargo test -p simnet -- --exact {CHILD_TEST}");
    assert!(stderr.contains(&command), "{stderr}");

    assert!(stderr.contains("it also fails with 2 of its"), "{stderr}");
    assert!(stderr.contains("Crash of node 1") && stderr.contains("Crash of node 2"), "{stderr}");

    let (_, rest) = stderr.split_once("SIMNET_FAULTS=").unwrap();
    let (needed, _) = rest.split_once(' ').unwrap();
    let repeated = run_child("7", &[(simnet::SEED, "7"), (simnet::FAULTS, needed)]);
    assert!(String::from_utf8_lossy(&repeated.stderr).contains("both are down"));

    let (first, _) = needed.split_once(',').unwrap();
    let fewer = run_child("7", &[(simnet::SEED, "7"), (simnet::FAULTS, first)]);
    assert!(fewer.status.success(), "only the listed faults are injected");
}

#[test]
fn selecting_a_seed_skips_all_others() {
    let output = run_child("7", &[(simnet::SEED, "8")]);
    assert!(output.status.success());
}

#[test]
fn no_seed_beyond_the_count_runs() {
    let output = run_child("11", &[]);
    assert!(output.status.success());
}

#[test]
fn shrinking_removes_steps_that_can_only_go_together() {
    let fails = |steps: &[u32]| steps.contains(&50) && steps.contains(&7) == steps.contains(&90);
    assert_eq!(simnet::shrink((0..100).collect(), fails), [50]);
}
