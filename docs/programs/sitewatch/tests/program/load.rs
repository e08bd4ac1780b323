//! Collects a metric from 1,000 servers every 10 seconds, and measures what that costs.
//!
//! A release build writes its figures to `benches/record/sitewatch.md`.

use std::fs;
use std::future::IntoFuture as _;
use std::sync::Arc;
use std::thread::available_parallelism;
use std::time::{Duration, Instant};

use axum::Router;
use axum::extract::Path;
use axum::routing::get;
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpSocket, TcpStream};
use tokio::runtime::Runtime;
use tokio::task::JoinSet;
use tokio::time::timeout;

use crate::harness::{Database, Program, pause};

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

#[test]
#[ignore = "run by .ci/nightly sitewatch"]
fn a_thousand_servers_are_polled_every_ten_seconds() {
    let runtime = Runtime::new().unwrap();
    let polls = Arc::new(Mutex::new(vec![Vec::new(); SERVERS]));
    let address = runtime.block_on(async { start_servers(Arc::clone(&polls)) });
    let mut program = Program::start(&config(&address));
    // Each phase then begins and ends between two rounds of polls.
    pause(INTERVAL.as_millis() as u64 / 2);

    let alone = measure(&program, &polls, || pause(PHASE.as_millis() as u64));
    let mut bytes = 0;
    let watched = measure(&program, &polls, || bytes = runtime.block_on(view(&program.address)));
    program.stop("TERM");

    let days = Database::open(&program.store_url()).records("%", "day");
    let stored: u64 = days.iter().filter_map(|day| day["values"]["count"].as_u64()).sum();
    let served: usize = polls.lock().iter().map(Vec::len).sum();
    let report = report(&alone, &watched, bytes / VIEWERS as u64);
    println!("{report}COUNT sitewatch: {stored} of {served} values stored");
    assert_eq!(alone.missed + watched.missed, 0);
    assert_eq!(stored, served as u64);
    if !cfg!(debug_assertions) {
        let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../benches/record/sitewatch.md");
        fs::write(record, report).unwrap();
    }
}

fn config(address: &str) -> String {
    let mut config = String::new();
    for number in 0..SERVERS {
        let url = format!("http://{address}/{number}");
        config +=
            &format!("[[site]]\nname = '{number}'\nurl = '{url}'\nvalue = 'load'\nevery = 10\n");
    }
    config
}

/// Starts one HTTP server that plays all the servers, and returns its address.
///
/// Each server answers with 100 lines, of which the last one is wanted.
fn start_servers(polls: Polls) -> String {
    let others = "node_cpu_seconds_total{cpu=\"0\",mode=\"idle\"} 123456.78\n".repeat(99);
    let metrics = move |Path(number): Path<usize>| async move {
        polls.lock()[number].push(Instant::now());
        format!("{others}load {}\n", fastrand::f64())
    };
    let socket = TcpSocket::new_v4().unwrap();
    socket.bind(([127, 0, 0, 1], 0).into()).unwrap();
    let listener = socket.listen(1_024).unwrap();
    let address = listener.local_addr().unwrap().to_string();
    let routes = Router::new().route("/{number}", get(metrics));
    tokio::spawn(axum::serve(listener, routes).into_future());
    address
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
fn measure(program: &Program, polls: &Polls, phase: impl FnOnce()) -> Figures {
    let start = Instant::now();
    let cpu_before = program.cpu_seconds();
    phase();

    let planned = PHASE.div_duration_f64(INTERVAL) as usize;
    let mut delays = Vec::new();
    let mut missed = 0;
    for times in polls.lock().iter() {
        let pairs = times.windows(2).filter(|pair| pair[1] >= start);
        missed += planned.saturating_sub(pairs.clone().count());
        delays.extend(pairs.map(|pair| (pair[1] - pair[0]).saturating_sub(INTERVAL)));
    }
    delays.sort();
    let cpu_seconds = program.cpu_seconds() - cpu_before;
    Figures {
        cpu_seconds,
        memory_mib: program.peak_memory_mib(),
        polls: delays.len(),
        missed,
        delays,
    }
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
        "## sitewatch\n\n{date}, {cores} cores, {build} build; the servers and the viewers are on \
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
