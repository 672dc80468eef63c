//! Divides a scan into chunks, and finds the cache entry that matches a chunk's digest.

use super::entry::Entry;
use super::store::{ScanCache, Store};
use crate::scan::{Cluster, PartitionRange, Topic};
use sha2::{Digest, Sha256};
use std::ops::Range;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use wellhead_base::TopicId;
use wellhead_client::admin::RangeDigest;
use wellhead_streams::plan::SourceKind;

/// Entries of other releases are never read. Within a release, increase the number when the file
/// format or a decoder's output changes.
const FORMAT: (&str, u32) = (env!("CARGO_PKG_VERSION"), 1);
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
    /// The columns of an entry that serves all queries.
    pub(super) all_columns: Vec<usize>,
    /// Whether a miss stores `all_columns` instead of the projection.
    pub(super) stores_all: AtomicBool,
    /// A hash of the topic's id and declaration.
    declaration: Sha256,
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
        {
            return None;
        }
        let excluded = [computed_time, metadata_column("_topic")];
        let mut scan = CachedScan {
            cluster: cluster.clone(),
            topic: topic.clone(),
            store: Store::new(cache),
            chunks: parts.iter().flat_map(|part| chunks(*part)).collect(),
            projection: projection.to_vec(),
            all_columns: (0..topic.fields().len())
                .filter(|i| !excluded.contains(&Some(*i)))
                .collect(),
            stores_all: AtomicBool::new(false),
            declaration: Sha256::new_with_prefix(format!("{FORMAT:?} {topic_id:?} {source:?}")),
            first_digests: Vec::new(),
            digests_failed: AtomicBool::new(false),
        };
        scan.first_digests = scan.digests_from(0);
        let sample = scan.chunks.iter().zip(&scan.first_digests);
        let (sample_bytes, sample_offsets) = sample
            .filter_map(|(c, digest)| Some(((*digest)?.stored_bytes as f64, c.end - c.from)))
            .reduce(|a, b| (a.0 + b.0, a.1 + b.1))?;
        let bytes = (sample_bytes * offsets as f64 / sample_offsets as f64) as u64;
        let is_covered = projection.iter().all(|c| scan.all_columns.contains(c));
        scan.stores_all.store(is_covered && bytes <= scan.store.scan_bytes_max(), Relaxed);
        Some(Arc::new(scan))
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

    /// The current entries of a chunk: that of all columns, then that of the projection.
    pub(super) fn entries(
        &self,
        chunk: PartitionRange,
        digest: RangeDigest,
    ) -> impl Iterator<Item = Entry> {
        [&self.all_columns, &self.projection].into_iter().filter_map(move |columns| {
            let (name, version) = self.identify(chunk, digest, columns);
            let (file, bytes) = self.store.open(&name)?;
            let entry = Entry::open(file, bytes)?;
            // A record that is unreadable in one projection may be readable in another.
            let applies = entry.summary().unreadable.is_empty() || *columns == self.projection;
            (applies && entry.summary().version == version).then_some(entry)
        })
    }

    /// An entry's file name and version. A chunk that grows or changes replaces its file.
    pub(super) fn identify(
        &self,
        chunk: PartitionRange,
        digest: RangeDigest,
        columns: &[usize],
    ) -> (String, String) {
        let slot = (chunk.partition, chunk.from / CHUNK_OFFSETS, columns);
        let name = self.declaration.clone().chain_update(format!("{slot:?}"));
        let version = name.clone().chain_update(format!("{chunk:?}")).chain_update(digest.hash);
        (format!("{:x}", name.finalize()), format!("{:x}", version.finalize()))
    }
}

fn chunks(mut rest: PartitionRange) -> impl Iterator<Item = PartitionRange> {
    std::iter::from_fn(move || {
        let from = rest.from;
        rest.from = rest.end.min((from / CHUNK_OFFSETS + 1).saturating_mul(CHUNK_OFFSETS));
        (from < rest.end).then_some(PartitionRange { from, end: rest.from, ..rest })
    })
}
