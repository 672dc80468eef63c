//! What ShareFetch and ShareAcknowledge have in common: the session, ACLs and acknowledgements.

use crate::api::request::RequestContext;
use crate::node::Node;
use crate::partition::replica::LeaderHint;
use crate::security::authorizer::RequestAuthorizer;
use crate::share::{FINAL_EPOCH, PartitionId, ShareLeader, ShareSession};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::time::Instant;
use wellhead_auth::acl::Operation;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::FileRange;
use wellhead_state::share::{Acknowledgements, WriteTicket};
use wellhead_wire::messages::share_fetch_response::AcquiredRecords;

const MEMBER_ID_BYTES_MAX: usize = 255;

/// Validates the acknowledgements of either request, whose generated types differ.
macro_rules! acknowledgements {
    ($request:expr) => {{
        let mut all = super::member_request::RequestAcknowledgements::new();
        for (t, p) in $request.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p)))
        {
            for b in &p.acknowledgement_batches {
                let id = (t.topic_id, p.partition_index);
                let entry = all.entry(id).or_insert(Ok(Default::default()));
                let (offsets, types) = (b.first_offset..=b.last_offset, &b.acknowledge_types);
                if let Ok(list) = entry
                    && let Err(e) =
                        list.push(offsets, types, b.reason.as_deref(), $request.is_renew_ack)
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
    pub results: BTreeMap<TopicId, BTreeMap<i32, PartitionResult>>,
    /// Other fetches were waiting for the locks that this request has freed.
    pub contended: bool,
    /// The response waits for these writes, and reports the failures of the first kind.
    acknowledged: Vec<(Arc<ShareLeader>, WriteTicket)>,
    pub counted: Vec<(Arc<ShareLeader>, WriteTicket)>,
}

#[derive(Default)]
pub(super) struct PartitionResult {
    pub fetch_error: Option<Error>,
    pub acknowledge_error: Option<Error>,
    pub batches: Vec<FileRange>,
    pub acquired: Vec<AcquiredRecords>,
}

impl MemberRequest {
    /// Updates the session and applies the acknowledgements. `validity` is the result of the
    /// handler's own checks, which is reported only to an authorized client.
    pub fn begin(
        node: &Arc<Node>,
        context: &RequestContext,
        (group, member, epoch): (Option<&str>, Option<&str>, i32),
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
            contended: false,
            acknowledged: Vec::new(),
            counted: Vec::new(),
        };
        for (id, acknowledgements) in acknowledgements {
            this.result(id).acknowledge_error = this.acknowledge(id, acknowledgements).err();
        }
        if epoch == FINAL_EPOCH {
            this.counted = node.shares.release(&this.session);
        }
        Ok(this)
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
        let deadline = Instant::now() + self.node.shares.coordinator.write_timeout;
        for (leader, write) in std::mem::take(&mut self.acknowledged) {
            let error = leader.wait_durable(write, deadline).await.err();
            self.result((leader.key.topic, leader.key.partition)).acknowledge_error = error;
        }
        for (leader, write) in std::mem::take(&mut self.counted) {
            // A failure loses only the delivery counts.
            drop(leader.wait_durable(write, deadline).await);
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
        if let Some(leader) = self.node.shares.loaded(&key) {
            self.contended |= leader.has_waiting_fetches();
            if let Some(write) =
                leader.acknowledge(&self.node, &self.session.member, acknowledgements)
            {
                self.acknowledged.push((leader, write?));
                return Ok(());
            }
        }
        self.node.shares.led_partition(&key)?;
        let message = "This member has acquired no records from the partition's current leader.";
        Err(Error::new(Code::INVALID_RECORD_STATE, message))
    }
}
