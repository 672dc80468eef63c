//! Writes the changes of state, and overwrites the changelog records that no commit covers.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use crate::run::change_batch::ChangeBatch;
use crate::run::fragments::entry_key;
use crate::run::shutdown::COMMIT_GRACE;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::TaskId;

/// The keys whose last changelog record may be a zombie's or a crashed predecessor's.
#[derive(Default)]
pub struct ChangelogRepair {
    keys: Vec<(TaskId, String, Vec<u8>)>,
}

impl ChangelogRepair {
    /// Each key comes with its task and its store.
    pub fn new(keys: Vec<(TaskId, String, Vec<u8>)>) -> ChangelogRepair {
        ChangelogRepair { keys }
    }

    pub fn is_empty(&self) -> bool {
        self.keys.is_empty()
    }

    /// Rewrites the keys that need repair with their current values.
    pub fn rewrite(&mut self, cx: &Context, active: &mut ActiveTasks) -> Result<()> {
        let mut by_store: BTreeMap<(TaskId, String), BTreeSet<Vec<u8>>> = BTreeMap::new();
        for (task, store, key) in self.keys.drain(..) {
            by_store.entry((task, store)).or_default().insert(key);
        }
        for ((task, store), mut keys) in by_store {
            let topic = cx.options.changelog_topic(&store);
            let mut found: Vec<(Vec<u8>, Vec<u8>)> = Vec::new();
            active.engine.scan(task, &store, &mut |k, v| {
                if keys.remove(k) {
                    found.push((k.to_vec(), v.to_vec()));
                }
            })?;
            for (k, v) in found {
                active.writer.write_change(&topic, task.partition, &k, Some(&v))?;
            }
            for k in keys {
                active.writer.write_change(&topic, task.partition, &k, None)?;
            }
        }
        Ok(())
    }

    /// Adds the keys in these offset ranges, which another process has written.
    pub fn add_foreign(
        &mut self,
        cx: &Context,
        active: &ActiveTasks,
        foreign: &[(Arc<str>, i32, i64, i64)],
    ) -> Result<()> {
        for (topic, partition, from, to) in foreign {
            let Some((task, store)) = store_of(cx, active, topic, *partition) else { continue };
            // The range may lie behind an open transaction, even that of this process.
            let mut reader = cx.connection().reader(cx.cluster.uncommitted_consumer()?);
            reader.assign([(TopicPartition::new(topic.clone(), *partition), *from..*to)].into())?;
            let known = self.keys.len();
            let deadline_ms = cx.clock.mono_ms() + COMMIT_GRACE.as_millis() as i64;
            while !reader.is_finished() {
                if cx.status.shutdown.is_requested() && cx.clock.mono_ms() > deadline_ms {
                    let text = format!("{topic} [{partition}] was not read before the shutdown");
                    return Err(Error::new(Code::TIMED_OUT, text));
                }
                for set in reader.poll(10_000)? {
                    let keys = set.keys().flatten().map(|key| entry_key(key).to_vec());
                    self.keys.extend(keys.map(|key| (task, store.clone(), key)));
                }
            }

            // Otherwise the range held only transaction markers.
            if self.keys.len() > known {
                tracing::warn!(
                    target: "wellhead_streams::run::worker::commit",
                    "{topic} [{partition}]: another process wrote offsets {from} to {to}; \
                     rewriting their keys"
                );
            }
        }
        Ok(())
    }
}

/// Hands the outputs and the changes of state to the writer.
pub fn write_all(cx: &Context, active: &mut ActiveTasks) -> Result<()> {
    while let Some(b) = active.engine.next_output() {
        active.writer.write(&b)?;
    }
    let (options, writer, mut written) = (&cx.options, &mut active.writer, Ok(()));
    let (mut store, mut task, mut batch) = (String::new(), None, ChangeBatch::default());
    let mut write = |id: TaskId, name: &str, key: &[u8], value: Option<&[u8]>| {
        if store != name || task != Some(id) {
            batch.flush(writer)?;
            (store, task) = (name.to_owned(), Some(id));
            batch = ChangeBatch::new(options.changelog_topic(name), id.partition);
            // The first change is written twice: see `Connection::is_prefix_intact`.
            if !writer.is_transactional() {
                batch.write(writer, key, value)?;
            }
        }
        batch.write(writer, key, value)
    };
    active.engine.drain(&mut |id, spec, key, value| {
        if written.is_ok() {
            written = write(id, &spec.name, key, value);
        }
    });
    written
        .and_then(|()| batch.flush(&mut active.writer))
        .and_then(|()| active.engine.check_state())
}

fn store_of(
    cx: &Context,
    active: &ActiveTasks,
    topic: &str,
    partition: i32,
) -> Option<(TaskId, String)> {
    active.engine.tasks().filter(|t| t.partition == partition).find_map(|t| {
        let s = active
            .engine
            .stores(t)
            .into_iter()
            .find(|s| cx.options.changelog_topic(&s.name) == topic)?;
        Some((t, s.name))
    })
}
