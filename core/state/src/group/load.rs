//! Rebuilds a partition's groups from its log.
//!
//! A load deletes orphaned and undecodable records, and recomputes the target assignment if a
//! record is missing.

use super::classic::ClassicGroup;
use super::codec::{GroupRecord, group_type_of};
use super::consumer::Consumer;
use super::effects::{Effects, Now};
use super::entry::LoadingGroup;
use super::heartbeat::{HeartbeatGroup, Protocol, StoredRecords};
use super::manager::GroupMetadataManager;
use super::membership::{GroupType, Membership};
use super::share::Share;
use super::streams::Streams;
use crate::bugs::{self, Bug};

impl GroupMetadataManager {
    /// Applies one record of the log. `producer_id` is set if it is transactional.
    pub fn replay(&mut self, now: Now, entry: GroupRecord, producer_id: Option<i64>) {
        match entry {
            GroupRecord::Offset { group, topic, partition, value: Some(value) } => {
                let change = (topic.into(), partition, Some(value));
                self.get_or_create(&group, now).offsets.apply(change, producer_id);
                self.track_transaction(producer_id, &group);
            }
            GroupRecord::Offset { group, topic, partition, value: None } => {
                if let Some(g) = self.groups.get_mut(group.as_str()) {
                    g.offsets.apply((topic.into(), partition, None), None);
                }
                self.forget_if_blank(&group);
            }

            GroupRecord::Group { group, value } => {
                if let Some(loading) = self.loading.get_mut(&group) {
                    loading.superseded |= value.is_some();
                }
                let entry = self.get_or_create(&group, now);
                let mut classic = ClassicGroup::new(entry.id.clone(), now.wall_ms);
                if let Some(value) = value {
                    classic.replay_metadata(value);
                }
                entry.membership = Box::new(classic);
                self.forget_if_blank(&group);
            }

            GroupRecord::Membership { group, record_type, name, value } => {
                let loading = self.loading.entry(group.clone()).or_default();
                if bugs::on(Bug::ReplayTrustsOrder) && record_type == Consumer::RECORDS.current {
                    let members = loading.records.names(Consumer::RECORDS.member);
                    if !name.iter().all(|name| members.contains(name)) {
                        return;
                    }
                }
                loading.superseded &= value.is_none();
                loading.records.apply(record_type, name, value);
                if loading.records.is_empty() {
                    self.loading.remove(&group);
                }
            }
            GroupRecord::Other => {}
        }
    }

    /// Completes the replay and starts all sessions. A group's newest record decides its type, and
    /// records that do not belong to it are deleted. Returns the groups with undecodable records.
    pub fn loaded(&mut self, now: Now, fx: &mut Effects) -> Vec<String> {
        let mut damaged = Vec::new();
        for (id, LoadingGroup { mut records, superseded }) in std::mem::take(&mut self.loading) {
            let restored = match records.newest_type().and_then(group_type_of) {
                _ if superseded => None,
                Some(GroupType::Consumer) => Some(self.restore::<Consumer>(now, &id, &mut records)),
                Some(GroupType::Share) => Some(self.restore::<Share>(now, &id, &mut records)),
                Some(GroupType::Streams) => Some(self.restore::<Streams>(now, &id, &mut records)),
                _ => None,
            };
            let mut repairs = records.tombstones(&id);
            if let Some(membership) = restored {
                let group = self.get_or_create(&id, now);
                repairs.extend(group.convert(membership));
                repairs.extend(group.membership.take_records());
            }
            self.barrier.append(&id.as_str().into(), repairs, fx);
            if records.unreadable > 0 {
                damaged.push(id);
            }
        }
        for group in self.groups.values_mut() {
            group.update_classic(|c| c.loaded(now, &self.config, fx));
        }
        damaged
    }

    fn restore<P: Protocol>(
        &self,
        now: Now,
        id: &str,
        records: &mut StoredRecords,
    ) -> Box<dyn Membership> {
        Box::new(HeartbeatGroup::<P>::restore(id.into(), records, &self.context(now, P::TYPE, id)))
    }
}
