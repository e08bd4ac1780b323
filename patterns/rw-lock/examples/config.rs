//! Reloads a server's configuration while requests read it. Their work is simulated by sleeping.
//!
//! `cargo run -p rw-lock --example config`

use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};
use std::thread;
use std::time::{Duration, Instant};

use rw_lock::RwLock;

struct Config {
    version: u32,
}

static READERS: AtomicUsize = AtomicUsize::new(0);
static PEAK: AtomicUsize = AtomicUsize::new(0);

fn main() {
    let start = Instant::now();
    let log = |event: &str| println!("{:.1} s  {event}", start.elapsed().as_secs_f64());

    let config = RwLock::new(Config { version: 1 });

    let serve = |request: u32| {
        log(&format!("request {request} asks for a read lock"));
        let config = config.read();
        let readers = READERS.fetch_add(1, SeqCst) + 1;
        PEAK.fetch_max(readers, SeqCst);
        log(&format!("request {request} gets a read lock and sees version {}", config.version));
        sleep(600);
        log(&format!("request {request} releases its read lock"));
        READERS.fetch_sub(1, SeqCst);
    };

    let reload = || {
        log("the reload asks for the write lock");
        let mut config = config.write();
        config.version += 1;
        log(&format!("the reload gets the write lock and stores version {}", config.version));
        sleep(200);
        log("the reload releases the write lock");
        READERS.load(SeqCst)
    };

    let readers_during_write = thread::scope(|scope| {
        let start_request = |request| {
            scope.spawn(move || serve(request));
            sleep(100);
        };
        start_request(1);
        start_request(2);
        let reload = scope.spawn(reload);
        sleep(100);
        // These two wait behind the reload, although only readers hold the lock.
        start_request(3);
        start_request(4);
        reload.join().unwrap()
    });

    let peak = PEAK.load(SeqCst);
    println!("up to {peak} readers at once, and {readers_during_write} during the write");
}

#[expect(clippy::disallowed_methods, reason = "simulates work")]
fn sleep(milliseconds: u64) {
    thread::sleep(Duration::from_millis(milliseconds));
}
