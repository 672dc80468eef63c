//! A node's side of a restore point: it pauses its markers, cuts the logs that it leads, and
//! uploads them.

use super::super::role::Role;
use super::super::term::Term;
use super::super::{MAY_HAVE_BUCKET, Tier};
use super::protocol::{Leadership, NodeRequest, Response, Round};
use super::refusal;
use futures_util::future::{BoxFuture, join_all, ready};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::{Instant, sleep};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::{Code, Result, TopicId};
use wellhead_state::image::TRANSACTIONS_TOPIC;

/// An attempt ends if its controller has been silent for this long.
const LEASE: Duration = Duration::from_secs(30);
/// Markers that take longer would make the pause fail, so it does not begin.
const DRAIN_TIMEOUT: Duration = Duration::from_secs(2);
const POLL_WAIT: Duration = Duration::from_millis(500);
const POLL_INTERVAL: Duration = Duration::from_millis(5);

/// What takes part in one attempt on this node.
pub(super) struct Attempt {
    id: u64,
    terms: Vec<Arc<Term>>,
    /// Their uploads are paused, so the point leaves them out.
    paused_terms: Vec<Arc<Term>>,
    coordinators: Vec<Leadership>,
}

impl Tier {
    pub(super) fn handle_point(&self, request: NodeRequest) -> BoxFuture<'_, Result<Response>> {
        if MAY_HAVE_BUCKET {
            Box::pin(self.dispatch(request))
        } else {
            Box::pin(ready(Err(refusal("this build has no tiered storage"))))
        }
    }

    async fn dispatch(&self, request: NodeRequest) -> Result<Response> {
        match request {
            NodeRequest::Round(id, round) => return self.handle_round(id, round).await,
            NodeRequest::WantPoint => self.want_point(),
            NodeRequest::TakePoint => self.take_point().await?,
            NodeRequest::Flush(topics) => {
                let mut terms = self.refresh_terms();
                terms.retain(|(_, topic, _)| topics.contains(&topic.id.to_string()));
                // A member may not have been admitted yet.
                let _ = self.confirm_fence().await;
                let flushed = join_all(terms.iter().map(|(term, ..)| term.flush(&self.local)));
                if flushed.await.contains(&false) {
                    return Err(refusal("a leader cannot use the bucket"));
                }
            }
            NodeRequest::Repair(topic, partition, offsets) => {
                let key = TopicId::parse(&topic).map(|id| (id, partition));
                let term = key.and_then(|key| self.terms.lock().get(&key).cloned());
                term.ok_or(Code::NOT_LEADER_OR_FOLLOWER)?.suspect(offsets);
            }
        }
        Ok(Response::default())
    }

    async fn handle_round(&self, id: u64, round: Round) -> Result<Response> {
        let gate = self.transactions.marker_gate();
        match round {
            Round::Begin => self.begin_attempt(id).await?,
            Round::Pause { ms } => {
                self.attempt(id)?;
                let deadline = Instant::now() + Duration::from_millis(ms);
                gate.close(deadline);
                if bugs::on(Bug::PointSplitsTransactions) {
                    gate.open();
                } else if !gate.drain(deadline).await {
                    return Err(refusal("transactions take too long to commit"));
                }
            }
            Round::CutProgress => {
                let is_progress =
                    |t: &&Arc<Term>| Role::of(t.partition.log.topic()) == Role::Progress;
                self.attempt(id)?
                    .terms
                    .iter()
                    .filter(is_progress)
                    .try_for_each(|term| term.cut())?;
            }
            Round::CutRecords => self.attempt(id)?.terms.iter().try_for_each(|term| term.cut())?,
            Round::Resume => return self.resume_markers(&*self.attempt(id)?),
            Round::Poll => return poll(&*self.attempt(id)?).await,
            Round::Commit => {
                let attempt = self.attempt(id)?;
                attempt.terms.iter().chain(&attempt.paused_terms).for_each(|t| t.commit_point());
                self.points.attempt.lock().take();
                self.has_work.notify_one();
            }
            Round::Abort => self.attempt(id).map(|_| self.abort_attempt())?,
        }
        Ok(Response::default())
    }

    async fn begin_attempt(&self, id: u64) -> Result<()> {
        self.abort_attempt();
        if !self.fence.is_confirmed() {
            return Err(refusal(format!(
                "node {} may not write to the bucket",
                self.local.node_id()
            )));
        }

        // A new coordinator completes its predecessor's markers, which must not be delayed.
        let coordinators = self.coordinators();
        if !self.local.stopping() {
            let mut partitions: Vec<i32> =
                coordinators.iter().map(|(_, index, _)| *index).collect();
            if !self.membership.is_member() {
                // It has loaded all that have records.
                self.transactions
                    .runtime
                    .with_shards(|all| partitions.retain(|p| all.contains_key(p)));
            }
            let loaded = self.transactions.load(&partitions).await;
            loaded.map_err(|code| {
                refusal(format!("a transaction coordinator is not ready: {code}"))
            })?;
        }
        if !self.transactions.marker_gate().drain(Instant::now() + DRAIN_TIMEOUT).await {
            return Err(refusal("a transaction cannot write its markers"));
        }

        self.abort_attempt();
        let is_paused =
            |t: &Arc<Term>| self.settings(&t.partition).is_none_or(|s| s.is_copy_disabled);
        let (paused_terms, terms): (Vec<_>, Vec<_>) =
            self.refresh_terms().into_iter().map(|(term, ..)| term).partition(is_paused);
        terms.iter().for_each(|term| term.begin_point());
        let attempt = Attempt { id, terms, paused_terms, coordinators };
        *self.points.attempt.lock() = Some((Arc::new(attempt), Instant::now()));
        Ok(())
    }

    fn resume_markers(&self, attempt: &Attempt) -> Result<Response> {
        let was_paused = self.transactions.marker_gate().open();
        self.has_work.notify_one();
        if !was_paused && !bugs::on(Bug::PointSplitsTransactions) {
            return Err(refusal("the nodes respond too slowly"));
        }

        let mut led = self.coordinators();
        led.retain(|leadership| attempt.coordinators.contains(leadership));
        for term in attempt.terms.iter().filter(|term| term.is_leader()) {
            let log = &term.partition.log;
            led.push((log.topic_id().to_string(), log.partition(), term.leader_epoch));
        }
        Ok(Response { led, ..Response::default() })
    }

    /// The partitions of the transaction log that this node leads.
    fn coordinators(&self) -> Vec<Leadership> {
        let image = self.local.metadata.image();
        let Some(topic) = image.topic(TRANSACTIONS_TOPIC) else { return Vec::new() };
        let led = (0..).zip(&topic.partitions).filter(|(_, p)| p.leader == self.local.node_id());
        led.map(|(index, state)| (topic.id.to_string(), index, state.leader_epoch)).collect()
    }

    /// Also renews its lease.
    fn attempt(&self, id: u64) -> Result<Arc<Attempt>> {
        match self.points.attempt.lock().as_mut().filter(|(attempt, _)| attempt.id == id) {
            Some((attempt, heard_at)) => {
                *heard_at = Instant::now();
                Ok(attempt.clone())
            }
            None => Err(refusal(format!("node {} has restarted", self.local.node_id()))),
        }
    }

    pub(in crate::tier) fn abort_silent_attempt(&self) {
        let heard_at = self.points.attempt.lock().as_ref().map(|(_, heard_at)| *heard_at);
        if heard_at.is_some_and(|at| at.elapsed() >= LEASE) {
            self.abort_attempt();
        }
    }

    fn abort_attempt(&self) {
        let attempt = self.points.attempt.lock().take();
        attempt.iter().flat_map(|(attempt, _)| &attempt.terms).for_each(|term| term.abort_point());
        self.transactions.marker_gate().open();
    }
}

async fn poll(attempt: &Attempt) -> Result<Response> {
    let (deadline, mut cuts) = (Instant::now() + POLL_WAIT, Vec::new());
    loop {
        // Each partition that is ready gets its pin at once, which ends its hold.
        let mut waits_for = None;
        for term in &attempt.terms {
            let log = &term.partition.log;
            match term.uploaded_cut().await? {
                Some(cut) => cuts.push((log.topic_id(), log.partition(), cut)),
                None => waits_for = Some(log),
            }
        }

        let Some(log) = waits_for else {
            let cuts = cuts.into_iter().map(|(id, index, cut)| (id.to_string(), index, cut));
            return Ok(Response { cuts: Some(cuts.collect()), ..Response::default() });
        };
        if Instant::now() >= deadline {
            let waits_for = Some(format!("{}-{}", log.topic(), log.partition()));
            return Ok(Response { waits_for, ..Response::default() });
        }
        cuts.clear();
        // Many partitions are checked less often.
        sleep(POLL_INTERVAL * (1 + attempt.terms.len() as u32 / 128)).await;
    }
}
