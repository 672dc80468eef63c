//! Request dispatch (Kafka's `KafkaApis`): one file per API, and [`TABLE`], which lists them.
//!
//! - ApiVersions advertises exactly the table, with Kafka 4.3.1's version ranges.
//! - Each entry declares the ACL permissions that its handler may check.
//! - A SASL listener serves only the handshake before authentication.
//! - A malformed request, or an inter-broker request from a client, closes the connection and is
//!   logged.
//!
//! Requests of one connection are pipelined. A request that changes topics, records, groups or
//! settings delays the following ones. Transactional batches are verified concurrently and appended
//! in order, so a client must await them before EndTxn.

mod acls;
mod add_offsets_to_txn;
mod add_partitions_to_txn;
mod allocate_producer_ids;
mod alter_configs;
mod alter_partition;
mod alter_partition_reassignments;
mod alter_replica_log_dirs;
mod api_versions;
mod assign_replicas_to_dirs;
mod audited;
mod broker_heartbeat;
mod broker_registration;
mod broker_view;
mod client_quotas;
mod codes;
mod consumer_group_heartbeat;
mod create_partitions;
mod create_topics;
mod delegation_tokens;
mod delete_groups;
mod delete_records;
mod delete_topics;
mod describe_cluster;
mod describe_configs;
mod describe_groups;
mod describe_log_dirs;
mod describe_producers;
mod describe_quorum;
mod describe_topic_partitions;
mod elect_leaders;
mod end_txn;
mod envelope;
mod event_store;
mod extension;
mod fetch;
mod fetch_snapshot;
mod find_coordinator;
mod forward;
mod group_config_acls;
mod group_config_forwarding;
mod group_describe;
mod group_heartbeat;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod internal_rpc;
mod join_group;
mod leave_group;
mod limit_log;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod local_configs;
mod metadata;
mod metadata_log;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod operations;
mod produce;
mod raft_voters;
mod range_digests;
mod request;
mod restore;
mod sasl;
mod scram_users;
mod service;
mod share;
mod share_group_heartbeat;
mod streams_groups;
mod sync_group;
mod throttling;
mod topic_purposes;
mod topic_schemas;
mod transactions;
mod txn_offset_commit;
mod txn_verification;
mod unregister_broker;
mod update_features;
mod write_txn_markers;

pub use crate::security::authorizer::RequiredPermission;
pub use request::{Handler, RequestBody, RequestContext};

use crate::extension::impersonation;
use crate::inter_broker::links;
use crate::node::{Node, StaleMetadata};
use crate::security::authorizer::RequestAuthorizer;
use crate::security::quotas::QuotaType;
use bytes::BytesMut;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_net::{Impersonation, Peer, ServiceReply};
use wellhead_wire::event_store::AppendIfRequest;
use wellhead_wire::messages::ProduceRequest;
use wellhead_wire::{Api, ApiKey, EXTENSION_API_KEY, Reader, RequestHeader};

/// Which peers may call an API.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Audience {
    Clients,
    /// Cluster nodes, on any listener. ApiVersions hides these APIs from clients.
    Nodes,
}

/// Which node handles a request.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Route {
    /// The node that receives it.
    Local,
    /// Other nodes forward the request to the controller.
    Controller,
}

/// A supported API.
pub struct ApiHandler {
    pub key: ApiKey,
    pub audience: Audience,
    pub route: Route,
    /// The ACL permissions that the handler checks, as documented by Kafka. They may be
    /// alternatives, or apply to different parts of the request.
    pub permissions: &'static [RequiredPermission],
    handler: Handler,
}

const fn any(
    key: ApiKey,
    permissions: &'static [RequiredPermission],
    handler: Handler,
) -> ApiHandler {
    ApiHandler { key, audience: Audience::Clients, route: Route::Local, permissions, handler }
}
const fn controller(
    key: ApiKey,
    permissions: &'static [RequiredPermission],
    handler: Handler,
) -> ApiHandler {
    ApiHandler { key, audience: Audience::Clients, route: Route::Controller, permissions, handler }
}
const fn nodes(key: ApiKey, handler: Handler) -> ApiHandler {
    ApiHandler {
        key,
        audience: Audience::Nodes,
        route: Route::Local,
        permissions: &[(ClusterAction, Cluster)],
        handler,
    }
}

use Kind::{Cluster, DelegationToken, Group, Topic, TransactionalId, User};
use Operation::{
    Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs,
    DescribeTokens, IdempotentWrite, Read, Write,
};

/// For APIs that reveal only the caller's own data or the broker's identity.
const NO_PERMISSIONS: &[RequiredPermission] = &[];
const READ_GROUP: &[RequiredPermission] = &[(Read, Group)];
const GROUP_HEARTBEAT: &[RequiredPermission] = &[(Read, Group), (Describe, Topic)];
const GROUP_DESCRIBE: &[RequiredPermission] = &[(Describe, Group), (Describe, Topic)];
const DESCRIBE_CLUSTER: &[RequiredPermission] = &[(Describe, Cluster)];
const ALTER_CLUSTER: &[RequiredPermission] = &[(Alter, Cluster)];
const CLUSTER_ACTION: &[RequiredPermission] = &[(ClusterAction, Cluster)];
const ALTER_CONFIGS: &[RequiredPermission] = &[
    // These two are for declaring a topic's purpose.
    (Alter, Cluster),
    (Create, Cluster),
    (AlterConfigs, Topic),
    (AlterConfigs, Cluster),
    (AlterConfigs, Group),
    (Read, Topic),
    (Write, Topic),
];

/// The supported APIs, sorted by key.
pub const TABLE: &[ApiHandler] = &[
    any(ApiKey::Produce, &[(Write, Topic), (Write, TransactionalId)], produce::handle),
    any(ApiKey::Fetch, &[(Read, Topic)], fetch::handle),
    any(ApiKey::ListOffsets, &[(Describe, Topic)], list_offsets::handle),
    any(
        ApiKey::Metadata,
        &[(Describe, Topic), (Create, Topic), (Create, Cluster)],
        metadata::handle,
    ),
    any(ApiKey::OffsetCommit, &[(Read, Group), (Read, Topic)], offset_commit::handle),
    any(ApiKey::OffsetFetch, &[(Describe, Group), (Describe, Topic)], offset_fetch::handle),
    any(
        ApiKey::FindCoordinator,
        &[(Describe, Group), (Describe, TransactionalId), (ClusterAction, Cluster)],
        find_coordinator::handle,
    ),
    any(ApiKey::JoinGroup, READ_GROUP, join_group::handle),
    any(ApiKey::Heartbeat, READ_GROUP, heartbeat::handle),
    any(ApiKey::LeaveGroup, READ_GROUP, leave_group::handle),
    any(ApiKey::SyncGroup, READ_GROUP, sync_group::handle),
    any(ApiKey::DescribeGroups, &[(Describe, Group)], describe_groups::handle),
    any(ApiKey::ListGroups, &[(Describe, Cluster), (Describe, Group)], list_groups::handle),
    any(ApiKey::SaslHandshake, NO_PERMISSIONS, sasl::handshake),
    any(ApiKey::ApiVersions, NO_PERMISSIONS, api_versions::handle),
    controller(
        ApiKey::CreateTopics,
        &[(Create, Cluster), (Create, Topic), (DescribeConfigs, Topic)],
        create_topics::handle,
    ),
    controller(ApiKey::DeleteTopics, &[(Delete, Topic), (Describe, Topic)], delete_topics::handle),
    any(ApiKey::DeleteRecords, &[(Delete, Topic)], delete_records::handle),
    any(
        ApiKey::InitProducerId,
        &[(IdempotentWrite, Cluster), (Write, Topic), (Write, TransactionalId)],
        init_producer_id::handle,
    ),
    any(ApiKey::OffsetForLeaderEpoch, &[(Describe, Topic)], offset_for_leader_epoch::handle),
    any(
        ApiKey::AddPartitionsToTxn,
        &[(Write, TransactionalId), (Write, Topic), (ClusterAction, Cluster)],
        add_partitions_to_txn::handle,
    ),
    any(
        ApiKey::AddOffsetsToTxn,
        &[(Write, TransactionalId), (Read, Group)],
        add_offsets_to_txn::handle,
    ),
    any(ApiKey::EndTxn, &[(Write, TransactionalId)], end_txn::handle),
    any(
        ApiKey::WriteTxnMarkers,
        &[(Alter, Cluster), (ClusterAction, Cluster)],
        write_txn_markers::handle,
    ),
    any(
        ApiKey::TxnOffsetCommit,
        &[(Write, TransactionalId), (Read, Group), (Read, Topic)],
        txn_offset_commit::handle,
    ),
    any(ApiKey::DescribeAcls, DESCRIBE_CLUSTER, acls::describe),
    controller(ApiKey::CreateAcls, ALTER_CLUSTER, acls::create),
    controller(ApiKey::DeleteAcls, ALTER_CLUSTER, acls::delete),
    any(
        ApiKey::DescribeConfigs,
        &[
            (DescribeConfigs, Topic),
            (DescribeConfigs, Cluster),
            (DescribeConfigs, Group),
            (Read, Topic),
            (Write, Topic),
        ],
        describe_configs::handle,
    ),
    controller(ApiKey::AlterConfigs, ALTER_CONFIGS, alter_configs::handle),
    any(ApiKey::AlterReplicaLogDirs, ALTER_CLUSTER, alter_replica_log_dirs::handle),
    any(ApiKey::DescribeLogDirs, DESCRIBE_CLUSTER, describe_log_dirs::handle),
    any(ApiKey::SaslAuthenticate, NO_PERMISSIONS, sasl::authenticate),
    controller(ApiKey::CreatePartitions, &[(Alter, Topic)], create_partitions::handle),
    controller(ApiKey::CreateDelegationToken, &[(CreateTokens, User)], delegation_tokens::create),
    controller(ApiKey::RenewDelegationToken, NO_PERMISSIONS, delegation_tokens::renew),
    controller(ApiKey::ExpireDelegationToken, NO_PERMISSIONS, delegation_tokens::expire),
    any(
        ApiKey::DescribeDelegationToken,
        &[(Describe, DelegationToken), (DescribeTokens, User)],
        delegation_tokens::describe,
    ),
    any(ApiKey::DeleteGroups, &[(Delete, Group)], delete_groups::handle),
    controller(ApiKey::ElectLeaders, ALTER_CLUSTER, elect_leaders::handle),
    controller(ApiKey::IncrementalAlterConfigs, ALTER_CONFIGS, incremental_alter_configs::handle),
    controller(
        ApiKey::AlterPartitionReassignments,
        ALTER_CLUSTER,
        alter_partition_reassignments::handle,
    ),
    controller(
        ApiKey::ListPartitionReassignments,
        DESCRIBE_CLUSTER,
        list_partition_reassignments::handle,
    ),
    any(ApiKey::OffsetDelete, &[(Delete, Group), (Read, Topic)], offset_delete::handle),
    any(ApiKey::DescribeClientQuotas, &[(DescribeConfigs, Cluster)], client_quotas::describe),
    controller(ApiKey::AlterClientQuotas, &[(AlterConfigs, Cluster)], client_quotas::alter),
    any(ApiKey::DescribeUserScramCredentials, DESCRIBE_CLUSTER, scram_users::describe),
    controller(ApiKey::AlterUserScramCredentials, ALTER_CLUSTER, scram_users::alter),
    controller(ApiKey::DescribeQuorum, DESCRIBE_CLUSTER, describe_quorum::handle),
    nodes(ApiKey::AlterPartition, alter_partition::handle),
    controller(ApiKey::UpdateFeatures, ALTER_CLUSTER, update_features::handle),
    nodes(ApiKey::Envelope, envelope::handle),
    nodes(ApiKey::FetchSnapshot, fetch_snapshot::handle),
    any(ApiKey::DescribeCluster, NO_PERMISSIONS, describe_cluster::handle),
    any(ApiKey::DescribeProducers, &[(Read, Topic)], describe_producers::handle),
    nodes(ApiKey::BrokerRegistration, broker_registration::handle),
    nodes(ApiKey::BrokerHeartbeat, broker_heartbeat::handle),
    controller(ApiKey::UnregisterBroker, ALTER_CLUSTER, unregister_broker::handle),
    any(
        ApiKey::DescribeTransactions,
        &[(Describe, TransactionalId), (Describe, Topic)],
        transactions::describe,
    ),
    any(ApiKey::ListTransactions, &[(Describe, TransactionalId)], transactions::list),
    nodes(ApiKey::AllocateProducerIds, allocate_producer_ids::handle),
    any(ApiKey::ConsumerGroupHeartbeat, GROUP_HEARTBEAT, consumer_group_heartbeat::handle),
    any(ApiKey::ConsumerGroupDescribe, GROUP_DESCRIBE, group_describe::consumer),
    nodes(ApiKey::AssignReplicasToDirs, assign_replicas_to_dirs::handle),
    any(ApiKey::ListConfigResources, &[(DescribeConfigs, Cluster)], list_config_resources::handle),
    any(ApiKey::DescribeTopicPartitions, &[(Describe, Topic)], describe_topic_partitions::handle),
    any(ApiKey::ShareGroupHeartbeat, GROUP_HEARTBEAT, share_group_heartbeat::handle),
    any(ApiKey::ShareGroupDescribe, GROUP_DESCRIBE, group_describe::share),
    any(ApiKey::ShareFetch, &[(Read, Group), (Read, Topic)], share::fetch::handle),
    any(ApiKey::ShareAcknowledge, &[(Read, Group), (Read, Topic)], share::acknowledge::handle),
    controller(ApiKey::AddRaftVoter, ALTER_CLUSTER, raft_voters::add),
    controller(ApiKey::RemoveRaftVoter, ALTER_CLUSTER, raft_voters::remove),
    any(ApiKey::InitializeShareGroupState, CLUSTER_ACTION, share::state::initialize),
    any(ApiKey::ReadShareGroupState, CLUSTER_ACTION, share::state::read),
    any(ApiKey::WriteShareGroupState, CLUSTER_ACTION, share::state::write),
    any(ApiKey::DeleteShareGroupState, CLUSTER_ACTION, share::state::delete),
    any(ApiKey::ReadShareGroupStateSummary, CLUSTER_ACTION, share::state::read_summary),
    any(
        ApiKey::StreamsGroupHeartbeat,
        &[(Read, Group), (Describe, Topic), (Create, Topic), (Create, Cluster)],
        streams_groups::heartbeat,
    ),
    any(
        ApiKey::StreamsGroupDescribe,
        &[(Describe, Group), (Describe, Topic)],
        streams_groups::describe,
    ),
    any(
        ApiKey::DescribeShareGroupOffsets,
        &[(Describe, Group), (Describe, Topic)],
        share::describe_offsets::handle,
    ),
    any(
        ApiKey::AlterShareGroupOffsets,
        &[(Read, Group), (Read, Topic)],
        share::alter_offsets::alter,
    ),
    any(
        ApiKey::DeleteShareGroupOffsets,
        &[(Delete, Group), (Read, Topic)],
        share::alter_offsets::delete,
    ),
];

fn find_handler(key: ApiKey) -> Option<&'static ApiHandler> {
    // A test checks the order.
    TABLE.binary_search_by_key(&(key as i16), |r| r.key as i16).ok().map(|i| &TABLE[i])
}

impl RequestContext {
    /// Checks ACLs for this request.
    pub fn authorizer(&self, node: &Node) -> RequestAuthorizer {
        let needs = ApiKey::from_i16(self.header.api_key)
            .and_then(find_handler)
            .or_else(|| Some(&event_store::find(self.header.api_key)?.1))
            .map_or(NO_PERMISSIONS, |r| r.permissions);
        node.config.authorizer.for_peer(&node.metadata, &self.peer, needs)
    }
}

/// Parses a request's header and runs its handler.
pub fn dispatch(node: &Arc<Node>, peer: &Arc<Peer>, frame: BytesMut) -> ServiceReply {
    if let Some(reason) = peer.close_reason() {
        return ServiceReply::Close(reason.to_owned().into());
    }
    if let Some(pause) = peer.remaining_throttle(|| node.clock.mono_ms()) {
        return delay(node.clone(), peer.clone(), frame, pause);
    }
    if peer.is_unauthenticated() && node.sasl_exchanges.raw(peer) {
        return sasl::raw(node, peer, frame);
    }

    let (context, start) = match parse_header(peer, &frame) {
        Ok(read) => read,
        Err(why) => return why,
    };
    let (key, version) = (context.header.api_key, context.version());
    // A user's SQL session has no resources of its own, unlike a stored query.
    let is_statement = |i: &Impersonation| key == EXTENSION_API_KEY && i.resource_prefix.is_empty();
    if peer.impersonation.get().is_some_and(|terms| !is_statement(terms))
        && event_store::find(key).is_none()
        && matches!(
            ApiKey::from_i16(key),
            None | Some(
                ApiKey::SaslHandshake | ApiKey::SaslAuthenticate | ApiKey::CreateDelegationToken
            )
        )
    {
        return ServiceReply::Close(format!("a stored query may not use API {key}").into());
    }

    let (api, row) = if let Some(api) = Api::find(key) {
        (api, find_handler(api.key))
    } else if let Some((api, row)) = event_store::find(key) {
        (api, Some(row))
    } else {
        return match key {
            EXTENSION_API_KEY
            | wellhead_wire::RANGE_DIGESTS_API_KEY
            | wellhead_wire::RESTORE_API_KEY => {
                extension::handle(node.clone(), context, frame.freeze().slice(start..))
            }
            links::INTERNAL_API_KEY => {
                internal_rpc::handle(node, context, frame.freeze().slice(start..))
            }
            _ => ServiceReply::Close(format!("request for unknown API {key}").into()),
        };
    };
    let Some(row) = row else {
        return ServiceReply::Close(format!("request for unsupported API {}", api.name).into());
    };

    let is_handshake =
        matches!(api.key, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
    if let Some(reason) = refusal_reason(node, peer, api, row, is_handshake) {
        return ServiceReply::Close(reason.into());
    }
    if !api.serves(version) {
        if api.key == ApiKey::ApiVersions {
            return api_versions::unsupported(context);
        }
        return ServiceReply::Close(format!("unsupported {} version {version}", api.name).into());
    }

    if node.membership.starting() && row.audience == Audience::Clients && !is_handshake {
        return once_started(node.clone(), peer.clone(), frame);
    }
    if let Some(pause) = node.probation_delay(peer).filter(|_| !is_handshake) {
        return delay(node.clone(), peer.clone(), frame, pause);
    }
    if must_catch_up(node, peer, row) {
        return once_caught_up(node.clone(), peer.clone(), frame);
    }
    if !is_handshake && impersonation::is_revoked(node, peer) {
        let reason =
            format!("{:?}, who owns a stored query, was deleted", peer.principal().as_str());
        return ServiceReply::Close(reason.into());
    }
    if !is_handshake
        && let Some(quota) = context.quota(node, QuotaType::Request)
        && let Ok(ms @ 1..) = u64::try_from(quota.throttle(peer))
    {
        return delay(node.clone(), peer.clone(), frame, Duration::from_millis(ms));
    }

    node.track_new_connection(peer.id, context.client_id(), api.key);
    let body = RequestBody { frame, start };
    if let Some(quota) = throttling::mutation_quota(node, &context) {
        let node = node.clone();
        return throttling::queue_mutation(quota, move || route(&node, row, context, body));
    }
    match local_configs::find(node, row, &context, &body) {
        Some(own) => own.apply_or_forward(node, row, context, body),
        None => route(node, row, context, body),
    }
}

/// Why the peer may not use this API, in which case its connection is closed.
#[inline]
fn refusal_reason(
    node: &Node,
    peer: &Peer,
    api: &Api,
    row: &ApiHandler,
    is_handshake: bool,
) -> Option<String> {
    if Node::has_unknown_directory(peer) {
        return Some("request from a node that is registered with another data directory".into());
    }
    if row.audience == Audience::Nodes && !node.is_cluster_peer(peer) {
        return Some(format!(
            "inter-broker request {} from a peer that is not authenticated as a node",
            api.name
        ));
    }

    if !is_handshake && peer.is_unauthenticated() {
        return Some(format!(
            "{} request before authentication: the client needs security.protocol=SASL_...",
            api.name
        ));
    }
    if !is_handshake && !peer.is_session_valid(|| node.clock.mono_ms()) {
        let principal = peer.principal();
        return Some(format!(
            "the session of {:?} has expired with its credential or connections.max.reauth.ms, and \
             the client has not re-authenticated",
            principal.as_str()
        ));
    }
    None
}

/// Forwards the request to the controller or handles it locally.
fn route(
    node: &Arc<Node>,
    row: &'static ApiHandler,
    context: RequestContext,
    body: RequestBody,
) -> ServiceReply {
    match node.cluster().filter(|_| row.route == Route::Controller) {
        Some(cluster) => forward::to_controller(node, cluster, context, body, row.handler),
        None => handle(node, row, context, body),
    }
}

/// Delays a request, for example to enforce a quota.
fn delay(node: Arc<Node>, peer: Arc<Peer>, frame: BytesMut, pause: Duration) -> ServiceReply {
    ServiceReply::Exclusive(Box::pin(async move {
        tokio::time::sleep(pause).await;
        dispatch(&node, &peer, frame)
    }))
}

/// A member listens before it has loaded the metadata. Client requests wait until then.
fn once_started(node: Arc<Node>, peer: Arc<Peer>, frame: BytesMut) -> ServiceReply {
    ServiceReply::Exclusive(Box::pin(async move {
        while node.membership.starting() {
            if node.stopping() {
                return ServiceReply::Close("the node was stopped during startup".into());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        dispatch(&node, &peer, frame)
    }))
}

/// Whether the request would be authorized with ACLs that may be stale. Nodes, the owner and super
/// users need none, so a node without a quorum can still be diagnosed and rejoin.
fn must_catch_up(node: &Node, peer: &Peer, row: &ApiHandler) -> bool {
    !(node.can_decide_access()
        || row.permissions.is_empty()
        || node.is_cluster_peer(peer)
        || node.config.authorizer.is_exempt(&peer.principal()))
}

fn once_caught_up(node: Arc<Node>, peer: Arc<Peer>, frame: BytesMut) -> ServiceReply {
    ServiceReply::Exclusive(Box::pin(async move {
        match node.catch_up().await {
            Ok(()) => dispatch(&node, &peer, frame),
            Err(StaleMetadata) => ServiceReply::Close(StaleMetadata::MESSAGE.into()),
        }
    }))
}

/// Handles a forwarded request on the controller.
fn handle_forwarded(node: &Arc<Node>, client: &Arc<Peer>, frame: BytesMut) -> ServiceReply {
    let (context, start) = match parse_header(client, &frame) {
        Ok(read) => read,
        Err(reason) => return reason,
    };
    let (key, version) = (context.header.api_key, context.version());
    match Api::find(key).filter(|api| api.serves(version)).and_then(|api| find_handler(api.key)) {
        Some(row) if row.route == Route::Controller => {
            handle(node, row, context, RequestBody { frame, start })
        }
        _ => ServiceReply::Close(format!("API {key} version {version} cannot be forwarded").into()),
    }
}

/// Also returns the offset of the body.
fn parse_header(
    peer: &Arc<Peer>,
    frame: &BytesMut,
) -> Result<(RequestContext, usize), ServiceReply> {
    let mut reader = Reader::from_slice(frame);
    match RequestHeader::decode(&mut reader) {
        Ok(header) => Ok((RequestContext { header, peer: peer.clone() }, reader.position())),
        Err(e) => Err(ServiceReply::Close(format!("malformed request header: {e}").into())),
    }
}

fn handle(
    node: &Arc<Node>,
    row: &ApiHandler,
    context: RequestContext,
    body: RequestBody,
) -> ServiceReply {
    let (key, version) = (context.header.api_key, context.version());
    let quota = context.quota(node, QuotaType::Request);
    let run = || {
        (row.handler)(node, context, body).unwrap_or_else(|e| {
            let api = event_store::find(key).map_or(row.key.name(), |(api, _)| api.name);
            ServiceReply::Close(format!("malformed {api} v{version} request: {e}").into())
        })
    };
    match quota {
        Some(quota) => throttling::charge_time(node, quota, run),
        None => run(),
    }
}

/// Rejects a request larger than `max`, of which only `head` was read.
pub fn reject_oversized(peer: &Arc<Peer>, head: &[u8], bytes: usize, max: usize) -> ServiceReply {
    let mut reader = Reader::from_slice(head);
    let reason = format!(
        "the request has {bytes} bytes, and the broker's socket.request.max.bytes is {max}"
    );
    let response = RequestHeader::decode(&mut reader).ok().and_then(|header| {
        let context = RequestContext { header, peer: peer.clone() };
        match context.header.api_key {
            ProduceRequest::API_KEY => produce::reject_oversized(&context, &mut reader, &reason),
            AppendIfRequest::API_KEY => Some(event_store::reject_oversized(&context, &reason)),
            _ => None,
        }
    });
    response.unwrap_or_else(|| ServiceReply::Close(reason.into()))
}

#[cfg(test)]
mod tests;
