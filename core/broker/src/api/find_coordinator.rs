//! FindCoordinator: the leader of the internal partition that stores a group, a transactional id or
//! a share-partition. The topics are created on demand. If this node is the coordinator, the
//! response waits until the partition is loaded.

use super::broker_view::{BrokerInfo, BrokerView};
use super::request::{RequestBody, RequestContext};
use crate::coordinator::group::{CoordinatorResult, partition_of};
use crate::node::Node;
use futures_core::future::BoxFuture;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_base::Code;
use wellhead_net::ServiceReply;
use wellhead_state::image::{MetadataImage, OFFSETS_TOPIC, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC};
use wellhead_state::share::SharePartitionKey;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::find_coordinator_response::Coordinator;
use wellhead_wire::messages::{FindCoordinatorRequest, FindCoordinatorResponse};

/// From this version on a request names several keys.
const BATCHED_FROM: i16 = 4;
const GROUP: i8 = 0;
const TRANSACTION: i8 = 1;
const SHARE: i8 = 2;
const SHARE_FROM: i16 = 6;
const NOT_ENABLED: &str = "Transactions are disabled, because one of Apache Kafka's brokers does \
                           not support transaction.version 1. Upgrade or remove it.";

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: FindCoordinatorRequest = body.decode(&context)?;
    let version = context.version();
    let keys = if version < BATCHED_FROM { vec![request.key] } else { request.coordinator_keys };

    let authorizer = context.authorizer(node);
    let described = |code: Code| (code, code.description());
    let load = |key: &String| -> Result<BoxFuture<'static, _>, _> {
        match request.key_type {
            GROUP => {
                authorizer.group(Operation::Describe, key).map_err(described)?;
                Ok(Box::pin(node.coordinator.ready(key)))
            }
            TRANSACTION => {
                authorizer.transactional_id(Operation::Describe, key).map_err(described)?;
                if !node.metadata.image().transactions_enabled() {
                    return Err((Code::COORDINATOR_NOT_AVAILABLE, NOT_ENABLED));
                }
                Ok(node.transactions.ready(key))
            }
            SHARE if version >= SHARE_FROM => {
                authorizer.cluster(Operation::ClusterAction).map_err(described)?;
                if SharePartitionKey::parse(key).is_none() {
                    return Err((
                        Code::INVALID_REQUEST,
                        "The key must be group:topicId:partition.",
                    ));
                }
                super::share::check_enabled(node).map_err(|e| described(e.code))?;
                Ok(node.shares.coordinator.ready(key))
            }
            _ => Err((Code::INVALID_REQUEST, "This coordinator type is not supported.")),
        }
    };

    let ready: Vec<_> = keys.iter().map(load).collect();
    let topic = match request.key_type {
        GROUP => OFFSETS_TOPIC,
        SHARE => SHARE_STATE_TOPIC,
        _ => TRANSACTIONS_TOPIC,
    };

    let (node, peer) = (node.clone(), context.peer.clone());
    Ok(context.respond_later(async move {
        let mut requested = Vec::with_capacity(keys.len());
        for (key, ready) in keys.into_iter().zip(ready) {
            requested.push((key, async { Ok(ready?.await) }.await));
        }
        if let Some(cluster) = node.cluster() {
            cluster.wait_until_settled().await;
        }

        let image = node.metadata.image();
        let brokers = BrokerView::for_client(&node, &image, &peer);
        let found =
            |(key, ready): (String, Result<CoordinatorResult<()>, (Code, &'static str)>)| {
                let coordinator = ready.and_then(|ready| {
                    coordinator_of(&image, &brokers, topic, &key, ready).map_err(described)
                });
                match coordinator {
                    Ok(b) => Coordinator {
                        key,
                        node_id: b.id,
                        host: b.host.clone(),
                        port: b.port,
                        ..Coordinator::default()
                    },
                    Err((code, message)) => {
                        let error_message = Some(message.to_owned());
                        Coordinator {
                            key,
                            node_id: -1,
                            port: -1,
                            error_code: code.get(),
                            error_message,
                            ..Coordinator::default()
                        }
                    }
                }
            };

        let mut coordinators: Vec<Coordinator> = requested.into_iter().map(found).collect();
        if version >= BATCHED_FROM {
            return FindCoordinatorResponse { coordinators, ..FindCoordinatorResponse::default() };
        }

        let c = coordinators.pop().unwrap_or_default();
        FindCoordinatorResponse {
            error_code: c.error_code,
            // Kafka sends this on success, and some clients print it.
            error_message: if c.error_code == 0 {
                Some("NONE".to_owned())
            } else {
                c.error_message
            },
            node_id: c.node_id,
            host: c.host,
            port: c.port,
            ..FindCoordinatorResponse::default()
        }
    }))
}

/// `ready` is the local coordinator's status for the key.
fn coordinator_of<'b>(
    image: &MetadataImage,
    brokers: &'b BrokerView,
    topic: &str,
    key: &str,
    ready: CoordinatorResult<()>,
) -> Result<&'b BrokerInfo, Code> {
    match ready {
        // A coordinator that is still loading is returned anyway.
        Ok(()) | Err(Code::COORDINATOR_LOAD_IN_PROGRESS | Code::NOT_COORDINATOR) => {}
        Err(code) => return Err(code),
    }
    let partitions = image.topic(topic).map_or(&[][..], |t| &t.partitions);
    let at = partition_of(key, partitions.len() as i32) as usize;
    let leader = partitions.get(at).and_then(|p| brokers.broker(p.leader));
    leader.ok_or(Code::COORDINATOR_NOT_AVAILABLE)
}
