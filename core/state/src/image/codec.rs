//! Records of the image as the metadata log keeps them: Kafka's metadata records in KRaft's frame,
//! which is `frame version: uvarint (1) | record type: uvarint | record version: uvarint | body`.
//!
//! Kafka writes more record types. Type 5 changes a partition: null means no change, and a leader
//! other than -2 starts a leader epoch. Types 23, 24 and 25 begin, end and abort a metadata
//! transaction.

use super::{
    Broker, Endpoint, FeatureRange, Partition, PartitionChange, Rate, Record, Resource, Token,
    controller_state, normalize_directories,
};
use wellhead_auth::acl::{Acl, Kind, Operation, Pattern, Permission};
use wellhead_auth::scram::{Credential, Mechanism};
use wellhead_base::TopicId;
use wellhead_base::btree::CollectBTree;
use wellhead_wire::records::client_quota_record::EntityData;
use wellhead_wire::records::register_broker_record::{BrokerEndpoint, BrokerFeature};
use wellhead_wire::records::{
    AccessControlEntryRecord, BrokerRegistrationChangeRecord, ClearElrRecord, ClientQuotaRecord,
    ConfigRecord, DelegationTokenRecord, FeatureLevelRecord, MetadataRecord, PartitionChangeRecord,
    PartitionRecord, ProducerIdsRecord, RegisterBrokerRecord, RemoveAccessControlEntryRecord,
    RemoveDelegationTokenRecord, RemoveTopicRecord, RemoveUserScramCredentialRecord, TopicRecord,
    UnregisterBrokerRecord, UserScramCredentialRecord,
};
use wellhead_wire::{Reader, Writer};

const FRAME_VERSION: u32 = 1;
/// Kafka's `LeaderConstants.NO_LEADER_CHANGE`.
const NO_LEADER_CHANGE: i32 = -2;

/// One value of a metadata log, ours or one that Kafka's controller wrote.
#[derive(Debug, Clone, PartialEq)]
pub enum MetadataEntry {
    Record(Record),
    /// Starts a metadata transaction (KIP-868), which `End` commits and `Abort` discards.
    Begin,
    End,
    Abort,
    /// An unsupported record that is unsafe to ignore. `present: false` is its removal.
    Unsupported {
        what: &'static str,
        key: String,
        present: bool,
    },
    /// A record without effect on the image.
    Ignored,
}

pub(super) const ACLS: &str =
    "access control lists of an unsupported type; ignoring them could grant unauthorized access";
const SCRAM: &str = "SCRAM users with an unsupported mechanism";

/// A metadata record that cannot be decoded or applied.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CodecError(pub String);
impl std::fmt::Display for CodecError {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str(&self.0)
    }
}
impl std::error::Error for CodecError {}

/// The values of one batch of the metadata log, one per record, in order. Their keys are null.
pub fn encode_records(records: &[Record]) -> Vec<Vec<u8>> {
    records.iter().map(encode).collect()
}

fn encode(record: &Record) -> Vec<u8> {
    let m = to_kafka(record);
    let version = m.version_max();
    let mut w = Writer::with_capacity(64);
    w.uvarint(FRAME_VERSION);
    w.uvarint(m.api_key() as u32);
    w.uvarint(version as u32);
    m.encode_body(&mut w, version)
        .expect("names and values are bounded where commands are decided");
    w.as_slice().to_vec()
}

fn to_kafka(record: &Record) -> MetadataRecord {
    match record {
        Record::Topic { name, id } => TopicRecord { name: name.clone(), topic_id: *id }.into(),
        Record::Partition { topic, partition, state } => {
            partition_record(*topic, *partition, state).into()
        }
        Record::PartitionChange(change) => partition_change_record(change).into(),
        Record::Broker(b) => register(b).into(),
        Record::BrokerChange { id, epoch, fenced, stopping, directories } => {
            BrokerRegistrationChangeRecord {
                broker_id: *id,
                broker_epoch: *epoch,
                // Kafka's `BrokerRegistrationFencingChange`: 1 fences, -1 takes it back.
                fenced: fenced.map_or(0, |f| if f { 1 } else { -1 }),
                in_controlled_shutdown: i8::from(*stopping),
                log_dirs: directories.clone(),
                ..Default::default()
            }
            .into()
        }
        Record::RemoveBroker { id, epoch } => {
            UnregisterBrokerRecord { broker_id: *id, broker_epoch: *epoch }.into()
        }
        Record::ClearEligible { topic } => {
            ClearElrRecord { topic_name: topic.clone().unwrap_or_default() }.into()
        }
        Record::Feature { name, level } => {
            FeatureLevelRecord { name: name.clone(), feature_level: *level }.into()
        }
        Record::RemoveTopic { id } => RemoveTopicRecord { topic_id: *id }.into(),
        Record::Config { resource, name, value } => ConfigRecord {
            resource_type: resource.type_id(),
            resource_name: controller_state::stored_name(resource, name).to_owned(),
            name: name.clone(),
            value: value.clone(),
        }
        .into(),
        Record::Acl { id, acl: a } => AccessControlEntryRecord {
            id: *id,
            resource_type: a.kind as i8,
            resource_name: a.name.clone(),
            pattern_type: a.pattern as i8,
            principal: a.principal.clone(),
            host: a.host.clone(),
            operation: a.operation as i8,
            permission_type: a.permission as i8,
        }
        .into(),
        Record::RemoveAcl { id } => RemoveAccessControlEntryRecord { id: *id }.into(),
        Record::User { name, mechanism, credential: c } => UserScramCredentialRecord {
            name: name.clone(),
            mechanism: mechanism.id(),
            salt: c.salt.clone().into(),
            stored_key: c.stored_key.clone().into(),
            server_key: c.server_key.clone().into(),
            iterations: c.iterations as i32,
        }
        .into(),
        Record::RemoveUser { name, mechanism } => {
            RemoveUserScramCredentialRecord { name: name.clone(), mechanism: mechanism.id() }.into()
        }
        Record::Token { id, token: t } => DelegationTokenRecord {
            owner: t.owner.clone(),
            requester: t.requester.clone(),
            renewers: t.renewers.clone(),
            issue_timestamp: t.issued_ms,
            max_timestamp: t.max_ms,
            expiration_timestamp: t.expires_ms,
            token_id: id.clone(),
        }
        .into(),
        Record::RemoveToken { id } => RemoveDelegationTokenRecord { token_id: id.clone() }.into(),
        Record::Quota { entity, key, value } => ClientQuotaRecord {
            entity: entity
                .iter()
                .map(|(kind, name)| EntityData {
                    entity_type: kind.clone(),
                    entity_name: name.clone(),
                })
                .collect(),
            key: key.clone(),
            value: value.map_or(0.0, |v| v.0),
            remove: value.is_none(),
        }
        .into(),
        Record::ProducerIds { broker, broker_epoch, next } => ProducerIdsRecord {
            broker_id: *broker,
            broker_epoch: *broker_epoch,
            next_producer_id: *next,
        }
        .into(),
    }
}

fn partition_record(topic: TopicId, partition: i32, state: &Partition) -> PartitionRecord {
    PartitionRecord {
        partition_id: partition,
        topic_id: topic,
        replicas: state.replicas.to_vec(),
        isr: state.isr.to_vec(),
        leader: state.leader,
        leader_epoch: state.leader_epoch,
        partition_epoch: state.partition_epoch,
        directories: state.directories.to_vec(),
        adding_replicas: state.adding.clone(),
        removing_replicas: state.removing.clone(),
        leader_recovery_state: i8::from(state.recovering),
        // Omitted when empty, which keeps a standalone node's encoding unchanged.
        eligible_leader_replicas: (!state.eligible.is_empty()).then(|| state.eligible.clone()),
        last_known_elr: (!state.last_known.is_empty()).then(|| state.last_known.clone()),
    }
}

fn partition_of(p: PartitionRecord) -> Record {
    let directories = normalize_directories(directories(p.directories), p.replicas.len());
    Record::Partition {
        topic: p.topic_id,
        partition: p.partition_id,
        state: Partition {
            replicas: p.replicas.into(),
            isr: p.isr.into(),
            leader: p.leader,
            leader_epoch: p.leader_epoch,
            partition_epoch: p.partition_epoch,
            directories,
            eligible: p.eligible_leader_replicas.unwrap_or_default(),
            last_known: p.last_known_elr.unwrap_or_default(),
            adding: p.adding_replicas,
            removing: p.removing_replicas,
            recovering: p.leader_recovery_state == 1,
        },
    }
}

fn partition_change_record(u: &PartitionChange) -> PartitionChangeRecord {
    PartitionChangeRecord {
        partition_id: u.partition,
        topic_id: u.topic,
        isr: u.isr.clone(),
        leader: u.leader.unwrap_or(NO_LEADER_CHANGE),
        replicas: u.replicas.clone(),
        removing_replicas: u.removing.clone(),
        adding_replicas: u.adding.clone(),
        leader_recovery_state: u.recovering.map_or(-1, i8::from),
        // Apache Kafka does not read a log where replicas change and their directories do not.
        directories: u
            .directories
            .clone()
            .or_else(|| u.replicas.as_ref().map(|r| vec![TopicId::ZERO; r.len()])),
        eligible_leader_replicas: u.eligible.clone(),
        last_known_elr: u.last_known.clone(),
    }
}

fn partition_change_of(p: PartitionChangeRecord) -> PartitionChange {
    PartitionChange {
        topic: p.topic_id,
        partition: p.partition_id,
        replicas: p.replicas,
        adding: p.adding_replicas,
        removing: p.removing_replicas,
        isr: p.isr,
        eligible: p.eligible_leader_replicas,
        last_known: p.last_known_elr,
        leader: (p.leader != NO_LEADER_CHANGE).then_some(p.leader),
        recovering: (p.leader_recovery_state != -1).then_some(p.leader_recovery_state == 1),
        directories: p.directories.map(directories),
    }
}

fn register(b: &Broker) -> RegisterBrokerRecord {
    let end_point = |e: &Endpoint| BrokerEndpoint {
        name: e.listener.clone(),
        host: e.host.clone(),
        port: e.port,
        security_protocol: e.protocol,
    };
    let feature = |l: &FeatureRange| BrokerFeature {
        name: l.feature.clone(),
        min_supported_version: l.min,
        max_supported_version: l.max,
    };
    RegisterBrokerRecord {
        broker_id: b.id,
        incarnation_id: b.incarnation,
        broker_epoch: b.epoch,
        end_points: b.endpoints.iter().map(end_point).collect(),
        features: b.features.iter().map(feature).collect(),
        rack: b.rack.clone(),
        fenced: b.fenced,
        in_controlled_shutdown: b.stopping,
        log_dirs: b.directories.clone(),
        ..RegisterBrokerRecord::default()
    }
}

fn registered(b: RegisterBrokerRecord) -> Broker {
    let endpoint = |e: BrokerEndpoint| Endpoint {
        listener: e.name,
        host: e.host,
        port: e.port,
        protocol: e.security_protocol,
    };
    let levels = |f: BrokerFeature| FeatureRange {
        feature: f.name,
        min: f.min_supported_version,
        max: f.max_supported_version,
    };
    Broker {
        id: b.broker_id,
        incarnation: b.incarnation_id,
        epoch: b.broker_epoch,
        endpoints: b.end_points.into_iter().map(endpoint).collect(),
        features: b.features.into_iter().map(levels).collect(),
        rack: b.rack,
        fenced: b.fenced,
        stopping: b.in_controlled_shutdown,
        directories: b.log_dirs,
    }
}

/// Maps Kafka's 100 reserved directory ids (`DirectoryId.RESERVED`) to zero.
fn directories(of: Vec<TopicId>) -> Vec<TopicId> {
    let reserved = |d: &TopicId| u128::from_be_bytes(d.0) < 100;
    of.into_iter().map(|d| if reserved(&d) { TopicId::ZERO } else { d }).collect()
}

/// Returns None if a field has a value from a newer Kafka version.
fn acl(a: &AccessControlEntryRecord) -> Option<Acl> {
    Some(Acl {
        kind: Kind::of_id(a.resource_type)?,
        name: a.resource_name.clone(),
        pattern: Pattern::of_id(a.pattern_type)?,
        principal: a.principal.clone(),
        host: a.host.clone(),
        operation: Operation::of_id(a.operation)?,
        permission: Permission::of_id(a.permission_type)?,
    })
}

/// Kafka's older records for what `BrokerChange` says.
fn fence(id: i32, epoch: i64, fenced: bool) -> Record {
    Record::BrokerChange {
        id,
        epoch,
        fenced: Some(fenced),
        stopping: false,
        directories: Vec::new(),
    }
}

/// Reads one value of a metadata log.
pub fn decode(value: &[u8]) -> Result<MetadataEntry, CodecError> {
    let bad = |e: wellhead_wire::DecodeError| CodecError(format!("metadata record: {e}"));
    let mut r = Reader::from_slice(value);
    let frame = r.uvarint().map_err(bad)?;
    if frame != FRAME_VERSION {
        return Err(CodecError(format!("metadata record of frame version {frame}")));
    }
    let number = |n: u32| {
        i16::try_from(n).map_err(|_| CodecError(format!("metadata record of type or version {n}")))
    };
    let (key, version) = (number(r.uvarint().map_err(bad)?)?, number(r.uvarint().map_err(bad)?)?);
    let m = MetadataRecord::decode_body(&mut r, key, version)
        .map_err(bad)?
        .ok_or_else(|| CodecError(format!("metadata record of the unknown type {key}")))?;
    r.finish().map_err(bad)?;
    Ok(from_kafka(m))
}

fn from_kafka(m: MetadataRecord) -> MetadataEntry {
    let guard = |what, key: String, present| MetadataEntry::Unsupported { what, key, present };
    // Every type is named: one that is not understood must not be skipped.
    match m {
        MetadataRecord::Topic(t) => {
            MetadataEntry::Record(Record::Topic { name: t.name, id: t.topic_id })
        }
        MetadataRecord::Partition(p) => MetadataEntry::Record(partition_of(p)),
        MetadataRecord::PartitionChange(p) => {
            MetadataEntry::Record(Record::PartitionChange(partition_change_of(p)))
        }
        MetadataRecord::RemoveTopic(t) => {
            MetadataEntry::Record(Record::RemoveTopic { id: t.topic_id })
        }
        MetadataRecord::Config(c) => Resource::from_type(c.resource_type, c.resource_name).map_or(
            MetadataEntry::Ignored,
            |stored| {
                let resource = controller_state::resource_of(stored, &c.name);
                MetadataEntry::Record(Record::Config { resource, name: c.name, value: c.value })
            },
        ),
        MetadataRecord::ProducerIds(p) => MetadataEntry::Record(Record::ProducerIds {
            broker: p.broker_id,
            broker_epoch: p.broker_epoch,
            next: p.next_producer_id,
        }),
        MetadataRecord::BeginTransaction(_) => MetadataEntry::Begin,
        MetadataRecord::EndTransaction(_) => MetadataEntry::End,
        MetadataRecord::AbortTransaction(_) => MetadataEntry::Abort,
        MetadataRecord::AccessControlEntry(a) => match acl(&a) {
            Some(acl) => MetadataEntry::Record(Record::Acl { id: a.id, acl }),
            None => guard(ACLS, a.id.to_string(), true),
        },
        MetadataRecord::RemoveAccessControlEntry(a) => {
            MetadataEntry::Record(Record::RemoveAcl { id: a.id })
        }

        MetadataRecord::UserScramCredential(u) => match Mechanism::from_id(u.mechanism) {
            Some(mechanism) => MetadataEntry::Record(Record::User {
                name: u.name,
                mechanism,
                credential: Credential {
                    salt: u.salt.to_vec(),
                    stored_key: u.stored_key.to_vec(),
                    server_key: u.server_key.to_vec(),
                    iterations: u.iterations.max(0) as u32,
                },
            }),
            None => guard(SCRAM, format!("{} {}", u.mechanism, u.name), true),
        },
        MetadataRecord::RemoveUserScramCredential(u) => match Mechanism::from_id(u.mechanism) {
            Some(mechanism) => {
                MetadataEntry::Record(Record::RemoveUser { name: u.name, mechanism })
            }
            None => guard(SCRAM, format!("{} {}", u.mechanism, u.name), false),
        },
        MetadataRecord::ClientQuota(q) => MetadataEntry::Record(Record::Quota {
            entity: q.entity.into_iter().map(|e| (e.entity_type, e.entity_name)).collect_btree(),
            key: q.key,
            value: (!q.remove).then_some(Rate(q.value)),
        }),
        MetadataRecord::DelegationToken(t) => MetadataEntry::Record(Record::Token {
            id: t.token_id,
            token: Token {
                owner: t.owner,
                requester: t.requester,
                renewers: t.renewers,
                issued_ms: t.issue_timestamp,
                max_ms: t.max_timestamp,
                expires_ms: t.expiration_timestamp,
            },
        }),
        MetadataRecord::RemoveDelegationToken(t) => {
            MetadataEntry::Record(Record::RemoveToken { id: t.token_id })
        }

        MetadataRecord::RegisterBroker(b) => MetadataEntry::Record(Record::Broker(registered(b))),
        MetadataRecord::UnregisterBroker(b) => {
            MetadataEntry::Record(Record::RemoveBroker { id: b.broker_id, epoch: b.broker_epoch })
        }
        MetadataRecord::FenceBroker(b) => MetadataEntry::Record(fence(b.id, b.epoch, true)),
        MetadataRecord::UnfenceBroker(b) => MetadataEntry::Record(fence(b.id, b.epoch, false)),
        MetadataRecord::BrokerRegistrationChange(b) => {
            MetadataEntry::Record(Record::BrokerChange {
                id: b.broker_id,
                epoch: b.broker_epoch,
                fenced: (b.fenced != 0).then_some(b.fenced == 1),
                stopping: b.in_controlled_shutdown == 1,
                directories: b.log_dirs,
            })
        }
        MetadataRecord::ClearElr(c) => MetadataEntry::Record(Record::ClearEligible {
            topic: Some(c.topic_name).filter(|t| !t.is_empty()),
        }),
        MetadataRecord::FeatureLevel(f) => {
            MetadataEntry::Record(Record::Feature { name: f.name, level: f.feature_level })
        }
        MetadataRecord::NoOp(_)
        | MetadataRecord::RegisterController(_)
        | MetadataRecord::ZkMigrationState(_) => MetadataEntry::Ignored,
    }
}
