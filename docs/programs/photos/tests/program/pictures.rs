//! Checks the files that a good picture is converted to, and that a bad one fails with a reason.

use std::io::Write as _;
use std::process::{Command, Stdio};

use image::{Rgb, RgbImage};
use reqwest::{Method, StatusCode};
use serde_json::json;
use test_support::wait_until;

use crate::harness::{PHOTOS, Program, TWO_SIZES, linked_files};
use crate::samples::{HEIC, LOCATION, grey_with_profile, hash, noise, photo, png_bomb};

#[tokio::test]
async fn all_files_are_upright_and_have_no_metadata() {
    let program = Program::start(1, TWO_SIZES);
    assert!(find(&photo(0), LOCATION).is_some());
    let names = linked_files(&program.convert("photo.jpg", photo(0)).await);
    // There are two sizes in three formats.
    assert_eq!(names.len(), 6);
    assert_eq!(names, program.files().await);

    for name in names {
        let (_, extension) = name.split_once('.').unwrap();
        let content = download_public_file(&program, &name, extension).await;
        assert_eq!(find(&content, "Exif"), None, "{name}");
        assert_eq!(find(&content, LOCATION), None, "{name}");

        // There is no AVIF decoder here, so only its size shows that an AVIF was rotated.
        let size = if extension == "avif" {
            avif_size(&content)
        } else {
            let image = image::load_from_memory(&content).unwrap().into_rgb8();
            assert!(is_upright(&image), "{name} is not upright");
            image.dimensions()
        };
        // The photo is 160 pixels wide, and is not enlarged to the second width of 200.
        assert!([(100, 150), (160, 240)].contains(&size), "{name} has the size {size:?}");
    }
}

#[tokio::test]
async fn colours_are_converted_to_srgb() {
    let program = Program::start(1, "");
    let names = linked_files(&program.convert("scan.jpg", grey_with_profile()).await);
    let name = names.iter().find(|name| name.contains(".jpeg")).unwrap();
    let jpeg = program.get(&format!("files/{name}")).await.bytes().await.unwrap();
    let grey = image::load_from_memory(&jpeg).unwrap().into_luma8().get_pixel(8, 8)[0];
    // The exact level is 146, but JPEG is lossy.
    assert!((142..=150).contains(&grey), "{grey}");
}

#[tokio::test]
async fn one_picture_under_two_names_is_stored_once_and_gets_both_alt_texts() {
    let program = Program::start(1, "");
    let picture = noise();
    let first = program.convert("My%20cat.jpg", picture.clone()).await;
    assert!(first.contains(r#"alt="My cat""#), "{first}");

    // Repeating a name must not add it twice.
    for _ in 0..2 {
        let second = program.convert("Tiger.jpg", picture.clone()).await;
        assert_eq!(second, first.replace("My cat", "Tiger"));
    }

    assert!(program.text("").await.contains("1 picture converted"));
    let details = program.text(&format!("?picture={}", hash(&picture))).await;
    assert_eq!(details.matches("<textarea").count(), 2);
    assert!(details.contains("alt=&quot;Tiger&quot;"), "{details}");
}

#[tokio::test]
async fn a_bad_picture_fails_with_its_reason_and_affects_no_other() {
    let program = Program::start(1, "[picture]\nmemory = 100");
    let whole = photo(0);
    for (picture, expected) in [
        (png_bomb(60_000), "60000 x 60000 pixels are too many"),
        (png_bomb(7_000), "needs more than 100 MB"),
        (whole[..whole.len() / 2].to_vec(), "the file is truncated"),
        (b"Dear Anna, here are the pictures".to_vec(), "this is not a picture"),
        (Vec::new(), "this is not a picture"),
        (HEIC.to_vec(), "HEIC"),
    ] {
        let response = program.request(Method::PUT, "bad.jpg").body(picture).send().await.unwrap();
        assert_eq!(response.status(), StatusCode::UNPROCESSABLE_ENTITY, "{expected}");
        let reason = response.text().await.unwrap();
        assert!(reason.contains(expected), "{reason}");
    }
    program.convert("good.jpg", noise()).await;
    assert!(program.text("").await.contains("6 pictures failed"));
}

#[tokio::test]
async fn a_crashing_picture_gets_three_attempts_and_three_more_for_each_retry_or_upload() {
    let mut program = Program::start(1, "[picture]\nmemory = 100");
    let bomb = png_bomb(7_000);
    program.upload(bomb.clone()).await;
    program.wait_for("", "1 picture failed").await;

    let retry_status = program.post(&format!("retry/{}", hash(&bomb))).await;
    assert_eq!(retry_status, StatusCode::OK);
    program.wait_for("", "1 picture failed").await;

    program.upload(bomb).await;
    program.wait_for("", "1 picture failed").await;

    // Each of the three steps has caused three attempts.
    let log = program.process().kill().await.join("\n");
    assert_eq!(log.matches("needs more than 100 MB").count(), 9, "{log}");
}

#[tokio::test]
async fn new_sizes_replace_the_old_ones_in_the_tag_but_the_old_files_stay() {
    let mut program = Program::start(1, "[picture]\nwidths = [20]");
    let old = linked_files(&program.convert("photo.jpg", photo(0)).await);

    program.settings = program.settings.replace("[20]", "[30]");
    program.restart();
    let details = format!("?picture={}", hash(&photo(0)));
    wait_until("all three files are replaced", async || {
        linked_files(&program.text(&details).await).is_disjoint(&old)
    })
    .await;
    let new = linked_files(&program.text(&details).await);
    assert_eq!(new.len(), 3);
    assert_eq!(program.files().await, &old | &new);
}

/// Exit code 3 would mean that the picture is bad, and it would never be tried again.
#[test]
fn a_thread_that_cannot_start_is_not_blamed_on_the_picture() {
    let picture = noise();
    let task =
        json!({ "ticket": "", "hash": "", "bytes": picture.len(), "step": "Quick", "plan": {} });

    // The memory limit allows one such stack, which goes to the thread that watches the input.
    let mut child = Command::new(PHOTOS)
        .args(["--convert", &task.to_string()])
        .env("RUST_MIN_STACK", "600000000")
        .stdin(Stdio::piped())
        .stderr(Stdio::piped())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(&picture).unwrap();

    let output = child.wait_with_output().unwrap();
    assert_eq!(output.status.code(), Some(1));
    assert!(String::from_utf8_lossy(&output.stderr).contains("cannot start the encoder threads"));
}

/// Downloads a file without the token, and checks its headers and that it is named after its hash.
async fn download_public_file(program: &Program, name: &str, extension: &str) -> Vec<u8> {
    let url = program.url(&format!("files/{name}"));
    let response = program.client.get(url).send().await.unwrap();
    assert_eq!(response.headers()["content-type"], format!("image/{extension}"));
    assert!(response.headers()["cache-control"].to_str().unwrap().contains("immutable"));

    let content = response.bytes().await.unwrap();
    assert!(name.starts_with(&hash(&content)));
    content.to_vec()
}

/// Returns the position of `text` in a binary file.
fn find(content: &[u8], text: &str) -> Option<usize> {
    content.windows(text.len()).position(|window| window == text.as_bytes())
}

/// Returns whether a converted [`photo`] is red above and blue below.
fn is_upright(image: &RgbImage) -> bool {
    let Rgb([red_above, _, _]) = *image.get_pixel(50, 20);
    let Rgb([_, _, blue_below]) = *image.get_pixel(50, 130);
    red_above > 180 && blue_below > 180
}

/// Reads the width and the height from the `ispe` box.
fn avif_size(avif: &[u8]) -> (u32, u32) {
    // The box's name is followed by its version and flags, the width and the height: 4 bytes each.
    let start = find(avif, "ispe").unwrap();
    let field = |offset: usize| u32::from_be_bytes(*avif[start + offset..].first_chunk().unwrap());
    (field(8), field(12))
}
