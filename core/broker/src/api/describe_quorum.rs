//! DescribeQuorum: the leader, voters and observers of the metadata quorum. A standalone node
//! reports itself as the only voter.

use super::codes::default_message;
use super::request::{RequestBody, RequestContext};
use crate::inter_broker::links::decode_listener_name;
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_quorum::{Member, QuorumStatus};
use wellhead_state::image::METADATA_TOPIC;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_quorum_request::TopicData as Asked;
use wellhead_wire::messages::describe_quorum_response::{
    Listener, Node as QuorumNode, PartitionData, ReplicaState, TopicData,
};
use wellhead_wire::messages::{DescribeQuorumRequest, DescribeQuorumResponse};

/// The first version with directory ids, addresses and error messages.
const VERSION_WITH_NODES: i16 = 2;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeQuorumRequest = body.decode(&context)?;
    if let Err(code) = context.authorizer(node).cluster(Operation::Describe) {
        let error_message = Some(default_message(code));
        return Ok(context.respond(&DescribeQuorumResponse {
            error_code: code.get(),
            error_message,
            ..DescribeQuorumResponse::default()
        }));
    }

    let is_the_log = |t: &Asked| {
        t.topic_name == METADATA_TOPIC && matches!(&t.partitions[..], [p] if p.partition_index == 0)
    };
    if !matches!(&request.topics[..], [t] if is_the_log(t)) {
        return Ok(context.respond(&unknown_topics(request.topics)));
    }

    let now = node.clock.wall_ms();
    let (mut partition, mut nodes) = match node.cluster() {
        // An isolated leader may not know that it was replaced.
        Some(cluster) => describe_quorum(
            &QuorumStatus { is_leader: cluster.quorum.has_majority(), ..cluster.quorum.status() },
            now,
        ),
        None => describe_standalone(node, &context, now),
    };

    if context.version() < VERSION_WITH_NODES {
        nodes.clear();
        for r in partition.current_voters.iter_mut().chain(&mut partition.observers) {
            r.replica_directory_id = ReplicaState::default().replica_directory_id;
        }
    }

    Ok(context.respond(&DescribeQuorumResponse {
        error_message: None,
        topics: vec![TopicData { topic_name: METADATA_TOPIC.into(), partitions: vec![partition] }],
        nodes,
        ..DescribeQuorumResponse::default()
    }))
}

fn describe_standalone(
    node: &Node,
    context: &RequestContext,
    now: i64,
) -> (PartitionData, Vec<QuorumNode>) {
    let mut partition = PartitionData {
        error_message: None,
        leader_id: node.node_id(),
        ..PartitionData::default()
    };
    match node.metadata.log_state() {
        Ok(log) => {
            let me = ReplicaState {
                replica_id: node.node_id(),
                replica_directory_id: node.directory_id,
                log_end_offset: log.log_end,
                // The leader has always just caught up with itself.
                last_fetch_timestamp: now,
                last_caught_up_timestamp: now,
            };
            (partition.leader_epoch, partition.high_watermark, partition.current_voters) =
                (log.leader_epoch, log.high_watermark, vec![me]);
        }
        Err(code) => partition.error_code = code.get(),
    }
    let (host, port) = node.endpoint(&context.peer);
    let listeners =
        vec![Listener { name: "PLAINTEXT".into(), host, port: u16::try_from(port).unwrap_or(0) }];
    (partition, vec![QuorumNode { node_id: node.node_id(), listeners }])
}

/// Offsets refer to the Raft log, which has one entry per metadata command or membership change.
fn describe_quorum(status: &QuorumStatus, now: i64) -> (PartitionData, Vec<QuorumNode>) {
    let offset = |index: Option<u64>| index.map_or(0, |i| i as i64 + 1);
    let leader = status.leader.as_ref().filter(|_| status.is_leader);
    let Some(leader) = leader else {
        let code = Code::NOT_LEADER_OR_FOLLOWER;
        let partition = PartitionData {
            error_code: code.get(),
            error_message: Some(default_message(code)),
            ..PartitionData::default()
        };
        return (partition, Vec::new());
    };

    let end = offset(status.last);
    let replica = |m: &Member| {
        let log_end_offset = if m == leader {
            end
        } else {
            offset(status.matched.get(&m.number()).copied().flatten())
        };
        // The last caught-up time of a lagging replica is not tracked.
        let caught_up = if log_end_offset >= end { now } else { -1 };
        ReplicaState {
            replica_id: m.node_id,
            replica_directory_id: m.directory_id,
            log_end_offset,
            last_fetch_timestamp: caught_up,
            last_caught_up_timestamp: caught_up,
        }
    };

    // Omits voters that are still being added: three listed voters must mean that any one may fail.
    let settled = |m: &&Member| !status.pending_voters.contains(m);
    let partition = PartitionData {
        error_message: None,
        leader_id: leader.node_id,
        leader_epoch: i32::try_from(status.term).unwrap_or(i32::MAX),
        high_watermark: offset(status.applied),
        current_voters: status.voters.iter().filter(settled).map(replica).collect(),
        observers: status.pending_voters.iter().chain(&status.learners).map(replica).collect(),
        ..PartitionData::default()
    };

    let listener = |a: &wellhead_quorum::Address| Listener {
        name: decode_listener_name(&a.listener).to_owned(),
        host: a.host.clone(),
        port: a.port,
    };
    let node = |m: &Member| QuorumNode {
        node_id: m.node_id,
        listeners: m.addresses.iter().map(listener).collect(),
    };
    (partition, status.voters.iter().chain(&status.learners).map(node).collect())
}

/// The response for any topic other than the metadata log.
fn unknown_topics(requested: Vec<Asked>) -> DescribeQuorumResponse {
    let partition = |partition_index: i32| PartitionData {
        partition_index,
        error_code: Code::UNKNOWN_TOPIC_OR_PARTITION.get(),
        error_message: Some(default_message(Code::UNKNOWN_TOPIC_OR_PARTITION)),
        ..PartitionData::default()
    };
    let topics = requested
        .into_iter()
        .map(|t| TopicData {
            partitions: t.partitions.iter().map(|p| partition(p.partition_index)).collect(),
            topic_name: t.topic_name,
        })
        .collect();
    DescribeQuorumResponse { error_message: None, topics, ..DescribeQuorumResponse::default() }
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;

    fn member(node_id: i32) -> Member {
        let address = wellhead_quorum::Address {
            listener: "PLAINTEXT".into(),
            host: format!("h{node_id}"),
            port: 9092,
        };
        let mut id = [0; 16];
        id[0] = node_id as u8;
        Member { node_id, directory_id: TopicId(id), addresses: vec![address] }
    }

    #[test]
    fn the_leader_reports_replica_progress() {
        let (one, two, three) = (member(1), member(2), member(3));
        let mut status = QuorumStatus {
            term: 7,
            leader: Some(one.clone()),
            is_leader: true,
            matched: [(two.number(), Some(9)), (three.number(), None)].into(),
            voters: vec![one, two],
            pending_voters: Vec::new(),
            learners: vec![three],
            changing: false,
            last: Some(9),
            applied: Some(8),
            failed: None,
        };
        let (p, nodes) = describe_quorum(&status, 5);
        let ends = |all: &[ReplicaState]| {
            all.iter()
                .map(|r| (r.replica_id, r.log_end_offset, r.last_caught_up_timestamp))
                .collect::<Vec<_>>()
        };
        assert_eq!((p.error_code, p.leader_id, p.leader_epoch, p.high_watermark), (0, 1, 7, 9));
        assert_eq!(
            (ends(&p.current_voters), ends(&p.observers)),
            (vec![(1, 10, 5), (2, 10, 5)], vec![(3, 0, -1)])
        );
        assert_eq!(
            nodes.iter().map(|n| n.listeners[0].host.as_str()).collect::<Vec<_>>(),
            ["h1", "h2", "h3"]
        );
        status.pending_voters = vec![member(2)];
        let (p, _) = describe_quorum(&status, 5);
        assert_eq!((p.current_voters.len(), p.observers.len()), (1, 2), "it does not count yet");
        status.is_leader = false;
        assert_eq!(Code(describe_quorum(&status, 5).0.error_code), Code::NOT_LEADER_OR_FOLLOWER);
    }
}
