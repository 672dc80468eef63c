//! Fetching from followers (KIP-392): rack-aware replica selection.

use super::Partition;
use wellhead_base::{Code, TopicId};
use wellhead_state::image::MetadataImage;
use wellhead_state::replica::Replica;

impl Partition {
    /// This follower's high watermark. OFFSET_NOT_AVAILABLE until the leader has confirmed that the
    /// logs match, and NOT_LEADER_OR_FOLLOWER if it is not a follower.
    pub fn readable_offset(&self) -> Result<i64, Code> {
        match &self.replica_state.state.lock().replica {
            Replica::Follower(f) => f.readable().ok_or(Code::OFFSET_NOT_AVAILABLE),
            Replica::Leader(_) | Replica::Idle { .. } => Err(Code::NOT_LEADER_OR_FOLLOWER),
        }
    }
    /// On the leader: a candidate that can serve `offset`.
    pub fn select_replica(&self, candidates: &[i32], offset: i64) -> Option<i32> {
        match &self.replica_state.state.lock().replica {
            Replica::Leader(l) => l.preferred_read_replica(candidates, offset),
            _ => None,
        }
    }

    /// A replica in the consumer's rack, or None to stay with the leader. The topic is looked up by
    /// name if `id` is zero.
    pub(crate) fn preferred_read_replica(
        &self,
        image: &MetadataImage,
        (name, id, number): (&str, TopicId, i32),
        rack: &str,
        offset: i64,
    ) -> Option<i32> {
        let topic = if id.is_zero() { image.topic(name) } else { image.topic_by_id(id) }?;
        let state = topic.partitions.get(usize::try_from(number).ok()?)?;
        let in_rack =
            |b: &i32| image.node(*b).is_some_and(|n| n.active() && n.rack.as_deref() == Some(rack));
        if in_rack(&state.leader) {
            return None;
        }
        let candidates: Vec<i32> = state.replicas.iter().copied().filter(in_rack).collect();
        if candidates.is_empty() { None } else { self.select_replica(&candidates, offset) }
    }
}
