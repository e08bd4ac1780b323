//! What a reader can do and see in one browser window.
//!
//! The tests are written in these terms and not in `WebDriver` commands. Methods that look for
//! something wait until it appears, so a test does not depend on how fast a page loads.

use std::path::PathBuf;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, ensure};
use serde::de::DeserializeOwned;
use serde_json::{Value, json};
use test_support::browser::fantoccini::actions::{
    InputSource as _, MouseActions, PointerAction, TouchActions,
};
use test_support::browser::{Client, Element, Locator};

const TIMEOUT: Duration = Duration::from_mins(1);
const POLL_INTERVAL: Duration = Duration::from_millis(30);

/// A window that is narrower than this many pixels is used by touch.
const PHONE_WIDTH_LIMIT: u32 = 600;

/// A browser window that shows the book.
pub(crate) struct Reader<'a> {
    pub(crate) client: &'a Client,
    /// The book's URL, without a final slash.
    pub(crate) book: &'a str,
    pub(crate) width: u32,
}

impl Reader<'_> {
    pub(crate) fn is_on_phone(&self) -> bool {
        self.width < PHONE_WIDTH_LIMIT
    }

    /// Opens a page. The game and the lab load their data afterwards, so this waits for that too.
    pub(crate) async fn open(&self, path: &str) -> anyhow::Result<()> {
        self.client.goto(&format!("{}/{path}", self.book)).await?;
        if let "docs/game.html" | "docs/lab.html" = path {
            let first_tab = self.find(".cb-tabs .is-on").await;
            first_tab.with_context(|| format!("{path} has not started"))?;
        }
        Ok(())
    }

    /// Runs a script, which gets `argument` as `arguments[0]`, and returns its result.
    pub(crate) async fn run<T: DeserializeOwned>(
        &self,
        script: &str,
        argument: Value,
    ) -> anyhow::Result<T> {
        Ok(serde_json::from_value(self.client.execute(script, vec![argument]).await?)?)
    }

    /// Waits until an element matches the selector.
    pub(crate) async fn find(&self, selector: &str) -> anyhow::Result<Element> {
        let wait = self.client.wait().at_most(TIMEOUT).every(POLL_INTERVAL);
        let element = wait.for_element(Locator::Css(selector)).await;
        element.with_context(|| format!("nothing matches `{selector}`"))
    }

    /// Returns the text of each element that matches the selector.
    pub(crate) async fn texts(&self, selector: &str) -> anyhow::Result<Vec<String>> {
        let script = "return [...document.querySelectorAll(arguments[0])].map(element => element.textContent)";
        self.run(script, json!(selector)).await
    }

    /// Waits until the elements that match the selector contain `expected`.
    pub(crate) async fn sees(&self, selector: &str, expected: &str) -> anyhow::Result<()> {
        let deadline = tokio::time::Instant::now() + TIMEOUT;
        let mut polls = tokio::time::interval(POLL_INTERVAL);
        loop {
            // The script fails if it runs while the browser is leaving a page.
            let text = self.texts(selector).await.map(|texts| texts.concat());
            if text.as_ref().is_ok_and(|text| text.contains(expected)) {
                return Ok(());
            }
            let now = polls.tick().await;
            ensure!(now < deadline, "`{selector}` has {text:?} instead of {expected:?}");
        }
    }

    /// Taps an element with a finger on a phone, and clicks it with a mouse on a desktop.
    pub(crate) async fn press(&self, selector: &str) -> anyhow::Result<()> {
        self.drag(selector, [[0.0, 0.0]]).await
    }

    /// Presses at the first point and releases at the last. Points are relative to an element's middle.
    pub(crate) async fn drag<const N: usize>(
        &self,
        selector: &str,
        points: [[f64; 2]; N],
    ) -> anyhow::Result<()> {
        let element = self.find(selector).await?;
        let scroll = "document.querySelector(arguments[0]).scrollIntoView({ block: 'center' })";
        self.run::<()>(scroll, json!(selector)).await?;

        let mut steps = Vec::from(points.map(|[x, y]| PointerAction::MoveToElement {
            element: element.clone(),
            duration: None,
            x: x.round(),
            y: y.round(),
        }));
        steps.insert(1, PointerAction::Down { button: 0 });
        steps.push(PointerAction::Up { button: 0 });
        if self.is_on_phone() {
            let finger = TouchActions::new("finger".to_owned());
            self.client.perform_actions(steps.into_iter().fold(finger, TouchActions::then)).await?;
        } else {
            let mouse = MouseActions::new("mouse".to_owned());
            self.client.perform_actions(steps.into_iter().fold(mouse, MouseActions::then)).await?;
        }
        Ok(())
    }

    /// Saves a screenshot, if `COOKBOOK_SHOTS` names a folder for it.
    pub(crate) async fn screenshot(&self, name: &str) -> anyhow::Result<()> {
        if let Some(folder) = env::var_os("COOKBOOK_SHOTS").map(PathBuf::from) {
            fs::create_dir_all(&folder)?;
            let file = format!("{}-{}.png", name.replace(['/', '#'], "-"), self.width);
            fs::write(folder.join(file), self.client.screenshot().await?)?;
        }
        Ok(())
    }
}
