//! Leader hints in Produce and Fetch errors (KIP-951).

use wellhead_base::{Code, TopicId};
use wellhead_net::Peer;
use wellhead_state::image::MetadataImage;

/// A partition's leader, with its address for this client.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    pub leader: i32,
    pub leader_epoch: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

impl LeaderHint {
    /// Whether this error carries a hint.
    pub fn applies_to(code: Code) -> bool {
        matches!(code, Code::NOT_LEADER_OR_FOLLOWER | Code::FENCED_LEADER_EPOCH)
    }

    /// A self-fenced node still sees itself as the leader, and must not point to itself.
    pub fn is_consistent(&self, code: Code, me: i32) -> bool {
        self.leader != me || code != Code::NOT_LEADER_OR_FOLLOWER
    }

    /// None if no leader is known. The topic is looked up by name if `id` is zero.
    pub(crate) fn of(
        image: &MetadataImage,
        peer: &Peer,
        name: &str,
        id: TopicId,
        partition: i32,
    ) -> Option<LeaderHint> {
        // A gateway's client must not connect to a listener.
        if peer.impersonation.get().is_some() {
            return None;
        }
        let topic = if id.is_zero() { image.topic(name) } else { image.topic_by_id(id) }?;
        let state = topic.partitions.get(usize::try_from(partition).ok()?)?;
        let broker = image.node(state.leader)?;
        let endpoint = broker.endpoints.get(peer.listener).or(broker.endpoints.first())?;
        Some(LeaderHint {
            leader: state.leader,
            leader_epoch: state.leader_epoch,
            host: endpoint.host.clone(),
            port: i32::from(endpoint.port),
            rack: broker.rack.clone(),
        })
    }
}
