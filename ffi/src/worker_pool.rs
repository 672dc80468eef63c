//! The worker pool of a share consumer. The caller only runs the handlers.
#![allow(unsafe_code)]

use crate::batch::{Batch, wh_view};
use crate::boundary::{OutParam, array, ffi_call, text, timeout, wh_error};
use crate::handle::{self, Object};
use crate::lists::BatchOut;
use crate::share::{
    WH_ACKNOWLEDGE_ACCEPT, WH_ACKNOWLEDGE_REJECT, WH_ACKNOWLEDGE_RELEASE, wh_acknowledgement,
};
use std::time::Duration;
use wellhead::{JobId, JobOutcome, WorkerPool};
use wellhead_base::{Error, Result};

/// Creates a pool of up to `workers` running jobs on a share consumer in explicit mode. It renews
/// their locks, releases a job after `job_timeout_ms` (negative: no limit), and runs a job that is
/// suspected of a crash alone in the process. wh_event_fd takes the handle too.
///
/// # Safety
/// `pool` points to a uint64_t; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_worker_pool_new(
    consumer: u64,
    workers: usize,
    job_timeout_ms: i64,
    pool: *mut u64,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let out = unsafe { OutParam::new(pool, "the pool")? };
        let consumer = handle::share_consumer(consumer)?;
        let pool = WorkerPool::new(&consumer, workers, limit(job_timeout_ms))?;
        out.put(handle::insert(Object::WorkerPool(pool))?);
        Ok(())
    })
}

/// Waits up to `timeout_ms` (negative: no limit) for RECORDS, JOB_CANCELLED, ACKNOWLEDGE_FAILED,
/// ERROR and POOL_STOPPED events. Start a handler for each record at once. The call fails only
/// after the pool has drained. The batch handle is 0 without events.
///
/// # Safety
/// As wh_consumer_poll.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_worker_pool_poll(
    pool: u64,
    timeout_ms: i32,
    batch: *mut u64,
    view: *mut wh_view,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let result = unsafe { BatchOut::new(batch, view)? };
        let mut events = Batch::default();
        for event in handle::worker_pool(pool)?.poll(timeout(timeout_ms))? {
            events.push_pool_event(event);
        }
        if events.is_empty() {
            result.put_none();
            return Ok(());
        }
        result.put(events)
    })
}

/// Reports the outcomes of handlers that have returned, including cancelled ones: ACCEPT, RELEASE
/// or REJECT. `reason`, which may be empty, is added to dead letters. Does not block.
///
/// # Safety
/// Pointers are valid for their lengths; `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_worker_pool_finish(
    pool: u64,
    list: *const wh_acknowledgement,
    count: usize,
    reason: *const u8,
    reason_len: usize,
    err: *mut wh_error,
) -> i32 {
    ffi_call(err, || {
        // SAFETY: guaranteed by the caller (tested: table.c).
        let (list, reason) = unsafe {
            (array(list, count, "the outcomes")?, text(reason, reason_len, "the reason")?)
        };
        let pool = handle::worker_pool(pool)?;
        for job in list {
            pool.finish(JobId::new(job.delivery_id, job.offset), &outcome(job.kind, reason)?);
        }
        Ok(())
    })
}

/// Starts no more jobs, and cancels those that still run after `grace_ms` (negative: never). Keep
/// polling until POOL_STOPPED.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_worker_pool_stop(pool: u64, grace_ms: i64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::worker_pool(pool).map(|pool| pool.stop(limit(grace_ms))))
}

/// Releases any running jobs and closes the handle. The consumer stays open.
///
/// # Safety
/// `err` is null or points to a wh_error.
#[unsafe(no_mangle)]
pub unsafe extern "C" fn wh_worker_pool_close(pool: u64, err: *mut wh_error) -> i32 {
    ffi_call(err, || handle::take_worker_pool(pool).map(|pool| pool.close()))
}

fn limit(ms: i64) -> Duration {
    u64::try_from(ms).map_or(Duration::MAX, Duration::from_millis)
}

fn outcome(kind: u32, reason: &str) -> Result<JobOutcome> {
    match kind {
        WH_ACKNOWLEDGE_ACCEPT => Ok(JobOutcome::Accept),
        WH_ACKNOWLEDGE_RELEASE => Ok(JobOutcome::Release(reason.into())),
        WH_ACKNOWLEDGE_REJECT => Ok(JobOutcome::Reject(reason.into())),
        _ => Err(Error::invalid_arg(format!("{kind} is not ACCEPT, RELEASE or REJECT"))),
    }
}
