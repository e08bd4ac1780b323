//! Records what happens in a run, and draws it with one lane per participant and time from left to right.
//!
//! A test in `basics.rs` calls `record` while it runs on a paused clock, and `draw` at the end.
//! The events are kept in thread locals, so tests that run in parallel do not mix.

use std::cell::RefCell;
use std::fmt::{Display, Write as _};
use std::ops::Range;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

use Shape::{
    Bar, BlueArrow, Cross, DashedArrow, Dot, DottedLine, GrayArrow, GreenArrow, Moment,
    OrangeArrow, PaleBar, RedArrow, RedBar, RedCross, RedDashedArrow, RedDot, Stack, ThinLine,
};

pub(crate) const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../..");

/// How an event is drawn. Each picture's legend says what its shapes mean.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Shape {
    DottedLine,
    ThinLine,
    Bar,
    /// Arrows stay visible on this one.
    PaleBar,
    RedBar,
    /// As many stripes on top of each other as the event's label says.
    Stack,
    Dot,
    RedDot,
    Cross,
    RedCross,
    GrayArrow,
    OrangeArrow,
    GreenArrow,
    BlueArrow,
    DashedArrow,
    RedArrow,
    RedDashedArrow,
    /// A labelled line across all lanes.
    Moment,
}

pub(crate) struct Event {
    pub shape: Shape,
    /// For a moment, this is its label.
    pub lane: String,
    /// This differs from `lane` only for a message.
    pub end_lane: String,
    pub start: Duration,
    pub end: Duration,
    /// A number that is written on a bar, or above any other shape.
    pub label: Option<String>,
}

impl Event {
    pub(crate) fn new(lane: impl Display, shape: Shape, time: Range<Duration>) -> Self {
        let Range { start, end } = time;
        Self { shape, lane: lane.to_string(), end_lane: lane.to_string(), start, end, label: None }
    }
}

thread_local! {
    // All tasks of a run are on one thread, and so are the threads of `interleave`.
    static EVENTS: RefCell<Vec<Event>> = const { RefCell::new(Vec::new()) };
    static LANES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// Returns the time since the first call, on tokio's paused clock or on that of `interleave`.
pub(crate) fn now() -> Duration {
    thread_local! {
        static TASKS: tokio::time::Instant = tokio::time::Instant::now();
        static THREADS: std::time::Instant = std::time::Instant::now();
    }
    match tokio::runtime::Handle::try_current() {
        Ok(_) => TASKS.with(tokio::time::Instant::elapsed),
        Err(_) => THREADS.with(std::time::Instant::elapsed),
    }
}

/// Adds lanes, from top to bottom. Without this, lanes appear in the order of their first use.
pub(crate) fn add_lanes(names: impl IntoIterator<Item = impl Display>) {
    for name in names {
        let name = name.to_string();
        LANES.with_borrow_mut(|lanes| {
            if !lanes.contains(&name) {
                lanes.push(name);
            }
        });
    }
}

/// Records an event that lasted from `start` until now. A dot, cross or moment is drawn at `start`.
pub(crate) fn record(lane: impl Display, shape: Shape, start: Duration) {
    record_message(&lane, &lane, shape, start);
}

/// Records a message that was sent at `start` and arrives now.
pub(crate) fn record_message(from: impl Display, to: impl Display, shape: Shape, start: Duration) {
    let event = Event { end_lane: to.to_string(), ..Event::new(from, shape, start..now()) };
    if shape != Moment {
        add_lanes([&event.lane, &event.end_lane]);
    }
    EVENTS.with_borrow_mut(|events| events.push(event));
}

/// Awaits `work`, and records how long it takes.
pub(crate) async fn record_while<F: Future>(
    lane: impl Display,
    shape: Shape,
    work: F,
) -> F::Output {
    let start = now();
    add_lanes([&lane]);
    let result = work.await;
    record(lane, shape, start);
    result
}

/// Ends the run and compares its picture with the stored one, which it replaces if `DRAW` is set.
///
/// The legend must explain exactly the shapes that the picture uses, except for moments.
pub(crate) fn draw(name: &str, legend: &[(Shape, &str)]) {
    let picture = svg(&title(name), legend, LANES.take(), &EVENTS.take(), None);
    compare_or_store(&format!("docs/pictures/{name}.svg"), &picture);
}

/// Fails unless a file of the repository has this content. If `DRAW` is set, it writes the file.
pub(crate) fn compare_or_store(file: &str, content: &str) {
    let path = Path::new(ROOT).join(file);
    let is_current = fs::read_to_string(&path).is_ok_and(|stored| stored == content);
    if !is_current {
        assert!(
            env::var_os("DRAW").is_some(),
            "{file} differs from the run; set DRAW=1 to update it"
        );
        fs::write(path, content).unwrap();
    }
}

/// Returns the alternative text that the recipe or page `name` gives its picture.
pub(crate) fn title(name: &str) -> String {
    let root = Path::new(ROOT);
    let pages = [
        format!("patterns/{name}/README.md"),
        format!("patterns/more/{name}/README.md"),
        format!("consensus/{name}/README.md"),
        format!("election/{name}/README.md"),
        format!("docs/{name}.md"),
    ];
    let page = pages.iter().find_map(|page| fs::read_to_string(root.join(page)).ok()).unwrap();
    let image = page.lines().find(|line| line.ends_with(&format!("pictures/{name}.svg)")));
    let (title, _path) = image.expect("the page shows its picture").split_once("](").unwrap();
    title.trim_start_matches("![").to_owned()
}

/// This is the width of a phone's screen, so text appears there at its real size.
const WIDTH: f64 = 360.0;
/// Generous estimates of a letter's width, in a label and in the legend.
const LETTER_WIDTH: f64 = 7.8;
const SMALL_LETTER_WIDTH: f64 = 6.2;
const TITLE_HEIGHT: f64 = 25.0;
const LEGEND_ROW_HEIGHT: f64 = 17.0;
/// The colors for readers outside the book, which has its own.
pub(crate) const STYLE: &str = "<style>
svg { --ink: #1f2328; --soft: #59636e; --muted: #8c959f; --c1: #0969da; --c2: #bc4c00; --c3: #1a7f37; --bad: #cf222e; --bg: #fff }
@media (prefers-color-scheme: dark) {
svg { --ink: #e6edf3; --soft: #9198a1; --muted: #6e7681; --c1: #4493f8; --c2: #f0883e; --c3: #3fb950; --bad: #f85149; --bg: #0d1117 } }
.cb-ink { fill: var(--ink) } .cb-bg { fill: var(--bg) } .cb-soft { fill: var(--soft) } .cb-c2 { fill: var(--c2) } .cb-s-c2 { stroke: var(--c2) }
.cb-works, .cb-s-c1 { fill: var(--c1); stroke: var(--c1) } .cb-failed { fill: var(--bad); stroke: var(--bad) }
.cb-s-muted { stroke: var(--muted) } .cb-s-soft { stroke: var(--soft) } .cb-s-c3 { stroke: var(--c3) }
.cb-halo { paint-order: stroke; stroke: var(--bg); stroke-linejoin: round; stroke-width: 5px }
</style>";
/// The SVG attributes of each shape. Later shapes are drawn over earlier ones.
const ATTRIBUTES: [(Shape, &str); 18] = [
    (
        DottedLine,
        r#"class="cb-s-muted" stroke-width="2" stroke-linecap="round" stroke-dasharray="0 5""#,
    ),
    (ThinLine, r#"class="cb-s-muted""#),
    (Bar, r#"class="cb-works" stroke-width="4" stroke-linejoin="round""#),
    (PaleBar, r#"class="cb-works" stroke-width="4" stroke-linejoin="round" opacity="0.2""#),
    (RedBar, r#"class="cb-failed" stroke-width="4" stroke-linejoin="round""#),
    (Stack, r#"class="cb-s-c3" stroke-width="7""#),
    (Dot, r#"class="cb-s-c1" stroke-width="9" stroke-linecap="round""#),
    (RedDot, r#"class="cb-failed" stroke-width="9" stroke-linecap="round""#),
    (Cross, r#"class="cb-s-soft" stroke-width="2""#),
    (RedCross, r#"class="cb-failed" stroke-width="2""#),
    (GrayArrow, r#"class="cb-s-soft" stroke-width="1.3""#),
    (OrangeArrow, r#"class="cb-s-c2" stroke-width="1.3""#),
    (GreenArrow, r#"class="cb-s-c3" stroke-width="1.3""#),
    (DashedArrow, r#"class="cb-s-c1" stroke-width="1.3" stroke-dasharray="6 3""#),
    (BlueArrow, r#"class="cb-s-c1" stroke-width="1.8""#),
    (RedArrow, r#"class="cb-failed" stroke-width="1.8""#),
    (RedDashedArrow, r#"class="cb-failed" stroke-width="1.3" stroke-dasharray="6 3""#),
    (Moment, r#"class="cb-s-c2" stroke-dasharray="2 2""#),
];

#[derive(Clone, Copy)]
struct Point {
    x: f64,
    y: f64,
}

/// Returns the path of a shape between two points. A bar extends `half_height` above and below them.
fn path(shape: Shape, start: Point, end: Point, half_height: f64) -> String {
    let Point { x, y } = start;
    match shape {
        DottedLine if end.x - x < 6.0 => String::new(),
        DottedLine => format!("M{:.1} {y:.1}H{:.1}", x + 2.0, end.x - 3.0),
        ThinLine | Stack | Moment => format!("M{x:.1} {y:.1}L{:.1} {:.1}", end.x, end.y),
        Dot | RedDot => format!("M{x:.1} {y:.1}h0"),
        Cross | RedCross => format!("M{:.1} {:.1}l7 7m0-7l-7 7", x - 3.5, y - 3.5),
        Bar | PaleBar | RedBar => {
            // The outline extends two pixels beyond the path.
            let left = x + 2.0;
            let right = (end.x - 3.5).max(left + 0.1);
            format!(
                "M{left:.1} {:.1}H{right:.1}V{:.1}H{left:.1}z",
                y - half_height,
                y + half_height
            )
        }
        GrayArrow | OrangeArrow | GreenArrow | BlueArrow | DashedArrow | RedArrow
        | RedDashedArrow => {
            // The head is two strokes of 6 pixels, each at 0.45 radians to the shaft.
            let direction = (end.y - y).atan2(end.x - x);
            let mut arrow = format!("M{x:.1} {y:.1}L{:.1} {:.1}", end.x, end.y);
            for angle in [direction - 0.45, direction + 0.45] {
                let barb = Point { x: end.x - 6.0 * angle.cos(), y: end.y - 6.0 * angle.sin() };
                write!(arrow, "M{:.1} {:.1}L{:.1} {:.1}", barb.x, barb.y, end.x, end.y).unwrap();
            }
            arrow
        }
    }
}

/// Returns an SVG text element. `anchor` says whether its start, middle or end is at the point.
fn text(class: &str, anchor: &str, Point { x, y }: Point, content: &str) -> String {
    format!(
        "<text class=\"{class}\" text-anchor=\"{anchor}\" x=\"{x:.0}\" y=\"{y:.0}\">{content}</text>\n"
    )
}

/// Draws the legend in as many rows as it needs, starting at `top`. Also returns where it ends.
fn draw_legend(legend: &[(Shape, &str)], top: f64) -> (String, f64) {
    let mut svg = String::new();
    let mut cursor = Point { x: 2.0, y: top + LEGEND_ROW_HEIGHT / 2.0 };
    for &(shape, meaning) in legend {
        let is_point = matches!(shape, Dot | RedDot | Cross | RedCross);
        let sample_width = if is_point { 13.0 } else { 22.0 };
        let width = sample_width + meaning.len() as f64 * SMALL_LETTER_WIDTH;
        if cursor.x + width > WIDTH {
            cursor = Point { x: 2.0, y: cursor.y + LEGEND_ROW_HEIGHT };
        }

        let start = Point { x: if is_point { cursor.x + 4.5 } else { cursor.x }, ..cursor };
        let sample = path(shape, start, Point { x: cursor.x + 18.0, ..cursor }, 2.5);
        let (_, attributes) = ATTRIBUTES.iter().find(|(known, _)| *known == shape).unwrap();
        writeln!(svg, "<path {attributes} d=\"{sample}\"/>").unwrap();

        let label_position = Point { x: cursor.x + sample_width, y: cursor.y + 4.0 };
        svg += &text("cb-soft", "start", label_position, meaning);
        cursor.x += width + 13.0;
    }
    (svg, cursor.y + LEGEND_ROW_HEIGHT / 2.0)
}

/// Maps times to x coordinates and lanes to y coordinates.
struct Layout {
    lanes: Vec<String>,
    /// The times at the left and right edges, in seconds.
    seconds: Range<f64>,
    left: f64,
    top: f64,
    bottom: f64,
    lane_height: f64,
}

impl Layout {
    fn new(lanes: Vec<String>, events: &[Event], until: Option<Duration>) -> Self {
        let start = events.iter().map(|event| event.start).min().unwrap();
        let end = events.iter().map(|event| event.end).chain(until).max().unwrap();
        let longest_label = lanes.iter().map(|lane| lane.trim_end().len()).max().unwrap();
        let has_moments = events.iter().any(|event| event.shape == Moment);

        let top = if has_moments { TITLE_HEIGHT + 18.0 } else { TITLE_HEIGHT };
        let has_messages = events.iter().any(|event| event.lane != event.end_lane);
        let max_height = if has_messages { 45.0 } else { 30.0 };
        let lane_height = (150.0 / lanes.len() as f64).clamp(19.0, max_height);
        Self {
            seconds: start.as_secs_f64()..end.as_secs_f64(),
            left: longest_label as f64 * LETTER_WIDTH + 14.0,
            top,
            bottom: top + lane_height * lanes.len() as f64,
            lane_height,
            lanes,
        }
    }

    fn x(&self, time: Duration) -> f64 {
        let Range { start, end } = self.seconds;
        self.left + (time.as_secs_f64() - start) / (end - start) * (WIDTH - self.left - 6.0)
    }

    fn y(&self, lane: &str) -> f64 {
        let index = self.lanes.iter().position(|name| name == lane).unwrap();
        self.top + self.lane_height * (index as f64 + 0.5)
    }

    fn path_of(&self, event: &Event) -> String {
        let x = self.x(event.start);
        if event.shape == Moment {
            return path(Moment, Point { x, y: self.top - 3.0 }, Point { x, y: self.bottom }, 0.0);
        }
        let start = Point { x, y: self.y(&event.lane) };
        let end = Point { x: self.x(event.end), y: self.y(&event.end_lane) };
        if event.shape == Stack {
            let count: u8 = event.label.as_ref().unwrap().parse().unwrap();
            let stripe = |y| path(Stack, Point { y, ..start }, Point { y, ..end }, 0.0);
            return (0..count).map(|row| stripe(start.y - 9.0 * f64::from(row))).collect();
        }
        path(event.shape, start, end, self.lane_height.min(30.0) * 0.31 - 2.0)
    }

    /// Draws the labels of the lanes, the events and the moments.
    fn draw_labels(&self, events: &[Event]) -> String {
        let mut svg = String::new();
        for lane in &self.lanes {
            let position = Point { x: self.left - 11.0, y: self.y(lane) + 4.5 };
            svg += &text("cb-soft", "end", position, lane.trim_end());
        }
        for event in events {
            let Some(label) = &event.label else { continue };
            let start = self.x(event.start);
            let y = self.y(&event.lane);
            let middle = Point { x: start.midpoint(self.x(event.end)) - 0.75, y: y + 4.5 };
            svg += &match event.shape {
                Stack => continue,
                Bar | RedBar => text("cb-bg", "middle", middle, label),
                PaleBar => text("cb-ink", "middle", middle, label),
                _ => text("cb-ink cb-halo", "middle", Point { x: start, y: y - 7.0 }, label),
            };
        }
        for moment in events.iter().filter(|event| event.shape == Moment) {
            let half_width = moment.lane.len() as f64 * LETTER_WIDTH / 2.0;
            let x = self.x(moment.start).clamp(half_width, WIDTH - half_width);
            svg += &text("cb-c2", "middle", Point { x, y: self.top - 8.0 }, &moment.lane);
        }
        svg
    }
}

/// Draws events. `until` extends the time axis beyond the last one.
pub(crate) fn svg(
    title: &str,
    legend: &[(Shape, &str)],
    lanes: Vec<String>,
    events: &[Event],
    until: Option<Duration>,
) -> String {
    let layout = Layout::new(lanes, events, until);

    let mut body = text("cb-ink", "start", Point { x: 2.0, y: 14.0 }, title);
    for (shape, attributes) in ATTRIBUTES {
        let of_this_shape = events.iter().filter(|event| event.shape == shape);
        let paths: String = of_this_shape.map(|event| layout.path_of(event)).collect();

        let is_drawn = !paths.is_empty();
        let is_explained = legend.iter().any(|(explained, _)| *explained == shape);
        assert!(shape == Moment || is_drawn == is_explained, "the legend is wrong about {shape:?}");
        if is_drawn {
            writeln!(body, "<path {attributes} d=\"{paths}\"/>").unwrap();
        }
    }
    body += &layout.draw_labels(events);

    let axis = Point { x: layout.left, y: layout.bottom + 7.0 };
    let arrow = path(GrayArrow, axis, Point { x: WIDTH - 2.0, ..axis }, 0.0);
    let label = text("cb-soft", "end", Point { x: axis.x - 11.0, y: axis.y + 4.0 }, "time");
    let (legend, height) = draw_legend(legend, axis.y + 9.0);
    // The book animates the run, and needs to know which parts to leave alone.
    let title_share = 100.0 * TITLE_HEIGHT / height;
    let legend_share = 100.0 * (height - layout.bottom) / height;
    format!(
        "<svg class=\"cb-run\" xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height:.0}\" width=\"480\" \
         role=\"img\" font-family=\"system-ui, sans-serif\" font-size=\"13\" \
         style=\"--title: {title_share:.0}%; --legend: {legend_share:.0}%\">\n<title>{title}</title>\n{STYLE}\n{body}\
         <g font-size=\"11.5\">\n<path class=\"cb-s-muted\" stroke-width=\"0.7\" d=\"{arrow}\"/>\n{label}{legend}</g>\n</svg>\n"
    )
}
