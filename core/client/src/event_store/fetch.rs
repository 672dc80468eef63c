//! Fetch and ListOffsets, for scans and followers.

use super::routing::{Call, Layout, Leader};
use crate::cluster::check_response;
use crate::consumer::records::{AbortedTransactions, FetchedBatches, TransactionState};
use wellhead_base::{Code, Error, Result};
use wellhead_record::StoredBatch;
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchTopic};
use wellhead_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wellhead_wire::messages::{FetchRequest, ListOffsetsRequest};

const PARTITION_BYTES_MAX: i32 = 1 << 20;
const RESPONSE_BYTES_MAX: i32 = 8 << 20;
/// How long the broker waits for new records, or for the download of tiered ones.
const WAIT_MS: i32 = 500;
const READ_COMMITTED: i8 = 1;

/// Fetches the committed records from each partition's offset on. The results are in the same
/// order, with None for a partition that the broker has omitted.
pub(super) async fn fetch(
    call: &Call,
    layout: &Layout,
    leader: &Leader,
    offsets: &[(i32, i64)],
) -> Result<Vec<Option<Result<FetchedBatches>>>> {
    let partitions = offsets.iter().map(|&(partition, fetch_offset)| FetchPartition {
        partition,
        fetch_offset,
        partition_max_bytes: PARTITION_BYTES_MAX,
        ..Default::default()
    });
    let (topic, topic_id) = (call.router.topic.clone(), layout.topic.id);
    let request = FetchRequest {
        isolation_level: READ_COMMITTED,
        min_bytes: 1,
        max_bytes: RESPONSE_BYTES_MAX,
        max_wait_ms: WAIT_MS.min(call.broker_timeout_ms()),
        topics: vec![FetchTopic { topic, topic_id, partitions: partitions.collect() }],
        ..Default::default()
    };
    let version = leader.connection.versions.newest::<FetchRequest>(layout.api_version_max())?;
    let response = call.request(leader, version, &request).await?;
    check_response(response.error_code, None)?;

    let results = response.responses.into_iter().flat_map(|topic| topic.partitions);
    let mut results: foldhash::HashMap<_, _> = results.map(|r| (r.partition_index, r)).collect();
    let batches = |&(partition, offset): &(i32, i64)| {
        let result = results.remove(&partition)?;
        let aborted = result.aborted_transactions.into_iter().flatten();
        Some(check_response(result.error_code, None).map(|()| FetchedBatches {
            topic: layout.topic.name.clone(),
            partition,
            offset,
            records: result.records.unwrap_or_default(),
            aborted: AbortedTransactions::new(aborted.map(|t| (t.producer_id, t.first_offset))),
            check_crcs: true,
            transactions: TransactionState::default(),
        }))
    };
    Ok(offsets.iter().map(batches).collect())
}

pub(super) async fn list_offset(
    call: &Call,
    leader: &Leader,
    partition_index: i32,
    timestamp: i64,
) -> Result<i64> {
    let partition = ListOffsetsPartition { partition_index, timestamp, ..Default::default() };
    let topic = ListOffsetsTopic { name: call.router.topic.clone(), partitions: vec![partition] };
    let request = ListOffsetsRequest { replica_id: -1, topics: vec![topic], ..Default::default() };
    let version = leader.connection.versions.newest::<ListOffsetsRequest>(i16::MAX)?;
    let response = call.request(leader, version, &request).await?;
    let result = response.topics.into_iter().flat_map(|t| t.partitions).next();
    let result = result.ok_or_else(omitted)?;
    check_response(result.error_code, None).map(|()| result.offset)
}

pub(super) fn omitted() -> Error {
    Error::new(Code::RETRY, "the broker omitted the partition, as it does when a quota is exceeded")
}

/// Whether compaction has left the batch all its records.
pub(super) fn is_whole(batch: &StoredBatch<'_>) -> bool {
    i64::from(batch.record_count()) == batch.last_offset() + 1 - batch.base_offset()
}

/// The CRC by which a version identifies a batch, or 0 if compaction has rewritten it.
pub(super) fn identifying_crc(stored: &StoredBatch<'_>) -> u32 {
    match stored {
        StoredBatch::Batch(batch) if is_whole(stored) && !batch.has_delete_horizon() => batch.crc(),
        _ => 0,
    }
}
