//! The interactive mode: one loop that responds to saves, typed commands and links on the page.
//!
//! Commands are read as whole lines, so the terminal is never put into a mode that Ctrl-C would have
//! to undo. Saves are found by polling paths, which also works if an editor replaces the file.

use std::io::{self, IsTerminal, Write};
use std::sync::mpsc::{self, SyncSender};
use std::thread;
use std::time::Duration;

use crate::check::{Checker, Verdict};
use crate::exercise::{self, Exercise, Stamp};
use crate::process::Cancel;
use crate::server::Server;
use crate::{page, terminal};

pub(crate) const POLL_INTERVAL: Duration = Duration::from_millis(40);

/// The number of events that can wait for the loop before their senders block.
pub(crate) const EVENT_CAPACITY: usize = 16;

const COMMANDS: &str =
    "Type a letter and Enter: h hint, n next, l list, s solution, r reset, q quit";

const HELP: &str = "\
h      shows the first hint, and then the second
n      opens the next unsolved exercise
NAME   opens the exercise with that name or number
l      lists all exercises, and which are solved
s      shows a solution and explains it
reset  restores the broken program
Enter  checks the file again, as saving it does
q      quits

You can use `std` and parts of `tokio`, which docs/exercises.md lists.";

/// A message from another thread to the loop.
#[derive(Debug)]
pub(crate) enum Event {
    /// The reader has typed this line.
    Typed(String),
    /// The reader has followed the link to the exercise with this name, or to "next".
    Clicked(String),
    /// A check has ended. If it was cancelled, the verdict is out of date.
    Checked(Cancel, io::Result<Verdict>),
}

/// The state of the loop: which exercise is open, and how to check and show it.
struct Session<'a> {
    exercises: &'a [Exercise],
    current: &'a Exercise,
    /// The content of the current file when its last check started.
    source: String,
    hints_shown: usize,
    /// Cancels the latest check.
    cancel: Cancel,
    checker: Checker,
    server: Server,
    events: SyncSender<Event>,
}

/// Runs until the reader quits, and returns a last message.
pub(crate) fn run(exercises: &[Exercise], first: Option<&Exercise>) -> io::Result<String> {
    let mut watcher = SaveWatcher::new(exercises);
    let checker = Checker::new()?;
    let unsolved = first_unsolved_or_last(exercises, &checker)?;
    let current = first.unwrap_or(unsolved);

    let (events, inbox) = mpsc::sync_channel(EVENT_CAPACITY);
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
            // The verdict is out of date, or no event has arrived.
            Ok(Event::Checked(..)) | Err(_) => {}
        }
        let saved = watcher.poll();
        session.open_saved(&saved)?;
    }
    Ok("Your work is in the files. Start again to continue with it.\n".to_owned())
}

/// Returns the exercise to start with if the reader names none.
fn first_unsolved_or_last<'a>(
    exercises: &'a [Exercise],
    checker: &Checker,
) -> io::Result<&'a Exercise> {
    let solved = checker.solved(exercises)?;
    let first_unsolved = solved.iter().position(|is_solved| !is_solved);
    Ok(&exercises[first_unsolved.unwrap_or(exercises.len() - 1)])
}

impl<'a> Session<'a> {
    /// Opens one of the exercises that were just saved, if any. It prefers the current one.
    fn open_saved(&mut self, saved: &[&'a Exercise]) -> io::Result<()> {
        let saved_current = saved.iter().find(|exercise| exercise.number == self.current.number);
        match saved_current.or(saved.first()) {
            Some(&exercise) => self.open(exercise),
            None => Ok(()),
        }
    }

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
                let verdict = Verdict::Aborted { reason: error.to_string(), output: String::new() };
                return self.show(&verdict);
            }
        }
        self.publish(None);
        self.check_in_background();
        write("Checking ...\n\n")
    }

    /// Checks the current source on another thread, which reports back with [`Event::Checked`].
    fn check_in_background(&self) {
        let checker = self.checker.clone();
        let exercise = self.current.clone();
        let source = self.source.clone();
        let cancel = self.cancel.clone();
        let events = self.events.clone();
        thread::spawn(move || {
            let verdict = checker.check(&exercise, &source, &cancel);
            _ = events.send(Event::Checked(cancel, verdict));
        });
    }

    /// Shows a verdict both on the page and in the terminal.
    fn show(&self, verdict: &Verdict) -> io::Result<()> {
        self.publish(Some(verdict));
        let advice = match verdict {
            Verdict::Passes { .. } => "Type n and Enter to go on.",
            _ => "Every save is checked at once.",
        };
        let verdict = terminal::verdict(self.current, verdict);
        reply(&format!("{verdict}\n{advice} This is also shown at {}\n", self.server.url()))
    }

    /// Updates the page. There is no verdict while a check is running.
    fn publish(&self, verdict: Option<&Verdict>) {
        let solved = self.exercises.iter().map(|exercise| self.checker.has_passed(exercise));
        let list = page::list(self.exercises, &solved.collect::<Vec<_>>());
        self.server.publish(page::view(self.current, &self.source, verdict, &list));
    }

    /// Executes a line that the reader has typed. An empty line checks the file again.
    fn execute(&mut self, command: &str) -> io::Result<()> {
        match command {
            "" => self.open(self.current),
            "h" | "hint" => {
                let hint = terminal::hint(self.current, self.hints_shown);
                self.hints_shown += 1;
                reply(&hint)
            }
            "help" | "?" => reply(HELP),
            "s" | "solution" => reply(&terminal::solution(self.current)),
            "l" | "list" => {
                let list = terminal::list(self.exercises, &self.checker.solved(self.exercises)?);
                reply(&(list + "Type a name or a number to open that exercise.\n"))
            }
            "r" => reply("To discard your changes to this file, type the word reset.\n"),
            "reset" => reply(&self.current.reset()?),
            "n" => self.go_to("next"),
            name => self.go_to(name),
        }
    }

    /// Opens the exercise with this name. "next" is the next unsolved one.
    fn go_to(&mut self, name: &str) -> io::Result<()> {
        if name == "next" {
            return self.open_next_unsolved();
        }
        match exercise::find(self.exercises, name) {
            Ok(exercise) => self.open(exercise),
            Err(error) => reply(&format!("{error}\n")),
        }
    }

    /// Opens the first unsolved exercise after the current one, and wraps around at the end.
    fn open_next_unsolved(&mut self) -> io::Result<()> {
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

/// Detects saves by comparing each file's stamp with the one that it had before.
struct SaveWatcher<'a> {
    exercises: &'a [Exercise],
    stamps: Vec<Option<Stamp>>,
}

impl<'a> SaveWatcher<'a> {
    fn new(exercises: &'a [Exercise]) -> Self {
        Self { exercises, stamps: exercises.iter().map(Exercise::stamp).collect() }
    }

    /// Returns the exercises whose files were saved since the last call.
    fn poll(&mut self) -> Vec<&'a Exercise> {
        let mut saved = Vec::new();
        for (exercise, stamp) in self.exercises.iter().zip(&mut self.stamps) {
            let new_stamp = exercise.stamp();
            if new_stamp.is_some() && new_stamp != *stamp {
                *stamp = new_stamp;
                saved.push(exercise);
            }
        }
        saved
    }
}

/// Starts a thread that sends each line of stdin to the loop.
pub(crate) fn read_commands(events: SyncSender<Event>) {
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

/// Prints `text`, followed by the list of commands.
fn reply(text: &str) -> io::Result<()> {
    write(&format!("{}\n\n{COMMANDS}\n", text.trim_end()))
}

pub(crate) fn write(text: &str) -> io::Result<()> {
    io::stdout().write_all(text.as_bytes())
}
