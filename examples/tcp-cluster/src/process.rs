//! Child processes that can be killed, and that never outlive their parent.

use std::ffi::OsStr;
use std::net::{Ipv4Addr, SocketAddr, TcpListener};
use std::process::{self, Child, Command, Stdio};
use std::{env, io, thread};

/// This variable is set in the processes that [`Process::spawn`] starts.
const IS_CHILD: &str = "TCP_CLUSTER_CHILD";

/// A child process. Dropping it kills the process without warning, and waits until it is gone.
///
/// That is `SIGKILL` on Unix, and `TerminateProcess` on Windows.
#[derive(Debug)]
pub struct Process(pub Child);

impl Process {
    /// Starts the running program once more, with other arguments.
    ///
    /// # Errors
    ///
    /// If the process cannot be started.
    pub fn spawn_self(arguments: impl IntoIterator<Item: AsRef<OsStr>>) -> io::Result<Self> {
        Self::spawn(Command::new(env::current_exe()?).args(arguments))
    }

    /// Starts a program that calls [`exit_with_parent`].
    ///
    /// # Errors
    ///
    /// If the process cannot be started.
    pub fn spawn(command: &mut Command) -> io::Result<Self> {
        command.env(IS_CHILD, "1").stdin(Stdio::piped()).spawn().map(Self)
    }
}

impl Drop for Process {
    fn drop(&mut self) {
        // Both calls fail only if the process is already gone.
        let _ = self.0.kill();
        let _ = self.0.wait();
    }
}

/// Returns whether this process was started as a [`Process`], and not by hand.
pub fn is_child() -> bool {
    env::var_os(IS_CHILD).is_some()
}

/// Makes this process exit when its parent does, unless it was started by hand.
///
/// The parent holds the other end of standard input, and the system closes that however the parent
/// ends.
pub fn exit_with_parent() {
    if is_child() {
        thread::spawn(|| {
            let _ = io::copy(&mut io::stdin(), &mut io::sink());
            process::exit(1);
        });
    }
}

/// Returns `count` different loopback addresses on which nothing listens right now.
///
/// The ports are below the range that systems use for outgoing connections, so that no connection
/// takes the port of a node while it is being restarted.
///
/// # Errors
///
/// If there are not that many free ports.
pub fn free_addresses(count: usize) -> io::Result<Vec<SocketAddr>> {
    let first = fastrand::u16(10_000..19_000);
    let addresses: Vec<_> = (first..first + 1_000)
        .map(|port| SocketAddr::from((Ipv4Addr::LOCALHOST, port)))
        .filter(|address| TcpListener::bind(address).is_ok())
        .take(count)
        .collect();
    if addresses.len() < count {
        return Err(io::Error::other("there are not enough free ports on loopback"));
    }
    Ok(addresses)
}
