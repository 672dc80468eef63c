//! Adapts [`ShareStateManager`] to the runtime.

use crate::coordinator::runtime::{CoordinatorResult, LogEntry, StateMachine};
use tokio::sync::oneshot;
use wellhead_base::Code;
use wellhead_state::group::{KeyValue, Now};
use wellhead_state::image::SHARE_STATE_TOPIC;
use wellhead_state::share::{ShareState, ShareStateManager};

pub(super) type Responder = oneshot::Sender<CoordinatorResult<ShareState>>;
pub(crate) type ShareMachine = ShareStateManager<Responder>;

impl StateMachine for ShareMachine {
    const TOPIC: &'static str = SHARE_STATE_TOPIC;
    const LOG_DRIVEN: bool = false;
    type Context = ();
    type Continuation = ();

    fn new((): &(), _partition: i32, _seed: u64) -> Self {
        Self::default()
    }

    /// Corruption is fatal: without its start offset, a group could skip to the end of the log.
    fn replay(&mut self, _now: Now, entry: LogEntry<'_>) -> Result<(), String> {
        entry.replay_strictly("share-partitions", |key, value| self.replay(key, value))
    }

    fn poll_write(&mut self) -> Option<(Vec<KeyValue>, ())> {
        for (responder, reply) in self.replies.drain(..) {
            // The request may have timed out.
            drop(responder.send(reply));
        }
        Some((vec![self.poll_write()?], ()))
    }

    fn on_write_complete(&mut self, _now: Now, (): (), result: Result<(), Code>) {
        self.on_write_complete(result);
    }
}
