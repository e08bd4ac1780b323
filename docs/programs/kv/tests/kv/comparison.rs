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
use crate::differential::Etcd;

const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../book/charts/kv.svg");
const ROUNDS: usize = 5;
const CLIENTS: u32 = 64;

/// The title and the unit of each figure that `measure` returns.
const FIGURES: [(&str, &str); 6] = [
    ("Puts per second (higher is better)", ""),
    ("Put latency, p99", " ms"),
    ("Linearizable gets per second (higher is better)", ""),
    ("Get latency, p99", " ms"),
    ("Memory of the three nodes", " MiB"),
    ("From killing the leader to the next put", " ms"),
];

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
        etcd.push(measure(&runtime, clients, members.each_ref().map(|member| member.0.id())));
    }
    eprintln!("{FIGURES:?}\nkv: {kv:.1?}\netcd: {etcd:.1?}");
    fs::write(CHART, draw(&kv, &etcd)).unwrap();
}

fn measure(runtime: &Runtime, clients: [Client; 3], pids: [u32; 3]) -> [f64; 6] {
    for client in clients {
        client.put("ready", "1");
    }
    let (puts, put_p99) = runtime.block_on(load(clients, "Put"));
    let (gets, get_p99) = runtime.block_on(load(clients, "Range"));
    let memory = pids.into_iter().map(memory).sum();

    let leader = wait_for("a leader", || clients.iter().position(|client| client.is_leader()));
    // A put that was forwarded to the dead leader may hang, so each attempt is short.
    let survivor = Client { timeout: Duration::from_millis(50), ..clients[(leader + 1) % 3] };
    signal(pids[leader], "-KILL");
    let killed = Instant::now();
    wait_for("a put", || survivor.call("kv/put", put("after", "1")).ok());
    [puts, put_p99, gets, get_p99, memory, killed.elapsed().as_secs_f64() * 1e3]
}

/// Has the clients call one method for each of their keys, spread over the three nodes. Returns the
/// requests per second and the p99 latency in milliseconds.
async fn load(nodes: [Client; 3], method: &'static str) -> (f64, f64) {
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
    let per_second = latencies.len() as f64 / start.elapsed().as_secs_f64();
    latencies.sort();
    (per_second, latencies[latencies.len() * 99 / 100].as_secs_f64() * 1e3)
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

fn draw(kv: &[[f64; 6]], etcd: &[[f64; 6]]) -> String {
    let version = Command::new("etcd").arg("--version").output().unwrap().stdout;
    let version = String::from_utf8(version).unwrap();
    let version = version.split_whitespace().nth(2).unwrap();
    let cores = std::thread::available_parallelism().unwrap();
    let mut svg = format!(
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
    );
    for (index, (title, unit)) in FIGURES.into_iter().enumerate() {
        let top = 48 + 58 * index;
        svg += &format!(
            "<text x=\"4\" y=\"{top}\" font-weight=\"bold\" class=\"cb-ink\">{title}</text>\n"
        );
        let values = [kv, etcd].map(|rounds| {
            let mut values: Vec<_> = rounds.iter().map(|round| round[index]).collect();
            values.sort_by(f64::total_cmp);
            values[values.len() / 2]
        });
        for (row, (name, class)) in [("kv", "cb-c1"), ("etcd", "cb-muted")].into_iter().enumerate()
        {
            let y = top + 18 * (row + 1);
            let value = values[row];
            let width = 240.0 * value / values[0].max(values[1]);
            let decimals = usize::from(value < 100.0);
            svg += &format!(
                r#"<text x="4" y="{y}" class="cb-ink">{name}</text>
<rect x="44" y="{}" width="{width:.1}" height="10" class="{class}"/>
<text x="356" y="{y}" text-anchor="end" class="cb-ink">{value:.decimals$}{unit}</text>
"#,
                y - 10
            );
        }
    }
    svg + "</g>\n</svg>\n"
}
