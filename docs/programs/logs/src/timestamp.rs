//! Finds the timestamp in a line.
//!
//! Nearly every format has a clock time, `17:57:46`, with the date just before it. So this looks
//! for the clock time first. A time without a zone is in the zone of this machine.

use std::ops::Range;

use chrono::{DateTime, Datelike as _, Local, NaiveDate, NaiveDateTime, NaiveTime, TimeDelta};

use crate::words::field_values;

/// What precedes the clock time, as an example and as a format.
const DATES: [(&str, &str); 5] = [
    ("2026-12-21T", "%Y-%m-%dT"),  // RFC 3339
    ("2026-12-21 ", "%Y-%m-%d "),  // PostgreSQL, Python, Java
    ("2026/12/21 ", "%Y/%m/%d "),  // Go's `log`, nginx's error log
    ("21/Dec/2026:", "%d/%b/%Y:"), // access logs
    ("21 Dec 2026 ", "%d %b %Y "), // Redis
];
const DATES_WITHOUT_YEAR: [(&str, &str); 5] = [
    ("Dec 21 ", "%b %e "), // syslog, Apache's error log
    ("I1221 ", "I%m%d "),  // glog
    ("W1221 ", "W%m%d "),
    ("E1221 ", "E%m%d "),
    ("F1221 ", "F%m%d "),
];
const JSON_KEYS: [&str; 5] = ["time", "ts", "timestamp", "t", "timereported"];
/// A date further into the line is part of the message, unless it is in brackets.
const MAX_COLUMN: usize = 40;
/// A clock time is searched for in only this many bytes at the start of a line.
const HEAD_BYTES: usize = 150;
/// The years 2001 to 2096, in milliseconds since 1970.
const PLAUSIBLE_MILLIS: Range<f64> = 1e12..4e12;

pub(crate) struct Timestamp {
    /// Milliseconds since 1970.
    pub(crate) time: i64,
    /// Where it is in the line. This is empty for a field of a JSON object.
    pub(crate) span: Range<usize>,
}

/// Finds the timestamp in a line of text or JSON. `now` supplies the year if that is missing.
pub(crate) fn find(line: &str, now: DateTime<Local>) -> Option<Timestamp> {
    if !line.starts_with('{') {
        return in_text(line, now);
    }
    let mut values = JSON_KEYS.iter().flat_map(|key| field_values(line, key));
    let time = values.find_map(|value| epoch(value).or_else(|| Some(in_text(value, now)?.time)))?;
    Some(Timestamp { time, span: 0..0 })
}

/// Interprets a time without a zone. One that daylight saving time skips does not exist.
pub(crate) fn local(time: NaiveDateTime) -> Option<i64> {
    Some(time.and_local_timezone(Local).earliest()?.timestamp_millis())
}

/// Seconds, milliseconds, microseconds or nanoseconds since 1970, whichever is in this century.
fn epoch(value: &str) -> Option<i64> {
    let number: f64 = value.parse().ok()?;
    let mut candidates = [number * 1e3, number, number / 1e3, number / 1e6].into_iter();
    candidates.find(|millis| PLAUSIBLE_MILLIS.contains(millis)).map(|millis| millis as i64)
}

fn in_text(line: &str, now: DateTime<Local>) -> Option<Timestamp> {
    let head = &line.as_bytes()[..line.len().min(HEAD_BYTES)];
    let windows = head.windows("17:57:46".len()).enumerate();
    let mut clocks = windows.filter(|(_, window)| window[2] == b':' && window[5] == b':');
    clocks.find_map(|(column, _)| around_clock(line, column, now))
}

/// Parses a clock time at `column`, together with the date before it and the zone after it.
fn around_clock(line: &str, column: usize, now: DateTime<Local>) -> Option<Timestamp> {
    let (before, after) = line.split_at_checked(column)?;
    let (clock, rest) = clock(after)?;
    let (date, start) = date(before).or_else(|| date_without_year(before, now.date_naive()))?;
    if start > MAX_COLUMN && !line[..start].ends_with('[') {
        return None;
    }
    let wall_clock = date.and_time(clock);
    let (time, rest) = match zone(rest) {
        Some((offset, rest)) => ((wall_clock - offset).and_utc().timestamp_millis(), rest),
        None => (local(wall_clock)?, rest),
    };
    Some(Timestamp { time, span: start..line.len() - rest.len() })
}

/// Parses `17:57:46`, `17:57:46.123456` or `17:57:46,123`, and returns the rest.
fn clock(text: &str) -> Option<(NaiveTime, &str)> {
    let number = |range: Range<usize>| text.get(range)?.parse().ok();
    let time = NaiveTime::from_hms_opt(number(0..2)?, number(3..5)?, number(6..8)?)?;
    let rest = &text[8..];
    let Some(fraction) = rest.strip_prefix(['.', ',']) else {
        return Some((time, rest));
    };
    let digits = fraction.bytes().take_while(u8::is_ascii_digit).count();
    let padded = fraction[..digits].bytes().chain(*b"000").take(3);
    let millis = padded.fold(0, |millis, digit| 10 * millis + i64::from(digit - b'0'));
    Some((time + TimeDelta::milliseconds(millis), &fraction[digits..]))
}

/// Parses `Z`, `UTC`, `+01:00` or `+0100`, and returns the offset from UTC and the rest.
fn zone(text: &str) -> Option<(TimeDelta, &str)> {
    if let Some(rest) = text.strip_prefix('Z').or_else(|| text.strip_prefix(" UTC")) {
        return Some((TimeDelta::zero(), rest));
    }
    let text = text.strip_prefix(' ').unwrap_or(text);
    let (hours, rest) = text.strip_prefix(['+', '-'])?.split_at_checked(2)?;
    let (minutes, rest) = rest.strip_prefix(':').unwrap_or(rest).split_at_checked(2)?;
    let hours: u8 = hours.parse().ok()?;
    let minutes: u8 = minutes.parse().ok()?;
    let offset = TimeDelta::hours(hours.into()) + TimeDelta::minutes(minutes.into());
    Some((if text.starts_with('-') { -offset } else { offset }, rest))
}

/// The date at the end of `text`, and where it starts.
fn date(text: &str) -> Option<(NaiveDate, usize)> {
    DATES.iter().find_map(|(example, format)| {
        let start = text.len().checked_sub(example.len())?;
        let date = NaiveDate::parse_from_str(text.get(start..)?, format).ok()?;
        (1970..=9999).contains(&date.year()).then_some((date, start))
    })
}

/// Chooses the latest year that does not put the date into the future. A day of slack allows for
/// a sender in another time zone.
fn date_without_year(text: &str, today: NaiveDate) -> Option<(NaiveDate, usize)> {
    let tomorrow = today.succ_opt()?;
    DATES_WITHOUT_YEAR.iter().find_map(|(example, format)| {
        let start = text.len().checked_sub(example.len())?;
        // 2000 was a leap year, so 29 February parses.
        let in_2000 = format!("2000 {}", text.get(start..)?);
        let date = NaiveDate::parse_from_str(&in_2000, &format!("%Y {format}")).ok()?;
        let years = [tomorrow.year(), tomorrow.year() - 1];
        let mut candidates = years.into_iter().filter_map(|year| date.with_year(year));
        Some((candidates.find(|date| *date <= tomorrow)?, start))
    })
}
