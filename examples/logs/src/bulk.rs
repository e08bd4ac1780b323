//! Accepts Elasticsearch's `_bulk` requests, which most log shippers can send.
//!
//! A request is answered only when its documents are on the disk. Concurrent requests share a batch
//! and so a sync, and a slow disk slows the shippers down.

use std::future::pending;
use std::time::Duration;

use anyhow::{Context as _, ensure};
use axum::Router;
use axum::body::{Body, to_bytes};
use axum::extract::{Path, State};
use axum::http::{HeaderMap, StatusCode};
use axum::response::{IntoResponse, Response};
use axum::routing::post;
use semaphore::Semaphore;
use serde::Deserialize;
use serde_json::{Deserializer, Map, Value, json};
use tokio::task::block_in_place;
use tokio::time::timeout;

use crate::intake::Intake;
use crate::store::Chunk;

/// These three limits keep a request small enough for one record of the store's log.
const MAX_MEGABYTES: usize = 10;
const MAX_DOCUMENTS: usize = 20_000;
const MAX_INDEX_LENGTH: usize = 255;
/// Further requests wait before their bodies are read, which limits the memory in use.
const CONCURRENT_REQUESTS: usize = 16;
const BODY_TIMEOUT: Duration = Duration::from_mins(1);

#[derive(Clone)]
struct Bulk {
    intake: Intake,
    requests: Semaphore,
}

/// The line that precedes each document. Stored lines cannot be updated or deleted.
#[derive(Deserialize)]
#[serde(rename_all = "lowercase")]
enum Action {
    Index(Target),
    Create(Target),
}

#[derive(Deserialize)]
struct Target {
    #[serde(rename = "_index")]
    index: Option<String>,
}

/// A request, split into what is stored and what is answered.
#[derive(Default)]
struct Parsed {
    chunks: Vec<Chunk>,
    /// The outcome for each document, in order. As text it takes far less memory than as a `Value`.
    items: Vec<String>,
}

/// Why a whole request failed.
struct Rejection(StatusCode, String);

pub(crate) fn router<S>(intake: Intake) -> Router<S> {
    let state = Bulk { intake, requests: Semaphore::new(CONCURRENT_REQUESTS) };
    Router::new().route("/_bulk", post(bulk)).route("/{index}/_bulk", post(bulk)).with_state(state)
}

async fn bulk(
    State(state): State<Bulk>,
    index: Option<Path<String>>,
    headers: HeaderMap,
    body: Body,
) -> Result<Response, Rejection> {
    let _permit = state.requests.acquire().await;
    let body = read(&headers, body).await?;
    let default_index = index.map_or_else(|| "bulk".to_owned(), |index| index.0);
    let Parsed { chunks, items } = block_in_place(|| parse(&body, &default_index))
        .map_err(|error| Rejection(StatusCode::BAD_REQUEST, format!("{error:#}")))?;

    let has_errors = chunks.len() < items.len();
    let stored = state.intake.store(chunks).await;
    if stored.is_err() {
        // The program is stopping, which closes the connection. That makes a shipper try again,
        // whereas some, such as rsyslog, discard their lines after an error response.
        pending::<()>().await;
    }
    let answer = format!(r#"{{"took":0,"errors":{has_errors},"items":[{}]}}"#, items.join(","));
    Ok(json_response(StatusCode::OK, answer))
}

async fn read(headers: &HeaderMap, body: Body) -> Result<String, Rejection> {
    if headers.get("content-encoding").is_some_and(|encoding| encoding != "identity") {
        let reason = "compressed requests are not supported".to_owned();
        return Err(Rejection(StatusCode::UNSUPPORTED_MEDIA_TYPE, reason));
    }
    match timeout(BODY_TIMEOUT, to_bytes(body, MAX_MEGABYTES << 20)).await {
        Ok(Ok(bytes)) => Ok(String::from_utf8_lossy(&bytes).into_owned()),
        Ok(Err(_)) => {
            let reason = format!("the body is incomplete or larger than {MAX_MEGABYTES} MB");
            Err(Rejection(StatusCode::PAYLOAD_TOO_LARGE, reason))
        }
        Err(_) => Err(Rejection(StatusCode::REQUEST_TIMEOUT, "the body took too long".to_owned())),
    }
}

/// Parses a body in which lines with an action alternate with lines with a document.
///
/// An invalid document is rejected on its own. An invalid action fails the whole request, because
/// it is unknown whether a document follows it.
fn parse(body: &str, default_index: &str) -> anyhow::Result<Parsed> {
    let mut parsed = Parsed::default();
    let mut lines = body.lines().filter(|line| !line.trim().is_empty());
    while let Some(line) = lines.next() {
        let number = parsed.items.len() + 1;
        ensure!(number <= MAX_DOCUMENTS, "a request may have at most {MAX_DOCUMENTS} documents");
        let action = serde_json::from_str(line).with_context(|| format!("action {number}"))?;
        let (name, target) = match action {
            Action::Index(target) => ("index", target),
            Action::Create(target) => ("create", target),
        };
        let document = lines.next().with_context(|| format!("action {number} has no document"))?;

        let outcome = match chunk(target.index.as_deref().unwrap_or(default_index), document) {
            Ok(chunk) => {
                parsed.chunks.push(chunk);
                json!({ "status": 201 })
            }
            Err(error) => failure(StatusCode::BAD_REQUEST, &format!("{error:#}")),
        };
        parsed.items.push(json!({ name: outcome }).to_string());
    }
    Ok(parsed)
}

/// Turns a document into one line, whose source is the index.
fn chunk(index: &str, document: &str) -> anyhow::Result<Chunk> {
    let is_allowed = |c: char| c.is_alphanumeric() || "-_.".contains(c);
    let is_valid = (1..=MAX_INDEX_LENGTH).contains(&index.len()) && index.chars().all(is_allowed);
    ensure!(is_valid, "an index has up to {MAX_INDEX_LENGTH} letters, digits, `-`, `_` and `.`");
    serde_json::from_str::<Map<String, Value>>(document)
        .context("the document is not a JSON object")?;
    Ok(Chunk { source: index.to_owned(), text: unescape(document.trim())?, update: None })
}

/// Resolves the escapes in the strings of valid JSON, so that a filter finds the original text.
///
/// Only newlines stay escaped, which keeps the document on one line.
fn unescape(mut json: &str) -> anyhow::Result<String> {
    let mut text = String::new();
    while let Some(start) = json.find('"') {
        let mut strings = Deserializer::from_str(&json[start..]).into_iter::<String>();
        let string = strings.next().context("a quote starts a string")??;
        text += &format!("{}\"{}\"", &json[..start], string.replace('\n', "\\n"));
        json = &json[start + strings.byte_offset()..];
    }
    Ok(text + json)
}

fn failure(status: StatusCode, reason: &str) -> Value {
    let error = json!({ "type": "illegal_argument_exception", "reason": reason });
    json!({ "status": status.as_u16(), "error": error })
}

fn json_response(status: StatusCode, body: String) -> Response {
    (status, [("content-type", "application/json")], body).into_response()
}

impl IntoResponse for Rejection {
    fn into_response(self) -> Response {
        let Self(status, reason) = self;
        json_response(status, failure(status, &reason).to_string())
    }
}
