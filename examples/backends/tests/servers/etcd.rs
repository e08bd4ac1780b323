//! Runs the code in `docs/backends.md` against the etcd at `ETCD_URL`.
//!
//! These are not doctests, because a doctest that passes cannot say that it was skipped.

use std::env;
use std::time::Duration;

use tokio::time::timeout;

include!(concat!(env!("OUT_DIR"), "/chapter.rs"));

const TIMEOUT: Duration = Duration::from_mins(1);

fn etcd_url(test: &str) -> Option<String> {
    let url = env::var("ETCD_URL").ok();
    if url.is_none() {
        test_support::report_skip(&format!("{test} on etcd: ETCD_URL is not set"));
    }
    url
}

#[tokio::test]
async fn only_one_of_two_callers_gets_the_lock() {
    let Some(etcd) = etcd_url("the lock") else { return };
    // Sixteen hexadecimal digits are valid base64.
    let key = format!("{:016x}", fastrand::u64(..));

    let race = async { tokio::try_join!(try_lock(&etcd, &key), try_lock(&etcd, &key)) };
    let (first, second) = timeout(TIMEOUT, race).await.unwrap().unwrap();

    let token = first.xor(second).expect("exactly one caller should get the lock");
    assert!(token.is_string(), "{token} is not a revision");
}

#[tokio::test]
async fn a_watch_reports_the_new_value() {
    let Some(etcd) = etcd_url("the watch") else { return };

    let value = timeout(TIMEOUT, watch_a_change(etcd)).await.unwrap().unwrap();

    assert_eq!(value, b"20");
}
