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
        let mut steps_with_code = 0;
        for step in 1..count {
            let [code, lines]: [String; 2] = reader.run(STEP_AND_LINES, json!(null)).await?;
            ensure!(lines.contains(&code), "{recipe}: the step `{code}` highlights `{lines}`");
            steps_with_code += usize::from(!code.is_empty());
            reader.press(NEXT).await?;
            reader.sees(".trace-bar span", &format!("{} of {count}", step + 1)).await?;
        }
        ensure!(steps_with_code > 0, "{recipe}: no step has code");
        reader.find(".trace li.end.is-on").await?;
        reader.find(&format!("{NEXT}:disabled")).await?;
        reader.screenshot(&format!("trace-{recipe}")).await?;

        reader.find("body").await?.send_keys(&Key::Left).await?;
        reader.sees(".trace-bar span", &format!("{} of {count}", count - 1)).await?;
    }
    Ok(())
}
