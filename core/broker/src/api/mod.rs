//! Kafka's APIs, one file each (calls for one thing that there is not share theirs), and the one table that says which are served. Owns: reading a request's header, dispatch, the
//! form of answers. Does not own: what the bytes mean (`wire`), frames (`net`).
//!
//! Invariants: what ApiVersions advertises is this table with Kafka 4.3.1's version ranges, so an API is advertised when it has a
//! handler and not before; what is for nodes alone to them alone. Each API names the rights that it asks for, and asks for no others
//! (`RequestContext::rights`). Where clients log in, nothing else is served before. A request that cannot be read, and one between nodes from somebody who has
//! not proven to be one, closes its connection with a log line.

mod acls;
mod allocate_producer_ids;
mod alter_configs;
mod alter_partition;
mod alter_partition_reassignments;
mod api_versions;
mod assign_replicas_to_dirs;
mod broker_heartbeat;
mod broker_registration;
mod brokers;
mod client_quotas;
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
pub(crate) mod envelope;
mod fetch;
mod fetch_snapshot;
mod find_coordinator;
mod heartbeat;
mod incremental_alter_configs;
mod init_producer_id;
mod join_group;
mod leave_group;
mod limits;
mod list_config_resources;
mod list_groups;
mod list_offsets;
mod list_partition_reassignments;
mod metadata;
pub(crate) mod node;
mod offset_commit;
mod offset_delete;
mod offset_fetch;
mod offset_for_leader_epoch;
mod own_settings;
mod produce;
mod sasl;
mod scram_users;
mod sync_group;
mod transactions;
mod unregister_broker;
mod update_features;

pub use crate::security::rights::Need;

use crate::cluster::forward;
use crate::coordinator::EMBEDDED_HOST;
use crate::node::Node;
use crate::security::quotas::Taken;
use crate::security::rights::Rights;
use bytes::{Bytes, BytesMut};
use std::future::Future;
use std::sync::Arc;
use std::time::Duration;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, Error};
use wellhead_net::{Answer, Frame, Peer};
use wellhead_wire::headers::encode_response;
use wellhead_wire::{Api, ApiKey, DecodeError, Message, Reader, Request, RequestHeader};

/// Answers one request. What must be ordered by arrival is done before it returns; what waits goes into `RequestContext::later`.
pub type Handler = fn(&Arc<Node>, RequestContext, Body) -> Result<Answer, DecodeError>;

/// Who may ask.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum Who {
    Anybody,
    /// Nodes of this cluster, on any listener. ApiVersions names it to Apache Kafka's brokers alone.
    Nodes,
}

/// Which node of a cluster answers.
#[derive(Debug, Clone, Copy, PartialEq, Eq)]
pub enum At {
    /// The one that is asked.
    Here,
    /// The controller: any other node passes the request on to it.
    Controller,
}

/// An API that is served.
pub struct Row {
    pub key: ApiKey,
    pub who: Who,
    pub at: At,
    /// What a client must be allowed to do, as Kafka's documentation has it; of several one may be
    /// enough, or each concerns another part of the request.
    pub needs: &'static [Need],
    handler: Handler,
}

const fn any(key: ApiKey, needs: &'static [Need], handler: Handler) -> Row {
    Row { key, who: Who::Anybody, at: At::Here, needs, handler }
}
const fn controller(key: ApiKey, needs: &'static [Need], handler: Handler) -> Row {
    Row { key, who: Who::Anybody, at: At::Controller, needs, handler }
}
const fn nodes(key: ApiKey, handler: Handler) -> Row {
    Row { key, who: Who::Nodes, at: At::Here, needs: &[(ClusterAction, Cluster)], handler }
}

use Kind::{Cluster, DelegationToken, Group, Topic, TransactionalId, User};
use Operation::{
    Alter, AlterConfigs, ClusterAction, Create, CreateTokens, Delete, Describe, DescribeConfigs, DescribeTokens, IdempotentWrite, Read, Write,
};

/// Whoever may ask for these is told about himself or the broker alone.
const NOTHING: &[Need] = &[];
const READ_GROUP: &[Need] = &[(Read, Group)];
const DESCRIBE_CLUSTER: &[Need] = &[(Describe, Cluster)];
const ALTER_CLUSTER: &[Need] = &[(Alter, Cluster)];
const ALTER_CONFIGS: &[Need] = &[(AlterConfigs, Topic), (AlterConfigs, Cluster), (AlterConfigs, Group)];

/// The APIs that are served, by key: `any` node answers, the `controller` does, or it is for `nodes`
/// alone.
pub const TABLE: &[Row] = &[
    any(ApiKey::Produce, &[(Write, Topic)], produce::handle),
    any(ApiKey::Fetch, &[(Read, Topic)], fetch::handle),
    any(ApiKey::ListOffsets, &[(Describe, Topic)], list_offsets::handle),
    any(ApiKey::Metadata, &[(Describe, Topic), (Create, Topic), (Create, Cluster)], metadata::handle),
    any(ApiKey::OffsetCommit, &[(Read, Group), (Read, Topic)], offset_commit::handle),
    any(ApiKey::OffsetFetch, &[(Describe, Group), (Describe, Topic)], offset_fetch::handle),
    any(ApiKey::FindCoordinator, &[(Describe, Group), (Describe, TransactionalId)], find_coordinator::handle),
    any(ApiKey::JoinGroup, READ_GROUP, join_group::handle),
    any(ApiKey::Heartbeat, READ_GROUP, heartbeat::handle),
    any(ApiKey::LeaveGroup, READ_GROUP, leave_group::handle),
    any(ApiKey::SyncGroup, READ_GROUP, sync_group::handle),
    any(ApiKey::DescribeGroups, &[(Describe, Group)], describe_groups::handle),
    any(ApiKey::ListGroups, &[(Describe, Cluster), (Describe, Group)], list_groups::handle),
    any(ApiKey::SaslHandshake, NOTHING, sasl::handshake),
    any(ApiKey::ApiVersions, NOTHING, api_versions::handle),
    controller(ApiKey::CreateTopics, &[(Create, Cluster), (Create, Topic), (DescribeConfigs, Topic)], create_topics::handle),
    controller(ApiKey::DeleteTopics, &[(Delete, Topic), (Describe, Topic)], delete_topics::handle),
    any(ApiKey::DeleteRecords, &[(Delete, Topic)], delete_records::handle),
    any(ApiKey::InitProducerId, &[(IdempotentWrite, Cluster), (Write, Topic)], init_producer_id::handle),
    any(ApiKey::OffsetForLeaderEpoch, &[(Describe, Topic)], offset_for_leader_epoch::handle),
    any(ApiKey::DescribeAcls, DESCRIBE_CLUSTER, acls::describe),
    controller(ApiKey::CreateAcls, ALTER_CLUSTER, acls::create),
    controller(ApiKey::DeleteAcls, ALTER_CLUSTER, acls::delete),
    any(ApiKey::DescribeConfigs, &[(DescribeConfigs, Topic), (DescribeConfigs, Cluster), (DescribeConfigs, Group)], describe_configs::handle),
    controller(ApiKey::AlterConfigs, ALTER_CONFIGS, alter_configs::handle),
    any(ApiKey::DescribeLogDirs, DESCRIBE_CLUSTER, describe_log_dirs::handle),
    any(ApiKey::SaslAuthenticate, NOTHING, sasl::authenticate),
    controller(ApiKey::CreatePartitions, &[(Alter, Topic)], create_partitions::handle),
    controller(ApiKey::CreateDelegationToken, &[(CreateTokens, User)], delegation_tokens::create),
    controller(ApiKey::RenewDelegationToken, NOTHING, delegation_tokens::renew),
    controller(ApiKey::ExpireDelegationToken, NOTHING, delegation_tokens::expire),
    any(ApiKey::DescribeDelegationToken, &[(Describe, DelegationToken), (DescribeTokens, User)], delegation_tokens::describe),
    any(ApiKey::DeleteGroups, &[(Delete, Group)], delete_groups::handle),
    controller(ApiKey::ElectLeaders, ALTER_CLUSTER, elect_leaders::handle),
    controller(ApiKey::IncrementalAlterConfigs, ALTER_CONFIGS, incremental_alter_configs::handle),
    controller(ApiKey::AlterPartitionReassignments, ALTER_CLUSTER, alter_partition_reassignments::handle),
    controller(ApiKey::ListPartitionReassignments, DESCRIBE_CLUSTER, list_partition_reassignments::handle),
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
    any(ApiKey::DescribeCluster, NOTHING, describe_cluster::handle),
    any(ApiKey::DescribeProducers, &[(Read, Topic)], describe_producers::handle),
    nodes(ApiKey::BrokerRegistration, broker_registration::handle),
    nodes(ApiKey::BrokerHeartbeat, broker_heartbeat::handle),
    controller(ApiKey::UnregisterBroker, ALTER_CLUSTER, unregister_broker::handle),
    any(ApiKey::DescribeTransactions, &[(Describe, TransactionalId)], transactions::describe),
    any(ApiKey::ListTransactions, &[(Describe, TransactionalId)], transactions::list),
    nodes(ApiKey::AllocateProducerIds, allocate_producer_ids::handle),
    nodes(ApiKey::AssignReplicasToDirs, assign_replicas_to_dirs::handle),
    any(ApiKey::ListConfigResources, &[(DescribeConfigs, Cluster)], list_config_resources::handle),
    any(ApiKey::DescribeTopicPartitions, &[(Describe, Topic)], describe_topic_partitions::handle),
];

fn row(key: ApiKey) -> Option<&'static Row> {
    // Sorted by key; a test holds it.
    TABLE.binary_search_by_key(&(key as i16), |r| r.key as i16).ok().map(|i| &TABLE[i])
}

/// A request's header and its connection.
#[derive(Debug, Clone)]
pub struct RequestContext {
    pub header: RequestHeader,
    pub peer: Arc<Peer>,
}

impl RequestContext {
    pub fn version(&self) -> i16 {
        self.header.api_version
    }
    /// The name that the client gave itself; "" when it gave none.
    pub fn client_id(&self) -> &str {
        self.header.client_id.as_deref().unwrap_or("")
    }
    /// The client's address as Kafka prints it in group descriptions: `/127.0.0.1`.
    pub fn client_host(&self) -> String {
        // By TCP, too: such a member ends with this broker, whatever way it came.
        if self.peer.in_this_process() { EMBEDDED_HOST.to_owned() } else { format!("/{}", self.peer.host()) }
    }
    /// What this client may do, of what its API needs.
    pub fn rights(&self, node: &Node) -> Rights {
        let needs = ApiKey::from_i16(self.header.api_key).and_then(row).map_or(NOTHING, |r| r.needs);
        node.config.authorizer.rights(&node.metadata, &self.peer, needs)
    }
    /// The answer to this request.
    pub fn answer<M: Message>(&self, response: &M) -> Answer {
        match encode_response(response, self.header.api_version, self.header.correlation_id) {
            Ok(bytes) => Answer::Now(Frame::from(bytes)),
            Err(e) => {
                let api = ApiKey::from_i16(self.header.api_key).map_or("?", ApiKey::name);
                tracing::error!(api, version = self.header.api_version, "a response cannot be encoded: {e}");
                Answer::Close(format!("the response of {api} v{} cannot be encoded: {e}", self.header.api_version).into())
            }
        }
    }
    /// Answers when `response` is there. The future is polled only once earlier answers of the connection were sent.
    pub fn later<M: Message + 'static>(self, response: impl Future<Output = M> + Send + 'static) -> Answer {
        Answer::Later(Box::pin(self.when(response)))
    }
    /// As `later`, for what changes topics, groups or settings: a client that asks for more without waiting for the answer gets it
    /// as it is afterwards, as from Kafka.
    pub fn alone<M: Message + 'static>(self, response: impl Future<Output = M> + Send + 'static) -> Answer {
        Answer::Alone(Box::pin(self.when(response)))
    }
    async fn when<M: Message>(self, response: impl Future<Output = M>) -> Answer {
        let response = response.await;
        self.answer(&response)
    }
}

/// A request's body, not read yet.
pub struct Body {
    frame: BytesMut,
    start: usize,
}

impl Body {
    /// Reads it as `R`; `bytes` fields share the frame.
    pub fn decode<R: Request>(self, context: &RequestContext) -> Result<R, DecodeError> {
        let bytes: Bytes = self.frame.freeze().slice(self.start..);
        R::decode(&mut Reader::new(&bytes).of_request(), context.header.api_version)
    }
    /// The whole frame, and where the body begins in it.
    fn into_parts(self) -> (BytesMut, usize) {
        (self.frame, self.start)
    }
    /// The same, to be shared.
    pub(crate) fn frozen(self) -> (Bytes, usize) {
        (self.frame.freeze(), self.start)
    }
    pub(crate) fn of(frame: Bytes, start: usize) -> Body {
        Body { frame: frame.try_into_mut().unwrap_or_else(|shared| BytesMut::from(&shared[..])), start }
    }
}

/// Reads a frame's header and answers it.
pub fn dispatch(node: &Arc<Node>, peer: &Arc<Peer>, frame: BytesMut) -> Answer {
    if let Some(pause) = peer.held(|| node.clock.mono_ms()) {
        return held_back(node.clone(), peer.clone(), frame, pause);
    }
    if peer.is_stranger() && node.logins.raw(peer) {
        return sasl::raw(node, peer, frame);
    }
    let (context, start) = match context(peer, &frame) {
        Ok(read) => read,
        Err(why) => return why,
    };
    let (key, version) = (context.header.api_key, context.version());
    let Some(api) = Api::find(key) else {
        return match key {
            node::KEY => node::handle(node, context, frame.freeze().slice(start..)),
            _ => Answer::Close(format!("a request of the unknown API {key}").into()),
        };
    };
    let Some(row) = row(api.key) else { return Answer::Close(format!("a request of the API {}, which is not served", api.name).into()) };
    if row.who == Who::Nodes && !node.is_a_node(peer) {
        return Answer::Close(format!("a request of {}, which is for the cluster's nodes, from who has not proven to be one", api.name).into());
    }
    let login = matches!(api.key, ApiKey::ApiVersions | ApiKey::SaslHandshake | ApiKey::SaslAuthenticate);
    if !login && peer.is_stranger() {
        return Answer::Close(format!("it asks for {} and has not logged in: the client needs security.protocol=SASL_...", api.name).into());
    }
    if !login && !peer.is_good(|| node.clock.mono_ms()) {
        return Answer::Close("its login has expired (connections.max.reauth.ms), and it has not logged in anew".into());
    }
    if !api.serves(version) {
        if api.key == ApiKey::ApiVersions {
            return api_versions::unsupported(context);
        }
        return Answer::Close(format!("a request of {} version {version}, which is not served", api.name).into());
    }
    if node.starting() && row.who == Who::Anybody && !login {
        return once_started(node.clone(), peer.clone(), frame);
    }
    node.saw_request(peer.id, context.client_id(), api.key);
    let body = Body { frame, start };
    match own_settings::find(node, row, &context, &body) {
        Some(own) => own.first(node, row, context, body),
        None => decide(node, row, context, body),
    }
}

/// Has the controller answer what is his to decide, and this node's handlers the rest.
fn decide(node: &Arc<Node>, row: &'static Row, context: RequestContext, body: Body) -> Answer {
    match node.cluster().filter(|_| row.at == At::Controller) {
        Some(cluster) => forward::pass(node, cluster, context, body, row.handler),
        None => handle(node, row, context, body),
    }
}

/// The client took more than its quota.
fn held_back(node: Arc<Node>, peer: Arc<Peer>, frame: BytesMut, pause: Duration) -> Answer {
    Answer::Alone(Box::pin(async move {
        tokio::time::sleep(pause).await;
        dispatch(&node, &peer, frame)
    }))
}

/// A member listens a moment before it knows its cluster's metadata: until then it has no answer for clients, and must decide nothing.
fn once_started(node: Arc<Node>, peer: Arc<Peer>, frame: BytesMut) -> Answer {
    Answer::Alone(Box::pin(async move {
        while node.starting() {
            if node.stopping() {
                return Answer::Close("the node stops before it has started".into());
            }
            tokio::time::sleep(Duration::from_millis(10)).await;
        }
        dispatch(&node, &peer, frame)
    }))
}

/// Answers what another node passed on to this one, the controller.
fn passed_on(node: &Arc<Node>, client: &Arc<Peer>, frame: BytesMut) -> Answer {
    let (context, start) = match context(client, &frame) {
        Ok(read) => read,
        Err(why) => return why,
    };
    let (key, version) = (context.header.api_key, context.version());
    match Api::find(key).filter(|api| api.serves(version)).and_then(|api| row(api.key)) {
        Some(row) if row.at == At::Controller => handle(node, row, context, Body { frame, start }),
        _ => Answer::Close(format!("a request of the API {key} version {version}, which nobody passes on").into()),
    }
}

/// A request's header, and where its body begins.
fn context(peer: &Arc<Peer>, frame: &BytesMut) -> Result<(RequestContext, usize), Answer> {
    let mut reader = Reader::from_slice(frame);
    match RequestHeader::decode(&mut reader) {
        Ok(header) => Ok((RequestContext { header, peer: peer.clone() }, reader.position())),
        Err(e) => Err(Answer::Close(format!("a request header that cannot be read: {e}").into())),
    }
}

fn handle(node: &Arc<Node>, row: &Row, context: RequestContext, body: Body) -> Answer {
    let version = context.version();
    let limited = node.metadata.limited().then(|| (context.client_id().to_owned(), context.peer.clone(), node.clock.mono_us()));
    let answer = (row.handler)(node, context, body)
        .unwrap_or_else(|e| Answer::Close(format!("a request of {} v{version} that cannot be read: {e}", row.key.name()).into()));
    if let Some((client, peer, begun_us)) = limited {
        node.took(&peer, &client, Taken::Worked, (node.clock.mono_us() - begun_us) as f64);
    }
    answer
}

/// The answer to a produce request of which only the beginning was kept, as it is larger than `max`.
pub fn refuse_large(peer: &Arc<Peer>, head: &[u8], bytes: usize, max: usize) -> Answer {
    let mut reader = Reader::from_slice(head);
    let why = format!("the request has {bytes} bytes, and the broker's socket.request.max.bytes is {max}");
    let answer = RequestHeader::decode(&mut reader).ok().filter(|h| h.api_key == ApiKey::Produce as i16).and_then(|header| {
        let context = RequestContext { header, peer: peer.clone() };
        produce::refuse_large(&context, &mut reader, &why)
    });
    answer.unwrap_or_else(|| Answer::Close(why.into()))
}

/// What Kafka's brokers say of an error by itself; the client's words begin with whose error it is.
pub(crate) fn words(code: Code) -> String {
    let text = code.description();
    format!("{}.", text.strip_prefix("Broker: ").unwrap_or(text))
}

/// An error as most responses carry it: code and message.
fn code_and_message(result: &Result<(), Error>) -> (i16, Option<String>) {
    match result {
        Ok(()) => (0, None),
        Err(e) => (wire_code(e).get(), Some(e.message().to_owned())),
    }
}

/// The code that goes on the wire: a local code has no meaning to the peer.
fn wire_code(e: &Error) -> Code {
    if e.code.is_local() { Code::UNKNOWN } else { e.code }
}

/// Kafka's answer to `current_leader_epoch` of a request against our leader epoch.
fn check_leader_epoch(asked: i32, ours: i32) -> Result<(), Code> {
    match asked {
        a if a < 0 || a == ours => Ok(()),
        a if a < ours => Err(Code::FENCED_LEADER_EPOCH),
        _ => Err(Code::UNKNOWN_LEADER_EPOCH),
    }
}

/// Bit sets of the operations that a client may do when nothing restricts it (`AclEntry.supportedOperations`).
mod operations {
    pub const TOPIC: i32 = 1 << 3 | 1 << 4 | 1 << 5 | 1 << 6 | 1 << 7 | 1 << 8 | 1 << 10 | 1 << 11;
    pub const CLUSTER: i32 = 1 << 5 | 1 << 7 | 1 << 8 | 1 << 9 | 1 << 10 | 1 << 11 | 1 << 12;
    /// The field when the client did not ask.
    pub const NOT_ASKED: i32 = i32::MIN;
}

#[cfg(test)]
mod tests;
