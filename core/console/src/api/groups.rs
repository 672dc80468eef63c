//! Consumer groups: members, lag, offset resets and deletion.

use super::consumers::{self, committed, is_queue, listings, member_json};
use super::lag::Lags;
use super::queries;
use crate::offsets::{self, Position};
use crate::request::{Request, single};
use crate::session::TIMEOUT;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartitionOffset;

pub fn list(request: &Request<'_>) -> Result<Value> {
    let mut groups = listings(request)?;
    groups.retain(|group| !is_queue(group));
    let names: Vec<_> = groups.iter().map(|group| &*group.group_id).collect();
    let offsets = consumers::positions(request, &names)?;
    let lags = Lags::measure(request, &offsets.iter().flatten().collect::<Vec<_>>())?;
    let rows = groups.iter().zip(&offsets).map(|(group, offsets)| {
        let mut row = summary(&group.group_id, &group.state, offsets, &lags);
        row["type"] = json!(group.group_type);
        row
    });
    Ok(json!({ "groups": rows.collect::<Value>(), "query_names": queries::names(request, &names) }))
}

/// A total is null unless it is known for every partition.
fn summary(name: &str, state: &str, offsets: &[TopicPartitionOffset], lags: &Lags) -> Value {
    let rows: Vec<_> = offsets.iter().map(|o| lags.of(o)).collect();
    let ages: Option<Vec<i64>> = rows.iter().map(|p| p.lag_ms).collect();
    json!({
        "name": name,
        "state": state,
        "topics": offsets.iter().map(|o| &*o.topic).collect::<BTreeSet<_>>(),
        "lag": rows.iter().map(|p| p.lag).sum::<Option<i64>>().filter(|_| !rows.is_empty()),
        "known_lag": rows.iter().filter_map(|p| p.lag).sum::<i64>(),
        "problems": rows.iter().filter_map(|p| p.problem).collect::<BTreeSet<_>>(),
        "lag_ms": ages.into_iter().flatten().max(),
    })
}

pub fn describe(request: &Request<'_>) -> Result<Value> {
    let name = request.name()?;
    let group = single(request.admin().describe_groups(&[&name], TIMEOUT))?;
    let mut offsets = consumers::committed_or_assigned(request, &name, &group.members)?;
    if group.state == "Dead" && offsets.is_empty() {
        return Err(Error::new(Code::GROUP_ID_NOT_FOUND, format!("there is no group {name}")));
    }
    consumers::add_other_partitions(request, std::slice::from_mut(&mut offsets))?;
    let lags = Lags::measure(request, &offsets.iter().collect::<Vec<_>>())?;
    let mut found = summary(&name, &group.state, &offsets, &lags);
    found["members"] = group.members.iter().map(member_json).collect();
    found["partitions"] = offsets.iter().map(|offset| json!(lags.of(offset))).collect();
    found["query_names"] = queries::names(request, &[&name]);
    Ok(found)
}

/// Also deletes a queue's share group.
pub fn delete(request: &Request<'_>) -> Result<Value> {
    let name = request.name()?;
    queries::check_not_owned(&name)?;
    match single(request.admin().delete_groups(&[&name], TIMEOUT)) {
        Err(e) if e.code == Code::NON_EMPTY_GROUP => {
            Err(Error::new(e.code, format!("the group {name} has active members: stop them first")))
        }
        deleted => deleted.map(|()| json!({})),
    }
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
