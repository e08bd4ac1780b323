//! The web page. Every part that can change has an id, by which the script replaces it.

use std::collections::BTreeSet;

use anyhow::Result;
use maud::{Markup, PreEscaped, html};

use crate::coordinator::Coordinator;
use crate::picture::{Format, Picture, Step};
use crate::store::{Counts, Store};
use crate::tag;

const PAGE_SIZE: usize = 60;
/// How many of the most recently changed pictures are kept up to date.
const LIVE_PICTURES: usize = 100;
const FILE_INPUT: PreEscaped<&str> =
    PreEscaped("<input type=file multiple accept='image/jpeg,image/png,image/webp,image/gif'>");
const ICON: &str = "data:image/svg+xml,\
    <svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
    <rect width='16' height='16' rx='4' fill='%23e8663d'/>\
    <path fill='%23fff' d='M2 12l4-6 3 4 2-2 3 4z'/></svg>";

/// Renders the newest pictures, or those before a number.
pub(crate) async fn gallery(store: &Store, before: Option<i64>, site_url: &str) -> Result<String> {
    let pictures = store.newest(before.unwrap_or(i64::MAX), PAGE_SIZE).await?;
    let counts = store.counts().await?;
    let body = html! {
        header { a.title href="./" { "photos" } label.button.add { "Add pictures" (FILE_INPUT) } }
        main {
            (summary(counts))
            div id="list" { @for picture in &pictures { (tile(picture, site_url)) } }
            @if let Some(last) = pictures.get(PAGE_SIZE - 1) {
                p.more { a rel="next" href={ "./?before=" (last.number) } { "Older pictures" } }
            }
        }
        dialog id="details" {}
        p id="notice" role="status" {}
    };
    let is_live = before.is_none();
    Ok(live_page::document(&head("photos"), &body, is_live))
}

/// Renders the parts of the gallery that may have changed. A hidden tile removes the visible one.
pub(crate) async fn changed_parts(
    coordinator: &Coordinator,
    site_url: &str,
) -> Result<Vec<String>> {
    let mut parts = vec![summary(coordinator.store.counts().await?)];
    for picture in coordinator.store.last_changed(LIVE_PICTURES).await? {
        parts.push(tile(&picture, site_url));
    }
    for number in coordinator.recently_removed() {
        parts.push(html! { figure id={ "p" (number) } hidden {} });
    }
    Ok(parts.into_iter().map(Markup::into_string).collect())
}

/// Renders one picture with all its files, and a tag for each of its names.
pub(crate) fn details(picture: &Picture, site_url: &str) -> String {
    let preview = tag::render(picture, picture.name(), "");
    let body = html! {
        header { a.title href="./" { "photos" } }
        main id="picture" {
            div.stage style={ "--c:" (picture.colour) } { (PreEscaped(preview)) }
            div.facts {
                h1 { (picture.name()) }
                p {
                    "Original: " (picture.width) " \u{d7} " (picture.height) ", "
                    (kilobytes(picture.bytes))
                }
                @if !picture.error.is_empty() { p.bad { (picture.error) } }
                (file_table(picture))
                @for name in &picture.names {
                    @let tag = tag::render(picture, name, site_url);
                    @if picture.names.len() > 1 { h2 { (name) } }
                    textarea readonly rows="6" spellcheck="false" aria-label="Tag" { (tag) }
                    button data-tag=(tag) { "Copy tag" }
                }
                (remove_button(picture))
            }
        }
    };
    let is_live = false;
    live_page::document(&head(picture.name()), &body, is_live)
}

fn head(title: &str) -> Markup {
    html! { title { (title) } link rel="icon" href=(ICON); }
}

fn summary(Counts { done, failed, unfinished }: Counts) -> Markup {
    let total = done + failed + unfinished;
    let pictures = |count| format!("{count} picture{}", if count == 1 { "" } else { "s" });
    html! {
        section id="state" class=[(total == 0).then_some("none")] {
            @if total == 0 {
                h1 { "Add your pictures" }
                p {
                    span.drop { "Drop them here. " }
                    "They are converted to AVIF, WebP and JPEG, in every size that a site needs."
                }
                label.button.first { "Choose pictures" (FILE_INPUT) }
            } @else if unfinished > 0 {
                h1 { "Converting " (pictures(unfinished)) }
                p { "This page updates itself." }
                progress max=(total) value=(total - unfinished) {}
            } @else {
                h1 { (pictures(done)) " converted" }
                @if failed > 0 {
                    p.bad { (pictures(failed)) " failed" }
                } @else {
                    p.drop { "Drop more anywhere." }
                }
            }
        }
    }
}

fn tile(picture: &Picture, site_url: &str) -> Markup {
    let class = match picture.step {
        Step::Done => "done",
        Step::Failed => "bad",
        Step::Quick | Step::Avif | Step::Removing => "busy",
    };
    // A picture whose size is not known yet gets a ratio of 3 to 2.
    let ratio = f64::from(picture.width.max(3)) / f64::from(picture.height.max(2));
    // The style sheet reads the ratio from `--r`, and the colour of the placeholder from `--c`.
    let style = format!("--r:{:.3};--c:{}", ratio.clamp(0.5, 2.8), picture.colour);
    let mut thumbnails = picture.renditions(Format::Webp);
    thumbnails.truncate(2);
    html! {
        figure id={ "p" (picture.number) } class=(class) style=(style) {
            a href={ "./?picture=" (picture.hash) } title=(picture.name()) {
                @if let Some(smallest) = thumbnails.first() {
                    img src={ "files/" (smallest.name) } srcset=(tag::srcset(&thumbnails, ""))
                        alt=(picture.name()) sizes="(max-width: 600px) 50vw, 400px" loading="lazy"
                        decoding="async";
                }
            }
            figcaption { (caption(picture, site_url)) }
        }
    }
}

fn caption(picture: &Picture, site_url: &str) -> Markup {
    match picture.step {
        Step::Quick | Step::Avif => html! {
            @for format in Format::ALL.into_iter().rev() {
                @let is_ready = !picture.renditions(format).is_empty();
                i.ready[is_ready] { (format.extension()) }
            }
        },
        Step::Removing => html! { i { "removing" } },
        Step::Done => html! {
            b { (picture.name()) }
            button data-tag=(tag::render(picture, picture.name(), site_url)) { "Copy tag" }
        },
        Step::Failed => html! {
            b { (picture.name()) }
            p { (picture.error) }
            form method="post" action={ "retry/" (picture.hash) } { button { "Try again" } }
            (remove_button(picture))
        },
    }
}

/// Renders a row for each size and a column for each format.
fn file_table(picture: &Picture) -> Markup {
    let columns = Format::ALL.map(|format| picture.renditions(format));
    let sizes: BTreeSet<_> =
        columns.iter().flatten().map(|file| (file.width, file.height)).collect();
    html! {
        table {
            tr { th {} @for format in Format::ALL { th { (format.extension()) } } }
            @for (width, height) in sizes {
                tr {
                    th { (width) " \u{d7} " (height) }
                    @for files in &columns {
                        td {
                            @if let Some(file) = files.iter().find(|file| file.width == width) {
                                a href={ "files/" (file.name) } { (kilobytes(file.bytes)) }
                            }
                        }
                    }
                }
            }
        }
    }
}

fn remove_button(picture: &Picture) -> Markup {
    html! { form.remove method="post" action={ "remove/" (picture.hash) } { button { "Remove" } } }
}

fn kilobytes(bytes: usize) -> String {
    format!("{} kB", bytes.div_ceil(1_000))
}
