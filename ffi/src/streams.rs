//! Streams applications: JSON plans, lifecycle, metrics and interactive queries.
//!
//! A table is returned as an Arrow C stream that owns its columns, or as JSON Lines.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, ffi_call, text, timeout, wh_error};
use crate::functions::{functions, wh_function};
use crate::handle::{self, Object};
use crate::lists::{BatchOut, properties, wh_property};
use crate::log;
use arrow_array::RecordBatchIterator;
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use std::sync::Arc;
use wellhead::streams::run::admin::Applications;
use wellhead::streams::run::{App, Config, State};
use wellhead::streams::{Chunk, Expr, Format, Keys, Plan};
use wellhead_base::{Code, Error, Result};

/// wh_streams_state: creating topics and joining the group.
pub const WH_STREAMS_STARTING: i32 = 0;
/// wh_streams_state: restoring state stores.
pub const WH_STREAMS_RESTORING: i32 = 1;
/// wh_streams_state: processing records.
pub const WH_STREAMS_RUNNING: i32 = 2;
/// wh_streams_state: stopped without an error.
pub const WH_STREAMS_STOPPED: i32 = 3;
/// wh_streams_state: failed; wh_streams_wait_ended returns the error.
pub const WH_STREAMS_FAILED: i32 = 4;

/// A table as an Arrow stream of one batch.
pub(crate) fn arrow_stream(chunk: &Chunk) -> Result<FFI_ArrowArrayStream> {
    let batch = chunk.to_record_batch()?;
    let schema = batch.schema();
    Ok(FFI_ArrowArrayStream::new(Box::new(RecordBatchIterator::new([Ok(batch)], schema))))
}

/// A table as lines, each a JSON object of its key and value columns.
pub(crate) fn json_lines(chunk: &Chunk) -> Result<Batch> {
    let (mut bytes, mut ends) = (Vec::new(), Vec::new());
    Format::Json.encoder(chunk.schema.fields())?.encode(&chunk.columns, &mut bytes, &mut ends)?;
    let mut arena = Vec::with_capacity(bytes.len() + ends.len());
    let mut from = 0;
    for end in ends {
        arena.extend_from_slice(&bytes[from..end]);
        arena.push(b'\n');
        from = end;
    }
    Ok(Batch { arena, ..Batch::default() })
}

/// Validates a JSON plan (docs/reference/streams.md) and describes its subtopologies, nodes,
/// columns, stores and topics as text in the batch's arena. An invalid plan returns INVALID_ARG.
///
/// # Safety
/// Pointers are valid for their lengths; `batch` points to a uint64_t, `view` is null or points to
/// a wh_view; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_check(
    plan: *const u8,
    plan_len: usize,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (plan, result) =
            unsafe { (text(plan, plan_len, "the plan")?, BatchOut::new(batch, view)?) };
        result.put(Batch::text(Plan::from_json(plan)?.check()?.describe()))
    })
}

/// Compares `plan` with `old_plan`. The batch's arena holds JSON with the stores and internal
/// topics that are "kept", "added", "orphaned" and "changed".
///
/// # Safety
/// As wh_streams_check.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_diff(
    plan: *const u8,
    plan_len: usize,
    old_plan: *const u8,
    old_plan_len: usize,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (plan, old, result) = unsafe {
            (
                text(plan, plan_len, "the plan")?,
                text(old_plan, old_plan_len, "the old plan")?,
                BatchOut::new(batch, view)?,
            )
        };
        let diff = Plan::from_json(plan)?.check()?.diff(&Plan::check_earlier(old)?);
        result.put(Batch::text(json(&diff)?))
    })
}

/// Parses a SQL expression. The batch's arena holds its JSON form for use in a plan.
///
/// # Safety
/// As wh_streams_check.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_expr_parse(
    expr: *const u8,
    expr_len: usize,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (expr, result) =
            unsafe { (text(expr, expr_len, "the expression")?, BatchOut::new(batch, view)?) };
        result.put(Batch::text(json(&Expr::parse_sql(expr)?)?))
    })
}

/// Applies SQL statements (docs/reference/sql.md) to a plan. `catalog` is the JSON list that an
/// earlier call returned, or empty. An entry such as `{"name":"orders","node":3}` names a plan
/// node. `{"entries":[...],"params":[...]}` also has the values of the placeholders
/// (docs/reference/sql-sessions.md).
///
/// The batch's arena holds JSON with the new "plan", the new "catalog", and one entry per statement
/// in "answers":
/// - SELECT: {"query":node,"kind":...}
/// - CREATE ... AS: {"made":{"name":...,"node":...},"kind":...}
/// - SHOW and DESCRIBE: {"rows":[[...]]}
/// - EXPLAIN: {"text":...}
/// - others: {"done":...}
///
/// An invalid statement returns INVALID_ARG with its line and column, and no batch.
///
/// # Safety
/// As wh_streams_check.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_sql(
    plan: *const u8,
    plan_len: usize,
    catalog: *const u8,
    catalog_len: usize,
    sql: *const u8,
    sql_len: usize,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (plan, catalog, sql, result) = unsafe {
            (
                text(plan, plan_len, "the plan")?,
                text(catalog, catalog_len, "the catalog")?,
                text(sql, sql_len, "the statements")?,
                BatchOut::new(batch, view)?,
            )
        };
        log::init();
        // `run_json` reports a catalog that is not JSON.
        let given: serde_json::Value = serde_json::from_str(catalog).unwrap_or_default();
        let run = |sql: &str| wellhead::streams::sql::run_json(plan, catalog, sql);
        let parameters = wellhead::sql::Parameters::from_json(&given["params"])?;
        result.put(Batch::text(parameters.apply(sql, run)?))
    })
}

pub fn json(of: &impl serde::Serialize) -> Result<String> {
    serde_json::to_string(of)
        .map_err(|e| Error::new(Code::FAIL, format!("cannot encode the result as JSON: {e}")))
}

/// Validates a plan and starts the application's thread. Properties configure the application
/// (application.id, commit.interval.ms, state.dir, ...) and its clients. Does not wait for a
/// broker; see wh_streams_wait_running.
///
/// # Safety
/// Pointers are valid for their lengths; `program` points to a uint64_t; `err` is null or points to
/// a wh_error. The functions follow the contract of wh_function_call.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_start(
    plan: *const u8,
    plan_len: usize,
    properties_ptr: *const wh_property,
    property_count: usize,
    functions_ptr: *const wh_function,
    function_count: usize,
    program: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (plan, props, registered, out) = unsafe {
            (
                text(plan, plan_len, "the plan")?,
                properties(properties_ptr, property_count)?,
                functions(functions_ptr, function_count)?,
                OutParam::new(program, "the program")?,
            )
        };
        log::init();
        let app = App::start(
            &Plan::from_json(plan)?,
            registered.functions.clone(),
            Config::from_pairs(props)?,
        )?;
        out.put(handle::insert(Object::Program(Arc::new(app)))?);
        registered.take_ownership();
        Ok(())
    })
}

/// Sets the credentials and TLS settings with which this process calls the schema registry at
/// `url`: basic.auth.*, bearer.auth.* and schema.registry.ssl.* (docs/guides/oauth.md).
///
/// # Safety
/// As wh_streams_check.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_registry_configure(
    url: *const u8,
    url_len: usize,
    properties_ptr: *const wh_property,
    property_count: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (url, props) = unsafe {
            (text(url, url_len, "the URL")?, properties(properties_ptr, property_count)?)
        };
        wellhead::streams::registry::configure(url, &props)
    })
}

/// Resets a stopped application: deletes its offsets and its changelog and repartition topics, so
/// that it starts as a new one. Input and output topics are kept. Properties are those of
/// wh_streams_start. Each request may take `timeout_ms`. The batch's arena is a JSON list of the
/// deleted topics, empty if the application never ran. NON_EMPTY_GROUP while it runs.
///
/// # Safety
/// As wh_streams_check.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_reset(
    properties_ptr: *const wh_property,
    property_count: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (props, result) =
            unsafe { (properties(properties_ptr, property_count)?, BatchOut::new(batch, view)?) };
        log::init();
        let config = Config::from_pairs(props)?;
        let apps = Applications::new(&config.client, timeout(timeout_ms))?;
        let deleted = apps.reset(&config.application)?;
        result.put(Batch::text(json(&deleted)?))
    })
}

/// Writes the application's state, a WH_STREAMS_ constant, to `state`.
///
/// # Safety
/// `state` points to an int32_t; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_state(
    program: u64,
    state: *mut i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let out = unsafe { OutParam::new(state, "the state")? };
        out.put(match handle::program(program)?.state() {
            State::Starting => WH_STREAMS_STARTING,
            State::Restoring => WH_STREAMS_RESTORING,
            State::Running => WH_STREAMS_RUNNING,
            State::Stopped => WH_STREAMS_STOPPED,
            State::Failed(_) => WH_STREAMS_FAILED,
        });
        Ok(())
    })
}

/// Waits up to `timeout_ms` (negative: no limit) until the application is running. Otherwise
/// returns its failure, STATE (-172) if it was stopped, or TIMED_OUT (-185).
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_wait_running(
    program: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::program(program)?.wait_running(timeout(timeout_ms)))
}

/// Waits up to `timeout_ms` until the application ends. Returns 0 if it was stopped, its failure,
/// or TIMED_OUT (-185).
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_wait_ended(
    program: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::program(program)?.wait_ended(timeout(timeout_ms)))
}

/// Returns the application's metrics in the batch's arena, as a JSON object of numbers.
///
/// # Safety
/// `batch` points to a uint64_t, `view` is null or points to a wh_view; `err` is null or points to
/// a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_metrics(
    program: u64,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let metrics = handle::program(program)?.extended_metrics(timeout(timeout_ms))?;
        result.put(Batch::text(json(&metrics)?))
    })
}

/// Reports the records dropped since the application started, even after it has ended. The batch's
/// arena holds a JSON list with one object per source and reason:
/// - "fate": unreadable, late, partly_late or skipped; or dead_letter and aside for records sent to
///   the dead-letter and late side outputs
/// - "source": the topic or operator
/// - "count": the number of records
/// - "first": the first one's "reason", and its "partition" and "offset" if it came from a topic
/// - "text": a one-sentence summary
///
/// # Safety
/// As wh_streams_metrics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_dropped_records(
    program: u64,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let dropped = handle::program(program)?.dropped_records(timeout(timeout_ms))?;
        result.put(Batch::text(json(&dropped)?))
    })
}

/// Commits now and waits for it, up to `timeout_ms`.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_commit(
    program: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::program(program)?.commit(timeout(timeout_ms)))
}

/// Waits until all records that the sources hold now are processed and committed, up to
/// `timeout_ms`. Later queries reflect them.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_catch_up(
    program: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || handle::program(program)?.catch_up(timeout(timeout_ms)))
}

/// Returns all processes' rows of the table at plan node `node`, sorted by key, with `_timestamp`
/// as the last column. `stream` is overwritten with a one-batch Arrow stream. The caller must
/// release it, and it may outlive the application.
///
/// # Safety
/// `stream` points to space for a struct ArrowArrayStream, which is not read; `err` is null or
/// points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_table(
    program: u64,
    node: usize,
    timeout_ms: i32,
    stream: *mut FFI_ArrowArrayStream,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let out = unsafe { OutParam::new(stream, "the stream")? };
        out.put(arrow_stream(&handle::program(program)?.table(node, timeout(timeout_ms))?)?);
        Ok(())
    })
}

/// Runs an interactive query: like wh_streams_table, for a key range. `keys` is empty for all rows,
/// or JSON with any of {"from":[...],"to":[...],"after":[...],"limit":n}.
///
/// `from` and `to` are inclusive, and list the values of the key columns or of a prefix of them.
/// Set both to look up one key. `after` is the full last key of the previous page. Timestamps are
/// milliseconds and bytes are base64. Derived tables, such as filters and table joins, are computed
/// on demand. The result is a consistent snapshot of what has been processed.
///
/// # Safety
/// As wh_streams_table; `keys` is valid for its length.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_find(
    program: u64,
    node: usize,
    keys: *const u8,
    keys_len: usize,
    timeout_ms: i32,
    stream: *mut FFI_ArrowArrayStream,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let (keys, out) =
            unsafe { (text(keys, keys_len, "the keys")?, OutParam::new(stream, "the stream")?) };
        let program = handle::program(program)?;
        out.put(arrow_stream(&program.find(node, Keys::from_json(keys)?, timeout(timeout_ms))?)?);
        Ok(())
    })
}

/// Like wh_streams_table, but returns JSON Lines in the batch's arena. Intended for small tables.
///
/// # Safety
/// As wh_streams_metrics.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_table_json(
    program: u64,
    node: usize,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c, streams.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        result.put(json_lines(&handle::program(program)?.table(node, timeout(timeout_ms))?)?)
    })
}

/// Commits, leaves the group and stops the application, waiting up to `timeout_ms`. The handle
/// stays open for reading the state and error. Returns the application's failure, or TIMED_OUT
/// (-185) if it is still stopping.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_stop(program: u64, timeout_ms: i32, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::program(program)?.stop(timeout(timeout_ms)))
}

/// Like wh_streams_stop, but also closes the handle, whatever the result. After TIMED_OUT (-185), a
/// user-defined function may still be running: its context is in use until `release` is called. A
/// call from such a function returns STATE (-172) and leaves the handle open.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_streams_close(
    program: u64,
    timeout_ms: i32,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        handle::program(program)?.check_not_in_callback()?;
        handle::take_program(program)?.stop(timeout(timeout_ms))
    })
}
