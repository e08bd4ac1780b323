//! One test for each guarantee of `Deadline`.
//!
//! The clock is paused and jumps ahead whenever all tasks are waiting, so times are exact.
//!
//! Between services a deadline travels as a `grpc-timeout` header: up to eight digits and a unit,
//! such as `250m` for 250 milliseconds.

use std::future::{pending, ready};
use std::time::Duration;

use deadline::{Deadline, Exceeded, InvalidHeader};
use tokio::time::{Instant, advance, sleep};
use tokio_test::{assert_pending, task};

const SECOND: Duration = Duration::from_secs(1);
const HOUR: Duration = Duration::from_hours(1);
const YEAR: Duration = Duration::from_hours(365 * 24);

#[tokio::test(start_paused = true)]
async fn work_ends_at_the_deadline_at_the_latest() {
    let start = Instant::now();
    let deadline = Deadline::after(SECOND * 5);

    assert_eq!(deadline.run(sleep(SECOND * 3)).await, Ok(()));
    assert_eq!(deadline.remaining(), SECOND * 2);

    assert_eq!(deadline.run(sleep(SECOND * 3)).await, Err(Exceeded));
    assert_eq!(start.elapsed(), SECOND * 5);
}

#[tokio::test(start_paused = true)]
async fn no_work_starts_after_the_deadline() {
    let deadline = Deadline::after(SECOND);
    advance(SECOND * 2).await;
    assert_eq!(deadline.remaining(), Duration::ZERO);
    assert_eq!(deadline.run(async { unreachable!("polled") }).await, Err::<(), _>(Exceeded));
}

#[tokio::test(start_paused = true)]
async fn a_callee_never_has_more_time_than_its_caller() {
    // Timeouts of every magnitude, from centuries down to one nanosecond.
    for halvings in 0..u64::BITS {
        let caller = Deadline::after(Duration::from_nanos(u64::MAX >> halvings));
        let header = caller.to_header();
        let callee = Deadline::from_header(&header).unwrap();

        // The header rounds down, but only slightly.
        assert!(callee <= caller, "{header}");
        assert!(callee.remaining() >= caller.remaining().mul_f64(0.9999), "{header} is too short");
    }
}

#[tokio::test(start_paused = true)]
async fn the_header_follows_the_grpc_format() {
    let parsed = [
        ("0n", 0),
        ("5000000n", 5),
        ("250m", 250),
        ("2S", 2_000),
        ("3M", 180_000),
        ("1H", 3_600_000),
    ];
    for (header, millis) in parsed {
        let deadline = Deadline::from_header(header).unwrap();
        assert_eq!(deadline.remaining(), Duration::from_millis(millis), "{header}");
    }

    // Formatting chooses the finest unit that fits in eight digits.
    let formatted = [(0, "0n"), (99, "99000000n"), (100, "100000u"), (3_600_000, "3600000m")];
    for (millis, header) in formatted {
        assert_eq!(Deadline::after(Duration::from_millis(millis)).to_header(), header);
    }
}

#[tokio::test]
async fn a_malformed_header_is_rejected() {
    // U+0665 is the Arabic-Indic digit five.
    let malformed =
        ["", "5", "S", "5s", "5 S", "-5S", "+5S", "1.5S", "123456789n", "\u{665}S", "5SS"];
    for header in malformed {
        assert_eq!(Deadline::from_header(header), Err(InvalidHeader), "{header}");
    }

    Deadline::from_header("99999999H").expect("this is the largest valid header");
}

#[tokio::test(start_paused = true)]
async fn the_longest_timeout_does_not_overflow_and_zero_has_already_passed() {
    let never = Deadline::after(Duration::MAX);
    assert_eq!(never.run(sleep(YEAR)).await, Ok(()));
    assert!(Deadline::from_header(never.to_header()).unwrap() <= never);
    assert_eq!(Deadline::after(Duration::ZERO).run(ready(())).await, Err(Exceeded));
}

#[tokio::test]
async fn a_loop_of_ready_futures_yields_to_other_tasks() {
    let deadline = Deadline::after(HOUR);
    let mut busy = task::spawn(async {
        for _ in 0..1_000 {
            deadline.run(ready(())).await.unwrap();
        }
    });

    assert_pending!(busy.poll(), "the loop ran to its end without yielding");
}

#[tokio::test(start_paused = true)]
async fn the_future_can_be_spawned() {
    let run = tokio::spawn(Deadline::after(SECOND).run(pending::<()>()));
    assert_eq!(run.await.unwrap(), Err(Exceeded));
}
