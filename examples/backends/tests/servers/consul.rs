//! Tests the examples `consul_discovery` and `consul_lock` against a real Consul.
//!
//! The examples are included as modules. Each test starts an agent of its own, so `consul` must be on
//! the `PATH`.

#[expect(dead_code, reason = "the tests call the example's functions, but not its `main`")]
#[path = "../../examples/consul_discovery.rs"]
mod discovery;
#[expect(dead_code, reason = "the tests call the example's functions, but not its `main`")]
#[path = "../../examples/consul_lock.rs"]
mod lock;

use std::collections::BTreeSet;
use std::process::Command;
use std::time::Duration;

use axum::Router;
use axum::http::Uri;
use load_balancer::LoadBalancer;
use reqwest::Client;
use serde_json::json;
use test_support::{Process, sleep, wait_until};
use tokio::net::TcpListener;
use tokio::sync::mpsc;
use tokio::time::timeout;

use discovery::{Server, call, follow, healthy_servers, start_server};
use lock::Session;

const SECOND: Duration = Duration::from_secs(1);

/// A Consul agent in development mode, which runs until this is dropped.
struct Consul {
    url: String,
    _process: Process,
}

impl Consul {
    async fn start(host: &str) -> Self {
        let mut command = Command::new("consul");
        command.args(["agent", "-dev", "-bind", host, "-client", host, "-advertise", host]);
        command.args(["-hcl", "disable_update_check = true"]);
        let process = Process::spawn(&mut command);

        let url = format!("http://{host}:8500");
        // A session can be created once the agent has elected and registered itself.
        wait_until("Consul is ready", async || Session::create(&url).await.is_ok()).await;
        Self { url, _process: process }
    }
}

/// Returns a random loopback address, on which Consul's usual ports are free.
fn private_host() -> String {
    let octet = || fastrand::u8(1..255);
    format!("127.{}.{}.{}", octet(), octet(), octet())
}

/// Starts a proxy for Consul. Returns its URL, and a channel with the index of each answer.
async fn start_proxy(consul: String) -> (String, mpsc::Receiver<u64>) {
    let (sender, indexes) = mpsc::channel(1000);
    let forward = async move |uri: Uri| {
        let response = reqwest::get(format!("{consul}{uri}")).await.unwrap();
        let index = response.headers()["x-consul-index"].to_str().unwrap().to_owned();
        sender.try_send(index.parse().unwrap()).unwrap();
        ([("x-consul-index", index)], response.text().await.unwrap())
    };
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let url = format!("http://{}", listener.local_addr().unwrap());
    tokio::spawn(axum::serve(listener, Router::new().fallback(forward)).into_future());
    (url, indexes)
}

/// Whether a hundred calls all succeed, and reach exactly these servers.
async fn traffic_goes_to(balancer: &LoadBalancer<String>, servers: &[&Server]) -> bool {
    let client = Client::new();
    let mut reached = BTreeSet::new();
    for _ in 0..100 {
        let Ok(address) = call(&client, balancer).await else { return false };
        reached.insert(address);
    }
    reached == servers.iter().map(|server| server.address.clone()).collect()
}

#[tokio::test]
#[ignore = "run by .ci/nightly consul"]
async fn traffic_follows_the_healthy_servers_and_outlives_consul() {
    let host = private_host();
    let consul = Consul::start(&host).await;
    let client = Client::new();
    let first = start_server(&client, &consul.url).await.unwrap();
    let second = start_server(&client, &consul.url).await.unwrap();
    let third = start_server(&client, &consul.url).await.unwrap();
    // The balancer's own checks always pass, so only Consul can take a server out.
    let balancer = LoadBalancer::new([], SECOND, async |_: String| true);
    tokio::spawn(follow(client.clone(), consul.url.clone(), balancer.clone()));
    let goes_to = async |servers: &[&Server]| traffic_goes_to(&balancer, servers).await;
    wait_until("all are used", async || goes_to(&[&first, &second, &third]).await).await;

    drop(first);
    wait_until("the traffic has moved", async || goes_to(&[&second, &third]).await).await;

    drop(consul);
    sleep(3 * SECOND).await;
    assert!(goes_to(&[&second, &third]).await, "the list was lost with Consul");

    // In development mode Consul keeps nothing, so it comes back with an empty list.
    let consul = Consul::start(&host).await;
    sleep(3 * SECOND).await;
    assert!(goes_to(&[&second, &third]).await, "the list was replaced by an empty one");

    let fourth = start_server(&client, &consul.url).await.unwrap();
    wait_until("the list is followed again", async || goes_to(&[&fourth]).await).await;
}

#[tokio::test]
#[ignore = "run by .ci/nightly consul"]
async fn a_registered_server_whose_check_fails_is_not_listed() {
    let consul = Consul::start(&private_host()).await;
    let client = Client::new();
    // Nothing ever reports to this check, so it fails, and Consul never deregisters the service.
    let failing =
        json!({ "Name": "prices", "Address": "127.0.0.1", "Port": 1, "Check": { "TTL": "1s" } });
    let request = client.put(format!("{}/v1/agent/service/register", consul.url)).json(&failing);
    request.send().await.unwrap().error_for_status().unwrap();
    let healthy = start_server(&client, &consul.url).await.unwrap();

    let listed = async || healthy_servers(&client, &consul.url, 0).await.unwrap().addresses;
    wait_until("the check passes", async || listed().await.contains(&healthy.address)).await;
    assert_eq!(listed().await, [healthy.address.as_str()]);
}

#[tokio::test]
#[ignore = "run by .ci/nightly consul"]
async fn following_the_list_does_not_poll_while_nothing_changes() {
    let consul = Consul::start(&private_host()).await;
    let client = Client::new();
    let server = start_server(&client, &consul.url).await.unwrap();
    let (proxy, mut answers) = start_proxy(consul.url.clone()).await;
    let balancer = LoadBalancer::new([], SECOND, async |_: String| true);
    tokio::spawn(follow(client, proxy, balancer.clone()));
    wait_until("it is used", async || traffic_goes_to(&balancer, &[&server]).await).await;

    // A query that does not block gets the same version of the list again.
    let mut previous = 0;
    while let Ok(answer) = timeout(5 * SECOND, answers.recv()).await {
        let index = answer.unwrap();
        assert!(index > previous, "version {index} of the list was fetched twice");
        previous = index;
    }
}

#[tokio::test]
#[ignore = "run by .ci/nightly consul"]
async fn a_blocking_query_waits_for_a_change() {
    let consul = Consul::start(&private_host()).await;
    let client = Client::new();
    let _first = start_server(&client, &consul.url).await.unwrap();
    let query = async |index| healthy_servers(&client, &consul.url, index).await.unwrap();
    wait_until("the check passes", async || query(0).await.addresses.len() == 1).await;

    let index = query(0).await.index;
    let mut blocked = Box::pin(query(index));
    let early_answer = timeout(2 * SECOND, &mut blocked).await;
    assert!(early_answer.is_err(), "the query returned although nothing has changed");

    let _second = start_server(&client, &consul.url).await.unwrap();
    assert!(blocked.await.index > index);
}

#[tokio::test]
#[ignore = "run by .ci/nightly consul"]
async fn a_lock_passes_on_with_a_higher_token_only_when_its_session_ends() {
    let consul = Consul::start(&private_host()).await;
    let first = Session::create(&consul.url).await.unwrap();
    let second = Session::create(&consul.url).await.unwrap();
    let first_token = first.try_lock().await.unwrap().expect("the lock is free");

    // This is longer than a session lasts without renewals.
    for _ in 0..25 {
        first.renew().await.unwrap();
        second.renew().await.unwrap();
        assert_eq!(second.try_lock().await.unwrap(), None);
        sleep(SECOND).await;
    }

    // The first session is no longer renewed, so it ends.
    let second_token = timeout(120 * SECOND, second.lock()).await.unwrap().unwrap();
    assert!(second_token > first_token);
    assert!(first.renew().await.is_err(), "the former holder learns that its session has ended");
}
