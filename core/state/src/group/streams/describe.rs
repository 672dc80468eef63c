//! StreamsGroupDescribe.

use super::layout::Layout;
use super::{Role, Streams, Task, Topology, task_lists};
use crate::group::heartbeat::Member;
use crate::group::manager::GroupMetadataManager;
use wellhead_base::Error;
use wellhead_wire::messages::streams_group_describe_response as wire;
use wellhead_wire::records::streams_group_topology_value::TopicInfo;

impl GroupMetadataManager {
    /// Readiness comes from the current metadata, since no heartbeat may have arrived since the
    /// last change or load (KAFKA-19661).
    pub fn describe_streams_group(&self, id: &str) -> Result<wire::DescribedGroup, Error> {
        let (group, lost) = (self.typed::<Streams>(id)?, Topology::default());
        let topology = group.protocol.topology.as_ref().unwrap_or(&lost);
        let layout = Layout::new(topology, &self.snapshot.image);
        let state = match (&layout.problem, group.protocol.is_ready) {
            _ if group.members().is_empty() => group.state(),
            (Some(_), _) => "NotReady",
            (None, false) => "Assigning",
            (None, true) => group.state(),
        };
        Ok(wire::DescribedGroup {
            group_id: id.to_owned(),
            group_state: state.to_owned(),
            group_epoch: group.epoch(),
            assignment_epoch: group.target_epoch(),
            topology: Some(describe_topology(topology, &layout)),
            members: group
                .members()
                .iter()
                .map(|(id, member)| describe_member(id, member))
                .collect(),
            ..wire::DescribedGroup::default()
        })
    }
}

fn describe_topology(topology: &Topology, layout: &Layout) -> wire::Topology {
    let topic = |t: &TopicInfo| wire::TopicInfo {
        name: t.name.clone(),
        partitions: layout.partitions.get(&t.name).copied().unwrap_or(t.partitions),
        replication_factor: t.replication_factor,
        topic_configs: t.topic_configs.iter().map(|c| key_value(&c.key, &c.value)).collect(),
    };
    let subtopologies = topology.subtopologies().map(|s| wire::Subtopology {
        subtopology_id: s.subtopology_id.clone(),
        source_topics: s.source_topics.clone(),
        repartition_sink_topics: s.repartition_sink_topics.clone(),
        state_changelog_topics: s.state_changelog_topics.iter().map(topic).collect(),
        repartition_source_topics: s.repartition_source_topics.iter().map(topic).collect(),
    });
    wire::Topology { epoch: topology.value.epoch, subtopologies: Some(subtopologies.collect()) }
}

fn describe_member(id: &str, member: &Member<Streams>) -> wire::Member {
    let metadata = member.metadata.clone();
    wire::Member {
        member_id: id.to_owned(),
        member_epoch: member.current.epoch,
        instance_id: metadata.instance_id,
        rack_id: metadata.rack_id,
        client_id: metadata.client_id,
        client_host: crate::group::host::described(&metadata.client_host),
        topology_epoch: metadata.topology_epoch,
        process_id: metadata.process_id,
        user_endpoint: metadata
            .user_endpoint
            .map(|e| wire::Endpoint { host: e.host, port: e.port }),
        client_tags: metadata.client_tags.iter().map(|t| key_value(&t.key, &t.value)).collect(),
        assignment: assignment(member.current.assigned.keys()),
        target_assignment: assignment(member.target.iter()),
        ..wire::Member::default()
    }
}

fn assignment<'a>(tasks: impl Iterator<Item = &'a (Role, Task)> + Clone) -> wire::Assignment {
    let lists = |role| {
        task_lists(tasks.clone(), role, |subtopology_id, partitions| wire::TaskIds {
            subtopology_id,
            partitions,
        })
    };
    wire::Assignment {
        active_tasks: lists(Role::Active),
        standby_tasks: lists(Role::Standby),
        warmup_tasks: Vec::new(),
    }
}

fn key_value(key: &str, value: &str) -> wire::KeyValue {
    wire::KeyValue { key: key.into(), value: value.into() }
}
