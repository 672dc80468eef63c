//! Deletes the cached copies of records that a cluster has deleted.

use super::ScanCache;
use super::name::{EntryName, short_hash};
use std::collections::{HashMap, HashSet};
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{Admin, TopicPartition};

/// An unavailable partition of another topic must not hold up a query. The next purge retries it.
const OFFSETS_TIMEOUT: Duration = Duration::from_secs(2);

/// Purges the user's cache directory, even if the cache is off. Without files it sends no request.
pub fn purge(admin: &Admin, timeout: Duration) {
    if let Ok(Some(cache)) = ScanCache::detect(Some(true), &[])
        && !cache.sweep().is_empty()
        && let Err(error) = cache.purge(admin, timeout)
    {
        tracing::warn!(%error, "the scan cache may still hold deleted records");
    }
}

impl ScanCache {
    /// Deletes the entries of topics that are gone or hidden from this user, and those that begin
    /// before their log. Returns the cluster's hash and its remaining entries.
    pub(super) fn purge(&self, admin: &Admin, timeout: Duration) -> Result<(u64, Vec<EntryName>)> {
        // Listed first: an entry of a topic that is created after the request would look deleted.
        let mut entries = self.sweep();
        let metadata = admin.metadata(None, timeout)?;
        let cluster = short_hash(metadata.cluster_id.as_deref().unwrap_or_default());
        entries.retain(|entry| entry.cluster == cluster);
        let topics: HashMap<_, _> = metadata.topics.iter().map(|t| (t.id, &*t.name)).collect();
        let partition_of =
            |e: &EntryName| Some(TopicPartition::new(*topics.get(&e.topic)?, e.partition));
        let partitions: HashSet<_> = entries.iter().filter_map(partition_of).collect();
        let specs: Vec<_> = partitions.into_iter().map(|p| (p, OffsetSpec::Earliest)).collect();
        let starts = admin.list_offsets(&specs, false, OFFSETS_TIMEOUT).unwrap_or_default();
        let starts: HashMap<_, _> =
            starts.into_iter().filter_map(|(p, start)| Some((p, start.ok()?.offset))).collect();
        entries.retain(|entry| {
            let is_current = partition_of(entry)
                .is_some_and(|p| starts.get(&p).is_none_or(|start| *start <= entry.first_offset));
            if !is_current {
                self.remove(&entry.to_string());
            }
            is_current
        });
        Ok((cluster, entries))
    }
}
