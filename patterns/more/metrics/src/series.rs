//! What both variants share: the tables of series and the Prometheus text format.
//!
//! A series is one counter, gauge or histogram, identified by its name and labels. Nothing in this
//! file synchronizes access to the tables: each variant puts them behind a lock.

use std::collections::{BTreeMap, HashSet};

/// Histogram bounds for latencies in seconds, the same as the default of Prometheus' own clients.
pub const SECONDS: [f64; 11] = [0.005, 0.01, 0.025, 0.05, 0.1, 0.25, 0.5, 1.0, 2.5, 5.0, 10.0];

/// Once a name has this many series, all further label sets share the series [`OVERFLOW`].
const MAX_SERIES_PER_NAME: usize = 10_000;
const OVERFLOW: &str = r#"overflow="true""#;

/// The validated name and labels of a series.
#[derive(Debug)]
pub(super) struct Key {
    name: &'static str,
    /// The labels as they are exported, sorted by name: `path="/",status="200"`.
    labels: String,
}

impl Key {
    /// Builds a key. This panics on invalid input, so it must not be called with a lock held.
    #[track_caller]
    pub(super) fn new(name: &'static str, labels: &[(&str, &str)]) -> Self {
        assert!(is_valid_name(name), "invalid metric name `{name}`: {NAME_RULE}");

        let mut sorted = labels.to_vec();
        sorted.sort_unstable();

        let mut text = String::with_capacity(64);
        let mut previous = None;
        for (label, value) in sorted {
            assert!(is_valid_name(label), "invalid label `{label}` on `{name}`: {NAME_RULE}");
            assert!(label != "le", "the label `le` is reserved for buckets: rename it on `{name}`");
            assert!(previous != Some(label), "duplicate label `{label}` on `{name}`: pass it once");
            previous = Some(label);

            push_label(&mut text, label, value);
        }
        Self { name, labels: text }
    }
}

const NAME_RULE: &str = "use ASCII letters, digits and `_`, and do not start with a digit";

fn is_valid_name(name: &str) -> bool {
    let starts_well = name.starts_with(|first: char| !first.is_ascii_digit());
    starts_well && name.bytes().all(|byte| byte.is_ascii_alphanumeric() || byte == b'_')
}

/// Checks the bounds of a histogram. Like [`Key::new`], it must not be called with a lock held.
#[track_caller]
pub(super) fn assert_valid_bounds(bounds: &[f64]) {
    assert!(!bounds.iter().any(|bound| bound.is_nan()), "histogram bounds must not be NaN");
    assert!(bounds.is_sorted_by(|a, b| a < b), "histogram bounds must be strictly increasing");
}

/// What a variant stores for one series.
pub(super) trait Metric {
    /// Returns the current value.
    fn value(&self) -> Value;
}

/// The value of a series at the time of a snapshot.
#[derive(Debug)]
pub(super) enum Value {
    Counter(u64),
    Gauge(f64),
    Histogram(Buckets),
}

/// The state of a histogram.
#[derive(Clone, Debug)]
pub(super) struct Buckets {
    bounds: &'static [f64],
    /// For each bound, the number of observations that were less than or equal to it.
    counts: Vec<u64>,
    count: u64,
    sum: f64,
}

impl Buckets {
    pub(super) fn new(bounds: &'static [f64]) -> Self {
        Self { bounds, counts: vec![0; bounds.len()], count: 0, sum: 0.0 }
    }

    pub(super) fn observe(&mut self, value: f64) {
        // A single NaN would make the sum NaN forever.
        if value.is_nan() {
            return;
        }
        for (bound, count) in self.bounds.iter().zip(&mut self.counts) {
            if value <= *bound {
                *count += 1;
            }
        }
        self.count += 1;
        self.sum += value;
    }
}

/// All series. The type parameters are a variant's counter, gauge and histogram.
#[derive(Debug)]
pub(super) struct Registry<C, G, H> {
    pub(super) counters: Table<C>,
    pub(super) gauges: Table<G>,
    pub(super) histograms: Table<H>,
}

impl<C, G, H> Default for Registry<C, G, H> {
    fn default() -> Self {
        Self { counters: Table::new(), gauges: Table::new(), histograms: Table::new() }
    }
}

impl<C: Metric, G: Metric, H: Metric> Registry<C, G, H> {
    /// Copies the values of all series.
    pub(super) fn snapshot(&self) -> Snapshot {
        let mut families = self.counters.snapshot("counter");
        families.extend(self.gauges.snapshot("gauge"));
        families.extend(self.histograms.snapshot("histogram"));
        Snapshot { families }
    }
}

/// All series of one kind.
#[derive(Debug)]
pub(super) struct Table<M> {
    families: BTreeMap<&'static str, Family<M>>,
}

/// The series that share a name, by their labels.
#[derive(Debug)]
struct Family<M> {
    series: BTreeMap<String, M>,
}

impl<M> Table<M> {
    fn new() -> Self {
        Self { families: BTreeMap::new() }
    }

    /// Looks up a series.
    pub(super) fn get(&self, key: &Key) -> Option<&M> {
        let family = self.families.get(key.name)?;
        family.series.get(family.labels_for(key))
    }

    /// Looks up a series, creating it if necessary.
    pub(super) fn get_or_insert_with(&mut self, key: &Key, new: impl FnOnce() -> M) -> &M {
        let family = self.families.entry(key.name).or_insert(Family { series: BTreeMap::new() });
        let labels = family.labels_for(key).to_owned();
        family.series.entry(labels).or_insert_with(new)
    }
}

impl<M: Metric> Table<M> {
    fn snapshot(&self, kind: &'static str) -> Vec<FamilySnapshot> {
        let mut snapshots = Vec::new();
        for (name, family) in &self.families {
            let mut samples = Vec::new();
            for (labels, metric) in &family.series {
                samples.push(Sample { labels: labels.clone(), value: metric.value() });
            }
            snapshots.push(FamilySnapshot { name, kind, samples });
        }
        snapshots
    }
}

impl<M> Family<M> {
    /// Returns the labels under which `key` is stored: its own, unless the family is full.
    fn labels_for<'a>(&self, key: &'a Key) -> &'a str {
        let is_full = self.series.len() >= MAX_SERIES_PER_NAME;
        if is_full && !self.series.contains_key(&key.labels) { OVERFLOW } else { &key.labels }
    }
}

/// A copy of all values, which can be formatted without holding up the threads that update them.
#[derive(Debug)]
pub(super) struct Snapshot {
    families: Vec<FamilySnapshot>,
}

#[derive(Debug)]
struct FamilySnapshot {
    name: &'static str,
    kind: &'static str,
    samples: Vec<Sample>,
}

#[derive(Debug)]
struct Sample {
    labels: String,
    value: Value,
}

impl Snapshot {
    /// Formats the snapshot in the Prometheus text format.
    pub(super) fn to_text(&self) -> String {
        let mut text = String::new();
        let mut taken = HashSet::new();

        for family in &self.families {
            let name = family.claim_name(&mut taken);
            text += &format!("# TYPE {name} {}\n", family.kind);
            for sample in &family.samples {
                sample.push_lines(&mut text, &name);
            }
        }
        text
    }
}

impl FamilySnapshot {
    /// Returns the name to export, with the kind appended if it clashes with an earlier family.
    ///
    /// A clash, such as a counter and a gauge with the same name, would make the output invalid.
    fn claim_name(&self, taken: &mut HashSet<String>) -> String {
        let suffixes: &[&str] = match self.kind {
            "histogram" => &["", "_bucket", "_sum", "_count"],
            _ => &[""],
        };

        let mut name = self.name.to_owned();
        while suffixes.iter().any(|suffix| taken.contains(&format!("{name}{suffix}"))) {
            name = format!("{name}_{}", self.kind);
        }
        taken.extend(suffixes.iter().map(|suffix| format!("{name}{suffix}")));
        name
    }
}

impl Sample {
    fn push_lines(&self, text: &mut String, name: &str) {
        let labels = in_braces(&self.labels);
        match &self.value {
            Value::Counter(count) => *text += &format!("{name}{labels} {count}\n"),
            Value::Gauge(value) => *text += &format!("{name}{labels} {}\n", format_float(*value)),
            Value::Histogram(buckets) => {
                for (&bound, &count) in buckets.bounds.iter().zip(&buckets.counts) {
                    if bound.is_finite() {
                        self.push_bucket(text, name, bound, count);
                    }
                }
                self.push_bucket(text, name, f64::INFINITY, buckets.count);
                *text += &format!("{name}_sum{labels} {}\n", format_float(buckets.sum));
                *text += &format!("{name}_count{labels} {}\n", buckets.count);
            }
        }
    }

    fn push_bucket(&self, text: &mut String, name: &str, bound: f64, count: u64) {
        let mut labels = self.labels.clone();
        push_label(&mut labels, "le", &format_float(bound));
        *text += &format!("{name}_bucket{} {count}\n", in_braces(&labels));
    }
}

/// Appends `label="value"` to a comma-separated list, escaping the value.
fn push_label(labels: &mut String, label: &str, value: &str) {
    if !labels.is_empty() {
        labels.push(',');
    }
    labels.push_str(label);
    labels.push_str("=\"");
    for character in value.chars() {
        match character {
            '\\' => labels.push_str(r"\\"),
            '"' => labels.push_str(r#"\""#),
            '\n' => labels.push_str(r"\n"),
            _ => labels.push(character),
        }
    }
    labels.push('"');
}

fn in_braces(labels: &str) -> String {
    if labels.is_empty() { String::new() } else { format!("{{{labels}}}") }
}

fn format_float(value: f64) -> String {
    if value == f64::INFINITY { "+Inf".to_owned() } else { format!("{value:?}") }
}
