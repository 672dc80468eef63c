//! One partition's objects: `ARCHIVE/PARTITION/manifests/NUMBER`, and chunks and pages in `data/`.

use crate::cache::{Download, Key, Value};
use crate::codec::{self, Intact, damaged, unavailable};
use crate::key_table;
use crate::manifest::{Entry, Manifest, ObjectId, covers};
use crate::reader::Reader;
use crate::store::Store;
use crate::unfinished_searches::UnfinishedSearches;
use bytes::Bytes;
use parking_lot::Mutex;
use std::collections::BTreeSet;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Error, Result, TopicId};

/// How long a failed read is reported, and is not logged again.
const READ_ERROR_HOLD: Duration = Duration::from_secs(60);
/// A writer may replace a manifest between a listing and its download.
const LOAD_ATTEMPTS: usize = 5;

/// A partition's archive, and the newest manifest that this node knows.
pub struct Archive {
    pub(crate) store: Arc<Store>,
    folder: String,
    manifest: Mutex<Option<Arc<Manifest>>>,
    /// A reader has missed an object, which a newer manifest may explain.
    is_stale: AtomicBool,
    /// The last load has found no manifest.
    is_absent: AtomicBool,
    read_error: Mutex<Option<(Instant, Error)>>,
    pub(crate) unfinished_searches: UnfinishedSearches,
    /// Called when the manifest has changed or a download has ended.
    on_change: Arc<dyn Fn() + Send + Sync>,
}

impl Archive {
    pub fn new(
        store: Arc<Store>,
        id: TopicId,
        partition: i32,
        on_change: Arc<dyn Fn() + Send + Sync>,
    ) -> Arc<Archive> {
        let (manifest, is_stale, is_absent, read_error, unfinished_searches) = Default::default();
        let folder = format!("{id}/{partition}");
        Arc::new(Archive {
            store,
            folder,
            manifest,
            is_stale,
            is_absent,
            read_error,
            unfinished_searches,
            on_change,
        })
    }

    /// None until it is loaded.
    pub fn manifest(&self) -> Option<Arc<Manifest>> {
        self.manifest.lock().clone()
    }

    /// A reader of the offsets that the local log, which starts at `local_start`, does not have.
    pub fn reader(self: &Arc<Self>, local_start: i64) -> Option<Reader> {
        Some(Reader { archive: self.clone(), manifest: self.manifest()?, local_start, log: None })
    }

    pub fn needs_load(&self) -> bool {
        self.is_stale.load(Ordering::Relaxed) || self.manifest.lock().is_none()
    }

    /// Whether the bucket has answered the last load, and has no manifest.
    pub fn is_absent(&self) -> bool {
        self.is_absent.load(Ordering::Relaxed)
    }

    /// The error of a read that has failed recently.
    pub fn read_error(&self) -> Option<Error> {
        let (at, error) = self.read_error.lock().clone()?;
        (at.elapsed() < READ_ERROR_HOLD).then_some(error)
    }

    /// Writes the first, empty manifest. From then on, an archive without one is lost, not new.
    pub async fn initialize(&self, first: &Manifest) -> Result<()> {
        self.create_manifest(first).await.map(drop)
    }

    /// Reads the current manifest.
    pub async fn load(&self) -> Result<Arc<Manifest>> {
        self.try_load().await?
    }

    pub(crate) async fn try_load(&self) -> Result<Intact<Arc<Manifest>>> {
        self.is_absent.store(false, Ordering::Relaxed);
        for _ in 0..LOAD_ATTEMPTS {
            let Some(number) = self.manifest_numbers().await?.pop() else { continue };
            let Some(manifest) = self.read_manifest(number).await? else { continue };
            return Ok(manifest.map(|manifest| {
                self.is_stale.store(false, Ordering::Relaxed);
                self.publish(manifest)
            }));
        }
        self.is_absent.store(true, Ordering::Relaxed);
        Ok(Err(unavailable(format!(
            "{} has no manifest: the connection may name another bucket or prefix than before, or \
             the objects were deleted",
            self.path()
        ))))
    }

    /// None if it does not exist.
    pub(crate) async fn read_manifest(&self, number: u64) -> Result<Option<Intact<Manifest>>> {
        let name = self.manifest_name(number);
        let Some(bytes) = self.store.get(&name, None).await? else { return Ok(None) };
        let path = self.store.path(&name);
        Ok(Some(codec::decode(&path, &bytes).and_then(|manifest: Manifest| {
            let is_valid = manifest.number == number && manifest.is_valid();
            is_valid.then_some(manifest).ok_or_else(|| damaged(&path, "it is not a valid manifest"))
        })))
    }

    /// Deletes all partitions of an archive. The manifests go first, so that a restore never sees
    /// a part.
    pub async fn delete_all(store: &Store, id: TopicId) -> Result<()> {
        let partitions = store.list(&id.to_string()).await?;
        for kind in ["manifests", "progress", "data"] {
            for partition in &partitions {
                store.delete_folder(&format!("{id}/{partition}/{kind}")).await?;
            }
        }
        Ok(())
    }

    pub(crate) fn path(&self) -> String {
        self.store.path(&self.folder)
    }

    pub(crate) fn publish(&self, manifest: Manifest) -> Arc<Manifest> {
        let manifest = Arc::new(manifest);
        *self.manifest.lock() = Some(manifest.clone());
        (self.on_change)();
        manifest
    }

    fn manifests_folder(&self) -> String {
        format!("{}/manifests", self.folder)
    }

    fn manifest_name(&self, number: u64) -> String {
        format!("{}/{number:012}", self.manifests_folder())
    }

    /// Where a restore records how far it has copied.
    pub(crate) fn progress_folder(&self) -> String {
        format!("{}/progress", self.folder)
    }

    pub(crate) fn data_folder(&self) -> String {
        format!("{}/data", self.folder)
    }

    pub(crate) fn object_name(&self, object: ObjectId) -> String {
        format!("{}/{object}", self.data_folder())
    }

    /// Ascending.
    pub(crate) async fn manifest_numbers(&self) -> Result<Vec<u64>> {
        let names = self.store.list(&self.manifests_folder()).await?;
        Ok(names.iter().filter_map(|name| name.parse().ok()).collect())
    }

    /// Returns false if another manifest has its number.
    pub(crate) async fn create_manifest(&self, manifest: &Manifest) -> Result<bool> {
        debug_assert!(manifest.is_valid(), "{manifest:?}");
        let (name, content) = (self.manifest_name(manifest.number), codec::encode(manifest));
        // The existing one may be from an attempt whose response was lost.
        Ok(self.store.create(&name, content.clone()).await?
            || self.store.get(&name, None).await? == Some(content))
    }

    pub(crate) async fn delete_manifests(&self, numbers: &[u64]) -> Result<()> {
        let names = numbers.iter().map(|number| format!("{number:012}")).collect();
        self.store.delete(&self.manifests_folder(), names).await
    }

    /// The name is random, so an existing object is from an attempt whose response was lost.
    pub(crate) async fn create_object(&self, object: ObjectId, content: Bytes) -> Result<()> {
        self.store.create(&self.object_name(object), content).await.map(drop)
    }

    pub(crate) fn key(&self, object: ObjectId, Range { start, end }: Range<u64>) -> Key {
        Key { name: self.object_name(object), start, end }
    }

    pub(crate) async fn get(&self, key: &Key) -> Result<Bytes> {
        let path = || self.store.path(&key.name);
        match self.store.get(&key.name, Some(key.start..key.end)).await? {
            Some(bytes) if bytes.len() as u64 == key.end - key.start => Ok(bytes),
            Some(_) => Err(damaged(&path(), "it is too short")),
            None => {
                self.is_stale.store(true, Ordering::Relaxed);
                Err(unavailable(format!(
                    "the object {} is missing. Put it back, or skip its records with DeleteRecords",
                    path()
                )))
            }
        }
    }

    /// A page's chunks, without the cache.
    pub(crate) async fn get_page(&self, page: &Entry) -> Result<Vec<Entry>> {
        let key = self.key(page.object, page.index.clone());
        decode_page(&self.store.path(&key.name), &self.get(&key).await?, page)
    }

    /// Reads a new page back, including its key table.
    pub(crate) async fn check_page(&self, page: &Entry) -> Result<()> {
        let _memory = self.store.reserve_upload(page.index.end).await;
        let mut table = self.get(&self.key(page.object, 0..page.index.end)).await?;
        let (list, path) = (table.split_off(page.index.start as usize), self.chunk_path(page));
        decode_page(&path, &list, page)?;

        let check = move || key_table::slices(&path, &table).try_for_each(|slice| slice.map(drop));
        self.store.blocking(check).await
    }

    pub(crate) async fn try_get_page(&self, page: &Entry) -> Result<Intact<Vec<Entry>>> {
        let bytes =
            self.store.get(&self.object_name(page.object), Some(page.index.clone())).await?;
        let bytes = bytes.ok_or_else(|| self.missing(page));
        Ok(bytes.and_then(|bytes| decode_page(&self.chunk_path(page), &bytes, page)))
    }

    pub(crate) fn chunk_path(&self, chunk: &Entry) -> String {
        self.store.path(&self.object_name(chunk.object))
    }

    pub(crate) fn missing(&self, entry: &Entry) -> Error {
        let (path, Range { start, end }) = (self.chunk_path(entry), &entry.offsets);
        unavailable(format!(
            "the object {path} with the offsets from {start} to {end} is missing. Put it back"
        ))
    }

    /// The chunks and pages that exist.
    pub(crate) async fn list_objects(&self) -> Result<BTreeSet<ObjectId>> {
        let names = self.store.list_large(&self.data_folder()).await?;
        Ok(names.iter().filter_map(|name| ObjectId::parse(name)).collect())
    }

    /// A download for the cache. `decode` gets the object's path and the range's bytes.
    pub(crate) fn download(
        self: &Arc<Self>,
        key: &Key,
        decode: impl FnOnce(&str, Bytes) -> Result<Value> + Send + 'static,
    ) -> Download {
        let (archive, key) = (self.clone(), key.clone());
        let value = async move {
            let bytes = archive.get(&key).await;
            let value = bytes.and_then(|bytes| decode(&archive.store.path(&key.name), bytes));
            value.inspect_err(|error| archive.report_read_error(error))
        };
        Download { value: Box::pin(value), on_done: self.on_change.clone() }
    }

    fn report_read_error(&self, error: &Error) {
        if self.read_error().is_none() {
            let topic = self.manifest().map_or_default(|m| m.topic.name.clone());
            tracing::error!(topic, "cannot read tiered records: {}", error.message());
            *self.read_error.lock() = Some((Instant::now(), error.clone()));
        }
    }
}

pub(crate) fn decode_page(path: &str, bytes: &[u8], page: &Entry) -> Result<Vec<Entry>> {
    let chunks: Vec<Entry> = codec::decode(path, bytes)?;
    if covers(&chunks, page.offsets.clone()) && chunks.iter().all(|chunk| !chunk.is_page) {
        Ok(chunks)
    } else {
        Err(damaged(path, "it lists other chunks than the manifest expects"))
    }
}
