//! Follows systemd's journal through `journalctl`.

use std::process::Stdio;

use anyhow::{Context as _, bail};
use serde_json::Value;
use tokio::process::Command;

use crate::intake::Intake;
use crate::store::Update;
use crate::stream::{self, Message};
use crate::syslog;

const FIELDS: &str = "--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_HOSTNAME";

/// Stores the journal's messages, starting after the last one that is already stored.
///
/// Returns an error when `journalctl` ends, so that the supervisor restarts it.
pub(crate) async fn follow(intake: Intake) -> anyhow::Result<()> {
    let progress = intake.logs.store.progress().context("the store is waiting for disk space")?;
    let mut command = Command::new("journalctl");
    command.args(["--follow", "--all", "--output=json", FIELDS]);
    if let Some(micros) = progress.journal {
        let since = format!("--since=@{}.{:06}", micros / 1_000_000, micros % 1_000_000);
        command.args(["--no-tail", &since]);
    } else {
        command.arg("--lines=1000");
    }
    let mut child = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let output = child.stdout.take().expect("stdout is piped");
    stream::follow(output, intake, |line| parse(line, progress.journal)).await;
    bail!("journalctl ended: {:?}", child.try_wait())
}

/// Parses a line of JSON from `journalctl`.
///
/// Returns `None` for the message at `resumed_at`, which is already stored.
fn parse(line: &str, resumed_at: Option<u64>) -> Option<Message> {
    // A very long message arrives in pieces, which are not valid JSON and are stored as they are.
    let unparsed = || Some(Message::plain("from=journal", line));
    let Ok(fields) = serde_json::from_str::<Value>(line) else { return unparsed() };
    // The journal leaves out the fields that a message does not have.
    let field = |key| fields[key].as_str().unwrap_or("");
    let Ok(micros) = field("__REALTIME_TIMESTAMP").parse::<u64>() else { return unparsed() };
    if Some(micros) == resumed_at {
        return None;
    }

    let text = message_text(&fields["MESSAGE"]);
    let app = field("SYSLOG_IDENTIFIER").replace(' ', "-");
    let time = Some((micros / 1000).cast_signed());
    let entry = syslog::entry(field("_HOSTNAME"), &app, field("PRIORITY"), &text, time);
    Some(Message { entry, tag_length: 0, update: Some(Update::Journal(micros)) })
}

/// Decodes the `MESSAGE` field, which is an array of bytes if it is not plain text, for example
/// because it has colours.
fn message_text(message: &Value) -> String {
    if let Some(text) = message.as_str() {
        return text.to_owned();
    }
    match serde_json::from_value::<Vec<u8>>(message.clone()) {
        Ok(bytes) => String::from_utf8_lossy(&bytes).into_owned(),
        Err(_) => String::new(),
    }
}
