//! Shows a failing run as text, or as a message diagram in HTML.

use std::fmt;

/// The style sheet for [`Diagram::html`]. It follows the `color-scheme` of the page.
pub const CSS: &str = include_str!("diagram.css");

/// The number of classes `entry-N` in [`CSS`].
const ENTRY_COLORS: u64 = 5;

/// A run is only said to be in a loop if it ends with the same steps this number of times.
const MIN_REPETITIONS: usize = 4;

/// A run that makes no progress is cut off here, even if it does not repeat itself exactly.
const MAX_ROWS_WITHOUT_PROGRESS: usize = 30;

/// A run that breaks a guarantee. `Display` prints it for a terminal.
#[derive(Debug)]
pub struct Diagram {
    pub rows: Vec<Row>,
    /// The state of each node at the end of the run.
    pub final_states: Vec<State>,
    /// Says what went wrong.
    pub conclusion: String,
    legend: &'static str,
}

/// One step of one node.
#[derive(Debug)]
pub struct Row {
    pub node: usize,
    pub text: String,
    /// If this step delivers a message, the index of the row that sent it.
    pub sent_in: Option<usize>,
    /// The state of the node after this step.
    pub state: State,
    /// Whether this step breaks the guarantee. No step does if the run merely makes no progress.
    pub has_failed: bool,
}

/// What a diagram shows of a node.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct State {
    /// A word or two, such as `follower 3`.
    pub label: String,
    /// A leader is highlighted.
    pub is_leader: bool,
    /// A number for each entry of the node's log, if it has one.
    pub log: Vec<u64>,
    /// The number of entries that are marked as committed.
    pub committed: usize,
}

/// Names the nodes with letters, since everything else in a run is a number. Node 0 is `A`.
pub fn name(node: usize) -> char {
    ('A'..='Z').nth(node).expect("a diagram has at most 26 nodes")
}

impl Diagram {
    pub(crate) fn new(final_states: Vec<State>, legend: &'static str) -> Self {
        Self { rows: Vec::new(), final_states, conclusion: String::new(), legend }
    }

    /// Adds the conclusion. If the run ends in a loop, only its first round is kept.
    pub(crate) fn conclude(mut self, conclusion: String) -> Self {
        self.conclusion = conclusion;
        if self.rows.last().is_some_and(|row| row.has_failed) {
            return self;
        }
        for period in 1..=self.rows.len() / MIN_REPETITIONS {
            let pairs = self.rows.iter().rev().zip(self.rows.iter().rev().skip(period));
            let repeated =
                pairs.take_while(|(a, b)| a.text == b.text && a.state == b.state).count();
            if repeated + period >= MIN_REPETITIONS * period {
                let last = self.rows.len() - repeated;
                self.rows.truncate(last);
                self.conclusion += &match period {
                    1 => format!(" Step {last} keeps repeating."),
                    _ => format!(" Steps {} to {last} keep repeating.", last - period + 1),
                };
                return self;
            }
        }
        if self.rows.len() > MAX_ROWS_WITHOUT_PROGRESS {
            self.conclusion +=
                &format!(" The run has {} steps, and only the first are shown.", self.rows.len());
            self.rows.truncate(MAX_ROWS_WITHOUT_PROGRESS);
        }
        self
    }

    /// Returns a fragment of HTML that needs [`CSS`], with a lane per node and an arrow per message.
    pub fn html(&self) -> String {
        let nodes = 0..self.final_states.len();
        let names: Vec<_> = nodes.clone().map(|node| format!("<b>{}</b>", name(node))).collect();
        let mut rows = String::new();
        for (number, row) in (1..).zip(&self.rows) {
            let mut cells = vec![String::new(); nodes.len()];
            cells[row.node] = row.state.html();
            rows += &html_row(&format!("{number}. {}", row.text), &cells);
        }
        let final_states: Vec<_> = self.final_states.iter().map(State::html).collect();

        format!(
            r#"<figure class="run"><p class="run-conclusion">{conclusion}</p>
            <div class="run-table run-of-{count}">{names}<div class="run-steps">{arrows}{rows}</div>{end}</div>
            <figcaption>{legend} A committed entry is underlined. Messages without an arrow are lost or late.</figcaption></figure>"#,
            conclusion = escape(&self.conclusion),
            count = nodes.len(),
            names = html_row("", &names),
            arrows = self.arrows(),
            end = html_row("In the end", &final_states),
            legend = escape(self.legend),
        )
    }

    /// All rows are equally high and all lanes equally wide, so percentages fit any screen.
    fn arrows(&self) -> String {
        let x = |node: usize| (node as f64 + 0.5) * 100.0 / self.final_states.len() as f64;
        let y = |row: f64| row * 100.0 / self.rows.len() as f64;
        let mut lines = String::new();
        for (index, row) in self.rows.iter().enumerate() {
            let Some(sent_in) = row.sent_in else { continue };
            // An arrow starts behind the sender's box, and ends at the top of the receiver's.
            lines += &format!(
                r#"<line x1="{:.2}%" y1="{:.2}%" x2="{:.2}%" y2="{:.2}%" marker-end="url(#run-tip)"/>"#,
                x(self.rows[sent_in].node),
                y(sent_in as f64 + 0.25),
                x(row.node),
                y(index as f64),
            );
        }
        format!(
            r#"<svg aria-hidden="true"><marker id="run-tip" orient="auto" markerWidth="6" markerHeight="6"
            refX="6" refY="3"><path d="M0 0L6 3L0 6z"/></marker>{lines}</svg>"#
        )
    }
}

impl fmt::Display for Diagram {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let width = self.rows.iter().map(|row| row.text.len()).max().unwrap_or(0);
        writeln!(f, "This is the shortest failing run found. Other messages are lost or late.\n")?;
        for (number, Row { text, state, .. }) in (1..).zip(&self.rows) {
            writeln!(f, "{number:>3}. {text:width$}  {state}")?;
        }
        writeln!(f, "\nIn the end:")?;
        for (node, state) in self.final_states.iter().enumerate() {
            writeln!(f, "     {}: {state}", name(node))?;
        }
        write!(f, "\n{} A committed entry has a star.\n\n{}", self.legend, self.conclusion)
    }
}

impl State {
    fn html(&self) -> String {
        let mut entries = String::new();
        for (index, entry) in self.log.iter().enumerate() {
            let mark = if index < self.committed { "run-committed" } else { "" };
            entries += &format!(r#"<i class="entry-{} {mark}">{entry}</i>"#, entry % ENTRY_COLORS);
        }
        let role = if self.is_leader { "run-leader" } else { "" };
        format!(
            r#"<span class="run-state {role}">{} <span>{entries}</span></span>"#,
            escape(&self.label)
        )
    }
}

impl fmt::Display for State {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "{}", self.label)?;
        for (index, entry) in self.log.iter().enumerate() {
            let prefix = if index == 0 { ", log" } else { "" };
            let mark = if index < self.committed { "*" } else { "" };
            write!(f, "{prefix} {entry}{mark}")?;
        }
        Ok(())
    }
}

fn html_row(text: &str, cells: &[String]) -> String {
    let cells = cells.join("</div><div>");
    format!(r#"<div class="run-row"><p>{}</p><div>{cells}</div></div>"#, escape(text))
}

fn escape(text: &str) -> String {
    text.replace('&', "&amp;").replace('<', "&lt;")
}
