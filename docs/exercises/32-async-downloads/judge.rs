//! Judges the exercise `async-downloads`: a slow download must not hold up another task, and each
//! task must get the index of its own page.
//!
//! The runner compiles this file with the reader's `async_downloads.rs`. Each scenario runs under
//! many thread schedules, and fails if one of them panics or deadlocks.

use exercises::{Judge, Signal, block_on, role, together};

use super::async_downloads::Crawler;

pub(crate) fn scenarios(judge: &mut Judge) {
    judge.check(
        "Two tasks fetch a page each. The first one's download is slow, and ends only after the \
         second task has finished.",
        || {
            let crawler = Crawler::default();
            let second_is_done = Signal::default();
            let slow_download = async {
                second_is_done.wait("for the slow download");
                "slow".to_owned()
            };

            let indices = together([
                role("task-1", || block_on(crawler.fetch(slow_download))),
                role("task-2", || {
                    let index = block_on(crawler.fetch(async { "fast".to_owned() }));
                    second_is_done.set();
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
}

fn assert_has_pages(crawler: &Crawler, indices: [usize; 2], expected: [&str; 2]) {
    assert!(indices[0] != indices[1], "both pages get the index {}", indices[0]);
    let pages = indices.map(|index| block_on(crawler.page(index)));
    assert!(pages == expected, "the indices lead to the pages {pages:?}");
}
