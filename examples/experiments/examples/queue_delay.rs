//! Simulates latency against load. Requests arrive at random, and each needs 10 ms of work on average.
//!
//! `cargo run -p experiments --example queue_delay`. Pass a file name to draw the chart.

use std::collections::VecDeque;
use std::{env, fs, io};

const REQUESTS: u32 = 1_000_000;
const MEAN_WORK_MS: f64 = 10.0;

/// The result of one simulation. Latencies are in milliseconds and include the time in the queue.
struct Run {
    /// The share of the time that the server is busy.
    load_percent: u32,
    mean_latency: f64,
    p99_latency: f64,
    /// The average number of requests in the system, sampled at each arrival.
    in_system: f64,
    requests_per_ms: f64,
}

fn main() -> io::Result<()> {
    fastrand::seed(7);
    let runs = [10, 30, 50, 70, 80, 90, 95, 98].map(simulate);

    println!("load    mean        p99       in the system");
    for Run { load_percent, mean_latency, p99_latency, in_system, requests_per_ms } in &runs {
        println!("{load_percent:3}% {mean_latency:4.0} ms {p99_latency:7.0} ms {in_system:18.1}");

        // Little's law: the number of requests in the system is the throughput times the latency.
        let predicted = requests_per_ms * mean_latency;
        assert!((in_system / predicted - 1.0).abs() < 0.05, "Little's law predicts {predicted}");
    }
    let [_, _, at_50_percent, _, _, at_90_percent, ..] = &runs;
    assert!(at_90_percent.mean_latency > 4.0 * at_50_percent.mean_latency);

    if let Some(file) = env::args().nth(1) {
        fs::write(file, draw(&runs))?;
    }
    Ok(())
}

/// Simulates one server that handles requests in order of arrival.
fn simulate(load_percent: u32) -> Run {
    let load = f64::from(load_percent) / 100.0;
    let mut now = 0.0;
    let mut idle_at = 0.0_f64;
    let mut finish_times = VecDeque::new();
    let mut latencies = Vec::new();
    let mut total_in_system = 0;

    for _ in 0..REQUESTS {
        now += random_time(MEAN_WORK_MS / load);
        while finish_times.front().is_some_and(|time| *time <= now) {
            finish_times.pop_front();
        }
        total_in_system += finish_times.len();

        idle_at = idle_at.max(now) + random_time(MEAN_WORK_MS);
        finish_times.push_back(idle_at);
        latencies.push(idle_at - now);
    }

    latencies.sort_by(f64::total_cmp);
    let requests = f64::from(REQUESTS);
    Run {
        load_percent,
        mean_latency: latencies.iter().sum::<f64>() / requests,
        p99_latency: latencies[latencies.len() * 99 / 100],
        in_system: total_in_system as f64 / requests,
        requests_per_ms: requests / idle_at,
    }
}

/// Returns an exponentially distributed time with this mean.
fn random_time(mean: f64) -> f64 {
    -mean * (1.0 - fastrand::f64()).ln()
}

const CHART_HEADER: &str = "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 360 230\" role=\"img\">\n\
         <title>Latency against load</title>\n<style>\n\
         svg { --cb-ink: #1f2328; --cb-grid: #d1d9e0; --cb-c1: #0969da; --cb-c2: #bc4c00 }\n\
         @media (prefers-color-scheme: dark) { svg { --cb-ink: #e6edf3; --cb-grid: #4a525c; --cb-c1: #58a6ff;\n\
         --cb-c2: #f0883e } }\n\
         .cb-ink { fill: var(--cb-ink) } .cb-c1 { fill: var(--cb-c1) } .cb-c2 { fill: var(--cb-c2) }\n\
         .cb-s-grid { stroke: var(--cb-grid) } .cb-s-c1 { stroke: var(--cb-c1) } .cb-s-c2 { stroke: var(--cb-c2) }\n\
         </style>\n<g font-family=\"sans-serif\" font-size=\"12\">\n\
         <text x=\"4\" y=\"16\" class=\"cb-ink\">latency in ms</text>\n\
         <text x=\"356\" y=\"226\" text-anchor=\"end\" class=\"cb-ink\">percent of the time that the server is busy</text>\n";

/// Returns an SVG chart of the mean and the 99th percentile of the latency against the load.
fn draw(runs: &[Run]) -> String {
    // The plot starts at (40, 190), and is 300 pixels wide for 100% and 160 high for 1,000 ms.
    let x = |load_percent: u32| 40 + load_percent * 3;
    let y = |latency: f64| 190.0 - latency.min(1_000.0) * 0.16;

    let mut svg = CHART_HEADER.to_owned();
    for latency in [0.0, 250.0, 500.0, 750.0, 1_000.0] {
        svg += &format!(
            "<path d=\"M40 {:.0}H350\" class=\"cb-s-grid\"/>\
             <text x=\"34\" y=\"{:.0}\" text-anchor=\"end\" class=\"cb-ink\">{latency}</text>\n",
            y(latency),
            y(latency) + 4.0,
        );
    }
    for percent in [10, 30, 50, 70, 90] {
        svg += &format!(
            "<text x=\"{}\" y=\"206\" text-anchor=\"middle\" class=\"cb-ink\">{percent}</text>\n",
            x(percent),
        );
    }

    let curve = |name: &str, color: &str, label_y: u32, latency: fn(&Run) -> f64| {
        let point = |run: &Run| format!("{},{:.0}", x(run.load_percent), y(latency(run)));
        let points = runs.iter().map(point).collect::<Vec<_>>().join(" ");
        format!(
            "<polyline points=\"{points}\" fill=\"none\" stroke-width=\"2\" class=\"cb-s-{color}\"/>\
             <text x=\"60\" y=\"{label_y}\" class=\"cb-{color}\">{name}</text>\n"
        )
    };
    svg += &curve("mean", "c1", 60, |run| run.mean_latency);
    svg += &curve("p99", "c2", 42, |run| run.p99_latency);
    svg + "</g>\n</svg>\n"
}
