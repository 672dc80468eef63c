//! The writer and the reader on a real log, with a bucket in memory and a virtual clock.

mod faults;
mod keys;
mod restore;
mod slow_link;
mod transactions;

use crate::*;
use bytes::Bytes;
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wellhead_base::env::{ManualClock, Rng};
use wellhead_base::{Code, Result, TopicId};
use wellhead_bucket::{BoxFuture, Bucket};
use wellhead_log::{
    AppendInfo, AppendOrigin, CommitMode, LogConfig, LogDir, LogDirOptions, PartitionLog,
    RetentionBounds, real_disk,
};
use wellhead_record::{BatchBuilder, Batches, BuilderOptions};

const ID: TopicId = TopicId([7; 16]);
const LATENCY: Duration = Duration::from_millis(50);
const LIMITS: Limits = Limits {
    block_bytes: 2000,
    range_bytes: 8000,
    page_chunks: 3,
    call_timeout: Duration::from_secs(30),
};

#[derive(Default)]
struct Memory {
    objects: Mutex<BTreeMap<String, Bytes>>,
    overwrites: AtomicBool,
    stalls: AtomicBool,
    damages_manifests: AtomicBool,
    damages_pages: AtomicBool,
    damages_chunk_tables: AtomicBool,
    damages_page_tables: AtomicBool,
    /// If it is set, each call takes a random multiple of the latency.
    jitter: Mutex<Option<Rng>>,
    /// The bytes per second that all downloads share. 0 is no limit.
    link_rate: AtomicU64,
    /// Each download holds a clone.
    transfers: Arc<()>,
}

impl Memory {
    fn respond<'a, T>(
        &'a self,
        f: impl FnOnce(&mut BTreeMap<String, Bytes>) -> T + Send + 'a,
    ) -> BoxFuture<'a, Result<T>> {
        Box::pin(async move {
            let factor = self.jitter.lock().as_mut().map_or(1, |rng| 1 + rng.below(20) as u32);
            let stalls = self.stalls.load(Relaxed);
            sleep(if stalls { Duration::from_hours(24) } else { LATENCY * factor }).await;
            Ok(f(&mut self.objects.lock()))
        })
    }

    async fn transfer(&self, bytes: usize) {
        let (_transfer, mut left) = (self.transfers.clone(), bytes as f64);
        while let rate @ 1.. = self.link_rate.load(Relaxed)
            && left > 0.0
        {
            sleep(Duration::from_millis(10)).await;
            left -= rate as f64 / 100.0 / (Arc::strong_count(&self.transfers) - 1) as f64;
        }
    }

    fn count(&self, folder: &str) -> usize {
        self.objects.lock().keys().filter(|name| name.contains(folder)).count()
    }
}

impl Bucket for Memory {
    fn create<'a>(&'a self, name: &'a str, content: Bytes) -> BoxFuture<'a, Result<bool>> {
        self.respond(move |objects| {
            let is_page = name.contains("/data/") && content.starts_with(b"wellhead-tier");
            let is_damaged = is_page && self.damages_pages.load(Relaxed)
                || name.contains("/manifests/") && self.damages_manifests.load(Relaxed);
            let mut content = content.slice(usize::from(is_damaged)..);
            // The key table follows a chunk's batches, and begins a page.
            let table: usize = Batches::new(&content).map_while(Result::ok).map(|b| b.len()).sum();
            let damages =
                if table > 0 { &self.damages_chunk_tables } else { &self.damages_page_tables };
            if name.contains("/data/") && !is_page && damages.load(Relaxed) {
                let mut bytes = content.to_vec();
                bytes[table] ^= 1;
                content = bytes.into();
            }
            let writes = self.overwrites.load(Relaxed) || !objects.contains_key(name);
            objects.extend(writes.then(|| (name.to_owned(), content)));
            writes
        })
    }
    fn get<'a>(
        &'a self,
        name: &'a str,
        range: Option<Range<u64>>,
    ) -> BoxFuture<'a, Result<Option<Bytes>>> {
        let response = self.respond(move |objects| {
            let (all, Range { start, end }) = (objects.get(name)?, range.unwrap_or(0..u64::MAX));
            Some(all.slice(all.len().min(start as usize)..all.len().min(end as usize)))
        });
        Box::pin(async move {
            let content = response.await?;
            self.transfer(content.as_ref().map_or(0, Bytes::len)).await;
            Ok(content)
        })
    }
    fn list<'a>(&'a self, folder: &'a str) -> BoxFuture<'a, Result<Vec<String>>> {
        self.respond(move |objects| {
            let names =
                objects.keys().filter_map(|name| name.strip_prefix(folder)?.split('/').nth(1));
            Vec::from_iter(names.map(str::to_owned).collect::<BTreeSet<_>>())
        })
    }
    fn delete<'a>(&'a self, name: &'a str) -> BoxFuture<'a, Result<()>> {
        self.respond(move |objects| drop(objects.remove(name)))
    }
}

struct Fixture {
    bucket: Arc<Memory>,
    store: Arc<Store>,
    dir: LogDir,
    settings: WriterSettings,
    rng: Mutex<Rng>,
    /// That of the writers.
    clock: Arc<ManualClock>,
    _folder: tempfile::TempDir,
}

impl Fixture {
    fn new(cache_bytes: u64, chunk_bytes: u64) -> Fixture {
        let (bucket, folder) = (Arc::new(Memory::default()), tempfile::tempdir().unwrap());
        let options =
            LogDirOptions { commit: CommitMode::Manual, journal_bytes: 0, ..Default::default() };
        let clock = Arc::new(ManualClock::at(1));
        Fixture {
            store: Arc::new(Store::new(
                bucket.clone(),
                "c",
                cache_bytes,
                LIMITS,
                Box::new(|work| work()),
            )),
            bucket,
            dir: LogDir::open(folder.path(), real_disk(), clock, options).unwrap(),
            settings: WriterSettings {
                topic: TopicDescription::default(),
                chunk_bytes,
                keeps_local: false,
                allows_unclean: false,
                unclean_epoch: -1,
            },
            rng: Mutex::new(Rng::seeded(1)),
            clock: Arc::new(ManualClock::at(1)),
            _folder: folder,
        }
    }

    fn log(&self, topic: &str, partition: i32) -> Arc<PartitionLog> {
        self.dir.partition(topic, partition, ID, LogConfig::default()).unwrap()
    }

    fn archive(&self, partition: i32) -> Arc<Archive> {
        Archive::new(self.store.clone(), ID, partition, Arc::new(|| ()))
    }

    async fn writer(&self, log: &Arc<PartitionLog>, epoch: i32) -> Writer {
        let (archive, rng) =
            (self.archive(log.partition()), Rng::seeded(self.rng.lock().next_u64()));
        if archive.load().await.is_err() {
            archive.initialize(&Manifest::first(TopicDescription::default(), 0)).await.unwrap();
        }
        Writer::new(archive, log.clone(), epoch, Arc::new(|| true), self.clock.clone(), rng)
    }

    async fn upload_all(&self, writer: &mut Writer, log: &PartitionLog) {
        while writer.claim(&self.settings).await.unwrap().end < log.high_watermark() {
            writer.upload(&self.settings, false).await.unwrap();
        }
    }

    async fn reader(&self, partition: i32) -> Reader {
        let archive = self.archive(partition);
        archive.load().await.unwrap();
        archive.reader(i64::MAX).unwrap()
    }
}

/// Batches of one record and about 1,000 bytes. Each timestamp is ten times the offset.
fn append(log: &PartitionLog, leader_epoch: i32, batches: usize) {
    for _ in 0..batches {
        let mut batch = BatchBuilder::new(BuilderOptions::default());
        batch.append(10 * log.log_end_offset(), None, Some(&[0; 930]), std::iter::empty()).unwrap();
        let info = AppendInfo { leader_epoch, origin: AppendOrigin::Client, now_ms: 1 };
        log.append(&mut batch.finish().unwrap(), info).unwrap();
    }
    log.flush().unwrap();
}

/// The offset and epoch of each batch.
async fn read_all(reader: &Reader) -> Vec<(i64, i32)> {
    let (mut found, mut next) = (Vec::new(), reader.manifest.start);
    while next < reader.manifest.end {
        let read = reader.read(next, 2000).await.unwrap();
        found.extend(
            Batches::new(&read.bytes)
                .map(Result::unwrap)
                .map(|b| (b.base_offset(), b.leader_epoch())),
        );
        next = read.next_offset;
    }
    found
}

fn in_epoch(epoch: i32, offsets: Range<i64>) -> Vec<(i64, i32)> {
    offsets.map(|offset| (offset, epoch)).collect()
}

#[tokio::test(start_paused = true)]
async fn pages_are_read_searched_and_expired_without_a_leak() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 100);
    let mut writer = f.writer(&log, 0).await;
    f.upload_all(&mut writer, &log).await;
    let reader = f.reader(0).await;
    assert!(reader.manifest.entries.len() < 25);
    assert_eq!(read_all(&reader).await, in_epoch(0, 0..100));
    assert_eq!(reader.offset_for_timestamp(415, false).await.unwrap().unwrap().offset, 42);
    assert_eq!(reader.max_timestamp_offset(0).await.unwrap().unwrap().offset, 99);

    let by_time = Retention { before_ms: Some(300), bytes: None, bounds: RetentionBounds::NONE };
    let queue = RetentionBounds { by_time: 21, by_size: 21 };
    writer.expire(&f.settings, &Retention { bounds: queue, ..by_time }).await.unwrap();
    assert_eq!(f.reader(0).await.manifest.start, 20);
    writer.expire(&f.settings, &by_time).await.unwrap();
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 30..100));
    writer.raise_start(&f.settings, 95).await.unwrap();
    writer.sweep(&f.settings).await.unwrap();
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 95..100));
    assert_eq!((f.bucket.count("/data/"), f.bucket.count("/manifests/")), (3, 2));
}

#[tokio::test(start_paused = true)]
async fn a_frozen_leader_commits_nothing_even_with_a_free_manifest_number() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 10);
    let mut frozen = f.writer(&log, 0).await;
    frozen.upload(&f.settings, false).await.unwrap();
    let mut successor = f.writer(&log, 1).await;
    f.upload_all(&mut successor, &log).await;

    for expected in ["another writer has committed manifest 3", "has claimed c/"] {
        let error = frozen.raise_start(&f.settings, 2).await.unwrap_err();
        assert!(error.message().contains(expected), "{error}");
    }
    assert_eq!(read_all(&f.reader(0).await).await, in_epoch(0, 0..10));
}

#[tokio::test(start_paused = true)]
async fn only_an_unclean_election_replaces_diverged_chunks() {
    let mut f = Fixture::new(1 << 20, 2000);
    let (old, new) = (f.log("old", 0), f.log("new", 0));
    append(&old, 0, 40);
    f.upload_all(&mut f.writer(&old, 0).await, &old).await;
    let chunks = f.bucket.count("/data/");
    append(&new, 0, 11);
    append(&new, 1, 9);

    let error = f.writer(&new, 1).await.claim(&f.settings).await.unwrap_err();
    assert!(error.message().contains("between offsets 10 and 40"), "{error}");
    f.settings.unclean_epoch = 1;
    let error = f.writer(&f.log("empty", 0), 1).await.claim(&f.settings).await.unwrap_err();
    assert!(error.message().contains("between offsets 0 and 40"), "{error}");

    let mut writer = f.writer(&new, 1).await;
    f.upload_all(&mut writer, &new).await;
    writer.sweep(&f.settings).await.unwrap();
    let reader = f.reader(0).await;
    assert_eq!(read_all(&reader).await, [in_epoch(0, 0..11), in_epoch(1, 11..20)].concat());
    assert_eq!(reader.manifest.epoch_end(0).map(|end| end.end_offset), Some(11));
    assert!(f.bucket.count("/data/") >= chunks + 5);
}

#[tokio::test(start_paused = true)]
async fn a_store_that_overwrites_or_stalls_is_named() {
    let f = Fixture::new(1 << 20, 2000);
    let first = Manifest::first(TopicDescription::default(), 0);
    f.bucket.overwrites.store(true, Relaxed);
    let error = f.archive(0).initialize(&first).await.unwrap_err();
    assert!(error.message().contains("ignores conditional writes"), "{error}");
    f.bucket.stalls.store(true, Relaxed);
    let error = f.archive(0).load().await.unwrap_err();
    assert_eq!(error.code, Code::KAFKA_STORAGE_ERROR);
    assert!(error.message().contains("no response within 30 s"), "{error}");
}

#[tokio::test(start_paused = true)]
async fn a_sequential_reader_does_not_wait_for_each_download() {
    // Chunks of many ranges, and chunks that are smaller than one.
    for (chunk_bytes, round_trips_max) in [(100_000, 20), (4000, 120)] {
        let f = Fixture::new(1 << 20, chunk_bytes);
        let log = f.log("t", 0);
        append(&log, 0, 640);
        f.upload_all(&mut f.writer(&log, 0).await, &log).await;
        let reader = f.reader(0).await;
        let (start, before) = (Instant::now(), f.store.metrics.downloaded_bytes.get());
        assert_eq!(read_all(&reader).await.len(), 640);
        let round_trips = start.elapsed().as_millis() / LATENCY.as_millis();
        assert!(round_trips <= round_trips_max, "{round_trips} for chunks of {chunk_bytes}");
        assert!(f.store.metrics.downloaded_bytes.get() - before < 740_000);
    }
}

#[tokio::test(start_paused = true)]
async fn many_readers_share_a_small_cache_and_download_everything_once() {
    const CACHE_BYTES: u64 = 64_000;
    let f = Fixture::new(CACHE_BYTES, 100_000);
    let mut readers = Vec::new();
    for partition in 0..40 {
        let log = f.log("t", partition);
        append(&log, 0, 24);
        f.upload_all(&mut f.writer(&log, 0).await, &log).await;
        readers.push(f.reader(partition).await);
    }
    let before = f.store.metrics.downloaded_bytes.get();
    // Like one consumer of all partitions, which takes a batch of each per fetch.
    let mut positions = [0; 40];
    while positions != [24; 40] {
        for (reader, next) in readers.iter().zip(&mut positions).filter(|(_, next)| **next < 24) {
            if let std::task::Poll::Ready(read) = reader.poll_read(*next, 1000, false) {
                *next = read.unwrap().next_offset;
            }
        }
        assert!(f.store.cached_bytes() <= CACHE_BYTES);
        sleep(Duration::from_millis(20)).await;
    }
    let downloaded = f.store.metrics.downloaded_bytes.get() - before;
    assert!(downloaded < 40 * 24_000 * 3 / 2, "{downloaded}");

    let before = f.store.metrics.requests.get();
    join_all((0..10).map(|_| readers[0].read(0, 1000))).await;
    assert!(f.store.metrics.requests.get() - before <= 4);
}

#[tokio::test(start_paused = true)]
async fn no_damage_of_any_object_yields_other_records() {
    let f = Fixture::new(1 << 20, 2000);
    let log = f.log("t", 0);
    append(&log, 0, 20);
    f.upload_all(&mut f.writer(&log, 0).await, &log).await;
    let (intact, mut rng, mut failures) = (f.bucket.objects.lock().clone(), Rng::seeded(5), 0);
    let read = async || {
        let store = Store::new(f.bucket.clone(), "c", 1 << 20, LIMITS, Box::new(|work| work()));
        let archive = Archive::new(Arc::new(store), ID, 0, Arc::new(|| ()));
        archive.load().await?;
        let (reader, mut all) = (archive.reader(i64::MAX).unwrap(), Vec::new());
        for offset in 0..20 {
            all.push(reader.read(offset, 1).await?.bytes);
        }
        Result::<_>::Ok(all)
    };
    let expected = read().await.unwrap();
    for (name, content) in intact.iter().cycle().take(300) {
        let (mut damaged, at) = (content.to_vec(), rng.below(content.len() as u64) as usize);
        if rng.below(4) == 0 {
            damaged.truncate(at);
        } else {
            damaged[at] ^= 1 << rng.below(8);
        }
        f.bucket.objects.lock().insert(name.clone(), damaged.into());
        match read().await {
            Ok(all) => assert_eq!(all, expected),
            Err(error) => {
                assert!(
                    error.code == Code::KAFKA_STORAGE_ERROR && error.message().contains(name),
                    "{error}"
                );
                failures += 1;
            }
        }
        f.bucket.objects.lock().insert(name.clone(), content.clone());
    }
    assert!(failures > 200, "{failures}");
}
