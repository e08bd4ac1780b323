//! Records 20,000 packets from a UDP socket in a file.
//!
//! One thread receives packets directly into the queue, and another writes them to the file. While
//! the disk is busy, packets wait in the queue instead of overflowing the socket's small buffer.
//!
//! `cargo run --release -p byte-queue --example recorder`

use std::io::{self, BufWriter, ErrorKind, Write};
use std::net::{SocketAddr, UdpSocket};
use std::thread;
use std::time::Duration;

use byte_queue::{Reader, Writer, byte_queue};

const PACKETS: usize = 20_000;
const MAX_PACKET_LEN: usize = 1_500;
const QUEUE_CAPACITY: usize = 8 * 1024 * 1024;
const IDLE_TIMEOUT: Duration = Duration::from_millis(300);

fn main() -> io::Result<()> {
    let (writer, reader) = byte_queue(QUEUE_CAPACITY);
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let address = socket.local_addr()?;

    let receiver = thread::spawn(move || receive(&socket, writer));
    let sender = thread::spawn(move || send(address));
    let recorded = record(reader)?;

    receiver.join().expect("the receiver panicked")?;
    sender.join().expect("the sender panicked")?;
    println!("recorded {recorded} of {PACKETS} packets");
    Ok(())
}

/// Receives packets into the queue until none has arrived for `IDLE_TIMEOUT`.
fn receive(socket: &UdpSocket, mut queue: Writer) -> io::Result<()> {
    socket.set_read_timeout(Some(IDLE_TIMEOUT))?;
    loop {
        // A grant is space in the queue. Committing it sends the filled part to the reader.
        let mut grant = queue.grant(MAX_PACKET_LEN).map_err(io::Error::other)?;
        match socket.recv(grant.as_mut()) {
            Ok(len) => grant.commit(len).map_err(io::Error::other)?,
            Err(error) if matches!(error.kind(), ErrorKind::WouldBlock | ErrorKind::TimedOut) => {
                return Ok(());
            }
            Err(error) => return Err(error),
        }
    }
}

/// Writes each packet to a file, prefixed with its length, and returns the number of packets.
fn record(mut queue: Reader) -> io::Result<usize> {
    let mut file = BufWriter::new(tempfile::tempfile()?);
    let mut packets = 0;
    while let Some(packet) = queue.read() {
        file.write_all(&(packet.len() as u32).to_le_bytes())?;
        file.write_all(packet)?;
        packets += 1;
    }

    file.into_inner()?.sync_all()?;
    Ok(packets)
}

/// Sends packets of random lengths.
fn send(address: SocketAddr) -> io::Result<()> {
    let socket = UdpSocket::bind("127.0.0.1:0")?;
    let payload = [7; MAX_PACKET_LEN];
    for _ in 0..PACKETS {
        let len = fastrand::usize(1..=MAX_PACKET_LEN);
        socket.send_to(&payload[..len], address)?;
        thread::yield_now();
    }
    Ok(())
}
