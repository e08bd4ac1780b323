//! Fetches pages, three at a time, and collects the results in the order of the pages.
//!
//! `cargo run -p fan-out --example fetch_all -- http://example.com/ ...`
//!
//! For `https://` URLs, add `--features https` before `--example`. Without URLs it fetches from a
//! built-in server, on which one page is missing and another never responds.

use std::cell::Cell;
use std::error::Error;
use std::future::pending;
use std::time::{Duration, Instant};
use std::{env, io};

use fan_out::fan_out;
use reqwest::{Client, Url};
use tokio::io::{AsyncBufReadExt, AsyncWriteExt, BufReader};
use tokio::net::{TcpListener, TcpStream};

const CONCURRENCY: usize = 3;

#[tokio::main]
async fn main() -> Result<(), Box<dyn Error>> {
    let urls: Vec<Url> = env::args().skip(1).map(|url| parse(&url)).collect::<Result<_, _>>()?;
    if urls.is_empty() {
        let client = Client::builder().timeout(Duration::from_secs(1)).no_proxy().build()?;
        let demo_urls = start_server().await?;
        let failures = fetch_all(&client, &demo_urls).await;
        assert!(failures >= 2, "the missing page and the silent one must fail");
        return Ok(());
    }

    let client = Client::builder().timeout(Duration::from_secs(10)).build()?;
    match fetch_all(&client, &urls).await {
        0 => Ok(()),
        failures => Err(format!("{failures} of {} pages failed", urls.len()).into()),
    }
}

/// Prints the size of each page, and returns the number of pages that failed.
async fn fetch_all(client: &Client, urls: &[Url]) -> usize {
    let start = Instant::now();
    let now = || start.elapsed().as_secs_f64();
    let work = Cell::new(0.0);

    println!("{} requests, of which {CONCURRENCY} may run while the others wait", urls.len());
    let results = fan_out(urls, CONCURRENCY, async |url| {
        let started = now();
        println!("{started:.1} s  {url} starts");
        let result = fetch(client, url).await;
        println!("{:.1} s  {url} {}", now(), if result.is_ok() { "finishes" } else { "fails" });
        work.update(|seconds| seconds + now() - started);
        result
    })
    .await;

    println!("all results, collected in the order of the requests:");
    for (url, result) in urls.iter().zip(&results) {
        match result {
            Ok(size) => println!("  {url}: {size} bytes"),
            Err(error) => println!("  {url}: {}", reason(error)),
        }
    }
    println!("took {:.1} s, instead of {:.1} s one after another", now(), work.get());
    results.iter().filter(|result| result.is_err()).count()
}

/// Downloads a page and returns its size in bytes.
async fn fetch(client: &Client, url: &Url) -> reqwest::Result<usize> {
    let response = client.get(url.clone()).send().await?.error_for_status()?;
    // The body is read here, because a response holds its connection until then.
    let body = response.bytes().await?;
    Ok(body.len())
}

/// Returns the HTTP status, or else the innermost error, which says what actually went wrong.
fn reason(error: &reqwest::Error) -> String {
    let mut cause: &dyn Error = error;
    while let Some(source) = cause.source() {
        cause = source;
    }
    error.status().map_or_else(|| cause.to_string(), |status| status.to_string())
}

fn parse(argument: &str) -> Result<Url, String> {
    let url: Url = argument.parse().map_err(|error| format!("{argument}: {error}"))?;
    match url.scheme() {
        "http" => Ok(url),
        "https" if cfg!(feature = "https") => Ok(url),
        "https" => Err(format!("{argument}: run with `--features https` to fetch this URL")),
        _ => Err(format!("{argument}: only http and https are supported")),
    }
}

/// Starts a server on loopback, and returns the URLs of its pages.
async fn start_server() -> Result<Vec<Url>, Box<dyn Error>> {
    let listener = TcpListener::bind("127.0.0.1:0").await?;
    let base = Url::parse(&format!("http://{}/", listener.local_addr()?))?;
    tokio::spawn(async move {
        while let Ok((connection, _)) = listener.accept().await {
            tokio::spawn(respond(connection));
        }
    });

    let paths = ["home", "silent", "missing", "news", "faq"];
    Ok(paths.iter().map(|path| base.join(path)).collect::<Result<_, _>>()?)
}

/// Answers one HTTP request after a delay, with its path as the body.
async fn respond(connection: TcpStream) -> io::Result<()> {
    let mut connection = BufReader::new(connection);
    let mut request_line = String::new();
    connection.read_line(&mut request_line).await?;

    let path = request_line.split(' ').nth(1).unwrap_or("/");
    let status = match path {
        "/silent" => pending().await,
        "/missing" => "404 Not Found",
        _ => "200 OK",
    };
    tokio::time::sleep(Duration::from_millis(if path == "/missing" { 200 } else { 300 })).await;

    let headers = format!("Content-Length: {}\r\nConnection: close", path.len());
    let response = format!("HTTP/1.1 {status}\r\n{headers}\r\n\r\n{path}");
    connection.write_all(response.as_bytes()).await
}
