//! Runs `cancel-anywhere` against a Redis server.

use redis::AsyncConnectionConfig;
use redis::aio::MultiplexedConnection;
use test_support::sql::server_checker;
use test_support::{Redis, sleep};

use crate::chaos::RETRY_DELAY;

/// Checks a test on a Redis server of its own, which is emptied before every run.
pub(crate) fn holds_on_redis(test: impl AsyncFn(&str) + Send + Sync + 'static) {
    let Some(server) = Redis::start("cancellation on Redis") else { return };
    let url = server.url();
    server_checker().holds(async move || {
        // Without the cached scripts, the first call of every run has to load its script.
        let mut reset = redis::pipe();
        reset.cmd("FLUSHALL").cmd("SCRIPT").arg("FLUSH");
        reset.exec_async(&mut connect(&url).await).await.unwrap();
        test(&url).await;
    });
}

pub(crate) async fn connect(url: &str) -> MultiplexedConnection {
    let client = redis::Client::open(url).unwrap();
    // The default is half a second, which a busy machine can exceed. The checker notices a hang.
    let config = AsyncConnectionConfig::new().set_response_timeout(None);
    loop {
        match client.get_multiplexed_async_connection_with_config(&config).await {
            Ok(connection) => return connection,
            Err(_still_starting) => sleep(RETRY_DELAY).await,
        }
    }
}
