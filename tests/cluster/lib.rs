//! The harness for three-node clusters: starting and killing nodes (`nodes`), network partitions
//! (`net`), and workloads with their checks (`workload`, `schemas`). Tests wait for conditions, and
//! fail after [`STUCK`].

#[path = "../kit/artifact.rs"]
mod artifact;
pub mod isolation;
pub mod net;
pub mod nodes;
pub mod schemas;
pub mod workload;

use std::time::{Duration, Instant};

/// Nothing here takes this long unless it is stuck.
pub const STUCK: Duration = Duration::from_secs(60);

/// Waits until `f` gives something.
///
/// # Panics
/// When that takes too long.
pub fn until<T>(what: &str, mut f: impl FnMut() -> Option<T>) -> T {
    let end = Instant::now() + STUCK;
    loop {
        if let Some(found) = f() {
            return found;
        }
        assert!(Instant::now() < end, "still not after {} s: {what}", STUCK.as_secs());
        std::thread::sleep(Duration::from_millis(10));
    }
}

/// Log lines for a failed test, as RUST_LOG asks for them.
pub fn log() {
    let filter =
        tracing_subscriber::EnvFilter::try_from_default_env().unwrap_or_else(|_| "warn".into());
    let _ = tracing_subscriber::fmt().with_env_filter(filter).with_test_writer().try_init();
}
