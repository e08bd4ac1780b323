//! Sites with TLS, whose certificates come from a private authority.

use std::fs;
use std::io::Write as _;
use std::net::TcpStream;
use std::sync::Arc;
use std::time::Duration;

use rcgen::{BasicConstraints, CertificateParams, CertifiedIssuer, DnType, IsCa, KeyPair};
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ServerConfig, ServerConnection, StreamOwned};

use crate::harness::Program;
use crate::servers::{Receiver, read_request, respond, serve};

type Authority = CertifiedIssuer<'static, KeyPair>;
type TlsStream = StreamOwned<ServerConnection, TcpStream>;

#[test]
fn certificate_errors_are_plain_and_name_no_host() {
    let trusted = authority("trusted");
    let other = authority("other");
    let cases = [
        (start_site("localhost", 1_000, Some(&trusted)), "expires in 41 days"),
        (start_site("localhost", -49, Some(&trusted)), "the certificate expired 2 days ago"),
        (start_site("db.internal", 1_000, Some(&trusted)), "is for another host name"),
        (start_site("localhost", 1_000, Some(&other)), "is not from a trusted authority"),
        (start_site("localhost", 1_000, None), "the certificate is self-signed"),
    ];
    let mut config = "ca = 'ca.pem'\n".to_owned();
    for (index, (url, _)) in cases.iter().enumerate() {
        config +=
            &format!("[[site]]\nname = '{index}'\nurl = '{url}'\nfailures = 1\nhidden = true\n");
    }
    let mut program = Program::prepare(&config);
    fs::write(program.path("ca.pem"), trusted.pem()).unwrap();
    program.restart();

    for (index, (_, expected)) in cases.iter().enumerate() {
        program.wait_for(&format!("/?site={index}"), expected);
    }
    program.wait_for_state(0, "up");
    let public = program.get("/") + &program.get("/metrics") + &program.log();
    assert!(!public.contains("localhost") && !public.contains("internal"), "{public}");
}

#[test]
fn a_certificate_that_expires_soon_is_announced_once() {
    let trusted = authority("trusted");
    let receiver = Receiver::start();
    let url = start_site("localhost", 73, Some(&trusted));
    let site = format!("ca = 'ca.pem'\n[[site]]\nname = 'Shop'\nurl = '{url}'");
    let mut program = Program::prepare(&(receiver.config() + &site));
    fs::write(program.path("ca.pem"), trusted.pem()).unwrap();
    for _ in 0..2 {
        program.restart();
        program.wait_for("/metrics", "{result=\"up\",site=\"Shop\"} 1");
        program.wait_for("/metrics", "sitewatch_alerts_waiting 0");
        program.stop("TERM");
    }
    receiver.expect("The certificate of Shop expires in 3 days");
    assert!(receiver.accepted.try_recv().is_err(), "it was announced again");
}

#[test]
fn after_a_redirect_the_certificate_that_expires_first_counts() {
    const YEAR: i64 = 365 * 24;

    let trusted = authority("trusted");
    for (own_hours, target_hours) in [(49, YEAR), (YEAR, 49)] {
        let target = start_site("localhost", target_hours, Some(&trusted));
        let url = serve_tls("localhost", own_hours, Some(&trusted), move |mut stream| {
            let head = format!("HTTP/1.1 302 X\r\nLocation: {target}\r\nContent-Length: 0\r\n\r\n");
            let _ = stream.write_all(head.as_bytes());
        });
        let receiver = Receiver::start();
        let site = format!("ca = 'ca.pem'\n[[site]]\nname = 'Shop'\nurl = '{url}'");
        let mut program = Program::prepare(&(receiver.config() + &site));
        fs::write(program.path("ca.pem"), trusted.pem()).unwrap();
        program.restart();

        let page = program.wait_for("/?site=0", "expires in");
        assert!(page.contains("expires in 2 days"), "the page shows the other certificate");
        receiver.expect("The certificate of Shop expires in 2 days");
    }
}

fn authority(name: &str) -> Authority {
    let mut params = CertificateParams::default();
    params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
    params.distinguished_name.push(DnType::CommonName, name);
    CertifiedIssuer::self_signed(params, KeyPair::generate().unwrap()).unwrap()
}

/// Starts a site on localhost with a certificate for `host`, and returns its URL.
fn start_site(host: &str, hours_left: i64, authority: Option<&Authority>) -> String {
    serve_tls(host, hours_left, authority, |stream| respond(stream, 200, "Welcome"))
}

/// Like [`start_site`], but `answer` writes the response to each request.
fn serve_tls(
    host: &str,
    hours_left: i64,
    authority: Option<&Authority>,
    answer: impl Fn(TlsStream) + Send + Sync + 'static,
) -> String {
    let key = KeyPair::generate().unwrap();
    let certificate = issue_certificate(&key, host, hours_left, authority);
    let config = Arc::new(server_config(certificate, &key));
    let address = serve(move |stream| {
        let connection = ServerConnection::new(Arc::clone(&config)).unwrap();
        let mut stream = StreamOwned::new(connection, stream);
        if read_request(&mut stream).is_some() {
            answer(stream);
        }
    });
    format!("https://localhost:{}", address.port())
}

/// Without an authority, the certificate is self-signed and marked as a CA, as OpenSSL does it.
fn issue_certificate(
    key: &KeyPair,
    host: &str,
    hours_left: i64,
    authority: Option<&Authority>,
) -> CertificateDer<'static> {
    let mut params = CertificateParams::new([host.to_owned()]).unwrap();
    let expiry = test_support::unix_time().as_secs().strict_add_signed(hours_left * 3600);
    params.not_after = rcgen::date_time_ymd(1970, 1, 1) + Duration::from_secs(expiry);
    let certificate = if let Some(authority) = authority {
        params.signed_by(key, authority)
    } else {
        params.is_ca = IsCa::Ca(BasicConstraints::Unconstrained);
        params.self_signed(key)
    };
    certificate.unwrap().der().clone()
}

fn server_config(certificate: CertificateDer<'static>, key: &KeyPair) -> ServerConfig {
    let provider = Arc::new(rustls::crypto::aws_lc_rs::default_provider());
    let builder = ServerConfig::builder_with_provider(provider);
    let builder = builder.with_safe_default_protocol_versions().unwrap();
    let key = PrivateKeyDer::try_from(key.serialize_der()).unwrap();
    builder.with_no_client_auth().with_single_cert(vec![certificate], key).unwrap()
}
