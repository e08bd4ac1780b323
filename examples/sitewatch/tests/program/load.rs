//! Collects a metric from 1,000 servers every 10 seconds, and measures what that costs.

use std::fs;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::Path;
use axum::routing::get;
use parking_lot::Mutex;
use test_support::sleep;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::TcpStream;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::harness::Program;
use crate::servers::serve;

const SERVERS: usize = 1_000;
const VIEWERS: usize = 1_000;
const INTERVAL: Duration = Duration::from_secs(10);
/// The test has two phases of this length: one without viewers of the page, and one with them.
const PHASE: Duration = Duration::from_mins(1);

/// The times at which each server was polled.
type Polls = Arc<Mutex<Vec<Vec<Instant>>>>;

/// What was measured during one phase.
struct Figures {
    cpu_seconds: f64,
    memory_mib: u64,
    polls: usize,
    missed: usize,
    /// How much later than planned each poll came, sorted.
    delays: Vec<Duration>,
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "run by .ci/nightly sitewatch"]
async fn a_thousand_servers_are_polled_every_ten_seconds() {
    rlimit::increase_nofile_limit(1 << 16).unwrap();
    let polls = Arc::new(Mutex::new(vec![Vec::new(); SERVERS]));
    let url = start_servers(Arc::clone(&polls));
    let mut program = Program::start(&config(&url));
    // Each phase then begins and ends between two rounds of polls.
    sleep(INTERVAL * 7 / 10).await;

    let alone = measure(&program, &polls, sleep(PHASE)).await;
    let mut bytes = 0;
    let watched = measure(&program, &polls, async { bytes = view(&program.address).await }).await;
    program.stop("TERM").await;

    let served: usize = polls.lock().iter().map(Vec::len).sum();
    let stored = count_stored(&mut program).await;
    let report = report(&alone, &watched, bytes / VIEWERS as u64);
    println!("{report}COUNT sitewatch: {stored} of {served} values stored");
    assert_eq!(alone.missed + watched.missed, 0);
    assert_eq!(stored, served);
}

/// Restarts the program, and counts the values that it had stored before.
async fn count_stored(program: &mut Program) -> usize {
    let restarted = chrono::Utc::now().timestamp_millis();
    program.restart();
    let mut stored = 0;
    for site in 0..SERVERS {
        let history = program.history(site).await;
        let old = history.iter().filter(|check| check["at"].as_i64().unwrap() < restarted);
        stored += old.filter(|check| check["value"].is_number()).count();
    }
    stored
}

fn config(url: &str) -> String {
    let mut config = format!("every = {}\n", INTERVAL.as_secs());
    for number in 0..SERVERS {
        config +=
            &format!("[[site]]\nname = '{number}'\nurl = '{url}/{number}'\nmetric = 'load'\n");
    }
    config
}

/// Starts one HTTP server that plays all the servers, and returns its URL.
///
/// Each server answers with 100 lines, of which the last one is wanted.
fn start_servers(polls: Polls) -> String {
    let others = "node_cpu_seconds_total{cpu=\"0\",mode=\"idle\"} 123456.78\n".repeat(99);
    let metrics = move |Path(number): Path<usize>| async move {
        polls.lock()[number].push(Instant::now());
        format!("{others}load {}\n", fastrand::f64())
    };
    serve(Router::new().route("/{number}", get(metrics)))
}

/// Follows the page with many viewers for one phase, and returns the bytes that they received.
async fn view(address: &str) -> u64 {
    let mut viewers = JoinSet::new();
    for _ in 0..VIEWERS {
        let address = address.to_owned();
        viewers.spawn(async move {
            let mut bytes = 0;
            let follow = async {
                let mut stream = TcpStream::connect(address).await.unwrap();
                stream.write_all(b"GET /events HTTP/1.0\r\n\r\n").await.unwrap();
                let mut buffer = vec![0; 1 << 16];
                while let Ok(length @ 1..) = stream.read(&mut buffer).await {
                    bytes += length as u64;
                }
            };
            assert!(timeout(PHASE, follow).await.is_err(), "the stream has ended");
            bytes
        });
    }
    viewers.join_all().await.into_iter().sum()
}

/// Runs a phase, and measures the program's resource use and the punctuality of its polls.
async fn measure(program: &Program, polls: &Polls, phase: impl Future<Output = ()>) -> Figures {
    let start = Instant::now();
    let cpu_before = cpu_seconds(program);
    phase.await;

    let planned = PHASE.div_duration_f64(INTERVAL) as usize;
    let mut delays = Vec::new();
    let mut missed = 0;
    for times in polls.lock().iter() {
        let pairs = times.windows(2).filter(|pair| pair[1] >= start);
        missed += planned.saturating_sub(pairs.clone().count());
        delays.extend(pairs.map(|pair| (pair[1] - pair[0]).saturating_sub(INTERVAL)));
    }
    delays.sort();
    let cpu_seconds = cpu_seconds(program) - cpu_before;
    Figures {
        cpu_seconds,
        memory_mib: peak_memory_mib(program),
        polls: delays.len(),
        missed,
        delays,
    }
}

/// Returns the CPU time that the program has used, in user mode and in the kernel.
fn cpu_seconds(program: &Program) -> f64 {
    // These are the positions of `utime` and `stime`, which proc(5) describes.
    const USER_TICKS: usize = 13;
    const KERNEL_TICKS: usize = 14;
    const TICKS_PER_SECOND: f64 = 100.0;

    let stat = fs::read_to_string(format!("/proc/{}/stat", program.process.id())).unwrap();
    let fields: Vec<&str> = stat.split(' ').collect();
    let ticks = |index: usize| fields[index].parse::<f64>().unwrap();
    (ticks(USER_TICKS) + ticks(KERNEL_TICKS)) / TICKS_PER_SECOND
}

/// Returns the most physical memory that the program has used so far.
fn peak_memory_mib(program: &Program) -> u64 {
    let status = fs::read_to_string(format!("/proc/{}/status", program.process.id())).unwrap();
    let (_, rest) = status.split_once("VmHWM:").unwrap();
    let kibibytes: u64 = rest.split_whitespace().next().unwrap().parse().unwrap();
    kibibytes / 1024
}

/// Formats the two phases as the columns of a Markdown table.
fn report(alone: &Figures, watched: &Figures, bytes_per_viewer: u64) -> String {
    let row = |name: &str, cell: fn(&Figures) -> String| {
        format!("| {name} | {} | {} |\n", cell(alone), cell(watched))
    };
    let date = chrono::Utc::now().format("%F");
    let cores = available_parallelism().unwrap();
    let build = if cfg!(debug_assertions) { "debug" } else { "release" };
    let seconds = PHASE.as_secs();
    let mut text = format!(
        "{date}, {cores} cores, {build} build; the servers and the viewers are on \
         the same machine.\n\n| {SERVERS} servers, polled every 10 s for {seconds} s | no viewers \
         | {VIEWERS} viewers |\n|---|---|---|\n"
    );
    text += &row("CPU time", |figures| format!("{:.1} s", figures.cpu_seconds));
    text += &row("memory", |figures| format!("{} MiB", figures.memory_mib));
    text += &row("polls", |figures| format!("{}, {} missed", figures.polls, figures.missed));
    text += &row("delay of a poll", |Figures { delays, .. }| {
        let percentile = |percent: usize| delays[(delays.len() - 1) * percent / 100].as_millis();
        format!(
            "median {} ms, p99 {} ms, max {} ms",
            percentile(50),
            percentile(99),
            percentile(100)
        )
    });
    text + &format!("| bytes per viewer | | {} KiB |\n\n", bytes_per_viewer / 1024)
}
