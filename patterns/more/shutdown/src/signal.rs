//! Listens for Ctrl-C and SIGTERM.
//!
//! The listener has its own thread and runtime, so that a second Ctrl-C ends the process even if
//! tasks block every thread of the main runtime.

use std::sync::LazyLock;
use std::{io, process, thread};

use tokio::runtime::Builder;
use tokio::select;
#[cfg(unix)]
use tokio::signal::unix::{self, SignalKind};
#[cfg(windows)]
use tokio::signal::windows;
use tokio::sync::watch;

/// The exit code that shells report for a process that was ended by Ctrl-C.
const INTERRUPTED: i32 = 130;

/// Waits for Ctrl-C or SIGTERM. Once either has arrived, the next Ctrl-C ends the process at once.
///
/// The signal handlers are installed when this is first called. Until then, both signals end the
/// process, as they do in any program.
///
/// # Panics
///
/// If the operating system refuses to install the handlers or to start a thread.
///
/// # Cancel safety
///
/// This function is cancel safe. A signal is remembered, and every later call returns at once.
pub fn signal() -> impl Future<Output = ()> {
    static RECEIVED: LazyLock<watch::Receiver<bool>> =
        LazyLock::new(|| start_listener().expect("failed to listen for signals"));

    let mut received = RECEIVED.clone();
    async move {
        received.wait_for(|&received| received).await.expect("the listener never ends");
    }
}

/// Starts the listener thread, and returns a channel on which it announces the first signal.
fn start_listener() -> io::Result<watch::Receiver<bool>> {
    let runtime = Builder::new_current_thread().enable_all().build()?;

    // The handlers are installed before the thread starts, so that they are in place on return.
    let context = runtime.enter();
    #[cfg(unix)]
    let mut interrupt = unix::signal(SignalKind::interrupt())?;
    #[cfg(unix)]
    let mut terminate = unix::signal(SignalKind::terminate())?;
    #[cfg(windows)]
    let mut interrupt = windows::ctrl_c()?;
    #[cfg(windows)]
    let mut terminate = windows::ctrl_shutdown()?;
    drop(context);

    let (sender, receiver) = watch::channel(false);
    let listen = async move {
        select! {
            _ = interrupt.recv() => {}
            _ = terminate.recv() => {}
        }
        sender.send_replace(true);

        // A second SIGTERM is ignored, because some process managers send it twice.
        interrupt.recv().await;
        process::exit(INTERRUPTED);
    };
    thread::Builder::new().name("signals".to_owned()).spawn(move || runtime.block_on(listen))?;
    Ok(receiver)
}
