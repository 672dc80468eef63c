//! Checks a transactional write with its coordinator before the append (KIP-890), for Produce and
//! TxnOffsetCommit. Only a transaction's first write to a partition needs this.
//!
//! The transaction may end between the coordinator's response and the append, which would then open
//! a transaction that no marker ever ends (KAFKA-14884). So a guard is taken from the log first,
//! and the log checks it under its append lock.

use crate::config::dynamic_text;
use crate::node::Node;
use crate::partition::Partition;
use std::sync::Arc;
use std::task::{Context, Poll, Waker};
use tokio::task::JoinSet;
use wellhead_base::Code;
use wellhead_log::VerificationGuard;
use wellhead_net::ServiceReply;

/// A connection is not read while more than this awaits verification.
const QUEUED_BYTES_MAX: usize = 4 << 20;

/// What a request's version says about its client.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub(super) enum TxnProtocol {
    /// Version 1, without the error TRANSACTION_ABORTABLE.
    Legacy,
    /// The client adds partitions to its transaction, and their leaders verify that.
    V1,
    /// The leaders add the partitions.
    V2,
}

/// The sender of a transactional write.
#[derive(Debug)]
pub(super) struct TxnProducer {
    pub transactional_id: String,
    pub id: i64,
    pub epoch: i16,
    pub protocol: TxnProtocol,
}

/// The guard for an append. None if the transaction is already open in the partition.
pub(super) type Verified = Result<Option<VerificationGuard>, Code>;

/// Returns one result for each partition and base sequence.
pub(super) fn verify(
    node: &Node,
    producer: &TxnProducer,
    writes: &[(Arc<Partition>, i32)],
) -> impl Future<Output = Vec<Verified>> + Send + 'static + use<> {
    let (mut results, mut unverified) = (Vec::with_capacity(writes.len()), Vec::new());
    for (partition, sequence) in writes {
        if producer.id < 0 || producer.epoch < 0 {
            results.push(Err(Code::INVALID_PRODUCER_ID_MAPPING));
            continue;
        }
        let log = &partition.log;
        let guard = partition.check_leader().and_then(|()| {
            log.verification_guard(producer.id, producer.epoch, *sequence).map_err(|e| e.code)
        });
        if let Ok(Some(_)) = guard {
            unverified.push((log.topic().into(), log.partition()));
        }
        results.push(guard);
    }
    let TxnProducer { ref transactional_id, id, epoch, protocol } = *producer;
    let verify_only = protocol != TxnProtocol::V2;
    let skip = unverified.is_empty() || verify_only && is_verification_disabled(node);
    let response = (!skip).then(|| {
        node.transactions.add_partitions(transactional_id, id, epoch, unverified, verify_only)
    });
    async move {
        let Some(response) = response else { return results };
        let mut codes = response.await.into_iter();
        for result in results.iter_mut().filter(|result| matches!(result, Ok(Some(_)))) {
            let code = codes.next().unwrap_or(Code::COORDINATOR_NOT_AVAILABLE);
            if !code.is_ok() {
                *result = Err(client_error(code, protocol));
            }
        }
        results
    }
}

/// Calls `append` after `verification`, and after the connection's earlier transactional appends.
///
/// The connection is read meanwhile. librdkafka sends one request per partition, and blocking would
/// cost each of them a round trip to the coordinator and a sync of its own.
pub(super) fn append_when_verified<T: Send + 'static>(
    node: &Node,
    connection: u64,
    request_bytes: usize,
    verification: impl Future<Output = T> + Send + 'static,
    append: impl FnOnce(T) -> ServiceReply + Send + 'static,
) -> ServiceReply {
    let (ticket, queued_bytes) = node.append_order.enqueue(connection, request_bytes);
    let mut appended = Box::pin(async move {
        let verified = verification.await;
        ticket.run(|| append(verified)).await
    });
    if let Poll::Ready(reply) = appended.as_mut().poll(&mut Context::from_waker(Waker::noop())) {
        return reply;
    }
    // A reply is polled only after the earlier ones are sent. Dropping it aborts the task.
    let mut task = JoinSet::new();
    task.spawn_on(appended, &node.runtime);
    let reply = Box::pin(async move {
        let reply = task.join_next().await.and_then(Result::ok);
        reply.unwrap_or(ServiceReply::Close("a transactional write was interrupted".into()))
    });
    if queued_bytes > QUEUED_BYTES_MAX {
        ServiceReply::Exclusive(reply)
    } else {
        ServiceReply::Later(reply)
    }
}

/// The setting cannot admit transactional batches before all nodes can replicate them.
fn is_verification_disabled(node: &Node) -> bool {
    let name = "transaction.partition.verification.enable";
    let enabled = dynamic_text(&node.config, &node.metadata.image(), name);
    enabled.eq_ignore_ascii_case("false") && node.metadata.image().transactions_enabled()
}

/// Replaces the coordinator's errors that the client does not expect here (KAFKA-16386).
fn client_error(code: Code, protocol: TxnProtocol) -> Code {
    match code {
        Code::PRODUCER_FENCED => Code::INVALID_PRODUCER_EPOCH,
        Code::TRANSACTION_ABORTABLE if protocol == TxnProtocol::Legacy => Code::INVALID_TXN_STATE,
        Code::CLUSTER_AUTHORIZATION_FAILED => Code::INVALID_TXN_STATE,
        Code::CONCURRENT_TRANSACTIONS if protocol == TxnProtocol::V2 => code,
        // The last two mean that the coordinator's metadata differs from this node's.
        Code::CONCURRENT_TRANSACTIONS
        | Code::NETWORK_EXCEPTION
        | Code::REQUEST_TIMED_OUT
        | Code::NOT_COORDINATOR
        | Code::COORDINATOR_NOT_AVAILABLE
        | Code::UNKNOWN_TOPIC_OR_PARTITION
        | Code::OPERATION_NOT_ATTEMPTED => Code::COORDINATOR_LOAD_IN_PROGRESS,
        other => other,
    }
}
