//! The pictures of the recipes whose callers are threads.
//!
//! Each test runs a small scenario on a paused clock, and records its events in named lanes. `draw`
//! then turns them into a timeline, and fails if that differs from the stored SVG file. Times are in
//! milliseconds, and are chosen only to make the picture clear.
//!
//! In this crate `std` is `interleave`, which provides the paused clock. The recipes' source files
//! are included as modules so that they use it too.

use std::thread;
use std::time::Duration;

use super::ms;
use super::timeline::Shape::{Bar, Dot, DottedLine};
use super::timeline::{add_lanes, draw, now, record};

#[path = "../../../../../patterns/more/byte-queue/src/lock.rs"]
mod byte_queue;
#[path = "../../../../../patterns/more/event-log/src/log.rs"]
mod event_log;

/// The recipes whose threads block or wait for timeouts in the programs of `core_patterns.rs`.
#[path = "../../../../.."]
#[allow(unused_imports, reason = "a program uses only some of the re-exports")]
pub(crate) mod recipes {
    #[path = "patterns/pipeline/src/lib.rs"]
    pub(crate) mod pipeline;
    #[path = "consensus/raft/src/lib.rs"]
    pub(crate) mod raft;
    #[path = "patterns/rw-lock/src/lib.rs"]
    pub(crate) mod rw_lock;
    #[path = "patterns/worker-pool/src/lib.rs"]
    pub(crate) mod worker_pool;
}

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
