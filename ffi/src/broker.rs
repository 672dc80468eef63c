//! The embedded broker, and the library's version.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, ffi_call, text, wh_error};
use crate::handle::{self, Broker, Object};
use crate::lists::{BatchOut, properties, wh_property};
use crate::log;
use std::ffi::c_char;
use std::path::Path;
use std::sync::{Arc, LazyLock};
use wellhead::SharedBroker;

/// Returns the library version as a static string.
#[unsafe(no_mangle)]
pub extern "C" fn wh_version() -> *const c_char {
    concat!(env!("CARGO_PKG_VERSION"), "\0").as_ptr().cast()
}

/// The git commit that the library was built from, or "unknown". The text is never freed.
#[unsafe(no_mangle)]
pub extern "C" fn wh_commit() -> *const c_char {
    static COMMIT: LazyLock<String> = LazyLock::new(|| format!("{}\0", wellhead::COMMIT));
    COMMIT.as_ptr().cast()
}

/// Starts an embedded broker on a data directory, creating the directory if needed. Properties use
/// Kafka's broker names. Without `listeners`, the broker opens no port. Fails if the directory is
/// in use. Blocks until the broker is ready.
///
/// # Safety
/// Pointers are valid for their lengths; `broker` points to a uint64_t; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_broker_open(
    dir: *const u8,
    dir_len: usize,
    properties_ptr: *const wh_property,
    property_count: usize,
    broker: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (dir, props, out) = unsafe {
            (
                text(dir, dir_len, "the directory")?,
                properties(properties_ptr, property_count)?,
                OutParam::new(broker, "the broker")?,
            )
        };
        log::init();
        wellhead_base::build_info::set_commit(wellhead::COMMIT);
        let opened = Broker::Exclusive(wellhead::Broker::open(Path::new(dir), &props)?);
        out.put(handle::insert(Object::Broker(Arc::new(opened)))?);
        Ok(())
    })
}

/// Like wh_broker_open, but attaches to the process that has the directory open, if there is one,
/// and may take over when that ends. The properties apply if this process runs the broker.
///
/// # Safety
/// Pointers are valid for their lengths; `broker` points to a uint64_t; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_broker_open_shared(
    dir: *const u8,
    dir_len: usize,
    properties_ptr: *const wh_property,
    property_count: usize,
    broker: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (dir, props, out) = unsafe {
            (
                text(dir, dir_len, "the directory")?,
                properties(properties_ptr, property_count)?,
                OutParam::new(broker, "the broker")?,
            )
        };
        log::init();
        wellhead_base::build_info::set_commit(wellhead::COMMIT);
        let opened = Broker::Shared(SharedBroker::open(Path::new(dir), &props)?);
        out.put(handle::insert(Object::Broker(Arc::new(opened)))?);
        Ok(())
    })
}

/// Returns the bootstrap.servers value for this broker in the batch's arena.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_broker_bootstrap_servers(
    broker: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        result.put(Batch::text(handle::broker(broker)?.bootstrap_servers()))
    })
}

/// Returns the URL of the broker's schema registry in the batch's arena, such as
/// http://127.0.0.1:8081. It is empty unless registry.listeners is set.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_broker_registry_url(
    broker: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        result.put(Batch::text(handle::broker(broker)?.registry_url().unwrap_or_default()))
    })
}

/// Stops the broker cleanly and closes the handle. Blocks until everything is on disk.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_broker_close(broker: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_broker(broker)?.close())
}
