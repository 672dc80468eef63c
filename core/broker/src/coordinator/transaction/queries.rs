//! Lists and describes the transactions that this node coordinates (KIP-664). Callers check ACLs.

use super::TransactionCoordinator;
use super::machine::TransactionMachine;
use crate::coordinator::runtime::{
    CoordinatorResult, CoordinatorRuntime, read_operation, response,
};
use regex_lite::{Regex, RegexBuilder};
use std::collections::HashSet;
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_state::txn::{TransactionMetadata, TransactionState, by_topic};
use wellhead_wire::messages::describe_transactions_response::{
    TopicData, TransactionState as Description,
};
use wellhead_wire::messages::list_transactions_response::TransactionState as Listing;
use wellhead_wire::messages::{ListTransactionsRequest, ListTransactionsResponse};

/// The limit for a compiled id pattern, which bounds the time to match it.
const PATTERN_BYTES_MAX: usize = 64 << 10;

impl TransactionCoordinator {
    /// All matching ids that this node is responsible for, or an error: never some of them.
    pub fn list(
        self: &Arc<Self>,
        request: ListTransactionsRequest,
    ) -> impl Future<Output = ListTransactionsResponse> + Send + 'static + use<> {
        let this = self.clone();
        async move {
            let mut unknown_state_filters = request.state_filters.clone();
            unknown_state_filters.retain(|name| !TransactionState::NAMES.contains(&&**name));
            match this.try_list(request).await {
                Ok(transaction_states) => ListTransactionsResponse {
                    unknown_state_filters,
                    transaction_states,
                    ..Default::default()
                },
                Err(code) => {
                    ListTransactionsResponse { error_code: code.get(), ..Default::default() }
                }
            }
        }
    }

    pub fn describe(&self, id: &str) -> impl Future<Output = Description> + Send + 'static + use<> {
        let (transactional_id, key) = (id.to_owned(), id.to_owned());
        let (operation, receiver) = read_operation(move |machine: &mut TransactionMachine, _| {
            machine.transactions.get(&key).map(description).ok_or(Code::TRANSACTIONAL_ID_NOT_FOUND)
        });
        if id.is_empty() {
            operation(Err(Code::INVALID_REQUEST));
        } else {
            self.route(id, false, operation);
        }
        async move {
            match response(receiver).await {
                Ok(Ok(found)) => Description { transactional_id, ..found },
                Ok(Err(code)) | Err(code) => {
                    Description { transactional_id, error_code: code.get(), ..Default::default() }
                }
            }
        }
    }

    /// The number of ongoing and prepared transactions.
    pub fn open_transactions(&self) -> usize {
        let open = |machine: &TransactionMachine| {
            machine.transactions.iter().filter(|(_, m)| m.state.is_open()).count()
        };
        self.runtime.all().iter().map(|shard| shard.inspect(open)).sum()
    }

    async fn try_list(&self, request: ListTransactionsRequest) -> CoordinatorResult<Vec<Listing>> {
        let pattern = request.transactional_id_pattern.as_deref().filter(|p| !p.is_empty());
        let pattern =
            pattern.map(whole_match).transpose().map_err(|_| Code::INVALID_REGULAR_EXPRESSION)?;
        let (local, filter) = (&self.membership.local, Arc::new(Filter::new(request)));
        let partitions = if self.membership.is_member() {
            CoordinatorRuntime::<TransactionMachine>::led_partitions(local)
                .ok_or(Code::COORDINATOR_LOAD_IN_PROGRESS)?
        } else {
            self.runtime.with_shards(|shards| shards.keys().copied().collect())
        };
        let mut listings = Vec::new();
        for partition in partitions {
            let filter = filter.clone();
            let (operation, receiver) =
                read_operation(move |machine: &mut TransactionMachine, now| {
                    let matching =
                        machine.transactions.iter().filter(|(_, m)| filter.matches(m, now.wall_ms));
                    matching.map(|(id, metadata)| listing(id, metadata)).collect::<Vec<_>>()
                });
            self.runtime.submit_to(local, partition, operation);
            match response(receiver).await {
                // Clients do not retry this code in ListTransactions.
                Err(Code::NOT_COORDINATOR) => return Err(Code::COORDINATOR_LOAD_IN_PROGRESS),
                result => listings.extend(result?),
            }
        }
        if let Some(pattern) = pattern {
            local.blocking.in_place(|| listings.retain(|l| pattern.is_match(&l.transactional_id)));
        }
        Ok(listings)
    }
}

/// An empty set or a negative duration matches everything.
struct Filter {
    states: HashSet<String>,
    producer_ids: HashSet<i64>,
    duration_ms: i64,
}

impl Filter {
    fn new(request: ListTransactionsRequest) -> Self {
        Self {
            states: request.state_filters.into_iter().collect(),
            producer_ids: request.producer_id_filters.into_iter().collect(),
            duration_ms: request.duration_filter,
        }
    }

    fn matches(&self, metadata: &TransactionMetadata, wall_ms: i64) -> bool {
        (self.states.is_empty() || self.states.contains(metadata.state.name()))
            && (self.producer_ids.is_empty() || self.producer_ids.contains(&metadata.producer.id))
            && (self.duration_ms < 0
                || wall_ms.saturating_sub(metadata.started_ms) > self.duration_ms)
    }
}

fn whole_match(pattern: &str) -> Result<Regex, regex_lite::Error> {
    let compile = |pattern: &str| RegexBuilder::new(pattern).size_limit(PATTERN_BYTES_MAX).build();
    // The group could balance the parentheses of an invalid pattern.
    compile(pattern)?;
    compile(&format!("^(?:{pattern})$"))
}

fn listing(id: &str, metadata: &TransactionMetadata) -> Listing {
    Listing {
        transactional_id: id.to_owned(),
        producer_id: metadata.producer.id,
        transaction_state: metadata.state.name().to_owned(),
    }
}

fn description(metadata: &TransactionMetadata) -> Description {
    Description {
        transaction_state: metadata.state.name().to_owned(),
        transaction_timeout_ms: metadata.timeout_ms,
        transaction_start_time_ms: metadata.started_ms,
        producer_id: metadata.producer.id,
        producer_epoch: metadata.producer.epoch,
        topics: by_topic(&metadata.partitions, |topic, partitions| TopicData { topic, partitions }),
        ..Description::default()
    }
}
