//! Well-known mistakes with fan-out.
//!
//! `fails` runs a scenario under the `interleave` model checker and returns a thread schedule that
//! makes it panic or deadlock. `note!` adds a line to that schedule's trace, and `matches` compares
//! the trace with the stored one that the book shows. `main.rs` replaces `std` with the checker's
//! version.

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::sync::{Arc, mpsc};
use std::thread;

use interleave::{block_on, fails, note};
use tokio::sync::Semaphore;

use crate::lock::variant::fan_out;

/// Every item gets its own thread, with no limit.
///
/// A thousand items open a thousand connections, which is more than the server accepts. Limit how
/// many items run at once.
#[test]
fn one_thread_per_item_overloads_the_server() {
    let schedule = fails(|| {
        let connections = Arc::new(AtomicUsize::new(0));
        for _ in 0..3 {
            let connections = Arc::clone(&connections);
            thread::spawn(move || {
                let open = connections.fetch_add(1, SeqCst) + 1;
                note!("opens a connection");
                assert!(open <= 2, "the server accepts only two connections");
                connections.fetch_sub(1, SeqCst);
            });
        }
    });
    schedule.matches("tests/schedules/one_thread_per_item_overloads_the_server.txt");
}

/// The caller collects results until the last thread has finished, with no timeout.
///
/// One server never responds, so the responses of the others are never reported. Give each item a
/// timeout.
#[test]
fn one_silent_server_blocks_all_results() {
    let schedule = fails(|| {
        let (sender, results) = mpsc::sync_channel(2);
        for server in ["healthy", "silent"] {
            let sender = sender.clone();
            thread::spawn(move || {
                if server == "silent" {
                    thread::park();
                }
                sender.send(server).unwrap();
                note!("reports that its server is {server}");
            });
        }
        drop(sender);

        let report: Vec<_> = results.iter().collect();
        note!("{report:?}");
    });
    schedule.matches("tests/schedules/one_silent_server_blocks_all_results.txt");
}

/// The work returns responses whose bodies are unread, so each one still holds its connection.
///
/// The second request waits for a connection that is only released after both have finished. Read
/// the body inside the work.
#[test]
fn unread_responses_exhaust_the_connection_pool() {
    let schedule = fails(|| {
        let connections = Arc::new(Semaphore::new(1));
        let request = move |number| {
            let connections = Arc::clone(&connections);
            async move {
                let response = connections.acquire_owned().await;
                note!("receives response {number}");
                response
            }
        };
        block_on(fan_out([1, 2], 1, request));
    });
    schedule.matches("tests/schedules/unread_responses_exhaust_the_connection_pool.txt");
}

/// Every tick of a timer starts a new round of health checks.
///
/// A slow round is still running when the next one starts, so rounds pile up. Wait for each round
/// to finish before starting the next.
#[test]
fn a_round_on_every_tick_overlaps_the_previous_one() {
    let schedule = fails(|| {
        let rounds = Arc::new(AtomicUsize::new(0));
        for _tick in 1..=2 {
            let rounds = Arc::clone(&rounds);
            thread::spawn(move || {
                note!("starts a round");
                let running = rounds.fetch_add(1, SeqCst);
                assert!(running == 0, "the previous round is still running");
                thread::yield_now(); // Waits for the services.
                rounds.fetch_sub(1, SeqCst);
            });
        }
    });
    schedule.matches("tests/schedules/a_round_on_every_tick_overlaps_the_previous_one.txt");
}

/// Each thread fills the cache of one server and ignores the error.
///
/// All servers are down, but the caller reports success. Return a result for every item, and check
/// it.
#[test]
fn ignored_errors_look_like_success() {
    fn fill_cache(server: u32) -> Result<(), &'static str> {
        note!("cannot reach server {server}");
        Err("connection refused")
    }

    let schedule = fails(|| {
        let filled = Arc::new(AtomicUsize::new(0));
        let threads = [1, 2].map(|server| {
            let filled = Arc::clone(&filled);
            thread::spawn(move || {
                let Ok(()) = fill_cache(server) else { return };
                filled.fetch_add(1, SeqCst);
            })
        });
        for thread in threads {
            thread.join().unwrap();
        }

        note!("reports that all caches are filled");
        assert!(filled.load(SeqCst) == 2, "no cache is filled");
    });
    schedule.matches("tests/schedules/ignored_errors_look_like_success.txt");
}

/// The workers send their results into a small channel that is never read.
///
/// Once the channel is full, every further worker blocks forever. Give the channel capacity for all
/// results.
#[test]
fn an_unread_result_channel_blocks_the_workers() {
    let schedule = fails(|| {
        let (sender, _results) = mpsc::sync_channel(1);
        let workers = [1, 2].map(|result| {
            let sender = sender.clone();
            thread::spawn(move || {
                sender.send(result).unwrap();
                note!("has sent its result");
            })
        });
        for worker in workers {
            worker.join().unwrap();
        }
    });
    schedule.matches("tests/schedules/an_unread_result_channel_blocks_the_workers.txt");
}
