//! The catalog of stored queries: a key-value store over one compacted partition. The extension
//! defines the keys and values.
//!
//! The leader loads the whole log once it is committed, and a write names the epoch of that load.
//! So no decision can miss a record of an earlier leader.

use super::runtime::{
    CoordinatorRuntime, LogEntry, RuntimeConfig, Shard, StateMachine, WriteError,
};
use crate::cluster::Membership;
use crate::cluster::join::block_on;
use std::collections::BTreeMap;
use std::fmt::Display;
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result};
use wellhead_log::AppendOrigin;
use wellhead_state::group::{KeyValue, Now};
use wellhead_state::image::CATALOG_TOPIC;

/// A node's access to the catalog. Its methods block.
pub(crate) struct Catalog {
    membership: Arc<Membership>,
    runtime: Arc<CoordinatorRuntime<Entries>>,
}

impl Catalog {
    pub fn new(membership: &Arc<Membership>) -> Catalog {
        // This origin applies the topic's `max.message.bytes`.
        let config = RuntimeConfig { origin: AppendOrigin::Client, ..RuntimeConfig::default() };
        let runtime = CoordinatorRuntime::new(membership, (), config);
        Catalog { membership: membership.clone(), runtime }
    }

    pub fn create(&self) -> Result<()> {
        let (membership, local) = (self.membership.clone(), &self.membership.local);
        self.check_supported()?;
        if local.metadata.image().catalog().is_some() {
            return Ok(());
        }
        block_on(&local.runtime, async move {
            CoordinatorRuntime::<Entries>::create_topic(&membership).await
        })
    }

    pub fn check_supported(&self) -> Result<()> {
        if self.membership.cluster().is_some_and(|c| c.quorum.is_kafka()) {
            let reason = "stored queries are not available under Apache Kafka's controllers: \
                          finish the migration first";
            return Err(Error::new(Code::UNSUPPORTED_VERSION, reason));
        }
        self.membership.local.metadata.image().check_catalog_supported()
    }

    pub fn load(&self, timeout: Duration) -> Result<(i32, BTreeMap<String, Vec<u8>>)> {
        let (shard, deadline) = (self.leader_shard()?, Instant::now() + timeout);
        let shard = block_on(&self.membership.local.runtime, async move {
            shard.barrier(deadline).await.map_err(unavailable).map(|()| shard)
        })?;
        let entries = shard.read_committed(|entries| entries.0.clone()).map_err(|reason| {
            Error::new(Code::KAFKA_STORAGE_ERROR, format!("cannot read {CATALOG_TOPIC}: {reason}"))
        })?;
        Ok((shard.epoch, entries))
    }

    pub fn write(&self, epoch: i32, records: Vec<KeyValue>, timeout: Duration) -> Result<()> {
        let (shard, deadline) = (self.leader_shard()?, Instant::now() + timeout);
        if shard.epoch != epoch {
            return Err(unavailable("its leader epoch has changed"));
        }
        if records.is_empty() {
            return Ok(());
        }
        if !shard.partition.leader_state().has_min_isr() {
            return Err(unavailable("it has fewer in-sync replicas than min.insync.replicas"));
        }
        block_on(&self.membership.local.runtime, async move {
            shard.write(&records, deadline).await.map_err(|error| match error {
                WriteError::Rejected(e) if !shard.is_leader() => unavailable(e),
                WriteError::Rejected(e) | WriteError::Partial(e) => {
                    Error::new(e.code, format!("cannot write to {CATALOG_TOPIC}: {e}"))
                }
                WriteError::Uncommitted(code) => Error::new(
                    Code::REQUEST_TIMED_OUT,
                    format!("the change is not committed yet, but may still be applied: {code}"),
                ),
            })
        })
    }

    fn leader_shard(&self) -> Result<Arc<Shard<Entries>>> {
        self.check_supported()?;
        let (local, cluster) = (&self.membership.local, self.membership.cluster());
        let id = local.metadata.image().catalog().map(|topic| topic.id);
        let id = id.ok_or_else(|| unavailable("it does not exist yet"))?;
        let shard = self.runtime.replica_shard(&local.partition_by_id(id, 0).map_err(unavailable)?);
        if !shard.is_leader()
            || cluster.is_some_and(|c| c.may_have_lost_leadership(CATALOG_TOPIC, 0))
        {
            return Err(unavailable(
                "this node is not its leader, or is isolated from the cluster",
            ));
        }
        Ok(shard)
    }
}

fn unavailable(reason: impl Display) -> Error {
    Error::new(Code::NOT_COORDINATOR, format!("the topic {CATALOG_TOPIC} is unavailable: {reason}"))
}

/// The committed value of each key.
struct Entries(BTreeMap<String, Vec<u8>>);

impl StateMachine for Entries {
    const TOPIC: &'static str = CATALOG_TOPIC;
    const LOG_DRIVEN: bool = true;
    type Context = ();
    type Continuation = !;

    fn new((): &(), _partition: i32, _seed: u64) -> Self {
        Self(BTreeMap::new())
    }

    /// Corruption is fatal: skipping a record could revive a dropped query.
    fn replay(&mut self, _now: Now, entry: LogEntry<'_>) -> Result<(), String> {
        let (offset, reason) = match entry {
            LogEntry::Corrupt(record) => (record.offset, "checksum mismatch"),
            LogEntry::Unreadable { offset, reason, .. } => (offset, reason),
            LogEntry::Marker { .. } | LogEntry::Transactional { .. } => return Ok(()),
            LogEntry::Record(record) => {
                let key = String::from_utf8_lossy(record.key.unwrap_or_default()).into_owned();
                match record.value {
                    Some(value) => self.0.insert(key, value.to_vec()),
                    None => self.0.remove(&key),
                };
                return Ok(());
            }
        };
        Err(format!(
            "it is corrupt at offset {offset}: {reason}; run `wellhead doctor` on this node"
        ))
    }
}
