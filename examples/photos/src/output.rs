//! Where the converted files go: a folder, or an S3 bucket.

use anyhow::Result;
use axum::body::Bytes;

use crate::disk::Folder;

pub(crate) enum Output {
    Folder(Folder),
    #[cfg(feature = "s3")]
    S3(crate::s3::Bucket),
}

impl Output {
    #[cfg(feature = "s3")]
    pub(crate) fn bucket(url: &str) -> Result<Self> {
        crate::s3::Bucket::new(url).map(Self::S3)
    }

    #[cfg(not(feature = "s3"))]
    pub(crate) fn bucket(url: &str) -> Result<Self> {
        anyhow::bail!("cannot use {url}: build photos with `--features s3`")
    }

    /// Stores a file durably. A reader sees all of it or none of it.
    pub(crate) async fn write(&self, name: &str, content: Bytes) -> Result<()> {
        match self {
            Self::Folder(folder) => Ok(folder.write(name, content).await?),
            #[cfg(feature = "s3")]
            Self::S3(bucket) => bucket.write(name, content).await,
        }
    }

    /// Returns `None` if there is no such file.
    pub(crate) async fn read(&self, name: &str) -> Result<Option<Bytes>> {
        match self {
            Self::Folder(folder) => Ok(folder.read(name).await?),
            #[cfg(feature = "s3")]
            Self::S3(bucket) => bucket.read(name).await,
        }
    }
}
