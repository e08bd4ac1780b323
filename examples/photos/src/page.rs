//! The web page. Every part that can change has an id, by which the script replaces it.

use job_queue::database::Stats;
use maud::{Markup, html};

use crate::coordinator::Coordinator;
use crate::store::{Job, Outcome, Record};

pub(crate) async fn document(coordinator: &Coordinator) -> String {
    let parts = parts(coordinator).await;
    let head = html! { title { "photos" } link rel="icon" href="data:,"; };
    let body = html! {
        header {
            p.title { "photos" }
            label.button {
                "Add pictures"
                input type="file" multiple accept="image/jpeg,image/png";
            }
        }
        main { @for part in parts { (part) } }
        p id="notice" role="status" {}
    };
    let is_live = true;
    live_page::document(&head, &body, is_live)
}

/// Renders the parts that can change.
pub(crate) async fn parts(coordinator: &Coordinator) -> Vec<Markup> {
    let stats = coordinator.store.queue.stats().await;
    let leased = coordinator.leased();
    let summary = match stats {
        Ok(stats) => summary(stats, leased.len()),
        Err(error) => html! {
            section.bad id="summary" { h1 { "The queue does not respond" } p { (error) } }
        },
    };
    let gallery = html! {
        section id="gallery" {
            @for job in &leased { (leased_tile(job)) }
            @for record in &coordinator.recent() { (finished_tile(record)) }
        }
    };
    vec![summary, gallery]
}

fn summary(stats: Stats, leased: usize) -> Markup {
    let queued = stats.length.saturating_sub(leased as u64);
    html! {
        section id="summary" class=(if stats.length == 0 { "good" } else { "busy" }) {
            h1 {
                @match stats.length {
                    0 => "Nothing left to convert",
                    1 => "Converting 1 picture",
                    length => { "Converting " (length) " pictures" }
                }
            }
            p {
                (queued) " in the queue, " (leased) " leased to workers"
                @if stats.dead_letters > 0 { ", " (stats.dead_letters) " given up" }
            }
        }
    }
}

fn leased_tile(job: &Job) -> Markup {
    html! { figure.leased { p { "With a worker" } figcaption { b { (job.name) } } } }
}

fn finished_tile(record: &Record) -> Markup {
    html! {
        @match &record.outcome {
            Outcome::Converted { files } => figure {
                @if let Some(smallest) = files.first() {
                    img src={ "files/" (smallest) } alt=(record.name);
                }
                figcaption {
                    b { (record.name) }
                    @for (file, label) in files.iter().zip(["S", "M", "L"]) {
                        a href={ "files/" (file) } { (label) }
                    }
                }
            },
            Outcome::Failed { reason } => figure.failed {
                p { (reason) }
                figcaption { b { (record.name) } }
            },
        }
    }
}
