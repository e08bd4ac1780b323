//! The program as a reader meets it.

use std::collections::BTreeSet;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::sync::{Arc, Mutex, Weak};
use std::time::Duration;

use test_support::Process;

const ROOT: &str = concat!(env!("CARGO_MANIFEST_DIR"), "/../..");
/// Far more than anything here takes.
const TIMEOUT: Duration = Duration::from_mins(1);

fn cookbook(folder: impl AsRef<Path>, arguments: &[&str]) -> Output {
    let program = env!("CARGO_BIN_EXE_cookbook");
    Command::new(program).args(arguments).current_dir(folder).output().unwrap()
}

/// Serves the book. The shell's limit of open files is the program's.
struct Server(Process, String);

impl Server {
    fn start() -> Self {
        let run = format!("ulimit -n 256; exec {} --port 0", env!("CARGO_BIN_EXE_cookbook"));
        let (program, port) =
            Process::spawn_server(Command::new("sh").args(["-c", &run]).current_dir(ROOT));
        Self(program, format!("127.0.0.1:{port}"))
    }

    /// Returns a server for tests that only read. They share it, because each start builds the book.
    fn shared() -> Arc<Self> {
        static OPEN: Mutex<Weak<Server>> = Mutex::new(Weak::new());
        let mut open = OPEN.lock().unwrap();
        open.upgrade().unwrap_or_else(|| {
            let server = Arc::new(Self::start());
            *open = Arc::downgrade(&server);
            server
        })
    }

    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.1).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    fn get(&self, path: &str) -> String {
        String::from_utf8(self.ask(path, "")).unwrap()
    }

    fn ask(&self, path: &str, header: &str) -> Vec<u8> {
        let mut stream = self.connect();
        write!(
            stream,
            "GET {path} HTTP/1.1\r\nHost: localhost\r\n{header}Connection: close\r\n\r\n"
        )
        .unwrap();
        let mut answer = Vec::new();
        stream.read_to_end(&mut answer).unwrap();
        answer
    }
}

#[test]
fn a_page_its_source_and_the_list_for_programs_are_served() {
    let server = Server::shared();
    assert!(server.get("/").contains("The eleven core patterns"));
    let page = server.get("/patterns/semaphore/README.html");
    assert!(page.contains("href=\"src/lock.rs.html\""), "{page}");
    let source = server.get("/patterns/semaphore/src/lock.rs.html");
    assert!(
        source.contains("id=\"acquire\"") && source.contains("pub async fn acquire"),
        "{source}"
    );
    assert!(server.get("/llms.txt").contains("(patterns/semaphore/README.html)"));
    assert!(server.get("/docs/book/src/measured.html").contains("best other"));
    assert!(server.get("/../../etc/passwd").starts_with("HTTP/1.1 404"));
}

#[test]
fn only_the_books_own_pages_have_raft_played() {
    let server = Server::shared();
    for (headers, status) in [
        ("Host: 127.0.0.1:7878\r\nX-Lab: 1", "200"),
        ("Host: localhost\r\nX-Lab: 1", "200"),
        ("Host: 127.0.0.1:7878", "403"),
        ("Host: evil.example\r\nX-Lab: 1", "403"),
    ] {
        let mut stream = server.connect();
        let line = "GET /docs/book/lab/play?1/300/20.stop.2 HTTP/1.1";
        write!(stream, "{line}\r\n{headers}\r\nConnection: close\r\n\r\n").unwrap();
        let mut answer = String::new();
        stream.read_to_string(&mut answer).unwrap();
        assert!(answer.starts_with(&format!("HTTP/1.1 {status}")), "{headers}: {answer}");
    }
}

/// As a browser asks for it: a phone, or a tunnel to another machine, waits for every byte.
#[test]
fn a_page_with_all_that_it_loads_has_at_most_200_kb() {
    let server = Server::shared();
    for path in ["/index.html", "/patterns/semaphore/README.html", "/docs/book/src/lab.html"] {
        let page = server.get(path);
        let tags = page.split('<').filter(|tag| {
            ["script ", "link ", "img ", "iframe "].iter().any(|kind| tag.starts_with(kind))
        });
        let parts = tags.filter_map(|tag| {
            let (_, address) = tag.split_once("src=\"").or_else(|| tag.split_once("href=\""))?;
            address.split('"').next().filter(|address| !address.contains("woff"))
        });
        let folder = path.rsplit_once('/').unwrap().0;
        let parts: BTreeSet<_> = parts.map(|part| format!("{folder}/{part}")).collect();
        assert!(parts.len() > 5, "{parts:?}");
        let sizes = parts.iter().map(|part| {
            let answer = server.ask(&direct(part), "Accept-Encoding: gzip\r\n");
            assert!(answer.starts_with(b"HTTP/1.1 200"), "{part}");
            answer.len()
        });
        let size = sizes.sum::<usize>() + server.ask(path, "Accept-Encoding: gzip\r\n").len();
        assert!(size < 200_000, "{path} loads {size} bytes");
    }
}

/// Without the steps up, as a browser sends it.
fn direct(path: &str) -> String {
    let mut direct = PathBuf::new();
    for part in Path::new(path) {
        direct = if part == ".." { direct.parent().unwrap().into() } else { direct.join(part) };
    }
    direct.display().to_string()
}

#[test]
fn idle_connections_shut_no_reader_out_and_ctrl_c_ends_them() {
    let mut server = Server::start();
    let _idle: Vec<_> = (0..300).map(|_| server.connect()).collect();
    assert!(server.get("/").starts_with("HTTP/1.1 200"));
    server.0.signal("INT");
    assert!(server.0.exit_status().success());
}

#[test]
fn a_taken_port_gives_way_to_the_next() {
    let taken = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = taken.local_addr().unwrap().port().to_string();
    let mut program = Command::new(env!("CARGO_BIN_EXE_cookbook"));
    let program = program.args(["--port", &port]).current_dir(ROOT).stderr(Stdio::piped());
    let mut child = program.spawn().unwrap();
    let stderr = BufReader::new(child.stderr.take().unwrap());
    let said: Vec<_> = stderr.lines().map(Result::unwrap).take(2).collect();
    drop(child.kill());
    drop(child.wait());
    assert_eq!(said, [format!("Port {port} is taken"), "Building the book".into()]);
}

#[test]
fn each_mistake_gets_one_clear_line() {
    let elsewhere = tempfile::tempdir().unwrap();
    std::fs::write(elsewhere.path().join("thesis.txt"), "years of work").unwrap();
    let thesis = elsewhere.path().to_str().unwrap();
    for (folder, arguments, words) in [
        (ROOT, &["choose"][..], "`choose` is not a command"),
        (ROOT, &["--port", "x"], "`x` is not a port"),
        (ROOT, &["report", "interleave"], "cannot measure interleave: it has no benchmark"),
        (ROOT, &["build", thesis], "neither empty nor an earlier book"),
        (thesis, &[], "not in a clone of the cookbook"),
    ] {
        let output = cookbook(folder, arguments);
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success() && said.contains(words), "{arguments:?}: {said}");
        assert_eq!(said.lines().count(), 1, "{said}");
    }
    assert!(
        String::from_utf8(cookbook(thesis, &["--help"]).stdout).unwrap().contains("report RECIPE")
    );
}

#[test]
fn the_book_is_written_over_an_older_one() {
    let home = tempfile::tempdir().unwrap();
    std::fs::write(home.path().join("llms.txt"), "the book of yesterday").unwrap();
    let folder = home.path();
    let output = cookbook(ROOT, &["build", folder.to_str().unwrap()]);
    assert!(output.status.success(), "{output:?}");
    assert!(folder.join("patterns/semaphore/README.html").is_file());
    assert!(folder.join("docs/book/lab/figure-8.json").is_file());
}
