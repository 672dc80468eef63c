//! The client's cache of brokers, topics and partition leaders.

use crate::types::{BrokerMetadata, TopicMetadata};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::btree::CollectBTree;
use wellhead_base::limits::CLUSTER_BROKERS_MAX;
use wellhead_base::{Code, TopicId};
use wellhead_net::Address;

/// The latest metadata of a topic.
#[derive(Clone, Debug, PartialEq, Eq)]
pub(crate) struct TopicInfo {
    pub name: Arc<str>,
    /// Zero where the broker has no topic ids.
    pub id: TopicId,
    /// NO_ERROR, or why there are no partitions.
    pub error: Code,
    /// By number, without gaps.
    pub partitions: Vec<PartitionInfo>,
    pub updated_ms: i64,
}
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct PartitionInfo {
    /// -1 while there is none.
    pub leader: i32,
    pub leader_epoch: i32,
}

#[derive(Default)]
pub(crate) struct MetadataCache {
    brokers: BTreeMap<i32, (Address, BrokerMetadata)>,
    pub controller: i32,
    pub cluster_id: Option<String>,
    pub topics: HashMap<Arc<str>, Arc<TopicInfo>>,
    pub ids: HashMap<TopicId, Arc<str>>,
    /// Incremented by each update.
    pub version: u64,
}

impl MetadataCache {
    /// The address of a broker listed in a response from `from`. A single embedded broker is always
    /// reached in process, whatever it advertises.
    pub fn address_of(from: &Address, host: &str, port: i32, alone: bool) -> Option<Address> {
        if alone && matches!(from, Address::Embedded(_)) {
            return Some(from.clone());
        }
        if host.starts_with("embedded:") {
            return Address::parse(host).ok();
        }
        let port = u16::try_from(port).ok().filter(|&p| p != 0)?;
        Some(Address::Tcp { host: host.to_owned(), port })
    }

    pub fn update_brokers(
        &mut self,
        from: &Address,
        brokers: &[BrokerMetadata],
        controller: i32,
        cluster_id: Option<String>,
    ) {
        self.version += 1;
        self.controller = controller;
        if cluster_id.is_some() {
            self.cluster_id = cluster_id;
        }
        // A starting broker may return an empty list.
        if !brokers.is_empty() {
            self.brokers = brokers
                .iter()
                .filter_map(|b| {
                    Some((
                        b.id,
                        (Self::address_of(from, &b.host, b.port, brokers.len() == 1)?, b.clone()),
                    ))
                })
                .collect_btree();
        }
    }

    /// Like `update_brokers` for a possibly stale response: it removes no broker.
    pub fn merge_stale_brokers(
        &mut self,
        from: &Address,
        brokers: &[BrokerMetadata],
        cluster_id: Option<String>,
    ) {
        let mut known = std::mem::take(&mut self.brokers);
        self.update_brokers(from, brokers, -1, cluster_id);
        known.retain(|id, _| !self.brokers.contains_key(id));
        let room = CLUSTER_BROKERS_MAX.saturating_sub(self.brokers.len());
        self.brokers.extend(known.into_iter().take(room));
    }

    /// Adds a broker from another response, such as FindCoordinator.
    pub fn add_node(&mut self, from: &Address, id: i32, host: &str, port: i32) {
        if id >= 0
            && !self.brokers.contains_key(&id)
            && let Some(a) = Self::address_of(from, host, port, false)
        {
            self.brokers
                .insert(id, (a, BrokerMetadata { id, host: host.to_owned(), port, rack: None }));
        }
    }

    /// Updates topics. If all topics were requested (None), those missing from the response are
    /// removed.
    pub fn update_topics(
        &mut self,
        requested: Option<&[&str]>,
        response: &[TopicMetadata],
        now_ms: i64,
    ) {
        self.version += 1;
        if requested.is_none() {
            // A pattern subscription runs this every second, with all topics.
            let names: HashSet<&str> = response.iter().map(|t| &*t.name).collect();
            self.topics.retain(|name, _| names.contains(&**name));
        }

        for t in response {
            let before = self.topics.get(&t.name).filter(|b| b.id == t.id).cloned();
            let mut partitions = Vec::with_capacity(t.partitions.len());
            for p in &t.partitions {
                if p.id as usize != partitions.len() {
                    break; // A gap: the rest is not known yet.
                }
                let new = PartitionInfo { leader: p.leader, leader_epoch: p.leader_epoch };
                let old = before.as_ref().and_then(|b| b.partitions.get(p.id as usize));
                partitions.push(match old {
                    Some(o) if new.leader_epoch >= 0 && o.leader_epoch > new.leader_epoch => *o,
                    _ => new,
                });
            }

            let error = t.error.as_ref().map_or(Code::NO_ERROR, |e| e.code);
            if error != Code::NO_ERROR
                && error != Code::UNKNOWN_TOPIC_OR_PART
                && let Some(b) = &before
                && !b.partitions.is_empty()
            {
                // Keep the cached partitions during a transient error, such as a leader election.
                continue;
            }

            if !t.id.is_zero() {
                // A response with fewer partitions is stale.
                let known = before.iter().filter(|_| error.is_ok()).flat_map(|b| &b.partitions);
                partitions.extend(known.skip(partitions.len()));
                self.ids.insert(t.id, t.name.clone());
            }

            let info =
                TopicInfo { name: t.name.clone(), id: t.id, error, partitions, updated_ms: now_ms };
            self.topics.insert(t.name.clone(), Arc::new(info));
        }
    }

    /// Like `update_topics` for a possibly stale response: entries that contradict the cache are
    /// ignored.
    pub fn merge_stale_topics(&mut self, response: &[TopicMetadata], now_ms: i64) {
        let agrees = |t: &&TopicMetadata| {
            let known = self.topics.get(&t.name).filter(|known| known.error.is_ok());
            known.is_none_or(|known| t.error.is_none() && t.id == known.id)
        };
        let response: Vec<TopicMetadata> = response.iter().filter(agrees).cloned().collect();
        self.update_topics(Some(&[]), &response, now_ms);
    }

    /// Applies a leader hint from a Produce or Fetch response (KIP-951). Returns whether it was
    /// new.
    pub fn update_leader(&mut self, topic: &str, partition: i32, leader: i32, epoch: i32) -> bool {
        let Some(info) = self.topics.get(topic) else { return false };
        let Some(p) = usize::try_from(partition).ok().and_then(|i| info.partitions.get(i)) else {
            return false;
        };
        if leader < 0 || epoch <= p.leader_epoch || !self.brokers.contains_key(&leader) {
            return false;
        }
        let mut info = TopicInfo::clone(info);
        info.partitions[partition as usize] = PartitionInfo { leader, leader_epoch: epoch };
        self.topics.insert(info.name.clone(), Arc::new(info));
        self.version += 1;
        true
    }

    pub fn addresses(&self) -> Vec<Address> {
        self.brokers.values().map(|b| b.0.clone()).collect()
    }
    pub fn address(&self, node: i32) -> Option<Address> {
        self.brokers.get(&node).map(|b| b.0.clone())
    }
    /// The id of the node at this address; -1 if unknown.
    pub fn node_at(&self, address: &Address) -> i32 {
        self.brokers.iter().find(|(_, b)| b.0 == *address).map_or(-1, |(id, _)| *id)
    }
    pub fn broker(&self, node: i32) -> Option<BrokerMetadata> {
        self.brokers.get(&node).map(|b| b.1.clone())
    }
    /// None if the id is unknown, or its topic was deleted or recreated.
    pub fn topic_by_id(&self, id: TopicId) -> Option<&Arc<TopicInfo>> {
        self.topics.get(self.ids.get(&id)?).filter(|topic| topic.id == id)
    }
    pub fn leader(&self, topic: &str, partition: i32) -> Option<PartitionInfo> {
        let i = usize::try_from(partition).ok()?;
        self.topics.get(topic)?.partitions.get(i).copied()
    }
}
