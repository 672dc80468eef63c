//! Producer and consumer statistics in librdkafka's JSON format.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{ffi_call, wh_error};
use crate::handle::{self, Object};
use crate::lists::BatchOut;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error};

/// Returns a producer's or consumer's statistics in the batch's arena, as the JSON of
/// statistics.interval.ms. "name" is the client's name. Round-trip times cover the period since the
/// previous call. Does not block.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_stats(
    client: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let wall_ms = SystemClock::default().wall_ms();
        let text = match handle::get(client)? {
            Object::Producer(p) => p.stats_json(wall_ms),
            Object::Consumer(c) => c.stats().json("consumer", wall_ms),
            _ => {
                return Err(Error::new(
                    Code::INVALID_TYPE,
                    "the handle is not a producer or a consumer",
                ));
            }
        };
        result.put(Batch::text(text))
    })
}
