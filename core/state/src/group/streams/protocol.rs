//! A streams group's records and ownership rules for the heartbeat core.

use super::{Role, Streams, StreamsGroup, Task, TaskSet, Topology, task_lists, tasks_of};
use crate::group::codec::record_key;
use crate::group::heartbeat::{
    CurrentAssignment, MemberInfo, MemberState, Protocol, RecordTypes, StoredRecords,
};
use crate::group::membership::GroupType;
use crate::group::offsets::NewOffset;
use bytes::Bytes;
use std::collections::BTreeMap;
use wellhead_wire::records::streams_group_current_member_assignment_value::TaskIds as OwnedTasks;
use wellhead_wire::records::streams_group_target_assignment_member_value::TaskIds as TargetTasks;
use wellhead_wire::records::{
    StreamsGroupCurrentMemberAssignmentValue, StreamsGroupMemberMetadataValue,
    StreamsGroupMetadataValue, StreamsGroupTargetAssignmentMemberValue,
};

pub(super) const TOPOLOGY_RECORD: i16 = 23;
/// The roles of Kafka's active, standby and warm-up lists.
pub(super) const ROLES: [Role; 3] = [Role::Active, Role::Standby, Role::Standby];

impl Protocol for Streams {
    const TYPE: GroupType = GroupType::Streams;
    const RECORDS: RecordTypes =
        RecordTypes { group: 17, member: 19, target_epoch: 20, target: 21, current: 22 };

    type Resource = (Role, Task);
    type Metadata = StreamsGroupMemberMetadataValue;
    type GroupValue = StreamsGroupMetadataValue;
    type TargetValue = StreamsGroupTargetAssignmentMemberValue;
    type CurrentValue = StreamsGroupCurrentMemberAssignmentValue;

    fn member_info(metadata: &Self::Metadata) -> MemberInfo<'_> {
        MemberInfo {
            instance_id: metadata.instance_id.as_deref(),
            client_host: &metadata.client_host,
            rebalance_timeout_ms: metadata.rebalance_timeout_ms,
            classic_session_ms: None,
        }
    }

    fn encode_group(&self, epoch: i32) -> Self::GroupValue {
        let validated = self.topology.as_ref().filter(|_| self.is_ready);
        Self::GroupValue {
            epoch,
            metadata_hash: self.input_hash,
            validated_topology_epoch: validated.map_or(-1, |topology| topology.value.epoch),
            ..Self::GroupValue::default()
        }
    }

    fn decode_group(value: Self::GroupValue) -> (Self, i32) {
        let is_ready = value.validated_topology_epoch >= 0;
        (Self { input_hash: value.metadata_hash, is_ready, ..Self::default() }, value.epoch)
    }

    fn encode_target(target: &TaskSet) -> Self::TargetValue {
        let lists = |role| {
            task_lists(target, role, |subtopology_id, partitions| TargetTasks {
                subtopology_id,
                partitions,
            })
        };
        Self::TargetValue {
            active_tasks: lists(Role::Active),
            standby_tasks: lists(Role::Standby),
            warmup_tasks: Vec::new(),
        }
    }

    fn decode_target(value: Self::TargetValue) -> TaskSet {
        let mut target = TaskSet::new();
        for (role, lists) in
            ROLES.into_iter().zip([value.active_tasks, value.standby_tasks, value.warmup_tasks])
        {
            target.extend(
                lists.iter().flat_map(|l| tasks_of(role, &l.subtopology_id, &l.partitions)),
            );
        }
        target
    }

    fn encode_current(current: &CurrentAssignment<Self::Resource>) -> Self::CurrentValue {
        let lists = |owned: &BTreeMap<Self::Resource, i32>, role| {
            task_lists(owned.keys(), role, |subtopology_id, partitions| {
                let epochs = || {
                    tasks_of(role, &subtopology_id, &partitions).map(|task| owned[&task]).collect()
                };
                let assignment_epochs = (role == Role::Active).then(epochs);
                OwnedTasks { subtopology_id, partitions, assignment_epochs }
            })
        };
        Self::CurrentValue {
            member_epoch: current.epoch,
            previous_member_epoch: current.previous_epoch,
            // These numbers are one higher than in consumer groups.
            state: match current.state {
                MemberState::Stable => 1,
                MemberState::Unrevoked => 2,
                MemberState::Unreleased => 3,
            },
            active_tasks: lists(&current.assigned, Role::Active),
            standby_tasks: lists(&current.assigned, Role::Standby),
            active_tasks_pending_revocation: lists(&current.revoking, Role::Active),
            standby_tasks_pending_revocation: lists(&current.revoking, Role::Standby),
            ..Self::CurrentValue::default()
        }
    }

    fn decode_current(value: Self::CurrentValue) -> CurrentAssignment<Self::Resource> {
        let owned = |by_role: [Vec<OwnedTasks>; 3]| {
            let mut owned = BTreeMap::new();
            for (role, lists) in ROLES.into_iter().zip(by_role) {
                for list in lists {
                    let stored = list.assignment_epochs.into_iter().flatten();
                    let epochs = stored.chain(std::iter::repeat(value.member_epoch));
                    owned
                        .extend(tasks_of(role, &list.subtopology_id, &list.partitions).zip(epochs));
                }
            }
            owned
        };
        CurrentAssignment {
            epoch: value.member_epoch,
            previous_epoch: value.previous_member_epoch,
            state: match value.state {
                1 => MemberState::Stable,
                2 => MemberState::Unrevoked,
                _ => MemberState::Unreleased,
            },
            assigned: owned([value.active_tasks, value.standby_tasks, value.warmup_tasks]),
            revoking: owned([
                value.active_tasks_pending_revocation,
                value.standby_tasks_pending_revocation,
                value.warmup_tasks_pending_revocation,
            ]),
        }
    }

    fn restore(group: &mut StreamsGroup, stored: &mut StoredRecords) {
        let value = stored.take(TOPOLOGY_RECORD, None);
        group.protocol.topology = value.and_then(|value| Topology::new(value).ok());
    }

    fn extra_keys(&self, group_id: &str) -> Vec<Bytes> {
        vec![record_key(TOPOLOGY_RECORD, group_id, None)]
    }

    /// Two threads of a process cannot both lock a task's state directory.
    fn is_available(group: &StreamsGroup, member: &str, (role, task): &Self::Resource) -> bool {
        let process = &group.members()[member].metadata.process_id;
        [Role::Active, Role::Standby].into_iter().all(|held| {
            let both_active = held == Role::Active && *role == Role::Active;
            let resource = (held, task.clone());
            group.owners(&resource).all(|(id, owner)| {
                id == member || !both_active && owner.metadata.process_id != *process
            })
        })
    }

    fn resource_of(&self, offset: &NewOffset) -> Option<Self::Resource> {
        let subtopology = self.topology.as_ref()?.reader(&offset.topic)?;
        Some((Role::Active, Task { subtopology, partition: offset.partition }))
    }

    fn is_subscribed(group: &StreamsGroup, topic: &str) -> bool {
        group.protocol.topology.as_ref().is_none_or(|topology| topology.reader(topic).is_some())
    }

    fn is_ready(&self) -> bool {
        self.is_ready
    }

    fn on_member_removed(group: &mut StreamsGroup, _: &str) {
        group.protocol.endpoints = None;
    }
}
