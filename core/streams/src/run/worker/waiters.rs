//! The pending `catch_up` calls. Each waits for its input, then for held results, and then for a
//! commit. On a member without partitions, it waits for the commits of the others.

use super::active_tasks::ActiveTasks;
use super::context::Context;
use super::progress::EventTime;
use super::replicas::REFRESH_INTERVAL_MS;
use crate::run::HeldResults;
use crossbeam_channel::Sender;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_client::admin::OffsetSpec;
use wellhead_streams_engine::engine::{Engine, RepartitionMode};

/// Partitions become idle after 5 s, and upstream writers then have to commit. A hold that lasts
/// longer has another cause, such as `idle_after` or a paused writer.
const HOLD_WAIT_MS: i64 = 8_000;

#[derive(Default)]
pub struct CatchUpWaiters {
    waiters: Vec<CatchUpWaiter>,
    awaited_hold: Option<AwaitedHold>,
    caught_up_ms: Option<i64>,
    /// When the group's committed offsets were last fetched.
    offsets_fetched_ms: i64,
}

/// A pending `catch_up` call.
pub struct CatchUpWaiter {
    /// The stamp that the engine must complete. None until partitions are assigned.
    stamp: Option<i64>,
    /// The offsets that the group must commit, for a member without partitions.
    ends: Option<BTreeMap<TopicPartition, i64>>,
    held: HeldResults,
    stage: Stage,
    reply: Sender<Result<()>>,
}

#[derive(Clone, Copy, PartialEq)]
enum Stage {
    Input,
    /// Its input is processed. It has the time of the last live record until then.
    Holds(Option<i64>),
    Commit,
}

/// A hold that calls have waited for. A retry continues the wait.
#[derive(Clone, Copy)]
struct AwaitedHold {
    last_input_ms: Option<i64>,
    since_ms: i64,
}

/// What a call does about held results.
pub enum HoldAction {
    Wait,
    Release,
    Proceed,
}

impl CatchUpWaiters {
    pub fn new(now_ms: i64) -> CatchUpWaiters {
        CatchUpWaiters { offsets_fetched_ms: now_ms, ..CatchUpWaiters::default() }
    }

    pub fn push(&mut self, held: HeldResults, reply: Sender<Result<()>>) {
        self.waiters.push(CatchUpWaiter {
            stamp: None,
            ends: None,
            held,
            stage: Stage::Input,
            reply,
        });
    }

    /// Takes over the calls of the previous deployment.
    pub fn inherit(&mut self, previous: CatchUpWaiters) {
        self.waiters = previous.waiters;
        self.restart();
    }

    /// Starts over, for a new assignment.
    pub fn restart(&mut self) {
        self.awaited_hold = None;
        for waiter in &mut self.waiters {
            (waiter.stamp, waiter.ends, waiter.stage) = (None, None, Stage::Input);
        }
    }

    pub fn len(&self) -> usize {
        self.waiters.len()
    }

    pub fn is_empty(&self) -> bool {
        self.waiters.is_empty()
    }

    /// When a call last returned.
    pub fn caught_up_ms(&self) -> i64 {
        self.caught_up_ms.unwrap_or(i64::MIN)
    }

    pub fn has_unstamped(&self) -> bool {
        self.waiters.iter().any(|waiter| waiter.stamp.is_none())
    }

    /// Fixes the input for which the new calls wait.
    pub fn stamp(&mut self, cx: &Context, active: &mut ActiveTasks) {
        for waiter in self.waiters.iter_mut().filter(|b| b.stamp.is_none()) {
            waiter.stamp = Some(active.engine.request_progress(cx.clock.wall_ms()));
            active.eager = true;
        }
    }

    /// Whether a call still waits for input that the engine has processed.
    pub fn has_reached_input(&self, at: usize, engine: &Engine) -> bool {
        self.waiters[at].has_completed(Stage::Input, engine)
    }

    pub fn await_holds(&mut self, at: usize, engine: &Engine) {
        self.waiters[at].stage = Stage::Holds(engine.last_input_ms());
    }

    pub fn forget_ended_hold(&mut self, cx: &Context, active: &ActiveTasks, time: &EventTime) {
        self.awaited_hold.take_if(|_| !time.holds_results(cx, active));
    }

    /// A call in another stage waits.
    pub fn hold_action(
        &mut self,
        at: usize,
        cx: &Context,
        active: &ActiveTasks,
        time: &EventTime,
    ) -> HoldAction {
        let CatchUpWaiter { held, stage, .. } = self.waiters[at];
        let Stage::Holds(last_input_ms) = stage else { return HoldAction::Wait };
        if last_input_ms != active.engine.last_input_ms() {
            return HoldAction::Proceed;
        }

        match held {
            HeldResults::Await if time.holds_results(cx, active) => {
                let now_ms = cx.clock.mono_ms();
                let awaited = &mut self.awaited_hold;
                awaited.take_if(|hold| hold.last_input_ms != last_input_ms);
                let hold = awaited.get_or_insert(AwaitedHold { last_input_ms, since_ms: now_ms });
                if now_ms - hold.since_ms < HOLD_WAIT_MS {
                    HoldAction::Wait
                } else {
                    HoldAction::Proceed
                }
            }
            // This process's partitions also hold the operators of the others.
            HeldResults::FlushAfter(silence)
                if time.holds_results(cx, active)
                    || (active.engine.may_delay_results()
                        && active.engine.repartition_mode() == RepartitionMode::Topics) =>
            {
                let silent_ms = last_input_ms.map(|ms| cx.clock.wall_ms().abs_diff(ms));
                if silent_ms.is_some_and(|ms| u128::from(ms) < silence.as_millis()) {
                    return HoldAction::Wait;
                }
                HoldAction::Release
            }
            _ => HoldAction::Proceed,
        }
    }

    pub fn await_commit(&mut self, at: usize, cx: &Context, active: &mut ActiveTasks) {
        self.waiters[at].stage = Stage::Commit;
        // The rows of closed windows may have to pass other processes, which takes a second stamp.
        if !active.engine.is_idle()
            || (active.engine.waits_for_writers()
                && active.engine.repartition_mode() == RepartitionMode::Topics)
        {
            self.waiters[at].stamp = Some(active.engine.request_progress(cx.clock.wall_ms()));
            active.eager = true;
        }
    }

    /// Removes the calls that lack only a commit.
    pub fn take_ready(&mut self, engine: &Engine) -> Vec<CatchUpWaiter> {
        self.waiters.extract_if(.., |waiter| waiter.has_completed(Stage::Commit, engine)).collect()
    }

    pub fn put_back(&mut self, ready: Vec<CatchUpWaiter>) {
        self.waiters.extend(ready);
    }

    pub fn reply(&mut self, cx: &Context, ready: Vec<CatchUpWaiter>, outcome: &Result<()>) {
        for waiter in ready {
            self.caught_up_ms = Some(cx.clock.mono_ms());
            let _ = waiter.reply.send(outcome.clone());
        }
    }

    /// Replies to the `catch_up` calls whose end offsets the group has committed.
    pub fn complete_idle(&mut self, cx: &Context, active: &ActiveTasks) -> Result<()> {
        let now = cx.clock.mono_ms();
        if now - self.offsets_fetched_ms < REFRESH_INTERVAL_MS {
            return Ok(());
        }
        self.offsets_fetched_ms = now;
        let all: Vec<TopicPartition> = active.assignment.all_partitions().iter().cloned().collect();
        if self.waiters.iter().any(|b| b.ends.is_none()) {
            let found = cx.end_offsets(&all)?;
            self.waiters
                .iter_mut()
                .filter(|b| b.ends.is_none())
                .for_each(|b| b.ends = Some(found.clone()));
        }
        let starts = cx.cluster.list_offsets(&all, OffsetSpec::Earliest, true)?;
        let mut reached: BTreeMap<TopicPartition, i64> = all.iter().cloned().zip(starts).collect();
        for o in cx.cluster.group_offsets(&cx.config.application)? {
            reached.entry(o.tp()).and_modify(|at| *at = o.offset.max(*at));
        }

        let is_done = |waiter: &mut CatchUpWaiter| {
            waiter.ends.iter().flatten().all(|(tp, end)| reached.get(tp).is_none_or(|at| at >= end))
        };
        let ready = self.waiters.extract_if(.., is_done).collect();
        self.reply(cx, ready, &Ok(()));
        Ok(())
    }
}

impl CatchUpWaiter {
    fn has_completed(&self, stage: Stage, engine: &Engine) -> bool {
        self.stage == stage && self.stamp.is_some_and(|stamp| engine.is_complete(stamp))
    }
}
