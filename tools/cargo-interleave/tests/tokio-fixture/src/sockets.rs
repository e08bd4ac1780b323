//! What TCP sockets do on Linux. `tests/command.rs` runs these tests on the real kernel, and under
//! `cargo interleave` on its model of the kernel.

use std::io::ErrorKind::{
    AddrInUse, BrokenPipe, ConnectionRefused, ConnectionReset, NotConnected, WouldBlock,
};
use std::io::{self, IoSlice, IoSliceMut, Read as _, Write as _};
use std::net::{Shutdown, TcpListener, TcpStream};
use std::thread;
use std::time::Duration;

use mio::event::Event;
use mio::{Events, Interest, Poll, Token};

const TIMEOUT: Duration = Duration::from_mins(1);

/// How long a test waits for something that must not happen.
const MOMENT: Duration = Duration::from_millis(10);

fn listen() -> TcpListener {
    TcpListener::bind("127.0.0.1:0").unwrap()
}

fn pair() -> (TcpStream, TcpStream) {
    let listener = listen();
    let client = TcpStream::connect(listener.local_addr().unwrap()).unwrap();
    let (server, _) = listener.accept().unwrap();
    for socket in [&client, &server] {
        socket.set_read_timeout(Some(TIMEOUT)).unwrap();
    }
    (client, server)
}

/// A nonblocking socket with an edge-triggered epoll.
struct Watched {
    socket: mio::net::TcpStream,
    poll: Poll,
}

impl Watched {
    fn new(socket: TcpStream, interest: Interest) -> Self {
        socket.set_nonblocking(true).unwrap();
        let mut socket = mio::net::TcpStream::from_std(socket);
        let poll = Poll::new().unwrap();
        poll.registry().register(&mut socket, Token(0), interest).unwrap();
        Self { socket, poll }
    }

    fn next_event(&mut self, timeout: Duration) -> Option<Event> {
        let mut events = Events::with_capacity(1);
        self.poll.poll(&mut events, Some(timeout)).unwrap();
        events.iter().next().cloned()
    }

    fn wait_for(&mut self, is_wanted: fn(&Event) -> bool) {
        while !is_wanted(&self.next_event(TIMEOUT).expect("the event comes")) {}
    }
}

#[test]
fn a_half_closed_connection_still_carries_the_answer() {
    let (mut client, mut server) = pair();
    client.write_all(b"ping").unwrap();
    client.shutdown(Shutdown::Write).unwrap();
    assert_eq!(client.write(b"!").unwrap_err().kind(), BrokenPipe);
    assert_eq!(io::read_to_string(&server).unwrap(), "ping");

    server.write_all(b"pong").unwrap();
    drop(server);
    assert_eq!(io::read_to_string(&client).unwrap(), "pong");
}

#[test]
fn closing_with_unread_bytes_resets_the_connection() {
    let (mut client, server) = pair();
    client.write_all(b"unread").unwrap();
    server.peek(&mut [0]).unwrap();
    drop(server);

    assert_eq!(client.read(&mut [0]).unwrap_err().kind(), ConnectionReset);
    assert_eq!(client.read(&mut [0]).unwrap(), 0);
    assert_eq!(client.write(b"!").unwrap_err().kind(), BrokenPipe);
    assert_eq!(client.shutdown(Shutdown::Write).unwrap_err().kind(), NotConnected);
}

#[test]
fn only_the_second_write_to_a_closed_peer_fails() {
    let (client, server) = pair();
    let mut client = Watched::new(client, Interest::READABLE);
    drop(server);
    client.wait_for(Event::is_read_closed);

    assert_eq!(client.socket.write(b"1").unwrap(), 1);
    client.wait_for(Event::is_error);
    assert_eq!(client.socket.write(b"2").unwrap_err().kind(), BrokenPipe);
}

#[test]
fn a_socket_that_is_shut_down_but_open_resets_a_writer() {
    let (mut client, server) = pair();
    server.shutdown(Shutdown::Read).unwrap();
    server.shutdown(Shutdown::Both).unwrap();
    server.shutdown(Shutdown::Both).unwrap();
    client.set_write_timeout(Some(TIMEOUT)).unwrap();
    assert_eq!(io::copy(&mut io::repeat(0), &mut client).unwrap_err().kind(), BrokenPipe);
}

#[test]
fn a_full_buffer_refuses_writes_until_the_peer_reads() {
    let (client, server) = pair();
    let mut client = Watched::new(client, Interest::WRITABLE);
    client.wait_for(Event::is_writable);
    let chunk = vec![0; 1 << 20];
    let mut sent = 0;
    let error = loop {
        match client.socket.write(&chunk) {
            Ok(length) => sent += length,
            Err(error) => break error,
        }
    };
    assert_eq!(error.kind(), WouldBlock);

    (&server).read_exact(&mut vec![0; sent]).unwrap();
    client.wait_for(Event::is_writable);
    assert_eq!(client.socket.write(b"!").unwrap(), 1);
}

#[test]
fn an_edge_is_reported_once_for_each_arrival() {
    let (mut client, server) = pair();
    let mut server = Watched::new(server, Interest::READABLE);
    assert_eq!(server.socket.read(&mut [0]).unwrap_err().kind(), WouldBlock);
    for _ in 0..2 {
        assert!(server.next_event(MOMENT).is_none());
        client.write_all(b"unread").unwrap();
        assert!(server.next_event(TIMEOUT).unwrap().is_readable());
    }
    drop(client);
    server.wait_for(Event::is_read_closed);
}

#[test]
fn a_connection_ends_with_its_last_descriptor() {
    let (client, mut server) = pair();
    let clone = client.try_clone().unwrap();
    drop(client);
    server.set_read_timeout(Some(MOMENT)).unwrap();
    assert_eq!(server.read(&mut [0]).unwrap_err().kind(), WouldBlock);

    server.set_read_timeout(Some(TIMEOUT)).unwrap();
    thread::spawn(move || drop(clone));
    assert_eq!(server.read(&mut [0]).unwrap(), 0);
}

#[test]
fn vectored_calls_keep_the_order_of_their_parts() {
    let (mut client, mut server) = pair();
    assert_eq!(client.write_vectored(&[IoSlice::new(b"a"), IoSlice::new(b"bc")]).unwrap(), 3);
    let mut parts = [[0; 2]; 2];
    let length = server.read_vectored(&mut parts.each_mut().map(|part| IoSliceMut::new(part)));
    assert!(b"abc".starts_with(&parts.concat()[..length.unwrap()]));
}

#[test]
fn a_port_belongs_to_its_listener_until_that_is_closed() {
    let listener = listen();
    let address = listener.local_addr().unwrap();
    assert_eq!(TcpListener::bind(address).unwrap_err().kind(), AddrInUse);
    let client = TcpStream::connect(("localhost", address.port())).unwrap();
    assert_eq!(listener.accept().unwrap().1, client.local_addr().unwrap());

    let mut never_accepted = TcpStream::connect_timeout(&address, TIMEOUT).unwrap();
    never_accepted.set_read_timeout(Some(TIMEOUT)).unwrap();
    drop(listener);
    assert_eq!(never_accepted.read(&mut [0]).unwrap_err().kind(), ConnectionReset);
}

#[test]
fn a_port_without_a_listener_refuses_connections() {
    // No other test can listen on a port that a client has.
    let (client, _server) = pair();
    let address = client.local_addr().unwrap();
    assert_eq!(TcpStream::connect(address).unwrap_err().kind(), ConnectionRefused);
    let error = TcpStream::connect_timeout(&address, TIMEOUT).unwrap_err();
    assert_eq!(error.kind(), ConnectionRefused);
}
