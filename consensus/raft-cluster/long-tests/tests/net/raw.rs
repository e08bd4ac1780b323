//! An independent implementation of the wire format, for sending what a real node never would.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Instant;

use borsh::to_vec;

use crate::TIMEOUT;
use crate::peer::{CLUSTER, Peer, vote};

/// The only kind of frame that has no number.
pub(crate) const KEEPALIVE: u8 = 0;
pub(crate) const REQUEST: u8 = 1;
pub(crate) const REPLY: u8 = 2;

/// Computes a CRC-32 bit by bit.
fn checksum(bytes: &[u8]) -> u32 {
    let mut crc = u32::MAX;
    for &byte in bytes {
        crc ^= u32::from(byte);
        for _ in 0..8 {
            crc = if crc & 1 == 1 { (crc >> 1) ^ 0xedb8_8320 } else { crc >> 1 };
        }
    }
    !crc
}

pub(crate) fn frame(kind: u8, number: u64, body: &[u8]) -> Vec<u8> {
    let contents = match kind {
        KEEPALIVE => vec![KEEPALIVE],
        kind => [&[kind][..], &number.to_le_bytes(), body].concat(),
    };
    let length = contents.len() as u32;
    [&length.to_le_bytes()[..], &checksum(&contents).to_le_bytes(), &contents].concat()
}

/// Returns a frame with a valid request.
pub(crate) fn request(number: u64) -> Vec<u8> {
    frame(REQUEST, number, &to_vec(&vote(number)).unwrap())
}

pub(crate) fn greeting(cluster: u64, from: u64, disk: u64, to: u64) -> Vec<u8> {
    with_header(1, &to_vec(&([cluster, from, disk, to], "")).unwrap())
}

/// Prefixes the body of a greeting with its header.
pub(crate) fn with_header(version: u16, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u16).to_le_bytes();
    [b"raftwire", &version.to_le_bytes()[..], &length, body].concat()
}

/// A connection on which the test sends arbitrary bytes.
pub(crate) struct Raw<S = TcpStream>(pub(crate) S);

/// What the other side did before it closed a connection.
pub(crate) struct Closed {
    pub(crate) received: Vec<u8>,
    pub(crate) error: Option<io::Error>,
}

impl Raw {
    pub(crate) fn connect(peer: &Peer) -> Self {
        let socket = TcpStream::connect(&peer.address).unwrap();
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
        Self(socket)
    }

    /// Connects to node 1 as node 9, and exchanges greetings.
    pub(crate) fn greeted(peer: &Peer) -> Self {
        let mut raw = Self::connect(peer);
        raw.send(&greeting(CLUSTER, 9, 90, 1));
        assert_eq!(raw.read_greeting(), "this is node 1");
        raw
    }

    pub(crate) fn finish_sending(&self) {
        // The other side may already have closed the connection.
        let _ = self.0.shutdown(Shutdown::Write);
    }
}

impl<S: Read + Write> Raw<S> {
    pub(crate) fn send(&mut self, bytes: &[u8]) {
        // The other side may already have closed the connection, which the tests check by reading.
        let _ = self.0.write_all(bytes);
    }

    /// Returns the text in the other side's greeting: its `info`, or why it refuses the connection.
    pub(crate) fn read_greeting(&mut self) -> String {
        let mut header = [0; 12];
        self.0.read_exact(&mut header).unwrap();
        assert_eq!(header[..10], *b"raftwire\x01\0");
        let length = u16::from_le_bytes([header[10], header[11]]);
        let mut body = vec![0; length.into()];
        self.0.read_exact(&mut body).unwrap();
        // The text follows four IDs and its own length.
        String::from_utf8(body.split_off(4 * 8 + 4)).unwrap()
    }

    /// Returns the kind and the number of the next frame that is not a keepalive.
    pub(crate) fn read_frame(&mut self) -> (u8, u64) {
        loop {
            let mut header = [0; 8];
            self.0.read_exact(&mut header).unwrap();
            let length = u32::from_le_bytes(*header.first_chunk().unwrap());
            let mut contents = vec![0; length as usize];
            self.0.read_exact(&mut contents).unwrap();
            assert_eq!(header[4..], checksum(&contents).to_le_bytes());
            if contents[0] != KEEPALIVE {
                let number = u64::from_le_bytes(*contents[1..].first_chunk().unwrap());
                return (contents[0], number);
            }
        }
    }

    /// Reads until the other side closes the connection, and panics if it does not.
    pub(crate) fn expect_close(&mut self) -> Closed {
        let start = Instant::now();
        let mut received = Vec::new();
        let mut buffer = [0; 1024];
        while start.elapsed() < TIMEOUT {
            match self.0.read(&mut buffer) {
                Ok(0) => return Closed { received, error: None },
                Ok(count) => received.extend_from_slice(&buffer[..count]),
                Err(error) if error.kind() == io::ErrorKind::WouldBlock => {}
                Err(error) => return Closed { received, error: Some(error) },
            }
        }
        panic!("the connection is still open")
    }
}
