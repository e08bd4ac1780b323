//! How each of our programs begins and ends.

use std::ffi::OsString;
use std::path::{Path, PathBuf};
use std::process::exit;
use std::time::Duration;
use std::{env, fs};

use anyhow::{Context as _, anyhow};
use axum::http::HeaderMap;
use serde::{Deserialize, Deserializer, de::DeserializeOwned, de::Error};
use shutdown::Shutdown;
use supervisor::{Policy, Supervisor};
use tokio::net::TcpListener;

/// How long what is under way may take to end.
pub const GRACE: Duration = Duration::from_secs(8);
/// What works by itself starts again after a failure.
pub const TASKS: Policy = Policy {
    backoff: Duration::from_millis(100),
    max_restarts: 10,
    window: Duration::from_mins(1),
};

/// All of `main`. `run` gets the name of the configuration, if there is one, and returns what had to be cut off.
pub async fn program<Run>(help: &str, run: impl FnOnce(Option<PathBuf>) -> Run) -> !
where
    Run: Future<Output = anyhow::Result<Vec<String>>>,
{
    let arguments: Vec<OsString> = env::args_os().skip(1).collect();
    let ended = match &arguments[..] {
        [only] if only == "--help" || only == "-h" => {
            print!("{help}");
            exit(0);
        }
        [] => run(None).await,
        [file] => run(Some(file.into())).await,
        _ => Err(anyhow!("name one file, or none; --help tells more")),
    };
    match ended {
        Ok(left) if left.is_empty() => exit(0),
        Ok(left) => eprintln!("cut off: {}", left.join(", ")),
        Err(error) => eprintln!("error: {error:#}"),
    }
    exit(1)
}

/// Reads a configuration. A mistake in it is an error that names the line, and repeats no secret.
pub fn read_config<T: DeserializeOwned>(
    file: &Path,
    check: impl FnOnce(&T) -> anyhow::Result<()>,
) -> anyhow::Result<T> {
    let read = || -> anyhow::Result<T> {
        let text = fs::read_to_string(file)?;
        let config = toml::from_str(&text).map_err(|error| {
            let before = error.span().map_or("", |span| &text[..span.start]);
            let line = before.matches('\n').count() + 1;
            anyhow!("line {line}: {}", unquoted(error.message()))
        })?;
        check(&config)?;
        Ok(config)
    };
    read().with_context(|| file.display().to_string())
}

/// What stands in quotes was a value, and may be a secret.
fn unquoted(message: &str) -> String {
    match (message.find('"'), message.rfind('"')) {
        (Some(from), Some(to)) => message[..from].to_owned() + ".." + &message[to + 1..],
        _ => message.to_owned(),
    }
}

/// For `deserialize_with`.
pub fn headers<'de, D: Deserializer<'de>>(from: D) -> Result<HeaderMap, D::Error> {
    let all = std::collections::HashMap::<String, String>::deserialize(from)?;
    HeaderMap::try_from(&all).map_err(|_| D::Error::custom("no header has such a name or value"))
}

pub async fn listen(address: &str) -> anyhow::Result<TcpListener> {
    let listener = TcpListener::bind(address).await;
    listener.with_context(|| format!("cannot listen on {address}"))
}

/// Prints what fails.
pub fn supervisor(shutdown: &Shutdown) -> Supervisor {
    Supervisor::new(shutdown, |failure| eprintln!("{failure}"))
}
