//! Books a flight and a hotel, or neither, for two guests who compete for the last room.
//!
//! `cargo run -p two-phase-commit --example booking`

use std::sync::{Arc, LazyLock};
use std::thread::{self, sleep};
use std::time::{Duration, Instant};
use two_phase_commit::Coordinator;
use two_phase_commit::{BoxError, Embedded, Operation, Outcome, Resource, log::MemoryLog};

struct Vacancies {
    name: &'static str,
    free: u32,
}

impl Resource for Vacancies {
    fn prepare(&mut self, guest: &str) -> Result<(), BoxError> {
        let vote = if self.free > 0 { "yes" } else { "no" };
        print(&format!("{guest}'s {}: votes {vote}", self.name));
        self.free = self.free.checked_sub(1).ok_or("sold out")?;
        Ok(())
    }

    fn decide(&mut self, guest: &str, outcome: Outcome) {
        print(&format!("{guest}'s {}: is told {outcome:?}", self.name));
        if outcome == Outcome::Aborted {
            self.free += 1;
        }
    }
}

fn main() -> Result<(), BoxError> {
    // `Embedded` turns your data, a `Resource`, into a participant with an ID and a log.
    // To survive a crash, give each log a folder with `DiskLog::open`.
    let log = MemoryLog::default;
    let flight = Arc::new(Embedded::open(1, log(), Vacancies { name: "flight", free: 2 })?);
    let hotel = Arc::new(Embedded::open(2, log(), Vacancies { name: "hotel", free: 1 })?);
    let coordinator = Coordinator::open(log(), vec![flight.clone(), hotel.clone()])?;

    let book = |guest| {
        // This is `hotel.operation(guest)` with a slow network.
        let room = Operation::new(&*hotel, |tx| {
            sleep(Duration::from_millis(200)); // The request travels to the hotel,
            let vote = hotel.prepare(tx, guest);
            sleep(Duration::from_millis(200)); // and its vote travels back.
            vote
        });
        match coordinator.commit([flight.operation(guest), room]) {
            Ok(()) => print(&format!("{guest}: has a seat and a room")),
            Err(error) => print(&format!("{guest}: {error}")),
        }
    };
    thread::scope(|scope| {
        scope.spawn(|| book("Ann"));
        sleep(Duration::from_millis(100));
        scope.spawn(|| book("Ben"));
    });
    Ok(())
}

/// Prints an event, with the time since the first one.
fn print(event: &str) {
    static START: LazyLock<Instant> = LazyLock::new(Instant::now);
    println!("{:.1} s  {event}", START.elapsed().as_secs_f64());
}
