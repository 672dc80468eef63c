//! Applies a request to its fetch session (KIP-227), and reads a consumer's session. The cache is
//! in `partition::fetch_session`.

use super::params::FetchParams;
use super::read::{PartitionRead, read_partition};
use crate::node::Node;
use crate::partition::fetch_session::{
    CachedPartition, EPOCH_FINAL, FetchContext, SessionRequest, TopicKey,
};
use wellhead_base::{Code, TopicId};
use wellhead_wire::views::FetchRequestView;

pub(super) fn session_request(view: &FetchRequestView<'_>, version: i16) -> SessionRequest {
    let key = |name: &str, id: TopicId| TopicKey { name: name.into(), id };
    let mut entries = Vec::new();
    for t in view.topics() {
        let topic = key(t.name, t.id);
        for p in t.partitions() {
            let entry = CachedPartition::new(
                topic.clone(),
                p.partition,
                p.fetch_offset,
                p.partition_max_bytes,
                p.current_leader_epoch,
            );
            entries.push(CachedPartition {
                last_epoch: p.last_fetched_epoch,
                follower_log_start: p.log_start_offset,
                ..entry
            });
        }
    }
    let mut forgotten = Vec::new();
    for t in view.forgotten() {
        let topic = key(t.name, t.id);
        forgotten.extend(t.partitions().map(|p| (topic.clone(), p)));
    }
    // Fetch sessions exist from version 7.
    let (session_id, epoch) =
        if version < 7 { (0, EPOCH_FINAL) } else { (view.session_id, view.session_epoch) };
    let (by_id, from_follower) = (version >= 13, view.replica_id >= 0);
    SessionRequest { session_id, epoch, by_id, from_follower, entries, forgotten }
}

/// Reads every partition of the session. The first batch is returned even if it exceeds the size
/// limits, so that consumers always make progress (KIP-74).
pub(super) fn read_all(
    node: &Node,
    fetch_context: &FetchContext,
    params: &FetchParams,
) -> Vec<PartitionRead> {
    let mut session = fetch_context.session.lock();
    let mut out = Vec::with_capacity(session.len());
    let allowance = params.allowance();
    let (mut left, mut min_one) = (allowance.unwrap_or(0), allowance.is_some());
    for e in session.entries() {
        let f = read_partition(node, e, params, left, min_one);
        if f.len > 0 {
            min_one = false;
            left -= f.len as i64;
        }
        out.push(f);
    }
    out
}

/// Records the offsets in a consumer's session, and removes the unchanged partitions from an
/// incremental response.
pub(super) fn retain_changed(
    fetch_context: &FetchContext,
    fetched: &mut Vec<PartitionRead>,
    waited: bool,
) {
    let mut session = fetch_context.session.lock();
    // The entries are in read order, unless the session has changed since.
    let mut changed = Vec::with_capacity(fetched.len());
    let mut at = 0;
    for e in session.entries() {
        let Some(f) =
            fetched.get(at).filter(|f| f.header.partition == e.partition && f.topic == e.topic)
        else {
            continue;
        };
        at += 1;
        let h = &f.header;
        let notable = h.code != Code::NONE || h.diverging.is_some() || h.preferred_replica >= 0;
        // The last stable offset moves only with the high watermark or the log start.
        let new = f.len > 0
            || notable
            || h.high_watermark != e.high_watermark
            || h.log_start != e.log_start;
        (e.high_watermark, e.log_start) = (h.high_watermark, h.log_start);
        changed.push(new);
    }
    for f in fetched.iter().filter(|f| f.len > 0) {
        session.move_to_end(&f.topic, f.header.partition);
    }
    drop(session);
    if fetch_context.incremental && changed.len() == fetched.len() {
        let mut changed = changed.into_iter();
        fetched.retain(|f| changed.next().unwrap_or(true) && (waited || !f.defer_error));
    }
}
