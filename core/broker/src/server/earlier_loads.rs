//! Gives the purpose `history` to the topics that releases up to 0.4 have loaded. Their loads
//! declared nothing, but left checkpoints in the groups `wellhead-load-TOPIC-HASH`.

use crate::cluster::commands;
use crate::node::Node;
use std::time::Duration;
use tokio::time::timeout;
use wellhead_base::ids::LOAD_PREFIX;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Result, TopicId};
use wellhead_state::group::GroupMetadataManager;

/// Retention waits for this work, and may be what frees the disk.
const WAIT_MAX: Duration = Duration::from_secs(3);

/// Covers the groups that this node coordinates. The next round of retention repeats a failure,
/// which is expected while the controller runs an earlier release.
pub(super) async fn declare_purposes(node: &Node) {
    let Some(upgrade) = node.upgrade.get() else { return };
    if let Ok(Err(error)) = timeout(WAIT_MAX, try_declare(node, upgrade.upgraded_ms)).await {
        tracing::debug!("cannot give the topics of earlier loads their purpose yet: {error}");
    }
}

async fn try_declare(node: &Node, upgraded_ms: i64) -> Result<()> {
    let shards = node.coordinator.read_all(move |groups, _| loaded_topics(groups, upgraded_ms));
    for (topic, id) in shards.await?.into_iter().flatten() {
        let is_undeclared = {
            let image = node.metadata.image();
            image.topic(&topic).is_some_and(|current| current.id == id)
                && !image.declared_purposes(id).is_some_and(|list| Purpose::History.is_in(list))
        };
        if is_undeclared {
            commands::declare_purpose(&node.membership, topic, Purpose::History).await?;
        }
    }
    Ok(())
}

/// A commit needs only the ACL Read, which does not permit a declaration. Later loads declare the
/// purpose themselves, so commits after the upgrade do not count.
fn loaded_topics(groups: &GroupMetadataManager, upgraded_ms: i64) -> Vec<(String, TopicId)> {
    let loaded_topic = |group: &str| {
        let (topic, _hash) = group.strip_prefix(LOAD_PREFIX)?.rsplit_once('-')?;
        let checkpoint = groups.fetch(group, topic, TopicId::ZERO, 0)?;
        let id = TopicId::parse(checkpoint.metadata.split(' ').next()?)?;
        (checkpoint.commit_ms <= upgraded_ms).then(|| (topic.to_owned(), id))
    };
    groups.list().filter_map(|overview| loaded_topic(&overview.group)).collect()
}
