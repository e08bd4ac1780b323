//! How severe a line is, and the many ways in which programs say so.

use borsh::{BorshDeserialize, BorshSerialize};

use crate::words::field_values;

/// A level is searched for in only this many bytes and words at the start of a line.
const HEAD_BYTES: usize = 300;
const HEAD_WORDS: usize = 12;

#[derive(
    Clone, Copy, Debug, Default, PartialEq, Eq, PartialOrd, Ord, BorshSerialize, BorshDeserialize,
)]
pub(crate) enum Level {
    #[default]
    Debug,
    Info,
    Warn,
    Error,
}

impl Level {
    pub(crate) const ALL: [Self; 4] = [Self::Debug, Self::Info, Self::Warn, Self::Error];

    pub(crate) fn name(self) -> &'static str {
        self.spellings()[0]
    }

    /// The numbers are those of pino and bunyan.
    fn spellings(self) -> &'static [&'static str] {
        match self {
            Self::Debug => &["debug", "trace", "10", "20"],
            Self::Info => &["info", "information", "notice", "log", "30"],
            Self::Warn => &["warn", "warning", "40"],
            Self::Error => &[
                "error",
                "err",
                "fatal",
                "panic",
                "critical",
                "crit",
                "alert",
                "emerg",
                "severe",
                "exception",
                "50",
                "60",
            ],
        }
    }

    pub(crate) fn from_word(word: &str) -> Option<Self> {
        let matches = |spelling: &&str| spelling.eq_ignore_ascii_case(word);
        Self::ALL.into_iter().find(|level| level.spellings().iter().any(matches))
    }

    /// The level that a line states, if it states one.
    pub(crate) fn of_line(text: &str) -> Option<Self> {
        let head = &text[..text.floor_char_boundary(HEAD_BYTES)];
        from_http_status(text)
            .or_else(|| from_glog_prefix(head))
            .or_else(|| field_values(head, "level").find_map(Self::from_word))
            .or_else(|| field_values(head, "severity").find_map(Self::from_word))
            .or_else(|| head.split_ascii_whitespace().take(HEAD_WORDS).find_map(from_marked_word))
    }
}

/// An access log: `"GET / HTTP/1.1" 502`.
fn from_http_status(text: &str) -> Option<Level> {
    if text.starts_with('{') || !text.contains("] \"") {
        return None;
    }
    let (_, version) = text.split_once(" HTTP/")?;
    let (_, rest) = version.split_once("\" ")?;
    let status: u16 = rest.get(..3)?.parse().ok()?;
    Some(if status >= 500 { Level::Error } else { Level::Info })
}

/// glog and klog: `E1221 17:57:46.123456`.
fn from_glog_prefix(text: &str) -> Option<Level> {
    let [letter, date @ .., b' ', _, _, b':'] = text.as_bytes().first_chunk::<9>()? else {
        return None;
    };
    let level = match letter {
        b'I' => Level::Info,
        b'W' => Level::Warn,
        b'E' | b'F' => Level::Error,
        _ => return None,
    };
    date.iter().all(u8::is_ascii_digit).then_some(level)
}

/// `WARN`, `fatal:`, `[error]` or Apache's `[core:error]`, but not "error" in a sentence.
fn from_marked_word(word: &str) -> Option<Level> {
    let is_uppercase = !word.bytes().any(|byte| byte.is_ascii_lowercase());
    let is_marked = word.starts_with('[') || word.ends_with([':', ']']);
    if !is_uppercase && !is_marked {
        return None;
    }
    let bare = word.trim_matches(|c: char| !c.is_ascii_alphabetic());
    let after_module = if word.starts_with('[') { bare.rsplit(':').next()? } else { bare };
    Level::from_word(after_module)
}
