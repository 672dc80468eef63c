//! The FFI boundary: catches panics, reports errors and validates the caller's pointers.
//!
//! Every fallible `extern "C"` function runs inside `ffi_call`. The helpers here check for null,
//! alignment and length before they use a pointer. The caller guarantees that a pointer is valid
//! for its length, as each function's documentation states.
#![allow(unsafe_code)]

use std::any::Any;
use std::ffi::c_char;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::time::Duration;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result};

/// Error details. Every fallible function takes an optional pointer to one, and writes it only on
/// failure. The function also returns `code`: 0 is success, codes from -1 up come from the broker,
/// and codes below -100 from the client. The numbers are librdkafka's.
#[repr(C)]
#[allow(non_camel_case_types)]
pub struct wh_error {
    pub code: i32,
    /// WH_FLAG_FATAL, WH_FLAG_RETRIABLE, WH_FLAG_TXN_REQUIRES_ABORT, WH_FLAG_FUNCTION.
    pub flags: u32,
    /// The length of `message`, excluding the terminating NUL.
    pub message_len: u32,
    /// NUL-terminated UTF-8, truncated to fit.
    pub message: [c_char; 494],
    /// The NUL-terminated SQLSTATE, if the call has executed SQL.
    pub sql_state: [c_char; 6],
}

impl wh_error {
    pub(crate) const EMPTY: wh_error =
        wh_error { code: 0, flags: 0, message_len: 0, message: [0; 494], sql_state: [0; 6] };
}

/// The object that reported the error is unusable and must be closed.
pub const WH_FLAG_FATAL: u32 = 1;
/// The same call may succeed later.
pub const WH_FLAG_RETRIABLE: u32 = 2;
/// On a revocation: the partitions were lost, so a commit would fail.
pub const WH_FLAG_LOST: u32 = 4;
/// The transaction cannot commit. Abort it; the producer can then begin another.
pub const WH_FLAG_TXN_REQUIRES_ABORT: u32 = 8;
/// A function that the caller registered has failed.
pub const WH_FLAG_FUNCTION: u32 = 16;

/// The flags of an error. An unknown topic is not retriable: it stays unknown until it is created,
/// so a retry loop might never end.
pub fn flags(e: &Error) -> u32 {
    let retriable = e.retriable() && e.code != Code::UNKNOWN_TOPIC_OR_PART;
    (if e.fatal { WH_FLAG_FATAL } else { 0 })
        | (if retriable { WH_FLAG_RETRIABLE } else { 0 })
        | (if e.txn_requires_abort() { WH_FLAG_TXN_REQUIRES_ABORT } else { 0 })
        | (if e.typed_cause() == Some(Cause::UserFunction) { WH_FLAG_FUNCTION } else { 0 })
}

/// Runs a function's body, catches panics, fills in `err` and returns the error code.
pub(crate) fn ffi_call(err: *mut wh_error, body: impl FnOnce() -> Result<()>) -> i32 {
    let outcome = catch_unwind(AssertUnwindSafe(body));
    let e = match outcome {
        Ok(Ok(())) => return 0,
        Ok(Err(e)) => e,
        Err(panic) => Error::new(Code::FAIL, format!("internal error: {}", panic_text(&panic))),
    };
    let code = i32::from(e.code.get());
    if !err.is_null() && err.is_aligned() {
        let text = e.message();
        let wh_error { mut message, mut sql_state, .. } = wh_error::EMPTY;
        let n = text.floor_char_boundary(message.len() - 1);
        for (to, from) in message.iter_mut().zip(&text.as_bytes()[..n]) {
            // The message may quote input with a NUL, where C would stop reading.
            *to = if *from == 0 { b'?' } else { *from } as c_char;
        }
        for (to, from) in sql_state.iter_mut().zip(e.sql_state().code().bytes()) {
            *to = from as c_char;
        }

        let filled = wh_error { code, flags: flags(&e), message_len: n as u32, message, sql_state };
        // SAFETY: not null and aligned; the caller promises that a non-null `err` points to a
        // wh_error (tested: table.c).
        unsafe { err.write(filled) };
    }
    // An error with code 0 would look like success.
    if code == 0 { i32::from(Code::FAIL.get()) } else { code }
}

fn panic_text(panic: &Box<dyn Any + Send>) -> &str {
    panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str))
        .unwrap_or("a panic without a message")
}

/// Borrows an array from the caller.
///
/// # Safety
/// A pointer that is not null is valid for `len` reads of `T` during `'a`, and any bytes there are
/// a valid `T`.
pub unsafe fn array<'a, T: Copy>(ptr: *const T, len: usize, what: &str) -> Result<&'a [T]> {
    if len == 0 {
        return Ok(&[]);
    }
    if ptr.is_null() {
        return Err(Error::invalid_arg(format!("{what} is null but its length is {len}")));
    }
    if !ptr.is_aligned() {
        return Err(Error::invalid_arg(format!("{what} is not aligned")));
    }
    if len > isize::MAX as usize / size_of::<T>().max(1) {
        return Err(Error::invalid_arg(format!("the length of {what} is too large")));
    }
    // SAFETY: not null, aligned, not larger than an object can be; validity is the caller's promise
    // (tested: invalid_pointers_are_rejected, table.c).
    Ok(unsafe { std::slice::from_raw_parts(ptr, len) })
}

/// Mutably borrows an array from the caller.
///
/// # Safety
/// As `array`, for writes, and nothing else uses it during `'a`.
pub unsafe fn array_mut<'a, T: Copy>(ptr: *mut T, len: usize, what: &str) -> Result<&'a mut [T]> {
    // SAFETY: the same promise covers the read; the checks are the same (tested: table.c).
    unsafe { array(ptr.cast_const(), len, what)? };
    if len == 0 {
        return Ok(&mut []);
    }
    // SAFETY: checked above; exclusive by the caller's promise (tested: table.c).
    Ok(unsafe { std::slice::from_raw_parts_mut(ptr, len) })
}

/// Borrows a UTF-8 string from the caller.
///
/// # Safety
/// As `array`.
pub unsafe fn text<'a>(ptr: *const u8, len: usize, what: &str) -> Result<&'a str> {
    // SAFETY: guaranteed by the caller (tested: invalid_pointers_are_rejected).
    let bytes = unsafe { array(ptr, len, what)? };
    std::str::from_utf8(bytes).map_err(|_| Error::invalid_arg(format!("{what} is not UTF-8")))
}

/// A length that may stand for null: None for -1, and an error for any other negative number.
#[inline]
pub fn nullable_len(len: impl Into<i64>, what: &str) -> Result<Option<usize>> {
    match len.into() {
        -1 => Ok(None),
        len => usize::try_from(len).map(Some).map_err(|_| {
            Error::invalid_arg(format!("the length of {what} is {len}; only -1 may be negative"))
        }),
    }
}

/// An output parameter. It is validated first, so that a call never creates an unreachable object.
pub struct OutParam<T>(*mut T);

impl<T> OutParam<T> {
    /// # Safety
    /// A pointer that is not null is valid for a write of `T` until the call returns.
    pub unsafe fn new(ptr: *mut T, what: &str) -> Result<Self> {
        if ptr.is_null() || !ptr.is_aligned() {
            return Err(Error::invalid_arg(format!("{what} is null or not aligned")));
        }
        Ok(Self(ptr))
    }
    pub fn put(self, value: T) {
        // SAFETY: `new` checked it and had the caller's promise (tested: table.c, abi.c).
        unsafe { self.0.write(value) };
    }
}

/// Converts a timeout in milliseconds. A negative value means no limit (one year).
pub fn timeout(ms: i32) -> Duration {
    u64::try_from(ms).map_or(Duration::from_hours(8760), Duration::from_millis)
}

#[cfg(test)]
mod tests {
    use super::*;

    /// The fuzz target c_abi_sequence gave a property's name with a zero in it, and the message was
    /// shorter than it output.
    #[test]
    fn messages_have_no_interior_nul() {
        let mut err = wh_error { message: [1; 494], ..wh_error::EMPTY };
        let code = ffi_call(&raw mut err, || Err(Error::invalid_arg("no property a\0b")));
        assert_eq!((code, err.code), (i32::from(Code::INVALID_ARG.get()), code));
        let bytes = err.message.map(|c| c as u8);
        assert_eq!(
            std::ffi::CStr::from_bytes_until_nul(&bytes).expect("it ends").to_str(),
            Ok("no property a?b")
        );
        assert_eq!(err.message_len, 15);
    }

    #[test]
    fn panics_are_caught_and_long_messages_truncated() {
        let mut e = wh_error { message: [1; 494], ..wh_error::EMPTY };
        let output = |e: &wh_error| {
            e.message[..e.message_len as usize].iter().map(|c| *c as u8).collect::<Vec<u8>>()
        };
        assert_eq!(ffi_call(&raw mut e, || panic!("boom {}", 7)), -196);
        assert_eq!(output(&e), b"internal error: boom 7");
        let long = "é".repeat(400);
        assert_eq!(ffi_call(&raw mut e, || Err(Error::invalid_arg(long.clone()))), -186);
        assert_eq!(e.message_len, 492);
        assert!(String::from_utf8(output(&e)).is_ok());
        assert_eq!(e.message[492], 0);
        assert_eq!(ffi_call(std::ptr::null_mut(), || Err(Error::code(Code::NO_ERROR))), -196);
    }

    #[test]
    fn invalid_pointers_are_rejected() {
        let word = [0u64; 2];
        let odd = std::ptr::without_provenance::<u64>(word.as_ptr().addr() + 1);
        // SAFETY: refused before anything is read, or valid (tested:
        // invalid_pointers_are_rejected).
        unsafe {
            assert!(array::<u8>(std::ptr::null(), 3, "x").is_err());
            assert!(array::<u8>(std::ptr::null(), 0, "x").is_ok());
            assert!(array(odd, 1, "x").is_err());
            assert!(array(word.as_ptr(), usize::MAX, "x").is_err());
            assert!(text([0xffu8].as_ptr(), 1, "x").is_err());
            assert!(OutParam::<u64>::new(std::ptr::null_mut(), "x").is_err());
        }
    }
}
