//! What comes by itself: syslog over UDP and TCP, the journal, and what another program writes to our input.

use std::net::{SocketAddr, UdpSocket};
use std::{fs, mem, process::Stdio, sync::Arc, thread, time::Instant};

use anyhow::{Context as _, bail};
use byte_queue::byte_queue;
use chrono::DateTime;
use live_page::accept;
use serde_json::Value;
use tokio::io::{AsyncBufReadExt as _, AsyncRead, AsyncReadExt as _, BufReader, stdin};
use tokio::{net::TcpListener, process::Command, time::timeout};

use crate::entry::{Entry, Joiner, LONGEST, Place, time};
use crate::{files::QUIET, intake::Intake};

/// The journal's place among those of files.
pub(crate) const JOURNAL: u64 = 0;
const FIELDS: &str = "--output-fields=MESSAGE,PRIORITY,SYSLOG_IDENTIFIER,_HOSTNAME";

/// Takes messages in at this address, over UDP and TCP.
pub(crate) async fn listen(address: &str, intake: &Intake) -> anyhow::Result<SocketAddr> {
    let named = || format!("cannot take syslog at {address}");
    let listener = TcpListener::bind(address).await.with_context(named)?;
    let address = listener.local_addr()?;
    let socket = UdpSocket::bind(address).with_context(named)?;
    socket.set_read_timeout(Some(QUIET))?;
    let (mut packets, mut waiting) = byte_queue(4 << 20); // while the disk is busy
    let [taker, reader, own] = [(); 3].map(|()| intake.clone());
    thread::spawn(move || {
        let (mut known, mut looked) = (0, Instant::now());
        while !taker.logs.shutdown.is_stopping() {
            let Ok(mut packet) = packets.grant(LONGEST) else { return };
            let length = socket.recv(packet.as_mut()).unwrap_or(0);
            let _ = packet.commit(length);
            if looked.elapsed() > 5 * QUIET {
                let new = lost(address.port()).saturating_sub(known);
                if new > 0 {
                    taker.tell(format!("{new} packets of syslog came too fast, and are lost"));
                }
                (known, looked) = (known + new, Instant::now());
            }
        }
    });
    thread::spawn(move || {
        while let Some(packet) = waiting.read() {
            reader.put([message(packet)]);
        }
    });
    intake.logs.shutdown.spawn("syslog", async move {
        let lines = |stream, _| follow(stream, own.clone(), |line| line.map(message));
        accept(listener, &own.logs.shutdown, 200, lines).await;
    });
    Ok(address)
}

/// Linux counts the packets for which there was no room.
fn lost(port: u16) -> u64 {
    let port = format!(":{port:04X}");
    let files = ["/proc/net/udp", "/proc/net/udp6"].map(|it| fs::read_to_string(it).ok());
    let sockets = files.iter().flatten().flat_map(|it| it.lines()).map(str::split_whitespace);
    let own = sockets.filter(|it| it.clone().nth(1).is_some_and(|it| it.ends_with(&port)));
    own.filter_map(|it| it.last()?.parse::<u64>().ok()).sum()
}

/// Takes lines until there are no more. If none comes for a while, `new` gets none.
async fn follow(
    lines: impl AsyncRead + Unpin,
    intake: Intake,
    mut new: impl FnMut(Option<&[u8]>) -> Option<Entry>,
) {
    let (mut lines, mut line) = (BufReader::with_capacity(LONGEST, lines), Vec::new());
    loop {
        let mut rest = (&mut lines).take((LONGEST - line.len()) as u64);
        let next = timeout(QUIET, rest.read_until(b'\n', &mut line));
        let entry = match intake.logs.shutdown.run(next).await {
            Some(Err(_)) => new(None),
            Some(Ok(Ok(_))) if !line.is_empty() => new(Some(mem::take(&mut line).trim_ascii_end())),
            _ => return intake.add(new(None)).await,
        };
        intake.add(entry).await;
    }
}

/// Takes lines from another program.
pub(crate) async fn follow_input(intake: Intake) {
    let mut joiner = Joiner::new("from=input");
    let entry = |line: Option<&[u8]>| match line {
        Some(line) => joiner.add(line, None),
        None => joiner.take(),
    };
    follow(stdin(), intake, entry).await;
}

/// Takes what systemd's journal has, from where it was read to.
pub(crate) async fn follow_journal(intake: Intake) -> anyhow::Result<()> {
    let known = intake.logs.store.places(|_| true).get(&JOURNAL).map_or(0, |it| it.end);
    let since = format!("--since=@{}.{:06}", known / 1_000_000, known % 1_000_000);
    let mut command = Command::new("journalctl");
    command.args(["--follow", "--all", "--output=json", FIELDS]);
    command.args(if known == 0 { vec!["--lines=1000"] } else { vec!["--no-tail", &since] });
    let mut journal = command.stdout(Stdio::piped()).kill_on_drop(true).spawn()?;
    let output = journal.stdout.take().context("it has no output")?;
    let entry = |line: Option<&[u8]>| {
        entry_of_journal(line?).filter(|it| it.place.is_some_and(|it| it.end > known))
    };
    follow(output, intake, entry).await;
    bail!("it ended: {:?}", journal.try_wait())
}

fn entry_of_journal(line: &[u8]) -> Option<Entry> {
    let fields: Value = serde_json::from_slice(line).ok()?;
    let said = |key| fields[key].as_str().unwrap_or_default();
    let end: u64 = said("__REALTIME_TIMESTAMP").parse().ok()?;
    // What is no plain text comes as a list of its bytes.
    let bytes: Vec<u8> = serde_json::from_value(fields["MESSAGE"].clone()).unwrap_or_default();
    let text = [said("MESSAGE"), &String::from_utf8_lossy(&bytes)].concat();
    let time = DateTime::from_timestamp_micros(end.cast_signed())?.to_rfc3339();
    let (host, app) = (said("_HOSTNAME"), said("SYSLOG_IDENTIFIER").replace(' ', "-"));
    let line = format!("<{}>1 {time} {host} {app} - - - {text}", said("PRIORITY"));
    let place = Some(Place { file: JOURNAL, end, ..Place::default() });
    Some(Entry { place, ..message(line.as_bytes()) })
}

/// `<34>Dec 21 17:57:46 db1 postgres[7]: ..`, or `<34>1 2026-12-21T17:57:46Z db1 postgres 7 - - ..`
fn message(packet: &[u8]) -> Entry {
    let text = String::from_utf8_lossy(packet);
    let text = text.trim_end_matches(['\n', '\r', '\0']);
    let Some((number, rest)) = text.strip_prefix('<').and_then(|it| it.split_once('>')) else {
        return Entry::new(&Arc::from("from=syslog"), text.to_owned());
    };
    let (is_new, rest) = (rest.starts_with("1 "), rest.strip_prefix("1 ").unwrap_or(rest));
    let time = time(rest);
    let rest = rest[time.map_or(0, |it| it.1)..].trim_start();
    let (host, text) = rest.split_once(' ').unwrap_or(("", rest));
    let app = text.split([':', '[', ' ']).next().unwrap_or_default();
    // Behind the new one's process and kind.
    let text = if is_new { text.splitn(4, ' ').last().unwrap_or(text) } else { text };
    let text = text.strip_prefix("- ").unwrap_or(text).to_owned();
    let entry = Entry::new(&Arc::from(format!("host={host} app={app}")), text);
    // From 0, an emergency, to 7 for whoever looks for a fault.
    let levels = [3, 3, 3, 3, 2, entry.level, entry.level, 0];
    let level = levels[number.parse().map_or(6, |it: usize| it % 8)];
    Entry { time: time.map_or(entry.time, |it| it.0), level, ..entry }
}
