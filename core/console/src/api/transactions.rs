//! Open transactions, and the records that they hide from `read_committed` consumers.
//!
//! The search starts at the partitions, so it also finds hanging transactions (KIP-664).

use super::consumers;
use crate::offsets;
use crate::request::Request;
use crate::session::TIMEOUT;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_client::admin::OffsetSpec;

#[derive(Default, Serialize)]
struct Transaction {
    id: Option<String>,
    state: Option<String>,
    age_ms: Option<i64>,
    timeout_ms: Option<i32>,
    partitions: Vec<Value>,
}

pub fn list(request: &Request<'_>) -> Result<Value> {
    let admin = request.admin();
    let mut partitions = offsets::online(request, &admin.metadata(None, TIMEOUT)?.topics);
    // In this order, a concurrent append cannot look like an open transaction.
    let ends = offsets::high_watermarks(request, &partitions)?;
    let stable = offsets::list(request, &partitions, OffsetSpec::Latest, true)?;
    partitions.retain(|tp| stable.get(tp).zip(ends.get(tp)).is_some_and(|(lso, end)| lso < end));

    let mut by_producer: BTreeMap<i64, Transaction> = BTreeMap::new();
    let consumers =
        if partitions.is_empty() { BTreeMap::new() } else { consumers::by_topic(request) };
    for (tp, producers) in admin.describe_producers(&partitions, TIMEOUT)? {
        for producer in request.optional("Some producers", producers).unwrap_or_default() {
            let Some(start) = producer.transaction_start_offset else { continue };
            by_producer.entry(producer.producer_id).or_default().partitions.push(json!({
                "topic": &*tp.topic,
                "partition": tp.partition,
                "start": start,
                "blocked": (ends[&tp] - start).max(0),
                "consumers": consumers.get(&*tp.topic).cloned().unwrap_or_default(),
            }));
        }
    }

    let states = ["Ongoing", "PrepareCommit", "PrepareAbort"];
    let listed = admin.list_transactions(&states, &[], None, TIMEOUT)?;
    let listed = request.partial("Some transactions", listed);
    let mut ids: Vec<_> = listed.iter().map(|t| t.transactional_id.as_str()).collect();
    ids.sort_unstable();
    ids.dedup();
    let now_ms = SystemClock::default().wall_ms();
    for (id, described) in admin.describe_transactions(&ids, TIMEOUT)? {
        let Some(found) = request.optional("Some transactions", described) else { continue };
        let transaction = by_producer.entry(found.producer_id).or_default();
        transaction.id = Some(id);
        transaction.state = Some(found.state);
        transaction.age_ms = found.start_time_ms.map(|start| (now_ms - start).max(0));
        transaction.timeout_ms = Some(found.timeout_ms);
    }
    Ok(json!({ "producers": by_producer }))
}
