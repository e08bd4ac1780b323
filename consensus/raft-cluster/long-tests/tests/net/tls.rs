//! Mutual TLS: which certificates are accepted, and how encrypted connections behave.

use std::io::{Read as _, Write as _};
use std::net::{Shutdown, SocketAddr, TcpListener, TcpStream};
use std::process::Command;
use std::sync::Arc;
use std::thread::{self, JoinHandle};
use std::time::Duration;

use borsh::to_vec;
use raft_cluster::NodeId;
use raft_cluster::message::{Answer, Reply};
use raft_cluster::net::{Bound, Options, Tls};
use rustls::crypto::aws_lc_rs::default_provider;
use rustls::pki_types::pem::PemObject as _;
use rustls::pki_types::{CertificateDer, PrivateKeyDer};
use rustls::{
    ClientConfig, ClientConnection, RootCertStore, ServerConfig, ServerConnection, StreamOwned,
};
use tempfile::TempDir;

use crate::TIMEOUT;
use crate::authority::{Authority, Certified};
use crate::peer::{CLUSTER, Peer, append, options, vote};
use crate::raw::{KEEPALIVE, REPLY, Raw, frame, greeting, request, valid_greeting};
use crate::untrusted::assert_survives_random_bytes;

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
    let one = Peer::new(with_tls(1, authority.tls(1)));

    for (own, expected) in [
        (None, "CertificateRequired"),
        (Some(other.certify(9)), "UnknownCA"),
        (Some(authority.certify_until(9, 2020)), "CertificateExpired"),
    ] {
        let mut caller = tls_client(&one, &authority, own.as_ref());
        caller.send(&[valid_greeting(), request(1)].concat());
        let closed = caller.expect_close();
        assert!(closed.received.is_empty(), "{:?}", closed.received);
        let error = closed.error.unwrap().to_string();
        assert!(error.contains(expected), "expected {expected:?} in {error:?}");
    }

    // A client that does not use TLS only receives an alert.
    let mut caller = Raw::connect(&one);
    caller.send(&[valid_greeting(), request(1)].concat());
    caller.finish_sending();
    let received = caller.expect_close().received;
    assert_eq!(received.first(), Some(&TLS_ALERT));
    assert!(received.len() <= TLS_ALERT_BYTES, "{received:?}");

    one.wait_until_no_incoming();
    assert_eq!(one.requests_received(), 0);
    assert_eq!(one.wire.info(9), None);
}

#[test]
fn a_failed_handshake_reports_its_reason() {
    let [authority, other] = ["ours", "another"].map(Authority::new);
    let both = authority.pem() + &other.pem();
    let [one, two] = pair(&authority).map(Peer::new);
    let plain = Peer::new(options(3));
    let untrusted = Peer::new(with_tls(4, other.tls(4)));
    // These two trust both authorities, but node 1 does not accept their certificates.
    let foreign = Peer::new(with_tls(5, other.certify(5).tls(&both)));
    let outdated = Peer::new(with_tls(6, authority.certify_until(6, 2020).tls(&both)));
    for (caller, peer, called, reason) in [
        (&plain, 1, &one, "speaks TLS, and this node has no certificate"),
        (&one, 3, &plain, "the TLS handshake failed"),
        (&untrusted, 1, &one, "UnknownIssuer"),
        (&one, 4, &untrusted, "UnknownIssuer"),
        (&foreign, 1, &one, "UnknownCA"),
        (&one, 6, &outdated, "expired"),
        // Node 2 listens where node 7 should.
        (&one, 7, &two, "not valid for name \"node-7\""),
    ] {
        caller.wire.connect(peer, &called.address);
        caller.wait_for_error(peer, reason);
    }

    // Only the node with a valid certificate gets a request through.
    two.connect(1, &one);
    two.assert_can_reach(1);
    assert_eq!(one.requests_received(), 1);
    for rejected in [&plain, &untrusted, &foreign, &outdated] {
        assert_eq!(rejected.requests_received(), 0);
    }
}

#[test]
fn a_certificate_is_only_valid_for_its_own_node_id() {
    const NO_CLUSTER_YET: u64 = 0;
    const CALLERS_CLUSTER: u64 = 66;

    // Node 3 cannot start with the certificate of node 2.
    let authority = Authority::new("ours");
    let refused = Bound::new(with_tls(3, authority.tls(2)), "127.0.0.1:0").unwrap_err();
    assert!(refused.to_string().contains("the certificate is not for this node"), "{refused}");

    // Node 9 claims to be node 2. A new node must not adopt its cluster ID.
    let fresh = Peer::new(Options { cluster: NO_CLUSTER_YET, ..with_tls(1, authority.tls(1)) });
    let own = authority.certify(9);
    let mut caller = tls_client(&fresh, &authority, Some(&own));
    caller.send(&[greeting(CALLERS_CLUSTER, 2, 20, 1), request(1)].concat());
    assert!(caller.read_greeting().contains("belongs to another node"));
    caller.0.sock.shutdown(Shutdown::Write).unwrap();
    caller.expect_close();
    assert_eq!(fresh.wire.cluster(), NO_CLUSTER_YET);
    assert_eq!(fresh.requests_received(), 0);

    // Under its own ID, node 9 is accepted.
    let mut caller = tls_client(&fresh, &authority, Some(&own));
    caller.send(&greeting(CALLERS_CLUSTER, 9, 90, 1));
    assert_eq!(caller.read_greeting(), "this is node 1");
    assert_eq!(fresh.wire.cluster(), CALLERS_CLUSTER);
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

    let shown = format!("{:?}", with_tls(1, own.tls(&authority.pem())));

    let first_line_of_key = own.key.lines().nth(1).unwrap();
    assert!(shown.contains("Tls { .. }"), "{shown}");
    assert!(!shown.contains(first_line_of_key), "{shown}");
}

#[test]
fn the_commands_in_the_book_create_working_certificates() {
    let page = include_str!("../../../../../docs/book/src/cluster-tls.md");
    let commands = page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
    let folder = TempDir::new().unwrap();
    let mut shell = Command::new("bash");
    shell.args(["-ec", commands.unwrap()]).current_dir(&folder);
    let output = shell.output().unwrap();
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let read = |name: String| std::fs::read(folder.path().join(name)).unwrap();
    let [one, two] = [1, 2].map(|id| {
        let chain = read(format!("node-{id}.pem"));
        let key = read(format!("node-{id}.key"));
        let tls = Tls::from_pem(&chain, &key, &read("ca.pem".into())).unwrap();
        Peer::new(with_tls(id, tls))
    });
    one.connect(2, &two);
}

#[test]
fn a_stalled_handshake_times_out() {
    let timeout = Duration::from_millis(300);
    let authority = Authority::new("ours");
    let one = Peer::new(Options { timeout, ..with_tls(1, authority.tls(1)) });
    let hello = client_hello(&authority);
    for length in [0, hello.len() / 2] {
        let mut stalled = Raw::connect(&one);
        stalled.send(&hello[..length]);
        stalled.expect_close();
    }
    // The same applies to a dialed peer.
    let peer = TcpListener::bind("127.0.0.1:0").unwrap();
    one.wire.connect(8, peer.local_addr().unwrap().to_string());
    one.wait_for_error(8, "TLS handshake failed: timed out");
}

/// Returns the first message of a TLS handshake.
fn client_hello(authority: &Authority) -> Vec<u8> {
    let mut hello = Vec::new();
    let listener = Peer::new(options(1));
    let mut caller = tls_client(&listener, authority, None);
    caller.0.conn.write_tls(&mut hello).unwrap();
    hello
}

/// The bytes start at the beginning, within a handshake, or in a record outside of any session.
#[test]
fn random_bytes_do_not_affect_other_sessions() {
    let authority = Authority::new("ours");
    assert_survives_random_bytes(
        pair(&authority),
        &[b"", PARTIAL_HELLO, &client_hello(&authority), DATA_RECORD_HEADER],
    );
}

/// The session has updated its keys several times before.
#[test]
fn an_invalid_record_closes_only_its_own_session() {
    let authority = Authority::new("ours");
    let [one, two] = pair(&authority).map(Peer::new);
    two.connect(1, &one);
    let mut client = tls_client(&one, &authority, Some(&authority.certify(9)));
    client.send(&valid_greeting());
    assert_eq!(client.read_greeting(), "this is node 1");
    for number in 1..20 {
        client.0.conn.refresh_traffic_keys().unwrap();
        client.send(&[frame(KEEPALIVE, 0, &[]), request(number)].concat());
        assert_eq!(client.read_frame(), (REPLY, number));
    }
    let mut socket = &client.0.sock;
    socket.write_all(FORGED_RECORD).unwrap();
    client.expect_close();
    two.assert_can_reach(1);
    assert!(two.is_connected(1));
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
    let plain = capture_one_request([1, 2].map(options));
    let encrypted = capture_one_request(pair(&Authority::new("ours")));

    let part_of_command: &[u8] = &[1; 64];
    let part_of_greeting: &[u8] = b"this is node 1";
    for plaintext in [part_of_command, part_of_greeting] {
        let is_in = |bytes: &[u8]| bytes.windows(plaintext.len()).any(|part| part == plaintext);
        assert!(is_in(&plain), "the proxy must see {plaintext:?} without TLS");
        assert!(!is_in(&encrypted), "{plaintext:?} was sent unencrypted");
    }
}

/// Returns everything that node 1 sends to greet node 2 and to make one request.
fn capture_one_request(pair: [Options; 2]) -> Vec<u8> {
    let [one, two] = pair.map(Peer::new);
    let (proxy, captured) = eavesdrop(&two.address);
    one.wire.connect(2, proxy.to_string());
    one.wait_until_connected(2);

    one.call(2, append(1000)).expect("the request is answered");
    drop(one);
    captured.join().unwrap()
}

#[test]
fn large_requests_in_both_directions_do_not_deadlock() {
    let [one, two] = pair(&Authority::new("ours")).map(Peer::new);
    one.connect(2, &two);
    two.connect(1, &one);
    // The sizes include those around 16 KiB, which is the limit of one TLS record.
    let sizes = [0, 1, 16_383, 16_384, 65_535, 65_536, 3 << 20, 20 << 20];
    let mut replies = Vec::new();
    for (sender, receiver) in [(&one, 2), (&two, 1)] {
        for size in sizes {
            replies.push(sender.send(receiver, append(size)));
        }
    }
    for reply in &replies {
        assert!(reply.recv_timeout(TIMEOUT).unwrap().is_some());
    }
    assert_eq!(two.node.requests.lock().last(), Some(&(1, append(20 << 20))));
}

#[test]
fn replies_are_read_while_a_write_is_blocked() {
    let authority = Authority::new("ours");
    let one = Peer::new(with_tls(1, authority.tls(1)));
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    one.wire.connect(2, listener.local_addr().unwrap().to_string());
    let mut peer = tls_server(&listener, &authority.certify(2));
    assert_eq!(peer.read_greeting(), "this is node 1");
    peer.send(&greeting(CLUSTER, 2, 20, 1));
    one.wait_until_connected(2);
    let first = one.send(2, vote(1));
    // The peer reads nothing more, and these requests exceed the socket buffers.
    let long = [(); 3].map(|()| one.send(2, append(15 << 20)));
    let reply = Some(Reply { term: 1, answer: Answer::Yes });
    peer.send(&frame(REPLY, 1, &to_vec(&reply).unwrap()));
    assert!(first.recv_timeout(TIMEOUT).unwrap().is_some());
    assert!(one.is_connected(2) && long.iter().all(|pending| pending.try_recv().is_err()));
}

/// Returns the options of nodes 1 and 2, with their certificates.
fn pair(authority: &Authority) -> [Options; 2] {
    [1, 2].map(|id| with_tls(id, authority.tls(id)))
}

fn with_tls(node: NodeId, tls: Tls) -> Options {
    Options { tls: Some(tls), ..options(node) }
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

/// Accepts one connection with a plain TLS server, which asks for no client certificate.
fn tls_server(
    listener: &TcpListener,
    own: &Certified,
) -> Raw<StreamOwned<ServerConnection, TcpStream>> {
    let (chain, key) = to_der(own);
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .unwrap()
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .unwrap();
    let server = ServerConnection::new(Arc::new(config)).unwrap();
    let (socket, _) = listener.accept().unwrap();
    Raw(StreamOwned::new(server, socket))
}
