//! Moves a cluster's metadata from Apache Kafka's controllers to a Wellhead quorum. A broker saves
//! a snapshot at shutdown, and founds the quorum from it at its next start.
//!
//! To prevent split brain, the operator must set `wellhead.kafka.takeover`, all controllers must be
//! down, and no other broker may have newer partition state. Running brokers cannot commit records
//! without this one meanwhile, since they cannot shrink an ISR without a controller.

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
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_base::limits::METADATA_SNAPSHOT_BYTES_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::task::Task;
use wellhead_quorum::{ReplicatedState as _, is_initialized};
use wellhead_wire::messages::{ApiVersionsRequest, MetadataRequest};

/// `kafka-OFFSET-EPOCH.checkpoint`. The quorum deletes these once it has its own snapshot.
const PREFIX: &str = "kafka-";
const SUFFIX: &str = ".checkpoint";
const REQUEST_TIMEOUT: Duration = Duration::from_secs(2);

/// A snapshot's end offset, and an epoch at least as high as any of its records'.
pub type SnapshotId = (i64, i32);

fn io(e: &std::io::Error) -> Error {
    Error::new(
        Code::FS,
        format!("cannot access the saved metadata of Apache Kafka's controllers: {e}"),
    )
}

/// Oldest first.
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

/// Called at a graceful shutdown. Blocks on the disk.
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

/// Saved snapshots are stale once the node follows the controllers again. Blocks on the disk.
pub(in crate::cluster) fn delete_snapshots(local: &LocalNode) -> Result<()> {
    let (disk, dir) = (local.metadata.disk(), local.dirs.metadata().0.path());
    saved_snapshots(&**disk, dir)
        .and_then(|all| all.iter().try_for_each(|(_, path)| disk.remove_file(path)))
        .map_err(|e| io(&e))
}

/// Checks the preconditions of a takeover before the directory is opened. Blocks.
pub(in crate::cluster) fn prepare(
    dir: &Path,
    disk: &dyn Disk,
    config: &mut Config,
    runtime: &Handle,
) -> Result<()> {
    if is_initialized(disk, dir) {
        tracing::warn!(
            "the takeover is already complete: {TAKEOVER}, {CONTROLLERS} and {PROPERTY} have \
             no effect and can be removed"
        );
        clear_kafka_config(config);
        return Ok(());
    }

    let Some((end, _)) = saved_snapshots(disk, dir).map_err(|e| io(&e))?.pop() else {
        return Err(Error::invalid_arg(format!(
            "{} has no metadata to take over: a broker under Apache Kafka's controllers saves \
             it at a graceful shutdown. Start it without {TAKEOVER} while the controllers \
             run, stop the controllers, then stop this broker with SIGTERM",
            dir.display()
        )));
    };

    let (at, unchecked) = (config.kafka_controllers.clone(), config.text(TAKEOVER) == "unchecked");
    let (done, wait) = std::sync::mpsc::sync_channel(1);
    Task::spawn_on(runtime, async move {
        let answers = async {
            let links = ConnectionPool::to_kafka()?;
            for (i, address) in at.iter().enumerate() {
                let place = NodeAddress { node: -2 - i as i32, addresses: vec![address.clone()] };
                match links
                    .request(
                        &place,
                        Lane::Control,
                        &ApiVersionsRequest::default(),
                        0,
                        REQUEST_TIMEOUT,
                    )
                    .await
                {
                    // The controller is down.
                    Err(LinkError::Refused(_)) => {}
                    // Only the operator can tell a dead machine from a network partition.
                    Err(LinkError::Lost(_)) if unchecked => {}
                    Err(LinkError::Lost(reason)) => {
                        return Err(Error::invalid_arg(format!(
                            "Apache Kafka's controller at {address} does not respond and may \
                             still run ({reason}). If it is permanently gone, set \
                             {TAKEOVER}=unchecked"
                        )));
                    }
                    Ok(_) | Err(LinkError::Authentication(_)) => {
                        return Err(Error::invalid_arg(format!(
                            "Apache Kafka's controller at {address} still runs, and a cluster \
                             cannot have two quorums: stop all controllers first"
                        )));
                    }
                }
            }
            Ok(())
        };
        let _ = done.send(answers.await);
    });
    wait.recv().map_err(|_| Error::new(Code::FAIL, "the runtime has shut down"))??;

    secret_file::read_or_create(dir)?;
    config.takeover_snapshot = Some(end);
    clear_kafka_config(config);
    Ok(())
}

/// Nodes that were trusted by address must authenticate from now on.
fn clear_kafka_config(config: &mut Config) {
    config.kafka_controllers.clear();
    config.kafka = KafkaNodes::default();
}

/// Rejects a directory from Apache Kafka's cluster that is started without any cluster. Blocks on
/// the disk.
pub(in crate::cluster) fn check_has_cluster(dir: &Path, disk: &dyn Disk) -> Result<()> {
    if is_initialized(disk, dir) || disk.exists(&dir.join(secret_file::NAME)) {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "the data directory {} belongs to a broker under Apache Kafka's controllers: list \
         them in {CONTROLLERS}. If they are permanently stopped, also set {TAKEOVER}=yes on \
         one node, and let the others join it",
        dir.display()
    )))
}

/// Loads the saved snapshot, and checks that the other brokers agree with it.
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
        .collect_btree();
    let links = ConnectionPool::to_kafka()?;
    for other in others {
        check_agreement(&links, &other, &partitions).await?;
    }
    Ok(())
}

/// Topic id, partition, leader epoch and sorted ISR.
type PartitionState = (TopicId, i32, i32, Vec<i32>);

fn state(topic: TopicId, partition: i32, epoch: i32, isr: &[i32]) -> PartitionState {
    let mut isr = isr.to_vec();
    isr.sort_unstable();
    (topic, partition, epoch, isr)
}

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
    Ok(partitions.collect_btree())
}

/// Compares partition state instead of offsets, because idle controllers append a record twice a
/// second.
async fn check_agreement(
    links: &ConnectionPool,
    other: &NodeAddress,
    partitions: &BTreeSet<PartitionState>,
) -> Result<()> {
    let id = other.node;
    match fetch_partition_states(links, other).await {
        Ok(theirs) if theirs == *partitions => Ok(()),
        Ok(_) => Err(Error::invalid_arg(format!(
            "node {id} has different leaders or ISRs than this node, and the newer state must \
             win. If this node was stopped last, or node {id} was isolated from the \
             controllers, set {TAKEOVER}=unchecked; otherwise take over on node {id} and join \
             it"
        ))),
        Err(reason) => Err(Error::invalid_arg(format!(
            "node {id} may have newer metadata than this node, but does not respond \
             ({reason}). If it is permanently gone, or was stopped before this node, set \
             {TAKEOVER}=unchecked"
        ))),
    }
}
