//! Lookups that consumer groups and queues share.

use crate::request::Request;
use crate::session::TIMEOUT;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use wellhead_base::ids::LOAD_PREFIX;
use wellhead_base::{Code, Result};
use wellhead_client::admin::{GroupListing, MemberDescription};
use wellhead_client::{OFFSET_INVALID, TopicPartitionOffset};

pub fn listings(request: &Request<'_>) -> Result<Vec<GroupListing>> {
    let mut all = request.partial("Some groups", request.admin().list_groups(&[], &[], TIMEOUT)?);
    // These hold the checkpoints of `wellhead load`, and consume nothing.
    all.retain(|group| !group.group_id.starts_with(LOAD_PREFIX));
    Ok(all)
}

pub fn committed(request: &Request<'_>, group: &str) -> Result<Vec<TopicPartitionOffset>> {
    request.admin().list_group_offsets(group, None, false, TIMEOUT)
}

/// Each group's offsets in all partitions that it consumes. A group that fails has none.
pub fn positions(request: &Request<'_>, groups: &[&str]) -> Result<Vec<Vec<TopicPartitionOffset>>> {
    let distinct = Vec::from_iter(groups.iter().copied().collect::<BTreeSet<_>>());
    let described = BTreeMap::from_iter(request.admin().describe_groups(&distinct, TIMEOUT)?);
    let mut all = for_each(request, groups, |group| {
        let members = &described[*group].as_ref().map_err(Clone::clone)?.members;
        committed_or_assigned(request, group, members)
    });
    add_other_partitions(request, &mut all)?;
    Ok(all)
}

/// The committed offsets, followed by the members' partitions with `OFFSET_INVALID`.
pub fn committed_or_assigned(
    request: &Request<'_>,
    group: &str,
    members: &[MemberDescription],
) -> Result<Vec<TopicPartitionOffset>> {
    let assigned = members.iter().flat_map(|member| &member.assignment);
    let assigned = assigned.map(|tp| tp.at(OFFSET_INVALID));
    Ok(committed(request, group)?.into_iter().chain(assigned).collect())
}

/// Gives each group one entry for every partition of its topics, in order. A consumer that crashes
/// at a partition's first record has neither an offset nor an assignment there.
pub fn add_other_partitions(
    request: &Request<'_>,
    groups: &mut [Vec<TopicPartitionOffset>],
) -> Result<()> {
    let names: BTreeSet<_> = groups.iter().flatten().map(|offset| &*offset.topic).collect();
    let topics = request.admin().describe_topics(&Vec::from_iter(names), TIMEOUT)?;
    let topics: BTreeMap<_, _> = topics.iter().map(|t| (&*t.name, &t.partitions)).collect();
    for offsets in groups {
        for topic in offsets.iter().map(|offset| offset.topic.clone()).collect::<BTreeSet<_>>() {
            for partition in topics.get(&*topic).copied().into_iter().flatten() {
                offsets.push(TopicPartitionOffset::new(
                    topic.clone(),
                    partition.id,
                    OFFSET_INVALID,
                ));
            }
        }
        offsets.sort_by_key(TopicPartitionOffset::tp);
        offsets.dedup_by_key(|offset| offset.tp());
    }
    Ok(())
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
