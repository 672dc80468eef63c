//! A broker with a full disk leaves the ISR of the affected partitions, so that they fail over. It
//! keeps serving reads, and keeps partitions without another in-sync replica. While the controller
//! takes no damage reports, a damaged leader leaves the ISR in the same way.

use super::Cluster;
use super::replica_repair::must_resign;
use crate::local::LocalNode;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::{MetadataImage, Partition};
use wellhead_wire::messages::AlterPartitionRequest;
use wellhead_wire::messages::alter_partition_request::{BrokerState, PartitionData, TopicData};

const PARTITIONS_PER_REQUEST: usize = 1_000;
/// Shorter than a session, because it delays the next heartbeat.
const REQUEST_TIMEOUT: Duration = Duration::from_secs(1);
/// The version that names the broker epochs of the ISR.
const ALTER_PARTITION: i16 = 3;

/// `logged` limits the warning to one per incident.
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
            "the disk of node {} is full: other nodes take over {count} partition(s) until \
             space is freed",
            cluster.node_id
        );
    }
    let request = AlterPartitionRequest {
        broker_id: cluster.node_id,
        broker_epoch: cluster.broker_epoch(),
        topics,
    };
    // Rejected changes are retried after the next heartbeat, if they are still needed.
    cluster.request_controller(&request, ALTER_PARTITION, REQUEST_TIMEOUT).await.map(drop)
}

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
