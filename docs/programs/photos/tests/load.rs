//! How fast it is: `PHOTOS_RECORD=1 cargo test -p photos --release --test load -- --ignored` measures it beside libvips,
//! and writes it down for the book. `PHOTOS_COUNT` says of how many pictures.

use std::fs;
use std::path::Path;
use std::process::Command;
use std::thread::{available_parallelism, park_timeout, scope};
use std::time::{Duration, Instant};

use image::{Rgb, RgbImage};
use jpeg_encoder::{ColorType, Encoder, SamplingFactor};

/// 12 megapixels, as most telephones have it.
const SIZE: (u16, u16) = (4_000, 3_000);

/// Hills, edges and fine grain, so that it is as hard to write as what a camera gives.
fn photo(seed: u32) -> Vec<u8> {
    let shift = seed as f32 * 1.7;
    let mut random = seed.wrapping_mul(2_654_435_761) | 1;
    let image = RgbImage::from_fn(SIZE.0.into(), SIZE.1.into(), |x, y| {
        random ^= random << 13;
        random ^= random >> 17;
        random ^= random << 5;
        let (across, down) = (x as f32 / 400.0, y as f32 / 400.0);
        let hill = (across + shift).sin() * 2.0 + (across * 3.7 + shift).sin() * 0.6 + 4.0;
        let leaves = ((across * 41.0).sin() * (down * 37.0 + across * 9.0).sin() * 5.0).tanh();
        let light = if down > hill { 70.0 + 28.0 * leaves } else { 205.0 - down * 14.0 };
        // The sum of three is nearly what the noise of a sensor is.
        let noise = (0..3).map(|i| (random >> (8 * i) & 255) as f32).sum::<f32>() / 765.0 - 0.5;
        let colour = [0.9, 1.0, 0.8 + 0.1 * (across + down).sin()];
        Rgb(colour.map(|it| (light * it + noise * 22.0).clamp(0.0, 255.0) as u8))
    });
    let mut photo = Vec::new();
    let mut encoder = Encoder::new(&mut photo, 92);
    encoder.set_sampling_factor(SamplingFactor::F_2_2);
    encoder.encode(&image, SIZE.0, SIZE.1, ColorType::Rgb).unwrap();
    photo
}

/// Runs it, and returns pictures per second, and the most memory of all its processes together, in MiB.
fn measure(count: usize, folder: &Path, script: &str) -> (f64, u64) {
    let (start, mut most) = (Instant::now(), 0);
    let mut shell = Command::new("sh").args(["-c", script]).current_dir(folder).spawn().unwrap();
    let status = loop {
        if let Some(status) = shell.try_wait().unwrap() {
            break status;
        }
        most = most.max(memory(&shell.id().to_string()));
        park_timeout(Duration::from_millis(50));
    };
    assert!(status.success(), "{script}");
    (count as f64 / start.elapsed().as_secs_f64(), most >> 10)
}

/// Of a process and its children, in KiB. What they share counts once.
fn memory(process: &str) -> u64 {
    let read =
        |file: &str| fs::read_to_string(format!("/proc/{process}/{file}")).unwrap_or_default();
    let own = read("smaps_rollup");
    let own =
        own.lines().find_map(|it| it.strip_prefix("Pss:")?.trim().split(' ').next()?.parse().ok());
    let threads = fs::read_dir(format!("/proc/{process}/task")).into_iter().flatten().flatten();
    let children = threads.map(|it| read(&format!("task/{}/children", it.file_name().display())));
    let children = children.map(|it| it.split_whitespace().map(memory).sum::<u64>()).sum::<u64>();
    own.unwrap_or(0) + children
}

#[test]
#[ignore = "it takes some minutes, and says something only on a quiet machine"]
fn pictures_a_second() {
    let count: usize = std::env::var("PHOTOS_COUNT").map_or(200, |it| it.parse().unwrap());
    let few = count.div_ceil(4);
    let (folder, cores) = (tempfile::tempdir().unwrap(), available_parallelism().unwrap().get());
    let here = folder.path();
    for folder in ["all", "one", "two", "vips"] {
        fs::create_dir(here.join(folder)).unwrap();
    }
    scope(|scope| {
        for core in 0..cores {
            scope.spawn(move || {
                for number in (core..count).step_by(cores) {
                    let name = |folder| here.join(format!("{folder}/{number}.jpg"));
                    fs::write(name("all"), photo(number as u32)).unwrap();
                    for folder in ["one", "two"].iter().filter(|_| number < few) {
                        fs::hard_link(name("all"), name(folder)).unwrap();
                    }
                }
            });
        }
    });
    let photos = env!("CARGO_BIN_EXE_photos");
    let (ours, memory) = measure(count, here, &format!("exec {photos} all"));
    // The same files by libvips, which makes each size once.
    let one = "for width in 400 800 1600 2400; do
            vips thumbnail all/$1.jpg vips/$1-$width.v $width
            for as in 'jpg[Q=80,strip,interlace,optimize-coding]' 'webp[Q=80,strip]' 'avif[Q=65,strip,effort=2]'; do
                case $width$as in 2400avif*) ;; *) vips copy vips/$1-$width.v \"vips/$1-$width.$as\";; esac
            done
            rm vips/$1-$width.v
        done";
    fs::write(here.join("one.sh"), one).unwrap();
    let each = format!("seq 0 {} | VIPS_CONCURRENCY=1 xargs -P {cores} -n 1 sh one.sh", count - 1);
    let (theirs, their_memory) = measure(count, here, &each);
    // A process with one core, and then another one that helps it from the next.
    let (alone, _) = measure(few, here, &format!("exec taskset -c 0 {photos} one"));
    let help = format!(
        "taskset -c 0 {photos} two >said & first=$!; until grep -qs Drop said; do :; done
         taskset -c 1 {photos} work $(head -n 1 said) & wait $first && kill $!"
    );
    let (helped, _) = measure(few, here, &help);
    let size = |folder: &str, ending: &str| {
        let files = fs::read_dir(here.join(folder)).unwrap().map(Result::unwrap);
        let files = files.filter(|it| it.file_name().to_string_lossy().ends_with(ending));
        files.map(|it| it.metadata().unwrap().len()).sum::<u64>() / 1_000 / count as u64
    };
    let date = Command::new("date").args(["-u", "+%F"]).output().unwrap().stdout;
    let text = format!(
        "## photos\n\n{}, {cores} cores; {count} pictures of 12 megapixels, {} kB each, are each converted to 11 files.\n\n\
         | | photos | libvips |\n|---|---|---|\n\
         | pictures per second | {ours:.2} | {theirs:.2} |\n\
         | memory of all processes | {memory} MiB | {their_memory} MiB |\n\
         | JPEG per picture | {} kB | {} kB |\n\
         | WebP | {} kB | {} kB |\n\
         | AVIF | {} kB | {} kB |\n\n\
         On one core it converts {alone:.2} pictures per second, and {helped:.2} with a second process on \
         another core.\n\n",
        String::from_utf8(date).unwrap().trim(),
        size("all", "jpg"),
        size("all/photos/files", "jpeg"),
        size("vips", "jpg"),
        size("all/photos/files", "webp"),
        size("vips", "webp"),
        size("all/photos/files", "avif"),
        size("vips", "avif"),
    );
    println!("{text}");
    if std::env::var_os("PHOTOS_RECORD").is_some() {
        let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../benches/record/photos.md");
        fs::write(record, text).unwrap();
    }
}
