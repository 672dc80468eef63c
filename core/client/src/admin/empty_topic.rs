//! Gives a topic that has never had a record the settings of a new event store.

use super::call::AdminCall;
use super::configs::{self, SOURCE_TOPIC};
use super::{AlterOp, ConfigChange, ConfigResource, NewTopic, OffsetSpec, ResourceType};
use super::{purposes, topics};
use crate::TopicPartition;
use wellhead_base::Result;

const KEY_CONFIGS: [&str; 2] = ["wellhead.key.index", "wellhead.key.partitioner"];
/// Tells the controller that this many partitions are empty, so that no key can be misplaced.
const EMPTY_PARTITIONS: &str = "wellhead.key.partitions";

/// Adds the partitions and configs of `wanted` that its topic lacks. Returns false, and changes
/// nothing, if the topic has had records or has its own key configs.
pub(crate) async fn complete(
    mut call: AdminCall,
    wanted: NewTopic,
    partitions: i32,
) -> Result<bool> {
    let NewTopic { name, configs: mut added, .. } = wanted;
    let end = |partition| (TopicPartition::new(name.as_str(), partition), OffsetSpec::Latest);
    for (_, end) in
        topics::list_offsets(call.clone(), (0..partitions).map(end).collect(), false).await?
    {
        if end?.offset > 0 {
            return Ok(false);
        }
    }

    let current = purposes::describe(&mut call, &name, None).await?;
    let is_own = |config: &str| current.entry(config).is_some_and(|c| c.source == SOURCE_TOPIC);
    if KEY_CONFIGS.into_iter().any(is_own) || current.value("cleanup.policy").contains("compact") {
        return Ok(false);
    }

    if wanted.partitions > partitions {
        let more = [(name.clone(), wanted.partitions, Vec::new())];
        topics::add_partitions(call.clone(), more.into(), false).await?.remove(0).1?;
    }

    added.retain(|(config, _)| !is_own(config));
    added.push((EMPTY_PARTITIONS.to_owned(), wanted.partitions.max(partitions).to_string()));
    let set = |(name, value)| ConfigChange { name, op: AlterOp::Set, value: Some(value) };
    let changes = vec![added.into_iter().map(set).collect()];
    let topic = vec![ConfigResource { kind: ResourceType::Topic, name }];
    configs::alter_incrementally(call, topic, changes, false).await?.remove(0).1.map(|()| true)
}
