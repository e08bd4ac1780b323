//! Mutual TLS: which certificates are accepted, and how encrypted connections behave.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::thread::{self, JoinHandle};

use raft_cluster::NodeId;
use raft_cluster::service::Tls;
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{ClientConfig, ClientConnection, RootCertStore, StreamOwned};
use tempfile::TempDir;

use crate::net::authority::{Authority, Certified};
use crate::net::peer::Peer;
use crate::net::raw::{Raw, greeting, handshake, request};
use crate::net::untrusted::assert_survives_random_bytes;

/// The first byte of a TLS alert.
const TLS_ALERT: u8 = 21;
/// The size of an unencrypted alert, including its record header.
const TLS_ALERT_BYTES: usize = 7;
/// The start of a handshake record of 512 bytes that contains a client's first message.
const PARTIAL_HELLO: &[u8] = b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03";
/// The header of a record with 256 bytes of application data.
const DATA_RECORD_HEADER: &[u8] = b"\x17\x03\x03\x01\0";
/// A record of application data that was not encrypted with the session's key.
const FORGED_RECORD: &[u8] = b"\x17\x03\x03\0\x20thirty-two bytes that are no record";

#[test]
fn a_client_without_a_valid_certificate_receives_nothing() {
    let [authority, other] = ["ours", "another"].map(Authority::new);
    let one = founder(1, &authority);

    for (own, expected) in [
        (None, "CertificateRequired"),
        (Some(other.certify(9)), "UnknownCA"),
        (Some(authority.certify_until(9, 2020)), "CertificateExpired"),
    ] {
        let mut caller = tls_client(&one, &authority, own.as_ref());
        caller.send(&[handshake(), request(1)].concat());
        let closed = caller.expect_close();
        assert!(closed.received.is_empty(), "{:?}", closed.received);
        let error = closed.error.unwrap().to_string();
        assert!(error.contains(expected), "expected {expected:?} in {error:?}");
    }

    // A client that does not use TLS only receives an alert.
    let mut caller = Raw::connect(&one);
    caller.send(&[handshake(), request(1)].concat());
    caller.finish_sending();
    let received = caller.expect_close().received;
    assert_eq!(received.first(), Some(&TLS_ALERT));
    assert!(received.len() <= TLS_ALERT_BYTES, "{received:?}");
}

#[test]
fn a_failed_handshake_reports_its_reason() {
    let [authority, other] = ["ours", "another"].map(Authority::new);
    let both = authority.pem() + &other.pem();
    let one = founder(1, &authority);
    let two = joining(2, &authority);
    let plain = Peer::founder(3, None);
    let untrusted = founder(4, &other);
    // These two trust both authorities, but node 1 does not accept their certificates.
    let foreign = Peer::founder(5, Some(other.certify(5).tls(&both)));
    let outdated = Peer::joining(6, Some(authority.certify_until(6, 2020).tls(&both)));
    for (caller, id, called, reason) in [
        (&plain, 1, &one, "speaks TLS, and this node has no certificate"),
        (&one, 3, &plain, "the TLS handshake failed"),
        (&untrusted, 1, &one, "UnknownIssuer"),
        (&one, 4, &untrusted, "UnknownIssuer"),
        (&foreign, 1, &one, "UnknownCA"),
        (&one, 6, &outdated, "expired"),
        // Node 2 listens where node 7 should.
        (&one, 7, &two, "not valid for name \"node-7\""),
    ] {
        caller.dial(id, &called.address);
        caller.wait_for_error(id, reason);
    }
    one.add(2, &two.address);
}

#[test]
fn a_certificate_is_only_valid_for_its_own_node_id() {
    // Node 3 cannot start with the certificate of node 2.
    let authority = Authority::new("ours");
    let refused = Peer::start(3, Some(authority.tls(2)), &[]).unwrap_err();
    assert!(refused.to_string().contains("the certificate is not for this node"), "{refused}");

    // Node 9 claims to be node 2.
    let one = founder(1, &authority);
    let own = authority.certify(9);
    let mut caller = tls_client(&one, &authority, Some(&own));
    caller.send(&greeting(2, 1));
    assert!(caller.read_greeting().contains("belongs to another node"));
    caller.0.sock.shutdown(Shutdown::Write).unwrap();
    caller.expect_close();

    // Under its own ID, node 9 is accepted.
    let mut caller = tls_client(&one, &authority, Some(&own));
    caller.shake_hands();
    caller.assert_answers(1);
}

#[test]
fn each_kind_of_invalid_pem_file_has_its_own_error() {
    let authority = Authority::new("ours");
    let [own, twin] = [authority.certify(1), authority.certify(1)];
    let chain = &*own.certificate;
    let key = &*own.key;
    let ca = &*authority.pem();
    let truncated = &chain[..chain.len() / 2];
    for (chain, key, ca, expected) in [
        ("", key, ca, "certificate file contains no valid PEM certificate"),
        (key, key, ca, "certificate file contains no valid PEM certificate"),
        (chain, "", ca, "no unencrypted PEM private key"),
        (chain, chain, ca, "no unencrypted PEM private key"),
        (chain, key, "", "CA file contains no valid PEM certificate"),
        (chain, key, "not PEM", "CA file contains no valid PEM certificate"),
        (chain, &twin.key, ca, "does not match"),
        (truncated, key, ca, "no valid PEM certificate: "),
        (chain, key, truncated, "no valid PEM certificate: "),
    ] {
        let result = Tls::from_pem(chain.as_bytes(), key.as_bytes(), ca.as_bytes());
        let error = result.expect_err(expected).to_string();
        assert!(error.contains(expected), "`{expected}` is not in: {error}");
    }
}

#[test]
fn debug_output_does_not_show_the_private_key() {
    let authority = Authority::new("ours");
    let own = authority.certify(1);

    let shown = format!("{:?}", own.tls(&authority.pem()));

    let first_line_of_key = own.key.lines().nth(1).unwrap();
    assert!(shown.contains("Tls { .. }"), "{shown}");
    assert!(!shown.contains(first_line_of_key), "{shown}");
}

#[test]
fn the_commands_in_the_book_create_working_certificates() {
    let page = include_str!("../../../../../docs/cluster-tls.md");
    let commands = page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
    let folder = TempDir::new().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-ec", commands.unwrap()]).current_dir(&folder);
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let read = |name: String| std::fs::read(folder.path().join(name)).unwrap();
    let tls = |id| {
        let chain = read(format!("node-{id}.pem"));
        let key = read(format!("node-{id}.key"));
        Tls::from_pem(&chain, &key, &read("ca.pem".into())).unwrap()
    };
    let two = Peer::joining(2, Some(tls(2)));
    Peer::founder(1, Some(tls(1))).add(2, &two.address);
}

#[test]
fn a_stalled_handshake_times_out() {
    let authority = Authority::new("ours");
    let one = founder(1, &authority);
    let hello = client_hello(&one, &authority);
    let mut stalled = Raw::connect(&one);
    stalled.send(&hello[..hello.len() / 2]);
    // The same applies to a dialed peer.
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    one.dial(8, &peer.local_addr().unwrap().to_string());

    stalled.expect_close();
    one.wait_for_error(8, "TLS handshake failed: timed out");
}

/// Returns the first message of a TLS handshake.
fn client_hello(one: &Peer, authority: &Authority) -> Vec<u8> {
    let mut hello = Vec::new();
    let mut caller = tls_client(one, authority, None);
    caller.0.conn.write_tls(&mut hello).unwrap();
    hello
}

/// The bytes start at the beginning, within a handshake, or in a record outside of any session.
#[test]
fn random_bytes_do_not_affect_other_sessions() {
    let authority = Authority::new("ours");
    let one = joining(1, &authority);
    assert_survives_random_bytes(
        &founder(2, &authority),
        &one,
        &[b"", PARTIAL_HELLO, &client_hello(&one, &authority), DATA_RECORD_HEADER],
    );
}

/// The session has updated its keys several times before.
#[test]
fn an_invalid_record_closes_only_its_own_session() {
    let authority = Authority::new("ours");
    let one = founder(1, &authority);
    let two = joining(2, &authority);
    one.add(2, &two.address);
    let mut client = tls_client(&one, &authority, Some(&authority.certify(9)));
    client.shake_hands();
    for number in 1..20 {
        client.0.conn.refresh_traffic_keys().unwrap();
        client.assert_answers(number);
    }
    let mut socket = &client.0.sock;
    socket.write_all(FORGED_RECORD).unwrap();
    client.expect_close();
    one.write(b"afterwards");
}

/// Starts a proxy to `target`. Its thread returns everything that the client has sent.
fn eavesdrop(target: &str) -> (SocketAddr, JoinHandle<Vec<u8>>) {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let address = listener.local_addr().unwrap();
    let server = TcpStream::connect(target).unwrap();
    let forward = move || {
        let (client, _) = listener.accept().unwrap();
        let mut to_client = client.try_clone().unwrap();
        let mut from_server = server.try_clone().unwrap();
        thread::spawn(move || std::io::copy(&mut from_server, &mut to_client));
        let mut captured = Vec::new();
        let mut bytes = [0; 4096];
        while let Ok(count @ 1..) = (&client).read(&mut bytes) {
            captured.extend_from_slice(&bytes[..count]);
            (&server).write_all(&bytes[..count]).unwrap();
        }
        captured
    };
    (address, thread::spawn(forward))
}

#[test]
fn an_eavesdropper_sees_no_plaintext() {
    let plain = capture_one_write(Peer::founder(1, None), &Peer::joining(2, None));
    let authority = Authority::new("ours");
    let encrypted = capture_one_write(founder(1, &authority), &joining(2, &authority));

    let part_of_command: &[u8] = &[1; 64];
    let part_of_greeting: &[u8] = b"this is node 1";
    for plaintext in [part_of_command, part_of_greeting] {
        let is_in = |bytes: &[u8]| bytes.windows(plaintext.len()).any(|part| part == plaintext);
        assert!(is_in(&plain), "the proxy must see {plaintext:?} without TLS");
        assert!(!is_in(&encrypted), "{plaintext:?} was sent unencrypted");
    }
}

/// Returns everything that node 1 sends to add node 2 and to replicate one command.
fn capture_one_write(one: Peer, two: &Peer) -> Vec<u8> {
    let (proxy, captured) = eavesdrop(&two.address);
    one.add(2, &proxy.to_string());
    one.write(&[1; 1000]);
    drop(one);
    captured.join().unwrap()
}

#[test]
fn commands_of_any_size_are_replicated() {
    let authority = Authority::new("ours");
    let one = founder(1, &authority);
    let two = joining(2, &authority);
    one.add(2, &two.address);
    // The sizes include those around 16 KiB, which is the limit of one TLS record, and one that is
    // larger than the socket buffers.
    for size in [0, 1, 16_383, 16_384, 65_535, 65_536, 9 << 20] {
        one.write(&vec![1; size]);
    }
}

fn founder(id: NodeId, authority: &Authority) -> Peer {
    Peer::founder(id, Some(authority.tls(id)))
}

fn joining(id: NodeId, authority: &Authority) -> Peer {
    Peer::joining(id, Some(authority.tls(id)))
}

/// Converts a certificate and its key to the types that rustls takes.
fn to_der(own: &Certified) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let certificate = CertificateDer::from_pem_slice(own.certificate.as_bytes());
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes());
    (vec![certificate.unwrap()], key.unwrap())
}

/// Connects to node 1 with a plain TLS client, optionally with a certificate.
fn tls_client(
    one: &Peer,
    authority: &Authority,
    own: Option<&Certified>,
) -> Raw<StreamOwned<ClientConnection, TcpStream>> {
    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(authority.pem().as_bytes()).unwrap();
    roots.add(root).unwrap();
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_root_certificates(roots);
    let config = match own.map(to_der) {
        Some((chain, key)) => config.with_client_auth_cert(chain, key).unwrap(),
        None => config.with_no_client_auth(),
    };
    let name = "node-1".try_into().unwrap();
    let client = ClientConnection::new(Arc::new(config), name).unwrap();
    Raw(StreamOwned::new(client, Raw::connect(one).0))
}
