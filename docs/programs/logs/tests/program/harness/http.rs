//! A minimal HTTP client.
//!
//! It speaks HTTP/1.0, where a response is never chunked and simply ends with the connection.

use std::io::{self, BufReader, Write as _};
use std::net::TcpStream;

use serde_json::Value;

use super::TIMEOUT;

/// The empty line between the headers and the body.
const END_OF_HEADERS: &str = "\r\n\r\n";

/// The response to a POST request.
pub(crate) struct Response {
    pub(crate) status: u16,
    /// Null unless the body is JSON.
    pub(crate) body: Value,
}

/// Sends a POST request and waits for the response.
///
/// # Errors
///
/// If the program is not running, or closes the connection without an answer.
pub(crate) fn post(address: &str, path: &str, headers: &str, body: &str) -> io::Result<Response> {
    let length = body.len();
    let request =
        format!("POST {path} HTTP/1.0\r\n{headers}\r\nContent-Length: {length}\r\n\r\n{body}");
    let mut stream = connect(address)?;
    stream.write_all(request.as_bytes())?;

    let response = io::read_to_string(stream)?;
    let (head, body) = response.split_once(END_OF_HEADERS).ok_or(io::ErrorKind::UnexpectedEof)?;
    // The head starts like "HTTP/1.0 200 OK".
    let status = head.split(' ').nth(1).unwrap().parse().unwrap();
    Ok(Response { status, body: serde_json::from_str(body).unwrap_or_default() })
}

/// Sends a GET request, and returns the body of the response.
pub(super) fn get(address: &str, path: &str, token: &str) -> String {
    let response = io::read_to_string(start_get(address, path, token)).unwrap();
    let (_head, body) = response.split_once(END_OF_HEADERS).unwrap();
    body.to_owned()
}

/// Sends a GET request, and returns the connection with the whole response still unread.
pub(super) fn start_get(address: &str, path: &str, token: &str) -> BufReader<TcpStream> {
    let mut stream = connect(address).unwrap();
    write!(stream, "GET {path} HTTP/1.0\r\nHost: logs\r\nAuthorization: Bearer {token}\r\n\r\n")
        .unwrap();
    BufReader::new(stream)
}

fn connect(address: &str) -> io::Result<TcpStream> {
    let stream = TcpStream::connect(address)?;
    stream.set_read_timeout(Some(TIMEOUT))?;
    Ok(stream)
}
