//! Who leads a partition instead of this node, for clients that ask the wrong one.

use wellhead_base::{Code, TopicId};
use wellhead_net::Peer;
use wellhead_state::image::MetadataImage;

/// A partition's leader, and where this client finds it.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct LeaderHint {
    pub leader: i32,
    pub leader_epoch: i32,
    pub host: String,
    pub port: i32,
    pub rack: Option<String>,
}

impl LeaderHint {
    /// Whether an answer with this code tells the leader.
    pub fn applies_to(code: Code) -> bool {
        matches!(code, Code::NOT_LEADER_FOR_PARTITION | Code::FENCED_LEADER_EPOCH)
    }

    /// Whether it may stand beside this code: a node that gives way has itself for the leader.
    pub fn is_consistent(&self, code: Code, me: i32) -> bool {
        self.leader != me || code != Code::NOT_LEADER_FOR_PARTITION
    }

    /// None while nobody leads it, as far as this node knows. The topic goes by its name where the
    /// id is zero.
    pub(crate) fn of(
        image: &MetadataImage,
        peer: &Peer,
        name: &str,
        id: TopicId,
        partition: i32,
    ) -> Option<LeaderHint> {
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
