//! Runs `state::controller` on the quorum's leader (Kafka's `QuorumController`): serializes
//! commands, commits their records, and detects failed brokers for failover.
//!
//! A command is decided only after all earlier ones are committed and applied. Each runs in its own
//! task, so that a caller cannot cancel it.

mod retire;

use super::Cluster;
use super::internal_topics::policy;
use super::manual_voters::ManualVoters;
use super::voters::VoterManager;
use crate::inter_broker::links::{Lane, LinkError, NodeAddress};
use crate::local::LocalNode;
use crate::metadata::encode_batch;
use retire::VoterRetirement;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::MutexGuard;
use tokio::time::timeout;
use wellhead_base::btree::CollectBTree;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_net::task::{AnyValue, Task};
use wellhead_quorum::{MetadataBatch, QuorumError};
use wellhead_state::controller::{Controller, DecisionContext};
use wellhead_state::image::{Decision, MetadataImage, Record};
use wellhead_wire::messages::ApiVersionsRequest;

const TICK: Duration = Duration::from_millis(250);
/// A leader with a majority hears from it within this time.
const MAJORITY_WAIT: Duration = Duration::from_secs(1);
/// A live process accepts a connection within this time.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// The controller's in-memory state for one Raft term.
pub struct ActiveController {
    pub term: u64,
    pub controller: Controller,
}

/// Boxed, so that the code that commits it is compiled once.
type Command = Box<
    dyn FnOnce(&mut Controller, DecisionContext, &MetadataImage, &mut Rng) -> Decision<AnyValue>
        + Send,
>;

fn stopping() -> Error {
    Error::new(Code::NOT_CONTROLLER, "this node is stopping")
}

fn quorum_error(reason: &QuorumError) -> Error {
    let code = match reason {
        QuorumError::Invalid(_) => Code::INVALID_REQUEST,
        QuorumError::NotLeader(_) | QuorumError::Unknown(_) | QuorumError::Stopped(_) => {
            Code::NOT_CONTROLLER
        }
    };
    Error::new(code, reason.to_string())
}

impl Cluster {
    /// Runs `command` on the current image, and returns its response once its records are committed
    /// and applied. NOT_CONTROLLER may also mean that leadership was lost midway, and the command
    /// may then have been applied.
    pub async fn decide<R: Send + 'static, F>(self: &Arc<Self>, command: F) -> Result<R>
    where
        F: FnOnce(&mut Controller, DecisionContext, &MetadataImage, &mut Rng) -> Decision<R>
            + Send
            + 'static,
    {
        let command: Command = Box::new(|controller, at, image, rng| {
            command(controller, at, image, rng).map(AnyValue::new)
        });
        self.decide_boxed(command).await.map(AnyValue::downcast)
    }

    async fn decide_boxed(self: &Arc<Self>, command: Command) -> Result<AnyValue> {
        let local = self.local.upgrade().ok_or_else(stopping)?;
        let cluster = self.clone();
        let task = Task::spawn_on(&local.runtime, async move { cluster.decide_now(command).await });
        task.await.unwrap_or_else(|_| Err(stopping()))
    }

    /// Fails without a majority: the previous command may never finish, and queued ones would run
    /// long after their callers have timed out.
    async fn lock_controller(&self) -> Result<MutexGuard<'_, Option<ActiveController>>> {
        let none = || {
            // The CLI of release 0.5.0 and earlier matches the end of this message.
            let reason = "a majority of the voters is unreachable: the cluster takes no changes";
            Err(Error::new(Code::NOT_CONTROLLER, reason))
        };
        let mut turn = std::pin::pin!(self.active_controller.lock());
        let lead = loop {
            match timeout(TICK, &mut turn).await {
                Ok(lead) => break lead,
                Err(_) if self.lost_majority() => return none(),
                Err(_) => {}
            }
        };
        // A new leader has not heard from its followers yet.
        let _ = timeout(MAJORITY_WAIT, self.wait_for_majority()).await;
        if self.lost_majority() { none() } else { Ok(lead) }
    }
    /// Whether this node believes it is the controller but cannot reach a majority.
    pub(crate) fn lost_majority(&self) -> bool {
        self.is_controller() && !self.quorum.has_majority()
    }
    async fn wait_for_majority(&self) {
        while self.lost_majority() {
            tokio::time::sleep(MAJORITY_WAIT / 20).await;
        }
    }

    async fn decide_now(&self, command: Command) -> Result<AnyValue> {
        let mut lead = self.lock_controller().await?;
        let Some(term) = self.quorum.leader_term() else {
            *lead = None;
            return Err(quorum_error(&QuorumError::NotLeader(self.quorum.leader())));
        };

        let local = self.local.upgrade().ok_or_else(stopping)?;
        let (batch, offset, response) = {
            let image = local.metadata.image();
            let now_ms = local.clock.mono_ms();
            let known = lead.take().filter(|l| l.term == term);
            let begin = || ActiveController {
                term,
                controller: Controller::new(
                    now_ms,
                    local.config.int("broker.session.timeout.ms").max(100),
                    &image,
                ),
            };
            let controller = &mut lead.insert(known.unwrap_or_else(begin)).controller;

            // An empty log starts with a bootstrap record.
            let first = image.first_record();
            let end = local.metadata.log_state().map_err(Error::code)?.log_end;
            let offset = end + i64::from(first.is_some());
            let Decision { records, response } = command(
                controller,
                DecisionContext { now_ms, offset },
                &image,
                &mut local.rng.lock(),
            );

            if records.is_empty() {
                return Ok(response);
            }
            let records: Vec<Record> = first.into_iter().chain(records).collect();
            (encode_batch(&records, 0, local.clock.wall_ms()), end, response)
        };

        let committed = match batch.and_then(|b| {
            MetadataBatch::new(b.into()).map_err(|reason| Error::new(Code::INVALID_REQUEST, reason))
        }) {
            Ok(batch) => {
                self.quorum.propose_in(term, batch).await.map_err(|reason| quorum_error(&reason))
            }
            Err(e) => Err(e),
        };
        // The in-memory state assumed that the records would commit.
        let committed = committed.inspect_err(|_| *lead = None)?;

        if committed.offset != offset {
            *lead = None;
            tracing::error!(
                offset,
                committed = committed.offset,
                "a metadata command was committed at an unexpected offset"
            );
            return Err(Error::new(
                Code::UNKNOWN_SERVER_ERROR,
                "the metadata log changed outside the controller",
            ));
        }
        Ok(response)
    }

    /// Drives the controller's timers while this node leads: session expiry, voter changes and
    /// preferred leader elections.
    pub fn spawn_controller_ticks(self: &Arc<Self>) -> Task<()> {
        let cluster = Arc::downgrade(self);
        Task::spawn(async move {
            let (mut term, mut voters) = (None, VoterManager::default());
            let mut retirement = VoterRetirement::default();
            while let Some(cluster) = cluster.upgrade() {
                let now = cluster.quorum.leader_term();
                if now.is_some() {
                    if now != term {
                        voters = VoterManager::default();
                    }
                    cluster.tick(now != term, &mut voters, &mut retirement).await;
                }
                term = now;
                let quorum = cluster.quorum.clone();
                drop(cluster);
                // An election triggers a tick immediately.
                if let Ok(Err(_)) = timeout(TICK, quorum.leadership_changed(term)).await {
                    return;
                }
            }
        })
    }

    /// The first tick of a term probes all brokers, since some may have died with the previous
    /// controller.
    async fn tick(
        self: &Arc<Self>,
        new_term: bool,
        voters: &mut VoterManager,
        retirement: &mut VoterRetirement,
    ) {
        let Some(local) = self.local.upgrade() else { return };
        voters.update_racks(&local.metadata.image());
        let policy = policy(&local.config, &local.metadata.image());
        let (now_ms, absence_max_ms) =
            (local.clock.mono_ms(), local.config.int("wellhead.voter.absence.max.ms"));
        let voters_wanted = usize::try_from(local.config.int("wellhead.voters")).unwrap_or(1);
        drop(local);

        // Missing heartbeats say nothing about the brokers while this node is unreachable.
        let reachable = self.quorum.probed_by_majority();
        let expired = voters.expired.clone();
        let decided = self.decide(move |controller, at, image, _| {
            let active: BTreeSet<i32> =
                image.nodes().filter(|b| b.active()).map(|b| b.id).collect_btree();
            let silent = controller.brokers_to_probe(at.now_ms, image);
            let suspects = if new_term { active.iter().copied().collect() } else { silent };

            let mut records = Vec::new();
            if reachable && at.now_ms >= controller.wake_at() {
                records = controller.on_time(at, image).records;
            }
            if records.is_empty() {
                records = controller.reconcile(at, image, &policy);
            }

            let mut manual = ManualVoters::read(image);
            if manual.take_if(|choice| choice.is_obsolete(image, voters_wanted, &expired)).is_some()
            {
                tracing::warn!(
                    "the operator's choice of voters is obsolete, so the controller chooses"
                );
                records.push(ManualVoters::record(None));
            }
            Decision {
                records,
                response: (suspects, active, image.decommissioning_nodes(), manual),
            }
        });

        match decided.await {
            Ok((suspects, mut active, leaving, manual)) => {
                for id in suspects {
                    let cluster = self.clone();
                    Task::spawn(async move { cluster.probe_node(id).await });
                }

                active.retain(|id| !leaving.contains(id));
                let status = self.quorum.status();
                let staying = status.members().filter(|m| !leaving.contains(&m.node_id));
                let voters_wanted = voters_wanted.min(staying.count());
                if !retirement.step(&self.quorum, &leaving, &active, voters_wanted) {
                    voters.reconcile(
                        &self.quorum,
                        now_ms,
                        absence_max_ms,
                        voters_wanted,
                        &active,
                        manual,
                    );
                }
            }
            Err(e) if e.code == Code::NOT_CONTROLLER => {}
            Err(e) => tracing::warn!("the controller's periodic work failed: {e}"),
        }
    }

    /// Fast failover: probes a node that has disconnected or is silent. If it refuses connections,
    /// its process is dead, and its session need not expire first. The controller fences it; if it
    /// was the controller, an election starts.
    pub async fn probe_node(self: &Arc<Self>, id: i32) {
        let leader = self.quorum.leader().filter(|l| l.node_id == id);
        let leads = self.quorum.leader_term().is_some();
        if id == self.node_id {
            return;
        }
        let registered = |local: Arc<LocalNode>| {
            local.metadata.image().node(id).map(|b| (NodeAddress::of_broker(b), b.epoch, b.fenced))
        };
        let Some((address, epoch, fenced)) = self.local.upgrade().and_then(registered) else {
            return;
        };
        if leads && fenced {
            return;
        }
        let Some(reason) = self.connection_refused(&address).await else {
            return self.clear_suspicion(id);
        };
        if let Some(leader) = leader.filter(|_| !leads) {
            tracing::debug!("the controller, node {id}, is down: {reason}");
            // Fails if a new leader has already been elected.
            let _ = self.quorum.report_dead_leader(&leader).await;
            return;
        }
        if !leads {
            return;
        }
        let died = self.decide(move |controller, _, image, _| {
            let decision = controller.on_broker_exit(image, id, epoch);
            // Each closed connection triggers a probe; only the first one logs.
            if !decision.records.is_empty() {
                tracing::warn!("broker {id} is down: {reason}");
            }
            decision
        });
        // If leadership was lost, the next controller probes the node.
        let _ = died.await;
    }

    /// The error message, if all of the node's addresses refuse connections.
    pub(super) async fn connection_refused(&self, address: &NodeAddress) -> Option<String> {
        // The first attempt may only find the old connection closed.
        for _ in 0..2 {
            match self
                .links
                .request(address, Lane::Control, &ApiVersionsRequest::default(), 0, PROBE_TIMEOUT)
                .await
            {
                Err(LinkError::Lost(_)) => {}
                Err(LinkError::Refused(reason)) => return Some(reason),
                Ok(_) | Err(LinkError::Authentication(_)) => return None,
            }
        }
        None
    }
}

#[cfg(test)]
mod tests;
