//! The share consumer (KIP-932). Records and their acknowledgements cross the ABI in batches.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, array, ffi_call, text, timeout, wh_error};
use crate::c_strings::topic_names;
use crate::handle::{self, Object};
use crate::lists::{BatchOut, properties, wh_property};
use crate::log;
use std::ffi::c_char;
use wellhead::{AcknowledgeType, ShareConsumer};
use wellhead_base::{Error, Result};

/// The record was processed.
pub const WH_ACKNOWLEDGE_ACCEPT: u32 = 1;
/// Deliver the record again, up to the group's delivery count limit.
pub const WH_ACKNOWLEDGE_RELEASE: u32 = 2;
/// Never deliver the record again. It goes to the group's dead-letter topic, if there is one.
pub const WH_ACKNOWLEDGE_REJECT: u32 = 3;
/// Restart the record's lock timeout. It still needs one of the other acknowledgements.
pub const WH_ACKNOWLEDGE_RENEW: u32 = 4;

/// The outcome of processing one record. 24 bytes.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_acknowledgement {
    /// WH_DELIVERY_ID of the record's event. It stays valid after the batch is freed.
    pub delivery_id: u64,
    pub offset: i64,
    /// WH_ACKNOWLEDGE_...
    pub kind: u32,
    pub reserved: u32,
}

/// Creates a member of the share group `group.id`, without waiting for a broker. Unless
/// share.acknowledgement.mode is explicit, each poll or commit accepts all earlier records that
/// have no other acknowledgement. wh_event_fd, wh_fatal_error and wh_set_credentials take the
/// handle too.
///
/// # Safety
/// As wh_consumer_new.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_new(
    properties_ptr: *const wh_property,
    property_count: usize,
    consumer: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (out, props) = unsafe {
            (OutParam::new(consumer, "the consumer")?, properties(properties_ptr, property_count)?)
        };
        log::init();
        out.put(handle::insert(Object::ShareConsumer(ShareConsumer::new(props)?))?);
        Ok(())
    })
}

/// Replaces the subscription. An empty list leaves the group.
///
/// # Safety
/// As wh_consumer_subscribe_to.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_subscribe(
    consumer: u64,
    topics: *const *const c_char,
    topic_count: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let topics = unsafe { topic_names(topics, topic_count)? };
        handle::share_consumer(consumer)?.subscribe(&topics)
    })
}

/// Waits up to `timeout_ms` (negative: no limit) for RECORDS, ACKNOWLEDGE_FAILED and ERROR events.
/// It locks and returns at most `max_records` records. The batch handle is 0 without events.
///
/// # Safety
/// As wh_consumer_poll.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_poll(
    consumer: u64,
    max_records: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        if max_records == 0 {
            return Err(Error::invalid_arg("max_records must be at least 1"));
        }
        let mut events = Batch::default();
        for event in handle::share_consumer(consumer)?.poll(max_records, timeout(timeout_ms))? {
            events.push_share_event(event);
        }
        if events.is_empty() {
            result.put_none();
            return Ok(());
        }
        result.put(events)
    })
}

/// Acknowledges records from any thread, without blocking. `reason`, which may be empty, is added
/// to their dead letters. Returns STATE if a record is already acknowledged; the other entries
/// still apply. A later failure, as after an expired lock, is reported by poll, commit or close.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_acknowledge(
    consumer: u64,
    list: *const wh_acknowledgement,
    count: usize,
    reason: *const u8,
    reason_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (list, reason) = unsafe {
            (array(list, count, "the acknowledgements")?, text(reason, reason_len, "the reason")?)
        };
        let consumer = handle::share_consumer(consumer)?;
        let verdict = |a: &wh_acknowledgement| {
            let kind = i8::try_from(a.kind).ok().and_then(AcknowledgeType::from_id);
            kind.map(|kind| (a.delivery_id, (a.offset, kind))).ok_or_else(|| {
                Error::invalid_arg(format!("{} is not a WH_ACKNOWLEDGE_ constant", a.kind))
            })
        };
        let verdicts = list.iter().map(verdict).collect::<Result<Vec<_>>>()?;
        let (reason, mut result) = (Some(reason).filter(|r| !r.is_empty()), Ok(()));
        for run in verdicts.chunk_by(|a, b| a.0 == b.0) {
            result = result.and(consumer.acknowledge(run[0].0, run.iter().map(|v| v.1), reason));
        }
        result
    })
}

/// Waits up to `timeout_ms` until all acknowledgements so far are durable. Fails if any has failed
/// since the previous commit.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_commit(
    consumer: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::share_consumer(consumer)?.commit_all(timeout(timeout_ms)))
}

/// Returns the group's share.record.lock.duration.ms, or -1 before the first fetch.
///
/// # Safety
/// `timeout_ms` points to an int64_t; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_lock_timeout(
    consumer: u64,
    timeout_ms: *mut i64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let out = unsafe { OutParam::new(timeout_ms, "timeout_ms")? };
        let lock_timeout = handle::share_consumer(consumer)?.lock_timeout();
        out.put(lock_timeout.map_or(-1, |t| t.as_millis() as i64));
        Ok(())
    })
}

/// Sends pending acknowledgements, releases all other records, leaves the group and closes the
/// handle. It accepts nothing.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_share_consumer_close(
    consumer: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::take_share_consumer(consumer)?.close(timeout(timeout_ms)))
}
