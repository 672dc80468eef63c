//! Adapts `wellhead_state::txn` to the runtime.

use super::marker_gate::{MarkerGate, Ticket};
use crate::coordinator::runtime::{CoordinatorResult, LogEntry, StateMachine};
use crate::processes::Processes;
use std::mem::take;
use std::sync::Arc;
use tokio::sync::{mpsc, oneshot};
use wellhead_base::Code;
use wellhead_state::group::{KeyValue, Now};
use wellhead_state::image::TRANSACTIONS_TOPIC;
use wellhead_state::txn::{Markers, Reply, TransactionManager, Write};

type Responder = oneshot::Sender<CoordinatorResult<Reply>>;
pub(super) type Replies = Vec<(Responder, CoordinatorResult<Reply>)>;

/// State that all transaction shards of a node share.
#[derive(Clone)]
pub(crate) struct TransactionContext {
    pub(super) expiration_ms: i64,
    pub(super) processes: Arc<Processes>,
    /// To the marker sender. It holds at most one entry per transactional id and shard.
    pub(super) decisions: mpsc::UnboundedSender<Decisions>,
    pub(super) gate: Arc<MarkerGate>,
}

/// Durable decisions of one machine.
pub(super) struct Decisions {
    pub partition: i32,
    pub incarnation: u64,
    pub markers: Vec<Markers>,
    /// Sent once the local markers are appended, so that the client's next request finds them.
    pub replies: Replies,
    pub ticket: Arc<Ticket>,
}

/// The transactional ids of one `__transaction_state` partition.
pub(crate) struct TransactionMachine {
    pub(super) transactions: TransactionManager<Responder>,
    /// Distinguishes this machine from those of the partition's other leader epochs.
    pub(super) incarnation: u64,
    partition: i32,
    context: TransactionContext,
}

impl StateMachine for TransactionMachine {
    const TOPIC: &'static str = TRANSACTIONS_TOPIC;
    const LOG_DRIVEN: bool = false;
    type Context = TransactionContext;
    type Continuation = Write;

    fn new(context: &Self::Context, partition: i32, seed: u64) -> Self {
        Self {
            transactions: TransactionManager::default(),
            incarnation: seed,
            partition,
            context: context.clone(),
        }
    }

    /// Corruption is fatal: without its decision, a partly committed transaction would be aborted.
    fn replay(&mut self, _now: Now, entry: LogEntry<'_>) -> Result<(), String> {
        entry
            .replay_strictly("transactional ids", |key, value| self.transactions.replay(key, value))
    }

    fn on_loaded(&mut self, now: Now) {
        self.transactions.on_loaded(now);
        self.on_process_ended(now);
    }

    fn on_process_ended(&mut self, now: Now) {
        for id in self.transactions.abort_orphans(now, &self.context.processes.running()) {
            tracing::warn!(
                transactional_id = &*id,
                "aborting a transaction that an ended process left open"
            );
        }
    }

    fn poll_write(&mut self) -> Option<(Vec<KeyValue>, Write)> {
        let effects = &mut self.transactions.effects;
        for id in effects.timed_out.drain(..) {
            tracing::info!(
                transactional_id = &*id,
                "aborting a transaction that exceeded its transaction.timeout.ms"
            );
        }
        let (markers, replies) = (take(&mut effects.markers), take(&mut effects.replies));
        if markers.is_empty() {
            respond(replies);
        } else {
            let (partition, incarnation) = (self.partition, self.incarnation);
            // If the node is stopping, the next coordinator sends the markers.
            drop(self.context.decisions.send(Decisions {
                partition,
                incarnation,
                markers,
                replies,
                ticket: Arc::new(self.context.gate.ticket()),
            }));
        }
        self.transactions.poll_write()
    }

    fn on_write_complete(&mut self, now: Now, write: Write, result: Result<(), Code>) {
        self.transactions.on_write_complete(now, write, result);
    }

    fn next_deadline(&self) -> Option<i64> {
        self.transactions.next_deadline()
    }

    fn on_deadline(&mut self, now: Now) {
        self.transactions.on_deadline(now);
    }

    fn expire(&mut self, now: Now) {
        self.transactions.expire(now, self.context.expiration_ms);
    }

    fn fail_pending(&mut self, code: Code) {
        self.transactions.fail_pending(code);
        if code != Code::NOT_COORDINATOR {
            self.transactions.flush();
        }
    }
}

pub(super) fn respond(replies: Replies) {
    for (responder, reply) in replies {
        // The client may have disconnected.
        drop(responder.send(reply));
    }
}
