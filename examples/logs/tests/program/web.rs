//! Tests that slow readers cannot use up the memory.

use std::io::{self, Write as _};
use std::net::TcpStream;

use crate::harness::{Program, TIMEOUT, TOKEN, eventually};

#[test]
fn a_download_waits_until_a_stalled_one_is_cut_off() {
    let program = Program::start();
    // This is far more than the buffers of a socket hold.
    program.write("alone.log", &(format!("{:10000}\n", "long").repeat(1600) + "the end\n"));
    assert!(eventually(|| !program.text("the+end").is_empty()));
    let stall = || {
        let mut stream = TcpStream::connect(&program.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        write!(stream, "GET /text HTTP/1.0\r\nAuthorization: Bearer {TOKEN}\r\n\r\n").unwrap();
        stream.peek(&mut [0]).unwrap();
        stream
    };
    let stalled = [stall(), stall()];

    let whole = program.text("");
    assert!(whole.ends_with("the end\n"));
    let responses = stalled.map(|stream| io::read_to_string(stream).unwrap());
    let cut_off = responses.iter().find(|response| response.len() < whole.len());
    let cut_off = cut_off.expect("three responses were in memory at once");
    // The client can tell that something is missing.
    assert!(cut_off.contains(&format!("content-length: {}\r\n", whole.len())));
}
