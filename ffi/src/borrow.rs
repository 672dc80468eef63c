//! Reading record by record beyond the border, while the consumer keeps knowing what was taken: for
//! bindings, which copy a batch once and give its records out one at a time. The number taken is
//! counted in memory that both sides see, so that a record costs no call.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{ffi_call, wh_error};
use crate::handle;
use crate::lists::BatchOut;

/// wh_consumer_lend, in a counter: the loan is over.
pub const WH_LOAN_ENDED: u32 = 1 << 31;
const _: () = assert!(WH_LOAN_ENDED == wellhead::Loan::ENDED);

/// Lends records that are there, at most `max_records` and no further ones once they take
/// `max_bytes`; else returns the next other event. With `max_records` 0 that is one of those that
/// come before all records (rebalances, commits), and what is lent stays lent. Does not block:
/// wh_event_fd tells when to ask again. Nothing of either: the handle is 0.
///
/// A WH_EVENT_RECORDS that is lent has in `message_offset` the address of a uint32_t: its counter.
/// Whoever takes the record n of the event, in the order of the batch, moves it from n to n + 1 by
/// an atomic compare-and-swap; where that fails, the loan is over (WH_LOAN_ENDED), as its partition
/// was revoked, sought or paused, and nothing more of this event may be taken. Only what was taken
/// counts as read. The next call that lends ends what is lent; it also frees the batch `back`, that
/// of before (0: none), whose counters nobody reads any more.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_lend(
    consumer: u64,
    max_records: usize,
    max_bytes: usize,
    back: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: the caller's promise (tested: table.c).
        let answer = unsafe { BatchOut::new(batch, view)? };
        let c = handle::consumer(consumer)?;
        if back != 0 {
            handle::take_batch(back)?;
        }
        let mut b = Batch::default();
        if max_records > 0 {
            for loan in c.lend(max_records)? {
                // What has no room is lent again.
                if b.arena.len() >= max_bytes.max(1) {
                    break;
                }
                b.push_borrowed(loan, max_bytes);
            }
        }
        let event = match max_records {
            0 => c.next_urgent()?,
            _ if b.is_empty() => c.next_event()?,
            _ => None,
        };
        if let Some(e) = &event {
            b.push_event(e);
        }
        if b.is_empty() {
            answer.put_none();
            return Ok(());
        }
        answer.put(b)
    })
}
