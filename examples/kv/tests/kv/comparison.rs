//! Measures three nodes of kv and three of etcd in alternating rounds, and draws the page's chart:
//!
//! ```sh
//! cargo test -p kv --release -- --ignored --nocapture comparison
//! ```
//!
//! Both use fsync, the same disk, the same election timeout and the same gRPC client.

use std::fs;
use std::process::Command;
use std::time::{Duration, Instant};

use tokio::runtime::Runtime;
use tokio::task::JoinSet;

use crate::client::{Client, put};
use crate::cluster::{Cluster, FOUNDERS, memory, setting, signal, wait_for};
use crate::etcd::Etcd;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/charts/kv.svg");
const ROUNDS: usize = 5;
const CLIENTS: u32 = 64;

// The layout of the chart, in pixels.
const FIRST_FIGURE_TOP: usize = 48;
const FIGURE_HEIGHT: usize = 58;
const ROW_HEIGHT: usize = 18;
const BAR_HEIGHT: usize = 10;
const MAX_BAR_WIDTH: f64 = 240.0;

/// The title and the unit of each figure that `measure` returns.
const FIGURES: [(&str, &str); 6] = [
    ("Puts per second (higher is better)", ""),
    ("Put latency, p99", " ms"),
    ("Linearizable gets per second (higher is better)", ""),
    ("Get latency, p99", " ms"),
    ("Memory of the three nodes", " MiB"),
    ("From killing the leader to the next put", " ms"),
];

/// The measurements of one round, in the order of [`FIGURES`].
type Round = [f64; FIGURES.len()];

/// The result of [`load`].
struct Performance {
    requests_per_second: f64,
    p99_millis: f64,
}

#[test]
#[ignore = "it measures, and needs a quiet machine and etcd"]
fn draw_the_comparison_with_etcd() {
    let runtime = Runtime::new().unwrap();
    let mut kv = Vec::new();
    let mut etcd = Vec::new();
    for _ in 0..ROUNDS {
        let mut cluster = Cluster::new("--election 500");
        let clients = FOUNDERS.map(|id| cluster.client(id));
        cluster.start_nodes(&FOUNDERS);
        kv.push(measure(&runtime, clients, FOUNDERS.map(|id| cluster.pid(id))));
        cluster.kill(&FOUNDERS);

        let peers = FOUNDERS.map(|id| cluster.peer_address(id));
        let flags = ["--election-timeout=500"];
        let members = [0, 1, 2].map(|index| {
            Etcd::start(cluster.folder.path(), clients[index].address, &peers, index, &flags)
        });
        etcd.push(measure(&runtime, clients, members.each_ref().map(Etcd::pid)));
    }
    eprintln!("{FIGURES:?}\nkv: {kv:.1?}\netcd: {etcd:.1?}");
    fs::write(CHART, draw(&kv, &etcd)).unwrap();
}

/// Measures a running cluster, and kills its leader at the end.
fn measure(runtime: &Runtime, clients: [Client; 3], pids: [u32; 3]) -> Round {
    for client in clients {
        client.put("ready", "1");
    }
    let puts = runtime.block_on(load(clients, "Put"));
    let gets = runtime.block_on(load(clients, "Range"));
    let memory = pids.into_iter().map(memory).sum();

    let leader = wait_for("a leader", || clients.iter().position(|client| client.is_leader()));
    // A put that was forwarded to the dead leader may hang, so each attempt is short.
    let survivor = Client { timeout: Duration::from_millis(50), ..clients[(leader + 1) % 3] };
    signal(pids[leader], "-KILL");
    let killed = Instant::now();
    wait_for("a put", || survivor.call("kv/put", put("after", "1")).ok());
    let failover_millis = killed.elapsed().as_secs_f64() * 1e3;
    [
        puts.requests_per_second,
        puts.p99_millis,
        gets.requests_per_second,
        gets.p99_millis,
        memory,
        failover_millis,
    ]
}

/// Has the clients call one method for each of their keys, spread over the three nodes.
async fn load(nodes: [Client; 3], method: &'static str) -> Performance {
    let http = reqwest::Client::builder().http2_prior_knowledge().no_proxy().build().unwrap();
    let start = Instant::now();
    let mut tasks = JoinSet::new();
    for client in 0..CLIENTS {
        let url = format!("http://{}/etcdserverpb.KV/{method}", nodes[client as usize % 3].address);
        let http = http.clone();
        tasks.spawn(async move {
            let mut latencies = Vec::new();
            for key in 0..setting("KEYS_PER_CLIENT").unwrap_or(400) {
                let body = grpc_message(&format!("{client}/{key}"), method == "Put");
                let request = http.post(&url).header("content-type", "application/grpc").body(body);
                let sent = Instant::now();
                let response = request.header("te", "trailers").send().await.unwrap();
                assert!(!response.bytes().await.unwrap().is_empty(), "a {method} failed");
                latencies.push(sent.elapsed());
            }
            latencies
        });
    }
    let mut latencies = tasks.join_all().await.concat();
    let requests_per_second = latencies.len() as f64 / start.elapsed().as_secs_f64();
    latencies.sort();
    let p99 = latencies[latencies.len() * 99 / 100];
    Performance { requests_per_second, p99_millis: p99.as_secs_f64() * 1e3 }
}

/// In both requests the key is field 1. The value of a put is field 2.
fn grpc_message(key: &str, with_value: bool) -> Vec<u8> {
    let mut message = Vec::new();
    prost::encoding::string::encode(1, &key.to_owned(), &mut message);
    if with_value {
        prost::encoding::string::encode(2, &"v".repeat(256), &mut message);
    }
    // gRPC's framing: not compressed, and the length.
    [&[0][..], &(message.len() as u32).to_be_bytes(), &message].concat()
}

/// Draws a pair of bars for each figure, and returns the chart as SVG.
fn draw(kv: &[Round], etcd: &[Round]) -> String {
    let mut svg = chart_header();
    for (index, (title, unit)) in FIGURES.into_iter().enumerate() {
        let top = FIRST_FIGURE_TOP + FIGURE_HEIGHT * index;
        svg += &format!(
            "<text x=\"4\" y=\"{top}\" font-weight=\"bold\" class=\"cb-ink\">{title}</text>\n"
        );
        let bars = [
            Bar { name: "kv", class: "cb-c1", value: median(kv, index) },
            Bar { name: "etcd", class: "cb-muted", value: median(etcd, index) },
        ];
        let largest = bars[0].value.max(bars[1].value);
        for (row, bar) in bars.iter().enumerate() {
            svg += &bar.draw(top + ROW_HEIGHT * (row + 1), largest, unit);
        }
    }
    svg + "</g>\n</svg>\n"
}

struct Bar {
    name: &'static str,
    /// The CSS class that sets the color.
    class: &'static str,
    value: f64,
}

impl Bar {
    /// Draws the bar with its labels. A value of `largest` gets the full width.
    fn draw(&self, baseline: usize, largest: f64, unit: &str) -> String {
        let Self { name, class, value } = *self;
        let top = baseline - BAR_HEIGHT;
        let width = MAX_BAR_WIDTH * value / largest;
        let decimals = usize::from(value < 100.0);
        format!(
            r#"<text x="4" y="{baseline}" class="cb-ink">{name}</text>
<rect x="44" y="{top}" width="{width:.1}" height="{BAR_HEIGHT}" class="{class}"/>
<text x="356" y="{baseline}" text-anchor="end" class="cb-ink">{value:.decimals$}{unit}</text>
"#
        )
    }
}

fn median(rounds: &[Round], figure: usize) -> f64 {
    let mut values: Vec<f64> = rounds.iter().map(|round| round[figure]).collect();
    values.sort_by(f64::total_cmp);
    values[values.len() / 2]
}

fn etcd_version() -> String {
    let output = Command::new("etcd").arg("--version").output().unwrap();
    // It starts like "etcd Version: 3.5.16".
    let text = String::from_utf8(output.stdout).unwrap();
    text.split_whitespace().nth(2).unwrap().to_owned()
}

/// Returns the start of the SVG, with the styles, the title and the footnotes.
fn chart_header() -> String {
    let version = etcd_version();
    let cores = std::thread::available_parallelism().unwrap();
    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 360 426" role="img">
<title>kv and etcd {version}, three nodes each</title>
<style>
svg {{ --ink: #1f2328; --soft: #59636e; --muted: #8c959f; --c1: #0969da }}
@media (prefers-color-scheme: dark) {{ svg {{ --ink: #e6edf3; --soft: #9aa5b1; --muted: #6e7681; --c1: #4493f8 }} }}
.cb-ink {{ fill: var(--ink) }} .cb-soft {{ fill: var(--soft) }} .cb-muted {{ fill: var(--muted) }} .cb-c1 {{ fill: var(--c1) }}
</style>
<g font-family="sans-serif" font-size="12">
<text x="4" y="18" font-size="14" class="cb-ink">kv and etcd {version}, three nodes each</text>
<text x="4" y="402" class="cb-soft">{CLIENTS} clients, values of 256 bytes, all on {cores} cores.</text>
<text x="4" y="418" class="cb-soft">Medians of {ROUNDS} alternating rounds.</text>
"#
    )
}
