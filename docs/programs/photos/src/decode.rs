//! Decodes an original to sRGB, and rejects the files that would come out wrong.

use std::io::Cursor;
use std::ops::Range;

use anyhow::{Context as _, Result, ensure};
use fast_image_resize::Resizer;
use image::codecs::{gif::GifDecoder, png::PngDecoder, webp::WebPDecoder};
use image::metadata::Orientation::{self, Rotate90, Rotate90FlipH, Rotate270, Rotate270FlipH};
use image::{AnimationDecoder as _, DynamicImage, ImageDecoder as _, ImageFormat, ImageReader};
use moxcms::{ColorProfile, DataColorSpace, Layout, TransformOptions};

const MAX_PIXELS: u64 = 120_000_000;
/// The bytes of an ICC profile that name its colour space.
const ICC_COLOUR_SPACE: Range<usize> = 16..20;
/// The bytes that read `ftyp` in the container format that HEIC and AVIF share.
const FIRST_BOX_TYPE: Range<usize> = 4..8;
/// The second byte of the marker that ends a JPEG. Every marker starts with `0xff`.
const END_OF_IMAGE: u8 = 0xd9;
const MARKER_BYTES: usize = 2;

#[derive(Clone, Copy)]
pub(crate) struct Size {
    pub(crate) width: u32,
    pub(crate) height: u32,
}

/// A decoded picture. It is only rotated after resizing, when it has fewer pixels.
pub(crate) struct Original {
    /// Either RGB or RGBA, with eight bits per channel.
    image: DynamicImage,
    orientation: Orientation,
}

impl Original {
    pub(crate) fn decode(bytes: Vec<u8>) -> Result<Self> {
        let format = supported_format(&bytes)?;
        let mut reader = ImageReader::with_format(Cursor::new(bytes), format);
        // The process has its own memory limit.
        reader.no_limits();
        let mut decoder = reader.into_decoder()?;
        let (width, height) = decoder.dimensions();
        let pixels = u64::from(width) * u64::from(height);
        ensure!(pixels <= MAX_PIXELS, "{width} x {height} pixels are too many");

        let orientation = decoder.orientation().unwrap_or(Orientation::NoTransforms);
        let profile = decoder.icc_profile().ok().flatten();
        // The decoder converts CMYK to RGB without the profile, which gives wrong colours.
        let colour_space = profile.as_ref().and_then(|profile| profile.get(ICC_COLOUR_SPACE));
        ensure!(
            colour_space != Some(b"CMYK"),
            "CMYK with a colour profile is not supported: save it as RGB"
        );

        let image = to_eight_bits(DynamicImage::from_decoder(decoder)?);
        let converted = profile.and_then(|profile| to_srgb(&image, &profile));
        Ok(Self { image: converted.unwrap_or(image), orientation })
    }

    /// Returns the size of the upright picture.
    pub(crate) fn size(&self) -> Size {
        self.rotate(Size { width: self.image.width(), height: self.image.height() })
    }

    /// Returns the upright picture in another size.
    pub(crate) fn resize(&self, size: Size) -> Result<DynamicImage> {
        let Size { width, height } = self.rotate(size);
        let mut resized = DynamicImage::new(width, height, self.image.color());
        Resizer::new().resize(&self.image, &mut resized, None)?;
        resized.apply_orientation(self.orientation);
        Ok(resized)
    }

    /// Converts between the stored size and the upright one, in either direction.
    fn rotate(&self, size: Size) -> Size {
        match self.orientation {
            Rotate90 | Rotate270 | Rotate90FlipH | Rotate270FlipH => {
                Size { width: size.height, height: size.width }
            }
            _ => size,
        }
    }
}

/// Detects the format, and rejects animations and truncated files.
fn supported_format(bytes: &[u8]) -> Result<ImageFormat> {
    let is_heic_or_avif = bytes.get(FIRST_BOX_TYPE) == Some(b"ftyp");
    ensure!(!is_heic_or_avif, "HEIC and AVIF are not supported: save it as JPEG");
    let format = image::guess_format(bytes).ok();
    let format = format.context("this is not a picture in JPEG, PNG, WebP or GIF format")?;

    let file = Cursor::new(bytes);
    let is_animated = match format {
        ImageFormat::Gif => matches!(GifDecoder::new(file)?.into_frames().nth(1), Some(Ok(_))),
        ImageFormat::Png => PngDecoder::new(file)?.is_apng()?,
        ImageFormat::WebP => WebPDecoder::new(file)?.has_animation(),
        _ => false,
    };
    ensure!(!is_animated, "an animation would lose its frames: use the file as it is");
    ensure!(format != ImageFormat::Jpeg || is_complete_jpeg(bytes), "the file is truncated");
    Ok(format)
}

/// Looks for the end marker, because the decoder silently paints a missing part grey.
fn is_complete_jpeg(jpeg: &[u8]) -> bool {
    let pair_at = |position: usize| jpeg.get(position..)?.first_chunk::<2>().copied();
    let mut position = 0;
    while let Some(pair) = pair_at(position) {
        position += match pair {
            [0xff, END_OF_IMAGE] => return true,
            // This is padding or compressed data.
            [0xff, 0xff] | [0..0xff, _] => 1,
            // These markers have no content.
            [0xff, 0 | 1 | 0xd0..=0xd8] => MARKER_BYTES,
            // A segment is skipped, because it may contain a thumbnail with its own end marker.
            _ => {
                let Some(length) = pair_at(position + MARKER_BYTES) else { return false };
                MARKER_BYTES + usize::from(u16::from_be_bytes(length))
            }
        };
    }
    false
}

/// Keeps an alpha channel only if some pixel is transparent.
fn to_eight_bits(image: DynamicImage) -> DynamicImage {
    if !image.color().has_alpha() {
        return image.into_rgb8().into();
    }
    let rgba = image.into_rgba8();
    let is_opaque = rgba.pixels().all(|pixel| pixel[3] == u8::MAX);
    let image = DynamicImage::from(rgba);
    if is_opaque { image.into_rgb8().into() } else { image }
}

/// Returns `None` if the profile is invalid. Browsers ignore such a profile too.
fn to_srgb(image: &DynamicImage, profile: &[u8]) -> Option<DynamicImage> {
    let layout = if image.color().has_alpha() { Layout::Rgba } else { Layout::Rgb };
    let profile = ColorProfile::new_from_slice(profile).ok()?;
    // A grey picture was expanded to RGB, but its profile expects one channel.
    let (source_layout, source) = match (profile.color_space, layout) {
        (DataColorSpace::Gray, Layout::Rgb) => {
            (Layout::Gray, &DynamicImage::from(image.to_luma8()))
        }
        (DataColorSpace::Gray, _) => {
            (Layout::GrayAlpha, &DynamicImage::from(image.to_luma_alpha8()))
        }
        _ => (layout, image),
    };
    let srgb = ColorProfile::new_srgb();
    let options = TransformOptions::default();
    let transform = profile.create_transform_8bit(source_layout, &srgb, layout, options).ok()?;

    let mut converted = image.clone();
    let pixels: &mut [u8] = match &mut converted {
        DynamicImage::ImageRgb8(rgb) => rgb,
        DynamicImage::ImageRgba8(rgba) => rgba,
        _ => return None,
    };
    transform.transform(source.as_bytes(), pixels).ok()?;
    Some(converted)
}
