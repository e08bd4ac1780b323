use std::time::Duration;

use exercises::{Judge, Tally, block_on, note, take_time};
use tokio::sync::mpsc;
use tokio::time::{Instant, sleep};

use super::job_timeout::run_next;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check("A job arrives after 45 seconds, and takes 30 seconds to run.", || run_job(45, 30));
    judge.check("A job arrives after one second, and takes an hour to run.", || run_job(1, 3600));
    judge.check("No job arrives.", || {
        let (_sender, mut queue) = mpsc::channel(1);
        let start = Instant::now();
        block_on(run_next(&mut queue, async |_| {}));
        let seconds = start.elapsed().as_secs();
        assert!(seconds == 60, "`run_next` returns after {seconds} s instead of a minute");
    });
}

fn run_job(arrives_after: u64, takes: u64) {
    let (sender, mut queue) = mpsc::channel(1);
    let finished = Tally::default();
    let start = Instant::now();
    let run = async |_| {
        take_time();
        note!("the job starts at {} s", start.elapsed().as_secs());
        sleep(Duration::from_secs(takes)).await;
        finished.increment();
    };
    let producer = async {
        sleep(Duration::from_secs(arrives_after)).await;
        sender.send(1).await.unwrap();
    };
    let worker = async {
        run_next(&mut queue, run).await;
        note!("`run_next` returns at {} s", start.elapsed().as_secs());
    };
    block_on(async { tokio::join!(producer, worker) });
    assert!(finished.get() == 1, "the job has not finished");
}
