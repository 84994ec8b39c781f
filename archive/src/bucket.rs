//! Where an archive lies: a folder, or S3 and what is compatible.
//!
//! An object has at most about 16 MiB, so there are no multipart uploads, which a killed process would leave behind. The
//! library pages through lists, and retries a request with backoff for a short time. Callers retry beyond that.

use std::{path::PathBuf, sync::Arc, time::Duration};

use bytes::Bytes;
use futures::{StreamExt as _, TryStreamExt as _, stream::BoxStream};
use object_store::{
    BackoffConfig, ObjectStore, ObjectStoreExt as _, RetryConfig, aws::AmazonS3Builder,
    local::LocalFileSystem, path::Path,
};

use crate::{
    catalog::Catalog,
    error::Error,
    names::{self, BASES, Base, LOG, Piece},
};

/// How long the library retries one request.
const RETRY_FOR: Duration = Duration::from_secs(15);

/// An archive, or the folder of one cluster in it.
#[derive(Clone)]
pub struct Bucket {
    store: Arc<dyn ObjectStore>,
    prefix: Path,
    /// The folder that must be there. The library would make it again where a volume is no longer mounted.
    root: Option<PathBuf>,
}

impl Bucket {
    /// Takes `s3://BUCKET/PREFIX` with the variables `AWS_…`, or a folder that exists.
    pub fn open(url: &str) -> Result<Self, Error> {
        let unfit = |why: &dyn std::fmt::Display| {
            Error::Usage(format!(
                "{why}; name a folder that exists, or s3://BUCKET/PREFIX with the variables AWS_…"
            ))
        };
        if let Some(rest) = url.strip_prefix("s3://") {
            let (bucket, prefix) = rest.split_once('/').unwrap_or((rest, ""));
            if bucket.is_empty() || bucket.contains(['@', ':']) {
                return Err(unfit(&"that is no name of a bucket"));
            }
            let backoff = BackoffConfig { max_backoff: Duration::from_secs(2), ..BackoffConfig::default() };
            let retry = RetryConfig { backoff, retry_timeout: RETRY_FOR, ..RetryConfig::default() };
            let store = AmazonS3Builder::from_env().with_bucket_name(bucket).with_retry(retry).build();
            let no_client = |e| {
                Error::Usage(format!(
                    "{e}; check the variables AWS_…, and that the system has CA certificates"
                ))
            };
            let (store, prefix) = (store.map_err(no_client)?, Path::parse(prefix).map_err(|e| unfit(&e))?);
            return Ok(Self { store: Arc::new(store), prefix, root: None });
        }
        let root = PathBuf::from(url.strip_prefix("file://").unwrap_or(url));
        if !root.is_dir() {
            return Err(unfit(&"there is no such folder"));
        }
        let store = LocalFileSystem::new_with_prefix(&root).map_err(|e| unfit(&e))?;
        let store = store.with_fsync(true).with_automatic_cleanup(true);
        Ok(Self { store: Arc::new(store), prefix: Path::default(), root: Some(root) })
    }

    /// The clusters that have written here, each with its objects. The one that has written last comes first.
    pub async fn clusters(&self) -> Result<Vec<(String, Catalog)>, Error> {
        let mut clusters = Vec::new();
        for folder in self.store.list_with_delimiter(Some(&self.prefix)).await?.common_prefixes {
            let name = folder.filename().unwrap_or_default().to_owned();
            if names::generation(&name).is_some() {
                let bucket = self.within(&name);
                clusters.push((name, Catalog::new(bucket.bases().await?, bucket.pieces(0).await?)));
            }
        }
        clusters.retain(|(_, catalog)| catalog.newest_ms() > 0);
        clusters.sort_by_key(|(_, catalog)| std::cmp::Reverse(catalog.newest_ms()));
        Ok(clusters)
    }

    pub(crate) fn within(&self, folder: &str) -> Self {
        Self { prefix: self.path(folder), ..self.clone() }
    }

    /// It is durable when this returns.
    pub(crate) async fn put(&self, name: &str, bytes: Bytes) -> Result<(), Error> {
        self.check_root()?;
        self.store.put(&self.path(name), bytes.into()).await?;
        Ok(())
    }

    /// The bytes of an object, which must have this checksum.
    pub(crate) async fn get(&self, name: String, checksum: u64) -> Result<Bytes, Error> {
        let read = async { self.store.get(&self.path(&name)).await?.bytes().await };
        let why = match read.await {
            Ok(bytes) if names::checksum(&bytes) == checksum => return Ok(bytes),
            Ok(_) => "is cut or altered",
            Err(object_store::Error::NotFound { .. }) => "is missing",
            Err(error) => return Err(error.into()),
        };
        Err(Error::Unusable { name, why: why.into() })
    }

    pub(crate) async fn bases(&self) -> Result<Vec<Base>, Error> {
        self.list(BASES, None).try_filter_map(async |name| Ok(Base::parse(&name))).try_collect().await
    }

    /// The pieces that end at this entry of `state`, or later.
    pub(crate) async fn pieces(&self, state: u64) -> Result<Vec<Piece>, Error> {
        let names = self.list(LOG, Some(&Piece::offset(state)));
        names.try_filter_map(async |name| Ok(Piece::parse(&name))).try_collect().await
    }

    /// Deletes the objects in `folder` whose names are expired.
    pub(crate) async fn delete(
        &self,
        folder: &str,
        is_expired: impl Fn(&str) -> bool + Send + 'static,
    ) -> Result<(), Error> {
        let prefix = self.prefix.clone();
        let expired = self.store.list(Some(&self.path(folder))).map_ok(|object| object.location);
        let expired = expired.try_filter(move |path| std::future::ready(is_expired(&name_in(&prefix, path))));
        let mut deleted = self.store.delete_stream(expired.boxed());
        while let Some(result) = deleted.next().await {
            // Another archiver may have been faster.
            if !matches!(result, Err(object_store::Error::NotFound { .. })) {
                result?;
            }
        }
        Ok(())
    }

    /// In no order.
    fn list(&self, folder: &str, after: Option<&str>) -> BoxStream<'static, Result<String, Error>> {
        let (prefix, folder) = (self.prefix.clone(), self.path(folder));
        let objects = match (self.check_root(), after) {
            (Err(error), _) => return futures::stream::iter([Err(error)]).boxed(),
            (Ok(()), Some(after)) => self.store.list_with_offset(Some(&folder), &self.path(after)),
            (Ok(()), None) => self.store.list(Some(&folder)),
        };
        objects.map(move |object| Ok(name_in(&prefix, &object?.location))).boxed()
    }

    fn check_root(&self) -> Result<(), Error> {
        let gone = self.root.as_ref().filter(|root| !root.is_dir());
        gone.map_or(Ok(()), |root| Err(Error::Storage(format!("the folder {} is gone", root.display()))))
    }

    fn path(&self, name: &str) -> Path {
        name.split('/').fold(self.prefix.clone(), Path::join)
    }
}

fn name_in(prefix: &Path, path: &Path) -> String {
    path.as_ref().strip_prefix(prefix.as_ref()).unwrap_or_default().trim_start_matches('/').to_owned()
}
