//! Wellhead's RangeDigests API, with which a client validates cached records without fetching them.
//!
//! A digest covers the offset, size and CRC of each batch that a `read_committed` consumer would
//! deliver. Offsets and leader epochs cannot replace it: a restored disk reuses both for other
//! records.
//!
//! The leader reads only batch headers, so the cost grows with the number of batches.
//!
//! API key 0x5752, version 0, with request header 1 and response header 0. ApiVersions lists it
//! only for Wellhead's client. It needs Read on the topic, and counts towards `request_percentage`.
//!
//! | Message | Fields |
//! |---|---|
//! | request | topic (string), then up to 32 times: partition (i32), start and exclusive end offset (i64) |
//! | response | error code (i16), then its message, or for each range an error code (i16) and, if that is 0: leader epoch (i32), stored bytes (i64), digest (32 bytes) |

use crate::node::Node;
use crate::partition::Partition;
use crate::security::quotas::Quota;
use bytes::Bytes;
use sha2::{Digest, Sha256};
use std::ops::Range;
use std::sync::Arc;
use tokio::sync::Semaphore;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, Error, Result};
use wellhead_log::ReadUpTo;
use wellhead_net::Peer;
use wellhead_wire::{DecodeError, Reader, Writer};

const RANGES_MAX: usize = 32;
const RANGE_OFFSETS_MAX: i64 = 1 << 16;
const RANGE_BYTES_MAX: u64 = 256 << 20;
const READ_BYTES: usize = 4 << 20;

/// Bounds the blocking threads that read batch headers.
static READERS: Semaphore = Semaphore::const_new(4);

pub(super) async fn run(
    node: Arc<Node>,
    peer: Arc<Peer>,
    body: Bytes,
    quota: Option<Quota>,
) -> Result<Vec<u8>> {
    let (permit, owned) = (READERS.acquire().await, node.clone());
    let response = node.spawn_blocking(move || {
        let (_permit, start_us) = (permit, owned.clock.mono_us());
        let response = respond(&owned, &peer, &body);
        if let Some(quota) = quota {
            quota.charge((owned.clock.mono_us() - start_us) as f64);
        }
        response
    });
    response.await.map_err(|e| Error::new(Code::UNKNOWN_SERVER_ERROR, e.to_string()))?
}

fn respond(node: &Arc<Node>, peer: &Arc<Peer>, body: &[u8]) -> Result<Vec<u8>> {
    if node.membership.starting() {
        return Err(Error::code(Code::BROKER_NOT_AVAILABLE));
    }
    let (topic, ranges) = decode(body).map_err(|e| {
        let reason = format!("malformed RangeDigests request, or over {RANGES_MAX} ranges: {e}");
        Error::new(Code::INVALID_REQUEST, reason)
    })?;
    let permissions = &[(Operation::Read, Kind::Topic)];
    let authorizer = node.config.authorizer.for_peer(&node.metadata, peer, permissions);
    authorizer.topic(Operation::Read, topic).map_err(Error::code)?;
    let mut response = Writer::new();
    for (partition, offsets) in ranges {
        let written = node
            .partition(topic, partition)
            .and_then(|partition| write_digest(&partition, offsets, &mut response));
        if let Err(code) = written {
            response.i16(code.get());
        }
    }
    Ok(response.as_slice().to_vec())
}

type PartitionRange = (i32, Range<i64>);

fn decode(body: &[u8]) -> Result<(&str, Vec<PartitionRange>), DecodeError> {
    let mut reader = Reader::from_slice(body);
    let (topic, mut ranges) = (reader.str(false)?, Vec::new());
    while reader.remaining() > 0 && ranges.len() < RANGES_MAX {
        ranges.push((reader.i32()?, reader.i64()?..reader.i64()?));
    }
    reader.finish().map(|()| (topic, ranges))
}

fn write_digest(partition: &Partition, offsets: Range<i64>, out: &mut Writer) -> Result<(), Code> {
    if !(1..=RANGE_OFFSETS_MAX).contains(&offsets.end.saturating_sub(offsets.start)) {
        return Err(Code::INVALID_REQUEST);
    }
    let (log, leader_epoch) = (&partition.log, partition.leader_state().leader_epoch());
    partition.check_leader()?;
    let (mut hash, mut bytes, mut next) = (Sha256::new(), 0, offsets.start);
    while next < offsets.end {
        let slice = log.read(next, READ_BYTES, ReadUpTo::LastStable, true).map_err(|e| e.code())?;
        if slice.last_stable < offsets.end {
            return Err(Code::OFFSET_OUT_OF_RANGE);
        }
        if slice.is_empty() {
            break;
        }
        for batch in slice.batches(log.path()) {
            let batch = batch.map_err(|e| e.code())?;
            next = batch.offsets.end;
            if batch.offsets.start >= offsets.end {
                break;
            }
            bytes += batch.bytes.len;
            if batch.is_deliverable {
                hash.update(batch.offsets.start.to_be_bytes());
                hash.update(batch.bytes.len.to_be_bytes());
                hash.update(batch.crc.to_be_bytes());
            }
        }
        if bytes > RANGE_BYTES_MAX {
            return Err(Code::MESSAGE_TOO_LARGE);
        }
    }
    out.i16(Code::NONE.get());
    out.i32(leader_epoch);
    out.i64(bytes as i64);
    out.raw(&hash.finalize());
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::env::Rng;

    fn encode(topic: &str, ranges: &[PartitionRange]) -> Vec<u8> {
        let mut body = [&(topic.len() as i16).to_be_bytes()[..], topic.as_bytes()].concat();
        for (partition, offsets) in ranges {
            body.extend(partition.to_be_bytes());
            body.extend(offsets.start.to_be_bytes());
            body.extend(offsets.end.to_be_bytes());
        }
        body
    }

    #[test]
    fn a_mutated_request_is_rejected_or_decoded_in_full() {
        let (mut rng, mut accepted) = (Rng::seeded(1), 0);
        for _ in 0..20_000 {
            let mut body = encode("orders", &vec![(1, 2..3); rng.below(40) as usize]);
            let position = rng.below(body.len() as u64) as usize;
            body[position] = rng.below(256) as u8;
            if rng.below(2) == 0 {
                body.truncate(rng.below(body.len() as u64) as usize);
            }
            if let Ok((topic, ranges)) = decode(&body) {
                assert!(ranges.len() <= RANGES_MAX);
                assert_eq!(encode(topic, &ranges), body);
                accepted += 1;
            }
        }
        assert!((5_000..15_000).contains(&accepted), "{accepted}");
    }
}
