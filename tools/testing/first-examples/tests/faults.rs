//! Runs programs from the pages with the faults that `build.rs` has edited into them.
//!
//! Each test has a thread of its own, on which all of its tasks run.

use std::cell::{Cell, RefCell};
use std::future::pending;
use std::io;
use std::process::Command;
use std::time::Duration;

use axum::{Router, http::StatusCode, routing::get};
use deadline::Deadline;
use lease::Lease;
use load_balancer::LoadBalancer;
use tokio::net::{TcpListener, TcpStream};
use tokio::runtime::Builder;
use tokio::sync::SetOnce;
use tokio::task::yield_now;
use tokio::time::timeout;

const BURST: usize = 12_000;
const HOUR: Duration = Duration::from_hours(1);

/// Stands for SIGTERM. Only one test can send a real one, because the process remembers it.
static SIGNAL: SetOnce<()> = SetOnce::const_new();

thread_local! {
    static PRINTED: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
    static HAS_HUNG: Cell<bool> = const { Cell::new(false) };
}

#[allow(unused, unreachable_pub, clippy::pedantic, clippy::disallowed_methods)]
mod pages {
    macro_rules! println {
        ($($line:tt)*) => { crate::record(format!($($line)*)) };
    }
    macro_rules! eprintln {
        ($($line:tt)*) => { println!($($line)*) };
    }
    include!(concat!(env!("OUT_DIR"), "/examples.rs"));
}

/// Behaves like a peer that never answers the first request.
async fn hang_once() {
    let has_hung = HAS_HUNG.replace(true);
    if !has_hung {
        pending::<()>().await;
    }
}

/// Sends SIGTERM to this process, and then keeps working for a moment.
#[expect(clippy::disallowed_methods, reason = "it stands for work, and a signal needs real time")]
async fn receive_sigterm() {
    assert!(Command::new("sh").args(["-c", "kill -s TERM $PPID"]).status().unwrap().success());
    tokio::time::sleep(Duration::from_millis(200)).await;
}

async fn signal() {
    SIGNAL.wait().await;
}

/// Completes `signal`, and then gives the program a chance to cancel the caller.
async fn receive_signal() {
    SIGNAL.set(()).unwrap();
    yield_now().await;
}

async fn never_connect(_address: &str) -> io::Result<TcpStream> {
    pending().await
}

fn fail() -> io::Result<()> {
    Err(io::Error::other("the disk is full"))
}

fn record(line: String) {
    PRINTED.with_borrow_mut(|lines| lines.push(line));
}

fn times_printed(expected: &str) -> usize {
    PRINTED.with_borrow(|lines| lines.iter().filter(|line| *line == expected).count())
}

/// Runs a program, and returns the most bytes that it had allocated at one time.
fn peak_memory(program: impl Future<Output = ()>) -> u64 {
    let runtime = Builder::new_current_thread().enable_time().start_paused(true).build().unwrap();
    let run = || runtime.block_on(async { timeout(HOUR, program).await.unwrap() });
    allocation_counter::measure(run).bytes_max
}

#[test]
fn the_semaphores_programs_free_their_finished_tasks_during_a_burst() {
    let peaks =
        [peak_memory(pages::semaphore::main()), peak_memory(pages::tokio_semaphore::main())];
    assert!(peaks.iter().all(|&bytes| bytes < 50_000), "the peaks are {peaks:?} bytes");
}

#[tokio::test(start_paused = true)]
async fn the_actor_continues_after_a_save_that_hangs() {
    timeout(HOUR, pages::actor::main()).await.unwrap().unwrap();
    assert_eq!(PRINTED.take(), ["adding 2 timed out", "the total is 3", "stopped at 3"]);
}

#[tokio::test(start_paused = true)]
async fn single_flight_releases_all_callers_of_a_query_that_hangs() {
    timeout(HOUR, pages::single_flight::main()).await.unwrap();
    assert_eq!(PRINTED.take(), ["0 of 100 requests got the user"]);
}

#[tokio::test(start_paused = true)]
async fn the_holder_of_the_lease_continues_after_an_import_that_hangs() {
    timeout(HOUR, pages::lease::import_orders_until_signal()).await.unwrap_err();
    assert!(times_printed("importing orders") > 50);
}

#[tokio::test]
async fn the_holder_finishes_its_import_after_a_signal_and_releases_the_lease() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite:{}", folder.path().join("app.db").display());

    let service = pages::lease_with_signal::main(&url);
    timeout(Duration::from_secs(30), service).await.unwrap().unwrap();

    assert_eq!(PRINTED.take(), ["importing orders"]);
    let lease = Lease::open(&url, "import", HOUR).await.unwrap();
    assert_eq!(lease.holder().await.unwrap(), None);
}

#[test]
fn the_holder_releases_the_lease_and_returns_the_error_of_its_work() {
    let folder = tempfile::tempdir().unwrap();
    let url = format!("sqlite:{}", folder.path().join("app.db").display());
    let new_runtime = || Builder::new_current_thread().enable_all().build().unwrap();

    // End the runtime as soon as `main` returns, as a process does. If it kept running, a
    // background task would release the lease even without a call to `release`.
    let service = pages::lease_with_error::main(&url);
    let outcome = new_runtime().block_on(async { timeout(Duration::from_secs(30), service).await });
    assert_eq!(outcome.unwrap().unwrap_err().to_string(), "the disk is full");

    new_runtime().block_on(async {
        let lease = Lease::open(&url, "import", HOUR).await.unwrap();
        assert_eq!(lease.holder().await.unwrap(), None);
    });
}

#[tokio::test(start_paused = true)]
async fn the_keyed_queue_handles_a_whole_burst_behind_a_job_that_hangs() {
    timeout(HOUR, pages::keyed_queue::main()).await.unwrap();
    assert_eq!(times_printed("alice: deposit 100"), BURST);
}

#[tokio::test(start_paused = true)]
async fn the_keyed_queue_outlives_more_panics_than_it_has_workers() {
    timeout(HOUR, pages::keyed_queue_with_panics::main()).await.unwrap();
    assert_eq!(times_printed("alice: bad panicked"), 10);
    assert_eq!(times_printed("alice: deposit 100"), 1);
}

#[tokio::test(start_paused = true)]
async fn the_subscriber_reports_what_it_missed_of_a_burst() {
    timeout(HOUR, pages::pub_sub::main()).await.unwrap().unwrap();
    assert_eq!(times_printed("3 apples"), 10_000);
    assert_eq!(times_printed("missed 2000 orders"), 1);
}

#[tokio::test(start_paused = true)]
async fn reports_are_sent_from_the_start_until_a_signal_after_90_seconds() {
    timeout(HOUR, pages::shutdown::main()).await.unwrap();
    assert_eq!(times_printed("sending a report"), 2);
}

/// The server passes its health checks but fails every call at once, so it never looks busy.
#[tokio::test]
async fn the_load_balancer_avoids_a_server_that_answers_503() {
    let mut servers = Vec::new();
    for status in [StatusCode::OK, StatusCode::SERVICE_UNAVAILABLE] {
        let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
        servers.push(&*listener.local_addr().unwrap().to_string().leak());
        let app = Router::new().fallback(async move || status);
        tokio::spawn(axum::serve(listener, app).into_future());
    }
    let balancer = LoadBalancer::new(servers, HOUR, async |_| true);
    let client = reqwest::Client::builder().no_proxy().build().unwrap();

    let mut failures = 0;
    for _ in 0..100 {
        let result = pages::load_balancer::prices(&client, &balancer).await;
        failures += usize::from(result.is_err());
    }
    // The first health check may give the server a second chance.
    assert!(failures <= 2, "{failures} of 100 calls failed");
}

#[tokio::test]
async fn the_deadlines_fetch_returns_an_error_if_the_server_answers_504() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let server = format!("http://{}", listener.local_addr().unwrap());
    let app = Router::new()
        .route("/stock", get(async || "3 apples"))
        .route("/late", get(async || (StatusCode::GATEWAY_TIMEOUT, "too late")));
    tokio::spawn(axum::serve(listener, app).into_future());
    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let deadline = Deadline::after(Duration::from_secs(30));

    let stock = pages::deadline::fetch(&client, &format!("{server}/stock"), deadline).await;
    assert_eq!(stock.unwrap().unwrap(), "3 apples");

    let late = pages::deadline::fetch(&client, &format!("{server}/late"), deadline).await;
    assert_eq!(late.unwrap().unwrap_err().status(), Some(StatusCode::GATEWAY_TIMEOUT));
}

#[tokio::test(start_paused = true)]
async fn a_thousand_callers_of_the_pool_all_give_up_soon_on_a_server_that_hangs() {
    timeout(Duration::from_secs(11), pages::pool::main()).await.unwrap().unwrap_err();
}

#[tokio::test(start_paused = true)]
async fn the_scheduled_job_runs_until_ctrl_c_although_its_first_run_hangs() {
    timeout(HOUR, pages::scheduler::main()).await.unwrap();
    let runs = PRINTED.take().iter().filter(|line| line.starts_with("cleaning up")).count();
    assert!(runs >= 6, "the job ran {runs} times");
}

#[tokio::test]
async fn the_scheduled_job_finishes_its_run_after_sigterm() {
    timeout(Duration::from_mins(1), pages::scheduler_with_sigterm::main()).await.unwrap();
    assert_eq!(PRINTED.take().len(), 1);
}

#[tokio::test(start_paused = true)]
async fn the_supervisor_keeps_trying_through_an_outage_of_an_hour() {
    timeout(HOUR, pages::supervisor::main()).await.unwrap_err();
    let failures = PRINTED.take().len();
    assert!(failures > 50, "there were {failures} attempts");
}

/// The supervisor's `wait_for_shutdown` can end the process, so each program here runs in its own.
#[cfg(unix)]
mod wait_for_shutdown {
    use std::future::pending;

    use shutdown::{Shutdown, signal};
    use supervisor::{Policy, Supervisor};
    use test_support::{Process, report};
    use tokio::task::{coop::consume_budget, yield_now};

    use crate::pages::giving_up::wait_for_shutdown;

    #[tokio::test]
    async fn exits_with_0_after_a_signal() {
        assert_eq!(exit_code_after_sigterm("wait_for_shutdown::plain_program").await, Some(0));
    }

    #[tokio::test]
    async fn exits_with_0_if_stop_on_has_seen_the_signal_first() {
        assert_eq!(exit_code_after_sigterm("wait_for_shutdown::stopped_program").await, Some(0));
    }

    #[tokio::test]
    async fn exits_with_0_however_busy_main_has_been() {
        assert_eq!(exit_code_after_sigterm("wait_for_shutdown::busy_program").await, Some(0));
    }

    #[tokio::test]
    async fn exits_with_1_if_the_supervisor_has_given_up() {
        let mut process = Process::start("wait_for_shutdown::failing_program", &[]);
        process.wait_for("prices returned (); not restarting").await;
        assert_eq!(process.exit_status().code(), Some(1));
    }

    async fn exit_code_after_sigterm(program: &str) -> Option<i32> {
        let mut process = Process::start(program, &[]);
        process.wait_for("ready").await;
        process.signal("TERM");
        process.exit_status().code()
    }

    /// Starts a supervised task, and reports `ready` once the signal handlers are installed.
    fn start_service() -> Shutdown {
        let shutdown = Shutdown::new();
        let supervisor = Supervisor::new(&shutdown, |failure| eprintln!("{failure}"));
        supervisor.spawn("prices", Policy::default(), |shutdown| async move {
            shutdown.run(pending::<()>()).await
        });

        drop(signal()); // The first call installs the handlers.
        report("ready");
        shutdown
    }

    #[tokio::test]
    #[ignore = "another test runs this as a child process"]
    async fn plain_program() {
        wait_for_shutdown(start_service()).await;
    }

    #[tokio::test]
    #[ignore = "another test runs this as a child process"]
    async fn stopped_program() {
        let shutdown = start_service();
        shutdown.stop_on(signal());
        shutdown.stopped().await;
        wait_for_shutdown(shutdown).await;
    }

    /// tokio makes a task yield once it has used up its budget, even at a future that is ready.
    /// The budget is 128 operations today, and this tries every amount that can be left of it.
    #[tokio::test]
    #[ignore = "another test runs this as a child process"]
    async fn busy_program() {
        let shutdown = start_service();
        signal().await;
        for operations in 0..1000 {
            yield_now().await;
            for _ in 0..operations {
                consume_budget().await;
            }
            wait_for_shutdown(shutdown.clone()).await;
        }
    }

    #[tokio::test]
    #[ignore = "another test runs this as a child process"]
    async fn failing_program() {
        let shutdown = Shutdown::new();
        shutdown.stop_on(signal());
        let supervisor = Supervisor::new(&shutdown, |failure| report(&failure.to_string()));
        let policy = Policy { max_restarts: 1, ..Policy::default() };
        supervisor.spawn("prices", policy, |_shutdown| async {});
        wait_for_shutdown(shutdown).await;
    }
}
