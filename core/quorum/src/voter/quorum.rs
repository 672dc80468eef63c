//! The public API, startup and shutdown of a voter or learner.
//!
//! Public methods return boxed futures. An `async fn` is compiled in each crate that polls it,
//! together with all of openraft that it reaches.

use super::apply::Applier;
use super::checkpoint::Checkpoints;
use super::codec::check_member;
use super::leadership::Leadership;
use super::monitor::Monitor;
use super::network::NetworkFactory;
use super::raft_log::{RaftLog, io};
use super::receiver::Receiver;
use super::reserve::DiskReserve;
use super::runtime::Tokio;
use super::scrub::Scrubber;
use super::state_file::{SnapshotBase, StateFile};
use super::types::{
    Membership, Metrics, MetricsReceiver, Seeded, StoredMembership, Types, Vote, log_id,
    to_quorum_error,
};
use crate::damage::REPAIR_MARKER;
use crate::members::Member;
use crate::status::QuorumStatus;
use crate::{
    Checkpoint, CommittedBatch, MetadataBatch, Propose, QuorumError, QuorumOptions, QuorumTiming,
};
use bytes::Bytes;
use futures_core::future::BoxFuture;
use openraft::async_runtime::{AsyncRuntime, WatchReceiver};
use openraft::errors::{ClientWriteError, ForwardReason, RaftError};
use openraft::impls::ProgressResponder;
use openraft::{Config, Raft, SnapshotPolicy};
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::sync::atomic::Ordering;
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use tokio::task::JoinHandle;
use tokio::time::Instant;
use wellhead_base::bugs::{self, Bug};

/// A running voter, or a learner: a node that gets the log and does not vote.
pub struct Quorum {
    me: Member,
    raft: Raft<Types, Applier>,
    receiver: Receiver,
    leadership: Arc<Leadership>,
    monitor: Arc<Monitor>,
    tasks: [JoinHandle<()>; 2],
    reserve: Arc<DiskReserve>,
    scrubber: Scrubber,
    times: QuorumTiming,
}

impl Drop for Quorum {
    fn drop(&mut self) {
        self.reserve.close();
        self.tasks.iter().for_each(JoinHandle::abort);
    }
}

fn checkpoints(o: &QuorumOptions, state_file: &Arc<StateFile>) -> Arc<Checkpoints> {
    Arc::new(Checkpoints {
        disk: o.disk.clone(),
        clock: o.clock.clone(),
        state_file: state_file.clone(),
        log: o.metadata.clone(),
        dir: o.dir.path().to_owned(),
        install_lock: parking_lot::Mutex::default(),
        damaged: false.into(),
    })
}

impl Quorum {
    /// Succeeds, because this build has cluster support.
    pub fn check_supported() -> io::Result<()> {
        Ok(())
    }

    /// Durably bootstraps a single-voter quorum from the metadata that `image` has replayed. The
    /// first term follows the log's latest epoch. When taking over from other controllers, `from`
    /// is their next offset and last epoch. Idempotent. Blocks on the disk.
    pub fn begin(o: &QuorumOptions, from: Option<(i64, i32)>) -> io::Result<()> {
        let state_file = Arc::new(StateFile::open(o.disk.clone(), o.dir.path())?);
        let persisted = state_file.get();
        if persisted.base.is_some() {
            return Ok(());
        }
        if persisted.vote.is_some() && persisted.purged.is_none() {
            return Err(io::Error::other("this node is joining a cluster and cannot begin one"));
        }
        Self::bootstrap(o, &state_file, from, &o.image.snapshot().map_err(io::Error::other)?)
    }

    /// Begins a new quorum from a snapshot, after [`Self::quarantine`]. Blocks on the disk.
    pub fn begin_recovered(o: &QuorumOptions, from: (i64, i32), snapshot: &[u8]) -> io::Result<()> {
        let state_file = Arc::new(StateFile::open(o.disk.clone(), o.dir.path())?);
        Self::bootstrap(o, &state_file, Some(from), snapshot)?;
        o.disk.remove_file(&o.dir.path().join(REPAIR_MARKER))?;
        o.disk.sync_dir(o.dir.path())
    }

    fn bootstrap(
        o: &QuorumOptions,
        state_file: &Arc<StateFile>,
        from: Option<(i64, i32)>,
        snapshot: &[u8],
    ) -> io::Result<()> {
        check_member(&o.me).map_err(io::Error::other)?;
        o.metadata.flush().map_err(io)?;
        let epoch = from.map_or_else(|| o.metadata.latest_epoch().unwrap_or(0), |f| f.1).max(0);
        let first = log_id(epoch as u64, 0);
        let number = o.me.number();
        let members = Membership::new(
            vec![BTreeSet::from([number])],
            BTreeMap::from([(number, o.me.clone())]),
        )
        .map_err(io::Error::other)?;
        let offset = from
            .map_or_else(|| o.metadata.offsets().map(|l| l.log_end), |f| Ok(f.0))
            .map_err(io)?;
        let base = SnapshotBase {
            last: first,
            membership: StoredMembership::new(Some(first), members),
            offset,
            epoch,
        };
        // Entry 0 is purged, so a joining node gets the snapshot first.
        checkpoints(o, state_file).install_with(base, snapshot, |k| {
            (k.purged, k.vote) = (Some(first), Some(Vote::new(epoch as u64, number)));
        })
    }

    /// Starts the member from its directory. Without prior state or [`Self::begin`], it waits until
    /// a leader adds it ([`Self::add`]).
    pub fn open(o: QuorumOptions) -> BoxFuture<'static, io::Result<Self>> {
        Box::pin(Self::start(o))
    }

    async fn start(o: QuorumOptions) -> io::Result<Self> {
        let me = o.me.number();
        let state_file = Arc::new(StateFile::open(o.disk.clone(), o.dir.path())?);
        if state_file.get().base.is_none() && o.metadata.offsets().map_err(io)?.log_end > 0 {
            return Err(io::Error::other(format!(
                "{} has metadata of its own: join with an empty directory, or begin a cluster with \
                 this one",
                o.dir.path().display()
            )));
        }

        let checkpoints = checkpoints(&o, &state_file);
        let (dir, disk, clock, image, blocking) =
            (o.dir.clone(), o.disk.clone(), o.clock.clone(), o.image.clone(), o.blocking);
        let (votes, snapshots) = (state_file.clone(), checkpoints.clone());
        let work = move || {
            let reserve = DiskReserve::open(disk, &dir, blocking);
            let entries = RaftLog::open(&dir, state_file, clock, blocking, reserve.clone())?;
            let applier = Applier::open(checkpoints, &entries, image, blocking, reserve.clone())?;
            Ok((entries, applier, reserve))
        };
        let (entries, applier, reserve) = blocking.run(work).await?;

        let config = config(&o.times)?;
        let (contact_timeout, append_timeout) = (
            Duration::from_millis(o.times.election_ms_max),
            Duration::from_millis(o.times.disk_ms),
        );
        let mine = Arc::new(OnceLock::new());
        let links =
            NetworkFactory { me, peers: o.peers.clone(), append_timeout, metrics: mine.clone() };

        let progress = applier.progress.clone();
        let started = Raft::new(me, Arc::new(config), links, entries.clone(), applier);
        let raft = Seeded::scope(o.seed, started).await.map_err(io::Error::other)?;
        // The first metrics are empty, which the monitor would take for a lost log.
        raft.with_raft_state(|_| ()).await.map_err(io::Error::other)?;
        let _ = mine.set(raft.metrics());

        let leadership = Arc::new(Leadership {
            raft: raft.clone(),
            contact_timeout,
            heartbeat_interval: Duration::from_millis(o.times.heartbeat_ms),
            sync_timeout: append_timeout,
            change_lock: tokio::sync::Mutex::default(),
        });
        let monitor = Arc::new(Monitor::new(&o, raft.clone(), votes, progress));
        let tasks = [
            Tokio::spawn(leadership.clone().run(entries.clone(), o.clock)),
            Tokio::spawn(monitor.clone().run(leadership.clone())),
        ];

        Ok(Self {
            me: o.me,
            scrubber: Scrubber {
                raft: raft.clone(),
                checkpoints: snapshots,
                dir: o.dir,
                image: o.image,
                blocking,
            },
            receiver: Receiver::new(me, raft.clone(), entries, monitor.clone()),
            raft,
            leadership,
            monitor,
            tasks,
            reserve,
            times: o.times,
        })
    }

    /// Handles a peer's request and returns the response. Not cancel-safe: spawn it as a task.
    pub fn receive(&self, request: Bytes) -> BoxFuture<'_, Bytes> {
        Box::pin(self.receiver.receive(request))
    }

    pub fn me(&self) -> &Member {
        &self.me
    }

    pub fn status(&self) -> QuorumStatus {
        self.status_of(&mut self.raft.metrics())
    }

    /// Waits until [`Self::status`] differs from `seen`. Fails if the member has stopped.
    pub fn changed<'a>(
        &'a self,
        seen: &'a QuorumStatus,
    ) -> BoxFuture<'a, Result<QuorumStatus, QuorumError>> {
        Box::pin(async move {
            let mut metrics = self.raft.metrics();
            loop {
                let now = self.status_of(&mut metrics);
                if now != *seen {
                    return Ok(now);
                }
                metrics.changed().await.map_err(|_| ended())?;
            }
        })
    }

    /// The node that leads, as far as this one knows.
    pub fn leader(&self) -> Option<Member> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        m.membership_config.membership().get_node(&m.current_leader?).cloned()
    }

    /// The term that this voter leads, once it has applied all earlier commits. Read it before
    /// deciding on the image, and pass it to [`Self::propose_in`], one decision at a time.
    pub fn leader_term(&self) -> Option<u64> {
        let metrics = self.raft.metrics();
        let m = metrics.borrow_watched();
        // A leader begins with an entry of its own, behind all that was committed.
        let all_here = m.last_applied.is_some_and(|l| l.leader_id.term == m.current_term)
            || bugs::on(Bug::LeadsTooEarly);
        (m.state.is_leader() && all_here && m.running_state.is_ok()).then_some(m.current_term)
    }

    /// Waits until [`Self::leader_term`] differs from `seen`. Fails if the member has stopped.
    pub fn leader_term_changed(
        &self,
        seen: Option<u64>,
    ) -> BoxFuture<'_, Result<Option<u64>, QuorumError>> {
        Box::pin(async move {
            let mut metrics = self.raft.metrics();
            loop {
                metrics.borrow_and_update();
                let now = self.leader_term();
                if now != seen {
                    return Ok(now);
                }
                metrics.changed().await.map_err(|_| ended())?;
            }
        })
    }

    /// Like [`Propose::propose`], but fails with [`QuorumError::NotLeader`] once `term` is over,
    /// even after re-election. Dropping the future does not cancel the proposal; make no further
    /// decision until it is applied.
    pub fn propose_in(
        &self,
        term: u64,
        batch: MetadataBatch,
    ) -> BoxFuture<'_, Result<CommittedBatch, QuorumError>> {
        Box::pin(self.write(batch, Some(term)))
    }

    async fn write(
        &self,
        batch: MetadataBatch,
        term: Option<u64>,
    ) -> Result<CommittedBatch, QuorumError> {
        let patience = Instant::now() + Duration::from_millis(2 * self.times.election_ms_max);
        loop {
            let (responder, response) = ProgressResponder::complete_only();
            let mut request = self.raft.write(batch.clone()).responder(responder);
            if let Some(term) = term.filter(|_| !bugs::on(Bug::LeadsTooEarly)) {
                request = request.with_leader(term);
            }
            request.await.map_err(|e| QuorumError::Stopped(e.to_string()))?;
            match response.await.map_err(|_| ended())? {
                Ok(written) => return Ok(written.data),
                // Nothing was written, and the lease is usually renewed soon.
                Err(ClientWriteError::ForwardToLeader(f))
                    if f.reason == ForwardReason::LeaseExpired && Instant::now() < patience =>
                {
                    tokio::time::sleep(Duration::from_millis(self.times.heartbeat_ms)).await;
                }
                Err(e) => return Err(to_quorum_error(RaftError::APIError(e))),
            }
        }
    }

    /// Adds a learner, replacing one with the same node id, or updates a member's addresses.
    /// Returns once committed. All membership changes are idempotent and must run on the leader.
    pub fn add(&self, member: Member) -> BoxFuture<'_, Result<(), QuorumError>> {
        Box::pin(self.leadership.add(member))
    }

    /// Makes these members the voters, all at once, and the others learners.
    /// Waits until newcomers have the log. A member whose node votes with another directory now is
    /// removed.
    pub fn set_voters(&self, voters: Vec<Member>) -> BoxFuture<'_, Result<(), QuorumError>> {
        Box::pin(async move { self.leadership.change(&voters).await })
    }

    /// Removes the member with this directory id. The member is not notified.
    pub fn remove<'a>(&'a self, member: &'a Member) -> BoxFuture<'a, Result<(), QuorumError>> {
        Box::pin(self.leadership.remove(member.number()))
    }

    /// Transfers the leadership to the most up-to-date voter, if any, for a graceful shutdown.
    pub fn transfer_leadership(&self) -> BoxFuture<'_, Result<(), QuorumError>> {
        Box::pin(self.leadership.transfer_leadership())
    }

    /// Starts failover immediately, because the leader's port refuses connections. A false alarm
    /// costs one election.
    pub fn on_leader_exit<'a>(
        &'a self,
        leader: &'a Member,
    ) -> BoxFuture<'a, Result<(), QuorumError>> {
        Box::pin(async move {
            if !self.monitor.may_campaign() {
                return Ok(());
            }
            self.leadership.on_leader_exit(leader.number()).await
        })
    }

    /// Whether this leader has recent two-way contact with a majority. A leader isolated by a
    /// network partition still believes that it leads.
    pub fn has_quorum(&self) -> bool {
        let leased = self.monitor.has_lease(&self.raft.metrics().borrow_watched());
        leased && self.monitor.reachable()
    }

    /// Whether a majority has reached this leader within three times [`QuorumTiming::probe_ms`].
    pub fn probed_by_majority(&self) -> bool {
        self.monitor.probed_by_majority()
    }

    /// Whether this member has lost metadata and has not fetched all of it again yet.
    pub fn repairing(&self) -> bool {
        self.monitor.repairing()
    }

    /// How many messages from leaders this member has handled. It grows with every heartbeat.
    pub fn leader_messages(&self) -> u64 {
        self.receiver.leader_messages.load(Ordering::Relaxed)
    }

    fn status_of(&self, metrics: &mut MetricsReceiver) -> QuorumStatus {
        // Read and mark as seen atomically, so that no change is missed.
        let status = status(&metrics.borrow_and_update());
        QuorumStatus { failed: self.monitor.diverged().or(status.failed), ..status }
    }

    /// The newest snapshot of the metadata, read from the disk; None before the first.
    pub fn newest_snapshot(&self) -> BoxFuture<'_, Result<Option<Checkpoint>, QuorumError>> {
        Box::pin(async move {
            let newest =
                self.raft.get_snapshot().await.map_err(|e| QuorumError::Stopped(e.to_string()))?;
            Ok(newest.map(|s| s.snapshot))
        })
    }

    /// Verifies this member's files, and returns whether it had to replace them.
    pub fn scrub(&self) -> BoxFuture<'_, io::Result<bool>> {
        Box::pin(async move {
            if self.repairing() || self.status().failed.is_some() {
                return Ok(false);
            }
            self.scrubber.run().await
        })
    }

    /// Takes a snapshot now, whatever the policy says.
    pub fn snapshot(&self) -> BoxFuture<'_, Result<(), QuorumError>> {
        Box::pin(async move {
            self.raft.trigger().snapshot().await.map_err(|e| QuorumError::Stopped(e.to_string()))
        })
    }

    /// Stops the member and fails its pending requests.
    pub fn close(&self) -> BoxFuture<'_, ()> {
        Box::pin(async move {
            self.reserve.close();
            self.tasks.iter().for_each(JoinHandle::abort);
            if let Err(e) = self.raft.shutdown().await {
                tracing::warn!("the voter did not shut down cleanly: {e}");
            }
        })
    }
}

impl Propose for Quorum {
    fn propose(&self, batch: MetadataBatch) -> BoxFuture<'_, Result<CommittedBatch, QuorumError>> {
        Box::pin(self.write(batch, None))
    }
}

fn status(m: &Metrics) -> QuorumStatus {
    let members = m.membership_config.membership();
    let of = |ids: &mut dyn Iterator<Item = u64>| {
        ids.filter_map(|id| members.get_node(&id).cloned()).collect::<Vec<_>>()
    };
    // Of a joint configuration the first half is the old one.
    let settled = m.committed_membership_config.membership().get_joint_config().first();
    QuorumStatus {
        term: m.current_term,
        leader: m.current_leader.and_then(|id| members.get_node(&id).cloned()),
        is_leader: m.state.is_leader(),
        voters: of(&mut members.voter_ids()),
        pending_voters: of(&mut members
            .voter_ids()
            .filter(|id| settled.is_some_and(|s| !s.contains(id)))),
        learners: of(&mut members.non_write_voter_ids()),
        changing: members.get_joint_config().len() > 1
            || m.membership_config.log_id() != m.committed_membership_config.log_id(),
        last: m.last_log_index,
        applied: m.last_applied.map(|l| l.index),
        matched: m.replication.iter().flatten().map(|(id, l)| (*id, l.map(|l| l.index))).collect(),
        failed: m.running_state.as_ref().err().map(|e| e.to_string()),
    }
}

fn config(times: &QuorumTiming) -> io::Result<Config> {
    let config = Config {
        cluster_name: "wellhead".into(),
        heartbeat_interval: times.heartbeat_ms,
        election_timeout_min: times.election_ms_min,
        election_timeout_max: times.election_ms_max,
        install_snapshot_timeout: times.snapshot_piece_ms,
        snapshot_policy: SnapshotPolicy::LogsSinceLast(times.snapshot_entries),
        max_in_snapshot_log_to_keep: times.snapshot_entries,
        replication_lag_threshold: times.snapshot_entries.saturating_mul(2),
        // A voter that was cut off does not disturb the others when it comes back.
        enable_pre_vote: Some(true),
        // A leader whose metadata log lost its end must not lead before it has that again.
        enable_leader_restore: Some(false),
        // The monitor enables elections once the gate admits this voter.
        enable_elect: false,
        // A follower that lost entries gets them again.
        allow_log_reversion: Some(true),
        backoff: Some(format!("{0}ms {0}ms {0}ms", times.heartbeat_ms.max(1))),
        ..Config::default()
    };
    config.validate().map_err(io::Error::other)
}

fn ended() -> QuorumError {
    QuorumError::Stopped("the voter has stopped".into())
}
