//! Stores the converted files in S3, or in a compatible server.

use anyhow::{Context as _, Result, anyhow};
use axum::body::Bytes;
use object_store::aws::{AmazonS3, AmazonS3Builder};
use object_store::path::Path;
use object_store::{Attribute, Attributes, ObjectStore as _, ObjectStoreExt as _, RetryConfig};

pub(crate) struct Bucket {
    client: AmazonS3,
    prefix: Path,
}

impl Bucket {
    /// Takes the endpoint, the region and the credentials from the `AWS_*` variables.
    pub(crate) fn new(url: &str) -> Result<Self> {
        let location = url.strip_prefix("s3://").context("expected s3://bucket/prefix")?;
        let (name, prefix) = location.split_once('/').unwrap_or((location, ""));
        // A worker repeats its report until it is stored, so a second layer of retries is not needed.
        let retry = RetryConfig { max_retries: 0, ..RetryConfig::default() };
        let builder = AmazonS3Builder::from_env().with_bucket_name(name).with_retry(retry);
        Ok(Self { client: builder.build().map_err(summarize)?, prefix: Path::parse(prefix)? })
    }

    /// Also sets the content type, so that a website can link straight to the bucket.
    pub(crate) async fn write(&self, name: &str, content: Bytes) -> Result<()> {
        let headers = Attributes::from_iter([(Attribute::ContentType, "image/jpeg")]);
        let path = self.prefix.clone().join(name);
        self.client.put_opts(&path, content.into(), headers.into()).await.map_err(summarize)?;
        Ok(())
    }

    pub(crate) async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        match self.client.get(&self.prefix.clone().join(name)).await {
            Ok(object) => Ok(Some(object.bytes().await.map_err(summarize)?)),
            Err(object_store::Error::NotFound { .. }) => Ok(None),
            Err(error) => Err(summarize(error)),
        }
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
