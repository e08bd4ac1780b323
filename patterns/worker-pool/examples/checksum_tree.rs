//! Prints the CRC-32 of every file in a directory tree, using one thread per CPU.
//!
//! Run `cargo run -p worker-pool --example checksum_tree -- FOLDER`. Without a folder, it creates
//! some files in a temporary one.

use std::collections::BTreeMap;
use std::env;
use std::fs::{self, File};
use std::io::{self, Read};
use std::path::{Path, PathBuf};
use std::process::exit;

use worker_pool::{Limits, Pool};

fn main() -> io::Result<()> {
    let arguments: Vec<PathBuf> = env::args_os().skip(1).map(PathBuf::from).collect();
    match arguments.as_slice() {
        [] => {
            let folder = tempfile::tempdir()?;
            create_sample_files(folder.path())?;
            print_checksums(folder.path())
        }
        [folder] if folder.is_dir() => print_checksums(folder),
        _ => {
            eprintln!("usage: checksum_tree [FOLDER]");
            exit(2);
        }
    }
}

fn print_checksums(root: &Path) -> io::Result<()> {
    let pool = Pool::with_name("checksum", Limits::default())?;

    let mut handles = BTreeMap::new();
    let mut folders = vec![root.to_owned()];
    while let Some(folder) = folders.pop() {
        for entry in fs::read_dir(folder)? {
            let entry = entry?;
            let file_type = entry.file_type()?;
            if file_type.is_dir() {
                folders.push(entry.path());
            } else if file_type.is_file() {
                let path = entry.path();
                // This blocks while the queue is full, so the walk cannot run far ahead.
                let handle = pool.submit(move || checksum(&path));
                handles.insert(entry.path(), handle);
            }
        }
    }

    for (path, handle) in handles {
        match handle.join().expect("`checksum` does not panic") {
            Ok(checksum) => println!("{checksum:08x} {}", path.display()),
            Err(error) => eprintln!("{}: {error}", path.display()),
        }
    }
    Ok(())
}

fn checksum(path: &Path) -> io::Result<u32> {
    let mut file = File::open(path)?;
    let mut hasher = crc32fast::Hasher::new();
    let mut buffer = vec![0; 64 * 1024];
    loop {
        let length = file.read(&mut buffer)?;
        if length == 0 {
            return Ok(hasher.finalize());
        }
        hasher.update(&buffer[..length]);
    }
}

fn create_sample_files(root: &Path) -> io::Result<()> {
    for number in 0..40_u8 {
        let folder = root.join(format!("folder-{}", number % 4));
        fs::create_dir_all(&folder)?;

        let content = vec![number; 100_000 * usize::from(number)];
        fs::write(folder.join(format!("file-{number}")), content)?;
    }
    Ok(())
}
