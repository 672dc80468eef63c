//! Idle timeouts: a call may take any time, as long as it makes progress.

use std::sync::Arc;
use std::sync::atomic::{AtomicU64, Ordering::SeqCst};
use std::time::Duration;
use tokio::time::{Instant, timeout_at};

/// How often a timeout looks for progress.
const POLL_INTERVAL: Duration = Duration::from_secs(1);

tokio::task_local! {
    /// Reaches a store through any wrapper of its `Bucket`, and through `object_store`.
    static CURRENT: Arc<Progress>;
}

/// Runs a call of a [`crate::Bucket`]. Returns None once it has made no progress for `limit`.
///
/// Only this crate's stores report progress. For any other, `limit` bounds the whole call.
pub async fn idle_timeout<T>(limit: Duration, call: impl Future<Output = T>) -> Option<T> {
    let progress = Progress::current();
    let mut call = std::pin::pin!(progress.clone().scope(call));
    let (mut seen, mut deadline) = (progress.events.load(SeqCst), Instant::now() + limit);

    loop {
        let next_poll = deadline.min(Instant::now() + POLL_INTERVAL);
        if let Ok(output) = timeout_at(next_poll, &mut call).await {
            return Some(output);
        }

        let events = progress.events.load(SeqCst);
        if events != seen {
            (seen, deadline) = (events, Instant::now() + limit);
        } else if Instant::now() >= deadline {
            return None;
        }
    }
}

/// What one call has achieved. Nested timeouts share it.
#[derive(Default)]
pub(crate) struct Progress {
    events: AtomicU64,
    #[cfg(feature = "folder")]
    bytes: AtomicU64,
}

impl Progress {
    pub fn current() -> Arc<Progress> {
        CURRENT.try_with(Arc::clone).unwrap_or_default()
    }

    /// Makes this the current progress whenever `call` is polled.
    pub fn scope<F: Future>(self: Arc<Self>, call: F) -> impl Future<Output = F::Output> {
        CURRENT.scope(self, call)
    }
}

#[cfg(feature = "folder")]
impl Progress {
    /// Restarts the call's timeouts.
    pub fn keep_alive(&self) {
        self.events.fetch_add(1, SeqCst);
    }

    pub fn add_bytes(&self, bytes: u64) {
        self.keep_alive();
        self.bytes.fetch_add(bytes, SeqCst);
    }

    /// The bytes that have passed to or from the operating system.
    pub fn bytes(&self) -> u64 {
        self.bytes.load(SeqCst)
    }
}
