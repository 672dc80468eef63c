//! Probes the other members, for three purposes:
//! - After a start, their answers feed the election gate (`gate`).
//! - Followers probe the leader, so that it knows whether a majority can reach it. Raft's own
//!   messages prove only the outbound direction. This is KRaft's check-quorum (KIP-595).
//! - A member notices when the leader's history differs from what it has committed itself.
//!
//! A probe is a PreVote for term 0, which no candidate sends. Earlier releases answer it with
//! their vote and last log id, and send no probes.
//!
//! A leader that a majority cannot reach stops making changes after 1.5 s and resigns after 3 s. It
//! does not campaign again until a node reaches it. The only voter of two nodes cannot resign.

use super::apply::{Applier, Progress};
use super::gate::{Blocked, ElectionGate};
use super::leadership::Leadership;
use super::message::{Ballot, PeerStatus, Rejection, Request, RequestBody, Response};
use super::state_file::{StateFile, replace};
use super::types::{Metrics, StoredMembership, Types, Vote};
use super::validate;
use crate::damage::{REPAIR_MARKER, RESET_MARKER, under_repair};
use crate::{Blocking, Member, Peers, QuorumOptions, QuorumTiming};
use openraft::async_runtime::WatchReceiver;
use openraft::raft::{AppendEntriesRequest, VoteResponse};
use openraft::{Instant as _, Raft};
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use std::sync::Arc;
use std::time::Duration;
use tokio::task::JoinSet;
use tokio::time::{Instant, sleep};
use wellhead_base::bugs::{self, Bug};
use wellhead_base::env::Disk;

/// How often a lasting problem is logged.
const WARN_INTERVAL: Duration = Duration::from_secs(30);

pub(crate) struct Monitor {
    me: u64,
    raft: Raft<Types, Applier>,
    state_file: Arc<StateFile>,
    progress: Arc<Mutex<Progress>>,
    peers: Arc<dyn Peers>,
    disk: Arc<dyn Disk>,
    dir: PathBuf,
    blocking: Blocking,
    times: QuorumTiming,
    started: Instant,
    state: Mutex<State>,
}

#[derive(Default)]
struct State {
    /// None once this member has caught up with a leader.
    gate: Option<ElectionGate>,
    /// When each peer is probed next; None while a probe is in flight.
    next_probe: BTreeMap<u64, Option<Instant>>,
    /// When each peer last sent a request.
    inbound: BTreeMap<u64, Instant>,
    /// The peers whose release sends probes.
    probing: BTreeSet<u64>,
    /// The term that this member leads, and since when.
    leading: Option<(u64, Instant)>,
    /// It gave up the leadership as unreachable, and no request has arrived since.
    resigned: bool,
    /// The leader whose entries contradict what is committed here.
    contradicted_by: Option<Vote>,
    diverged: Option<String>,
}

/// Limits a repeated warning to one in [`WARN_INTERVAL`].
#[derive(Default)]
pub(crate) struct WarnLimit(Mutex<Option<Instant>>);

impl WarnLimit {
    pub fn due(&self) -> bool {
        let mut last = self.0.lock();
        let due = last.is_none_or(|at| at.elapsed() >= WARN_INTERVAL);
        if due {
            *last = Some(Instant::now());
        }
        due
    }
}

impl Monitor {
    pub fn new(
        o: &QuorumOptions,
        raft: Raft<Types, Applier>,
        state_file: Arc<StateFile>,
        progress: Arc<Mutex<Progress>>,
    ) -> Self {
        let grace = Duration::from_millis(2 * o.times.election_ms_max);
        let gate = ElectionGate::new(o.me.number(), grace, under_repair(&*o.disk, o.dir.path()));
        Self {
            me: o.me.number(),
            raft,
            state_file,
            progress,
            peers: o.peers.clone(),
            disk: o.disk.clone(),
            dir: o.dir.path().to_owned(),
            blocking: o.blocking,
            times: o.times,
            started: Instant::now(),
            state: Mutex::new(State { gate: Some(gate), ..State::default() }),
        }
    }

    /// Runs as long as the member does.
    pub async fn run(self: Arc<Self>, lead: Arc<Leadership>) {
        let (mut probes, warnings) = (JoinSet::new(), WarnLimit::default());
        let mut marked = self.repairing();
        loop {
            let mine = self.position();
            self.may_campaign();
            while probes.try_join_next().is_some() {}
            for peer in self.due_probes(&mine) {
                probes.spawn(self.clone().probe(peer));
            }
            if marked != self.repairing() && self.mark(REPAIR_MARKER, !marked).await {
                marked = !marked;
            }
            if self.must_resign(&mine) {
                tracing::warn!(
                    "a majority of the voters cannot connect to this node, although it reaches \
                     them: it resigns as the controller. Check its firewall and advertised address"
                );
                let _ = lead.transfer_leadership().await;
            }
            if self.progress.lock().bytes_since_snapshot >= self.times.snapshot_bytes {
                let _ = self.raft.trigger().snapshot().await;
            }
            let starting = self.started.elapsed() < 3 * self.election_timeout();
            if !starting
                && let Some(why) = self.blocked(&mine)
                && warnings.due()
            {
                tracing::warn!(
                    "this node does not stand for election as the controller: {why}. Start the \
                     other voters. If one of them is lost, or this node was the only voter, \
                     nothing proves that another copy is complete: stop all nodes and run \
                     `wellhead cluster recover --keep` on an intact one (docs/guides/recovery.md)"
                );
            }
            let hurry = starting && self.state.lock().gate.is_some();
            sleep(if hurry { self.election_timeout() / 60 } else { self.probe_interval() }).await;
        }
    }

    pub fn repairing(&self) -> bool {
        self.state.lock().gate.as_ref().is_some_and(|gate| gate.repairing)
    }

    pub fn diverged(&self) -> Option<String> {
        self.state.lock().diverged.clone()
    }

    pub fn on_contradiction(&self, leader: Vote) {
        self.state.lock().contradicted_by = Some(leader);
    }

    /// Updates the gate, and enables or disables openraft's election timer to match it.
    pub fn may_campaign(&self) -> bool {
        let mut state = self.state.lock();
        let mut admitted = true;
        if let Some(gate) = &mut state.gate {
            let mine = self.position();
            gate.learn_members(&mine.members);
            if gate.caught_up(&mine) {
                if gate.repairing {
                    tracing::info!("this node's copy of the cluster metadata is repaired");
                }
                state.gate = None;
            } else {
                admitted = gate.admits(mine.last, self.started.elapsed()).is_ok();
            }
        }
        let may = admitted && !state.resigned && state.diverged.is_none();
        // Each call of `elect` wakes openraft's core, and this runs for every request.
        let config = self.raft.runtime_config();
        if config.is_elect_enabled() != may {
            config.elect(may);
        }
        may
    }

    /// Answers a request that must not reach openraft.
    pub async fn intercept(&self, request: &Request) -> Option<Response> {
        {
            let mut state = self.state.lock();
            state.inbound.insert(request.from, Instant::now());
            state.resigned = false;
            if state.diverged.is_some() {
                return Some(Response::Rejected(Rejection::Stopped));
            }
        }
        let may_campaign = self.may_campaign();
        match &request.body {
            RequestBody::PreVote(probe) if probe.vote.leader_id.term == 0 => {
                self.state.lock().probing.insert(request.from);
                Some(Response::PeerStatus(self.position()))
            }
            RequestBody::Members(_, members) => {
                self.state.lock().gate.as_mut()?.learn_members(members);
                None
            }
            RequestBody::PreVote(ballot) => self.deny_vote(ballot, false),
            RequestBody::Vote(ballot) => self.deny_vote(ballot, true),
            RequestBody::TransferLeader(transfer) => (*transfer.to_node_id() == self.me
                && !may_campaign)
                .then_some(Response::Rejected(Rejection::Stopped)),
            RequestBody::Append(_) | RequestBody::SnapshotChunk(_) => {
                self.deny_leader(request).await.map(Response::Rejected)
            }
        }
    }

    /// Whether a majority has lately sent requests to this leader.
    pub fn reachable(&self) -> bool {
        self.reached_within(self.election_timeout())
    }

    /// The same within the last three probe intervals.
    pub fn probed_by_majority(&self) -> bool {
        self.reached_within(3 * self.probe_interval())
    }

    /// Whether this member leads, and a majority has answered it lately.
    pub fn has_lease(&self, m: &Metrics) -> bool {
        let alone = m.membership_config.membership().voter_ids().all(|id| id == self.me);
        let acked = m.last_quorum_acked.is_some_and(|at| at.elapsed() < self.election_timeout());
        m.state.is_leader() && (alone || acked)
    }

    pub fn position(&self) -> PeerStatus {
        let fingerprints = self.progress.lock().fingerprints.clone();
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        PeerStatus {
            vote: m.vote,
            last: self.raft.data_metrics().borrow_watched().last_log,
            committed: m.last_applied,
            leads: self.has_lease(&m),
            members: (*m.membership_config).clone(),
            fingerprints,
        }
    }

    fn deny_vote(&self, ballot: &Ballot, binding: bool) -> Option<Response> {
        let (mine, mut state) = (self.position(), self.state.lock());
        let gate = state.gate.as_mut()?;
        // A member becomes a voter only after it has the log.
        gate.repairing |= mine.last.is_none();
        match gate.admits(ballot.last_log_id, self.started.elapsed()) {
            Ok(()) if !(binding && gate.may_have_voted(&ballot.vote)) => None,
            Err(Blocked::MembersUnknown | Blocked::NoResponseFrom(_)) => {
                Some(Response::Rejected(Rejection::NeedsMembers))
            }
            _ => Some(Response::Vote(VoteResponse::new(mine.vote, mine.last, false))),
        }
    }

    async fn deny_leader(&self, request: &Request) -> Option<Rejection> {
        loop {
            {
                let mut state = self.state.lock();
                let gate = state.gate.as_mut()?;
                if gate.is_deposed(&request.body.vote()) {
                    return Some(Rejection::Stopped);
                }
                if gate.may_follow(self.started.elapsed()) {
                    if let RequestBody::Append(append) = &request.body {
                        gate.on_append(request.from, append.leader_commit);
                    }
                    break;
                }
                if gate.members.log_id().is_none() {
                    return Some(Rejection::NeedsMembers);
                }
            }
            sleep(self.election_timeout() / 150).await;
        }
        // Old entries may name this member as the sole voter, which would elect itself at once.
        self.may_campaign();
        self.diverged().map(|_| Rejection::Stopped)
    }

    /// A follower probes its leader, and a leader probes silent voters. Without a working leader,
    /// and while the gate is closed, a member probes all others.
    fn due_probes(&self, mine: &PeerStatus) -> Vec<Member> {
        let State { gate, next_probe, inbound, .. } = &mut *self.state.lock();
        let members = gate.as_ref().map_or(&mine.members, |gate| &gate.members).membership();
        let leader = mine.vote.leader_id.voted_for;
        let heard = |id| inbound.get(&id).is_some_and(|at| at.elapsed() < self.election_timeout());
        let wanted = |id: u64| match (gate.is_some(), mine.leads) {
            (true, _) => true,
            (_, true) => !heard(id) && members.voter_ids().any(|voter| voter == id),
            _ => id == leader || !heard(leader),
        };
        let now = Instant::now();
        members
            .nodes()
            .filter(|(id, _)| **id != self.me && wanted(**id))
            .filter(|(id, _)| {
                next_probe.entry(**id).or_insert(Some(now)).take_if(|at| *at <= now).is_some()
            })
            .map(|(_, member)| member.clone())
            .collect()
    }

    async fn probe(self: Arc<Self>, peer: Member) {
        let (id, before) = (peer.number(), self.position());
        let ballot = Ballot { vote: Vote::new(0, self.me), last_log_id: None, is_transfer: false };
        let body = RequestBody::PreVote(ballot);
        let request = Request { from: self.me, to: id, body }.encode();
        let response =
            self.peers.send(&peer, request, false, self.election_timeout() * 2 / 3).await;
        if response.as_ref().is_err_and(|e| e.kind() == io::ErrorKind::NotConnected) {
            // This node's own links are not up yet.
            self.state.lock().next_probe.remove(&id);
            return;
        }

        let theirs = match response.ok().and_then(|bytes| Response::decode(bytes).ok()) {
            Some(Response::PeerStatus(position)) => {
                self.state.lock().probing.insert(id);
                Some(position)
            }
            Some(Response::Vote(response)) => {
                self.state.lock().probing.remove(&id);
                Some(PeerStatus {
                    vote: response.vote,
                    last: response.last_log_id,
                    committed: None,
                    leads: false,
                    members: StoredMembership::default(),
                    fingerprints: BTreeMap::new(),
                })
            }
            _ => None,
        };

        if let Some(theirs) = &theirs {
            self.compare(&peer, &before, theirs).await;
            self.yield_to(theirs).await;
        }

        {
            let mut state = self.state.lock();
            state.next_probe.insert(id, Some(Instant::now() + self.probe_interval() / 2));
            if let Some(gate) = &mut state.gate {
                gate.on_probe(id, theirs, self.started.elapsed());
            }
        }
        self.may_campaign();
    }

    /// Looks for evidence that this member's disk went back in time, or that the leader's did.
    async fn compare(&self, peer: &Member, mine: &PeerStatus, theirs: &PeerStatus) {
        let contradicted = self.state.lock().contradicted_by == Some(theirs.vote);
        if validate::diverged(mine, theirs, contradicted) {
            self.mark(RESET_MARKER, true).await;
            self.state.lock().diverged = Some(format!(
                "its history has diverged from that of the controller, {peer}: voters that were \
                 restored from an older copy, or lagged, elected a controller without this node. \
                 Changes that only this node has are lost when it rejoins. To keep them instead, \
                 run `wellhead cluster recover` here before the next start"
            ));
        }
        let vote = &theirs.vote.leader_id;
        if vote.voted_for == self.me
            && self.state.lock().gate.is_some()
            && self.state_file.vote().is_none_or(|own| own.leader_id.term < vote.term)
            && let Some(gate) = &mut self.state.lock().gate
            && !std::mem::replace(&mut gate.repairing, true)
        {
            tracing::warn!(
                "this node's metadata is older than it was, as after a restore from a copy: {peer} \
                 voted for it in term {}. It fetches the rest from the other voters",
                vote.term
            );
        }
    }

    /// No heartbeat of its successor reaches a leader that has resigned, so the answer to a probe
    /// stands in for one.
    async fn yield_to(&self, peer: &PeerStatus) {
        let resigned = self.state.lock().resigned;
        let term = self.raft.metrics().borrow_watched().current_term;
        let PeerStatus { vote, leads, .. } = *peer;
        if resigned && leads && vote.committed && vote.leader_id.term > term {
            let heartbeat = AppendEntriesRequest {
                vote,
                prev_log_id: None,
                entries: Vec::new(),
                leader_commit: None,
            };
            let _ = self.raft.append_entries(heartbeat).await;
        }
    }

    fn must_resign(&self, mine: &PeerStatus) -> bool {
        let term = mine.vote.leader_id.term;
        {
            let leading = &mut self.state.lock().leading;
            leading.take_if(|(known, _)| !mine.leads || *known != term);
            if mine.leads {
                leading.get_or_insert((term, Instant::now()));
            }
        }
        !self.reached_within(2 * self.election_timeout())
            && !std::mem::replace(&mut self.state.lock().resigned, true)
    }

    fn reached_within(&self, window: Duration) -> bool {
        let members = self.raft.metrics().borrow_watched().membership_config.clone();
        let state = self.state.lock();
        let reached = |id: &&u64| {
            !state.probing.contains(id)
                || state.inbound.get(id).is_some_and(|at| at.elapsed() < window)
        };
        let majority =
            |voters: &BTreeSet<u64>| 2 * voters.iter().filter(reached).count() > voters.len();
        state.leading.is_none_or(|(_, since)| since.elapsed() < window)
            || members.membership().get_joint_config().iter().all(majority)
            || bugs::on(Bug::UnreachableControllerStays)
    }

    /// Why the gate is closed, for the log.
    fn blocked(&self, mine: &PeerStatus) -> Option<String> {
        let state = self.state.lock();
        let gate = state.gate.as_ref()?;
        let peer = |id| gate.members.membership().get_node(&id);
        Some(match gate.admits(mine.last, self.started.elapsed()).err()? {
            Blocked::MembersUnknown => gate
                .repairing
                .then(|| "it has no metadata, and no voter has contacted it".to_owned())?,
            Blocked::NoResponseFrom(id) => {
                format!("it has lost metadata, and {} does not answer", peer(id)?)
            }
            Blocked::Behind(id) => format!("its metadata is older than that of {}", peer(id)?),
        })
    }

    /// Creates or removes a marker file. Returns whether that worked.
    async fn mark(&self, marker: &'static str, present: bool) -> bool {
        let (disk, dir) = (self.disk.clone(), self.dir.clone());
        let write = move || {
            if present {
                return replace(&*disk, &dir, marker, &[]);
            }
            if disk.exists(&dir.join(marker)) {
                disk.remove_file(&dir.join(marker))?;
            }
            disk.sync_dir(&dir)
        };
        let written = self.blocking.run(write).await;
        written.inspect_err(|e| tracing::warn!("cannot update {marker}: {e}")).is_ok()
    }

    fn election_timeout(&self) -> Duration {
        Duration::from_millis(self.times.election_ms_max)
    }

    fn probe_interval(&self) -> Duration {
        Duration::from_millis(self.times.probe_ms).min(self.election_timeout() / 3)
    }
}
