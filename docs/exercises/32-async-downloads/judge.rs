//! Judges the exercise `async-downloads`: a slow download must not hold up another task, and each
//! task must get the index of its own page.
//!
//! The runner compiles this file with the reader's `async_downloads.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use std::future::pending;

use exercises::{
    Judge, block_on, catch_handler_panic, handler_panics, note, role, take_time, together,
    until_tasks_wait,
};
use tokio::sync::Notify;
use tokio::time::{Duration, timeout};

use super::async_downloads::Crawler;
use crate::require_send;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two tasks fetch a page each. The first one's download is slow, and ends only after the \
         second task has finished.",
        || {
            let crawler = Crawler::default();
            let second_is_done = Notify::new();
            let slow_download = async {
                take_time();
                note!("waits for the slow download");
                second_is_done.notified().await;
                "slow".to_owned()
            };

            let indices = together([
                role("task-1", || block_on(require_send(crawler.fetch(slow_download)))),
                role("task-2", || {
                    let index = block_on(crawler.fetch(async { "fast".to_owned() }));
                    until_tasks_wait();
                    assert!(block_on(crawler.page(index)) == "fast", "the fast page is missing");
                    second_is_done.notify_one();
                    index
                }),
            ]);

            assert_has_pages(&crawler, indices, ["slow", "fast"]);
        },
    );
    for pages in [["news", "sports"], ["news", "news"]] {
        judge.check(&format!("Two tasks fetch the pages {pages:?} at the same time."), move || {
            let crawler = Crawler::default();
            let fetch = |page: &str| block_on(crawler.fetch(async { page.to_owned() }));
            let indices =
                together([role("task-1", || fetch(pages[0])), role("task-2", || fetch(pages[1]))]);
            assert_has_pages(&crawler, indices, pages);
        });
    }
    for (verb, panics) in [("panics", true), ("is cancelled", false)] {
        let description = format!("A download {verb} while a second one runs. A third follows.");
        judge.check(&description, move || {
            let crawler = Crawler::default();
            let first_has_ended = Notify::new();
            let first = || {
                let fetch = crawler.fetch(async {
                    take_time();
                    if panics { handler_panics("the download") } else { pending().await }
                });
                _ = catch_handler_panic(|| block_on(timeout(Duration::from_secs(1), fetch)));
                first_has_ended.notify_one();
                block_on(crawler.fetch(async { "third".to_owned() }))
            };
            let second = || {
                block_on(crawler.fetch(async {
                    first_has_ended.notified().await;
                    "second".to_owned()
                }))
            };
            let indices = together([role("task-1", first), role("task-2", second)]);
            assert_has_pages(&crawler, indices, ["third", "second"]);
        });
    }
}

fn assert_has_pages(crawler: &Crawler, indices: [usize; 2], expected: [&str; 2]) {
    assert!(indices[0] != indices[1], "both pages get the index {}", indices[0]);
    let pages = indices.map(|index| block_on(require_send(crawler.page(index))));
    assert!(pages == expected, "the indices lead to the pages {pages:?}");
}
