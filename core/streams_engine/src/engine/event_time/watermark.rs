//! Watermarks within one task: how they rise with the rows, and how they reach the operators.
//!
//! Rows that a filter, a join or UNNEST discards do not close a window that emits changes. But a
//! final window closes even if all later rows are filtered out, because discarded rows do advance
//! the watermark of an operator that waits for it, and of a source with `idle_after`.
//!
//! Discarded rows still decide the order in which partitions are merged, if a join discards them or
//! precedes their filter, if the source has another reader, or if it feeds a table lookup. Rows
//! that trail them by more than the grace period can then make each other late, and which ones can
//! depend on the batches.
//!
//! A stream that reaches one join or window by two paths is processed one timestamp at a time,
//! which is much slower. So are rows that are out of order beyond the grace period.

use super::hold::NEVER;
use super::timing::WatermarkListener;
use crate::chunk::Chunk;
use crate::engine::ExecutionPlan;
use crate::engine::inbox::{DequeueMode, Step};
use crate::engine::queued_rows::max_time;
use crate::engine::task::{Task, TaskContext};
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::Result;

impl Task {
    pub fn watermark(&self, domain: usize) -> i64 {
        self.time.watermarks.get(&domain).copied().unwrap_or(NEVER)
    }

    /// Processes what `mode` allows, and all volatile rows. Returns whether there was anything.
    pub fn run(&mut self, env: &mut TaskContext<'_>, mode: DequeueMode) -> Result<bool> {
        let shared = env.shared;
        let unordered = |node: usize| {
            !shared.timing.nodes[node].timed && shared.repartitions.contains_key(&node)
        };
        let mut progressed = false;
        self.inbox.keeps_origins = shared.rejections.needs_origins.load(Relaxed);
        while self.inbox.take_any(unordered).and_then(|steps| self.process(env, steps))? {
            progressed = true;
        }
        for mode in [mode, DequeueMode::Volatile] {
            loop {
                let steps = self.inbox.take(&shared.timing, mode, shared.thread_step_bytes())?;
                if !self.process(env, steps)? {
                    break;
                }
                progressed = true;
            }
        }
        Ok(progressed)
    }

    fn process(&mut self, env: &mut TaskContext<'_>, steps: Vec<Step>) -> Result<bool> {
        let any = !steps.is_empty();
        for Step { node, rows, watermark, watermarks, resumes, read_at } in steps {
            self.time.read_at = self.time.read_at.max(read_at);
            let timing = &env.shared.timing.nodes[node];
            let (domain, current) = (timing.domain, self.watermark(timing.domain));
            let Some(rows) = rows else {
                if watermark > current && self.time.sources.contains_key(&node) {
                    self.time.idle_domains.insert(domain);
                }
                self.advance_without_rows(env, domain, watermark)?;
                continue;
            };
            self.time.active_ms = env.now_ms;
            for lookup in env.shared.lookups.iter().filter(|l| l.table_input == Some(node)) {
                let mut lookahead = lookup.lookahead.lock();
                lookahead.remove(&rows)?;
                // Derived inputs are joined by the timestamps of each key alone.
                if lookup.is_sql && !lookahead.inputs.is_derived {
                    lookahead.audit_applied(&rows, self.id.partition);
                }
            }
            if rows.times.first().is_some_and(|time| *time >= current) {
                self.time.idle_domains.remove(&domain);
            }
            self.time.is_resuming = resumes || self.time.idle_domains.contains(&domain);
            if resumes {
                self.advance_without_rows(env, domain, watermark)?;
            }
            self.end_idle_limits(env, domain)?;
            let node = *timing.pushed_down.last().unwrap_or(&node);
            self.emit_timed(env, node, rows, watermark, &watermarks)?;
            debug_assert!(self.watermark(domain) >= current, "a task's watermark never falls");
            self.time.is_resuming = false;
        }
        Ok(any)
    }

    pub fn advance_without_rows(
        &mut self,
        env: &mut TaskContext<'_>,
        domain: usize,
        time: i64,
    ) -> Result<()> {
        self.limit_idle_windows(env.shared, domain);
        self.advance_domain(env, domain, time)
    }

    /// Behind a repartition, a row must be late whether its watermark arrived with it or before it.
    fn end_idle_limits(&mut self, env: &mut TaskContext<'_>, domain: usize) -> Result<()> {
        self.time.idle_limits.clear();
        for listener in env.shared.timing.domains.get(&domain).iter().flat_map(|d| &d.listeners) {
            if listener.is_repartitioned
                && listener.local_windows.is_some()
                && !self.time.is_resuming
            {
                self.advance_operator(env, listener, self.watermark(domain))?;
            }
        }
        Ok(())
    }

    /// Lets the time of other partitions close this task's open windows, but no later ones: its
    /// producer may only be offline, and send their rows yet.
    fn limit_idle_windows(&mut self, shared: &ExecutionPlan, domain: usize) {
        for listener in shared.timing.domains.get(&domain).iter().flat_map(|d| &d.listeners) {
            let Some(windows) = listener.local_windows else { continue };
            let time = self.operators.get_mut(&listener.node).and_then(|op| op.store()?.time());
            let time = time.max(self.time.holds.get(&listener.node).and_then(|hold| hold.deferred));
            let limit = time.filter(|t| *t >= 0).map_or(NEVER, |t| windows.last_close(t));
            self.time.idle_limits.entry(listener.node).or_insert(limit);
        }
    }

    /// The watermark of a store whose own time stays behind it while the task is idle.
    pub fn idle_watermark(&self, shared: &ExecutionPlan, store: &str) -> Option<i64> {
        let has_store =
            |at: &&usize| shared.plan.nodes[**at].store.as_ref().is_some_and(|s| s.name == store);
        let node = self.time.idle_limits.keys().find(has_store)?;
        let hold = self.time.holds.get(node).map_or(i64::MAX, |hold| hold.time);
        Some(self.watermark(shared.timing.nodes[*node].domain).min(hold)).filter(|t| *t != NEVER)
    }

    /// Emits rows of a node at which event time enters its domain.
    ///
    /// Operators learn the watermark between chunks. So the chunk is cut before each row that is
    /// late: it is then late for every batch size, and behind every filter and repartition.
    pub fn emit_timed(
        &mut self,
        env: &mut TaskContext<'_>,
        at: usize,
        rows: Chunk,
        watermark: i64,
        watermarks: &[i64],
    ) -> Result<()> {
        let timing = &env.shared.timing;
        let node = &timing.nodes[at];
        if !node.timed && !node.forks {
            return self.forward(env, at, 0, rows);
        }
        let lateness = timing.clocks.get(&node.clock).map_or(&[][..], |clock| &clock.lateness);
        let mut announced = self.watermark(node.domain);
        let (mut current, mut start) = (announced.max(watermark), 0);
        if lateness.is_empty() && !node.forks {
            current = watermarks.iter().copied().fold(current, i64::max);
            current = current.max(max_time(&rows.times));
        } else {
            for (i, &time) in rows.times.iter().enumerate() {
                let next = current.max(time).max(watermarks.get(i).copied().unwrap_or(NEVER));
                let late = || time < next && lateness.iter().any(|l| l.deadline(time) <= next);
                if next > announced && (node.forks || late()) {
                    if start < i {
                        self.emit_until(env, at, rows.slice(start, i - start), current)?;
                    }
                    self.advance_domain(env, node.domain, next)?;
                    (announced, start) = (next, i);
                }
                current = next;
            }
        }
        if node.restamps {
            let clock = &mut env.maxima.clocks[node.clock];
            clock.latest = rows.times.iter().copied().fold(clock.latest, i64::max);
        }
        let rest = if start == 0 { rows } else { rows.slice(start, rows.len() - start) };
        self.emit_until(env, at, rest, current)
    }

    /// Emits rows that raise the watermark to `time`.
    fn emit_until(
        &mut self,
        env: &mut TaskContext<'_>,
        at: usize,
        rows: Chunk,
        time: i64,
    ) -> Result<()> {
        let timing = &env.shared.timing;
        let domain = timing.nodes[at].domain;
        debug_assert!(max_time(&rows.times) <= time, "the watermark covers every processed row");
        // What other branches hold back must arrive downstream before these rows make it late.
        for listener in timing.domains.get(&domain).iter().flat_map(|d| &d.listeners) {
            if listener.waits && !timing.nodes[listener.node].ancestors.contains(&at) {
                self.advance_operator(env, listener, time)?;
            }
        }
        self.forward(env, at, 0, rows)?;
        self.advance_domain(env, domain, time)
    }

    pub(super) fn advance_domain(
        &mut self,
        env: &mut TaskContext<'_>,
        domain: usize,
        time: i64,
    ) -> Result<()> {
        if self.time.watermarks.get(&domain).is_none_or(|watermark| time <= *watermark) {
            return Ok(());
        }
        // Rows that this releases are sent with the old watermark, for which they are not late.
        for listener in &env.shared.timing.domains[&domain].listeners {
            self.advance_operator(env, listener, time)?;
        }
        self.time.watermarks.insert(domain, time.max(self.watermark(domain)));
        env.maxima.watermarks[domain] = env.maxima.watermarks[domain].max(time);
        Ok(())
    }

    fn advance_operator(
        &mut self,
        env: &mut TaskContext<'_>,
        listener: &WatermarkListener,
        time: i64,
    ) -> Result<()> {
        let limit = self.time.idle_limits.get(&listener.node).copied().unwrap_or(i64::MAX);
        let time = self.held_time(listener.node, time.saturating_sub(listener.delay).min(limit));
        debug_assert!(
            self.time.holds.get(&listener.node).is_none_or(|hold| time <= hold.time),
            "no watermark advances an operator beyond its hold"
        );
        let store = self.operators.get_mut(&listener.node).and_then(|op| op.store());
        match store.filter(|store| time > NEVER && store.time() < Some(time)) {
            Some(_) if listener.waits => {
                self.with_operator(env, listener.node, |op, cx| op.advance(time, cx))?;
            }
            // Its results are emitted by the next flush.
            Some(store) => store.set_time(time),
            None => {}
        }
        Ok(())
    }
}
