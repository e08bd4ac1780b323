//! A disk in memory that outlives its node.

use std::io;
use std::sync::Arc;

use parking_lot::Mutex;
use raft_cluster::disk::Folder;
use raft_cluster::{Disk, Save, Stored};

use crate::nodes::gate::Gate;

/// Clones refer to the same disk.
#[derive(Clone, Default)]
pub(crate) struct MemoryDisk {
    pub(crate) stored: Arc<Mutex<Stored>>,
    pub(crate) gate: Arc<Gate>,
}

/// Writes to a disk in memory and, optionally, to real files. The two are compared at each start.
pub(crate) struct MirroredDisk {
    pub(crate) memory: MemoryDisk,
    pub(crate) folder: Option<Folder>,
}

impl MemoryDisk {
    pub(crate) fn has_snapshot(&self) -> bool {
        self.stored.lock().snapshot.is_some()
    }

    pub(crate) fn open(&self) -> MirroredDisk {
        MirroredDisk { memory: self.clone(), folder: None }
    }
}

impl Disk for MirroredDisk {
    fn write(&mut self, save: &Save) -> io::Result<()> {
        self.memory.gate.pass()?;
        if let Some(folder) = &mut self.folder {
            folder.write(save)?;
        }
        self.memory.stored.lock().apply(save.clone());
        Ok(())
    }
}
