//! Looks at the page in Chromium: chooses a picture, drops another, watches, copies the tag, and removes one.

use std::fs;
use std::process::Command;

use image::{Rgb, RgbImage};
use serde_json::{Value, json};
use test_support::Process;
use test_support::browser::fantoccini::Locator::{Css, XPath};
use test_support::browser::{check_page, wait_for_element, wait_for_heading};

const TOKEN: &str = "hunter2hunter2hunter2";
const DROP: &str = "const data = new DataTransfer();
    data.items.add(new File([new Uint8Array(arguments[0])], 'dropped.png'));
    document.body.dispatchEvent(new DragEvent('drop', { dataTransfer: data, bubbles: true, cancelable: true }));";
/// Nobody can read the clipboard of a window without a screen, so this catches what goes there.
const COPY: &str = "navigator.clipboard.writeText = async (text) => { window.copied = text; };
    document.querySelector('figure button').click()";

#[tokio::test]
async fn pictures_are_chosen_dropped_watched_copied_and_removed() {
    let folder = tempfile::tempdir().unwrap();
    let photo = |name: &str, colour| {
        let path = folder.path().join(name);
        RgbImage::from_pixel(300, 200, Rgb(colour)).save(&path).unwrap();
        path.display().to_string()
    };
    let chosen = photo("chosen.png", [200, 80, 40]);
    let dropped = fs::read(photo("dropped.png", [40, 80, 200])).unwrap();
    let config = format!("listen = '127.0.0.1:0'\ntoken = '{TOKEN}'");
    fs::write(folder.path().join("photos.toml"), config).unwrap();
    let mut program = Command::new(env!("CARGO_BIN_EXE_photos"));
    let (_program, port) = Process::spawn_server(program.arg("photos.toml").current_dir(&folder));

    check_page(async |client, _| {
        client.goto(&format!("http://:{TOKEN}@127.0.0.1:{port}/")).await.unwrap();
        let run =
            async |script: &str, value: Value| client.execute(script, vec![value]).await.unwrap();
        wait_for_heading(client, "Add your pictures").await;
        wait_for_element(client, Css("#state input")).await.send_keys(&chosen).await.unwrap();
        wait_for_element(client, Css("figure.done img[alt='chosen.png']")).await;
        run(DROP, json!(dropped)).await;
        wait_for_element(client, Css("figure.done:first-child img[alt='dropped.png']")).await;
        run(COPY, json!(0)).await;
        let copied = run("return window.copied", json!(0)).await;
        assert!(copied.as_str().unwrap().starts_with("<picture>"), "{copied}");

        // A click shows all about a picture, and there it can be removed.
        for left in ["1 picture in all sizes", "Add your pictures"] {
            run("document.querySelector('figure a').click()", json!(0)).await;
            wait_for_element(client, Css("dialog[open] table a[href$=avif]")).await;
            wait_for_element(client, XPath("//dialog//button[. = 'Remove']"))
                .await
                .click()
                .await
                .unwrap();
            client.accept_alert().await.unwrap();
            wait_for_element(client, Css("dialog:not([open])")).await;
            wait_for_heading(client, left).await;
        }
        let files = fs::read_dir(folder.path().join("photos/files")).unwrap();
        assert_eq!(files.count(), 0, "their files are still there");
    })
    .await;
}
