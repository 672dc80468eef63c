//! Divides a scan into chunks, and finds the cache entry that matches a chunk's digest.

use super::entry::Entry;
use super::name::{EntryName, short_hash};
use super::store::{ScanCache, Store};
use crate::scan::{Cluster, PartitionRange, Topic};
use serde_json::json;
use sha2::{Digest, Sha256};
use std::collections::HashMap;
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use wellhead_base::TopicId;
use wellhead_client::admin::RangeDigest;
use wellhead_streams::plan::SourceKind;

/// Entries of other releases are never read. Within a release, increase the number when the file
/// format or a decoder's output changes.
const FORMAT: &str = concat!(env!("CARGO_PKG_VERSION"), " 3");
/// Chunks end at multiples of this, so that appends and retention change only the outer ones.
const CHUNK_OFFSETS: i64 = 32_768;
/// Bounds the list of chunks. A longer scan is not cached.
const SCAN_OFFSETS_MAX: i64 = CHUNK_OFFSETS << 18;
/// Shorter partitions are faster to fetch together than to look up one by one.
const MEAN_PARTITION_OFFSETS_MIN: i64 = 1024;
/// The broker's limit.
const DIGESTS_PER_REQUEST: usize = 32;

/// A scan of some columns of a stream through the cache. Its threads share it.
#[derive(Debug)]
pub struct CachedScan {
    pub(super) cluster: Cluster,
    pub(super) topic: Arc<Topic>,
    pub(super) store: Store,
    pub(super) chunks: Vec<PartitionRange>,
    pub(super) projection: Vec<usize>,
    cluster_hash: u64,
    topic_id: TopicId,
    /// A hash of the topic's id and declaration.
    declaration: String,
    /// The topic's files when the scan began, by partition and chunk number.
    stored: HashMap<(i32, i64), Vec<EntryName>>,
    pub(super) first_digests: Vec<Option<RangeDigest>>,
    digests_failed: AtomicBool,
}

impl CachedScan {
    /// Returns None if the scan cannot use the cache. Blocks on the brokers.
    pub fn plan(
        cache: &ScanCache,
        cluster: &Cluster,
        topic: &Arc<Topic>,
        (topic_id, parts): (TopicId, &[PartitionRange]),
        projection: &[usize],
    ) -> Option<Arc<CachedScan>> {
        let (cluster_hash, entries) = cache.purge(&cluster.admin, cluster.timeout).ok()?;
        let source = &topic.source;
        let offsets = parts.iter().map(|p| p.end - p.from).fold(0, i64::saturating_add);
        let offsets_min = MEAN_PARTITION_OFFSETS_MIN * parts.len().max(1) as i64;
        let metadata_column = |name| topic.find(name).filter(|i| *i >= topic.declared());
        // An expression may depend on the clock.
        let computed_time = metadata_column("_timestamp")
            .filter(|_| source.time.as_ref().is_some_and(|time| topic.find(time).is_none()));
        if source.kind != SourceKind::Stream
            || !(offsets_min..SCAN_OFFSETS_MAX).contains(&offsets)
            || computed_time.is_some_and(|i| projection.contains(&i))
            // A follower compacts independently, so the leader's digest does not describe it.
            || cluster.may_fetch_from_followers()
            || topic.is_selective(cluster, parts)
        {
            return None;
        }

        let mut stored: HashMap<_, Vec<_>> = HashMap::new();
        for name in entries.into_iter().filter(|name| name.topic == topic_id) {
            stored
                .entry((name.partition, name.first_offset / CHUNK_OFFSETS))
                .or_default()
                .push(name);
        }

        let mut scan = CachedScan {
            cluster: cluster.clone(),
            topic: topic.clone(),
            store: Store::new(cache),
            chunks: parts.iter().flat_map(|part| chunks(*part)).collect(),
            projection: projection.to_vec(),
            cluster_hash,
            topic_id,
            declaration: hash(&format!("{FORMAT} {topic_id} {}", json!(source))),
            stored,
            first_digests: Vec::new(),
            digests_failed: AtomicBool::new(false),
        };

        scan.first_digests = scan.digests_from(0);
        scan.first_digests.iter().any(Option::is_some).then(|| Arc::new(scan))
    }

    pub fn chunk_count(&self) -> usize {
        self.chunks.len()
    }

    /// Divides the chunks among up to `threads` readers. `in_order` keeps each partition whole.
    pub fn shares(&self, threads: usize, in_order: bool) -> Vec<Range<usize>> {
        let (chunks, mut shares, mut start) = (&self.chunks, Vec::new(), 0);
        for end in 1..chunks.len() {
            let may_split = !in_order || chunks[end - 1].partition != chunks[end].partition;
            if may_split && end >= chunks.len() * (shares.len() + 1) / threads {
                shares.push(start..end);
                start = end;
            }
        }
        shares.push(start..chunks.len());
        shares
    }

    /// The mean size of the first records, if they are cached.
    pub fn row_bytes(&self) -> Option<usize> {
        let entry = self.entries(self.chunks[0], self.first_digests[0]?).next()?;
        entry.summary().payload_bytes.checked_div(entry.summary().records)
    }

    /// The digests of one or more chunks from index `first` on.
    pub(super) fn digests_from(&self, first: usize) -> Vec<Option<RangeDigest>> {
        if first < self.first_digests.len() {
            return self.first_digests[first..].to_vec();
        }
        self.digests(&self.chunks[first..self.chunks.len().min(first + DIGESTS_PER_REQUEST)])
    }

    /// A chunk without a digest is fetched, and the fetch reports any lasting error, such as a
    /// missing ACL.
    pub(super) fn digests(&self, chunks: &[PartitionRange]) -> Vec<Option<RangeDigest>> {
        let topic = &self.topic.source.topic;
        if !self.digests_failed.load(Relaxed) {
            match self.cluster.digests(topic, chunks) {
                Ok(digests) => return digests.into_iter().map(Result::ok).collect(),
                Err(error) => tracing::debug!(topic, %error, "reading without the scan cache"),
            }
            self.digests_failed.store(true, Relaxed);
        }
        vec![None; chunks.len()]
    }

    /// The current entries of a chunk that have the projected columns. Deletes the entries of its
    /// earlier contents, such as records that compaction has removed.
    pub(super) fn entries(
        &self,
        chunk: PartitionRange,
        digest: RangeDigest,
    ) -> impl Iterator<Item = Entry> {
        let (own, version) = self.identify(chunk, digest);
        let mut names = vec![own];
        for name in
            self.stored.get(&(chunk.partition, chunk.from / CHUNK_OFFSETS)).into_iter().flatten()
        {
            if name.records != own.records {
                self.store.cache.remove(&name.to_string());
            } else if *name != own {
                names.push(*name);
            }
        }
        names.into_iter().filter_map(move |name| {
            let (file, bytes) = self.store.open(&name.to_string())?;
            let entry = Entry::open(file, bytes)?;
            let summary = entry.summary();
            // A record that is unreadable in one projection may be readable in another.
            let applies = summary.columns == self.projection
                || summary.unreadable.is_empty()
                    && self.projection.iter().all(|c| summary.columns.contains(c));
            (applies && summary.version == version).then_some(entry)
        })
    }

    /// The file name and version of the projection's entry.
    pub(super) fn identify(
        &self,
        chunk: PartitionRange,
        digest: RangeDigest,
    ) -> (EntryName, String) {
        let records = json!([chunk.partition, chunk.from, chunk.end, digest.hash]).to_string();
        let name = EntryName {
            cluster: self.cluster_hash,
            topic: self.topic_id,
            partition: chunk.partition,
            first_offset: chunk.from,
            records: short_hash(&records),
            columns: short_hash(&format!("{} {}", self.declaration, json!(self.projection))),
        };
        (name, hash(&format!("{} {records}", self.declaration)))
    }
}

fn hash(text: &str) -> String {
    format!("{:x}", Sha256::digest(text))
}

fn chunks(mut rest: PartitionRange) -> impl Iterator<Item = PartitionRange> {
    std::iter::from_fn(move || {
        let from = rest.from;
        rest.from = rest.end.min((from / CHUNK_OFFSETS + 1).saturating_mul(CHUNK_OFFSETS));
        (from < rest.end).then_some(PartitionRange { from, end: rest.from, ..rest })
    })
}
