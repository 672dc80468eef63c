//! Envelope (KIP-590): a client request that a broker forwards to the controller.
//!
//! The response has an extra tagged field, which Kafka ignores: the Raft log index after the
//! request. The forwarding broker waits until it has applied that index.

use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use crate::security::authorizer::is_operator;
use crate::security::sasl_state::address;
use bytes::{Bytes, BytesMut};
use std::net::{IpAddr, Ipv4Addr, SocketAddr};
use std::sync::Arc;
use wellhead_auth::Principal;
use wellhead_base::Code;
use wellhead_net::task::Task;
use wellhead_net::{Endpoint, Frame, Impersonation, Peer, ServiceReply};
use wellhead_wire::headers::{decode_response_header, encode_response_header};
use wellhead_wire::messages::{DefaultPrincipalData, EnvelopeRequest};
use wellhead_wire::{ApiKey, DecodeError, EncodeError, Reader, Writer};

/// The tag of the added field: an index of the quorum's log.
const DECIDED_INDEX_TAG: u32 = 10_000;
const KEY: i16 = ApiKey::Envelope as i16;

/// The result of a forwarded request.
#[derive(Debug, PartialEq, Eq)]
pub(super) enum ForwardResult {
    /// The response for the client, and the Raft log index after it.
    Response {
        response: Bytes,
        decided: Option<u64>,
    },
    NotController,
    /// The request is malformed or cannot be forwarded.
    Rejected(Code),
}

/// Wraps a client's frame.
pub(super) fn request(client: &Peer, frame: Bytes) -> EnvelopeRequest {
    // Apache Kafka requires an address.
    let address = match address(client).unwrap_or(Ipv4Addr::LOCALHOST.into()) {
        IpAddr::V4(ip) => ip.octets().to_vec(),
        IpAddr::V6(ip) => ip.octets().to_vec(),
    };
    EnvelopeRequest {
        request_data: frame,
        request_principal: encode_principal(client),
        client_host_address: address.into(),
    }
}

/// In the format of Kafka's `DefaultKafkaPrincipalBuilder`, followed by a stored query's prefix.
fn encode_principal(client: &Peer) -> Option<Bytes> {
    let principal = client.principal();
    let data = DefaultPrincipalData {
        r#type: principal.kind().into(),
        name: principal.name().into(),
        token_authenticated: principal.token_authenticated,
    };
    let mut w = Writer::with_capacity(32);
    w.i16(0);
    data.encode(&mut w, 0).ok()?;
    if let Some(impersonation) = client.impersonation.get() {
        w.raw(impersonation.resource_prefix.as_bytes());
    }
    Some(w.into_bytes())
}

/// Only an authenticated member may forward a request as the operator, or with a resource prefix.
fn decode_principal(encoded: Option<&Bytes>, from_member: bool) -> Option<(Principal, String)> {
    let mut r = Reader::new(encoded?);
    let version = r.i16().ok()?;
    let data = DefaultPrincipalData::decode(&mut r, version).ok()?;
    let mut principal = Principal::of(&data.r#type, &data.name);
    principal.token_authenticated = data.token_authenticated;
    let prefix = String::from_utf8(encoded?[r.position()..].to_vec()).ok()?;
    (from_member || !is_operator(&principal) && prefix.is_empty()).then_some((principal, prefix))
}

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: EnvelopeRequest = body.decode(&context)?;
    let id = context.header.correlation_id;
    let Some(cluster) = node.cluster().filter(|c| c.is_controller()).cloned() else {
        return Ok(respond(id, &ForwardResult::NotController));
    };

    let ip = match request.client_host_address.len() {
        4 => <[u8; 4]>::try_from(&request.client_host_address[..]).ok().map(IpAddr::from),
        _ => <[u8; 16]>::try_from(&request.client_host_address[..]).ok().map(IpAddr::from),
    };
    let at = &context.peer;
    let remote = ip.map_or_else(|| at.remote.clone(), |ip| Endpoint::Tcp(SocketAddr::new(ip, 0)));
    // The request runs with the client's identity, not the forwarding node's.
    let client = Peer::new(at.id, remote, at.local.clone(), at.listener);
    if let Some((principal, resource_prefix)) =
        decode_principal(request.request_principal.as_ref(), at.node.get().is_some())
    {
        client.set_principal(principal);
        if let Some(host) = ip.filter(|_| !resource_prefix.is_empty()) {
            // The forwarding node has checked the user, and no such response lists brokers.
            let terms = Impersonation { host, resource_prefix, needs_password: false, gateway: 0 };
            client.impersonation.get_or_init(|| Arc::new(terms));
        }
    }

    let client = Arc::new(client);
    let answered = super::handle_forwarded(node, &client, BytesMut::from(request.request_data));
    // Forwarded requests run concurrently, and finish even if the connection closes.
    let task = Task::spawn_on(&node.runtime, async move {
        match resolve(answered).await {
            Ok(response) => {
                ForwardResult::Response { response, decided: cluster.quorum.status().last }
            }
            Err(reason) => {
                tracing::warn!("rejected a forwarded request: {reason}");
                ForwardResult::Rejected(Code::INVALID_REQUEST)
            }
        }
    });

    Ok(ServiceReply::Later(Box::pin(async move {
        respond(id, &task.await.unwrap_or(ForwardResult::Rejected(Code::UNKNOWN_SERVER_ERROR)))
    })))
}

async fn resolve(mut response: ServiceReply) -> Result<Bytes, String> {
    loop {
        match response {
            ServiceReply::Now(frame) | ServiceReply::Last(frame, _) => {
                return frame.into_bytes().map_err(|e| e.to_string());
            }
            ServiceReply::Later(later) | ServiceReply::Exclusive(later) => response = later.await,
            ServiceReply::NoResponse => return Err("it has no response".into()),
            ServiceReply::Close(reason) => return Err(reason.into_owned()),
        }
    }
}

fn respond(id: i32, result: &ForwardResult) -> ServiceReply {
    match write(id, result) {
        Ok(bytes) => ServiceReply::Now(Frame::from(bytes)),
        Err(e) => {
            ServiceReply::Close(format!("the response of Envelope cannot be encoded: {e}").into())
        }
    }
}

fn write(id: i32, result: &ForwardResult) -> Result<Bytes, EncodeError> {
    let (response, code, decided) = match result {
        ForwardResult::Response { response, decided } => (Some(response), Code::NONE, *decided),
        ForwardResult::NotController => (None, Code::NOT_CONTROLLER, None),
        ForwardResult::Rejected(code) => (None, *code, None),
    };
    let mut w = Writer::with_capacity(64 + response.map_or(0, Bytes::len));
    encode_response_header(&mut w, KEY, 0, id);
    w.opt_bytes(response, true, true, "response_data")?;
    w.i16(code.get());
    let tags = w.tags();
    if let Some(index) = decided {
        let field = w.tag(tags, DECIDED_INDEX_TAG);
        w.i64(index as i64);
        w.end_tag(field)?;
    }
    Ok(w.into_bytes())
}

/// Decodes a response, including its header.
pub(super) fn read(frame: &Bytes) -> Result<ForwardResult, DecodeError> {
    let mut r = Reader::new(frame);
    decode_response_header(&mut r, KEY, 0)?;
    let (response, code, mut decided) = (r.opt_bytes(true, true)?, Code(r.i16()?), None);
    let mut tags = r.tags()?;
    while let Some(tag) = r.next_tag(&mut tags)? {
        if tag == DECIDED_INDEX_TAG {
            decided = u64::try_from(r.i64()?).ok();
        } else {
            r.skip_tag();
        }
        r.end_tag(&tags)?;
    }
    Ok(match (code, response) {
        (Code::NONE, Some(response)) => ForwardResult::Response { response, decided },
        (Code::NOT_CONTROLLER, _) => ForwardResult::NotController,
        (code, _) => ForwardResult::Rejected(code),
    })
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_wire::headers::decode_response;
    use wellhead_wire::messages::EnvelopeResponse;

    #[test]
    fn responses_round_trip_and_stay_kafka_compatible() {
        let response = Bytes::from_static(b"the client's answer");
        for result in [
            ForwardResult::Response { response: response.clone(), decided: Some(1 << 40) },
            ForwardResult::Response { response, decided: None },
            ForwardResult::NotController,
            ForwardResult::Rejected(Code::INVALID_REQUEST),
        ] {
            let frame = write(77, &result).unwrap();
            assert_eq!(read(&frame).unwrap(), result);
            let (id, kafkas) = decode_response::<EnvelopeResponse>(&frame, 0).unwrap();
            let ok = matches!(result, ForwardResult::Response { .. });
            assert_eq!((id, kafkas.response_data.is_some(), kafkas.error_code == 0), (77, ok, ok));
            for n in 0..frame.len() {
                let _ = read(&frame.slice(..n));
            }
        }
    }
}
