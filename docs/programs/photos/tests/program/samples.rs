//! Generates small pictures for the tests, both valid ones and ones that the program must reject.

use std::io::Cursor;
use std::ops::Range;

use image::codecs::gif::GifEncoder;
use image::{Frame, ImageFormat, Rgb, RgbImage, RgbaImage};
use jpeg_encoder::{ColorType, Encoder};
use sha2::{Digest as _, Sha256};
use webp::{AnimEncoder, AnimFrame, WebPConfig};

/// The metadata of every [`photo`] contains this.
pub(crate) const LOCATION: &str = "47.3769 N, 8.5417 E";
/// The start of a HEIC file, which is enough to recognize the format.
pub(crate) const HEIC: &[u8] = b"\0\0\0\x18ftypheic....";

const JPEG_QUALITY: u8 = 90;
const RED: Rgb<u8> = Rgb([220, 20, 20]);
const BLUE: Rgb<u8> = Rgb([20, 20, 220]);
/// The bytes of an ICC profile that name its colour space.
const ICC_COLOUR_SPACE: Range<usize> = 16..20;
/// The header chunk of a PNG, which follows the eight-byte signature.
const PNG_HEADER: Range<usize> = 8..33;
/// The header's fields after the width and the height, such as the bit depth.
const PNG_PIXEL_FORMAT: Range<usize> = 24..29;

/// Returns the hash that the program names files by.
pub(crate) fn hash(content: &[u8]) -> String {
    let digest = Sha256::digest(content);
    let first_half = u128::from_be_bytes(*digest.first_chunk().unwrap());
    format!("{first_half:032x}")
}

/// A JPEG that is stored sideways. Upright, it is 160 pixels wide, red above and blue below.
pub(crate) fn photo(extra_height: u16) -> Vec<u8> {
    // The stored width becomes the height when the picture is rotated.
    let width = 240 + extra_height;
    let middle = u32::from(width / 2);
    let image = RgbImage::from_fn(width.into(), 160, |x, _| if x < middle { RED } else { BLUE });

    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, JPEG_QUALITY);
    encoder.add_exif_metadata(&sideways_exif()).unwrap();
    encoder.encode(&image, width, 160, ColorType::Rgb).unwrap();
    jpeg
}

/// A random picture of 16 by 16 pixels, which is very cheap to convert.
pub(crate) fn noise() -> Vec<u8> {
    let pixels: Vec<u8> = (0..16 * 16 * 3).map(|_| fastrand::u8(..)).collect();
    let mut jpeg = Vec::new();
    Encoder::new(&mut jpeg, JPEG_QUALITY).encode(&pixels, 16, 16, ColorType::Rgb).unwrap();
    jpeg
}

/// A JPEG of the grey level 128 with a gamma of 1.8, which is the level 146 in sRGB.
pub(crate) fn grey_with_profile() -> Vec<u8> {
    let profile = moxcms::ColorProfile::new_gray_with_gamma(1.8).encode().unwrap();
    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, JPEG_QUALITY);
    encoder.add_icc_profile(&profile).unwrap();
    encoder.encode(&[128; 16 * 16], 16, 16, ColorType::Luma).unwrap();
    jpeg
}

/// A CMYK JPEG, with a colour profile that is empty except for its colour space.
pub(crate) fn cmyk_with_profile() -> Vec<u8> {
    let mut profile = [0; 128];
    profile[ICC_COLOUR_SPACE].copy_from_slice(b"CMYK");
    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, JPEG_QUALITY);
    encoder.add_icc_profile(&profile).unwrap();
    encoder.encode(&[99; 20 * 20 * 4], 20, 20, ColorType::Cmyk).unwrap();
    jpeg
}

/// A PNG of one pixel, whose header claims that it is a large square.
pub(crate) fn png_bomb(side: u32) -> Vec<u8> {
    let mut png = one_pixel_png();
    let side = side.to_be_bytes();
    let header = [side.as_slice(), &side, &png[PNG_PIXEL_FORMAT]].concat();
    png.splice(PNG_HEADER, png_chunk("IHDR", &header));
    png
}

/// A PNG whose animation control chunk announces two frames.
pub(crate) fn animated_png() -> Vec<u8> {
    let mut png = one_pixel_png();
    let two_frames = [0, 0, 0, 2, 0, 0, 0, 0];
    png.splice(PNG_HEADER.end..PNG_HEADER.end, png_chunk("acTL", &two_frames));
    png
}

/// A GIF, which is an animation if it has more than one frame.
pub(crate) fn gif(frames: u8) -> Vec<u8> {
    let images = (0..frames).map(|red| RgbaImage::from_pixel(20, 20, [red, 0, 0, 255].into()));
    let mut gif = Vec::new();
    GifEncoder::new(&mut gif).encode_frames(images.map(Frame::new)).unwrap();
    gif
}

/// A WebP animation of a black frame and a white one.
pub(crate) fn animated_webp() -> Vec<u8> {
    let config = WebPConfig::new().unwrap();
    let mut encoder = AnimEncoder::new(20, 20, &config);
    encoder.add_frame(AnimFrame::from_rgb(&[0; 20 * 20 * 3], 20, 20, 0));
    encoder.add_frame(AnimFrame::from_rgb(&[255; 20 * 20 * 3], 20, 20, 100));
    encoder.encode().to_vec()
}

/// Returns Exif metadata that contains [`LOCATION`], and says to rotate the picture by 90 degrees.
fn sideways_exif() -> Vec<u8> {
    /// Little-endian byte order, the TIFF magic number, and the offset of the directory.
    const HEADER: &[u8] = b"II*\0\x08\0\0\0";
    const ENTRY_COUNT: u16 = 2;
    const TAG_DESCRIPTION: u16 = 0x010e;
    const TAG_ORIENTATION: u16 = 0x0112;
    const TYPE_ASCII: u16 = 2;
    const TYPE_SHORT: u16 = 3;
    const ROTATE_90: u32 = 6;
    const NO_NEXT_DIRECTORY: u32 = 0;
    /// The text does not fit into its entry, so it follows the directory.
    const LOCATION_OFFSET: u32 = 38;

    let mut exif = HEADER.to_vec();
    exif.extend(ENTRY_COUNT.to_le_bytes());
    exif.extend(exif_entry(TAG_DESCRIPTION, TYPE_ASCII, LOCATION.len() as u32, LOCATION_OFFSET));
    exif.extend(exif_entry(TAG_ORIENTATION, TYPE_SHORT, 1, ROTATE_90));
    exif.extend(NO_NEXT_DIRECTORY.to_le_bytes());
    exif.extend(LOCATION.bytes());
    exif
}

fn exif_entry(tag: u16, value_type: u16, count: u32, value: u32) -> Vec<u8> {
    let mut entry = tag.to_le_bytes().to_vec();
    entry.extend(value_type.to_le_bytes());
    entry.extend(count.to_le_bytes());
    entry.extend(value.to_le_bytes());
    entry
}

fn one_pixel_png() -> Vec<u8> {
    let mut png = Cursor::new(Vec::new());
    RgbImage::new(1, 1).write_to(&mut png, ImageFormat::Png).unwrap();
    png.into_inner()
}

/// Encodes a chunk: its length, its kind, the data and a checksum.
fn png_chunk(kind: &str, data: &[u8]) -> Vec<u8> {
    let body = [kind.as_bytes(), data].concat();
    let length = data.len() as u32;
    [length.to_be_bytes().as_slice(), &body, &crc32fast::hash(&body).to_be_bytes()].concat()
}
