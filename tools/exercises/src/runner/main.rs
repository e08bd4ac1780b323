//! The runner: it compiles an exercise together with its judge, and shows the verdict.
//!
//! An [`exercise`] is a broken program, and its judge is a test that runs it under many schedules.
//! [`check`] produces the verdict, which [`terminal`] formats as text and [`page`] as HTML. Without a
//! command, [`watch`] repeats the check after every save.

mod check;
mod exercise;
mod page;
mod process;
mod server;
mod terminal;
mod watch;

use std::env;
use std::io::{self, Write};
use std::process::ExitCode;

use check::{Checker, Verdict};
use exercise::Exercise;
use process::Cancel;

const USAGE: &str = "\
Usage: cargo run -p exercises -- [COMMAND]

  (nothing)        open the first unsolved exercise, and check it after every save
  NAME             the same, but open this exercise
  check NAME       check it once; the exit status is 0 if it passes and 1 if not
  hint NAME [2]    show its first or its second hint
  solution NAME    show a solution, and explain it
  reset NAME       restore the broken program
  list             list the exercises, and which of them are solved

NAME is the name or the number of an exercise.
";

/// The exit status if the runner itself fails. Status 1 means that an exercise does not pass.
const RUNNER_ERROR: u8 = 2;

fn main() -> ExitCode {
    let arguments: Vec<String> = env::args().skip(1).collect();
    let arguments: Vec<&str> = arguments.iter().map(String::as_str).collect();
    run(&arguments).unwrap_or_else(|error| {
        eprintln!("error: {error}");
        ExitCode::from(RUNNER_ERROR)
    })
}

fn run(arguments: &[&str]) -> io::Result<ExitCode> {
    let exercises = exercise::load_all()?;
    let find = |name| exercise::find(&exercises, name);
    let text = match *arguments {
        ["help" | "--help" | "-h"] => USAGE.to_owned(),
        ["--version" | "-V"] => format!("exercises {}\n", env!("CARGO_PKG_VERSION")),
        ["check", name] => return check_once(find(name)?),
        ["hint", name] | ["hint", name, "1"] => terminal::hint(find(name)?, 0),
        ["hint", name, "2"] => terminal::hint(find(name)?, 1),
        ["solution", name] => terminal::solution(find(name)?),
        ["reset", name] => Checker::new()?.reset(find(name)?)?,
        ["list"] => terminal::list(&exercises, &Checker::new()?.solved(&exercises)?),
        [] => watch::run(&exercises, None)?,
        [name] if !["check", "hint", "solution", "reset"].contains(&name) => {
            watch::run(&exercises, Some(find(name)?))?
        }
        _ => return Err(io::Error::other(format!("that is not a command\n\n{USAGE}"))),
    };
    io::stdout().write_all(text.as_bytes())?;
    Ok(ExitCode::SUCCESS)
}

/// Prints the verdict for an exercise, and succeeds only if it passes.
fn check_once(exercise: &Exercise) -> io::Result<ExitCode> {
    let verdict = Checker::new()?.check(exercise, &exercise.read()?, &Cancel::default())?;
    let text = terminal::heading(exercise) + &terminal::verdict(exercise, &verdict);
    io::stdout().write_all(text.as_bytes())?;
    let has_passed = matches!(verdict, Verdict::Passes { .. });
    Ok(if has_passed { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}
