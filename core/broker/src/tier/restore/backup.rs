//! The metadata snapshot in the bucket: what a restore needs of the image, in KRaft's format.
//!
//! The controller uploads one within about a second of a change, and at shutdown, if the cluster
//! has a topic. It omits nodes and leaders, so elections cause no upload. Its bound on producer ids
//! rises in steps of ten million, and a restored cluster starts above it.

use super::super::Tier;
use super::super::fence::FenceAction;
use super::super::settings::{READ_ONLY, is_read_only};
use crate::config::remembered::limits;
use crate::metadata::{encode_snapshot, verify_snapshot};
use std::sync::atomic::Ordering::Relaxed;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::limits::DECOMPRESSED_BATCH_BYTES_MAX;
use wellhead_base::props::{Kind, broker};
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_record::Batches;
use wellhead_state::image::{self, MetadataEntry, MetadataImage, Partition, Record, Resource};
use wellhead_tier::restore::Snapshots;

/// How often the image is compared with the snapshot: at most, and at least. Its version ignores
/// reassignments.
const COMPARISON_INTERVAL_MIN: Duration = Duration::from_secs(1);
const COMPARISON_INTERVAL_MAX: Duration = Duration::from_secs(60);
/// The snapshot has a bound on the producer ids in use, which is at least this much too high. So it
/// rarely changes, and it also holds for the ids that were assigned after the last upload.
const PRODUCER_ID_STEP: i64 = 10_000_000;

pub(super) const TIERS_ALL: &str = "log.remote.storage.enable";
/// The state in a snapshot whose controller had that among its own properties.
pub(super) const TIERED_ALL: &str = "tier/all-topics";
/// The controller state with the cluster from which this one was restored.
pub(super) const RESTORED_FROM: &str = "tier/restored-from";

pub(super) struct Snapshot {
    pub records: Vec<Record>,
    pub uploaded_ms: i64,
}

/// What this node knows of the current snapshot.
#[derive(Default)]
pub(super) struct Uploaded {
    /// In another term, another controller may have replaced it.
    term: Option<u64>,
    records: Option<Vec<Record>>,
    /// The image's version at the last comparison, and its time.
    compared: Option<(u64, Instant)>,
}

impl Tier {
    /// Uploads a snapshot if the image has changed. Only the controller's round calls this.
    pub(in crate::tier) async fn back_up_metadata(&self, is_urgent: bool) -> Result<()> {
        let (local, mut last) = (&self.local, std::mem::take(&mut *self.restore.backup.lock()));
        // The empty target of a restore must not look like a second source.
        let is_wanted = |image: &MetadataImage| {
            (image.topics().len() > 0 || image.has_archives() || last.records.is_some())
                && !is_read_only(local, image)
        };
        if !self.has_connection || !is_wanted(&local.metadata.image()) {
            return Ok(());
        }
        let term = self.membership.cluster().and_then(|cluster| cluster.quorum.leader_term());
        if self.restore.checks_snapshot.swap(false, Relaxed) || last.term != term {
            last = Uploaded { term, ..Uploaded::default() };
        }
        let age = last.compared.map_or(Duration::MAX, |(_, at)| at.elapsed());
        if age >= COMPARISON_INTERVAL_MIN || is_urgent {
            let current = local.metadata.image_snapshot();
            if last.compared.is_none_or(|(version, _)| version != current.version)
                || age >= COMPARISON_INTERVAL_MAX
                || local.stopping()
            {
                let mut records = restorable(&current.image);
                records.extend(limits::records(&limits::in_effect(&local.config, &current.image)));
                if local.config.bool(TIERS_ALL) {
                    records.push(Record::controller_state(TIERED_ALL, Some("true".to_owned())));
                }
                if last.records.as_ref() != Some(&records) {
                    self.upload_snapshot(&records, last.records.is_none()).await.map_err(|e| {
                        Error::new(e.code, format!("cannot upload the metadata: {}", e.message()))
                    })?;
                }
                last.records = Some(records);
                last.compared = Some((current.version, Instant::now()));
            }
        }
        *self.restore.backup.lock() = last;
        Ok(())
    }

    /// Whether the snapshot in the bucket has an archive that this cluster has never heard of.
    pub(in crate::tier) async fn has_unknown_archive(&self) -> Result<bool> {
        let snapshots = Snapshots::list(&self.store).await?;
        let Some(Ok(snapshot)) = snapshots.read(|bytes| Ok(decode(bytes))).await? else {
            return Ok(false);
        };
        let own = self.local.metadata.image();
        let live = own.archives().map(|(_, archive)| archive.id);
        let known: Vec<TopicId> = live.chain(own.deleted_archives().map(|a| a.id)).collect();
        let uploaded = MetadataImage::restore(own.settings().clone(), &snapshot.records);
        Ok(uploaded.is_ok_and(|image| image.archives().any(|(_, a)| !known.contains(&a.id))))
    }

    /// Makes the next round compare the image with the bucket's snapshot.
    pub(in crate::tier) fn forget_snapshot(&self) {
        *self.restore.backup.lock() = Uploaded::default();
    }

    /// Uploads the snapshot again if it is missing or damaged. The round reports a failure.
    pub(in crate::tier) async fn check_snapshot(&self) {
        self.restore.checks_snapshot.store(true, Relaxed);
        self.control(true).await;
    }

    async fn upload_snapshot(&self, records: &[Record], may_exist: bool) -> Result<()> {
        let snapshots = Snapshots::list(&self.store).await?;
        if may_exist {
            match snapshots.read(decode).await {
                Ok(Some(snapshot)) if snapshot.records == records => return Ok(()),
                Ok(_) => {}
                Err(error) => tracing::warn!("the metadata is uploaded again: {}", error.message()),
            }
        }
        // A controller that was deposed before the listing fails here. One that is deposed after it
        // finds its number taken, or writes below its successor's.
        // The new token fences every copy that lacks these records.
        if !self.update_fence(FenceAction::Advance).await? {
            return Err(Error::code(Code::NOT_CONTROLLER));
        }
        snapshots.upload(encode_snapshot(records, self.local.clock.wall_ms())?.into()).await
    }
}

/// The image without nodes, leaders, delegation tokens and secrets.
fn restorable(image: &MetadataImage) -> Vec<Record> {
    let mut records = image.snapshot();
    records.retain_mut(|record| match record {
        Record::Partition { state, .. } => {
            let replicas = (0..state.target().len() as i32).collect();
            *state = Partition { replicas, ..Partition::default() };
            true
        }
        Record::Config { name, .. } if name.contains(".replication.throttled.") => false,
        Record::Config { resource: Resource::Broker(id), name, .. } => match id.as_str() {
            "" => is_restorable_config(name),
            MetadataImage::CONTROLLER_STATE => {
                name.starts_with("tier/topic/")
                    || name == RESTORED_FROM
                    || matches!(name.split('/').nth(2), Some("schema" | "purpose" | "factor"))
            }
            _ => false,
        },
        Record::Topic { .. }
        | Record::Config { .. }
        | Record::Acl { .. }
        | Record::User { .. }
        | Record::Quota { .. } => true,
        _ => false,
    });
    let next = (image.next_producer_id() / PRODUCER_ID_STEP + 2).saturating_mul(PRODUCER_ID_STEP);
    records.push(Record::ProducerIds { broker: -1, broker_epoch: -1, next });
    records
}

/// Listeners and their credentials belong to the nodes.
fn is_restorable_config(name: &str) -> bool {
    name != READ_ONLY
        && !["ssl.", "sasl.", "listener"].iter().any(|prefix| name.starts_with(prefix))
        && broker::find(name).is_some_and(|property| !matches!(property.kind, Kind::Secret))
}

pub(super) fn decode(bytes: &[u8]) -> Result<Snapshot, String> {
    verify_snapshot(bytes)?;
    let (mut records, mut uploaded_ms, mut scratch) = (Vec::new(), 0, Vec::new());
    for batch in Batches::new(bytes).map_while(Result::ok).filter(|batch| !batch.is_control()) {
        uploaded_ms = batch.max_timestamp();
        let values = batch.records(&mut scratch, DECOMPRESSED_BATCH_BYTES_MAX);
        for record in values.map_err(|e| e.to_string())? {
            let value = record.map_err(|e| e.to_string())?.value.unwrap_or_default();
            match image::decode(value).map_err(|e| e.to_string())? {
                MetadataEntry::Record(record) => records.push(record),
                _ => return Err("it has a record that this version does not know".to_owned()),
            }
        }
    }
    Ok(Snapshot { records, uploaded_ms })
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_state::image::{GroupDefaults, ImageSettings, Token};

    #[test]
    fn a_snapshot_has_no_secrets_and_ignores_elections() {
        let config = |broker: &str, name: &str| Record::Config {
            resource: Resource::Broker(broker.to_owned()),
            name: name.to_owned(),
            value: Some("1".to_owned()),
        };
        let id = TopicId([7; 16]);
        let image = |leader: i32, next: i64| {
            let state = Partition { replicas: [4, 5].into(), leader, ..Partition::default() };
            let token = Token {
                owner: "User:ann".to_owned(),
                requester: "User:ann".to_owned(),
                renewers: Vec::new(),
                issued_ms: 0,
                expires_ms: 1,
                max_ms: 1,
            };
            let records = [
                Record::Topic { name: "t".to_owned(), id },
                Record::Partition { topic: id, partition: 0, state },
                config("", "log.retention.ms"),
                config("", READ_ONLY),
                config("", "ssl.keystore.key"),
                config("", "listener.name.a.plain.sasl.jaas.config"),
                config("4", "log.retention.ms"),
                Record::Token { id: "token".to_owned(), token },
                Record::ProducerIds { broker: 4, broker_epoch: 1, next },
            ];
            let settings = ImageSettings {
                cluster_id: "c".to_owned(),
                node_id: 4,
                default_partitions: 1,
                default_replication_factor: Some(1),
                is_min_isr_configured: true,
                groups: GroupDefaults::default(),
            };
            MetadataImage::restore(settings, &records).unwrap()
        };
        let records = restorable(&image(4, 1000));
        assert_eq!(records, restorable(&image(5, 2000)));
        assert_eq!(records.len(), 4, "{records:?}");
        assert_eq!(records[2], config("", "log.retention.ms"));

        let mut bytes = encode_snapshot(&records, 9).unwrap();
        let read = decode(&bytes).unwrap();
        assert_eq!((read.records, read.uploaded_ms), (records, 9));
        bytes.pop();
        assert!(decode(&bytes).is_err());
    }
}
