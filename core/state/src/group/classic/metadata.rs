//! Converts a classic group to and from its metadata record, and describes it for DescribeGroups.

use super::conversion::CONVERTED;
use super::{ClassicGroup, GroupState, Member, MemberClient, NEVER, detach};
use crate::group::codec::{group_key, group_value};
use crate::group::config::{GROUP_OPERATIONS, GroupConfig, JoinDelay};
use crate::group::effects::{Effects, KeyValue, Now};
use crate::group::host;
use bytes::Bytes;
use std::collections::{BTreeMap, BTreeSet};
use wellhead_wire::messages::describe_groups_response::{DescribedGroup, DescribedGroupMember};
use wellhead_wire::records::GroupMetadataValue;
use wellhead_wire::records::group_metadata_value::MemberMetadata;

impl ClassicGroup {
    /// The group's record, with these assignments.
    pub(super) fn metadata_record(&mut self, assignments: &BTreeMap<String, Bytes>) -> KeyValue {
        self.persisted = true;
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_key(|(_, m)| m.seq);
        let value = GroupMetadataValue {
            protocol_type: self.protocol_type.clone().unwrap_or_default(),
            generation: self.generation,
            protocol: self.protocol.clone(),
            leader: self.leader.clone(),
            current_state_timestamp: self.state_since_ms,
            members: members
                .into_iter()
                .map(|(id, m)| MemberMetadata {
                    member_id: id.clone(),
                    group_instance_id: m.instance_id.clone(),
                    client_id: m.client.id.clone(),
                    client_host: m.client.host.clone(),
                    rebalance_timeout: m.rebalance_ms,
                    session_timeout: m.session_ms,
                    subscription: m.metadata(protocol),
                    assignment: assignments.get(id).cloned().unwrap_or_default(),
                })
                .collect(),
        };
        (group_key(&self.id), Some(group_value(&value)))
    }

    pub(crate) fn replay_metadata(&mut self, value: GroupMetadataValue) {
        self.persisted = true;
        self.protocol_type = (!value.protocol_type.is_empty()).then_some(value.protocol_type);
        self.generation = value.generation;
        self.state = if value.members.is_empty() { GroupState::Empty } else { GroupState::Stable };
        self.state_since_ms = value.current_state_timestamp;
        self.leader = value.leader.filter(|_| !value.members.is_empty());
        self.protocol = value.protocol.filter(|_| !value.members.is_empty());

        self.members.clear();
        self.static_members.clear();
        for m in value.members {
            if let Some(i) = &m.group_instance_id {
                self.static_members.insert(i.clone(), m.member_id.clone());
            }
            self.seq_next += 1;
            let member = Member {
                instance_id: m.group_instance_id,
                client: MemberClient { id: m.client_id, host: m.client_host },
                session_ms: m.session_timeout,
                rebalance_ms: if m.rebalance_timeout < 0 {
                    m.session_timeout
                } else {
                    m.rebalance_timeout
                },
                protocols: vec![(
                    self.protocol.clone().unwrap_or_default(),
                    detach(&m.subscription),
                )],
                assignment: detach(&m.assignment),
                deadline: NEVER,
                is_new: false,
                join: None,
                sync: None,
                seq: self.seq_next,
            };
            self.members.insert(m.member_id, member);
        }

        self.subscribed = if self.members.is_empty() {
            self.is_consumer_group().then(BTreeSet::new)
        } else {
            self.read_subscriptions()
        };
    }

    pub(crate) fn loaded(&mut self, now: Now, config: &GroupConfig, fx: &mut Effects) {
        let ids: Vec<String> = self.members.keys().cloned().collect();
        for id in ids {
            self.renew_session(now, &id);
        }
        let is_outdated = self.state_since_ms == CONVERTED || self.members.len() > config.size_max;
        if self.state == GroupState::Stable && is_outdated {
            self.prepare_rebalance(now, JoinDelay::default(), fx);
        }
    }

    pub(crate) fn evict_hosts(
        &mut self,
        is_dead: &dyn Fn(&str) -> bool,
        now: Now,
        fx: &mut Effects,
    ) {
        let dead: Vec<String> = self
            .members
            .iter()
            .filter(|(_, m)| is_dead(&m.client.host))
            .map(|(id, _)| id.clone())
            .collect();
        for id in &dead {
            self.evict(id, fx);
        }
        if !dead.is_empty() {
            self.after_departure(now, fx);
        }
    }

    pub(crate) fn describe(&self) -> DescribedGroup {
        let stable = self.state == GroupState::Stable;
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_key(|(_, m)| m.seq);
        DescribedGroup {
            group_id: self.id.to_string(),
            group_state: self.state.name().to_owned(),
            protocol_type: self.protocol_type().to_owned(),
            protocol_data: if stable { protocol.to_owned() } else { String::new() },
            members: members
                .into_iter()
                .map(|(id, m)| DescribedGroupMember {
                    member_id: id.clone(),
                    group_instance_id: m.instance_id.clone(),
                    client_id: m.client.id.clone(),
                    client_host: host::described(&m.client.host),
                    member_metadata: if stable { m.metadata(protocol) } else { Bytes::new() },
                    // Members keep consuming their assignment until they rejoin.
                    member_assignment: m.assignment.clone(),
                })
                .collect(),
            authorized_operations: GROUP_OPERATIONS,
            ..DescribedGroup::default()
        }
    }

    /// The group state that a restart would restore, for comparison.
    #[cfg(test)]
    pub(crate) fn durable_view(&self) -> String {
        let mut members: Vec<_> = self.members.iter().collect();
        members.sort_by_key(|(_, m)| m.seq);
        let protocol = self.protocol.as_deref().unwrap_or_default();
        let members: Vec<_> = members
            .into_iter()
            .map(|(id, m)| {
                (
                    id,
                    &m.instance_id,
                    m.session_ms,
                    m.rebalance_ms,
                    m.metadata(protocol),
                    m.assignment.clone(),
                )
            })
            .collect();
        format!(
            "{:?} {} {:?} {:?} {:?} {:?}",
            self.state, self.generation, self.protocol_type, self.protocol, self.leader, members
        )
    }
}
