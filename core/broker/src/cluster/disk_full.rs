//! A full disk of a member: others take over what does not fit here any more. Owns: which
//! partitions this node asks to leave the ISR of. Does not own: whether it may
//! (`state::controller`), how long the disk counts as full (`log`), what a follower does meanwhile
//! (`replication`).
//!
//! The node stays: it serves what it has, and keeps the partitions that nobody else has in sync.
//! During an upgrade, a damaged leader leaves the ISR in the same way.

use super::Cluster;
use super::replica_repair::must_resign;
use crate::local::LocalNode;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::{MetadataImage, Partition};
use wellhead_wire::messages::AlterPartitionRequest;
use wellhead_wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};

/// Partitions of one request.
const PARTITIONS_PER_REQUEST: usize = 1_000;
/// Less than a session, as the next sign of life waits for it.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The version that names the broker epochs of the ISR.
const ALTER_PARTITION: i16 = 3;

/// Asks to be left out where somebody else has everything. `told` makes one log line of it.
pub(super) async fn leave_isrs(cluster: &Cluster, logged: &mut bool) -> Result<()> {
    let local =
        cluster.local.upgrade().ok_or_else(|| Error::new(Code::FAIL, "the node is closed"))?;
    let full = local.dirs.full().is_some();
    *logged &= full;
    let damaged = local.repairs.damaged.load(Ordering::Relaxed) > 0 && !cluster.quorum.is_kafka();
    if !full && !damaged {
        return Ok(());
    }
    let topics = partitions_to_leave(&local);
    if topics.is_empty() {
        return Ok(());
    }
    if full && !std::mem::replace(logged, true) {
        let count: usize = topics.iter().map(|t| t.partitions.len()).sum();
        tracing::warn!(
            "the disk of node {} is full: others take over {count} partition(s) until there is \
             room",
            cluster.node_id
        );
    }
    let request = AlterPartitionRequest {
        broker_id: cluster.node_id,
        broker_epoch: cluster.broker_epoch(),
        topics,
    };
    // What was refused has changed meanwhile, and is asked for again if it still has to be.
    cluster.request_controller(&request, ALTER_PARTITION, REQUEST_TIMEOUT).await.map(drop)
}

/// The partitions that do not fit here and that others have, with the ISR of those.
fn partitions_to_leave(local: &LocalNode) -> Vec<TopicData> {
    let me = local.node_id();
    let full = |topic: TopicId, i: usize| {
        local.partitions.get(topic, i as i32).is_some_and(|p| p.log.full())
    };
    let image = local.metadata.image();
    let (mut topics, mut left) = (Vec::new(), PARTITIONS_PER_REQUEST);
    for topic in image.topics() {
        let ours = topic
            .partitions
            .iter()
            .enumerate()
            .filter(|(_, p)| p.isr.len() > 1 && p.isr.contains(&me))
            .filter(|(i, _)| full(topic.id, *i) || must_resign(local, &image, topic, *i as i32));
        let partitions: Vec<PartitionData> =
            ours.take(left).map(|(i, p)| shrink_isr(&image, me, i as i32, p)).collect();
        left -= partitions.len();
        if !partitions.is_empty() {
            topics.push(TopicData { topic_id: topic.id, partitions });
        }
    }
    topics
}

fn shrink_isr(
    image: &MetadataImage,
    me: i32,
    partition_index: i32,
    p: &Partition,
) -> PartitionData {
    let member = |b: &i32| BrokerState {
        broker_id: *b,
        broker_epoch: image.node(*b).map_or(-1, |n| n.epoch),
    };
    PartitionData {
        partition_index,
        leader_epoch: p.leader_epoch,
        partition_epoch: p.partition_epoch,
        new_isr_with_epochs: p.isr.iter().filter(|b| **b != me).map(member).collect(),
        ..PartitionData::default()
    }
}
