//! Closes the clients that are still open when the process exits, under one shared deadline.

use crate::consumer::Consumer;
use crate::producer::Producer;
use crate::wait;
use pyo3::prelude::*;
use std::time::{Duration, Instant};

/// How long consumers may take to commit and to leave their groups.
const CONSUMER_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Closes these clients without running callbacks, and returns the number of undelivered records.
/// Producers, including dropped ones, get `timeout` seconds to flush. If the application `failed`,
/// consumers do not commit.
#[pyfunction]
pub fn _end_clients(
    py: Python<'_>,
    producers: Vec<Py<Producer>>,
    consumers: Vec<Py<Consumer>>,
    timeout: f64,
    failed: bool,
) -> PyResult<usize> {
    let producers: Vec<_> = producers.iter().filter_map(|p| p.get().take_for_shutdown()).collect();
    let consumers: Vec<_> = consumers.iter().filter_map(|c| c.get().take_for_shutdown()).collect();
    let until = Instant::now() + wait::seconds(Some(timeout));

    wait::run(py, move || {
        let left = || until.saturating_duration_since(Instant::now());
        // Start all flushes before waiting for any.
        for p in &producers {
            p.set_reports(false);
            p.disable_linger();
        }

        let mut lost = 0;
        for p in &producers {
            lost += p.flush(left());
            p.close(Duration::ZERO);
        }
        lost += wellhead::flush_dropped_producers(left());

        std::thread::scope(|s| {
            for c in &consumers {
                // If no thread can be spawned, close sequentially.
                let close = || {
                    drop(if failed {
                        c.close_without_commit(CONSUMER_CLOSE_TIMEOUT)
                    } else {
                        c.close(CONSUMER_CLOSE_TIMEOUT)
                    });
                };
                if std::thread::Builder::new()
                    .stack_size(128 * 1024)
                    .spawn_scoped(s, close)
                    .is_err()
                {
                    close();
                }
            }
        });
        lost
    })
}
