//! Requires a token, and rejects requests that another site made a browser send.
//!
//! There is no exception for local clients, because behind a proxy every request looks local.

use std::sync::Arc;

use axum::extract::{Request, State};
use axum::http::header::WWW_AUTHENTICATE;
use axum::http::{HeaderMap, Method, StatusCode};
use axum::middleware::Next;
use axum::response::{IntoResponse, Response};
use base64::prelude::{BASE64_STANDARD, Engine as _};
use sha2::{Digest as _, Sha256};

/// Middleware for axum's `from_fn_with_state` that admits only requests with the token.
///
/// The token is accepted as a bearer token, or as the password of basic authentication.
pub async fn guard(State(token): State<Arc<str>>, request: Request, next: Next) -> Response {
    let headers = request.headers();
    // Comparing hashes does not reveal through its timing how much of a guess was right.
    let is_token = |password: Vec<u8>| Sha256::digest(password) == Sha256::digest(&*token);
    if !password(headers).is_some_and(is_token) {
        let message = "This needs the program's token, as the password or as a bearer token.\n";
        return (StatusCode::UNAUTHORIZED, [(WWW_AUTHENTICATE, "Basic")], message).into_response();
    }
    if request.method() != Method::GET && is_cross_site(headers) {
        let message = "Requests from other sites are not allowed.\n";
        return (StatusCode::FORBIDDEN, message).into_response();
    }
    next.run(request).await
}

/// Returns the value of a header as text.
pub fn header(headers: &HeaderMap, name: &str) -> Option<String> {
    let value = headers.get(name)?;
    Some(String::from_utf8_lossy(value.as_bytes()).into_owned())
}

/// Returns the bearer token, or the password of basic authentication.
fn password(headers: &HeaderMap) -> Option<Vec<u8>> {
    let authorization = header(headers, "authorization")?;
    let (scheme, credentials) = authorization.split_once(' ')?;
    if scheme.eq_ignore_ascii_case("bearer") {
        return Some(credentials.into());
    }
    let user_and_password = BASE64_STANDARD.decode(credentials).ok()?;
    let colon = user_and_password.iter().position(|byte| *byte == b':')?;
    Some(user_and_password[colon + 1..].into())
}

/// Returns whether a page of another site made the browser send this request.
///
/// Current browsers send `Sec-Fetch-Site`, and older ones at least `Origin`.
fn is_cross_site(headers: &HeaderMap) -> bool {
    if let Some(site) = header(headers, "sec-fetch-site") {
        return site != "same-origin" && site != "none";
    }
    let Some(origin) = header(headers, "origin") else { return false };
    let origin_host = origin.split_once("://").map(|(_, host)| host);
    origin_host != header(headers, "host").as_deref()
}
