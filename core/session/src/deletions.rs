//! Detects that a push query's sources lose records, which its result cannot retract.

use crate::topics::Topics;
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Result, TopicId};
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;

/// Also the timeout of a check's requests, so that an outage does not block the query.
const CHECK_INTERVAL: Duration = Duration::from_secs(1);

/// A topic's id and the sum of its log start offsets.
type LogStart = (TopicId, i64);

pub(crate) struct DeletionMonitor {
    topics: Topics,
    /// The sources without a warning, as the first successful check found them.
    sources: BTreeMap<String, Option<LogStart>>,
    clock: SystemClock,
    checked_ms: i64,
    pub warnings: Vec<String>,
    /// A source that no longer exists.
    pub missing: Option<String>,
}

impl DeletionMonitor {
    pub fn new(topics: &Topics, sources: &[&str]) -> Self {
        let initial = |name: &&str| ((*name).to_owned(), log_start(topics, name).ok().flatten());
        let clock = SystemClock::default();
        Self {
            sources: sources.iter().map(initial).collect(),
            topics: Topics { timeout: CHECK_INTERVAL, ..topics.clone() },
            checked_ms: clock.mono_ms(),
            clock,
            warnings: Vec::new(),
            missing: None,
        }
    }

    pub fn poll(&mut self) {
        if self.clock.mono_ms() - self.checked_ms < CHECK_INTERVAL.as_millis() as i64 {
            return;
        }
        self.sources.retain(|name, initial| {
            let found = log_start(&self.topics, name);
            if initial.is_some() && matches!(found, Ok(None)) {
                self.missing = Some(name.clone());
            }
            let Ok(Some((id, offsets))) = found else { return true };
            let (initial_id, initial_offsets) = *initial.get_or_insert((id, offsets));
            let is_intact = id == initial_id && offsets <= initial_offsets;
            if !is_intact {
                self.warnings.push(format!(
                    "records of {name} were replaced or deleted while this query ran, and its \
                     result may still include them: run it again"
                ));
            }
            is_intact
        });
        self.checked_ms = self.clock.mono_ms();
    }
}

fn log_start(topics: &Topics, name: &str) -> Result<Option<LogStart>> {
    let Some(topic) = topics.find(name)? else { return Ok(None) };
    let earliest = |partition| (TopicPartition::new(name, partition), OffsetSpec::Earliest);
    let specs: Vec<_> = (0..topic.partitions.len() as i32).map(earliest).collect();
    let mut offsets = 0_i64;
    for (_, listed) in topics.admin.list_offsets(&specs, false, topics.timeout)? {
        offsets = offsets.saturating_add(listed?.offset);
    }
    Ok(Some((topic.id, offsets)))
}
