//! The interactive mode: one loop that responds to saves, typed commands and links on the page.
//!
//! Commands are read as whole lines, so the terminal is never put into a mode that Ctrl-C would have
//! to undo. Saves are found by polling paths, which also works if an editor replaces the file.

use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::Duration;

use crate::check::{Checker, Verdict};
use crate::exercise::{self, Exercise};
use crate::process::Cancel;
use crate::server::Server;
use crate::{page, terminal};

const POLL_INTERVAL: Duration = Duration::from_millis(40);

const COMMANDS: &str =
    "Type a letter and Enter: h hint, n next, l list, s solution, r reset, q quit";

#[derive(Debug)]
pub(crate) enum Event {
    /// The reader has typed this line.
    Typed(String),
    /// The reader has followed the link to the exercise with this name, or to "next".
    Clicked(String),
    /// A check has ended. If it was cancelled, the verdict is out of date.
    Checked(Cancel, io::Result<Verdict>),
}

struct Session<'a> {
    exercises: &'a [Exercise],
    current: &'a Exercise,
    /// The content of the current file when its last check started.
    source: String,
    hints_shown: usize,
    cancel: Cancel,
    checker: Checker,
    server: Server,
    events: SyncSender<Event>,
}

/// Runs until the reader quits, and returns a last message.
pub(crate) fn run(exercises: &[Exercise], first: Option<&Exercise>) -> io::Result<String> {
    let mut stamps: Vec<_> = exercises.iter().map(Exercise::stamp).collect();
    let checker = Checker::new()?;
    let solved = checker.solved(exercises)?;
    let first_unsolved = solved.iter().position(|is_solved| !is_solved);
    let current = first.unwrap_or(&exercises[first_unsolved.unwrap_or(exercises.len() - 1)]);

    let (events, inbox) = mpsc::sync_channel(16);
    let server = Server::start(events.clone())?;
    read_commands(events.clone());
    let mut session = Session {
        exercises,
        current,
        source: String::new(),
        hints_shown: 0,
        cancel: Cancel::default(),
        checker,
        server,
        events,
    };
    session.open(current)?;
    loop {
        match inbox.recv_timeout(POLL_INTERVAL) {
            Ok(Event::Typed(line)) if ["q", "quit"].contains(&line.trim()) => break,
            Ok(Event::Typed(line)) => session.execute(line.trim())?,
            Ok(Event::Clicked(name)) => session.go_to(&name)?,
            Ok(Event::Checked(cancel, verdict)) if !cancel.is_cancelled() => {
                session.show(&verdict?)?;
            }
            Ok(Event::Checked(..)) | Err(_) => {}
        }
        let mut saved = Vec::new();
        for (exercise, stamp) in exercises.iter().zip(&mut stamps) {
            let new_stamp = exercise.stamp();
            if new_stamp.is_some() && new_stamp != *stamp {
                *stamp = new_stamp;
                saved.push(exercise);
            }
        }
        let is_current = |exercise: &&Exercise| exercise.number == session.current.number;
        if let Some(exercise) = saved.iter().copied().find(is_current).or(saved.first().copied()) {
            session.open(exercise)?;
        }
    }
    Ok("Your work is in the files. Start again to continue with it.\n".to_owned())
}

fn read_commands(events: SyncSender<Event>) {
    thread::spawn(move || {
        for line in io::stdin().lines().map_while(Result::ok) {
            _ = events.send(Event::Typed(line));
        }
        // Ctrl-D quits, but a runner that was started without any input keeps watching.
        if io::stdin().is_terminal() {
            _ = events.send(Event::Typed("quit".to_owned()));
        }
    });
}

impl<'a> Session<'a> {
    /// Makes an exercise the current one, and starts to check it.
    fn open(&mut self, exercise: &'a Exercise) -> io::Result<()> {
        if exercise.number != self.current.number {
            self.hints_shown = 0;
        }
        self.current = exercise;
        self.cancel.cancel();
        self.cancel = Cancel::default();
        write(&format!("{}{}", terminal::clear_screen(), terminal::heading(exercise)))?;
        match exercise.read() {
            Ok(source) => self.source = source,
            Err(error) => {
                self.source.clear();
                return self
                    .show(&Verdict::Aborted { reason: error.to_string(), output: String::new() });
            }
        }
        self.publish(None);

        let checker = self.checker.clone();
        let exercise = exercise.clone();
        let source = self.source.clone();
        let cancel = self.cancel.clone();
        let events = self.events.clone();
        thread::spawn(move || {
            let verdict = checker.check(&exercise, &source, &cancel);
            _ = events.send(Event::Checked(cancel, verdict));
        });
        write("Checking ...\n\n")
    }

    fn show(&self, verdict: &Verdict) -> io::Result<()> {
        self.publish(Some(verdict));
        let advice = match verdict {
            Verdict::Passes { .. } => "Type n and Enter to go on.",
            _ => "Every save is checked at once.",
        };
        let verdict = terminal::verdict(self.current, verdict);
        reply(&format!("{verdict}\n{advice} This is also shown at {}\n", self.server.url()))
    }

    fn publish(&self, verdict: Option<&Verdict>) {
        let solved = self.exercises.iter().map(|exercise| self.checker.has_passed(exercise));
        let list = page::list(self.exercises, &solved.collect::<Vec<_>>());
        self.server.publish(page::view(self.current, &self.source, verdict, &list));
    }

    fn execute(&mut self, command: &str) -> io::Result<()> {
        match command {
            "" => self.open(self.current),
            "h" | "hint" => {
                self.hints_shown += 1;
                reply(&terminal::hint(self.current, self.hints_shown - 1))
            }
            "s" | "solution" => reply(&terminal::solution(self.current)),
            "l" | "list" => {
                let list = terminal::list(self.exercises, &self.checker.solved(self.exercises)?);
                reply(&(list + "Type a name or a number to open that exercise.\n"))
            }
            "r" => reply("To discard your changes to this file, type the word reset.\n"),
            "reset" => reply(&self.checker.reset(self.current)?),
            "n" => self.go_to("next"),
            name => self.go_to(name),
        }
    }

    /// Opens the exercise with this name. "next" is the next unsolved one.
    fn go_to(&mut self, name: &str) -> io::Result<()> {
        if name != "next" {
            return match exercise::find(self.exercises, name) {
                Ok(exercise) => self.open(exercise),
                Err(error) => reply(&format!("{error}\n")),
            };
        }
        let solved = self.checker.solved(self.exercises)?;
        let unsolved = self.exercises.iter().zip(solved).filter(|(_, is_solved)| !is_solved);
        let unsolved: Vec<_> = unsolved.map(|(exercise, _)| exercise).collect();
        let later = unsolved.iter().find(|exercise| exercise.number > self.current.number);
        match later.or(unsolved.first()) {
            Some(exercise) => self.open(exercise),
            None => reply("You have solved all the exercises.\n"),
        }
    }
}

fn reply(text: &str) -> io::Result<()> {
    write(&format!("{}\n\n{COMMANDS}\n", text.trim_end()))
}

fn write(text: &str) -> io::Result<()> {
    io::stdout().write_all(text.as_bytes())
}
