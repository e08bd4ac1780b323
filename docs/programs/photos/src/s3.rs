//! Stores the converted files in S3, or in a compatible server.

use std::time::Duration;

use anyhow::{Result, anyhow};
use axum::body::{Body, Bytes};
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{Attribute, Attributes, ObjectStore as _, ObjectStoreExt as _, RetryConfig};

use crate::output::{CACHE_CONTROL, Download};
use crate::picture::Format;

pub(crate) struct Bucket {
    client: AmazonS3,
    /// The URL's prefix, followed by `files`.
    folder: Path,
}

impl Bucket {
    /// Takes the endpoint, the region and the credentials from the `AWS_*` variables.
    pub(crate) fn new(url: &str) -> Result<Self> {
        let location = url.trim_start_matches("s3://");
        let (name, prefix) = location.split_once('/').unwrap_or((location, ""));
        // These retries cover a brief failure. After a longer one, the job queue repeats the job.
        let retry = RetryConfig {
            max_retries: 2,
            retry_timeout: Duration::from_secs(5),
            ..RetryConfig::default()
        };
        let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_retry(retry);
        let client = builder.build().map_err(summarize)?;
        Ok(Self { client, folder: Path::parse(prefix)?.join("files") })
    }

    /// Sets the headers that a browser needs, so that a website can link straight to the bucket.
    pub(crate) async fn put(&self, name: &str, content: Bytes) -> Result<()> {
        let mut headers = Attributes::new();
        if let Some(format) = Format::of_file(name) {
            headers.insert(Attribute::ContentType, format.content_type().into());
            headers.insert(Attribute::CacheControl, CACHE_CONTROL.into());
        }
        let path = self.path(name);
        self.client.put_opts(&path, content.into(), headers.into()).await.map_err(summarize)?;
        Ok(())
    }

    pub(crate) async fn get(&self, name: &str) -> Result<Option<Download>> {
        let object = match self.client.get(&self.path(name)).await {
            Err(object_store::Error::NotFound { .. }) => return Ok(None),
            result => result.map_err(summarize)?,
        };
        let length = object.meta.size;
        Ok(Some(Download { length, body: Body::from_stream(object.into_stream()) }))
    }

    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        self.client.delete(&self.path(name)).await.map_err(summarize)
    }

    fn path(&self, name: &str) -> Path {
        self.folder.clone().join(name)
    }
}

/// Keeps only S3's error code or the root cause. The whole response can contain a session token.
fn summarize(error: object_store::Error) -> anyhow::Error {
    let cause = anyhow::Error::from(error).root_cause().to_string();
    let summary = match cause.split_once("<Code>") {
        Some((_, rest)) => rest.split('<').next(),
        None => cause.lines().next(),
    };
    anyhow!("S3: {}", summary.unwrap_or_default())
}
