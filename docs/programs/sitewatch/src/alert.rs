//! Tells others that a site went down, and that it is back.
//!
//! Each receiver has a line of its own on disk, which goes on when its first news are taken. So news arrive in order,
//! survive a crash, and wait for no other receiver.

use std::sync::Arc;
use std::time::Duration;

use actor::Actor;
use anyhow::Context as _;
use futures_util::future::join_all;
use job_queue::database::{JobQueue, Options, Policy, Priority::High};
use reqwest::{Client, StatusCode, Url};
use serde::{Deserialize, Serialize};
use serde_json::json;
use shutdown::Shutdown;
use tokio::time::timeout;

use crate::board::now;
use crate::check::cause;
use crate::config::parse_url;
use crate::page::lasting;

/// No news are given up.
const POLICY: Policy = Policy {
    lease: Duration::from_secs(15), // After a crash, the news that were being sent wait this long.
    max_attempts: u32::MAX,
    retry_delay: PAUSE,
    key_retention: Duration::from_hours(24 * 30),
};
/// Before the second try. Then twice as long, and so on.
const PAUSE: Duration = Duration::from_millis(if cfg!(test) { 1 } else { 1_000 });
const LONGEST_PAUSE: Duration = Duration::from_mins(1);
/// News that are older say so.
const LATE: i64 = 5 * 60_000;
/// The capacity of the mailbox for news that could not be saved. Further news wait in their tasks.
const MAILBOX: usize = 64;

/// Who is told, and what they understand.
#[derive(Clone, Debug, Deserialize)]
#[serde(try_from = "String")]
pub(crate) struct Receiver {
    kind: Kind,
    url: Url,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
enum Kind {
    Ntfy,
    Slack,
    Discord,
    Json,
}

impl TryFrom<String> for Receiver {
    type Error = String;

    /// The kind is known by the host, or stands before the address: `ntfy+https://..`
    fn try_from(text: String) -> Result<Self, String> {
        let kinds = [
            ("ntfy+", "ntfy.sh", Kind::Ntfy),
            ("slack+", "hooks.slack.com", Kind::Slack),
            ("discord+", "discord.com", Kind::Discord),
        ];
        let said = kinds.iter().find_map(|(it, _, kind)| Some((*kind, text.strip_prefix(it)?)));
        let url = parse_url(said.map_or(&text, |(_, rest)| rest))?;
        if url.scheme() == "tcp" {
            return Err("only http:// and https:// can be told".into());
        }
        let known = kinds.iter().find(|(_, host, _)| url.host_str() == Some(host));
        let kind = said.map(|it| it.0).or(known.map(|it| it.2)).unwrap_or(Kind::Json);
        Ok(Self { kind, url })
    }
}

#[derive(Clone, Debug, Default, Serialize, Deserialize)]
#[serde(default)] // another version may have written it
pub(crate) struct News {
    pub(crate) site: String,
    /// `down`, `up`, or `certificate`.
    pub(crate) state: String,
    /// For people.
    pub(crate) text: String,
    pub(crate) at: i64,
}

#[derive(Debug)]
pub(crate) struct Alerts {
    lines: Vec<Arc<Line>>,
}

#[derive(Debug)]
struct Line {
    messenger: Messenger,
    /// In a file of its own, so that whoever takes news from it knows the receiver.
    queue: JobQueue<News>,
    /// Delivers, in order, the news that could not be written to the queue.
    unsaved: actor::Handle<Messenger>,
}

/// Sends news to one receiver.
#[derive(Clone, Debug)]
struct Messenger {
    receiver: Receiver,
    client: Client,
    shutdown: Shutdown,
}

impl Alerts {
    /// The lines lie beside the history, or here if that is on a server.
    pub(crate) async fn open(
        receivers: Vec<Receiver>,
        store: &str,
        client: &Client,
        shutdown: &Shutdown,
    ) -> anyhow::Result<Arc<Self>> {
        let mut lines = Vec::new();
        for receiver in receivers {
            let number = crc32fast::hash(receiver.url.as_str().as_bytes()); // the address is secret
            let file = match store {
                ":memory:" => store.to_owned(),
                _ if store.starts_with("postgres") => format!("sitewatch.{number:08x}.news"),
                _ => format!("{store}.{number:08x}.news"),
            };
            let queue =
                JobQueue::open(&format!("sqlite:{file}"), "news", POLICY).await.context(file)?;
            let messenger =
                Messenger { receiver, client: client.clone(), shutdown: shutdown.clone() };
            let (unsaved, _) = actor::spawn(messenger.clone(), MAILBOX);
            lines.push(Arc::new(Line { messenger, queue, unsaved }));
        }
        for line in &lines {
            shutdown.spawn("the news", Arc::clone(line).work());
        }
        Ok(Arc::new(Self { lines }))
    }

    /// Puts it in each line. What has the same key as other news of this month is not told again.
    pub(crate) async fn tell(&self, key: &str, news: &News) {
        let add = self.lines.iter().map(|line| {
            let (key, one) = (Some(key.to_owned()), Some("one after the other".to_owned()));
            let options = Options { idempotency_key: key, ordering_key: one, ..High.into() };
            tokio::spawn(Arc::clone(line).add(options, news.clone()))
        });
        let _ = timeout(Duration::from_secs(5), join_all(add)).await; // a disk that hangs stops no check
    }
}

impl Line {
    async fn add(self: Arc<Self>, options: Options, news: News) {
        let Err(error) = self.queue.push(options, news.clone()).await else { return };
        let host = self.messenger.receiver.host();
        eprintln!("news for {host} are only in memory: {error}");
        if let Err(error) = self.unsaved.send(news).await {
            eprintln!("news for {host} are lost: {error}");
        }
    }

    /// Until the program stops.
    async fn work(self: Arc<Self>) {
        while let Some(job) = self.messenger.shutdown.run(self.queue.next()).await {
            let job = match job {
                Ok(job) => job,
                Err(error) => {
                    let host = self.messenger.receiver.host();
                    eprintln!("the saved news for {host} cannot be read: {error}");
                    let _ = timeout(LONGEST_PAUSE, self.messenger.shutdown.stopped()).await;
                    continue;
                }
            };
            if self.messenger.is_taken(job.clone()).await {
                drop(job.done().await);
            } else {
                let pause = pause(job.attempt());
                job.retry_after(pause);
            }
        }
    }
}

impl Actor for Messenger {
    type Message = News;
    type Reply = ();

    /// Retries until the receiver accepts the news or the program stops.
    async fn handle(&mut self, news: News) {
        let mut tries = 1;
        while !self.is_taken(news.clone()).await
            && timeout(pause(tries), self.shutdown.stopped()).await.is_err()
        {
            tries += 1;
        }
    }
}

impl Messenger {
    /// If not, it is worth another try.
    async fn is_taken(&self, mut news: News) -> bool {
        let late = now() - news.at;
        if late > LATE {
            news.text += &format!(" ({} ago)", lasting(late));
        }
        let answer = self.shutdown.run(self.receiver.request(&self.client, &news)).await;
        let Some(answer) = answer else { return false };
        let host = self.receiver.host();
        let problem = match answer {
            Ok(status) if status.is_success() => return true,
            Ok(StatusCode::BAD_REQUEST | StatusCode::PAYLOAD_TOO_LARGE) => {
                eprintln!("{host} does not understand this: {}", news.text);
                return true;
            }
            Ok(status) => status.to_string(),
            Err(error) => cause(&error.without_url()),
        };
        eprintln!("{host} does not take the news: {problem}");
        false
    }
}

fn pause(tries: u32) -> Duration {
    (PAUSE * (1 << (tries - 1).min(9))).min(LONGEST_PAUSE)
}

impl Receiver {
    fn host(&self) -> &str {
        self.url.host_str().unwrap_or_default()
    }

    async fn request(&self, client: &Client, news: &News) -> reqwest::Result<StatusCode> {
        let request = client.post(self.url.clone()).timeout(Duration::from_secs(10));
        let text = &news.text;
        let body = match self.kind {
            Kind::Ntfy => {
                let tag = if news.state == "up" { "white_check_mark" } else { "warning" };
                let request = request.header("tags", tag).header("priority", "high");
                return Ok(request.body(text.clone()).send().await?.status());
            }
            Kind::Slack => {
                let text = text.replace('&', "&amp;").replace('<', "&lt;").replace('>', "&gt;");
                json!({ "text": text })
            }
            // Nobody is called by a name that stands in an answer.
            Kind::Discord => json!({ "content": text, "allowed_mentions": { "parse": [] } }),
            Kind::Json => json!(news),
        };
        let request = request.header("content-type", "application/json").body(body.to_string());
        Ok(request.send().await?.status())
    }
}

#[cfg(test)]
mod tests {
    use std::sync::atomic::{AtomicUsize, Ordering::SeqCst};

    use super::*;

    #[test]
    fn a_receiver_is_known_by_its_address() {
        for (address, kind) in [
            ("https://ntfy.sh/shop", Kind::Ntfy),
            ("ntfy+https://push.example.org/shop", Kind::Ntfy),
            ("https://hooks.slack.com/services/T/B/x", Kind::Slack),
            ("https://discord.com/api/webhooks/1/x", Kind::Discord),
            ("https://example.org/hook", Kind::Json),
        ] {
            assert_eq!(Receiver::try_from(address.to_owned()).unwrap().kind, kind);
        }
        assert!(Receiver::try_from("tcp://example.org:1".to_owned()).is_err());
    }

    #[tokio::test]
    async fn news_are_not_given_up() {
        let (tell, mut told) = tokio::sync::mpsc::channel(9);
        let count = Arc::new(AtomicUsize::new(0));
        let hook = axum::routing::post(move |body: String| {
            let (refuses, tell) = (count.fetch_add(1, SeqCst) < 12, tell.clone());
            async move {
                if refuses {
                    return StatusCode::BAD_GATEWAY;
                }
                tell.send(body).await.unwrap();
                StatusCode::OK
            }
        });
        let listener = tokio::net::TcpListener::bind("127.0.0.1:0").await.unwrap();
        let address = format!("slack+http://{}/", listener.local_addr().unwrap());
        tokio::spawn(async { axum::serve(listener, axum::Router::new().fallback(hook)).await });

        let (receiver, shutdown) = (Receiver::try_from(address).unwrap(), Shutdown::new());
        let alerts = Alerts::open(vec![receiver], ":memory:", &Client::new(), &shutdown).await;
        let alerts = alerts.unwrap();
        for text in ["<Shop> is down", "<Shop> is back"] {
            let (site, state, at) = ("Shop".into(), "down".into(), now() - 180_000_000);
            alerts.tell(text, &News { site, state, text: text.into(), at }).await;
        }
        assert_eq!(told.recv().await.unwrap(), r#"{"text":"&lt;Shop&gt; is down (2 days ago)"}"#);
        assert_eq!(told.recv().await.unwrap(), r#"{"text":"&lt;Shop&gt; is back (2 days ago)"}"#);
        assert!(shutdown.finish(Duration::from_secs(9)).await.is_empty());
    }
}
