//! Searches the headers of record batches, which a consumer does not see. Not a stable interface.

use super::Admin;
use super::call::AdminCall;
use super::log_pages::fetch;
use crate::types::TopicPartition;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_record::Batches;

#[derive(Clone)]
enum Search {
    /// A record of none of these producers.
    Foreign(Vec<i64>),
    Gap,
    /// A transaction marker, or a transactional record of none of these producers.
    Decided(Vec<i64>),
}

impl Admin {
    /// The first of these offsets that has a record of another producer, committed or not.
    #[doc(hidden)]
    pub fn first_foreign_record(
        &self,
        tp: TopicPartition,
        offsets: Range<i64>,
        producer_ids: &[i64],
        timeout: Duration,
    ) -> Result<Option<i64>> {
        self.search_batches(tp, offsets, Search::Foreign(producer_ids.to_vec()), timeout)
    }

    /// Whether compaction has removed a record, an aborted record or a marker from these offsets.
    #[doc(hidden)]
    pub fn has_gaps(
        &self,
        tp: TopicPartition,
        offsets: Range<i64>,
        timeout: Duration,
    ) -> Result<bool> {
        Ok(self.search_batches(tp, offsets, Search::Gap, timeout)?.is_some())
    }

    /// Whether these offsets have a transaction marker, or a record in a transaction of another
    /// producer than the `ongoing` ones.
    #[doc(hidden)]
    pub fn has_decided_transaction(
        &self,
        tp: TopicPartition,
        offsets: Range<i64>,
        ongoing: &[i64],
        timeout: Duration,
    ) -> Result<bool> {
        Ok(self.search_batches(tp, offsets, Search::Decided(ongoing.to_vec()), timeout)?.is_some())
    }

    fn search_batches(
        &self,
        tp: TopicPartition,
        offsets: Range<i64>,
        search: Search,
        timeout: Duration,
    ) -> Result<Option<i64>> {
        self.run("reading batch headers", timeout, |mut call| async move {
            call.retry(|call| scan(call, tp.clone(), offsets.clone(), search.clone())).await
        })
    }
}

async fn scan(
    call: AdminCall,
    tp: TopicPartition,
    mut offsets: Range<i64>,
    search: Search,
) -> Result<Option<i64>> {
    while !offsets.is_empty() {
        if call.remaining().is_zero() {
            return Err(Error::new(Code::TIMED_OUT, format!("{tp} was not read to its end")));
        }
        if let Some(partition) = fetch(&call, &tp, offsets.start, false).await? {
            for batch in Batches::new(partition.records.as_deref().unwrap_or_default()) {
                let batch = batch.map_err(|e| Error::new(Code::BAD_MSG, format!("{tp}: {e}")))?;
                let (base, records) = (batch.base_offset(), i64::from(batch.record_count()));
                let is_found = match &search {
                    Search::Foreign(own) => {
                        !batch.is_control() && records > 0 && !own.contains(&batch.producer_id())
                    }
                    _ if offsets.is_empty() => false,
                    Search::Decided(ongoing) => {
                        batch.is_control()
                            || batch.is_transactional() && !ongoing.contains(&batch.producer_id())
                    }
                    Search::Gap => base > offsets.start || records <= batch.last_offset() - base,
                };
                if is_found {
                    return Ok(Some(base.max(offsets.start)));
                }
                offsets.start = batch.last_offset() + 1;
            }
        }
    }
    Ok(None)
}
