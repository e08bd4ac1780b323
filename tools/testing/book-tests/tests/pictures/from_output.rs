//! Draws a picture from nothing but the output of a program. A line has one of three forms:
//!
//! ```text
//! 0.3 s  file 3: starts              lasts until the next line of the lane `file 3`
//! 0.1-0.7 s  shrink: photo 1         says itself how long it lasts
//! 0.1 s  node 1 -> node 2: Ok        is a message
//! ```
//!
//! A word such as `#4` becomes a label. A pale bar with a label shows an item that waits, and lasts
//! until the next line with that label. A stack is as high as the first number in its line.
//! The lanes are in alphabetical order.

use std::collections::BTreeSet;
use std::time::Duration;

use super::ms;
use super::timeline::Shape::{self, Bar, DottedLine, Moment, PaleBar, RedBar, Stack, ThinLine};
use super::timeline::{Event, svg};

/// How long a message takes in each of the programs that have a network.
const NETWORK_DELAY: Duration = Duration::from_millis(100);

/// Says how to draw the lines that contain `text`. The first rule that matches applies.
///
/// Rules for a `Moment` come last. Each marks its first line as the start of a phase, or the end of
/// its last line if the legend contains `{time}`.
pub(crate) struct Rule {
    pub text: &'static str,
    shape: Shape,
    legend: &'static str,
}

impl Rule {
    pub(crate) fn new(text: &'static str, shape: Shape, legend: &'static str) -> Self {
        Self { text, shape, legend }
    }
}

pub(crate) struct Line<'a> {
    /// Everything after the time.
    text: &'a str,
    lane: &'a str,
    /// This differs from `lane` only for a message.
    end_lane: &'a str,
    start: Duration,
    pub end: Duration,
}

impl<'a> Line<'a> {
    pub(crate) fn parse(line: &'a str) -> Self {
        let seconds = |text: &str| ms((text.parse::<f64>().unwrap() * 1000.0).round() as u64);
        let (time, text) = line.split_once(" s  ").expect("a line starts with its time");
        let (start, end) = time.split_once('-').unwrap_or((time, time));
        let (lanes, _) = text.split_once(": ").expect("a line names its lane");
        let (lane, end_lane) = lanes.split_once(" -> ").unwrap_or((lanes, lanes));
        Self { text, lane, end_lane, start: seconds(start), end: seconds(end) }
    }

    fn label(&self) -> Option<&str> {
        self.text.split(' ').find_map(|word| word.strip_prefix('#'))
    }

    fn is_message(&self) -> bool {
        self.lane != self.end_lane
    }

    /// A message is printed when it is sent, but drawn until it arrives.
    pub(crate) fn drawn_until(&self) -> Duration {
        if self.is_message() { self.end + NETWORK_DELAY } else { self.end }
    }
}

/// Draws a run. `until` extends the time axis beyond its end.
pub(crate) fn picture(
    title: &str,
    rules: &[Rule],
    output: &str,
    until: Option<Duration>,
) -> String {
    let lines: Vec<_> = output.lines().map(Line::parse).collect();
    let mut events = events(&lines, rules);
    separate_overlapping_bars(&mut events);

    let mut legend: Vec<_> = rules.iter().map(|rule| (rule.shape, rule.legend)).collect();
    legend.push((ThinLine, "running"));
    legend.dedup();

    // Arrows need a line to start from and to point at.
    let messages = lines.iter().filter(|line| line.is_message());
    let senders: BTreeSet<_> = messages.map(|message| message.lane).collect();
    let edge = lines.iter().map(Line::drawn_until).max().unwrap();
    for lane in senders {
        let crash = lines.iter().find(|line| line.text == format!("{lane}: crashes"));
        let stop = crash.map_or(edge, |crash| crash.start);
        events.push(Event::new(lane, ThinLine, Duration::ZERO..stop));
    }
    legend.retain(|(shape, _)| events.iter().any(|event| event.shape == *shape));

    let mut lanes: BTreeSet<_> = events.iter().map(|event| event.lane.clone()).collect();
    if events.iter().any(|event| event.shape == Stack) {
        // A stack is in the first lane, and grows into two blank ones above it.
        lanes.extend(["", " "].map(String::from));
    }
    let mut moments: Vec<_> = rules.iter().filter(|rule| rule.shape == Moment).collect();
    if moments.is_empty() {
        moments.push(&Rule { text: "", shape: Moment, legend: "done at {time}" });
    }
    for moment in moments {
        let mut matching = lines.iter().filter(|line| line.text.contains(moment.text));
        let time = if moment.legend.contains("{time}") {
            matching.map(|line| line.end).max().unwrap()
        } else {
            matching.next().unwrap().start
        };
        let label = moment.legend.replace("{time}", &format!("{:.1} s", time.as_secs_f64()));
        events.push(Event::new(label, Moment, time..time));
    }
    svg(title, &legend, Vec::from_iter(lanes), &events, until)
}

fn events(lines: &[Line<'_>], rules: &[Rule]) -> Vec<Event> {
    let mut events = Vec::new();
    for (index, line) in lines.iter().enumerate() {
        let Some(rule) = rules.iter().find(|rule| line.text.contains(rule.text)) else { continue };

        let mut end = line.drawn_until();
        if matches!(rule.shape, Bar | PaleBar | RedBar | Stack | DottedLine) && end == line.start {
            let mut later = lines[index + 1..].iter();
            let next = if rule.shape == PaleBar && line.label().is_some() {
                later.find(|next| next.label() == line.label())
            } else {
                later.find(|next| next.lane == line.lane && !next.is_message())
            };
            end = next.expect("a later line says when this one ends").start;
            if end == line.start {
                continue;
            }
        }
        let label = match rule.shape {
            Stack => line.text.split(' ').find(|word| word.parse::<u8>().is_ok()),
            _ => line.label(),
        };
        events.push(Event {
            end_lane: line.end_lane.to_owned(),
            label: label.map(str::to_owned),
            ..Event::new(line.lane, rule.shape, line.start..end)
        });
    }
    events
}

/// Gives a lane as many rows as it has bars at the same time.
fn separate_overlapping_bars(events: &mut [Event]) {
    let mut placed: Vec<&Event> = Vec::new();
    for bar in events.iter_mut().filter(|event| matches!(event.shape, Bar | PaleBar)) {
        while placed.iter().any(|other| other.lane == bar.lane && other.end > bar.start) {
            // This makes another lane, whose label looks the same.
            bar.lane.push(' ');
            bar.end_lane.push(' ');
        }
        placed.push(bar);
    }
}
