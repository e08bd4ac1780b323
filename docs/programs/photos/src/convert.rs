//! The child process that converts one picture. It is the only code that touches untrusted pixels.
//!
//! It reads the original from standard input, and writes the [`Results`] to standard output.

use std::io::{Read as _, Write as _, stdin, stdout};
use std::process::exit;
use std::sync::Arc;
use std::thread::{self, available_parallelism};

use anyhow::{Context as _, Result, anyhow};
use image::codecs::avif::AvifEncoder;
use image::{DynamicImage, ImageEncoder as _, Rgb, RgbImage, Rgba, RgbaImage, imageops};
use jpeg_encoder::{ColorType, SamplingFactor};
use rlimit::Resource;
use webp::PixelLayout;
use worker_pool::Pool;

use crate::decode::{Original, Size};
use crate::picture::{Format, Rendition, Step};
use crate::protocol::{Results, Task, file_name};

/// The command-line option that starts a child process.
pub(crate) const OPTION: &str = "--convert";
/// The exit code for a picture that can never be converted. After any other failure, it is retried.
pub(crate) const BAD_PICTURE: i32 = 3;
/// The stack of each thread counts towards the memory limit.
const MAX_THREADS: usize = 8;
/// WebP allows only slightly more.
const MAX_HEIGHT: u32 = 16_000;
/// On a scale up to 10. The next slower setting saves 2 % of the bytes and takes twice as long.
const AVIF_SPEED: u8 = 9;
/// AVIF looks as good as JPEG at a quality setting that is this much lower.
const AVIF_QUALITY_OFFSET: u8 = 15;

/// Limits the resources of this process, and then converts the picture.
pub(crate) fn run(task: &Task) -> Result<()> {
    let memory_bytes = task.plan.memory << 20;
    Resource::DATA.set(memory_bytes, memory_bytes)?;
    // The soft limit is lower than the hard one, so that its signal tells the worker what happened.
    Resource::CPU.set(task.plan.seconds, task.plan.seconds + 1)?;
    Resource::CORE.set(0, 0)?;

    let mut original = vec![0; task.bytes];
    stdin().read_exact(&mut original)?;
    // The worker keeps the pipe open, so this read only returns if the worker has been killed.
    thread::spawn(|| {
        let _ = stdin().read(&mut [0]);
        exit(1);
    });

    let threads = available_parallelism()?.get().min(MAX_THREADS);
    let pool = Pool::with_name("encode", threads, 1);
    let pool = pool.context("cannot start the encoder threads")?;
    let results = convert(task, original, &pool).unwrap_or_else(|error| {
        eprintln!("{error:#}");
        exit(BAD_PICTURE)
    });
    stdout().write_all(&results.encode()?)?;
    Ok(stdout().flush()?)
}

/// Resizes on this thread, while the pool encodes the sizes that are ready.
fn convert(task: &Task, original: Vec<u8>, pool: &Pool) -> Result<Results> {
    let original = Original::decode(original)?;
    let formats: &[Format] =
        if task.step == Step::Quick { &[Format::Webp, Format::Jpeg] } else { &[Format::Avif] };
    let quality = task.plan.quality;

    let mut jobs = Vec::new();
    for size in sizes(original.size(), &task.plan.widths(task.step)) {
        let resized = Arc::new(original.resize(size)?);
        for &format in formats {
            let resized = Arc::clone(&resized);
            jobs.push(pool.submit(move || encode(&resized, format, quality)));
        }
    }

    let Size { width, height } = original.size();
    let colour = average_colour(&original)?;
    let mut results = Results { width, height, colour, files: Vec::new(), contents: Vec::new() };
    for job in jobs {
        let (file, content) =
            job.join().map_err(|_| anyhow!("the picture cannot be encoded"))??;
        results.files.push(file);
        results.contents.push(content.into());
    }
    Ok(results)
}

/// Returns a size for each of the ascending `widths`, but never enlarges the picture.
fn sizes(original: Size, widths: &[u32]) -> Vec<Size> {
    let ratio = f64::from(original.height) / f64::from(original.width);
    let max_width = original.width.min((f64::from(MAX_HEIGHT) / ratio) as u32).max(1);
    let mut widths: Vec<_> = widths.iter().map(|&width| width.min(max_width)).collect();
    widths.dedup();

    let height_at = |width| ((f64::from(width) * ratio).round() as u32).max(1);
    widths.into_iter().map(|width| Size { width, height: height_at(width) }).collect()
}

fn average_colour(original: &Original) -> Result<String> {
    let pixel = original.resize(Size { width: 16, height: 16 })?.thumbnail_exact(1, 1);
    let Rgb([red, green, blue]) = *on_white(&pixel).get_pixel(0, 0);
    Ok(format!("#{red:02x}{green:02x}{blue:02x}"))
}

fn encode(image: &DynamicImage, format: Format, quality: u8) -> Result<(Rendition, Vec<u8>)> {
    let content = match format {
        Format::Jpeg => encode_jpeg(image, quality)?,
        Format::Webp => encode_webp(image, quality)?,
        Format::Avif => encode_avif(image, quality)?,
    };
    let file = Rendition {
        name: file_name(&content, format),
        format,
        width: image.width(),
        height: image.height(),
        bytes: content.len(),
        is_outdated: false,
    };
    Ok((file, content))
}

fn encode_jpeg(image: &DynamicImage, quality: u8) -> Result<Vec<u8>> {
    let mut content = Vec::new();
    let mut encoder = jpeg_encoder::Encoder::new(&mut content, quality);
    encoder.set_sampling_factor(SamplingFactor::F_2_2);
    encoder.set_progressive(true);
    encoder.set_optimized_huffman_tables(true);

    let width = image.width().try_into()?;
    let height = image.height().try_into()?;
    encoder.encode(&on_white(image), width, height, ColorType::Rgb)?;
    Ok(content)
}

fn encode_webp(image: &DynamicImage, quality: u8) -> Result<Vec<u8>> {
    let layout = if image.color().has_alpha() { PixelLayout::Rgba } else { PixelLayout::Rgb };
    let encoder = webp::Encoder::new(image.as_bytes(), layout, image.width(), image.height());
    let is_lossless = false;
    let content = encoder.encode_simple(is_lossless, quality.into());
    Ok(content.map_err(|error| anyhow!("WebP: {error:?}"))?.to_vec())
}

fn encode_avif(image: &DynamicImage, quality: u8) -> Result<Vec<u8>> {
    let quality = quality.saturating_sub(AVIF_QUALITY_OFFSET).max(1);
    let mut content = Vec::new();
    let encoder = AvifEncoder::new_with_speed_quality(&mut content, AVIF_SPEED, quality);
    encoder.write_image(image.as_bytes(), image.width(), image.height(), image.color().into())?;
    Ok(content)
}

/// Replaces transparency, which JPEG does not support, with white.
fn on_white(image: &DynamicImage) -> RgbImage {
    let mut white = RgbaImage::from_pixel(image.width(), image.height(), Rgba([255; 4]));
    imageops::overlay(&mut white, image, 0, 0);
    DynamicImage::from(white).into_rgb8()
}
