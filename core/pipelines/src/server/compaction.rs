//! Pauses the compaction of a refilled table until its readers have replayed all its versions.

use super::node::{Node, REQUEST_TIMEOUT};
use super::refill::topic_spec;
use crate::catalog::Object;
use crate::edit::TopicSpec;
use wellhead_base::Result;
use wellhead_broker::extension::Identity;
use wellhead_client::admin::{AlterOp, ConfigChange, ConfigResource, ResourceType};

/// No log exceeds a ratio of 1.
const DIRTY_RATIO: &str = "min.cleanable.dirty.ratio";

/// Records the ratio to restore, unless an unfinished edit has already replaced it.
pub fn remember_ratio(writer: &mut Object, spec: &TopicSpec, was_paused_before: bool) {
    if let Some(pause) = &mut writer.edit.compaction_pause
        && !(was_paused_before && is_paused(spec))
    {
        pause.own_ratio = ratio(spec).cloned();
    }
}

/// Brings the topic's config in line with the catalog. `applied` caches whether it is paused.
pub fn sync(node: &Node, writer: &Object, applied: &mut Option<bool>) -> Result<()> {
    let Some(pause) = &writer.edit.compaction_pause else { return Ok(()) };
    let wanted = !pause.readers.is_empty() && !writer.is_dropped();
    if *applied != Some(wanted)
        && let Some(name) = writer.output_topic()
        && topic_spec(node, name)?.is_some_and(|spec| is_paused(&spec) != wanted)
    {
        let value = if wanted { Some("1".to_owned()) } else { pause.own_ratio.clone() };
        let op = if value.is_some() { AlterOp::Set } else { AlterOp::Delete };
        let topic = ConfigResource { kind: ResourceType::Topic, name: name.to_owned() };
        let changes = [(topic, vec![ConfigChange { name: DIRTY_RATIO.into(), op, value }])];
        let client = node.admin(&Identity::node())?;
        let outcomes = client.admin.incremental_alter_configs(&changes, REQUEST_TIMEOUT, false)?;
        outcomes.into_iter().try_for_each(|(_, outcome)| outcome)?;
    }
    *applied = Some(wanted);
    Ok(())
}

fn ratio(spec: &TopicSpec) -> Option<&String> {
    spec.configs.iter().find(|(name, _)| name == DIRTY_RATIO).map(|(_, value)| value)
}

fn is_paused(spec: &TopicSpec) -> bool {
    ratio(spec).is_some_and(|text| text.parse().is_ok_and(|ratio: f64| ratio >= 1.0))
}
