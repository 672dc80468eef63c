//! Keeps a transfer alive while it drains from a buffer: that of a socket, a proxy or a network
//! file system. Its silence looks like a hung store, so another request tells the two apart.

use crate::progress::Progress;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};

/// How often a silent transfer checks that the store still responds.
const CHECK_INTERVAL: Duration = Duration::from_secs(5);
/// Buffers get the time to drain at this rate, in bytes per second, up to `DRAIN_TIME_MAX`.
const DRAIN_RATE_MIN: u64 = 1 << 10;
const DRAIN_TIME_MAX: Duration = Duration::from_hours(2);

/// Runs a transfer of `len` bytes. While those that it has sent may still be draining, each
/// successful liveness check counts as its progress.
pub async fn while_draining<T, F: Future<Output = bool>>(
    len: u64,
    transfer: impl Future<Output = T>,
    is_store_alive: impl Fn() -> F,
) -> T {
    let progress = Progress::current();
    let checks = async move {
        let (mut bytes, mut silent_since) = (progress.bytes(), Instant::now());
        loop {
            sleep(CHECK_INTERVAL).await;
            if progress.bytes() != bytes {
                (bytes, silent_since) = (progress.bytes(), Instant::now());
                continue;
            }

            let drain_time = Duration::from_secs(bytes.min(len) / DRAIN_RATE_MIN);
            let may_be_draining = silent_since.elapsed() < drain_time.min(DRAIN_TIME_MAX);
            // The check's own bytes are no progress of the transfer.
            if may_be_draining && Arc::<Progress>::default().scope(is_store_alive()).await {
                progress.keep_alive();
            }
        }
    };

    tokio::select! {
        biased;
        output = transfer => output,
        never = checks => never,
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::idle_timeout;

    /// Whether an upload completes whose first `sent` bytes leave at once.
    async fn completes(sent: u64, silence_secs: u64, is_store_alive: bool) -> bool {
        let upload = async {
            Progress::current().add_bytes(sent);
            sleep(Duration::from_secs(silence_secs)).await;
        };
        let check = || async move {
            Progress::current().add_bytes(500);
            is_store_alive
        };
        let call = while_draining(64 << 20, upload, check);
        idle_timeout(Duration::from_secs(30), call).await.is_some()
    }

    #[tokio::test(start_paused = true)]
    async fn a_buffered_upload_has_time_to_drain_only_while_the_store_responds() {
        assert!(completes(64 << 20, (64 << 20) / 20_000, true).await);
        assert!(!completes(64 << 20, 35, false).await);
    }

    #[tokio::test(start_paused = true)]
    async fn a_lost_upload_times_out_although_the_store_responds() {
        assert!(!completes(1000, 35, true).await);
        assert!(!completes(100 << 10, 140, true).await);
        assert!(!completes(64 << 20, DRAIN_TIME_MAX.as_secs() + 40, true).await);
    }
}
