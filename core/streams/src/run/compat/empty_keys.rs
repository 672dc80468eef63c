//! Release 0.3 read an empty key in several partitions as several rows of a table. A restored copy
//! is a misplaced record, so the stores that have counted it are rebuilt.

use crate::Type;
use crate::run::manifest::MisplacedRecord;
use crate::run::placement::{PlacementMonitor, STORED_EMPTY_KEY};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;
use wellhead_client::TopicPartition;
use wellhead_streams_engine::engine::Engine;
use wellhead_streams_engine::keys::Keys;
use wellhead_streams_plan::Checked;

pub fn find_restored(
    plan: &Checked,
    engine: &mut Engine,
    monitors: &BTreeMap<String, PlacementMonitor>,
    assigned: &BTreeSet<TopicPartition>,
) -> Result<Option<MisplacedRecord>> {
    for (at, source) in plan.sources() {
        let (Some(monitor), [key]) = (monitors.get(&source.topic), &source.key[..]) else {
            continue;
        };
        if !matches!(key.ty, Type::String | Type::Bytes) {
            continue;
        }

        let partitions = assigned.iter().filter(|tp| *tp.topic == source.topic);
        for partition in
            partitions.map(|tp| tp.partition).filter(|p| monitor.excludes_empty_key(*p))
        {
            let rows =
                engine.find_in(plan.nodes[at].origin, &Keys::of([""]), |p| p == partition)?;
            if !rows.is_empty() {
                return Ok(Some((source.topic.clone(), partition, STORED_EMPTY_KEY)));
            }
        }
    }
    Ok(None)
}
