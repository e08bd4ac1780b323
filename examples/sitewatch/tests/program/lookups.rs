//! Lookups of host names, which no timeout can cancel.

use std::fs;

use test_support::wait_until;

use crate::harness::Program;
use crate::servers::{FAST, Mode, Server, site};

/// Starts the program so that every lookup hangs, and waits for the first one.
async fn start_with_stuck_lookups(config: &str) -> Program {
    let source = concat!(env!("CARGO_MANIFEST_DIR"), "/tests/program/stuck_lookup.c");
    let shell = format!("cc -shared -fPIC -o stuck.so '{source}'; export LD_PRELOAD=./stuck.so;");
    let program = Program::start_after(&shell, config);
    wait_until("a lookup starts", async || !lookups(&program).is_empty()).await;
    program
}

fn lookups(program: &Program) -> String {
    fs::read_to_string(program.folder.path().join("lookups")).unwrap_or_default()
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "making a lookup hang needs Linux")]
async fn checks_that_time_out_leave_only_one_lookup_behind() {
    let config = format!("every = 0.1\ntimeout = 0.1\n{}", site("a", "http://stuck.test"));
    let program = start_with_stuck_lookups(&config).await;
    program.wait_for_checks(0, 5).await;
    assert_eq!(lookups(&program), "stuck.test\n");
}

#[tokio::test(flavor = "multi_thread")]
#[cfg_attr(not(target_os = "linux"), ignore = "making a lookup hang needs Linux")]
async fn a_stuck_lookup_does_not_delay_the_exit() {
    // The webhook's lookup runs in tokio's blocking pool, which a runtime waits for when dropped.
    let config = format!("webhook = 'http://stuck.test'\n{}", site("a", "http://127.0.0.1:1"));
    start_with_stuck_lookups(&config).await.stop("TERM").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_is_found_by_its_host_name() {
    let server = Server::start(Mode::Up);
    let url = server.url.replace("127.0.0.1", "localhost");
    let _program = Program::start(&format!("{FAST}{}", site("a", &url)));
    server.wait_for_requests(3).await;
}
