//! Finds records by their batches' producer ids, which a consumer does not see. Not a stable
//! interface.

use super::Admin;
use super::call::{AdminCall, outcome};
use super::topics::{leader, leader_error};
use crate::cluster::Target;
use crate::types::TopicPartition;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_record::Batches;
use wellhead_wire::messages::fetch_request::{FetchPartition, FetchRequest, FetchTopic};

const FETCH_BYTES: i32 = 4 << 20;

impl Admin {
    /// The first of these offsets that has a record of another producer, committed or not.
    #[doc(hidden)]
    pub fn first_foreign_record(
        &self,
        tp: TopicPartition,
        offsets: Range<i64>,
        producer_id: Option<i64>,
        timeout: Duration,
    ) -> Result<Option<i64>> {
        self.run("reading producer ids", timeout, |mut call| async move {
            call.retry(|call| scan(call, tp.clone(), offsets.clone(), producer_id)).await
        })
    }
}

async fn scan(
    call: AdminCall,
    tp: TopicPartition,
    mut offsets: Range<i64>,
    producer_id: Option<i64>,
) -> Result<Option<i64>> {
    let topics = call.refresh_metadata(&[&tp.topic]).await?.topics;
    let topic_id = topics.first().ok_or(Error::code(Code::UNKNOWN_TOPIC_OR_PART))?.id;
    let node = Target::Node(leader(&call, &tp.topic, tp.partition)?);
    while !offsets.is_empty() {
        if call.remaining().is_zero() {
            return Err(Error::new(Code::TIMED_OUT, format!("{tp} was not read to its end")));
        }
        let partitions = vec![FetchPartition {
            partition: tp.partition,
            fetch_offset: offsets.start,
            partition_max_bytes: FETCH_BYTES,
            ..FetchPartition::default()
        }];
        let topics = vec![FetchTopic { topic: tp.topic.to_string(), topic_id, partitions }];
        let request = FetchRequest { topics, min_bytes: 1, max_wait_ms: 100, ..Default::default() };
        let response = call.request(node, |_| request).await.map_err(leader_error)?;
        outcome(response.error_code, None)?;
        for partition in response.responses.iter().flat_map(|topic| &topic.partitions) {
            outcome(partition.error_code, None)?;
            for batch in Batches::new(partition.records.as_deref().unwrap_or_default()) {
                let batch = batch.map_err(|e| Error::new(Code::BAD_MSG, format!("{tp}: {e}")))?;
                let has_records = !batch.is_control() && batch.record_count() > 0;
                if has_records && Some(batch.producer_id()) != producer_id {
                    return Ok(Some(batch.base_offset().max(offsets.start)));
                }
                offsets.start = batch.last_offset() + 1;
            }
        }
    }
    Ok(None)
}
