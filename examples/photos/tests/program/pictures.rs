//! What comes out of a conversion, and which input is rejected.

use std::process::Command;

use jpeg_encoder::{ColorType, Encoder};
use reqwest::StatusCode;
use test_support::{Process, wait_until};

use crate::harness::{Program, TOKEN, gray, inspect};

/// EXIF data which says that the picture must be turned clockwise.
const TURN_CLOCKWISE: &[u8] =
    b"Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0\0";

fn transparent_png(width: u32, height: u32) -> Vec<u8> {
    let mut file = Vec::new();
    let mut encoder = png::Encoder::new(&mut file, width, height);
    encoder.set_color(png::ColorType::GrayscaleAlpha);
    let pixels = vec![0; (width * height * 2) as usize];
    encoder.write_header().unwrap().write_image_data(&pixels).unwrap();
    file
}

#[tokio::test]
async fn a_picture_is_made_smaller_upright_and_opaque() {
    let program = Program::start("--threads 2");
    let files = program.files(&program.upload(transparent_png(1000, 50)).await).await;
    let sizes: Vec<_> = files.iter().map(|file| inspect(file)).collect();
    assert_eq!(sizes, [(400, 20, 255), (800, 40, 255), (1000, 50, 255)]);

    // Only the bottom left quarter is white, and turning moves it to the top left.
    let is_white = |index: u16| index % 32 < 16 && index / 32 >= 8;
    let pixels: Vec<u8> = (0..32 * 16).map(|index| if is_white(index) { 255 } else { 0 }).collect();
    let mut sideways = Vec::new();
    let mut encoder = Encoder::new(&mut sideways, 95);
    encoder.add_app_segment(1, TURN_CLOCKWISE.to_vec()).unwrap();
    encoder.encode(&pixels, 32, 16, ColorType::Luma).unwrap();
    let files = program.files(&program.upload(sideways).await).await;
    assert_eq!(inspect(&files[0]), (16, 32, 255));
}

#[tokio::test]
async fn a_very_wide_or_tall_jpeg_is_converted() {
    let program = Program::start("--threads 1");
    for (width, height) in [(17_000, 8), (8, 17_000)] {
        let pixels = vec![0; 17_000 * 8];
        let mut jpeg = Vec::new();
        Encoder::new(&mut jpeg, 95).encode(&pixels, width, height, ColorType::Luma).unwrap();
        let outcome = program.outcome(&program.upload(jpeg).await).await;
        assert_eq!(outcome["state"], "converted", "{outcome}");
    }
}

#[tokio::test]
async fn a_bad_picture_is_rejected_and_does_not_stop_the_pipeline() {
    let program = Program::start("--threads 1");
    let gif = program.upload_request(b"GIF89a".to_vec()).send().await.unwrap();
    assert_eq!(gif.status(), StatusCode::UNSUPPORTED_MEDIA_TYPE);

    let noise: Vec<u8> = (0..128 * 128).map(|_| fastrand::u8(..)).collect();
    let mut truncated = Vec::new();
    Encoder::new(&mut truncated, 95).encode(&noise, 128, 128, ColorType::Luma).unwrap();
    truncated.truncate(truncated.len() / 2);
    for picture in [truncated, transparent_png(70_000, 1)] {
        assert_eq!(program.outcome(&program.upload(picture).await).await["state"], "failed");
    }
    program.files(&program.upload(gray(0)).await).await;
}

#[tokio::test]
async fn the_demo_needs_no_arguments() {
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_photos"));
    command.env("PHOTOS_TOKEN", TOKEN).env("TMPDIR", folder.path());
    let (_demo, port) = Process::spawn_server(&mut command);

    let client = reqwest::Client::builder().no_proxy().build().unwrap();
    let shows_a_picture = async || {
        let request = client.get(format!("http://127.0.0.1:{port}/")).bearer_auth(TOKEN);
        request.send().await.unwrap().text().await.unwrap().contains("Dunes.jpg")
    };
    wait_until("the page shows a picture", shows_a_picture).await;
}
