//! The letters that `dead.letter.topic` already has. A refill reads all input again, and must not
//! copy its predecessor's letters a second time.
//!
//! That holds for an input record's letter with the same cause, if the owner may read the topic.

use crate::run::ranges::{Connection, partitions_of};
use crate::run::topics;
use std::sync::Arc;
use wellhead_base::{Code, Result};
use wellhead_streams_engine::dead_letters::DeadLetter;
use wellhead_streams_engine::state::Store;
use wellhead_streams_engine::state::sorted::SortedStore;
use wellhead_streams_engine::state::spill::MemoryBudget;

/// The fingerprints of the committed copies. It is empty if the topic may not be read.
pub fn load(
    connection: Connection<'_>,
    topic: &String,
    budget: Option<&Arc<MemoryBudget>>,
) -> Result<SortedStore> {
    let mut copies = SortedStore::default();
    budget.inspect(|budget| _ = copies.set_budget(budget, "of the dead letters' copies"));
    let counts = topics::existing_among(connection.cluster, std::iter::once(topic))?;
    let partitions = partitions_of(topic, counts.get(topic).copied().unwrap_or(0));
    let read = connection.read(connection.extents(partitions)?, |set| {
        let fingerprint = |json| serde_json::from_slice::<DeadLetter>(json).ok()?.fingerprint();
        let mut found = set.values().flatten().filter_map(fingerprint);
        found.try_for_each(|fingerprint| copies.apply(fingerprint.as_bytes(), Some(&[])))
    });
    match read {
        Err(e) if e.code != Code::TOPIC_AUTHORIZATION_FAILED => Err(e),
        _ => Ok(copies),
    }
}
