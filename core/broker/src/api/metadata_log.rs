//! Serves `__cluster_metadata-0` and its snapshots to Apache Kafka brokers, which are KRaft
//! observers (KIP-595, KIP-630).
//!
//! The log holds only committed records, so observers never truncate. Only a leader with a majority
//! serves it; otherwise observers would stay with an isolated leader.

use super::request::RequestContext;
use crate::cluster::Cluster;
use crate::node::Node;
use bytes::Bytes;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, timeout_at};
use wellhead_base::{Code, TopicId};
use wellhead_log::{LogError, ReadUpTo};
use wellhead_net::{Peer, ServiceReply};
use wellhead_quorum::{Member, QuorumStatus};
use wellhead_record::Batches;
use wellhead_state::image::METADATA_TOPIC;
use wellhead_wire::messages::fetch_request::FetchPartition;
use wellhead_wire::messages::{
    FetchRequest, FetchResponse, FetchSnapshotRequest, FetchSnapshotResponse, fetch_response,
    fetch_snapshot_response,
};

/// The first Fetch version with topic ids. Kafka 4 brokers use a later one.
const FETCH_BY_ID: i16 = 13;
/// The first Fetch version that returns the leader's address.
const FETCH_WITH_ENDPOINTS: i16 = 16;
/// The same for FetchSnapshot.
const SNAPSHOT_WITH_ENDPOINTS: i16 = 1;
/// Caps `max_wait_ms`.
const WAIT_MAX: Duration = Duration::from_secs(1);
/// Caps the response size.
const BYTES_MAX: i32 = 8 * 1024 * 1024;

/// The caller has verified that the peer is a broker.
pub(super) fn fetch(
    node: &Arc<Node>,
    context: RequestContext,
    request: FetchRequest,
) -> ServiceReply {
    let (node, peer, version) = (node.clone(), context.peer.clone(), context.version());
    context.respond_later(async move {
        let failed =
            |code: Code| FetchResponse { error_code: code.get(), ..FetchResponse::default() };
        if version < FETCH_BY_ID {
            return failed(Code::UNSUPPORTED_VERSION);
        }
        match read(&node, &peer, &request).await {
            Ok((leader, partition)) => FetchResponse {
                responses: vec![fetch_response::FetchableTopicResponse {
                    topic_id: TopicId::METADATA,
                    partitions: vec![partition],
                    ..fetch_response::FetchableTopicResponse::default()
                }],
                node_endpoints: leader
                    .filter(|_| version >= FETCH_WITH_ENDPOINTS)
                    .and_then(|m| endpoint(&m))
                    .into_iter()
                    .collect(),
                ..FetchResponse::default()
            },
            Err(code) => failed(code),
        }
    })
}

fn endpoint(m: &Member) -> Option<fetch_response::NodeEndpoint> {
    let at = m.addresses.first()?;
    Some(fetch_response::NodeEndpoint {
        node_id: m.node_id,
        host: at.host.clone(),
        port: i32::from(at.port),
        rack: None,
    })
}

/// A standalone node founds a cluster when the first Apache Kafka broker connects.
async fn cluster_of(node: &Arc<Node>, peer: &Peer) -> Result<Arc<Cluster>, Code> {
    if let Some(cluster) = node.cluster() {
        return Ok(cluster.clone());
    }
    if node.member() {
        // It is still starting.
        return Err(Code::BROKER_NOT_AVAILABLE);
    }
    node.found_cluster(peer).await.map_err(|e| {
        tracing::warn!(
            %peer,
            "an Apache Kafka broker requested the metadata log, but this node cannot found a \
             cluster: {e}"
        );
        Code::BROKER_NOT_AVAILABLE
    })
}

type Partition = fetch_response::PartitionData;

async fn read(
    node: &Arc<Node>,
    peer: &Peer,
    request: &FetchRequest,
) -> Result<(Option<Member>, Partition), Code> {
    let [topic] = &request.topics[..] else { return Err(Code::INVALID_REQUEST) };
    let [requested] = &topic.partitions[..] else { return Err(Code::INVALID_REQUEST) };
    if requested.partition != 0 || requested.fetch_offset < 0 {
        return Err(Code::INVALID_REQUEST);
    }
    if request.cluster_id.as_deref().is_some_and(|id| id != node.dirs.cluster_id()) {
        return Err(Code::INCONSISTENT_CLUSTER_ID);
    }

    let cluster = cluster_of(node, peer).await?;
    let wait = Duration::from_millis(request.max_wait_ms.max(0) as u64).min(WAIT_MAX);
    let until = Instant::now() + wait;

    loop {
        let status = cluster.quorum.status();
        let mut found = match check_leadership(&cluster, &status, requested.current_leader_epoch)? {
            Ok(()) => {
                read_log(node, &cluster, requested, request.max_bytes.clamp(1, BYTES_MAX)).await?
            }
            Err(code) => Partition {
                error_code: code.get(),
                high_watermark: -1,
                records: Some(Bytes::new()),
                ..Partition::default()
            },
        };
        (found.current_leader.leader_id, found.current_leader.leader_epoch) =
            (status.leader.as_ref().map_or(-1, |l| l.node_id), epoch(&status));

        let leaderless =
            found.error_code == Code::NOT_LEADER_OR_FOLLOWER.get() && status.leader.is_none();
        let changed = found.records.as_ref().is_some_and(|r| !r.is_empty())
            || found.error_code != 0 && !leaderless
            || found.snapshot_id.end_offset >= 0
            || found.diverging_epoch.epoch >= 0
            || requested.high_watermark < found.high_watermark;
        if changed
            || node.stopping()
            || !matches!(timeout_at(until, cluster.quorum.changed(&status)).await, Ok(Ok(_)))
        {
            return Ok((status.leader, found));
        }
    }
}

fn epoch(status: &QuorumStatus) -> i32 {
    i32::try_from(status.term).unwrap_or(i32::MAX)
}

/// The inner error is returned with the current leader. The outer one makes the observer try
/// another node.
fn check_leadership(
    cluster: &Cluster,
    status: &QuorumStatus,
    known: i32,
) -> Result<Result<(), Code>, Code> {
    let epoch = epoch(status);
    if known != epoch {
        return Ok(Err(if known < epoch {
            Code::FENCED_LEADER_EPOCH
        } else {
            Code::UNKNOWN_LEADER_EPOCH
        }));
    }
    if !status.is_leader {
        return Ok(Err(Code::NOT_LEADER_OR_FOLLOWER));
    }
    if cluster.quorum.has_majority() { Ok(Ok(())) } else { Err(Code::BROKER_NOT_AVAILABLE) }
}

async fn read_log(
    node: &Node,
    cluster: &Cluster,
    requested: &FetchPartition,
    bytes_max: i32,
) -> Result<Partition, Code> {
    let log = node.metadata.log();
    let failed = |e: &LogError| {
        log.report(e);
        Code::KAFKA_STORAGE_ERROR
    };

    let offsets = log.offsets().map_err(|e| failed(&e))?;
    let (from, end) = (requested.fetch_offset, offsets.log_end);
    let mut out = Partition {
        high_watermark: end,
        log_start_offset: offsets.log_start,
        records: Some(Bytes::new()),
        ..Partition::default()
    };

    let ours = log.offset_for_leader_epoch(requested.last_fetched_epoch).map_err(|e| failed(&e))?;
    // At the log start there is no earlier record to compare.
    let other = from > offsets.log_start
        && (ours.epoch != requested.last_fetched_epoch || ours.end_offset < from);
    if from < offsets.log_start || other && ours.epoch < 0 {
        let newest = cluster.quorum.newest_snapshot().await.map_err(|e| {
            tracing::warn!("the newest snapshot of the metadata cannot be read: {e}");
            Code::KAFKA_STORAGE_ERROR
        })?;
        // None while the snapshot is being replaced.
        let newest = newest.ok_or(Code::BROKER_NOT_AVAILABLE)?;
        (out.snapshot_id.end_offset, out.snapshot_id.epoch) = (newest.offset, newest.epoch);
        return Ok(out);
    }

    if other {
        (out.diverging_epoch.epoch, out.diverging_epoch.end_offset) = (ours.epoch, ours.end_offset);
        return Ok(out);
    }

    if from < end {
        let slice =
            log.read(from, bytes_max as usize, ReadUpTo::LogEnd, true).map_err(|e| e.code())?;
        let bytes = slice.to_bytes().map_err(|e| failed(&e))?;
        let mut batches = Batches::new(&bytes);
        // Only complete batches.
        let damaged = batches.any(|b| b.is_err());
        let whole = batches.consumed();
        if damaged && whole == 0 {
            return Err(Code::KAFKA_STORAGE_ERROR);
        }
        out.records = Some(bytes.slice(..whole));
    }

    Ok(out)
}

/// Returns a chunk of the latest snapshot. The caller has verified that the peer is a broker.
pub(super) fn fetch_snapshot(
    node: &Arc<Node>,
    context: RequestContext,
    request: FetchSnapshotRequest,
) -> ServiceReply {
    let (node, version) = (node.clone(), context.version());
    context.respond_later(async move {
        match snapshot_chunk(&node, &request).await {
            Ok((leader, partition)) => FetchSnapshotResponse {
                topics: vec![fetch_snapshot_response::TopicSnapshot {
                    name: METADATA_TOPIC.into(),
                    partitions: vec![partition],
                }],
                node_endpoints: leader
                    .filter(|_| version >= SNAPSHOT_WITH_ENDPOINTS)
                    .and_then(|m| {
                        let at = m.addresses.first()?;
                        Some(fetch_snapshot_response::NodeEndpoint {
                            node_id: m.node_id,
                            host: at.host.clone(),
                            port: at.port,
                        })
                    })
                    .into_iter()
                    .collect(),
                ..FetchSnapshotResponse::default()
            },
            Err(code) => {
                FetchSnapshotResponse { error_code: code.get(), ..FetchSnapshotResponse::default() }
            }
        }
    })
}

async fn snapshot_chunk(
    node: &Node,
    request: &FetchSnapshotRequest,
) -> Result<(Option<Member>, fetch_snapshot_response::PartitionSnapshot), Code> {
    let [topic] = &request.topics[..] else { return Err(Code::INVALID_REQUEST) };
    let [requested] = &topic.partitions[..] else { return Err(Code::INVALID_REQUEST) };
    if topic.name != METADATA_TOPIC || requested.partition != 0 {
        return Err(Code::INVALID_REQUEST);
    }
    if request.cluster_id.as_deref().is_some_and(|id| id != node.dirs.cluster_id()) {
        return Err(Code::INCONSISTENT_CLUSTER_ID);
    }

    let cluster = node.cluster().ok_or(Code::BROKER_NOT_AVAILABLE)?;
    let status = cluster.quorum.status();
    let mut out = fetch_snapshot_response::PartitionSnapshot::default();
    (out.current_leader.leader_id, out.current_leader.leader_epoch) =
        (status.leader.as_ref().map_or(-1, |l| l.node_id), epoch(&status));
    (out.snapshot_id.end_offset, out.snapshot_id.epoch) =
        (requested.snapshot_id.end_offset, requested.snapshot_id.epoch);
    if let Err(code) = check_leadership(cluster, &status, requested.current_leader_epoch)? {
        out.error_code = code.get();
        return Ok((status.leader, out));
    }

    let newest = cluster.quorum.newest_snapshot().await.map_err(|e| {
        tracing::warn!("the newest snapshot of the metadata cannot be read: {e}");
        Code::KAFKA_STORAGE_ERROR
    })?;
    let newest = newest.filter(|s| {
        (s.offset, s.epoch) == (requested.snapshot_id.end_offset, requested.snapshot_id.epoch)
    });
    let Some(newest) = newest else {
        // A newer snapshot has replaced it; the observer starts again.
        out.error_code = Code::SNAPSHOT_NOT_FOUND.get();
        return Ok((status.leader, out));
    };

    let Some(from) = usize::try_from(requested.position).ok().filter(|at| *at < newest.bytes.len())
    else {
        out.error_code = Code::POSITION_OUT_OF_RANGE.get();
        return Ok((status.leader, out));
    };

    let to =
        from.saturating_add(request.max_bytes.clamp(1, BYTES_MAX) as usize).min(newest.bytes.len());
    (out.size, out.position) = (newest.bytes.len() as i64, requested.position);
    out.unaligned_records = newest.bytes.slice(from..to);
    Ok((status.leader, out))
}
