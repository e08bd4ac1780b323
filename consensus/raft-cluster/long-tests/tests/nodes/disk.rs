//! A disk in memory that outlives its node, with a folder beside it if the test wants one; and a brake for
//! whoever works.

use std::io;
use std::sync::{Arc, Condvar, Mutex};

use raft_cluster::disk::Folder;
use raft_cluster::{Disk, Save, Stored};

use crate::news::{News, lock};

/// What a disk holds.
#[derive(Clone, Default)]
pub(crate) struct Memory {
    pub(crate) found: Arc<Mutex<Stored>>,
    pub(crate) brake: Arc<Brake>,
}

/// What a node writes to.
pub(crate) struct Writes {
    pub(crate) memory: Memory,
    /// It is given the same, and must hold the same whenever it is opened.
    pub(crate) folder: Option<Folder>,
}

/// Stops whoever works: a disk, or a machine.
#[derive(Default)]
pub(crate) struct Brake {
    pedal: Mutex<Pedal>,
    moved: Condvar,
    news: Arc<News>,
    /// What is done whenever somebody comes by.
    errand: Mutex<Option<Errand>>,
}

type Errand = Arc<dyn Fn() + Send + Sync>;

#[derive(Default)]
struct Pedal {
    mode: Mode,
    waits: bool,
    passed: u64,
}

/// What comes of the next piece of work, and of those after it.
#[derive(Debug, Clone, Copy, Default, PartialEq, Eq)]
pub(crate) enum Mode {
    #[default]
    Works,
    /// It does not return until it is released.
    Waits,
    Fails,
    Panics,
}

impl Memory {
    pub(crate) fn new(news: &Arc<News>) -> Self {
        Self { brake: Arc::new(Brake::new(news)), ..Self::default() }
    }

    pub(crate) fn open(&self) -> Writes {
        Writes { memory: self.clone(), folder: None }
    }
}

impl Brake {
    pub(crate) fn new(news: &Arc<News>) -> Self {
        Self { news: Arc::clone(news), ..Self::default() }
    }

    pub(crate) fn set(&self, mode: Mode) {
        lock(&self.pedal).mode = mode;
        self.moved.notify_all();
    }

    /// Lets go of whoever waits.
    pub(crate) fn release(&self) {
        self.set(Mode::Works);
    }

    /// Whether somebody works and does not come on.
    pub(crate) fn holds(&self) -> bool {
        lock(&self.pedal).waits
    }

    /// How often somebody came through.
    pub(crate) fn passed(&self) -> u64 {
        lock(&self.pedal).passed
    }

    pub(crate) fn send_on(&self, errand: impl Fn() + Send + Sync + 'static) {
        *lock(&self.errand) = Some(Arc::new(errand));
    }

    pub(crate) fn pass(&self) -> io::Result<()> {
        let errand = lock(&self.errand).clone();
        if let Some(errand) = errand {
            errand();
        }
        let mut pedal = lock(&self.pedal);
        while pedal.mode == Mode::Waits {
            pedal.waits = true;
            self.news.tell();
            pedal = self.moved.wait(pedal).unwrap();
        }
        pedal.waits = false;
        pedal.passed += 1;
        match pedal.mode {
            Mode::Works | Mode::Waits => Ok(()),
            Mode::Fails => Err(io::ErrorKind::StorageFull.into()),
            Mode::Panics => {
                drop(pedal);
                panic!("the test wants it so")
            }
        }
    }
}

impl Disk for Writes {
    fn write(&mut self, save: &Save) -> io::Result<()> {
        self.memory.brake.pass()?;
        if let Some(folder) = &mut self.folder {
            folder.write(save)?;
        }
        lock(&self.memory.found).apply(save.clone());
        Ok(())
    }
}
