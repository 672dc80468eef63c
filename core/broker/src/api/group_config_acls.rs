//! The topic ACLs that a change of group configs needs. The broker writes dead letters and retains
//! a queue's jobs for the group, so it checks the client that names those topics.

use crate::security::authorizer::RequestAuthorizer;
use std::collections::{BTreeMap, HashSet};
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Error, Result};
use wellhead_state::image::{
    Decision, MetadataImage, QUEUE_TOPICS, Record, Resource, ResourceResult,
    dead_letter_topic_names,
};

pub(super) type Configs = BTreeMap<String, String>;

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

/// Checks only the topics that `next` adds, so that other changes need no topic ACL.
pub(super) fn authorize(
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

pub(super) fn set(configs: &mut Configs, name: &str, value: Option<String>) {
    match value {
        Some(value) => configs.insert(name.to_owned(), value),
        None => configs.remove(name),
    };
}
