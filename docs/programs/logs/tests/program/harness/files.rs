//! The file operations that applications and logrotate perform on a log.

use std::fs::{self, File};
use std::io;
use std::path::Path;

use flate2::Compression;
use flate2::write::GzEncoder;

/// Opens a file for appending, and creates it if necessary.
pub(crate) fn append(path: &Path) -> File {
    File::options().create(true).append(true).open(path).unwrap()
}

/// Empties a file in place, as logrotate's `copytruncate` does.
pub(crate) fn truncate(path: &Path) {
    let file = File::options().write(true).open(path).unwrap();
    file.set_len(0).unwrap();
}

/// Replaces a file by `FILE.gz`, as gzip does.
pub(crate) fn gzip(path: &Path) {
    let archive = File::create(path.with_added_extension("gz")).unwrap();
    let mut encoder = GzEncoder::new(archive, Compression::fast());
    io::copy(&mut File::open(path).unwrap(), &mut encoder).unwrap();
    encoder.finish().unwrap();
    fs::remove_file(path).unwrap();
}
