//! The schedule, the limit and the timeout.

use std::convert::Infallible;
use std::time::Duration;

use axum::Router;
use axum::body::{Body, Bytes};
use axum::response::Redirect;
use axum::routing::get;
use futures_util::stream;
use test_support::sleep;

use crate::harness::{Program, configure, error_after, error_in};
use crate::servers::{FAST, Mode, Server, serve, site};

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_hangs_has_one_check_at_a_time_and_delays_no_other_nor_the_shutdown() {
    let hanging = Server::start(Mode::Hanging);
    let healthy = Server::start(Mode::Up);
    let mut program =
        Program::start(&[FAST, &hanging.as_site("a"), &healthy.as_site("b")].concat());
    hanging.wait_for_requests(1).await;
    program.wait_for_checks(1, 10).await;
    assert_eq!(hanging.requests(), 1);
    program.stop("INT").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn no_more_checks_than_the_limit_run_at_once() {
    let server = Server::start(Mode::Hanging);
    let sites: String = (0..8).map(|number| server.as_site(&number.to_string())).collect();
    let program = Program::start(&format!("{FAST}limit = 3\n{sites}"));
    server.wait_for_requests(3).await;
    // A fourth check would start within this time.
    sleep(Duration::from_secs(1)).await;
    assert_eq!(server.requests(), 3);

    server.set(Mode::Up);
    program.wait_for("/", "All sites are up").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn waiting_for_a_permit_does_not_count_toward_the_timeout() {
    // Each check holds the only permit for a whole timeout, so the others wait longer than that.
    // If waiting counted, checks would time out without ever having sent a request.
    let server = Server::start(Mode::Hanging);
    let sites: String = (0..3).map(|number| server.as_site(&number.to_string())).collect();
    let program = Program::start(&format!("every = 999\ntimeout = 3\nlimit = 1\n{sites}"));
    program.wait_for("/metrics", "sitewatch_checks_total 3").await;
    server.wait_for_requests(3).await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_site_that_misbehaves_fails_its_check_and_its_url_stays_secret() {
    let megabytes = || stream::repeat(Ok::<_, Infallible>(Bytes::from(vec![b'x'; 1 << 16])));
    let routes = Router::new()
        .route("/huge", get(move || async move { Body::from_stream(megabytes()) }))
        .route("/loop", get(async || Redirect::temporary("/loop")))
        .route("/other", get(async || "requests_failed 0"))
        .route("/nan", get(async || "requests NaN"));
    let url = serve(routes);
    let cases = [
        (format!("{url}/huge"), "larger than 1 MiB"),
        (format!("{url}/loop"), "too many redirects"),
        (format!("{url}/other"), "requests is missing"),
        (format!("{url}/nan"), "requests is not a finite number"),
        (format!("{url}/unknown"), "HTTP 404"),
        ("http://127.0.0.1:1/".to_owned(), "the connection or its TLS handshake failed"),
    ];
    let mut config = "timeout = 600\n".to_owned();
    for (url, problem) in &cases {
        config += &site(&problem.to_uppercase(), &format!("{url}?key=secret"));
    }
    let program = Program::start(&config);
    for (index, (_, problem)) in cases.iter().enumerate() {
        program.wait_for(&format!("/history/{index}"), problem).await;
    }
    assert!(!program.get("/").await.contains("secret"));
}

#[tokio::test(flavor = "multi_thread")]
async fn the_timeout_covers_a_body_that_never_ends() {
    let endless = async || Body::from_stream(stream::pending::<Result<Bytes, Infallible>>());
    let url = serve(Router::new().fallback(endless));
    let program = Program::start(&format!("timeout = 0.5\n{}", site("a", &url)));
    program.wait_for("/history/0", "timed out after 0.5 s").await;
}

#[tokio::test(flavor = "multi_thread")]
async fn a_tab_may_separate_a_metric_from_its_value() {
    let url = serve(Router::new().fallback(async || "requests\t1.5"));
    let program = Program::start(&format!("{FAST}{}", site("a", &url)));
    program.wait_for_checks(0, 1).await;
    let history = program.get("/history/0").await;
    assert!(history.contains("1.5"), "{history}");
}

#[tokio::test]
async fn a_limit_that_needs_too_many_file_descriptors_is_rejected() {
    let sites: String = (0..300).map(|n| site(&n.to_string(), "http://127.0.0.1:1")).collect();
    let error = error_after("ulimit -n 256;", &configure(&format!("limit = 300\n{sites}"))).await;
    assert!(error.contains("lower `limit`") && error.contains("only 256"), "{error}");
}

#[tokio::test]
async fn a_setting_that_is_not_supported_is_named_and_rejected() {
    let shop = site("Shop", "http://127.0.0.1:1");
    let cases = [
        (format!("{shop}cron = '* * * * *'"), "unknown field `cron`"),
        (site("Mail", "tcp://secret:25"), "line 4: expected a URL that starts with http://"),
        (format!("{shop}{shop}"), "two sites are named Shop"),
        (format!("limit = 0\n{shop}"), "`limit` must be at least 1"),
    ];
    for (config, expected) in cases {
        let error = error_in(&configure(&config)).await;
        assert!(error.contains(expected) && !error.contains("secret"), "{error}");
    }
}

#[tokio::test]
async fn the_configuration_in_the_readme_is_valid() {
    let (_, rest) = include_str!("../../README.md").split_once("```toml\n").unwrap();
    let (example, _) = rest.split_once("```").unwrap();
    // The harness chooses the address, and no request may leave this machine.
    let example = example.replace("listen =", "#").replace("example.org", "localhost:1");
    Program::start(&example).wait_for("/", "Server 7").await;
}
