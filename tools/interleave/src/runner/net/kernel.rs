//! What Linux does with TCP sockets on loopback, with `epoll` and with `eventfd`, as plain data.
//!
//! Nothing here blocks or makes a choice. A call that would block fails with `EAGAIN`, and the files
//! on which it is worth trying again are listed in [`Kernel::changed`]. There are no packets: a write
//! appends to the peer's buffer. The tests in the `sockets.rs` of cargo-interleave's tokio fixture run on
//! both this model and the real kernel.

use std::collections::{BTreeMap, BTreeSet, VecDeque};
use std::ffi::c_int;
use std::mem;
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};

use crate::models::clock::Instant;

/// The result of a call, or its `errno`.
pub(super) type Result<T> = std::result::Result<T, c_int>;

/// An index into [`Kernel::files`]. Several descriptors can refer to one file.
pub(super) type FileId = usize;

/// The model's descriptors start here, far above the real ones.
pub(super) const FIRST_FD: c_int = 1 << 24;

/// A socket without a port gets this number plus its [`FileId`].
const FIRST_PORT: u16 = 40_000;

/// About how many bytes Linux buffers on loopback before a write blocks.
const CAPACITY: usize = 2_500_000;

/// The same for a connection on which the size of a buffer has been set, usually to a small one.
const SMALL_CAPACITY: usize = 65_536;

pub(super) const IN: u32 = libc::EPOLLIN as u32;
pub(super) const OUT: u32 = libc::EPOLLOUT as u32;
pub(super) const ERR: u32 = libc::EPOLLERR as u32;
pub(super) const HUP: u32 = libc::EPOLLHUP as u32;
pub(super) const RDHUP: u32 = libc::EPOLLRDHUP as u32;

/// The state of one run. Descriptors and files are not reused.
#[derive(Default)]
pub(super) struct Kernel {
    descriptors: Vec<Option<FileId>>,
    pub(super) files: Vec<File>,
    pub(super) watches: Vec<Watch>,
    /// The files whose blocked threads have yet to be woken.
    pub(super) changed: Vec<FileId>,
    /// The ports that a socket has listened on, or has failed to connect to.
    pub(super) known_ports: BTreeSet<u16>,
    pub(super) is_time_paused: bool,
}

#[derive(Default)]
pub(super) enum Role {
    #[default]
    Unconnected,
    /// Holds the connections that have not been accepted yet.
    Listener(VecDeque<FileId>),
    Stream {
        peer: FileId,
    },
    Epoll,
    /// An `eventfd`, with which mio wakes a thread that waits in `epoll_wait`.
    Counter(u64),
    Closed,
}

#[derive(Default)]
#[expect(clippy::struct_excessive_bools, reason = "nearly all combinations occur")]
pub(super) struct File {
    pub(super) role: Role,
    pub(super) is_nonblocking: bool,
    /// The socket options by level and name. Most have no effect.
    pub(super) options: BTreeMap<(c_int, c_int), Vec<u8>>,
    pub(super) local: Option<SocketAddr>,
    pub(super) remote: Option<SocketAddr>,
    pub(super) inbox: VecDeque<u8>,
    /// Set while `inbox`, and an end of the stream behind it, count as not having arrived.
    pub(super) delay: Option<Delay>,
    /// What a short write has accepted. It is sent with the next write, or when all is idle.
    pub(super) unsent: Vec<u8>,
    /// Whether the peer has ended its writing.
    has_read_end: bool,
    has_shut_read: bool,
    pub(super) has_write_end: bool,
    pub(super) is_reset: bool,
    /// The error that the next call reports, once.
    pub(super) error: Option<c_int>,
}

impl File {
    fn is_set(&self, level: c_int, name: c_int) -> bool {
        self.options.get(&(level, name)).is_some_and(|value| value.iter().any(|byte| *byte != 0))
    }
}

/// The interest of an epoll in a descriptor.
pub(super) struct Watch {
    pub(super) epoll: FileId,
    pub(super) file: FileId,
    pub(super) fd: c_int,
    pub(super) interest: libc::epoll_event,
    pub(super) is_armed: bool,
    pub(super) end: End,
}

/// What a watch has said about the end of its stream.
///
/// Once a reader has heard of the end, the bytes before it can no longer be late. So an end behind
/// unread bytes is reported one call of `epoll_wait` after them, as if it had come a moment later.
#[derive(PartialEq)]
pub(super) enum End {
    Unseen,
    HeldBack,
    Reported,
}

/// The limits of a delayed delivery.
pub(super) struct Delay {
    pub(super) latest: Instant,
    /// How many more calls of `epoll_wait` may report other events first.
    pub(super) waits_left: usize,
}

impl Kernel {
    pub(super) fn create(&mut self, role: Role, is_nonblocking: bool) -> c_int {
        self.files.push(File { role, is_nonblocking, ..File::default() });
        self.open(self.files.len() - 1)
    }

    /// Returns a new descriptor for `file`.
    pub(super) fn open(&mut self, file: FileId) -> c_int {
        let fd = FIRST_FD + c_int::try_from(self.descriptors.len()).expect("a run is short");
        self.descriptors.push(Some(file));
        fd
    }

    pub(super) fn find(&self, fd: c_int) -> Result<FileId> {
        self.descriptors.get((fd - FIRST_FD) as usize).copied().flatten().ok_or(libc::EBADF)
    }

    pub(super) fn close(&mut self, fd: c_int) -> Result<()> {
        let file = self.find(fd)?;
        self.descriptors[(fd - FIRST_FD) as usize] = None;
        if !self.descriptors.contains(&Some(file)) {
            self.destroy(file);
        }
        Ok(())
    }

    fn destroy(&mut self, file: FileId) {
        self.flush(file);
        let old =
            mem::replace(&mut self.files[file], File { role: Role::Closed, ..File::default() });
        self.watches.retain(|watch| watch.file != file && watch.epoll != file);

        // `SO_LINGER` holds two integers: whether it is on, and a number of seconds.
        let linger = old.options.get(&(libc::SOL_SOCKET, libc::SO_LINGER));
        let aborts = linger.is_some_and(|value| *value == [1, 0].map(c_int::to_ne_bytes).concat());
        let has_unread = !old.inbox.is_empty() && old.delay.is_none();
        match old.role {
            Role::Stream { peer } if aborts || has_unread => self.reset(peer),
            Role::Stream { peer } => self.end_reading(peer),
            Role::Listener(queue) => {
                for connection in queue {
                    if let Role::Stream { peer } = self.files[connection].role {
                        self.reset(peer);
                    }
                }
            }
            _ => {}
        }
    }

    pub(super) fn flush(&mut self, file: FileId) {
        let unsent = mem::take(&mut self.files[file].unsent);
        if let Role::Stream { peer } = self.files[file].role
            && !unsent.is_empty()
        {
            self.files[peer].inbox.extend(unsent);
            self.notify(peer, IN);
        }
    }

    /// Tells the threads and epolls that wait for these events of `file` to look at it again.
    pub(super) fn notify(&mut self, file: FileId, events: u32) {
        self.changed.push(file);
        let is_affected = |watch: &mut Watch| {
            watch.file == file && !watch.is_armed && watch.interest.events & events != 0
        };
        // Linux reports events in the order in which they happened, so these move to the end.
        let affected: Vec<_> = self.watches.extract_if(.., is_affected).collect();
        for watch in affected {
            self.changed.push(watch.epoll);
            self.watches.push(Watch { is_armed: true, ..watch });
        }
    }

    fn end_reading(&mut self, file: FileId) {
        self.files[file].has_read_end = true;
        self.notify(file, IN | OUT | RDHUP);
    }

    fn reset(&mut self, file: FileId) {
        let this = &mut self.files[file];
        if !this.is_reset {
            this.is_reset = true;
            this.error = Some(if this.has_read_end { libc::EPIPE } else { libc::ECONNRESET });
            self.notify(file, ERR);
        }
    }

    /// Returns how many more bytes `file` can write to its `peer`.
    fn free_space(&self, file: FileId, peer: FileId) -> usize {
        let is_small = self.files[file].is_set(libc::SOL_SOCKET, libc::SO_SNDBUF)
            || self.files[peer].is_set(libc::SOL_SOCKET, libc::SO_RCVBUF);
        let capacity = if is_small { SMALL_CAPACITY } else { CAPACITY };
        capacity.saturating_sub(self.files[peer].inbox.len())
    }

    /// Returns the events that `poll` reports for the file.
    pub(super) fn readiness(&self, file: FileId) -> u32 {
        let this = &self.files[file];
        let when = |condition: bool, events: u32| if condition { events } else { 0 };
        match &this.role {
            Role::Stream { peer } => {
                let has_space = self.free_space(file, *peer) > 0;
                let incoming = when(!this.inbox.is_empty(), IN)
                    | when(this.has_read_end || this.has_shut_read || this.is_reset, IN | RDHUP)
                    | when(this.is_reset || (this.has_read_end && this.has_write_end), HUP)
                    | when(this.error.is_some(), ERR);
                when(has_space || this.has_write_end, OUT) | when(this.delay.is_none(), incoming)
            }
            Role::Unconnected => OUT | HUP | when(this.error.is_some(), IN | RDHUP | ERR),
            Role::Listener(queue) => when(!queue.is_empty(), IN),
            Role::Counter(count) => OUT | when(*count > 0, IN),
            Role::Epoll | Role::Closed => 0,
        }
    }

    pub(super) fn bind(&mut self, file: FileId, mut address: SocketAddr) -> Result<()> {
        if address.port() == 0 {
            address.set_port(port_of(file));
        }
        let is_v6_only = |id: FileId| self.files[id].is_set(libc::IPPROTO_IPV6, libc::IPV6_V6ONLY);
        let is_in_use = self.listeners().any(|(other, bound)| {
            let is_apart =
                bound.is_ipv6() != address.is_ipv6() && (is_v6_only(file) || is_v6_only(other));
            !is_apart && (covers(bound, address) || covers(address, bound))
        });
        if is_in_use && !self.files[file].is_set(libc::SOL_SOCKET, libc::SO_REUSEPORT) {
            return Err(libc::EADDRINUSE);
        }
        self.files[file].local = Some(address);
        Ok(())
    }

    pub(super) fn listeners(&self) -> impl Iterator<Item = (FileId, SocketAddr)> {
        self.files.iter().enumerate().filter_map(|(id, file)| match file.role {
            Role::Listener(_) => Some((id, file.local?)),
            _ => None,
        })
    }

    /// Connects at once, as Linux does on loopback. The backlog has no limit.
    pub(super) fn connect(&mut self, file: FileId, mut address: SocketAddr) -> Result<()> {
        let loopback: IpAddr =
            if address.is_ipv6() { Ipv6Addr::LOCALHOST.into() } else { Ipv4Addr::LOCALHOST.into() };
        if address.ip().is_unspecified() {
            address.set_ip(loopback);
        }
        let candidates = self.listeners().filter(|(_, bound)| covers(*bound, address));
        let listener = candidates.min_by_key(|(_, bound)| bound.is_ipv6() != address.is_ipv6());
        let (listener, _) = listener.ok_or(libc::ECONNREFUSED)?;

        let peer = self.files.len();
        let this = &mut self.files[file];
        let local = this.local.get_or_insert(SocketAddr::new(loopback, port_of(file)));
        if local.ip().is_unspecified() {
            local.set_ip(loopback);
        }
        this.remote = Some(address);
        this.role = Role::Stream { peer };
        let role = Role::Stream { peer: file };
        let other_end = File { role, local: this.remote, remote: this.local, ..File::default() };
        self.files.push(File { options: self.files[listener].options.clone(), ..other_end });

        if let Role::Listener(queue) = &mut self.files[listener].role {
            queue.push_back(peer);
        }
        self.notify(listener, IN);
        self.notify(file, OUT);
        Ok(())
    }

    pub(super) fn accept(&mut self, listener: FileId) -> Result<FileId> {
        let Role::Listener(queue) = &mut self.files[listener].role else {
            return Err(libc::EINVAL);
        };
        queue.pop_front().ok_or(libc::EAGAIN)
    }

    pub(super) fn shutdown(&mut self, file: FileId, how: c_int) -> Result<()> {
        self.flush(file);
        let this = &mut self.files[file];
        let has_ended = this.is_reset || (this.has_read_end && this.has_write_end);
        match this.role {
            Role::Stream { .. } if has_ended && this.delay.is_none() => return Err(libc::ENOTCONN),
            Role::Stream { peer } => {
                this.has_shut_read |= how != libc::SHUT_WR;
                if how != libc::SHUT_RD {
                    this.has_write_end = true;
                    self.end_reading(peer);
                }
            }
            // Servers do this to interrupt `accept`.
            Role::Listener(_) => self.destroy(file),
            _ => return Err(libc::ENOTCONN),
        }
        self.notify(file, IN | OUT | RDHUP);
        Ok(())
    }

    /// Returns how many bytes a read can take, which is zero at the end of the stream.
    pub(super) fn available(&mut self, file: FileId) -> Result<usize> {
        let this = &mut self.files[file];
        match this.role {
            Role::Counter(0) => Err(libc::EAGAIN),
            Role::Counter(_) => Ok(size_of::<u64>()),
            Role::Stream { .. } if this.delay.is_some() => Err(libc::EAGAIN),
            Role::Stream { .. }
                if !this.inbox.is_empty() || this.has_read_end || this.has_shut_read =>
            {
                Ok(this.inbox.len())
            }
            Role::Stream { .. } if this.is_reset => this.error.take().map_or(Ok(0), Err),
            Role::Stream { .. } => Err(libc::EAGAIN),
            _ => Err(this.error.take().unwrap_or(libc::ENOTCONN)),
        }
    }

    /// Removes `length` bytes, which must be [available](Self::available).
    pub(super) fn take(&mut self, file: FileId, length: usize) -> Vec<u8> {
        let this = &mut self.files[file];
        if let Role::Counter(count) = &mut this.role {
            return mem::take(count).to_ne_bytes()[..length].to_vec();
        }

        if let Role::Stream { peer } = this.role
            && self.free_space(peer, file) == 0
        {
            self.notify(peer, OUT);
        }
        self.files[file].inbox.drain(..length).collect()
    }

    /// Writes as many of the bytes as there is space for, and returns their number.
    pub(super) fn write(&mut self, file: FileId, bytes: &[u8]) -> Result<usize> {
        self.flush(file);
        let this = &mut self.files[file];
        if let Some(error) = this.error.take() {
            return Err(error);
        }
        let peer = match &mut this.role {
            Role::Counter(count) => {
                *count += u64::from_ne_bytes(bytes.try_into().map_err(|_| libc::EINVAL)?);
                self.notify(file, IN);
                return Ok(bytes.len());
            }
            Role::Stream { peer } if !this.has_write_end && !this.is_reset => *peer,
            _ => return Err(libc::EPIPE),
        };
        if bytes.is_empty() {
            return Ok(0);
        }

        let target = &self.files[peer];
        if matches!(target.role, Role::Closed) || (target.has_shut_read && target.has_write_end) {
            // The first write to a closed socket succeeds, and is answered with a reset.
            self.reset(file);
            return Ok(bytes.len());
        }
        let length = bytes.len().min(self.free_space(file, peer));
        if length == 0 {
            return Err(libc::EAGAIN);
        }
        self.files[peer].inbox.extend(&bytes[..length]);
        self.notify(peer, IN);
        Ok(length)
    }
}

fn port_of(file: FileId) -> u16 {
    FIRST_PORT + (file % usize::from(u16::MAX - FIRST_PORT)) as u16
}

/// Returns whether a socket that is bound to `bound` receives the connections to `address`.
fn covers(bound: SocketAddr, address: SocketAddr) -> bool {
    let is_wildcard = bound.ip().is_unspecified() && (bound.is_ipv6() || address.is_ipv4());
    bound.port() == address.port() && (is_wildcard || bound.ip() == address.ip().to_canonical())
}
