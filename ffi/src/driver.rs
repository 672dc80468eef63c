//! The topology test driver, which runs a plan record by record without a broker.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_record, wh_view};
use crate::boundary::{OutParam, array, ffi_call, text, wh_error};
use crate::functions::{functions, wh_function};
use crate::handle::{self, Object};
use crate::lists::{BatchOut, wh_partition_count};
use crate::streams::{arrow_stream, json, json_lines};
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead::streams::{Keys, Plan};
use wellhead_base::{Error, Result};

pub use crate::driver_handle::Driver;

/// Creates a test driver for a JSON plan. Topics have one partition unless `partitions` lists
/// another count. The wall clock starts at 0.
///
/// # Safety
/// Pointers are valid for their lengths; `driver` points to a uint64_t; `err` is null or points to
/// a wh_error. The functions follow the contract of wh_function_call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_new(
    plan: *const u8,
    plan_len: usize,
    partitions: *const wh_partition_count,
    partition_count: usize,
    functions_ptr: *const wh_function,
    function_count: usize,
    driver: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        crate::log::init();
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (plan, counts, registered, out) = unsafe {
            (
                text(plan, plan_len, "the plan")?,
                array(partitions, partition_count, "the partition counts")?,
                functions(functions_ptr, function_count)?,
                OutParam::new(driver, "the driver")?,
            )
        };
        let mut by_topic = BTreeMap::new();
        for c in counts {
            // SAFETY: guaranteed by the caller (tested: table.c).
            let topic = unsafe { text(c.topic, c.topic_len, "a topic's name")? };
            if c.partitions < 1 {
                return Err(Error::invalid_arg(format!(
                    "{topic} cannot have {} partitions",
                    c.partitions
                )));
            }
            by_topic.insert(topic.to_owned(), c.partitions);
        }
        let created = Driver::new(Plan::from_json(plan)?, registered.functions.clone(), &by_topic)?;
        out.put(handle::insert(Object::Driver(Arc::new(created)))?);
        registered.take_ownership();
        Ok(())
    })
}

/// Sends one record to a source topic and processes it to completion. A length of -1 means null.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_pipe(
    driver: u64,
    topic: *const u8,
    topic_len: usize,
    partition: i32,
    key: *const u8,
    key_len: i64,
    value: *const u8,
    value_len: i64,
    timestamp: i64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        let maybe = |ptr, len: i64, what| -> Result<Option<&[u8]>> {
            if len == -1 {
                return Ok(None);
            }
            // Kafka records use 32-bit lengths.
            let len =
                i32::try_from(len).ok().and_then(|n| usize::try_from(n).ok()).ok_or_else(|| {
                    Error::invalid_arg(format!("the length of {what} cannot be {len}"))
                })?;
            // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
            Ok(Some(unsafe { array(ptr, len, what)? }))
        };
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let topic = unsafe { text(topic, topic_len, "the topic")? };
        let (key, value) = (maybe(key, key_len, "the key")?, maybe(value, value_len, "the value")?);
        handle::driver(driver)?.with(|d| d.pipe_batch(topic, partition, &[(key, value, timestamp)]))
    })
}

/// Advances event time to at least `timestamp`, and emits the windows that close.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_advance_time(
    driver: u64,
    timestamp: i64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::driver(driver)?.with(|d| d.advance_time(timestamp)))
}

/// Advances the wall clock, which fires wall-clock timers and marks inputs as idle.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_advance_wall(
    driver: u64,
    duration_ms: i64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::driver(driver)?.with(|d| d.advance_wall(duration_ms)))
}

/// Returns up to `max_records` unread output records of a topic, in order, in the records table.
/// They have no headers and offset -1. The batch handle is 0 if there are none. A likely
/// misspelling of an output topic returns UNKNOWN_TOPIC_OR_PART (3); any other topic that the plan
/// does not write is empty and logs a warning.
///
/// # Safety
/// Pointers are valid for their lengths; `batch` points to a uint64_t, `view` is null or points to
/// a wh_view; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_read(
    driver: u64,
    topic: *const u8,
    topic_len: usize,
    max_records: usize,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (topic, result) =
            unsafe { (text(topic, topic_len, "the topic")?, BatchOut::new(batch, view)?) };
        let mut b = Batch::default();
        for r in handle::driver(driver)?.with(|d| d.take(topic, max_records))? {
            let data_offset = b.arena.len() as u64;
            b.arena.extend_from_slice(r.key.as_deref().unwrap_or_default());
            b.arena.extend_from_slice(r.value.as_deref().unwrap_or_default());
            b.records.push(wh_record {
                offset: -1,
                timestamp: r.timestamp,
                data_offset,
                key_len: r.key.map_or(-1, |k| k.len() as i32),
                value_len: r.value.map_or(-1, |v| v.len() as i32),
                timestamp_type: 1,
                ..wh_record::default()
            });
        }
        if b.records.is_empty() {
            result.put_none();
            return Ok(());
        }
        result.put(b)
    })
}

/// Like wh_streams_table, for a test driver.
///
/// # Safety
/// As wh_streams_table.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_table(
    driver: u64,
    node: usize,
    stream: *mut FFI_ArrowArrayStream,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let out = unsafe { OutParam::new(stream, "the stream")? };
        out.put(arrow_stream(&handle::driver(driver)?.with(|d| d.table(node))?)?);
        Ok(())
    })
}

/// Like wh_streams_find, for a test driver.
///
/// # Safety
/// As wh_streams_find.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_find(
    driver: u64,
    node: usize,
    keys: *const u8,
    keys_len: usize,
    stream: *mut FFI_ArrowArrayStream,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (keys, out) =
            unsafe { (text(keys, keys_len, "the keys")?, OutParam::new(stream, "the stream")?) };
        let driver = handle::driver(driver)?;
        let keys = Keys::from_json(keys)?;
        out.put(arrow_stream(&driver.with(|d| d.find(node, &keys))?)?);
        Ok(())
    })
}

/// Like wh_streams_table_json, for a test driver.
///
/// # Safety
/// As wh_streams_table_json.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_table_json(
    driver: u64,
    node: usize,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        result.put(json_lines(&handle::driver(driver)?.with(|d| d.table(node))?)?)
    })
}

/// Returns the driver's counters in the batch's arena, as a JSON object of numbers.
///
/// # Safety
/// As wh_streams_metrics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_metrics(
    driver: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let counters = handle::driver(driver)?.with(|d| Ok(d.counters()))?;
        result.put(Batch::text(json(&counters)?))
    })
}

/// Like wh_streams_dropped_records, for a test driver.
///
/// # Safety
/// As wh_streams_metrics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_dropped_records(
    driver: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let dropped = handle::driver(driver)?.with(|d| Ok(d.dropped_records()))?;
        result.put(Batch::text(json(&dropped)?))
    })
}

/// Restarts the topology and restores its state as if from its changelogs.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_restart(driver: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::driver(driver)?.restart())
}

/// Closes the handle and discards unread output.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_close(driver: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_driver(driver).map(drop))
}
