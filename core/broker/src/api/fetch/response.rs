//! Encodes a Fetch response. Records are sent as ranges of segment files, except short ones, which
//! are cheaper to copy.

use super::params::{FetchParams, IsolationLevel};
use super::read::{PartitionHeader, PartitionRead};
use crate::api::request::RequestContext;
use crate::node::Node;
use crate::partition::replica::LeaderHint;
use bytes::{Bytes, BytesMut};
use std::sync::Arc;
use wellhead_base::Code;
use wellhead_log::LogError;
use wellhead_net::{Frame, Part, ServiceReply};
use wellhead_wire::EncodeError;
use wellhead_wire::messages::fetch_response::NodeEndpoint;
use wellhead_wire::views::{FetchPartitionHeader, FetchResponseWriter};

/// Records up to this many bytes are copied into the response.
const INLINE_BYTES: u64 = 16 * 1024;

pub(super) fn inline_short_reads(fetched: &mut [PartitionRead]) {
    for f in fetched.iter_mut().filter(|f| f.len > 0 && f.len as u64 <= INLINE_BYTES) {
        match inline(&f.records, f.len) {
            Ok(bytes) => f.records = vec![Part::Bytes(bytes)],
            Err(e) => {
                if let Some(p) = &f.partition {
                    p.log.report(&LogError::Io {
                        what: "reading".into(),
                        path: p.log.path().to_owned(),
                        source: Arc::new(e),
                    });
                }
                (f.records, f.len) = (Vec::new(), 0);
                f.header = PartitionHeader {
                    code: Code::KAFKA_STORAGE_ERROR,
                    high_watermark: -1,
                    last_stable: -1,
                    log_start: -1,
                    ..f.header
                };
            }
        }
    }
}

fn inline(parts: &[Part], len: usize) -> std::io::Result<Bytes> {
    let mut out = BytesMut::zeroed(len);
    let mut at = 0;
    for p in parts {
        let n = p.len() as usize;
        match p {
            Part::File { file, offset, .. } => file.read_exact_at(&mut out[at..at + n], *offset)?,
            Part::Bytes(b) => out[at..at + n].copy_from_slice(b),
        }
        at += n;
    }
    Ok(out.freeze())
}

pub(super) fn respond(
    node: &Node,
    context: &RequestContext,
    code: Code,
    session_id: i32,
    params: &FetchParams,
    fetched: &[PartitionRead],
) -> ServiceReply {
    let bytes: usize = fetched.iter().map(|f| f.len).sum();
    let throttle_ms = params.quota.as_ref().map_or(0, |quota| {
        quota.charge(bytes as f64);
        quota.throttle(&context.peer)
    });
    match encode(node, context, code, session_id, (params.isolation, throttle_ms), fetched) {
        Ok(parts) => ServiceReply::Now(Frame(parts)),
        Err(e) => ServiceReply::Close(
            format!("the response of Fetch v{} cannot be encoded: {e}", context.version()).into(),
        ),
    }
}

fn encode(
    node: &Node,
    context: &RequestContext,
    code: Code,
    session_id: i32,
    (isolation, throttle_ms): (IsolationLevel, i32),
    fetched: &[PartitionRead],
) -> Result<Vec<Part>, EncodeError> {
    // Kafka returns an empty list of aborted transactions for unknown partitions.
    let unknown =
        |code: Code| matches!(code, Code::UNKNOWN_TOPIC_OR_PARTITION | Code::UNKNOWN_TOPIC_ID);

    let runs = || fetched.chunk_by(|a, b| a.topic == b.topic);
    let mut w = FetchResponseWriter::<Part>::new(
        context.version(),
        context.header.correlation_id,
        throttle_ms,
        code.get(),
        session_id,
        runs().count(),
    )?;

    let mut leaders: Vec<NodeEndpoint> = Vec::new();
    for run in runs() {
        w.topic(&run[0].topic.name, run[0].topic.id, run.len())?;
        for f in run {
            let h = &f.header;
            let leader_hint = if LeaderHint::applies_to(h.code) {
                LeaderHint::of(
                    &node.metadata.image(),
                    &context.peer,
                    &f.topic.name,
                    f.topic.id,
                    h.partition,
                )
                .filter(|e| e.is_consistent(h.code, node.node_id()))
            } else {
                None
            };

            let header = FetchPartitionHeader {
                partition: h.partition,
                error_code: h.code.get(),
                high_watermark: h.high_watermark,
                last_stable_offset: h.last_stable,
                log_start_offset: h.log_start,
                aborted: (isolation == IsolationLevel::ReadCommitted || unknown(h.code))
                    .then_some(&f.aborted),
                diverging_epoch: h.diverging,
                preferred_read_replica: h.preferred_replica,
                current_leader: leader_hint.as_ref().map(|l| (l.leader, l.leader_epoch)),
            };

            if let Some(l) =
                leader_hint.filter(|l| leaders.iter().all(|known| known.node_id != l.leader))
            {
                leaders.push(NodeEndpoint {
                    node_id: l.leader,
                    host: l.host,
                    port: l.port,
                    rack: l.rack,
                });
            }
            w.partition(&header, f.len, f.records.iter().cloned())?;
        }
    }

    w.finish(&leaders)
}
