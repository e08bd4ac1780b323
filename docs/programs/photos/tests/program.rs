//! The program as its users run it, with pictures that are good, bad and meant to do harm.

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Cursor, Write as _};
use std::net::TcpStream;
use std::path::Path;
use std::process::{Child, ChildStdout, Command, Output, Stdio};
use std::sync::LazyLock;
use std::time::{Duration, Instant};

use image::{ImageFormat, Rgb, RgbImage};
use jpeg_encoder::{ColorType, Encoder};
use reqwest::{Client, Method, RequestBuilder, Response, StatusCode};
use serde_json::{Value, json};
use sha2::{Digest as _, Sha256};
use tempfile::tempdir;
use tokio::time::timeout;

/// Far more than anything here takes.
const PATIENCE: Duration = Duration::from_mins(3);
const TOKEN: &str = "hunter2 hunter2 hunter2";
/// What the camera has written into a picture: how it was held, and where.
const PLACE: &str = "47.3769 N, 8.5417 E";
const RESULT: &[u8] = b"not even a picture";
const SMALL: &str = "[picture]\nwidths = [100, 200]";

/// Each test has a runtime of its own, so no connection is kept.
static CLIENT: LazyLock<Client> =
    LazyLock::new(|| Client::builder().pool_max_idle_per_host(0).build().unwrap());

struct Program {
    child: Child,
    url: String,
    output: BufReader<ChildStdout>,
}

impl Program {
    fn start(folder: &Path, listen: &str, workers: usize, more: &str) -> Self {
        let config = format!("listen = '{listen}'\ntoken = '{TOKEN}'\nworkers = {workers}\n{more}");
        fs::write(folder.join("photos.toml"), config).unwrap();
        Self::run(folder, "photos.toml")
    }

    /// Its first line ends with an address.
    fn run(folder: &Path, arguments: &str) -> Self {
        let run = format!("exec {} {arguments} 2>>errors", env!("CARGO_BIN_EXE_photos"));
        let mut command = Command::new("sh");
        command.args(["-c", &run]).env("PHOTOS_TOKEN", TOKEN).current_dir(folder);
        let mut child = command.stdout(Stdio::piped()).spawn().unwrap();
        let mut output = BufReader::new(child.stdout.take().unwrap());
        let mut line = String::new();
        output.read_line(&mut line).unwrap();
        let url = line.split_whitespace().last().unwrap_or_default().to_owned();
        assert!(url.starts_with("http"), "{}", errors(folder));
        Self { child, url, output }
    }

    fn address(&self) -> &str {
        self.url.trim_start_matches("http://").trim_end_matches('/')
    }

    fn ask(&self, method: Method, path: &str) -> RequestBuilder {
        CLIENT.request(method, format!("{}{path}", self.url)).bearer_auth(TOKEN)
    }

    /// Waits for its tag.
    async fn add(&self, name: &str, photo: Vec<u8>) -> Response {
        let sent = self.ask(Method::PUT, name).body(photo).send();
        timeout(PATIENCE, sent).await.expect("it is never done").unwrap()
    }

    /// Sends it, and does not wait for its tag.
    async fn send(&self, name: &str, photo: Vec<u8>) -> StatusCode {
        let sent = self.ask(Method::PUT, name).header("prefer", "respond-async").body(photo);
        sent.send().await.unwrap().status()
    }

    /// What a worker gets.
    async fn take(&self) -> Value {
        let take = async {
            loop {
                let answer = self.ask(Method::POST, "jobs/any").send().await.unwrap();
                if answer.status() == StatusCode::OK {
                    return serde_json::from_slice(&answer.bytes().await.unwrap()).unwrap();
                }
            }
        };
        timeout(PATIENCE, take).await.expect("there is nothing to do")
    }

    /// As a worker does it, whose only file is named for [`RESULT`].
    async fn bring(&self, offer: &Value, content: &[u8]) -> StatusCode {
        let (name, bytes) = (format!("{}.webp", hash(RESULT)), content.len());
        let file =
            json!({ "name": name, "format": "webp", "width": 1, "height": 1, "bytes": bytes });
        let list = json!([1, 1, "#ffffff", [file]]).to_string();
        let path = format!("jobs/results/{}", offer["ticket"].as_str().unwrap());
        let body = [list.as_bytes(), b"\n", content].concat();
        self.ask(Method::POST, &path).body(body).send().await.unwrap().status()
    }

    /// Until the page has these words.
    async fn sees(&self, words: &str) -> String {
        let end = Instant::now() + PATIENCE;
        loop {
            let page = self.ask(Method::GET, "").send().await.unwrap().text().await.unwrap();
            if page.contains(words) {
                return page;
            }
            assert!(Instant::now() < end, "no {words:?} in {page}");
            let _ = timeout(Duration::from_millis(50), std::future::pending::<()>()).await;
        }
    }

    fn signal(&mut self, signal: &str) {
        let kill = format!("kill -{signal} {}", self.child.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

fn errors(folder: &Path) -> String {
    fs::read_to_string(folder.join("errors")).unwrap_or_default()
}

/// Red above and blue below, taken with the camera held upright.
fn photo(number: u16) -> Vec<u8> {
    let (width, height) = (240 + number, 160);
    let image = RgbImage::from_fn(width.into(), height.into(), |x, _| {
        Rgb(if x < u32::from(width / 2) { [220, 20, 20] } else { [20, 20, 220] })
    });
    // Two entries: a description, and that the left side is above.
    let mut exif = b"II*\0\x08\0\0\0\x02\0".to_vec();
    exif.extend([0x0e, 1, 2, 0, PLACE.len() as u8, 0, 0, 0, 38, 0, 0, 0]);
    exif.extend([0x12, 1, 3, 0, 1, 0, 0, 0, 6, 0, 0, 0]);
    exif.extend([0; 4]);
    exif.extend(PLACE.bytes());
    let mut photo = Vec::new();
    let mut encoder = Encoder::new(&mut photo, 90);
    encoder.add_exif_metadata(&exif).unwrap();
    encoder.encode(&image, width, height, ColorType::Rgb).unwrap();
    photo
}

fn hash(content: &[u8]) -> String {
    format!("{:032x}", u128::from_be_bytes(*Sha256::digest(content).first_chunk().unwrap()))
}

/// A file's name is the hash of its content, so none is damaged.
fn check(name: &str, content: &[u8]) {
    let hash = hash(content);
    assert_eq!(name.split('.').next(), Some(&*hash), "{name} is damaged");
    let has = |words: &str| content.windows(words.len()).any(|it| it == words.as_bytes());
    assert!(!has("Exif") && !has(PLACE), "{name} tells where it was taken");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_picture_gives_all_its_files_the_right_way_up_and_tells_no_place() {
    let folder = tempdir().unwrap();
    let program = Program::start(folder.path(), "127.0.0.1:0", 1, SMALL);
    let photo = photo(0);
    assert!(photo.windows(PLACE.len()).any(|it| it == PLACE.as_bytes()));
    let answer = program.add("My%20photo.jpg", photo.clone()).await;
    assert_eq!(answer.status(), StatusCode::OK);
    let tag = answer.text().await.unwrap();
    assert!(tag.contains("alt=\"My photo\""), "{tag}");
    let files: BTreeSet<_> =
        tag.split(['"', ' ', ',']).filter(|it| it.contains("/files/")).collect();
    assert_eq!(files.len(), 6, "{tag}");
    for file in files {
        let answer = CLIENT.get(file).send().await.unwrap();
        assert!(answer.headers()["cache-control"].to_str().unwrap().contains("immutable"));
        let content = answer.bytes().await.unwrap();
        check(file.rsplit('/').next().unwrap(), &content);
        if file.ends_with("avif") {
            // No decoder here knows it, but its size stands in a box of its own.
            let size = content.windows(4).position(|it| it == b"ispe").unwrap() + 8;
            let size = content[size..size + 8].to_vec();
            assert!(
                [[100, 150], [160, 240]].iter().any(|it| size == [0, 0, 0, it[0], 0, 0, 0, it[1]])
            );
            continue;
        }
        let image = image::load_from_memory(&content).unwrap().into_rgb8();
        assert!([(100, 150), (160, 240)].contains(&image.dimensions()), "{:?}", image.dimensions());
        let Rgb([above, _, _]) = image.get_pixel(50, 20);
        let Rgb([_, _, below]) = image.get_pixel(50, 130);
        assert!(*above > 180 && *below > 180, "{file} is not the right way up");
    }
    // The same picture is there already.
    assert_eq!(program.add("again.jpg", photo).await.text().await.unwrap(), tag);
    program.sees("1 picture in all sizes").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn bad_pictures_are_set_aside_and_nothing_else_notices() {
    let folder = tempdir().unwrap();
    let limits = format!("{SMALL}\nmemory = 100");
    let program = Program::start(folder.path(), "127.0.0.1:0", 1, &limits);
    // So many pixels that none would have the memory.
    let mut bomb = Cursor::new(Vec::new());
    RgbImage::new(1, 1).write_to(&mut bomb, ImageFormat::Png).unwrap();
    let mut bomb = bomb.into_inner();
    bomb[16..24].copy_from_slice(&[0, 0, 0xea, 0x60, 0, 0, 0xea, 0x60]);
    let sum = crc32(&bomb[12..29]).to_be_bytes();
    bomb[29..33].copy_from_slice(&sum);
    let mut hungry = Cursor::new(Vec::new());
    RgbImage::new(7_000, 7_000).write_to(&mut hungry, ImageFormat::Png).unwrap();
    let whole = photo(0);
    for (name, bytes, words) in [
        ("bomb.png", bomb, "60000 x 60000 pixels are too many"),
        ("cut.jpg", whole[..whole.len() / 2].to_vec(), "the file is cut off"),
        ("text.jpg", b"Dear Anna, here are the pictures".to_vec(), "this is no picture"),
        ("empty.jpg", Vec::new(), "this is no picture"),
        ("phone.heic", b"\0\0\0\x18ftypheic....".to_vec(), "HEIC"),
        ("hungry.png", hungry.into_inner(), "it needs more than 100 MB"),
    ] {
        let answer = program.add(name, bytes).await;
        assert_eq!(answer.status(), StatusCode::UNPROCESSABLE_ENTITY, "{name}");
        let why = answer.text().await.unwrap();
        assert!(why.contains(words), "{name}: {why}");
    }
    let deaths = || errors(folder.path()).matches("it needs more than").count();
    assert_eq!(deaths(), 3, "{}", errors(folder.path()));
    assert_eq!(program.add("good.jpg", photo(1)).await.status(), StatusCode::OK);
    let page = program.sees("6 pictures set aside").await;
    let form = page.split("action=\"again/").map(|it| it.split('"').next().unwrap());
    for hash in form.skip(1) {
        let again = program.ask(Method::POST, &format!("again/{hash}")).send().await.unwrap();
        assert!(again.status().is_success());
    }
    program.sees("6 pictures set aside").await;
    assert_eq!(deaths(), 6, "it was not tried again");
}

/// As PNG has it.
fn crc32(bytes: &[u8]) -> u32 {
    !bytes.iter().fold(!0, |sum, byte| {
        (0..8).fold(sum ^ u32::from(*byte), |it, _| it >> 1 ^ (0xedb8_8320 * (it & 1)))
    })
}

#[tokio::test(flavor = "multi_thread")]
async fn whoever_is_killed_no_picture_is_lost_or_damaged() {
    const COUNT: u16 = 24;
    let folder = tempdir().unwrap();
    let mut first = Program::start(folder.path(), "127.0.0.1:0", 1, SMALL);
    let work = format!("work {}", first.url);
    let mut worker = Program::run(folder.path(), &work);
    for number in 0..COUNT {
        loop {
            let send = first.ask(Method::PUT, &format!("{number}.jpg")).body(photo(number));
            if send.header("prefer", "respond-async").send().await.is_ok() {
                break;
            }
        }
        if number % 8 == 3 {
            worker.signal("KILL");
            worker = Program::run(folder.path(), &work);
        }
        if number % 8 == 7 {
            first.signal("KILL");
            drop(first.child.wait());
            first = Program::start(folder.path(), first.address(), 1, SMALL);
        }
    }
    first.sees(&format!("{COUNT} pictures in all sizes")).await;
    let mut names = BTreeSet::new();
    for file in fs::read_dir(folder.path().join("photos/files")).unwrap() {
        let file = file.unwrap();
        let name = file.file_name().into_string().unwrap();
        check(&name, &fs::read(file.path()).unwrap());
        names.insert(name);
    }
    assert_eq!(names.len(), usize::from(COUNT) * 6);
}

#[tokio::test(flavor = "multi_thread")]
async fn who_comes_late_is_refused() {
    let folder = tempdir().unwrap();
    let program = Program::start(folder.path(), "127.0.0.1:0", 0, SMALL);
    assert_eq!(program.send("1.jpg", photo(1)).await, StatusCode::ACCEPTED);
    // The first one says nothing until its lease is over, and another has the picture.
    let (late, other) = (program.take().await, program.take().await);
    assert_eq!(late["hash"], other["hash"]);
    assert_eq!(program.bring(&late, RESULT).await, StatusCode::GONE);
    assert_eq!(fs::read_dir(folder.path().join("photos/files")).unwrap().count(), 0);
    assert_eq!(program.bring(&other, RESULT).await, StatusCode::OK);
    assert_eq!(program.bring(&other, RESULT).await, StatusCode::GONE, "it was taken twice");
}

#[tokio::test(flavor = "multi_thread")]
async fn results_that_changed_on_their_way_are_refused_and_hold_up_nothing() {
    let folder = tempdir().unwrap();
    let program = Program::start(folder.path(), "127.0.0.1:0", 0, SMALL);
    assert_eq!(program.send("1.jpg", photo(1)).await, StatusCode::ACCEPTED);
    let tries = async {
        for _ in 0..9 {
            let offer = program.take().await;
            assert!(program.bring(&offer, b"not what it was...").await.is_server_error());
        }
    };
    timeout(PATIENCE, tries).await.expect("each try is later than the one before");
}

#[tokio::test(flavor = "multi_thread")]
async fn a_picture_is_done_though_its_sender_has_gone() {
    let folder = tempdir().unwrap();
    let program = Program::start(folder.path(), "127.0.0.1:0", 1, SMALL);
    for number in 0..8 {
        let photo = photo(number);
        let mut sender = TcpStream::connect(program.address()).unwrap();
        let head = format!(
            "PUT /{number}.jpg HTTP/1.1\r\nhost: 127.0.0.1\r\nauthorization: Bearer {TOKEN}\r\n\
             content-length: {}\r\n\r\n",
            photo.len()
        );
        sender.write_all(&[head.as_bytes(), &photo].concat()).unwrap();
    }
    assert_eq!(program.add("last.jpg", photo(8)).await.status(), StatusCode::OK);
    program.sees("in all sizes").await; // and none is in work
}

#[tokio::test(flavor = "multi_thread")]
async fn a_picture_is_removed_with_all_files_that_no_other_has() {
    let folder = tempdir().unwrap();
    let program = Program::start(folder.path(), "127.0.0.1:0", 1, SMALL);
    // All results of these two are the same.
    let (one, other) = (photo(0), [photo(0), b"more".to_vec()].concat());
    let tag = program.add("photo.jpg", one.clone()).await.text().await.unwrap();
    assert_eq!(program.add("photo.jpg", other.clone()).await.text().await.unwrap(), tag);
    let count = |what| fs::read_dir(folder.path().join("photos").join(what)).unwrap().count();
    for (photo, files, words) in [(one, 6, "1 picture in all"), (other, 0, "Add your pictures")] {
        let hash = hash(&photo);
        let removed = program.ask(Method::POST, &format!("remove/{hash}")).send().await.unwrap();
        assert_eq!(removed.status(), StatusCode::OK);
        assert!(removed.text().await.unwrap().contains(words));
        assert_eq!((count("files"), count("originals")), (files, files / 6));
        let page = program.ask(Method::GET, &format!("?picture={hash}")).send().await.unwrap();
        assert_eq!(page.status(), StatusCode::NOT_FOUND);
    }
}

#[tokio::test(flavor = "multi_thread")]
async fn strangers_see_files_and_nothing_else() {
    let folder = tempdir().unwrap();
    let program = Program::start(folder.path(), "127.0.0.1:0", 0, SMALL);
    let url = &program.url;
    for (method, path) in [
        (Method::GET, ""),
        (Method::GET, "events"),
        (Method::GET, "originals/0"),
        (Method::PUT, "1.jpg"),
        (Method::POST, "jobs/any"),
    ] {
        let answer = CLIENT.request(method, format!("{url}{path}")).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::UNAUTHORIZED, "{path}");
    }
    let evil = program.ask(Method::PUT, "1.jpg").header("sec-fetch-site", "cross-site").body("1");
    assert_eq!(evil.send().await.unwrap().status(), StatusCode::FORBIDDEN);
    for path in ["files/..%2flater.db", "files/.new-1", "files/1.webp"] {
        let answer = CLIENT.get(format!("{url}{path}")).send().await.unwrap();
        assert_eq!(answer.status(), StatusCode::NOT_FOUND, "{path}");
    }
    assert_eq!(CLIENT.get(format!("{url}health")).send().await.unwrap().status(), StatusCode::OK);
}

/// Behind nginx's `proxy_pass`, a request from the internet looks just like this one.
#[tokio::test(flavor = "multi_thread")]
async fn a_local_request_needs_the_printed_token_if_none_is_configured() {
    let folder = tempdir().unwrap();
    fs::write(folder.path().join("photos.toml"), "listen = '127.0.0.1:0'\nworkers = 0").unwrap();
    let mut program = Program::run(folder.path(), "photos.toml");
    let mut line = String::new();
    program.output.read_line(&mut line).unwrap();
    let token = line.split([':', '@']).nth(2).unwrap();

    let upload = || {
        let request = CLIENT.put(format!("{}1.jpg", program.url));
        request.header("prefer", "respond-async").body(photo(1))
    };
    assert_eq!(upload().body("").send().await.unwrap().status(), StatusCode::UNAUTHORIZED);
    assert_eq!(upload().bearer_auth(token).send().await.unwrap().status(), StatusCode::ACCEPTED);
}

#[test]
fn unsupported_pictures_in_a_folder_are_named() {
    let folder = tempdir().unwrap();
    let write = |name: &str, bytes: &[u8]| fs::write(folder.path().join(name), bytes).unwrap();
    write("phone.HEIC", b"\0\0\0\x18ftypheic");
    write("logo.svg", b"<svg xmlns='http://www.w3.org/2000/svg'/>");

    let mut gif = Vec::new();
    let frames = [0, 255].map(|red| image::RgbaImage::from_pixel(20, 20, [red, 0, 0, 255].into()));
    let frames = frames.map(image::Frame::new);
    image::codecs::gif::GifEncoder::new(&mut gif).encode_frames(frames).unwrap();
    write("dance.gif", &gif);

    let mut jpeg = Vec::new();
    let mut profile = [0; 128];
    profile[16..20].copy_from_slice(b"CMYK");
    let mut encoder = Encoder::new(&mut jpeg, 90);
    encoder.add_icc_profile(&profile).unwrap();
    encoder.encode(&[99; 20 * 20 * 4], 20, 20, ColorType::Cmyk).unwrap();
    write("print.jpg", &jpeg);

    let (ended, errors) = run(folder.path(), ".");
    assert!(!ended.status.success());
    for expected in [
        "phone.HEIC was set aside: HEIC",
        "logo.svg was set aside: this is no picture in JPEG",
        "dance.gif was set aside: an animated GIF",
        "print.jpg was set aside: CMYK",
    ] {
        assert!(errors.contains(expected), "{errors}");
    }
}

fn run(folder: &Path, argument: &str) -> (Output, String) {
    let mut program = Command::new(env!("CARGO_BIN_EXE_photos"));
    let ended = program.arg(argument).current_dir(folder).output().unwrap();
    let said = String::from_utf8(ended.stderr.clone()).unwrap();
    (ended, said)
}

#[test]
fn a_folder_is_done_at_once_and_only_what_is_new_the_next_time() {
    let folder = tempdir().unwrap();
    let here = folder.path();
    fs::create_dir(here.join("holidays #1?")).unwrap();
    for number in 0..3 {
        fs::write(here.join(format!("holidays #1?/{number}.JPG")), photo(number)).unwrap();
    }
    fs::write(here.join("notes.txt"), "no picture").unwrap();
    let (ended, said) = run(here, "holidays #1?");
    assert!(ended.status.success() && said.contains("3 pictures in"), "{said}");
    let tags = || fs::read_to_string(here.join("holidays #1?/photos/index.html")).unwrap();
    assert_eq!(tags().matches("<picture>").count(), 3);
    assert!(tags().starts_with("<!doctype html>"));
    fs::write(here.join("holidays #1?/4.png"), "nor this").unwrap();
    let (ended, said) = run(here, "holidays #1?");
    assert!(!ended.status.success(), "{said}");
    assert!(said.contains("4.png was set aside: this is no picture"), "{said}");
    assert_eq!(tags().matches("<picture>").count(), 3);
}

#[test]
fn a_mistake_gets_one_line() {
    let folder = tempdir().unwrap();
    for (config, words) in [
        ("tokn = 'hunter2'", "photos.toml: line 1: unknown field `tokn`"),
        ("token = 'hunter2'", "16 characters"),
        ("listen = '0.0.0.0:0'", "needs a `token`"),
        ("listen = 'here'", "cannot listen on here"),
        ("\n[picture]\nwidths = [7]", "`widths` are numbers from"),
    ] {
        fs::write(folder.path().join("photos.toml"), config).unwrap();
        let (ended, said) = run(folder.path(), "photos.toml");
        assert!(!ended.status.success() && said.contains(words), "{config}: {said}");
        assert!(said.lines().count() == 1 && !said.contains("hunter2"), "{said}");
    }
    assert!(run(folder.path(), "nowhere").1.contains("nowhere: No such file"));
}

/// Exit code 3 means that the picture is bad and is never tried again. A panic leads to a retry.
#[test]
fn a_thread_that_cannot_start_is_not_blamed_on_the_picture() {
    let picture = include_bytes!("../small.webp");
    let plan = json!({ "widths": [1], "avif": 1, "quality": 80, "memory": 1_000, "seconds": 60 });
    let offer =
        json!({ "ticket": "", "hash": "", "bytes": picture.len(), "step": "Quick", "plan": plan });

    // The memory limit allows one such stack, which goes to the thread that watches the input.
    let mut child = Command::new(env!("CARGO_BIN_EXE_photos"))
        .args(["--one", &offer.to_string()])
        .env("RUST_MIN_STACK", "600000000")
        .stdin(Stdio::piped())
        .stderr(Stdio::null())
        .spawn()
        .unwrap();
    let mut input = child.stdin.take().unwrap();
    input.write_all(picture).unwrap();

    assert_eq!(child.wait().unwrap().code(), Some(101));
}
