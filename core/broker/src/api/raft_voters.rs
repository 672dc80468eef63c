//! AddRaftVoter and RemoveRaftVoter (KIP-853). The quorum knows its members' addresses, so the
//! request's listeners are not used.

use super::codes::{code_and_message, default_message};
use super::request::{RequestBody, RequestContext};
use crate::cluster::manual_voters::{self, VoterRequest};
use crate::node::Node;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::{
    AddRaftVoterRequest, AddRaftVoterResponse, RemoveRaftVoterRequest, RemoveRaftVoterResponse,
};

/// Other forwarded requests wait behind this one.
const WAIT_MS_MAX: i32 = 10_000;

pub(super) fn add(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AddRaftVoterRequest = body.decode(&context)?;
    let voter =
        VoterRequest { id: request.voter_id, directory: request.voter_directory_id, add: true };
    let wait_ms = request.ack_when_committed.then_some(request.timeout_ms);
    let done = change(node, &context, request.cluster_id, voter, wait_ms);
    Ok(context.respond_exclusive(async move {
        let (error_code, error_message) = code_and_message(&done.await);
        AddRaftVoterResponse { throttle_time_ms: 0, error_code, error_message }
    }))
}

pub(super) fn remove(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: RemoveRaftVoterRequest = body.decode(&context)?;
    let voter =
        VoterRequest { id: request.voter_id, directory: request.voter_directory_id, add: false };
    let done = change(node, &context, request.cluster_id, voter, Some(WAIT_MS_MAX));
    Ok(context.respond_exclusive(async move {
        let (error_code, error_message) = code_and_message(&done.await);
        RemoveRaftVoterResponse { throttle_time_ms: 0, error_code, error_message }
    }))
}

fn change(
    node: &Arc<Node>,
    context: &RequestContext,
    cluster_id: Option<String>,
    voter: VoterRequest,
    wait_ms: Option<i32>,
) -> impl Future<Output = Result<(), Error>> + use<> {
    let (node, allowed) = (node.clone(), context.authorizer(node).cluster(Operation::Alter));
    async move {
        allowed.map_err(|code| Error::new(code, default_message(code)))?;
        if cluster_id.is_some_and(|id| id != node.dirs.cluster_id()) {
            let message = format!("This cluster's id is {}.", node.dirs.cluster_id());
            return Err(Error::new(Code::INCONSISTENT_CLUSTER_ID, message));
        }
        let wait = wait_ms.map(|ms| Duration::from_millis(ms.clamp(0, WAIT_MS_MAX) as u64));
        manual_voters::change(&node.membership, voter, wait).await
    }
}
