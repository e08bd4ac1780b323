//! Tests `photos FOLDER`, which converts the pictures in a folder, writes an index page and exits.

use std::fs;
use std::os::unix::fs::symlink;

use crate::harness::run;
use crate::samples::{HEIC, animated_png, animated_webp, cmyk_with_profile, gif, noise};

#[tokio::test]
async fn every_file_gets_a_tag_and_the_next_run_converts_only_new_ones() {
    let parent = tempfile::tempdir().unwrap();
    // These characters would break the URL of the database unless they are escaped.
    let name = "holidays #1?";
    let folder = parent.path().join(name);
    fs::create_dir_all(folder.join("day 2")).unwrap();
    let twice = noise();
    fs::write(folder.join("Beach.JPG"), &twice).unwrap();
    fs::write(folder.join("day 2/Sand.jpg"), &twice).unwrap();
    fs::write(folder.join("notes.txt"), "not a picture").unwrap();

    let exit = run(parent.path(), name, &[]).await;
    assert!(exit.is_success && exit.output.contains("2 pictures in"), "{}", exit.output);
    let index = || fs::read_to_string(folder.join("photos/index.html")).unwrap();
    assert!(index().starts_with("<!doctype html>"));
    assert!(index().contains(r#"alt="Beach""#) && index().contains(r#"alt="Sand""#), "{}", index());

    // Converting the picture again would overwrite this.
    let converted = fs::read_dir(folder.join("photos/files")).unwrap().next().unwrap().unwrap();
    fs::write(converted.path(), "untouched").unwrap();
    fs::write(folder.join("still.gif"), gif(1)).unwrap();
    assert!(run(parent.path(), name, &[]).await.is_success);
    assert_eq!(index().matches("<picture>").count(), 3);
    assert_eq!(fs::read(converted.path()).unwrap(), b"untouched");
}

#[tokio::test]
async fn unsupported_files_are_named_with_the_reason() {
    let folder = tempfile::tempdir().unwrap();
    let files = [
        ("phone.HEIC", HEIC.to_vec(), "HEIC and AVIF are not supported"),
        ("new.avif", b"\0\0\0\x18ftypavif".to_vec(), "HEIC and AVIF are not supported"),
        ("scan.tiff", b"II*\0\x08\0\0\0".to_vec(), "The image format Tiff is not supported"),
        ("logo.svg", b"<svg/>".to_vec(), "this is not a picture in JPEG"),
        ("dance.gif", gif(2), "an animation"),
        ("dance.png", animated_png(), "an animation"),
        ("dance.webp", animated_webp(), "an animation"),
        ("print.jpg", cmyk_with_profile(), "CMYK"),
    ];
    for (name, content, _) in &files {
        fs::write(folder.path().join(name), content).unwrap();
    }
    fs::write(folder.path().join("good.jpg"), noise()).unwrap();
    // Not even root can read the start of this file.
    symlink("/proc/self/mem", folder.path().join("broken.jpg")).unwrap();

    let exit = run(folder.path(), ".", &[]).await;
    assert!(!exit.is_success && exit.output.contains("broken.jpg failed"), "{}", exit.output);
    for (name, _, reason) in files {
        assert!(exit.output.contains(&format!("{name} failed: {reason}")), "{}", exit.output);
    }
    let index = fs::read_to_string(folder.path().join("photos/index.html")).unwrap();
    assert_eq!(index.matches("<picture>").count(), 1);
}

#[tokio::test]
async fn a_folder_named_photos_that_has_other_files_is_left_alone() {
    let site = tempfile::tempdir().unwrap();
    let gallery = site.path().join("photos/index.html");
    fs::create_dir(site.path().join("photos")).unwrap();
    fs::write(&gallery, "my own page").unwrap();
    fs::write(site.path().join("logo.jpg"), noise()).unwrap();

    let exit = run(site.path(), ".", &[]).await;
    assert!(!exit.is_success && exit.output.contains("contains other files"), "{}", exit.output);
    assert_eq!(fs::read(gallery).unwrap(), b"my own page");
}

#[tokio::test]
async fn a_folder_needs_no_certificates_and_its_store_cannot_become_a_service() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("photo.jpg"), noise()).unwrap();

    // The conversion works on a machine without TLS certificates.
    let no_certificates = [("SSL_CERT_FILE", "/dev/null"), ("SSL_CERT_DIR", "/nowhere")];
    let exit = run(folder.path(), ".", &no_certificates).await;
    assert!(exit.is_success, "{}", exit.output);

    // An empty configuration selects the store `photos`, which the conversion has just created.
    fs::write(folder.path().join("photos.toml"), "").unwrap();
    let exit = run(folder.path(), "photos.toml", &[]).await;
    assert!(!exit.is_success && exit.output.contains("has no originals"), "{}", exit.output);
}
