//! Every accepted message arrives, in order, while two processes are killed and their disk fills up.

use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::SeqCst};
use std::time::{Duration, Instant};

use test_support::{chaos_duration, sleep};
use tokio::time::timeout;

use crate::harness::{ALL_ARRIVED, Api, Hook, NO_RESPONSE, Program, on_each_store};

/// Each stream is sent by one task. Those below `ORDERED_STREAMS` have an ordering key.
const STREAMS: usize = 6;
const ORDERED_STREAMS: usize = 4;
const MIN_KILLS: usize = 3;
const SEND_INTERVAL: Duration = Duration::from_millis(500);

#[tokio::test(flavor = "multi_thread")]
async fn no_accepted_message_is_lost_or_reordered() {
    on_each_store(async |store| {
        let hook = Hook::new(|_| match fastrand::u8(..20) {
            0 => 500,
            1 => 503,
            _ => 200,
        })
        .await;
        let receiver = hook.receiver("shop", "retry_delay = 0.01\ncooldown = 0.5");
        let mut programs = [(); 2].map(|()| Program::start(store, &receiver));
        let apis = programs.each_ref().map(|program| program.api.clone());
        let stop = Arc::new(AtomicBool::new(false));
        let senders: Vec<_> = (0..STREAMS)
            .map(|stream| tokio::spawn(send_stream(apis.clone(), stream, Arc::clone(&stop))))
            .collect();

        let deadline = Instant::now() + chaos_duration(5);
        let mut kills = 0;
        while kills < MIN_KILLS || Instant::now() < deadline {
            sleep_up_to(3).await;
            // Mostly it is the same process, so that the other lives long enough to see leases expire.
            let program = &mut programs[usize::from(fastrand::u8(..8) == 0)];
            if fastrand::bool() {
                program.set_disk_full(true);
                sleep_up_to(2).await;
                program.set_disk_full(fastrand::bool());
                sleep_up_to(1).await;
            }
            // The program must not have stopped by itself.
            program.api.wait_for("courier").await;
            program.kill_and_restart().await;
            kills += 1;
        }

        stop.store(true, SeqCst);
        let mut counts = Vec::new();
        for sender in senders {
            let count = timeout(Duration::from_mins(2), sender).await;
            counts.push(count.expect("a message was never accepted").unwrap());
        }
        let total = counts.iter().sum();
        check_streams(&hook.wait_for_bodies(total).await, &counts);
        apis[0].wait_for(ALL_ARRIVED).await;
        println!("COUNT courier: {total} messages across {kills} kills");
    })
    .await;
}

/// Sends `[stream, number]` with increasing numbers, and returns how many were accepted.
async fn send_stream(apis: [Api; 2], stream: usize, stop: Arc<AtomicBool>) -> usize {
    let mut count = 0;
    loop {
        let body = format!("[{stream}, {count}]");
        let key = stream.to_string();
        let mut headers = vec![("idempotency-key", body.as_str())];
        if stream < ORDERED_STREAMS {
            headers.push(("ordering-key", &key));
        }
        // A request that failed is repeated. Its idempotency key keeps it from counting twice.
        match apis[fastrand::usize(..2)].try_send("shop", &body, &headers).await {
            202 if stop.load(SeqCst) => return count + 1,
            202 => count += 1,
            NO_RESPONSE | 503 => {}
            status => panic!("{body} got the status {status}"),
        }
        sleep(SEND_INTERVAL).await;
    }
}

fn check_streams(bodies: &[String], counts: &[usize]) {
    let mut streams = vec![Vec::new(); STREAMS];
    for body in bodies {
        let [stream, number]: [usize; 2] = serde_json::from_str(body).unwrap();
        streams[stream].push(number);
    }
    for (stream, mut numbers) in streams.into_iter().enumerate() {
        if stream >= ORDERED_STREAMS {
            numbers.sort_unstable();
        }
        assert_eq!(numbers, (0..counts[stream]).collect::<Vec<_>>(), "stream {stream}");
    }
}

async fn sleep_up_to(seconds: u64) {
    sleep(Duration::from_millis(fastrand::u64(..seconds * 1_000))).await;
}
