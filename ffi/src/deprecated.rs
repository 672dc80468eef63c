//! Released names that have been replaced. Each forwards to its replacement.
#![allow(unsafe_code)]

use crate::batch::wh_view;
use crate::borrow::{WH_BORROW_ENDED, wh_consumer_borrow};
use crate::boundary::wh_error;
use crate::credentials::wh_set_credentials;
use crate::driver::wh_driver_dropped_records;
use crate::lists::wh_property;
use crate::streams::wh_streams_dropped_records;

/// Deprecated: use WH_BORROW_ENDED.
pub const WH_LOAN_ENDED: u32 = 1 << 31;
const _: () = assert!(WH_LOAN_ENDED == WH_BORROW_ENDED);

/// Deprecated: use wh_consumer_borrow.
///
/// # Safety
/// As wh_consumer_borrow.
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
    // SAFETY: both functions have the same contract (tested: table.c).
    unsafe { wh_consumer_borrow(consumer, max_records, max_bytes, back, batch, view, err) }
}

/// Deprecated: use wh_set_credentials.
///
/// # Safety
/// As wh_set_credentials.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_set_login(
    client: u64,
    properties_ptr: *const wh_property,
    property_count: usize,
    err: *mut wh_error,
) -> i32 {
    // SAFETY: both functions have the same contract (tested: table.c).
    unsafe { wh_set_credentials(client, properties_ptr, property_count, err) }
}

/// Deprecated: use wh_driver_dropped_records.
///
/// # Safety
/// As wh_driver_dropped_records.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_driver_told(
    driver: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    // SAFETY: both functions have the same contract (tested: table.c).
    unsafe { wh_driver_dropped_records(driver, batch, view, err) }
}

/// Deprecated: use wh_streams_dropped_records.
///
/// # Safety
/// As wh_streams_dropped_records.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_told(
    program: u64,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    // SAFETY: both functions have the same contract (tested: table.c).
    unsafe { wh_streams_dropped_records(program, timeout_ms, batch, view, err) }
}
