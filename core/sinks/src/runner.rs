//! Runs a sink's task on its own thread, and publishes its status.
//!
//! A waiting sink retries within 5 seconds, unless a webhook's backoff is longer. An idle one
//! checks its target every 30 seconds. A target has stalled after 5 seconds for a PostgreSQL lock,
//! about a minute for a response, and 5 minutes for an upload or a folder. New partitions are read
//! within 5 seconds.

use crate::io::Io;
use crate::task::{State, Status, Task};
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use std::thread::JoinHandle;
use std::time::Duration;
use tokio::sync::watch;
use wellhead_base::env::{Clock, Rng, SystemClock};
use wellhead_base::lock::Mutex;
use wellhead_base::{Code, Error, Result};

/// The shortest time between two log lines about a sink's errors, or about its dropped records.
const LOG_INTERVAL_MS: i64 = 30_000;

/// A started sink. Dropping it stops the sink.
pub struct RunningSink {
    status: Arc<Mutex<Status>>,
    thread: Option<(watch::Sender<()>, JoinHandle<()>)>,
}

impl RunningSink {
    pub(crate) fn spawn(
        name: &str,
        task: impl FnOnce(Io, Rng) -> Task + Send + 'static,
    ) -> Result<RunningSink> {
        let cannot_start = |e: &dyn std::error::Error| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("cannot start sink {name}: {e}"))
        };
        let rng = Rng::seeded(getrandom::u64().map_err(|e| cannot_start(&e))?);
        let (sender, running) = watch::channel(());
        let status = Arc::new(Mutex::new(Status::default()));
        let (name, shared) = (name.to_owned(), status.clone());
        let thread = std::thread::Builder::new().name("wellhead-sink".into()).spawn(move || {
            let ended = catch_unwind(AssertUnwindSafe(|| {
                Io::new(running).map(|io| run(&name, task(io.clone(), rng), &io, &shared))
            }));
            let panicked = |_| Err(Error::new(Code::FAIL, "the sink panicked: see the node's log"));
            if let Err(error) = ended.unwrap_or_else(panicked) {
                shared.lock().state = State::Failed(error);
            }
        });
        Ok(RunningSink { status, thread: Some((sender, thread.map_err(|e| cannot_start(&e))?)) })
    }

    pub fn status(&self) -> Status {
        self.status.lock().clone()
    }

    /// Stops without waiting for the target. The next instance reads the uncommitted rows again.
    pub fn stop(self) {
        drop(self);
    }
}

impl Drop for RunningSink {
    fn drop(&mut self) {
        if let Some((running, thread)) = self.thread.take() {
            drop(running);
            let _ = thread.join();
        }
    }
}

fn run(name: &str, mut task: Task, io: &Io, shared: &Mutex<Status>) {
    let clock = SystemClock::default();
    let (mut log_error_at_ms, mut log_warning_at_ms, mut logged_warning) = (0, 0, None);
    loop {
        let now_ms = clock.mono_ms();
        let wait_ms = task.step(now_ms);
        if io.is_stopped() {
            return task.stop();
        }
        let status = task.status();
        if let State::Waiting(error) = &status.state
            && now_ms >= log_error_at_ms
        {
            tracing::warn!("sink {name} is waiting: {}", error.message());
            log_error_at_ms = now_ms + LOG_INTERVAL_MS;
        }
        if let Some(warning) = &status.warning
            && status.warning != logged_warning
            && now_ms >= log_warning_at_ms
        {
            tracing::warn!("sink {name}: {warning} ({} records dropped so far)", status.dropped);
            (log_warning_at_ms, logged_warning) = (now_ms + LOG_INTERVAL_MS, Some(warning.clone()));
        }
        *shared.lock() = status;
        match wait_ms {
            None => return,
            Some(0) => {}
            Some(ms) => {
                io.sleep(Duration::from_millis(ms as u64));
                if io.is_stopped() {
                    return;
                }
            }
        }
    }
}
