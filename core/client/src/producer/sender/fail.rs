//! Fails batches on a delivery timeout, purge or fatal error.

use super::{Effect, Sender, report};
use crate::producer::Persisted;
use wellhead_base::{Code, Error};

impl Sender {
    /// Fails expired batches that are not in flight.
    pub(super) fn expire(&mut self, now_us: i64, out: &mut Vec<Effect>, next: &mut Option<i64>) {
        if self.cfg.message_timeout_ms == 0 {
            return;
        }

        let timeout = self.cfg.message_timeout_ms * 1000;
        for &i in &self.active {
            let p = &mut self.partitions[i];
            loop {
                // Batches are in the order of their beginning, so the front is the oldest.
                let (oldest, sent) = match p.retry.front() {
                    Some(b) => (b.created_us, true),
                    None => match p.acc.queue.lock().oldest_us() {
                        Some(t) => (t, false),
                        None => break,
                    },
                };
                if now_us < oldest + timeout {
                    let at = oldest + timeout;
                    *next = Some(next.map_or(at, |n| n.min(at)));
                    break;
                }

                let batch = if sent { p.retry.pop_front() } else { p.acc.queue.lock().take() };
                let Some(batch) = batch else { break };
                let persisted = batch.persisted();
                if self.cfg.gapless && self.idempotent && batch.sequence.is_some() {
                    self.fatal = Some(Error::fatal(
                        Code::GAPLESS_GUARANTEE,
                        "a record timed out and its successors would leave a gap",
                    ));
                }

                out.push(report(
                    &p.acc,
                    batch,
                    now_us,
                    Err((delivery_timeout(p.last_error.as_ref()), persisted)),
                ));
                p.release_reports(out);
                p.publish_progress();
            }
        }
    }

    /// Fails everything that is not in flight.
    pub fn fail_queued(&mut self, now_us: i64, error: &Error, out: &mut Vec<Effect>) {
        for index in 0..self.partitions.len() {
            self.fail_partition(now_us, index, error, out);
        }
    }
    /// Fails the batches that were never sent. They have no sequence, so they leave no gap.
    pub fn fail_unsent(&mut self, now_us: i64, error: &Error, out: &mut Vec<Effect>) {
        self.quiet = None;
        for p in &self.partitions {
            while let Some(batch) = { p.acc.queue.lock().take() } {
                out.push(report(&p.acc, batch, now_us, Err((error.clone(), Persisted::No))));
            }
        }
    }
    /// Fails one partition's batches that are not in flight.
    pub fn fail_partition(
        &mut self,
        now_us: i64,
        index: usize,
        error: &Error,
        out: &mut Vec<Effect>,
    ) {
        self.quiet = None;
        let p = &mut self.partitions[index];
        while let Some(batch) = p.retry.pop_front().or_else(|| p.acc.queue.lock().take()) {
            let persisted = batch.persisted();
            out.push(report(&p.acc, batch, now_us, Err((error.clone(), persisted))));
            p.release_reports(out);
        }
        p.publish_progress();
    }
    /// Fails in-flight batches. Their responses will be ignored.
    pub fn fail_in_flight(&mut self, now_us: i64, error: &Error, out: &mut Vec<Effect>) {
        self.quiet = None;
        for p in &mut self.partitions {
            for at in 0..p.in_flight.len() {
                if let Some(batch) = p.in_flight[at].batch.take() {
                    // Its sequence may or may not be used, so later batches need a new producer id.
                    p.renew |= self.idempotent;
                    out.push(report(
                        &p.acc,
                        batch,
                        now_us,
                        Err((error.clone(), Persisted::Possibly)),
                    ));
                    p.release_reports(out);
                }
            }
            // Batches marked for retry already have their response.
            p.in_flight.retain(|f| !f.retry);
            p.publish_progress();
        }
    }
}

/// The error of an expired record, with the broker's reason for not accepting it.
pub(crate) fn delivery_timeout(last_error: Option<&Error>) -> Error {
    let code = Code::MSG_TIMED_OUT;
    last_error.map_or(Error::code(code), |e| {
        Error::new(code, format!("{} (last error: {e})", code.description()))
    })
}
