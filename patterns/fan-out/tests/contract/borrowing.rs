//! The ways in which people first call the default variant. What is tested is that they compile.
//!
//! Each runs in a spawned task, which must be `Send` like an axum handler. With `buffer_unordered`,
//! rustc rejects most of them there: "implementation of `FnOnce` is not general enough".

use std::collections::HashSet;
use std::rc::Rc;

use fan_out::{FanOut, fan_out, try_fan_out};
use futures_util::FutureExt;
use shutdown::Shutdown;

use crate::{finish, sleep_seconds};

struct Client {
    seconds: u64,
}

async fn fetch(client: &Client, url: &str) -> usize {
    sleep_seconds(client.seconds).await;
    url.len()
}

fn urls() -> Vec<String> {
    vec!["/".to_owned(), "/about".to_owned()]
}

async fn spawned(handler: impl Future<Output = ()> + Send + 'static) {
    finish(tokio::spawn(handler)).await.unwrap();
}

#[tokio::test(start_paused = true)]
async fn closures_may_borrow_the_client_and_the_items() {
    spawned(async {
        let client = Client { seconds: 1 };
        let urls = urls();

        assert_eq!(fan_out(&urls, 2, |url| fetch(&client, url)).await, [1, 6]);
        assert_eq!(fan_out(urls.iter(), 2, |url| fetch(&client, url)).await, [1, 6]);
        assert_eq!(fan_out(&urls, 2, |url| async { fetch(&client, url).await }).await, [1, 6]);
        assert_eq!(fan_out(&urls, 2, async |url| fetch(&client, url).await).await, [1, 6]);
        assert_eq!(fan_out(urls, 2, async |url| fetch(&client, &url).await).await, [1, 6]);
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn work_that_can_fail_may_borrow_too() {
    spawned(async {
        let client = Client { seconds: 1 };
        let urls = urls();

        let sizes = try_fan_out(&urls, 2, async |url| u8::try_from(fetch(&client, url).await));
        assert_eq!(sizes.await, Ok(vec![1, 6]));

        let sizes = FanOut::new(&urls, 2, |url| fetch(&client, url));
        assert_eq!(sizes.try_for_each(|size, _| Err(size)).await, Err(1));
    })
    .await;
}

#[tokio::test(start_paused = true)]
async fn items_and_futures_may_be_built_from_adapters() {
    async fn handler() {
        let client = Client { seconds: 1 };
        let urls = urls();

        let paths = urls.iter().filter(|url| url.len() > 1).map(|url| &url[1..]);
        let results = fan_out(paths, 2, |path| fetch(&client, path).map(move |size| (path, size)));
        assert_eq!(results.await, [("about", 5)]);
    }
    spawned(handler()).await;
}

#[tokio::test(start_paused = true)]
async fn the_handler_may_push_borrowed_items() {
    async fn handler() {
        let client = Client { seconds: 1 };
        let shutdown = Shutdown::new();
        let urls = urls();

        let mut seen = HashSet::from([&urls[0]]);
        let pages = FanOut::new([&urls[0]], 2, async |url| (url, fetch(&client, url).await))
            .until(shutdown.stopped());

        let mut sizes = Vec::new();
        let crawl = pages.for_each(|(url, size), queue| {
            sizes.push((url.as_str(), size));
            for link in &urls {
                if seen.insert(link) {
                    queue.push_back(link);
                }
            }
        });
        crawl.await;
        assert_eq!(sizes, [("/", 1), ("/about", 6)]);
    }
    spawned(handler()).await;
}

#[tokio::test(start_paused = true)]
async fn outside_a_spawned_task_nothing_has_to_be_send() {
    let client = Rc::new(Client { seconds: 1 });
    let sizes = fan_out(urls(), 2, async |url| Rc::new(fetch(&client, &url).await));
    assert_eq!(finish(sizes).await, [Rc::new(1), Rc::new(6)]);
}
