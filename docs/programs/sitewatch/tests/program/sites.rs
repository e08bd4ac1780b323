//! A site or a client that misbehaves must not exhaust the program's memory, CPU time or sockets.

use std::io::{ErrorKind, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::thread;

use test_support::{ClockShift, unix_time};

use crate::harness::{Program, TIMEOUT, pause};
use crate::servers::{Receiver, Site, read_request, respond, serve};

const SECONDS_PER_DAY: u64 = 24 * 3600;
/// Noon, in seconds since midnight.
const NOON: i64 = 12 * 3600;

#[test]
fn a_site_that_misbehaves_is_down_and_harms_no_other() {
    let ok = "HTTP/1.1 200 OK\r\n\r\n";
    let huge = endless(ok, vec![b'x'; 1 << 16], 0);
    let slow_body = endless(ok, vec![b'x'; 500], 50);
    let slow_head = endless("HTTP/1.1 200 OK\r\nMore: ", vec![b'x'], 50);
    let redirects = redirects_to_itself();
    let not_tls = answers_without_tls();
    let good = Site::start().url;
    let once = accepts_once();
    let bad_sites = [
        (format!("url = 'http://{huge}'\ntimeout = 100"), "larger than 16 MB"),
        (format!("url = 'http://{slow_body}'\ntimeout = 1"), "no complete response within 1 s"),
        (format!("url = 'http://{slow_head}'\ntimeout = 1"), "no complete response within 1 s"),
        (format!("url = 'http://{redirects}'"), "too many redirects"),
        (format!("url = 'http://{redirects}'\nheaders.x-key = 'secret'"), "HTTP 302"),
        (format!("url = 'https://{not_tls}'"), "the TLS handshake failed"),
        ("url = 'tcp://127.0.0.1:1'".to_owned(), "the connection was refused"),
        (format!("url = '{good}'\nword = 'Goodbye'"), "the expected text is missing"),
        (format!("url = '{good}'\nvalue = 'load'"), "load is missing"),
        (format!("url = 'http://{once}'\nevery = 0.5"), "the connection was refused"),
    ];
    let mut config = format!("[[site]]\nname = 'good'\nurl = '{good}'\nword = 'Welcome'\n");
    for (index, (settings, _)) in bad_sites.iter().enumerate() {
        config += &format!("[[site]]\nname = '{index}'\nfailures = 1\n{settings}\n");
    }
    let program = Program::start(&config);
    // The good site is number 0, and the bad ones follow.
    for (index, (_, problem)) in bad_sites.iter().enumerate() {
        program.wait_for(&format!("/?site={}", index + 1), problem);
    }
    program.wait_for_state(0, "up");
    assert!(program.peak_memory_mib() < 200);
}

#[test]
fn a_tcp_site_may_have_an_ipv6_address() {
    // Some containers have no IPv6.
    let listener = TcpListener::bind("[::1]:0").or_else(|_| TcpListener::bind("127.0.0.1:0"));
    let address = listener.as_ref().unwrap().local_addr().unwrap();
    let site = format!("[[site]]\nname = 'Mail'\nurl = 'tcp://{address}'\nfailures = 1");
    Program::start(&site).wait_for_state(0, "up");
}

#[test]
fn a_page_that_arrives_in_small_pieces_is_not_searched_again_for_each() {
    let address = endless("HTTP/1.1 200 OK\r\n\r\n", vec![b'x'; 500], 2);
    let mut config = String::new();
    for number in 0..4 {
        config += &format!(
            "[[site]]\nname = '{number}'\nurl = 'http://{address}'\nword = 'Hi'\ntimeout = 5\n"
        );
    }
    let program = Program::start(&config);
    assert!(program.events().any(|event| event.contains("no complete response")));
    assert!(program.cpu_seconds() < 4.0, "{} s of CPU time", program.cpu_seconds());
}

#[test]
fn clients_that_send_no_request_are_disconnected() {
    let site = Site::start();
    let mut program =
        Program::prepare(&format!("[[site]]\nname = 'Shop'\nurl = '{}'\nevery = 1", site.url));
    // There will be more clients than the program has file descriptors.
    program.restart_after("ulimit -n 400;");
    let connect = || {
        let mut stream = TcpStream::connect(&program.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        let _ = stream.write_all(b"GET / HTTP/1.1\r\nHost:");
        stream
    };
    let clients: Vec<_> = (0..500).map(|_| connect()).collect();
    site.wait_for_requests(2);
    program.wait_for("/metrics", "{result=\"down\",site=\"Shop\"} 0");
    for mut client in clients {
        let error = client.read_to_end(&mut Vec::new()).err().map(|error| error.kind());
        assert_ne!(error, Some(ErrorKind::WouldBlock), "the client is still connected");
    }

    // A client that is still connected does not keep the program from stopping.
    let _idle = connect();
    program.stop("INT");
}

#[test]
fn a_rare_check_is_repeated_when_it_fails_and_after_a_restart() {
    let site = Site::start();
    let receiver = Receiver::start();
    site.set_status(503);
    let config = receiver.config() + &site.config("Shop") + "cron = '0 12 * * *'";
    let mut program = Program::prepare(&config);
    program.clock = Some(ClockShift::new(0));
    // The program starts just before noon. On a slow machine it needs more of a lead.
    for lead in [2, 10, 60] {
        let seconds_today = unix_time().as_secs() % SECONDS_PER_DAY;
        program.shift_clock(NOON - (seconds_today + lead).cast_signed());
        program.restart_after("export TZ=UTC;");
        pause(1_000 * (lead + 1));
        if site.requests() > 0 {
            break;
        }
    }
    receiver.expect("Shop is down");
    program.wait_for_state(0, "down");

    program.kill();
    site.set_status(200);
    program.restart();
    program.wait_for_state(0, "up");
}

/// Starts a site that sends `start`, and then `piece` again and again.
fn endless(start: &'static str, piece: Vec<u8>, pause_ms: u64) -> SocketAddr {
    serve(move |mut stream| {
        read_request(&stream);
        stream.set_nodelay(true).unwrap();
        let _ = stream.write_all(start.as_bytes());
        while stream.write_all(&piece).is_ok() {
            pause(pause_ms);
        }
    })
}

/// Starts a site that keeps serving its first connection, and refuses all others.
fn accepts_once() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (stream, _) = listener.accept().unwrap();
        drop(listener);
        while read_request(&stream).is_some() {
            respond(&stream, 200, "");
        }
    });
    address
}

fn redirects_to_itself() -> SocketAddr {
    serve(|mut stream| {
        read_request(&stream);
        let _ = stream.write_all(b"HTTP/1.1 302 Found\r\nLocation: /\r\nContent-Length: 0\r\n\r\n");
    })
}

/// Starts a site that answers a TLS handshake in plain HTTP.
fn answers_without_tls() -> SocketAddr {
    serve(|stream| {
        let _ = (&stream).read(&mut [0; 4096]);
        respond(stream, 400, "");
    })
}
