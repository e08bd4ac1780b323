//! A minimal HTTP client.
//!
//! It speaks HTTP/1.0, where a response is never chunked and simply ends with the connection.

use std::io::{self, Write as _};
use std::net::TcpStream;

use crate::harness::TIMEOUT;

pub(crate) struct Response {
    pub(crate) status: u16,
    pub(crate) body: String,
}

/// Sends a request such as `GET /`. Fails if the connection is closed without an answer.
pub(crate) fn send(address: &str, request: &str, token: &str, body: &str) -> io::Result<Response> {
    let mut stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    let headers = format!("Authorization: Bearer {token}\r\nContent-Length: {}", body.len());
    stream.write_all(format!("{request} HTTP/1.0\r\n{headers}\r\n\r\n{body}").as_bytes())?;

    let response = io::read_to_string(stream)?;
    let (head, body) = response.split_once("\r\n\r\n").ok_or(io::ErrorKind::UnexpectedEof)?;
    // The head starts like "HTTP/1.0 200 OK".
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Ok(Response { status, body: body.to_owned() })
}
