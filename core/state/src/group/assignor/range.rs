//! The `range` assignor.

use super::{Assignment, Subscriber, subscribers_by_topic};

/// Splits each topic into consecutive ranges. Topics with the same partition count and subscribers
/// are co-partitioned. Static members are ordered by instance id, which survives their restarts.
pub fn range(subscribers: &[Subscriber<'_>]) -> Vec<Assignment> {
    let mut assignments = vec![Assignment::new(); subscribers.len()];
    for ((topic, count), mut members) in subscribers_by_topic(subscribers) {
        members
            .sort_by_key(|m| (subscribers[*m].instance_id.is_none(), subscribers[*m].instance_id));
        let (quota, extra) = (count as usize / members.len(), count as usize % members.len());
        let mut partitions = (0..count).map(|index| (topic, index));
        for (rank, member) in members.into_iter().enumerate() {
            assignments[member].extend(partitions.by_ref().take(quota + usize::from(rank < extra)));
        }
    }
    assignments
}
