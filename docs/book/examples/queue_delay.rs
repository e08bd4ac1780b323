//! Simulates latency against load. Requests arrive at random, and each needs 10 ms of work on average.
//!
//! `cargo run -p book --example queue_delay`. Pass a file name to draw the chart.

use std::collections::VecDeque;
use std::fmt::Write as _;
use std::{env, fs};

const REQUESTS: u32 = 1_000_000;
const WORK: f64 = 10.0;

struct Run {
    /// The latency of each request in milliseconds, including its time in the queue.
    latencies: Vec<f64>,
    /// The average number of requests in the system, sampled at each arrival.
    in_system: f64,
    per_ms: f64,
}

/// Returns an exponentially distributed time with this mean.
fn random(mean: f64) -> f64 {
    -mean * (1.0 - fastrand::f64()).ln()
}

/// `load` is the fraction of the time that the server is busy.
fn run(load: f64) -> Run {
    let (mut now, mut free_at, mut latencies) = (0.0, 0.0_f64, Vec::new());
    let (mut ends, mut counted) = (VecDeque::new(), 0);
    for _ in 0..REQUESTS {
        now += random(WORK / load);
        while ends.pop_front_if(|end| *end <= now).is_some() {}
        counted += ends.len();
        free_at = free_at.max(now) + random(WORK);
        ends.push_back(free_at);
        latencies.push(free_at - now);
    }
    let in_system = counted as f64 / f64::from(REQUESTS);
    latencies.sort_by(f64::total_cmp);
    Run { latencies, in_system, per_ms: f64::from(REQUESTS) / free_at }
}

fn main() -> std::io::Result<()> {
    fastrand::seed(7);
    let mut curve = Vec::new();
    println!("load    mean        p99       in the system");
    for percent in [10, 30, 50, 70, 80, 90, 95, 98] {
        let Run { latencies, in_system, per_ms } = run(f64::from(percent) / 100.0);
        let mean = latencies.iter().sum::<f64>() / f64::from(REQUESTS);
        let p99 = latencies[latencies.len() * 99 / 100];
        println!("{percent:3}% {mean:4.0} ms {p99:7.0} ms {in_system:18.1}");
        let little = per_ms * mean;
        assert!((in_system / little - 1.0).abs() < 0.05, "{in_system} and {little}");
        curve.push((percent, mean, p99));
    }
    assert!(curve[5].1 > 4.0 * curve[2].1, "at 90 percent it takes five times as long as at 50");
    if let Some(file) = env::args().nth(1) {
        fs::write(file, draw(&curve))?;
    }
    Ok(())
}

fn draw(curve: &[(i32, f64, f64)]) -> String {
    let mut svg = String::from(
        "<svg xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 360 230\" role=\"img\">\n\
         <title>Latency against load</title>\n<style>\n\
         svg { --cb-ink: #1f2328; --cb-grid: #d1d9e0; --cb-c1: #0969da; --cb-c2: #bc4c00 }\n\
         @media (prefers-color-scheme: dark) { svg { --cb-ink: #e6edf3; --cb-grid: #4a525c; --cb-c1: #58a6ff;\n\
         --cb-c2: #f0883e } }\n\
         .cb-ink { fill: var(--cb-ink) } .cb-c1 { fill: var(--cb-c1) } .cb-c2 { fill: var(--cb-c2) }\n\
         .cb-s-grid { stroke: var(--cb-grid) } .cb-s-c1 { stroke: var(--cb-c1) } .cb-s-c2 { stroke: var(--cb-c2) }\n\
         </style>\n<g font-family=\"sans-serif\" font-size=\"12\">\n\
         <text x=\"4\" y=\"16\" class=\"cb-ink\">latency in ms</text>\n\
         <text x=\"356\" y=\"226\" text-anchor=\"end\" class=\"cb-ink\">percent of the time that the server is busy</text>\n",
    );
    let up = |ms: f64| 190.0 - ms.min(1_000.0) * 0.16;
    for ms in [0, 250, 500, 750, 1_000] {
        let y = up(f64::from(ms));
        let _ = writeln!(
            svg,
            "<path d=\"M40 {y:.0}H350\" class=\"cb-s-grid\"/><text x=\"34\" y=\"{:.0}\" text-anchor=\"end\" \
             class=\"cb-ink\">{ms}</text>",
            y + 4.0
        );
    }
    let across = |percent: i32| 40 + percent * 3;
    for percent in [10, 30, 50, 70, 90] {
        let x = across(percent);
        let _ = writeln!(
            svg,
            "<text x=\"{x}\" y=\"206\" text-anchor=\"middle\" class=\"cb-ink\">{percent}</text>"
        );
    }
    let lines = [("mean", "c1", 60, 0), ("p99", "c2", 42, 1)];
    for (name, colour, y, which) in lines {
        let points = curve.iter().map(|(percent, mean, p99)| {
            format!("{},{:.0}", across(*percent), up([*mean, *p99][which]))
        });
        let points: Vec<_> = points.collect();
        let _ = writeln!(
            svg,
            "<polyline points=\"{}\" fill=\"none\" stroke-width=\"2\" class=\"cb-s-{colour}\"/>\
             <text x=\"60\" y=\"{y}\" class=\"cb-{colour}\">{name}</text>",
            points.join(" ")
        );
    }
    svg + "</g>\n</svg>\n"
}
