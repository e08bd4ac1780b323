//! Finds words and fields in a line, and builds the Bloom filter of a block's words.
//!
//! The search and the filter must agree on what a word is: a run of ASCII letters and digits. In a
//! camel-case word, each suffix that starts at a capital letter counts too, so
//! `IllegalStateException` contains `StateException` and `Exception`.

use borsh::{BorshDeserialize, BorshSerialize};

/// The length of the longest word that a filter is asked about.
const MAX_SUFFIX: usize = 100;

const FNV_OFFSET_BASIS: u64 = 0xcbf2_9ce4_8422_2325;
const FNV_PRIME: u64 = 0x0100_0000_01b3;
/// 2^64 divided by the golden ratio. Multiplying by it spreads the bits of a hash.
const GOLDEN_RATIO: u64 = 0x9e37_79b9_7f4a_7c15;

/// The positions at which `phrase` starts a word of `text`, ignoring ASCII case.
///
/// Unless `is_prefix` is set, the phrase must also end at the end of a word.
pub(crate) fn find<'a>(
    text: &'a str,
    phrase: &'a str,
    is_prefix: bool,
) -> impl Iterator<Item = usize> {
    let text = text.as_bytes();
    let phrase = phrase.as_bytes();
    let first = phrase[0].to_ascii_lowercase();
    (0..(text.len() + 1).saturating_sub(phrase.len())).filter(move |&start| {
        let end = start + phrase.len();
        text[start].to_ascii_lowercase() == first
            && text[start..end].eq_ignore_ascii_case(phrase)
            && (!is_inside_word(text, start) || starts_camel_case_part(text, start))
            && (is_prefix || !is_inside_word(text, end))
    })
}

/// The values of a field, written as `user=7`, `user: "7"` or `{"user":7}`.
pub(crate) fn field_values<'a>(text: &'a str, key: &'a str) -> impl Iterator<Item = &'a str> {
    // Keys inside the previous value are skipped. Otherwise a line like `t:t:t:..` would take
    // quadratic time.
    let mut previous_end = 0;
    find(text, key, false).filter_map(move |start| {
        // Skip a key that is only the end of a longer one, such as `id` in `user_id`.
        let is_suffix =
            text[..start].ends_with(|c: char| c.is_ascii_alphanumeric() || c == '_' || c == '-');
        if is_suffix || start < previous_end {
            return None;
        }
        let after_key = text[start + key.len()..].trim_start_matches(['"', ' ']);
        let rest = after_key.strip_prefix([':', '='])?.trim_start_matches(' ');
        let value = match rest.strip_prefix('"') {
            Some(quoted) => quoted.split('"').next()?,
            None => rest.split([' ', ',', ';', '}', ']', ')', '\t', '\n']).next()?,
        };
        previous_end = text.len() - rest.len() + value.len();
        Some(value)
    })
}

/// A Bloom filter of the words in a block. Its length is a power of two.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(crate) struct Filter {
    bytes: Vec<u8>,
}

impl Filter {
    /// Builds the filter of `texts`, which have about `size` bytes in all.
    pub(crate) fn new<'a>(texts: impl Iterator<Item = &'a str>, size: usize) -> Self {
        let mut filter = Self { bytes: vec![0; (size / 8).next_power_of_two()] };
        for word in texts.flat_map(words) {
            filter.insert(word);
            // Also insert the camel-case suffixes. Their length is limited, so that a huge word
            // does not take quadratic time.
            for start in word.len().saturating_sub(MAX_SUFFIX).max(1)..word.len() {
                if starts_camel_case_part(word, start) {
                    filter.insert(&word[start..]);
                }
            }
        }
        filter.shrink();
        filter
    }

    /// Returns false only if some word of `phrase` is certainly not in the block.
    pub(crate) fn may_contain(&self, phrase: &str) -> bool {
        let indexed = words(phrase).filter(|word| word.len() <= MAX_SUFFIX);
        indexed.flat_map(|word| self.bits(word)).all(|bit| self.is_set(bit))
    }

    fn is_set(&self, bit: usize) -> bool {
        self.bytes[bit / 8] & (1 << (bit % 8)) != 0
    }

    fn insert(&mut self, word: &[u8]) {
        for bit in self.bits(word) {
            self.bytes[bit / 8] |= 1 << (bit % 8);
        }
    }

    /// Folds the filter in half while under a third of its bits would be set. A search for an
    /// absent word then reads fewer than 4 % of the blocks.
    fn shrink(&mut self) {
        while self.bytes.len() > 1 {
            let (low, high) = self.bytes.split_at(self.bytes.len() / 2);
            let folded: Vec<u8> = low.iter().zip(high).map(|(low, high)| low | high).collect();
            let set_bits: usize = folded.iter().map(|byte| byte.count_ones() as usize).sum();
            let total_bits = 8 * folded.len();
            if 3 * set_bits > total_bits {
                return;
            }
            self.bytes = folded;
        }
    }

    /// Returns the three bits that represent a word, each taken from another third of its hash.
    ///
    /// The hash is FNV-1a with a final mix. It is part of the file format.
    fn bits(&self, word: &[u8]) -> [usize; 3] {
        let mut hash: u64 = FNV_OFFSET_BASIS;
        for byte in word {
            hash = (hash ^ u64::from(byte.to_ascii_lowercase())).wrapping_mul(FNV_PRIME);
        }
        hash = (hash ^ (hash >> 32)).wrapping_mul(GOLDEN_RATIO);
        let mask = 8 * self.bytes.len() - 1;
        [0, 21, 42].map(|shift| hash.rotate_right(shift) as usize & mask)
    }
}

fn is_inside_word(text: &[u8], position: usize) -> bool {
    position > 0
        && text[position - 1].is_ascii_alphanumeric()
        && text.get(position).is_some_and(u8::is_ascii_alphanumeric)
}

/// Whether a capital letter and two lowercase letters start at `position`.
///
/// Requiring two keeps most of base64 out of the filter.
fn starts_camel_case_part(text: &[u8], position: usize) -> bool {
    matches!(text[position..], [b'A'..=b'Z', b'a'..=b'z', b'a'..=b'z', ..])
}

fn words(text: &str) -> impl Iterator<Item = &[u8]> {
    text.as_bytes().split(|byte| !byte.is_ascii_alphanumeric()).filter(|word| !word.is_empty())
}
