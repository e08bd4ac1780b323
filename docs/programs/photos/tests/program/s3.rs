//! Output to S3. Each test starts its own `minio`, so that it can kill it.

use std::collections::BTreeMap;
use std::fs;
use std::process::{Command, Stdio};
use std::time::Duration;

use futures_util::TryStreamExt as _;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::{Attribute, ObjectStore as _, ObjectStoreExt as _};
use tempfile::TempDir;
use test_support::{Process, free_port, sleep, wait_until};

use crate::chaos::{Chaos, Fault};
use crate::harness::{Program, S3_CREDENTIAL, linked_files, run, s3_variables};
use crate::samples::noise;

/// A server with the bucket `photos`.
struct Minio {
    process: Option<Process>,
    folder: TempDir,
    address: String,
}

impl Minio {
    async fn start() -> Self {
        let folder = tempfile::tempdir().unwrap();
        fs::create_dir(folder.path().join("photos")).unwrap();
        let address = format!("127.0.0.1:{}", free_port());
        let mut minio = Self { process: None, folder, address };
        minio.restart().await;
        minio
    }

    fn kill(&mut self) {
        self.process = None;
    }

    async fn restart(&mut self) {
        self.kill();
        let mut command = Command::new("minio");
        command.args(["server", "--quiet", "--address", &self.address]).arg(self.folder.path());
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]).stderr(Stdio::null());
        self.process = Some(Process::spawn(&mut command));

        let client = client(&self.endpoint());
        wait_until("MinIO is ready", async || client.list_with_delimiter(None).await.is_ok()).await;
    }

    fn endpoint(&self) -> String {
        format!("http://{}", self.address)
    }

    fn prepare_program(&self) -> Program {
        let mut program = Program::prepare(1, "");
        program.s3_endpoint = Some(self.endpoint());
        program
    }
}

fn client(endpoint: &str) -> AmazonS3 {
    let mut builder = AmazonS3Builder::new().with_bucket_name("photos");
    for (name, value) in s3_variables(endpoint) {
        builder = builder.with_config(name.to_lowercase().parse().unwrap(), value);
    }
    builder.build().unwrap()
}

/// Downloads a program's output, and checks the headers that a browser would get.
pub(crate) async fn read_files(endpoint: &str, prefix: &str) -> BTreeMap<String, Vec<u8>> {
    let client = client(endpoint);
    let folder = format!("{prefix}/files").into();
    let objects: Vec<_> = client.list(Some(&folder)).try_collect().await.unwrap();

    let mut files = BTreeMap::new();
    for path in objects.into_iter().map(|object| object.location) {
        let name = path.filename().unwrap();
        if name == ".probe" {
            continue;
        }
        let object = client.get(&path).await.unwrap();
        let header = |attribute| object.attributes.get(&attribute).unwrap().to_string();
        assert_eq!(header(Attribute::ContentType), format!("image/{}", path.extension().unwrap()));
        assert!(header(Attribute::CacheControl).contains("immutable"));
        files.insert(name.to_owned(), object.bytes().await.unwrap().to_vec());
    }
    files
}

#[tokio::test]
#[ignore = "run by .ci/nightly s3"]
async fn an_outage_fails_the_health_check_and_delays_pictures_without_losing_them() {
    let mut minio = Minio::start().await;
    let mut program = minio.prepare_program();
    program.restart();

    minio.kill();
    program.wait_for("health", "not ready: the output is unreachable").await;
    program.upload(noise()).await;
    program.process().word_after("conversions are paused");
    assert!(linked_files(&program.text("").await).is_empty());

    minio.restart().await;
    program.wait_for("", "1 picture converted").await;
    program.wait_for("health", "live, ready").await;
    assert_eq!(program.files().await.len(), 3);
    assert!(!program.path("photos/files").exists());
}

#[tokio::test]
#[ignore = "run by .ci/nightly s3"]
async fn switching_from_the_folder_to_a_bucket_converts_the_pictures_again() {
    let minio = Minio::start().await;
    let mut program = minio.prepare_program();
    let endpoint = program.s3_endpoint.take();
    program.restart();
    let files = linked_files(&program.convert("photo.jpg", noise()).await);

    program.s3_endpoint = endpoint;
    program.settings = "workers = 0".to_owned();
    program.restart();
    assert!(linked_files(&program.text("").await).is_empty());
    let _worker = program.spawn_worker();
    program.wait_for("", "1 picture converted").await;
    assert_eq!(program.files().await, files);
}

#[tokio::test]
#[ignore = "run by .ci/nightly s3"]
async fn a_missing_bucket_or_a_wrong_secret_gets_one_line() {
    let minio = Minio::start().await;
    let endpoint = minio.endpoint();
    let folder = tempfile::tempdir().unwrap();
    for (bucket, secret, expected) in
        [("missing", S3_CREDENTIAL, "NoSuchBucket"), ("photos", "hunter2", "SignatureDoesNotMatch")]
    {
        let config = format!("listen = '127.0.0.1:0'\noutput = 's3://{bucket}'");
        fs::write(folder.path().join("photos.toml"), config).unwrap();
        let mut variables = s3_variables(&endpoint).to_vec();
        variables.push(("AWS_SECRET_ACCESS_KEY", secret));

        let output = run(folder.path(), "photos.toml", &variables).await.output;
        assert!(output.ends_with(expected) && output.lines().count() == 1, "{output}");
    }
}

#[tokio::test]
#[ignore = "run by .ci/nightly s3"]
async fn no_accepted_picture_is_lost_when_the_program_and_the_server_are_killed() {
    let mut minio = Minio::start().await;
    let mut chaos = Chaos::start(minio.prepare_program());
    let mut cycles = 0;
    while cycles == 0 || chaos.has_time_left() {
        for fault in [Fault::KillCoordinator, Fault::KillWorker] {
            chaos.begin_round().await;
            chaos.inject(fault).await;
            chaos.end_round().await;
        }
        outage_round(&mut chaos, &mut minio).await;
        outage_round_with_kill(&mut chaos, &mut minio).await;
        cycles += 1;
        // Starting the server takes much CPU time, so a long run rests in between.
        if chaos.has_time_left() {
            sleep(Duration::from_secs(30)).await;
        }
    }
    // Each cycle kills both once by themselves, and once together.
    let kills = 2 * cycles;
    chaos.finish(&format!("{kills} kills each of MinIO and the coordinator")).await;
}

/// Runs a round in which the server is down for a while.
async fn outage_round(chaos: &mut Chaos, minio: &mut Minio) {
    chaos.begin_round().await;
    minio.kill();
    chaos.outage().await;
    minio.restart().await;
    chaos.end_round().await;
}

/// Runs a round in which the program is killed while the server is down.
async fn outage_round_with_kill(chaos: &mut Chaos, minio: &mut Minio) {
    chaos.begin_round().await;
    minio.kill();
    chaos.outage().await;
    chaos.program.kill();
    minio.restart().await;
    chaos.program.restart();
    chaos.end_round().await;
}
