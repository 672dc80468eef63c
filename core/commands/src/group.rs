//! `wellhead group`: lists, describes, resets and deletes groups of all types.

mod config;
mod share;

use crate::args::{Group, Reset};
use crate::connect::{Cluster, NameSuggester, Suggestion};
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::output::Out;
use crate::stderr::{note, print_status};
use crate::{time, topic};
use serde_json::{Value, json};
use share::QueueStatus;
use std::collections::{BTreeMap, HashMap, HashSet};
use wellhead::admin::{GroupDescription, GroupDetails, GroupType, OffsetSpec};
use wellhead::{Admin, Code, Error, OFFSET_INVALID, TopicPartition, TopicPartitionOffset};

pub fn run(global: &Global, command: Group) -> CommandResult {
    let cluster = Cluster::new(global);
    let admin = cluster.admin()?;
    let mut out = Out::stdout(global.json);
    match command {
        Group::List { state, types } => list(&cluster, &admin, &mut out, &state, &types),
        Group::Describe { names } => describe(&cluster, &admin, &mut out, &names),
        Group::Reset(r) => reset(&cluster, &admin, &mut out, &r),
        Group::Delete { names, topic } if topic.is_empty() => {
            delete(&cluster, &admin, &mut out, &names)
        }
        Group::Delete { names, topic } => names
            .iter()
            .try_for_each(|name| delete_offsets(&cluster, &admin, &mut out, name, &topic)),
        Group::Config(args) => config::run(&cluster, &admin, &mut out, &args),
        Group::CreateQueue(args) => share::create(&cluster, &admin, &mut out, args),
        Group::Redrive(args) => share::redrive(&cluster, &admin, &mut out, args),
    }?;
    out.flush()
}

fn no_such_group(
    cluster: &Cluster,
    admin: &Admin,
    name: &str,
    offers: &mut NameSuggester,
) -> Failure {
    let failure = Failure::new(format!("There is no group \"{name}\""));
    let all = || {
        admin
            .list_groups(&[], &[], cluster.timeout)
            .map(|(all, _)| all.into_iter().map(|g| g.group_id).collect())
            .ok()
    };
    match offers.nearest(name, all) {
        Suggestion::Nearest(near) => failure.hint(format!("Did you mean \"{near}\"?")),
        Suggestion::NoMatch => failure.hint("`wellhead group list` shows them."),
        Suggestion::Skipped => failure,
    }
}

fn group_failure(cluster: &Cluster, admin: &Admin, name: &str, e: &Error) -> Failure {
    group_failure_of(cluster, admin, name, e, &mut NameSuggester::default())
}
/// As `group_failure`, for one of many.
fn group_failure_of(
    cluster: &Cluster,
    admin: &Admin,
    name: &str,
    e: &Error,
    offers: &mut NameSuggester,
) -> Failure {
    match e.code {
        Code::GROUP_ID_NOT_FOUND => no_such_group(cluster, admin, name, offers),
        Code::NON_EMPTY_GROUP | Code::UNKNOWN_MEMBER_ID | Code::GROUP_SUBSCRIBED_TO_TOPIC => {
            has_members(name)
        }
        _ => cluster.failure(e),
    }
}
fn has_members(name: &str) -> Failure {
    Failure::new(format!("Group {name} has members")).hint("Stop its consumers first.")
}

fn list(
    cluster: &Cluster,
    admin: &Admin,
    out: &mut Out,
    states: &[String],
    types: &[String],
) -> CommandResult {
    let types: Vec<&str> = types.iter().map(String::as_str).collect();
    let states: Vec<&str> = states.iter().map(String::as_str).collect();
    let (mut groups, errors) =
        admin.list_groups(&states, &types, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    for e in &errors {
        note(format_args!("not all brokers answered: {}", e.message()));
    }
    groups.sort_by(|a, b| a.group_id.cmp(&b.group_id));
    if out.json {
        let values = groups.iter().map(|g| {
            json!({
                "group": g.group_id,
                "state": g.state,
                "protocol_type": g.protocol_type,
                "type": g.group_type,
            })
        });
        return out.value(&Value::Array(values.collect()));
    }
    let or = |s: &str, other: &str| if s.is_empty() { other.to_owned() } else { s.to_owned() };
    let rows: Vec<Vec<String>> = groups
        .iter()
        .map(|g| {
            vec![
                g.group_id.clone(),
                or(&g.state, "-"),
                or(&g.protocol_type, "-"),
                or(&g.group_type, "-"),
            ]
        })
        .collect();
    out.table(&["GROUP", "STATE", "PROTOCOL", "TYPE"], &rows)
}

/// A group with its committed offsets, or with a share group's start offsets.
type GroupOffsets = (GroupDetails, Vec<TopicPartitionOffset>);

/// None if the group does not exist.
fn find(cluster: &Cluster, admin: &Admin, name: &str) -> Result<Option<GroupOffsets>> {
    let failure = |e| group_failure(cluster, admin, name, &e);
    let groups = admin.describe_group_details(&[name], cluster.timeout);
    let group = groups.and_then(|mut groups| groups.remove(0).1).map_err(failure)?;
    if group.group_type == GroupType::Share {
        let rows = admin.list_share_group_offsets(name, cluster.timeout).map_err(failure)?;
        let starts = rows.iter().map(|p| p.partition.at(p.start_offset.unwrap_or(OFFSET_INVALID)));
        return Ok(Some((group, starts.collect())));
    }
    let mut committed = match admin.list_group_offsets(name, None, false, cluster.timeout) {
        Err(e) if e.code == Code::GROUP_ID_NOT_FOUND => Vec::new(),
        result => result.map_err(failure)?,
    };
    committed.retain(|o| o.offset >= 0);
    Ok((group.description.state != "Dead" || !committed.is_empty()).then_some((group, committed)))
}

fn known(cluster: &Cluster, admin: &Admin, name: &str) -> Result<GroupOffsets> {
    find(cluster, admin, name)?.ok_or_else(|| missing(cluster, admin, name))
}

fn missing(cluster: &Cluster, admin: &Admin, name: &str) -> Failure {
    if has_share_configs(cluster, admin, name) {
        return Failure::new(format!("There is no group \"{name}\" yet"))
            .hint("It is configured, and is created when its first member joins.");
    }
    no_such_group(cluster, admin, name, &mut NameSuggester::default())
}

/// False too if the configs cannot be read, as on an older broker.
fn has_share_configs(cluster: &Cluster, admin: &Admin, name: &str) -> bool {
    let configs = admin.group_configs(name, cluster.timeout).unwrap_or_default();
    configs.iter().any(|c| c.is_group_override() && c.name.starts_with("share."))
}

fn describe(cluster: &Cluster, admin: &Admin, out: &mut Out, names: &[String]) -> CommandResult {
    let mut values = Vec::new();
    for (n, name) in names.iter().enumerate() {
        let (details, committed) = known(cluster, admin, name)?;
        let group = &details.description;
        if !out.json {
            if n > 0 {
                out.line("")?;
            }
            out.line(&summary(&details))?;
        }
        let offsets = if details.group_type == GroupType::Share {
            let status = QueueStatus::fetch(cluster, admin, name)?;
            if !out.json {
                status.print(out)?;
                print_members(out, group)?;
            }
            status.json()
        } else {
            let progress = partition_progress(cluster, admin, group, &committed);
            if !out.json {
                print_progress(out, group, &progress)?;
            }
            progress_json(group, &progress)
        };
        values.push(described_json(&details, &offsets));
    }
    if out.json { out.one_or_many(values) } else { Ok(()) }
}

/// A group's committed offset and lag in one partition.
struct PartitionProgress {
    tp: TopicPartition,
    committed: Option<i64>,
    end: Option<i64>,
    /// Which of the group's members has it.
    member: Option<usize>,
}
impl PartitionProgress {
    fn lag(&self) -> Option<i64> {
        Some((self.end? - self.committed?).max(0))
    }
}

/// Of the partitions that the group has committed, or that a member has, in their order.
fn partition_progress(
    cluster: &Cluster,
    admin: &Admin,
    group: &GroupDescription,
    committed: &[TopicPartitionOffset],
) -> Vec<PartitionProgress> {
    let mut rows: BTreeMap<TopicPartition, (i64, Option<usize>)> =
        committed.iter().map(|o| (o.tp(), (o.offset, None))).collect();
    for (m, member) in group.members.iter().enumerate() {
        for tp in &member.assignment {
            rows.entry(tp.clone()).or_insert((OFFSET_INVALID, None)).1 = Some(m);
        }
    }
    let partitions: Vec<TopicPartition> = rows.keys().cloned().collect();
    let ends = ends(cluster, admin, &partitions);
    let mut progress = Vec::new();
    for ((tp, &(offset, member)), &end) in rows.iter().zip(&ends) {
        progress.push(PartitionProgress {
            tp: tp.clone(),
            committed: (offset >= 0).then_some(offset),
            end,
            member,
        });
    }
    progress
}

fn progress_json(group: &GroupDescription, progress: &[PartitionProgress]) -> Vec<Value> {
    progress
        .iter()
        .map(|p| {
            json!({
                "topic": &*p.tp.topic,
                "partition": p.tp.partition,
                "committed": p.committed,
                "end": p.end,
                "lag": p.lag(),
                "member": p.member.map(|m| group.members[m].member_id.as_str()),
            })
        })
        .collect()
}

fn described_json(details: &GroupDetails, offsets: &[Value]) -> Value {
    let group = &details.description;
    let pairs = |partitions: &[TopicPartition]| -> Value {
        partitions.iter().map(|tp| json!([&*tp.topic, tp.partition])).collect()
    };
    let members = group.members.iter().zip(&details.members).map(|(m, more)| {
        json!({
            "id": m.member_id,
            "instance": m.group_instance_id,
            "client_id": m.client_id,
            "host": m.client_host,
            "partitions": pairs(&m.assignment),
            "epoch": more.member_epoch,
            "target_partitions": more.target_assignment.as_deref().map(pairs),
            "active_tasks": more.active_tasks,
            "standby_tasks": more.standby_tasks,
        })
    });
    json!({
        "group": group.group_id,
        "type": details.group_type.name(),
        "epoch": details.group_epoch,
        "state": group.state,
        "protocol": group.protocol,
        "coordinator": group.coordinator.id,
        "members": members.collect::<Value>(),
        "offsets": offsets,
    })
}

fn summary(details: &GroupDetails) -> String {
    let group = &details.description;
    let mut parts = Vec::new();
    if details.group_type != GroupType::Classic {
        parts.push(format!("{} group", details.group_type.name()));
    }
    let members = group.members.len();
    parts.push(format!("{}, {members} member{}", group.state, if members == 1 { "" } else { "s" }));
    if !group.protocol.is_empty() {
        parts.push(format!("assignor {}", group.protocol));
    }
    format!("{}: {}, coordinator {}", group.group_id, parts.join(", "), group.coordinator.id)
}

fn print_members(out: &mut Out, group: &GroupDescription) -> CommandResult {
    if group.members.is_empty() {
        return Ok(());
    }
    let rows = group.members.iter().map(|m| {
        let partitions = m.assignment.len().to_string();
        vec![m.member_id.clone(), m.client_id.clone(), m.client_host.clone(), partitions]
    });
    out.line("")?;
    out.table(&["MEMBER", "CLIENT", "HOST", "PARTITIONS"], &rows.collect::<Vec<_>>())
}

fn or_dash(number: Option<i64>) -> String {
    number.map_or("-".to_owned(), |n| n.to_string())
}

fn print_progress(
    out: &mut Out,
    group: &GroupDescription,
    progress: &[PartitionProgress],
) -> CommandResult {
    let table: Vec<Vec<String>> = progress
        .iter()
        .map(|p| {
            let member = p.member.map(|m| &group.members[m]);
            vec![
                p.tp.topic.to_string(),
                p.tp.partition.to_string(),
                or_dash(p.committed),
                or_dash(p.end),
                or_dash(p.lag()),
                member.map_or("-".to_owned(), |m| m.member_id.clone()),
                member.map_or("-".to_owned(), |m| m.client_host.clone()),
            ]
        })
        .collect();
    out.table(&["TOPIC", "PARTITION", "COMMITTED", "END", "LAG", "MEMBER", "HOST"], &table)
}

/// The next offset of each partition; none where the topic is gone.
fn ends(cluster: &Cluster, admin: &Admin, partitions: &[TopicPartition]) -> Vec<Option<i64>> {
    let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Latest)).collect();
    let answers =
        topic::in_chunks(&specs, |asked| admin.list_offsets(asked, false, cluster.timeout))
            .unwrap_or_else(|e| {
                note(format_args!("the end offsets and the lag are unknown: {}", e.message()));
                Vec::new()
            });
    let ends: HashMap<TopicPartition, i64> =
        answers.into_iter().filter_map(|(tp, a)| Some((tp, a.ok()?.offset))).collect();
    partitions.iter().map(|tp| ends.get(tp).copied()).collect()
}

/// `TOPIC` or `TOPIC:0,1`.
fn parse_topic(s: &str) -> Result<(&str, Vec<i32>)> {
    let Some((name, list)) = s.split_once(':') else { return Ok((s, Vec::new())) };
    let numbers: std::result::Result<Vec<i32>, _> =
        list.split(',').map(|p| p.trim().parse::<i32>()).collect();
    match numbers {
        Ok(n) if n.iter().all(|&p| p >= 0) => Ok((name, n)),
        _ => Err(Failure::new(format!("\"{s}\" is neither TOPIC nor TOPIC:PARTITION,PARTITION"))),
    }
}

fn reset(cluster: &Cluster, admin: &Admin, out: &mut Out, args: &Reset) -> CommandResult {
    let time = args.to_datetime.as_deref().map(time::given).transpose()?;
    let wanted: Vec<(&str, Vec<i32>)> =
        args.topic.iter().map(|t| parse_topic(t)).collect::<Result<_>>()?;

    // A group that has never committed may be given its first offsets.
    let (share, members, committed) = match find(cluster, admin, &args.name)? {
        Some((g, offsets)) => (g.group_type == GroupType::Share, g.members.len(), offsets),
        None if wanted.is_empty() => return Err(missing(cluster, admin, &args.name)),
        None => (args.share || has_share_configs(cluster, admin, &args.name), 0, Vec::new()),
    };
    if args.share && !share {
        return Err(Failure::new(format!("Group {} is not a share group", args.name)));
    }
    if members > 0 && args.execute {
        return Err(has_members(&args.name));
    }

    let partitions = if wanted.is_empty() {
        committed.iter().map(TopicPartitionOffset::tp).collect()
    } else {
        chosen(cluster, admin, &wanted)?
    };
    if partitions.is_empty() {
        return Err(Failure::new(format!("Group {} has committed nothing", args.name))
            .hint("Name what to set with --topic TOPIC."));
    }

    let bounds = topic::bounds(cluster, admin, &partitions)?;
    let at_time = time
        .map(|ms| topic::offsets(cluster, admin, &partitions, OffsetSpec::Timestamp(ms)))
        .transpose()?;
    let committed: HashMap<TopicPartition, i64> =
        committed.iter().map(|o| (o.tp(), o.offset)).collect();

    let mut plan = Vec::new();
    for (i, tp) in partitions.iter().enumerate() {
        let (first, next) = bounds[i];
        let now = committed.get(tp).copied().filter(|&offset| offset >= 0);
        let to = if args.to_earliest {
            first
        } else if args.to_latest {
            next
        } else if let Some(n) = args.to_offset {
            n
        } else if let Some(at) = &at_time {
            if at[i] < 0 { next } else { at[i] }
        } else {
            let Some(now) = now else {
                return Err(Failure::new(format!(
                    "Group {} has no offset of {tp} to shift",
                    args.name
                )));
            };
            now.saturating_add(args.shift_by.unwrap_or(0))
        };
        plan.push((tp.at(to.clamp(first, next)), now));
    }

    if args.execute {
        let offsets: Vec<TopicPartitionOffset> = plan.iter().map(|(o, _)| o.clone()).collect();
        let alter =
            if share { Admin::alter_share_group_offsets } else { Admin::alter_group_offsets };
        let answers = alter(admin, &args.name, &offsets, cluster.timeout)
            .map_err(|e| group_failure(cluster, admin, &args.name, &e))?;
        if let Some(e) = answers.iter().find_map(|o| o.error.as_ref()) {
            return Err(group_failure(cluster, admin, &args.name, e));
        }
    }

    print_reset(out, args, &plan)
}

/// The partitions that --topic names: those with these numbers, or all of a topic that has none.
fn chosen(
    cluster: &Cluster,
    admin: &Admin,
    wanted: &[(&str, Vec<i32>)],
) -> Result<Vec<TopicPartition>> {
    let mut partitions: Vec<TopicPartition> = Vec::new();
    for (name, numbers) in wanted {
        let t = topic::one(cluster, admin, name)?;
        let there: HashSet<i32> = t.partitions.iter().map(|p| p.id).collect();
        if let Some(p) = numbers.iter().find(|p| !there.contains(p)) {
            return Err(Failure::new(format!("Topic {name} has no partition {p}")));
        }
        let numbers: HashSet<i32> = numbers.iter().copied().collect();
        let chosen = t.partitions.iter().filter(|p| numbers.is_empty() || numbers.contains(&p.id));
        partitions.extend(chosen.map(|p| TopicPartition::new(t.name.clone(), p.id)));
    }
    Ok(partitions)
}

/// `plan` has the new offsets, each with the one that was committed before.
fn print_reset(
    out: &mut Out,
    args: &Reset,
    plan: &[(TopicPartitionOffset, Option<i64>)],
) -> CommandResult {
    if out.json {
        let rows: Vec<Value> = plan
            .iter()
            .map(|(o, now)| {
                json!({
                    "topic": &*o.topic,
                    "partition": o.partition,
                    "from": now,
                    "to": o.offset,
                })
            })
            .collect();
        return out
            .value(&json!({ "group": args.name, "executed": args.execute, "offsets": rows }));
    }
    let rows: Vec<Vec<String>> = plan
        .iter()
        .map(|(o, now)| {
            vec![o.topic.to_string(), o.partition.to_string(), or_dash(*now), o.offset.to_string()]
        })
        .collect();
    out.table(&["TOPIC", "PARTITION", "FROM", "TO"], &rows)?;
    out.flush()?;
    if !args.execute {
        print_status("Nothing was changed; add --execute to do it.");
    }
    Ok(())
}

fn delete(cluster: &Cluster, admin: &Admin, out: &mut Out, names: &[String]) -> CommandResult {
    let refs: Vec<&str> = names.iter().map(String::as_str).collect();
    let outcomes = admin.delete_groups(&refs, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    let (mut failures, mut offers) = (Vec::new(), NameSuggester::default());
    for (name, outcome) in outcomes {
        match outcome {
            Ok(()) if out.json => out.value(&json!({ "group": name, "deleted": true }))?,
            Ok(()) => out.line(&format!("Deleted group {name}."))?,
            Err(e) => failures.push(group_failure_of(cluster, admin, &name, &e, &mut offers)),
        }
    }
    out.flush()?;
    Failure::each(failures)
}

fn delete_offsets(
    cluster: &Cluster,
    admin: &Admin,
    out: &mut Out,
    name: &str,
    topics: &[String],
) -> CommandResult {
    let (group, offsets) = known(cluster, admin, name)?;
    for topic in topics {
        let of_topic = offsets.iter().filter(|o| *o.topic == **topic);
        let partitions: Vec<_> = of_topic.map(TopicPartitionOffset::tp).collect();
        if partitions.is_empty() {
            return Err(Failure::new(format!("Group {name} has no offsets of topic {topic}")));
        }
        let deleted = if group.group_type == GroupType::Share {
            let rows = admin.delete_share_group_offsets(name, &[topic], cluster.timeout);
            rows.and_then(|mut rows| rows.remove(0).1)
        } else {
            let rows = admin.delete_group_offsets(name, &partitions, cluster.timeout);
            rows.and_then(|rows| rows.into_iter().find_map(|o| o.error).map_or(Ok(()), Err))
        };
        deleted.map_err(|e| group_failure(cluster, admin, name, &e))?;
        if out.json {
            out.value(&json!({ "group": name, "topic": topic, "deleted": true }))?;
        } else {
            out.line(&format!("Deleted the offsets of topic {topic} from group {name}."))?;
        }
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn topics_with_partitions_are_read() {
        assert_eq!(parse_topic("t").unwrap(), ("t", vec![]));
        assert_eq!(parse_topic("t:0,2").unwrap(), ("t", vec![0, 2]));
        for bad in ["t:", "t:x", "t:-1", "t:0,,1"] {
            assert!(parse_topic(bad).is_err(), "{bad}");
        }
    }
}
