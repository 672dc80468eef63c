//! Recognizes the state of a release that wrote no plan topic.

use crate::run::deploy::target::{ObservedState, describe};
use crate::run::deploy::{Deployer, store_node};
use crate::run::manifest::{self, InternalTopic, Manifest};
use crate::run::ranges::partitions_of;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_streams_engine::engine::{Engine, KeyEncoding, RepartitionMode, TaskId};
use wellhead_streams_engine::evolve::{self, StoreChange};

/// How many entries at the end of a changelog are tried.
const SAMPLE: i64 = 500;

impl Deployer<'_> {
    /// Describes the topics that a release without manifests created for this topology.
    pub fn legacy_manifest(&self, observed: &ObservedState) -> Result<Manifest> {
        let plan = self.program;
        let mut found = describe(plan, &vec![0; plan.subtopologies.len()], &BTreeMap::new());
        let options = found.options(&self.config.application);
        let mut stores = BTreeMap::new();
        for layout in evolve::legacy_layouts(plan) {
            let topic = options.changelog_topic(&layout.name);
            let Some(&partitions) = observed.topics.get(&topic) else { continue };
            let changes = evolve::compare(std::slice::from_ref(&layout), plan);
            let fits =
                changes.iter().filter(|(_, change)| !matches!(change, StoreChange::Rebuild(_)));
            let mut names = std::iter::once(&layout.name).chain(fits.map(|(name, _)| name));
            let Some(name) = names.find(|name| found.stores.contains_key(*name)) else { continue };
            let at = store_node(plan, name);
            let store = &found.stores[name];
            let mut spread = manifest::Partitioning { partitions, ..store.spread.clone() };
            spread.key_encoding = KeyEncoding::declared(plan, at).fingerprint();
            if store.layout != layout || self.can_restore(observed, at, name, &topic)? {
                stores.insert(layout.name.clone(), InternalTopic { generation: 0, spread, layout });
            }
        }
        found.repartitions.retain(|name, repartition| {
            let partitions = observed.topics.get(&options.repartition_topic(name));
            partitions.inspect(|n| repartition.spread.partitions = **n).is_some()
        });
        Ok(Manifest { stores, topology: String::new(), ..found })
    }

    /// Whether the last entries of a changelog have the layout of the store.
    fn can_restore(
        &self,
        observed: &ObservedState,
        at: usize,
        store: &str,
        topic: &str,
    ) -> Result<bool> {
        let mut ranges = self.connection.extents(partitions_of(topic, observed.topics[topic]))?;
        for (tp, range) in &mut ranges {
            range.end = observed.committed.get(tp).map_or(0, |o| o.offset).min(range.end);
            range.start = range.start.max(range.end - SAMPLE);
        }
        let counts = observed.counts.keys().map(|topic| (topic.clone(), 1)).collect_btree();
        let (plan, options) = (Arc::new(self.program.clone()), observed.recorded.options(""));
        let id = TaskId { subtopology: plan.nodes[at].subtopology, partition: 0 };
        let mut engine =
            Engine::new(plan, self.functions.clone(), options, &counts, RepartitionMode::Local)?;
        engine.open(id)?;
        let store = engine.store(id, store)?;
        let mut fits = true;
        self.connection.read(ranges, |set| {
            for record in set.iter() {
                store.clear();
                fits &= record.key.is_none_or(|key| store.apply(key, record.value).is_ok());
            }
            Ok(())
        })?;
        Ok(fits)
    }
}
