//! Runs the code in `docs/backends.md` against the etcd at `ETCD_URL`.
//!
//! These are not doctests, because a doctest that passes cannot say that it was skipped.

use std::env;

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
async fn only_one_of_two_callers_gets_the_lock_and_can_renew_it() {
    let Some(etcd) = etcd_url("the lock") else { return };
    // Sixteen hexadecimal digits are valid base64.
    let key = format!("{:016x}", fastrand::u64(..));

    let race = async { tokio::try_join!(try_lock(&etcd, &key), try_lock(&etcd, &key)) };
    let (first, second) = timeout(TIMEOUT, race).await.unwrap().unwrap();

    let lock = first.xor(second).expect("exactly one caller should get the lock");
    assert!(lock.fencing_token > 0);

    let renewal = reqwest::Client::new().post(format!("{etcd}/v3/lease/keepalive"));
    let response = renewal.json(&json!({ "ID": lock.lease })).timeout(TIMEOUT).send().await;
    assert_eq!(response.unwrap().json::<Value>().await.unwrap()["result"]["TTL"], "60");
}

#[tokio::test]
async fn a_watch_reports_the_new_value() {
    let Some(etcd) = etcd_url("the watch") else { return };

    let value = timeout(TIMEOUT, watch_a_change(etcd)).await.unwrap().unwrap();

    assert_eq!(value, b"20");
}
