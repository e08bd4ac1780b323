//! Splits a connection into messages: `length u32 | checksum u32 | body`.
//!
//! TCP's own checksum has only 16 bits. A flipped bit that it misses would give a follower a
//! different entry with the same term and index, which Raft never checks for.

use std::io;

use borsh::{BorshDeserialize, BorshSerialize, from_slice, to_writer};
use tokio::io::{AsyncRead, AsyncReadExt as _, AsyncWrite, AsyncWriteExt as _, BufWriter};
use tokio::sync::mpsc::Receiver;
use tokio::time::timeout;

use super::{MAX_PENDING_BYTES, TIMEOUT};
use crate::message::{Reply, Request};

const HEADER_BYTES: usize = 8;
/// The size of the read buffer, unless a single frame is larger.
const BUFFER_BYTES: usize = 64 << 10;
/// An idle connection sends this number of keep-alives per timeout, so one may be late.
const KEEP_ALIVES_PER_TIMEOUT: u32 = 3;

/// One message. A reply or response carries the number of its request or call.
#[derive(Debug, BorshSerialize, BorshDeserialize)]
pub(super) enum Frame {
    KeepAlive,
    Request(u64, Request),
    Reply(u64, Option<Reply>),
    /// A request between services, such as a forwarded command.
    Call(u64, Vec<u8>),
    Response(u64, Option<Vec<u8>>),
    /// How many records the sender has written to its log; see `identity.rs`.
    Progress(u64),
}

impl Frame {
    pub(super) fn to_bytes(&self) -> Vec<u8> {
        encode(self)
    }
}

/// Serializes a message, with its length and checksum.
pub(super) fn encode(message: &impl BorshSerialize) -> Vec<u8> {
    let mut bytes = vec![0; HEADER_BYTES];
    to_writer(&mut bytes, message).expect("writing to a Vec cannot fail");
    let (header, body) = bytes.split_at_mut(HEADER_BYTES);
    header[..4].copy_from_slice(&(body.len() as u32).to_le_bytes());
    header[4..].copy_from_slice(&crc32fast::hash(body).to_le_bytes());
    bytes
}

/// Returns the length and the checksum from a header.
fn parse_header(header: &[u8], max_bytes: usize) -> io::Result<(usize, u32)> {
    let [length, checksum]: [u32; 2] = from_slice(header)?;
    if length as usize > max_bytes {
        return Err(invalid(format!("a frame has {length} bytes; the limit is {max_bytes}")));
    }
    Ok((length as usize, checksum))
}

fn parse_body<T: BorshDeserialize>(body: &[u8], checksum: u32) -> io::Result<T> {
    if crc32fast::hash(body) != checksum {
        return Err(invalid("a frame has an invalid checksum"));
    }
    from_slice(body)
}

/// Returns the first frame and the bytes after it, or `None` if the frame is incomplete.
fn split_first(bytes: &[u8]) -> io::Result<Option<(Frame, &[u8])>> {
    let Some((header, rest)) = bytes.split_at_checked(HEADER_BYTES) else { return Ok(None) };
    let (length, checksum) = parse_header(header, MAX_PENDING_BYTES)?;
    let Some((body, rest)) = rest.split_at_checked(length) else { return Ok(None) };
    Ok(Some((parse_body(body, checksum)?, rest)))
}

/// Reads exactly one small message.
pub(super) async fn read_one<T: BorshDeserialize>(
    from: &mut (impl AsyncRead + Unpin),
) -> io::Result<T> {
    let mut header = [0; HEADER_BYTES];
    from.read_exact(&mut header).await?;
    let (length, checksum) = parse_header(&header, BUFFER_BYTES)?;
    let mut body = vec![0; length];
    from.read_exact(&mut body).await?;
    parse_body(&body, checksum)
}

/// Passes each frame to `handle`, until the connection closes or is silent for `TIMEOUT`.
/// Memory is allocated for the bytes that arrive, not for the length that a header announces.
pub(super) async fn read(
    mut from: impl AsyncRead + Unpin,
    mut handle: impl FnMut(Frame) -> io::Result<()>,
) -> io::Result<()> {
    let mut buffer = Vec::with_capacity(BUFFER_BYTES);
    loop {
        let bytes_read = timeout(TIMEOUT, from.read_buf(&mut buffer)).await??;
        if bytes_read == 0 {
            return Ok(());
        }
        let mut unread = &buffer[..];
        while let Some((frame, rest)) = split_first(unread)? {
            handle(frame)?;
            unread = rest;
        }
        let consumed = buffer.len() - unread.len();
        if consumed > 0 {
            buffer.drain(..consumed);
            buffer.shrink_to(BUFFER_BYTES);
        }
    }
}

/// Writes the frames from a queue, and keep-alives while the queue is empty.
///
/// Whenever `progress` has changed, its value is sent first. A peer that receives an acknowledgement
/// therefore also knows how much this node's disk must contain from now on.
pub(super) async fn write(
    to: impl AsyncWrite + Unpin,
    mut queue: Receiver<Vec<u8>>,
    progress: impl Fn() -> u64,
) -> io::Result<()> {
    let mut to = BufWriter::new(to);
    let mut reported = 0;
    loop {
        let frame = match timeout(TIMEOUT / KEEP_ALIVES_PER_TIMEOUT, queue.recv()).await {
            Ok(Some(frame)) => frame,
            Ok(None) => return Ok(()),
            Err(_) => Frame::KeepAlive.to_bytes(),
        };
        let current = progress();
        if current != reported {
            to.write_all(&Frame::Progress(current).to_bytes()).await?;
            reported = current;
        }
        to.write_all(&frame).await?;
        if queue.is_empty() {
            to.flush().await?;
        }
    }
}

/// Returns the error for data that no correct node would send.
pub(super) fn invalid(reason: impl Into<Box<dyn std::error::Error + Send + Sync>>) -> io::Error {
    io::Error::new(io::ErrorKind::InvalidData, reason)
}
