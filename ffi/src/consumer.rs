//! The consumer. Records and other events are returned in batches.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_partition, wh_view};
use crate::boundary::{OutParam, ffi_call, timeout, wh_error};
use crate::handle::{self, Object};
use crate::lists::{BatchOut, batch_of, partitions, properties, tps, wh_property};
use crate::log;
use std::time::Duration;
use wellhead::{Consumer, Event, OFFSET_INVALID, TopicPartition};
use wellhead_base::{Code, Error};

/// The size of the first poll, which estimates the record size so that a batch ends near
/// `max_bytes`.
const RECORDS_FIRST: usize = 128;

/// wh_consumer_assign: the list replaces the assignment.
pub const WH_ASSIGN_REPLACE: u32 = 0;
/// wh_consumer_assign: the list is added.
pub const WH_ASSIGN_ADD: u32 = 1;
/// wh_consumer_assign: the list is removed.
pub const WH_ASSIGN_REMOVE: u32 = 2;
/// wh_consumer_assign: the assignment is cleared, and the list is ignored.
pub const WH_ASSIGN_NONE: u32 = 3;

/// Creates a consumer without waiting for a broker. Properties use librdkafka's names. Without
/// group.id it can assign partitions, but cannot subscribe or commit.
///
/// # Safety
/// Pointers are valid for their lengths; `consumer` points to a uint64_t; `err` is null or points
/// to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_new(
    properties_ptr: *const wh_property,
    property_count: usize,
    consumer: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (props, out) = unsafe {
            (properties(properties_ptr, property_count)?, OutParam::new(consumer, "the consumer")?)
        };
        log::init();
        out.put(handle::insert(Object::Consumer(Consumer::new(props)?))?);
        Ok(())
    })
}

/// Subscribes to the topics in the list; the other fields are ignored. A name that starts with ^ is
/// a regular expression. An empty list unsubscribes.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_subscribe(
    consumer: u64,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let list = unsafe { partitions(list, count, arena, arena_len)? };
        let c = handle::consumer(consumer)?;
        if list.is_empty() {
            return c.unsubscribe();
        }
        c.subscribe(&list.iter().map(|p| &*p.topic).collect::<Vec<_>>())
    })
}

/// Returns the subscribed topics in the partitions table. Only the topic names are set.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_subscription(
    consumer: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let mut b = Batch::default();
        for topic in handle::consumer(consumer)?.subscription() {
            b.push_tp(&TopicPartition::new(topic, -1));
        }
        result.put(b)
    })
}

/// Changes the assignment; `how` is a WH_ASSIGN_ constant. Offsets may be logical.
/// WH_OFFSET_INVALID starts at the committed offset, or else applies auto.offset.reset.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_assign(
    consumer: u64,
    how: u32,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let list = unsafe { partitions(list, count, arena, arena_len)? };
        let c = handle::consumer(consumer)?;
        match how {
            WH_ASSIGN_REPLACE => c.assign(&list),
            WH_ASSIGN_ADD => c.incremental_assign(&list),
            WH_ASSIGN_REMOVE => c.incremental_unassign(&tps(&list)),
            WH_ASSIGN_NONE => c.unassign(),
            _ => Err(Error::invalid_arg(format!("{how} is not a WH_ASSIGN_ constant"))),
        }
    })
}

/// Returns the assigned partitions with the start offsets that they were assigned with.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_assignment(
    consumer: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let mut b = Batch::default();
        for p in handle::consumer(consumer)?.assigned() {
            b.push_partition(&p);
        }
        result.put(b)
    })
}

/// Returns the group membership state. `lost` is 1 if the assignment was lost without a chance to
/// commit. `protocol` is 0 (none yet), 1 (eager) or 2 (cooperative).
///
/// # Safety
/// `lost` and `protocol` point to an int32_t each; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_membership(
    consumer: u64,
    lost: *mut i32,
    protocol: *mut i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (lost, protocol) =
            unsafe { (OutParam::new(lost, "lost")?, OutParam::new(protocol, "protocol")?) };
        let c = handle::consumer(consumer)?;
        lost.put(i32::from(c.assignment_lost()));
        protocol.put(match c.rebalance_protocol() {
            "EAGER" => 1,
            "COOPERATIVE" => 2,
            _ => 0,
        });
        Ok(())
    })
}

/// With 1, a rebalance emits WH_EVENT_ASSIGN or WH_EVENT_REVOKE and waits for wh_consumer_assign.
/// With 0, the library handles rebalances itself.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_set_rebalance_events(
    consumer: u64,
    wanted: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        handle::consumer(consumer)?.set_rebalance_events(wanted != 0);
        Ok(())
    })
}

/// Waits up to `timeout_ms` (negative: no limit) for events and returns them in order. The batch
/// has at most `max_records` records, and stops growing once it reaches `max_bytes`. With
/// `max_records` 0, the call does not block and returns only events other than records and EOFs,
/// including those queued behind records. The batch handle is 0 if there are no events.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_poll(
    consumer: u64,
    max_records: usize,
    max_bytes: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let c = handle::consumer(consumer)?;

        let mut b = Batch::default();
        let mut wait = timeout(timeout_ms);
        loop {
            let fitting = match b.records.len() {
                0 => RECORDS_FIRST,
                n => (max_bytes.saturating_sub(b.arena.len()) / (b.arena.len() / n).max(1))
                    .clamp(1, 2 * n),
            };
            let want = (max_records - b.records.len()).min(fitting);
            let events = match if max_records == 0 { c.poll_events() } else { c.poll(want, wait) } {
                Ok(events) => events,
                // Return the earlier events first. The next poll reports the error again.
                Err(_) if !b.is_empty() => break,
                Err(e) => return Err(e),
            };
            for e in &events {
                b.push_event(e);
            }

            // Return other events at once, because the caller may have to respond to them.
            let only_records = events.iter().all(|e| matches!(e, Event::Records(_)));
            if events.is_empty()
                || !only_records
                || b.records.len() >= max_records
                || b.arena.len() >= max_bytes
            {
                break;
            }
            wait = Duration::ZERO;
        }

        if b.is_empty() {
            result.put_none();
            return Ok(());
        }
        result.put(b)
    })
}

/// Commits the listed offsets, or the stored offsets if `list` is null. With `wait` 1, it blocks up
/// to `timeout_ms` and the batch has each partition's result. With 2, it also fails if any
/// partition fails. With 0, the result arrives as WH_EVENT_COMMITTED and the batch handle is 0.
/// Returns NO_OFFSET (-168) if there is nothing to commit.
///
/// # Safety
/// Pointers are valid for their lengths; `batch` points to a uint64_t, `view` is null or points to
/// a wh_view; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_commit(
    consumer: u64,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    wait: i32,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (offsets, result) =
            unsafe { (partitions(list, count, arena, arena_len)?, BatchOut::new(batch, view)?) };
        let offsets = (!list.is_null()).then_some(offsets.as_slice());
        let c = handle::consumer(consumer)?;
        if wait == 0 {
            c.commit_async(offsets)?;
            result.put_none();
            return Ok(());
        }
        let timeout = timeout(timeout_ms);
        let rows =
            if wait == 2 { c.commit_all(offsets, timeout)? } else { c.commit(offsets, timeout)? };
        result.put(batch_of(&rows))
    })
}

/// Stores offsets for the next commit without a list. Each is the offset of the next record to
/// read.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_store_offsets(
    consumer: u64,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let list = unsafe { partitions(list, count, arena, arena_len)? };
        handle::consumer(consumer)?.store_offsets(&list)
    })
}

/// wh_consumer_offsets: the committed offset, or WH_OFFSET_INVALID if there is none.
pub const WH_OFFSETS_COMMITTED: u32 = 0;
/// wh_consumer_offsets: one past the last record polled; WH_OFFSET_INVALID before the first. Does
/// not block.
pub const WH_OFFSETS_POSITION: u32 = 1;
/// wh_consumer_offsets: the first offset at or after each entry's `offset`, which is a time in
/// milliseconds; -1 when there is none.
pub const WH_OFFSETS_FOR_TIMES: u32 = 2;

/// Returns offsets of the listed partitions; `which` is a WH_OFFSETS_ constant.
///
/// # Safety
/// Pointers are valid for their lengths; `batch` points to a uint64_t, `view` is null or points to
/// a wh_view; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_offsets(
    consumer: u64,
    which: u32,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (list, result) =
            unsafe { (partitions(list, count, arena, arena_len)?, BatchOut::new(batch, view)?) };
        let c = handle::consumer(consumer)?;
        let found = match which {
            WH_OFFSETS_COMMITTED => c.committed(&tps(&list), timeout(timeout_ms))?,
            WH_OFFSETS_POSITION => c.position(&tps(&list)),
            WH_OFFSETS_FOR_TIMES => c.offsets_for_times(&list, timeout(timeout_ms))?,
            _ => return Err(Error::invalid_arg(format!("{which} is not a WH_OFFSETS_ constant"))),
        };
        result.put(batch_of(&found))
    })
}

/// Seeks each partition to its offset, which may be logical. Records fetched before the call are
/// discarded. The batch has each partition's result.
///
/// # Safety
/// Pointers are valid for their lengths; `batch` points to a uint64_t, `view` is null or points to
/// a wh_view; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_seek(
    consumer: u64,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (mut list, result) =
            unsafe { (partitions(list, count, arena, arena_len)?, BatchOut::new(batch, view)?) };
        let c = handle::consumer(consumer)?;
        for p in &mut list {
            p.error = c.seek(&p.tp(), p.offset, timeout(timeout_ms)).err();
        }
        result.put(batch_of(&list))
    })
}

/// Stops (`paused` 1) or resumes (0) the delivery of the list's partitions.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_pause(
    consumer: u64,
    paused: i32,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let list = tps(&unsafe { partitions(list, count, arena, arena_len)? });
        let c = handle::consumer(consumer)?;
        if paused != 0 { c.pause(&list) } else { c.resume(&list) }
    })
}

/// Returns the low and high watermarks of one partition: from the broker (`cached` 0), or from the
/// last fetch response (`cached` 1).
///
/// # Safety
/// Pointers are valid for their lengths; `low` and `high` point to an int64_t each; `err` is null
/// or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_watermarks(
    consumer: u64,
    cached: i32,
    partition: *const wh_partition,
    arena: *const u8,
    arena_len: usize,
    timeout_ms: i32,
    low: *mut i64,
    high: *mut i64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (list, low, high) = unsafe {
            (
                partitions(partition, 1, arena, arena_len)?,
                OutParam::new(low, "low")?,
                OutParam::new(high, "high")?,
            )
        };
        let tp = list
            .first()
            .map(|p| p.tp())
            .ok_or_else(|| Error::invalid_arg("no partition is given"))?;
        let c = handle::consumer(consumer)?;
        let found = if cached != 0 {
            c.cached_watermarks(&tp)
        } else {
            c.query_watermarks(&tp, timeout(timeout_ms))?
        };
        debug_assert!(found.0 >= OFFSET_INVALID);
        low.put(found.0);
        high.put(found.1);
        Ok(())
    })
}

/// Returns the group metadata in the batch's arena, as JSON with "group_id", "generation_id",
/// "member_id" and "group_instance_id". Returns STATE (-172) if the consumer has no group.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_group_metadata(
    consumer: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let m = handle::consumer(consumer)?
            .group_metadata()
            .ok_or_else(|| Error::new(Code::STATE, "the consumer has no group"))?;
        result.put(Batch::text(
            serde_json::json!({
                "group_id": m.group_id, "generation_id": m.generation_id, "member_id": m.member_id,
                "group_instance_id": m.group_instance_id,
            })
            .to_string(),
        ))
    })
}

/// Commits the stored offsets if enable.auto.commit is set, leaves the group and closes the handle.
/// Waits up to `timeout_ms`. The handle is closed even if the call fails.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_close(
    consumer: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::take_consumer(consumer)?.close(timeout(timeout_ms)))
}
