//! The topic ACLs that a change of group configs needs. The broker writes dead letters and retains
//! a queue's jobs for the group, so it checks the client that names those topics.

use super::codes::code_and_message;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use std::collections::{BTreeMap, HashSet};
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Error, Result};
use wellhead_net::ServiceReply;
use wellhead_state::image::{
    AlterOp, Decision, MetadataImage, QUEUE_TOPICS, Record, Resource, ResourceResult,
    WELLHEAD_VERSION, dead_letter_topic_names,
};
use wellhead_wire::ApiKey;
use wellhead_wire::messages::alter_configs_response::AlterConfigsResourceResponse;
use wellhead_wire::messages::{
    AlterConfigsRequest, AlterConfigsResponse, IncrementalAlterConfigsRequest,
    IncrementalAlterConfigsResponse, incremental_alter_configs_response as incremental,
};

type Configs = BTreeMap<String, String>;

/// Refuses the groups of a decision that name topics without the ACLs, and drops their records.
pub(super) fn enforce(
    authorizer: &RequestAuthorizer,
    image: &MetadataImage,
    decision: &mut Decision<Vec<ResourceResult>>,
) {
    let mut changed = BTreeMap::<&str, Configs>::new();
    for record in &decision.records {
        if let Record::Config { resource: Resource::Group(group), name, value } = record {
            let next = changed.entry(group).or_insert_with(|| image.group_configs(group).clone());
            set(next, name, value.clone());
        }
    }
    let mut refused = HashSet::new();
    for ResourceResult { resource, result } in &mut decision.response {
        if let Resource::Group(group) = resource
            && let Some(next) = changed.get(group.as_str())
            && let Err(error) = authorize(authorizer, image, group, next)
        {
            *result = Err(error);
            refused.insert(resource.clone());
        }
    }
    let is_refused =
        |r: &Record| matches!(r, Record::Config { resource, .. } if refused.contains(resource));
    decision.records.retain(|record| !is_refused(record));
}

/// The controllers of Apache Kafka and of release 0.3 do not check these ACLs. A request that may
/// go to one is checked before it is forwarded, and refused as a whole.
pub(super) fn refuse_forwarding(
    node: &Node,
    context: &RequestContext,
    body: RequestBody,
) -> Option<ServiceReply> {
    let (image, key) = (node.metadata.image(), ApiKey::from_i16(context.header.api_key)?);
    let is_upgraded = image.nodes().all(|b| b.supports(WELLHEAD_VERSION.0, WELLHEAD_VERSION.1));
    if is_upgraded && node.config.kafka_controllers.is_empty() {
        return None;
    }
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

/// Checks only the topics that `next` adds, so that other changes need no topic ACL.
fn authorize(
    authorizer: &RequestAuthorizer,
    image: &MetadataImage,
    group: &str,
    next: &Configs,
) -> Result<()> {
    let current = image.group_configs(group);
    let named: HashSet<_> = dead_letter_topic_names(current).into_iter().collect();
    for topic in dead_letter_topic_names(next).iter().filter(|t| !named.contains(*t)) {
        authorizer.topic(Operation::Write, topic).map_err(|code| {
            Error::new(
                code,
                format!("Naming a dead-letter topic needs the ACL Write on topic {topic:.249}"),
            )
        })?;
    }
    // Clients of release 0.3 list no topics, and needed no ACL for the one that is inferred.
    if !next.contains_key(QUEUE_TOPICS) {
        return Ok(());
    }
    let named: HashSet<_> = image.queue_topic_names(group, current).into_iter().collect();
    for topic in image.queue_topic_names(group, next).into_iter().filter(|t| !named.contains(t)) {
        let permits = |operation| authorizer.permits(operation, Kind::Topic, topic);
        if !permits(Operation::Write) && !permits(Operation::AlterConfigs) {
            authorizer.topic(Operation::Read, topic).map_err(|code| {
                let acl = format!("Read, Write or AlterConfigs on topic {topic:.249}");
                Error::new(code, format!("Creating a queue needs the ACL {acl}"))
            })?;
        }
    }
    Ok(())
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

fn set(configs: &mut Configs, name: &str, value: Option<String>) {
    match value {
        Some(value) => configs.insert(name.to_owned(), value),
        None => configs.remove(name),
    };
}
