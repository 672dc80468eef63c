//! Followers of an event store. Positions cross the ABI as text, which applications store.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, ffi_call, timeout, wh_error};
use crate::c_strings::{bytes, c_str};
use crate::handle::{self, Object};
use crate::lists::BatchOut;
use parking_lot::Mutex;
use std::ffi::{c_char, c_void};
use std::sync::Arc;
use std::task::Poll;
use wellhead::event_store::{FollowPosition, block_on};
use wellhead_base::Error;

/// Follows the committed events of `key`, or of all keys if that is null. `after` is null for the
/// start, a follower's position, or a version of the key. An outage that lasts for `timeout_ms`
/// fails a poll. Use the follower from one thread at a time.
///
/// # Safety
/// `key` is null, valid for its length, or NUL-terminated if that is -1; `after` is null or
/// NUL-terminated; `follower` points to a uint64_t; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_event_store_follow(
    store: u64,
    key: *const c_void,
    key_len: i64,
    after: *const c_char,
    timeout_ms: i32,
    follower: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        let mut position = FollowPosition::default();
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let (out, key) = unsafe {
            if !after.is_null() {
                position = c_str(after, "after")?.parse()?;
            }
            (OutParam::new(follower, "the follower")?, bytes(key, key_len, "the key")?)
        };
        let store = handle::event_store(store)?.with_timeout(timeout(timeout_ms));
        let follower = match key {
            Some(key) => store.follow_key(key, position)?,
            None => store.follow(position)?,
        };
        out.put(handle::insert(Object::Follower(Arc::new(Mutex::new(follower))))?);
        Ok(())
    })
}

/// Waits for up to `max_records` changes, and returns the batch 0 if none arrives in time. Each is
/// an event with one record: WH_EVENT_RECORDS, or WH_EVENT_KEY_ERASED. After an error, the next
/// poll continues at the same position.
///
/// # Safety
/// As in wh_consumer_poll.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_follower_poll(
    follower: u64,
    max_records: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let out = unsafe { BatchOut::new(batch, view)? };
        let follower = handle::follower(follower)?;
        if max_records == 0 {
            return Err(Error::invalid_arg("max_records must be at least 1"));
        }
        match block_on(timeout(timeout_ms), &mut |cx| follower.lock().poll_ready(cx)) {
            Poll::Ready(ready) => ready?,
            Poll::Pending => {
                out.put_none();
                return Ok(());
            }
        }
        let (mut follower, mut batch) = (follower.lock(), Batch::default());
        let changes = std::iter::from_fn(|| follower.pop()).take(max_records);
        changes.for_each(|change| batch.push_change(&change));
        out.put(batch)
    })
}

/// Returns the position after the changes that were polled. The batch's arena is its URL-safe text,
/// without a final NUL.
///
/// # Safety
/// As in wh_consumer_poll.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_follower_position(
    follower: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, event_store.c).
        let out = unsafe { BatchOut::new(batch, view)? };
        out.put(Batch::text(handle::follower(follower)?.lock().position().to_string()))
    })
}

/// Stops reading, and closes the handle.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_follower_close(follower: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_follower(follower).map(drop))
}
