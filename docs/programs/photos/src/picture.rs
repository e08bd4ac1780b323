//! What is known about a picture and its converted files.

use serde::{Deserialize, Serialize};

use crate::protocol::{Failure, Results};

/// A picture is marked as failed when its conversion has crashed this many times in a row.
const MAX_CRASHES: u32 = 3;
/// The number of hexadecimal digits in the hash that a file is named after.
const HASH_LENGTH: usize = 32;

/// A row of the table `pictures`.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Picture {
    /// Counts up in the order of arrival, and is never reused.
    pub(crate) number: i64,
    /// Grows with every change of state. A job is valid for one revision only.
    pub(crate) revision: i64,
    /// The hash of the original, which is also its file name.
    pub(crate) hash: String,
    /// All names that it was added under. There is at least one.
    pub(crate) names: Vec<String>,
    pub(crate) bytes: usize,
    /// The upright size, or 0 before the first conversion.
    pub(crate) width: u32,
    pub(crate) height: u32,
    /// The average colour, which the page shows while the picture loads.
    pub(crate) colour: String,
    pub(crate) files: Vec<Rendition>,
    pub(crate) step: Step,
    /// How often the current step has crashed.
    pub(crate) crashes: u32,
    /// Why the picture has failed.
    pub(crate) error: String,
}

/// What happens to a picture next.
#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
pub(crate) enum Step {
    /// It is converted to JPEG and WebP, which takes about a second.
    Quick,
    /// It is converted to AVIF, which is much slower.
    Avif,
    Done,
    Failed,
    /// Its files are being deleted. The row goes last, so that a crash cannot leave them behind.
    Removing,
}

/// A converted file: the picture in one size and one format.
#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct Rendition {
    /// The hash of the content, and the format's extension.
    pub(crate) name: String,
    pub(crate) format: Format,
    pub(crate) width: u32,
    pub(crate) height: u32,
    pub(crate) bytes: usize,
    /// New tags leave an outdated file out. It is kept because a website may still link to it.
    #[serde(default)]
    pub(crate) is_outdated: bool,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "lowercase")]
pub(crate) enum Format {
    Avif,
    Webp,
    Jpeg,
}

impl Picture {
    /// Returns the name that it was first added under.
    pub(crate) fn name(&self) -> &str {
        &self.names[0]
    }

    /// Returns the current files in a format, narrowest first.
    pub(crate) fn renditions(&self, format: Format) -> Vec<&Rendition> {
        self.files.iter().filter(|file| file.format == format && !file.is_outdated).collect()
    }

    /// Records the results of the current step, and moves on to the next one.
    pub(crate) fn finish_step(&mut self, results: Results) {
        // A new file replaces an identical one, and makes the others of its format outdated.
        self.files.retain(|old| results.files.iter().all(|new| new.name != old.name));
        for old in &mut self.files {
            old.is_outdated |= results.files.iter().any(|new| new.format == old.format);
        }
        self.files.extend(results.files);
        self.width = results.width;
        self.height = results.height;
        self.colour = results.colour;
        self.crashes = 0;
        self.step = if self.step == Step::Quick { Step::Avif } else { Step::Done };
    }

    pub(crate) fn record_failure(&mut self, failure: Failure) {
        self.crashes += 1;
        if failure.is_permanent || self.crashes >= MAX_CRASHES {
            self.step = Step::Failed;
            self.error = failure.reason;
        }
    }

    pub(crate) fn start_over(&mut self) {
        self.step = Step::Quick;
        self.crashes = 0;
        self.error.clear();
    }

    pub(crate) fn start_removing(&mut self) {
        self.step = Step::Removing;
        for file in &mut self.files {
            file.is_outdated = true;
        }
    }
}

impl Format {
    /// The formats in the order in which a browser should prefer them.
    pub(crate) const ALL: [Self; 3] = [Self::Avif, Self::Webp, Self::Jpeg];

    /// Returns the format of a converted file, or `None` if no such file can have this name.
    pub(crate) fn of_file(name: &str) -> Option<Self> {
        let (hash, extension) = name.split_once('.')?;
        let format = Self::ALL.into_iter().find(|format| format.extension() == extension)?;
        let is_hash =
            hash.len() == HASH_LENGTH && hash.bytes().all(|byte| byte.is_ascii_hexdigit());
        is_hash.then_some(format)
    }

    pub(crate) fn extension(self) -> &'static str {
        match self {
            Self::Avif => "avif",
            Self::Webp => "webp",
            Self::Jpeg => "jpeg",
        }
    }

    pub(crate) fn content_type(self) -> String {
        format!("image/{}", self.extension())
    }
}
