//! What nodes say to each other and Kafka has no API for: the voters' messages, a new node's wish
//! to join, and requests to the schema registry. One key far outside of Kafka's, which ApiVersions
//! never names. A request has the header that every reader gives an unknown key; its version says
//! of which kind it is, and the rest is the message.

use super::request::RequestContext;
use crate::inter_broker::links::RpcKind;
use crate::node::Node;
use bytes::{Bytes, BytesMut};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use wellhead_net::{Frame, Part, ServiceReply};

/// Answers it, or closes the connection of who may not ask.
pub(super) fn handle(node: &Arc<Node>, context: RequestContext, message: Bytes) -> ServiceReply {
    let peer = &context.peer;
    let unauthenticated = || {
        ServiceReply::Close(
            "a message between nodes, of somebody who has not proven to be one".into(),
        )
    };
    if context.version() == RpcKind::Voter as i16 {
        if peer.node.get().is_none() && !Node::has_unknown_directory(peer) {
            return unauthenticated();
        }
        if !node.member() {
            node.called_by_own_cluster();
            return ServiceReply::Close("a voter's message, and this node is in no quorum".into());
        }
        let shared = node.clone();
        return run_detached(node, &context, async move {
            // The listener is open a moment before the quorum is.
            while !shared.stopping() {
                match shared.cluster() {
                    Some(cluster) => return cluster.quorum.receive(message).await,
                    None => tokio::time::sleep(Duration::from_millis(10)).await,
                }
            }
            Bytes::new()
        });
    }
    if context.version() == RpcKind::Join as i16 {
        if peer.node.get().is_none() && peer.joining_directory.get().is_none() {
            return unauthenticated();
        }
        return run_detached(node, &context, node.join(peer.clone(), message));
    }
    if context.version() == RpcKind::ReplicaReport as i16 {
        let Some((from, cluster)) = peer.node.get().zip(node.cluster()) else {
            return unauthenticated();
        };
        return run_detached(node, &context, cluster.clone().receive_report(*from, message));
    }
    if context.version() == RpcKind::ConsumerLag as i16 {
        if peer.node.get().is_none() {
            return unauthenticated();
        }
        return run_detached(
            node,
            &context,
            crate::admin::lag::handle_request(node.clone(), message),
        );
    }
    if context.version() == RpcKind::Schemas as i16 {
        if peer.node.get().is_none() {
            return unauthenticated();
        }
        return run_detached(node, &context, node.schemas.clone().handle_forwarded(message));
    }
    ServiceReply::Close(
        format!(
            "a message between nodes of the unknown kind {}: run the same version of Wellhead on \
             all nodes",
            context.version()
        )
        .into(),
    )
}

/// The answer of a task that goes on when the connection is gone.
fn run_detached(
    node: &Arc<Node>,
    context: &RequestContext,
    work: impl Future<Output = Bytes> + Send + 'static,
) -> ServiceReply {
    let task = node.runtime.spawn(work);
    let id = context.header.correlation_id;
    ServiceReply::Later(Box::pin(async move {
        match task.await {
            Ok(response) => {
                let mut head = BytesMut::with_capacity(4);
                head.extend_from_slice(&id.to_be_bytes());
                ServiceReply::Now(Frame(vec![Part::Bytes(head.freeze()), Part::Bytes(response)]))
            }
            Err(e) => {
                ServiceReply::Close(format!("a message between nodes was not answered: {e}").into())
            }
        }
    }))
}
