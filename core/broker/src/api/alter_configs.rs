//! AlterConfigs: replaces all dynamic configs of a topic, broker or group.

use super::codes::{code_and_message, default_message};
use super::group_config_acls;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error};
use wellhead_net::ServiceReply;
use wellhead_state::image::{Decision, MetadataImage, Resource, ResourceResult};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use wellhead_wire::messages::{AlterConfigsRequest, AlterConfigsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: AlterConfigsRequest = body.decode(&context)?;

    let authorizer = context.authorizer(node);
    let (allowed, refused): (Vec<_>, Vec<_>) = request
        .resources
        .into_iter()
        .partition(|r| authorize_alter(&authorizer, r.resource_type, &r.resource_name).is_ok());
    let refused: Vec<_> = refused
        .into_iter()
        .map(|r| (authorize_alter(&authorizer, r.resource_type, &r.resource_name), r))
        .collect();

    let requested: Vec<(i8, String)> =
        allowed.iter().map(|r| (r.resource_type, r.resource_name.clone())).collect();
    let resources: Vec<_> = allowed
        .into_iter()
        .filter_map(|r| {
            Some((
                Resource::from_type(r.resource_type, r.resource_name)?,
                r.configs.into_iter().map(|c| (c.name, c.value)).collect::<Vec<_>>(),
            ))
        })
        .collect();

    let (node, validate_only) = (node.clone(), request.validate_only);
    Ok(context.respond_exclusive(async move {
        let responses = apply_changes(&node, authorizer, requested, validate_only, move |image| {
            image.alter_configs(&resources, false)
        })
        .await
        .into_iter()
        .chain(refused.into_iter().map(|(result, r)| (r.resource_type, r.resource_name, result)))
        .map(|(resource_type, resource_name, result)| {
            let (error_code, error_message) = code_and_message(&result);
            AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
        })
        .collect();
        AlterConfigsResponse { throttle_time_ms: 0, responses }
    }))
}

/// Checks the AlterConfigs ACL of a resource.
pub(super) fn authorize_alter(
    authorizer: &RequestAuthorizer,
    resource_type: i8,
    name: &str,
) -> Result<(), Error> {
    const TOPIC: i8 = 2;
    const GROUP: i8 = 32;
    let allowed = match resource_type {
        TOPIC => authorizer.topic(Operation::AlterConfigs, name),
        GROUP => authorizer.group(Operation::AlterConfigs, name),
        _ => authorizer.cluster(Operation::AlterConfigs),
    };
    allowed.map_err(|code| Error::new(code, default_message(code)))
}

/// Runs the command and returns one result per distinct resource. Unsupported resource types get an
/// error.
pub(super) async fn apply_changes(
    node: &Arc<Node>,
    authorizer: RequestAuthorizer,
    requested: Vec<(i8, String)>,
    validate_only: bool,
    decide: impl FnOnce(&MetadataImage) -> Decision<Vec<ResourceResult>> + Send + 'static,
) -> Vec<(i8, String, Result<(), Error>)> {
    let decided = node.command(move |image, _| {
        let mut decision = decide(image);
        group_config_acls::enforce(&authorizer, image, &mut decision);
        if validate_only {
            decision.records.clear();
        }
        decision
    });
    let results = decided.await;
    let results: Result<HashMap<_, _>, Error> =
        results.map(|all| all.into_iter().map(|r| (r.resource, r.result)).collect());
    let (mut out, mut seen) = (Vec::new(), HashSet::new());
    for (resource_type, name) in requested {
        if !seen.insert((resource_type, name.clone())) {
            continue;
        }
        let result = match (&results, Resource::from_type(resource_type, name.clone())) {
            (_, None) => Err(Error::new(
                Code::INVALID_REQUEST,
                format!("Unexpected resource type {resource_type}."),
            )),
            (Err(e), _) => Err(e.clone()),
            (Ok(results), Some(resource)) => results.get(&resource).cloned().unwrap_or(Ok(())),
        };
        out.push((resource_type, name, result));
    }
    out
}
