//! The command `build`, which shows the first failing stage of a project after every save.

use std::io;
use std::path::{self, Path, PathBuf};
use std::process::ExitCode;
use std::sync::Mutex;
use std::sync::mpsc::{self, Receiver};
use std::thread;

use clap::{Args, value_parser};

use super::Project;
use super::judge::{Failure, Judge, Verdict, timeout_of};
use crate::exercise::{Stamp, display_path};
use crate::page::{escape, preformatted};
use crate::process::Cancel;
use crate::server::Server;
use crate::terminal::{Style, clear_screen, wrap_markdown};
use crate::watch::{EVENT_CAPACITY, Event, POLL_INTERVAL, read_commands, write};

const COMMANDS: &str = "Every save is checked. Type a letter and Enter: h hint, q quit";

/// The code of a failing test is shown if it has at most this number of lines.
const MAX_TEST_LINES: usize = 40;

/// The exit status of a test program whose test has failed. Any other failure is a crash.
const TEST_FAILED: i32 = 101;

/// Follows the code of a test that calls `holds`, of either interleave or cancel-anywhere.
const ABOUT_HOLDS: &str = "\
`holds` runs its closure many times, each with another schedule or cancellation.
A number before the closure is how many preemptions it explores exhaustively.";

#[derive(Args)]
pub(crate) struct Arguments {
    /// The project to open; without one, all are listed
    project: Option<String>,
    /// Check once; the exit status is 0 if all required stages pass and 1 if not
    #[arg(long, requires = "project")]
    check: bool,
    /// Also show the first or the second hint for the stage that fails
    #[arg(long, value_name = "NUMBER", requires = "check")]
    #[arg(value_parser = value_parser!(u8).range(1..=2))]
    hint: Option<u8>,
    /// Use this file instead of the one in `my-projects`
    #[arg(long, requires = "project")]
    file: Option<PathBuf>,
}

pub(crate) fn run(arguments: &Arguments) -> io::Result<ExitCode> {
    let Some(name) = &arguments.project else {
        for Project { name, title, stages, .. } in Project::load_all()? {
            write(&format!("{name:14} {} stages  {title}\n", stages.len()))?;
        }
        return Ok(ExitCode::SUCCESS);
    };
    let project = Project::load(name)?;
    let file = match &arguments.file {
        Some(file) => path::absolute(file)?,
        None => path::absolute(project.add_to_readers_crate()?)?,
    };
    project.start(&file)?;
    let judge = Judge::new(&project, &file)?;
    let session = Session { project: &project, file: &file, judge, hints: Mutex::default() };

    if !arguments.check {
        session.watch()?;
        return Ok(ExitCode::SUCCESS);
    }
    let verdict = session.check(&Cancel::default(), None)?;
    if let (Some(number), Verdict::Fails(failure)) = (arguments.hint, &verdict) {
        write(&session.hint(failure.stage, usize::from(number - 1)))?;
    }
    Ok(if session.is_solved(&verdict) { ExitCode::SUCCESS } else { ExitCode::FAILURE })
}

struct Session<'a> {
    project: &'a Project,
    file: &'a Path,
    judge: Judge<'a>,
    hints: Mutex<Hints>,
}

/// The stage that failed last, and how many of its hints the reader has asked for.
#[derive(Default)]
struct Hints {
    stage: usize,
    shown: usize,
}

/// What ends the wait for the reader.
enum Next {
    CheckAgain,
    Quit,
}

impl Session<'_> {
    /// Checks the file after every save, until the reader quits.
    fn watch(&self) -> io::Result<()> {
        let (events, inbox) = mpsc::sync_channel(EVENT_CAPACITY);
        let server = Server::start(events.clone())?;
        read_commands(events);

        loop {
            write(clear_screen())?;
            let stamp = Stamp::of(self.file);
            let cancel = Cancel::default();
            // Checks share a directory, so the scope waits for this one before the next starts.
            let next = thread::scope(|scope| {
                scope.spawn(|| {
                    if let Err(error) = self.check(&cancel, Some(&server))
                        && !cancel.is_cancelled()
                    {
                        eprintln!("error: {error}");
                    }
                });
                let next = self.wait_for_reader(&inbox, stamp);
                cancel.cancel();
                next
            });
            if let Next::Quit = next? {
                return Ok(());
            }
        }
    }

    /// Answers commands until the file no longer has this stamp, or a command ends the wait.
    fn wait_for_reader(&self, inbox: &Receiver<Event>, stamp: Option<Stamp>) -> io::Result<Next> {
        // There is no stamp while an editor replaces the file.
        while Stamp::of(self.file).is_none_or(|current| Some(current) == stamp) {
            let Ok(Event::Typed(line)) = inbox.recv_timeout(POLL_INTERVAL) else { continue };
            match line.trim() {
                "" => break,
                "q" | "quit" => return Ok(Next::Quit),
                "h" | "hint" => {
                    let mut hints = self.hints.lock().unwrap();
                    write(&self.hint(hints.stage, hints.shown))?;
                    hints.shown += 1;
                }
                _ => write(&format!("{COMMANDS}\n"))?,
            }
        }
        Ok(Next::CheckAgain)
    }

    /// Judges the file, and shows the verdict in the terminal and on the page of `server`.
    fn check(&self, cancel: &Cancel, server: Option<&Server>) -> io::Result<Verdict> {
        let title = &self.project.title;
        let file = display_path(self.file);
        write(&format!("{}\nThe file to edit is {file}\n\n", Style::Bold.paint(title)))?;
        write("Checking ...\n\n")?;

        let verdict = self.judge.check(cancel, |test| {
            let seconds = timeout_of(test).as_secs();
            _ = write(&format!(
                "{test} is slow or hangs. It will be stopped after {seconds} s.\n\n"
            ));
        })?;
        if cancel.is_cancelled() {
            return Ok(verdict);
        }

        let mut diagram = "";
        if let Verdict::Fails(failure) = &verdict {
            diagram = &failure.diagram;
            let mut hints = self.hints.lock().unwrap();
            if hints.stage != failure.stage {
                *hints = Hints { stage: failure.stage, shown: 0 };
            }
        }
        write(&self.describe(&verdict, Style::paint))?;
        if let Some(server) = server {
            let text = preformatted(&self.describe(&verdict, |_, text| text.to_owned()));
            server.publish(format!("<h1>{}</h1>{diagram}{text}", escape(title)));
            let what = if diagram.is_empty() { "This is also shown" } else { "There is a diagram" };
            write(&format!("\n{what} at {}\n{COMMANDS}\n", server.url()))?;
        }
        Ok(verdict)
    }

    /// Lists the stages that pass, and explains the first one that does not.
    fn describe(&self, verdict: &Verdict, paint: fn(Style, &str) -> String) -> String {
        let stages = &self.project.stages;
        let passed = match verdict {
            Verdict::Passes => stages.len(),
            Verdict::Fails(failure) => failure.stage,
            Verdict::DoesNotCompile { errors } => {
                return format!("{}\n\n{errors}\n", paint(Style::BoldRed, "It does not compile."));
            }
        };
        let heading = |index: usize| format!("Stage {} of {}", index + 1, stages.len());

        let mut text = String::new();
        for (index, stage) in stages[..passed].iter().enumerate() {
            text += &format!("{} passes: {}\n", heading(index), stage.title);
        }
        if self.is_solved(verdict) {
            let source = display_path(&self.project.source);
            text +=
                &format!("\n{}\n", paint(Style::BoldGreen, "Solved: all required stages pass."));
            text += &format!("Compare your file with {source}.\n\n");
        }
        if let Verdict::Fails(failure) = verdict {
            let stage = &stages[passed];
            let headline = format!("{} fails: {}", heading(passed), stage.title);
            let style = if stage.is_optional() { Style::Bold } else { Style::BoldRed };
            text += &format!("{}\n\n{}\n", paint(style, &headline), wrap_markdown(&stage.task));
            text += &self.describe_test(failure);
        }
        text
    }

    /// Shows the code of the failing test, and then what went wrong.
    fn describe_test(&self, failure: &Failure) -> String {
        let Failure { test, output, .. } = failure;
        let code = self.project.code_of(test).filter(|code| code.lines().count() <= MAX_TEST_LINES);
        let mut text = match code {
            Some(code) if code.contains(" holds(") => {
                format!("This test fails:\n\n{code}\n\n{ABOUT_HOLDS}\n\n")
            }
            Some(code) => format!("This test fails:\n\n{code}\n\n"),
            None => format!("The test {test} fails.\n\n"),
        };
        if !output.is_empty() {
            text += &format!("{output}\n");
        }
        match failure.status {
            None => {
                let seconds = timeout_of(&failure.test).as_secs();
                text += &format!("=> It was stopped after {seconds} s. ");
                text += "Does a call block or loop forever?\n";
                text +=
                    "If it is only slow, set EXERCISES_TIMEOUT to a larger number of seconds.\n";
            }
            Some(status) if status.code() != Some(TEST_FAILED) => {
                text += &format!("=> It crashed ({status}).\n");
            }
            Some(_) => {}
        }
        text
    }

    /// Formats a hint. A reader who asks for more hints than exist gets the last one again.
    fn hint(&self, stage: usize, index: usize) -> String {
        let hints = &self.project.stages[stage].hints;
        let index = index.min(hints.len() - 1);
        let hint = format!("Hint {} of {}: {}", index + 1, hints.len(), hints[index]);
        format!("\n{}", wrap_markdown(&hint))
    }

    fn is_solved(&self, verdict: &Verdict) -> bool {
        match verdict {
            Verdict::Passes => true,
            Verdict::Fails(failure) => self.project.stages[failure.stage].is_optional(),
            Verdict::DoesNotCompile { .. } => false,
        }
    }
}
