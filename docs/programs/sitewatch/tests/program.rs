//! The program as its users run it, against sites that behave badly.

use std::fs;
use std::io::{BufRead as _, BufReader, Read as _, Write as _};
use std::net::{SocketAddr, TcpListener, TcpStream};
use std::path::Path;
use std::process::{Child, Command, ExitStatus, Stdio};
use std::sync::atomic::{AtomicBool, AtomicUsize, Ordering::SeqCst};
use std::sync::mpsc::{Receiver, sync_channel};
use std::sync::{Arc, LazyLock};
use std::thread;
use std::time::{Duration, Instant, SystemTime, UNIX_EPOCH};

use sqlx::{AnyConnection, AssertSqlSafe, Connection as _, Row as _};
use tempfile::{TempDir, tempdir};
use tokio::runtime::Runtime;

static RUNTIME: LazyLock<Runtime> = LazyLock::new(|| Runtime::new().unwrap());

/// Far more than anything here takes.
const PATIENCE: Duration = Duration::from_mins(1);

struct Program {
    child: Child,
    address: String,
}

impl Program {
    fn start(folder: &Path, sites: &str) -> Self {
        Self::start_with(folder, sites, "true")
    }

    /// After this line of a shell.
    fn start_with(folder: &Path, sites: &str, before: &str) -> Self {
        fs::write(folder.join("sites.toml"), format!("listen = '127.0.0.1:0'\n{sites}")).unwrap();
        let run =
            format!("{before}; exec {} sites.toml 2>>errors", env!("CARGO_BIN_EXE_sitewatch"));
        let mut command = Command::new("sh");
        command.args(["-c", &run]).current_dir(folder).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let address = line.trim().trim_start_matches("http://").trim_end_matches('/').to_owned();
        Self { child, address }
    }

    fn ask(&self, path: &str) -> BufReader<TcpStream> {
        let mut stream = TcpStream::connect(&self.address).unwrap();
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        write!(stream, "GET {path} HTTP/1.1\r\nHost: it\r\nConnection: close\r\n\r\n").unwrap();
        BufReader::new(stream)
    }

    fn get(&self, path: &str) -> String {
        let mut answer = String::new();
        self.ask(path).read_to_string(&mut answer).unwrap();
        answer
    }

    /// Follows what the page follows, until a line has all these words.
    fn see(&self, words: &[&str]) -> String {
        let end = Instant::now() + PATIENCE;
        let lines = self.ask("/events").lines().map_while(Result::ok);
        let found = lines.take_while(|it| it != "event: stopped" && Instant::now() < end);
        let mut found = found.filter(|line| words.iter().all(|word| line.contains(word)));
        found.next().unwrap_or_else(|| panic!("{words:?} never came"))
    }

    /// Waits until the site is `up` or `down`.
    fn see_site(&self, number: usize, state: &str) {
        self.see(&[&format!("id=\"s{number}\" class=\"{state}\"")]);
    }

    fn signal(&mut self, signal: &str) -> ExitStatus {
        let kill = format!("kill -{signal} {}", self.child.id());
        assert!(Command::new("sh").args(["-c", &kill]).status().unwrap().success());
        self.child.wait().unwrap()
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        drop(self.child.kill());
        drop(self.child.wait());
    }
}

/// A server on loopback, which does this to each connection on a thread of its own.
fn server(serve: impl Fn(TcpStream) + Send + Sync + 'static) -> SocketAddr {
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let (address, serve) = (listener.local_addr().unwrap(), Arc::new(serve));
    thread::spawn(move || {
        for stream in listener.incoming().flatten() {
            let serve = Arc::clone(&serve);
            thread::spawn(move || serve(stream));
        }
    });
    address
}

/// Reads a request, and its body if it has one.
fn request(stream: &TcpStream) -> String {
    let (mut reader, mut head) = (BufReader::new(stream), String::new());
    while !head.ends_with("\r\n\r\n") && reader.read_line(&mut head).unwrap_or(0) > 0 {}
    let length = head
        .to_lowercase()
        .split("content-length: ")
        .nth(1)
        .map_or(0, |rest| rest.lines().next().unwrap().parse().unwrap());
    let mut body = vec![0; length];
    reader.read_exact(&mut body).unwrap();
    head + &String::from_utf8(body).unwrap()
}

fn answer(mut stream: TcpStream, status: &str, body: &str) {
    let length = body.len();
    let head = format!("HTTP/1.1 {status}\r\nContent-Length: {length}\r\nConnection: close");
    let _ = write!(stream, "{head}\r\n\r\n{body}");
}

/// A site that is up as long as the flag says so.
fn site() -> (SocketAddr, Arc<AtomicBool>) {
    let up = Arc::new(AtomicBool::new(true));
    let is_up = Arc::clone(&up);
    let address = server(move |stream| {
        request(&stream);
        let status = if is_up.load(SeqCst) { "200 OK" } else { "503 Busy" };
        answer(stream, status, "Welcome");
    });
    (address, up)
}

/// Takes news as long as the flag says so.
fn hook() -> (SocketAddr, Receiver<String>, Arc<AtomicBool>) {
    let (send, news) = sync_channel(9);
    let open = Arc::new(AtomicBool::new(true));
    let is_open = Arc::clone(&open);
    let address = server(move |stream| {
        let request = request(&stream);
        let takes = is_open.load(SeqCst);
        answer(stream, if takes { "200 OK" } else { "500 No" }, "");
        if takes {
            let _ = send.send(request);
        }
    });
    (address, news, open)
}

/// A connection to the history, and the first column of what it answers.
fn sql(url: &str, statement: &str) -> (AnyConnection, Vec<String>) {
    sqlx::any::install_default_drivers();
    RUNTIME.block_on(async {
        let mut connection = AnyConnection::connect(url).await.unwrap();
        let rows = sqlx::raw_sql(AssertSqlSafe(statement)).fetch_all(&mut connection).await;
        let rows = rows.unwrap().iter().map(|row| row.try_get(0).unwrap_or_default()).collect();
        (connection, rows)
    })
}

fn file(folder: &TempDir) -> String {
    format!("sqlite:{}?mode=rwc", folder.path().join("sitewatch.db").display())
}

fn until(is_so: impl Fn() -> bool) {
    let end = Instant::now() + PATIENCE;
    while !is_so() {
        assert!(Instant::now() < end, "it never was so");
        thread::park_timeout(Duration::from_millis(50));
    }
}

fn text(news: &Receiver<String>) -> String {
    news.recv_timeout(PATIENCE).expect("nobody was told")
}

fn folder() -> TempDir {
    tempdir().unwrap()
}

#[test]
fn everybody_hears_all_in_order_also_after_a_crash_and_whoever_else_is_slow() {
    let ((site, up), (hook, news, open), folder) = (site(), hook(), folder());
    let mute = server(|stream| {
        request(&stream);
        thread::park_timeout(PATIENCE);
    });
    let mut tell: Vec<_> = (0..8).map(|n| format!("'http://{mute}/{n}'")).collect();
    tell.push(format!("'http://{hook}'"));
    let sites = format!(
        "tell = [{}]\n[[site]]\nname = 'Shop'\nurl = 'http://{site}'\nevery = 0.1",
        tell.join(",")
    );
    let mut program = Program::start(folder.path(), &sites);
    program.see_site(0, "up");
    up.store(false, SeqCst);
    assert!(text(&news).contains("Shop is down: answers with an error: 503"));
    program.see_site(0, "down");
    up.store(true, SeqCst);
    assert!(text(&news).contains("Shop is back after"));
    program.see_site(0, "up");

    // While nobody takes news, the program dies.
    open.store(false, SeqCst);
    up.store(false, SeqCst);
    program.see_site(0, "down");
    program.signal("KILL");
    let mut program = Program::start(folder.path(), &sites);
    up.store(true, SeqCst);
    program.see_site(0, "up");
    open.store(true, SeqCst);
    assert!(text(&news).contains("Shop is down"));
    assert!(text(&news).contains("Shop is back"));

    let (metrics, down) = (program.get("/metrics"), "{result=\"up\",site=\"Shop\"} ");
    assert!(metrics.contains(down) && !metrics.contains(&format!("{down}0")), "{metrics}");
    assert!(program.get("/health").ends_with("live, ready\n"));
    assert!(program.signal("TERM").success());
    assert!(news.try_recv().is_err(), "somebody was told twice");
}

/// SQLite, and PostgreSQL if there is one.
#[test]
fn a_store_that_hangs_stops_neither_checks_nor_alerts() {
    let folder = folder();
    let mut stores = vec![(file(&folder), "sitewatch.db".to_owned(), "BEGIN EXCLUSIVE")];
    match std::env::var("POSTGRES_URL") {
        Ok(url) => stores.push((url.clone(), url, "BEGIN; LOCK TABLE incidents")),
        Err(_) => eprintln!("SKIP sitewatch_store_hangs: POSTGRES_URL is not set"),
    }
    for (url, store, lock) in stores {
        let ((site, up), (hook, news, _)) = (site(), hook());
        let name = format!("Shop {}", fastrand::u32(..));
        let program = Program::start(
            folder.path(),
            &format!(
                "store = '{store}'\ntell = ['http://{hook}']\n[[site]]\nname = '{name}'\nurl = 'http://{site}'\nevery = 0.1"
            ),
        );
        program.see_site(0, "up");
        let (lock, _) = sql(&url, lock);
        let start = Instant::now();
        up.store(false, SeqCst);
        assert!(text(&news).contains("is down"));
        assert!(start.elapsed() < Duration::from_secs(10), "{:?}", start.elapsed());
        program.see_site(0, "down");
        assert!(program.get("/health").contains("503"), "it says that it is ready");
        drop(lock);
        until(|| program.get("/health").contains("200"));
        let began = format!("SELECT problem FROM incidents WHERE site = '{name}'");
        assert_eq!(sql(&url, &began).1, ["answers with an error: 503 Service Unavailable"]);
    }
}

/// Each may come upon what the other has not delivered yet.
#[test]
fn two_programs_in_one_folder_take_no_news_from_each_other() {
    let ((site, up), (hook, news, open), (other, others, _)) = (site(), hook(), hook());
    let folder = folder();
    let start = |name, hook| {
        let site = format!("[[site]]\nname = '{name}'\nurl = 'http://{site}'\nevery = 0.1");
        let program = Program::start(folder.path(), &format!("tell = ['http://{hook}']\n{site}"));
        program.see_site(0, "up");
        program
    };
    let _both = [start("Shop", hook), start("Mail", other)];
    open.store(false, SeqCst);
    up.store(false, SeqCst);
    assert!(text(&others).contains("Mail is down"));
    let errors = || fs::read_to_string(folder.path().join("errors")).unwrap();
    until(|| errors().matches("does not take the news").count() > 2);
    open.store(true, SeqCst);
    assert!(text(&news).contains("Shop is down"));
}

#[test]
fn a_disk_that_takes_no_news_stops_no_alert() {
    let ((site, up), (hook, news, _), folder) = (site(), hook(), folder());
    let sites = format!(
        "tell = ['http://{hook}']\n[[site]]\nname = 'Shop'\nurl = 'http://{site}'\nevery = 0.1"
    );
    let mut program = Program::start(folder.path(), &sites);
    program.see_site(0, "up");
    let mut files = fs::read_dir(&folder).unwrap().map(|it| it.unwrap().path());
    let file = files.find(|it| it.extension().is_some_and(|it| it == "news")).unwrap();
    let (lock, _) = sql(&format!("sqlite:{}", file.display()), "BEGIN EXCLUSIVE");
    up.store(false, SeqCst);
    program.see_site(0, "down");
    up.store(true, SeqCst);
    assert!(text(&news).contains("Shop is down"));
    assert!(text(&news).contains("Shop is back"));
    drop(lock);
    up.store(false, SeqCst);
    assert!(text(&news).contains("Shop is down"));
    assert!(program.signal("TERM").success());
    assert!(news.try_recv().is_err(), "somebody was told twice");
}

/// Each answer of the site is another one.
#[test]
fn what_was_shown_is_there_after_each_kill_9_and_when_the_file_was_deleted() {
    let (folder, count) = (folder(), AtomicUsize::new(0));
    let site = server(move |stream| {
        request(&stream);
        answer(stream, &format!("{} No", 500 + count.fetch_add(1, SeqCst) % 100), "");
    });
    let sites = format!("[[site]]\nname = 'Shop'\nurl = 'http://{site}'\nevery = 0.1");
    for round in 0..20 {
        let mut program = Program::start(folder.path(), &sites);
        if round == 10 {
            program.see_site(0, "down");
            fs::remove_file(folder.path().join("sitewatch.db")).unwrap();
        }
        let lines = program.ask("/events").lines().map(Result::unwrap);
        // The last one on the site's card is what was found last.
        let mut shown =
            lines.filter_map(|it| Some(it.rsplit_once("an error: ")?.1[..3].to_owned()));
        let shown = shown.nth(2 + round % 3).unwrap();
        program.signal("KILL");
        let stored = sql(&file(&folder), "SELECT problem FROM recent ORDER BY number DESC").1;
        assert!(stored.iter().any(|it| it.contains(&shown)), "{round}: {shown}, {stored:?}");
    }
}

#[test]
fn a_clock_that_was_wrong_leaves_no_site_down_for_ever() {
    let ((site, _), folder) = (site(), folder());
    let now = SystemTime::now().duration_since(UNIX_EPOCH).unwrap().as_millis();
    let (later, before) = (now + 3_600_000, now - 60_000);
    let past = format!(
        "CREATE TABLE incidents (site TEXT NOT NULL, began BIGINT NOT NULL, ended BIGINT,
         problem TEXT NOT NULL, PRIMARY KEY (site, began));
         INSERT INTO incidents VALUES ('Shop', {later}, {now}, 'x'), ('Shop', {before}, NULL, 'x')"
    );
    sql(&file(&folder), &past);
    let sites = format!("[[site]]\nname = 'Shop'\nurl = 'http://{site}'\nevery = 0.1");
    let program = Program::start(folder.path(), &sites);
    program.see_site(0, "up");
}

/// As a check of each night would: it does not wait for the next two nights.
#[test]
fn a_check_that_is_rare_is_repeated_when_it_fails() {
    let ((site, up), (hook, news, _), folder) = (site(), hook(), folder());
    up.store(false, SeqCst);
    let sites = format!(
        "tell = ['http://{hook}']\n[[site]]\nname = 'Shop'\nurl = 'http://{site}'\ncron = '*/20 * * * * *'\nevery = 0.1"
    );
    let program = Program::start(folder.path(), &sites);
    program.see(&["503"]);
    let start = Instant::now();
    assert!(text(&news).contains("Shop is down"));
    assert!(start.elapsed() < Duration::from_secs(15), "{:?}", start.elapsed());
}

/// Gigabytes, a page or a head that never ends, redirects for ever, no certificate, nobody there, nobody new let in. And
/// strangers who ask for nothing.
#[test]
fn a_site_or_a_stranger_that_misbehaves_harms_no_other() {
    let endless = server(|mut stream| {
        request(&stream);
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        while stream.write_all(&[b'x'; 8_192]).is_ok() {}
    });
    let drip = server(|mut stream| {
        request(&stream);
        stream.set_nodelay(true).unwrap();
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        while stream.write_all(&[b'x'; 500]).is_ok() {
            thread::park_timeout(Duration::from_millis(1));
        }
    });
    let slow_head = server(|mut stream| {
        request(&stream);
        while stream.write_all(b"HTTP/1.1 200 OK\r\nX-More: ").is_ok() {
            thread::park_timeout(Duration::from_millis(50));
        }
    });
    let circle = server(|mut stream| {
        request(&stream);
        let _ = stream
            .write_all(b"HTTP/1.1 302 Found\r\nLocation: /again\r\nContent-Length: 0\r\n\r\n");
    });
    let listener = TcpListener::bind("127.0.0.1:0").unwrap();
    let full = listener.local_addr().unwrap();
    thread::spawn(move || {
        let (mut stream, _) = listener.accept().unwrap();
        drop(listener); // who is in may stay
        while request(&stream).len() > 2 {
            let _ = stream.write_all(b"HTTP/1.1 200 OK\r\nContent-Length: 0\r\n\r\n");
        }
    });
    let gone = TcpListener::bind("127.0.0.1:0").unwrap().local_addr().unwrap();
    let ((good, _), folder) = (site(), folder());
    let mut sites = String::new();
    for (name, url, word) in [
        ("endless", format!("http://{endless}"), ""),
        ("drip", format!("http://{drip}"), "word = 'Welcome'"),
        ("drip, no word", format!("http://{drip}"), ""),
        ("slow head", format!("http://{slow_head}"), ""),
        ("circle", format!("http://{circle}"), ""),
        ("no certificate", format!("https://{good}"), ""),
        ("gone", format!("tcp://{gone}"), ""),
        ("full", format!("http://{full}"), ""),
        ("good", format!("http://{good}"), "word = 'Welcome'"),
    ] {
        sites += &format!(
            "[[site]]\nname = '{name}'\nurl = '{url}'\n{word}\nevery = 0.2\ntimeout = 2\n"
        );
    }
    let ipv6 = TcpListener::bind("[::1]:0").map(|it| it.local_addr().unwrap());
    let ipv6 = ipv6.as_ref().map_or_else(|_| good.to_string(), ToString::to_string);
    let _ipv6 = TcpListener::bind(&ipv6);
    sites += &format!("[[site]]\nname = 'IPv6'\nurl = 'tcp://{ipv6}'\nevery = 0.2\n");
    let mut program = Program::start_with(folder.path(), &sites, "ulimit -n 400");
    let half = || {
        let mut stream = TcpStream::connect(&program.address).unwrap();
        let _ = stream.write_all(b"GET / HTTP/1.1\r\nHost:");
        stream.set_read_timeout(Some(PATIENCE)).unwrap();
        stream
    };
    let strangers: Vec<_> = (0..800).map(|_| half()).collect();
    for number in 0..8 {
        program.see_site(number, "down");
    }
    program.see_site(8, "up");
    program.see_site(9, "up");
    assert!(
        program.get("/").contains("7 of 10 sites are down") || program.get("/").contains("8 of 10")
    );
    for mut stranger in strangers {
        let _ = stranger.read_to_end(&mut Vec::new()); // each is sent away
    }
    let process =
        |file: &str| fs::read_to_string(format!("/proc/{}/{file}", program.child.id())).unwrap();
    let memory = process("status");
    let resident = memory.lines().find(|line| line.starts_with("VmHWM")).unwrap();
    let kib: u64 = resident.split_whitespace().nth(1).unwrap().parse().unwrap();
    assert!(kib < 200_000, "{resident}");
    let _half = half();
    let start = Instant::now();
    assert!(program.signal("INT").success());
    assert!(start.elapsed() < Duration::from_secs(10));
}

#[test]
fn nothing_is_sent_of_a_site_that_is_as_it_was() {
    let ((site, up), folder) = (site(), folder());
    let sites = format!("[[site]]\nname = 'Shop'\nurl = 'http://{site}'\nevery = 0.1");
    let program = Program::start(folder.path(), &sites);
    program.see_site(0, "up");
    let mut events = program.ask("/events").lines().map_while(Result::ok);
    events.find(|it| it.contains("id=\"s0\" class=\"up\"")).unwrap();
    let next: Vec<_> = events.by_ref().filter(|it| it.starts_with("data:")).take(9).collect();
    let short = |it: &&String| it.len() < 200 && it.contains("data-checked=\"0\"");
    assert!(next.iter().filter(short).count() >= 8, "{next:?}"); // one may be midnight's new day
    up.store(false, SeqCst);
    assert!(events.any(|it| it.contains("an error: 503")), "nothing is sent of one that fails");
}

/// Behind nginx they all have one address.
#[test]
fn seven_hundred_who_follow_the_page_keep_nobody_off_it() {
    let ((site, up), folder) = (site(), folder());
    let sites = format!("[[site]]\nname = 'Shop'\nurl = 'http://{site}'\nevery = 0.1");
    let mut program = Program::start_with(folder.path(), &sites, "ulimit -n 1024");
    program.see_site(0, "up");
    let follow = || {
        let mut lines = program.ask("/events").lines().map_while(Result::ok);
        lines.find(|line| line.starts_with("data:")).unwrap();
        lines
    };
    let mut viewers: Vec<_> = (0..700).map(|_| follow()).collect();
    up.store(false, SeqCst);
    let is_down = |text: &str| text.contains("id=\"s0\" class=\"down\"");
    assert!(viewers[0].any(|line| is_down(&line)), "the first does not see it");
    until(|| is_down(&program.get("/")));
    // Whoever finds no place gets all there is, and asks again.
    program.see_site(0, "down");
    program.see(&["event: full"]);
    drop(viewers);
    until(|| program.get("/metrics").contains("sitewatch_viewers 0"));
    program.see_site(0, "down");
    assert!(program.signal("TERM").success());
}

/// Nobody searches all of it anew for each piece.
#[test]
fn pages_that_come_in_little_pieces_keep_no_core_busy() {
    let drip = server(|mut stream| {
        request(&stream);
        stream.set_nodelay(true).unwrap();
        let _ = stream.write_all(b"HTTP/1.1 200 OK\r\n\r\n");
        while stream.write_all(&[b'x'; 500]).is_ok() {
            thread::park_timeout(Duration::from_millis(5));
        }
    });
    let folder = folder();
    let site = |n| format!("[[site]]\nname = '{n}'\nurl = 'http://{drip}'\nword = 'Welcome'\n");
    let program = Program::start(folder.path(), &(0..8).map(site).collect::<String>());
    program.see(&["gives no whole answer"]);
    let stat = fs::read_to_string(format!("/proc/{}/stat", program.child.id())).unwrap();
    let ticks: u64 = stat.split(' ').skip(13).take(2).map(|it| it.parse::<u64>().unwrap()).sum();
    assert!(ticks < 500, "{ticks} hundredths of a second for eight pages of 1 MB");
}

#[test]
fn a_mistake_gets_its_line_and_no_secret_is_told() {
    let ((site, up), (hook, news, open), folder) = (site(), hook(), folder());
    fs::write(folder.path().join("bad.toml"), "[[site]]\nname = 'a'\nurl = 'hunter2'\n").unwrap();
    let nowhere = "store = 'postgres://me:hunter2@127.0.0.1:1/x'\n";
    fs::write(folder.path().join("store.toml"), nowhere).unwrap();
    for (argument, words) in [
        ("bad.toml", "line 3"),
        ("store.toml", "cannot open the history in postgres://127.0.0.1:1/x"),
        ("none.toml", "none.toml"),
        ("--help", ""),
    ] {
        let mut program = Command::new(env!("CARGO_BIN_EXE_sitewatch"));
        let output = program.arg(argument).current_dir(folder.path()).output().unwrap();
        assert_eq!(output.status.success(), words.is_empty());
        let said = String::from_utf8(output.stderr).unwrap();
        assert!(said.contains(words) && !said.contains("hunter2"), "{said}");
    }

    up.store(false, SeqCst);
    open.store(false, SeqCst);
    let program = Program::start(
        folder.path(),
        &format!(
            "tell = ['http://me:hunter2@{hook}/?key=hunter2']
             [[site]]\nname = 'Shop'\nurl = 'http://me:hunter2@{site}/?key=hunter2'\nevery = 0.1
             [[site]]\nname = 'Hidden'\nurl = 'http://{site}/hunter2'\nhidden = true"
        ),
    );
    program.see_site(0, "down");
    let errors = || fs::read_to_string(folder.path().join("errors")).unwrap();
    until(|| errors().contains("does not take the news"));
    open.store(true, SeqCst);
    let mut said = text(&news).split_once("\r\n\r\n").unwrap().1.to_owned();
    said += &(program.get("/") + &program.get("/metrics") + &program.see(&["Shop"]));
    said += &errors();
    assert!(said.contains(&site.to_string()), "{said}");
    assert!(!said.contains("hunter2"), "{said}");
}
