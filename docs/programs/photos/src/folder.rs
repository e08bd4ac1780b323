//! Converts all pictures in a folder, and writes their tags to `index.html`.

use std::fs::{self, File};
use std::io::{self, IsTerminal as _, stderr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::{Context as _, Result, ensure};
use pipeline::stage;
use tokio::task::block_in_place;

use crate::coordinator::Coordinator;
use crate::disk::{self, NewFile};
use crate::picture::Step;
use crate::store::Store;
use crate::{log, sleep, tag};

/// This includes unsupported formats, so that such files are reported instead of being skipped.
const EXTENSIONS: [&str; 20] = [
    "jpg", "jpeg", "jfif", "png", "webp", "gif", "heic", "heif", "avif", "tif", "tiff", "svg",
    "bmp", "jxl", "psd", "dng", "cr2", "cr3", "nef", "arw",
];
const INDEX_HEAD: &str = "<!doctype html>\n<meta charset=\"utf-8\">\n<title>Photos</title>\n\n";
/// This file marks a store as the result of `photos FOLDER`.
const MARKER: &str = "from-folder";
const COPY_THREADS: usize = 1;
const READ_AHEAD: usize = 4;
const PROGRESS_INTERVAL: Duration = Duration::from_millis(100);
const BAR_WIDTH: usize = 30;

/// A file of the folder that has been handed to the coordinator.
struct Added {
    name: String,
    hash: String,
}

/// Lists the pictures in a folder and its subfolders, except for those in the store.
pub(crate) fn find_pictures(folder: &Path, store: &Path) -> Result<Vec<PathBuf>> {
    let mut pictures = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let path = entry.path();
        let extension = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        if entry.file_type()?.is_dir() && path != store {
            pictures.extend(find_pictures(&path, store)?);
        } else if path.is_file() && EXTENSIONS.contains(&extension.as_str()) {
            pictures.push(path);
        }
    }
    pictures.sort();
    Ok(pictures)
}

/// Marks the store as ours, unless it is a service's store or a folder with the user's own files.
pub(crate) fn claim_store(store: &Path) -> Result<()> {
    let claim = || {
        fs::create_dir_all(store)?;
        let is_empty = fs::read_dir(store)?.next().is_none();
        ensure!(is_empty || is_claimed(store), "it contains other files, so rename it first");
        Ok(fs::write(store.join(MARKER), "")?)
    };
    claim().with_context(|| format!("cannot write the results to {}", store.display()))
}

pub(crate) fn is_claimed(store: &Path) -> bool {
    store.join(MARKER).exists()
}

/// Converts the files and writes the index. Fails at the end if any could not be converted.
pub(crate) async fn convert(coordinator: &Coordinator, files: Vec<PathBuf>) -> Result<()> {
    let store = &coordinator.store;
    let total = files.len();
    let progress = Progress { total, start: Instant::now() };

    let added = add_files(coordinator, files, &progress).await?;
    wait_until_finished(store, added.len(), &progress).await?;
    // The trailing spaces overwrite the rest of the progress bar.
    log(format!("\r{total} pictures in {:.1?}{:BAR_WIDTH$}", progress.start.elapsed(), ""));

    let converted = write_index(store, &added).await?;
    let failures = total - converted;
    // The copies are no longer needed, because the folder still has these files.
    for file in &added {
        disk::remove_if_present(&store.originals.join(&file.hash)).await?;
    }
    ensure!(failures == 0, "{failures} of {total} pictures could not be converted");
    Ok(())
}

/// Hands the files to the coordinator. One that cannot be copied is reported and left out.
async fn add_files(
    coordinator: &Coordinator,
    files: Vec<PathBuf>,
    progress: &Progress,
) -> Result<Vec<Added>> {
    let store = &coordinator.store;

    // One thread copies the next few files into the store while the earlier ones are queued.
    let originals = store.originals.clone();
    let copy_to_store = move |path: PathBuf| {
        let copy = copy_file(&path, &originals);
        // An error of the stage itself would end it, so a failed copy is passed on as a value.
        anyhow::Ok((path, copy))
    };
    let mut copies = stage(files.into_iter().map(Ok), COPY_THREADS, READ_AHEAD, copy_to_store);

    let mut added = Vec::new();
    while let Some(copied) = block_in_place(|| copies.next()) {
        let (path, copy) = copied?;
        let name = path.file_name().unwrap_or_default().to_string_lossy().into_owned();
        match copy {
            Ok(copy) => {
                let hash = coordinator.add(copy, &name).await?;
                added.push(Added { name, hash });
            }
            Err(error) => log(format!("{name} failed: {error}")),
        }
        let unfinished = store.counts().await?.unfinished;
        progress.show(added.len().saturating_sub(unfinished));
    }
    Ok(added)
}

/// Updates the progress bar until every picture is converted or has failed.
async fn wait_until_finished(store: &Store, added: usize, progress: &Progress) -> Result<()> {
    loop {
        let unfinished = store.counts().await?.unfinished;
        if unfinished == 0 {
            return Ok(());
        }
        progress.show(added.saturating_sub(unfinished));
        sleep(PROGRESS_INTERVAL).await;
    }
}

fn copy_file(path: &Path, folder: &Path) -> io::Result<NewFile> {
    let mut copy = NewFile::create(folder)?;
    io::copy(&mut File::open(path)?, &mut copy)?;
    Ok(copy)
}

/// Writes a tag for each converted file, reports the others, and returns the number of tags.
async fn write_index(store: &Store, files: &[Added]) -> Result<usize> {
    let mut index = INDEX_HEAD.to_owned();
    let mut tags = 0;
    for Added { name, hash } in files {
        let picture = store.get(hash).await?.with_context(|| format!("{name} was removed"))?;
        if picture.step == Step::Done {
            index += &format!("{}\n\n", tag::render(&picture, name, ""));
            tags += 1;
        } else {
            log(format!("{name} failed: {}", picture.error));
        }
    }
    fs::write(store.folder.join("index.html"), index).context("cannot write index.html")?;
    Ok(tags)
}

struct Progress {
    total: usize,
    start: Instant,
}

impl Progress {
    fn show(&self, finished: usize) {
        if stderr().is_terminal() {
            let total = self.total;
            let bar = "#".repeat(BAR_WIDTH * finished / total);
            let per_picture = self.start.elapsed().as_secs_f64() / finished.max(1) as f64;
            let seconds_left = per_picture * (total - finished) as f64;
            eprint!("\r[{bar:BAR_WIDTH$}] {finished} of {total}, {seconds_left:.0} s left   ");
        }
    }
}
