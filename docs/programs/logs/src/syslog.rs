//! Receives syslog over UDP and TCP.
//!
//! Each TCP connection is a task, and a busy store slows its sender down. UDP senders cannot be
//! slowed down, so one thread only moves packets into a queue while another parses and stores them.
//! Packets that the kernel drops nevertheless are counted and reported.

use std::net::{SocketAddr, UdpSocket};
use std::time::{Duration, Instant};
use std::{fs, thread};

use anyhow::Context as _;
use byte_queue::{Reader, Writer, byte_queue};
use chrono::Local;
use tokio::net::TcpListener;

use crate::entry::{Entry, MAX_LENGTH};
use crate::intake::Intake;
use crate::level::Level;
use crate::stream::{Joiner, Message, follow};
use crate::tail::ENTRY_TIMEOUT;
use crate::timestamp;

const MAX_CONNECTIONS: usize = 200;
/// UDP has no backpressure, so packets are queued while the disk is busy.
const QUEUE_BYTES: usize = 4 << 20;
const LOSS_CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// Starts receiving, and returns the address that was bound.
pub(crate) async fn listen(address: &str, intake: &Intake) -> anyhow::Result<SocketAddr> {
    let context = || format!("cannot receive syslog on {address}");
    let listener = TcpListener::bind(address).await.with_context(context)?;
    let address = listener.local_addr()?;
    let socket = UdpSocket::bind(address).with_context(context)?;
    socket.set_read_timeout(Some(ENTRY_TIMEOUT))?;

    let (writer, reader) = byte_queue(QUEUE_BYTES);
    let shutdown = intake.logs.shutdown.clone();
    thread::spawn(move || receive_packets(&socket, writer, &shutdown));
    let udp_intake = intake.clone();
    thread::spawn(move || store_packets(reader, address.port(), &udp_intake));

    let tcp_intake = intake.clone();
    intake.logs.shutdown.spawn("syslog", async move {
        let connection = |stream, _| follow(stream, tcp_intake.clone(), |line| Some(parse(line)));
        live_page::accept(listener, &tcp_intake.logs.shutdown, MAX_CONNECTIONS, connection).await;
    });
    Ok(address)
}

/// Receives UDP packets directly into the queue, until shutdown.
///
/// If no packet arrives within the read timeout, an empty line is queued to signal the pause.
fn receive_packets(socket: &UdpSocket, mut queue: Writer, shutdown: &shutdown::Shutdown) {
    while !shutdown.is_stopping() {
        let Ok(mut grant) = queue.grant(MAX_LENGTH) else { return };
        let buffer = grant.as_mut();
        // If `recv` times out, this one byte is what gets queued.
        buffer[0] = b'\n';
        let length = socket.recv(buffer).unwrap_or(1);
        if grant.commit(length).is_err() {
            return;
        }
    }
}

/// Stores the queued packets. The empty line of a pause completes the entries before it.
fn store_packets(mut queue: Reader, port: u16, intake: &Intake) {
    let mut joiner = Joiner::default();
    let mut losses = Losses { port, reported: 0, last_check: Instant::now() };
    while let Some(packet) = queue.read() {
        let packet = String::from_utf8_lossy(packet);
        let line = packet.trim_end_matches(['\n', '\r', '\0']);
        if !line.is_empty() {
            joiner.add(parse(line));
        }
        if line.is_empty() || joiner.is_due() {
            intake.add_blocking(joiner.take());
        }
        losses.report_if_due(intake);
    }
    intake.add_blocking(joiner.take());
}

/// Keeps track of the packets that the kernel has dropped on a port.
struct Losses {
    port: u16,
    reported: u64,
    last_check: Instant,
}

impl Losses {
    fn report_if_due(&mut self, intake: &Intake) {
        if self.last_check.elapsed() <= LOSS_CHECK_INTERVAL {
            return;
        }
        self.last_check = Instant::now();
        let lost = dropped_by_kernel(self.port).saturating_sub(self.reported);
        if lost > 0 {
            let text = format!("{lost} syslog packets arrived too fast and were lost");
            intake.report_blocking(Level::Warn, &text);
            self.reported += lost;
        }
    }
}

/// Returns how many packets for `port` did not fit into the socket's buffer, as counted by Linux.
fn dropped_by_kernel(port: u16) -> u64 {
    let suffix = format!(":{port:04X}");
    let mut dropped = 0;
    for table in ["/proc/net/udp", "/proc/net/udp6"] {
        for row in fs::read_to_string(table).unwrap_or_default().lines() {
            if let [_, local_address, .., drops] = row.split_whitespace().collect::<Vec<_>>()[..]
                && local_address.ends_with(&suffix)
            {
                dropped += drops.parse().unwrap_or(0);
            }
        }
    }
    dropped
}

/// Parses `<34>Dec 21 17:57:46 db1 postgres[7]: text` (RFC 3164) or
/// `<34>1 2026-12-21T17:57:46Z db1 postgres 7 - - text` (RFC 5424).
///
/// A message that does not start with a timestamp has no host either, so all of it is text.
/// Python's `SysLogHandler` sends such messages: `<34>text`.
fn parse(line: &str) -> Message {
    let Some((priority, content)) = line.strip_prefix('<').and_then(|rest| rest.split_once('>'))
    else {
        return Message::plain("from=syslog", line);
    };
    let is_rfc_5424 = content.starts_with("1 ");
    let rest = content.strip_prefix("1 ").unwrap_or(content);
    let timestamp = timestamp::find(rest, Local::now()).filter(|found| found.span.contains(&0));
    let rest = match &timestamp {
        Some(found) => rest[found.span.end..].trim_start(),
        // In RFC 5424, a sender that does not know the time writes `-`.
        None if is_rfc_5424 && rest.starts_with("- ") => &rest["- ".len()..],
        None => {
            let mut message = Message::plain("from=syslog", content);
            apply_priority(&mut message.entry, priority);
            return message;
        }
    };
    let (host, rest) = rest.split_once(' ').unwrap_or(("", rest));
    let app = rest.split([':', '[', ' ']).next().unwrap_or_default();

    let text = if is_rfc_5424 { without_rfc_5424_fields(rest) } else { rest };
    let tag_length = if is_rfc_5424 { 0 } else { length_of_tag(rest) };
    // rsyslog escapes tabs and newlines.
    let text = text.replace("#011", "\t").replace("#012", "\n");
    let time = timestamp.map(|found| found.time);
    Message { entry: entry(host, app, priority, &text, time), tag_length, update: None }
}

/// Skips the application, the process id, the message id, and a `-` for no structured data.
fn without_rfc_5424_fields(text: &str) -> &str {
    let after_ids = text.splitn(4, ' ').last().unwrap_or(text);
    after_ids.strip_prefix("- ").unwrap_or(after_ids)
}

/// Returns the length of a leading tag such as `postgres[7]: `, including its space.
fn length_of_tag(text: &str) -> usize {
    match text.split_once(' ') {
        Some((tag, _)) if tag.ends_with(':') => tag.len() + 1,
        _ => 0,
    }
}

/// Builds an entry from the fields of syslog or the journal.
pub(crate) fn entry(host: &str, app: &str, priority: &str, text: &str, time: Option<i64>) -> Entry {
    let mut entry = Entry::new(&format!("host={host} app={app}").into(), text, time);
    apply_priority(&mut entry, priority);
    entry
}

/// Sets the level of an entry from its syslog priority.
fn apply_priority(entry: &mut Entry, priority: &str) {
    // The priority is 8 * facility + severity. Severities go from 0 (emergency) to 7 (debug).
    match priority.parse::<u8>().map(|priority| priority % 8) {
        Ok(0..=3) => entry.level = Level::Error,
        Ok(4) => entry.level = Level::Warn,
        Ok(7) => entry.level = Level::Debug,
        // Keep the level found in the text, because everything that a service prints gets the
        // default priority.
        _ => {}
    }
}
