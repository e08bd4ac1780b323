//! Tests what clients see: etcdctl over gRPC, authentication, errors and metrics.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Command, Stdio};

use serde_json::{Value, json};

use crate::client::{
    FAILED_PRECONDITION, INVALID_ARGUMENT, NOT_FOUND, OUT_OF_RANGE, UNIMPLEMENTED, encode, put,
};
use crate::cluster::{Cluster, FOUNDERS, PROGRAM, is_installed, others, until, wait_for};

#[test]
fn etcdctl_works_over_grpc() {
    if !is_installed("etcdctl") {
        return;
    }
    let cluster = Cluster::start("--election 3000");

    // The steps share one cluster, and the watch depends on the put before it.
    check_basic_commands(&cluster);
    check_watch(&cluster);
    check_lease_renewal(&cluster);
    check_moving_the_leader(&cluster);
    let refusal = run(&cluster, 1, "role list").unwrap_err();
    assert!(refusal.contains("kv does not implement"));
}

fn check_basic_commands(cluster: &Cluster) {
    assert_eq!(run_ok(cluster, 1, "put sky blue"), "OK\n");
    assert_eq!(run_ok(cluster, 2, "get s --prefix"), "sky\nblue\n");
    assert_eq!(run_ok(cluster, 3, "lock door echo locked"), "locked\n");
    assert_eq!(run_ok(cluster, 1, "member list").matches("started").count(), FOUNDERS.len());
}

fn check_watch(cluster: &Cluster) {
    let expected = ["PUT", "sky", "blue", "DELETE", "sky"];
    let mut watch =
        etcdctl(cluster, 3, "watch sky --rev 1").stdout(Stdio::piped()).spawn().unwrap();
    assert_eq!(run_ok(cluster, 1, "del sky"), "1\n");

    let lines = BufReader::new(watch.stdout.take().unwrap()).lines();
    let events: Vec<_> = lines.take(expected.len()).map(Result::unwrap).collect();
    watch.kill().unwrap();
    watch.wait().unwrap();
    assert_eq!(events, expected);
}

fn check_lease_renewal(cluster: &Cluster) {
    // This prints "lease ID granted with TTL(600s)".
    let granted = run_ok(cluster, 2, "lease grant 600");
    let lease = granted.split(' ').nth(1).unwrap();

    let renewed = run_ok(cluster, 3, &format!("lease keep-alive --once {lease}"));
    assert!(renewed.contains("TTL(600)"));
}

fn check_moving_the_leader(cluster: &Cluster) {
    let leader = cluster.leader();
    let [next, _] = others(leader);

    run_ok(cluster, leader, &format!("move-leader {next}"));
    assert_eq!(cluster.leader(), next);
}

#[test]
fn a_client_needs_its_certificate_and_its_password() {
    if !is_installed("etcdctl") {
        return;
    }
    let mut cluster = Cluster::new(
        "--client-tls-cert server.pem --client-tls-key server.key --client-tls-ca ca.pem --user-file user",
    );
    cluster.issue_certificates(["server", "client"].map(String::from));
    fs::write(cluster.folder.path().join("user"), "ada:secret\n").unwrap();
    cluster.start_nodes(&FOUNDERS);
    let tls = "--cacert ca.pem --cert client.pem --key client.key";
    wait_for("a put", || run(&cluster, 1, &format!("{tls} --user ada:secret put sky blue")).ok());
    let refusal = |flags: &str| run(&cluster, 1, &format!("{flags} get sky"));
    until("the wrong password is refused", || {
        refusal(&format!("{tls} --user ada:guess")).unwrap_err().contains("authentication failed")
    });
    until("no password is refused", || refusal(tls).unwrap_err().contains("user name is empty"));
    refusal("--cacert ca.pem --user ada:secret").unwrap_err();
    assert!(!cluster.output(1).contains("secret"));
}

#[test]
fn a_token_from_one_node_is_valid_at_the_others() {
    let mut cluster = Cluster::new("--user-file user");
    fs::write(cluster.folder.path().join("user"), "ada:secret").unwrap();
    cluster.start_nodes(&FOUNDERS);
    let login = json!({ "name": "ada", "password": "secret" });
    let token = cluster.client(1).retry("auth/authenticate", login).unwrap()["token"].take();
    let status = |token: &str| {
        let header = format!("Authorization: {token}\r\n");
        let response =
            cluster.client(2).send("POST /v3/kv/put", &header, &put("a", "1").to_string());
        response.ok().map(|response| response.status)
    };
    until("the token is accepted", || status(token.as_str().unwrap()) == Some(200));
    assert_eq!(status(&encode("forged")), Some(401));
}

#[test]
fn wrong_requests_get_the_errors_of_etcd() {
    // This limit includes the key, so a value of this size is too large.
    const MAX_WRITE_BYTES: usize = 1536 << 10;
    const MAX_OPERATIONS: usize = 128;

    let cluster = Cluster::start("");
    let assert_fails = |path: &str, request: Value, code: i64, text: &str| {
        let failure = cluster.client(1).retry(path, request).unwrap_err();
        assert!(failure.code == code && failure.message.contains(text), "{path}: {failure:?}");
    };

    let large_put = put("large", &"v".repeat(MAX_WRITE_BYTES));
    assert_fails("kv/put", large_put, INVALID_ARGUMENT, "etcdserver: request is too large");

    let reads = vec![json!({ "request_range": { "key": encode("a") } }); MAX_OPERATIONS + 1];
    let too_many = "etcdserver: too many operations in txn request";
    assert_fails("kv/txn", json!({ "success": reads }), INVALID_ARGUMENT, too_many);

    let endless_lease = json!({ "TTL": i64::MAX });
    assert_fails("lease/grant", endless_lease, OUT_OF_RANGE, "etcdserver: too large lease TTL");

    let unknown = json!({ "ID": 9 });
    assert_fails("cluster/member/remove", unknown, NOT_FOUND, "etcdserver: member not found");

    let bad_url = json!({ "peerURLs": ["x"] });
    assert_fails("cluster/member/add", bad_url, INVALID_ARGUMENT, "member URLs are invalid");

    let not_enabled = "etcdserver: authentication is not enabled";
    assert_fails("auth/authenticate", json!({}), FAILED_PRECONDITION, not_enabled);

    assert_fails("kv/put", json!({ "key": 1 }), INVALID_ARGUMENT, "invalid type");

    let not_implemented = "kv does not implement /v3/maintenance/defragment";
    assert_fails("maintenance/defragment", json!({}), UNIMPLEMENTED, not_implemented);
}

#[test]
fn a_web_page_can_neither_read_nor_write() {
    let cluster = Cluster::start("--advertise-client store.example:2379");
    for (headers, status) in [
        ("Origin: http://evil.example\r\n", 403),
        ("Origin: null\r\n", 403),
        ("Host: evil.example:2379\r\n", 403),
        ("Host: store.example:2379\r\n", 200),
        ("Host: LOCALHOST\r\n", 200),
        ("Host: [::1]:2379\r\n", 200),
    ] {
        let response = cluster.client(1).send("POST /v3/cluster/member/list", headers, "").unwrap();
        assert_eq!(response.status, status, "{headers}");
    }
}

#[test]
fn the_metrics_describe_the_node() {
    let cluster = Cluster::start("");
    until("one node says that it leads", || {
        let leads = |id: &&u16| cluster.client(**id).metrics().contains("\nraft_is_leader 1");
        FOUNDERS.iter().filter(leads).count() == 1
    });
    let metrics = cluster.client(1).metrics();
    for line in [
        "kv_keys 1",
        "raft_leader_changes_total",
        "raft_disk_seconds_count",
        "kv_request_seconds_count",
    ] {
        assert!(metrics.contains(&format!("\n{line}")), "{line} is missing from {metrics}");
    }
}

#[test]
fn a_wrong_command_line_gets_a_clear_error() {
    let folder = tempfile::tempdir().unwrap();
    let defaults = [("--listen", "127.0.0.1:0"), ("--client", "127.0.0.1:0"), ("--data", "data")];
    for (flags, code, expected) in [
        ("--peers 1:127.0.0.1", 2, "ID=HOST:PORT"),
        ("--peers 1=127.0.0.1", 2, "ID=HOST:PORT"),
        ("--peers 1=127.0.0.1:1,1=127.0.0.1:2", 2, "the same ID twice"),
        ("--peers 2=127.0.0.1:1", 2, "--peers lacks this node"),
        ("--join --listen 0.0.0.0:0", 2, "add --tls-cert, or --insecure-remote"),
        ("--join --client 0.0.0.0:0 --user-file user", 2, "add --client-tls-cert"),
        ("--join --tls-cert none.pem", 2, "--tls-key"),
        ("--join --tls-cert none.pem --tls-key x --tls-ca x", 1, "cannot read none.pem"),
        ("--join --user-file /dev/null", 1, "must contain NAME:PASSWORD"),
        ("--join --data /dev/null/folder", 1, "/dev/null/folder"),
    ] {
        let mut command = Command::new(PROGRAM);
        command.args(["node", "--id=1"]).args(flags.split(' ')).current_dir(&folder);
        for (flag, value) in defaults {
            if !flags.contains(flag) {
                command.args([flag, value]);
            }
        }
        let output = command.output().unwrap();
        let error = String::from_utf8(output.stderr).unwrap();
        assert!(output.status.code() == Some(code) && error.contains(expected), "{flags}: {error}");
    }
}

fn etcdctl(cluster: &Cluster, id: u16, arguments: &str) -> Command {
    let mut command = Command::new("etcdctl");
    command.arg(format!("--endpoints={}", cluster.client(id).address));
    command.args(arguments.split(' ')).current_dir(&cluster.folder);
    command
}

/// Returns what etcdctl printed to stdout if it succeeded, and to stderr otherwise.
fn run(cluster: &Cluster, id: u16, arguments: &str) -> Result<String, String> {
    let output = etcdctl(cluster, id, arguments).output().unwrap();
    let text = |bytes| String::from_utf8(bytes).unwrap();
    if output.status.success() { Ok(text(output.stdout)) } else { Err(text(output.stderr)) }
}

/// Runs a command that must succeed, with timeouts that are long enough for a busy machine.
fn run_ok(cluster: &Cluster, id: u16, arguments: &str) -> String {
    run(cluster, id, &format!("--dial-timeout=60s --command-timeout=60s {arguments}")).unwrap()
}
