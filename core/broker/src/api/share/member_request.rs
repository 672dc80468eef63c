//! What ShareFetch and ShareAcknowledge have in common: the session, ACLs and acknowledgements.

use crate::api::request::RequestContext;
use crate::node::Node;
use crate::partition::replica::LeaderHint;
use crate::security::authorizer::RequestAuthorizer;
use crate::share::{FINAL_EPOCH, FetchedBatches, PartitionId, ShareLeader, ShareSession};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::share::{
    Acknowledged, Acknowledgements, Holder, LockScope, SessionEnd, WriteTicket,
};
use wellhead_wire::messages::share_fetch_response::{AcquiredRecords, LostRecords};

const MEMBER_ID_BYTES_MAX: usize = 255;

/// Validates the acknowledgements of either request, whose generated types differ.
macro_rules! acknowledgements {
    ($request:expr, $scope:expr) => {{
        let is_queue = $scope != wellhead_state::share::LockScope::Session;
        let mut all = super::member_request::RequestAcknowledgements::new();
        for (t, p) in $request.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)))
        {
            let id = (t.topic_id, p.partition_index);
            if is_queue
                && p.reclaim
                && let Ok(list) = all.entry(id).or_insert(Ok(Default::default()))
            {
                list.reclaim = true;
            }
            for b in &p.acknowledgement_batches {
                let entry = all.entry(id).or_insert(Ok(Default::default()));
                let (offsets, types) = (b.first_offset..=b.last_offset, &b.acknowledge_types);
                let flags = wellhead_state::share::AcknowledgeFlags {
                    unprocessed: is_queue && b.unprocessed,
                    interrupted: is_queue && b.interrupted,
                    isolated: is_queue && b.isolated,
                };
                if let Ok(list) = entry
                    && let Err(e) =
                        list.push(offsets, types, b.reason.as_deref(), flags, $request.is_renew_ack)
                {
                    *entry = Err(e);
                }
            }
        }
        all
    }};
}
pub(super) use acknowledgements;

pub(super) type RequestAcknowledgements = BTreeMap<PartitionId, Result<Acknowledgements>>;

/// A request in a share session, and its results so far.
pub(super) struct MemberRequest {
    pub node: Arc<Node>,
    pub context: RequestContext,
    pub authorizer: RequestAuthorizer,
    pub session: Arc<ShareSession>,
    pub epoch: i32,
    pub holder: Holder,
    pub results: BTreeMap<TopicId, BTreeMap<i32, PartitionResult>>,
    /// Other fetches were waiting for the locks that this request has freed.
    pub contended: bool,
    /// These acknowledgements wait for their share-partitions to load.
    loading: Vec<(Arc<ShareLeader>, Acknowledgements)>,
    /// The response waits for these writes: of acknowledgements, and of locks or counts.
    acknowledged: Vec<(Arc<ShareLeader>, WriteTicket)>,
    pub counted: Vec<(Arc<ShareLeader>, WriteTicket)>,
}

#[derive(Default)]
pub(super) struct PartitionResult {
    pub fetch_error: Option<Error>,
    pub acknowledge_error: Option<Error>,
    pub batches: Vec<FetchedBatches>,
    pub acquired: Vec<AcquiredRecords>,
    pub lost: Vec<LostRecords>,
}

impl MemberRequest {
    /// Updates the session and applies the acknowledgements. `validity` is the result of the
    /// handler's own checks, which is reported only to an authorized client.
    pub fn begin(
        node: &Arc<Node>,
        context: &RequestContext,
        (group, member, epoch): (Option<&str>, Option<&str>, i32),
        scope: LockScope,
        validity: Result<()>,
        acknowledgements: RequestAcknowledgements,
    ) -> Result<Self> {
        super::check_enabled(node)?;
        let (group, member) = (group.unwrap_or_default(), member.unwrap_or_default());
        let authorizer = context.authorizer(node);
        authorizer.group(Operation::Read, group)?;
        if group.is_empty() || !(1..=MEMBER_ID_BYTES_MAX).contains(&member.len()) {
            let message = "The request needs a group id, and a member id of 1 to 255 bytes.";
            return Err(Error::new(Code::INVALID_REQUEST, message));
        }
        validity?;

        let mut this = Self {
            session: node.shares.sessions.request(
                (group.into(), member.into()),
                epoch,
                context.peer.id,
            )?,
            node: node.clone(),
            context: context.clone(),
            authorizer,
            epoch,
            results: BTreeMap::new(),
            holder: Holder { member: member.into(), scope },
            contended: false,
            loading: Vec::new(),
            acknowledged: Vec::new(),
            counted: Vec::new(),
        };

        for (id, acknowledgements) in acknowledgements {
            this.result(id).acknowledge_error = this.acknowledge(id, acknowledgements).err();
        }
        if this.loading.is_empty() {
            this.release_if_final();
        }
        Ok(this)
    }

    pub fn uses_queue_protocol(&self) -> bool {
        self.holder.scope != LockScope::Session
    }

    /// Applies the acknowledgements of locks that an earlier leader has granted.
    pub async fn wait_loaded(&mut self) {
        if self.loading.is_empty() {
            return;
        }
        self.start_writes();
        let deadline = Instant::now() + self.node.shares.coordinator.write_timeout;
        let session = self.session.clone();
        for (leader, acknowledgements) in std::mem::take(&mut self.loading) {
            let id = (leader.key.topic, leader.key.partition);
            let loaded = leader.wait_durable(WriteTicket::FIRST, deadline).await;
            let applied = loaded.and_then(|()| {
                // An outdated reclaim would return the records that a later request has acquired.
                let state = session.state.lock();
                if state.epoch != self.epoch {
                    return Err(Code::REQUEST_TIMED_OUT.into());
                }
                self.apply(leader, acknowledgements)
            });
            self.result(id).acknowledge_error = applied.err();
        }
        self.release_if_final();
    }

    /// Adds the partition to the response.
    pub fn result(&mut self, (topic, partition): PartitionId) -> &mut PartitionResult {
        self.results.entry(topic).or_default().entry(partition).or_default()
    }

    pub fn authorize(&self, topic: TopicId) -> Result<(), Code> {
        let name = self.node.metadata.image().topic_by_id(topic).map(|topic| topic.name.clone());
        self.authorizer.topic(Operation::Read, &name.ok_or(Code::UNKNOWN_TOPIC_ID)?)
    }

    pub fn has_writes(&self) -> bool {
        !self.acknowledged.is_empty()
    }

    pub async fn wait_durable(&mut self) {
        self.start_writes();
        let deadline = Instant::now() + self.node.shares.coordinator.write_timeout;
        for (leader, write) in std::mem::take(&mut self.acknowledged) {
            let error = leader.wait_durable(write, deadline).await.err();
            self.result((leader.key.topic, leader.key.partition)).acknowledge_error = error;
        }
        for (leader, write) in std::mem::take(&mut self.counted) {
            // The next leader may not know these locks, and would give the jobs to another member.
            if let Err(error) = leader.wait_durable(write, deadline).await
                && self.uses_queue_protocol()
                && !leader.is_open()
            {
                tracing::debug!("the locks of {} were not stored: {error}", leader.key);
                let result = self.result((leader.key.topic, leader.key.partition));
                (result.batches, result.acquired) = Default::default();
                result.fetch_error = Some(Code::NOT_LEADER_OR_FOLLOWER.into());
            }
        }
    }

    pub fn lock_duration_ms(&self) -> i32 {
        self.node.metadata.image().group_settings(&self.session.group).share.lock_duration_ms
    }

    /// The current leader's id and epoch, or -1, for a result that calls for them (KIP-951). Adds
    /// the leader to `nodes`.
    pub fn current_leader(
        &self,
        id: PartitionId,
        result: &PartitionResult,
        nodes: &mut BTreeMap<i32, LeaderHint>,
    ) -> (i32, i32) {
        let mut errors = result.fetch_error.iter().chain(&result.acknowledge_error);
        let hint = errors.find(|e| LeaderHint::applies_to(e.code)).and_then(|error| {
            LeaderHint::of(&self.node.metadata.image(), &self.context.peer, "", id.0, id.1)
                .filter(|hint| hint.is_consistent(error.code, self.node.node_id()))
        });
        let leader = hint.as_ref().map_or((-1, -1), |hint| (hint.leader, hint.leader_epoch));
        nodes.extend(hint.map(|hint| (hint.leader, hint)));
        leader
    }

    fn acknowledge(
        &mut self,
        id: PartitionId,
        acknowledgements: Result<Acknowledgements>,
    ) -> Result<()> {
        self.authorize(id.0)?;
        let (acknowledgements, key) = (acknowledgements?, self.session.key(id));
        match self.node.shares.loaded(&key).filter(|leader| leader.is_loaded()) {
            Some(leader) => self.apply(leader, acknowledgements),
            None if self.uses_queue_protocol() => {
                self.loading.push((self.node.shares.attach(&key)?.0, acknowledgements));
                Ok(())
            }
            None => {
                self.node.shares.led_partition(&key)?;
                let message =
                    "This member has acquired no records from the partition's current leader.";
                Err(Error::new(Code::INVALID_RECORD_STATE, message))
            }
        }
    }

    fn apply(
        &mut self,
        leader: Arc<ShareLeader>,
        acknowledgements: Acknowledgements,
    ) -> Result<()> {
        // A renewal writes nothing, and would keep the member from looking for the new leader.
        if self.uses_queue_protocol() && self.node.is_self_fenced(&leader.partition) {
            return Err(Code::NOT_LEADER_OR_FOLLOWER.into());
        }
        self.contended |= leader.has_waiting_fetches();
        let result = leader.acknowledge(&self.node, &self.holder, acknowledgements);
        let Acknowledged { write, lost } = result.ok_or(Code::NOT_LEADER_OR_FOLLOWER)??;
        self.result((leader.key.topic, leader.key.partition)).lost = lost;
        self.acknowledged.push((leader, write));
        Ok(())
    }

    fn start_writes(&self) {
        self.acknowledged.iter().for_each(|(leader, _)| leader.start_write());
    }

    fn release_if_final(&mut self) {
        if self.epoch == FINAL_EPOCH {
            self.counted = self.node.shares.release(&self.session, SessionEnd::Closed);
        }
    }
}

/// The queue protocol applies if the client asks for it and the group is a queue.
pub(super) fn lock_scope(
    node: &Node,
    context: &RequestContext,
    group: Option<&str>,
    queue_protocol: bool,
) -> LockScope {
    let is_queue = |group| node.metadata.image().group_settings(group).share.is_queue;
    if !queue_protocol || !group.is_some_and(is_queue) {
        LockScope::Session
    } else if context.peer.in_this_process() {
        LockScope::Process
    } else {
        LockScope::Member
    }
}
