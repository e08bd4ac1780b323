//! Tests the job queue with workers and databases that crash, hang, are paused, or have a wrong
//! clock.
//!
//! A worker that has to be killed or paused runs [`worker_process`] in a child process. It reports
//! every step as a line of text, from which a [`History`] tells whether a job was lost or revived,
//! that is, run again after it was done.

use std::collections::{BTreeMap, BTreeSet};
use std::env;
use std::future::pending;
use std::time::Duration;

use job_queue::database::Priority::{High, Normal};
use job_queue::database::{Options, Policy};
use sqlx::{AnyConnection, Connection as _, raw_sql};
use test_support::sql::{for_each_backend, on_postgres, pause_between_writes};
use test_support::{ClockShift, Postgres, Process, Proxy, postgres_url, report, sleep, unix_time};
use tokio::sync::mpsc;
use tokio::task::JoinSet;
use tokio::time::{Instant, timeout};

use super::{POLICY, SECOND, crash_with_job, finish_next, is_empty, lease_next, open};

/// The main function of a worker process, which environment variables configure.
///
/// It pushes the jobs `PUSH_FROM..PUSH_TO` while it runs jobs, each for `WORK_MS` with a lease of
/// `LEASE_MS`. A number that is not set is 0.
#[tokio::test]
#[ignore = "the tests below run this in separate processes"]
async fn worker_process() {
    let setting = |name: &str| env::var(name).map_or(0, |text| text.parse::<u32>().unwrap());
    let lease = Duration::from_millis(setting("LEASE_MS").into());
    let work_time = Duration::from_millis(setting("WORK_MS").into());
    let url = env::var("URL").unwrap();
    let queue = open(&url, Policy { lease, max_attempts: u32::MAX, ..POLICY }).await;
    report(&format!("clock {}", unix_time().as_secs()));

    let produce = async {
        for body in setting("PUSH_FROM")..setting("PUSH_TO") {
            queue.push(Normal, body).await.unwrap();
            report(&format!("pushed {body}"));
        }
    };
    let consume = async {
        // The timeout is long enough for the job of a crashed worker to come back.
        while let Ok(job) = timeout(2 * lease + 2 * SECOND, queue.next()).await {
            let job = job.unwrap();
            let body = *job;
            let attempt = job.attempt();
            report(&format!("started {body} {attempt}"));

            sleep(work_time).await;
            match job.done().await {
                Ok(true) => report(&format!("done {body} {attempt}")),
                result => report(&format!("lost {body} {result:?}")),
            }
        }
    };
    tokio::join!(produce, consume);
}

fn start_worker(variables: &[(&str, &str)]) -> Process {
    Process::start("job_queue::faults::worker_process", variables)
}

/// What the workers have reported.
#[derive(Debug, Default)]
struct History {
    pushed: BTreeSet<u32>,
    /// The attempts that were started, by job.
    started: BTreeMap<u32, Vec<u32>>,
    /// The attempt that succeeded, by job.
    done: BTreeMap<u32, u32>,
}

impl History {
    fn record(&mut self, lines: &[String]) {
        let number = |word: &str| word.parse::<u32>().unwrap();
        for line in lines {
            let words: Vec<_> = line.split(' ').collect();
            match words[..] {
                ["pushed", job] => {
                    self.pushed.insert(number(job));
                }
                ["started", job, attempt] => {
                    self.started.entry(number(job)).or_default().push(number(attempt));
                }
                ["done", job, attempt] => {
                    let earlier = self.done.insert(number(job), number(attempt));
                    assert_eq!(earlier, None, "job {job} was done twice");
                }
                _ => {}
            }
        }
    }

    fn assert_nothing_was_lost_or_revived(&self) {
        for job in &self.pushed {
            assert!(self.started.contains_key(job), "job {job} was lost");
        }
        for (job, successful_attempt) in &self.done {
            let last_attempt = self.started[job].iter().max().unwrap();
            assert!(last_attempt <= successful_attempt, "job {job} ran again after it was done");
        }
    }

    fn retried_jobs(&self) -> usize {
        self.started.values().filter(|attempts| attempts.len() > 1).count()
    }
}

#[tokio::test]
#[ignore = "run by .ci/nightly sql-recipes"]
async fn killing_workers_loses_no_job_and_revives_none() {
    const KILLS: u32 = 60;
    const JOBS_PER_WORKER: u32 = 5;

    for_each_backend("killing_workers", async |url| {
        let start_round = |round: u32| {
            start_worker(&[
                ("URL", &url),
                ("LEASE_MS", "1000"),
                ("PUSH_FROM", &(round * JOBS_PER_WORKER).to_string()),
                ("PUSH_TO", &((round + 1) * JOBS_PER_WORKER).to_string()),
            ])
        };

        let mut history = History::default();
        for round in 0..KILLS {
            let mut worker = start_round(round);
            // This kills the workers after each number of steps from 1 to 17, in a scrambled order.
            let steps = 1 + round * 7 % 17;
            for _ in 0..steps {
                let line = worker.next_line().await;
                history.record(line.as_slice());
            }
            history.record(&worker.kill().await);
        }
        // The last worker is left to drain the queue.
        history.record(&start_round(KILLS).wait().await);

        history.assert_nothing_was_lost_or_revived();
        assert!(history.pushed.len() > 60, "too few jobs were pushed for a meaningful test");
        assert!(history.retried_jobs() > 3, "too few jobs were interrupted for a meaningful test");

        let queue = open(&url, POLICY).await;
        assert!(is_empty(&queue).await);
    })
    .await;
}

#[tokio::test]
async fn a_worker_that_was_paused_beyond_its_lease_cannot_finish_the_job() {
    for_each_backend("a_worker_that_was_paused", async |url| {
        open(&url, POLICY).await.push(High, 7).await.unwrap();

        // The workers report the job and the attempt, so `7 1` is the first attempt at job 7.
        let mut paused = start_worker(&[("URL", &url), ("LEASE_MS", "2000"), ("WORK_MS", "4000")]);
        paused.wait_for("started 7 1").await;
        pause_between_writes(&paused, &url).await;

        let mut other = start_worker(&[("URL", &url), ("LEASE_MS", "60000")]);
        other.wait_for("done 7 2").await;

        paused.resume();
        assert_eq!(paused.next_line().await.unwrap(), "lost 7 Ok(false)");
    })
    .await;
}

/// As under cron or in a crash loop, the one-second lease expires while no process is running.
#[tokio::test]
async fn a_crashed_workers_job_comes_back_although_no_process_lives_as_long_as_the_lease() {
    for_each_backend("no_process_lives_as_long", async |url| {
        crash_with_job(&url, 7).await;
        sleep(2 * SECOND).await;

        let queue = open(&url, POLICY).await;
        tokio::select! {
            biased;
            job = lease_next(&queue) => assert_eq!(*job, 7),
            () = queue.flush() => panic!("the queue became idle without finding the job"),
        }
    })
    .await;
}

/// SQLite is not tested, because all of its processes are on one machine and share a clock.
#[tokio::test]
#[ignore = "run by .ci/nightly sql-recipes"]
async fn workers_whose_clocks_are_an_hour_off_share_the_jobs_normally() {
    const JOBS: u32 = 300;
    const HOUR_IN_SECONDS: i64 = 3_600;

    on_postgres("workers_whose_clocks", async |url| {
        let shifts = [-HOUR_IN_SECONDS, 0, HOUR_IN_SECONDS];
        let clocks = shifts.map(ClockShift::new);
        let queue = open(&url, POLICY).await;
        for body in 0..JOBS {
            queue.push(Options { delay: SECOND / 2, ..Normal.into() }, body).await.unwrap();
        }

        let start = Instant::now();
        let now = unix_time().as_secs();
        let variables = [("URL", url.as_str()), ("LEASE_MS", "2000"), ("WORK_MS", "5")];
        let mut workers = Vec::new();
        for clock in &clocks {
            workers.push(start_worker(&[&variables[..], &clock.variables()].concat()));
        }

        let mut history = History::default();
        for (worker, shift) in workers.iter_mut().zip(shifts) {
            let clock: u64 = worker.wait_for("clock ").await.parse().unwrap();
            let expected = now.saturating_add_signed(shift);
            assert!(clock.abs_diff(expected) < 60, "the clock was not shifted");

            let done_before = history.done.len();
            history.record(&worker.wait().await);
            assert!(history.done.len() > done_before + 20, "a worker got hardly any jobs");
        }

        history.assert_nothing_was_lost_or_revived();
        assert_eq!(history.retried_jobs(), 0);
        assert_eq!(history.done.len(), JOBS as usize);
        assert!(start.elapsed() < 60 * SECOND);
    })
    .await;
}

/// Every producer has a worker next to it. Each time another 200 jobs are done, the server crashes.
#[tokio::test]
async fn crashes_of_the_database_lose_no_job_and_fail_no_call() {
    const PRODUCERS: u32 = 50;
    const JOBS_PER_PRODUCER: u32 = 20;
    const JOBS: usize = (PRODUCERS * JOBS_PER_PRODUCER) as usize;
    const JOBS_PER_CRASH: usize = 200;

    let Some(mut postgres) = Postgres::start("crashes_of_the_database").await else { return };
    let queue = open(&postgres.url(), Policy { lease: 30 * SECOND, ..POLICY }).await;

    // The workers send the body of each job that they finish, or `None` if they lost the lease.
    let (sender, mut results) = mpsc::channel(JOBS);
    let mut tasks = JoinSet::new();
    for task in 0..PRODUCERS {
        let producer = queue.clone();
        tasks.spawn(async move {
            for round in 0..JOBS_PER_PRODUCER {
                producer.push(Normal, task * JOBS_PER_PRODUCER + round).await.unwrap();
            }
        });

        let queue = queue.clone();
        let sender = sender.clone();
        tasks.spawn(async move {
            loop {
                let job = queue.next().await.unwrap();
                let body = *job;
                let held_the_lease = job.done().await.unwrap();
                sender.send(held_the_lease.then_some(body)).await.unwrap();
            }
        });
    }

    let mut done = BTreeSet::new();
    let mut runs = 0;
    let mut crashes = 0;
    while done.len() < JOBS {
        let result = timeout(120 * SECOND, results.recv()).await.expect("a job was lost");
        if let Some(body) = result.unwrap() {
            done.insert(body);
        }
        runs += 1;

        if done.len() / JOBS_PER_CRASH > crashes {
            postgres.crash_and_restart().await;
            crashes += 1;
        }
    }
    eprintln!("COUNT {JOBS} jobs took {runs} runs during {crashes} crashes of the database");
}

#[tokio::test]
#[ignore = "run by .ci/nightly sql-recipes"]
async fn done_outlasts_an_outage_that_fails_other_calls() {
    for_each_backend("done_outlasts_an_outage", async |url| {
        let queue = open(&url, Policy { lease: SECOND, ..POLICY }).await;
        queue.push(High, 7).await.unwrap();
        let job = lease_next(&queue).await;

        // The table is unavailable until this connection is dropped.
        let mut blocker = AnyConnection::connect(&url).await.unwrap();
        let is_sqlite = url.starts_with("sqlite:");
        let lock = if is_sqlite { "BEGIN EXCLUSIVE" } else { "BEGIN; LOCK TABLE test_jobs" };
        raw_sql(lock).execute(&mut blocker).await.unwrap();

        let done = tokio::spawn(job.done());
        let push = queue.push(High, 8).await;
        assert!(push.is_err(), "the push should time out");

        drop(blocker);
        assert!(done.await.unwrap().unwrap());
        assert!(is_empty(&queue).await);
    })
    .await;
}

#[tokio::test]
async fn a_connection_that_hangs_is_replaced() {
    let Some(postgres) = Postgres::start("a_connection_that_hangs").await else { return };
    let proxy = Proxy::start(postgres.port()).await;
    let queue = open(&postgres_url(proxy.port()), Policy { lease: 9 * SECOND, ..POLICY }).await;

    // The connection hangs before `next`, before `done` and before `push`.
    for body in 0..4 {
        queue.push(Normal, body).await.unwrap();
        if body == 0 {
            proxy.hang_connections();
        }

        let job = lease_next(&queue).await;
        assert_eq!(*job, body);
        if body == 1 {
            proxy.hang_connections();
        }

        assert!(job.done().await.unwrap());
        if body == 2 {
            proxy.hang_connections();
        }
    }
}

#[tokio::test]
async fn a_worker_that_is_cut_off_stops_before_another_gets_the_job() {
    let Some(postgres) = Postgres::start("a_worker_that_is_cut_off").await else { return };
    let proxy = Proxy::start(postgres.port()).await;
    let cut_off = open(&postgres_url(proxy.port()), Policy { lease: 3 * SECOND, ..POLICY }).await;
    let other = open(&postgres.url(), POLICY).await;
    cut_off.push(High, 7).await.unwrap();
    let job = lease_next(&cut_off).await;

    // Dropping the proxy cuts the first worker off from the database.
    drop(proxy);
    tokio::select! {
        biased;
        result = job.run(pending::<()>()) => assert_eq!(result, None),
        _ = lease_next(&other) => panic!("two workers have the job"),
    }
    assert_eq!(finish_next(&other).await, 7);
}
