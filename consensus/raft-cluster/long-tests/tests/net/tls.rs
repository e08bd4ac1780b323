//! Who has no certificate of the authority, or that of another node; and what TLS changes for those who do.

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

use crate::LIMIT;
use tempfile::TempDir;

use crate::authority::{Authority, Certified};
use crate::place::{CLUSTER, Place, append, options, vote};
use crate::raw::{BEAT, REPLY, Raw, frame, greeting, question};
use crate::strangers::noise;

/// Of two nodes with their certificates.
fn pair(authority: &Authority) -> [Options; 2] {
    [1, 2].map(|id| with(id, authority.tls(id)))
}

fn with(node: NodeId, tls: Tls) -> Options {
    Options { tls: Some(tls), ..options(node) }
}

fn der(own: &Certified) -> (Vec<CertificateDer<'static>>, PrivateKeyDer<'static>) {
    let certificate = CertificateDer::from_pem_slice(own.certificate.as_bytes());
    let key = PrivateKeyDer::from_pem_slice(own.key.as_bytes());
    (vec![certificate.expect("it is PEM")], key.expect("it is PEM"))
}

/// Calls node 1 as somebody would who is no node of ours.
fn call(
    one: &Place,
    authority: &Authority,
    own: Option<&Certified>,
) -> Raw<StreamOwned<ClientConnection, TcpStream>> {
    let mut roots = RootCertStore::empty();
    let root = CertificateDer::from_pem_slice(authority.pem().as_bytes()).expect("it is PEM");
    roots.add(root).expect("it is an authority");
    let config = ClientConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("it knows them")
        .with_root_certificates(roots);
    let config = match own.map(der) {
        Some((chain, key)) => config.with_client_auth_cert(chain, key).expect("they fit"),
        None => config.with_no_client_auth(),
    };
    let name = "node-1".try_into().expect("a good name");
    let client = ClientConnection::new(Arc::new(config), name).expect("a good configuration");
    Raw(StreamOwned::new(client, Raw::to(one).0))
}

#[test]
fn who_has_no_certificate_of_the_authority_gets_nothing() {
    let [authority, other] = ["ours", "another"].map(Authority::new);
    let one = Place::new(with(1, authority.tls(1)));
    for (own, why) in [
        (None, "CertificateRequired"),
        (Some(other.certify(9)), "UnknownCA"),
        (Some(authority.certify_until(9, 2020)), "CertificateExpired"),
    ] {
        let mut caller = call(&one, &authority, own.as_ref());
        caller.say(&[greeting(CLUSTER, 9, 90, 1), question(1)].concat());
        let (said, error) = caller.is_ended();
        assert!(said.is_empty(), "{said:?}");
        assert!(error.contains(why), "{error}, not {why}");
    }
    // One that knows nothing of TLS.
    let mut caller = Raw::to(&one);
    caller.say(&[greeting(CLUSTER, 9, 90, 1), question(1)].concat());
    caller.says_no_more();
    let (said, _) = caller.is_ended();
    assert!(said.first() == Some(&21) && said.len() < 8, "an alert and nothing else: {said:?}");
    one.is_alone();
    assert_eq!((one.served(), one.wire.info(9)), (0, None));
}

#[test]
fn nodes_say_why_there_is_no_tls_between_them() {
    let [authority, other] = ["ours", "another"].map(Authority::new);
    let both = authority.pem() + &other.pem();
    let [one, two] = pair(&authority).map(Place::new);
    let plain = Place::new(options(3));
    let stranger = Place::new(with(4, other.tls(4)));
    // These believe in both authorities, and only one believes them.
    let guest = Place::new(with(5, other.certify(5).tls(&both)));
    let late = Place::new(with(6, authority.certify_until(6, 2020).tls(&both)));
    for (caller, peer, called, reason) in [
        (&plain, 1, &one, "speaks TLS, and this node has no certificate"),
        (&one, 3, &plain, "there is no TLS with the peer"),
        (&stranger, 1, &one, "UnknownIssuer"),
        (&one, 4, &stranger, "UnknownIssuer"),
        (&guest, 1, &one, "UnknownCA"),
        (&one, 6, &late, "expired"),
        // Node 2 listens where node 7 should.
        (&one, 7, &two, "not valid for name \"node-7\""),
    ] {
        caller.wire.connect(peer, &called.address);
        caller.is_refused_by(peer, reason);
    }
    two.join(1, &one);
    two.is_answered_by(1);
    assert_eq!([&one, &plain, &stranger, &guest, &late].map(Place::served), [1, 0, 0, 0, 0]);
}

#[test]
fn a_certificate_is_for_one_node() {
    let authority = Authority::new("ours");
    let refused = Bound::new(with(3, authority.tls(2)), "127.0.0.1:0").expect_err("not its own");
    assert!(refused.to_string().contains("the certificate is not for this node"), "{refused}");
    let fresh = Place::new(Options { cluster: 0, ..with(1, authority.tls(1)) });
    let own = authority.certify(9);
    // Node 9 says that it is node 2: nobody joins its cluster with that.
    let mut caller = call(&fresh, &authority, Some(&own));
    caller.say(&[greeting(66, 2, 20, 1), question(1)].concat());
    assert!(caller.answer().contains("that of another node"));
    caller.0.sock.shutdown(Shutdown::Write).expect("it is open");
    caller.is_ended();
    assert_eq!((fresh.wire.cluster(), fresh.served()), (0, 0));
    let mut caller = call(&fresh, &authority, Some(&own));
    caller.say(&greeting(66, 9, 90, 1));
    assert_eq!((&*caller.answer(), fresh.wire.cluster()), ("node 1 is here", 66));
}

#[test]
fn files_of_which_no_tls_can_be_made_are_told_apart() {
    let authority = Authority::new("ours");
    let [own, twin] = [authority.certify(1), authority.certify(1)];
    let (chain, key, ca) = (&*own.certificate, &*own.key, &*authority.pem());
    let torn = &chain[..chain.len() / 2];
    for (chain, key, ca, wanted) in [
        ("", key, ca, "no certificate in the file of this node's"),
        (key, key, ca, "no certificate in the file of this node's"),
        (chain, "", ca, "no private key"),
        (chain, chain, ca, "no private key"),
        (chain, key, "", "no certificate in the file of the authority"),
        (chain, key, "what", "no certificate in the file of the authority"),
        (chain, &twin.key, ca, "does not fit"),
        (torn, key, ca, "or half of one"),
        (chain, key, torn, "or half of one"),
    ] {
        let made = Tls::from_pem(chain.as_bytes(), key.as_bytes(), ca.as_bytes());
        let error = made.expect_err(wanted).to_string();
        assert!(error.contains(wanted), "`{wanted}` is not in: {error}");
    }
    let shown = format!("{:?}", with(1, own.tls(ca)));
    assert!(shown.contains("Tls { .. }") && !shown.contains(&own.key[40..60]), "{shown}");
}

/// The commands of the book's page are run as they stand there.
#[test]
fn the_page_makes_certificates_that_nodes_take() {
    let page = include_str!("../../../../../docs/book/src/cluster-tls.md");
    let commands = page.split("```sh\n").nth(1).and_then(|rest| rest.split("```").next());
    let folder = TempDir::new().expect("there is room");
    let mut shell = Command::new("bash");
    shell.args(["-ec", commands.expect("it has some")]).current_dir(&folder);
    let output = shell.output().expect("there is a shell");
    assert!(output.status.success(), "{}", String::from_utf8_lossy(&output.stderr));
    let read = |name: String| std::fs::read(folder.path().join(name)).expect("it was made");
    let [one, two] = [1, 2].map(|id| {
        let (chain, key) = (read(format!("node-{id}.pem")), read(format!("node-{id}.key")));
        let tls = Tls::from_pem(&chain, &key, &read("ca.pem".into())).expect("they fit");
        Place::new(with(id, tls))
    });
    one.join(2, &two);
}

#[test]
fn who_stalls_in_its_handshake_is_let_go() {
    let soon = Duration::from_millis(300);
    let authority = Authority::new("ours");
    let one = Place::new(Options { timeout: soon, ..with(1, authority.tls(1)) });
    let hello = hello(&authority);
    for begins in [0, hello.len() / 2] {
        let mut stalls = Raw::to(&one);
        stalls.say(&hello[..begins]);
        stalls.is_ended();
    }
    // It was called, and is silent.
    let deaf = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    one.wire.connect(8, deaf.local_addr().expect("it is bound").to_string());
    one.is_refused_by(8, "no TLS with the peer: timed out");
}

/// The first word of somebody who speaks TLS.
fn hello(authority: &Authority) -> Vec<u8> {
    let (mut hello, listener) = (Vec::new(), Place::new(options(1)));
    let mut caller = call(&listener, authority, None);
    caller.0.conn.write_tls(&mut hello).expect("there is room");
    hello
}

/// From its beginning, within the handshake, and as records that belong to no session.
#[test]
fn random_bytes_disturb_no_session() {
    let authority = Authority::new("ours");
    let begun = b"\x16\x03\x01\x02\0\x01\0\x01\xfc\x03\x03";
    noise(pair(&authority), &[b"", begun, &hello(&authority), b"\x17\x03\x03\x01\0"]);
}

/// A node goes mad within its session: it ends, and the others' go on. Before that it changed its keys.
#[test]
fn a_damaged_record_ends_its_session_alone() {
    let authority = Authority::new("ours");
    let [one, two] = pair(&authority).map(Place::new);
    two.join(1, &one);
    let mut mad = call(&one, &authority, Some(&authority.certify(9)));
    mad.say(&greeting(CLUSTER, 9, 90, 1));
    assert_eq!(mad.answer(), "node 1 is here");
    for number in 1..20 {
        mad.0.conn.refresh_traffic_keys().expect("it is up");
        mad.say(&[frame(BEAT, 0, &[]), question(number)].concat());
        assert_eq!(mad.next(), (REPLY, number));
    }
    let mut socket = &mad.0.sock;
    socket.write_all(b"\x17\x03\x03\0\x20thirty-two bytes that are no record").expect("it is open");
    mad.is_ended();
    two.is_answered_by(1);
    assert!(two.is_up(1));
}

/// A cable to there; gives what the caller said when both are done.
fn overhear(there: &str) -> (SocketAddr, JoinHandle<Vec<u8>>) {
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    let address = listener.local_addr().expect("it is bound");
    let far = TcpStream::connect(there).expect("it listens");
    let carry = move || {
        let (near, _) = listener.accept().expect("somebody calls");
        let (mut back, mut to) = (near.try_clone().expect("it is open"), &far);
        let mut answers = far.try_clone().expect("it is open");
        thread::spawn(move || std::io::copy(&mut answers, &mut back));
        let (mut heard, mut bytes) = (Vec::new(), [0; 4096]);
        while let Ok(count @ 1..) = (&near).read(&mut bytes) {
            heard.extend_from_slice(&bytes[..count]);
            to.write_all(&bytes[..count]).expect("it reads");
        }
        heard
    };
    (address, thread::spawn(carry))
}

#[test]
fn who_listens_on_the_cable_reads_nothing() {
    for (is_sealed, pair) in [(false, [1, 2].map(options)), (true, pair(&Authority::new("ours")))] {
        let [one, two] = pair.map(Place::new);
        let (cable, heard) = overhear(&two.address);
        one.wire.connect(2, cable.to_string());
        one.has(2);
        assert!(one.hears(2, append(1000)).is_some());
        drop(one);
        let heard = heard.join().expect("it listens");
        let hears = |what: &[u8]| heard.windows(what.len()).any(|it| it == what);
        assert_eq!(hears(&[1; 64]), !is_sealed, "what was asked");
        assert_eq!(hears(b"node 1 is here"), !is_sealed, "what was greeted");
    }
}

#[test]
fn long_questions_both_ways_at_once_are_answered() {
    let [one, two] = pair(&Authority::new("ours")).map(Place::new);
    one.join(2, &two);
    two.join(1, &one);
    let bytes = [0, 1, 16_383, 16_384, 65_535, 65_536, 3 << 20, 20 << 20];
    let said = [(&one, 2), (&two, 1)]
        .map(|(asker, other)| bytes.map(|bytes| asker.ask(other, append(bytes))));
    for said in said.as_flattened() {
        assert!(said.recv_timeout(LIMIT).expect("it comes through").is_some());
    }
    assert_eq!(two.board.served.lock().last(), Some(&(1, append(20 << 20))), "it came whole");
}

/// The peer reads nothing. What it says is heard nevertheless.
#[test]
fn who_waits_for_its_peer_to_read_hears_it_meanwhile() {
    let authority = Authority::new("ours");
    let one = Place::new(with(1, authority.tls(1)));
    let listener = TcpListener::bind("127.0.0.1:0").expect("a port is free");
    one.wire.connect(2, listener.local_addr().expect("it is bound").to_string());
    let (chain, key) = der(&authority.certify(2));
    let config = ServerConfig::builder_with_provider(Arc::new(default_provider()))
        .with_safe_default_protocol_versions()
        .expect("it knows them")
        .with_no_client_auth()
        .with_single_cert(chain, key)
        .expect("they fit");
    let server = ServerConnection::new(Arc::new(config)).expect("a good configuration");
    let mut deaf = Raw(StreamOwned::new(server, listener.accept().expect("it calls").0));
    assert_eq!(deaf.answer(), "node 1 is here");
    deaf.say(&greeting(CLUSTER, 2, 20, 1));
    one.has(2);
    let first = one.ask(2, vote(1));
    // Far more than the sockets take: the writer waits.
    let long = [(); 3].map(|()| one.ask(2, append(15 << 20)));
    let reply = Some(Reply { term: 1, answer: Answer::Yes });
    deaf.say(&frame(REPLY, 1, &to_vec(&reply).expect("memory takes it")));
    assert!(first.recv_timeout(LIMIT).expect("it is heard").is_some());
    assert!(one.is_up(2) && long.iter().all(|said| said.try_recv().is_err()));
}
