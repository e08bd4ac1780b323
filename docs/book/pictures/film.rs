//! Records what happens in a run, and draws it with one lane per participant and time from left to right.

use std::cell::RefCell;
use std::fmt::{Display, Write as _};
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

/// How something is drawn. Each picture's legend says what its signs mean.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Sign {
    /// A dotted line.
    Waits,
    /// A thin line.
    Follows,
    /// A bar.
    Works,
    /// A red bar.
    Failed,
    /// A dot.
    Passed,
    /// A cross.
    Refused,
    /// A gray arrow between two lanes.
    Asks,
    /// An orange arrow.
    Answers,
    /// A blue arrow.
    Announces,
    /// A labelled line across all lanes.
    Moment,
}
use Sign::{Announces, Answers, Asks, Failed, Follows, Moment, Passed, Refused, Waits, Works};

struct Shot {
    sign: Sign,
    /// For a moment, this is its label.
    lane: String,
    /// This differs from `lane` only for a message.
    end_lane: String,
    start: Duration,
    end: Duration,
}

thread_local! {
    // All tasks of a run are on one thread, and so are the threads of `interleave`.
    static SHOTS: RefCell<Vec<Shot>> = const { RefCell::new(Vec::new()) };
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
pub(crate) fn lanes(names: impl IntoIterator<Item = impl Display>) {
    for name in names.into_iter().map(|name| name.to_string()) {
        LANES.with_borrow_mut(|lanes| {
            if !lanes.contains(&name) {
                lanes.push(name);
            }
        });
    }
}

/// Records something that lasted from `start` until now. A dot, a cross or a moment is drawn at `start`.
pub(crate) fn shot(lane: impl Display, sign: Sign, start: Duration) {
    message(&lane, &lane, sign, start);
}

/// Records a message that was sent at `start` and arrives now.
pub(crate) fn message(from: impl Display, to: impl Display, sign: Sign, start: Duration) {
    let shot = Shot { sign, lane: from.to_string(), end_lane: to.to_string(), start, end: now() };
    if sign != Moment {
        lanes([&shot.lane, &shot.end_lane]);
    }
    SHOTS.with_borrow_mut(|shots| shots.push(shot));
}

/// Records how long `work` takes.
pub(crate) async fn during<T>(lane: impl Display, sign: Sign, work: impl Future<Output = T>) -> T {
    let start = now();
    lanes([&lane]);
    let result = work.await;
    shot(lane, sign, start);
    result
}

/// Ends the run and compares its picture with the stored one, which it replaces if `DRAW` is set.
///
/// The picture's title is the description that the page `name` gives it. The legend must explain exactly
/// the signs that the picture uses, except for moments.
pub(crate) fn draw(name: &str, legend: &[(Sign, &str)]) {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root = folders.find(|folder| folder.join("docs/book").is_dir()).unwrap().display();
    let recipes = ["patterns", "consensus", "election"];
    let recipes = recipes.map(|group| format!("{root}/{group}/{name}/README.md"));
    let mut pages = recipes.into_iter().chain([format!("{root}/docs/book/src/{name}.md")]);
    let page = pages.find_map(|page| fs::read_to_string(page).ok()).unwrap();
    let image = page.lines().find(|line| line.ends_with(&format!("/pictures/{name}.svg)")));
    let title = image.and_then(|line| line.strip_prefix("![")?.split("](").next());

    let picture = svg(title.expect("the page shows its picture"), legend);
    let file = format!("{root}/docs/book/pictures/{name}.svg");
    if env::var_os("DRAW").is_some() {
        fs::write(&file, &picture).unwrap();
    }
    let stored = fs::read_to_string(file).unwrap_or_default();
    assert!(stored == picture, "{name}.svg differs from the run; set DRAW=1 to draw it again");
}

/// This is the width of a phone's screen, so text appears there at its real size.
const WIDTH: f64 = 360.0;
/// Generous estimates of a letter's width, in a label and in the legend.
const LETTER: f64 = 7.8;
const SMALL_LETTER: f64 = 6.2;
const TITLE_HEIGHT: f64 = 25.0;
const LEGEND_ROW: f64 = 17.0;
/// The colors for readers outside the book, which has its own.
const STYLE: &str = "<style>
svg { --ink: #1f2328; --soft: #59636e; --muted: #8c959f; --c1: #0969da; --c2: #bc4c00; --bad: #cf222e }
@media (prefers-color-scheme: dark) {
svg { --ink: #e6edf3; --soft: #9198a1; --muted: #6e7681; --c1: #4493f8; --c2: #f0883e; --bad: #f85149 } }
.cb-ink { fill: var(--ink) } .cb-soft { fill: var(--soft) } .cb-c2 { fill: var(--c2) } .cb-s-c2 { stroke: var(--c2) }
.cb-works, .cb-s-c1 { fill: var(--c1); stroke: var(--c1) } .cb-failed { fill: var(--bad); stroke: var(--bad) }
.cb-s-muted { stroke: var(--muted) } .cb-s-soft { stroke: var(--soft) }
</style>";
/// The SVG attributes of each sign. Later signs are drawn over earlier ones.
const LOOKS: [(Sign, &str); 10] = [
    (Waits, r#"class="cb-s-muted" stroke-width="2" stroke-linecap="round" stroke-dasharray="0 5""#),
    (Follows, r#"class="cb-s-muted""#),
    (Works, r#"class="cb-works" stroke-width="4" stroke-linejoin="round""#),
    (Failed, r#"class="cb-failed" stroke-width="4" stroke-linejoin="round""#),
    (Passed, r#"class="cb-s-c1" stroke-width="9" stroke-linecap="round""#),
    (Refused, r#"class="cb-s-soft" stroke-width="2""#),
    (Asks, r#"class="cb-s-soft" stroke-width="1.3""#),
    (Answers, r#"class="cb-s-c2" stroke-width="1.3""#),
    (Announces, r#"class="cb-s-c1" stroke-width="1.8""#),
    (Moment, r#"class="cb-s-c2" stroke-width="1.5""#),
];

#[derive(Clone, Copy)]
struct Point {
    x: f64,
    y: f64,
}

/// Returns the path of a sign between two points. A bar extends `half_height` above and below them.
fn path(sign: Sign, start: Point, end: Point, half_height: f64) -> String {
    let Point { x, y } = start;
    match sign {
        Waits if end.x - x < 6.0 => String::new(),
        Waits => format!("M{:.1} {y:.1}H{:.1}", x + 2.0, end.x - 3.0),
        Follows | Moment => format!("M{x:.1} {y:.1}L{:.1} {:.1}", end.x, end.y),
        Passed => format!("M{x:.1} {y:.1}h0"),
        Refused => format!("M{:.1} {:.1}l7 7m0-7l-7 7", x - 3.5, y - 3.5),
        Works | Failed => {
            // The outline extends two pixels beyond the path.
            let left = x + 2.0;
            let right = (end.x - 3.5).max(left + 0.1);
            format!(
                "M{left:.1} {:.1}H{right:.1}V{:.1}H{left:.1}z",
                y - half_height,
                y + half_height
            )
        }
        Asks | Answers | Announces => {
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

fn text(class: &str, anchor: &str, Point { x, y }: Point, text: &str) -> String {
    format!(
        "<text class=\"{class}\" text-anchor=\"{anchor}\" x=\"{x:.0}\" y=\"{y:.0}\">{text}</text>\n"
    )
}

/// Draws the legend in as many rows as it needs, starting at `top`. Also returns where it ends.
fn draw_legend(legend: &[(Sign, &str)], top: f64) -> (String, f64) {
    let mut svg = String::new();
    let mut at = Point { x: 2.0, y: top + LEGEND_ROW / 2.0 };
    for &(sign, meaning) in legend {
        let is_point = matches!(sign, Passed | Refused);
        let sample_width = if is_point { 13.0 } else { 22.0 };
        let width = sample_width + meaning.len() as f64 * SMALL_LETTER;
        if at.x + width > WIDTH {
            at = Point { x: 2.0, y: at.y + LEGEND_ROW };
        }
        let start = Point { x: if is_point { at.x + 4.5 } else { at.x }, ..at };
        let sample = path(sign, start, Point { x: at.x + 18.0, ..at }, 2.5);
        let (_, look) = LOOKS.iter().find(|(known, _)| *known == sign).unwrap();
        writeln!(svg, "<path {look} d=\"{sample}\"/>").unwrap();
        svg += &text("cb-soft", "start", Point { x: at.x + sample_width, y: at.y + 4.0 }, meaning);
        at.x += width + 10.0;
    }
    (svg, at.y + LEGEND_ROW / 2.0)
}

fn svg(title: &str, legend: &[(Sign, &str)]) -> String {
    let shots = SHOTS.take();
    let lanes = LANES.take();
    let first = shots.iter().map(|shot| shot.start).min().unwrap().as_secs_f64();
    let last = shots.iter().map(|shot| shot.end).max().unwrap().as_secs_f64();
    let moments: Vec<_> = shots.iter().filter(|shot| shot.sign == Moment).collect();

    let left = lanes.iter().map(String::len).max().unwrap() as f64 * LETTER + 14.0;
    let top = if moments.is_empty() { TITLE_HEIGHT } else { TITLE_HEIGHT + 18.0 };
    let row = (150.0 / lanes.len() as f64).clamp(19.0, 30.0);
    let bottom = top + row * lanes.len() as f64;
    let x = |time: Duration| {
        left + (time.as_secs_f64() - first) / (last - first) * (WIDTH - left - 6.0)
    };
    let y =
        |lane: &str| top + row * (lanes.iter().position(|name| name == lane).unwrap() as f64 + 0.5);

    let mut body = text("cb-ink", "start", Point { x: 2.0, y: 14.0 }, title);
    for lane in &lanes {
        body += &text("cb-soft", "end", Point { x: left - 11.0, y: y(lane) + 4.5 }, lane);
    }
    for Shot { lane: label, start, .. } in moments {
        let half = label.len() as f64 * LETTER / 2.0;
        let at = Point { x: x(*start).clamp(half, WIDTH - half), y: top - 8.0 };
        body += &text("cb-c2", "middle", at, label);
    }
    for (sign, look) in LOOKS {
        let mut paths = String::new();
        for shot in shots.iter().filter(|shot| shot.sign == sign) {
            let [start, end] = if sign == Moment {
                [top - 3.0, bottom].map(|y| Point { x: x(shot.start), y })
            } else {
                [
                    Point { x: x(shot.start), y: y(&shot.lane) },
                    Point { x: x(shot.end), y: y(&shot.end_lane) },
                ]
            };
            paths += &path(sign, start, end, row * 0.31 - 2.0);
        }
        let is_drawn = !paths.is_empty();
        let is_explained = legend.iter().any(|(explained, _)| *explained == sign);
        assert!(sign == Moment || is_drawn == is_explained, "the legend is wrong about {sign:?}");
        if is_drawn {
            writeln!(body, "<path {look} d=\"{paths}\"/>").unwrap();
        }
    }

    let axis = Point { x: left, y: bottom + 7.0 };
    let arrow = path(Asks, axis, Point { x: WIDTH - 2.0, ..axis }, 0.0);
    let label = text("cb-soft", "end", Point { x: left - 11.0, y: axis.y + 4.0 }, "time");
    let (legend, height) = draw_legend(legend, axis.y + 9.0);
    // The book animates the run, and needs to know which parts to leave alone.
    let title_share = 100.0 * TITLE_HEIGHT / height;
    let legend_share = 100.0 * (height - bottom) / height;
    format!(
        "<svg class=\"cb-run\" xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height:.0}\" width=\"480\" \
         role=\"img\" font-family=\"system-ui, sans-serif\" font-size=\"13\" \
         style=\"--title: {title_share:.0}%; --legend: {legend_share:.0}%\">\n<title>{title}</title>\n{STYLE}\n{body}\
         <g font-size=\"11.5\">\n<path class=\"cb-s-muted\" stroke-width=\"0.7\" d=\"{arrow}\"/>\n{label}{legend}</g>\n</svg>\n"
    )
}
