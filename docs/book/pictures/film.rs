//! Draws what happens in a run: a lane for each who takes part, time from left to right.

use std::cell::RefCell;
use std::fmt::Display;
use std::path::Path;
use std::time::Duration;
use std::{env, fs};

/// The same few signs in every picture. A dot, a cross and a moment stand where they began.
#[derive(Clone, Copy, Debug, PartialEq)]
pub(crate) enum Sign {
    Waits,   // a dotted line
    Works,   // a bar
    Failed,  // a red bar
    Passed,  // a dot
    Refused, // a cross
    Moment,  // a line through all lanes, with its name at its head
}
use Sign::{Failed, Moment, Passed, Refused, Waits, Works};

thread_local! {
    // All tasks of a run are on one thread, and so are the threads of `interleave`.
    static SHOTS: RefCell<Vec<(String, Sign, Duration, Duration)>> = const { RefCell::new(Vec::new()) };
    static LANES: RefCell<Vec<String>> = const { RefCell::new(Vec::new()) };
}

/// The time since the run first asked: by tokio's clock, which is paused, or by that of `interleave`.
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

/// Their order from top to bottom, if it is not that in which they begin.
pub(crate) fn lanes(names: impl IntoIterator<Item = impl Display>) {
    for name in names.into_iter().map(|name| name.to_string()) {
        LANES.with_borrow_mut(|lanes| lanes.extend((!lanes.contains(&name)).then_some(name)));
    }
}

/// It was so from then until now.
pub(crate) fn shot(lane: impl Display, sign: Sign, from: Duration) {
    lanes((sign != Moment).then_some(&lane));
    SHOTS.with_borrow_mut(|shots| shots.push((lane.to_string(), sign, from, now())));
}

pub(crate) async fn during<T>(lane: impl Display, sign: Sign, work: impl Future<Output = T>) -> T {
    let from = now();
    lanes([&lane]);
    let result = work.await;
    shot(lane, sign, from);
    result
}

/// Ends the run. The recipe's page has the picture, and says what it shows.
pub(crate) fn draw(recipe: &str) {
    let mut folders = Path::new(env!("CARGO_MANIFEST_DIR")).ancestors();
    let root = folders.find(|it| it.join("docs/book").is_dir()).unwrap().display();
    let page = |group| fs::read_to_string(format!("{root}/{group}/{recipe}/README.md")).ok();
    let chapter = || fs::read_to_string(format!("{root}/docs/book/src/{recipe}.md")).ok();
    let page = ["patterns", "consensus", "election"].into_iter().find_map(page);
    let page = page.or_else(chapter).unwrap();
    let end = format!("/pictures/{recipe}.svg)");
    let image = page.lines().find(|line| line.ends_with(&end));
    let title = image.and_then(|line| line.strip_prefix("![")?.split("](").next());
    let picture = svg(title.expect("the page shows its picture"));
    let file = format!("{root}/docs/book/pictures/{recipe}.svg");
    if env::var_os("DRAW").is_some() {
        fs::write(&file, &picture).unwrap();
    }
    let known = fs::read_to_string(file).unwrap_or_default();
    assert!(
        known == picture,
        "{recipe}.svg is not what the run gives; with DRAW=1 it is drawn again"
    );
}

const WIDTH: f64 = 360.0; // as on a phone, which so shows the words in their own size
const LETTER: f64 = 7.8; // at most
/// For readers outside the book, which has colours of its own.
const STYLE: &str = "<style>
svg { --ink: #1f2328; --soft: #59636e; --muted: #8c959f; --c1: #0969da; --c2: #bc4c00; --bad: #cf222e }
@media (prefers-color-scheme: dark) {
svg { --ink: #e6edf3; --soft: #9198a1; --muted: #6e7681; --c1: #4493f8; --c2: #f0883e; --bad: #f85149 } }
.cb-ink { fill: var(--ink) } .cb-soft { fill: var(--soft) } .cb-c2 { fill: var(--c2) } .cb-s-c2 { stroke: var(--c2) }
.cb-works, .cb-s-c1 { fill: var(--c1); stroke: var(--c1) } .cb-failed { fill: var(--bad); stroke: var(--bad) }
.cb-s-muted { stroke: var(--muted) } .cb-s-soft { stroke: var(--soft) }
</style>";
const LOOKS: [(Sign, &str); 6] = [
    (Waits, r#"class="cb-s-muted" stroke-width="2" stroke-linecap="round" stroke-dasharray="0 5""#),
    (Works, r#"class="cb-works" stroke-width="4" stroke-linejoin="round""#),
    (Failed, r#"class="cb-failed" stroke-width="4" stroke-linejoin="round""#),
    (Passed, r#"class="cb-s-c1" stroke-width="9" stroke-linecap="round""#),
    (Refused, r#"class="cb-s-soft" stroke-width="2""#),
    (Moment, r#"class="cb-s-c2" stroke-width="1.5""#),
];

fn svg(title: &str) -> String {
    let (shots, lanes) = (SHOTS.take(), LANES.take());
    let end = shots.iter().map(|shot| shot.3).max().unwrap().as_secs_f64();
    let left = lanes.iter().map(String::len).max().unwrap() as f64 * LETTER + 12.0;
    let x = |time: Duration| left + time.as_secs_f64() / end * (WIDTH - left - 6.0);
    let row = (150.0 / lanes.len() as f64).clamp(19.0, 30.0);
    let top = if shots.iter().any(|shot| shot.1 == Moment) { 43.0 } else { 25.0 };
    let height = top + row * lanes.len() as f64 + 2.0;
    let middle = |lane: usize| top + row * (lane as f64 + 0.5);

    let text = |class, anchor, x, y, text| {
        format!(
            "<text class=\"{class}\" text-anchor=\"{anchor}\" x=\"{x:.0}\" y=\"{y:.0}\">{text}</text>\n"
        )
    };
    let mut body = text("cb-ink", "start", 2.0, 14.0, title);
    for (at, lane) in lanes.iter().enumerate() {
        body += &text("cb-soft", "end", left - 11.0, middle(at) + 4.5, lane);
    }
    for (name, _, at, _) in shots.iter().filter(|shot| shot.1 == Moment) {
        let half = name.len() as f64 * LETTER / 2.0;
        body += &text("cb-c2", "middle", x(*at).clamp(half, WIDTH - half), 35.0, name);
    }
    for (sign, look) in LOOKS {
        let mut path = String::new();
        for (name, _, from, to) in shots.iter().filter(|shot| shot.1 == sign) {
            let y = lanes.iter().position(|lane| lane == name).map_or(0.0, middle);
            let (a, b, half) = (x(*from), x(*to), row * 0.31 - 2.0);
            path += &match sign {
                Moment => format!("M{a:.1} 40V{height:.0}"),
                Waits if b - a < 6.0 => continue,
                Waits => format!("M{:.1} {y:.1}H{:.1}", a + 2.0, b - 3.0),
                Passed => format!("M{a:.1} {y:.1}h0"),
                Refused => format!("M{:.1} {:.1}l7 7m0-7l-7 7", a - 3.5, y - 3.5),
                Works | Failed => {
                    let (a, b) = (a + 2.0, (b - 3.5).max(a + 2.1)); // the outline is 2 wide
                    format!("M{a:.1} {:.1}H{b:.1}V{:.1}H{a:.1}z", y - half, y + half)
                }
            };
        }
        body += &format!("<path {look} d=\"{path}\"/>\n");
    }
    format!(
        "<svg class=\"cb-run\" xmlns=\"http://www.w3.org/2000/svg\" viewBox=\"0 0 {WIDTH} {height:.0}\" width=\"480\" role=\"img\" \
         font-family=\"system-ui, sans-serif\" font-size=\"13\">\n<title>{title}</title>\n{STYLE}\n{body}</svg>\n"
    )
}
