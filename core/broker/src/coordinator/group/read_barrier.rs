//! Confirms a coordinator's leadership for linearizable reads, like Raft's ReadIndex.
//!
//! A record that is appended after a read arrives commits only if the whole ISR still follows this
//! leader. No successor can then have committed anything before the read. Reads that arrive during
//! one round of replication share the next.
//!
//! An OffsetFetch with `require_stable` needs this: after an abort, a consumer rewinds to its
//! committed offset, so an outdated one would repeat input. A lease would not suffice, because a
//! refused connection fences a node at once. If the record is not committed within
//! `offsets.commit.timeout.ms`, the error is `COORDINATOR_NOT_AVAILABLE`. Without the flag, a
//! deposed coordinator can return an outdated offset, as in Kafka.

use crate::coordinator::runtime::CoordinatorResult;
use tokio::sync::oneshot;
use wellhead_base::Code;

type Reader = oneshot::Sender<CoordinatorResult<()>>;

/// The reads of one shard that wait for a round of replication.
#[derive(Default)]
pub(super) struct ReadBarrier {
    in_flight: Vec<Reader>,
    queued: Vec<Reader>,
}

impl ReadBarrier {
    pub fn enqueue(&mut self, reader: Reader) {
        // Requests time out while a round is stalled.
        if self.queued.len() == self.queued.capacity() {
            self.queued.retain(|reader| !reader.is_closed());
        }
        self.queued.push(reader);
    }

    /// Returns true if the caller must append a record, and report its result.
    pub fn begin_round(&mut self) -> bool {
        let begins = self.in_flight.is_empty() && !self.queued.is_empty();
        if begins {
            self.in_flight = std::mem::take(&mut self.queued);
        }
        begins
    }

    pub fn complete_round(&mut self, result: Result<(), Code>) {
        let result = result.map_err(|code| match code {
            Code::NOT_COORDINATOR => code,
            _ => Code::COORDINATOR_NOT_AVAILABLE,
        });
        for reader in self.in_flight.drain(..) {
            // The request may have timed out.
            let _ = reader.send(result);
        }
    }
}
