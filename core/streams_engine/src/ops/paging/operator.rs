//! Runs an operator in steps whose state fits the memory budget.
//!
//! Stream time never passes a deadline of a group that is on disk, so results keep their time
//! order. When more groups share a deadline than fit, as in a large tumbling window, the operator
//! crosses it once per batch, and is emptied and set back in between.

use super::admission::Admission;
use super::layout::Pageable;
use super::loader::{LargeLoads, decoded_bytes};
use super::pager::Pager;
use crate::chunk::{Chunk, Op};
use crate::engine::RowRejector;
use crate::keys::KeyRange;
use crate::ops::{Cx, Operator, TableCodec};
use crate::state::spill::{MemoryBudget, chunk_bytes, next_rows};
use crate::state::{Rows, Store};
use crate::types::Schema;
use std::sync::Arc;
use wellhead_base::Result;

pub(crate) struct PagedOperator {
    pager: Pager,
    admission: Option<Admission>,
    /// The port, the chunk and its first unprocessed row.
    input: Option<(usize, Chunk, usize)>,
    /// The stream time to reach before any further row.
    target: Option<i64>,
    hold: i64,
    /// The deadline that is being crossed in batches.
    crossing: Option<i64>,
    /// The recent growth of the state per row, and the rows since it was measured.
    row_bytes: usize,
    unmeasured_rows: usize,
}

impl PagedOperator {
    /// Takes two new instances of the operator.
    pub fn new(
        instances: [Box<dyn Pageable>; 2],
        input: &Arc<Schema>,
        budget: &Arc<MemoryBudget>,
        store: &str,
    ) -> Result<PagedOperator> {
        Ok(PagedOperator {
            pager: Pager::new(instances, input, budget, store)?,
            admission: None,
            input: None,
            target: None,
            hold: i64::MAX,
            crossing: None,
            // The first steps are small, until the growth has been measured.
            row_bytes: budget.batch_bytes() / 64,
            unmeasured_rows: 0,
        })
    }

    /// Rejects the rows of full groups, which would otherwise grow until the store fails.
    pub fn limit_groups(&mut self, rejector: Option<RowRejector>) -> Result<()> {
        self.admission = Admission::new(&*self.pager.operator, rejector)?;
        if self.admission.is_some() {
            // A journal can be twice as large as its group.
            self.pager.groups.bytes_max = 2 * self.pager.tier.budget().result_bytes_max();
        }
        Ok(())
    }

    /// Processes the rows from `from` on whose state fits one batch. Returns their number.
    fn process_step(
        &mut self,
        port: usize,
        chunk: &Chunk,
        from: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let mut groups = Rows::default();
        self.pager.operator.groups_of_row(&[], chunk.times[from], &mut groups);
        let row_bytes = self
            .row_bytes
            .max(decoded_bytes(chunk_bytes(chunk) / chunk.len()) * groups.len().max(1));
        let fitting = (self.pager.tier.budget().batch_bytes() / row_bytes).max(1);
        let fitting = self.admission.as_ref().map_or(fitting, |a| a.step_rows.min(fitting));
        // An update's two rows stay together.
        let mut end = chunk.len().min(from + fitting);
        end += usize::from(end < chunk.len() && chunk.op(end - 1) == Op::Before);

        if let Some(admission) = &mut self.admission {
            let rows = chunk.slice(from, end - from);
            end = from + admission.loadable_rows(&self.pager, &rows);
            if end == from {
                return admission.reject(&mut self.pager, &rows, cx);
            }
        }

        let mut due = None;
        if self.pager.tier.spilled {
            let now = self.pager.time().unwrap_or(i64::MIN);
            let advances = |row| self.pager.operator.advances_time(port, chunk, row);
            let time_of =
                |row| if advances(row) { now.max(chunk.times[row].min(self.hold)) } else { now };
            let times: Vec<i64> = (from..end).map(time_of).collect();
            let due = due.insert(self.pager.load_due(times.iter().copied().fold(now, i64::max))?);
            end = from + times.iter().take_while(|t| due.horizon.is_none_or(|h| **t < h)).count();
            // An edit of the grace period can leave deadlines in the past.
            if end == from || due.first_deadline().is_some_and(|first| first <= now) {
                self.target = Some(if end == from { times[0] } else { now });
                return Ok(0);
            }
            end = from + self.load_rows(port, &chunk.slice(from, end - from))?;
        }

        let count = self.process_rows(port, &chunk.slice(from, end - from), groups.len(), cx)?;
        due.inspect(|due| self.pager.retire(due));
        (self.pager.changed, self.pager.buffering) = (true, true);
        self.pager.unmeasured_bytes += count * row_bytes;
        self.unmeasured_rows += count;
        self.enforce_budget(cx).map(|()| count)
    }

    /// Processes loaded rows until their fan-out fills one batch. Returns their number.
    fn process_rows(
        &mut self,
        port: usize,
        rows: &Chunk,
        windows: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let bytes_max = self.pager.tier.budget().batch_bytes();
        let Some(aggregates) = self.pager.operator.aggregates() else {
            let mut count = self.pager.operator.process_some(port, rows.clone(), bytes_max, cx)?;
            // It continues at once, because an eviction would unload the group again.
            if self.pager.load_unloaded_group()? {
                let rest = rows.slice(count, rows.len() - count);
                count += self.pager.operator.process_some(port, rest, bytes_max, cx)?;
            }
            return Ok(count);
        };
        let (mut fitting, argument_bytes) = aggregates.fitting_rows(rows, windows)?;
        let (step_rows, mut count, mut bytes) = (aggregates.step_rows(), 0, 0);
        if let Some(admission) = &mut self.admission {
            let rows = rows.slice(0, fitting);
            fitting = admission.admitted_rows(&mut self.pager, &rows, argument_bytes)?;
            if fitting == 0 {
                return admission.reject(&mut self.pager, &rows, cx);
            }
        }
        let operator = &mut self.pager.operator;
        while count < fitting && bytes <= bytes_max {
            let (step, emitted) =
                (next_rows(rows, count, step_rows.min(fitting - count), usize::MAX), cx.out.len());
            count += step.len();
            operator.process(port, step, cx)?;
            bytes += operator.take_fan_out_bytes();
            bytes += cx.out[emitted..].iter().map(|(_, out)| chunk_bytes(out)).sum::<usize>();
        }
        self.pager.unmeasured_bytes += argument_bytes + bytes;
        self.pager.added_bytes += bytes;
        Ok(count)
    }

    /// Loads the groups of the first rows, up to one batch. Returns the number of those rows.
    fn load_rows(&mut self, port: usize, rows: &Chunk) -> Result<usize> {
        let keys = TableCodec::new(&rows.schema).keys(rows.key_columns(), rows.len());
        let (mut groups, mut bytes) = (Rows::default(), 0);
        for (row, key) in keys.iter().enumerate() {
            if let Some(partners) =
                self.pager.operator.partners(port, key, rows.times[row], row == 0)
            {
                if bytes > self.pager.tier.budget().batch_bytes()
                    && !self.pager.is_resident(&partners.prefix)
                {
                    return Ok(row);
                }
                match self.pager.load_partners(&partners, &mut bytes)? {
                    Some(next) if row == 0 => {
                        return self.pager.operator.stop_at_partner(&next).map(|()| 1);
                    }
                    Some(_) => return Ok(row),
                    None => continue,
                }
            }
            groups.clear();
            self.pager.operator.groups_of_row(key, rows.times[row], &mut groups);
            if bytes > self.pager.tier.budget().batch_bytes()
                && rows.op(row - 1) != Op::Before
                && !groups.iter().all(|group| self.pager.is_resident(group))
            {
                return Ok(row);
            }
            for group in groups.iter() {
                bytes += self.pager.load(group)?;
            }
        }
        Ok(rows.len())
    }

    /// Moves stream time towards `target` by one batch of due groups.
    fn advance_step(&mut self, target: i64, cx: &mut Cx<'_>) -> Result<()> {
        let until = self.crossing.unwrap_or(target);
        let (before, due) = (self.pager.time(), self.pager.load_due(until)?);
        let blocked = due.horizon.filter(|horizon| *horizon <= until);
        let time = match blocked {
            Some(horizon) if due.first_deadline() < blocked => horizon - 1,
            Some(_) if self.crossing.is_none() => {
                // This adds the deadlines of the resident groups, which may be earlier.
                self.evict(cx)?;
                self.crossing = blocked.filter(|at| {
                    at.checked_sub(1).is_none_or(|earlier| !self.pager.is_due(earlier))
                });
                return Ok(());
            }
            _ => until,
        };
        self.pager.operator.advance(time, cx)?;
        // A join emits one slice per call. It must finish the groups whose deadlines are retired.
        let must_finish =
            blocked == Some(time) || due.first_deadline().is_some_and(|at| Some(at) <= before);
        let is_finished = loop {
            self.pager.load_unloaded_group()?;
            let is_finished = !self.pager.operator.resume(cx)?;
            if is_finished || !must_finish {
                break is_finished;
            }
        };
        self.pager.retire(&due);
        (self.pager.changed, self.pager.buffering) = (true, false);
        if blocked == Some(time) {
            self.pager.evict()?;
            self.pager.rewind(before);
            return Ok(());
        }
        self.crossing = None;
        self.target = self.target.filter(|target| time < *target || !is_finished);
        self.enforce_budget(cx)
    }

    fn enforce_budget(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        let before = self.pager.tier.memory.bytes();
        let over = self.pager.is_over_budget()?;
        if self.pager.unmeasured_bytes == 0 && self.unmeasured_rows > 0 {
            let growth = self.pager.tier.memory.bytes().saturating_sub(before);
            let growth =
                if std::mem::take(&mut self.pager.has_loaded_large_group) { 0 } else { growth };
            let rows = std::mem::take(&mut self.unmeasured_rows);
            self.row_bytes = (3 * self.row_bytes + growth / rows) / 4;
        }
        if over { self.evict(cx) } else { Ok(()) }
    }

    fn evict(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        self.round(cx)?;
        self.pager.evict()
    }
}

/// `process` and `advance` only record their work, which `resume` does.
impl Operator for PagedOperator {
    fn set_hold(&mut self, time: i64) {
        self.pager.operator.set_hold(time);
        self.hold = time;
    }

    fn process(&mut self, port: usize, chunk: Chunk, _cx: &mut Cx<'_>) -> Result<()> {
        debug_assert!(self.input.is_none(), "the previous chunk is unfinished");
        self.input = Some((port, chunk, 0));
        if !self.pager.tier.budget().has_backlog() {
            self.pager.large_loads = LargeLoads::default();
        }
        Ok(())
    }
    fn advance(&mut self, time: i64, _cx: &mut Cx<'_>) -> Result<()> {
        self.target = Some(time);
        Ok(())
    }
    /// `Store::set_time` has already passed the deadlines on disk.
    fn advance_standby(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.pager.operator.advance_standby(time, cx)
    }
    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        if let Some(target) = self.target {
            self.advance_step(target, cx)?;
        } else if let Some((port, chunk, from)) = self.input.take().filter(|i| !i.1.is_empty()) {
            let next = from + self.process_step(port, &chunk, from, cx)?;
            self.input = (next < chunk.len()).then_some((port, chunk, next));
        }
        Ok(self.target.is_some() || self.input.is_some())
    }
    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        (self.pager.changed, self.pager.buffering) = (true, false);
        self.pager.operator.round(cx)
    }
    fn emit_if_empty(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        if self.pager.tier.spilled {
            let mut groups = Rows::default();
            self.pager.operator.groups_of_row(&[], 0, &mut groups);
            self.pager.load(groups.get(0))?;
        }
        self.pager.changed = true;
        self.pager.operator.emit_if_empty(cx)
    }
    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        let in_memory = self.pager.operator.closing_time(results, until)?;
        Ok(self.pager.nth_deadline(results, in_memory.unwrap_or(until))?.or(in_memory))
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(&mut self.pager)
    }
    fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        self.pager.find(keys)
    }
}
