//! A background worker runs the jobs that it is sent. Shutting it down hangs, even if it has
//! nothing left to do.
//!
//! Fix `shut_down`. The jobs must still run in the background.

use std::sync::mpsc::{self, Sender};
use std::thread::{self, JoinHandle};

pub type Job = Box<dyn FnOnce() + Send>;

pub struct Worker {
    jobs: Sender<Job>,
    thread: JoinHandle<()>,
}

impl Worker {
    pub fn start() -> Self {
        let (jobs, receiver) = mpsc::channel::<Job>();
        let thread = thread::spawn(move || {
            for job in receiver {
                job();
            }
        });
        Self { jobs, thread }
    }

    pub fn submit(&self, job: Job) {
        self.jobs.send(job).unwrap();
    }

    /// Returns when all jobs have run.
    pub fn shut_down(self) {
        self.thread.join().unwrap();
    }
}
