//! Uses the page in Chromium: uploads a file that is rejected, and one that is converted.

use std::fs;
use std::process::Command;

use jpeg_encoder::{ColorType, Encoder};
use test_support::Process;
use test_support::browser::Locator::{Css, XPath};
use test_support::browser::{check_page, has_browser, wait_for_element, wait_for_heading};

const TOKEN: &str = "hunter2-hunter2-hunter2";
const DECODED_WIDTH: &str = "
    const image = document.querySelector('img');
    return image.decode().then(() => image.naturalWidth);";

#[tokio::test]
async fn the_page_uploads_pictures_and_shows_what_becomes_of_them() {
    if !has_browser("photos") {
        return;
    }
    let folder = tempfile::tempdir().unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_photos"));
    command.args(["serve", "store", "--listen", "127.0.0.1:0"]).current_dir(&folder);
    let (_program, port) = Process::spawn_server(command.env("PHOTOS_TOKEN", TOKEN));

    check_page(async |client, width| {
        client.goto(&format!("http://:{TOKEN}@127.0.0.1:{port}/")).await.unwrap();
        let choose = async |name: &str, content: &[u8]| {
            let path = folder.path().join(name);
            fs::write(&path, content).unwrap();
            let input = wait_for_element(client, Css("input")).await;
            input.send_keys(path.to_str().unwrap()).await.unwrap();
        };

        choose("notes.jpg", b"not a picture").await;
        wait_for_element(client, XPath("//p[@id='notice'][contains(., 'only JPEG')]")).await;

        let mut jpeg = Vec::new();
        Encoder::new(&mut jpeg, 90).encode(&[0; 30 * 20], 30, 20, ColorType::Luma).unwrap();
        choose(&format!("{width}.jpg"), &jpeg).await;
        wait_for_element(client, Css(&format!("img[alt='{width}.jpg']"))).await;
        wait_for_heading(client, "Nothing left to convert").await;
        assert_eq!(client.execute(DECODED_WIDTH, Vec::new()).await.unwrap(), 30);
    })
    .await;
}
