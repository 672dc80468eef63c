//! Aborts hanging transactions (KIP-664): those that are open in a partition but unknown to their
//! coordinator, so that no marker will ever release the last stable offset. They come from unclean
//! elections, disabled verification, or the logs of older Kafka brokers.
//!
//! Aborting a transaction whose commit is still under way would tear it. So a leader aborts only
//! after `transaction.max.timeout.ms`, and only if every coordinator has responded.

use crate::coordinator::markers::write_marker;
use crate::coordinator::runtime::partition_of;
use crate::inter_broker::links::Lane;
use crate::node::Node;
use crate::partition::TxnMarker;
use crate::partition::open_transactions::OpenTransaction;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::Code;
use wellhead_base::btree::CollectBTree;
use wellhead_state::image::TRANSACTIONS_TOPIC;
use wellhead_wire::Request;
use wellhead_wire::messages::describe_transactions_response::TransactionState;
use wellhead_wire::messages::{DescribeTransactionsRequest, ListTransactionsRequest};

const COORDINATOR_TIMEOUT: Duration = Duration::from_secs(10);

/// Runs until it is aborted.
pub(super) async fn run(node: Arc<Node>) {
    let interval =
        node.config.millis("transaction.abort.timed.out.transaction.cleanup.interval.ms");
    let timeout_max_ms = node.config.int("transaction.max.timeout.ms");
    loop {
        tokio::time::sleep(interval.max(Duration::from_millis(10))).await;
        let owned = node.clone();
        let scan = move || owned.open_transactions.scan(&owned.partitions, owned.clock.mono_ms());
        let mut late = node.spawn_blocking(scan).await.unwrap_or_default();
        late.retain(|open| open.age_ms > timeout_max_ms);
        if late.is_empty() {
            continue;
        }
        let Some(known) = coordinator_states(&node, &late).await else {
            tracing::warn!(
                transactions = late.len(),
                "transactions are open beyond transaction.max.timeout.ms, and cannot be resolved \
                 until all transaction coordinators are available"
            );
            continue;
        };
        for open in late {
            if !known.iter().any(|state| will_end(state, &open)) {
                abort(&node, &open).await;
            }
        }
    }
}

/// Whether the coordinator may still send a marker for `open`.
fn will_end(state: &TransactionState, open: &OpenTransaction) -> bool {
    let log = &open.partition.log;
    let enrolled = state
        .topics
        .iter()
        .any(|t| t.topic == log.topic() && t.partitions.contains(&log.partition()));
    state.producer_id == open.producer.producer_id
        && (enrolled || state.transaction_state.starts_with("Prepare"))
}

async fn abort(node: &Node, open: &OpenTransaction) {
    let (topic, partition) = (open.partition.log.topic(), open.partition.log.partition());
    let (producer_id, first_offset) =
        (open.producer.producer_id, open.producer.current_txn_start_offset);
    let marker = TxnMarker {
        producer_id,
        producer_epoch: open.producer.producer_epoch,
        coordinator_epoch: open.producer.coordinator_epoch.max(0),
        commit: false,
        v2: false,
        // The transaction may have ended during the queries, and the producer begun its next one.
        only_if_open_at: Some(first_offset),
        decided_ms: None,
    };
    let outcome = match write_marker(node, &node.coordinator, topic, partition, marker).await {
        Ok(()) => {
            node.open_transactions.hanging_aborted.add(1);
            "was aborted".to_owned()
        }
        Err(Code::INVALID_TXN_STATE | Code::INVALID_PRODUCER_EPOCH) => return,
        Err(code) => format!("cannot be aborted yet: {}", code.description()),
    };
    tracing::warn!(topic, partition, producer_id, first_offset, "a hanging transaction {outcome}");
}

/// The states of these producers. None unless every coordinator partition was consulted.
async fn coordinator_states(
    node: &Node,
    late: &[OpenTransaction],
) -> Option<Vec<TransactionState>> {
    let leaders = coordinator_leaders(node)?;
    let producer_ids: BTreeSet<i64> =
        late.iter().map(|open| open.producer.producer_id).collect_btree();
    let request = ListTransactionsRequest {
        producer_id_filters: producer_ids.into_iter().collect(),
        ..ListTransactionsRequest::default()
    };
    let mut states = Vec::new();
    for (leader, mut ids) in probe_ids(&leaders) {
        // A node that has not learned of its election lists nothing, without an error. Describing
        // an id of each partition, before and after, proves that the list is complete.
        describe(node, leader, &ids).await?;
        let listed = if leader == node.node_id() {
            node.transactions.list(request.clone()).await
        } else {
            send(node, leader, &request).await?
        };
        if listed.error_code != 0 {
            return None;
        }
        ids.extend(listed.transaction_states.into_iter().map(|state| state.transactional_id));
        states.extend(describe(node, leader, &ids).await?);
    }
    (coordinator_leaders(node)? == leaders).then_some(states)
}

/// The leader and leader epoch of each coordinator partition.
fn coordinator_leaders(node: &Node) -> Option<Vec<(i32, i32)>> {
    let image = node.metadata.image();
    let partitions = image.topic(TRANSACTIONS_TOPIC).into_iter().flat_map(|t| t.partitions.iter());
    let leaders = partitions.map(|p| (p.leader, p.leader_epoch)).collect();
    (node.is_current(&image) && image.transactions_enabled()).then_some(leaders)
}

/// One transactional id for each coordinator partition, by leader.
fn probe_ids(leaders: &[(i32, i32)]) -> BTreeMap<i32, Vec<String>> {
    let (mut by_leader, mut covered) = (BTreeMap::<_, Vec<_>>::new(), BTreeSet::new());
    let mut ids = (0u64..).map(|n| format!("wellhead-probe-{n}"));
    while covered.len() < leaders.len()
        && let Some(id) = ids.next()
    {
        let index = partition_of(&id, leaders.len() as i32) as usize;
        if covered.insert(index) {
            by_leader.entry(leaders[index].0).or_default().push(id);
        }
    }
    by_leader
}

/// The ids that exist. None unless `leader` coordinates all of them.
async fn describe(node: &Node, leader: i32, ids: &[String]) -> Option<Vec<TransactionState>> {
    let mut states = Vec::new();
    if leader == node.node_id() {
        for id in ids {
            states.push(node.transactions.describe(id).await);
        }
    } else {
        let request = DescribeTransactionsRequest { transactional_ids: ids.to_vec() };
        states = send(node, leader, &request).await?.transaction_states;
    }
    states.retain(|state| Code(state.error_code) != Code::TRANSACTIONAL_ID_NOT_FOUND);
    states.iter().all(|state| state.error_code == 0).then_some(states)
}

async fn send<R: Request>(node: &Node, to: i32, request: &R) -> Option<R::Response> {
    let cluster = node.cluster()?;
    let address = cluster.address_of(to)?;
    cluster.links.request(&address, Lane::Metrics, request, 0, COORDINATOR_TIMEOUT).await.ok()
}
