//! Confirms a partition's leadership for linearizable reads, like Raft's ReadIndex, but without
//! writing to the log or trusting a clock.
//!
//! The first successor that acts as leader is one of the replicas that this leader knows to be
//! electable. If they all still follow it after a read has arrived, no successor has committed
//! anything before that read. Reads that arrive during one round share the next.

use super::Cluster;
use crate::inter_broker::links::{Lane, RpcKind};
use crate::local::LocalNode;
use crate::partition::Partition;
use bytes::Bytes;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::task::TaskSet;
use wellhead_wire::{Reader, Writer};

/// After this the client retries, and may find a new leader or a smaller ISR.
const ROUND_TIMEOUT: Duration = Duration::from_secs(1);

/// Succeeds only if this node led the partition in `epoch` at some time during the call.
pub(crate) async fn confirm(
    cluster: &Arc<Cluster>,
    topic: TopicId,
    partition: &Partition,
    epoch: i32,
) -> Result<()> {
    let rounds = &partition.confirmations;
    let started_before = rounds.started.load(Ordering::SeqCst);
    let mut last = rounds.last.lock().await;
    if let Some((number, round_epoch, result)) = &*last
        && *number >= started_before
        && *round_epoch == epoch
    {
        return result.clone();
    }
    let number = rounds.started.fetch_add(1, Ordering::SeqCst);
    let result = run_round(cluster, topic, partition, epoch).await;
    *last = Some((number, epoch, result.clone()));
    result
}

async fn run_round(
    cluster: &Arc<Cluster>,
    topic: TopicId,
    partition: &Partition,
    epoch: i32,
) -> Result<()> {
    let mut request = Writer::new();
    request.uuid(topic);
    request.i32(partition.log.partition());
    let (request, mut responses) = (request.into_bytes(), TaskSet::default());
    for follower in partition.electable_followers(epoch)? {
        let followed = ask(cluster.clone(), follower, request.clone());
        responses.spawn(async move { (follower, followed.await) });
    }
    while let Some(response) = responses.join_next().await {
        let (follower, followed) = response.map_err(|_| Code::NOT_LEADER_OR_FOLLOWER)?;
        if followed != Some(epoch) {
            let reason = format!("node {follower} has not confirmed that this node is the leader");
            return Err(Error::new(Code::NOT_LEADER_OR_FOLLOWER, reason));
        }
    }
    Ok(())
}

/// The leader epoch that a node follows.
async fn ask(cluster: Arc<Cluster>, follower: i32, request: Bytes) -> Option<i32> {
    let (address, kind) = (cluster.address_of(follower)?, RpcKind::FollowedEpoch);
    let sent = cluster.links.send_internal(kind, &address, Lane::Reads, request, ROUND_TIMEOUT);
    Reader::new(&sent.await.ok()?).i32().ok()
}

/// The follower's side. None unless this node follows a leader of the partition.
pub(crate) fn handle_request(local: &LocalNode, request: &[u8]) -> Option<Bytes> {
    let mut reader = Reader::from_slice(request);
    let partition = local.partitions.get(reader.uuid().ok()?, reader.i32().ok()?)?;
    Some(Bytes::copy_from_slice(&partition.followed_epoch()?.to_be_bytes()))
}
