//! An I/O adapter that puts an await point before every byte.

use std::io;
use std::pin::Pin;
use std::task::{Context, Poll, ready};

use tokio::io::{AsyncRead, AsyncWrite, ReadBuf};
use tokio::task::coop;

/// Wraps a reader or writer so that a future can be cancelled between any two bytes.
///
/// In a test, a short message is usually read or written in one call, so a bug that needs a partial
/// read or write stays hidden. This adapter transfers one byte per call, and each call uses tokio's
/// cooperative budget. It also works on a `&[u8]` or a `Vec<u8>`.
#[derive(Debug)]
pub struct ByteByByte<T>(pub T);

impl<T: AsyncRead + Unpin> AsyncRead for ByteByByte<T> {
    fn poll_read(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        buffer: &mut ReadBuf<'_>,
    ) -> Poll<io::Result<()>> {
        let budget = ready!(coop::poll_proceed(cx));
        let mut storage = [0];
        let mut byte = ReadBuf::new(&mut storage[..buffer.remaining().min(1)]);
        let result = ready!(Pin::new(&mut self.0).poll_read(cx, &mut byte));
        budget.made_progress();
        buffer.put_slice(byte.filled());
        Poll::Ready(result)
    }
}

impl<T: AsyncWrite + Unpin> AsyncWrite for ByteByByte<T> {
    fn poll_write(
        mut self: Pin<&mut Self>,
        cx: &mut Context<'_>,
        bytes: &[u8],
    ) -> Poll<io::Result<usize>> {
        let budget = ready!(coop::poll_proceed(cx));
        let byte = &bytes[..bytes.len().min(1)];
        let result = ready!(Pin::new(&mut self.0).poll_write(cx, byte));
        budget.made_progress();
        Poll::Ready(result)
    }

    fn poll_flush(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_flush(cx)
    }

    fn poll_shutdown(mut self: Pin<&mut Self>, cx: &mut Context<'_>) -> Poll<io::Result<()>> {
        Pin::new(&mut self.0).poll_shutdown(cx)
    }
}
