//! The service study of the book's chapter "Channel or lock?": an axum server under a rising load.
//!
//! `cargo run -- report service` runs this program and draws its charts. The program
//! prints one [`Step`] per line as JSON, and its progress to standard error.

mod load;
mod server;

use std::time::{Duration, Instant};

use bench_results::{Outcome, Step, median};

use crate::load::{Call, KEYS, Load};
use crate::server::{Contender, Server};

/// An odd number, so that the median is one of the rounds. Each contender runs first once.
const ROUNDS: usize = Contender::ALL.len();

/// The critical sections that are measured under a rising load, in microseconds.
const CHARTED_SECTIONS: [u64; 2] = [0, 100];

/// The critical sections for which only the most requests per second are measured.
const FLOODED_SECTIONS: [u64; 5] = [0, 3, 10, 30, 100];

/// The number of equal steps in which the load rises.
const RATES: u32 = 8;

const STEP_DURATION: Duration = Duration::from_millis(300);

/// For how long after a step its backlog is still sent.
const GRACE: Duration = Duration::from_millis(200);

/// More requests per second than one generator thread can send.
const FLOOD: f64 = 500_000.0;

fn main() {
    let start = Instant::now();
    let total = FLOODED_SECTIONS.len() + CHARTED_SECTIONS.len() * RATES as usize;
    let mut done = 0;
    let mut report = |steps: &[Step]| {
        for step in steps {
            println!("{}", serde_json::to_string(step).expect("the results are plain data"));
        }
        done += 1;
        eprintln!("service: step {done} of {total}, {} s so far", start.elapsed().as_secs());
    };

    // The most that HTTP and the generator allow on this machine.
    let mut limit: f64 = 0.0;
    for section in FLOODED_SECTIONS {
        let steps = compare(Duration::from_micros(section), None);
        let completed: Vec<_> = steps[0].rounds.iter().map(|round| round.completed).collect();
        limit = limit.max(median(&completed));
        report(&steps);
    }

    for section in CHARTED_SECTIONS.map(Duration::from_micros) {
        // Go beyond that limit, or up to twice what fits through one critical section.
        let highest = (1.25 * limit).min(2.0 / section.as_secs_f64());
        for step in 1..=RATES {
            let rate = highest * f64::from(step) / f64::from(RATES);
            report(&compare(section, Some(rate.round())));
        }
    }
}

/// Offers the same requests to all contenders, in rotating order. Without a rate, it floods them.
fn compare(section: Duration, offered: Option<f64>) -> [Step; Contender::ALL.len()] {
    let mut steps = Contender::ALL.map(|contender| Step {
        section: section.as_micros() as u64,
        offered,
        contender: contender.name().to_owned(),
        rounds: Vec::new(),
    });
    for round in 0..ROUNDS {
        let load = Load {
            rate: offered.unwrap_or(FLOOD),
            duration: STEP_DURATION,
            grace: if offered.is_some() { GRACE } else { Duration::ZERO },
            seed: round as u64,
        };
        for offset in 0..steps.len() {
            let index = (round + offset) % steps.len();
            steps[index].rounds.push(measure(Contender::ALL[index], section, load));
        }
    }
    steps
}

/// Measures a new server, so that no backlog is left from an earlier load.
fn measure(contender: Contender, section: Duration, load: Load) -> Outcome {
    let server = Server::start(contender, section);
    let calls = load.offer(server.address);
    if contender != Contender::NoState {
        check(&server, &calls);
    }
    load.outcome(&calls)
}

/// Checks the count in every response, and the server's final state.
fn check(server: &Server, calls: &[Call]) {
    let mut writes = vec![Vec::new(); KEYS];
    for call in calls.iter().filter(|call| call.request.is_write) {
        writes[call.request.key].extend(call.answer);
    }
    for (key, writes) in writes.iter().enumerate() {
        assert_eq!(server.count(key), writes.len() as u64, "the final count of {key} is wrong");
    }

    // A response includes all writes that were answered before its request was sent, and none that
    // was sent after it arrived.
    for call in calls {
        let Some(answer) = call.answer else { continue };
        let writes = &writes[call.request.key];
        let earlier = writes.iter().filter(|write| write.received < answer.sent).count() as u64;
        let begun = writes.iter().filter(|write| write.sent <= answer.received).count() as u64;
        let possible = earlier + u64::from(call.request.is_write)..=begun;
        assert!(possible.contains(&answer.count), "{} is not in {possible:?}", answer.count);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn every_contender_answers_all_requests_correctly() {
        let duration = Duration::from_millis(50);
        let load = Load { rate: 20_000.0, duration, grace: Duration::from_secs(10), seed: 0 };
        for contender in Contender::ALL {
            let outcome = measure(contender, Duration::from_micros(1), load);

            assert!(outcome.p99.is_some(), "{contender:?}: {outcome:?}");
        }
    }
}
