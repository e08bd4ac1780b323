//! How much one machine holds: `cargo test -p sitewatch --release --test load -- --ignored` measures it, and
//! writes it down for the book. `SITEWATCH_PROGRAM` names another program to measure, such as an older one.

use std::fs;
use std::io::{BufRead as _, BufReader};
use std::process::{Child, Command, Stdio};
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
use std::time::{Duration, Instant};

use axum::Router;
use axum::http::{StatusCode, Uri};
use parking_lot::Mutex;
use tokio::io::{AsyncReadExt as _, AsyncWriteExt as _};
use tokio::net::{TcpListener, TcpStream};
use tokio::task::JoinSet;
use tokio::time::timeout;

const SITES: usize = 1_000;
const VIEWERS: usize = 1_000;
const EVERY: Duration = Duration::from_secs(10);
const TIME: Duration = Duration::from_secs(40);

struct Program(Child, String);

impl Program {
    /// Watches the sites at `here`, and one more, each second.
    fn start(here: &str) -> Self {
        let folder = tempfile::tempdir().unwrap();
        let mut text = "listen = '127.0.0.1:0'\n".to_owned();
        for n in 0..=SITES {
            let every = if n < SITES { EVERY.as_secs() } else { 1 };
            text +=
                &format!("[[site]]\nname = '{n}'\nurl = 'http://{here}/{n}'\nevery = {every}\n");
        }
        fs::write(folder.path().join("sites.toml"), text).unwrap();
        let program = std::env::var("SITEWATCH_PROGRAM");
        let mut command =
            Command::new(program.as_deref().unwrap_or(env!("CARGO_BIN_EXE_sitewatch")));
        command.arg("sites.toml").current_dir(folder.keep()).stdout(Stdio::piped());
        let mut child = command.spawn().unwrap();
        let mut line = String::new();
        BufReader::new(child.stdout.take().unwrap()).read_line(&mut line).unwrap();
        let address = line.trim().trim_start_matches("http://").trim_end_matches('/');
        Self(child, address.to_owned())
    }

    /// The most memory that it had, in MiB, and its processor time in seconds.
    fn cost(&self) -> (u64, f64) {
        let read =
            |file: &str| fs::read_to_string(format!("/proc/{}/{file}", self.0.id())).unwrap();
        let memory = read("status").lines().find_map(|it| {
            it.strip_prefix("VmHWM:")?.trim().split(' ').next()?.parse::<u64>().ok()
        });
        let ticks: u64 =
            read("stat").split(' ').skip(13).take(2).map(|it| it.parse::<u64>().unwrap()).sum();
        (memory.unwrap() / 1024, ticks as f64 / 100.0)
    }
}

impl Drop for Program {
    fn drop(&mut self) {
        drop(self.0.kill());
        drop(self.0.wait());
    }
}

/// What the sites saw.
struct Sites {
    last: Vec<Mutex<Option<Instant>>>,
    /// How much longer than it should it took until a site was asked again.
    late: Mutex<Vec<Duration>>,
    /// When the last site gave each of its answers, 500 to 599.
    answers: Vec<Mutex<Instant>>,
    count: AtomicUsize,
}

impl Sites {
    fn answer(&self, path: &str) -> StatusCode {
        let number: usize = path[1..].parse().unwrap();
        if number == SITES {
            let count = self.count.fetch_add(1, Relaxed) % 100;
            *self.answers[count].lock() = Instant::now();
            return StatusCode::from_u16(500 + count as u16).unwrap();
        }
        if let Some(last) = self.last[number].lock().replace(Instant::now()) {
            self.late.lock().push(last.elapsed().saturating_sub(EVERY));
        }
        StatusCode::OK
    }

    /// Follows the page. How many bytes came, and how long after each of those answers it was there.
    async fn look(self: Arc<Self>, address: String) -> (usize, Vec<Duration>) {
        let mut stream = TcpStream::connect(address).await.unwrap();
        stream.write_all(b"GET /events HTTP/1.1\r\nHost: it\r\n\r\n").await.unwrap();
        let (mut bytes, mut delays, mut seen) = (0, Vec::new(), 0);
        let mut piece = vec![0; 1 << 16];
        let follow = async {
            while let Ok(length @ 1..) = stream.read(&mut piece).await {
                bytes += length;
                let mut words = piece[..length].windows(WORDS.len() + 2);
                let Some(found) = words.rfind(|it| it.starts_with(WORDS)) else { continue };
                let Ok(now) = String::from_utf8_lossy(&found[WORDS.len()..]).parse::<usize>()
                else {
                    continue;
                };
                if now != seen {
                    delays.push(self.answers[now].lock().elapsed());
                    seen = now;
                }
            }
        };
        let _ = timeout(TIME, follow).await;
        delays.drain(..delays.len().min(1)); // the first was there before
        (bytes, delays)
    }
}

/// What stands on the page before the rest of the number.
const WORDS: &[u8] = b"error: 5";

/// The middle one, the one that only one in a hundred exceeds, and the highest.
fn spread(mut times: Vec<Duration>) -> String {
    times.sort();
    let at = |percent: usize| times[(times.len() - 1) * percent / 100].as_millis();
    format!("median {} ms, p99 {} ms, max {} ms", at(50), at(99), at(100))
}

#[tokio::test(flavor = "multi_thread", worker_threads = 2)]
#[ignore = "it takes a minute, and says something only on a quiet machine"]
async fn what_it_holds() {
    let listener = TcpListener::bind("127.0.0.1:0").await.unwrap();
    let here = listener.local_addr().unwrap().to_string();
    let sites = Arc::new(Sites {
        last: (0..SITES).map(|_| Mutex::default()).collect(),
        late: Mutex::default(),
        answers: (0..100).map(|_| Mutex::new(Instant::now())).collect(),
        count: AtomicUsize::new(0),
    });
    let site = Arc::clone(&sites);
    let app = Router::new().fallback(move |path: Uri| async move { site.answer(path.path()) });
    tokio::spawn(async { axum::serve(listener, app).await });

    let program = Program::start(&here);
    let _ = timeout(EVERY * 2, std::future::pending::<()>()).await;
    let (_, before) = program.cost();
    let _ = timeout(EVERY * 2, std::future::pending::<()>()).await;
    let (memory, after) = program.cost();
    let alone = 100.0 * (after - before) / (EVERY * 2).as_secs_f64();
    let late = spread(std::mem::take(&mut sites.late.lock()));

    let mut viewers = JoinSet::new();
    for _ in 0..VIEWERS {
        viewers.spawn(Arc::clone(&sites).look(program.1.clone()));
    }
    let (_, before) = program.cost();
    let seen = viewers.join_all().await;
    let (most, after) = program.cost();
    let busy = 100.0 * (after - before) / TIME.as_secs_f64();
    let bytes = seen.iter().map(|it| it.0).sum::<usize>() / VIEWERS / 1024;
    let delays = spread(seen.into_iter().flat_map(|it| it.1).collect());
    let late_then = spread(std::mem::take(&mut sites.late.lock()));

    let date = Command::new("date").args(["-u", "+%F"]).output().unwrap().stdout;
    let text = format!(
        "## sitewatch\n\n{}, {} cores; the sites and the viewers are on the same machine.\n\n\
         | {SITES} sites, each checked every {} s | no viewers | {VIEWERS} viewers |\n|---|---|---|\n\
         | CPU | {alone:.0} % of a core | {busy:.0} % |\n\
         | memory | {memory} MiB | {most} MiB |\n\
         | delay of a check | {late} | {late_then} |\n\
         | delay of an update | | {delays} |\n\
         | bytes per viewer in {} s | | {bytes} KiB |\n\n",
        String::from_utf8(date).unwrap().trim(),
        std::thread::available_parallelism().unwrap(),
        EVERY.as_secs(),
        TIME.as_secs(),
    );
    println!("{text}");
    if std::env::var_os("SITEWATCH_PROGRAM").is_none() {
        let record = concat!(env!("CARGO_MANIFEST_DIR"), "/../../../benches/record/sitewatch.md");
        fs::write(record, text).unwrap();
    }
}
