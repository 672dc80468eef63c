//! SQL: a connection prepares a statement, whose execution has a result of Arrow batches.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, ffi_call, text, timeout, wh_error};
use crate::connection_handle::Connection;
use crate::handle::{self, Object};
use crate::lists::{BatchOut, properties, wh_property};
use crate::log;
use arrow_array::Array;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema, to_ffi};
use std::sync::Arc;
use wellhead::sql::Parameters;
use wellhead_base::{Code, Error};

/// wh_statement_execute: the result has only bool, int64, float64, utf8, binary and timestamp
/// columns. A date is a timestamp, a nested value is JSON, and the other types are SQL's text.
pub const WH_RESULT_PLAIN: u32 = 1;

/// Opens a connection, with the properties of a client and of a schema registry. `timeout_ms`
/// limits each request to the cluster.
///
/// # Safety
/// Pointers are valid for their lengths; `connection` points to a uint64_t; `err` is null or points
/// to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_connection_new(
    properties_ptr: *const wh_property,
    property_count: usize,
    timeout_ms: i32,
    connection: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, sql.c).
        let (given, out) = unsafe {
            let out = OutParam::new(connection, "the connection")?;
            (properties(properties_ptr, property_count)?, out)
        };
        log::init();
        let opened = Connection::new(&given, timeout(timeout_ms))?;
        out.put(handle::insert(Object::Connection(Arc::new(opened)))?);
        Ok(())
    })
}

/// Checks that the cluster answers.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_connection_ping(connection: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::connection(connection)?.ping())
}

/// Parses a script of one or more statements. It sends no request.
///
/// # Safety
/// `script` is valid for its length; `statement` points to a uint64_t; `err` is null or points to a
/// wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_connection_prepare(
    connection: u64,
    script: *const u8,
    script_len: usize,
    statement: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, sql.c).
        let (script, out) = unsafe {
            (text(script, script_len, "the script")?, OutParam::new(statement, "the statement")?)
        };
        let prepared = handle::connection(connection)?.prepare(script)?;
        out.put(handle::insert(Object::Statement(prepared))?);
        Ok(())
    })
}

/// Interrupts a statement that runs, and closes the handle. Close its statements and results
/// separately.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_connection_close(connection: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_connection(connection).map(|taken| taken.close()))
}

/// Runs a prepared script. `params` is empty, or a JSON array or object. `flags` is 0 or
/// WH_RESULT_PLAIN. A single query continues while its result is read, and any other script has
/// ended when this returns. The connection's next call first moves the unread rows into memory.
///
/// # Safety
/// `params` is valid for its length; `result` points to a uint64_t; `err` is null or points to a
/// wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_statement_execute(
    statement: u64,
    params: *const u8,
    params_len: usize,
    flags: u32,
    result: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, sql.c).
        let (params, out) = unsafe {
            (text(params, params_len, "the parameters")?, OutParam::new(result, "the result")?)
        };
        let statement = handle::statement(statement)?;
        if flags & !WH_RESULT_PLAIN != 0 {
            return Err(Error::invalid_arg(format!("the flags {flags} are unknown")));
        }
        let params = serde_json::from_str(if params.is_empty() { "null" } else { params })
            .map_err(|e| Error::invalid_arg(format!("the parameters are not JSON: {e}")))?;

        let values = Parameters::from_json(&params)?.adapting();
        let executed = statement.execute(values, flags == WH_RESULT_PLAIN)?;
        out.put(handle::insert(Object::Result(executed))?);
        Ok(())
    })
}

/// Closes the handle. The statement's results stay valid.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_statement_close(statement: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_statement(statement).map(drop))
}

/// Waits for the next rows, which are a struct array. The caller releases `array` and `schema`.
/// After the last rows, their `release` is null. The scale of a numeric may differ between batches.
///
/// # Safety
/// `array` and `schema` point to space for their structs, which is not read; `err` is null or
/// points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_result_next(
    result: u64,
    array: *mut FFI_ArrowArray,
    schema: *mut FFI_ArrowSchema,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, sql.c).
        let (array, schema) =
            unsafe { (OutParam::new(array, "the array")?, OutParam::new(schema, "the schema")?) };
        let exported = match handle::result(result)?.next()? {
            Some(rows) => to_ffi(&rows.into_data())
                .map_err(|e| Error::new(Code::FAIL, format!("cannot export the rows: {e}")))?,
            None => (FFI_ArrowArray::empty(), FFI_ArrowSchema::empty()),
        };
        array.put(exported.0);
        schema.put(exported.1);
        Ok(())
    })
}

/// The batch's arena holds the JSON {columns [{name, type}], message, row_count, warnings}. Only
/// the columns are complete before the last rows have been read.
///
/// # Safety
/// As in wh_consumer_poll.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_result_summary(
    result: u64,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, sql.c).
        let out = unsafe { BatchOut::new(batch, view)? };
        out.put(Batch::text(handle::result(result)?.summary().to_string()))
    })
}

/// Ends a query that still runs, and closes the handle.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_result_close(result: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_result(result).map(|taken| taken.close()))
}
