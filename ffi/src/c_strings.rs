//! Convenience functions on NUL-terminated strings: error names, sending one record, and
//! subscribing by topic name. The macros at the end of the header complement them.
#![allow(unsafe_code)]

use crate::boundary::{array, ffi_call, nullable_len, wh_error};
use crate::handle;
use std::ffi::{CStr, CString, c_char, c_void};
use std::sync::OnceLock;
use wellhead::ProducerRecord;
use wellhead_base::{Code, Error, Result};

/// The names and descriptions of all error codes as C strings.
fn codes() -> &'static [(i16, CString, CString)] {
    static CODES: OnceLock<Vec<(i16, CString, CString)>> = OnceLock::new();
    let c_string = |text: &str| CString::new(text).unwrap_or_default();
    CODES.get_or_init(|| {
        Code::ALL
            .iter()
            .map(|&(code, name, text, _)| (code, c_string(name), c_string(text)))
            .collect()
    })
}

fn row(code: i32) -> Option<&'static (i16, CString, CString)> {
    let all = codes();
    all.binary_search_by_key(&code, |r| i32::from(r.0)).ok().map(|i| &all[i])
}

/// Returns the name of an error code as a static string, such as NO_OFFSET for WH_ERR_NO_OFFSET
/// (-168), or UNKNOWN_CODE.
#[unsafe(no_mangle)]
pub extern "C" fn wh_error_name(code: i32) -> *const c_char {
    row(code).map_or(c"UNKNOWN_CODE", |r| &r.1).as_ptr()
}

/// Returns the description of an error code as a static string. Use it for codes without a message,
/// such as the results of wh_producer_send_batch.
#[unsafe(no_mangle)]
pub extern "C" fn wh_error_text(code: i32) -> *const c_char {
    row(code).map_or(c"Unknown error code", |r| &r.2).as_ptr()
}

/// Borrows a NUL-terminated UTF-8 string.
///
/// # Safety
/// A pointer that is not null is NUL-terminated and valid during `'a`.
pub(crate) unsafe fn c_str<'a>(text: *const c_char, what: &str) -> Result<&'a str> {
    if text.is_null() {
        return Err(Error::invalid_arg(format!("{what} is null")));
    }
    // SAFETY: not null; the rest is the caller's promise (tested: table.c, plain.c).
    let text = unsafe { CStr::from_ptr(text) };
    text.to_str().map_err(|_| Error::invalid_arg(format!("{what} is not UTF-8")))
}

/// Borrows nullable bytes. A length of -1 means NUL-terminated.
///
/// # Safety
/// As `c_str` for a length of -1, else as `boundary::array`.
pub(crate) unsafe fn bytes<'a>(
    data: *const c_void,
    len: i64,
    what: &str,
) -> Result<Option<&'a [u8]>> {
    match nullable_len(len, what)? {
        _ if data.is_null() && len <= 0 => Ok(None),
        // SAFETY: guaranteed by the caller (tested: table.c, plain.c).
        Some(len) => unsafe { array(data.cast::<u8>(), len, what) }.map(Some),
        // SAFETY: not null; the caller's promise (tested: plain.c).
        None => Ok(Some(unsafe { CStr::from_ptr(data.cast()) }.to_bytes())),
    }
}

/// Copies and queues one record without blocking. It has no headers, the current time as its
/// timestamp, and a partition chosen by the partitioner. A null pointer is a null key or value, and
/// a length of -1 means NUL-terminated. The delivery report returns `token`. On QUEUE_FULL (-184),
/// wait for reports or flush. wh_producer_send_batch is faster for many records.
///
/// # Safety
/// `topic` is NUL-terminated; `key` and `value` are valid for their lengths, or NUL-terminated;
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_producer_send(
    producer: u64,
    topic: *const c_char,
    key: *const c_void,
    key_len: i64,
    value: *const c_void,
    value_len: i64,
    token: u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, plain.c).
        let (topic, key, value) = unsafe {
            (
                c_str(topic, "the topic")?,
                bytes(key, key_len, "the key")?,
                bytes(value, value_len, "the value")?,
            )
        };
        let record = ProducerRecord {
            topic,
            partition: -1,
            key,
            value,
            headers: &[],
            timestamp_ms: 0,
            token,
        };
        handle::producer(producer)?.send(&record)
    })
}

/// Replaces the subscription. A name that starts with ^ is a regular expression.
///
/// # Safety
/// `topics` is valid for `topic_count` strings, each of which is NUL-terminated; `err` is null or
/// points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_subscribe_to(
    consumer: u64,
    topics: *const *const c_char,
    topic_count: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, plain.c).
        let names = unsafe { topic_names(topics, topic_count)? };
        if names.is_empty() {
            return Err(Error::invalid_arg("the topic list is empty"));
        }
        handle::consumer(consumer)?.subscribe(&names)
    })
}

/// # Safety
/// `topics` is valid for `count` NUL-terminated strings during the call.
pub(crate) unsafe fn topic_names<'a>(
    topics: *const *const c_char,
    count: usize,
) -> Result<Vec<&'a str>> {
    // SAFETY: guaranteed by the caller (tested: table.c, plain.c).
    unsafe { array(topics, count, "the topics")?.iter().map(|t| c_str(*t, "a topic")).collect() }
}
