//! The option `instances`: its checks, and the requests that concern all instances of a query.
//!
//! `SHOW QUERIES` lists all `nodes`, sums their counts, and shows the worst of their states.
//!
//! The instances are static members of the query's group. The first has the group's name as its
//! ids, and its *siblings* append their numbers. Only the first pauses, converts and drops the
//! query, so edits need to know nothing of siblings. Each change of the object is a new revision:
//!
//! 1. The siblings of the old revision stop. The leader removes each from `siblings/ID` when its
//!    node reports that, or has failed.
//! 2. The first instance *retires* every sibling id that the query has ever had: it fences the
//!    producer, and removes the member from the group.
//! 3. It converts the state, drains the repartition topics and replays dead letters. All that needs
//!    one process with all partitions.
//! 4. Once it reports `running`, the leader places the siblings.
//!
//! If a sibling's node fails, a spare node takes over its ids, or else the first instance retires
//! it. `catch_up` asks all members twice, because one's closed windows are input for the others.

use super::node::{Node, PrincipalAdmin, REQUEST_TIMEOUT, check_outcomes, spawn_error};
use super::session::Session;
use crate::catalog::{Instances, Object};
use crate::edit::impact::{Action, Impact, checked_plan};
use crate::protocol::{NodeRequest, try_again};
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_broker::extension::Identity;
use wellhead_client::TopicPartition;
use wellhead_client::admin::GroupDescription;
use wellhead_streams::run::instances::{accepts_rows_in_flight, timing_dependence};
use wellhead_streams_plan::SourceKind;

/// Each start of a query fences every id that it has ever had.
const INSTANCES_MAX: u16 = 64;

/// `old` is the object that the statement replaces.
pub fn parse(option: Option<String>, old: Option<&Object>) -> Result<Instances> {
    let text = option.unwrap_or_else(|| "1".to_owned());
    let Some(wanted) = text.parse().ok().filter(|n| (1..=INSTANCES_MAX).contains(n)) else {
        return Err(Error::sql(
            SqlState::InvalidParameterValue,
            format!(
                "the option instances is '{text}', but must be an integer from 1 to {INSTANCES_MAX}"
            ),
        ));
    };
    Ok(Instances { wanted, ids: old.map_or(wanted, |old| old.instances().ids.max(wanted)) })
}

/// Refuses instances that could change the query's results, or that would have no partition.
pub fn check(client: &PrincipalAdmin, query: &Object) -> Result<()> {
    let (name, wanted) = (&query.name, query.instances().wanted);
    if wanted == 1 {
        return Ok(());
    }
    let Some(plan) = checked_plan(query) else { return Ok(()) };
    if let Some(why) = timing_dependence(&plan) {
        return Err(Error::invalid_arg(format!(
            "{name} needs instances = 1, or its results would depend on timing, because {why}"
        )));
    }
    let mut partitions = 1;
    for (_, source) in plan.sources().filter(|(_, source)| source.kind != SourceKind::Global) {
        // Another query has yet to create it.
        let Some(topic) = client.topic(&source.topic)? else { return Ok(()) };
        partitions = partitions.max(topic.partitions.len());
    }
    if usize::from(wanted) <= partitions {
        return Ok(());
    }
    Err(Error::invalid_arg(format!(
        "{name} cannot use {wanted} instances, because its sources have at most {partitions} \
         partition(s): lower the option instances, or add partitions with `wellhead topic alter` \
         before the query is created. Existing state keeps its number of partitions"
    )))
}

/// Several instances stop with rows in their repartition topics, which not every edit can follow.
pub fn check_edit(session: &Session<'_>, job: &Impact) -> Result<()> {
    let old = session.catalog.get(job.object.id).filter(|old| old.instances().wanted > 1);
    let plans = old.and_then(|old| checked_plan(old)).zip(job.plan.as_ref());
    let is_rebuild = job.replay_reason().is_some();
    if job.action == Action::Refill
        || plans.is_none_or(|(old, new)| accepts_rows_in_flight(&old, new, is_rebuild))
    {
        return Ok(());
    }
    let name = &job.object.name;
    Err(Error::invalid_arg(format!(
        "the new definition of {name} could not process the rows that are on their way between \
         its instances. First replace {name} by its current statement with instances = 1, and let \
         it run. Then repeat this edit, with any number of instances"
    )))
}

/// Aborts the open transactions of these instances, and stops those on nodes that are cut off.
pub fn fence(client: &PrincipalAdmin, ids: &[String]) -> Result<()> {
    let ids: Vec<&str> = ids.iter().map(String::as_str).collect();
    let fenced = client.admin.fence_producers(&ids, REQUEST_TIMEOUT)?;
    fenced.into_iter().try_for_each(|(_, outcome)| outcome)
}

/// Gives the partitions of instances that have no node to the others. `fences`: it is not known
/// that they are fenced.
pub fn retire(node: &Node, query: &Object, instances: &[u16], fences: bool) -> Result<()> {
    if instances.is_empty() {
        return Ok(());
    }
    let (client, group) = (node.admin(&Identity::node())?, query.application());
    let ids: Vec<String> = instances.iter().map(|n| query.instance_id(*n)).collect();
    if fences {
        fence(&client, &ids)?;
    }
    let mut members = describe(&client, &group)?.map_or_default(|group| group.members);
    members.retain(|member| member.group_instance_id.as_ref().is_some_and(|id| ids.contains(id)));
    let members: Vec<&str> = members.iter().map(|member| member.member_id.as_str()).collect();
    if members.is_empty() {
        return Ok(());
    }
    let removed = client.admin.remove_members(&group, &members, REQUEST_TIMEOUT)?;
    check_outcomes(removed, Code::UNKNOWN_MEMBER_ID)
}

/// Waits until the query has committed the results of its current input. `first` is the node of its
/// first instance.
pub fn catch_up(
    session: &Session<'_>,
    query: &Object,
    first: i32,
    request: &NodeRequest,
) -> Result<()> {
    let node = session.node;
    let call = |to| node.call::<()>(to, request, REQUEST_TIMEOUT);
    if query.instances().was_always_one() {
        return call(first);
    }
    let (client, placed) = (node.admin(&Identity::node())?, session.catalog.nodes_of(query));
    let node_of = |member: &Member| {
        let mut all = placed.iter();
        all.find(|(n, _)| member.instance_id == Some(query.instance_id(*n))).map(|(_, node)| *node)
    };
    let rebalancing = || try_again("its instances are rebalancing");
    let members = working_members(&client, query)?;
    let nodes: Option<Vec<i32>> = members.iter().map(node_of).collect();
    let Some(nodes) = nodes.filter(|nodes| !nodes.is_empty()) else {
        // The call has the error of a query that has failed.
        return call(first).and_then(|()| Err(rebalancing()));
    };
    // The first round awaits each instance's windows, and the second what they send to the others.
    for _ in 0..nodes.len().min(2) {
        std::thread::scope(|scope| {
            let spawn = |&to| std::thread::Builder::new().spawn_scoped(scope, move || call(to));
            let mut calls = nodes.iter().map(spawn).collect::<Vec<_>>().into_iter();
            calls.try_for_each(|call| call.map_err(spawn_error)?.join().expect("it does not panic"))
        })?;
    }
    // A partition that has moved meanwhile may have been missed by both of its owners.
    if working_members(&client, query)? == members { Ok(()) } else { Err(rebalancing()) }
}

#[derive(PartialEq, Eq, PartialOrd, Ord)]
struct Member {
    id: String,
    instance_id: Option<String>,
    partitions: Vec<TopicPartition>,
}

/// The members that have partitions. There are none during a rebalance.
fn working_members(client: &PrincipalAdmin, query: &Object) -> Result<Vec<Member>> {
    let group = describe(client, &query.application()).map_err(|e| try_again(e.message()))?;
    let all = group.filter(|group| group.state == "Stable").into_iter().flat_map(|g| g.members);
    let mut members: Vec<_> = all
        .filter(|member| !member.assignment.is_empty())
        .map(|m| Member {
            id: m.member_id,
            instance_id: m.group_instance_id,
            partitions: m.assignment,
        })
        .collect();
    members.sort();
    Ok(members)
}

fn describe(client: &PrincipalAdmin, group: &str) -> Result<Option<GroupDescription>> {
    match client.admin.describe_groups(&[group], REQUEST_TIMEOUT)?.pop() {
        Some((_, Err(e))) if e.code == Code::GROUP_ID_NOT_FOUND => Ok(None),
        found => found.map(|(_, group)| group).transpose(),
    }
}
