//! The sooner a detector notices a crash, the more false alarms it raises. This measures both for
//! several settings, on a simulated network that delays and loses heartbeats.
//!
//! `cargo run --release -p failure-detector --example trade_off`
//!
//! Given a file name as its argument, it also draws the results as an SVG chart.

use std::convert::Infallible;
use std::time::Duration;
use std::{env, fs, io};

use failure_detector::{fixed, phi};
use simnet::{Input, Link, NodeId, Outbox, Process, World};

const HEARTBEAT_INTERVAL: Duration = Duration::from_millis(100);
const CHECK_INTERVAL: Duration = Duration::from_millis(20);
/// Each run lasts this long before the sender crashes.
const UPTIME: Duration = Duration::from_mins(10);
const RUNS: u32 = 20;

const OBSERVER: NodeId = 1;
const SENDER: NodeId = 2;

#[derive(Clone)]
enum Detector {
    Fixed(fixed::Detector<NodeId>),
    Phi(phi::Detector<NodeId>),
}

impl Detector {
    fn heartbeat(&mut self, from: NodeId, now: Duration) -> bool {
        match self {
            Self::Fixed(detector) => detector.heartbeat(from, now),
            Self::Phi(detector) => detector.heartbeat(from, now),
        }
    }

    fn check(&mut self, now: Duration) -> Vec<NodeId> {
        match self {
            Self::Fixed(detector) => detector.check(now),
            Self::Phi(detector) => detector.check(now),
        }
    }
}

/// A simulated node: either the sender of heartbeats, or the observer that runs the detector.
struct Machine {
    id: NodeId,
    next_tick: Duration,
    detector: Detector,
    suspicions: usize,
}

impl Process for Machine {
    type Message = &'static str;
    // These nodes never write to their simulated disks.
    type Write = Infallible;
    type Disk = ();

    fn persist((): &mut (), write: Infallible) {
        match write {}
    }

    fn deadline(&self) -> Option<Duration> {
        Some(self.next_tick)
    }

    fn handle(&mut self, now: Duration, input: Input<&'static str>, out: &mut Outbox<Self>) {
        match input {
            Input::Timer if self.id == SENDER => {
                out.send(OBSERVER, "heartbeat");
                self.next_tick = now + HEARTBEAT_INTERVAL;
            }
            Input::Timer => {
                let suspects = self.detector.check(now);
                self.suspicions += suspects.len();
                self.next_tick = now + CHECK_INTERVAL;
            }
            Input::Message { from, .. } => {
                self.detector.heartbeat(from, now);
            }
            Input::Start | Input::Saved(_) => {}
        }
    }
}

struct Measurement {
    detection_ms: f64,
    false_alarms_per_hour: f64,
}

fn main() -> io::Result<()> {
    let mut fixed = Vec::new();
    for millis in [150, 200, 300, 400, 600, 800] {
        let detector = fixed::Detector::new(Duration::from_millis(millis));
        fixed.push(measure(&format!("{millis} ms"), &Detector::Fixed(detector)));
    }
    let mut phi = Vec::new();
    for threshold in [1.0, 2.0, 3.0, 5.0, 8.0, 12.0] {
        let detector = phi::Detector::new(threshold, HEARTBEAT_INTERVAL);
        phi.push(measure(&format!("phi {threshold}"), &Detector::Phi(detector)));
    }

    let shortest_timeout = &fixed[0];
    let longest_timeout = &fixed[fixed.len() - 1];
    assert!(shortest_timeout.detection_ms < longest_timeout.detection_ms);
    assert!(shortest_timeout.false_alarms_per_hour > 100.0);
    assert!(longest_timeout.false_alarms_per_hour < 1.0);

    if let Some(file) = env::args().nth(1) {
        fs::write(file, chart(&fixed, &phi))?;
    }
    Ok(())
}

/// Simulates `RUNS` crashes with one detector setting, and prints and returns the averages.
fn measure(name: &str, detector: &Detector) -> Measurement {
    let suspicions = |world: &World<Machine>| world.node(OBSERVER).unwrap().suspicions;
    let mut false_alarms = 0;
    let mut detection_times = Vec::new();

    for seed in 0..RUNS {
        let detector = detector.clone();
        let mut world = World::new(seed.into(), [OBSERVER, SENDER], move |id, (): &()| Machine {
            id,
            next_tick: HEARTBEAT_INTERVAL,
            detector: detector.clone(),
            suspicions: 0,
        });
        let delay = Duration::from_millis(1)..=Duration::from_millis(80);
        world.set_links(Link::with_delay(delay).loss(30)); // It loses 30 messages in 1,000.
        world.start_all();

        world.run_for(UPTIME);
        let before_crash = suspicions(&world);
        false_alarms += before_crash;

        // If the sender is already suspected when it crashes, this run has no detection time.
        world.crash(SENDER);
        let is_detected = |world: &World<Machine>| suspicions(world) > before_crash;
        let detection_time = world.run_until_condition(50 * HEARTBEAT_INTERVAL, is_detected);
        detection_times.extend(detection_time);
    }

    let total_detection_time: Duration = detection_times.iter().sum();
    let detection_ms = total_detection_time.as_secs_f64() * 1e3 / detection_times.len() as f64;
    let hours = (UPTIME * RUNS).as_secs_f64() / 3_600.0;
    let false_alarms_per_hour = false_alarms as f64 / hours;
    println!("{name:>7}: {detection_ms:4.0} ms, {false_alarms_per_hour:7.1} false alarms per hour");
    Measurement { detection_ms, false_alarms_per_hour }
}

const CHART_HEADER: &str = r#"<svg xmlns="http://www.w3.org/2000/svg"
viewBox="0 0 360 240" role="img">
<title>The sooner a crash is detected, the more false alarms there are</title>
<style>
svg { --cb-ink: #1f2328; --cb-grid: #d1d9e0; --cb-c1: #0969da; --cb-c2: #bc4c00 }
@media (prefers-color-scheme: dark) {
svg { --cb-ink: #e6edf3; --cb-grid: #4a525c; --cb-c1: #58a6ff; --cb-c2: #f0883e } }
.cb-ink { fill: var(--cb-ink) } .cb-c1 { fill: var(--cb-c1) } .cb-c2 { fill: var(--cb-c2) }
.cb-s-grid { stroke: var(--cb-grid) }
.cb-s-c1 { stroke: var(--cb-c1) } .cb-s-c2 { stroke: var(--cb-c2) }
</style>
<g font-family="sans-serif" font-size="12">
"#;

/// Draws the detection time on the x axis and the false alarms on a logarithmic y axis.
fn chart(fixed: &[Measurement], phi: &[Measurement]) -> String {
    let mut svg = String::from(CHART_HEADER);
    svg += &label(4.0, 16.0, "start", "ink", "false alarms per hour");
    svg += &label(356.0, 234.0, "end", "ink", "ms until a crash is detected");

    for alarms in [0, 1, 10, 100, 1_000] {
        let y = y_position(alarms.into());
        svg += &format!("<path d=\"M44 {y:.0}H350\" class=\"cb-s-grid\"/>\n");
        svg += &label(38.0, y + 4.0, "end", "ink", &alarms.to_string());
    }
    for millis in [200, 400, 600, 800, 1_000] {
        svg += &label(x_position(millis.into()), 216.0, "middle", "ink", &millis.to_string());
    }

    svg += &curve(fixed, "c1");
    svg += &label(350.0, 40.0, "end", "c1", "fixed timeout");
    svg += &curve(phi, "c2");
    svg += &label(350.0, 58.0, "end", "c2", "phi");
    svg + "</g>\n</svg>\n"
}

fn curve(measurements: &[Measurement], color: &str) -> String {
    let mut points = String::new();
    for measurement in measurements {
        let x = x_position(measurement.detection_ms);
        let y = y_position(measurement.false_alarms_per_hour);
        points += &format!("{x:.0},{y:.0} ");
    }
    let style = format!("fill=\"none\" stroke-width=\"2\" class=\"cb-s-{color}\"");
    format!("<polyline points=\"{}\" {style}/>\n", points.trim_end())
}

fn label(x: f64, y: f64, anchor: &str, color: &str, text: &str) -> String {
    let style = format!("text-anchor=\"{anchor}\" class=\"cb-{color}\"");
    format!("<text x=\"{x:.0}\" y=\"{y:.0}\" {style}>{text}</text>\n")
}

/// Converts a detection time to pixels from the left edge.
fn x_position(millis: f64) -> f64 {
    44.0 + millis * 0.3
}

/// Converts an alarm rate to pixels from the top edge. A logarithmic axis has no zero, so zero is
/// drawn where 0.1 would be.
fn y_position(alarms: f64) -> f64 {
    166.0 - alarms.max(0.1).log10() * 34.0
}
