//! Signal handling of an SQL session.

use crate::fail::{Failure, Result};
use crate::stop;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicI32, AtomicU32, Ordering::SeqCst};
use std::time::{Duration, Instant};

/// Ctrl-C cancels the current query, and a second one within a second exits. SIGTERM shuts the
/// session down gracefully.
#[derive(Clone, Default)]
pub struct Signals {
    interrupts: Arc<AtomicU32>,
    terminated: Arc<AtomicBool>,
    last_number: Arc<AtomicI32>,
}
impl Signals {
    pub fn listen() -> Result<Signals> {
        let signals = Signals::default();
        let shared = signals.clone();
        let runtime =
            wellhead::runtime().map_err(|e| Failure::new(format!("Cannot start threads: {e}")))?;
        let _in = runtime.enter();
        let mut all = stop::Signals::new()?;
        runtime.spawn(async move {
            let mut last: Option<Instant> = None;
            loop {
                let number = std::future::poll_fn(|cx| all.poll(cx)).await;
                shared.last_number.store(number, SeqCst);
                if stop::Signals::is_interrupt(number) {
                    shared.interrupts.fetch_add(1, SeqCst);
                } else {
                    shared.terminated.store(true, SeqCst);
                }
                if stop::Signals::is_hangup(number) {
                    continue;
                }
                let now = Instant::now();
                if last.is_some_and(|t| now - t < Duration::from_secs(1)) {
                    std::process::exit(128 + number);
                }
                last = Some(now);
            }
        });
        Ok(signals)
    }
    /// 128 plus the number of the last signal, if there was one.
    pub fn exit_code(&self) -> Option<i32> {
        Some(self.last_number.load(SeqCst)).filter(|&number| number != 0).map(|number| 128 + number)
    }
    fn interrupts(&self) -> u32 {
        self.interrupts.load(SeqCst)
    }
    pub fn shutdown_requested(&self) -> bool {
        self.terminated.load(SeqCst)
    }
    /// Returns a predicate that holds until the next Ctrl-C or the end of the session.
    pub fn not_interrupted(&self) -> impl Fn() -> bool + use<> {
        let (begun, signals) = (self.interrupts(), self.clone());
        move || signals.interrupts() == begun && !signals.shutdown_requested()
    }
}
