//! Counts the lines of the files in a folder, in parallel, with at most 4 MiB of buffers.
//!
//! `cargo run -p semaphore --example memory_budget` reads sample files, of which one is larger than
//! the budget. Add `-- FOLDER` to read your own. The process itself uses more than the budget,
//! partly because the allocator keeps some memory that has been freed.

use std::error::Error;
use std::fs::{self, File};
use std::io::{self, Read, Write};
use std::path::Path;
use std::{env, process, process::ExitCode};

use semaphore::Semaphore;
use tokio::task::JoinSet;

const USAGE: &str = "usage: memory_budget [FOLDER]";
const BYTES_PER_PERMIT: usize = 64 * 1024;
const PERMITS: usize = 64;

fn main() -> ExitCode {
    let arguments: Vec<_> = env::args_os().skip(1).collect();
    let result = match &arguments[..] {
        [] => demonstrate(),
        [flag] if flag == "--help" || flag == "-h" => log(USAGE).map_err(Into::into),
        [folder] => read_folder(Path::new(folder)),
        _ => Err(format!("too many arguments\n\n{USAGE}").into()),
    };
    let Err(error) = result else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

#[tokio::main]
async fn read_folder(folder: &Path) -> Result<(), Box<dyn Error>> {
    let entries = fs::read_dir(folder).map_err(|error| format!("{}: {error}", folder.display()))?;
    let mut paths = entries.map(|entry| Ok(entry?.path())).collect::<io::Result<Vec<_>>>()?;
    paths.sort();

    let budget = Semaphore::new(PERMITS);
    let mut readers = JoinSet::new();
    for path in paths {
        let name = path.display().to_string();
        // A dangling link has only its own metadata, which says that it is not a file.
        let metadata = fs::metadata(&path).or_else(|_| fs::symlink_metadata(&path));
        let metadata = metadata.map_err(|error| format!("{name}: {error}"))?;
        if !metadata.is_file() {
            log(&format!("{name}: is skipped, because it is not a file"))?;
            continue;
        }

        // Asking for more than the total would panic, so a larger file takes the whole budget and
        // is read in pieces. Even an empty file takes a permit, which limits the open files too.
        let size = metadata.len();
        let permits = size.div_ceil(BYTES_PER_PERMIT as u64).clamp(1, PERMITS as u64) as usize;
        log(&format!("{name}: has {size} bytes, and asks for {permits} of {PERMITS} permits"))?;
        let permit = budget.acquire_many(permits).await;
        log(&format!("{name}: starts"))?;

        readers.spawn_blocking(move || {
            // The permit is released last, after the buffer has been freed.
            let _permit = permit;
            let lines = count_lines(&path, permits * BYTES_PER_PERMIT);
            let lines = lines.map_err(|error| io::Error::other(format!("{name}: {error}")))?;
            log(&format!("{name}: has {lines} lines"))
        });
        // A finished task keeps its memory until it is joined.
        while let Some(finished) = readers.try_join_next() {
            finished??;
        }
    }
    Ok(readers.join_all().await.into_iter().collect::<io::Result<()>>()?)
}

/// Counts line breaks, as `wc -l` does. The buffer never grows, even if the file has.
fn count_lines(path: &Path, buffer_size: usize) -> io::Result<usize> {
    let mut file = File::open(path)?;
    let mut buffer = vec![0; buffer_size];
    let mut lines = 0;
    while let length @ 1.. = file.read(&mut buffer)? {
        lines += buffer[..length].split(|&byte| byte == b'\n').count() - 1;
    }
    Ok(lines)
}

/// Unlike `println!`, this returns an error if the output has been closed.
fn log(event: &str) -> io::Result<()> {
    writeln!(io::stdout(), "{event}")
}

fn demonstrate() -> Result<(), Box<dyn Error>> {
    let folder = env::temp_dir().join(format!("memory-budget-{}", process::id()));
    fs::create_dir(&folder)?;
    for (name, mebibytes) in [("a", 1), ("b", 2), ("c", 2), ("d", 10), ("e", 1)] {
        fs::write(folder.join(name), "sixteen letters\n".repeat(mebibytes * 65_536))?;
    }
    let result = read_folder(&folder);
    fs::remove_dir_all(&folder)?;
    result
}
