//! The history on disk.

use std::fs;
use std::os::unix::fs::PermissionsExt as _;

use test_support::wait_until;
use wal::{Options, Record, Wal};

use crate::harness::{Program, configure, error_in};
use crate::servers::{FAST, Mode, Server, site};

const LOG_FOLDER: &str = "sitewatch-data/checks";

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "simulating a full disk needs Linux")]
async fn a_result_that_cannot_be_stored_is_never_shown() {
    let shop = Server::start(Mode::Up);
    let mut program = Program::start(&[FAST, &shop.as_site("Shop")].concat());
    let mut events = program.request("/events").await;
    let mut shown = String::new();
    while !shown.contains("requests: ") {
        shown += &String::from_utf8_lossy(&events.chunk().await.unwrap().unwrap());
    }
    program.break_disk().await;
    while let Ok(Some(chunk)) = events.chunk().await {
        shown += &String::from_utf8_lossy(&chunk);
    }
    let (_, rest) = shown.rsplit_once("requests: ").unwrap();
    let last_shown: f64 = rest.split_once('<').unwrap().0.parse().unwrap();

    shop.set(Mode::Hanging);
    program.restart();
    let history = program.history(0).await;
    let is_stored = history.iter().any(|check| check["value"] == last_shown);
    assert!(is_stored, "{last_shown} was shown, but is not in {history:?}");
}

#[tokio::test(flavor = "multi_thread")]
async fn the_log_is_private_and_does_not_grow_forever() {
    // Each record holds the site's name, so 40 checks write 4 MB.
    let shop = Server::start(Mode::Up);
    let name = "x".repeat(100_000);
    let mut program = Program::start(&format!("{FAST}keep = 3\n{}", shop.as_site(&name)));
    shop.wait_for_requests(40).await;

    let folder = program.folder.path().join(LOG_FOLDER);
    let size = || -> u64 {
        // A segment may be deleted between the listing and the question for its size.
        let files = fs::read_dir(&folder).unwrap().filter_map(|file| file.ok()?.metadata().ok());
        files.map(|file| file.len()).sum()
    };
    wait_until("the log is smaller than 2 MB", async || size() < 2_000_000).await;
    assert_eq!(fs::metadata(&folder).unwrap().permissions().mode() & 0o077, 0);

    // What the history still needs has not been deleted.
    shop.set(Mode::Hanging);
    program.stop("TERM").await;
    program.restart();
    assert_eq!(program.history(0).await.len(), 3);
}

#[tokio::test]
async fn an_unknown_format_is_refused() {
    for format in [0, 2] {
        let folder = configure(&site("Shop", "http://127.0.0.1:1"));
        let options = Options::new(u64::from_le_bytes(*b"sitewatc"));
        let (log, _) = Wal::open(folder.path().join(LOG_FOLDER), &options, |_| ()).unwrap();
        log.force(&[Record::new(format, b"")]).unwrap();
        drop(log);
        let error = error_in(&folder).await;
        assert!(error.contains(&format!("it has format {format}")), "{error}");
    }
}
