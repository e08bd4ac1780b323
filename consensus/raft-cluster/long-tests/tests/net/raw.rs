//! An independent implementation of the wire format, for sending what a real node never would.
//!
//! Each side of a connection sends one greeting, and then frames. All numbers are little-endian.
//!
//! - A greeting is [`MAGIC`], a version, the length of its body, and the body: four IDs and a text.
//! - A frame is the length of its contents, their checksum, and the contents: a kind, a number and
//!   a body.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Instant;

use borsh::to_vec;

use crate::TIMEOUT;
use crate::peer::{CLUSTER, Peer, vote};

/// The first bytes of every greeting.
const MAGIC: &[u8] = b"raftwire";
const VERSION: u16 = 1;
/// The size of the magic bytes, the version and the length.
pub(crate) const GREETING_HEADER_BYTES: usize = MAGIC.len() + 2 * size_of::<u16>();
/// In the body of a greeting, the text follows four IDs and its own length.
const GREETING_TEXT_OFFSET: usize = 4 * size_of::<u64>() + size_of::<u32>();
/// The size of the length and the checksum.
const FRAME_HEADER_BYTES: usize = 2 * size_of::<u32>();

/// The only kind of frame that has no number.
pub(crate) const KEEPALIVE: u8 = 0;
pub(crate) const REQUEST: u8 = 1;
pub(crate) const REPLY: u8 = 2;

/// Returns a frame with a correct length and checksum. Its kind and body may be invalid.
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

/// Returns a greeting that node 1 accepts. It comes from node 9, whose disk has the ID 90.
pub(crate) fn valid_greeting() -> Vec<u8> {
    greeting(CLUSTER, 9, 90, 1)
}

/// Returns a greeting with these IDs and an empty text.
pub(crate) fn greeting(cluster: u64, from: u64, disk: u64, to: u64) -> Vec<u8> {
    with_header(VERSION, &to_vec(&([cluster, from, disk, to], "")).unwrap())
}

/// Prefixes the body of a greeting with its header.
pub(crate) fn with_header(version: u16, body: &[u8]) -> Vec<u8> {
    let length = (body.len() as u16).to_le_bytes();
    [MAGIC, &version.to_le_bytes()[..], &length, body].concat()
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
        raw.send(&valid_greeting());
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
        let mut header = [0; GREETING_HEADER_BYTES];
        self.0.read_exact(&mut header).unwrap();
        let (magic_and_version, length) = header.split_last_chunk().unwrap();
        assert_eq!(magic_and_version, [MAGIC, &VERSION.to_le_bytes()[..]].concat());

        let length = u16::from_le_bytes(*length);
        let mut body = vec![0; length.into()];
        self.0.read_exact(&mut body).unwrap();
        String::from_utf8(body.split_off(GREETING_TEXT_OFFSET)).unwrap()
    }

    /// Returns the kind and the number of the next frame that is not a keepalive.
    pub(crate) fn read_frame(&mut self) -> (u8, u64) {
        loop {
            let mut header = [0; FRAME_HEADER_BYTES];
            self.0.read_exact(&mut header).unwrap();
            let length = u32::from_le_bytes(*header.first_chunk().unwrap());
            let sent_checksum = u32::from_le_bytes(*header.last_chunk().unwrap());

            let mut contents = vec![0; length as usize];
            self.0.read_exact(&mut contents).unwrap();
            assert_eq!(sent_checksum, checksum(&contents));

            let (&kind, rest) = contents.split_first().unwrap();
            if kind != KEEPALIVE {
                let number = u64::from_le_bytes(*rest.first_chunk().unwrap());
                return (kind, number);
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

/// Computes a CRC-32 bit by bit.
fn checksum(bytes: &[u8]) -> u32 {
    const POLYNOMIAL: u32 = 0xedb8_8320;

    let mut crc = u32::MAX;
    for &byte in bytes {
        crc ^= u32::from(byte);
        for _ in 0..u8::BITS {
            crc = if crc & 1 == 1 { (crc >> 1) ^ POLYNOMIAL } else { crc >> 1 };
        }
    }
    !crc
}
