//! One group: committed offsets, and a membership that decides when they may change.

use super::classic::ClassicGroup;
use super::codec::{offset_key, offset_value};
use super::consumer::ConsumerGroup;
use super::effects::{AfterAppend, Append, Effects, KeyValue, Now, Reply, Token};
use super::heartbeat::StoredRecords;
use super::membership::{GroupSummary, GroupType, Membership};
use super::offsets::{DeletedTopics, OffsetAndMetadata, OffsetCommit, OffsetStore};
use crate::image::MetadataImage;
use std::any::Any;
use std::sync::Arc;
use wellhead_base::Code;

/// A group's offsets and members. The offsets outlive a replacement of the membership.
#[derive(Debug)]
pub struct Group {
    pub id: Arc<str>,
    /// Distinguishes this group from a deleted one with the same id.
    pub(super) incarnation: u64,
    pub(super) offsets: OffsetStore,
    pub(super) membership: Box<dyn Membership>,
}

impl Group {
    /// As in Kafka, a group without members is an empty classic group.
    pub(super) fn new(id: Arc<str>, incarnation: u64, wall_ms: i64) -> Self {
        let membership = Box::new(ClassicGroup::new(id.clone(), wall_ms));
        Self { id, incarnation, offsets: OffsetStore::default(), membership }
    }

    pub fn summary(&self) -> GroupSummary<'_> {
        self.membership.summary()
    }

    pub fn group_type(&self) -> GroupType {
        self.membership.group_type()
    }

    /// The durable offsets, by topic and partition.
    pub fn offsets(&self) -> impl Iterator<Item = (&Arc<str>, i32, &OffsetAndMetadata)> {
        self.offsets.iter()
    }

    /// The membership, if it has the type `M`.
    pub(super) fn downcast<M: Membership>(&self) -> Option<&M> {
        (&*self.membership as &dyn Any).downcast_ref()
    }

    pub(super) fn downcast_mut<M: Membership>(&mut self) -> Option<&mut M> {
        (&mut *self.membership as &mut dyn Any).downcast_mut()
    }

    /// Runs `step` if this is a classic group.
    pub(super) fn update_classic(&mut self, step: impl FnOnce(&mut ClassicGroup)) {
        if let Some(classic) = self.downcast_mut::<ClassicGroup>() {
            classic.checked(step);
        }
    }

    /// Changes the group's type, and returns the tombstones of the previous membership.
    pub(super) fn convert(&mut self, membership: Box<dyn Membership>) -> Vec<KeyValue> {
        let previous = std::mem::replace(&mut self.membership, membership);
        if previous.is_persisted() { previous.tombstones() } else { Vec::new() }
    }

    /// Whether the group has no state in memory or in the log.
    pub(super) fn is_blank(&self) -> bool {
        let membership = &self.membership;
        membership.is_unused() && !membership.is_persisted() && self.offsets.is_empty()
    }

    pub(super) fn commit(
        &mut self,
        now: Now,
        token: Token,
        request: &OffsetCommit<'_>,
        image: &MetadataImage,
        metadata_bytes_max: usize,
        fx: &mut Effects,
    ) {
        if let Err(code) = self.membership.admit_commit(now, request) {
            return fx.reply(token, Reply::Commit(vec![code; request.offsets.len()]));
        }

        let expire_ms =
            (request.retention_ms >= 0).then(|| now.wall_ms.saturating_add(request.retention_ms));
        let (mut records, mut offsets) = (Vec::new(), Vec::new());
        let mut codes = Vec::with_capacity(request.offsets.len());
        let stale = self.offsets_of_deleted_topics(request, image);
        for (index, new) in request.offsets.iter().enumerate() {
            if stale.binary_search(&index).is_ok() {
                codes.push(Code::UNKNOWN_TOPIC_OR_PARTITION);
                continue;
            }

            let metadata = new.metadata.as_deref().unwrap_or_default();
            // Kafka applies the byte limit to UTF-16 code units.
            if metadata.len() > metadata_bytes_max
                && metadata.encode_utf16().count() > metadata_bytes_max
            {
                codes.push(Code::OFFSET_METADATA_TOO_LARGE);
                continue;
            }

            codes.push(Code::NONE);
            let c = OffsetAndMetadata {
                offset: new.offset,
                leader_epoch: new.leader_epoch,
                metadata: metadata.into(),
                commit_ms: now.wall_ms,
                expire_ms,
                topic_id: new.topic_id,
            };
            records.push((offset_key(&self.id, &new.topic, new.partition), Some(offset_value(&c))));
            self.offsets.begin_commit(new.topic.clone(), new.partition, request.producer_id);
            offsets.push((new.topic.clone(), new.partition, Some(c)));
        }

        if records.is_empty() {
            return fx.reply(token, Reply::Commit(codes));
        }
        let after = AfterAppend::Offsets {
            incarnation: self.incarnation,
            offsets,
            producer_id: request.producer_id,
            token: Some(token),
            codes,
        };
        fx.appends.push(Append { group: self.id.clone(), records, after });
    }

    /// The indexes of the offsets that a KIP-848 member may have read from a deleted topic. It
    /// commits them when it revokes that topic, and a name may by then resolve to a new topic.
    fn offsets_of_deleted_topics(
        &self,
        request: &OffsetCommit<'_>,
        image: &MetadataImage,
    ) -> Vec<usize> {
        let member =
            self.downcast::<ConsumerGroup>().and_then(|g| g.members().get(request.member_id));
        let Some(current) = member.map(|member| &member.current) else { return Vec::new() };
        let offsets = request.offsets.iter().enumerate();
        let unowned: Vec<usize> = offsets
            .filter(|(_, new)| current.assignment_epoch(&(new.topic_id, new.partition)).is_none())
            .map(|(index, _)| index)
            .collect();
        let mut owned = current.assigned.keys().chain(current.revoking.keys());
        if unowned.is_empty() || owned.all(|(id, _)| image.topic_by_id(*id).is_some()) {
            return Vec::new();
        }
        unowned
    }

    pub(super) fn delete_offsets(
        &self,
        token: Token,
        partitions: &[(&str, i32)],
        fx: &mut Effects,
    ) -> Result<(Vec<Code>, bool), Code> {
        self.membership.validate_offset_delete()?;
        let (mut codes, mut deleted) = (Vec::with_capacity(partitions.len()), Vec::new());
        for &(topic, partition) in partitions {
            if self.membership.is_subscribed(topic) {
                codes.push(Code::GROUP_SUBSCRIBED_TO_TOPIC);
                continue;
            }
            codes.push(Code::NONE);
            if self.offsets.contains(topic, partition) {
                deleted.push((Arc::from(topic), partition));
            }
        }
        let appends = !deleted.is_empty();
        self.append_tombstones(deleted, Some(token), fx);
        Ok((codes, appends))
    }

    /// Deletes the offsets of deleted topics. A node that replays an old deletion must spare those
    /// of a later topic with the same name.
    pub(super) fn drop_topics(&self, topics: &DeletedTopics, fx: &mut Effects) {
        let deleted = self.offsets.partitions().filter(|(t, p)| {
            topics.get(t).is_some_and(|id| !self.offsets.has_other_id(t, *id, *p))
        });
        self.append_tombstones(deleted.collect(), None, fx);
    }

    /// Deletes expired offsets, or returns true if the caller should delete the whole group.
    pub(super) fn expire(&self, now: Now, retention_ms: i64, fx: &mut Effects) -> bool {
        let is_expired = |topic: &str, c: &OffsetAndMetadata| {
            let start_ms = self.membership.retention_start_ms(topic, c.commit_ms);
            start_ms.is_some_and(|start_ms| match c.expire_ms {
                Some(expire_ms) => now.wall_ms >= expire_ms,
                None => now.wall_ms.saturating_sub(start_ms) >= retention_ms,
            })
        };
        let expired: Vec<_> = self
            .offsets()
            .filter(|(t, p, c)| !self.offsets.is_pending(t, *p) && is_expired(t, c))
            .map(|(t, p, _)| (t.clone(), p))
            .collect();
        if self.membership.is_unused() && expired.len() == self.offsets.partitions().count() {
            return true;
        }
        self.append_tombstones(expired, None, fx);
        false
    }

    /// The records that delete the group. The offsets come first, so that a crash in between
    /// leaves a group that can be deleted again.
    pub(super) fn tombstones(&self) -> Vec<KeyValue> {
        let offsets = self.offsets.partitions().map(|(t, p)| (offset_key(&self.id, &t, p), None));
        offsets.chain(self.membership.tombstones()).collect()
    }

    fn append_tombstones(
        &self,
        partitions: Vec<(Arc<str>, i32)>,
        token: Option<Token>,
        fx: &mut Effects,
    ) {
        if partitions.is_empty() {
            return;
        }
        let records = partitions.iter().map(|(t, p)| (offset_key(&self.id, t, *p), None)).collect();
        let offsets = partitions.into_iter().map(|(t, p)| (t, p, None)).collect();
        let after = AfterAppend::Offsets {
            incarnation: self.incarnation,
            offsets,
            producer_id: None,
            token,
            codes: Vec::new(),
        };
        fx.appends.push(Append { group: self.id.clone(), records, after });
    }
}

/// The records of a consumer, share or streams group, until the end of the log.
#[derive(Debug, Default)]
pub(super) struct LoadingGroup {
    pub records: StoredRecords,
    /// A classic group's record follows them. Earlier releases wrote one without deleting these.
    pub superseded: bool,
}
