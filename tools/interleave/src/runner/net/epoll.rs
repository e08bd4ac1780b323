//! The model's `epoll`, and the delivery of delayed bytes.
//!
//! A change of a file *arms* the watches on it. `epoll_wait` reports an armed watch if its file is
//! ready, and disarms it if it is edge-triggered, as all of mio's are.

use std::ffi::c_int;

use super::kernel::{ERR, End, FileId, HUP, IN, Kernel, OUT, RDHUP, Watch};

const EDGE_TRIGGERED: u32 = libc::EPOLLET as u32;

impl Kernel {
    /// Replaces the epoll's interest in a descriptor, or removes it.
    pub(super) fn watch(
        &mut self,
        epoll: FileId,
        fd: c_int,
        interest: Option<libc::epoll_event>,
    ) -> Result<(), c_int> {
        let file = self.find(fd)?;
        self.deliver(file);
        self.watches.retain(|watch| watch.epoll != epoll || watch.fd != fd);
        if let Some(mut interest) = interest {
            interest.events |= ERR | HUP;
            self.watches.push(Watch {
                epoll,
                file,
                fd,
                interest,
                is_armed: true,
                end: End::Unseen,
            });
            self.changed.push(epoll);
        }
        Ok(())
    }

    /// Returns up to `max` events for `epoll_wait`.
    pub(super) fn take_events(&mut self, epoll: FileId, max: usize) -> Vec<libc::epoll_event> {
        let mut found = Vec::new();
        for index in 0..self.watches.len() {
            let Watch { file, is_armed, interest, .. } = self.watches[index];
            if !is_armed || self.watches[index].epoll != epoll || found.len() == max {
                continue;
            }

            let mut events = self.readiness(file) & interest.events;
            let watch = &mut self.watches[index];
            watch.is_armed = events != 0 && interest.events & EDGE_TRIGGERED == 0;
            if events & (RDHUP | HUP) != 0 && !self.files[file].inbox.is_empty() {
                if watch.end == End::Unseen && !self.is_time_paused && events & IN != 0 {
                    events &= IN | OUT;
                    watch.is_armed = true;
                    watch.end = End::HeldBack;
                } else {
                    watch.end = End::Reported;
                }
            }
            if events != 0 {
                found.push(libc::epoll_event { events, u64: interest.u64 });
            }
        }
        found
    }

    /// Returns the epolls that watch `file`.
    pub(super) fn epolls(&self, file: FileId) -> Vec<FileId> {
        self.watches.iter().filter(|watch| watch.file == file).map(|watch| watch.epoll).collect()
    }

    pub(super) fn has_reported_end(&self, file: FileId) -> bool {
        self.watches.iter().any(|watch| watch.file == file && watch.end == End::Reported)
    }

    fn watched(&self, epoll: FileId) -> impl Iterator<Item = FileId> {
        self.watches.iter().filter(move |watch| watch.epoll == epoll).map(|watch| watch.file)
    }

    /// Returns the epoll's sockets whose bytes are delayed.
    pub(super) fn delayed(&self, epoll: FileId) -> impl Iterator<Item = FileId> {
        self.watched(epoll).filter(|file| self.files[*file].delay.is_some())
    }

    /// Returns the epoll's sockets whose last write was short.
    pub(super) fn with_unsent(&self, epoll: FileId) -> Vec<FileId> {
        self.watched(epoll).filter(|file| !self.files[*file].unsent.is_empty()).collect()
    }

    /// Counts a call of `epoll_wait`, and ends the delays that must not outlast it.
    pub(super) fn count_wait(&mut self, epoll: FileId) {
        for file in self.delayed(epoll).collect::<Vec<_>>() {
            match &mut self.files[file].delay {
                Some(delay) if delay.waits_left > 0 => delay.waits_left -= 1,
                _ => self.deliver(file),
            }
        }
    }

    /// Ends the delay of a socket's bytes, if there is one.
    pub(super) fn deliver(&mut self, file: FileId) {
        let delay = self.files[file].delay.take();
        if delay.is_some() {
            self.notify(file, IN);
        }
    }
}
