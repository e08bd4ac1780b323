//! The pictures of the recipes whose callers are threads.
//!
//! Each test runs a small scenario on a paused clock, and records its events in named lanes. `draw`
//! then turns them into a timeline, and fails if that differs from the stored SVG file. Times are in
//! milliseconds, and are chosen only to make the picture clear.
//!
//! In this crate `std` is `interleave`, which provides the paused clock. The recipes' source files
//! are included as modules so that they use it too.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::ms;
use super::timeline::Shape::{Bar, Dot, DottedLine};
use super::timeline::{add_lanes, draw, now, record};

#[path = "../../../../../patterns/byte-queue/src/lock.rs"]
mod byte_queue;
#[path = "../../../../../patterns/event-log/src/log.rs"]
mod event_log;
#[path = "../../../../../patterns/pipeline/src/lock.rs"]
mod pipeline;
#[path = "../../../../../patterns/rw-lock/src/lock.rs"]
mod rw_lock;
#[path = "../../../../../patterns/worker-pool/src/lock.rs"]
mod worker_pool;

/// Runs threads under a single schedule of `interleave`, whose clock advances when all are blocked.
pub(crate) fn with_paused_clock(run: impl Fn() + Send + Sync + 'static) {
    interleave::holds(0, move || interleave::calm(&run));
}

/// Simulates work, and draws it as a bar.
pub(crate) fn work(lane: &str, millis: u64) {
    let start = now();
    thread::sleep(ms(millis));
    record(lane, Bar, start);
}

/// A caller submits jobs faster than three workers can run them, so the queue of two blocks it.
#[test]
fn worker_pool() {
    with_paused_clock(|| {
        let limits = worker_pool::Limits { workers: 3, capacity: 2 };
        let pool = worker_pool::Pool::with_name("worker", limits).unwrap();
        add_lanes(["caller", "worker-0", "worker-1", "worker-2"]);

        for number in 1..=14 {
            let start = now();
            pool.submit(move || {
                let worker = thread::current();
                let uneven_millis = 100 + number * 53 % 130;
                work(worker.name().unwrap(), uneven_millis);
            });
            record("caller", DottedLine, start);
            record("caller", Dot, now());
        }

        drop(pool);
        let legend = [(Dot, "job queued"), (DottedLine, "queue full"), (Bar, "running a job")];
        draw("worker-pool", &legend);
    });
}

/// Eight photos pass through three stages, which work at the same time.
#[test]
fn pipeline() {
    with_paused_clock(|| {
        add_lanes(["read", "shrink", "upload"]);
        let limits = pipeline::Limits { workers: 1, capacity: 1 };
        let photos = pipeline::map(0..8_u64, limits, |number| {
            work("read", 60);
            number
        });
        let thumbnails = pipeline::map(photos, limits, |number| {
            let uneven_millis = 90 + number * 37 % 50;
            work("shrink", uneven_millis);
            number
        });

        for _ in thumbnails {
            work("upload", 80);
        }
        draw("pipeline", &[(Bar, "working on one photo")]);
    });
}

/// Readers share the lock, but those that arrive after a waiting writer queue behind it.
#[test]
fn rw_lock() {
    struct Caller {
        name: &'static str,
        starts_at: u64,
        holds_for: u64,
    }

    with_paused_clock(|| {
        let lock = Arc::new(rw_lock::RwLock::new(()));
        let callers = [
            Caller { name: "reader 1", starts_at: 0, holds_for: 130 },
            Caller { name: "reader 2", starts_at: 20, holds_for: 160 },
            Caller { name: "reader 3", starts_at: 50, holds_for: 90 },
            Caller { name: "writer", starts_at: 100, holds_for: 110 },
            Caller { name: "reader 4", starts_at: 150, holds_for: 120 },
            Caller { name: "reader 5", starts_at: 170, holds_for: 100 },
        ];

        let mut threads = Vec::new();
        for caller in callers {
            let lock = Arc::clone(&lock);
            add_lanes([caller.name]);
            threads.push(thread::spawn(move || {
                thread::sleep(ms(caller.starts_at));
                for _ in 0..2 {
                    let requested_at = now();
                    let hold = || {
                        record(caller.name, DottedLine, requested_at);
                        work(caller.name, caller.holds_for);
                    };
                    if caller.name == "writer" {
                        let _guard = lock.write();
                        hold();
                    } else {
                        let _guard = lock.read();
                        hold();
                    }
                    thread::sleep(ms(180));
                }
            }));
        }

        for thread in threads {
            thread.join().unwrap();
        }
        draw("rw-lock", &[(DottedLine, "waiting for the lock"), (Bar, "holding the lock")]);
    });
}

/// A burst of packets waits in the queue while a slower thread writes them to disk.
#[test]
fn byte_queue() {
    with_paused_clock(|| {
        let (mut writer, mut reader) = byte_queue::byte_queue(1024);
        add_lanes((1..=8).map(|number| format!("packet {number}")));

        // Each packet contains the time at which it arrived.
        let socket = thread::spawn(move || {
            for number in 1..=8 {
                let mut grant = writer.grant(size_of::<f64>()).unwrap();
                grant.as_mut().copy_from_slice(&now().as_secs_f64().to_be_bytes());
                grant.commit(size_of::<f64>()).unwrap();
                thread::sleep(ms(if number < 6 { 20 } else { 130 }));
            }
        });

        for number in 1..=8 {
            let packet = reader.read().unwrap();
            let seconds = f64::from_be_bytes(packet.try_into().unwrap());
            let arrived_at = Duration::from_secs_f64(seconds);

            let name = &format!("packet {number}");
            record(name, Dot, arrived_at);
            record(name, DottedLine, arrived_at);
            work(name, 80);
        }
        socket.join().unwrap();
        let legend = [(Dot, "arrives"), (DottedLine, "in the queue"), (Bar, "written to disk")];
        draw("byte-queue", &legend);
    });
}

/// One view follows the log from the start. Another starts late and catches up.
#[test]
fn event_log() {
    with_paused_clock(|| {
        let log = event_log::EventLog::open(":memory:").unwrap();
        add_lanes(["events", "stock", "new view"]);
        let spawn_view = |name: &'static str, start_delay| {
            let log = log.clone();
            thread::spawn(move || {
                thread::sleep(ms(start_delay));
                let mut position = 0;
                while position < 12 {
                    for event in log.read_after(position, Duration::from_secs(1)).unwrap() {
                        work(name, 15);
                        position = event.position;
                    }
                }
            })
        };
        let views = [spawn_view("stock", 0), spawn_view("new view", 620)];

        for version in 0..12 {
            log.append("order 7", version, &["placed"]).unwrap();
            record("events", Dot, now());
            thread::sleep(ms(90));
        }
        for view in views {
            view.join().unwrap();
        }
        draw("event-log", &[(Dot, "event appended"), (Bar, "view applies an event")]);
    });
}
