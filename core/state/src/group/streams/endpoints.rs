//! Which `application.server` has which partitions, for interactive queries.

use super::StreamsGroup;
use super::topology::inputs;
use std::collections::{BTreeMap, BTreeSet};
use std::hash::{Hash, Hasher};
use wellhead_base::fnv::Fnv;
use wellhead_wire::messages::streams_group_heartbeat_response::{
    Endpoint, EndpointToPartitions, TopicPartition,
};

type Partitions<'a> = BTreeMap<&'a str, BTreeSet<i32>>;

#[derive(Debug)]
pub(super) struct Endpoints {
    /// A hash of the list, or 0 if it is empty. Members only echo it. A counter would restart after
    /// a failover, and could then match a member's outdated list.
    pub epoch: i32,
    pub list: Vec<EndpointToPartitions>,
}

impl Endpoints {
    pub fn new(group: &StreamsGroup) -> Self {
        let (topology, counts) =
            (group.protocol.topology.as_ref(), &group.protocol.layout.partitions);
        let mut merged = BTreeMap::<_, [Partitions<'_>; 2]>::new();
        for member in group.members().values() {
            let Some(endpoint) = &member.metadata.user_endpoint else { continue };
            let by_role = merged.entry((&endpoint.host, endpoint.port)).or_default();
            for (role, task) in member.current.assigned.keys() {
                let subtopology = topology.and_then(|t| t.subtopology(&task.subtopology));
                // Merged topics may have different partition counts.
                let exists = |topic: &&str| counts.get(*topic).is_some_and(|n| task.partition < *n);
                for topic in subtopology.into_iter().flat_map(inputs).filter(exists) {
                    by_role[*role as usize].entry(topic).or_default().insert(task.partition);
                }
            }
        }
        let mut hash = Fnv::default();
        merged.hash(&mut hash);
        let epoch =
            if merged.is_empty() { 0 } else { (hash.finish() % i32::MAX as u64) as i32 + 1 };
        let list =
            merged.into_iter().map(|((host, port), [active, standby])| EndpointToPartitions {
                user_endpoint: Endpoint { host: host.clone(), port },
                active_partitions: to_wire(active),
                standby_partitions: to_wire(standby),
            });
        Self { epoch, list: list.collect() }
    }
}

fn to_wire(partitions: Partitions<'_>) -> Vec<TopicPartition> {
    let topics = partitions.into_iter();
    topics
        .map(|(topic, all)| TopicPartition { topic: topic.into(), partitions: Vec::from_iter(all) })
        .collect()
}
