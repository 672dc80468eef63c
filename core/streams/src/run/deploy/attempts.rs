//! Keeps a conversion from failing in the same way for ever, and from leaving topics behind.
//!
//! A rebuild that fails deletes its new topics, unless the cause is an outage, a shutdown or the
//! disk.

use super::Deployer;
use super::target::ObservedState;
use crate::run::manifest::committed_generation;
use crate::run::ranges::partitions_of;
use crate::run::topics;
use crate::run::writer::RecordWriter;
use std::collections::BTreeSet;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::{Code, Result};
use wellhead_streams_engine::engine::StepLimit;

impl Deployer<'_> {
    /// Keeps the output of a replay's steps from piling up.
    pub(super) fn replay_limit(&self) -> StepLimit {
        let node = self.connection.cluster.supervision();
        let oversized = self.dead_letters.settings.skipped.oversized.as_ref();
        StepLimit {
            clock: self.connection.clock.clone(),
            write_bytes: usize::MAX,
            may_suspend: true,
            is_minimal: node.is_some_and(|node| node.has_minimal_steps.load(Relaxed))
                || oversized.is_some_and(|records| records.has_restarted()),
        }
    }

    /// Runs a transaction, and repeats it with a longer timeout while it times out.
    pub(super) fn transact(
        &self,
        commit: &dyn Fn(&mut RecordWriter) -> Result<bool>,
    ) -> Result<bool> {
        let (cluster, clock) = (self.connection.cluster, self.connection.clock);
        let timeout = cluster.transaction_timeout();
        loop {
            let (mut writer, started_ms) = (self.transactional_writer()?, clock.mono_ms());
            let committed = commit(&mut writer);
            let has_expired = clock.mono_ms() - started_ms >= timeout.ms();
            writer.close();
            if committed.is_ok() || !has_expired || writer.failure().is_none() {
                return committed;
            }
            // An outage fails here, and says nothing about the transaction's size.
            cluster.group_offsets(&self.config.application)?;
            if !timeout.extend() {
                return Err(timeout.exceeded_by(
                    "the rows that the converted state changes",
                    &self.connection.cluster.front_end(),
                ));
            }
        }
    }

    /// Deletes the topics of generations that can no longer be committed.
    pub(super) fn clean_up_attempt(
        &self,
        observed: &ObservedState,
        generation: i64,
        outcome: &Result<bool>,
    ) {
        let deletes = match outcome {
            // They have filled a volume, and the next attempt would only fill it again.
            Err(e) if e.code == Code::FS => false,
            _ if self.connection.cluster.supervision().is_some() => true,
            // Another process of a program may still be writing to those of its own attempt.
            Ok(_) => false,
            // An unanswered commit without a transaction may arrive at any time.
            Err(e) => !e.code.retriable() && !self.connection.shutdown.is_requested(),
        };
        if deletes && let Err(e) = self.delete_abandoned(observed, generation) {
            tracing::warn!("{}: cannot delete unused topics: {e}", self.config.application);
        }
    }

    fn delete_abandoned(&self, observed: &ObservedState, generation: i64) -> Result<()> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        let first = observed.active.as_ref().map_or(0, |active| active.generation) + 1;
        let mut proposed = topics::existing_of(cluster, application, &BTreeSet::new())?;
        proposed.retain(|topic, _| generation_of(application, topic) >= Some(first));
        let partitions: Vec<_> = proposed.iter().flat_map(|(t, n)| partitions_of(t, *n)).collect();
        // A commit with an unknown outcome may still complete.
        cluster.await_stable_offsets(application, &partitions)?;
        let committed = self.connection.group_offsets(application)?;
        let abandoned = match committed_generation(&committed) {
            Some(active) if active > generation => return Ok(()),
            Some(active) if active == generation => first..generation,
            _ => generation..generation + 1,
        };
        proposed.retain(|topic, _| {
            generation_of(application, topic).is_some_and(|g| abandoned.contains(&g))
                && !observed.recorded.topics(application).contains(topic)
                && committed.keys().all(|tp| *tp.topic != **topic)
        });
        proposed.keys().try_for_each(|topic| cluster.delete_topic(topic))
    }
}

fn generation_of(application: &str, topic: &str) -> Option<i64> {
    let name = topic.strip_prefix(application)?;
    let name = name.strip_suffix("-changelog").or_else(|| name.strip_suffix("-repartition"))?;
    name.rsplit_once("-g")?.1.parse().ok()
}
