//! A node's bucket, with a timeout on each call and the limits that its archives share.
//!
//! An upload takes four requests: the chunk, the manifest, a listing, and the deletion of an old
//! manifest. Local deletion reads each chunk once. A fencing token takes five, and its check two. A
//! new leader takes five, and a sweep, which lists the chunks and reads the pages. A node runs at
//! most 32 reads and 16 writes at once, and holds at most 96 MiB of chunks for uploads and
//! verification. Chunks never take all of these slots, so manifests, listings and fencing tokens do
//! not queue behind them. A request fails after 30 seconds without progress.

#[cfg(test)]
mod tests;

use crate::cache::Cache;
use crate::codec::unavailable;
use bytes::Bytes;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::sync::{OnceCell, Semaphore, SemaphorePermit, oneshot};
use tokio::time::Instant;
use wellhead_base::meter::Counter;
use wellhead_base::{Error, Result};
use wellhead_bucket::{BoxFuture, Bucket, idle_timeout};

/// A large listing may take as long as this many calls, since a folder reports no progress.
const LIST_CALLS: u32 = 10;
const READS_MAX: usize = 32;
const WRITES_MAX: usize = 16;
/// The reads that large downloads may take, and the writes that chunks and pages may take.
const DOWNLOADS_MAX: usize = 24;
const UPLOADS_MAX: usize = 12;
const LARGE_TRANSFER_BYTES: u64 = 64 << 10;
/// On a slow link, a large upload counts as this many, so that the first ones finish early.
const SLOW_UPLOAD_WEIGHT: u32 = 3;
/// The link is slow if an upload takes a second longer than at this rate, in bytes per second.
const FAST_RATE_MIN: u64 = 1 << 20;
/// Bounds the threads when all partitions have work at once.
const BLOCKING_MAX: usize = 8;
/// Bounds the memory and the threads of searches by key.
const KEY_SEARCHES_MAX: usize = 16;
/// The memory for chunks that are being uploaded.
const UPLOAD_BYTES_MAX: u64 = 96 << 20;

/// The granularity of archives and downloads, and the timeout of a call. Tests lower them.
#[derive(Debug, Clone, Copy)]
pub struct Limits {
    /// A block ends with the batch that takes it to this size.
    pub block_bytes: u64,
    /// The size of a sequential reader's downloads.
    pub range_bytes: u64,
    pub page_chunks: usize,
    /// The longest time without progress.
    pub call_timeout: Duration,
}

impl Default for Limits {
    fn default() -> Self {
        let call_timeout = Duration::from_secs(30);
        Self { block_bytes: 256 << 10, range_bytes: 4 << 20, page_chunks: 128, call_timeout }
    }
}

/// Starts work that blocks on the disk.
pub type RunBlocking = Box<dyn Fn(Box<dyn FnOnce() + Send>) + Send + Sync>;

/// Totals since the start.
#[derive(Default)]
pub struct StoreMetrics {
    pub requests: Counter,
    /// The requests that have succeeded.
    pub responses: Counter,
    pub errors: Counter,
    /// Chunks that failed their verification, and are uploaded again.
    pub damaged_objects: Counter,
    pub uploaded_bytes: Counter,
    pub downloaded_bytes: Counter,
}

/// One cluster's folder in a bucket. Names are relative to it.
pub struct Store {
    bucket: Arc<dyn Bucket>,
    root: Box<dyn Fn() -> String + Send + Sync>,
    pub(crate) limits: Limits,
    /// Pages, footers and key tables. In their own cache, unread batches never displace them.
    pub(crate) indexes: Arc<Cache>,
    pub(crate) batches: Arc<Cache>,
    pub metrics: StoreMetrics,
    run_blocking: Arc<RunBlocking>,
    pub(crate) key_searches: Semaphore,
    reads: Semaphore,
    writes: Semaphore,
    downloads: Semaphore,
    uploads: Semaphore,
    /// According to the last large upload. True before the first.
    is_link_slow: AtomicBool,
    upload_bytes: Semaphore,
    blocking_calls: Semaphore,
    has_conditional_writes: OnceCell<()>,
    deletion_error: Mutex<Option<Error>>,
    keeps_versions: AtomicBool,
}

impl Store {
    pub fn new(
        bucket: Arc<dyn Bucket>,
        cluster_id: &str,
        cache_bytes: u64,
        limits: Limits,
        run_blocking: RunBlocking,
    ) -> Store {
        let root = cluster_id.to_owned();
        Store {
            bucket,
            root: Box::new(move || root.clone()),
            limits,
            indexes: Cache::new(cache_bytes / 4, 1 << 10),
            batches: Cache::new(cache_bytes - cache_bytes / 4, limits.block_bytes / 4),
            metrics: StoreMetrics::default(),
            run_blocking: Arc::new(run_blocking),
            key_searches: Semaphore::new(KEY_SEARCHES_MAX),
            reads: Semaphore::new(READS_MAX),
            writes: Semaphore::new(WRITES_MAX),
            downloads: Semaphore::new(DOWNLOADS_MAX),
            uploads: Semaphore::new(UPLOADS_MAX),
            is_link_slow: AtomicBool::new(true),
            upload_bytes: Semaphore::new(UPLOAD_BYTES_MAX as usize),
            blocking_calls: Semaphore::new(BLOCKING_MAX),
            has_conditional_writes: OnceCell::new(),
            deletion_error: Mutex::new(None),
            keeps_versions: AtomicBool::new(false),
        }
    }

    /// Replaces the cluster's id, for a node that learns its folder only from the metadata.
    pub fn with_folder(self, folder: impl Fn() -> String + Send + Sync + 'static) -> Store {
        Store { root: Box::new(folder), ..self }
    }

    /// Another folder, with limits of its own, in `bucket` or else in the same one. The folder ""
    /// is the bucket's root.
    pub fn sibling(&self, bucket: Option<Arc<dyn Bucket>>, folder: &str) -> Arc<Store> {
        let (bucket, run) = (bucket.unwrap_or(self.bucket.clone()), self.run_blocking.clone());
        Arc::new(Store::new(bucket, folder, 0, self.limits, Box::new(move |work| run(work))))
    }

    /// The names directly within the folder, sorted.
    pub async fn names(&self) -> Result<Vec<String>> {
        self.list_large("").await
    }

    /// The memory that the caches use.
    pub fn cached_bytes(&self) -> u64 {
        self.indexes.bytes() + self.batches.bytes()
    }

    /// Why the last deletion failed, unless one has succeeded since.
    pub fn deletion_error(&self) -> Option<Error> {
        self.deletion_error.lock().clone()
    }

    /// Whether the bucket has refused to delete a version since the node's start.
    pub fn keeps_versions(&self) -> bool {
        self.keeps_versions.load(Relaxed)
    }

    /// The name within the connection, as messages show it.
    pub(crate) fn path(&self, name: &str) -> String {
        if name.is_empty() { (self.root)() } else { format!("{}/{name}", (self.root)()) }
    }

    /// Returns false if the name exists. Only the objects of a data folder queue as uploads.
    pub(crate) async fn create(&self, name: &str, content: Bytes) -> Result<bool> {
        self.check_conditional_writes().await?;
        if !name.contains("/data/") {
            return self.put(name, content).await;
        }

        let len = content.len() as u64;
        let is_large = len > LARGE_TRANSFER_BYTES;
        let is_slow = is_large && self.is_link_slow.load(Relaxed);
        let _slots = self.uploads.acquire_many(if is_slow { SLOW_UPLOAD_WEIGHT } else { 1 }).await;
        let start = Instant::now();
        let is_new = self.put(name, content).await?;

        if is_large {
            let fast_time = Duration::from_secs(1 + len / FAST_RATE_MIN);
            self.is_link_slow.store(start.elapsed() > fast_time, Relaxed);
        }
        Ok(is_new)
    }

    pub(crate) async fn check_conditional_writes(&self) -> Result<()> {
        self.has_conditional_writes.get_or_try_init(|| self.probe()).await.copied()
    }

    async fn put(&self, name: &str, content: Bytes) -> Result<bool> {
        let (path, len) = (self.path(name), content.len() as u64);
        let call = || self.bucket.create(&path, content);
        let is_new = self.call(&self.writes, ("write", &path), self.timeout(), call).await?;
        self.metrics.uploaded_bytes.add(len);
        Ok(is_new)
    }

    /// Without conditional writes, two leaders could both commit the same manifest.
    async fn probe(&self) -> Result<()> {
        for _ in 0..2 {
            if !self.put("probe", Bytes::from_static(b"wellhead-tier\n")).await? {
                return Ok(());
            }
        }
        Err(unavailable(
            "the store ignores conditional writes (If-None-Match), which tiered storage needs: \
             use a store that supports them, such as Amazon S3 or a current MinIO. Google Cloud \
             Storage does not"
                .to_owned(),
        ))
    }

    pub(crate) async fn get(&self, name: &str, range: Option<Range<u64>>) -> Result<Option<Bytes>> {
        let len = range.as_ref().map_or(0, |range| range.end.saturating_sub(range.start));
        let _slot = self.downloads.acquire_many(u32::from(len > LARGE_TRANSFER_BYTES)).await;

        let path = self.path(name);
        let call = || self.bucket.get(&path, range);
        let content = self.call(&self.reads, ("read", &path), self.timeout(), call).await?;
        self.metrics.downloaded_bytes.add(content.as_ref().map_or(0, |bytes| bytes.len() as u64));
        Ok(content)
    }

    /// Sorted.
    pub(crate) async fn list(&self, folder: &str) -> Result<Vec<String>> {
        self.list_within(folder, self.timeout()).await
    }

    /// For a folder that may have very many objects.
    pub(crate) async fn list_large(&self, folder: &str) -> Result<Vec<String>> {
        self.list_within(folder, self.timeout() * LIST_CALLS).await
    }

    async fn list_within(&self, folder: &str, limit: Duration) -> Result<Vec<String>> {
        let path = self.path(folder);
        let mut names =
            self.call(&self.reads, ("list", &path), limit, || self.bucket.list(&path)).await?;
        names.sort_unstable();
        Ok(names)
    }

    /// Deletes these objects of a folder.
    pub(crate) async fn delete(&self, folder: &str, names: Vec<String>) -> Result<()> {
        let delete = |name: String| async move {
            let path = self.path(&format!("{folder}/{name}"));
            let call = || self.bucket.delete(&path);
            let result = self.call(&self.writes, ("delete", &path), self.timeout(), call).await;
            self.record_deletion(&result);
            result
        };
        stream::iter(names).map(delete).buffered(WRITES_MAX / 2).try_collect().await
    }

    /// Like [`Self::delete`], for objects that may have erased records, now or later.
    pub(crate) async fn purge(&self, folder: &str, names: Vec<String>) -> Result<()> {
        let purge = |name: String| async move {
            let path = self.path(&format!("{folder}/{name}"));
            let call = || self.bucket.purge(&path);
            let result = self.call(&self.writes, ("delete", &path), self.timeout(), call).await;
            if result == Ok(false) && !self.keeps_versions.swap(true, Relaxed) {
                tracing::error!(
                    "the bucket keeps {path} as an old version, so erasures cannot remove its \
                     events. Check for Object Lock, and for the permission s3:DeleteObjectVersion"
                );
            }

            let result = result.map(drop);
            self.record_deletion(&result);
            result
        };
        stream::iter(names).map(purge).buffered(WRITES_MAX / 2).try_collect().await
    }

    /// Most callers ignore a failed deletion, since a later one removes the object.
    fn record_deletion(&self, result: &Result<()>) {
        let previous = std::mem::replace(&mut *self.deletion_error.lock(), result.clone().err());
        if let (None, Err(error)) = (previous, result) {
            tracing::warn!(
                "{}. Obsolete objects accumulate in the bucket until deletions succeed: check that \
                 the connection may delete objects (s3:DeleteObject)",
                error.message()
            );
        }
    }

    /// Deletes all objects of a folder, and what interrupted writes have left in it.
    pub(crate) async fn delete_folder(&self, folder: &str) -> Result<()> {
        self.delete(folder, self.list_large(folder).await?).await?;
        self.abort_writes(folder).await
    }

    /// Deletes what interrupted writes have left in a folder.
    pub(crate) async fn abort_writes(&self, folder: &str) -> Result<()> {
        let path = self.path(folder);
        let call = || self.bucket.abort_writes(&path);
        self.call(&self.writes, ("clean", &path), self.timeout(), call).await
    }

    async fn call<'a, T>(
        &self,
        permits: &Semaphore,
        (verb, path): (&str, &str),
        limit: Duration,
        call: impl FnOnce() -> BoxFuture<'a, Result<T>>,
    ) -> Result<T> {
        let _permit = permits.acquire().await;
        self.metrics.requests.add(1);
        let reason = match idle_timeout(limit, call()).await {
            Some(Ok(value)) => {
                self.metrics.responses.add(1);
                return Ok(value);
            }
            Some(Err(error)) => error.message().to_owned(),
            None => format!("cannot {verb} {path}: no response within {} s", limit.as_secs()),
        };
        self.metrics.errors.add(1);
        Err(unavailable(reason))
    }

    fn timeout(&self) -> Duration {
        self.limits.call_timeout
    }

    /// Waits until there is memory for a chunk of this size.
    pub(crate) async fn reserve_upload(&self, bytes: u64) -> Option<SemaphorePermit<'_>> {
        self.upload_bytes.acquire_many(bytes.min(UPLOAD_BYTES_MAX) as u32).await.ok()
    }

    /// Runs work that blocks on the disk or takes long.
    pub async fn blocking<T: Send + 'static>(
        &self,
        work: impl FnOnce() -> Result<T> + Send + 'static,
    ) -> Result<T> {
        let _permit = self.blocking_calls.acquire().await;
        let (sender, receiver) = oneshot::channel();
        (self.run_blocking)(Box::new(move || drop(sender.send(work()))));
        receiver.await.unwrap_or_else(|_| Err(unavailable("the node is stopping".to_owned())))
    }
}
