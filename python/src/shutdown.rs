//! The end of the program with clients that live: all of them together get the time that one gets.

use crate::consumer::Consumer;
use crate::producer::Producer;
use crate::wait;
use pyo3::prelude::*;
use std::time::{Duration, Instant};

/// How long consumers may take to commit and to leave their groups.
const CONSUMER_CLOSE_TIMEOUT: Duration = Duration::from_secs(1);

/// Ends these clients without a callback. What producers have queued, also those that are gone,
/// gets `timeout` seconds. `failed`: an error ended the program, so that consumers commit nothing
/// more. Returns how many records were not delivered.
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
        // First all of them send, then they are waited for.
        for p in &producers {
            p.set_reports(false);
            p.hurry();
        }
        let mut lost = 0;
        for p in &producers {
            lost += p.flush(left());
            p.close(Duration::ZERO);
        }
        lost += wellhead::finish_forgotten(left());
        std::thread::scope(|s| {
            for c in &consumers {
                // Where no thread can be started it is closed here, one after the other.
                let close = || {
                    drop(if failed {
                        c.give_up(CONSUMER_CLOSE_TIMEOUT)
                    } else {
                        c.close(CONSUMER_CLOSE_TIMEOUT)
                    })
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
