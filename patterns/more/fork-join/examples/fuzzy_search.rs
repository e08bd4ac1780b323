//! Answers eight fuzzy searches over 20,000 product names, while a heartbeat task measures how long
//! the runtime is stalled. It searches first inside the async tasks, and then on a `CpuPool`.
//!
//! `cargo run -p fork-join --example fuzzy_search`

use std::error::Error;
use std::sync::Arc;
use std::time::{Duration, Instant};

use fork_join::{CpuPool, Limits};
use rayon::prelude::*;
use tokio::task::JoinSet;
use tokio::time::timeout;

/// Each search uses all threads, so there is no gain in running more than two at a time.
const MAX_SEARCHES: usize = 2;

#[tokio::main(flavor = "current_thread")]
async fn main() -> Result<(), Box<dyn Error>> {
    let names: Arc<[String]> = (0..20_000).map(|number| format!("widget {number}")).collect();

    // The queries are misspelled on purpose.
    let queries = (1..=8).map(|number| format!("wigdet {}", number * 1111));

    let mut searches = JoinSet::new();
    for query in queries.clone() {
        let names = Arc::clone(&names);
        searches.spawn(async move {
            names.iter().min_by_key(|name| edit_distance(name, &query)).cloned()
        });
    }
    let expected = with_heartbeat("in the tasks", searches).await;

    let pool = CpuPool::new(Limits { max_jobs: MAX_SEARCHES, ..Limits::default() })?;
    let mut searches = JoinSet::new();
    for query in queries {
        let names = Arc::clone(&names);
        let pool = pool.clone();
        let job = move || names.par_iter().min_by_key(|name| edit_distance(name, &query)).cloned();
        searches.spawn(async move { pool.run(job).await });
    }
    let found = with_heartbeat("on the pool", searches).await;

    assert_eq!(found, expected);
    println!("found {}", found.join(", "));
    Ok(())
}

/// Tries to wake up every millisecond until the searches are done, and returns their results.
async fn with_heartbeat(label: &str, searches: JoinSet<Option<String>>) -> Vec<String> {
    let start = Instant::now();
    let mut searches = Box::pin(searches.join_all());
    let mut longest_gap = Duration::ZERO;
    let results = loop {
        let last_beat = Instant::now();
        let results = timeout(Duration::from_millis(1), &mut searches).await;
        longest_gap = longest_gap.max(last_beat.elapsed());
        if let Ok(results) = results {
            break results;
        }
    };
    println!("{label}: took {:.0?}, longest heartbeat gap {longest_gap:.0?}", start.elapsed());

    let mut names: Vec<_> = results.into_iter().flatten().collect();
    names.sort();
    names
}

/// Counts the insertions, deletions and substitutions of bytes that turn one text into the other.
fn edit_distance(from: &str, to: &str) -> usize {
    // `row[length]` is the distance from the bytes read so far to the first `length` bytes of `to`.
    let mut row: Vec<usize> = (0..=to.len()).collect();
    for from_byte in from.bytes() {
        let mut diagonal = row[0];
        row[0] += 1;
        for (column, to_byte) in to.bytes().enumerate() {
            let substitution = diagonal + usize::from(from_byte != to_byte);
            let deletion = row[column + 1] + 1;
            let insertion = row[column] + 1;

            diagonal = row[column + 1];
            row[column + 1] = substitution.min(deletion).min(insertion);
        }
    }
    row[to.len()]
}
