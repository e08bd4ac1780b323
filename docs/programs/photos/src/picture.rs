//! One picture becomes all its results, in a process of its own: whatever its bytes do, they do it here.
//!
//! The picture comes on standard input, and the results go to standard output: a line that lists them, then their bytes.

use std::io::{Cursor, Read as _, Write as _, stdin, stdout};
use std::process::{ExitCode, exit};
use std::sync::Arc;
use std::thread::{available_parallelism, spawn};

use anyhow::{Context as _, anyhow, ensure};
use fast_image_resize::Resizer;
use image::AnimationDecoder as _;
use image::codecs::{avif::AvifEncoder, gif::GifDecoder};
use image::metadata::Orientation::{self, Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
use image::{DynamicImage, ImageDecoder as _, ImageEncoder as _, ImageFormat, ImageReader};
use image::{Rgb, RgbImage, Rgba, RgbaImage, imageops::overlay};
use jpeg_encoder::{ColorType, Encoder, SamplingFactor};
use moxcms::{ColorProfile, Layout, TransformOptions};
use rlimit::Resource;
use serde::{Deserialize, Serialize};
use sha2::{Digest as _, Sha256};
use webp::PixelLayout;
use worker_pool::Pool;

use crate::store::{Step, name};
use crate::worker::Offer;

/// The exit code if the picture is bad, and no other try would help.
pub(crate) const BAD: i32 = 3;
const MOST_PIXELS: u64 = 120_000_000;
/// WebP allows hardly more.
const HIGHEST: u32 = 16_000;
/// Of 10. The next slower one saves 2 % of the bytes, and takes twice as long.
const AVIF_SPEED: u8 = 9;

/// Of the picture its width and height, the right way up, and its colour on the average.
pub(crate) type Results = (u32, u32, String, Vec<File>);

#[derive(Debug, Serialize, Deserialize)]
pub(crate) struct File {
    /// The hash of its content, and its format.
    pub(crate) name: String,
    pub(crate) format: String,
    pub(crate) width: u32,
    pub(crate) height: u32,
    pub(crate) bytes: usize,
}

pub(crate) fn one(task: &Offer) -> anyhow::Result<ExitCode> {
    let most = task.plan.memory << 20;
    Resource::DATA.set(most, most)?;
    Resource::CPU.set(task.plan.seconds, task.plan.seconds + 1)?;
    Resource::CORE.set(0, 0)?;
    let mut picture = vec![0; task.bytes];
    stdin().lock().read_exact(&mut picture)?;
    // Whoever wants the results keeps the other end open.
    spawn(|| {
        let _ = stdin().lock().read(&mut [0]);
        exit(1);
    });
    let (results, contents) = make(task, picture).unwrap_or_else(|error| {
        eprintln!("{error:#}");
        exit(BAD)
    });
    let mut out = stdout().lock();
    writeln!(out, "{}", serde_json::to_string(&results)?)?;
    contents.iter().try_for_each(|file| out.write_all(file))?;
    out.flush()?;
    exit(0) // before the thread sees that nobody waits any more
}

/// While some sizes are written, the next is made.
fn make(task: &Offer, picture: Vec<u8>) -> anyhow::Result<(Results, Vec<Vec<u8>>)> {
    let (image, turn) = read(picture)?;
    let is_on_its_side = matches!(turn, Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH);
    let turned = |(width, height)| if is_on_its_side { (height, width) } else { (width, height) };
    let (width, height) = turned((image.width(), image.height()));
    // An error would mark the picture as bad. After a panic, it is tried again.
    let pool = Pool::with_name("encode", available_parallelism()?.get(), 1)
        .expect("the encoder threads cannot be started");
    let mut resizer = Resizer::new();
    let mut resize = |size: (u32, u32)| {
        let (across, down) = turned(size);
        let mut small = DynamicImage::new(across, down, image.color());
        resizer.resize(&image, &mut small, None)?;
        small.apply_orientation(turn);
        anyhow::Ok(small)
    };
    let Rgb([red, green, blue]) =
        *on_white(&resize((16, 16))?.thumbnail_exact(1, 1)).get_pixel(0, 0);
    let colour = format!("#{red:02x}{green:02x}{blue:02x}");
    let formats: &[_] = if task.step == Step::Quick { &["webp", "jpeg"] } else { &["avif"] };
    let (quality, mut jobs) = (task.plan.quality, Vec::new());
    for size in sizes(width, height, &task.plan.widths(task.step)) {
        let small = Arc::new(resize(size)?);
        for &format in formats {
            let small = Arc::clone(&small);
            jobs.push((format, size, pool.submit(move || encode(&small, format, quality))));
        }
    }
    let (mut files, mut contents) = (Vec::new(), Vec::new());
    for (format, (width, height), job) in jobs {
        let content = job.join().map_err(|_| anyhow!("it cannot be written as {format}"))??;
        let name = format!("{}.{format}", name(Sha256::new().chain_update(&content)));
        let (format, bytes) = (format.to_owned(), content.len());
        files.push(File { name, format, width, height, bytes });
        contents.push(content);
    }
    Ok(((width, height, colour, files), contents))
}

/// Those widths that are smaller than the picture, and its own if it is between two of them.
fn sizes(width: u32, height: u32, widths: &[u32]) -> Vec<(u32, u32)> {
    let ratio = f64::from(height) / f64::from(width);
    let widest = widths.iter().copied().max().unwrap_or(width).min(width);
    let widest = widest.min((f64::from(HIGHEST) / ratio) as u32).max(1);
    let all = widths.iter().copied().filter(|it| *it < widest).chain([widest]);
    all.map(|width| (width, ((f64::from(width) * ratio).round() as u32).max(1))).collect()
}

/// Returns how to turn it, too.
fn read(bytes: Vec<u8>) -> anyhow::Result<(DynamicImage, Orientation)> {
    ensure!(bytes.get(4..8) != Some(b"ftyp"), "HEIC and AVIF cannot be read: save it as JPEG");
    ensure!(!is_animated_gif(&bytes), "an animated GIF would lose its frames: use it as it is");
    let is_whole = is_whole(&bytes);
    let mut reader = ImageReader::new(Cursor::new(bytes)).with_guessed_format()?;
    let format = reader.format().context("this is no picture in JPEG, PNG, WebP or GIF format")?;
    ensure!(format != ImageFormat::Jpeg || is_whole, "the file is cut off");
    reader.no_limits(); // the process has its own
    let mut decoder = reader.into_decoder()?;
    let (width, height) = decoder.dimensions();
    let pixels = u64::from(width) * u64::from(height);
    ensure!(pixels <= MOST_PIXELS, "{width} x {height} pixels are too many");
    let turn = decoder.orientation().unwrap_or(Orientation::NoTransforms);
    let profile = decoder.icc_profile().ok().flatten();
    // The decoder converts CMYK to RGB without the profile, which gives wrong colours.
    let colour_space = profile.as_ref().and_then(|profile| profile.get(16..20));
    ensure!(colour_space != Some(b"CMYK"), "CMYK with a profile is not supported: save it as RGB");
    let mut image = DynamicImage::from_decoder(decoder)?;
    if image.color().has_alpha() {
        image = image.into_rgba8().into();
    }
    let is_clear =
        matches!(&image, DynamicImage::ImageRgba8(it) if it.pixels().any(|it| it.0[3] < 255));
    if !is_clear {
        image = image.into_rgb8().into();
    }
    if let Some(profile) = profile {
        image = to_srgb(image, &profile);
    }
    Ok((image, turn))
}

fn is_animated_gif(bytes: &[u8]) -> bool {
    let decoder = GifDecoder::new(Cursor::new(bytes));
    decoder.is_ok_and(|gif| matches!(gif.into_frames().nth(1), Some(Ok(_))))
}

/// Decoders paint grey what is missing in a JPEG.
fn is_whole(jpeg: &[u8]) -> bool {
    let mut at = 0;
    let length = |it: &[u8]| usize::from(it[0]) << 8 | usize::from(it[1]);
    while let Some(&[first, second]) = jpeg.get(at..).and_then(|it| it.first_chunk()) {
        at += match (first, second) {
            (0xff, 0xd9) => return true,
            (0xff, 0xff) | (0..0xff, _) => 1,
            (0xff, 0 | 1 | 0xd0..=0xd8) => 2,
            _ => 2 + jpeg.get(at + 2..at + 4).map_or(0, length), // a segment
        };
    }
    false
}

/// A profile that makes no sense changes nothing.
fn to_srgb(image: DynamicImage, profile: &[u8]) -> DynamicImage {
    let layout = if image.color().has_alpha() { Layout::Rgba } else { Layout::Rgb };
    let (srgb, options) = (ColorProfile::new_srgb(), TransformOptions::default());
    let change = ColorProfile::new_from_slice(profile)
        .and_then(|it| it.create_transform_8bit(layout, &srgb, layout, options));
    let (Ok(change), mut changed) = (change, image.clone()) else { return image };
    let changes = match &mut changed {
        DynamicImage::ImageRgb8(new) => change.transform(image.as_bytes(), new),
        DynamicImage::ImageRgba8(new) => change.transform(image.as_bytes(), new),
        _ => return image,
    };
    if changes.is_ok() { changed } else { image }
}

/// Nobody can look through a JPEG.
fn on_white(image: &DynamicImage) -> RgbImage {
    let mut white = RgbaImage::from_pixel(image.width(), image.height(), Rgba([255; 4]));
    overlay(&mut white, image, 0, 0);
    DynamicImage::from(white).into_rgb8()
}

fn encode(image: &DynamicImage, format: &str, quality: u8) -> anyhow::Result<Vec<u8>> {
    let (width, height, mut file) = (image.width(), image.height(), Vec::new());
    match format {
        "jpeg" => {
            let mut encoder = Encoder::new(&mut file, quality);
            encoder.set_sampling_factor(SamplingFactor::F_2_2);
            encoder.set_progressive(true);
            encoder.set_optimized_huffman_tables(true);
            let (width, height) = (width.try_into()?, height.try_into()?);
            encoder.encode(&on_white(image), width, height, ColorType::Rgb)?;
        }
        "webp" => {
            let is_clear = image.color().has_alpha();
            let layout = if is_clear { PixelLayout::Rgba } else { PixelLayout::Rgb };
            let encoder = webp::Encoder::new(image.as_bytes(), layout, width, height);
            let written = encoder.encode_simple(false, quality.into());
            file.extend_from_slice(&written.map_err(|error| anyhow!("WebP: {error:?}"))?);
        }
        _ => {
            let quality = quality.saturating_sub(15); // the same number means more here
            let encoder = AvifEncoder::new_with_speed_quality(&mut file, AVIF_SPEED, quality);
            encoder.write_image(image.as_bytes(), width, height, image.color().into())?;
        }
    }
    Ok(file)
}
