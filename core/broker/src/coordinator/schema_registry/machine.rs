//! Adapts `wellhead_registry::State` to the coordinator runtime.

use crate::coordinator::runtime::{LogEntry, StateMachine};
use std::sync::Arc;
use wellhead_registry::{State, TOPIC};
use wellhead_state::group::Now;

/// The committed state of `_schemas`.
pub(super) struct SchemaMachine(Arc<State>);

impl SchemaMachine {
    /// Requests work on snapshots, so no lock is held while schemas are compared.
    pub fn snapshot(&self) -> Arc<State> {
        self.0.clone()
    }
}

impl StateMachine for SchemaMachine {
    const TOPIC: &'static str = TOPIC;
    const LOG_DRIVEN: bool = true;
    type Context = ();
    type Continuation = !;

    fn new((): &(), _partition: i32, _seed: u64) -> Self {
        Self(Arc::default())
    }

    /// Corruption is fatal: a skipped schema's id would be assigned again.
    fn replay(&mut self, _now: Now, entry: LogEntry<'_>) -> Result<(), String> {
        let (offset, reason) = match entry {
            LogEntry::Corrupt(record) => (record.offset, "checksum mismatch"),
            LogEntry::Unreadable { offset, reason, .. } => (offset, reason),
            // Like Confluent's registry, this one reads uncommitted records.
            LogEntry::Marker { .. } => return Ok(()),
            LogEntry::Record(record) | LogEntry::Transactional { record, .. } => {
                let (state, key) = (Arc::make_mut(&mut self.0), record.key.unwrap_or_default());
                if let Err(reason) = state.replay(key, record.value, record.timestamp) {
                    tracing::warn!(
                        offset = record.offset,
                        "a record of {TOPIC} is left out, wholly or in part: {reason}"
                    );
                }
                return Ok(());
            }
        };
        Err(format!(
            "it is corrupt at offset {offset}: {reason}; restore it, or delete the records up to \
             that offset if they are not needed"
        ))
    }
}
