//! The metadata of a committed offset: its checkpoint, and the ids of the sinks.

use super::manifest::{FIRST_OFFSET, checkpoint};
use std::collections::BTreeSet;
use std::ops::Range;
use wellhead_base::btree::CollectBTree;
use wellhead_client::{TopicPartition, TopicPartitionOffset};
use wellhead_streams_engine::engine::Checkpoint;

const SINK_IDS_PREFIX: &str = "into=";

/// In a source's metadata: a conversion has checked or replayed it up to this commit. It is 0 if
/// the topic was recreated since.
pub const CONVERTED: &str = "converted";

/// Encodes the sinks' topic ids for commit metadata.
pub fn encode_sink_ids(ids: &BTreeSet<String>) -> Option<String> {
    (!ids.is_empty()).then(|| {
        format!("{SINK_IDS_PREFIX}{}", ids.iter().map(String::as_str).collect::<Vec<_>>().join(","))
    })
}

/// An offset to commit. The ids come last, because release 0.2 parses them to the end of the text.
pub fn offset_with_metadata(
    tp: &TopicPartition,
    offset: i64,
    checkpoint: &Checkpoint,
    mark: Option<&str>,
) -> TopicPartitionOffset {
    let text = format!("{checkpoint} {}", mark.unwrap_or_default());
    TopicPartitionOffset {
        metadata: Some(text.trim().to_owned()).filter(|text| !text.is_empty()),
        ..tp.at(offset)
    }
}

pub fn committed_sink_ids<'a>(
    committed: impl IntoIterator<Item = &'a TopicPartitionOffset>,
) -> BTreeSet<String> {
    let of =
        |o: &'a TopicPartitionOffset| Some(o.metadata.as_deref()?.split_once(SINK_IDS_PREFIX)?.1);
    committed
        .into_iter()
        .filter_map(of)
        .flat_map(|ids| ids.split(',').map(str::to_owned).collect::<Vec<_>>())
        .collect_btree()
}

/// The offsets of a source partition that the application has processed.
pub fn consumed(committed: &TopicPartitionOffset) -> Range<i64> {
    checkpoint(committed).get(FIRST_OFFSET).unwrap_or(0).max(0)..committed.offset
}
