//! Small pictures, both good and bad.

use std::io::Cursor;

use image::codecs::gif::GifEncoder;
use image::{Frame, ImageFormat, Rgb, RgbImage, RgbaImage};
use jpeg_encoder::{ColorType, Encoder};
use sha2::{Digest as _, Sha256};
use webp::{AnimEncoder, AnimFrame, WebPConfig};

/// The metadata of every [`photo`] contains this.
pub(crate) const LOCATION: &str = "47.3769 N, 8.5417 E";
pub(crate) const HEIC: &[u8] = b"\0\0\0\x18ftypheic....";
/// A PNG starts with an eight-byte signature and a header chunk of 25 bytes.
const PNG_HEADER_END: usize = 33;

/// Returns the hash that the program names files by.
pub(crate) fn hash(content: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(*Sha256::digest(content).first_chunk().unwrap()))
}

/// A JPEG that is stored sideways. Upright, it is 160 pixels wide, red above and blue below.
pub(crate) fn photo(extra_height: u16) -> Vec<u8> {
    let width = 240 + extra_height;
    let image = RgbImage::from_fn(width.into(), 160, |x, _| {
        Rgb(if x < u32::from(width / 2) { [220, 20, 20] } else { [20, 20, 220] })
    });
    // There are two entries: a description, and the orientation "rotate by 90 degrees".
    let mut exif = b"II*\0\x08\0\0\0\x02\0".to_vec();
    exif.extend([0x0e, 1, 2, 0, LOCATION.len() as u8, 0, 0, 0, 38, 0, 0, 0]);
    exif.extend([0x12, 1, 3, 0, 1, 0, 0, 0, 6, 0, 0, 0]);
    exif.extend([0; 4]);
    exif.extend(LOCATION.bytes());

    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, 90);
    encoder.add_exif_metadata(&exif).unwrap();
    encoder.encode(&image, width, 160, ColorType::Rgb).unwrap();
    jpeg
}

/// A random picture of 16 by 16 pixels, which is very cheap to convert.
pub(crate) fn noise() -> Vec<u8> {
    let pixels: Vec<u8> = (0..16 * 16 * 3).map(|_| fastrand::u8(..)).collect();
    let mut jpeg = Vec::new();
    Encoder::new(&mut jpeg, 90).encode(&pixels, 16, 16, ColorType::Rgb).unwrap();
    jpeg
}

/// A JPEG of the grey level 128 with a gamma of 1.8, which is the level 146 in sRGB.
pub(crate) fn grey_with_profile() -> Vec<u8> {
    let profile = moxcms::ColorProfile::new_gray_with_gamma(1.8).encode().unwrap();
    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, 90);
    encoder.add_icc_profile(&profile).unwrap();
    encoder.encode(&[128; 16 * 16], 16, 16, ColorType::Luma).unwrap();
    jpeg
}

pub(crate) fn cmyk_with_profile() -> Vec<u8> {
    let mut profile = [0; 128];
    profile[16..20].copy_from_slice(b"CMYK");
    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, 90);
    encoder.add_icc_profile(&profile).unwrap();
    encoder.encode(&[99; 20 * 20 * 4], 20, 20, ColorType::Cmyk).unwrap();
    jpeg
}

/// A PNG of one pixel, whose header claims that it is a large square.
pub(crate) fn png_bomb(side: u32) -> Vec<u8> {
    let mut png = one_pixel_png();
    let header = [side.to_be_bytes().as_slice(), &side.to_be_bytes(), &png[24..29]].concat();
    png.splice(8..PNG_HEADER_END, png_chunk("IHDR", &header));
    png
}

pub(crate) fn animated_png() -> Vec<u8> {
    let mut png = one_pixel_png();
    let two_frames = [0, 0, 0, 2, 0, 0, 0, 0];
    png.splice(PNG_HEADER_END..PNG_HEADER_END, png_chunk("acTL", &two_frames));
    png
}

pub(crate) fn gif(frames: u8) -> Vec<u8> {
    let images = (0..frames).map(|red| RgbaImage::from_pixel(20, 20, [red, 0, 0, 255].into()));
    let mut gif = Vec::new();
    GifEncoder::new(&mut gif).encode_frames(images.map(Frame::new)).unwrap();
    gif
}

pub(crate) fn animated_webp() -> Vec<u8> {
    let config = WebPConfig::new().unwrap();
    let mut encoder = AnimEncoder::new(20, 20, &config);
    encoder.add_frame(AnimFrame::from_rgb(&[0; 20 * 20 * 3], 20, 20, 0));
    encoder.add_frame(AnimFrame::from_rgb(&[255; 20 * 20 * 3], 20, 20, 100));
    encoder.encode().to_vec()
}

fn one_pixel_png() -> Vec<u8> {
    let mut png = Cursor::new(Vec::new());
    RgbImage::new(1, 1).write_to(&mut png, ImageFormat::Png).unwrap();
    png.into_inner()
}

fn png_chunk(kind: &str, data: &[u8]) -> Vec<u8> {
    let body = [kind.as_bytes(), data].concat();
    let length = data.len() as u32;
    [length.to_be_bytes().as_slice(), &body, &crc32fast::hash(&body).to_be_bytes()].concat()
}
