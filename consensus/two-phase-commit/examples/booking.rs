//! Books a flight and a hotel room, or neither, and prints the messages and the commit record.
//!
//! `cargo run -p two-phase-commit --example booking`

use std::sync::{Arc, LazyLock};
use std::time::{Duration, Instant};
use two_phase_commit::log::{Log, MemoryLog};
use two_phase_commit::protocol::Record;
// For the channel variant, import `channel::Coordinator` instead of `Coordinator`.
use two_phase_commit::{BoxError, Coordinator, Embedded, Outcome, Resource};

const FREE_ROOMS: u32 = 1; // Try 0 to 1.

fn main() {
    // `Embedded` turns your data, a `Resource`, into a participant with an ID and a log.
    // To survive a crash, give each log a folder with `DiskLog::open`.
    let open = |id, places| Arc::new(Embedded::open(id, MemoryLog::default(), places).unwrap());
    let airline = open(1, Places { name: "airline", free: 9 });
    let hotel = open(2, Places { name: "hotel", free: FREE_ROOMS });
    let log = SlowLog(MemoryLog::default());
    let coordinator = Coordinator::open(log, vec![airline.clone(), hotel.clone()]).unwrap();

    match coordinator.commit([airline.operation("Ann"), hotel.operation("Ann")]) {
        Ok(()) => print("coordinator: has booked both"),
        Err(error) => print(&format!("coordinator: {error}")),
    }
}

struct Places {
    name: &'static str,
    free: u32,
}

impl Resource for Places {
    fn prepare(&mut self, guest: &str) -> Result<(), BoxError> {
        message("coordinator", self.name, "prepare (phase 1)");
        if self.free == 0 {
            message(self.name, "coordinator", "votes no");
            return Err("sold out".into());
        }
        self.free -= 1;
        print(&format!("{}: reserves a place for {guest}", self.name));
        message(self.name, "coordinator", "votes yes");
        Ok(())
    }

    fn decide(&mut self, _guest: &str, outcome: Outcome) {
        message("coordinator", self.name, &format!("{outcome:?} (phase 2)"));
        if outcome == Outcome::Aborted {
            self.free += 1;
        }
        print(&format!("{}: has {} left", self.name, self.free));
        message(self.name, "coordinator", "acknowledges");
    }
}

/// Shows the coordinator's commit record as a write to a slow disk.
#[derive(Debug)]
struct SlowLog(MemoryLog);

impl Log for SlowLog {
    fn recover(&mut self) -> Vec<Record> {
        self.0.recover()
    }

    fn append(&self, record: &Record) -> Result<(), BoxError> {
        if let Record::Committed(..) = record {
            print("coordinator: writes the commit record");
            std::thread::sleep(Duration::from_millis(200));
            print("coordinator: has committed");
        }
        self.0.append(record)
    }

    fn sync(&self) -> Result<(), BoxError> {
        self.0.sync()
    }
}

/// Shows a call or its return as a message on a slow network.
fn message(from: &str, to: &str, text: &str) {
    print(&format!("{from} -> {to}: {text}"));
    std::thread::sleep(Duration::from_millis(100));
}

/// Prints an event, with the time since the first one.
fn print(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
