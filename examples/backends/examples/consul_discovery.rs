//! Three servers register with Consul, and a load balancer follows the list of the healthy ones.
//!
//! Start `consul agent -dev`, and then `cargo run -p backends --example consul_discovery`. One
//! server stops after five seconds, and the traffic moves to the others. If you stop Consul, the
//! last list stays in use. `CONSUL_URL` names an agent at another address.

use std::collections::BTreeMap;
use std::env;
use std::error::Error;
use std::time::Duration;

use axum::{Router, routing::get};
use load_balancer::LoadBalancer;
use reqwest::Client;
use serde_json::{Value, json};
use tokio::net::{TcpListener, TcpStream};
use tokio::sync::oneshot;
use tokio::time::interval;

const SECOND: Duration = Duration::from_secs(1);

/// A server that runs until this is dropped. It does not tell Consul when it stops.
pub(crate) struct Server {
    pub(crate) address: String,
    _stop: oneshot::Sender<()>,
}

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let consul = env::var("CONSUL_URL").unwrap_or_else(|_| "http://127.0.0.1:8500".to_owned());
    let client = Client::builder().timeout(5 * SECOND).build()?;
    let mut servers = Vec::new();
    for _ in 0..3 {
        let server = start_server(&client, &consul).await;
        servers.push(server.map_err(|error| format!("is `consul agent -dev` running? {error}"))?);
    }

    // These checks take dead servers out of the last list while Consul is unreachable.
    let is_healthy = async |address: String| TcpStream::connect(address).await.is_ok();
    let balancer = LoadBalancer::new([], 2 * SECOND, is_healthy);
    tokio::spawn(follow(client.clone(), consul, balancer.clone()));

    let mut seconds = interval(SECOND);
    for second in 0..20 {
        seconds.tick().await;
        if second == 5 {
            let server = servers.remove(0);
            println!("stopping {}", server.address);
        }

        // Count the calls of this second by the server that answered, or by their error.
        let mut outcomes = BTreeMap::<String, u32>::new();
        for _ in 0..30 {
            let outcome = call(&client, &balancer).await.unwrap_or_else(|error| error.to_string());
            *outcomes.entry(outcome).or_default() += 1;
        }
        println!("{outcomes:?}");
    }
    Ok(())
}

/// Starts a server that answers with its address, and registers it with a health check.
pub(crate) async fn start_server(client: &Client, consul: &str) -> Result<Server, Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let address = listener.local_addr()?;
    let router = Router::new().route("/", get(async move || address.to_string()));
    let (stop, stopped) = oneshot::channel();
    let server = axum::serve(listener, router).with_graceful_shutdown(async {
        let _ = stopped.await;
    });
    tokio::spawn(server.into_future());

    let service = json!({
        "Name": "prices",
        "ID": format!("prices-{}", address.port()),
        "Address": address.ip().to_string(),
        "Port": address.port(),
        "Check": {
            "HTTP": format!("http://{address}/"),
            "Interval": "1s",
            "DeregisterCriticalServiceAfter": "1m",
        },
    });
    let request = client.put(format!("{consul}/v1/agent/service/register")).json(&service);
    request.send().await?.error_for_status()?;
    Ok(Server { address: address.to_string(), _stop: stop })
}

/// Keeps the balancer's list of servers up to date. It never returns.
pub(crate) async fn follow(client: Client, consul: String, balancer: LoadBalancer<String>) {
    let mut index = 0;
    // This limits the rate of queries when they fail or the list changes all the time.
    let mut pace = interval(SECOND);
    loop {
        pace.tick().await;
        pace.reset();
        match healthy_servers(&client, &consul, index).await {
            Ok(Listing { index: new_index, addresses }) => {
                println!("Consul lists {addresses:?}");
                // An index that goes backwards means that Consul was reset, so start over.
                index = if new_index < index { 0 } else { new_index };
                // A Consul that has lost its data lists nothing, but the servers may still be up.
                if !addresses.is_empty() {
                    balancer.set_servers(addresses);
                }
            }
            Err(error) => {
                println!("keeping the last list: {error}");
                index = 0;
            }
        }
    }
}

/// Consul's list of the healthy servers.
pub(crate) struct Listing {
    /// The version of the list.
    pub(crate) index: u64,
    pub(crate) addresses: Vec<String>,
}

/// A blocking query: Consul answers when the list has changed since `index`, or after a minute.
pub(crate) async fn healthy_servers(
    client: &Client,
    consul: &str,
    index: u64,
) -> Result<Listing, Box<dyn Error + Send + Sync>> {
    let url = format!("{consul}/v1/health/service/prices?passing&wait=1m&index={index}");
    let response = client.get(url).timeout(70 * SECOND).send().await?.error_for_status()?;
    let header = response.headers().get("x-consul-index").ok_or("the response has no index")?;
    let index = header.to_str()?.parse()?;

    let mut addresses = Vec::new();
    for instance in response.json::<Vec<Value>>().await? {
        let service = &instance["Service"];
        let host = service["Address"].as_str().ok_or("a service has no address")?;
        addresses.push(format!("{host}:{}", service["Port"]));
    }
    Ok(Listing { index, addresses })
}

/// Makes one request, and returns the address of the server that answered.
pub(crate) async fn call(
    client: &Client,
    balancer: &LoadBalancer<String>,
) -> Result<String, Box<dyn Error>> {
    let server = balancer.pick()?;
    let response = client.get(format!("http://{}/", *server)).send().await?;
    Ok(response.text().await?)
}
