//! Reloads a routing table while other threads serve requests from it.
//!
//! No request sees half of an update, and an invalid configuration changes nothing.
//!
//! `cargo run -p rw-lock --example config`

use std::collections::BTreeMap;
use std::sync::atomic::{AtomicBool, Ordering};
use std::{mem, thread};

use rw_lock::RwLock;

/// Maps each path to the backend that serves it.
type Routes = BTreeMap<String, String>;

fn main() -> Result<(), String> {
    let routes = RwLock::new(parse(&config(0))?);
    let stop = AtomicBool::new(false);

    thread::scope(|scope| {
        for _ in 0..3 {
            scope.spawn(|| {
                while !stop.load(Ordering::Relaxed) {
                    routes.read(serve_request);
                }
            });
        }

        // The readers must be stopped even if a reload fails, or the scope would never end.
        let result = reload_many_times(&routes);
        stop.store(true, Ordering::Relaxed);
        result
    })?;

    // This configuration is invalid, because its line names no backend.
    let result = reload(&routes, "/images");
    if let Err(error) = result {
        println!("rejected a reload: {error}");
    }
    routes.read(|routes| println!("current routes: {routes:?}"));
    Ok(())
}

/// Looks up two routes. Both lookups happen in one read, so they see the same version.
fn serve_request(routes: &Routes) {
    assert_eq!(routes["/"], routes["/images"]);
}

fn reload_many_times(routes: &RwLock<Routes>) -> Result<(), String> {
    for version in 1..=50 {
        reload(routes, &config(version))?;
    }
    Ok(())
}

fn reload(routes: &RwLock<Routes>, config: &str) -> Result<(), String> {
    // Parsing the new table and freeing the old one happen outside the lock, so that requests only
    // wait for the swap.
    let new = parse(config)?;
    let old = routes.write(|current| mem::replace(current, new));
    drop(old);
    Ok(())
}

fn parse(config: &str) -> Result<Routes, String> {
    let mut routes = Routes::new();
    for line in config.lines() {
        let Some((path, backend)) = line.split_once(' ') else {
            return Err(format!("the line {line:?} names no backend"));
        };
        routes.insert(path.to_owned(), backend.to_owned());
    }
    Ok(routes)
}

/// Returns what a real server would read from its configuration file.
fn config(version: u32) -> String {
    format!("/ backend-{version}\n/images backend-{version}\n")
}
