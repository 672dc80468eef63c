//! The controller's shell: brings time and the image to `state::controller`, has the quorum commit
//! what it decides, and answers. Owns: the order of commands while this node leads the quorum, and
//! how a dead broker is noticed. Does not own: what is decided, how voters agree, connections.
//!
//! Invariant: a command is decided only once all before it is committed and in the image here. So
//! it runs as a task of its own, which a caller that goes away does not end.

mod retire;

use super::Cluster;
use super::internal_topics::policy;
use super::voters::VoterManager;
use crate::inter_broker::links::{Lane, LinkError, NodeAddress};
use crate::local::LocalNode;
use crate::metadata::encode_batch;
use retire::VoterRetirement;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use tokio::sync::MutexGuard;
use tokio::task::JoinHandle;
use tokio::time::timeout;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_quorum::{MetadataBatch, QuorumError};
use wellhead_state::controller::{Controller, DecisionContext};
use wellhead_state::image::{Decision, MetadataImage, Record};
use wellhead_wire::messages::ApiVersionsRequest;

/// How often the controller is given its time.
const TICK: Duration = Duration::from_millis(250);
/// A leader that a majority follows is answered within this time.
const MAJORITY_WAIT: Duration = Duration::from_secs(1);
/// A process that runs takes a connection within this time.
const PROBE_TIMEOUT: Duration = Duration::from_secs(1);

/// What this node knows and others do not, while it leads the quorum.
pub struct ActiveController {
    /// The quorum's term in which it began to lead.
    pub term: u64,
    pub controller: Controller,
}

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
    /// Decides on the image as it is, has the records committed, and gives the response once they
    /// are in the image here. NOT_CONTROLLER where another node leads, also when the lead is lost
    /// on the way: what was asked may then have been done.
    pub async fn decide<R: Send + 'static>(
        self: &Arc<Self>,
        command: impl FnOnce(&mut Controller, DecisionContext, &MetadataImage, &mut Rng) -> Decision<R>
        + Send
        + 'static,
    ) -> Result<R> {
        let local = self.local.upgrade().ok_or_else(stopping)?;
        let cluster = self.clone();
        let task = local.runtime.spawn(async move { cluster.decide_now(command).await });
        task.await.unwrap_or_else(|_| Err(stopping()))
    }

    /// The next command's turn. Where no majority answers any more the one before it may never end,
    /// and what waited for that would be done when its caller has long given up.
    async fn lock_controller(&self) -> Result<MutexGuard<'_, Option<ActiveController>>> {
        let none = || {
            let reason = "too few of the nodes that decide about topics and leaders are up: the \
                       cluster takes no changes";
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
        // One that has just begun hears of the others in a moment.
        let _ = timeout(MAJORITY_WAIT, self.wait_for_majority()).await;
        if self.lost_majority() { none() } else { Ok(lead) }
    }
    /// Whether this node leads the quorum as far as it knows, and no majority answers it.
    pub(crate) fn lost_majority(&self) -> bool {
        self.is_controller() && !self.quorum.has_majority()
    }
    async fn wait_for_majority(&self) {
        while self.lost_majority() {
            tokio::time::sleep(MAJORITY_WAIT / 20).await;
        }
    }

    async fn decide_now<R>(
        &self,
        command: impl FnOnce(&mut Controller, DecisionContext, &MetadataImage, &mut Rng) -> Decision<R>,
    ) -> Result<R> {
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
            // A log without records begins with one that nobody decides.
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
        // What the controller noted beside records that do not count does not count either.
        let committed = committed.inspect_err(|_| *lead = None)?;
        if committed.offset != offset {
            *lead = None;
            tracing::error!(
                offset,
                committed = committed.offset,
                "a metadata command is not where it was decided to be"
            );
            return Err(Error::new(Code::UNKNOWN, "the metadata log grew beside its controller"));
        }
        Ok(response)
    }

    /// Gives the controller its time for as long as the task lives: sessions that are over, brokers
    /// that have ended, voters, preferred leaders. Nothing happens while another node leads.
    pub fn spawn_controller_ticks(self: &Arc<Self>) -> JoinHandle<()> {
        let cluster = Arc::downgrade(self);
        tokio::spawn(async move {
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
                // The next one is due at once when this node begins to lead.
                if let Ok(Err(_)) = timeout(TICK, quorum.leadership_changed(term)).await {
                    return;
                }
            }
        })
    }

    /// `begun`: this is the first one of a term. The earlier controller may have ended together
    /// with other nodes, and nobody waits for the sessions of those whose processes are gone.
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
        let decided = self.decide(move |controller, at, image, _| {
            let active: BTreeSet<i32> =
                image.nodes().filter(|b| b.active()).map(|b| b.id).collect();
            let silent = controller.brokers_to_probe(at.now_ms, image);
            let suspects = if new_term { active.iter().copied().collect() } else { silent };
            let mut records = Vec::new();
            if reachable && at.now_ms >= controller.wake_at() {
                records = controller.on_time(at, image).records;
            }
            if records.is_empty() {
                records = controller.reconcile(at, image, &policy);
            }
            Decision { records, response: (suspects, active, image.decommissioning_nodes()) }
        });
        match decided.await {
            Ok((suspects, mut active, leaving)) => {
                for id in suspects {
                    let cluster = self.clone();
                    tokio::spawn(async move { cluster.probe_node(id).await });
                }
                active.retain(|id| !leaving.contains(id));
                let status = self.quorum.status();
                let staying = status.members().filter(|m| !leaving.contains(&m.node_id));
                let voters_wanted = voters_wanted.min(staying.count());
                if !retirement.step(&self.quorum, &leaving, &active, voters_wanted) {
                    voters.reconcile(&self.quorum, now_ms, absence_max_ms, voters_wanted, &active);
                }
            }
            Err(e) if e.code == Code::NOT_CONTROLLER => {}
            Err(e) => tracing::warn!("what follows from silent brokers could not be decided: {e}"),
        }
    }

    /// A connection with this node broke, or it is silent: if its process has ended, which is so
    /// when nobody listens where it registered, nobody waits for its session. The controller fences
    /// it; the others elect a controller, if it was that.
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
            tracing::debug!("node {id}, the controller, has ended: {reason}");
            // Where that comes too late another one leads already.
            let _ = self.quorum.report_dead_leader(&leader).await;
            return;
        }
        if !leads {
            return;
        }
        let died = self.decide(move |controller, _, image, _| {
            let decision = controller.on_broker_exit(image, id, epoch);
            // Each of its connections is a reason to look.
            if !decision.records.is_empty() {
                tracing::warn!("broker {id} has ended: {reason}");
            }
            decision
        });
        // Where the lead was lost meanwhile, the next controller looks after it.
        let _ = died.await;
    }

    /// Why it is certain that nobody listens there; None where it is not.
    pub(super) async fn connection_refused(&self, address: &NodeAddress) -> Option<String> {
        // The first try may only find that the old connection has ended.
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
