//! Calls `stats_cb` and `throttle_cb` from `poll()`. `wellhead::stats` produces the statistics.

use crate::wait::lock;
use pyo3::gc::{PyTraverseError, PyVisit};
use pyo3::prelude::*;
use std::sync::Mutex;
use std::time::{Duration, Instant};
use wellhead::stats::Throttled;
use wellhead_base::env::{Clock, SystemClock};

pub struct StatsCallback {
    /// `None` if statistics are disabled.
    stats: Mutex<Option<Py<PyAny>>>,
    interval: Duration,
    last: Mutex<Instant>,
    throttled: Mutex<Option<Py<PyAny>>>,
}

impl StatsCallback {
    /// `callbacks` is `stats_cb` or `(stats_cb, throttle_cb)`. Returns `None` if neither is active.
    pub fn new(callbacks: Option<Py<PyAny>>, interval_ms: u64) -> Option<Self> {
        let (stats, throttled) = Python::attach(|py| {
            let both = callbacks
                .as_ref()
                .and_then(|c| c.extract::<(Option<Py<PyAny>>, Option<Py<PyAny>>)>(py).ok());
            both.unwrap_or((callbacks, None))
        });
        let stats = stats.filter(|_| interval_ms > 0);
        (stats.is_some() || throttled.is_some()).then(|| Self {
            stats: Mutex::new(stats),
            interval: Duration::from_millis(interval_ms),
            last: Mutex::new(Instant::now()),
            throttled: Mutex::new(throttled),
        })
    }

    /// Runs the callbacks that are due, and returns the number of calls.
    pub fn serve(
        &self,
        py: Python<'_>,
        json: impl FnOnce(i64) -> String,
        quotas: impl FnOnce() -> Vec<Throttled>,
    ) -> PyResult<usize> {
        let mut calls = 0;
        let throttled = lock(&self.throttled).as_ref().map(|c| c.clone_ref(py));
        if let Some(callback) = throttled {
            for q in quotas() {
                let event = py.import("wellhead")?.getattr("ThrottleEvent")?;
                callback
                    .call1(py, (event.call1((q.broker, q.node, f64::from(q.ms) / 1000.0))?,))?;
                calls += 1;
            }
        }
        let Some(callback) = lock(&self.stats).as_ref().map(|c| c.clone_ref(py)) else {
            return Ok(calls);
        };
        {
            let mut last = lock(&self.last);
            if last.elapsed() < self.interval {
                return Ok(calls);
            }
            *last = Instant::now();
        }
        callback.call1(py, (json(SystemClock::default().wall_ms()),))?;
        Ok(calls + 1)
    }

    pub fn traverse(&self, visit: &PyVisit<'_>) -> Result<(), PyTraverseError> {
        for callback in [&self.stats, &self.throttled] {
            if let Ok(cb) = callback.try_lock() {
                visit.call(cb.as_ref())?;
            }
        }
        Ok(())
    }
    pub fn clear(&self) {
        let callbacks = (lock(&self.stats).take(), lock(&self.throttled).take());
        drop(callbacks);
    }
}
