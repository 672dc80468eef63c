//! DeleteGroups: deletes empty groups and their offsets, and responds once that is committed.

use super::request::{RequestBody, RequestContext};
use crate::cluster::commands;
use crate::node::Node;
use crate::task::join::join_all;
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::group::Reply;
use wellhead_state::image::{AlterConfig, AlterOp, MetadataImage, QUEUE_TOPICS};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::delete_groups_response::DeletableGroupResult;
use wellhead_wire::messages::{DeleteGroupsRequest, DeleteGroupsResponse};

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: DeleteGroupsRequest = body.decode(&context)?;
    let (node, authorizer) = (node.clone(), context.authorizer(node));
    let start = move |group_id: String| {
        let (node, access) = (node.clone(), authorizer.group(Operation::Delete, &group_id));
        async move {
            let result = async {
                access?;
                delete(&node, &group_id).await
            }
            .await;
            DeletableGroupResult { group_id, error_code: result.unwrap_or_else(|code| code).get() }
        }
    };
    let mut seen = HashSet::new();
    let groups = request.groups_names.into_iter().filter(|g| seen.insert(g.clone())).collect();
    Ok(context.respond_exclusive(async move {
        DeleteGroupsResponse { results: join_all(groups, start).await, ..Default::default() }
    }))
}

async fn delete(node: &Arc<Node>, group_id: &str) -> Result<Code, Code> {
    Box::pin(super::share::alter_offsets::delete_group_state(node, group_id)).await?;
    let group = group_id.to_owned();
    let done = node.coordinator.write(group_id, false, move |groups, _, token, _, fx| {
        let code = groups.delete_group(token, &group, fx);
        if !code.is_ok() {
            fx.replies.push((token, Reply::Done(code)));
        }
    });
    let Reply::Done(code) = done.await? else { return Err(Code::UNKNOWN_SERVER_ERROR) };
    let configs = queue_config_deletions(&node.metadata.image(), group_id);
    if configs.is_empty() || !matches!(code, Code::NONE | Code::GROUP_ID_NOT_FOUND) {
        return Ok(code);
    }
    // This comes last, because the queue exists, and a retry finds it, while it has configs.
    let deleted = Box::pin(commands::alter_group_configs(&node.membership, group_id, configs));
    deleted.await.map(|()| Code::NONE).map_err(|e| {
        tracing::warn!("cannot delete the configs of the queue {group_id:?}: {e}");
        Code::COORDINATOR_NOT_AVAILABLE
    })
}

/// Other groups keep their configs, as in Kafka.
fn queue_config_deletions(image: &MetadataImage, group_id: &str) -> Vec<AlterConfig> {
    let configs = image.group_configs(group_id);
    if !image.is_queue(group_id) && !configs.contains_key(QUEUE_TOPICS) {
        return Vec::new();
    }
    let delete = |name| AlterConfig { name, op: AlterOp::Delete, value: None };
    configs.keys().cloned().map(delete).collect()
}
