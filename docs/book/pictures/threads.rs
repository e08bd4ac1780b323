//! Recipes whose callers are threads: under one schedule of `interleave`, whose clock is paused too.

use std::sync::Arc;
use std::thread;
use std::time::Duration;

use super::film::Sign::{Passed, Waits, Works};
use super::film::{draw, lanes, now, shot};
use super::ms;

#[path = "../../../patterns/byte-queue/src/lock.rs"]
mod byte_queue;
#[path = "../../../patterns/event-log/src/log.rs"]
mod event_log;
#[path = "../../../patterns/pipeline/src/lock.rs"]
mod pipeline;
#[path = "../../../patterns/rw-lock/src/lock.rs"]
mod rw_lock;
#[path = "../../../patterns/worker-pool/src/lock.rs"]
mod worker_pool;

pub(crate) fn film(run: impl Fn() + Send + Sync + 'static) {
    interleave::holds(0, move || interleave::calm(&run));
}

pub(crate) fn works(lane: &str, time: u64) {
    let from = now();
    thread::sleep(ms(time));
    shot(lane, Works, from);
}

#[test]
fn worker_pool() {
    film(|| {
        let pool = worker_pool::Pool::with_name("worker", 3, 2).unwrap();
        lanes(["caller", "worker-0", "worker-1", "worker-2"]);

        for number in 1..=14 {
            let start = now();
            pool.submit(move || {
                let worker = thread::current();
                works(worker.name().unwrap(), 100 + number * 53 % 130);
            });
            shot("caller", Waits, start);
            shot("caller", Passed, now());
        }

        drop(pool);
        let legend = [(Passed, "job queued"), (Waits, "queue full"), (Works, "running a job")];
        draw("worker-pool", &legend);
    });
}

#[test]
fn pipeline() {
    film(|| {
        lanes(["read", "shrink", "upload"]);
        let photos = pipeline::stage((0..8).map(Ok::<u64, ()>), 1, 1, |number| {
            works("read", 60);
            Ok(number)
        });
        let thumbnails = pipeline::stage(photos, 1, 1, |number| {
            works("shrink", 90 + number * 37 % 50);
            Ok(number)
        });

        for _ in thumbnails {
            works("upload", 80);
        }
        draw("pipeline", &[(Works, "working on one photo")]);
    });
}

#[test]
fn rw_lock() {
    struct Caller {
        name: &'static str,
        starts_at: u64,
        holds_for: u64,
    }

    film(|| {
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
            lanes([caller.name]);
            threads.push(thread::spawn(move || {
                thread::sleep(ms(caller.starts_at));
                for _ in 0..2 {
                    let requested_at = now();
                    let hold = || {
                        shot(caller.name, Waits, requested_at);
                        works(caller.name, caller.holds_for);
                    };
                    if caller.name == "writer" {
                        lock.write(|()| hold());
                    } else {
                        lock.read(|()| hold());
                    }
                    thread::sleep(ms(180));
                }
            }));
        }

        for thread in threads {
            thread.join().unwrap();
        }
        draw("rw-lock", &[(Waits, "waiting for the lock"), (Works, "holding the lock")]);
    });
}

#[test]
fn byte_queue() {
    film(|| {
        let (mut writer, mut reader) = byte_queue::byte_queue(1024);
        lanes((1..=8).map(|n| format!("packet {n}")));

        // Each packet contains the time at which it arrived.
        let socket = thread::spawn(move || {
            for n in 1..=8 {
                let mut grant = writer.grant(8).unwrap();
                grant.as_mut().copy_from_slice(&now().as_secs_f64().to_be_bytes());
                grant.commit(8).unwrap();
                thread::sleep(ms(if n < 6 { 20 } else { 130 }));
            }
        });

        for n in 1..=8 {
            let packet = reader.read().unwrap();
            let seconds = f64::from_be_bytes(packet.try_into().unwrap());
            let arrived_at = Duration::from_secs_f64(seconds);

            let name = &format!("packet {n}");
            shot(name, Passed, arrived_at);
            shot(name, Waits, arrived_at);
            works(name, 80);
        }
        socket.join().unwrap();
        let legend = [(Passed, "arrives"), (Waits, "in the queue"), (Works, "written to disk")];
        draw("byte-queue", &legend);
    });
}

#[test]
fn event_log() {
    film(|| {
        let log = Arc::new(event_log::EventLog::open(":memory:").unwrap());
        lanes(["events", "stock", "new view"]);
        let spawn_view = |name: &'static str, start_delay| {
            let log = Arc::clone(&log);
            thread::spawn(move || {
                thread::sleep(ms(start_delay));
                let mut position = 0;
                while position < 12 {
                    for event in log.read_after(position, Duration::from_secs(1)).unwrap() {
                        works(name, 15);
                        position = event.position;
                    }
                }
            })
        };
        let views = [spawn_view("stock", 0), spawn_view("new view", 620)];

        for version in 0..12 {
            assert!(log.append("order 7", version, &["placed"]).unwrap());
            shot("events", Passed, now());
            thread::sleep(ms(90));
        }
        for view in views {
            view.join().unwrap();
        }
        draw("event-log", &[(Passed, "event appended"), (Works, "view applies an event")]);
    });
}
