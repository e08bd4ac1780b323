//! Reloads settings when their file changes, while readers go on. A broken file keeps the old ones.
//!
//! `cargo run -p rw-lock --example reload` edits a sample file. Add `-- FILE` to edit your own.

use std::error::Error;
use std::path::{Path, PathBuf};
use std::process::{self, ExitCode};
use std::thread::{self, JoinHandle, sleep};
use std::{env, fs, sync::Arc, time::Duration};

use rw_lock::RwLock;

const USAGE: &str = "usage: reload [FILE]\nThe file has one line, such as `price = 10 EUR`.";

/// A reader must never see the new amount with the old currency.
#[derive(Clone, PartialEq)]
struct Settings {
    amount: u32,
    currency: String,
}

/// Starts a thread that watches the file, and two that read the settings. Returns one reader.
fn start(path: PathBuf) -> Result<JoinHandle<()>, String> {
    let settings = Arc::new(RwLock::new(load(&path)?));
    let [reader, _] = ["Ann", "Bob"].map(|customer| {
        let settings = Arc::clone(&settings);
        thread::spawn(move || serve(customer, &settings))
    });
    thread::spawn(move || watch(&path, &settings));
    Ok(reader)
}

fn serve(customer: &str, settings: &RwLock<Settings>) {
    loop {
        // The guard is dropped at the end of this line, so slow work cannot hold up a reload.
        let Settings { amount, currency } = settings.read().clone();
        println!("  {customer} pays {amount} {currency}");
        sleep(Duration::from_millis(500));
    }
}

fn watch(path: &Path, settings: &RwLock<Settings>) {
    let mut previous = Ok(settings.read().clone());
    loop {
        sleep(Duration::from_millis(100));
        // The file is read and checked without the lock, so readers wait only for the assignment.
        let loaded = load(path);
        match &loaded {
            _ if loaded == previous => {}
            Ok(new) => {
                *settings.write() = new.clone();
                println!("The settings are reloaded.");
            }
            Err(error) => eprintln!("The old settings are kept: {error}"),
        }
        previous = loaded;
    }
}

fn load(path: &Path) -> Result<Settings, String> {
    let text = fs::read_to_string(path).map_err(|error| format!("{}: {error}", path.display()))?;
    let invalid = || format!("{} must have the form `price = 10 EUR`", path.display());
    let words: Vec<_> = text.split_whitespace().collect();
    // A file that is only half written lacks a word, or some of the currency's three letters.
    let ["price", "=", amount, currency] = words[..] else { return Err(invalid()) };
    if currency.len() != 3 {
        return Err(invalid());
    }
    Ok(Settings { amount: amount.parse().map_err(|_| invalid())?, currency: currency.to_owned() })
}

fn main() -> ExitCode {
    let Err(error) = run() else { return ExitCode::SUCCESS };
    eprintln!("error: {error}");
    ExitCode::FAILURE
}

fn run() -> Result<(), Box<dyn Error>> {
    match &env::args_os().skip(1).collect::<Vec<_>>()[..] {
        [] => demonstrate()?,
        [flag] if flag == "--help" || flag == "-h" => println!("{USAGE}"),
        [file] => start(file.into())?.join().map_err(|_| "a reader has panicked")?,
        _ => return Err(format!("too many arguments\n\n{USAGE}").into()),
    }
    Ok(())
}

fn demonstrate() -> Result<(), Box<dyn Error>> {
    let path = env::temp_dir().join(format!("settings-{}.txt", process::id()));
    fs::write(&path, "price = 10 EUR")?;
    start(path.clone())?;
    for text in ["price = 12 USD", "price = free", "price = 9 GBP"] {
        sleep(Duration::from_millis(750));
        println!("The file is changed to `{text}`.");
        fs::write(&path, text)?;
    }
    sleep(Duration::from_millis(500));
    Ok(fs::remove_file(&path)?)
}
