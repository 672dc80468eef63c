//! Divides a scan into chunks, and finds the entry or summary that matches a chunk's digest.

use super::entry::{Entry, Summary};
use super::memory;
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
use wellhead_client::TopicPartition;
use wellhead_client::admin::RangeDigest;
use wellhead_streams::run::selection::has_key_index;
use wellhead_streams_plan::SourceKind;

/// Entries of other releases are never read. Within a release, increase the number when the file
/// format or a decoder's output changes.
const FORMAT: &str = concat!(env!("CARGO_PKG_VERSION"), " 6");
/// Chunks end at multiples of this, so that appends and retention change only the outer ones.
const CHUNK_OFFSETS: i64 = 32_768;
/// The length of chunks that are fetched again and again: those at the growing end of a partition,
/// and all of a scan without a directory. It bounds the records that are fetched in vain.
const SHORT_CHUNK_OFFSETS: i64 = CHUNK_OFFSETS / 8;
/// Bounds the list of chunks. A longer scan is not cached.
const SCAN_CHUNKS_MAX: i64 = 1 << 18;
/// Shorter partitions are faster to fetch together than to look up one by one.
const MEAN_PARTITION_OFFSETS_MIN: i64 = 1024;
/// The same without a directory, where the last chunk of a partition is usually fetched.
const MEAN_PARTITION_OFFSETS_MIN_IN_MEMORY: i64 = 2 * SHORT_CHUNK_OFFSETS;
/// A reader requests the digests of so many offsets at once. Its consumer then has to start again.
const DIGESTED_OFFSETS_MAX: i64 = 1 << 20;
/// The broker's limit.
const DIGESTS_PER_REQUEST: usize = 32;

/// A scan of some columns of a stream by chunks. Its threads share it.
#[derive(Debug)]
pub struct CachedScan {
    pub(super) cluster: Cluster,
    pub(super) topic: Arc<Topic>,
    /// None: the cache is off, and only summaries are kept, in memory.
    pub(super) store: Option<Store>,
    chunk_offsets: i64,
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
    /// Returns None if the scan can neither use a cache nor skip chunks. Blocks on the brokers.
    pub fn plan<'a>(
        cache: impl Into<Option<&'a ScanCache>>,
        cluster: &Cluster,
        topic: &Arc<Topic>,
        (topic_id, parts): (TopicId, &[PartitionRange]),
        projection: &[usize],
    ) -> Option<Arc<CachedScan>> {
        let cache = cache.into();
        let (cluster_hash, entries) = match cache {
            Some(cache) => cache.purge(&cluster.admin, cluster.timeout).ok()?,
            None if topic.time_conditions.is_empty() => return None,
            None => Default::default(),
        };
        let (chunk_offsets, mean_offsets_min) = match cache {
            Some(_) => (CHUNK_OFFSETS, MEAN_PARTITION_OFFSETS_MIN),
            None => (SHORT_CHUNK_OFFSETS, MEAN_PARTITION_OFFSETS_MIN_IN_MEMORY),
        };

        let source = &topic.source;
        let offsets = parts.iter().map(|p| p.end - p.from).fold(0, i64::saturating_add);
        let offsets_min = mean_offsets_min * parts.len().max(1) as i64;
        let metadata_column = |name| topic.find(name).filter(|i| *i >= topic.declared());
        // An expression may depend on the clock.
        let computed_time = metadata_column("_timestamp")
            .filter(|_| source.time.as_ref().is_some_and(|time| topic.find(time).is_none()));
        if source.kind != SourceKind::Stream
            || !(offsets_min..chunk_offsets * SCAN_CHUNKS_MAX).contains(&offsets)
            || computed_time.is_some_and(|i| projection.contains(&i))
            // A follower compacts independently, so the leader's digest does not describe it.
            || cluster.may_fetch_from_followers()
            || topic.is_selective(cluster, parts)
        {
            return None;
        }

        // An erasure could not reach the files, so an event store has only summaries in memory.
        let tp = TopicPartition::new(&*source.topic, parts.first().map_or(0, |p| p.partition));
        if cache.is_some() && has_key_index(&cluster.admin, &tp, cluster.timeout) {
            return Self::plan(None, cluster, topic, (topic_id, parts), projection);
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
            store: cache.map(Store::new),
            chunk_offsets,
            chunks: parts.iter().flat_map(|part| chunks(*part, chunk_offsets)).collect(),
            projection: projection.to_vec(),
            cluster_hash,
            topic_id,
            declaration: hash(&format!("{FORMAT} {topic_id} {}", json!(source))),
            stored,
            first_digests: Vec::new(),
            digests_failed: AtomicBool::new(false),
        };

        scan.first_digests =
            scan.digests(&scan.chunks[..scan.chunks.len().min(DIGESTS_PER_REQUEST)]);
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
        let (chunk, digest) = (self.chunks[0], self.first_digests[0]?);
        let mean = |summary: &Summary| summary.payload_bytes.checked_div(summary.records);
        match self.remembered(chunk, digest) {
            Some(summary) => mean(&summary),
            None => mean(self.entries(chunk, digest).next()?.summary()),
        }
    }

    /// The digests of one or more chunks from the start of `indexes` on.
    pub(super) fn next_digests(&self, indexes: Range<usize>) -> Vec<Option<RangeDigest>> {
        assert!(!indexes.is_empty());
        let count = indexes.len().min((DIGESTED_OFFSETS_MAX / self.chunk_offsets) as usize);
        let known = self.first_digests.iter().skip(indexes.start).take(count);
        let mut digests: Vec<_> = known.copied().collect();
        digests.extend(self.digests(&self.chunks[indexes][digests.len()..count]));
        digests
    }

    /// A chunk without a digest is fetched, and the fetch reports any lasting error, such as a
    /// missing ACL.
    pub(super) fn digests(&self, chunks: &[PartitionRange]) -> Vec<Option<RangeDigest>> {
        chunks.chunks(DIGESTS_PER_REQUEST).flat_map(|some| self.request_digests(some)).collect()
    }

    fn request_digests(&self, chunks: &[PartitionRange]) -> Vec<Option<RangeDigest>> {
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

    /// The current summary of a chunk, if the cache is off and this process has read the chunk.
    pub(super) fn remembered(
        &self,
        chunk: PartitionRange,
        digest: RangeDigest,
    ) -> Option<Arc<Summary>> {
        let (name, version) = self.store.is_none().then(|| self.identify(chunk, digest))?;
        memory::get(&name).filter(|s| s.version == version && s.columns == self.projection)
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
        let nearby = self.stored.get(&(chunk.partition, chunk.from / CHUNK_OFFSETS));
        let start = chunk.from - chunk.from % SHORT_CHUNK_OFFSETS;
        for name in nearby.into_iter().flatten() {
            if name.records != own.records {
                // The others belong to the short chunks beside this one.
                let is_replaced = (start..chunk.end).contains(&name.first_offset);
                if let Some(store) = self.store.as_ref().filter(|_| is_replaced) {
                    store.cache.remove(&name.to_string());
                }
            } else if *name != own {
                names.push(*name);
            }
        }
        names.into_iter().filter_map(move |name| {
            let (file, bytes) = self.store.as_ref()?.open(&name.to_string())?;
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
    data_encoding::HEXLOWER.encode(&Sha256::digest(text))
}

/// Chunks that end at multiples of `offsets`, and then short ones for the rest.
fn chunks(mut rest: PartitionRange, offsets: i64) -> impl Iterator<Item = PartitionRange> {
    std::iter::from_fn(move || {
        let from = rest.from;
        let end = |length: i64| (from / length + 1).saturating_mul(length);
        let is_complete = end(offsets) <= rest.end;
        rest.from = if is_complete { end(offsets) } else { end(SHORT_CHUNK_OFFSETS).min(rest.end) };
        (from < rest.end).then_some(PartitionRange { from, end: rest.from, ..rest })
    })
}
