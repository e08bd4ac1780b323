//! Compares the speed with that of libvips, whose `vips` command must be installed:
//!
//!     PHOTOS_RECORD=1 cargo test -p photos --release --test program -- --ignored load::
//!
//! `PHOTOS_RECORD` writes the result into the book, and `PHOTOS_COUNT` sets the number of pictures.

use std::path::Path;
use std::process::Command;
use std::time::{Duration, Instant};
use std::{env, fs, thread};

use image::{Rgb, RgbImage};
use jpeg_encoder::{ColorType, Encoder, SamplingFactor};
use rayon::prelude::*;

use crate::harness::PHOTOS;

/// This is 12 megapixels, like the photos of most phones.
const WIDTH: u16 = 4_000;
const HEIGHT: u16 = 3_000;

/// Makes the same files from the picture `$1` as photos does, and also resizes only once per width.
const VIPS_SCRIPT: &str = r#"
    for width in 400 800 1600 2400; do
        vips thumbnail all/$1.jpg vips/$1-$width.v $width
        for format in 'jpg[Q=80,strip,interlace,optimize-coding]' 'webp[Q=80,strip]' \
            'avif[Q=65,strip,effort=2]'; do
            case $width$format in
                2400avif*) ;;
                *) vips copy vips/$1-$width.v "vips/$1-$width.$format" ;;
            esac
        done
        rm vips/$1-$width.v
    done"#;

/// Converts the folder `helped` on one core, with a second process that works on another.
const HELPED_SCRIPT: &str = r#"
    taskset -c 0 "$0" helped >output &
    coordinator=$!
    until grep -qs curl output; do :; done
    export PHOTOS_TOKEN=$(sed -n 's/^curl -u :\([^ ]*\).*/\1/p' output)
    taskset -c 1 "$0" work "$(head -n 1 output)" &
    wait $coordinator && kill $!"#;

/// The speed and the memory use of one run.
struct Measurement {
    pictures_per_second: f64,
    peak_mebibytes: u64,
}

struct Results {
    pictures: usize,
    cores: usize,
    photos: Measurement,
    vips: Measurement,
    /// Pictures per second on one core.
    alone: f64,
    /// Pictures per second on one core, with a second process on another.
    helped: f64,
}

#[test]
#[ignore = "a measurement, which takes many minutes and needs a quiet machine"]
fn pictures_per_second() {
    let count: usize = env::var("PHOTOS_COUNT").map_or(200, |count| count.parse().unwrap());
    let few = count.div_ceil(4);
    let cores = thread::available_parallelism().unwrap().get();
    let temporary = tempfile::tempdir().unwrap();
    let root = temporary.path();
    create_pictures(root, count, few);
    fs::write(root.join("vips.sh"), VIPS_SCRIPT).unwrap();

    let photos = measure(count, root, r#"exec "$0" all"#);
    let vips_on_all_cores =
        format!("seq 0 {} | VIPS_CONCURRENCY=1 xargs -P {cores} -n 1 sh vips.sh", count - 1);
    let vips = measure(count, root, &vips_on_all_cores);
    let alone = measure(few, root, r#"exec taskset -c 0 "$0" alone"#).pictures_per_second;
    let helped = measure(few, root, HELPED_SCRIPT).pictures_per_second;

    let results = Results { pictures: count, cores, photos, vips, alone, helped };
    let text = report(&results, root);
    println!("{text}");
    if env::var_os("PHOTOS_RECORD").is_some() {
        let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../benches/record/photos.md");
        fs::write(record, text).unwrap();
    }
}

/// Formats the results, and the average sizes of the files below `root`, as Markdown.
fn report(results: &Results, root: &Path) -> String {
    let Results { pictures, cores, photos, vips, alone, helped } = results;
    let average_size =
        |folder: &str, extension: &str| kilobytes(&root.join(folder), extension) / *pictures as u64;
    let date = Command::new("date").args(["-u", "+%F"]).output().unwrap().stdout;
    let date = String::from_utf8(date).unwrap();

    let mut text = format!(
        "## photos\n\n\
         {}, {cores} cores; {pictures} pictures of 12 megapixels, {} kB each, are each converted \
         to 11 files.\n\n\
         | | photos | libvips |\n|---|---|---|\n",
        date.trim(),
        average_size("all", "jpg"),
    );
    text += &format!(
        "| pictures per second | {:.2} | {:.2} |\n",
        photos.pictures_per_second, vips.pictures_per_second
    );
    text += &format!(
        "| memory of all processes | {} MiB | {} MiB |\n",
        photos.peak_mebibytes, vips.peak_mebibytes
    );
    for (label, our_extension, their_extension) in
        [("JPEG per picture", "jpeg", "jpg"), ("WebP", "webp", "webp"), ("AVIF", "avif", "avif")]
    {
        let ours = average_size("all/photos/files", our_extension);
        let theirs = average_size("vips", their_extension);
        text += &format!("| {label} | {ours} kB | {theirs} kB |\n");
    }
    text += &format!(
        "\nOn one core it converts {alone:.2} pictures per second, and {helped:.2} with a second \
         process on another core.\n\n"
    );
    text
}

/// Puts `count` pictures into the folder `all`, and a `few` of them into `alone` and `helped`.
fn create_pictures(root: &Path, count: usize, few: usize) {
    for folder in ["all", "alone", "helped", "vips"] {
        fs::create_dir(root.join(folder)).unwrap();
    }
    (0..count).into_par_iter().for_each(|number| {
        let path = |folder| root.join(format!("{folder}/{number}.jpg"));
        fs::write(path("all"), photo(number as u32)).unwrap();
        if number < few {
            fs::hard_link(path("all"), path("alone")).unwrap();
            fs::hard_link(path("all"), path("helped")).unwrap();
        }
    });
}

/// Paints hills, edges and fine grain, which are as hard to compress as a real photo.
fn photo(seed: u32) -> Vec<u8> {
    let shift = seed as f32 * 1.7;
    let mut random = fastrand::Rng::with_seed(seed.into());
    let image = RgbImage::from_fn(WIDTH.into(), HEIGHT.into(), |column, row| {
        let x = column as f32 / 400.0;
        let y = row as f32 / 400.0;
        let hill = (x + shift).sin() * 2.0 + (x * 3.7 + shift).sin() * 0.6 + 4.0;
        let leaves = ((x * 41.0).sin() * (y * 37.0 + x * 9.0).sin() * 5.0).tanh();
        let light = if y > hill { 70.0 + 28.0 * leaves } else { 205.0 - y * 14.0 };
        // The mean of three random numbers is distributed much like a sensor's noise.
        let noise = (random.f32() + random.f32() + random.f32()) / 3.0 - 0.5;
        let tint = [0.9, 1.0, 0.8 + 0.1 * (x + y).sin()];
        Rgb(tint.map(|channel| (light * channel + noise * 22.0).clamp(0.0, 255.0) as u8))
    });
    let mut jpeg = Vec::new();
    let mut encoder = Encoder::new(&mut jpeg, 92);
    encoder.set_sampling_factor(SamplingFactor::F_2_2);
    encoder.encode(&image, WIDTH, HEIGHT, ColorType::Rgb).unwrap();
    jpeg
}

/// Times a shell script, in which `$0` is the program, and samples its memory use while it runs.
fn measure(pictures: usize, folder: &Path, script: &str) -> Measurement {
    let start = Instant::now();
    let mut peak_kibibytes = 0;
    let mut command = Command::new("sh");
    let mut shell = command.args(["-c", script, PHOTOS]).current_dir(folder).spawn().unwrap();
    while shell.try_wait().unwrap().is_none() {
        peak_kibibytes = peak_kibibytes.max(memory(&shell.id().to_string()));
        thread::park_timeout(Duration::from_millis(50));
    }
    assert!(shell.wait().unwrap().success(), "{script}");
    let pictures_per_second = pictures as f64 / start.elapsed().as_secs_f64();
    Measurement { pictures_per_second, peak_mebibytes: peak_kibibytes / 1024 }
}

/// Returns the memory of a process and its descendants in KiB. Shared pages count once.
///
/// A process may exit at any moment, so whatever cannot be read counts as zero.
fn memory(pid: &str) -> u64 {
    let process = Path::new("/proc").join(pid);
    let summary = fs::read_to_string(process.join("smaps_rollup")).unwrap_or_default();
    let own = summary.lines().find_map(|line| line.strip_prefix("Pss:")?.strip_suffix("kB"));
    let mut total = own.map_or(0, |kibibytes| kibibytes.trim().parse().unwrap());

    let Ok(threads) = fs::read_dir(process.join("task")) else { return total };
    for thread in threads.filter_map(Result::ok) {
        let children = fs::read_to_string(thread.path().join("children")).unwrap_or_default();
        total += children.split_whitespace().map(memory).sum::<u64>();
    }
    total
}

/// Returns the total size of the files in a folder that have this extension.
fn kilobytes(folder: &Path, extension: &str) -> u64 {
    let paths = fs::read_dir(folder).unwrap().map(|entry| entry.unwrap().path());
    let matching = paths.filter(|path| path.extension().is_some_and(|found| found == extension));
    matching.map(|path| path.metadata().unwrap().len()).sum::<u64>() / 1_000
}
