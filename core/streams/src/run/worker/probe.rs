//! Tells the engine how far its sources reach, and how far the other processes have got.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::inputs::Inputs;
use crate::run::manifest::checkpoint;

/// How often idle partitions are advanced, in milliseconds.
pub const IDLE_INTERVAL_MS: i64 = 100;
/// How often end offsets are listed without a request, while rows wait.
const PROBE_INTERVAL_MS: i64 = 1_000;

/// Its times say when each of these last happened, on the monotonic clock.
pub struct Prober {
    /// Idle partitions were advanced.
    idle_ms: i64,
    /// The end offsets were listed.
    probed_ms: i64,
    /// The group's committed offsets were fetched.
    offsets_fetched_ms: i64,
    has_failed: bool,
}

impl Prober {
    pub fn new(now: i64) -> Prober {
        Prober { idle_ms: now, probed_ms: now, offsets_fetched_ms: now, has_failed: false }
    }

    /// Whether the last listing failed.
    pub fn has_failed(&self) -> bool {
        self.has_failed
    }

    /// Lists the end offsets if the engine needs them. Returns whether idle partitions advance.
    pub fn probe(&mut self, cx: &Context, active: &mut ActiveTasks, inputs: &mut Inputs) -> bool {
        let (now, wall) = (cx.clock.mono_ms(), cx.clock.wall_ms());
        let mut idle = false;
        if !active.assignment.phase().must_drain() && now - self.idle_ms >= IDLE_INTERVAL_MS {
            self.idle_ms = now;
            self.observe_peers(cx, active);
            idle = active.engine.has_idle_partitions(wall);
        }
        let periodic = now - self.probed_ms >= PROBE_INTERVAL_MS;
        if periodic && active.engine.misses_requests() {
            active.engine.request_progress(wall);
        }
        let waits = !active.engine.is_idle();
        if waits {
            inputs.report_stall(cx, now);
        }
        if !(idle || active.engine.needs_probe() || (periodic && (waits || self.has_failed))) {
            return false;
        }
        let sources = active.assignment.sources();
        let ends = if sources.is_empty() { Ok(Vec::new()) } else { cx.cluster.probe(&sources) };
        match &ends {
            Ok(ends) => {
                let ends =
                    sources.iter().zip(ends).map(|(tp, end)| (&*tp.topic, tp.partition, *end));
                active.engine.probed(wall, ends);
            }
            Err(_) if self.has_failed || cx.status.shutdown.is_requested() => {}
            Err(e) => tracing::warn!(
                target: "wellhead_streams::run::worker::inputs",
                "{}: waiting for the end offsets of the sources: {}",
                cx.config.application,
                e.message()
            ),
        }
        (self.probed_ms, self.has_failed) = (now, ends.is_err());
        active.engine.suspend(self.has_failed);
        idle && !self.has_failed
    }

    /// Fetches the event time that other processes have committed.
    fn observe_peers(&mut self, cx: &Context, active: &mut ActiveTasks) {
        let now = cx.clock.mono_ms();
        let due = active
            .engine
            .peer_interval_ms()
            .is_some_and(|interval| now - self.offsets_fetched_ms >= interval);
        if !due || active.assignment.is_empty() || active.assignment.is_whole() {
            return;
        }
        self.offsets_fetched_ms = now;
        match cx.connection().group_offsets(&cx.config.application) {
            Ok(offsets) => {
                let others = active
                    .assignment
                    .all_partitions()
                    .difference(active.assignment.partitions())
                    .filter_map(|tp| offsets.get(tp));
                others.for_each(|o| active.engine.observe(&checkpoint(o), cx.clock.wall_ms()));
            }
            Err(e) => tracing::warn!(
                target: "wellhead_streams::run::worker::inputs",
                "{}: cannot fetch the group's watermarks: {}",
                cx.config.application,
                e.message()
            ),
        }
    }
}
