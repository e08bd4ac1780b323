//! Timestamps and levels, as other programs write them.

use std::fs;
use std::io::{Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::process::Command;

use chrono::{DateTime, FixedOffset, SubsecRound as _, TimeDelta, Utc};

use crate::harness::{Program, TIME_ZONE, eventually};

/// Starts a terminal's colour codes, which the program must remove.
const ESCAPE: char = '\x1b';

#[test]
fn timestamps_and_levels_are_recognized() {
    let formats = [
        ("%FT%T%:z INFO rfc3339", "info"),
        ("%F %T,000 WARNING python", "warn"),
        ("%Y/%m/%d %T golang", "info"),
        ("%Y/%m/%d %T [error] 7#7: nginx", "error"),
        (r#"::1 - - [%d/%b/%Y:%T %z] "GET /error HTTP/1.1" 200 7 "-" "success""#, "info"),
        (r#"10.0.0.1 - - [%d/%b/%Y:%T %z] "GET / HTTP/2.0" 500 7 "-" "failure""#, "error"),
        ("[%a %b %d %T.000000 %Y] [core:error] [pid 7] apache", "error"),
        ("7:M %d %b %Y %T.000 * redis", "info"),
        ("E%m%d %T.000000       7 main.go:7] glog", "error"),
        ("%b %e %T db1 syslog", "info"),
        (r#"{"level":40,"time":%s000,"msg":"pino"}"#, "warn"),
        (r#"{"level":"debug","ts":%s.0,"msg":"zap"}"#, "debug"),
        (r#"{"msg":"due 2020-01-01T00:00:00Z","@timestamp":"%+","log.level":"error"}"#, "error"),
        ("\x1b[2m%+\x1b[0m \x1b[31mERROR\x1b[0m coloured", "error"),
    ];
    let program = Program::start();
    let time = (now_in_programs_zone() - TimeDelta::hours(5)).trunc_subsecs(0);
    for (index, (format, _)) in formats.iter().enumerate() {
        program.write(&format!("in/format{index}.log"), format!("{}\n", time.format(format)));
    }
    for (index, (format, level)) in formats.iter().enumerate() {
        let line = program.wait_for(&format!("format{index}.log"), "file=");
        let expected = format!(" {} {level} ", time.to_utc().format("%FT%T%.3fZ"));
        assert!(line.contains(&expected) && !line.contains(ESCAPE), "{format}: {line}");
    }
}

#[test]
fn hostile_lines_stop_nothing() {
    let program = Program::start();
    program.write("in/app.log", "31Dec+26214223:59:59-01:00\n");
    // Parsing each of these once took a billion steps.
    program.write("in/app.log", format!("{{{}\n", "t:".repeat(32_000)).repeat(20));
    program.write("in/app.log", "survived\n");
    program.wait_for("survived", "survived");
}

/// This is what happens to a line from 31 December that is read on 1 January.
#[test]
fn a_date_without_a_year_is_never_in_the_future() {
    let program = Program::start();
    let time = now_in_programs_zone() - TimeDelta::days(360);
    program.write("in/app.log", format!("{} db1 long ago\n", time.format("%b %e %T")));
    program.wait_for("\"long ago\"", &time.to_utc().format(" %FT%T").to_string());
}

#[test]
#[ignore = "needs nginx, apache2, redis-server and etcd; `.ci/nightly logs` installs them"]
fn the_logs_of_real_servers_keep_their_times() {
    let mut program = Program::prepare("");
    let [nginx, apache, etcd_client, etcd_peer] = [(); 4].map(|()| free_address());
    program.write("nginx.conf", nginx_config(nginx));
    program.write("apache.conf", apache_config(apache));
    let script = format!(
        "timeout 4 nginx -p $PWD -c nginx.conf &
         timeout 4 apache2 -d $PWD -f apache.conf -DFOREGROUND &
         timeout 4 redis-server --port 0 --unixsocket redis.sock --logfile in/redis.log &
         timeout 4 etcd --logger zap --log-outputs in/etcd.log --listen-peer-urls http://{etcd_peer} \
             --listen-client-urls http://{etcd_client} --advertise-client-urls http://{etcd_client} &
         wait"
    );
    let start = Utc::now().trunc_subsecs(0);
    let mut shell = Command::new("sh");
    shell.args(["-c", &script]).current_dir(program.path("")).env("TZ", TIME_ZONE);
    let mut servers = shell.spawn().unwrap();
    for address in [nginx, apache] {
        request_home_page(address);
    }
    servers.wait().unwrap();
    let end = Utc::now();

    // A line whose timestamp is not recognized gets the time of its arrival, which is after `end`.
    program.restart();
    for name in ["nginx-error", "nginx-access", "apache-error", "apache-access", "redis", "etcd"] {
        let written = fs::read_to_string(program.path(&format!("in/{name}.log"))).unwrap();
        let stored = program.wait_for(&format!("{name}.log"), written.lines().last().unwrap());
        // Redis's signal handler cannot format a date.
        for line in stored.lines().filter(|line| !line.contains("signal-handler")) {
            let time = DateTime::parse_from_rfc3339(line.split(' ').nth(1).unwrap()).unwrap();
            assert!(start <= time && time <= end, "{line}");
        }
    }
    program.wait_for("nginx-access.log level=error", "\" 502 ");
}

fn now_in_programs_zone() -> DateTime<FixedOffset> {
    let two_hours_east = FixedOffset::east_opt(2 * 60 * 60).unwrap();
    Utc::now().with_timezone(&two_hours_east)
}

fn free_address() -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    listener.local_addr().unwrap()
}

/// Proxies to a closed port, so that a request also writes to the error log.
fn nginx_config(address: SocketAddr) -> String {
    format!(
        "daemon off; master_process off; pid pid; error_log in/nginx-error.log; events {{}}
         http {{ access_log in/nginx-access.log;
                 server {{ listen {address}; location / {{ proxy_pass http://127.0.0.1:1; }} }} }}"
    )
}

fn apache_config(address: SocketAddr) -> String {
    format!(
        "LoadModule mpm_event_module /usr/lib/apache2/modules/mod_mpm_event.so\nServerName test\n\
         Listen {address}\nPidFile apache.pid\nErrorLog in/apache-error.log\n\
         TransferLog in/apache-access.log\n"
    )
}

/// Waits for a web server to start, and sends one request for it to log.
fn request_home_page(address: SocketAddr) {
    assert!(eventually(|| TcpStream::connect(address).is_ok()));
    let mut stream = TcpStream::connect(address).unwrap();
    stream.write_all(b"GET / HTTP/1.0\r\n\r\n").unwrap();
    stream.read_to_end(&mut Vec::new()).unwrap();
}
