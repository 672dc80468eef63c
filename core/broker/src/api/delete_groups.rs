//! DeleteGroups: deletes empty groups and their offsets, and responds once that is committed.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::group::Reply;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::delete_groups_response::DeletableGroupResult;
use wellhead_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DeleteGroupsRequest = body.decode(&context)?;
    let authorizer = context.authorizer(node);
    let delete = |group_id: String| {
        let group = group_id.clone();
        if let Err(code) = authorizer.group(Operation::Delete, &group_id) {
            return (group_id, Err(code));
        }
        let done = node.coordinator.write(&group_id, false, move |groups, _, token, _, fx| {
            let code = groups.delete_group(token, &group, fx);
            if !code.is_ok() {
                fx.replies.push((token, Reply::Done(code)));
            }
        });
        (group_id, Ok(done))
    };
    let mut seen = HashSet::new();
    let deleted: Vec<_> =
        request.groups_names.into_iter().filter(|g| seen.insert(g.clone())).map(delete).collect();
    Ok(context.respond_exclusive(async move {
        let mut response = DeleteGroupsResponse::default();
        for (group_id, done) in deleted {
            let done = match done {
                Ok(done) => done.await,
                Err(code) => Err(code),
            };
            let code = match done {
                Ok(Reply::Done(code)) => code,
                Ok(_) => Code::UNKNOWN_SERVER_ERROR,
                Err(code) => code,
            };
            response.results.push(DeletableGroupResult { group_id, error_code: code.get() });
        }
        response
    }))
}
