//! Where the converted files go: a folder, or an S3 bucket.

use std::io::{ErrorKind, Write as _};
use std::path::{Path, PathBuf};

use anyhow::{Context as _, Result};
use axum::body::{Body, Bytes};
use tokio::task::spawn_blocking;
use tokio_util::io::ReaderStream;

use crate::disk::{self, NewFile};

/// A file's name depends on its content, so it can be cached forever.
pub(crate) const CACHE_CONTROL: &str = "public, max-age=31536000, immutable";
const READ_BUFFER_BYTES: usize = 64 << 10;
/// The name of the file with which the output is tested.
const PROBE: &str = ".probe";

pub(crate) enum Output {
    Folder(PathBuf),
    #[cfg(feature = "s3")]
    S3(crate::s3::Bucket),
}

/// The content of a file, as a stream.
pub(crate) struct Download {
    pub(crate) length: u64,
    pub(crate) body: Body,
}

impl Output {
    /// Opens the bucket at `url`, or else the folder `files` in the store.
    pub(crate) async fn open(url: Option<&str>, store: &Path) -> Result<Self> {
        let Some(url) = url else {
            let folder = store.join("files");
            disk::prepare_folder(&folder).with_context(|| folder.display().to_string())?;
            return Ok(Self::Folder(folder));
        };
        let output = Self::bucket(url)?;
        let check = output.check_writable().await;
        check.with_context(|| format!("cannot use {url} (check the AWS_* variables)"))?;
        Ok(output)
    }

    #[cfg(feature = "s3")]
    fn bucket(url: &str) -> Result<Self> {
        crate::s3::Bucket::new(url).map(Self::S3)
    }

    #[cfg(not(feature = "s3"))]
    fn bucket(url: &str) -> Result<Self> {
        anyhow::bail!("cannot use {url}: build photos with `--features s3`")
    }

    /// Stores a file durably. A reader sees all of it or none of it.
    pub(crate) async fn put(&self, name: &str, content: Bytes) -> Result<()> {
        match self {
            Self::Folder(folder) => {
                let folder = folder.clone();
                let name = name.to_owned();
                let write = spawn_blocking(move || {
                    let mut file = NewFile::create(&folder)?;
                    file.write_all(&content)?;
                    file.persist(&name)
                });
                Ok(write.await??)
            }
            #[cfg(feature = "s3")]
            Self::S3(bucket) => bucket.put(name, content).await,
        }
    }

    /// Returns `None` if there is no such file.
    pub(crate) async fn get(&self, name: &str) -> Result<Option<Download>> {
        match self {
            Self::Folder(folder) => Download::open(&folder.join(name)).await,
            #[cfg(feature = "s3")]
            Self::S3(bucket) => bucket.get(name).await,
        }
    }

    /// Deleting a file that does not exist is not an error.
    pub(crate) async fn delete(&self, name: &str) -> Result<()> {
        match self {
            Self::Folder(folder) => Ok(disk::remove_if_present(&folder.join(name)).await?),
            #[cfg(feature = "s3")]
            Self::S3(bucket) => bucket.delete(name).await,
        }
    }

    pub(crate) async fn check_writable(&self) -> Result<()> {
        self.put(PROBE, Bytes::from_static(b"probe")).await?;
        self.delete(PROBE).await
    }

    /// Checks that the output responds. This only reads, which on S3 is much cheaper than writing.
    pub(crate) async fn check_reachable(&self) -> Result<()> {
        self.get(PROBE).await?;
        Ok(())
    }
}

impl Download {
    /// Returns `None` if there is no such file.
    pub(crate) async fn open(path: &Path) -> Result<Option<Self>> {
        let file = match tokio::fs::File::open(path).await {
            Err(error) if error.kind() == ErrorKind::NotFound => return Ok(None),
            result => result?,
        };
        let length = file.metadata().await?.len();
        let body = Body::from_stream(ReaderStream::with_capacity(file, READ_BUFFER_BYTES));
        Ok(Some(Self { length, body }))
    }
}
