//! Who may use a program's pages.

use std::net::IpAddr;
use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::uri::Authority;
use axum::http::{HeaderMap, Method, StatusCode, header};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use sha2::{Digest as _, Sha256};

/// Lets those in who know the token, for axum's `from_fn_with_state`. Without one, this is for people on this machine.
pub async fn guard(
    State(token): State<Option<Arc<str>>>,
    request: Request,
    next: Next,
) -> Response {
    let headers = request.headers();
    let is_known = match &token {
        Some(token) => {
            password(headers).is_some_and(|it| Sha256::digest(it) == Sha256::digest(&**token))
        }
        None => is_address(headers),
    };
    if !is_known {
        let words = "The token of the configuration is the password.\n";
        let ask = [(header::WWW_AUTHENTICATE, "Basic")];
        return (StatusCode::UNAUTHORIZED, ask, words).into_response();
    }
    if request.method() != Method::GET && is_foreign(headers) {
        return (StatusCode::FORBIDDEN, "A page of another site may not do this.\n")
            .into_response();
    }
    next.run(request).await
}

/// `curl -u :password`, as browsers do it when they are asked, or a bearer's token.
fn password(headers: &HeaderMap) -> Option<Vec<u8>> {
    let said = text(headers, "authorization")?;
    let (kind, word) = said.split_once(' ')?;
    if kind.eq_ignore_ascii_case("bearer") {
        return Some(word.into());
    }
    let pair = BASE64_STANDARD.decode(word).ok()?;
    let colon = pair.iter().position(|byte| *byte == b':')?;
    Some(pair[colon + 1..].into())
}

/// A header.
pub fn text(headers: &HeaderMap, name: &str) -> Option<String> {
    Some(String::from_utf8_lossy(headers.get(name)?.as_bytes()).into_owned())
}

/// Another site may have taken a name that leads here. An address is no such name.
fn is_address(headers: &HeaderMap) -> bool {
    let host = text(headers, "host").and_then(|it| it.parse::<Authority>().ok());
    let is_own =
        |it: &str| it == "localhost" || it.trim_matches(['[', ']']).parse::<IpAddr>().is_ok();
    host.is_some_and(|it| is_own(it.host()))
}

/// Browsers tell, and old ones name the site at least.
fn is_foreign(headers: &HeaderMap) -> bool {
    match (text(headers, "sec-fetch-site"), text(headers, "origin")) {
        (Some(site), _) => site != "same-origin" && site != "none",
        (None, Some(origin)) => {
            origin.split_once("://").map(|it| it.1) != text(headers, "host").as_deref()
        }
        (None, None) => false,
    }
}
