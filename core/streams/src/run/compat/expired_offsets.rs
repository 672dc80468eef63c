//! Detects progress that only group offsets recorded, after those have expired.
//!
//! Earlier releases write no commit records. Where they stopped cannot be recovered, so a start
//! that would lose state or break exactly-once is rejected, and any other repetition is reported.

use crate::run::Rebuild;
use crate::run::deploy::target::{ObservedState, TargetState};
use crate::run::deploy::{Deployer, history_sources};
use crate::run::ranges::{OffsetRanges, partitions_of};
use crate::run::table_sinks::sink_nodes;
use crate::run::topics::COMMITS_SUFFIX;
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartition;
use wellhead_streams_engine::advice::FrontEnd;
use wellhead_streams_plan::properties::is_append_only;

impl Deployer<'_> {
    /// Call it before the commit topic is created, whose absence shows an earlier release.
    pub fn check_expired_offsets(
        &self,
        observed: &ObservedState,
        target: &TargetState,
    ) -> Result<()> {
        let (application, plan) = (&self.config.application, &target.plan);
        let from_start = observed.committed.is_empty();
        let has_commit_topic =
            observed.topics.contains_key(&format!("{application}{COMMITS_SUFFIX}"));
        if !observed.group.is_empty() || from_start && has_commit_topic && !observed.was_rolled_back
        {
            return Ok(());
        }

        let options = observed.recorded.options(application);
        let changelogs = observed.recorded.stores.keys().map(|name| options.changelog_topic(name));
        let has_progressed = self.first_written(observed, changelogs.collect(), &|tp| {
            Some(observed.committed.get(tp).map_or(0, |o| o.offset))
        })?;
        let appending =
            sink_nodes(plan).filter(|(at, _)| is_append_only(&plan.nodes, plan.sink_input(*at)));
        let appending = appending.map(|(_, sink)| sink.topic.clone()).collect();
        let repeated = self.first_written(observed, appending, &|tp| {
            if from_start { Some(0) } else { self.commits.borrow().output_end(tp) }
        })?;
        if has_progressed.is_none() && repeated.is_none() || self.has_group(observed)? {
            return Ok(());
        }

        if has_progressed.is_some() {
            if from_start {
                self.check_state_can_be_recomputed(observed, target)?;
            }
            if let Some(sink) = repeated.as_ref().filter(|_| self.config.is_exactly_once()) {
                return Err(self.expired_error(
                    &format!("it would repeat its output in {sink}"),
                    "start once with processing.guarantee=at_least_once to accept duplicates",
                    FrontEnd::start_over,
                ));
            }
        }
        if let Some(sink) = repeated {
            tracing::warn!(
                target: "wellhead_streams::run::deploy::expired",
                "{application} has no group offsets, and {sink} has records that none of its \
                 commits covers. If it wrote them before its offsets expired, they are repeated"
            );
        }
        Ok(())
    }

    /// Another process may have made its first commit since the offsets were fetched.
    fn has_group(&self, observed: &ObservedState) -> Result<bool> {
        let (cluster, application) = (self.connection.cluster, &self.config.application);
        if !cluster.members(application)?.is_empty() {
            return Ok(true);
        }
        let inputs = observed.counts.iter().flat_map(|(topic, n)| partitions_of(topic, *n));
        cluster.await_stable_offsets(application, &inputs.collect::<Vec<_>>())?;
        Ok(!cluster.group_offsets(application)?.is_empty())
    }

    fn check_state_can_be_recomputed(
        &self,
        observed: &ObservedState,
        target: &TargetState,
    ) -> Result<()> {
        let stores =
            target.manifest.stores.keys().filter(|_| self.config.rebuild != Rebuild::Partial);
        for source in stores.flat_map(|store| history_sources(&target.plan, store)) {
            let partitions = partitions_of(&source.topic, observed.counts[&source.topic]);
            let extents = self.connection.extents(partitions)?;
            if source.from_latest || extents.values().any(|extent| extent.start > 0) {
                return Err(self.expired_error(
                    &format!("its state cannot be computed again from {}", source.topic),
                    "set state.rebuild=partial to start from the remaining records",
                    FrontEnd::rebuild_partially,
                ));
            }
        }
        Ok(())
    }

    fn expired_error(
        &self,
        consequence: &str,
        alternative: &str,
        remedy: fn(&FrontEnd, &str) -> String,
    ) -> Error {
        let application = &self.config.application;
        let text = format!(
            "the last offsets of {application} were deleted or have expired, and {consequence}. \
             The state is unchanged. {}",
            remedy(
                &self.connection.cluster.front_end(),
                &format!(
                    "Set the group's offsets to where it stopped, {alternative}, or run `wellhead \
                 streams reset {application}`"
                )
            )
        );
        Error::new(Code::STATE, text)
    }

    /// One of these topics that has a committed record at or after `from`.
    fn first_written(
        &self,
        observed: &ObservedState,
        topics: Vec<String>,
        from: &dyn Fn(&TopicPartition) -> Option<i64>,
    ) -> Result<Option<String>> {
        for topic in topics {
            let count = observed.topics.get(&topic).copied().unwrap_or(0);
            let mut ranges = self.connection.extents(partitions_of(&topic, count))?;
            for (tp, range) in &mut ranges {
                range.start = from(tp).map_or(range.end, |from| from.max(range.start));
            }
            match self.has_records(ranges) {
                Ok(false) => {}
                Err(e) if e.code != Code::TOPIC_AUTHORIZATION_FAILED => return Err(e),
                _ => return Ok(Some(topic)),
            }
        }
        Ok(None)
    }

    fn has_records(&self, ranges: OffsetRanges) -> Result<bool> {
        for range in ranges.into_iter().filter(|(_, range)| !range.is_empty()) {
            let mut reader = self.connection.open([range].into())?;
            let found = reader.poll()?.is_some_and(|sets| !sets.is_empty());
            reader.ranges.consumer().close()?;
            if found {
                return Ok(true);
            }
        }
        Ok(false)
    }
}
