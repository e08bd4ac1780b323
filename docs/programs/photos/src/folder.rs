//! A whole folder at once, with a bar that shows how far it is.

use std::fs::{self, File};
use std::io::{IsTerminal as _, copy, stderr};
use std::path::{Path, PathBuf};
use std::time::{Duration, Instant};

use anyhow::Context as _;
use pipeline::stage;
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::desk::Desk;
use crate::page;
use crate::store::{New, Step};

/// This includes formats that cannot be read, so that each such file is named with the reason.
const KNOWN: [&str; 13] = [
    "jpg", "jpeg", "png", "webp", "gif", "heic", "heif", "avif", "tif", "tiff", "svg", "bmp", "jxl",
];
const INDEX_HEAD: &str = "<!doctype html>\n<meta charset=\"utf-8\">\n<title>Photos</title>\n\n";
const BAR: usize = 30;

/// All pictures in it, and in the folders in it.
pub(crate) fn find(folder: &Path, but: &Path) -> anyhow::Result<Vec<PathBuf>> {
    let mut found = Vec::new();
    for entry in fs::read_dir(folder).with_context(|| folder.display().to_string())? {
        let entry = entry?;
        let (path, kind) = (entry.path(), entry.file_type()?);
        let ending = path.extension().unwrap_or_default().to_string_lossy().to_lowercase();
        if kind.is_dir() && path != but {
            found.extend(find(&path, but)?);
        } else if kind.is_file() && KNOWN.contains(&&*ending) {
            found.push(path);
        }
    }
    found.sort();
    Ok(found)
}

/// Returns how many were set aside.
pub(crate) async fn work(desk: &Desk, files: Vec<PathBuf>) -> anyhow::Result<usize> {
    let (all, start, folder) = (files.len(), Instant::now(), desk.store.originals.clone());
    // One thread reads, up to four ahead, while the first are in work.
    let mut copies = stage(files.into_iter().map(Ok), 1, 4, move |path| {
        let mut picture = New::begin(&folder)?;
        copy(&mut File::open(&path)?, &mut picture).with_context(|| path.display().to_string())?;
        anyhow::Ok((picture, path))
    });
    let (mut taken, mut done) = (0, 0);
    while done < all {
        if let Some(copied) = block_in_place(|| if taken < all { copies.next() } else { None }) {
            let (picture, path) = copied?;
            let name = path.file_name().unwrap_or_default().to_string_lossy();
            desk.take_in(picture, &name).await?;
            taken += 1;
        } else {
            let _ = timeout(Duration::from_millis(100), desk.shutdown.stopped()).await;
        }
        done = taken - page::count(desk).await?.2.min(taken);
        if stderr().is_terminal() {
            let (full, left) =
                (BAR * done / all, start.elapsed() / done.max(1) as u32 * (all - done) as u32);
            eprint!("\r[{:BAR$}] {done} of {all}, {} s left   ", "#".repeat(full), left.as_secs());
        }
    }
    eprintln!("\r{all} pictures in {:.1?}{:BAR$}", start.elapsed(), "");
    let mut tags = INDEX_HEAD.to_owned();
    let mut aside = 0;
    for it in desk.store.find("ORDER BY name", &[]).await? {
        if it.step == Step::Done {
            tags += &format!("{}\n\n", page::tag(&it, &desk.url));
        } else {
            aside += 1;
            eprintln!("{} was set aside: {}", it.name, it.problem);
        }
    }
    fs::write(desk.store.files.with_file_name("index.html"), tags)?;
    for copy in fs::read_dir(&desk.store.originals)? {
        fs::remove_file(copy?.path())?; // the folder still has them
    }
    Ok(aside)
}
