//! Encodes a ShareFetch response, with the records as ranges of segment files.

use super::error_fields;
use super::member_request::MemberRequest;
use crate::share::FetchedBatches;
use std::collections::BTreeMap;
use wellhead_log::{ExcerptCache, FileRange};
use wellhead_net::{Frame, Part};
use wellhead_wire::headers::encode_response_header;
use wellhead_wire::messages::share_fetch_response::{LeaderIdAndEpoch, NodeEndpoint};
use wellhead_wire::{Element, EncodeError, Writer};

/// A range up to this size is cheaper to copy than to send separately.
const INLINE_BYTES: u64 = 16 * 1024;
const FLEXIBLE: bool = true;
const NO_TAGS: u8 = 0;
const LOST_RECORDS_TAG: u32 = 10_000;
const QUEUE_PROTOCOL_TAG: u32 = 10_000;

pub(super) fn encode(request: &MemberRequest, throttle_ms: i32) -> Result<Frame, EncodeError> {
    let (header, version) = (&request.context.header, request.context.version());
    let (mut w, mut parts, mut nodes) = (Writer::with_capacity(256), Vec::new(), BTreeMap::new());
    let write_error = |w: &mut Writer, error| {
        let (code, message) = error_fields(error);
        w.i16(code);
        w.opt_string(message.as_deref(), FLEXIBLE, true, "error_message")
    };

    encode_response_header(&mut w, header.api_key, version, header.correlation_id);
    w.i32(throttle_ms);
    write_error(&mut w, None)?;
    w.i32(request.lock_duration_ms());

    w.length(request.results.len(), FLEXIBLE)?;
    for (&topic, results) in &request.results {
        w.uuid(topic);
        w.length(results.len(), FLEXIBLE)?;
        for (&partition, result) in results {
            w.i32(partition);
            write_error(&mut w, result.fetch_error.as_ref())?;
            write_error(&mut w, result.acknowledge_error.as_ref())?;
            let (leader_id, leader_epoch) =
                request.current_leader((topic, partition), result, &mut nodes);
            LeaderIdAndEpoch { leader_id, leader_epoch }.write(&mut w, version, FLEXIBLE)?;
            write_batches(&mut w, &mut parts, &request.node.shares.excerpts, &result.batches)?;
            w.array(&result.acquired, version, FLEXIBLE)?;

            let tags = w.tags();
            if !result.lost.is_empty() {
                let start = w.tag(tags, LOST_RECORDS_TAG);
                w.array(&result.lost, version, FLEXIBLE)?;
                w.end_tag(start)?;
            }
        }
        w.u8(NO_TAGS);
    }

    w.length(nodes.len(), FLEXIBLE)?;
    for (node_id, n) in nodes {
        NodeEndpoint { node_id, host: n.host, port: n.port, rack: n.rack }
            .write(&mut w, version, FLEXIBLE)?;
    }

    let tags = w.tags();
    if request.uses_queue_protocol() {
        let start = w.tag(tags, QUEUE_PROTOCOL_TAG);
        w.bool(true);
        w.end_tag(start)?;
    }

    parts.push(Part::Bytes(w.into_bytes()));
    Ok(Frame(parts))
}

fn write_batches(
    w: &mut Writer,
    parts: &mut Vec<Part>,
    cache: &ExcerptCache,
    batches: &[FetchedBatches],
) -> Result<(), EncodeError> {
    let excerpt = |batches: &FetchedBatches| match batches {
        FetchedBatches::Whole(_) => None,
        FetchedBatches::Excerpt(batch, offsets) => cache.excerpt(batch, offsets),
    };
    let all: Vec<_> = batches.iter().map(|batches| (batches.stored(), excerpt(batches))).collect();
    let sizes = all.iter().map(|(range, part)| part.as_ref().map_or(range.len as usize, Vec::len));
    w.length(sizes.sum(), FLEXIBLE)?;
    for (range, excerpt) in all {
        match excerpt {
            Some(bytes) => w.raw(&bytes),
            None => write_records(w, parts, range),
        }
    }
    Ok(())
}

/// An unreadable range fails the connection when it is sent, which releases the records.
fn write_records(w: &mut Writer, parts: &mut Vec<Part>, range: &FileRange) {
    if range.len <= INLINE_BYTES {
        let mut bytes = vec![0; range.len as usize];
        if range.file.read_exact_at(&mut bytes, range.position).is_ok() {
            return w.raw(&bytes);
        }
    }
    if !w.is_empty() {
        parts.push(Part::Bytes(w.take()));
    }
    parts.push(Part::File { file: range.file.clone(), offset: range.position, len: range.len });
}
