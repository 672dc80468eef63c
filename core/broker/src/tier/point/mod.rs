//! Restore points: consistent cuts through all tiered partitions, which the controller records.
//!
//! A restore to a point is like a crash of all clients at that moment. The controller takes one at
//! each `wellhead.tier.interval.ms`, at a node's shutdown, and when a leader asks for it. Each
//! round goes to all leaders, and ends before the next begins:
//!
//! | Round | Each node | Therefore |
//! |---|---|---|
//! | Begin | loads its coordinators, and holds back compaction and purges | the cut will be uploaded as it was |
//! | Pause | delays the markers of new decisions, and completes the others | each transaction has all markers or none, and no later one is visible |
//! | CutProgress | notes the ends of offsets and queues | |
//! | CutRecords | notes all other ends | no progress is ahead of what was read and written |
//! | Resume | sends the delayed markers | |
//! | Poll | uploads up to the cut, and pins those manifests | the point can be uploaded |
//! | Commit | releases the previous point's pins | |
//!
//! The pause takes a few round trips and one sync, and never waits for the bucket. A change of a
//! leader or of the topics ends an attempt. An unchanged point is not uploaded again.

mod leader;
mod protocol;

use super::Tier;
use super::controller::is_settled;
use super::restore::protocol::PointStatus;
use super::restore::to_json;
use super::role::Role;
use super::settings::{DELETED_RETENTION, INTERVAL, audit_period_ms, is_read_only};
use crate::config::{dynamic_int, topic_value};
use crate::inter_broker::links::RpcKind;
use crate::inter_broker::result::decode_result;
use futures_util::future::{join_all, try_join_all};
use parking_lot::Mutex;
pub(crate) use protocol::NodeRequest;
use protocol::{Leadership, Response, Round};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, AtomicU64, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::{Instant, sleep, timeout};
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::{DeleteTopic, MetadataImage, TRANSACTIONS_TOPIC};
use wellhead_tier::restore::{PartitionCut, Points, RestorePoint, TopicCut};

/// The limit of the pause. It doubles after each failure, so that a slow cluster gets its point.
const PAUSE_MIN_MS: u64 = 250;
const PAUSE_MAX_MS: u64 = 2_000;
const BACKOFF_MIN: Duration = Duration::from_millis(500);
const BACKOFF_MAX: Duration = Duration::from_secs(15);
const ROUND_TIMEOUT: Duration = Duration::from_secs(5);
/// How long a topic's deletion waits for its last uploads.
const FLUSH_TIMEOUT: Duration = Duration::from_secs(10);

#[derive(Default)]
pub(super) struct State {
    /// This node's part in a point, and when the controller last asked about it.
    attempt: Mutex<Option<(Arc<leader::Attempt>, Instant)>>,
    /// Held during an attempt of this controller.
    stored: tokio::sync::Mutex<Option<Stored>>,
    is_outdated: AtomicBool,
    /// The number of attempts that have begun.
    attempts: AtomicU64,
    schedule: Mutex<Schedule>,
}

/// What the bucket has.
struct Stored {
    /// In another term, another controller may have added points.
    term: Option<u64>,
    points: Points,
    newest: Option<RestorePoint>,
    /// When the metadata snapshot was last read back.
    audited_at: Instant,
}

#[derive(Default)]
struct Schedule {
    is_wanted: bool,
    /// The number of the last attempt that has succeeded, and when it began.
    succeeded: Option<(u64, Instant)>,
    /// The last wall-clock time at which the newest point was the cluster's state.
    confirmed_ms: Option<i64>,
    failures: u32,
    retry_at: Option<Instant>,
    /// Since when a point is due, and what delays it.
    due_since: Option<Instant>,
    obstacle: Option<String>,
}

/// The partitions that take part in a point.
#[derive(Default, PartialEq, Eq)]
struct Participants {
    topics: BTreeMap<String, TopicCut>,
    by_node: BTreeMap<i32, BTreeSet<Leadership>>,
}

impl Tier {
    pub(super) async fn run_points(self: Arc<Self>) {
        loop {
            sleep(self.tick()).await;
            let terms: Vec<_> = self.terms.lock().values().cloned().collect();
            if terms.iter().any(|term| term.wants_point(&self.local)) {
                // The next tick repeats it.
                let _ = self.ask_controller(NodeRequest::WantPoint, ROUND_TIMEOUT).await;
            }
            if self.is_point_due() {
                // The status reports a failure.
                let _ = self.take_point().await;
            }
        }
    }

    pub(super) fn want_point(&self) {
        self.points.schedule.lock().is_wanted = true;
    }

    /// None unless this node takes the cluster's points.
    pub fn point_status(&self) -> Option<PointStatus> {
        let schedule = self.takes_points().then(|| self.points.schedule.lock())?;
        Some(PointStatus {
            age_ms: schedule
                .confirmed_ms
                .map(|ms| self.local.clock.wall_ms().saturating_sub(ms).max(0)),
            delay_ms: schedule.due_since.map_or(0, |since| since.elapsed().as_millis() as i64),
            obstacle: schedule.obstacle.clone(),
        })
    }

    fn takes_points(&self) -> bool {
        self.has_connection && self.is_controller() && {
            let image = self.local.metadata.image();
            image.archives().next().is_some() && !is_read_only(&self.local, &image)
        }
    }

    fn is_point_due(&self) -> bool {
        let takes_points = self.takes_points();
        let interval_ms = dynamic_int(&self.local.config, &self.local.metadata.image(), INTERVAL);
        let (schedule, now) = (&mut *self.points.schedule.lock(), Instant::now());
        if !takes_points {
            *schedule = Schedule::default();
            return false;
        }
        let has_aged = |(_, at): (u64, Instant)| (now - at).as_millis() as i64 >= interval_ms;
        let is_due =
            schedule.is_wanted || schedule.failures > 0 || schedule.succeeded.is_none_or(has_aged);
        is_due && schedule.retry_at.is_none_or(|at| at <= now)
    }

    /// Returns once the bucket has a point that was cut after the call.
    pub(super) async fn request_point(&self, limit: Duration) -> Result<()> {
        let asked = timeout(limit, self.ask_controller(NodeRequest::TakePoint, 2 * limit)).await;
        asked.unwrap_or_else(|_| {
            let obstacle = self.points.schedule.lock().obstacle.clone();
            Err(refusal(obstacle.unwrap_or_else(|| "a new one takes too long".to_owned())))
        })
    }

    async fn take_point(&self) -> Result<()> {
        let earlier = self.points.attempts.load(Relaxed);
        let stored = &mut *self.points.stored.lock().await;
        if !self.takes_points() {
            return if self.is_controller() { Ok(()) } else { Err(Code::NOT_CONTROLLER.into()) };
        }
        let (begun_at, failures) = {
            let (schedule, now) = (&mut *self.points.schedule.lock(), Instant::now());
            if schedule.succeeded.is_some_and(|(number, _)| number > earlier) {
                return Ok(());
            }
            schedule.is_wanted = false;
            schedule.due_since.get_or_insert(now);
            (now, schedule.failures)
        };

        let number = self.points.attempts.fetch_add(1, Relaxed) + 1;
        let pause_ms = (PAUSE_MIN_MS << failures.min(8)).min(PAUSE_MAX_MS);
        let result = self.attempt_point(stored, pause_ms).await;

        let schedule = &mut *self.points.schedule.lock();
        match &result {
            Ok(ms) => {
                let (succeeded, confirmed_ms) = (Some((number, begun_at)), Some(*ms));
                *schedule = Schedule {
                    succeeded,
                    confirmed_ms,
                    is_wanted: schedule.is_wanted,
                    ..Schedule::default()
                };
            }
            Err(error) => {
                tracing::debug!("a restore point has failed: {}", error.message());
                let backoff = (BACKOFF_MIN * (1 << failures.min(8))).min(BACKOFF_MAX);
                (schedule.failures, schedule.retry_at) =
                    (failures.saturating_add(1), Some(Instant::now() + backoff));
                schedule.obstacle = Some(error.message().to_owned());
            }
        }
        result.map(drop)
    }

    /// Returns the time of the cut.
    async fn attempt_point(&self, stored: &mut Option<Stored>, pause_ms: u64) -> Result<i64> {
        self.control_for_point().await?;
        let term = self.membership.cluster().and_then(|cluster| cluster.quorum.leader_term());
        // After a failed upload, the bucket may or may not have that point.
        let is_outdated = self.points.is_outdated.swap(false, Relaxed);
        let known = match stored.take().filter(|stored| stored.term == term && !is_outdated) {
            Some(known) => known,
            None => self.read_points(term).await?,
        };
        let known = stored.insert(known);

        let participants = self.participants(&self.local.metadata.image())?;
        let nodes: Vec<i32> = participants.by_node.keys().copied().collect();
        let id = self.local.rng.lock().next_u64();
        let result = async {
            let mut point = self.cut(id, participants, pause_ms).await?;
            let ms = point.ms;
            if known.newest.as_ref().is_none_or(|newest| newest.topics != point.topics) {
                // A restore takes the topics' settings from the snapshot.
                if known.audited_at.elapsed() >= self.audit_period() {
                    self.check_snapshot().await;
                    known.audited_at = Instant::now();
                }
                self.control_for_point().await?;
                let keep_ms = dynamic_int(
                    &self.local.config,
                    &self.local.metadata.image(),
                    DELETED_RETENTION,
                );
                known.newest = None;
                let keep_ms = if keep_ms < 0 { i64::MAX } else { keep_ms };
                known.points.upload(&self.store, &mut point, keep_ms).await?;
                known.newest = Some(point);
            }
            Ok(ms)
        };
        let result = result.await;

        // A node that misses this keeps its pins until the next point.
        let last =
            NodeRequest::Round(id, if result.is_ok() { Round::Commit } else { Round::Abort });
        join_all(nodes.iter().map(|node| self.ask(*node, last.clone(), ROUND_TIMEOUT))).await;
        stored.take_if(|known| result.is_err() && known.newest.is_none());
        result
    }

    fn audit_period(&self) -> Duration {
        let interval_ms = dynamic_int(&self.local.config, &self.local.metadata.image(), INTERVAL);
        Duration::from_millis(audit_period_ms(interval_ms) as u64)
    }

    async fn control_for_point(&self) -> Result<()> {
        self.control(true).await;
        let error = self.controller.error.lock().clone();
        if self.is_controller() {
            error.map_or(Ok(()), Err)
        } else {
            Err(Code::NOT_CONTROLLER.into())
        }
    }

    async fn read_points(&self, term: Option<u64>) -> Result<Stored> {
        let points = Points::list(&self.store).await?;
        let newest = points.read(&self.store, i64::MAX, &mut Vec::new()).await?;
        let newest = newest.filter(|point| Some(point.ms) == points.newest_ms());
        let confirmed_ms = &mut self.points.schedule.lock().confirmed_ms;
        *confirmed_ms = (*confirmed_ms).max(newest.as_ref().map(|point| point.ms));
        Ok(Stored { term, points, newest, audited_at: Instant::now() })
    }

    /// Makes the next attempt read the bucket's points again.
    pub(super) fn forget_points(&self) {
        self.points.is_outdated.store(true, Relaxed);
    }

    /// Runs the rounds, and returns once the archives have the point.
    async fn cut(
        &self,
        id: u64,
        participants: Participants,
        pause_ms: u64,
    ) -> Result<RestorePoint> {
        let nodes = &participants.by_node;
        let run = |round| {
            let request = NodeRequest::Round(id, round);
            try_join_all(
                nodes.keys().map(move |node| self.ask(*node, request.clone(), ROUND_TIMEOUT)),
            )
        };
        for round in
            [Round::Begin, Round::Pause { ms: pause_ms }, Round::CutProgress, Round::CutRecords]
        {
            run(round).await?;
        }
        let ms = self.local.clock.wall_ms();
        let resumed = run(Round::Resume).await?;

        let has_led = |(expected, response): (&BTreeSet<Leadership>, Response)| {
            expected.is_subset(&response.led.into_iter().collect())
        };
        if !nodes.values().zip(resumed).all(has_led)
            || self.participants(&self.local.metadata.image())? != participants
        {
            return Err(refusal("a partition has no leader yet, or the topics have just changed"));
        }

        let cuts = loop {
            let responses = run(Round::Poll).await?;
            let Some(partition) = responses.iter().find_map(|r| r.waits_for.as_ref()) else {
                break responses.into_iter().filter_map(|response| response.cuts).flatten();
            };
            let obstacle = format!("{partition} waits for its upload, or for an open transaction");
            self.points.schedule.lock().obstacle = Some(obstacle);
            if !self.is_controller() {
                return Err(Code::NOT_CONTROLLER.into());
            }
        };

        let mut topics = participants.topics.clone();
        for (topic, index, cut) in cuts {
            let topic = topics.get_mut(&topic).into_iter();
            topic.filter_map(|t| t.partitions.get_mut(index as usize)).for_each(|slot| *slot = cut);
        }
        Ok(RestorePoint { ms, topics })
    }

    fn participants(&self, image: &MetadataImage) -> Result<Participants> {
        if !is_settled(&self.local, image) {
            return Err(refusal("a topic has no archive yet"));
        }
        let mut all = Participants::default();
        for topic in image.topics() {
            let is_paused = || {
                topic_value(&self.local.config, image, Some(topic), "remote.log.copy.disable")
                    == "true"
            };
            let (id, archive) = (topic.id.to_string(), image.archive(topic.id));
            let included = archive.filter(|_| !is_paused()).map(|archive| archive.id.to_string());
            let takes_part = included.is_some() || &*topic.name == TRANSACTIONS_TOPIC;

            for (index, state) in (0..).zip(&topic.partitions) {
                if takes_part && state.leader < 0 {
                    return Err(refusal(format!("{}-{index} has no leader", topic.name)));
                } else if takes_part {
                    let leadership = (id.clone(), index, state.leader_epoch);
                    all.by_node.entry(state.leader).or_default().insert(leadership);
                } else if archive.is_some() && state.leader >= 0 {
                    // It releases its pins.
                    all.by_node.entry(state.leader).or_default();
                }
            }

            let count = if included.is_some() { topic.partitions.len() } else { 0 };
            let (name, partitions) = (topic.name.to_string(), vec![PartitionCut::default(); count]);
            all.topics.insert(id, TopicCut { name, archive: included, partitions });
        }
        Ok(all)
    }

    /// Uploads the last records and the schemas of these topics, so that they can be restored.
    pub async fn upload_before_deletion(&self, topics: &[DeleteTopic]) {
        let named: Vec<TopicId> = {
            let image = self.local.metadata.image();
            let id = |DeleteTopic { name, id }: &DeleteTopic| {
                name.as_deref().map_or(Some(*id), |name| Some(image.topic(name)?.id))
            };
            topics.iter().filter_map(id).collect()
        };
        if self.has_connection
            && self.is_controller()
            && let Err(error) = self.flush(&named).await
        {
            tracing::warn!(
                "the bucket may lack the last records of a deleted topic: {}",
                error.message()
            );
        }
    }

    /// Has the leaders upload all of these topics, unless they are state or are not tiered.
    pub(super) async fn flush(&self, topics: &[TopicId]) -> Result<()> {
        let upload = async {
            if !is_settled(&self.local, &self.local.metadata.image()) {
                self.control(false).await;
            }
            let (mut ids, mut nodes) = (Vec::new(), BTreeSet::new());
            {
                let image = self.local.metadata.image();
                let named = topics.iter().filter_map(|id| image.topic_by_id(*id));
                for topic in named
                    .filter(|t| image.archive(t.id).is_some() && Role::of(&t.name) == Role::Source)
                {
                    ids.push(topic.id.to_string());
                    nodes.extend(topic.partitions.iter().map(|state| state.leader));
                }
            }
            let flush =
                |node: &i32| self.ask(*node, NodeRequest::Flush(ids.clone()), FLUSH_TIMEOUT);
            join_all(nodes.iter().map(flush)).await.into_iter().try_for_each(|r| r.map(drop))
        };
        timeout(FLUSH_TIMEOUT, upload)
            .await
            .unwrap_or_else(|_| Err(refusal("the uploads take too long")))
    }

    pub(super) async fn ask_to_repair(
        &self,
        node: i32,
        topic: String,
        partition: i32,
        offsets: Vec<i64>,
    ) -> Result<()> {
        self.ask(node, NodeRequest::Repair(topic, partition, offsets), ROUND_TIMEOUT)
            .await
            .map(drop)
    }

    /// Handles the request of another node.
    pub async fn handle_node_request(&self, request: NodeRequest) -> Result<Vec<u8>> {
        self.handle_point(request).await.map(|response| to_json(&response))
    }

    async fn ask_controller(&self, request: NodeRequest, limit: Duration) -> Result<()> {
        let controller = match self.membership.cluster() {
            Some(cluster) => cluster.controller().ok_or(Code::NOT_CONTROLLER)?.node,
            None => self.local.node_id(),
        };
        self.ask(controller, request, limit).await.map(drop)
    }

    async fn ask(&self, node: i32, request: NodeRequest, limit: Duration) -> Result<Response> {
        let silence = |reason: &dyn std::fmt::Display| {
            refusal(format!("node {node} does not respond: {reason}"))
        };
        if node == self.local.node_id() {
            let handled = timeout(limit, self.handle_point(request)).await;
            return handled.map_err(|e| silence(&e))?;
        }

        let cluster = self.membership.cluster();
        let Some((cluster, to)) = cluster.and_then(|c| Some((c, c.address_of(node)?))) else {
            return Err(refusal("a partition has no leader"));
        };
        let sent =
            cluster.links.send_exclusive(RpcKind::Restore, &to, to_json(&request).into(), limit);
        let response = decode_result(&sent.await.map_err(|e| silence(&e))?).map_err(|error| {
            match error.code {
                Code::INVALID_REQUEST => refusal(format!("node {node} needs an upgrade")),
                _ => error,
            }
        })?;
        serde_json::from_slice(&response).map_err(|e| silence(&e))
    }
}

fn refusal(reason: impl Into<String>) -> Error {
    Error::new(Code::KAFKA_STORAGE_ERROR, reason.into())
}
