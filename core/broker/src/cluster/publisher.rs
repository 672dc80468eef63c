//! Applies committed metadata to this node (Kafka's `BrokerMetadataPublisher`), and carries the
//! quorum's Raft messages.

use super::{Membership, roles};
use crate::inter_broker::links::{Lane, LinkError, NodeAddress};
use crate::local::LocalNode;
use crate::metadata::{replay_batches, verify_snapshot};
use bytes::Bytes;
use futures_core::future::BoxFuture;
use std::io;
use std::sync::{Arc, Weak};
use std::time::Duration;
use wellhead_quorum::{Member, Peers, ReplicatedState as Committed};
use wellhead_record::BatchRef;
use wellhead_state::image::{ImageLoader, MetadataEntry, MetadataImage, Record, decode};

/// The largest decompressed metadata batch.
const BATCH_BYTES_MAX: usize = 256 << 20;

/// The quorum's state machine and transport.
pub(crate) struct MetadataPublisher(pub Weak<Membership>);

impl MetadataPublisher {
    fn membership(&self) -> Result<Arc<Membership>, String> {
        self.0.upgrade().ok_or_else(|| "the node is closed".to_owned())
    }
}

impl Committed for MetadataPublisher {
    fn restore(&self, offset: i64, snapshot: &[u8]) -> Result<(), String> {
        let membership = self.membership()?;
        let local = &membership.local;
        let settings = local.metadata.image().settings().clone();
        let mut replay = ImageLoader::for_cluster(MetadataImage::new(settings));
        if replay_batches(snapshot, 0, &mut replay)? != snapshot.len() {
            return Err("a snapshot ends in the middle of a batch".to_owned());
        }
        let image = replay.finish().map_err(|e| e.to_string())?;
        if membership.cluster().is_none() {
            local.metadata.install(image, offset - 1);
            return Ok(());
        }
        // A snapshot has no records for topics that were deleted before it.
        let gone = roles::deleted_topics(local, &image);
        local.metadata.install(image, offset - 1);
        local.config.apply_dynamic(&local.metadata.image());
        local.upgrade_data_format();
        membership.deferred_deletions.lock().extend(gone);
        if is_current(local) {
            local.blocking.in_place(|| reconcile_files(&membership))?;
        }
        roles::assign_all(&membership);
        Ok(())
    }

    fn replay(&self, batch: &BatchRef<'_>) -> Result<(), String> {
        let mut pending = None;
        let records = committed_records(batch, &mut pending)?;
        if pending.is_some() {
            return Err("unexpected metadata transaction in the quorum's log".to_owned());
        }
        self.publish(records, batch.last_offset())
    }

    fn verify(&self, snapshot: &[u8]) -> Result<(), String> {
        verify_snapshot(snapshot)
    }

    fn snapshot(&self) -> Result<Vec<u8>, String> {
        self.membership()?.local.metadata.snapshot().map_err(|e| e.to_string())
    }
}

impl MetadataPublisher {
    /// Applies committed records to the image and then to the local replicas.
    pub(super) fn publish(&self, records: Vec<Record>, last_offset: i64) -> Result<(), String> {
        let membership = self.membership()?;
        let local = &membership.local;
        if membership.cluster().is_none() {
            // Replay at startup: an old deletion must not touch current files. `Cluster::open`
            // assigns the roles afterwards.
            local.metadata.apply(records)?;
            local.metadata.set_applied(last_offset);
            return Ok(());
        }
        let new = roles::new_local_replicas(local, &records);
        let was_current = is_current(local);
        if was_current && !new.is_empty() {
            // Files from an interrupted deletion must not be mistaken for the new partition's.
            local
                .blocking
                .in_place(|| local.dirs.set_aside_mismatched(&new))
                .map_err(|e| e.to_string())?;
        } else if !new.is_empty() {
            let lacking = new.into_iter().filter(|(t, p, _)| local.dirs.lacks_topic_id(t, *p));
            local.blocking.in_place(|| membership.unidentified.lock().extend(lacking));
        }
        let applied = local.metadata.apply(records)?;
        local.metadata.set_applied(last_offset);
        membership.settings_changed(&applied);
        if !was_current {
            membership.deferred_deletions.lock().extend(applied.removed);
            if is_current(local) {
                local.blocking.in_place(|| reconcile_files(&membership))?;
            }
        } else if !applied.removed.is_empty() {
            // The next batch may create a topic with the same name.
            local.blocking.in_place(|| local.delete_files(&applied.removed));
        }
        roles::assign_changed(&membership, &applied.records);
        Ok(())
    }
}

/// Whether the image is at least as new as the partition files. That is certain only once it has
/// the registration of this process: a node that lost metadata replays history that its files are
/// past, such as the deletion of a topic whose name is in use again.
fn is_current(local: &LocalNode) -> bool {
    local.is_current(&local.metadata.image())
}

/// Applies the deferred deletions, and sets aside folders that have a current topic's name but
/// another topic id. Blocks on the disk.
fn reconcile_files(membership: &Membership) -> Result<(), String> {
    let local = &membership.local;
    let mut deleted = std::mem::take(&mut *membership.deferred_deletions.lock());
    deleted.retain(|(_, id, _)| local.metadata.image().topic_by_id(*id).is_none());
    // A folder without a topic id may belong to the deleted topic, or to the one with its name.
    let unidentified = std::mem::take(&mut *membership.unidentified.lock());
    let reused = unidentified.into_iter().filter_map(|(name, partition, replayed)| {
        let current = local.topic(&name)?.id;
        (current != replayed).then_some((name, partition, current))
    });
    local.dirs.set_aside_mismatched(&reused.collect::<Vec<_>>()).map_err(|e| e.to_string())?;
    local.delete_files(&deleted);
    let current_id = |name: &str| local.topic(name).map(|topic| topic.id);
    let stale = local.dirs.find_strays(|name, _, id| current_id(name).is_none_or(|c| c == id));
    let with_id =
        |(name, partition): (String, i32)| current_id(&name).map(|id| (name, partition, id));
    let stale: Vec<_> = stale.into_iter().filter_map(with_id).collect();
    local.dirs.set_aside_mismatched(&stale).map_err(|e| e.to_string())
}

/// Decodes a batch. The records of a metadata transaction (KIP-868) stay in `pending` until it
/// ends.
pub(super) fn committed_records(
    batch: &BatchRef<'_>,
    pending: &mut Option<Vec<Record>>,
) -> Result<Vec<Record>, String> {
    let (mut out, mut scratch) = (Vec::new(), Vec::new());
    if batch.is_control() {
        return Ok(out);
    }
    for record in batch.records(&mut scratch, BATCH_BYTES_MAX).map_err(|e| e.to_string())? {
        let record = record.map_err(|e| e.to_string())?;
        match decode(record.value.unwrap_or_default()).map_err(|e| e.to_string())? {
            MetadataEntry::Record(r) => pending.as_mut().unwrap_or(&mut out).push(r),
            MetadataEntry::Begin => *pending = Some(Vec::new()),
            MetadataEntry::End => out.extend(pending.take().unwrap_or_default()),
            MetadataEntry::Abort => *pending = None,
            MetadataEntry::Unsupported { present: false, .. } => {}
            MetadataEntry::Ignored => {}
            other @ MetadataEntry::Unsupported { .. } => {
                return Err(format!("this version does not support the metadata record {other:?}"));
            }
        }
    }
    Ok(out)
}

impl Peers for MetadataPublisher {
    fn send(
        &self,
        to: &Member,
        request: Bytes,
        waits: bool,
        within: Duration,
    ) -> BoxFuture<'static, io::Result<Bytes>> {
        let (membership, to) = (self.0.upgrade(), to.clone());
        Box::pin(async move {
            let gone = || io::Error::new(io::ErrorKind::NotConnected, "the cluster is not open");
            let cluster =
                membership.as_ref().and_then(|m| m.cluster().cloned()).ok_or_else(gone)?;
            // A node announces a new address at admission, but can register it only after the
            // controller has reached it.
            let status = cluster.quorum.status();
            let now = status.members().find(|m| m.number() == to.number()).unwrap_or(&to);
            let mut address = NodeAddress::of_member(now);
            address.addresses.splice(0..0, cluster.changed_addresses(now));
            drop(membership);
            let lane = if waits { Lane::Entries } else { Lane::Votes };
            cluster.links.send_raft(&address, lane, request, within).await.map_err(|e| match e {
                LinkError::Refused(reason) => {
                    io::Error::new(io::ErrorKind::ConnectionRefused, reason)
                }
                LinkError::Authentication(reason) => {
                    io::Error::new(io::ErrorKind::PermissionDenied, reason)
                }
                LinkError::Lost(reason) => io::Error::new(io::ErrorKind::TimedOut, reason),
            })
        })
    }
}
