//! Describes groups of any type. Each type has its own API, which reports the other types as not
//! found, so the APIs are tried in turn.

use super::call::{AdminCall, all_failed, match_results, outcome};
use super::groups::by_coordinator;
use super::{Admin, GroupDescription, MemberDescription, Outcomes, owned, reject_duplicates};
use crate::assignor::decode_assignment;
use crate::cluster::{CoordinatorType, Target};
use crate::types::{BrokerMetadata, TopicPartition};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_wire::messages::{
    ConsumerGroupDescribeRequest, DescribeGroupsRequest, ShareGroupDescribeRequest,
    StreamsGroupDescribeRequest, consumer_group_describe_response as consumer,
    describe_groups_response as classic, share_group_describe_response as share,
    streams_group_describe_response as streams,
};

/// The first DescribeGroups version with authorized operations.
const WITH_OPERATIONS: i16 = 3;
/// The state of a group that does not exist.
const DEAD: &str = "Dead";

/// A group's membership protocol.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub enum GroupType {
    Classic,
    /// KIP-848.
    Consumer,
    /// KIP-932.
    Share,
    /// KIP-1071.
    Streams,
}

impl GroupType {
    /// Kafka's name, in lower case.
    pub fn name(self) -> &'static str {
        match self {
            GroupType::Classic => "classic",
            GroupType::Consumer => "consumer",
            GroupType::Share => "share",
            GroupType::Streams => "streams",
        }
    }
}

/// A [`GroupDescription`] with the fields of Kafka 4's group protocols.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct GroupDetails {
    pub group_type: GroupType,
    /// A streams member's assignment is the input partitions of its active tasks.
    pub description: GroupDescription,
    /// None for a classic group.
    pub group_epoch: Option<i32>,
    /// One for each of `description.members`, in the same order.
    pub members: Vec<MemberDetails>,
}

/// The fields of a member that depend on the group's type.
#[derive(Clone, Debug, Default)]
#[non_exhaustive]
pub struct MemberDetails {
    pub member_epoch: Option<i32>,
    /// The assignment that a member of a consumer or streams group is converging to.
    pub target_assignment: Option<Vec<TopicPartition>>,
    /// Streams task ids, as `SUBTOPOLOGY_PARTITION`.
    pub active_tasks: Vec<String>,
    pub standby_tasks: Vec<String>,
}

impl Admin {
    /// Describes groups of any type. A missing group has the state `Dead`, on every broker version.
    pub fn describe_groups(
        &self,
        groups: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<GroupDescription>> {
        let groups = self.describe_group_details(groups, timeout)?;
        Ok(groups.into_iter().map(|(id, g)| (id, g.map(|g| g.description))).collect())
    }

    /// Like [`Self::describe_groups`], with each group's type, epochs and target assignment.
    pub fn describe_group_details(
        &self,
        groups: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<GroupDetails>> {
        reject_duplicates("group", groups)?;
        let groups = owned(groups);
        self.run("describing groups", timeout, |mut call| async move {
            let rows = by_coordinator(&mut call, CoordinatorType::Group, &groups, describe).await?;
            Ok(groups.iter().cloned().zip(rows).collect())
        })
    }
}

async fn describe(
    call: AdminCall,
    node: i32,
    groups: Arc<[String]>,
    mut pending: Vec<usize>,
) -> Vec<(usize, Result<GroupDetails>)> {
    let mut rows = Vec::new();
    for kind in [GroupType::Classic, GroupType::Consumer, GroupType::Share, GroupType::Streams] {
        if pending.is_empty() {
            break;
        }
        let ids = pending.iter().map(|&i| groups[i].clone()).collect();
        let results = match request(&call, node, kind, ids).await {
            Ok(results) => match_results(&pending, |i| groups[i].clone(), results),
            Err(e) => all_failed(&pending, &e),
        };

        pending.clear();
        for (i, result) in results {
            match result.as_ref().map(|g| g.description.state.as_str()).map_err(|e| e.code) {
                Ok(DEAD) | Err(Code::GROUP_ID_NOT_FOUND) => pending.push(i),
                Err(Code::UNSUPPORTED_FEATURE | Code::UNSUPPORTED_VERSION)
                    if kind != GroupType::Classic =>
                {
                    pending.push(i);
                }
                _ => rows.push((i, result)),
            }
        }
    }

    for i in pending {
        let (group_id, group_state) = (groups[i].clone(), DEAD.to_owned());
        let missing = classic::DescribedGroup { group_id, group_state, ..Default::default() };
        rows.push((i, classic_group(missing)));
    }

    let broker =
        call.cluster.broker(node).unwrap_or(BrokerMetadata { id: node, ..Default::default() });
    for group in rows.iter_mut().filter_map(|(_, g)| g.as_mut().ok()) {
        group.description.coordinator = broker.clone();
    }
    rows
}

async fn request(
    call: &AdminCall,
    node: i32,
    kind: GroupType,
    group_ids: Vec<String>,
) -> Result<Outcomes<GroupDetails>> {
    let (target, include_authorized_operations) = (Target::Node(node), true);
    Ok(match kind {
        GroupType::Classic => {
            let make = |version| DescribeGroupsRequest {
                groups: group_ids,
                include_authorized_operations: version >= WITH_OPERATIONS,
            };
            let groups = call.request(target, make).await?.groups;
            groups.into_iter().map(|g| (g.group_id.clone(), classic_group(g))).collect()
        }
        GroupType::Consumer => {
            let request = ConsumerGroupDescribeRequest { group_ids, include_authorized_operations };
            let groups = call.request(target, |_| request).await?.groups;
            groups.into_iter().map(|g| (g.group_id.clone(), consumer_group(g))).collect()
        }
        GroupType::Share => {
            let request = ShareGroupDescribeRequest { group_ids, include_authorized_operations };
            let groups = call.request(target, |_| request).await?.groups;
            groups.into_iter().map(|g| (g.group_id.clone(), share_group(g))).collect()
        }
        GroupType::Streams => {
            let request = StreamsGroupDescribeRequest { group_ids, include_authorized_operations };
            let groups = call.request(target, |_| request).await?.groups;
            groups.into_iter().map(|g| (g.group_id.clone(), streams_group(g))).collect()
        }
    })
}

/// Converts the fields that the four response types have in common. `$member` returns a member's
/// instance id, assignment and details.
macro_rules! group_details {
    ($g:ident, $kind:expr, $epoch:expr, $assignor:expr, $member:expr) => {
        outcome($g.error_code, $g.error_message).map(|()| {
            let members = $g.members.into_iter().map(|m| {
                let (group_instance_id, assignment, details) = $member(&m);
                let description = MemberDescription {
                    member_id: m.member_id,
                    group_instance_id,
                    client_id: m.client_id,
                    client_host: m.client_host,
                    assignment,
                };
                (description, details)
            });
            let (members, details) = members.unzip();
            let description = GroupDescription {
                group_id: $g.group_id,
                state: $g.group_state,
                protocol_type: $kind.name().to_owned(),
                protocol: $assignor,
                members,
                coordinator: BrokerMetadata::default(),
                authorized_operations: $g.authorized_operations,
            };
            GroupDetails { group_type: $kind, description, group_epoch: $epoch, members: details }
        })
    };
}

fn classic_group(g: classic::DescribedGroup) -> Result<GroupDetails> {
    let is_consumer = g.protocol_type == GroupType::Consumer.name();
    let member = |m: &classic::DescribedGroupMember| {
        // An undecodable assignment belongs to another protocol.
        let decoded =
            is_consumer.then(|| decode_assignment(&m.member_assignment).unwrap_or_default());
        let assignment = decoded.into_iter().flatten().map(|(t, p)| TopicPartition::new(t, p));
        (m.group_instance_id.clone(), assignment.collect(), MemberDetails::default())
    };
    let mut group = group_details!(g, GroupType::Classic, None, g.protocol_data, member)?;
    group.description.protocol_type = g.protocol_type;
    Ok(group)
}

fn consumer_group(g: consumer::DescribedGroup) -> Result<GroupDetails> {
    let flatten = |a: &consumer::Assignment| {
        partitions(a.topic_partitions.iter().map(|t| (&t.topic_name, &t.partitions)))
    };
    let member = |m: &consumer::Member| {
        let details = MemberDetails {
            member_epoch: Some(m.member_epoch),
            target_assignment: Some(flatten(&m.target_assignment)),
            ..Default::default()
        };
        (m.instance_id.clone(), flatten(&m.assignment), details)
    };
    group_details!(g, GroupType::Consumer, Some(g.group_epoch), g.assignor_name, member)
}

fn share_group(g: share::DescribedGroup) -> Result<GroupDetails> {
    let member = |m: &share::Member| {
        let topics = m.assignment.topic_partitions.iter().map(|t| (&t.topic_name, &t.partitions));
        let details = MemberDetails { member_epoch: Some(m.member_epoch), ..Default::default() };
        (None, partitions(topics), details)
    };
    group_details!(g, GroupType::Share, Some(g.group_epoch), g.assignor_name, member)
}

fn streams_group(g: streams::DescribedGroup) -> Result<GroupDetails> {
    let mut sources = HashMap::new();
    for mut s in g.topology.and_then(|t| t.subtopologies).unwrap_or_default() {
        s.source_topics.extend(s.repartition_source_topics.into_iter().map(|t| t.name));
        sources.insert(s.subtopology_id, s.source_topics);
    }
    let inputs = |a: &streams::Assignment| {
        partitions(a.active_tasks.iter().flat_map(|tasks| {
            let topics = sources.get(&tasks.subtopology_id).into_iter().flatten();
            topics.map(|topic| (topic, &tasks.partitions))
        }))
    };
    let ids = |tasks: &[streams::TaskIds]| {
        let pairs = tasks.iter().flat_map(|t| t.partitions.iter().map(|p| (&t.subtopology_id, p)));
        pairs.map(|(subtopology, partition)| format!("{subtopology}_{partition}")).collect()
    };
    let member = |m: &streams::Member| {
        let details = MemberDetails {
            member_epoch: Some(m.member_epoch),
            target_assignment: Some(inputs(&m.target_assignment)),
            active_tasks: ids(&m.assignment.active_tasks),
            standby_tasks: ids(&m.assignment.standby_tasks),
        };
        (m.instance_id.clone(), inputs(&m.assignment), details)
    };
    group_details!(g, GroupType::Streams, Some(g.group_epoch), String::new(), member)
}

fn partitions<'a>(topics: impl Iterator<Item = (&'a String, &'a Vec<i32>)>) -> Vec<TopicPartition> {
    let mut out = Vec::new();
    for (topic, partitions) in topics {
        let topic: Arc<str> = topic.as_str().into();
        out.extend(partitions.iter().map(|&p| TopicPartition::new(topic.clone(), p)));
    }
    out
}
