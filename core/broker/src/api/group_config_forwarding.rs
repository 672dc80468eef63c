//! Checks the ACLs of group configs in place of Apache Kafka's controllers, which do not.

use super::codes::code_and_message;
use super::group_config_acls::{Configs, authorize, set};
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_net::ServiceReply;
use wellhead_state::image::{AlterOp, MetadataImage, Resource};
use wellhead_wire::ApiKey;
use wellhead_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use wellhead_wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, incremental_alter_configs_response as incremental,
};

/// A request for those controllers is checked before it is forwarded, and refused as a whole.
pub(super) fn refuse_forwarding(
    node: &Node,
    context: &RequestContext,
    body: RequestBody,
) -> Option<ServiceReply> {
    if node.config.kafka_controllers.is_empty() {
        return None;
    }

    let (image, key) = (node.metadata.image(), ApiKey::from_i16(context.header.api_key)?);
    let resources = match key {
        ApiKey::AlterConfigs => replaced(body.decode(context).ok()?),
        ApiKey::IncrementalAlterConfigs => altered(&image, body.decode(context).ok()?),
        _ => return None,
    };

    let authorizer = context.authorizer(node);
    let error = resources.iter().find_map(|(type_id, name, next)| {
        let Resource::Group(group) = Resource::from_type(*type_id, name.clone())? else {
            return None;
        };
        let may_alter = authorizer.permits(Operation::AlterConfigs, Kind::Group, &group);
        may_alter.then(|| authorize(&authorizer, &image, &group, next))?.err()
    })?;

    let (error_code, message) = code_and_message(&Err::<(), _>(error));
    let rows = resources.into_iter().map(|(type_id, name, _)| (type_id, name, message.clone()));
    Some(if key == ApiKey::AlterConfigs {
        let responses = rows.map(|(resource_type, resource_name, error_message)| {
            AlterConfigsResourceResponse { error_code, error_message, resource_type, resource_name }
        });
        context
            .respond(&AlterConfigsResponse { throttle_time_ms: 0, responses: responses.collect() })
    } else {
        let responses = rows.map(|(resource_type, resource_name, error_message)| {
            incremental::AlterConfigsResourceResponse {
                error_code,
                error_message,
                resource_type,
                resource_name,
            }
        });
        let responses = responses.collect();
        context.respond(&IncrementalAlterConfigsResponse { throttle_time_ms: 0, responses })
    })
}

/// The type, name and resulting configs of each resource.
fn replaced(request: AlterConfigsRequest) -> Vec<(i8, String, Configs)> {
    let resources = request.resources.into_iter().map(|r| {
        let mut next = Configs::new();
        r.configs.into_iter().for_each(|c| set(&mut next, &c.name, c.value));
        (r.resource_type, r.resource_name, next)
    });
    resources.collect()
}

/// Like [`replaced`], if each resource were a group. Those controllers know no list of topics, so
/// appending and subtracting name none.
fn altered(
    image: &MetadataImage,
    request: IncrementalAlterConfigsRequest,
) -> Vec<(i8, String, Configs)> {
    let resources = request.resources.into_iter().map(|r| {
        let mut next = image.group_configs(&r.resource_name).clone();
        for c in r.configs {
            match AlterOp::from_id(c.config_operation) {
                Some(AlterOp::Set) => set(&mut next, &c.name, c.value),
                Some(AlterOp::Delete) => set(&mut next, &c.name, None),
                _ => {}
            }
        }
        (r.resource_type, r.resource_name, next)
    });
    resources.collect()
}
