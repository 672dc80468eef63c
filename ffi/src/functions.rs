//! User-defined functions of a streams application, called through the Arrow C data interface.
//!
//! These are the library's only callbacks. They run on the application's thread, or inside a test
//! driver call. A function's context is released once, after its last possible call. Its output is
//! validated, because the engine relies on Arrow's invariants.
#![allow(unsafe_code)]

use crate::boundary::{array, text, wh_error};
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema, from_ffi, to_ffi};
use arrow_array::{Array, RecordBatch, StructArray};
use std::ffi::c_void;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead::streams::ops::{self, BatchedFn, CallReason, Functions, ProcessorOutput};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result};

/// A user-defined function over a batch of rows. The input is a struct array of the key columns,
/// the value columns and `_timestamp`; the output is a struct array too. For "foreach", `out_array`
/// and `out_schema` are null.
///
/// Ownership follows Arrow's rules. The input is valid until the function returns, unless the
/// function moves it and sets its `release` to null. The library owns and releases the output.
///
/// Return 0, or an error code to fail the application with the NUL-terminated text in
/// `error->message` (`message_len` may stay 0). An application calls its functions one at a time on
/// its own thread; a test driver calls them on its caller's thread. A function must not unwind. Its
/// calls to its own application return STATE (-172).
#[allow(non_camel_case_types)]
pub type wh_function_call = Option<
    unsafe extern "C" fn(
        context: *mut c_void,
        in_array: *mut FFI_ArrowArray,
        in_schema: *mut FFI_ArrowSchema,
        out_array: *mut FFI_ArrowArray,
        out_schema: *mut FFI_ArrowSchema,
        error: *mut wh_error,
    ) -> i32,
>;

/// wh_process_call: rows of the input.
pub const WH_PROCESS_ROWS: i32 = 0;
/// wh_process_call: keys with due event-time timers. `_timestamp` is each timer's scheduled time.
pub const WH_PROCESS_EVENT_TIMERS: i32 = 1;
/// wh_process_call: keys with due wall-clock timers.
pub const WH_PROCESS_WALL_TIMERS: i32 = 2;
/// State change: store `value` for the key.
pub const WH_CHANGE_PUT: i64 = 0;
/// State change: delete the key's value.
pub const WH_CHANGE_DELETE: i64 = 1;
/// State change: set an event-time or wall-clock timer for `time`.
pub const WH_CHANGE_SET_EVENT_TIMER: i64 = 2;
pub const WH_CHANGE_SET_WALL_TIMER: i64 = 3;
/// State change: cancel the timer set for `time`.
pub const WH_CHANGE_CANCEL_EVENT_TIMER: i64 = 4;
pub const WH_CHANGE_CANCEL_WALL_TIMER: i64 = 5;

/// A processor: a user-defined function with per-key state and timers, for a plan's "process" node.
/// The rules of wh_function_call apply.
///
/// The input has two more columns. `_key` numbers the distinct keys from 0 in order of appearance.
/// `_state` has a key's stored bytes in its first row, and is null otherwise. `why` is a
/// WH_PROCESS_ constant. `event_time` is the highest row timestamp so far, or INT64_MIN before the
/// first row.
///
/// The outputs are rows and an ordered list of state changes: a struct of `_key` (int64), `what`
/// (int64, a WH_CHANGE_ constant), `value` (binary) and `time` (int64, milliseconds). An output
/// that is left released is empty.
#[allow(non_camel_case_types)]
pub type wh_process_call = Option<
    unsafe extern "C" fn(
        context: *mut c_void,
        why: i32,
        event_time: i64,
        in_array: *mut FFI_ArrowArray,
        in_schema: *mut FFI_ArrowSchema,
        out_array: *mut FFI_ArrowArray,
        out_schema: *mut FFI_ArrowSchema,
        changes_array: *mut FFI_ArrowArray,
        changes_schema: *mut FFI_ArrowSchema,
        error: *mut wh_error,
    ) -> i32,
>;

/// Called once, on any thread, when a function's context is no longer used. May be null.
#[allow(non_camel_case_types)]
pub type wh_function_release = Option<unsafe extern "C" fn(context: *mut c_void)>;

/// A user-defined function and its name in the plan. Set either `call` (for "map" and "foreach") or
/// `process`. `release` is called only if the registering call succeeds; otherwise the caller still
/// owns `context`.
#[repr(C)]
#[derive(Clone, Copy)]
#[allow(non_camel_case_types)]
pub struct wh_function {
    pub name: *const u8,
    pub name_len: usize,
    pub call: wh_function_call,
    pub release: wh_function_release,
    pub context: *mut c_void,
    pub process: wh_process_call,
}

struct Function {
    name: String,
    call: wh_function_call,
    process: wh_process_call,
    release: wh_function_release,
    context: *mut c_void,
    /// Set once the registering call has succeeded.
    owns_context: AtomicBool,
}

// SAFETY: the context is the caller's, who promised with wh_function_call that it may be used from
// other threads (tested: streams.c).
unsafe impl Send for Function {}
// SAFETY: as above; nothing else in it changes but the atomic (tested: streams.c).
unsafe impl Sync for Function {}

impl Drop for Function {
    fn drop(&mut self) {
        if let (true, Some(release)) = (self.owns_context.load(Ordering::Acquire), self.release) {
            // SAFETY: registered together with this context, and this is the last reference
            // (tested: streams.c).
            unsafe { release(self.context) };
        }
    }
}

/// Functions whose contexts the caller still owns.
pub struct RegisteredFunctions {
    all: Vec<Arc<Function>>,
    pub functions: Functions,
}

impl RegisteredFunctions {
    /// Call on success: each context is then released with its last reference.
    pub fn take_ownership(self) {
        for f in &self.all {
            f.owns_context.store(true, Ordering::Release);
        }
    }
}

/// Reads the caller's list of functions.
///
/// # Safety
/// `ptr` and every pointer in it are valid for their lengths during the call; the functions stay
/// callable until they are released.
pub unsafe fn functions(ptr: *const wh_function, count: usize) -> Result<RegisteredFunctions> {
    // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
    let list = unsafe { array(ptr, count, "the functions")? };
    let mut out = RegisteredFunctions { all: Vec::new(), functions: Functions::default() };
    for f in list {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let name = unsafe { text(f.name, f.name_len, "a function's name")? }.to_owned();
        if f.call.is_none() == f.process.is_none() {
            let what = if f.call.is_none() { "is null" } else { "has both a call and a process" };
            return Err(Error::invalid_arg(format!("the function \"{name}\" {what}")));
        }
        let (call, process) = (f.call, f.process);
        let function = Arc::new(Function {
            name: name.clone(),
            call,
            process,
            release: f.release,
            context: f.context,
            owns_context: AtomicBool::new(false),
        });
        if process.is_some() {
            let called = function.clone();
            let batched: BatchedFn = Arc::new(move |why, event_time, b: &RecordBatch| {
                called.process(why, event_time, b)
            });
            out.functions.process.insert(name.clone(), ops::batched(name, batched));
        } else {
            let (map, foreach) = (function.clone(), function.clone());
            out.functions.map.insert(name.clone(), Arc::new(move |b: &RecordBatch| map.map(b)));
            out.functions.foreach.insert(name, Arc::new(move |b: &RecordBatch| foreach.foreach(b)));
        }
        out.all.push(function);
    }
    Ok(out)
}

impl Function {
    fn map(&self, batch: &RecordBatch) -> Result<RecordBatch> {
        let (mut array, mut schema) = (FFI_ArrowArray::empty(), FFI_ArrowSchema::empty());
        self.run(batch, &raw mut array, &raw mut schema)?;
        self.import_output(array, schema)?.ok_or_else(|| self.invalid("returned no columns"))
    }

    /// Imports a function's output; `None` if it was left released.
    fn import_output(
        &self,
        array: FFI_ArrowArray,
        schema: FFI_ArrowSchema,
    ) -> Result<Option<RecordBatch>> {
        if array.is_released() || schema.release().is_none() {
            return Ok(None);
        }
        // SAFETY: the function promised to fill both by Arrow's rules; what can be checked of the
        // columns is checked next (tested: streams.c).
        let data = unsafe { from_ffi(array, &schema) }
            .map_err(|e| self.invalid(&format!("returned an unreadable Arrow array: {e}")))?;
        // Invalid offsets, lengths or UTF-8 would cause out-of-bounds reads later.
        data.validate_full()
            .map_err(|e| self.invalid(&format!("returned invalid columns: {e}")))?;
        if !matches!(data.data_type(), arrow_schema::DataType::Struct(_)) || data.null_count() > 0 {
            return Err(self.invalid(&format!(
                "returned {}; expected a struct array without top-level nulls",
                data.data_type()
            )));
        }
        Ok(Some(RecordBatch::from(StructArray::from(data))))
    }

    fn process(
        &self,
        why: CallReason,
        event_time: Option<i64>,
        batch: &RecordBatch,
    ) -> Result<ProcessorOutput> {
        let Some(process) = self.process else { return Err(self.invalid("has no process")) };
        let (mut array, mut schema) = self.export_input(batch)?;
        let (mut out, mut out_schema) = (FFI_ArrowArray::empty(), FFI_ArrowSchema::empty());
        let (mut changes, mut changes_schema) = (FFI_ArrowArray::empty(), FFI_ArrowSchema::empty());
        let mut error = wh_error::EMPTY;
        // SAFETY: registered as a function of this type; every pointer is to something of ours that
        // outlives the call (tested: streams.c).
        let code = unsafe {
            process(
                self.context,
                why as i32,
                event_time.unwrap_or(i64::MIN),
                &raw mut array,
                &raw mut schema,
                &raw mut out,
                &raw mut out_schema,
                &raw mut changes,
                &raw mut changes_schema,
                &raw mut error,
            )
        };
        self.check_status(code, &error)?;
        Ok(ProcessorOutput {
            rows: self.import_output(out, out_schema)?,
            changes: self.import_output(changes, changes_schema)?,
        })
    }

    fn foreach(&self, batch: &RecordBatch) -> Result<()> {
        self.run(batch, std::ptr::null_mut(), std::ptr::null_mut())
    }

    /// Both structs are released on drop, unless the function moved them.
    fn export_input(&self, batch: &RecordBatch) -> Result<(FFI_ArrowArray, FFI_ArrowSchema)> {
        let data = StructArray::from(batch.clone()).into_data();
        to_ffi(&data).map_err(|e| {
            Error::new(
                Code::FAIL,
                format!("cannot export columns for the function \"{}\": {e}", self.name),
            )
        })
    }

    fn run(
        &self,
        batch: &RecordBatch,
        out_array: *mut FFI_ArrowArray,
        out_schema: *mut FFI_ArrowSchema,
    ) -> Result<()> {
        let Some(call) = self.call else { return Err(self.invalid("has no call")) };
        let (mut array, mut schema) = self.export_input(batch)?;
        let mut error = wh_error::EMPTY;
        // SAFETY: registered as a function of this type; every pointer is to something of ours that
        // outlives the call, or null as the type's comment says (tested: streams.c).
        let code = unsafe {
            call(
                self.context,
                &raw mut array,
                &raw mut schema,
                out_array,
                out_schema,
                &raw mut error,
            )
        };
        self.check_status(code, &error)
    }

    /// Converts a function's return code and message to a result.
    fn check_status(&self, code: i32, error: &wh_error) -> Result<()> {
        if code == 0 {
            return Ok(());
        }
        // A function that uses snprintf leaves the length at 0, so read up to the NUL.
        let max_len =
            if error.message_len == 0 { error.message.len() } else { error.message_len as usize };
        let message: Vec<u8> =
            error.message.iter().take(max_len).map(|c| *c as u8).take_while(|c| *c != 0).collect();
        let message = String::from_utf8_lossy(&message);
        let code = i16::try_from(code)
            .ok()
            .map(Code)
            .filter(|c| c.bare_name() != "UNKNOWN_CODE")
            .unwrap_or(Code::FAIL);
        Err(Error::new(
            code,
            format!(
                "the function \"{}\" failed: {}",
                self.name,
                if message.is_empty() { "no error message" } else { &message }
            ),
        )
        .with_cause(Cause::UserFunction))
    }

    fn invalid(&self, what: &str) -> Error {
        Error::invalid_arg(format!("the function \"{}\" {what}", self.name))
            .with_cause(Cause::UserFunction)
    }
}
