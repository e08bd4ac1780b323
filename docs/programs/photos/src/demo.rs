//! A few pictures of our own, so that there is something to see: hills behind hills, each paler than the one before it.

use std::{f32::consts::TAU, io::Write as _, thread::available_parallelism};

use fork_join::CpuPool;
use jpeg_encoder::{ColorType, Encoder, EncodingError};
use rayon::prelude::*;
use tokio::task::block_in_place;

use crate::{desk::Desk, store::New};

type Colour = [f32; 3];
/// Its name and size; the colours above, at the horizon and of the nearest hill; where the sun is, and how large, in
/// heights of the picture; how many hills, and how jagged.
type Scene = (String, (u16, u16), [Colour; 3], [f32; 3], usize, f32);

pub(crate) async fn send(desk: &Desk) -> anyhow::Result<()> {
    let pool = CpuPool::new(available_parallelism()?.get(), 1)?;
    for scene in serde_json::from_str::<Vec<Scene>>(include_str!("../scenes.json"))? {
        let name = format!("{}.jpg", scene.0);
        let photo = pool.run(move || to_jpeg(&scene)).await?;

        let mut picture = New::begin(&desk.store.originals)?;
        block_in_place(|| picture.write_all(&photo))?;
        desk.take_in(picture, &name).await?;
    }
    Ok(())
}

fn to_jpeg(scene: &Scene) -> Result<Vec<u8>, EncodingError> {
    let (width, height) = scene.1;
    let mut jpeg = Vec::new();
    Encoder::new(&mut jpeg, 92).encode(&paint(scene), width, height, ColorType::Rgb)?;
    Ok(jpeg)
}

/// Returns the RGB bytes of the scene, whose rows are painted in parallel.
fn paint(&(_, (width, height), [above, horizon, nearest], sun, hills, rough): &Scene) -> Vec<u8> {
    let high = f32::from(height);
    let near = |hill: usize| (hill + 1) as f32 / hills as f32;
    // How far down a hill begins.
    let ridge = |x: f32, hill: usize| {
        let wave = |octave: i32| {
            let often = 0.35 * 1.9_f32.powi(octave) * (1.4 - 0.5 * near(hill)) * TAU;
            let shift = (hill as f32 * 5.3 + sun[0] * 17.0) * (octave + 1) as f32;
            let wave = (x * often + shift).sin();
            // A fold in each wave makes a summit of it.
            let wave = wave * (1.0 - rough) + (1.0 - 2.0 * wave.abs()) * rough;
            wave * (0.42 + rough * 0.3).powi(octave)
        };
        0.42 + near(hill) * 0.42 - (0..7).map(wave).sum::<f32>() * 0.075
    };
    let ridges = |x: u16| (0..hills).map(|hill| ridge(f32::from(x) / high, hill)).collect();
    let ridges: Vec<Vec<_>> = (0..width).map(ridges).collect();
    let pixel = |x: u32, y: u32| {
        let (down, ridges) = (y as f32 / high, &ridges[x as usize]);
        let away = (x as f32 / high - sun[0]).hypot(down - sun[1]);
        let glow = (-away * 4.5).exp() * 0.55;
        let colour = if let Some(hill) = ridges.iter().rposition(|ridge| down > *ridge) {
            let near = near(hill).powf(1.25);
            let mist = ((down - ridges[hill]) * 1.6).min(0.3) * (1.0 - near * 0.6);
            mix(mix(horizon, nearest, (near - mist).max(0.06)), horizon, glow * 0.35)
        } else {
            let sky = mix(above, horizon, (down * 1.75).min(1.0).powf(1.3));
            mix(sky, [255.0, 247.0, 228.0], ((sun[2] - away) * 400.0).clamp(glow, 1.0))
        };
        // Without a little noise one would see stripes in the sky.
        let noise = ((x * 7_919) ^ (y * 104_729)).wrapping_mul(0x9e37_79b1) >> 30;
        colour.map(|value| (value + noise as f32 - 1.5).clamp(0.0, 255.0) as u8)
    };
    let row = |y| (0..u32::from(width)).flat_map(move |x| pixel(x, y));
    (0..u32::from(height)).into_par_iter().flat_map_iter(row).collect()
}

fn mix(one: Colour, other: Colour, part: f32) -> Colour {
    [0, 1, 2].map(|i| one[i] + (other[i] - one[i]) * part)
}
