//! The share state APIs, which leaders and group coordinators send to a share coordinator.

use super::{check_enabled, error_fields};
use crate::api::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Result};
use wellhead_net::ServiceReply;
use wellhead_state::share::{SharePartitionKey, ShareState, StateRequest};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::*;

/// The five APIs share their structure, but no types. Each says how one partition's data becomes a
/// [`StateRequest`], and how the reply becomes its `PartitionResult`.
macro_rules! handler {
    (
        $name:ident($request:ident) -> $module:ident::{$response:ident, $topic:ident},
        |$data:ident| $to_request:expr,
        |$state:pat_param| $to_result:expr
    ) => {
        pub fn $name(
            node: &Arc<Node>,
            context: RequestContext,
            body: RequestBody,
        ) -> Result<ServiceReply, DecodeError> {
            use $module::{PartitionResult, $topic};
            let request: $request = body.decode(&context)?;
            let access = context.authorizer(node).cluster(Operation::ClusterAction);
            let (group, mut submitted) = (Arc::<str>::from(request.group_id), Vec::new());
            let mut seen = HashSet::new();
            for data in request.topics {
                let (topic, mut replies) = (data.topic_id, Vec::new());
                for $data in data.partitions {
                    let partition = $data.partition;
                    let key = SharePartitionKey { group: group.clone(), topic, partition };
                    // This bounds the pending operations by the number of partitions.
                    let is_new = seen.insert((topic, partition));
                    let access = access.and(is_new.then_some(()).ok_or(Code::INVALID_REQUEST));
                    let reply = submit(node, access, &key, $to_request).map(Box::pin);
                    replies.push((partition, reply));
                }
                submitted.push((topic, replies));
            }
            Ok(context.respond_later(async move {
                let mut response = $response::default();
                for (topic_id, replies) in submitted {
                    let mut partitions = Vec::new();
                    for (partition, reply) in replies {
                        let reply: Result<ShareState> = async { Ok(reply?.await?) }.await;
                        let error = error_fields(reply.as_ref().err());
                        let $state = reply.unwrap_or_default();
                        let mut result = PartitionResult { partition, ..$to_result };
                        (result.error_code, result.error_message) = error;
                        partitions.push(result);
                    }
                    response.results.push($topic { topic_id, partitions });
                }
                response
            }))
        }
    };
}

handler!(
    initialize(InitializeShareGroupStateRequest) -> initialize_share_group_state_response::{
        InitializeShareGroupStateResponse, InitializeStateResult
    },
    |p| Ok(StateRequest::Initialize { state_epoch: p.state_epoch, start_offset: p.start_offset }),
    |_| Default::default()
);
handler!(
    read(ReadShareGroupStateRequest)
        -> read_share_group_state_response::{ReadShareGroupStateResponse, ReadStateResult},
    |p| Ok(StateRequest::Read { leader_epoch: p.leader_epoch }),
    |state| (&state).into()
);
handler!(
    write(WriteShareGroupStateRequest)
        -> write_share_group_state_response::{WriteShareGroupStateResponse, WriteStateResult},
    |p| p.try_into().map(StateRequest::Write),
    |_| Default::default()
);
handler!(
    delete(DeleteShareGroupStateRequest)
        -> delete_share_group_state_response::{DeleteShareGroupStateResponse, DeleteStateResult},
    |p| Ok(StateRequest::Delete),
    |_| Default::default()
);
handler!(
    read_summary(ReadShareGroupStateSummaryRequest) -> read_share_group_state_summary_response::{
        ReadShareGroupStateSummaryResponse, ReadStateSummaryResult
    },
    |p| Ok(StateRequest::Read { leader_epoch: -1 }),
    |state| PartitionResult {
        state_epoch: state.state_epoch,
        leader_epoch: state.leader_epoch,
        start_offset: state.start_offset,
        delivery_complete_count: state.complete_count,
        ..Default::default()
    }
);

fn submit(
    node: &Node,
    access: Result<(), Code>,
    key: &SharePartitionKey,
    request: Result<StateRequest>,
) -> Result<impl Future<Output = Result<ShareState, Code>> + use<>> {
    access?;
    check_enabled(node)?;
    if key.group.is_empty() || key.partition < 0 {
        return Err(Code::INVALID_REQUEST.into());
    }
    // The coordinator prunes the state of topics that are not in its metadata.
    let count = node.metadata.image().topic_by_id(key.topic).map_or(0, |t| t.partitions.len());
    if key.partition as usize >= count {
        return Err(Code::UNKNOWN_TOPIC_OR_PARTITION.into());
    }
    Ok(node.shares.coordinator.submit(key, request?))
}
