//! The leader's side of a follower fetch. The fetch offsets update the follower's position, which
//! may advance the high watermark. The follower then reads up to the log end.

use super::params::FetchParams;
use super::read::{PartitionRead, read_partition, resolve_partition};
use crate::node::Node;
use crate::partition::fetch_session::{CachedPartition, FetchContext};
use crate::partition::throttle::{self, ThrottleSide};
use wellhead_base::Code;
use wellhead_state::replica;

/// How often per `replica.lag.time.max.ms` all partitions of a follower's session are updated.
const FULL_UPDATES_PER_LAG_TIME: i64 = 3;

/// A follower's fetch offsets acknowledge all earlier records. Called once per request.
pub(super) fn update_follower_state(
    node: &Node,
    fetch_context: &FetchContext,
    from: i32,
    broker_epoch: i64,
) {
    let now_ms = node.clock.mono_ms();
    if let Some(cluster) = node.cluster() {
        cluster.fetched_by(from, now_ms);
    }
    let mut session = fetch_context.session.lock();
    for slot in session.slots_to_update(
        now_ms,
        (node.config.int("replica.lag.time.max.ms") / FULL_UPDATES_PER_LAG_TIME).max(1),
    ) {
        let Some(e) = session.entry(slot) else { continue };
        let (leader_epoch, offset, last_epoch, log_start) =
            (e.current_leader_epoch, e.fetch_offset, e.last_epoch, e.follower_log_start);
        let fetch = replica::ReplicaFetch {
            from,
            broker_epoch,
            leader_epoch,
            offset,
            last_epoch,
            log_start,
        };
        let result = resolve_partition(node, e).and_then(|p| p.on_follower_fetch(now_ms, &fetch));
        if std::mem::replace(&mut e.follower_result, result) != result {
            session.mark_pending(slot);
        }
    }
}

/// Reads only the partitions that have changed.
pub(super) fn read_changed(
    node: &Node,
    fetch_context: &FetchContext,
    params: &FetchParams,
) -> Vec<PartitionRead> {
    let mut session = fetch_context.session.lock();
    let mut out = Vec::new();
    // A superseded request must not take changes, which its successor would then clear unread.
    if session.epoch() != fetch_context.epoch {
        return out;
    }

    let mut left = params.max_bytes;
    for slot in session.pending() {
        let Some(e) = session.entry(slot) else {
            session.clear_pending(slot);
            continue;
        };

        let Some(allowance) = throttle_allowance(node, params, e) else { continue };
        let f = read_partition(
            node,
            e,
            params,
            left.min(allowance),
            left == params.max_bytes || allowance < i64::MAX,
        );
        if allowance < i64::MAX {
            node.config.throttles.record(ThrottleSide::Leader, f.len);
        }

        if f.len == 0
            && !f.more
            && !f.offsets_changed
            && f.header.code == Code::NONE
            && f.header.diverging.is_none()
        {
            // A later change marks it as pending again.
            session.clear_pending(slot);
            continue;
        }

        left -= f.len as i64;
        out.push(PartitionRead { slot, ..f });
        if left <= 0 {
            session.resume_at(slot + 1);
            break;
        }
    }
    out
}

/// Records what the response tells the follower.
pub(super) fn mark_sent(fetch_context: &FetchContext, fetched: &[PartitionRead]) {
    let mut session = fetch_context.session.lock();
    // A superseded request must not update the session.
    let newest = session.epoch() == fetch_context.epoch;
    for f in fetched {
        if newest && !f.more {
            session.clear_pending(f.slot);
        }
        // At worst, the offsets are sent twice.
        if let Some(e) = session.entry(f.slot).filter(|_| newest) {
            // A follower ignores them if it must truncate, and in an outdated response with an
            // error. It needs the log start to join the ISR.
            let is_taken = f.header.diverging.is_none() && f.header.code == Code::NONE;
            (e.high_watermark, e.log_start) =
                if is_taken { (f.header.high_watermark, f.header.log_start) } else { (-1, -1) };
        }
    }
}

/// The bytes that the replication throttle allows. With None, the partition stays pending.
fn throttle_allowance(node: &Node, params: &FetchParams, e: &CachedPartition) -> Option<i64> {
    let throttles = &node.config.throttles;
    let follower = params.follower.filter(|_| throttles.is_limited(ThrottleSide::Leader));
    let counts = |(id, _): (i32, i64)| {
        throttle::is_throttled(
            &node.metadata.image(),
            ThrottleSide::Leader,
            (e.topic.id, e.partition),
            node.node_id(),
            id,
        )
    };
    if follower.is_some_and(counts) {
        throttles.available(ThrottleSide::Leader, node.clock.mono_ms()).ok()
    } else {
        Some(i64::MAX)
    }
}
