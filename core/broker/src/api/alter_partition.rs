//! AlterPartition (inter-broker): a leader asks the controller to shrink or expand the ISR.

use super::codes::wire_code;
use super::request::{RequestBody, RequestContext};
use crate::cluster::Cluster;
use crate::node::Node;
use std::sync::Arc;
use wellhead_base::{Error, Result, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::controller::{AlterPartition, AlteredPartition};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_partition_request::{
    PartitionData as Asked, TopicData as AskedTopic,
};
use wellhead_wire::messages::alter_partition_response::{PartitionData, TopicData};
use wellhead_wire::messages::{AlterPartitionRequest, AlterPartitionResponse};

/// The first version with broker epochs in the ISR (KIP-903).
const VERSION_WITH_EPOCHS: i16 = 3;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AlterPartitionRequest = body.decode(&context)?;
    let sender = (request.broker_id, request.broker_epoch);
    let cluster = match Cluster::for_node(node, &context.peer, sender.0) {
        Ok(cluster) => cluster,
        Err(e) => return Ok(context.respond(&error_response(&e))),
    };
    let with_epochs = context.version() >= VERSION_WITH_EPOCHS;
    let requested = request
        .topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| to_command(t.topic_id, p, with_epochs)))
        .collect::<Vec<_>>();
    Ok(context.respond_later(async move {
        let done = cluster
            .decide(move |controller, _, image, _| {
                controller.alter_partitions(image, sender, &requested)
            })
            .await;
        match done.and_then(|r| r) {
            Ok(results) => response(&request.topics, results),
            Err(e) => error_response(&e),
        }
    }))
}

fn to_command(topic: TopicId, p: &Asked, with_epochs: bool) -> AlterPartition {
    let isr = if with_epochs {
        p.new_isr_with_epochs.iter().map(|b| (b.broker_id, b.broker_epoch)).collect()
    } else {
        p.new_isr.iter().map(|b| (*b, -1)).collect()
    };
    let recovering = p.leader_recovery_state == 1;
    AlterPartition {
        topic,
        partition: p.partition_index,
        leader_epoch: p.leader_epoch,
        partition_epoch: p.partition_epoch,
        isr,
        recovering,
    }
}

/// `results` are those of the request's partitions, in order.
fn response(
    topics: &[AskedTopic],
    results: Vec<Result<AlteredPartition, Error>>,
) -> AlterPartitionResponse {
    let mut results = results.into_iter();
    let of = |t: &AskedTopic| {
        let partitions = t
            .partitions
            .iter()
            .zip(results.by_ref())
            .map(|(p, r)| partition_response(p.partition_index, r))
            .collect();
        TopicData { topic_id: t.topic_id, partitions }
    };
    AlterPartitionResponse {
        throttle_time_ms: 0,
        error_code: 0,
        topics: topics.iter().map(of).collect(),
    }
}

fn error_response(e: &Error) -> AlterPartitionResponse {
    AlterPartitionResponse { error_code: wire_code(e).get(), ..AlterPartitionResponse::default() }
}

fn partition_response(
    partition_index: i32,
    result: Result<AlteredPartition, Error>,
) -> PartitionData {
    match result {
        Ok(a) => PartitionData {
            partition_index,
            error_code: 0,
            leader_id: a.leader,
            leader_epoch: a.leader_epoch,
            isr: a.isr,
            leader_recovery_state: i8::from(a.recovering),
            partition_epoch: a.partition_epoch,
        },
        Err(e) => PartitionData {
            partition_index,
            error_code: wire_code(&e).get(),
            ..PartitionData::default()
        },
    }
}
