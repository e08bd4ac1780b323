//! Who has which picture in work, and what becomes of it.
//!
//! There is no half of anything: a row names files only once all of them are on disk. Each step may be done twice, and
//! begins with what the row says, so a crash in between repeats a step and loses none.

use std::convert::Infallible;
use std::io::{self, Write as _};
use std::{collections::HashMap, fs::remove_file, sync::Arc, time::Instant};

use anyhow::{Context as _, Result, ensure};
use axum::body::Body;
use chrono::Utc;
use futures_util::TryStreamExt as _;
use job_queue::database::{Lease, Options, Priority};
use live_page::Board;
use parking_lot::Mutex;
use serde_json::json;
use shutdown::Shutdown;
use tokio::io::{AsyncBufReadExt as _, AsyncReadExt as _};
use tokio::time::{interval, timeout};
use tokio::{select, sync::RwLock, task::block_in_place};
use tokio_util::io::StreamReader;

use crate::store::{FORGET, Job, LEASE, New, PLAN, Picture, SAVE, Step, Store, TAKE_IN};
use crate::worker::{Death, Offer};
use crate::{config::Plan, picture::Results};

/// After so many its picture is set aside.
const DEATHS: u32 = 3;

pub(crate) struct Desk {
    pub(crate) store: Store,
    pub(crate) plan: Plan,
    /// Where visitors find the files.
    pub(crate) url: String,
    pub(crate) board: Board,
    pub(crate) shutdown: Shutdown,
    /// By ticket, with the time when it was last heard of.
    pub(crate) given: Mutex<HashMap<String, (Instant, Arc<Given>)>>,
    /// Whoever writes files and the row that names them reads this. Whoever deletes them writes it.
    pub(crate) files: RwLock<()>,
}

/// None once somebody has come back with the picture.
type Given = tokio::sync::Mutex<Option<Lease<Job>>>;

impl Desk {
    /// Once this has returned, the picture survives a crash. Returns its hash.
    pub(crate) async fn take_in(&self, new: New, name: &str) -> Result<String> {
        let _files = self.files.read().await;
        let hash = block_in_place(|| new.keep(&self.store.originals, ""))?;
        let (bytes, plan) = (self.store.originals.join(&hash).metadata()?.len(), self.plan.name());
        let row =
            json!({ "hash": hash, "name": name, "bytes": bytes, "plan": plan, "time": now() });
        self.store.later.write(TAKE_IN, row).await?;
        self.push(&hash).await?;
        Ok(hash)
    }

    async fn push(&self, hash: &str) -> Result<()> {
        let it = self.store.get(hash).await?;
        let has_avif = it.files.iter().any(|it| it.format == "avif");
        let (queue, priority) = match it.step {
            Step::Done | Step::Aside => return Ok(()),
            Step::Quick if it.files.is_empty() => (&self.store.now, Priority::High),
            Step::Avif if !has_avif => (&self.store.later, Priority::Normal),
            _ => (&self.store.later, Priority::Low), // there are files of an older plan
        };
        let key = Some(format!("{hash} {}", it.time));
        let options = Options { idempotency_key: key, ..priority.into() };
        Ok(queue.push(options, Job { hash: it.hash }).await?)
    }

    /// What a crash or a new plan has left to do.
    pub(crate) async fn resume(&self) -> Result<()> {
        let row = json!({ "plan": self.plan.name(), "time": now() });
        self.store.later.write(PLAN, row).await?;
        let open = "WHERE step <> 'Done' AND step <> 'Aside'";
        for hash in self.store.read::<String>("json_quote(hash)", open, &[]).await? {
            self.push(&hash).await?;
        }
        Ok(())
    }

    /// Waits for a picture. Dropped before its end, it has taken none.
    pub(crate) async fn give(&self, is_urgent: bool) -> Result<Offer> {
        loop {
            let lease = select! {
                biased;
                lease = self.store.now.next() => lease?,
                lease = self.store.later.next(), if !is_urgent => lease?,
                never = self.take_back_from_silent_workers() => match never {},
            };
            let is_open = "WHERE hash = $1 AND step IN ('Quick', 'Avif')";
            let Some(mut it) = self.store.find(is_open, &[&lease.hash]).await?.pop() else {
                lease.done().await?; // it was in a queue twice, or removed
                continue;
            };
            if !self.store.originals.join(&it.hash).exists() {
                (it.step, it.problem) = (Step::Aside, "its original is gone".to_owned());
                self.save(it).await?;
                continue;
            }
            let ticket = format!("{:032x}", fastrand::u128(..));
            self.given
                .lock()
                .insert(ticket.clone(), (Instant::now(), Arc::new(Some(lease).into())));
            let (hash, bytes, step, plan) = (it.hash, it.bytes, it.step, self.plan.clone());
            return Ok(Offer { ticket, hash, bytes, step, plan });
        }
    }

    /// The leases are held here and renew themselves, so a silent worker's must be dropped.
    async fn take_back_from_silent_workers(&self) -> Infallible {
        let mut checks = interval(LEASE / 15);
        loop {
            self.given.lock().retain(|_, (heard, _)| heard.elapsed() < LEASE);
            checks.tick().await;
        }
    }

    /// False, here and below: another has the picture now, or has brought it back.
    pub(crate) async fn renew(&self, ticket: &str) -> Result<bool> {
        let given = self.given.lock().get_mut(ticket).map(|(heard, given)| {
            *heard = Instant::now();
            Arc::clone(given)
        });
        let Some(given) = given else { return Ok(false) };
        let Some(lease) = &*given.lock().await else { return Ok(false) };
        Ok(lease.run(async {}).await.is_some())
    }

    /// Takes the lease from a worker that has come back, to hold it while the results are saved.
    async fn back(&self, ticket: &str) -> Result<Option<(Lease<Job>, Picture)>> {
        let is_theirs = self.renew(ticket).await?;
        let given = self.given.lock().remove(ticket).filter(|_| is_theirs);
        let Some((_, given)) = given else { return Ok(None) };
        let Some(lease) = given.lock().await.take() else { return Ok(None) };
        let picture = self.store.get(&lease.hash).await?;
        Ok(Some((lease, picture)))
    }

    /// If this fails, the picture comes back by itself.
    pub(crate) async fn accept(&self, ticket: &str, body: Body) -> Result<bool> {
        let ((width, height, colour, files), contents) =
            timeout(40 * LEASE, self.receive(body)).await??;
        let _files = self.files.read().await;
        let Some((lease, mut it)) = self.back(ticket).await? else { return Ok(false) };
        for (file, content) in files.iter().zip(contents) {
            let ending = format!(".{}", file.format);
            let name = block_in_place(|| content.keep(&self.store.files, &ending))?;
            ensure!(name == file.name, "a file has changed on its way");
        }
        it.step = match (it.step, &*files[0].format) {
            (Step::Quick, "webp") => Step::Avif,
            (Step::Avif, "avif") => Step::Done,
            (step, _) => step, // another was faster
        };
        it.files.retain(|old| files.iter().all(|new| new.name != old.name));
        for old in it.files.iter_mut().filter(|old| files.iter().any(|it| it.format == old.format))
        {
            "old".clone_into(&mut old.format); // pages may still show it
        }
        (it.width, it.height, it.colour) = (width, height, colour);
        it.files.extend(files);
        it.deaths = 0;
        self.save(it).await?;
        lease.done().await?;
        Ok(true)
    }

    /// A line lists the files, and then come their bytes. Nothing is missing, and nothing has changed on its way.
    async fn receive(&self, body: Body) -> Result<(Results, Vec<New>)> {
        let mut body = StreamReader::new(body.into_data_stream().map_err(io::Error::other));
        let (mut list, mut files) = (String::new(), Vec::new());
        (&mut body).take(1 << 20).read_line(&mut list).await?;
        let results: Results = serde_json::from_str(&list).context("there is no list")?;
        ensure!(!results.3.is_empty(), "the list is empty");
        for it in &results.3 {
            let (mut file, mut content) = (New::begin(&self.store.files)?, Vec::new());
            (&mut body).take(it.bytes as u64).read_to_end(&mut content).await?;
            ensure!(content.len() == it.bytes, "a file is cut off");
            block_in_place(|| file.write_all(&content))?;
            files.push(file);
        }
        Ok((results, files))
    }

    pub(crate) async fn bury(&self, ticket: &str, death: &[u8]) -> Result<bool> {
        let (cause, is_certain): Death = serde_json::from_slice(death)?;
        let _files = self.files.read().await;
        let Some((lease, mut it)) = self.back(ticket).await? else { return Ok(false) };
        eprintln!("{}: {cause}", it.name);
        it.deaths += 1;
        if is_certain || it.deaths >= DEATHS {
            (it.step, it.problem) = (Step::Aside, cause);
        }
        self.save(it).await?;
        lease.done().await?;
        Ok(true)
    }

    /// Tries once more what was set aside.
    pub(crate) async fn again(&self, hash: &str) -> Result<()> {
        let mut it = self.store.get(hash).await?;
        if it.step == Step::Aside {
            (it.step, it.deaths, it.problem) = (Step::Quick, 0, String::new());
        }
        self.save(it).await
    }

    /// Deletes all of it, but for files that another picture has, too. After a crash in between, it is still on the page.
    pub(crate) async fn remove(&self, hash: &str) -> Result<()> {
        let _files = self.files.write().await;
        let it = self.store.get(hash).await?;
        let others = ", json_each(files) WHERE hash <> $1 AND value ->> 'name' IN
            (SELECT value ->> 'name' FROM pictures, json_each(files) WHERE hash = $1)";
        let others: Vec<String> =
            self.store.read("json_quote(value ->> 'name')", others, &[hash]).await?;
        let files = it.files.iter().filter(|file| !others.contains(&file.name));
        let files = files.map(|file| self.store.files.join(&file.name));
        for file in files.chain([self.store.originals.join(hash)]).filter(|it| it.exists()) {
            remove_file(file)?;
        }
        self.store.later.write(FORGET, json!(hash)).await?;
        self.board.show(vec![format!("<figure id=p{} hidden></figure>", it.number)]);
        Ok(())
    }

    /// And has the next step done. After a crash in between, [`resume`](Self::resume) does that.
    async fn save(&self, mut it: Picture) -> Result<()> {
        it.time = now().max(it.time + 1); // or its next job would have the key of the last one
        self.store.later.write(SAVE, json!(it)).await?;
        self.push(&it.hash).await
    }
}

fn now() -> i64 {
    Utc::now().timestamp_millis()
}
