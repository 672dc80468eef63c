//! AssignReplicasToDirs (inter-broker, KIP-858): a broker reports each replica's log directory.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::cluster::Cluster;
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::controller::DirAssignment;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::assign_replicas_to_dirs_request::DirectoryData as Asked;
use wellhead_wire::messages::assign_replicas_to_dirs_response::{
    DirectoryData, PartitionData, TopicData,
};
use wellhead_wire::messages::{AssignReplicasToDirsRequest, AssignReplicasToDirsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AssignReplicasToDirsRequest = body.decode(&context)?;
    let sender = (request.broker_id, request.broker_epoch);
    let cluster = match Cluster::for_node(node, &context.peer, sender.0) {
        Ok(cluster) => cluster,
        Err(e) => return Ok(context.respond(&error_response(&e))),
    };
    let of = |d: &Asked| {
        let one = |topic, partition, directory| DirAssignment { topic, partition, directory };
        d.topics
            .iter()
            .flat_map(|t| t.partitions.iter().map(|p| one(t.topic_id, p.partition_index, d.id)))
            .collect::<Vec<_>>()
    };
    let placed: Vec<DirAssignment> = request.directories.iter().flat_map(of).collect();
    Ok(context.respond_later(async move {
        let done = cluster
            .decide(move |controller, _, image, _| {
                controller.assign_directories(image, sender, &placed)
            })
            .await;
        match done.and_then(|r| r) {
            Ok(results) => response(&request.directories, results),
            Err(e) => error_response(&e),
        }
    }))
}

/// `results` are those of the request's replicas, in order.
fn response(requested: &[Asked], results: Vec<Result<(), Error>>) -> AssignReplicasToDirsResponse {
    let mut codes = results.into_iter().map(|r| r.map_or_else(|e| wire_code(&e).get(), |()| 0));
    let mut directories = Vec::with_capacity(requested.len());
    for d in requested {
        let mut topics = Vec::with_capacity(d.topics.len());
        for t in &d.topics {
            let partitions = t.partitions.iter().zip(codes.by_ref());
            let partitions = partitions
                .map(|(p, error_code)| PartitionData {
                    partition_index: p.partition_index,
                    error_code,
                })
                .collect();
            topics.push(TopicData { topic_id: t.topic_id, partitions });
        }
        directories.push(DirectoryData { id: d.id, topics });
    }
    AssignReplicasToDirsResponse { directories, ..AssignReplicasToDirsResponse::default() }
}

fn error_response(e: &Error) -> AssignReplicasToDirsResponse {
    AssignReplicasToDirsResponse {
        error_code: wire_code(e).get(),
        ..AssignReplicasToDirsResponse::default()
    }
}
