//! The search language: `payment user=7 "card declined" -health time* level=warn since=2h`.

use anyhow::{Context as _, ensure};
use chrono::{DateTime, Local, NaiveDate, NaiveDateTime, NaiveTime};

use crate::entry::Entry;
use crate::level::Level;
use crate::timestamp;
use crate::words::{self, Filter};

/// An entry matches if it meets every condition.
#[derive(Clone, Debug)]
pub(crate) struct Query {
    terms: Vec<Term>,
    min_level: Level,
    since: i64,
    /// Exclusive.
    until: i64,
}

#[derive(Clone, Debug)]
struct Term {
    /// `user` in `user=7`. Without a key, the phrase may be anywhere.
    key: Option<String>,
    /// In lowercase, and never empty.
    phrase: String,
    is_prefix: bool,
    is_negated: bool,
}

impl Query {
    /// Fails if `since` or `until` is not a time, or if no time lies between them.
    pub(crate) fn parse(text: &str) -> anyhow::Result<Self> {
        let now = Local::now();
        let mut query =
            Self { terms: Vec::new(), min_level: Level::Debug, since: i64::MIN, until: i64::MAX };
        for token in tokens(text) {
            let setting = |name: &str| Some(token.strip_prefix(name)?.trim_matches('"'));
            if let Some(level) = setting("level=").and_then(Level::from_word) {
                query.min_level = level;
            } else if let Some(value) = setting("since=") {
                query.since = parse_time(value, now)?;
            } else if let Some(value) = setting("until=") {
                query.until = parse_time(value, now)?;
            } else {
                query.terms.extend(Term::parse(&token));
            }
        }
        ensure!(query.since < query.until, "`since` must be earlier than `until`");
        Ok(query)
    }

    pub(crate) fn matches(&self, entry: &Entry) -> bool {
        entry.level >= self.min_level
            && self.overlaps(entry.time, entry.time)
            && self.terms.iter().all(|term| term.is_in(entry) != term.is_negated)
    }

    /// Whether some time from `earliest` to `latest`, inclusive, is in the query's range.
    pub(crate) fn overlaps(&self, earliest: i64, latest: i64) -> bool {
        latest >= self.since && earliest < self.until
    }

    /// Returns false only if no line of the block with this filter can match.
    pub(crate) fn may_match(&self, filter: &Filter) -> bool {
        self.terms.iter().filter(|term| !term.is_negated).all(|term| {
            // The filter knows only whole words, so it cannot be asked about a prefix.
            let whole_words = if term.is_prefix {
                term.phrase.trim_end_matches(|c: char| c.is_ascii_alphanumeric())
            } else {
                &term.phrase
            };
            let key = term.key.as_deref().unwrap_or_default();
            filter.may_contain(key) && filter.may_contain(whole_words)
        })
    }
}

impl Term {
    /// Returns `None` for a token that every entry matches, such as `*`.
    fn parse(token: &str) -> Option<Self> {
        let is_negated = token.starts_with('-') && token != "-";
        let token = if is_negated { &token[1..] } else { token };
        // `"user=7 failed"` is a phrase, not a field.
        let is_phrase = token.starts_with('"');
        let unquoted = token.replace('"', "");
        let (key, value) = match unquoted.split_once('=') {
            Some((key, value)) if !is_phrase && !key.is_empty() && !value.is_empty() => {
                (Some(key), value)
            }
            _ => (None, unquoted.as_str()),
        };

        let phrase = value.trim_end_matches('*').to_ascii_lowercase();
        if phrase.is_empty() {
            // `user=*` finds the lines that mention the key.
            let phrase = key?.to_ascii_lowercase();
            return Some(Self { key: None, phrase, is_prefix: false, is_negated });
        }
        let is_prefix = value.ends_with('*');
        Some(Self { key: key.map(str::to_owned), phrase, is_prefix, is_negated })
    }

    fn is_in(&self, entry: &Entry) -> bool {
        self.is_in_text(&entry.text) || self.is_in_text(&entry.source)
    }

    fn is_in_text(&self, text: &str) -> bool {
        // A substring search uses SIMD, and rules out most lines far faster than the exact test
        // below.
        if !text.to_ascii_lowercase().contains(&self.phrase) {
            return false;
        }
        match &self.key {
            None => words::find(text, &self.phrase, self.is_prefix).next().is_some(),
            Some(key) => words::field_values(text, key).any(|value| self.matches_value(value)),
        }
    }

    /// Whether a field's value equals the phrase, or starts with it if the term is a prefix.
    ///
    /// `host=db1` does not match `db1-replica`, but a trailing `.` or `:` is ignored.
    fn matches_value(&self, value: &str) -> bool {
        let Some((start, rest)) = value.split_at_checked(self.phrase.len()) else { return false };
        start.eq_ignore_ascii_case(&self.phrase)
            && (self.is_prefix || matches!(rest, "" | "." | ":"))
    }
}

/// Splits at whitespace outside quotes, and keeps the quotes.
fn tokens(text: &str) -> Vec<String> {
    let mut tokens = vec![String::new()];
    let mut is_quoted = false;
    for (position, character) in text.char_indices() {
        let token = tokens.last_mut().expect("there is always a current token");
        if character == '"' {
            is_quoted = !is_quoted;
        }
        if !character.is_whitespace() || is_quoted || continues_time(token, &text[position..]) {
            token.push(character);
        } else {
            tokens.push(String::new());
        }
    }
    tokens
}

/// Whether `token` is `since=` or `until=` with a date, and `rest` starts with a clock time.
///
/// The page shows `2026-12-21 17:57:46.123`, which should work when pasted without quotes.
fn continues_time(token: &str, rest: &str) -> bool {
    let date = token.strip_prefix("since=").or_else(|| token.strip_prefix("until="));
    let clock = rest.split_whitespace().next().unwrap_or_default();
    date.is_some_and(|date| date.parse::<NaiveDate>().is_ok()) && clock.parse::<NaiveTime>().is_ok()
}

fn parse_time(value: &str, now: DateTime<Local>) -> anyhow::Result<i64> {
    if let Some(millis) = parse_duration(value) {
        return Ok(now.timestamp_millis().saturating_sub(millis));
    }
    if let Ok(time) = DateTime::parse_from_rfc3339(value) {
        return Ok(time.timestamp_millis());
    }
    parse_wall_clock(value, now.date_naive()).and_then(timestamp::local).with_context(|| {
        format!(
            "`{value}` is not a time: write 30s, 1h30m, 7d, 17:00, 2026-12-21 or 2026-12-21T17:00"
        )
    })
}

/// Parses a time without a zone. A date alone means its midnight, and a clock time alone is today.
fn parse_wall_clock(value: &str, today: NaiveDate) -> Option<NaiveDateTime> {
    if let Some((date, clock)) = value.split_once(['T', ' ']) {
        return Some(NaiveDateTime::new(date.parse().ok()?, clock.parse().ok()?));
    }
    if let Ok(clock) = value.parse() {
        return Some(today.and_time(clock));
    }
    Some(NaiveDateTime::new(value.parse().ok()?, NaiveTime::MIN))
}

/// Converts `30s` or `1h30m` to milliseconds.
fn parse_duration(value: &str) -> Option<i64> {
    const UNITS: [(char, i64); 5] =
        [('s', 1), ('m', 60), ('h', 3600), ('d', 86_400), ('w', 604_800)];
    if value.is_empty() {
        return None;
    }
    let mut millis: i64 = 0;
    for part in value.split_inclusive(char::is_alphabetic) {
        let (unit, seconds) = UNITS.into_iter().find(|(unit, _)| part.ends_with(*unit))?;
        let count: u32 = part.strip_suffix(unit)?.parse().ok()?;
        millis = millis.saturating_add(i64::from(count) * seconds * 1000);
    }
    Some(millis)
}
