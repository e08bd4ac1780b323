//! Measures how many schedules, and how much time, interleave, shuttle and loom need to find a bug.
//!
//! `cargo run -p interleave-compare` measures all searches and draws `docs/charts/interleave.svg`.
//! With a label as its argument, it measures only interleave and appends the results to
//! `record.txt`. Later charts show those rows too, for comparison with earlier versions.
//!
//! Each search runs in a child process, which prints its result and exits at the first failure.

use std::fmt::Write as _;
use std::io::Write as _;
use std::process::{Command, exit};
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::sync::{Arc, Mutex};
use std::time::{Duration, Instant};
use std::{env, fs, io, panic};

mod on_interleave {
    use interleave::{sync, thread};
    include!("scenarios.rs");
}

mod on_shuttle {
    use shuttle::{sync, thread};
    include!("scenarios.rs");
}

mod on_loom {
    use loom::{sync, thread};
    include!("scenarios.rs");
}

/// How long shuttle and loom may search before the bug counts as not found.
const TIMEOUT: Duration = Duration::from_secs(20);

/// How often each search is repeated, because some of them are random.
const ROUNDS: usize = 25;

/// The number of ordering constraints that shuttle's PCT search assumes a bug to need.
const PCT_DEPTH: usize = 3;

/// The first argument of a child process. The names of a scenario and a search follow.
const CHILD_FLAG: &str = "--child";

const RECORD: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/record.txt");
const CHART: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../docs/charts/interleave.svg");

/// A program with a bug, compiled against the primitives of each tool.
struct Scenario {
    name: &'static str,
    on_interleave: fn(),
    on_shuttle: fn(),
    on_loom: fn(),
}

const SCENARIOS: &[Scenario] = &[
    Scenario {
        name: "a lost update",
        on_interleave: on_interleave::a_lost_update,
        on_shuttle: on_shuttle::a_lost_update,
        on_loom: on_loom::a_lost_update,
    },
    Scenario {
        name: "a lost wakeup",
        on_interleave: on_interleave::a_lost_wakeup,
        on_shuttle: on_shuttle::a_lost_wakeup,
        on_loom: on_loom::a_lost_wakeup,
    },
    Scenario {
        name: "a narrow race window",
        on_interleave: on_interleave::a_narrow_race_window,
        on_shuttle: on_shuttle::a_narrow_race_window,
        on_loom: on_loom::a_narrow_race_window,
    },
];

struct Search {
    name: &'static str,
    /// Calls [`report_and_exit`] when it finds the bug.
    run: fn(&Scenario),
}

const INTERLEAVE: Search = Search { name: "interleave", run: search_with_interleave };

const SEARCHES: &[Search] = &[
    INTERLEAVE,
    Search {
        name: "shuttle, random",
        run: |scenario| shuttle::check_random(instrument(scenario.on_shuttle), usize::MAX),
    },
    Search {
        name: "shuttle, pct",
        run: |scenario| shuttle::check_pct(instrument(scenario.on_shuttle), usize::MAX, PCT_DEPTH),
    },
    Search {
        name: "shuttle, dfs",
        run: |scenario| shuttle::check_dfs(instrument(scenario.on_shuttle), None),
    },
    Search { name: "loom", run: |scenario| loom::model(instrument(scenario.on_loom)) },
];

/// A line of the chart or of `record.txt`.
struct Row {
    scenario: &'static str,
    search: String,
    result: String,
}

/// What one search needed to find the bug.
struct Effort {
    schedules: usize,
    micros: f64,
}

fn main() -> io::Result<()> {
    let args: Vec<String> = env::args().skip(1).collect();
    match args.as_slice() {
        [] => write_chart(),
        [flag, scenario, search] if flag == CHILD_FLAG => {
            run_search(scenario, search);
            Ok(())
        }
        [label, ..] => append_to_record(label),
    }
}

fn write_chart() -> io::Result<()> {
    let record = fs::read_to_string(RECORD).unwrap_or_default();

    let mut rows = Vec::new();
    for scenario in SCENARIOS {
        for search in SEARCHES {
            let result = measure(scenario, search)?;
            rows.push(Row { scenario: scenario.name, search: search.name.to_owned(), result });
            if search.name == INTERLEAVE.name {
                rows.extend(recorded_rows(&record, scenario));
            }
        }
    }
    fs::write(CHART, draw(&rows))
}

fn append_to_record(label: &str) -> io::Result<()> {
    let mut lines = String::new();
    for scenario in SCENARIOS {
        let result = measure(scenario, &INTERLEAVE)?;
        lines += &format!("{}\t{label}\t{result}\n", scenario.name);
    }

    let mut record = fs::OpenOptions::new().create(true).append(true).open(RECORD)?;
    record.write_all(lines.as_bytes())
}

/// Returns the rows that [`append_to_record`] has stored for a scenario.
fn recorded_rows(record: &str, scenario: &Scenario) -> Vec<Row> {
    let mut rows = Vec::new();
    for line in record.lines() {
        let fields: Vec<&str> = line.split('\t').collect();
        if let [name, label, result] = fields[..]
            && name == scenario.name
        {
            rows.push(Row {
                scenario: scenario.name,
                search: label.to_owned(),
                result: result.to_owned(),
            });
        }
    }
    rows
}

/// Repeats a search, and describes the median number of schedules and the time they take.
fn measure(scenario: &Scenario, search: &Search) -> io::Result<String> {
    let mut efforts = Vec::new();
    for _ in 0..ROUNDS {
        let mut child = Command::new(env::current_exe()?);
        let output = child.args([CHILD_FLAG, scenario.name, search.name]).output()?;
        let Some(effort) = parse_report(&String::from_utf8_lossy(&output.stdout)) else {
            return Ok(format!("not found in {} s", TIMEOUT.as_secs()));
        };
        efforts.push(effort);
    }

    efforts.sort_by_key(|effort| effort.schedules);
    let median_schedules = efforts[ROUNDS / 2].schedules;

    // Other load on the machine only adds time, so the fastest round is the most accurate.
    let micros_per_schedule = efforts.iter().map(|effort| effort.micros / effort.schedules as f64);
    let fastest = micros_per_schedule.fold(f64::INFINITY, f64::min);
    let millis = median_schedules as f64 * fastest / 1000.0;
    Ok(format!("schedule {median_schedules}, {millis:.1} ms"))
}

/// Parses what [`report_and_exit`] printed. A search that gave up has printed nothing.
fn parse_report(output: &str) -> Option<Effort> {
    let (schedules, micros) = output.trim().split_once(' ')?;
    Some(Effort { schedules: schedules.parse().ok()?, micros: micros.parse().ok()? })
}

/// Does the work of a child process.
fn run_search(scenario_name: &str, search_name: &str) {
    let scenario = SCENARIOS.iter().find(|scenario| scenario.name == scenario_name);
    let search = SEARCHES.iter().find(|search| search.name == search_name);
    let run = search.expect("the parent names a known search").run;
    run(scenario.expect("the parent names a known scenario"));
}

fn search_with_interleave(scenario: &Scenario) {
    let run_once = scenario.on_interleave;
    let start = Instant::now();
    let run_starts = Arc::new(Mutex::new(Vec::new()));
    let shared_starts = Arc::clone(&run_starts);

    let schedule = interleave::fails(move || {
        shared_starts.lock().expect("pushing does not panic").push(start.elapsed());
        run_once();
    });

    // The last run only repeats the failing one to record its trace, so the search ends at its start.
    let run_starts = run_starts.lock().expect("pushing does not panic");
    report_and_exit(schedule.index(), *run_starts.last().expect("a run has failed"));
}

/// Wraps a scenario for shuttle or loom, to count its runs and report the first panic.
fn instrument(run_once: fn()) -> impl Fn() + Send + Sync {
    static RUNS: AtomicUsize = AtomicUsize::new(0);

    let start = Instant::now();
    panic::set_hook(Box::new(move |_| report_and_exit(RUNS.load(Relaxed), start.elapsed())));
    move || {
        if start.elapsed() > TIMEOUT {
            exit(0);
        }
        RUNS.fetch_add(1, Relaxed);
        run_once();
    }
}

/// Prints the result for the parent process, and exits before loom can abort while unwinding.
fn report_and_exit(schedules: usize, time: Duration) {
    println!("{schedules} {}", time.as_micros());
    exit(0);
}

/// Draws the rows as an SVG table, with a heading for each scenario.
fn draw(rows: &[Row]) -> String {
    const TITLE_HEIGHT: u32 = 20;
    const HEADING_HEIGHT: u32 = 30;
    const ROW_HEIGHT: u32 = 18;
    const BOTTOM_MARGIN: u32 = 12;

    let mut text = String::new();
    let mut y = TITLE_HEIGHT;
    let mut heading = "";
    for Row { scenario, search, result } in rows {
        if *scenario != heading {
            heading = scenario;
            y += HEADING_HEIGHT;
            let _ = writeln!(text, r#"<text x="4" y="{y}" font-weight="bold">{heading}</text>"#);
        }
        y += ROW_HEIGHT;
        let _ = writeln!(text, r#"<text x="4" y="{y}">{search}</text>"#);
        let _ = writeln!(text, r#"<text x="356" y="{y}" text-anchor="end">{result}</text>"#);
    }

    format!(
        r#"<svg xmlns="http://www.w3.org/2000/svg" viewBox="0 0 360 {}" role="img">
<title>interleave: how soon a bug is found</title>
<style>
text {{ fill: #1f2328 }}
@media (prefers-color-scheme: dark) {{ text {{ fill: #e6edf3 }} }}
</style>
<g font-family="sans-serif" font-size="12">
<text x="4" y="18" font-size="14">interleave: how soon a bug is found</text>
{text}</g>
</svg>
"#,
        y + BOTTOM_MARGIN
    )
}
