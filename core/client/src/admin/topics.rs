//! Admin calls for topics, partitions and records.

use super::call::{AdminCall, all_failed, concurrently, match_results, outcome};
use super::{ListedOffset, NewTopic, OffsetSpec, Outcomes};
use crate::cluster::Target;
use crate::offset_requests;
use crate::types::{
    OFFSET_END, OFFSET_INVALID, TopicMetadata, TopicPartition, TopicPartitionOffset,
};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use wellhead_base::limits::{
    CLIENT_REQUEST_ELEMENTS_MAX, METADATA_RECORDS_PER_REQUEST_MAX, REPLICAS_PER_BROKER_MAX,
};
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_wire::messages::create_partitions_request::{
    CreatePartitionsAssignment, CreatePartitionsTopic,
};
use wellhead_wire::messages::create_topics_request::{
    CreatableReplicaAssignment, CreatableTopic, CreatableTopicConfig,
};
use wellhead_wire::messages::delete_records_request::{DeleteRecordsPartition, DeleteRecordsTopic};
use wellhead_wire::messages::delete_records_response::DeleteRecordsPartitionResult;
use wellhead_wire::messages::delete_topics_request::DeleteTopicState;
use wellhead_wire::messages::metadata_request::MetadataRequestTopic;
use wellhead_wire::messages::{
    CreatePartitionsRequest, CreateTopicsRequest, DeleteRecordsRequest, DeleteTopicsRequest,
    MetadataRequest,
};

/// DeleteTopics identifies topics by name or id from this version on.
const DELETE_BY_STATE: i16 = 6;

/// With these, a topic survives the loss of a broker, and stays writable.
pub(crate) const SAFE_REPLICAS: i32 = 3;

/// The assumed partition count, for sizing requests, of a topic that uses the broker's default.
const PARTITIONS_GUESSED: usize = 100;

/// Caps the partition count at the limit of one request. `grow` adds the rest.
fn creatable(t: &NewTopic) -> CreatableTopic {
    let (given, most) = (!t.assignment.is_empty(), first_partitions(t));
    let assignments = t.assignment.iter().take(most).zip(0..);
    let assignments = assignments.map(|(ids, partition_index)| CreatableReplicaAssignment {
        partition_index,
        broker_ids: ids.clone(),
    });
    CreatableTopic {
        name: t.name.clone(),
        num_partitions: if given { -1 } else { t.partitions.min(most as i32) },
        replication_factor: if given { -1 } else { t.replication.try_into().unwrap_or(i16::MAX) },
        assignments: assignments.collect(),
        configs: t
            .configs
            .iter()
            .map(|(name, value)| CreatableTopicConfig {
                name: name.clone(),
                value: Some(value.clone()),
            })
            .collect(),
    }
}
/// The controller limits the records per request, and writes one for the topic, each config and
/// each partition.
fn first_partitions(t: &NewTopic) -> usize {
    METADATA_RECORDS_PER_REQUEST_MAX.saturating_sub(1 + t.configs.len()).max(1)
}
/// The requested partition count, or None for the broker's default.
fn total(t: &NewTopic) -> Option<usize> {
    if t.assignment.is_empty() {
        usize::try_from(t.partitions).ok()
    } else {
        Some(t.assignment.len())
    }
}

pub(crate) async fn create(
    mut call: AdminCall,
    topics: Arc<[NewTopic]>,
    validate_only: bool,
) -> Result<Outcomes<()>> {
    for t in topics.iter().filter(|t| t.assignment.is_empty()) {
        check_capacity(&mut call, &t.name, total(t).unwrap_or(0)).await?;
    }

    let records =
        |i: usize| 1 + topics[i].configs.len() + total(&topics[i]).unwrap_or(PARTITIONS_GUESSED);
    let mut created = call
        .retry_items_chunked(
            topics.len(),
            (METADATA_RECORDS_PER_REQUEST_MAX, records),
            |call, pending| {
                let topics = topics.clone();
                async move {
                    call.ensure_brokers().await?;
                    let make = |_| CreateTopicsRequest {
                        topics: pending.iter().map(|&i| creatable(&topics[i])).collect(),
                        timeout_ms: call.remaining_ms(),
                        validate_only,
                    };
                    let r = call.request(Target::Controller, make).await?;
                    let responses = r.topics.into_iter().map(|t| {
                        (t.name, outcome(t.error_code, t.error_message).map(|()| t.num_partitions))
                    });
                    Ok(match_results(&pending, |i| topics[i].name.clone(), responses))
                }
            },
        )
        .await?;

    if !validate_only {
        for (t, created) in topics.iter().zip(&mut created) {
            let (first, Some(total)) = (first_partitions(t), total(t)) else { continue };
            if total > first && created.is_ok() {
                let grown = grow(&mut call, &t.name, first, total, &t.assignment).await;
                *created = grown.map(|()| total as i32).map_err(|(have, e)| {
                    Error::new(
                        e.code,
                        format!(
                            "{} was created with {have} of {total} partitions: {}",
                            t.name,
                            e.message()
                        ),
                    )
                });
            }
        }

        let count = |t: &NewTopic, response: i32| {
            // Older brokers do not return the partition count.
            if response > 0 { response as usize } else { total(t).unwrap_or(1).max(1) }
        };
        let new = topics
            .iter()
            .zip(&created)
            .filter_map(|(t, m)| Some((t.name.clone(), count(t, *m.as_ref().ok()?))));
        wait_for_leaders(&mut call, new.collect()).await;
    }

    Ok(topics
        .iter()
        .map(|t| t.name.clone())
        .zip(created.into_iter().map(|m| m.map(|_| ())))
        .collect())
}

/// Creates a topic with as many replicas as fit, up to three, whatever the cluster's default is.
/// Metadata omits the brokers that are down, so the controller decides how many that is.
pub(crate) async fn create_replicated(
    call: &AdminCall,
    with_replicas: &(dyn Fn(i32) -> NewTopic + Sync),
) -> Result<()> {
    let mut replicas = SAFE_REPLICAS;
    loop {
        match create(call.clone(), [with_replicas(replicas)].into(), false).await?.remove(0).1 {
            Err(e) if e.code == Code::INVALID_REPLICATION_FACTOR && replicas > 1 => replicas -= 1,
            result => return result,
        }
    }
}

/// Refuses a partition count that would fail only after several steps have filled the brokers.
async fn check_capacity(call: &mut AdminCall, name: &str, partitions: usize) -> Result<()> {
    if partitions <= REPLICAS_PER_BROKER_MAX {
        return Ok(());
    }
    let metadata = call.retry(|call| async move { call.refresh_metadata(&[]).await }).await?;
    let brokers = metadata.brokers.len();
    if partitions <= brokers * REPLICAS_PER_BROKER_MAX {
        return Ok(());
    }
    let reason = format!(
        "the topic {name} cannot have {partitions} partitions, because each of the {brokers} \
         broker(s) holds at most {REPLICAS_PER_BROKER_MAX}: ask for fewer, or add brokers"
    );
    Err(Error::new(Code::POLICY_VIOLATION, reason))
}

/// Adds partitions from `have` to `total` in steps that fit a request. `replicas` is empty or
/// covers all partitions. An error includes the count reached.
async fn grow(
    call: &mut AdminCall,
    name: &str,
    mut have: usize,
    total: usize,
    replicas: &[Vec<i32>],
) -> Result<(), (usize, Error)> {
    while have < total {
        let next = total.min(have + METADATA_RECORDS_PER_REQUEST_MAX);
        let new = replicas
            .iter()
            .take(next)
            .skip(have)
            .map(|ids| CreatePartitionsAssignment { broker_ids: ids.clone() });
        let assignments = (!replicas.is_empty()).then(|| new.collect());
        let topic =
            CreatePartitionsTopic { name: name.to_owned(), count: next as i32, assignments };
        let done = call.retry(|call| {
            let topic = topic.clone();
            async move {
                let make = |_| CreatePartitionsRequest {
                    topics: vec![topic],
                    timeout_ms: call.remaining_ms(),
                    validate_only: false,
                };
                let r = call.request(Target::Controller, make).await?;
                let left_out =
                    Error::new(Code::BAD_MSG, "the topic is missing from the broker's response");
                r.results
                    .into_iter()
                    .next()
                    .map_or(Err(left_out), |t| outcome(t.error_code, t.error_message))
            }
        });
        done.await.map_err(|e| (have, e))?;
        have = next;
    }
    Ok(())
}

/// Waits until the metadata shows that many partitions of each topic, all with leaders, or until
/// the call's time is up.
async fn wait_for_leaders(call: &mut AdminCall, mut missing: Vec<(String, usize)>) {
    call.reset_backoff();
    while !missing.is_empty() {
        let names: Vec<&str> = missing.iter().map(|m| m.0.as_str()).collect();
        if let Ok(response) = call.refresh_metadata(&names).await {
            let topics: HashMap<&str, &TopicMetadata> =
                response.topics.iter().map(|t| (&*t.name, t)).collect();
            let shown = |name: &str, count: usize| {
                let t = topics.get(name);
                t.is_some_and(|t| {
                    // The ACL Create does not imply Describe.
                    t.error.as_ref().is_some_and(|e| e.code == Code::TOPIC_AUTHORIZATION_FAILED)
                        || t.partitions.len() >= count
                            && t.partitions.iter().all(|p| p.leader >= 0 && p.error.is_none())
                })
            };
            missing.retain(|(name, count)| !shown(name, *count));
        }
        if !missing.is_empty()
            && call.back_off(Error::code(Code::LEADER_NOT_AVAILABLE)).await.is_err()
        {
            return;
        }
    }
}

pub(super) async fn delete(mut call: AdminCall, topics: Arc<[String]>) -> Result<Outcomes<()>> {
    let gone = call
        .retry_items_chunked(
            topics.len(),
            (METADATA_RECORDS_PER_REQUEST_MAX, |_| 1),
            |call, pending| {
                let topics = topics.clone();
                async move {
                    call.ensure_brokers().await?;
                    let names = || pending.iter().map(|&i| topics[i].clone());
                    let make = |version| {
                        let mut r = DeleteTopicsRequest {
                            timeout_ms: call.remaining_ms(),
                            ..Default::default()
                        };
                        if version >= DELETE_BY_STATE {
                            r.topics = names()
                                .map(|name| DeleteTopicState {
                                    name: Some(name),
                                    topic_id: TopicId::default(),
                                })
                                .collect();
                        } else {
                            r.topic_names = names().collect();
                        }
                        r
                    };
                    let r = call.request(Target::Controller, make).await?;
                    let responses = r
                        .responses
                        .into_iter()
                        .filter_map(|t| Some((t.name?, outcome(t.error_code, t.error_message))));
                    Ok(match_results(&pending, |i| topics[i].clone(), responses))
                }
            },
        )
        .await?;
    Ok(topics.iter().cloned().zip(gone).collect())
}

/// A topic, its new number of partitions, and the replicas of each new one or nothing.
type MorePartitions = (String, i32, Vec<Vec<i32>>);

pub(super) async fn add_partitions(
    mut call: AdminCall,
    topics: Arc<[MorePartitions]>,
    validate_only: bool,
) -> Result<Outcomes<()>> {
    // The current counts are unknown, so any topic that might exceed one request grows in steps.
    let (small, large): (Vec<usize>, Vec<usize>) = (0..topics.len())
        .partition(|&i| validate_only || topics[i].1 <= METADATA_RECORDS_PER_REQUEST_MAX as i32);

    let weight = |at: usize| topics[small[at]].1.max(1) as usize;
    let created = call
        .retry_items_chunked(
            small.len(),
            (METADATA_RECORDS_PER_REQUEST_MAX, weight),
            |call, pending| {
                let (topics, small) = (topics.clone(), small.clone());
                async move {
                    call.ensure_brokers().await?;
                    let topic = |at: usize| {
                        let (name, count, replicas) = &topics[small[at]];
                        let assignments = replicas
                            .iter()
                            .map(|ids| CreatePartitionsAssignment { broker_ids: ids.clone() })
                            .collect::<Vec<_>>();
                        CreatePartitionsTopic {
                            name: name.clone(),
                            count: *count,
                            assignments: Some(assignments).filter(|a| !a.is_empty()),
                        }
                    };

                    let make = |_| CreatePartitionsRequest {
                        topics: pending.iter().map(|&at| topic(at)).collect(),
                        timeout_ms: call.remaining_ms(),
                        validate_only,
                    };
                    let r = call.request(Target::Controller, make).await?;
                    let responses = r
                        .results
                        .into_iter()
                        .map(|t| (t.name, outcome(t.error_code, t.error_message)));
                    Ok(match_results(&pending, |at| topics[small[at]].0.clone(), responses))
                }
            },
        )
        .await?;

    let mut created: HashMap<usize, Result<()>> = small.into_iter().zip(created).collect();
    for i in large {
        created.insert(i, add_many(&mut call, &topics[i]).await);
    }

    if !validate_only {
        let new = topics
            .iter()
            .enumerate()
            .filter(|(i, _)| created[i].is_ok())
            .map(|(_, t)| (t.0.clone(), t.1.max(1) as usize));
        wait_for_leaders(&mut call, new.collect()).await;
    }

    Ok(topics
        .iter()
        .enumerate()
        .filter_map(|(i, t)| Some((t.0.clone(), created.remove(&i)?)))
        .collect())
}

async fn add_many(call: &mut AdminCall, (name, total, replicas): &MorePartitions) -> Result<()> {
    let response =
        call.retry(|call| async move { call.refresh_metadata(&[name.as_str()]).await }).await?;
    let have = response.topics.iter().find(|t| *t.name == **name).map_or(0, |t| t.partitions.len());
    let total = *total as usize;
    if have == 0 || have >= total {
        // Let the broker report the error.
        return grow(call, name, total.saturating_sub(1), total, &[]).await.map_err(|(_, e)| e);
    }
    if replicas.is_empty() {
        check_capacity(call, name, total).await?;
    }

    // `replicas` covers only the new partitions.
    let all: Vec<Vec<i32>> = if replicas.is_empty() {
        Vec::new()
    } else {
        std::iter::repeat_n(Vec::new(), have).chain(replicas.iter().cloned()).collect()
    };
    grow(call, name, have, total, &all).await.map_err(|(now, e)| {
        if now == have {
            e
        } else {
            Error::new(
                e.code,
                format!("{name} has {now} partitions now, not {total}: {}", e.message()),
            )
        }
    })
}

pub(super) async fn describe(
    mut call: AdminCall,
    topics: Arc<[String]>,
) -> Result<Vec<TopicMetadata>> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let response = call
        .retry(|call| {
            let mut names: Vec<String> = topics.to_vec();
            names.sort();
            names.dedup();
            async move {
                let names: Vec<&str> = names.iter().map(String::as_str).collect();
                call.refresh_metadata(&names).await
            }
        })
        .await?;
    let left_out = |name: &str| TopicMetadata {
        name: name.into(),
        id: TopicId::default(),
        internal: false,
        partitions: Vec::new(),
        error: Some(Error::code(Code::UNKNOWN_TOPIC_OR_PART)),
    };
    let response: HashMap<&str, &TopicMetadata> =
        response.topics.iter().map(|t| (&*t.name, t)).collect();
    Ok(topics
        .iter()
        .map(|n| response.get(n.as_str()).map_or_else(|| left_out(n), |t| (*t).clone()))
        .collect())
}

/// The first Metadata version with authorized operations.
const WITH_OPERATIONS: i16 = 8;

pub(super) async fn operations(
    mut call: AdminCall,
    topics: Arc<[String]>,
) -> Result<Vec<(String, i32)>> {
    if topics.is_empty() {
        return Ok(Vec::new());
    }
    let response = call
        .retry(|call| {
            let topics = topics.clone();
            async move {
                let topic = |name: &String| MetadataRequestTopic {
                    name: Some(name.clone()),
                    ..MetadataRequestTopic::default()
                };
                let request = |version: i16| MetadataRequest {
                    topics: Some(topics.iter().map(topic).collect()),
                    // Older versions lack this field.
                    allow_auto_topic_creation: version < 4,
                    include_topic_authorized_operations: version >= WITH_OPERATIONS,
                    ..MetadataRequest::default()
                };
                call.request(Target::Any, request).await
            }
        })
        .await?;
    let of: HashMap<String, i32> = response
        .topics
        .into_iter()
        .filter_map(|t| Some((t.name?, t.topic_authorized_operations)))
        .collect();
    Ok(topics.iter().map(|t| (t.clone(), of.get(t).copied().unwrap_or(i32::MIN))).collect())
}

/// A partition's leader in the freshly updated cache.
pub(super) fn leader(call: &AdminCall, topic: &str, partition: i32) -> Result<i32> {
    match call.cluster.with_cache(|c| c.leader(topic, partition)) {
        Some(p) if p.leader >= 0 => Ok(p.leader),
        Some(_) => Err(Error::new(
            Code::LEADER_NOT_AVAILABLE,
            format!("{topic} [{partition}] has no leader"),
        )),
        None => {
            let of_topic =
                call.cluster.topic(topic).map_or(Code::UNKNOWN_TOPIC_OR_PART, |t| t.error);
            let code = if of_topic.is_ok() { Code::UNKNOWN_TOPIC_OR_PART } else { of_topic };
            Err(Error::new(code, format!("{topic} [{partition}]: {}", code.description())))
        }
    }
}

/// A leader missing from the metadata is transient: it returns or is replaced.
pub(super) fn leader_error(e: Error) -> Error {
    if e.code == Code::UNKNOWN_BROKER {
        Error::new(Code::LEADER_NOT_AVAILABLE, e.message())
    } else {
        e
    }
}

/// Like [`leader_error`], for reads. The leader's bucket returns, or another replica takes over.
pub(super) fn read_error(e: Error) -> Error {
    if e.code == Code::KAFKA_STORAGE_ERROR {
        let reason = "the leader cannot read its disk or its bucket (KAFKA_STORAGE_ERROR)";
        Error::new(Code::REPLICA_NOT_AVAILABLE, reason)
    } else {
        leader_error(e)
    }
}

/// Sends each partition to its leader, and retries until all results are final.
pub(super) async fn by_leader<T, F>(
    call: &mut AdminCall,
    partitions: &[TopicPartition],
    request: impl Fn(AdminCall, i32, Vec<usize>) -> F + Send + Sync,
) -> Result<Vec<Result<T>>>
where
    T: Send + 'static,
    F: Future<Output = Vec<(usize, Result<T>)>> + Send + 'static,
{
    let request = &request;
    call.retry_items(partitions.len(), |call, pending| async move {
        let mut names: Vec<&str> = pending.iter().map(|&i| &*partitions[i].topic).collect();
        names.sort_unstable();
        names.dedup();
        call.refresh_metadata(&names).await?;
        let (mut rows, mut requests) = (Vec::new(), Vec::new());
        let mut by_node: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
        for i in pending {
            match leader(&call, &partitions[i].topic, partitions[i].partition) {
                Ok(node) => by_node.entry(node).or_default().push(i),
                Err(e) => rows.push((i, Err(e))),
            }
        }
        for (node, items) in by_node {
            for chunk in items.chunks(CLIENT_REQUEST_ELEMENTS_MAX) {
                requests.push(request(call.clone(), node, chunk.to_vec()));
            }
        }
        rows.extend(concurrently(requests).await);
        Ok(rows)
    })
    .await
}

pub(super) async fn delete_records(
    mut call: AdminCall,
    before: Arc<[TopicPartitionOffset]>,
) -> Result<Vec<TopicPartitionOffset>> {
    // `OFFSET_END` (-1) means the high watermark in this request.
    if let Some(o) = before.iter().find(|o| o.offset < 0 && o.offset != OFFSET_END) {
        return Err(Error::invalid_arg(format!(
            "{}: the offset to delete before must be 0 or more, or OFFSET_END, not {}",
            o.tp(),
            o.offset
        )));
    }
    let partitions: Vec<_> = before.iter().map(TopicPartitionOffset::tp).collect();
    let request = |call, node, items| delete_at(call, node, before.clone(), items);
    let firsts = by_leader(&mut call, &partitions, request).await?;
    let row = |(o, first): (&TopicPartitionOffset, Result<i64>)| {
        let (offset, error) = match first {
            Ok(offset) => (offset, None),
            Err(e) => (OFFSET_INVALID, Some(e)),
        };
        TopicPartitionOffset { offset, error, ..o.clone() }
    };
    Ok(before.iter().zip(firsts).map(row).collect())
}

async fn delete_at(
    call: AdminCall,
    node: i32,
    before: Arc<[TopicPartitionOffset]>,
    items: Vec<usize>,
) -> Vec<(usize, Result<i64>)> {
    let mut topics: BTreeMap<&str, Vec<DeleteRecordsPartition>> = BTreeMap::new();
    for &i in &items {
        let o = &before[i];
        topics
            .entry(&o.topic)
            .or_default()
            .push(DeleteRecordsPartition { partition_index: o.partition, offset: o.offset });
    }
    let topics = topics
        .into_iter()
        .map(|(name, partitions)| DeleteRecordsTopic { name: name.to_owned(), partitions })
        .collect();
    let request = DeleteRecordsRequest { topics, timeout_ms: call.remaining_ms() };
    match call.request(Target::Node(node), |_| request).await {
        Ok(r) => {
            let of_topic = |name: &str, p: &DeleteRecordsPartitionResult| {
                (
                    (name.to_owned(), p.partition_index),
                    outcome(p.error_code, None).map(|()| p.low_watermark),
                )
            };
            let responses =
                r.topics.iter().flat_map(|t| t.partitions.iter().map(|p| of_topic(&t.name, p)));
            match_results(&items, |i| (before[i].topic.to_string(), before[i].partition), responses)
        }
        Err(e) => all_failed(&items, &leader_error(e)),
    }
}

fn timestamp(spec: OffsetSpec) -> i64 {
    match spec {
        OffsetSpec::Earliest => offset_requests::EARLIEST,
        OffsetSpec::Latest => offset_requests::LATEST,
        OffsetSpec::MaxTimestamp => offset_requests::MAX_TIMESTAMP,
        OffsetSpec::EarliestLocal => offset_requests::EARLIEST_LOCAL,
        OffsetSpec::LatestTiered => offset_requests::LATEST_TIERED,
        OffsetSpec::Timestamp(ms) => ms,
    }
}

pub(super) async fn list_offsets(
    call: AdminCall,
    specs: Arc<[(TopicPartition, OffsetSpec)]>,
    read_committed: bool,
) -> Result<Vec<(TopicPartition, Result<ListedOffset>)>> {
    list_offsets_retrying(call, specs, read_committed, read_error).await
}

/// `as_retriable` decides which of a partition's errors are retried.
pub(super) async fn list_offsets_retrying(
    mut call: AdminCall,
    specs: Arc<[(TopicPartition, OffsetSpec)]>,
    read_committed: bool,
    as_retriable: fn(Error) -> Error,
) -> Result<Vec<(TopicPartition, Result<ListedOffset>)>> {
    let listed = call
        .retry_items(specs.len(), |call, pending| {
            let specs = specs.clone();
            async move {
                let mut names: Vec<&str> = pending.iter().map(|&i| &*specs[i].0.topic).collect();
                names.sort_unstable();
                names.dedup();
                call.refresh_metadata(&names).await?;
                let requested: Vec<_> =
                    pending.iter().map(|&i| (specs[i].0.clone(), timestamp(specs[i].1))).collect();
                let timeout = call.remaining().min(call.cluster.cfg.request_timeout);
                let rows = call
                    .bounded(offset_requests::list(
                        &call.cluster,
                        &requested,
                        read_committed,
                        timeout,
                    ))
                    .await?;
                let responses =
                    rows.into_iter().map(|(tp, listed)| (tp, listed.map_err(as_retriable)));
                Ok(match_results(&pending, |i| specs[i].0.clone(), responses))
            }
        })
        .await?;
    let public = |l: offset_requests::Listed| ListedOffset {
        offset: l.offset,
        timestamp: l.timestamp,
        leader_epoch: l.leader_epoch,
    };
    Ok(specs.iter().map(|s| s.0.clone()).zip(listed.into_iter().map(|l| l.map(public))).collect())
}
