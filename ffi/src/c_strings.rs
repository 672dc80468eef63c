//! The same for texts as C has them, which end with a zero: what a code is called, one record at a
//! time, topics by name.
//!
//! Owns no decision and no other way to do things: `batch` and `lists` carry what is many. The
//! header's last part has the rest of what a person writes by hand: initialisers, and WH_TEXT for
//! the functions that take a length.
#![allow(unsafe_code)]

use crate::boundary::{array, ffi_call, nullable_len, wh_error};
use crate::handle;
use std::ffi::{CStr, CString, c_char, c_void};
use std::sync::OnceLock;
use wellhead::ProducerRecord;
use wellhead_base::{Code, Error, Result};

/// The names and texts of all codes, each with its final zero, made once.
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

/// What a code is called: NO_OFFSET for -168, which the header has as WH_ERR_NO_OFFSET.
/// UNKNOWN_CODE for what is none. Never freed.
#[unsafe(no_mangle)]
pub extern "C" fn wh_error_name(code: i32) -> *const c_char {
    row(code).map_or(c"UNKNOWN_CODE", |r| &r.1).as_ptr()
}

/// What a code means, for a person, where there is no message: results of wh_producer_send_batch,
/// codes of events. Never freed.
#[unsafe(no_mangle)]
pub extern "C" fn wh_error_text(code: i32) -> *const c_char {
    row(code).map_or(c"Unknown error code", |r| &r.2).as_ptr()
}

/// The caller's text, up to its zero.
///
/// # Safety
/// A pointer that is not null ends with a zero and is valid up to it during `'a`.
unsafe fn c_str<'a>(text: *const c_char, what: &str) -> Result<&'a str> {
    if text.is_null() {
        return Err(Error::invalid_arg(format!("{what} is null")));
    }
    // SAFETY: not null; the rest is the caller's promise (tested: table.c, plain.c).
    let text = unsafe { CStr::from_ptr(text) };
    text.to_str().map_err(|_| Error::invalid_arg(format!("{what} is not UTF-8")))
}

/// The caller's bytes: null is null, a length of -1 that of a text up to its zero.
///
/// # Safety
/// As `ended` for a length of -1, else as `border::array`.
unsafe fn bytes<'a>(data: *const c_void, len: i64, what: &str) -> Result<Option<&'a [u8]>> {
    match nullable_len(len, what)? {
        _ if data.is_null() && len <= 0 => Ok(None),
        // SAFETY: the caller's promise (tested: table.c, plain.c).
        Some(len) => unsafe { array(data.cast::<u8>(), len, what) }.map(Some),
        // SAFETY: not null; the caller's promise (tested: plain.c).
        None => Ok(Some(unsafe { CStr::from_ptr(data.cast()) }.to_bytes())),
    }
}

/// Queues one record without headers, for now, to the partition that the partitioner chooses; never
/// blocks. Key and value are bytes: a length of -1 is that of a text, and a null pointer a null.
/// `token` comes back in the report. All is copied before it returns. QUEUE_FULL (-184): wait for
/// reports, or flush. Who sends many is faster with wh_producer_send_batch.
///
/// # Safety
/// `topic` ends with a zero; `key` and `value` are valid for their lengths, or end with a zero;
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
        // SAFETY: the caller's promise (tested: table.c, plain.c).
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

/// Joins the group for these topics, instead of those of before; ^ begins a regular expression.
///
/// # Safety
/// `topics` is valid for `topic_count` texts, each of which ends with a zero; `err` is null or
/// points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_consumer_subscribe_to(
    consumer: u64,
    topics: *const *const c_char,
    topic_count: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: the caller's promise (tested: table.c, plain.c).
        let topics = unsafe { array(topics, topic_count, "the topics")? };
        // SAFETY: the same (tested: table.c, plain.c).
        let names: Vec<&str> =
            topics.iter().map(|t| unsafe { c_str(*t, "a topic") }).collect::<Result<_>>()?;
        if names.is_empty() {
            return Err(Error::invalid_arg("no topic is named"));
        }
        handle::consumer(consumer)?.subscribe(&names)
    })
}
