//! Paints the demo's pictures: rows of hills, each paler than the one in front of it.
//!
//! The factors in the formulas have no deeper meaning. They were chosen to look good.

use std::array;
use std::f32::consts::TAU;
use std::io::Write as _;
use std::thread::available_parallelism;

use anyhow::Result;
use fork_join::CpuPool;
use jpeg_encoder::{ColorType, Encoder};
use rayon::prelude::*;
use serde::Deserialize;
use tokio::task::block_in_place;

use crate::coordinator::Coordinator;
use crate::disk::NewFile;

type Colour = [f32; 3];

const JPEG_QUALITY: u8 = 92;
/// The number of waves that add up to a hill's outline.
const OCTAVES: i32 = 7;
const SUNLIGHT: Colour = [255.0, 247.0, 228.0];

/// A landscape from `scenes.json`. Positions and distances are fractions of its height.
#[derive(Deserialize)]
struct Scene {
    name: String,
    width: u16,
    height: u16,
    sky: Colour,
    horizon: Colour,
    foreground: Colour,
    sun: Sun,
    hills: usize,
    /// From 0 for round hills to 1 for pointed ones.
    roughness: f32,
}

#[derive(Deserialize)]
struct Sun {
    x: f32,
    y: f32,
    radius: f32,
}

pub(crate) async fn add_pictures(coordinator: &Coordinator) -> Result<()> {
    let pool = CpuPool::new(available_parallelism()?.get(), 1)?;
    let scenes: Vec<Scene> = serde_json::from_str(include_str!("../scenes.json"))?;
    for scene in scenes {
        let name = format!("{}.jpg", scene.name);
        let jpeg = pool.run(move || scene.to_jpeg()).await?;

        let mut original = NewFile::create(&coordinator.store.originals)?;
        block_in_place(|| original.write_all(&jpeg))?;
        coordinator.add(original, &name).await?;
    }
    Ok(())
}

impl Scene {
    /// Paints the rows in parallel.
    fn to_jpeg(&self) -> Result<Vec<u8>> {
        let ridges: Vec<_> = (0..self.width).map(|column| self.ridges(column)).collect();
        let paint_row = |row| {
            let columns = (0..self.width).zip(&ridges);
            columns.flat_map(move |(column, ridges)| self.pixel(column, row, ridges))
        };
        let pixels: Vec<u8> = (0..self.height).into_par_iter().flat_map_iter(paint_row).collect();

        let mut jpeg = Vec::new();
        let encoder = Encoder::new(&mut jpeg, JPEG_QUALITY);
        encoder.encode(&pixels, self.width, self.height, ColorType::Rgb)?;
        Ok(jpeg)
    }

    /// Returns how far from the top each hill starts in a column, from the back to the front.
    fn ridges(&self, column: u16) -> Vec<f32> {
        let x = f32::from(column) / f32::from(self.height);
        let ridge = |hill| {
            let elevation: f32 = (0..OCTAVES).map(|octave| self.wave(x, hill, octave)).sum();
            0.42 + self.nearness(hill) * 0.42 - elevation * 0.075
        };
        (0..self.hills).map(ridge).collect()
    }

    /// Returns one of the waves that add up to a hill's outline. Higher octaves add finer detail.
    fn wave(&self, x: f32, hill: usize, octave: i32) -> f32 {
        let frequency = 0.35 * 1.9_f32.powi(octave) * (1.4 - 0.5 * self.nearness(hill)) * TAU;
        let phase = (hill as f32 * 5.3 + self.sun.x * 17.0) * (octave + 1) as f32;
        let round = (x * frequency + phase).sin();
        let pointed = 1.0 - 2.0 * round.abs();
        let amplitude = (0.42 + self.roughness * 0.3).powi(octave);
        (round * (1.0 - self.roughness) + pointed * self.roughness) * amplitude
    }

    fn nearness(&self, hill: usize) -> f32 {
        (hill + 1) as f32 / self.hills as f32
    }

    fn pixel(&self, column: u16, row: u16, ridges: &[f32]) -> [u8; 3] {
        let x = f32::from(column) / f32::from(self.height);
        let y = f32::from(row) / f32::from(self.height);
        let sun_distance = (x - self.sun.x).hypot(y - self.sun.y);
        let glow = (-sun_distance * 4.5).exp() * 0.55;

        let colour = if let Some(hill) = ridges.iter().rposition(|&ridge| y > ridge) {
            let nearness = self.nearness(hill).powf(1.25);
            let mist = ((y - ridges[hill]) * 1.6).min(0.3) * (1.0 - nearness * 0.6);
            let ground = mix(self.horizon, self.foreground, (nearness - mist).max(0.06));
            mix(ground, self.horizon, glow * 0.35)
        } else {
            let sky = mix(self.sky, self.horizon, (y * 1.75).min(1.0).powf(1.3));
            mix(sky, SUNLIGHT, ((self.sun.radius - sun_distance) * 400.0).clamp(glow, 1.0))
        };

        // Without a little noise, the sky would have visible bands.
        let seed = (u32::from(column) * 7_919) ^ (u32::from(row) * 104_729);
        let noise = (seed.wrapping_mul(0x9e37_79b1) >> 30) as f32 - 1.5;
        colour.map(|channel| (channel + noise).clamp(0.0, 255.0) as u8)
    }
}

fn mix(from: Colour, to: Colour, fraction: f32) -> Colour {
    array::from_fn(|channel| from[channel] + (to[channel] - from[channel]) * fraction)
}
