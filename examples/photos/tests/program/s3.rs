//! Output to S3. Each test starts its own `minio`, so that it can kill it.

use std::fs;
use std::process::{Command, Stdio};

use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::{Attribute, ObjectStore as _, ObjectStoreExt as _};
use tempfile::TempDir;
use test_support::{Process, free_port, wait_until};

use crate::chaos::{Chaos, outage};
use crate::harness::{Program, gray, inspect};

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
        let mut command = Command::new("minio");
        command.args(["server", "--quiet", "--address", &self.address]).arg(self.folder.path());
        command.envs([("MINIO_BROWSER", "off"), ("MINIO_UPDATE", "off")]).stderr(Stdio::null());
        self.process = Some(Process::spawn(&mut command));

        let client = self.client();
        wait_until("MinIO is ready", async || client.list_with_delimiter(None).await.is_ok()).await;
    }

    fn variables(&self) -> [(&'static str, String); 4] {
        [
            ("AWS_ENDPOINT", format!("http://{}", self.address)),
            ("AWS_ALLOW_HTTP", "true".to_owned()),
            ("AWS_ACCESS_KEY_ID", "minioadmin".to_owned()),
            ("AWS_SECRET_ACCESS_KEY", "minioadmin".to_owned()),
        ]
    }

    fn client(&self) -> AmazonS3 {
        let mut builder = AmazonS3Builder::new().with_bucket_name("photos");
        for (name, value) in self.variables() {
            builder = builder.with_config(name.to_lowercase().parse().unwrap(), value);
        }
        builder.build().unwrap()
    }

    fn start_program(&self) -> Program {
        let mut program = Program::prepare("--threads 1 --s3 s3://photos/site");
        program.variables.extend(self.variables());
        program.restart();
        program
    }
}

#[tokio::test]
#[ignore = "run by .ci/nightly s3"]
async fn a_missing_bucket_is_refused_and_an_outage_only_delays_a_picture() {
    let mut minio = Minio::start().await;
    let mut misspelled = Program::prepare("--s3 s3://fotos");
    misspelled.variables.extend(minio.variables());
    assert!(misspelled.refusal().await.ends_with("NoSuchBucket"));

    let mut program = minio.start_program();
    minio.kill();
    let id = program.upload(gray(0)).await;
    program.process().word_after("cannot report");
    assert_eq!(program.status(&id).await["state"], "unfinished");

    minio.restart().await;
    program.files(&id).await;
    let object = minio.client().get(&format!("site/{id}-16.jpg").into()).await.unwrap();
    assert_eq!(object.attributes.get(&Attribute::ContentType).unwrap().as_ref(), "image/jpeg");
    assert_eq!(inspect(&object.bytes().await.unwrap()), (16, 16, 0));
    assert!(!program.store().join("files").exists());
}

#[tokio::test]
#[ignore = "run by .ci/nightly s3"]
async fn no_acknowledged_picture_is_lost_when_the_program_and_the_server_are_killed() {
    let mut minio = Minio::start().await;
    let mut chaos = Chaos::start(minio.start_program());
    // Starting the server takes much CPU time, so it is not killed in every round.
    let mut kills_server = [true, false, false, false, false].into_iter().cycle();
    while chaos.has_time_left() {
        chaos.begin_round().await;
        if kills_server.next() == Some(true) {
            minio.kill();
            outage().await;
            chaos.kill_some();
            minio.restart().await;
        } else {
            chaos.kill_some();
        }
        chaos.end_round().await;
    }
    chaos.finish().await;
}
