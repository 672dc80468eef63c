//! AlterConfigs: replaces all that was set on a topic or a broker.

use super::codes::{code_and_message, words};
use super::request::{Body, RequestContext};
use crate::node::Node;
use crate::security::rights::Rights;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error};
use wellhead_net::Answer;
use wellhead_state::image::{Decision, Image, Resource, ResourceResult};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use wellhead_wire::messages::{AlterConfigsRequest, AlterConfigsResponse};

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: Body,
) -> Result<Answer, DecodeError> {
    let request: AlterConfigsRequest = body.decode(&context)?;
    let rights = context.rights(node);
    let (allowed, refused): (Vec<_>, Vec<_>) = request
        .resources
        .into_iter()
        .partition(|r| may_alter(&rights, r.resource_type, &r.resource_name).is_ok());
    let refused: Vec<_> = refused
        .into_iter()
        .map(|r| (may_alter(&rights, r.resource_type, &r.resource_name), r))
        .collect();
    let asked: Vec<(i8, String)> =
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
    Ok(context.alone(async move {
        let responses =
            outcome(&node, asked, move |image| image.alter_configs(&resources, validate_only))
                .await
                .into_iter()
                .chain(
                    refused
                        .into_iter()
                        .map(|(result, r)| (r.resource_type, r.resource_name, result)),
                )
                .map(|(resource_type, resource_name, result)| {
                    let (error_code, error_message) = code_and_message(&result);
                    AlterConfigsResourceResponse {
                        error_code,
                        error_message,
                        resource_type,
                        resource_name,
                    }
                })
                .collect();
        AlterConfigsResponse { throttle_time_ms: 0, responses }
    }))
}

/// Whether a client may change the settings of this resource.
pub(super) fn may_alter(rights: &Rights, resource_type: i8, name: &str) -> Result<(), Error> {
    const TOPIC: i8 = 2;
    const GROUP: i8 = 32;
    let allowed = match resource_type {
        TOPIC => rights.topic(Operation::AlterConfigs, name),
        GROUP => rights.group(Operation::AlterConfigs, name),
        _ => rights.cluster(Operation::AlterConfigs),
    };
    allowed.map_err(|code| Error::new(code, words(code)))
}

/// Runs the command and gives each resource asked for its result, once; those of a type that has no
/// configs here are refused.
pub(super) async fn outcome(
    node: &Arc<Node>,
    asked: Vec<(i8, String)>,
    decide: impl FnOnce(&Image) -> Decision<Vec<ResourceResult>> + Send + 'static,
) -> Vec<(i8, String, Result<(), Error>)> {
    let results = node.command(move |image, _| decide(image)).await;
    let mut out: Vec<(i8, String, Result<(), Error>)> = Vec::new();
    for (resource_type, name) in asked {
        if out.iter().any(|(t, n, _)| *t == resource_type && *n == name) {
            continue;
        }
        let result = match (&results, Resource::from_type(resource_type, name.clone())) {
            (_, None) => Err(Error::new(
                Code::INVALID_REQUEST,
                format!("Unexpected resource type {resource_type}."),
            )),
            (Err(e), _) => Err(e.clone()),
            (Ok(results), Some(resource)) => {
                results.iter().find(|r| r.resource == resource).map_or(Ok(()), |r| r.result.clone())
            }
        };
        out.push((resource_type, name, result));
    }
    out
}
