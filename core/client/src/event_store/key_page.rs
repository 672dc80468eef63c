//! One page of ReadKey, for the event store and for tools that stream a key's records.

use super::Operation;
use super::routing::{Call, Layout, Router, check_status};
use crate::admin::Admin;
use crate::cluster::RequestClass;
use crate::consumer::RecordSet;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_wire::event_store::{ERASURE_VERSION, ReadKeyRequest, ReadKeyResponse};

/// Committed records of one key, in offset order. Not a stable interface.
#[derive(Debug)]
#[non_exhaustive]
pub struct KeyPage {
    /// May be empty although more pages follow.
    pub records: Vec<RecordSet>,
    pub next_offset: i64,
    /// The search has reached the end of its range, the high watermark, or the key's first record
    /// in an open transaction.
    pub done: bool,
    /// 0 if the partition cannot have the key.
    pub log_start_offset: i64,
}

impl Admin {
    /// Reads the first page of a key within `offsets`. Returns None if there is no key index.
    #[doc(hidden)]
    pub fn read_key(
        &self,
        topic: &str,
        partition: i32,
        key: &[u8],
        offsets: Range<i64>,
        timeout: Duration,
    ) -> Result<Option<KeyPage>> {
        let call = Call::new(Router::new(self.cluster().clone(), topic), "reading a key", timeout)?;
        call.router.assume_index();
        let query = ReadKeyRequest {
            partition,
            key: key.to_vec().into(),
            start_offset: offsets.start,
            end_offset: offsets.end,
            ..Default::default()
        };
        Operation::new(self.cluster().spawn(first_page(call, query)), Code::DESTROY).wait()
    }
}

async fn first_page(mut call: Call, query: ReadKeyRequest) -> Result<Option<KeyPage>> {
    loop {
        let attempt = async { request(&call, &call.layout().await?, query.clone()).await };
        let (response, records) = match attempt.await {
            Ok(page) => page,
            Err(e) if e.code == Code::KEY_IN_WRONG_PARTITION => {
                let (records, next_offset) = (Vec::new(), query.end_offset);
                return Ok(Some(KeyPage { records, next_offset, done: true, log_start_offset: 0 }));
            }
            Err(e) if matches!(e.code, Code::KEY_INDEX_DISABLED | Code::UNSUPPORTED_FEATURE) => {
                return Ok(None);
            }
            Err(e) => {
                call.retry_after(e).await?;
                continue;
            }
        };
        return Ok(Some(KeyPage {
            records,
            next_offset: response.resume_offset.unwrap_or(response.version.offset),
            done: response.resume_offset.is_none(),
            log_start_offset: response.log_start_offset,
        }));
    }
}

/// Sends `query` once, with the call's topic and timeout, and decodes the records.
pub(super) async fn request(
    call: &Call,
    layout: &Layout,
    mut query: ReadKeyRequest,
) -> Result<(ReadKeyResponse, Vec<RecordSet>)> {
    let leader = call.connect(layout, query.partition, RequestClass::Fetch).await?;
    let version = leader.connection.versions.newest::<ReadKeyRequest>(ERASURE_VERSION)?;
    (query.topic, query.timeout_ms) = (call.router.topic.clone(), call.broker_timeout_ms());
    let response = call.request(&leader, version, &query).await?;
    check_status(&response.status)?;
    let (topic, batches) = (layout.topic.name.clone(), response.records.clone());
    Ok((response, RecordSet::from_batches(topic, query.partition, batches)?))
}
