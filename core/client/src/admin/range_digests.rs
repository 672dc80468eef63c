//! Wellhead's RangeDigests API. Not a stable interface.

use super::call::{AdminCall, outcome};
use super::{Admin, extension, topics};
use crate::cluster::{RequestClass, Target};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::{DecodeError, RANGE_DIGESTS_API_KEY, Reader, Writer};

/// Identifies the committed records of an offset range.
#[doc(hidden)]
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct RangeDigest {
    /// The current epoch of the leader that responded.
    pub leader_epoch: i32,
    pub stored_bytes: u64,
    pub hash: [u8; 32],
}

impl Admin {
    /// The digests of up to 32 `(partition, offsets)`. Uses the leaders from the topic's last
    /// metadata request and does not retry, since the caller can fetch the records instead.
    #[doc(hidden)]
    pub fn range_digests(
        &self,
        topic: &str,
        ranges: Vec<(i32, Range<i64>)>,
        timeout: Duration,
    ) -> Result<Vec<Result<RangeDigest>>> {
        self.run("requesting digests", timeout, |call| request(call, topic.to_owned(), ranges))
    }
}

async fn request(
    call: AdminCall,
    topic: String,
    ranges: Vec<(i32, Range<i64>)>,
) -> Result<Vec<Result<RangeDigest>>> {
    let mut by_leader: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
    for (i, (partition, _)) in ranges.iter().enumerate() {
        by_leader.entry(topics::leader(&call, &topic, *partition)?).or_default().push(i);
    }
    let mut digests = BTreeMap::new();
    for (leader, items) in by_leader {
        let connecting = call.cluster.connection(Target::Node(leader), RequestClass::Control);
        let connection = call.bounded(connecting).await?;
        if !connection.versions.supports(RANGE_DIGESTS_API_KEY) {
            let reason = format!("broker {leader} is not Wellhead 0.3 or later");
            return Err(Error::new(Code::UNSUPPORTED_FEATURE, reason));
        }
        let mut body = Writer::new();
        body.string(&topic, false).map_err(|e| Error::invalid_arg(e.to_string()))?;
        for (partition, offsets) in items.iter().map(|i| &ranges[*i]) {
            body.i32(*partition);
            body.i64(offsets.start);
            body.i64(offsets.end);
        }
        let api = (RANGE_DIGESTS_API_KEY, "RangeDigests");
        let response = extension::exchange(&call, &connection, api, body.as_slice()).await?;
        let mut reader = Reader::from_slice(&response);
        for i in items {
            let digest = decode(&mut reader).map_err(|e| connection.decode_failed(api.1, &e))?;
            digests.insert(i, digest);
        }
    }
    Ok(digests.into_values().collect())
}

fn decode(reader: &mut Reader<'_>) -> Result<Result<RangeDigest>, DecodeError> {
    if let Err(e) = outcome(reader.i16()?, None) {
        return Ok(Err(e));
    }
    let (leader_epoch, stored_bytes, mut hash) = (reader.i32()?, reader.i64()? as u64, [0; 32]);
    hash.copy_from_slice(reader.take(32)?);
    Ok(Ok(RangeDigest { leader_epoch, stored_bytes, hash }))
}
