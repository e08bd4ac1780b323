//! Tests the one source that cannot be made to wait.

use std::net::UdpSocket;

use crate::harness::{Program, eventually};

#[test]
fn every_packet_is_stored_or_counted_as_lost() {
    const PACKETS: usize = 2000;
    let mut program = Program::start();
    let socket = UdpSocket::bind("127.0.0.1:0").unwrap();
    // While the program is paused, the socket's buffer overflows.
    program.process().pause();
    for number in 0..PACKETS {
        let packet = format!("packet:{number};{:8000}", "");
        socket.send_to(packet.as_bytes(), &program.address).unwrap();
    }
    program.process().resume();

    assert!(eventually(|| {
        let stored = program.numbers("packet").len();
        let page = program.request("GET /", "").unwrap().body;
        stored > 0 && page.contains(&format!("Lost UDP packets: {}<", PACKETS - stored))
    }));
}
