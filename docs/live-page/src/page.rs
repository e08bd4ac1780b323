//! What all pages have.

use axum::Router;
use axum::http::{StatusCode, header};
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use chrono::DateTime;
use maud::{DOCTYPE, Markup, html};

/// The page's own style and script, and those of all pages.
pub fn files<S: Clone + Send + Sync + 'static>(
    style: &'static str,
    script: &'static str,
) -> Router<S> {
    let file = |kind, text: &'static str| {
        let head = [(header::CONTENT_TYPE, kind), (header::CACHE_CONTROL, "no-cache")];
        get(move || async move { (head, text) })
    };
    Router::new()
        .route("/live.css", file("text/css", include_str!("../page/live.css")))
        .route("/live.js", file("text/javascript", include_str!("../page/live.js")))
        .route("/style.css", file("text/css", style))
        .route("/page.js", file("text/javascript", script))
}

/// `head` has its title and icon. If it `is_live`, it changes by itself.
pub fn whole(head: &Markup, body: &Markup, is_live: bool) -> String {
    let page = html! {
        (DOCTYPE)
        html lang="en" {
            head {
                meta charset="utf-8";
                meta name="viewport" content="width=device-width, initial-scale=1";
                (head)
                link rel="stylesheet" href="live.css";
                link rel="stylesheet" href="style.css";
                script src="page.js" type="module" {}
            }
            body data-live[is_live] {
                (body)
                noscript { p.more { "Load the page again to see what is new." } }
                p id="connection" role="status" {}
            }
        }
    };
    page.into_string()
}

/// A page that is another one tomorrow.
pub fn fresh(page: String) -> Response {
    ([(header::CACHE_CONTROL, "no-store")], Html(page)).into_response()
}

/// Any answer says that the program lives, and 200 that it does its work.
pub fn health(problem: Option<&str>) -> Response {
    match problem {
        Some(it) => (StatusCode::SERVICE_UNAVAILABLE, format!("live, not ready: {it}\n")),
        None => (StatusCode::OK, "live, ready\n".to_owned()),
    }
    .into_response()
}

/// For Prometheus.
pub fn numbers(text: String) -> Response {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}

/// Scripts turn it into the reader's own time, in the way that the class names: `ago`, `until`, `clock` or `day`.
pub fn time(at: i64, class: &str) -> Markup {
    let at = DateTime::from_timestamp_millis(at).unwrap_or_default();
    let text = at.format(if class == "day" { "%-d %b" } else { "%-d %b, %H:%M:%S UTC" });
    html! { time class=(class) datetime=(at.format("%FT%T%.3fZ")) { (text) } }
}
