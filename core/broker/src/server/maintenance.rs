//! Continues periodic work across the short-lived owners of a directory, as anacron does. A node's
//! own timers start with the node, so this adds the one round that falls due before their first.
//!
//! That round waits until the broker closes or has run for a while. A monthly script then reads its
//! records and commits its offsets before they expire.
//!
//! Uploads and the expiry of producers need no schedule, since they run whenever a partition is
//! loaded.

use super::{background, guessed_retention};
use crate::config::remembered::RememberedSettings;
use crate::node::Node;
use crate::storage::schedule::Schedule;
use futures_util::future::join_all;
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::watch;
use tokio::time::{Instant, sleep, timeout};
use wellhead_net::task::Task;

/// The default of Kafka's `log.initial.task.delay.ms`.
const INITIAL_DELAY: Duration = Duration::from_secs(30);
/// How long a shutdown waits for due work. The rest waits for the next interval.
const CLOSE_WAIT: Duration = Duration::from_secs(5);

#[derive(Clone, Copy)]
enum Work {
    Retention,
    Compaction,
    OffsetExpiry,
    TransactionExpiry,
    SharePruning,
}

/// Each kind of work, and its name in the schedule.
const ALL_WORK: [(Work, &str); 5] = [
    (Work::Retention, "retention"),
    (Work::Compaction, "compaction"),
    (Work::OffsetExpiry, "offsets"),
    (Work::TransactionExpiry, "transactions"),
    (Work::SharePruning, "share state"),
];

/// The pending rounds of one owner.
pub(super) struct Maintenance {
    /// Dropped when the broker closes.
    open: watch::Sender<()>,
    rounds: Vec<Task<()>>,
}

/// What the rounds have in common.
struct Context {
    node: Arc<Node>,
    /// Those with which the node runs.
    settings: RememberedSettings,
    schedule: Mutex<Schedule>,
    open: watch::Receiver<()>,
    started: Instant,
}

impl Maintenance {
    /// Without a schedule, it only warns. Blocks on the disk.
    pub fn start(node: &Arc<Node>, settings: RememberedSettings) -> Self {
        let (open, receiver) = watch::channel(());
        let Some(schedule) = Schedule::read(node) else {
            let warning = warn_of_guessed_retention(node.clone(), receiver);
            return Self { open, rounds: vec![Task::spawn_on(&node.runtime, warning)] };
        };
        let context = Arc::new(Context {
            node: node.clone(),
            settings,
            schedule: Mutex::new(schedule),
            open: receiver,
            started: Instant::now(),
        });

        let (mut schedule, mut rounds) = (context.schedule.lock(), Vec::new());
        for (work, name) in ALL_WORK {
            let timer = schedule.timer(node, name);
            let elapsed_ms = node.clock.wall_ms().saturating_sub(timer.since_ms).max(0);
            let due = work.interval(node).saturating_sub(Duration::from_millis(elapsed_ms as u64));
            // Owners that are always killed early would otherwise never do the work.
            let delay = if timer.is_overdue { due } else { due.max(INITIAL_DELAY) };
            timer.is_overdue = due.is_zero();
            let round = context.clone().run_round(work, name, due, delay);
            rounds.push(Task::spawn_on(&node.runtime, round));
        }
        schedule.write(node);
        Self { open, rounds }
    }

    /// Does the work that is due. Call it before the node begins to stop.
    pub async fn finish(self) {
        drop(self.open);
        join_all(self.rounds).await;
    }
}

/// A short script ends before any retention applies, and needs no warning.
async fn warn_of_guessed_retention(node: Arc<Node>, mut open: watch::Receiver<()>) {
    let delay = INITIAL_DELAY.min(background::retention_period(&node) / 2);
    let is_closed = timeout(delay, open.changed()).await.is_ok();
    if !is_closed && guessed_retention::is_guessed(&node, None) {
        tracing::warn!(
            "this directory does not know its retention. Once a client writes, this broker deletes \
             records that are older than 7 days, unless an earlier release has kept such records. \
             Open it once with log.retention.hours: -1 keeps them, and 168 deletes them"
        );
    }
}

impl Context {
    /// `due` and `delay` count from the node's start.
    async fn run_round(
        self: Arc<Self>,
        work: Work,
        name: &'static str,
        due: Duration,
        delay: Duration,
    ) {
        let (node, interval) = (&self.node, work.interval(&self.node));
        let is_closing = timeout(delay.min(interval), self.closing()).await.is_ok();
        if is_closing && self.started.elapsed() < due {
            return;
        }

        // Otherwise the node's own timer has just fired.
        if is_closing || delay < interval {
            let this = self.clone();
            if !node.spawn_blocking(move || this.may_run()).await.unwrap_or(false) {
                return;
            }
            let deadline = async {
                self.closing().await;
                sleep(CLOSE_WAIT).await;
            };
            tokio::select! {
                biased;
                () = work.run(node) => {}
                () = deadline => tracing::warn!(
                    "the broker closes before its periodic work ({name}) is complete. If this \
                     repeats, keep the directory open for longer"
                ),
            }
        }

        let this = self.clone();
        let _ = node.spawn_blocking(move || this.restart_timer(name)).await;
    }

    async fn closing(&self) {
        // Nothing is ever sent.
        let _ = self.open.clone().changed().await;
    }

    /// A restore or an attached process may have outdated the node's settings. Blocks on the disk.
    fn may_run(&self) -> bool {
        let stored = RememberedSettings::read(self.node.dirs.metadata().0.path());
        stored.is_ok_and(|stored| stored == self.settings)
            && Schedule::read(&self.node).is_some()
            && self.node.failure().borrow().is_none()
    }

    fn restart_timer(&self, name: &str) {
        let mut schedule = self.schedule.lock();
        let timer = schedule.timer(&self.node, name);
        (timer.since_ms, timer.is_overdue) = (self.node.clock.wall_ms(), false);
        schedule.write(&self.node);
    }
}

impl Work {
    fn interval(self, node: &Node) -> Duration {
        node.config.millis(match self {
            Work::Retention => return background::retention_period(node),
            Work::Compaction => return background::compaction_period(node),
            Work::OffsetExpiry => "offsets.retention.check.interval.ms",
            Work::TransactionExpiry => "transaction.remove.expired.transaction.cleanup.interval.ms",
            Work::SharePruning => "share.coordinator.state.topic.prune.interval.ms",
        })
    }

    async fn run(self, node: &Arc<Node>) {
        match self {
            Work::Retention => {
                background::retain_all(node).await;
                // The tier's own tasks carry on after this wait.
                let _ = timeout(INITIAL_DELAY, node.tier.finish_retention()).await;
            }
            Work::Compaction if !node.config.bool("log.cleaner.enable") => {}
            Work::Compaction => background::compact_all(node).await,
            Work::OffsetExpiry => node.coordinator.runtime.expire().await,
            Work::TransactionExpiry => node.transactions.runtime.expire().await,
            Work::SharePruning => {
                // Pruning passes over the shards that are still loading.
                node.shares.coordinator.runtime.for_each(|_, _| ()).await;
                node.shares.prune().await;
            }
        }
    }
}
