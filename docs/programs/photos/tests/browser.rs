//! Uses the page in Chromium: chooses a picture, drops another, copies a tag, and removes both.

use std::fs;
use std::process::Command;

use image::{Rgb, RgbImage};
use serde_json::json;
use test_support::Process;
use test_support::browser::Locator::{Css, XPath};
use test_support::browser::{check_page, wait_for_element, wait_for_heading};

const TOKEN: &str = "hunter2hunter2hunter2";
const DROP_FILE: &str = "
    const dataTransfer = new DataTransfer();
    dataTransfer.items.add(new File([new Uint8Array(arguments[0])], 'dropped.png'));
    const options = { dataTransfer, bubbles: true, cancelable: true };
    document.body.dispatchEvent(new DragEvent('drop', options));";
/// A headless browser's clipboard cannot be read, so this intercepts the text on its way there.
const COPY_TAG: &str = "
    let copied = null;
    navigator.clipboard.writeText = async (text) => { copied = text; };
    document.querySelector('figure button').click();
    return copied;";
const OPEN_DETAILS: &str = "document.querySelector('figure a').click()";

#[tokio::test]
async fn pictures_can_be_chosen_dropped_copied_and_removed() {
    let folder = tempfile::tempdir().unwrap();
    let create_picture = |name: &str, colour| {
        let path = folder.path().join(name);
        RgbImage::from_pixel(300, 200, Rgb(colour)).save(&path).unwrap();
        path.display().to_string()
    };
    let chosen = create_picture("chosen.png", [200, 80, 40]);
    let dropped = fs::read(create_picture("dropped.png", [40, 80, 200])).unwrap();
    let config = format!("listen = '127.0.0.1:0'\ntoken = '{TOKEN}'");
    fs::write(folder.path().join("photos.toml"), config).unwrap();
    let mut command = Command::new(env!("CARGO_BIN_EXE_photos"));
    let (_program, port) = Process::spawn_server(command.arg("photos.toml").current_dir(&folder));

    check_page(async |client, _| {
        client.goto(&format!("http://:{TOKEN}@127.0.0.1:{port}/")).await.unwrap();
        wait_for_heading(client, "Add your pictures").await;
        wait_for_element(client, Css("#state input")).await.send_keys(&chosen).await.unwrap();
        wait_for_element(client, Css("figure.done img[alt='chosen.png']")).await;
        client.execute(DROP_FILE, vec![json!(dropped)]).await.unwrap();
        wait_for_element(client, Css("figure.done:first-child img[alt='dropped.png']")).await;

        let copied = client.execute(COPY_TAG, Vec::new()).await.unwrap();
        assert!(copied.as_str().unwrap().starts_with("<picture>"), "{copied}");

        for (heading, tiles) in [("1 picture converted", 1), ("Add your pictures", 0)] {
            client.execute(OPEN_DETAILS, Vec::new()).await.unwrap();
            wait_for_element(client, Css("dialog[open] table a[href$=avif]")).await;
            let remove = wait_for_element(client, XPath("//dialog//button[. = 'Remove']")).await;
            remove.click().await.unwrap();
            client.accept_alert().await.unwrap();
            wait_for_element(client, Css("dialog:not([open])")).await;
            wait_for_heading(client, heading).await;
            let list = format!("//div[@id = 'list'][count(figure) = {tiles}]");
            wait_for_element(client, XPath(&list)).await;
        }
        let files = fs::read_dir(folder.path().join("photos/files")).unwrap();
        assert_eq!(files.count(), 0, "the files of the removed pictures are still there");
    })
    .await;
}
