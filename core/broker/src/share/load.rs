//! Loads a share-partition from its coordinator, and reconciles the state with the log.
//!
//! The first load creates the state and applies `share.auto.offset.reset`. Partition 0 stores the
//! partition count of that moment, so that `latest` reads a later partition from its beginning.
//!
//! If the log's end or its leader epochs show that it has lost records that the group had reached,
//! delivery restarts there with a warning. A power failure cannot cause this, because the leader
//! syncs a `page-cache` log before it stores state about its records.

use super::archive;
use super::leader::{ShareLeader, now};
use super::reader;
use super::warnings::Warning;
use crate::coordinator::share::ShareCoordinator;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_state::image::ShareOffsetReset;
use wellhead_state::share::{SharePartition, SharePartitionKey, ShareState, StateRequest};

const ARCHIVE_BACKOFF: Duration = Duration::from_millis(500);

pub(super) async fn load(
    coordinator: &ShareCoordinator,
    leader: &ShareLeader,
) -> Result<SharePartition> {
    let (local, key, log) = (&coordinator.membership.local, &leader.key, &leader.partition.log);
    let settings = local.metadata.image().group_settings(&key.group).clone();
    // Taken first, so that `latest` includes the records that arrive during the load.
    let latest = reader::end_offset(log, &settings.share);

    // This read fences nobody, and so returns the epoch of the leader that wrote the state.
    let stored = coordinator.call(key, &StateRequest::Read { leader_epoch: -1 }).await?;
    if let Some(end) = truncation_point(leader, &stored).await? {
        let start_offset = stored.start_offset.min(end);
        let state_epoch = stored.state_epoch.saturating_add(1);
        coordinator.call(key, &StateRequest::Initialize { state_epoch, start_offset }).await?;
        let message = format!(
            "The group had reached offset {}, but the log ended at {end}. Delivery restarted at \
             offset {start_offset}.",
            stored.end_offset()
        );
        leader.warn(Warning::Truncated, message);
    }

    let mut state =
        coordinator.call(key, &StateRequest::Read { leader_epoch: leader.epoch }).await?;
    if state.start_offset < 0 {
        state.start_offset = match settings.share.offset_reset {
            ShareOffsetReset::Latest if was_added(coordinator, key).await? => 0,
            ShareOffsetReset::Latest => latest,
            // The log comes first, so a record that it deletes in between is found in the archive.
            ShareOffsetReset::Earliest => {
                let local_start = log.log_start_offset();
                let reader = retry(leader, || archive::open(&leader.tier, &leader.partition)).await;
                reader.map_or(local_start, |reader| reader.manifest.start)
            }
            ShareOffsetReset::ByDuration(ms) => {
                let since_ms = (local.clock.wall_ms() - ms).max(0);
                let found = log.offset_for_timestamp(since_ms)?;
                let archived = retry(leader, || async {
                    match archive::open(&leader.tier, &leader.partition).await? {
                        Some(reader) => reader.offset_for_timestamp(since_ms, false).await,
                        None => Ok(None),
                    }
                });
                archived.await.or(found).map_or(latest, |record| record.offset)
            }
        };
    }
    if state.partition_count == 0 {
        let count = local.metadata.image().topic_by_id(key.topic).map(|t| t.partitions.len());
        state.partition_count = count.unwrap_or(0) as i32;
    }
    let mut machine = SharePartition::new(now(local), settings, state);
    if !local.dirs.was_clean() {
        machine.expire_in_process_locks(now(local));
    }
    Ok(machine)
}

/// Waits for the bucket. The driver drops the load when the leader closes.
async fn retry<T, F: Future<Output = Result<T>>>(leader: &ShareLeader, read: impl Fn() -> F) -> T {
    loop {
        match read().await {
            Ok(value) => {
                leader.state.lock().warnings.clear(Warning::ArchiveUnavailable);
                return value;
            }
            Err(error) if leader.is_open() => {
                leader.warn(Warning::ArchiveUnavailable, archive::paused(&error));
            }
            Err(_) => {}
        }
        tokio::time::sleep(ARCHIVE_BACKOFF).await;
    }
}

/// Whether the partition was added after the group began to read its topic. All of its records are
/// then new to the group.
async fn was_added(coordinator: &ShareCoordinator, key: &SharePartitionKey) -> Result<bool> {
    if key.partition == 0 {
        return Ok(false);
    }
    let first = SharePartitionKey { partition: 0, ..key.clone() };
    let state = coordinator.call(&first, &StateRequest::Read { leader_epoch: -1 }).await?;
    Ok((1..=key.partition).contains(&state.partition_count))
}

/// Detects state about offsets that the log has lost, as after an unclean election. New records
/// reuse those offsets, and would count as finished.
async fn truncation_point(leader: &ShareLeader, stored: &ShareState) -> Result<Option<i64>> {
    let log = &leader.partition.log;
    let end = match log.offset_for_leader_epoch(stored.leader_epoch)?.end_offset {
        // The log dates an earlier epoch's end at its own start, and the archive knows better.
        estimate @ 1..
            if stored.leader_epoch < leader.epoch && estimate <= log.log_start_offset() =>
        {
            let open = || archive::open(&leader.tier, &leader.partition);
            // A group that needs only local records does not depend on the bucket.
            let reader = if stored.start_offset < estimate {
                retry(leader, open).await
            } else {
                open().await.unwrap_or(None)
            };
            let end = reader.and_then(|reader| reader.manifest.epoch_end(stored.leader_epoch));
            end.map_or(estimate, |end| end.end_offset)
        }
        // The current epoch has not ended, even if a damaged epoch checkpoint says so.
        epoch_end @ 0.. if stored.leader_epoch != leader.epoch => epoch_end,
        _ => log.offsets()?.log_end,
    };
    if stored.leader_epoch > leader.epoch || !leader.is_open() {
        return Err(Code::FENCED_LEADER_EPOCH.into());
    }
    Ok((end < stored.end_offset()).then_some(end))
}
