//! Lookups that consumer groups and queues share.

use crate::request::Request;
use crate::session::TIMEOUT;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use wellhead_base::{Code, Result};
use wellhead_client::TopicPartitionOffset;
use wellhead_client::admin::{GroupListing, MemberDescription};

pub fn listings(request: &Request<'_>) -> Result<Vec<GroupListing>> {
    let mut all = request.partial("Some groups", request.admin().list_groups(&[], &[], TIMEOUT)?);
    // These hold the checkpoints of `wellhead load`, and consume nothing.
    all.retain(|group| !group.group_id.starts_with("wellhead-load-"));
    Ok(all)
}

pub fn committed(request: &Request<'_>, group: &str) -> Result<Vec<TopicPartitionOffset>> {
    request.admin().list_group_offsets(group, None, false, TIMEOUT)
}

/// Makes one request for each group, within one timeout. A failure gives the default and a warning.
pub fn for_each<G, T: Default>(
    request: &Request<'_>,
    groups: &[G],
    fetch: impl Fn(&G) -> Result<T>,
) -> Vec<T> {
    let started = Instant::now();
    let fetch = |group| {
        request.check_active()?;
        if started.elapsed() > TIMEOUT { Err(Code::TIMED_OUT.into()) } else { fetch(group) }
    };
    let found = groups.iter().map(|group| request.optional("Some groups' offsets", fetch(group)));
    found.map(Option::unwrap_or_default).collect()
}

/// The consumer groups and queues that have offsets in each topic.
pub fn by_topic(request: &Request<'_>) -> BTreeMap<String, Vec<Value>> {
    let groups = request.optional("Consumers", listings(request)).unwrap_or_default();
    let topics = for_each(request, &groups, |group| {
        if is_queue(group) {
            return queue_topics(request, &group.group_id);
        }
        Ok(committed(request, &group.group_id)?.iter().map(|o| o.topic.to_string()).collect())
    });
    let mut consumers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (group, topics) in groups.iter().zip(topics) {
        for topic in topics {
            let consumer = json!({ "name": group.group_id, "queue": is_queue(group) });
            consumers.entry(topic).or_default().push(consumer);
        }
    }
    consumers
}

pub fn member_json(member: &MemberDescription) -> Value {
    json!({
        "id": member.member_id,
        "client": member.client_id,
        "host": member.client_host,
        "assignment": member.assignment.iter().map(ToString::to_string).collect::<Value>(),
    })
}

pub fn is_queue(group: &GroupListing) -> bool {
    group.group_type.eq_ignore_ascii_case("share")
}

fn queue_topics(request: &Request<'_>, group: &str) -> Result<BTreeSet<String>> {
    let offsets = request.admin().list_share_group_offsets(group, TIMEOUT)?;
    Ok(offsets.iter().map(|offset| offset.partition.topic.to_string()).collect())
}
