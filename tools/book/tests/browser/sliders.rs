//! The sliders on the pages of the core patterns.

use std::fs;

use anyhow::{Context as _, ensure};
use serde_json::{Value, json};
use test_support::browser::fantoccini::key::Key;

use crate::reader::Reader;

const PICTURES: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/pictures");
const LABEL: &str = ".cb-slider label";
const SLIDER: &str = ".cb-slider input";

/// The height of a small phone's screen in pixels, without the bars of the browser and the book.
const PHONE_HEIGHT: f64 = 500.0;

/// Moves the slider on each page that has a card on the front page, and a recording.
pub(crate) async fn move_every_slider(reader: &Reader<'_>) -> anyhow::Result<()> {
    reader.open("").await?;
    let script =
        "return [...document.querySelectorAll('.cb-card')].map(card => card.getAttribute('href'))";
    let mut sliders = 0;
    for page in reader.run::<Vec<String>>(script, json!(null)).await? {
        let recipe = page.split('/').nth(1).unwrap();
        let Ok(recording) = fs::read(format!("{PICTURES}/{recipe}.json")) else { continue };
        let recording: Value = serde_json::from_slice(&recording)?;
        reader.open(&page).await?;
        move_slider(reader, &recording).await.context(page)?;
        sliders += 1;
    }
    ensure!(sliders == 10, "{sliders} pages have a slider");
    Ok(())
}

/// Drags the slider to its left end, and then visits every position with the keyboard.
async fn move_slider(reader: &Reader<'_>, recording: &Value) -> anyhow::Result<()> {
    reader.sees(LABEL, &format!(": {}", recording["default"])).await?;

    let slider = reader.find(SLIDER).await?;
    let (_, _, width, _) = slider.rectangle().await?;
    reader.drag(SLIDER, [[0.0, 0.0], [-width / 4.0, 0.0], [-width / 2.0, 0.0]]).await?;
    for run in recording["runs"].as_array().unwrap() {
        sees_run(reader, run).await.with_context(|| format!("in position {}", run["value"]))?;
        slider.send_keys(&Key::Right).await?;
    }
    Ok(())
}

async fn sees_run(reader: &Reader<'_>, run: &Value) -> anyhow::Result<()> {
    reader.sees(LABEL, &format!(": {}", run["value"])).await?;

    let shows_picture = "
        const expected = document.createElement('div');
        expected.innerHTML = arguments[0];
        return document.querySelector('.cb-slider svg').isEqualNode(expected.firstChild);
    ";
    ensure!(
        reader.run::<bool>(shows_picture, run["svg"].clone()).await?,
        "the picture is of another run"
    );

    let (_, top, _, _) = reader.find(SLIDER).await?.rectangle().await?;
    let (_, picture_top, _, height) = reader.find(".cb-slider svg").await?.rectangle().await?;
    let total = picture_top + height - top;
    ensure!(total <= PHONE_HEIGHT, "the slider and its picture need {total} pixels");
    Ok(())
}
