//! How each fault affects messages, disks, clocks and nodes.

use std::time::Duration;

use simnet::{Input, Link, Outbox, Process, World};

use crate::peer::{Peer, idle_world, ms, received, save, send, set_deadline};

/// The probabilities of a [`Link`] are given in parts per thousand, so this one is a certainty.
const ALWAYS: u32 = 1000;

/// The number of messages that measure the quality of a link.
const MESSAGES: u64 = 10_000;

/// Sends numbered messages from node 1 to node 2 over a link that takes 3 to 9 ms, and checks that
/// the arrivals agree with that delay and with the world's counts.
fn send_many(configure: impl FnOnce(Link) -> Link) -> World<Peer> {
    let delay = ms(3)..=ms(9);
    let mut world = idle_world(1, 2);
    world.set_links(configure(Link::with_delay(delay.clone())));
    for message in 0..MESSAGES {
        send(&mut world, 1, 2, message);
    }
    world.run_for(ms(10));

    let arrivals = &world.node(2).unwrap().received;
    let counts = world.counts();
    assert!(arrivals.iter().all(|arrival| delay.contains(&arrival.time)));
    assert_eq!(arrivals.len() as u64, MESSAGES - counts.lost + counts.duplicated);
    world
}

/// Asserts that a random count is close to `permille` thousandths of the messages.
#[track_caller]
fn assert_share(count: u64, permille: u32) {
    const TOLERANCE: u64 = 200;
    let expected = MESSAGES * u64::from(permille) / u64::from(ALWAYS);
    assert!(count.abs_diff(expected) < TOLERANCE, "{count} is far from {expected}");
}

#[test]
fn a_link_with_a_random_delay_reorders_messages() {
    let world = send_many(|link| link);

    let arrivals = &world.node(2).unwrap().received;
    assert!(!arrivals.is_sorted_by_key(|arrival| arrival.message));
    assert!(world.counts().is_fault_free());
}

#[test]
fn a_link_loses_the_configured_share_of_messages() {
    let world = send_many(|link| link.loss(300));

    assert_share(world.counts().lost, 300);
    assert_eq!(world.counts().duplicated, 0);
}

#[test]
fn a_link_duplicates_the_configured_share_of_messages() {
    let world = send_many(|link| link.duplication(200));

    assert_share(world.counts().duplicated, 200);
    assert_eq!(world.counts().lost, 0);
}

#[test]
fn a_lost_message_is_not_duplicated() {
    let world = send_many(|link| link.loss(ALWAYS).duplication(ALWAYS));

    assert_eq!(world.counts().lost, MESSAGES);
    assert_eq!(world.counts().duplicated, 0);
}

#[test]
fn one_link_can_differ_from_the_rest() {
    let mut world = idle_world(1, 3);
    world.set_link(1, 2, Link::with_delay(ms(50)..=ms(50)));
    for (from, to) in [(1, 2), (2, 1), (1, 3)] {
        send(&mut world, from, to, 0);
    }
    world.run_for(ms(100));

    let arrival_time = |id| world.node(id).unwrap().received[0].time;
    assert!(arrival_time(1) < ms(3));
    assert_eq!(arrival_time(2), ms(50));
    assert!(arrival_time(3) < ms(3));
}

#[test]
fn a_one_way_cut_drops_new_and_in_flight_messages_until_it_is_healed() {
    let mut world = idle_world(1, 2);
    send(&mut world, 1, 2, 1);
    world.cut_one_way(1, 2);
    send(&mut world, 1, 2, 2);
    send(&mut world, 2, 1, 3);
    world.run_for(ms(10));
    assert_eq!(received(&world, 1), [3]);
    assert!(received(&world, 2).is_empty());
    assert_eq!(world.counts().dropped_by_cut, 2);

    world.heal();
    send(&mut world, 1, 2, 4);
    world.run_for(ms(10));
    assert_eq!(received(&world, 2), [4]);
}

#[test]
fn a_partition_only_cuts_the_links_between_its_two_groups() {
    let mut world = idle_world(1, 5);
    world.partition(&[2, 5]);
    for from in 1..=5 {
        for to in (1..=5).filter(|to| *to != from) {
            send(&mut world, from, to, from);
        }
    }
    world.run_for(ms(10));

    let senders: Vec<_> = (1..=5).map(|id| received(&world, id)).collect();
    assert_eq!(senders, [vec![3, 4], vec![5], vec![1, 4], vec![1, 3], vec![2]]);
}

#[test]
fn a_crashed_node_loses_its_memory_its_timer_and_incoming_messages() {
    let mut world = idle_world(1, 2);
    save(&mut world, 2, 7);
    send(&mut world, 1, 2, 1);
    set_deadline(&mut world, 2, ms(50));
    world.run_for(ms(10));

    world.crash(2);
    assert!(world.node(2).is_none());
    assert!(world.call(2, |_, _, _| ()).is_none());
    send(&mut world, 1, 2, 2);
    world.run_for(ms(10));
    assert_eq!(world.counts().dropped_while_down, 1);

    world.start(2);
    assert_eq!(world.disk(2), &[7]);
    set_deadline(&mut world, 2, ms(80));
    world.run_for(ms(100));
    assert!(received(&world, 2).is_empty());
    assert_eq!(world.node(2).unwrap().timers, [ms(80)]);
}

#[test]
fn a_write_is_confirmed_exactly_when_it_becomes_durable() {
    let mut world = idle_world(1, 2);
    world.set_disk(1, ms(10)..=ms(10));
    save(&mut world, 1, 1);
    save(&mut world, 1, 2);
    save(&mut world, 2, 9);
    world.run_until(ms(15), |world| {
        assert_eq!(world.disk(1).len(), world.node(1).unwrap().saved.len());
    });
    assert_eq!(world.disk(1), &[1], "the second write waits for the first");
    assert_eq!(world.disk(2), &[9]);

    world.run_until(ms(20), |_| ());
    assert_eq!(world.disk(1), &[1, 2]);
}

#[test]
fn a_crash_keeps_a_prefix_of_the_pending_writes() {
    let mut runs_by_prefix_length = [0; 4];
    for seed in 0..200 {
        let mut world = idle_world(seed, 1);
        world.set_disk(1, ms(10)..=ms(10));
        for value in 0..3 {
            save(&mut world, 1, value);
        }
        world.crash(1);

        let kept = world.disk(1).clone();
        assert!([0, 1, 2].starts_with(&kept), "{kept:?} is not a prefix");
        assert_eq!(world.counts().lost_writes, 3 - kept.len() as u64);
        runs_by_prefix_length[kept.len()] += 1;

        world.start(1);
        save(&mut world, 1, 9);
        world.run_for(ms(10));
        assert_eq!(world.node(1).unwrap().saved, [1], "only the new write is confirmed");
        assert_eq!(world.disk(1).len(), kept.len() + 1, "lost writes stay lost");
    }
    assert!(runs_by_prefix_length.iter().all(|runs| *runs > 20), "{runs_by_prefix_length:?}");
}

#[test]
fn a_resumed_node_receives_the_inputs_that_fitted_into_its_queue() {
    let mut world = idle_world(1, 2);
    set_deadline(&mut world, 2, ms(5));
    save(&mut world, 2, 7);
    world.pause(2);
    for message in 0..2_000 {
        send(&mut world, 1, 2, message);
    }
    world.run_until(ms(50), |_| ());
    let peer = world.node(2).unwrap();
    assert!(peer.received.is_empty() && peer.timers.is_empty() && peer.saved.is_empty());
    assert_eq!(world.disk(2), &[7], "the disk is not paused");

    world.resume(2);
    world.run_for(ms(0));
    let peer = world.node(2).unwrap();
    assert_eq!(peer.saved, [1]);
    assert_eq!(peer.timers, [ms(50)], "the clock is not paused");
    assert_eq!(peer.received.len() as u64 + world.counts().overflowed, 2_000);
    assert!((1..=1024).contains(&peer.received.len()));
}

#[test]
fn a_timer_fires_by_the_nodes_own_clock() {
    for drift in [-999_999, -500_000, -7, 0, 1, 250_000, 999_999] {
        let mut world = idle_world(1, 1);
        world.set_drift(1, drift);
        set_deadline(&mut world, 1, ms(100));
        let elapsed = world.run_until_condition(Duration::MAX, |world| world.counts().timers > 0);

        let fired_at = world.node(1).unwrap().timers[0];
        // The fastest clock advances 2 microseconds at a time, so it can skip the exact deadline.
        assert!((ms(100)..ms(100) + Duration::from_micros(2)).contains(&fired_at), "{fired_at:?}");
        // The drift is in parts per million.
        let expected = 0.1 / (1.0 + f64::from(drift) / 1e6);
        assert!((elapsed.unwrap().as_secs_f64() - expected).abs() < 1e-5, "{drift}: {elapsed:?}");
    }
}

#[test]
fn a_clock_that_changes_its_rate_never_runs_backwards() {
    let mut world = idle_world(1, 1);
    let mut previous = ms(0);
    for drift in [500_000, -900_000, 0, -500_000, 900_000] {
        world.run_for(ms(10));
        assert!(world.clock(1) > previous);
        previous = world.clock(1);
        world.set_drift(1, drift);
        assert_eq!(world.clock(1), previous, "changing the rate does not change the time");
    }
    world.run_for(ms(10));
    // Each 10 ms counted at the rate of its time: 100%, 150%, 10%, 100%, 50% and 190%.
    assert_eq!(world.clock(1), ms(10 + 15 + 1 + 10 + 5 + 19));
}

#[test]
fn a_deadline_in_the_distant_future_is_never_reached() {
    for never in [Duration::MAX, Duration::from_secs(1 << 60)] {
        let mut world = idle_world(1, 1);
        set_deadline(&mut world, 1, never);
        let elapsed = world.run_until_condition(never, |world| world.counts().timers > 0);
        assert_eq!(elapsed, None);
    }
}

/// A node that never moves its deadline.
struct StuckTimer;

impl Process for StuckTimer {
    type Message = u8;
    type Write = u8;
    type Disk = ();

    fn persist((): &mut (), _: u8) {}

    fn handle(&mut self, _: Duration, _: Input<u8>, _: &mut Outbox<Self>) {}

    fn deadline(&self) -> Option<Duration> {
        Some(ms(0))
    }
}

#[test]
#[should_panic(expected = "node 1 leaves its deadline in the past")]
fn a_deadline_that_stays_in_the_past_is_reported() {
    let mut world = World::new(1, [1], |_, ()| StuckTimer);
    world.start_all();
    world.run_for(ms(1));
}

#[test]
#[should_panic(expected = "node 1 sends to 9, which does not exist")]
fn sending_to_an_unknown_node_panics() {
    let mut world = idle_world(1, 2);
    send(&mut world, 1, 9, 0);
}
