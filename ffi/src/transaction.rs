//! The transactional API of a producer that has a `transactional.id`.
#![allow(unsafe_code)]

use crate::batch::wh_partition;
use crate::boundary::{ffi_call, text, timeout, wh_error};
use crate::lists::partitions;
use crate::{handle, json};
use wellhead_base::{Code, Error};

/// Fences earlier producers with the same transactional.id and completes their transactions. Call
/// it before the first transaction.
///
/// The flags of a transactional call's error say what to do next. WH_FLAG_RETRIABLE: repeat the
/// call; after TIMED_OUT (-185), the operation continues in the background.
/// WH_FLAG_TXN_REQUIRES_ABORT: abort the transaction. WH_FLAG_FATAL: close the producer.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_init_transactions(
    producer: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::producer(producer)?.init_transactions(timeout(timeout_ms)))
}

/// Begins a transaction without blocking. A transactional producer accepts records only inside one.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_begin_transaction(producer: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::producer(producer)?.begin_transaction())
}

/// Adds a consumer group's offsets to the transaction. Each is the offset of the next record to
/// read; negative ones are skipped. `group_metadata` is the JSON from wh_consumer_group_metadata.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_send_offsets_to_transaction(
    producer: u64,
    list: *const wh_partition,
    count: usize,
    arena: *const u8,
    arena_len: usize,
    group_metadata: *const u8,
    group_metadata_len: usize,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (offsets, group) = unsafe {
            (
                partitions(list, count, arena, arena_len)?,
                text(group_metadata, group_metadata_len, "the group metadata")?,
            )
        };
        handle::producer(producer)?.send_offsets_to_transaction(
            &offsets,
            &json::group_metadata(group)?,
            timeout(timeout_ms),
        )
    })
}

/// Flushes and commits the transaction. It fails if any of the transaction's records failed.
/// Delivery reports need not be polled meanwhile. After TIMED_OUT (-185), the outcome is unknown
/// until a repeated call returns it.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_commit_transaction(
    producer: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::producer(producer)?.commit_transaction(timeout(timeout_ms)))
}

/// Aborts the transaction. Records that are still queued fail with PURGE_QUEUE (-152).
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_abort_transaction(
    producer: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::producer(producer)?.abort_transaction(timeout(timeout_ms)))
}

/// Makes the commit of the open transaction, if any, fail with this code and message. A language
/// binding calls it when it rejects a record that it has not passed to the library.
///
/// # Safety
/// `message` is valid for its length; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_fail_transaction(
    producer: u64,
    code: i16,
    message: *const u8,
    message_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let message = unsafe { text(message, message_len, "the message")? };
        if code == 0 {
            return Err(Error::invalid_arg("the error code must not be 0"));
        }
        handle::producer(producer)?.fail_transaction(Error::new(Code(code), message));
        Ok(())
    })
}
