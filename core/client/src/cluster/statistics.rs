//! The statistics that all client types share: brokers, leaders, metadata age and throttling.

use super::Cluster;
use crate::stats::{BrokerStats, Stats, Throttled, TopicStats};
use std::collections::HashMap;
use std::sync::Arc;
use std::time::Duration;
use wellhead_net::Address;

impl Cluster {
    /// Completes a client's statistics.
    pub fn stats(&self, mut own: Stats) -> Stats {
        let now_ms = self.now_ms();
        let mut topics: HashMap<Arc<str>, TopicStats> =
            own.topics.drain(..).map(|t| (t.topic.clone(), t)).collect();
        self.with_cache(|c| {
            own.topics_known = c.topics.len();
            for p in &mut own.partitions {
                let leader = c.leader(&p.topic, p.partition);
                (p.leader, p.leader_epoch) =
                    leader.map_or((-1, -1), |l| (l.leader, l.leader_epoch));
                if !topics.contains_key(&p.topic) {
                    topics.insert(
                        p.topic.clone(),
                        TopicStats { topic: p.topic.clone(), ..TopicStats::default() },
                    );
                }
            }
            for t in topics.values_mut() {
                let updated_ms = c.topics.get(&t.topic).map_or(now_ms, |i| i.updated_ms);
                t.metadata_age = Duration::from_millis((now_ms - updated_ms).max(0) as u64);
            }
        });
        self.cfg.identity.annotate(&mut own, topics);
        Stats {
            brokers: self.broker_stats(),
            client_id: self.cfg.client_id.clone(),
            clock: Duration::from_micros(self.clock.mono_us().max(0) as u64),
            ..own
        }
    }

    /// The throttling events since the last call. Does not block.
    pub fn take_throttled(&self) -> Vec<Throttled> {
        let quotas = self.cfg.identity.take_quotas();
        if quotas.is_empty() {
            return Vec::new();
        }
        self.with_cache(|c| {
            quotas
                .into_iter()
                .map(|(a, ms)| Throttled { broker: a.to_string(), node: c.node_at(&a), ms })
                .collect()
        })
    }

    /// The traffic to each broker that was ever connected, sorted by address.
    fn broker_stats(&self) -> Vec<BrokerStats> {
        let open = self.pool.connected_addresses();
        let counters: Vec<_> =
            self.counters.lock().iter().map(|(a, c)| (a.clone(), c.clone())).collect();
        let node = |a: &Address| self.cache.lock().node_at(a);
        let mut out: Vec<_> = counters
            .into_iter()
            .map(|(a, c)| c.snapshot(a.to_string(), node(&a), open.contains(&a)))
            .collect();
        out.sort_by(|a, b| a.address.cmp(&b.address));
        out
    }
}
