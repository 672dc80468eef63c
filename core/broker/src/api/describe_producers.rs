//! DescribeProducers: a partition's producers and their open transactions (KIP-664).

use super::codes::default_message;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_base::ids::topic_name_valid;
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_producers_response::{
    PartitionResponse, ProducerState, TopicResponse,
};
use wellhead_wire::messages::{DescribeProducersRequest, DescribeProducersResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DescribeProducersRequest = body.decode(&context)?;
    let authorizer = context.authorizer(node);

    let topics = request
        .topics
        .iter()
        .map(|t| {
            let partitions = t
                .partition_indexes
                .iter()
                .map(|&partition_index| {
                    let valid = if topic_name_valid(&t.name) {
                        authorizer.topic(Operation::Read, &t.name)
                    } else {
                        Err(Code::INVALID_TOPIC_EXCEPTION)
                    };
                    let found = valid
                        .and_then(|()| node.partition(&t.name, partition_index))
                        .and_then(|p| p.log.active_producers().map_err(|e| e.code()));

                    let mut out =
                        PartitionResponse { partition_index, ..PartitionResponse::default() };
                    match found {
                        Ok(producers) => {
                            out.active_producers = producers
                                .into_iter()
                                .map(|p| ProducerState {
                                    producer_id: p.producer_id,
                                    producer_epoch: i32::from(p.producer_epoch),
                                    last_sequence: p.last_sequence,
                                    last_timestamp: p.last_timestamp,
                                    coordinator_epoch: p.coordinator_epoch,
                                    current_txn_start_offset: p.current_txn_start_offset,
                                })
                                .collect();
                        }
                        Err(code) => {
                            (out.error_code, out.error_message) =
                                (code.get(), Some(default_message(code)));
                        }
                    }
                    out
                })
                .collect();
            TopicResponse { name: t.name.clone(), partitions }
        })
        .collect();

    Ok(context.respond(&DescribeProducersResponse { throttle_time_ms: 0, topics }))
}
