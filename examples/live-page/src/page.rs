//! Markup and responses that every program needs.

use axum::Router;
use axum::http::header;
use axum::response::{Html, IntoResponse, Response};
use axum::routing::get;
use chrono::DateTime;
use maud::{DOCTYPE, Markup, html};

/// Returns routes for the program's style sheet and script, and for the shared ones.
pub fn files<S: Clone + Send + Sync + 'static>(
    style: &'static str,
    script: &'static str,
) -> Router<S> {
    let file = |content_type, text: &'static str| {
        let headers = [(header::CONTENT_TYPE, content_type), (header::CACHE_CONTROL, "no-cache")];
        get(move || async move { (headers, text) })
    };
    Router::new()
        .route("/live.css", file("text/css", include_str!("../page/live.css")))
        .route("/live.js", file("text/javascript", include_str!("../page/live.js")))
        .route("/style.css", file("text/css", style))
        .route("/page.js", file("text/javascript", script))
}

/// Renders a complete HTML document. If it `is_live`, its script follows the event stream.
pub fn document(head: &Markup, body: &Markup, is_live: bool) -> String {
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
                noscript { p.more { "Reload the page to see changes." } }
                p id="connection" role="status" {}
            }
        }
    };
    page.into_string()
}

/// Responds with a page that must not be cached.
pub fn uncached(page: String) -> Response {
    ([(header::CACHE_CONTROL, "no-store")], Html(page)).into_response()
}

/// Responds with metrics in Prometheus's text format.
pub fn metrics(text: String) -> Response {
    ([(header::CONTENT_TYPE, "text/plain; version=0.0.4")], text).into_response()
}

/// Renders a Unix time in milliseconds, which the script shows in the viewer's time zone.
///
/// The class selects the format: `ago` or `clock`.
pub fn time(milliseconds: i64, class: &str) -> Markup {
    let at = DateTime::from_timestamp_millis(milliseconds).unwrap_or_default();
    let text = at.format("%-d %b, %H:%M:%S UTC");
    html! { time class=(class) datetime=(at.format("%FT%T%.3fZ")) { (text) } }
}
