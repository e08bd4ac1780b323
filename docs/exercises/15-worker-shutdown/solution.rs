//! Solves the exercise `worker-shutdown`: a background worker that finishes its jobs and then
//! exits.
//!
//! `shut_down` drops the sender before it joins the thread. That closes the channel, so the
//! worker's loop ends after the last queued job.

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
        drop(self.jobs);
        self.thread.join().unwrap();
    }
}
