//! Borrowed batches, for bindings that copy a batch once and return its records one at a time. A
//! counter in shared memory keeps the consumer's position exact without an FFI call per record.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{ffi_call, wh_error};
use crate::handle;
use crate::lists::BatchOut;

/// Set in a counter of wh_consumer_borrow when its remaining records may no longer be taken.
pub const WH_BORROW_ENDED: u32 = 1 << 31;
const _: () = assert!(WH_BORROW_ENDED == wellhead::BorrowedBatch::ENDED);

/// Borrows up to `max_records` fetched records, stopping once they reach `max_bytes`. If there are
/// none, it returns the next other event, or else the batch handle 0. With `max_records` 0, it
/// returns only an event that precedes all records (a rebalance or commit result), and borrowed
/// records stay valid. It does not block; wait on wh_event_fd.
///
/// In a borrowed WH_EVENT_RECORDS, `message_offset` is the address of a uint32_t counter. To take
/// record n of the event, in batch order, compare-and-swap the counter from n to n + 1. If that
/// fails (WH_BORROW_ENDED), the partition was revoked, repositioned or paused, and the event's
/// other records must be skipped. Only taken records count as consumed.
///
/// The next call that borrows records ends the previous borrow. The call also frees the batch
/// `back` (0 for none), whose counters must no longer be used.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_borrow(
    consumer: u64,
    max_records: usize,
    max_bytes: usize,
    back: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let c = handle::consumer(consumer)?;
        if back != 0 {
            handle::take_batch(back)?;
        }

        let mut b = Batch::default();
        if max_records > 0 {
            for loan in c.borrow_batches(max_records)? {
                // Records that do not fit are borrowed again by the next call.
                if b.arena.len() >= max_bytes.max(1) {
                    break;
                }
                b.push_borrowed(loan, max_bytes);
            }
        }

        let event = match max_records {
            0 => c.next_priority_event()?,
            _ if b.is_empty() => c.next_event()?,
            _ => None,
        };
        if let Some(e) = &event {
            b.push_event(e);
        }

        if b.is_empty() {
            result.put_none();
            return Ok(());
        }
        result.put(b)
    })
}
