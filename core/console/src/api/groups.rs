//! Consumer groups: members, lag and offset resets.

use super::lag::Lags;
use super::offsets::{self, Position};
use super::request::single;
use super::{Request, queues};
use crate::session::TIMEOUT;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Instant;
use wellhead_base::{Code, Error, Result};
use wellhead_client::admin::{GroupListing, MemberDescription};
use wellhead_client::{OFFSET_INVALID, TopicPartitionOffset};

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
        if queues::is_queue(group) {
            return queues::topics(request, &group.group_id);
        }
        Ok(committed(request, &group.group_id)?.iter().map(|o| o.topic.to_string()).collect())
    });
    let mut consumers: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for (group, topics) in groups.iter().zip(topics) {
        for topic in topics {
            let consumer = json!({ "name": group.group_id, "queue": queues::is_queue(group) });
            consumers.entry(topic).or_default().push(consumer);
        }
    }
    consumers
}

pub fn list(request: &Request<'_>) -> Result<Value> {
    let mut groups = listings(request)?;
    groups.retain(|group| !queues::is_queue(group));
    let offsets = for_each(request, &groups, |group| committed(request, &group.group_id));
    let lags = Lags::measure(request, &offsets.iter().flatten().collect::<Vec<_>>())?;
    let rows = groups.iter().zip(&offsets).map(|(group, offsets)| {
        let mut row = summary(&group.group_id, &group.state, offsets, &lags);
        row["type"] = json!(group.group_type);
        row
    });
    Ok(json!({ "groups": rows.collect::<Value>() }))
}

/// A total is null unless it is known for every partition with an offset.
fn summary(name: &str, state: &str, offsets: &[TopicPartitionOffset], lags: &Lags) -> Value {
    let rows: Vec<_> = offsets.iter().map(|o| lags.of(o)).filter(|p| p.offset.is_some()).collect();
    let ages: Option<Vec<i64>> = rows.iter().map(|p| p.lag_ms).collect();
    json!({
        "name": name,
        "state": state,
        "topics": offsets.iter().map(|o| &*o.topic).collect::<BTreeSet<_>>(),
        "lag": rows.iter().map(|p| p.lag).sum::<Option<i64>>().filter(|_| !rows.is_empty()),
        "lag_ms": ages.into_iter().flatten().max(),
    })
}

pub fn describe(request: &Request<'_>) -> Result<Value> {
    let name = request.name()?;
    let group = single(request.admin().describe_groups(&[&name], TIMEOUT))?;
    let mut offsets = committed(request, &name)?;
    if group.state == "Dead" && offsets.is_empty() {
        return Err(Error::new(Code::GROUP_ID_NOT_FOUND, format!("there is no group {name}")));
    }
    let with_offset: BTreeSet<_> = offsets.iter().map(TopicPartitionOffset::tp).collect();
    let assigned = group.members.iter().flat_map(|member| &member.assignment);
    offsets.extend(assigned.filter(|tp| !with_offset.contains(tp)).map(|tp| tp.at(OFFSET_INVALID)));
    offsets.sort_by_key(TopicPartitionOffset::tp);
    let lags = Lags::measure(request, &offsets.iter().collect::<Vec<_>>())?;
    let mut found = summary(&name, &group.state, &offsets, &lags);
    found["members"] = group.members.iter().map(member_json).collect();
    found["partitions"] = offsets.iter().map(|offset| json!(lags.of(offset))).collect();
    Ok(found)
}

pub fn member_json(member: &MemberDescription) -> Value {
    json!({
        "id": member.member_id,
        "client": member.client_id,
        "host": member.client_host,
        "assignment": member.assignment.iter().map(ToString::to_string).collect::<Value>(),
    })
}

pub fn preview_reset(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Preview {
        name: String,
        topic: String,
        to: Position,
    }
    let Preview { name, topic, to } = request.args()?;
    let current = offsets_of_inactive(request, &name, &topic)?;
    let partitions = offsets::online(request, &[request.topic(&topic)?]);
    // The last stable offset: a reset to the end must not split an open transaction.
    let targets = to.resolve(request, &offsets::ranges(request, &partitions, true)?)?;
    let changes = targets.iter().map(|(tp, to)| {
        json!({ "partition": tp.partition, "from": current.get(&tp.partition), "to": to })
    });
    Ok(json!({ "topic": topic, "changes": changes.collect::<Value>() }))
}

/// Commits exactly the previewed offsets, unless the group has moved since.
pub fn reset(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Reset {
        name: String,
        topic: String,
        changes: Vec<Change>,
    }
    #[derive(Deserialize)]
    struct Change {
        partition: i32,
        from: Option<i64>,
        to: i64,
    }
    let Reset { name, topic, changes } = request.args()?;
    let current = offsets_of_inactive(request, &name, &topic)?;
    if changes.iter().any(|change| current.get(&change.partition) != change.from.as_ref()) {
        return Err(Error::new(Code::STATE, "the group's offsets have changed: preview again"));
    }
    let offsets: Vec<_> =
        changes.iter().map(|c| TopicPartitionOffset::new(&*topic, c.partition, c.to)).collect();
    for result in request.admin().alter_group_offsets(&name, &offsets, TIMEOUT)? {
        if let Some(e) = &result.error {
            return Err(Error::new(e.code, format!("{}: {}", result.tp(), e.message())));
        }
    }
    Ok(json!({}))
}

fn offsets_of_inactive(
    request: &Request<'_>,
    group: &str,
    topic: &str,
) -> Result<BTreeMap<i32, i64>> {
    let members = single(request.admin().describe_groups(&[group], TIMEOUT))?.members.len();
    if members > 0 {
        let why = format!("the group has {members} active member(s): stop them before a reset");
        return Err(Error::new(Code::NON_EMPTY_GROUP, why));
    }
    let all = committed(request, group)?;
    let of_topic = all.iter().filter(|o| *o.topic == *topic && o.offset >= 0);
    Ok(of_topic.map(|o| (o.partition, o.offset)).collect())
}
