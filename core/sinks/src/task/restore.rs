//! Fills a [`ChangeFilter`] from the topic, before the sink sends its first row.

use super::{EMPTY_POLLS_MAX, POLL_RECORDS_MAX, POLL_TIMEOUT_MS};
use crate::change_filter::ChangeFilter;
use crate::source::{Input, Source};
use crate::target::Checkpoint;
use std::collections::BTreeMap;
use wellhead_base::{Code, Error, Result};

#[derive(Default)]
pub struct Restore {
    /// The next offset of each unfinished partition. None before the first step.
    positions: Option<BTreeMap<i32, i64>>,
    empty_polls: u32,
}

impl Restore {
    /// Returns whether it has ended. After an error the filter is empty, and passes every row.
    pub fn step(
        &mut self,
        source: &mut dyn Source,
        filter: &mut ChangeFilter,
        at: &Checkpoint,
    ) -> bool {
        self.read(source, filter, at).unwrap_or_else(|e| {
            tracing::warn!("a webhook may get unchanged rows of topic {} again: {e}", at.topic);
            filter.reset(at);
            true
        })
    }

    fn read(
        &mut self,
        source: &mut dyn Source,
        filter: &mut ChangeFilter,
        at: &Checkpoint,
    ) -> Result<bool> {
        let end = |p: i32| at.offsets[&p].max(at.renamed_at.get(&p).copied().unwrap_or(0));
        let Some(positions) = &mut self.positions else {
            filter.reset(at);
            let positions = self.positions.insert(BTreeMap::new());
            for &partition in at.offsets.keys() {
                let start = source.bounds(partition)?.start;
                positions.extend((start < end(partition)).then_some((partition, start)));
            }
            return source.seek(positions).map(|()| positions.is_empty());
        };
        let inputs = source.poll(POLL_RECORDS_MAX, POLL_TIMEOUT_MS)?;
        self.empty_polls = if inputs.is_empty() { self.empty_polls + 1 } else { 0 };
        if self.empty_polls > EMPTY_POLLS_MAX {
            return Err(Error::code(Code::TIMED_OUT));
        }
        let unfinished = positions.len();
        for input in inputs {
            let partition = input.partition();
            let Some(position) = positions.get_mut(&partition) else { continue };
            *position = match input {
                Input::Rows(rows) => {
                    filter.restore(&rows, at.offsets[&partition]..end(partition));
                    rows.span.end
                }
                Input::Position { offset, .. } if offset >= end(partition) => offset,
                _ => return Err(Error::code(Code::OFFSET_OUT_OF_RANGE)),
            };
        }
        positions.retain(|partition, position| *position < end(*partition));
        if positions.len() < unfinished {
            source.seek(positions)?;
        }
        Ok(positions.is_empty())
    }
}
