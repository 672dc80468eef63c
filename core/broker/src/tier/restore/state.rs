//! Adapts the records of the internal topics to a restored cluster.
//!
//! At a restore point they fit already. They need changes for the partitions that end earlier than
//! they expect, and for the queries that are rebuilt. A record that cannot be decoded is left to
//! its coordinator.

use super::plan::Restore;
use super::queries::Queries;
use serde_json::Value;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::ids::QUERY_PREFIX;
use wellhead_state::group::{self, GroupRecord};
use wellhead_state::image::{CATALOG_TOPIC, OFFSETS_TOPIC, SHARE_STATE_TOPIC};
use wellhead_tier::restore::{RecordEdit, RecordEditor};
use wellhead_wire::Message;
use wellhead_wire::record_frames::{decode_key, decode_value, encode_value, key_type};
use wellhead_wire::records::{
    LegacyOffsetCommitKey, LegacyOffsetCommitValue, OffsetCommitValue, ShareSnapshotKey,
    ShareSnapshotValue, ShareUpdateKey, ShareUpdateValue,
};

/// The restored topics.
struct Ends {
    ids: BTreeMap<Arc<str>, TopicId>,
    /// Of those that keep their ids: each end offset, and whether it has passed the restore point.
    offsets: BTreeMap<TopicId, Vec<(i64, bool)>>,
    queries: Queries,
}

/// By topic. `revision` is random.
pub(super) fn editors(
    restore: &Restore,
    revision: u64,
    pauses: bool,
) -> BTreeMap<&'static str, RecordEditor> {
    let mut editors = BTreeMap::<_, RecordEditor>::new();
    if restore.cluster.is_none() {
        return editors;
    }
    let queries = restore.queries.clone();
    let mut ends = Ends { ids: BTreeMap::new(), offsets: BTreeMap::new(), queries };
    for restored in &restore.topics {
        ends.ids.insert(restored.topic.name.clone(), restored.topic.id);
        if restored.archive.is_some() {
            let offsets = restored.extents.iter().map(|e| (e.offsets.end, e.has_cut)).collect();
            ends.offsets.insert(restored.topic.id, offsets);
        }
    }
    let ends = Arc::new(ends);
    let (of_shares, of_catalog) = (ends.clone(), ends.clone());
    let edit = |edit: Option<RecordEdit>| edit.unwrap_or(RecordEdit::Keep);
    editors.insert(OFFSETS_TOPIC, Arc::new(move |k, v| edit(lower_offset(&ends, k, v))));
    editors.insert(SHARE_STATE_TOPIC, Arc::new(move |k, v| edit(restart_share(&of_shares, k, v))));
    editors.insert(
        CATALOG_TOPIC,
        Arc::new(move |k, v| edit(pause_query(&of_catalog.queries, revision, pauses, k, v))),
    );
    editors
}

impl Ends {
    fn of(&self, topic: TopicId, partition: i32) -> Option<(i64, bool)> {
        self.offsets.get(&topic)?.get(usize::try_from(partition).ok()?).copied()
    }

    /// Whether a group is a streams application that depends on the records of an empty topic.
    fn has_lost(&self, group: &str, topic: &str) -> bool {
        if group.starts_with(QUERY_PREFIX) || self.queries.contains(group) {
            return self.queries.has_lost(group, topic);
        }
        let commits = self.ids.get(format!("{group}-streams-commits").as_str());
        commits.is_some_and(|id| self.offsets.contains_key(id))
    }
}

/// New records reuse the offsets beyond the restored end, and the group must not skip them.
fn lower_offset(ends: &Ends, key: &[u8], value: &[u8]) -> Option<RecordEdit> {
    let GroupRecord::Offset { group, topic, partition, value: Some(committed) } =
        group::decode(key, Some(value)).ok()?
    else {
        return None;
    };
    let id = ends.ids.get(topic.as_str()).filter(|_| !ends.queries.starts_over(&group));
    let Some(&id) = id else { return Some(RecordEdit::Remove) };
    let is_rebuilt = ends.queries.is_rebuilt(&group);
    let (offset, topic_id) = match ends.of(id, partition) {
        Some((end, _)) if committed.offset <= end && !is_rebuilt => return None,
        Some((end, _)) => (end.min(committed.offset), committed.topic_id),
        None => (0, id),
    };
    let mut metadata =
        if is_rebuilt { without_plan(&committed.metadata) } else { committed.metadata.to_string() };
    if ends.of(id, partition).is_none() && ends.has_lost(&group, &topic) {
        metadata = with_lost_records(&metadata, committed.offset);
    }
    let commit_timestamp = committed.commit_ms;
    if key_type(key).ok()? == LegacyOffsetCommitKey::API_KEY {
        return set_value(&LegacyOffsetCommitValue { offset, metadata, commit_timestamp }, 0);
    }
    let lowered =
        OffsetCommitValue { offset, metadata, commit_timestamp, topic_id, ..Default::default() };
    set_value(&lowered, if topic_id.is_zero() { 3 } else { 4 })
}

/// Keeps only the start offset of a share-partition whose state may name lost jobs.
fn restart_share(ends: &Ends, key: &[u8], value: &[u8]) -> Option<RecordEdit> {
    macro_rules! restart {
        ($key:ident, $value:ident $(, $field:ident)?) => {{
            let $key { topic_id, partition, .. } = decode_key(key).ok()?;
            let end = match ends.of(topic_id, partition) {
                Some((_, true)) => return None,
                Some((end, false)) => end,
                None => return Some(RecordEdit::Remove),
            };
            let stored: $value = decode_value(value).ok()?;
            let restarted = $value {
                start_offset: stored.start_offset.min(end),
                delivery_complete_count: 0,
                state_batches: Vec::new(),
                packed_batches: Default::default(),
                scanned_offset: 0,
                $($field: false,)?
                ..stored
            };
            set_value(&restarted, 0)
        }};
    }
    match key_type(key).ok()? {
        ShareSnapshotKey::API_KEY => restart!(ShareSnapshotKey, ShareSnapshotValue, continued),
        ShareUpdateKey::API_KEY => restart!(ShareUpdateKey, ShareUpdateValue),
        _ => None,
    }
}

/// The records are those of `pipelines::catalog`. A new version makes a query rebuild its state.
fn pause_query(
    queries: &Queries,
    revision: u64,
    pauses: bool,
    key: &[u8],
    value: &[u8],
) -> Option<RecordEdit> {
    if key.starts_with(b"node/") {
        return Some(RecordEdit::Remove);
    }
    let mut object: serde_json::Map<String, Value> = serde_json::from_slice(value).ok()?;
    object.get("job").filter(|job| job.is_object() && key.starts_with(b"object/"))?;
    let application = queries.application(object.get("id")?.as_u64()?);
    if let Some(application) = application.filter(|application| queries.is_rebuilt(application)) {
        let edit = object.entry("edit").or_insert_with(|| serde_json::Map::new().into());
        // Such a version would tell the query that it needs none of the topic's earlier records.
        if let Some(versions) = edit.get_mut("source_versions").and_then(Value::as_object_mut) {
            versions.retain(|topic, _| !queries.has_lost(application, topic));
        }
        edit.as_object_mut()?.insert("version".to_owned(), revision.into());
    }
    if let Some(desired) = object.get_mut("desired").filter(|d| pauses && **d == "running") {
        *desired = "paused".into();
    }
    serde_json::to_vec(&object).ok().map(RecordEdit::SetValue)
}

/// A rebuilt query's offsets name a record of its plan topic, which is not restored. With
/// generation 0, it takes them for those of an application that has not recorded a plan.
fn without_plan(metadata: &str) -> String {
    let entries = metadata.split(' ').map(|e| if e.starts_with("plan=") { "plan=0" } else { e });
    entries.collect::<Vec<_>>().join(" ")
}

/// Adds `streams::run::commit_log::NOT_RESTORED`, if the application has processed any record.
fn with_lost_records(metadata: &str, offset: i64) -> String {
    let value = |name| metadata.split(' ').find_map(|e| e.strip_prefix(name)?.parse::<i64>().ok());
    if offset <= value("from=").unwrap_or(0).max(0) && value("lost=").is_none() {
        return metadata.to_owned();
    }
    let others = metadata.split(' ').filter(|entry| !entry.starts_with("lost="));
    ["lost=2"].into_iter().chain(others).collect::<Vec<_>>().join(" ")
}

fn set_value(value: &impl Message, version: i16) -> Option<RecordEdit> {
    encode_value(value, version).ok().map(|bytes| RecordEdit::SetValue(bytes.into()))
}
