//! The sentences of a plan: what else a restore brings back, and what it cannot.

use super::super::Tier;
use super::super::controller::is_system;
use super::super::role::Role;
use super::backup::RESTORED_FROM;
use super::plan::{Restore, RestoredTopic};
use super::protocol::Options;
use crate::config::log_config;
use crate::config::remembered::limits;
use std::collections::BTreeMap;
use wellhead_base::props::purpose::Purpose;
use wellhead_state::image::{MetadataImage, Record, Resource};
use wellhead_tier::restore::Extent;

/// The names that a note lists.
const NAMED_MAX: usize = 20;

impl Restore {
    pub fn describe_cluster(&self, settings: &[Record], options: &Options) -> Vec<String> {
        if self.cluster.is_none() {
            return Vec::new();
        }
        let mut counts = BTreeMap::new();
        for record in settings {
            let kind = match record {
                Record::Config { name, .. } if name == RESTORED_FROM => continue,
                Record::Config { resource: Resource::Broker(_), .. } => "cluster setting(s)",
                Record::Config { .. } => "group config(s)",
                Record::User { .. } => "password verifier(s)",
                Record::Acl { .. } => "ACL(s)",
                Record::Quota { .. } => "quota(s)",
                _ => continue,
            };
            *counts.entry(kind).or_insert(0) += 1;
        }
        let list_limits = |at_once| {
            let listed = self.limits.iter().filter(|(n, _)| limits::applies_at_once(n) == at_once);
            some_of(listed.map(|(name, value)| format!("{name}={value}")))
        };
        let notes = [
            some_of(counts.iter().map(|(kind, count)| format!("{count} {kind}")))
                .map(|all| format!("Also restored: {all}.")),
            list_limits(true).map(|all| format!("Nodes without their own value use {all}.")),
            list_limits(false).map(|all| {
                format!(
                    "The cluster also had {all}, which a node reads only when it starts. Restart \
                     a single node after the restore, or first set them on each node."
                )
            }),
            counts.contains_key("ACL(s)").then(|| {
                "The ACLs apply at once: clients that they do not name lose access.".to_owned()
            }),
            (!self.queries.is_empty()).then(|| {
                if options.resume {
                    "Stored queries and sinks that were running run again at once. A strict sink \
                     waits if it had written records that are lost."
                        .to_owned()
                } else {
                    "Stored queries and sinks are paused. RESUME each, or add --resume.".to_owned()
                }
            }),
        ];
        notes.into_iter().flatten().collect()
    }
}

impl Tier {
    pub(super) fn describe_losses(
        &self,
        topics: &[RestoredTopic],
        target: &MetadataImage,
        options: &Options,
    ) -> Vec<String> {
        let expiring = topics.iter().filter_map(|restored| {
            Some(format!(
                "{} % of {}",
                self.expiring_percent(restored, target)?,
                restored.topic.name
            ))
        });
        let named = |is_named: &dyn Fn(&RestoredTopic) -> bool| {
            some_of(topics.iter().filter(|t| is_named(t)).map(|t| t.topic.name.to_string()))
        };
        let is_source =
            |t: &RestoredTopic| !is_system(&t.topic) && Role::of(&t.topic.name) == Role::Source;
        let has = |t: &RestoredTopic, test: fn(&Extent) -> bool| {
            is_source(t) && t.extents.iter().any(test)
        };

        let empty = named(&|t| t.archive.is_none() && !is_system(&t.topic));
        let fewer = named(&|t| t.source_factor.is_some_and(|factor| t.factor < factor));
        let shortened = named(&|t| options.until_ms.is_none() && has(t, |e| e.omits_records));
        let by_timestamp = named(&|t| has(t, |e| e.is_cut_by_timestamp));
        let compacted = named(&|t| {
            options.until_ms.is_some()
                && t.archive.is_some_and(|a| a.keeps_local)
                && has(t, |e| !e.has_cut)
        });

        let notes = [
            some_of(expiring).map(|parts| {
                format!(
                    "Retention will soon delete {parts}. To keep the records, add --config \
                     retention.ms=-1 --config retention.bytes=-1."
                )
            }),
            empty.map(|names| {
                format!("These topics are created empty, with no records from the bucket: {names}.")
            }),
            fewer.map(|names| format!("These topics get fewer replicas than they had: {names}.")),
            shortened.map(|names| {
                format!(
                    "Transactions after the restore point, and the records behind them, are left \
                     out of {names}. Queries write theirs again. To see the others, use `wellhead \
                     topic restore --as`."
                )
            }),
            by_timestamp.map(|names| {
                format!(
                    "The records' timestamps decide in {names}, since no arrivals were recorded \
                     then."
                )
            }),
            compacted.map(|names| {
                format!("Compaction may have removed values that were replaced later in {names}.")
            }),
        ];
        notes.into_iter().flatten().collect()
    }

    /// How much of a topic its retention deletes at once, unless that is nothing.
    fn expiring_percent(&self, restored: &RestoredTopic, target: &MetadataImage) -> Option<u128> {
        let RestoredTopic { topic, extents, purposes, .. } = restored;
        let config = log_config(&self.local.config, target, Some(topic));
        let is_limited =
            ["retention.ms", "retention.bytes"].iter().any(|n| topic.configs.contains_key(*n));
        // By default, a queue's retention waits for its unfinished jobs.
        let waits = purposes.as_ref().is_some_and(|list| Purpose::Queue.is_in(list)) && !is_limited;
        if !config.cleanup.delete || waits || Role::of(&topic.name) != Role::Source {
            return None;
        }

        let before_ms = match config.retention_ms {
            ..0 => i64::MIN,
            retention_ms => self.local.clock.wall_ms().saturating_sub(retention_ms),
        };
        let bytes_max = u64::try_from(config.retention_bytes).unwrap_or(u64::MAX);
        let expired: u64 = extents.iter().map(|e| e.expired_bytes(before_ms, bytes_max)).sum();
        let total: u64 = extents.iter().map(Extent::bytes).sum();
        (expired > 0).then(|| (u128::from(expired) * 100).div_ceil(total.into()))
    }
}

/// The first few items, and how many more there are. None without any.
pub(super) fn some_of(mut items: impl Iterator<Item = String>) -> Option<String> {
    let named = items.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => Some(named).filter(|named| !named.is_empty()),
        more => Some(format!("{named} and {more} more")),
    }
}
