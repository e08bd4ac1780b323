//! An independent implementation of the wire format, for sending what a real node never would.
//!
//! Each side of a connection sends a greeting, an introduction, a verdict, and then frames. All
//! numbers are little-endian.
//!
//! - A greeting is [`MAGIC`], a version, the length of its body, and the body: two IDs and a text.
//! - Every later message is the length of its contents, their checksum, and the contents.
//! - The contents of a frame are a kind, a number and a body.

use std::io::{self, Read, Write};
use std::net::{Shutdown, TcpStream};
use std::time::Instant;

use borsh::to_vec;
use raft_cluster::message::{Ballot, VoteRequest};
use raft_cluster::{NodeId, Position, Request};

use crate::net::TIMEOUT;
use crate::net::peer::Peer;

/// The first bytes of every greeting.
const MAGIC: &[u8] = b"raftwire";
pub(crate) const VERSION: u16 = 2;
/// The size of the magic bytes, the version and the length.
pub(crate) const GREETING_HEADER_BYTES: usize = MAGIC.len() + 2 * size_of::<u16>();
/// In the body of a greeting, the text follows two IDs and its own length.
const GREETING_TEXT_OFFSET: usize = 2 * size_of::<u64>() + size_of::<u32>();
/// The size of the length and the checksum.
const FRAME_HEADER_BYTES: usize = 2 * size_of::<u32>();

/// The only kind of frame that has no number.
pub(crate) const KEEPALIVE: u8 = 0;
pub(crate) const REQUEST: u8 = 1;
pub(crate) const REPLY: u8 = 2;
const PROGRESS: u8 = 5;

/// Returns a frame with a correct length and checksum. Its kind and body may be invalid.
pub(crate) fn frame(kind: u8, number: u64, body: &[u8]) -> Vec<u8> {
    let contents = match kind {
        KEEPALIVE => vec![KEEPALIVE],
        kind => [&[kind][..], &number.to_le_bytes(), body].concat(),
    };
    message(&contents)
}

fn message(contents: &[u8]) -> Vec<u8> {
    let length = contents.len() as u32;
    [&length.to_le_bytes()[..], &checksum(contents).to_le_bytes(), contents].concat()
}

/// Returns a frame with a valid request, which changes nothing on the node that receives it.
pub(crate) fn request(number: u64) -> Vec<u8> {
    let vote = VoteRequest { term: 1, last: Position::default(), ballot: Ballot::PreVote };
    frame(REQUEST, number, &to_vec(&Request::Vote(vote)).unwrap())
}

/// Returns a greeting with an empty text.
pub(crate) fn greeting(from: NodeId, to: NodeId) -> Vec<u8> {
    with_header(VERSION, &to_vec(&([from, to], "")).unwrap())
}

/// Returns all that node 9 must send to be accepted by node 1. It claims to be a new node that has
/// just joined the cluster.
pub(crate) fn handshake() -> Vec<u8> {
    const DISK: u64 = 90;
    // No cluster, its disk, a checksum of the founders, no mark of node 1, and no list of voters.
    let introduction = (None::<u8>, DISK, 0_u32, None::<u8>, false);
    // Its own mark: the disk, the run, the run's token, and its progress.
    let verdict = Ok::<_, String>([DISK, 0, 1, 0]);
    let messages = [to_vec(&introduction), to_vec(&verdict)].map(|bytes| message(&bytes.unwrap()));
    [greeting(9, 1), messages.concat()].concat()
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

    /// Connects to node 1 as node 9, and completes the handshake.
    pub(crate) fn accepted(peer: &Peer) -> Self {
        let mut raw = Self::connect(peer);
        raw.shake_hands();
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

    pub(crate) fn shake_hands(&mut self) {
        self.send(&handshake());
        assert_eq!(self.read_greeting(), "this is node 1");
        let _introduction = self.read_message();
        let _verdict = self.read_message();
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

    fn read_message(&mut self) -> Vec<u8> {
        let mut header = [0; FRAME_HEADER_BYTES];
        self.0.read_exact(&mut header).unwrap();
        let length = u32::from_le_bytes(*header.first_chunk().unwrap());
        let sent_checksum = u32::from_le_bytes(*header.last_chunk().unwrap());

        let mut contents = vec![0; length as usize];
        self.0.read_exact(&mut contents).unwrap();
        assert_eq!(sent_checksum, checksum(&contents));
        contents
    }

    /// Returns the kind and the number of the next request or reply.
    pub(crate) fn read_frame(&mut self) -> (u8, u64) {
        loop {
            let contents = self.read_message();
            let (&kind, rest) = contents.split_first().unwrap();
            if ![KEEPALIVE, PROGRESS].contains(&kind) {
                let number = u64::from_le_bytes(*rest.first_chunk().unwrap());
                return (kind, number);
            }
        }
    }

    /// Checks that the other side answers a request.
    pub(crate) fn assert_answers(&mut self, number: u64) {
        self.send(&[frame(KEEPALIVE, 0, &[]), request(number)].concat());
        assert_eq!(self.read_frame(), (REPLY, number));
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
