//! The C library's socket functions, which the test binary defines itself as in `interpose`.
//!
//! They translate between C and the model, and leave real descriptors to the real functions. The
//! model keeps no pointer, so all that their unsafe code relies on is that the caller passes valid
//! ones, as the man pages demand.
#![allow(unsafe_code, unsafe_op_in_unsafe_fn, reason = "defines functions of the C library")]

use std::ffi::{CStr, c_char, c_int, c_uint, c_ulong, c_void};
use std::net::{IpAddr, Ipv4Addr, Ipv6Addr, SocketAddr};
use std::sync::atomic::{AtomicPtr, Ordering::Relaxed};
use std::time::Duration;
use std::{mem, ptr, slice};

use libc::{epoll_event, iovec, msghdr, pollfd, sockaddr, socklen_t};

use super::kernel::{FIRST_FD, File, Result, Role};
use super::{enter, receive, with};
use crate::runner::crash::skip;
use crate::runner::interpose::{Pointer, is_in_test, original};

/// Defines functions that run their body if the condition holds, and otherwise call the C library's.
/// A body returns the function's result, or the value for `errno`.
macro_rules! simulate {
    ($(fn $name:ident($($argument:ident: $type:ty),*) -> $result:ty where $condition:expr => $body:expr;)*) => {$(
        #[unsafe(no_mangle)]
        unsafe extern "C" fn $name($($argument: $type),*) -> $result {
            if !$condition {
                return original!($name($($argument: $type),*) -> $result);
            }
            let body = || -> Result<$result> { $body };
            body().unwrap_or_else(|error| {
                *libc::__errno_location() = error;
                -1
            })
        }
    )*};
}

simulate! {
    fn socket(domain: c_int, kind: c_int, protocol: c_int) -> c_int where is_in_test() => {
        match (domain, kind & !(libc::SOCK_NONBLOCK | libc::SOCK_CLOEXEC)) {
            (libc::AF_INET | libc::AF_INET6, libc::SOCK_STREAM) => {}
            (libc::AF_INET | libc::AF_INET6, libc::SOCK_DGRAM) => skip("it uses UDP"),
            (libc::AF_UNIX, _) => skip("it uses a Unix socket"),
            _ => skip("it uses a kind of socket other than TCP"),
        }
        Ok(with(|kernel| kernel.create(Role::Unconnected, kind & libc::SOCK_NONBLOCK != 0)))
    };
    fn epoll_create1(flags: c_int) -> c_int where is_in_test() =>
        Ok(with(|kernel| kernel.create(Role::Epoll, false)));
    fn eventfd(count: c_uint, flags: c_int) -> c_int where is_in_test() => {
        let is_nonblocking = flags & libc::EFD_NONBLOCK != 0;
        Ok(with(|kernel| kernel.create(Role::Counter(count.into()), is_nonblocking)))
    };
    fn close(fd: c_int) -> c_int where is_ours(fd) => super::close(fd).map(|()| 0);

    fn bind(fd: c_int, address: *const sockaddr, length: socklen_t) -> c_int where is_ours(fd) =>
        super::bind(fd, read_address(address)).map(|()| 0);
    fn listen(fd: c_int, backlog: c_int) -> c_int where is_ours(fd) => super::listen(fd).map(|()| 0);
    fn connect(fd: c_int, address: *const sockaddr, length: socklen_t) -> c_int where is_ours(fd) =>
        super::connect(fd, read_address(address)).map(|()| 0);
    fn accept4(fd: c_int, address: *mut u8, length: *mut socklen_t, flags: c_int) -> c_int
    where is_ours(fd) => {
        let (connection, peer) = super::accept(fd, flags & libc::SOCK_NONBLOCK != 0)?;
        write_address(peer, address, length);
        Ok(connection)
    };
    fn shutdown(fd: c_int, how: c_int) -> c_int where is_ours(fd) => {
        let file = enter(fd)?;
        with(|kernel| kernel.shutdown(file, how)).map(|()| 0)
    };
    fn getsockname(fd: c_int, address: *mut u8, length: *mut socklen_t) -> c_int where is_ours(fd) => {
        let local = with_file(fd, |file| file.local)?;
        write_address(local.unwrap_or((Ipv4Addr::UNSPECIFIED, 0).into()), address, length);
        Ok(0)
    };
    fn getpeername(fd: c_int, address: *mut u8, length: *mut socklen_t) -> c_int where is_ours(fd) => {
        let remote = with_file(fd, |file| file.remote.filter(|_| !file.is_reset))?;
        write_address(remote.ok_or(libc::ENOTCONN)?, address, length);
        Ok(0)
    };

    fn setsockopt(fd: c_int, level: c_int, name: c_int, value: *const u8, length: socklen_t) -> c_int
    where is_ours(fd) => {
        let value = items(value, length as usize).to_vec();
        with_file(fd, |file| file.options.insert((level, name), value)).map(|_| 0)
    };
    fn getsockopt(fd: c_int, level: c_int, name: c_int, value: *mut u8, length: *mut socklen_t) -> c_int
    where is_ours(fd) => {
        let mut stored = with_file(fd, |file| match (level, name) {
            (libc::SOL_SOCKET, libc::SO_ERROR) => file.error.take().unwrap_or(0).to_ne_bytes().into(),
            key => file.options.get(&key).cloned().unwrap_or_default(),
        })?;
        stored.resize(*length as usize, 0);
        copy(&stored, value);
        Ok(0)
    };
    // These two are variadic, which on Linux passes integers exactly as fixed arguments.
    fn fcntl(fd: c_int, command: c_int, argument: c_ulong) -> c_int where is_ours(fd) => match command {
        libc::F_DUPFD | libc::F_DUPFD_CLOEXEC => with(|kernel| Ok(kernel.open(kernel.find(fd)?))),
        libc::F_GETFL => with_file(fd, |file| if file.is_nonblocking { libc::O_NONBLOCK } else { 0 }),
        libc::F_SETFL => set_nonblocking(fd, argument & libc::O_NONBLOCK as c_ulong != 0),
        _ => Ok(0),
    };
    fn ioctl(fd: c_int, request: c_ulong, argument: *mut c_int) -> c_int where is_ours(fd) => match request {
        libc::FIONBIO => set_nonblocking(fd, *argument != 0),
        _ => skip("it calls ioctl on a socket"),
    };

    fn read(fd: c_int, buffer: *mut c_void, length: usize) -> isize where is_ours(fd) =>
        Ok(copy(&receive(fd, length, 0)?, buffer.cast()));
    fn recv(fd: c_int, buffer: *mut u8, length: usize, flags: c_int) -> isize where is_ours(fd) =>
        Ok(copy(&receive(fd, length, flags)?, buffer));
    fn readv(fd: c_int, parts: *const iovec, count: c_int) -> isize where is_ours(fd) =>
        scatter(fd, items(parts, count as usize));
    fn write(fd: c_int, buffer: *const c_void, length: usize) -> isize where is_ours(fd) =>
        super::send(fd, items(buffer.cast(), length), 0).map(usize::cast_signed);
    fn send(fd: c_int, buffer: *const u8, length: usize, flags: c_int) -> isize where is_ours(fd) =>
        super::send(fd, items(buffer, length), flags).map(usize::cast_signed);
    fn writev(fd: c_int, parts: *const iovec, count: c_int) -> isize where is_ours(fd) =>
        gather(fd, items(parts, count as usize), 0);
    fn sendmsg(fd: c_int, message: *const msghdr, flags: c_int) -> isize where is_ours(fd) =>
        gather(fd, items((*message).msg_iov, (*message).msg_iovlen), flags);

    fn epoll_ctl(epoll: c_int, operation: c_int, fd: c_int, event: *mut epoll_event) -> c_int
    where is_ours(epoll) => {
        if !is_ours(fd) {
            skip("it waits for a pipe, a pair of Unix sockets or a terminal");
        }
        let interest = (operation != libc::EPOLL_CTL_DEL).then(|| *event);
        with(|kernel| kernel.watch(kernel.find(epoll)?, fd, interest)).map(|()| 0)
    };
    fn epoll_wait(epoll: c_int, events: *mut epoll_event, max: c_int, timeout: c_int) -> c_int
    where is_ours(epoll) => {
        let found = super::wait_for_events(epoll, max as usize, milliseconds(timeout))?;
        Ok(copy(&found, events) as c_int)
    };
    fn poll(fds: *mut pollfd, count: libc::nfds_t, timeout: c_int) -> c_int
    where items(fds, count as usize).iter().any(|entry| is_ours(entry.fd)) => {
        if count > 1 {
            skip("it calls poll with several sockets");
        }
        let events = super::poll((*fds).fd, (*fds).events as u32, milliseconds(timeout))?;
        (*fds).revents = (events as u16).cast_signed();
        Ok((events != 0).into())
    };
}

/// Resolves `localhost` without reading a file, and keeps the test from asking a name server.
#[unsafe(no_mangle)]
unsafe extern "C" fn getaddrinfo(
    mut name: *const c_char,
    service: Pointer,
    hints: Pointer,
    result: Pointer,
) -> c_int {
    if is_in_test() && !name.is_null() {
        let host = CStr::from_ptr(name).to_string_lossy();
        if host == "localhost" {
            // One address is enough, and spares the client a refused attempt.
            let is_v6 = |(_, bound): (_, SocketAddr)| bound.ip() == Ipv6Addr::LOCALHOST;
            let has_v6_server = with(|kernel| kernel.listeners().any(is_v6));
            name = if has_v6_server { c"::1" } else { c"127.0.0.1" }.as_ptr();
        } else if host.parse::<IpAddr>().is_err() {
            skip(&format!("it looks up the host {host}"));
        }
    }
    original!(getaddrinfo(name: *const c_char, service: Pointer, hints: Pointer, result: Pointer) -> c_int)
}

fn is_ours(fd: c_int) -> bool {
    fd >= FIRST_FD
}

fn with_file<T>(fd: c_int, work: impl FnOnce(&mut File) -> T) -> Result<T> {
    with(|kernel| {
        let file = kernel.find(fd)?;
        Ok(work(&mut kernel.files[file]))
    })
}

fn set_nonblocking(fd: c_int, is_nonblocking: bool) -> Result<c_int> {
    with_file(fd, |file| file.is_nonblocking = is_nonblocking).map(|()| 0)
}

/// Converts a timeout in which a negative number means none.
fn milliseconds(timeout: c_int) -> Option<Duration> {
    u64::try_from(timeout).ok().map(Duration::from_millis)
}

/// Like `slice::from_raw_parts`, but the pointer of an empty slice may be null.
unsafe fn items<'a, T>(start: *const T, count: usize) -> &'a [T] {
    if count == 0 { &[] } else { slice::from_raw_parts(start, count) }
}

/// Copies the items to `target`, and returns their number.
unsafe fn copy<T>(items: &[T], target: *mut T) -> isize {
    ptr::copy_nonoverlapping(items.as_ptr(), target, items.len());
    items.len().cast_signed()
}

unsafe fn gather(fd: c_int, parts: &[iovec], flags: c_int) -> Result<isize> {
    let mut bytes = Vec::new();
    for part in parts {
        bytes.extend_from_slice(items(part.iov_base.cast(), part.iov_len));
    }
    super::send(fd, &bytes, flags).map(usize::cast_signed)
}

unsafe fn scatter(fd: c_int, parts: &[iovec]) -> Result<isize> {
    let bytes = receive(fd, parts.iter().map(|part| part.iov_len).sum(), 0)?;
    let mut rest = &bytes[..];
    for part in parts {
        let (first, others) = rest.split_at(part.iov_len.min(rest.len()));
        copy(first, part.iov_base.cast());
        rest = others;
    }
    Ok(bytes.len().cast_signed())
}

unsafe fn read_address(address: *const sockaddr) -> SocketAddr {
    if c_int::from((*address).sa_family) == libc::AF_INET {
        let address = address.cast::<libc::sockaddr_in>().read_unaligned();
        (address.sin_addr.s_addr.to_ne_bytes(), u16::from_be(address.sin_port)).into()
    } else {
        let address = address.cast::<libc::sockaddr_in6>().read_unaligned();
        (address.sin6_addr.s6_addr, u16::from_be(address.sin6_port)).into()
    }
}

/// Writes a `sockaddr_in` or a `sockaddr_in6` to `target`, unless that is null.
unsafe fn write_address(address: SocketAddr, target: *mut u8, length: *mut socklen_t) {
    let family = |family: c_int| (family as libc::sa_family_t).to_ne_bytes();
    let port = address.port().to_be_bytes();
    // The zeros are padding in the first, and the flow label and the scope in the second.
    let fields: &[&[u8]] = match address.ip() {
        IpAddr::V4(ip) => &[&family(libc::AF_INET), &port, &ip.octets(), &[0; 8]],
        IpAddr::V6(ip) => &[&family(libc::AF_INET6), &port, &[0; 4], &ip.octets(), &[0; 4]],
    };
    let bytes = fields.concat();
    if !target.is_null() {
        copy(&bytes[..bytes.len().min(*length as usize)], target);
        *length = bytes.len() as socklen_t;
    }
}
