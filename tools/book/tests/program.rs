//! Tests the program through its command line and over HTTP.

mod server;

use std::collections::BTreeSet;
use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{Ipv4Addr, TcpListener, TcpStream};
use std::path::{Path, PathBuf};
use std::process::{Command, Output, Stdio};
use std::time::Duration;

use server::{PROGRAM, ROOT, Server};

const TIMEOUT: Duration = Duration::from_mins(1);

fn cookbook(folder: &str, arguments: &[&str]) -> Output {
    Command::new(PROGRAM).args(arguments).current_dir(folder).output().unwrap()
}

impl Server {
    fn connect(&self) -> TcpStream {
        let stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(TIMEOUT)).unwrap();
        stream
    }

    /// Returns the whole response to a request, including its status line and headers.
    fn request(&self, path: &str, headers: &str) -> Vec<u8> {
        let mut stream = self.connect();
        write!(stream, "GET {path} HTTP/1.1\r\n{headers}\r\nConnection: close\r\n\r\n").unwrap();

        let mut response = Vec::new();
        stream.read_to_end(&mut response).unwrap();
        response
    }

    fn get(&self, path: &str) -> String {
        String::from_utf8(self.request(path, "Host: localhost")).unwrap()
    }

    fn compressed_size(&self, path: &str) -> usize {
        let response = self.request(path, "Host: localhost\r\nAccept-Encoding: gzip");
        assert!(response.starts_with(b"HTTP/1.1 200"), "{path} is missing");
        response.len()
    }
}

#[test]
fn pages_and_the_files_that_they_link_to_are_served() {
    let server = Server::shared();
    for (path, expected) in [
        ("/", "class=\"cb-card\""),
        ("/patterns/semaphore/README.html", "href=\"src/lock.rs.html\""),
        ("/patterns/semaphore/src/lock.rs.html", "id=\"acquire\""),
        ("/patterns/semaphore/src/lock.rs.html", "pub async fn acquire"),
        ("/patterns/more/retry/src/retry.rs.html", "patterns/more/retry/README.html\">Retry</a>"),
        ("/llms.txt", "(patterns/semaphore/README.html)"),
        ("/benches/README.html", "Measured on"),
        ("/docs/postgresql.html", "href=\"../docs/backends.html\""),
        ("/search.json", "docs/postgresql.html"),
        ("/../../etc/passwd", "HTTP/1.1 404"),
    ] {
        assert!(server.get(path).contains(expected), "{path} lacks {expected}");
    }
}

#[test]
fn only_the_books_own_pages_may_run_the_raft_simulator() {
    let server = Server::shared();
    for (headers, status) in [
        ("Host: 127.0.0.1:7878\r\nX-Lab: 1", "HTTP/1.1 200"),
        ("Host: localhost\r\nX-Lab: 1", "HTTP/1.1 200"),
        ("Host: 127.0.0.1:7878", "HTTP/1.1 403"),
        ("Host: evil.example\r\nX-Lab: 1", "HTTP/1.1 403"),
    ] {
        let response = server.request("/docs/lab/play?1/300/20.stop.2", headers);
        let response = String::from_utf8(response).unwrap();
        assert!(response.starts_with(status), "{headers}: {response}");
    }
}

/// The size matters on a phone, and through a tunnel to another machine.
#[test]
fn a_page_and_its_resources_are_smaller_than_200_kb() {
    let server = Server::shared();
    for path in ["/index.html", "/patterns/semaphore/README.html", "/docs/lab.html"] {
        let page = server.get(path);
        let resources: BTreeSet<_> = page.split('<').filter_map(resource_url).collect();
        assert!(resources.len() > 5, "only {resources:?} were found");

        let mut size = server.compressed_size(path);
        for url in resources {
            size += server.compressed_size(&resolve(path, url));
        }
        assert!(size < 200_000, "{path} loads {size} bytes");
    }
}

/// Returns the URL that a browser loads for a tag, unless it is a font.
fn resource_url(tag: &str) -> Option<&str> {
    let (name, attributes) = tag.split_once(' ')?;
    if !["script", "link", "img", "iframe"].contains(&name) {
        return None;
    }
    let (_, rest) = attributes.split_once("src=\"").or_else(|| attributes.split_once("href=\""))?;
    rest.split('"').next().filter(|url| !url.contains("woff"))
}

/// Resolves a relative URL as a browser does, so that no `..` is left.
fn resolve(page: &str, url: &str) -> String {
    let mut path = PathBuf::from(page);
    path.pop();
    for part in Path::new(url) {
        if part == ".." {
            path.pop();
        } else {
            path.push(part);
        }
    }
    path.display().to_string()
}

#[test]
fn idle_connections_block_neither_a_request_nor_ctrl_c() {
    let mut server = Server::start();
    let _idle: Vec<_> = (0..300).map(|_| server.connect()).collect();
    assert!(server.get("/").starts_with("HTTP/1.1 200"));

    server.process.signal("INT");
    assert!(server.process.exit_status().success());
}

#[test]
fn a_port_that_is_in_use_is_skipped() {
    let listener = TcpListener::bind((Ipv4Addr::LOCALHOST, 0)).unwrap();
    let port = listener.local_addr().unwrap().port().to_string();
    let mut command = Command::new(PROGRAM);
    command.args(["--port", &port]).current_dir(ROOT).stderr(Stdio::piped());
    let mut child = command.spawn().unwrap();

    let mut messages = BufReader::new(child.stderr.take().unwrap()).lines().map_while(Result::ok);
    let first = messages.next();
    // The following ports may be in use too.
    let after_ports = messages.find(|message| !message.starts_with("Port "));
    child.kill().unwrap();
    child.wait().unwrap();

    assert_eq!(first, Some(format!("Port {port} is in use")));
    assert_eq!(after_ports.as_deref(), Some("Building the book"));
}

#[test]
fn wrong_usage_is_reported_in_one_line() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("thesis.txt"), "years of work").unwrap();
    let elsewhere = folder.path().to_str().unwrap();

    for (current_folder, arguments, expected) in [
        (ROOT, &["choose"][..], "`choose` is not a command"),
        (ROOT, &["--port", "x"], "`x` is not a port"),
        (ROOT, &["report", "interleave"], "there is no record `interleave`"),
        (ROOT, &["build", "--no-wasm"], "is not a command"),
        (ROOT, &["build", elsewhere], "neither empty nor an earlier book"),
        (elsewhere, &[], "not in a clone of the cookbook"),
    ] {
        let output = cookbook(current_folder, arguments);
        let message = String::from_utf8(output.stderr).unwrap();
        assert!(!output.status.success(), "{arguments:?} succeeded");
        assert!(message.contains(expected), "{arguments:?}: {message}");
        assert_eq!(message.lines().count(), 1, "{message}");
    }
}

#[test]
fn help_works_outside_the_repository() {
    let output = cookbook("/", &["--help"]);
    assert!(String::from_utf8(output.stdout).unwrap().contains("report NAME"));
}

#[test]
fn building_overwrites_an_earlier_book() {
    let folder = tempfile::tempdir().unwrap();
    fs::write(folder.path().join("llms.txt"), "an earlier book").unwrap();

    let output = cookbook(ROOT, &["build", folder.path().to_str().unwrap(), "--no-wasm"]);

    assert!(output.status.success(), "{output:?}");
    assert!(folder.path().join("patterns/semaphore/README.html").is_file());
    assert!(folder.path().join("docs/lab/figure-8.json").is_file());
    for hidden in [".ci", ".github"] {
        let has_pages = folder.path().join(hidden).exists();
        assert!(!has_pages, "a page links into {hidden}, which the upload to GitHub Pages drops");
    }
}

#[test]
fn building_without_the_wasm_target_says_what_to_install_and_writes_nothing() {
    let folder = tempfile::tempdir().unwrap();
    let book = folder.path().join("book");
    let mut command = Command::new(PROGRAM);
    command.arg("build").arg(&book).current_dir(ROOT).env("CARGO_TARGET_DIR", folder.path());
    // This hides the target on a machine that has it.
    command.env("CARGO_ENCODED_RUSTFLAGS", format!("--sysroot={}", folder.path().display()));

    let output = command.output().unwrap();

    let messages = String::from_utf8(output.stderr).unwrap();
    let last = messages.lines().last().unwrap();
    assert!(last.contains("rustup target add wasm32-unknown-unknown"), "{messages}");
    assert!(!output.status.success());
    assert!(!book.exists());
}
