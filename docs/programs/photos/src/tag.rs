//! The `<picture>` tag, from which a browser picks the best format and the width that it needs.

use maud::html;

use crate::picture::{Format, Picture, Rendition};

/// The widest JPEG for a browser that ignores `srcset`.
const MAX_FALLBACK_WIDTH: u32 = 1_600;

/// Returns an empty string if the picture has no files yet. `name` becomes the `alt` text.
pub(crate) fn render(picture: &Picture, name: &str, site_url: &str) -> String {
    let jpegs = picture.renditions(Format::Jpeg);
    let fallback = jpegs.iter().rfind(|file| file.width <= MAX_FALLBACK_WIDTH).or(jpegs.first());
    let Some(fallback) = fallback else { return String::new() };
    let alt = name.rsplit_once('.').map_or(name, |(stem, _)| stem);

    let tag = html! {
        picture {
            @for format in [Format::Avif, Format::Webp] {
                @let files = picture.renditions(format);
                @if !files.is_empty() {
                    "\n  "
                    source type=(format.content_type()) srcset=(srcset(&files, site_url))
                        sizes="100vw";
                }
            }
            "\n  "
            img src={ (site_url) "files/" (fallback.name) } srcset=(srcset(&jpegs, site_url))
                sizes="100vw" width=(fallback.width) height=(fallback.height) alt=(alt)
                loading="lazy";
            "\n"
        }
    };
    tag.into_string()
}

pub(crate) fn srcset(files: &[&Rendition], site_url: &str) -> String {
    let sources = files.iter().map(|file| format!("{site_url}files/{} {}w", file.name, file.width));
    sources.collect::<Vec<_>>().join(", ")
}
