//! What comes out of a conversion, and which input is rejected.

use std::fs;
use std::io::Cursor;

use jpeg_encoder::{ColorType, Encoder, SamplingFactor};
use zune_jpeg::JpegDecoder;

use crate::harness::{Sandbox, gray, noise, transparent_png};

/// EXIF data which says that the picture must be turned clockwise.
const TURN_CLOCKWISE: &[u8] =
    b"Exif\0\0MM\0*\0\0\0\x08\0\x01\x01\x12\0\x03\0\0\0\x01\0\x06\0\0\0\0\0";

#[test]
fn a_picture_is_made_smaller_upright_and_opaque() {
    let sandbox = Sandbox::new();
    sandbox.add("in/a.png", transparent_png(1000, 50));

    // Only the bottom left quarter is white, and turning moves it to the top left.
    let is_white = |index: u16| index % 32 < 16 && index / 32 >= 8;
    let pixels: Vec<u8> = (0..32 * 16).map(|index| if is_white(index) { 255 } else { 0 }).collect();
    // The last byte of the EXIF data says where more of it is. 200 is beyond its end.
    for (name, more) in [("in/b.jpg", 0), ("in/broken-exif.jpg", 200)] {
        let mut sideways = Vec::new();
        let mut encoder = Encoder::new(&mut sideways, 95);
        encoder.add_app_segment(1, [TURN_CLOCKWISE, &[more]].concat()).unwrap();
        encoder.encode(&pixels, 32, 16, ColorType::Luma).unwrap();
        sandbox.add(name, sideways);
    }

    assert_eq!(sandbox.run("in out").status, Some(0));
    assert_eq!(sandbox.inspect("out/a.png.400.jpg"), (400, 20, 255));
    assert_eq!(sandbox.inspect("out/a.png.800.jpg"), (800, 40, 255));
    assert_eq!(sandbox.inspect("out/a.png.1000.jpg"), (1000, 50, 255));
    assert_eq!(sandbox.inspect("out/b.jpg.16.jpg"), (16, 32, 255));
    assert_eq!(sandbox.inspect("out/broken-exif.jpg.16.jpg"), (16, 32, 255));
    assert_eq!(sandbox.files("out").len(), 5);
}

#[test]
fn a_very_wide_or_tall_jpeg_is_converted() {
    for (width, height) in [(17_000, 8), (8, 17_000)] {
        let pixels = vec![0; 17_000 * 8];
        let mut jpeg = Vec::new();
        Encoder::new(&mut jpeg, 95).encode(&pixels, width, height, ColorType::Luma).unwrap();
        let sandbox = Sandbox::new();
        sandbox.add("in/a.jpg", jpeg);
        let run = sandbox.run("in out");
        assert!(run.stdout.starts_with("converted: 1\n"), "{run:?}");
    }
}

#[test]
fn a_jpeg_with_a_separate_scan_for_each_color_keeps_its_colors() {
    const ORANGE: [u8; 3] = [230, 120, 30];

    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, 95);
    encoder.set_sampling_factor(SamplingFactor::R_4_2_0);
    encoder.set_optimized_huffman_tables(true); // This makes the encoder write separate scans.
    encoder.encode(&ORANGE.repeat(64 * 64), 64, 64, ColorType::Rgb).unwrap();
    let scans = jpeg.windows(2).filter(|marker| marker == &[0xff, 0xda]).count();
    assert_eq!(scans, 3);

    let sandbox = Sandbox::new();
    sandbox.add("in/a.jpg", jpeg);
    assert_eq!(sandbox.run("in out").status, Some(0));

    let converted = fs::read(sandbox.path("out/a.jpg.64.jpg")).unwrap();
    let pixels = JpegDecoder::new(Cursor::new(converted)).decode().unwrap();
    for pixel in pixels.chunks(3) {
        let is_orange = pixel.iter().zip(ORANGE).all(|(got, wanted)| got.abs_diff(wanted) < 10);
        assert!(is_orange, "a pixel is {pixel:?}");
    }
}

#[test]
fn a_bad_picture_is_named_and_skipped() {
    let sandbox = Sandbox::new();
    sandbox.add("in/animation.gif", b"GIF89a");
    sandbox.add("in/empty.jpg", b"");
    sandbox.add("in/huge.png", transparent_png(70_000, 1));
    sandbox.add("in/truncated.jpg", &noise()[..20_000]);
    sandbox.add("in/valid.jpg", gray(0));

    let run = sandbox.run("in out");
    assert_eq!(run.status, Some(1));
    let named: Vec<_> = run.stderr.lines().filter_map(|line| line.split(": ").nth(1)).collect();
    assert_eq!(named, ["animation.gif", "empty.jpg", "huge.png", "truncated.jpg"]);
    assert!(run.stdout.starts_with("converted: 1\nskipped: 4\n"), "{run:?}");
    assert_eq!(sandbox.files("out"), ["valid.jpg.16.jpg"]);
}

#[test]
fn the_demo_needs_no_arguments() {
    let sandbox = Sandbox::new();
    assert_eq!(sandbox.run("").status, Some(0));
    assert!(sandbox.files("").iter().any(|file| file.ends_with("results/Dunes.jpg.400.jpg")));
}
