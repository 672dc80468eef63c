//! The part of a key's history that lies below the log's start, in a tiered topic's archive.
//!
//! Callers read the log's start first, search the archive up to it, and then have the log confirm
//! that it still starts there. A local deletion in between thus repeats a step, and opens no gap.
//!
//! A version at or above the log's start, and the latest events if the log has enough of them, need
//! no bucket. Otherwise an unavailable bucket gives `KAFKA_STORAGE_ERROR`, which the client
//! retries. ReadKey's log start is -1 while the manifest is not loaded.
//!
//! A search stops after three quarters of the request's timeout. ReadKey then returns a shorter
//! page. AppendIf fails with `KEY_INDEX_NOT_READY`, and its retry continues the search.
//!
//! A version at or below the log's start is compared or issued with its CRC only if the loaded
//! manifest lists a chunk that ends there. Without the bucket, the duplicate of a tiered batch gets
//! a version with only its offset.

use super::target::KeyTarget;
use crate::node::Node;
use crate::tier::History;
use tokio::time::{Instant, timeout_at};
use wellhead_base::{Code, Error, Result};
use wellhead_log::{KeyVersion, StaleVersion};
use wellhead_tier::Reader;

/// None if no record precedes the log's start.
pub(super) async fn open(
    node: &Node,
    target: &KeyTarget,
    deadline: Instant,
) -> Result<Option<Reader>> {
    node.tier.reader(&target.partition, deadline).await.map_err(|code| match code {
        Code::KAFKA_STORAGE_ERROR => unavailable(target),
        code => code.into(),
    })
}

/// Checks a version below the log's start. Returns None if it is valid.
pub(super) async fn check_version(
    reader: &Reader,
    target: &KeyTarget,
    version: KeyVersion,
    deadline: Instant,
) -> Result<Option<StaleVersion>> {
    if version.offset < reader.manifest.start {
        return Ok(Some(StaleVersion::BelowLogStart { log_start: reader.manifest.start }));
    }
    let actual = timeout_at(deadline, reader.exact_version_at(version.offset)).await;
    let actual = actual.map_err(|_| unavailable(target))??;
    Ok(differ(version, actual).then_some(StaleVersion::Diverged))
}

/// The version after a batch that the log has deleted, if the bucket can tell it.
pub(super) async fn version_at(
    node: &Node,
    target: &KeyTarget,
    offset: i64,
    deadline: Instant,
) -> Option<KeyVersion> {
    let reader = open(node, target, deadline).await.ok()??;
    timeout_at(deadline, reader.exact_version_at(offset)).await.ok()?.ok()
}

/// The log cannot identify the batch before its start, but a loaded manifest may. Does no I/O.
pub(super) fn version_at_log_start(
    node: &Node,
    target: &KeyTarget,
    offset: i64,
) -> Option<KeyVersion> {
    if offset != target.partition.log.log_start_offset() {
        return None;
    }
    match node.tier.history(&target.partition, offset) {
        History::Archived(reader) => Some(reader.version_at(offset)),
        History::Local | History::Unknown(_) => None,
    }
}

/// Whether a version at the log's start belongs to another history.
pub(super) fn has_diverged_at_log_start(
    node: &Node,
    target: &KeyTarget,
    version: KeyVersion,
) -> bool {
    version_at_log_start(node, target, version.offset).is_some_and(|actual| differ(version, actual))
}

/// Compares what both versions know.
fn differ(a: KeyVersion, b: KeyVersion) -> bool {
    a.leader_epoch.min(b.leader_epoch) >= 0 && a.leader_epoch != b.leader_epoch
        || a.batch_crc.min(b.batch_crc) != 0 && a.batch_crc != b.batch_crc
}

fn unavailable(target: &KeyTarget) -> Error {
    let reason = format!(
        "the older records of {}-{} are in the bucket, which the broker cannot read now; retry",
        target.topic.name,
        target.partition.log.partition()
    );
    Error::new(Code::KAFKA_STORAGE_ERROR, reason)
}
