//! Inter-node RPCs that Kafka has no API for; see `RpcKind`. They share one API key outside Kafka's
//! range, which is never advertised. The header's version field selects the RPC.

use super::extension;
use super::request::RequestContext;
use crate::cluster::leadership;
use crate::extension::impersonation;
use crate::inter_broker::links::RpcKind;
use crate::node::Node;
use crate::node::extension::Caller;
use bytes::Bytes;
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use wellhead_net::ServiceReply;
use wellhead_net::task::Task;

/// Closes the connection if the peer is not authenticated as a node.
pub(super) fn handle(node: &Arc<Node>, context: RequestContext, message: Bytes) -> ServiceReply {
    let peer = &context.peer;
    let unauthenticated = || {
        ServiceReply::Close(
            "inter-node request from a peer that is not authenticated as a node".into(),
        )
    };

    if context.version() == RpcKind::Voter as i16 {
        if peer.node.get().is_none() && !Node::has_unknown_directory(peer) {
            return unauthenticated();
        }
        if !node.member() {
            node.called_by_own_cluster();
            return ServiceReply::Close("Raft message for a node that is not in a quorum".into());
        }
        let shared = node.clone();
        return run_detached(node, &context, async move {
            // The listener opens shortly before the quorum.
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

    if context.version() == RpcKind::Ping as i16 {
        let Some(from) = peer.node.get() else { return unauthenticated() };
        if message.is_empty() {
            let wall_ms = node.quorum_clock.machine.wall_ms();
            return context.respond_raw(Bytes::copy_from_slice(&wall_ms.to_be_bytes()));
        }
        let response =
            node.cluster().and_then(|c| c.handle_ping(node.clock.mono_ms(), *from, &message));
        return context.respond_raw(response.unwrap_or_default());
    }

    if context.version() == RpcKind::FollowedEpoch as i16 {
        if peer.node.get().is_none() {
            return unauthenticated();
        }
        return context.respond_raw(leadership::handle_request(node, &message).unwrap_or_default());
    }

    if context.version() == RpcKind::ConsumerLag as i16 {
        if peer.node.get().is_none() {
            return unauthenticated();
        }
        return run_detached(
            node,
            &context,
            crate::server::admin::lag::handle_request(node.clone(), message),
        );
    }

    if context.version() == RpcKind::Extension as i16 {
        let Some(from) = peer.node.get() else { return unauthenticated() };
        let result = extension::run(node.clone(), Caller::Node(*from), message, None);
        return run_detached(node, &context, result);
    }

    if context.version() == RpcKind::Impersonate as i16 {
        return match impersonation::begin(peer, &message) {
            Ok(()) => context.respond_raw(Bytes::new()),
            Err(reason) => ServiceReply::Close(reason.into()),
        };
    }

    if context.version() == RpcKind::Restore as i16 {
        if peer.node.get().is_none() {
            return unauthenticated();
        }
        let result = super::restore::handle_forwarded(node.clone(), message);
        return run_detached(node, &context, result);
    }

    if context.version() == RpcKind::Schemas as i16 {
        if peer.node.get().is_none() {
            return unauthenticated();
        }
        return run_detached(node, &context, node.schemas.clone().handle_forwarded(message));
    }

    ServiceReply::Close(
        format!(
            "unknown inter-node request type {}: run the same version of Wellhead on all nodes",
            context.version()
        )
        .into(),
    )
}

/// Runs `work` to completion even if the connection closes.
fn run_detached(
    node: &Arc<Node>,
    context: &RequestContext,
    work: impl Future<Output = Bytes> + Send + 'static,
) -> ServiceReply {
    let task = Task::spawn_on(&node.runtime, work);
    let context = context.clone();
    ServiceReply::Later(Box::pin(async move {
        match task.await {
            Ok(response) => context.respond_raw(response),
            Err(e) => ServiceReply::Close(format!("an inter-node request failed: {e}").into()),
        }
    }))
}
