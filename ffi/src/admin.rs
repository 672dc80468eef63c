//! The admin client: one function that takes an operation name and a JSON request.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, ffi_call, text, timeout, wh_error};
use crate::handle::{self, Object};
use crate::json;
use crate::lists::{BatchOut, properties, wh_property};
use crate::log;
use wellhead::Admin;
use wellhead_base::{Code, Error};

/// Creates an admin client. Properties use librdkafka's names.
///
/// # Safety
/// Pointers are valid for their lengths; `admin` points to a uint64_t; `err` is null or points to a
/// wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_admin_new(
    properties_ptr: *const wh_property,
    property_count: usize,
    admin: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (props, out) = unsafe {
            (properties(properties_ptr, property_count)?, OutParam::new(admin, "the admin")?)
        };
        log::init();
        out.put(handle::insert(Object::admin(Admin::new(props.clone())?, Some(props)))?);
        Ok(())
    })
}

/// Creates an admin client with the configuration of a producer or consumer. Close it separately.
///
/// # Safety
/// `admin` points to a uint64_t; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_admin_of(client: u64, admin: *mut u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let out = unsafe { OutParam::new(admin, "the admin")? };
        let created = match handle::get(client)? {
            Object::Producer(p) => p.admin()?,
            Object::Consumer(c) => c.admin()?,
            _ => {
                return Err(Error::new(
                    Code::INVALID_TYPE,
                    "the handle is not a producer or a consumer",
                ));
            }
        };
        out.put(handle::insert(Object::admin(created, None))?);
        Ok(())
    })
}

/// Runs the operation `op` with the request `json`, waiting up to `timeout_ms`. The batch's arena
/// holds the JSON response, in which each item carries its own error. ffi/README.md
/// lists the operations.
///
/// # Safety
/// Pointers are valid for their lengths; `batch` points to a uint64_t, `view` is null or points to
/// a wh_view; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_admin_call(
    admin: u64,
    op: *const u8,
    op_len: usize,
    json: *const u8,
    json_len: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (op, request, result) = unsafe {
            (
                text(op, op_len, "the operation")?,
                text(json, json_len, "the request")?,
                BatchOut::new(batch, view)?,
            )
        };
        let admin = handle::admin(admin)?;
        result.put(Batch::text(json::call(&admin, op, request, timeout(timeout_ms))?))
    })
}

/// Fetches metadata for one topic, or for all if `topic` is null, through any client. The batch's
/// arena holds the same JSON as the admin operation "metadata".
///
/// # Safety
/// As wh_admin_call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_metadata(
    client: u64,
    topic: *const u8,
    topic_len: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (name, result) =
            unsafe { (text(topic, topic_len, "the topic")?, BatchOut::new(batch, view)?) };
        let name = (!topic.is_null()).then_some(name);
        let wait = timeout(timeout_ms);
        let m = match handle::get(client)? {
            Object::Producer(p) => p.metadata(name, wait)?,
            Object::Consumer(c) => c.metadata(name, wait)?,
            Object::Admin(a) => a.admin.list_topics(name, wait)?,
            _ => return Err(Error::new(Code::INVALID_TYPE, "the handle is not a client")),
        };
        result.put(Batch::text(json::metadata(&m).to_string()))
    })
}

/// Cancels pending requests and closes the handle.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_admin_close(admin: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || {
        let client = handle::take_admin(admin)?;
        client.connection.close();
        client.admin.close();
        Ok(())
    })
}
