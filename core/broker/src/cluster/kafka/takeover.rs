//! How the metadata of a cluster move from Apache Kafka's controllers to nodes of ours. Owns: what
//! a broker under those controllers keeps of the metadata when it stops, and what must be so before
//! it begins a quorum with that. Does not own: the quorum.
//!
//! Two sides must never decide for one cluster. So the operator says that it is to be
//! (`wellhead.kafka.takeover`), none of the controllers may answer any more, and no other broker
//! may know more of what they decided than this one. Those that still run acknowledge nothing
//! meanwhile that this one would have to have: they cannot take it out of any ISR without a
//! controller.

use super::{CONTROLLERS, KafkaNodes, PROPERTY, TAKEOVER};
use crate::cluster::Membership;
use crate::cluster::publisher::MetadataPublisher;
use crate::config::Config;
use crate::inter_broker::links::{ConnectionPool, Lane, LinkError, NodeAddress};
use crate::inter_broker::secret_file;
use crate::local::LocalNode;
use std::collections::BTreeSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::Duration;
use tokio::runtime::Handle;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_base::limits::METADATA_SNAPSHOT_BYTES_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_quorum::{ReplicatedState as _, is_initialized};
use wellhead_wire::messages::{ApiVersionsRequest, MetadataRequest};

/// `kafka-OFFSET-EPOCH.checkpoint`; the quorum clears such files away when it has a snapshot of its
/// own.
const PREFIX: &str = "kafka-";
const SUFFIX: &str = ".checkpoint";
/// Whoever runs answers within this time.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// Where the metadata end that were kept: the offset of the next record, and an epoch that is not
/// below any record's.
pub type SnapshotId = (i64, i32);

fn io(e: &std::io::Error) -> Error {
    Error::new(Code::FS, format!("the metadata that Apache Kafka's controllers left here: {e}"))
}

/// What is kept in this directory.
fn saved_snapshots(disk: &dyn Disk, dir: &Path) -> std::io::Result<Vec<(SnapshotId, PathBuf)>> {
    let read = |path: PathBuf| {
        let name = path.file_name()?.to_str()?;
        let (offset, epoch) = name.strip_prefix(PREFIX)?.strip_suffix(SUFFIX)?.split_once('-')?;
        Some(((offset.parse().ok()?, epoch.parse().ok()?), dir.join(name)))
    };
    let mut all: Vec<(SnapshotId, PathBuf)> = disk
        .read_dir(dir)?
        .into_iter()
        .filter_map(|(path, is_dir)| (!is_dir).then(|| read(path)).flatten())
        .collect();
    all.sort();
    Ok(all)
}

/// At the orderly end of a broker under Apache Kafka's controllers. Blocks on the disk.
pub(in crate::cluster) fn save_snapshot(local: &LocalNode, epoch: u64) -> Result<()> {
    let (disk, dir) = (local.metadata.disk(), local.dirs.metadata().0.path());
    let (offset, bytes) = (local.metadata.applied() + 1, local.metadata.snapshot()?);
    let name = format!("{PREFIX}{offset:020}-{epoch:010}{SUFFIX}");
    let part = dir.join(format!("{name}.part"));
    let written = (|| {
        let file = disk.open(&part, OpenMode::Create)?;
        file.set_len(0)?;
        file.write_all_at(&bytes, 0)?;
        file.sync_data()?;
        disk.rename(&part, &dir.join(&name))?;
        disk.sync_dir(dir)
    })();
    written.map_err(|e| io(&e))
}

/// It follows the controllers again: what was kept is old. Blocks on the disk.
pub(in crate::cluster) fn delete_snapshots(local: &LocalNode) -> Result<()> {
    let (disk, dir) = (local.metadata.disk(), local.dirs.metadata().0.path());
    saved_snapshots(&**disk, dir)
        .and_then(|all| all.iter().try_for_each(|(_, path)| disk.remove_file(path)))
        .map_err(|e| io(&e))
}

/// Before the node opens its directory, where the operator wants it to take over. From then on the
/// controllers are none of its business. Blocks.
pub(in crate::cluster) fn prepare(
    dir: &Path,
    disk: &dyn Disk,
    config: &mut Config,
    runtime: &Handle,
) -> Result<()> {
    if is_initialized(disk, dir) {
        tracing::warn!(
            "the metadata are this cluster's own already: {TAKEOVER}, {CONTROLLERS} and {PROPERTY} \
             have no effect here and can go"
        );
        clear_kafka_config(config);
        return Ok(());
    }
    let Some((end, _)) = saved_snapshots(disk, dir).map_err(|e| io(&e))?.pop() else {
        return Err(Error::invalid_arg(format!(
            "{} has no metadata to take over: they are kept when a broker under Apache Kafka's \
             controllers is stopped in order. Start it without {TAKEOVER} while the controllers \
             run, then stop the controllers, and this broker with SIGTERM",
            dir.display()
        )));
    };
    let (at, unchecked) = (config.kafka_controllers.clone(), config.text(TAKEOVER) == "unchecked");
    let (done, wait) = std::sync::mpsc::sync_channel(1);
    runtime.spawn(async move {
        let answers = async {
            let links = ConnectionPool::to_kafka()?;
            for (i, address) in at.iter().enumerate() {
                let place = NodeAddress { node: -2 - i as i32, addresses: vec![address.clone()] };
                match links
                    .request(&place, Lane::Control, &ApiVersionsRequest::default(), 0, REQUEST_TIMEOUT)
                    .await
                {
                    // Nobody listens there any more.
                    Err(LinkError::Refused(_)) => {}
                    // It may be off, or this node cut off from it: only the operator knows.
                    Err(LinkError::Lost(_)) if unchecked => {}
                    Err(LinkError::Lost(reason)) => {
                        return Err(Error::invalid_arg(format!(
                            "Apache Kafka's controller at {address} is silent, and may still run \
                             ({reason}). If it is gone for good, take over with {TAKEOVER}=unchecked"
                        )));
                    }
                    Ok(_) | Err(LinkError::Authentication(_)) => {
                        return Err(Error::invalid_arg(format!(
                            "Apache Kafka's controller at {address} still runs, and two sides must \
                             not decide for one cluster: stop all controllers first"
                        )));
                    }
                }
            }
            Ok(())
        };
        let _ = done.send(answers.await);
    });
    wait.recv().map_err(|_| Error::new(Code::FAIL, "the runtime ended meanwhile"))??;
    secret_file::read_or_create(dir)?;
    config.takeover_snapshot = Some(end);
    clear_kafka_config(config);
    Ok(())
}

/// The controllers are gone. The nodes that were named with their addresses are ours, which prove
/// who they are from now on.
fn clear_kafka_config(config: &mut Config) {
    config.kafka_controllers.clear();
    config.kafka = KafkaNodes::default();
}

/// A broker that was under Apache Kafka's controllers, and is opened without them and without any
/// other cluster. Blocks on the disk.
pub(in crate::cluster) fn check_has_cluster(dir: &Path, disk: &dyn Disk) -> Result<()> {
    if is_initialized(disk, dir) || disk.exists(&dir.join(secret_file::NAME)) {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "the data directory {} belongs to a broker under Apache Kafka's controllers: name them by \
         {CONTROLLERS}. If they are stopped for good, set {TAKEOVER}=yes as well on one node; the \
         others join that one",
        dir.display()
    )))
}

/// Takes on what was kept, once no other broker knows more.
pub(in crate::cluster) async fn restore(
    membership: &Arc<Membership>,
    (offset, epoch): SnapshotId,
) -> Result<()> {
    let local = &membership.local;
    let (disk, dir) = (local.metadata.disk().clone(), local.dirs.metadata().0.path().to_owned());
    let path = dir.join(format!("{PREFIX}{offset:020}-{epoch:010}{SUFFIX}"));
    let read = || {
        let file = disk.open(&path, OpenMode::Read)?;
        let mut bytes = vec![0; file.len()?.min(METADATA_SNAPSHOT_BYTES_MAX) as usize];
        file.read_exact_at(&mut bytes, 0)?;
        Ok(bytes)
    };
    let bytes = local.blocking.in_place(read).map_err(|e| io(&e))?;
    MetadataPublisher(Arc::downgrade(membership))
        .restore(offset, &bytes)
        .map_err(|reason| Error::new(Code::FS, format!("{}: {reason}", path.display())))?;
    if local.config.text(TAKEOVER) == "unchecked" {
        return Ok(());
    }
    let others: Vec<NodeAddress> = local
        .metadata
        .image()
        .nodes()
        .filter(|b| b.id != local.node_id() && !b.fenced)
        .map(NodeAddress::of_broker)
        .collect();
    let partitions = local
        .metadata
        .image()
        .topics()
        .flat_map(|t| (0..).zip(&t.partitions).map(|(i, p)| state(t.id, i, p.leader_epoch, &p.isr)))
        .collect();
    let links = ConnectionPool::to_kafka()?;
    for other in others {
        check_agreement(&links, &other, &partitions).await?;
    }
    Ok(())
}

/// Who has what was acknowledged: a topic's id and partition, its leader epoch and ISR.
type PartitionState = (TopicId, i32, i32, Vec<i32>);

fn state(topic: TopicId, partition: i32, epoch: i32, isr: &[i32]) -> PartitionState {
    let mut isr = isr.to_vec();
    isr.sort_unstable();
    (topic, partition, epoch, isr)
}

/// The same, as another broker knows it.
async fn fetch_partition_states(
    links: &ConnectionPool,
    other: &NodeAddress,
) -> std::result::Result<BTreeSet<PartitionState>, String> {
    let all = MetadataRequest {
        topics: None,
        allow_auto_topic_creation: false,
        ..MetadataRequest::default()
    };
    let response = links
        .request(other, Lane::Control, &all, 12, REQUEST_TIMEOUT)
        .await
        .map_err(|e| e.to_string())?;
    let partitions = response.topics.iter().flat_map(|t| {
        t.partitions
            .iter()
            .map(|p| state(t.topic_id, p.partition_index, p.leader_epoch, &p.isr_nodes))
    });
    Ok(partitions.collect())
}

/// The controllers write something twice a second, also when nothing happens, so that one broker
/// has often heard of a later record than another. It matters only where their partitions are not
/// the same.
async fn check_agreement(
    links: &ConnectionPool,
    other: &NodeAddress,
    partitions: &BTreeSet<PartitionState>,
) -> Result<()> {
    let id = other.node;
    match fetch_partition_states(links, other).await {
        Ok(theirs) if theirs == *partitions => Ok(()),
        Ok(_) => Err(Error::invalid_arg(format!(
            "node {id} knows other leaders or replicas in sync than this one, and the later state \
             must go on. If this node was stopped last, or node {id} was cut off from the \
             controllers, take over with {TAKEOVER}=unchecked; else let node {id} do it, and this \
             one join it"
        ))),
        Err(reason) => Err(Error::invalid_arg(format!(
            "node {id} may know a later state than this one, and does not tell ({reason}). If it is \
             gone for good, or was stopped before this one, take over with {TAKEOVER}=unchecked"
        ))),
    }
}
