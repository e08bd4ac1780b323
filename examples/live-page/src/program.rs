//! The log, the configuration file and the exit status of a program.

use std::path::Path;
use std::process::exit;
use std::time::Duration;
use std::{fs, io};

use anyhow::{Context as _, anyhow, ensure};
use serde::de::DeserializeOwned;
use tokio::net::TcpListener;

/// How long running work may take to finish after Ctrl-C or SIGTERM.
pub const GRACE_PERIOD: Duration = Duration::from_secs(8);

const MIN_TOKEN_LENGTH: usize = 16;

/// Sends the program's log to stderr, from the level `info` upward.
pub fn init_log() {
    let subscriber = tracing_subscriber::fmt().with_writer(io::stderr).with_target(false);
    // It would report a failed write with `eprintln!`, which panics if the log's disk is full.
    subscriber.log_internal_errors(false).init();
}

/// Exits with the status that fits the result of a program, and logs why it failed.
///
/// `Ok` holds the names of the tasks that did not finish within the grace period. Returning from
/// `main` instead would wait for blocking tasks that are stuck, such as the lookup of a host name.
/// No destructor runs after this, so the caller must already have closed what needs closing.
pub fn exit_with(result: anyhow::Result<Vec<String>>) -> ! {
    match result {
        Ok(unfinished) if unfinished.is_empty() => exit(0),
        Ok(unfinished) => tracing::error!("did not finish in time: {}", unfinished.join(", ")),
        Err(error) => tracing::error!("{error:#}"),
    }
    exit(1)
}

/// Reads a TOML file, and passes the result to `validate`.
///
/// # Errors
///
/// Fails if the file cannot be read or is invalid. A syntax error names its line, but does not
/// repeat any value, since that may be a secret.
pub fn read_config<T: DeserializeOwned>(
    file: &Path,
    validate: impl FnOnce(&T) -> anyhow::Result<()>,
) -> anyhow::Result<T> {
    let read = || -> anyhow::Result<T> {
        let text = fs::read_to_string(file)?;
        let config = toml::from_str(&text).map_err(|error| describe_error(&error, &text))?;
        validate(&config)?;
        Ok(config)
    };
    read().with_context(|| file.display().to_string())
}

/// Returns the configured token, or a random one that the caller must print.
///
/// # Errors
///
/// Fails if the configured token is a placeholder from a README, or short enough to be guessed.
pub fn token_or_generate(configured: Option<&str>) -> anyhow::Result<String> {
    if let Some(token) = configured {
        let is_placeholder = token.to_ascii_uppercase().contains("CHANGE-ME");
        ensure!(!is_placeholder, "the token is a placeholder; run `openssl rand -hex 16` for one");
        let is_long = token.len() >= MIN_TOKEN_LENGTH;
        ensure!(is_long, "the token must have at least {MIN_TOKEN_LENGTH} characters");
        return Ok(token.to_owned());
    }
    let mut bytes = [0; 16];
    getrandom::fill(&mut bytes).map_err(|error| anyhow!("cannot generate a token: {error}"))?;
    Ok(format!("{:032x}", u128::from_le_bytes(bytes)))
}

/// Binds a TCP listener.
///
/// # Errors
///
/// Fails, and names the address, if it is invalid or in use.
pub async fn listen(address: &str) -> anyhow::Result<TcpListener> {
    let listener = TcpListener::bind(address).await;
    listener.with_context(|| format!("cannot listen on {address}"))
}

/// Describes an error in the TOML file `text` by its line number, without quoting the line.
fn describe_error(error: &toml::de::Error, text: &str) -> anyhow::Error {
    let before = error.span().map_or("", |span| &text[..span.start]);
    let line = before.matches('\n').count() + 1;
    anyhow!("line {line}: {}", hide_value(error.message()))
}

/// Removes the value from a message of serde's, which quotes strings and numbers differently.
fn hide_value(message: &str) -> String {
    // For example: invalid type: integer `1234`, expected a string
    if let Some((before, number)) = message.split_once("integer `") {
        let after = number.split_once('`').map_or("", |(_, after)| after);
        return format!("{before}integer{after}");
    }

    // For example: invalid type: string "secret", expected u32
    match (message.find('"'), message.rfind('"')) {
        (Some(first), Some(last)) => format!("{}..{}", &message[..first], &message[last + 1..]),
        _ => message.to_owned(),
    }
}
