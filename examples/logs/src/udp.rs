//! Receives lines over UDP.
//!
//! A UDP sender cannot be made to wait, and the kernel's buffer for a socket is small. So one
//! thread does nothing but move packets into a larger queue, while another hands them to the intake
//! and may block there. If that queue fills up too, the kernel drops packets, which are counted.

use std::net::{SocketAddr, UdpSocket};
use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use std::{fs, io};

use anyhow::Context as _;
use byte_queue::{Reader, Writer, byte_queue};
use shutdown::Shutdown;
use tokio::time::interval;

use crate::intake::Intake;
use crate::spawn_thread;
use crate::store::Chunk;

/// The size of each of the queue's two buffers.
const QUEUE_BYTES: usize = 4 << 20;
/// No UDP packet is larger than this.
const MAX_PACKET_BYTES: usize = 64 << 10;
/// How long the receiver blocks before it checks for shutdown.
const RECEIVE_TIMEOUT: Duration = Duration::from_millis(200);
const LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Starts receiving, and returns the address that was bound.
pub(crate) fn start(
    address: &str,
    intake: &Intake,
    lost_packets: Arc<AtomicU64>,
    shutdown: &Shutdown,
) -> anyhow::Result<SocketAddr> {
    let socket = UdpSocket::bind(address).with_context(|| format!("cannot listen on {address}"))?;
    socket.set_read_timeout(Some(RECEIVE_TIMEOUT))?;
    let address = socket.local_addr()?;

    let (writer, reader) = byte_queue(QUEUE_BYTES);
    let intake = intake.clone();
    spawn_thread(shutdown, "the UDP receiver", move |shutdown| receive(&socket, writer, shutdown));
    spawn_thread(shutdown, "the UDP forwarder", move |_| forward(reader, &intake));
    shutdown
        .spawn("the loss counter", count_losses(address.port(), lost_packets, shutdown.clone()));
    Ok(address)
}

/// Receives packets directly into the queue, without allocating or copying, until shutdown.
fn receive(socket: &UdpSocket, mut queue: Writer, shutdown: &Shutdown) {
    while !shutdown.is_stopping() {
        let Ok(mut grant) = queue.grant(MAX_PACKET_BYTES) else { return };
        // An error is the timeout. Dropping the grant sends nothing.
        let Ok(length) = socket.recv(grant.as_mut()) else { continue };
        if grant.commit(length).is_err() {
            return;
        }
    }
}

/// Hands the packets to the intake, until the receiver has stopped and the queue is empty.
fn forward(mut queue: Reader, intake: &Intake) {
    while let Some(packet) = queue.read() {
        let text = String::from_utf8_lossy(packet).into_owned();
        let added = intake.add_blocking(Chunk { source: "udp".to_owned(), text, update: None });
        if added.is_err() {
            return;
        }
    }
}

/// Keeps `lost_packets` up to date. It is a task of its own because packets are lost just when both
/// threads are blocked.
async fn count_losses(port: u16, lost_packets: Arc<AtomicU64>, shutdown: Shutdown) {
    let mut ticks = interval(LOSS_CHECK_INTERVAL);
    while shutdown.run(ticks.tick()).await.is_some() {
        let total = match dropped_by_kernel(port) {
            Ok(total) => total,
            Err(error) => return tracing::warn!("cannot count lost UDP packets: {error}"),
        };
        let previous = lost_packets.fetch_max(total, Relaxed);
        if total > previous {
            tracing::warn!("{} UDP packets arrived too fast and were lost", total - previous);
        }
    }
}

/// Returns how many packets for `port` did not fit into the socket's buffer, as counted by Linux.
fn dropped_by_kernel(port: u16) -> io::Result<u64> {
    let ipv4 = fs::read_to_string("/proc/net/udp")?;
    // This table is missing if IPv6 is switched off.
    let ipv6 = fs::read_to_string("/proc/net/udp6").unwrap_or_default();
    let suffix = format!(":{port:04X}");
    let mut dropped = 0;
    for row in ipv4.lines().chain(ipv6.lines()) {
        if let [_, local_address, .., drops] = row.split_whitespace().collect::<Vec<_>>()[..]
            && local_address.ends_with(&suffix)
        {
            dropped += drops.parse::<u64>().map_err(io::Error::other)?;
        }
    }
    Ok(dropped)
}
