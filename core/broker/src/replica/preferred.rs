//! Readers of a replica that is nearer to them than the leader (KIP-392): which one the leader
//! names, and up to where a follower serves.

use super::Partition;
use wellhead_base::{Code, TopicId};
use wellhead_state::image::MetadataImage;
use wellhead_state::replica::Replica;

impl Partition {
    /// Up to where this follower may show records: the watermark that it knows, which the leader's
    /// may be beyond. OFFSET_NOT_AVAILABLE until its leader has compared the logs, and
    /// NOT_LEADER_OR_FOLLOWER where it follows nobody.
    pub fn readable_offset(&self) -> Result<i64, Code> {
        match &self.replica_state.state.lock().replica {
            Replica::Follower(f) => f.readable().ok_or(Code::OFFSET_NOT_AVAILABLE),
            Replica::Leader(_) | Replica::Idle { .. } => Err(Code::NOT_LEADER_FOR_PARTITION),
        }
    }
    /// As its leader: which of these replicas serves a reader who goes on at `offset`.
    pub fn select_replica(&self, candidates: &[i32], offset: i64) -> Option<i32> {
        match &self.replica_state.state.lock().replica {
            Replica::Leader(l) => l.preferred_read_replica(candidates, offset),
            _ => None,
        }
    }

    /// The replica in the reader's rack that it is to go on with; None: it stays with this node,
    /// which leads the partition. The topic goes by its name where the id is zero.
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
