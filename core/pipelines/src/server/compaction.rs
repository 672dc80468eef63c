//! Pauses the compaction of a refilled table until its readers have replayed all its versions.
//!
//! It raises `min.cleanable.dirty.ratio` and `max.compaction.lag.ms`, and the catalog keeps the
//! values to restore.

use super::node::{Node, REQUEST_TIMEOUT};
use super::refill::topic_spec;
use crate::catalog::Object;
use crate::edit::TopicSpec;
use wellhead_base::Result;
use wellhead_broker::extension::Identity;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType};

/// The topic configs under which no log is due for compaction.
const PAUSED: [(&str, &str); 2] =
    [("min.cleanable.dirty.ratio", "1"), ("max.compaction.lag.ms", "9223372036854775807")];

/// Records the configs to restore, except those that an unfinished edit has already replaced.
pub fn remember_configs(writer: &mut Object, spec: &TopicSpec, was_paused_before: bool) {
    let Some(pause) = &mut writer.edit.compaction_pause else { return };
    for (name, paused) in PAUSED {
        if !(was_paused_before && has_value(spec, name, paused)) {
            pause.own_configs.remove(name);
            pause.own_configs.extend(spec.configs.iter().find(|(n, _)| n == name).cloned());
        }
    }
}

/// Brings the topic's configs in line with the catalog. `applied` caches whether it is paused.
pub fn sync(node: &Node, writer: &Object, applied: &mut Option<bool>) -> Result<()> {
    let Some(pause) = &writer.edit.compaction_pause else { return Ok(()) };
    let wanted = !pause.readers.is_empty() && !writer.is_dropped();
    if *applied != Some(wanted)
        && let Some(topic) = writer.output_topic()
        && let Some(spec) = topic_spec(node, topic)?
    {
        let outdated = PAUSED.into_iter().filter(|(n, v)| has_value(&spec, n, v) != wanted);
        let changes = outdated.map(|(name, paused)| {
            let own = pause.own_configs.get(name).cloned();
            let value = if wanted { Some(paused.to_owned()) } else { own };
            let op = if value.is_some() { AlterOp::Set } else { AlterOp::Delete };
            ConfigChange { name: name.into(), op, value }
        });
        alter(node, topic, changes.collect())?;
    }
    *applied = Some(wanted);
    Ok(())
}

fn alter(node: &Node, topic: &str, changes: Vec<ConfigChange>) -> Result<()> {
    if changes.is_empty() {
        return Ok(());
    }
    let changes = [(ConfigResource { kind: ResourceType::Topic, name: topic.into() }, changes)];
    let client = node.admin(&Identity::node())?;
    let outcomes = client.admin.incremental_alter_configs(&changes, REQUEST_TIMEOUT, false)?;
    outcomes.into_iter().try_for_each(|(_, outcome)| outcome)
}

/// Compares numbers, since a broker may report `1` as `1.0`.
fn has_value(spec: &TopicSpec, name: &str, number: &str) -> bool {
    spec.configs.iter().any(|(n, value)| n == name && value.parse::<f64>() == number.parse())
}
