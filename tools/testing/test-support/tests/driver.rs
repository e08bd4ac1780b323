//! The browser tests can start chromedriver while other tests run their servers.

use std::net::TcpListener;

use test_support::browser::{has_browser, start_driver};

/// With `--port=0`, about 3% of the starts fail while 200 IPv4 ports are in use.
#[test]
fn the_driver_starts_while_many_ipv4_ports_are_in_use() {
    if !has_browser("starting the driver") {
        return;
    }
    let _listeners: Vec<_> = (0..200).map(|_| TcpListener::bind("127.0.0.1:0").unwrap()).collect();
    for _ in 0..200 {
        start_driver();
    }
}
