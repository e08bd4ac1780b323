//! The pages that show a failing schedule next to its code.

use anyhow::ensure;
use serde_json::json;
use test_support::browser::fantoccini::key::Key;

use crate::reader::Reader;

const NEXT: &str = ".trace-bar button + button";

/// Returns the code of the current step and that of the highlighted lines, without whitespace.
const STEP_AND_LINES: &str = r"
    const squeeze = code => code.replace(/\/\/.*|\s/g, '');
    const lines = [...document.querySelectorAll('.cb-lines .is-on')].map(number => {
        const index = [...number.parentElement.children].indexOf(number);
        return number.closest('.cb-source').querySelector('code').textContent.split('\n')[index];
    });
    return [document.querySelector('.trace li.is-on code')?.textContent ?? '', lines.join('\n')].map(squeeze);
";

/// Follows a link from each recipe's "Common mistakes", and steps through the trace to its failure.
pub(crate) async fn step_through(reader: &Reader<'_>) -> anyhow::Result<()> {
    for recipe in ["semaphore", "worker-pool", "rw-lock"] {
        reader.open(&format!("patterns/{recipe}/README.html")).await?;
        reader.find("main a[href*='schedules/']:not([href*='.rs'])").await?.click().await?;
        reader.sees(".trace-bar", "1 of").await?;

        let count = reader.texts(".trace li:not(.threads)").await?.len();
        step_to_the_end(reader, recipe, count).await?;
        reader.find(".trace li.end.is-on").await?;
        reader.find(&format!("{NEXT}:disabled")).await?;
        reader.screenshot(&format!("trace-{recipe}")).await?;

        // The left arrow key goes back one step.
        reader.find("body").await?.send_keys(&Key::Left).await?;
        reader.sees(".trace-bar span", &format!("{} of {count}", count - 1)).await?;
    }
    Ok(())
}

/// Goes from the first of `count` steps to the last, and checks that each highlights its own code.
async fn step_to_the_end(reader: &Reader<'_>, recipe: &str, count: usize) -> anyhow::Result<()> {
    // A preemption has no code, and passes the check trivially. So some step must have code.
    let mut has_seen_code = false;
    for next_step in 2..=count {
        let [code, lines]: [String; 2] = reader.run(STEP_AND_LINES, json!(null)).await?;
        ensure!(lines.contains(&code), "{recipe}: the step `{code}` highlights `{lines}`");
        has_seen_code |= !code.is_empty();

        reader.press(NEXT).await?;
        reader.sees(".trace-bar span", &format!("{next_step} of {count}")).await?;
    }
    ensure!(has_seen_code, "{recipe}: no step has code");
    Ok(())
}
