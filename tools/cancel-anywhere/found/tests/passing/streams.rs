//! Stream adapters and codecs that lose no data when a call is cancelled and then made again.
//!
//! `holds` runs a test once for every point at which a marked call can be dropped, and fails if a
//! run panics or hangs. `cancel_anywhere` marks a call, and returns `None` if it was dropped.
//! `ByteByByte` lets that happen between any two bytes.

use std::pin::pin;

use async_compression::tokio::{bufread::GzipDecoder, write::GzipEncoder};
use cancel_anywhere::{ByteByByte, cancel_anywhere, holds};
use cancel_anywhere_found::{MS, work};
use futures_util::{SinkExt, Stream, StreamExt, stream};
use tokio::io::{AsyncReadExt, AsyncWriteExt, BufReader};
use tokio_util::codec::{FramedRead, FramedWrite, LinesCodec};

/// Collects as a `select!` loop would, with a new call of `next` after each cancellation.
pub async fn collect<S: Stream>(stream: S) -> Vec<S::Item> {
    let mut stream = pin!(stream);
    let mut items = Vec::new();
    loop {
        let Some(next) = cancel_anywhere(stream.next()).await else { continue };
        let Some(item) = next else { return items };
        items.push(item);
    }
}

async fn delayed(item: u8) -> u8 {
    work().await;
    item
}

#[test]
fn futures_util_buffered() {
    holds(async || {
        let items = stream::iter([0, 1, 2]).map(delayed).buffered(2);
        assert_eq!(collect(items).await, [0, 1, 2]);
    });
}

#[test]
fn tokio_stream_chunks_timeout() {
    holds(async || {
        let items = stream::iter([0, 1, 2]).then(delayed);
        let chunks = tokio_stream::StreamExt::chunks_timeout(items, 10, 4 * MS);
        assert_eq!(collect(chunks).await.concat(), [0, 1, 2]);
    });
}

/// A cancelled `send` writes its line whole or not at all, and the next line is intact.
#[test]
fn tokio_util_codec() {
    holds(async || {
        let mut writer = FramedWrite::new(ByteByByte(Vec::new()), LinesCodec::new());
        cancel_anywhere(writer.send("one")).await;
        writer.send("two").await.unwrap();

        let ByteByByte(bytes) = writer.into_inner();
        let reader = FramedRead::new(ByteByByte(bytes.as_slice()), LinesCodec::new());
        let lines = collect(reader.map(Result::unwrap)).await;
        assert!(lines == ["one", "two"] || lines == ["two"], "{lines:?}");
    });
}

/// Every call but `flush` is repeated after a cancellation, and the text must survive the round trip.
#[test]
fn async_compression_gzip() {
    holds(async || {
        let mut encoder = GzipEncoder::new(ByteByByte(Vec::new()));
        for mut part in [&b"one"[..], b"two"] {
            while cancel_anywhere(encoder.write_all_buf(&mut part)).await.is_none() {}
            cancel_anywhere(encoder.flush()).await.transpose().unwrap();
        }
        loop {
            let Some(result) = cancel_anywhere(encoder.shutdown()).await else { continue };
            result.unwrap();
            break;
        }

        let ByteByByte(bytes) = encoder.into_inner();
        let mut decoder = GzipDecoder::new(BufReader::new(ByteByByte(bytes.as_slice())));
        let mut text = Vec::new();
        loop {
            let Some(result) = cancel_anywhere(decoder.read_buf(&mut text)).await else { continue };
            let length = result.unwrap();
            if length == 0 {
                break;
            }
        }
        assert_eq!(text, b"onetwo");
    });
}
