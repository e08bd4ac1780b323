//! The page, and the parts of it that change. Each part has an id: whoever looks puts it in the place of the old one.

use maud::{Markup, PreEscaped, html};

use crate::desk::Desk;
use crate::picture::File;
use crate::store::{Picture, Step};

/// So many pictures come at a time.
const MOST: usize = 60;
const CHOOSER: PreEscaped<&str> =
    PreEscaped("<input type=file multiple accept='image/jpeg,image/png,image/webp,image/gif'>");
const FORMATS: [&str; 3] = ["avif", "webp", "jpeg"];
const ICON: &str = "data:image/svg+xml,<svg xmlns='http://www.w3.org/2000/svg' viewBox='0 0 16 16'>\
    <rect width='16' height='16' rx='4' fill='%23e8663d'/><path fill='%23fff' d='M2 12l4-6 3 4 2-2 3 4z'/></svg>";

/// How many there are, how many of them were set aside, and how many are in work.
pub(crate) async fn count(desk: &Desk) -> anyhow::Result<(usize, usize, usize)> {
    let what = "CAST(json_array(count(*), count(*) FILTER (WHERE step = 'Aside'),
        count(*) FILTER (WHERE step IN ('Quick', 'Avif'))) AS TEXT)";
    Ok(desk.store.read(what, "", &[]).await?[0])
}

/// What has changed last.
pub(crate) async fn parts(desk: &Desk) -> anyhow::Result<Vec<String>> {
    let pictures = desk.store.find("ORDER BY time DESC LIMIT 100", &[]).await?;
    let tiles = pictures.iter().map(|it| tile(desk, it));
    Ok([summary(count(desk).await?)].into_iter().chain(tiles).map(Markup::into_string).collect())
}

/// The newest pictures, or those before this one.
pub(crate) async fn whole(desk: &Desk, before: Option<i64>) -> anyhow::Result<String> {
    let which = format!("WHERE number < CAST($1 AS BIGINT) ORDER BY number DESC LIMIT {MOST}");
    let pictures = desk.store.find(&which, &[&before.unwrap_or(i64::MAX).to_string()]).await?;
    let body = html! {
        header { a.title href="./" { "photos" } label.button.add { "Add pictures" (CHOOSER) } }
        main {
            (summary(count(desk).await?))
            div id="list" { @for it in &pictures { (tile(desk, it)) } }
            @if let Some(last) = pictures.get(MOST - 1) {
                p.more { a rel="next" href={ "./?before=" (last.number) } { "Older pictures" } }
            }
        }
        dialog id="view" {}
        p id="said" role="status" {}
    };
    Ok(live_page::document(&head("photos"), &body, before.is_none()))
}

fn head(title: &str) -> Markup {
    html! { title { (title) } link rel="icon" href=(ICON); }
}

fn summary((all, aside, waiting): (usize, usize, usize)) -> Markup {
    let words = |it, what| format!("{it} picture{} {what}", if it == 1 { "" } else { "s" });
    html! {
        section id="state" class=[(all == 0).then_some("none")] {
            @if all == 0 {
                h1 { "Add your pictures" }
                p { span.drop { "Drop them here. " } "They come back in every size that a site needs, as AVIF, WebP and JPEG." }
                label.button.first { "Choose pictures" (CHOOSER) }
            } @else if waiting > 0 {
                h1 { (words(waiting, "in work")) }
                p { "New sizes appear by themselves." }
                progress max=(all) value=(all - waiting) {}
            } @else {
                h1 { (words(all - aside, "in all sizes")) }
                @if aside > 0 { p.bad { (words(aside, "set aside")) } } @else { p.drop { "Drop more anywhere." } }
            }
        }
    }
}

fn tile(desk: &Desk, it: &Picture) -> Markup {
    let class = match it.step {
        Step::Done => "done",
        Step::Aside => "bad",
        Step::Quick | Step::Avif => "busy",
    };
    let ratio = (f64::from(it.width.max(3)) / f64::from(it.height.max(2))).clamp(0.5, 2.8);
    let small: Vec<_> = it.files.iter().filter(|it| it.format == "webp").take(2).collect();
    html! {
        figure id={ "p" (it.number) } class=(class) style=(format!("--r:{ratio:.3};--c:{}", it.colour)) {
            a href={ "./?picture=" (it.hash) } title=(it.name) {
                @if let Some(first) = small.first() {
                    img src={ "files/" (first.name) } srcset=(sources(&small, "")) alt=(it.name)
                        sizes="(max-width: 600px) 50vw, 400px" loading="lazy" decoding="async";
                }
            }
            figcaption {
                @if class == "busy" {
                    @for format in ["jpeg", "webp", "avif"] {
                        @let is_there = it.files.iter().any(|it| it.format == format);
                        i class=[is_there.then_some("there")] { (format) }
                    }
                } @else {
                    b { (it.name) }
                }
                @if class == "done" { button data-tag=(tag(it, &desk.url)) { "Copy tag" } }
                @if class == "bad" {
                    p { (it.problem) }
                    form method="post" action={ "again/" (it.hash) } { button { "Try again" } }
                    (remove(it))
                }
            }
        }
    }
}

/// All of one picture's files, and its tag.
pub(crate) fn picture(desk: &Desk, it: &Picture) -> String {
    let (all, tag) = (&it.files, tag(it, &desk.url));
    let shown = all.iter().filter(|it| it.format != "old");
    let mut sizes: Vec<_> = shown.map(|it| (it.width, it.height)).collect();
    sizes.sort_unstable();
    sizes.dedup();
    let file =
        |size, format| all.iter().find(|it| (it.width, it.height) == size && it.format == format);
    let body = html! {
        header { a.title href="./" { "photos" } }
        main id="picture" {
            div.stage style={ "--c:" (it.colour) } { (PreEscaped(self::tag(it, ""))) }
            div.facts {
                h1 { (it.name) }
                p { (it.width) " \u{d7} " (it.height) ", " (it.bytes.div_ceil(1_000)) " kB as it came" }
                @if !it.problem.is_empty() { p.bad { (it.problem) } }
                table {
                    tr { th {} @for format in FORMATS { th { (format) } } }
                    @for size in sizes {
                        tr {
                            th { (size.0) " \u{d7} " (size.1) }
                            @for it in FORMATS.map(|format| file(size, format)) {
                                td { @if let Some(it) = it { a href={ "files/" (it.name) } { (it.bytes.div_ceil(1_000)) " kB" } } }
                            }
                        }
                    }
                }
                textarea readonly rows="6" spellcheck="false" aria-label="The tag" { (tag) }
                button data-tag=(tag) { "Copy tag" }
                (remove(it))
            }
        }
    };
    live_page::document(&head(&it.name), &body, false)
}

fn remove(it: &Picture) -> Markup {
    html! { form.remove method="post" action={ "remove/" (it.hash) } { button { "Remove" } } }
}

fn sources(files: &[&File], url: &str) -> String {
    let source = |it: &&File| format!("{url}files/{} {}w", it.name, it.width);
    files.iter().map(source).collect::<Vec<_>>().join(", ")
}

/// What a site needs: each browser takes the best format that it knows, and no more pixels than it shows.
pub(crate) fn tag(it: &Picture, url: &str) -> String {
    let [avif, webp, jpeg] = FORMATS.map(|format| {
        let files = it.files.iter().filter(|it| it.format == format);
        files.collect::<Vec<_>>()
    });
    let Some(plain) = jpeg.iter().rfind(|it| it.width <= 1_600).or(jpeg.last()) else {
        return String::new();
    };
    let alt = it.name.rsplit_once('.').map_or(&*it.name, |it| it.0);
    let source = |kind, files: &[&File]| {
        html! { @if !files.is_empty() { "\n  " source type=(kind) srcset=(sources(files, url)) sizes="100vw"; } }
    };
    let picture = html! {
        picture {
            (source("image/avif", &avif)) (source("image/webp", &webp)) "\n  "
            img src={ (url) "files/" (plain.name) } srcset=(sources(&jpeg, url)) sizes="100vw"
                width=(plain.width) height=(plain.height) alt=(alt) loading="lazy";
            "\n"
        }
    };
    picture.into_string()
}
