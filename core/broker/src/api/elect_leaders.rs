//! ElectLeaders (KIP-460): preferred and unclean elections. A standalone node needs none.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::cluster::Cluster;
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::image::{Election, MetadataImage, Topic};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::elect_leaders_request::TopicPartitions;
use wellhead_wire::messages::elect_leaders_response::{PartitionResult, ReplicaElectionResult};
use wellhead_wire::messages::{ElectLeadersRequest, ElectLeadersResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ElectLeadersRequest = body.decode(&context)?;
    if let Err(code) = context.authorizer(node).cluster(Operation::Alter) {
        return Ok(context.respond(&ElectLeadersResponse {
            error_code: code.get(),
            ..ElectLeadersResponse::default()
        }));
    }
    // Version 0 elects preferred leaders only.
    let election = match request.election_type {
        0 => Some(Election::Preferred),
        1 => Some(Election::Unclean),
        _ => None,
    };
    match (election, node.cluster()) {
        (Some(election), Some(cluster)) => {
            let cluster = cluster.clone();
            Ok(context.respond_exclusive(async move { elect(&cluster, request, election).await }))
        }
        (election, _) => Ok(context.respond(&election_not_needed(
            &node.metadata.image(),
            request,
            election.is_some(),
        ))),
    }
}

async fn elect(
    cluster: &Arc<Cluster>,
    request: ElectLeadersRequest,
    election: Election,
) -> ElectLeadersResponse {
    let done = cluster.decide(move |controller, _, image, _| {
        let all = request.topic_partitions.is_none();
        let of = |t: &Arc<Topic>| TopicPartitions {
            topic: t.name.to_string(),
            partitions: (0..t.partitions.len() as i32).collect(),
        };
        let topics = request.topic_partitions.unwrap_or_else(|| image.topics().map(of).collect());
        let requested: Vec<(String, i32)> = topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(|p| (t.topic.clone(), *p)))
            .collect();
        controller.elect(image, &requested, election).map(|results| (topics, results, all))
    });

    let (topics, results, all) = match done.await {
        Ok(done) => done,
        Err(e) => {
            return ElectLeadersResponse {
                error_code: wire_code(&e).get(),
                ..ElectLeadersResponse::default()
            };
        }
    };

    let mut results = results.into_iter();
    // A request for all partitions omits those that need no election.
    let is_reported = |r: &PartitionResult| !all || r.error_code != Code::ELECTION_NOT_NEEDED.get();
    let of = |t: TopicPartitions| {
        let partition_result = t
            .partitions
            .iter()
            .zip(results.by_ref())
            .map(|(p, r)| partition_result(*p, r))
            .filter(is_reported)
            .collect();
        ReplicaElectionResult { topic: t.topic, partition_result }
    };

    ElectLeadersResponse {
        throttle_time_ms: 0,
        error_code: 0,
        replica_election_results: topics.into_iter().map(of).collect(),
    }
}

fn partition_result(partition_id: i32, result: Result<(), Error>) -> PartitionResult {
    match result {
        Ok(()) => PartitionResult { partition_id, error_code: 0, error_message: None },
        Err(e) => PartitionResult {
            partition_id,
            error_code: wire_code(&e).get(),
            error_message: Some(e.message().to_owned()),
        },
    }
}

/// The response of a standalone node, or to an unknown election type.
fn election_not_needed(
    image: &MetadataImage,
    request: ElectLeadersRequest,
    known: bool,
) -> ElectLeadersResponse {
    let replica_election_results = match request.topic_partitions {
        // No partition needs an election, so all are omitted.
        None if known => image
            .topics()
            .map(|t| ReplicaElectionResult {
                topic: t.name.to_string(),
                partition_result: Vec::new(),
            })
            .collect(),
        None => Vec::new(),
        Some(topics) => topics
            .into_iter()
            .map(|t| {
                let result = |partition: i32| {
                    if known {
                        return partition_result(
                            partition,
                            Err(image.elect_leader(&t.topic, partition)),
                        );
                    }
                    let reason = format!(
                        "Unknown election type {}: 0 is preferred, 1 is unclean.",
                        request.election_type
                    );
                    partition_result(partition, Err(Error::new(Code::INVALID_REQUEST, reason)))
                };
                let partition_result = t.partitions.iter().map(|p| result(*p)).collect();
                ReplicaElectionResult { topic: t.topic, partition_result }
            })
            .collect(),
    };
    let code = if known { Code::NONE } else { Code::INVALID_REQUEST };
    ElectLeadersResponse { throttle_time_ms: 0, error_code: code.get(), replica_election_results }
}
