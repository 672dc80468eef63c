//! Reads a key without an index: fetches all committed records of a partition, and filters them.
//!
//! The scan must reach the high watermark that it saw at its start. If it stopped at the last
//! stable offset, an unrelated open transaction would hide committed events.

use super::fetch::{fetch, identifying_crc, is_whole, list_offset, omitted};
use super::read::{Cursor, events_of};
use super::routing::{Call, Layout, Leader};
use crate::cluster::RequestClass;
use crate::consumer::records::FetchedBatches;
use crate::offset_requests::{EARLIEST, LATEST};
use wellhead_base::{Code, Error, Result};
use wellhead_record::{StoredBatch, StoredBatches, partitioner::crc32};
use wellhead_wire::event_store::KeyVersion;

pub(super) async fn next_page(
    cursor: &mut Cursor,
    call: &Call,
    layout: &Layout,
    key: &[u8],
) -> Result<()> {
    let leader = call.connect(layout, cursor.partition, RequestClass::Fetch).await?;
    let Some(mut searched) = cursor.searched else {
        return start(cursor, call, layout, &leader, key).await;
    };

    let results = fetch(call, layout, &leader, &[(cursor.partition, cursor.remaining.start)]).await;
    let mut fetched = results?.remove(0).ok_or_else(omitted)?.inspect_err(|e| {
        // Retention has overtaken the scan.
        if e.code == Code::OFFSET_OUT_OF_RANGE {
            cursor.searched = None;
        }
    })?;
    let Some(extent) = fetched.extent().map_err(|corruption| corruption.error)? else {
        let reason = format!(
            "the records of {} [{}] from offset {} are behind an open transaction, or are still \
             being downloaded from tiered storage",
            fetched.topic, fetched.partition, fetched.offset
        );
        return Err(Error::new(Code::CONCURRENT_TRANSACTIONS, reason));
    };

    fetched.offset = searched.offset;
    for batch in StoredBatches::new(&fetched.records).map_while(Result::ok) {
        advance(cursor, &mut searched, &batch, layout)?;
    }

    let mut undecoded = Some(fetched);
    while let Some(decoded) = undecoded.map(FetchedBatches::decode) {
        if let Some(corruption) = decoded.corruption {
            return Err(corruption.error);
        }
        cursor.events.extend(events_of(&decoded.sets, key));
        let surplus = cursor.events.len().saturating_sub(cursor.last.unwrap_or(usize::MAX));
        cursor.events.drain(..surplus);
        undecoded = decoded.rest;
        tokio::task::yield_now().await;
    }

    (cursor.searched, cursor.remaining.start) = (Some(searched), extent.offset_next);
    cursor.done = cursor.remaining.is_empty() || cursor.exceeds_limit();
    Ok(())
}

/// Determines the offsets to scan.
async fn start(
    cursor: &mut Cursor,
    call: &Call,
    layout: &Layout,
    leader: &Leader,
    key: &[u8],
) -> Result<()> {
    let log_start = list_offset(call, leader, cursor.partition, EARLIEST).await?;
    let end = list_offset(call, leader, cursor.partition, LATEST).await?;
    let from = match cursor.after {
        Some(after) if (log_start..=end).contains(&after.searched.offset) => after.searched,
        Some(_) => return Err(stale(layout, "it lies outside the log")),
        None => KeyVersion {
            topic_id: layout.topic.id,
            partition: cursor.partition,
            key_crc: crc32(key),
            offset: log_start,
            leader_epoch: -1,
            batch_crc: 0,
        },
    };
    cursor.events.clear();
    cursor.complete_from = (cursor.after.is_none() && log_start > 0).then_some(log_start);
    // The batch before a version is fetched too, to validate it.
    cursor.remaining = log_start.max(from.offset.saturating_sub(1))..end;
    (cursor.searched, cursor.done) = (Some(from), cursor.remaining.is_empty());
    Ok(())
}

/// Moves `searched` past a batch, and notes the gaps that compaction has left.
fn advance(
    cursor: &mut Cursor,
    searched: &mut KeyVersion,
    batch: &StoredBatch<'_>,
    layout: &Layout,
) -> Result<()> {
    let (base, end) = (batch.base_offset(), batch.last_offset() + 1);
    let batch_crc = identifying_crc(batch);
    let is_comparable = base < searched.offset && batch_crc != 0 && searched.batch_crc != 0;
    if is_comparable && end >= searched.offset && batch_crc != searched.batch_crc {
        return Err(stale(layout, "the log has been restored or truncated"));
    }
    if end > searched.offset {
        if !is_whole(batch) {
            cursor.complete_from = Some(end);
        } else if base > searched.offset {
            cursor.complete_from = Some(base);
        }
        let leader_epoch = batch.leader_epoch();
        *searched = KeyVersion { offset: end, leader_epoch, batch_crc, ..*searched };
    }
    Ok(())
}

fn stale(layout: &Layout, cause: &str) -> Error {
    let topic = &layout.topic.name;
    let reason = format!("a version of {topic} is stale: {cause}; discard it and read the key");
    Error::new(Code::STALE_VERSION, reason)
}
