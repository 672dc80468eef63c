//! Offset requests shared by the consumer and the admin client: ListOffsets, OffsetForLeaderEpoch,
//! OffsetFetch and OffsetCommit.
//!
//! Each function makes one attempt and returns per-partition results. The caller retries.

use crate::cluster::{Cluster, CoordinatorType, RequestClass, Target};
use crate::topic_ids::{self, TopicIds};
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeMap, HashMap};
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_wire::messages::list_offsets_request::{ListOffsetsPartition, ListOffsetsTopic};
use wellhead_wire::messages::offset_commit_request::{
    OffsetCommitRequestPartition, OffsetCommitRequestTopic,
};
use wellhead_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopic, OffsetFetchRequestTopics,
};
use wellhead_wire::messages::offset_for_leader_epoch_request::{
    OffsetForLeaderPartition, OffsetForLeaderTopic,
};
use wellhead_wire::messages::{
    ListOffsetsRequest, OffsetCommitRequest, OffsetFetchRequest, OffsetFetchResponse,
    OffsetForLeaderEpochRequest,
};

/// ListOffsets' special timestamps (KIP-79, KIP-734, KIP-405, KIP-1005).
pub(crate) const LATEST: i64 = -1;
pub(crate) const EARLIEST: i64 = -2;
pub(crate) const MAX_TIMESTAMP: i64 = -3;
pub(crate) const EARLIEST_LOCAL: i64 = -4;
pub(crate) const LATEST_TIERED: i64 = -5;

/// OffsetCommit and OffsetFetch name topics up to here, and identify them by id from the next
/// version on.
const NAMED_VERSION_MAX: i16 = 9;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Listed {
    /// -1: there is none (a timestamp after the last record).
    pub offset: i64,
    pub timestamp: i64,
    pub leader_epoch: i32,
}

pub(crate) fn by_topic<T>(
    rows: impl IntoIterator<Item = (TopicPartition, T)>,
) -> BTreeMap<Arc<str>, Vec<(i32, T)>> {
    let mut out: BTreeMap<Arc<str>, Vec<(i32, T)>> = BTreeMap::new();
    for (tp, v) in rows {
        out.entry(tp.topic).or_default().push((tp.partition, v));
    }
    out
}

/// Fetches metadata for the topics that are not cached.
pub(crate) async fn ensure_topics(
    cluster: &Cluster,
    topics: impl Iterator<Item = &Arc<str>>,
    timeout: Duration,
) -> Result<()> {
    let mut unknown: Vec<&str> = topics
        .filter(|t| cluster.topic(t).is_none_or(|i| i.partitions.is_empty()))
        .map(|t| &**t)
        .collect();
    unknown.sort_unstable();
    unknown.dedup();
    if !unknown.is_empty() {
        cluster.metadata(Some(&unknown), false, timeout).await?;
    }
    Ok(())
}

/// A partition, a timestamp, and the leader epoch that is known.
type OffsetQuery = (TopicPartition, i64, i32);

/// Looks up offsets by timestamp, and refreshes metadata after a retriable error. A partition may
/// appear several times; its results are in request order.
pub(crate) async fn list(
    cluster: &Arc<Cluster>,
    asked: &[(TopicPartition, i64)],
    read_committed: bool,
    timeout: Duration,
) -> Result<Vec<(TopicPartition, Result<Listed>)>> {
    ensure_topics(cluster, asked.iter().map(|(tp, _)| &tp.topic), timeout).await?;

    let mut out = Vec::with_capacity(asked.len());
    // A request may list a partition only once, so repeats go into later rounds.
    let mut rounds: HashMap<&TopicPartition, usize> = HashMap::with_capacity(asked.len());
    let mut by_leader: BTreeMap<(usize, i32), Vec<OffsetQuery>> = BTreeMap::new();
    for (tp, timestamp) in asked {
        match cluster.with_cache(|c| c.leader(&tp.topic, tp.partition)) {
            Some(p) if p.leader >= 0 => {
                let round = rounds.entry(tp).or_default();
                by_leader.entry((*round, p.leader)).or_default().push((
                    tp.clone(),
                    *timestamp,
                    p.leader_epoch,
                ));
                *round += 1;
            }
            Some(_) => out.push((tp.clone(), Err(Error::code(Code::LEADER_NOT_AVAILABLE)))),
            None => {
                let code = cluster.topic(&tp.topic).map_or(Code::UNKNOWN_TOPIC_OR_PART, |t| {
                    if t.partitions.is_empty() { t.error } else { Code::UNKNOWN_PARTITION }
                });
                out.push((
                    tp.clone(),
                    Err(Error::new(code, format!("{tp}: {}", code.description()))),
                ));
            }
        }
    }

    let chunks = by_leader.into_iter().flat_map(|((_, node), mut rows)| {
        let mut chunks = Vec::new();
        while !rows.is_empty() {
            let rest = rows.split_off(rows.len().min(CLIENT_REQUEST_ELEMENTS_MAX));
            chunks.push((node, std::mem::replace(&mut rows, rest)));
        }
        chunks
    });
    for (node, rows) in chunks {
        list_chunk(cluster, node, rows, read_committed, timeout, &mut out).await;
    }

    if out.iter().any(|(_, r)| r.as_ref().is_err_and(Error::retriable)) {
        let mut topics: Vec<&str> = asked.iter().map(|(tp, _)| &*tp.topic).collect();
        topics.sort_unstable();
        topics.dedup();
        // The next attempt reports any failure.
        let _ = cluster.metadata_once(Some(&topics), false, timeout).await;
    }
    Ok(out)
}

/// One request to one leader; each of `rows` gets its outcome in `out`.
async fn list_chunk(
    cluster: &Arc<Cluster>,
    node: i32,
    rows: Vec<OffsetQuery>,
    read_committed: bool,
    timeout: Duration,
    out: &mut Vec<(TopicPartition, Result<Listed>)>,
) {
    let topics =
        by_topic(rows.iter().map(|(tp, timestamp, epoch)| (tp.clone(), (*timestamp, *epoch))));
    let topics = topics.into_iter().map(|(name, ps)| ListOffsetsTopic {
        name: name.to_string(),
        partitions: ps
            .into_iter()
            .map(|(partition_index, (timestamp, current_leader_epoch))| ListOffsetsPartition {
                partition_index,
                current_leader_epoch,
                timestamp,
            })
            .collect(),
    });
    let request = ListOffsetsRequest {
        replica_id: -1,
        isolation_level: i8::from(read_committed),
        topics: topics.collect(),
        timeout_ms: timeout.as_millis().min(60_000) as i32,
    };

    let response = tokio::select! {
        biased;
        response = cluster.call(Target::Node(node), RequestClass::Control, timeout, &request) => {
            response
        }
        reason = cluster.broker_departed(node) => Err(reason),
    };

    match response {
        Ok(r) => {
            let mut responses: HashMap<(String, i32), Result<Listed>> = HashMap::new();
            for t in r.topics {
                for p in t.partitions {
                    let listed = Listed {
                        offset: p.offset,
                        timestamp: p.timestamp,
                        leader_epoch: p.leader_epoch,
                    };
                    let outcome = if p.error_code == 0 {
                        Ok(listed)
                    } else {
                        Err(Error::code(Code(p.error_code)))
                    };
                    responses.insert((t.name.clone(), p.partition_index), outcome);
                }
            }

            for (tp, _, _) in rows {
                let a = responses.remove(&(tp.topic.to_string(), tp.partition));
                out.push((
                    tp,
                    a.unwrap_or_else(|| {
                        Err(Error::new(
                            Code::BAD_MSG,
                            "the partition is missing from the broker's response",
                        ))
                    }),
                ));
            }
        }
        Err(e) => out.extend(rows.into_iter().map(|(tp, _, _)| (tp, Err(e.clone())))),
    }
}

/// Sends OffsetForLeaderEpoch for (partition, epoch, current leader epoch). Returns the leader's
/// latest epoch up to the requested one and its end offset, or -1.
pub(crate) async fn epoch_ends(
    cluster: &Cluster,
    node: i32,
    asked: &[(TopicPartition, i32, i32)],
    timeout: Duration,
) -> Result<HashMap<TopicPartition, Result<(i32, i64)>>> {
    /// Earlier versions are restricted to brokers.
    const CLIENTS_FROM: i16 = 3;

    let connection = cluster.connection(Target::Node(node), RequestClass::Control).await?;
    let version = connection.versions.newest::<OffsetForLeaderEpochRequest>(i16::MAX)?;
    if version < CLIENTS_FROM {
        return Err(Error::new(
            Code::UNSUPPORTED_FEATURE,
            "the broker does not support OffsetForLeaderEpoch for clients",
        ));
    }

    let mut out = HashMap::with_capacity(asked.len());
    for chunk in asked.chunks(CLIENT_REQUEST_ELEMENTS_MAX) {
        let topics = by_topic(
            chunk.iter().map(|(tp, epoch, leader_epoch)| (tp.clone(), (*epoch, *leader_epoch))),
        );
        let topics =
            topics.into_iter().map(|(topic, ps)| OffsetForLeaderTopic {
                topic: topic.to_string(),
                partitions: ps
                    .into_iter()
                    .map(|(partition, (leader_epoch, current_leader_epoch))| {
                        OffsetForLeaderPartition { partition, current_leader_epoch, leader_epoch }
                    })
                    .collect(),
            });

        let request = OffsetForLeaderEpochRequest { replica_id: -1, topics: topics.collect() };
        let (_, r) = cluster.call_on(&connection, version, timeout, &request).await?;
        for (t, p) in r.topics.iter().flat_map(|t| t.partitions.iter().map(move |p| (t, p))) {
            let outcome = if p.error_code == 0 {
                Ok((p.leader_epoch, p.end_offset))
            } else {
                Err(Error::code(Code(p.error_code)))
            };
            out.insert(TopicPartition::new(t.topic.as_str(), p.partition), outcome);
        }
    }
    Ok(out)
}

/// Whether to look up the coordinator again and retry.
pub(crate) fn coordinator_moved(code: Code) -> bool {
    matches!(
        code,
        Code::NOT_COORDINATOR
            | Code::COORDINATOR_NOT_AVAILABLE
            | Code::COORDINATOR_LOAD_IN_PROGRESS
            | Code::TRANSPORT
            | Code::RESOLVE
            | Code::UNKNOWN_BROKER
            | Code::TIMED_OUT
    )
}

/// Fetches committed offsets, of all partitions with None. A missing offset is `OFFSET_INVALID`.
pub(crate) async fn fetch_committed(
    cluster: &Arc<Cluster>,
    group: &str,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
    timeout: Duration,
) -> Result<Vec<TopicPartitionOffset>> {
    let Some(all) = partitions.filter(|p| p.len() > CLIENT_REQUEST_ELEMENTS_MAX) else {
        return fetch_chunk(cluster, group, partitions, require_stable, timeout).await;
    };
    let mut out = Vec::with_capacity(all.len());
    for chunk in all.chunks(CLIENT_REQUEST_ELEMENTS_MAX) {
        out.extend(fetch_chunk(cluster, group, Some(chunk), require_stable, timeout).await?);
    }
    Ok(out)
}
async fn fetch_chunk(
    cluster: &Arc<Cluster>,
    group: &str,
    partitions: Option<&[TopicPartition]>,
    require_stable: bool,
    timeout: Duration,
) -> Result<Vec<TopicPartitionOffset>> {
    let node = cluster.coordinator(CoordinatorType::Group, group, timeout).await?;
    let named = partitions.map(|ps| by_topic(ps.iter().map(|p| (p.clone(), ()))));
    let indexes = |ps: &[(i32, ())]| ps.iter().map(|p| p.0).collect::<Vec<_>>();

    let make = |version: i16| {
        if version >= 8 {
            let topics = named.as_ref().map(|n| {
                n.iter()
                    .map(|(t, ps)| OffsetFetchRequestTopics {
                        name: t.to_string(),
                        partition_indexes: indexes(ps),
                        ..Default::default()
                    })
                    .collect()
            });
            let g = OffsetFetchRequestGroup {
                group_id: group.to_owned(),
                topics,
                ..Default::default()
            };
            OffsetFetchRequest { groups: vec![g], require_stable, ..Default::default() }
        } else {
            let topics = named.as_ref().map(|n| {
                n.iter()
                    .map(|(t, ps)| OffsetFetchRequestTopic {
                        name: t.to_string(),
                        partition_indexes: indexes(ps),
                    })
                    .collect()
            });
            OffsetFetchRequest {
                group_id: group.to_owned(),
                topics,
                require_stable: require_stable && version >= 7,
                ..Default::default()
            }
        }
    };

    let (_, r) = cluster
        .while_coordinator(
            CoordinatorType::Group,
            group,
            node,
            cluster.call_with(
                Target::Node(node),
                RequestClass::Group,
                timeout,
                NAMED_VERSION_MAX,
                make,
            ),
        )
        .await?;
    committed(r)
}

/// Extracts the offsets, which are nested by group from version 8 on.
fn committed(mut r: OffsetFetchResponse) -> Result<Vec<TopicPartitionOffset>> {
    let mut out = Vec::new();
    let mut row = |name: &str,
                   partition: i32,
                   offset: i64,
                   epoch: i32,
                   metadata: Option<String>,
                   code: i16| {
        let mut o = TopicPartitionOffset::new(
            name,
            partition,
            if offset < 0 { OFFSET_INVALID } else { offset },
        );
        o.leader_epoch = epoch;
        o.metadata = metadata.filter(|m| !m.is_empty());
        o.error = crate::cluster::error_of(code);
        out.push(o);
    };

    let code = match r.groups.pop() {
        Some(g) => {
            for t in g.topics {
                for p in t.partitions {
                    row(
                        &t.name,
                        p.partition_index,
                        p.committed_offset,
                        p.committed_leader_epoch,
                        p.metadata,
                        p.error_code,
                    );
                }
            }
            g.error_code
        }
        None => {
            for t in r.topics {
                for p in t.partitions {
                    row(
                        &t.name,
                        p.partition_index,
                        p.committed_offset,
                        p.committed_leader_epoch,
                        p.metadata,
                        p.error_code,
                    );
                }
            }
            r.error_code
        }
    };

    match Code(code) {
        Code::NO_ERROR => Ok(out),
        code => Err(Error::code(code)),
    }
}

/// The identity for a commit: a group member, or a non-member with generation -1.
#[derive(Clone, Debug, Default)]
pub(crate) struct Committer {
    pub group: String,
    pub generation: i32,
    pub member_id: String,
    pub instance_id: Option<String>,
}

/// Commits offsets. One attempt; each partition's outcome is in its `error`.
pub(crate) async fn commit(
    cluster: &Arc<Cluster>,
    committer: &Committer,
    offsets: &[TopicPartitionOffset],
    ids: &TopicIds,
    timeout: Duration,
) -> Result<Vec<TopicPartitionOffset>> {
    let (kind, group) = (CoordinatorType::Group, &committer.group);
    let node = cluster.coordinator(kind, group, timeout).await?;
    let mut out = Vec::with_capacity(offsets.len());
    // Send at least one request, even without offsets.
    for chunk in
        offsets.chunks(CLIENT_REQUEST_ELEMENTS_MAX).chain(offsets.is_empty().then_some(offsets))
    {
        let response = commit_chunk(cluster, node, committer, chunk, ids, timeout);
        match cluster.while_coordinator(kind, group, node, response).await {
            Ok(rows) => out.extend(rows),
            Err(e) if out.is_empty() => return Err(e),
            // The earlier chunks are committed.
            Err(e) => out.extend(
                chunk.iter().map(|o| TopicPartitionOffset { error: Some(e.clone()), ..o.clone() }),
            ),
        }
    }
    Ok(out)
}
/// Commits by topic id if the broker can and all ids are known. Otherwise it checks the known ids
/// first, and commits by name.
async fn commit_chunk(
    cluster: &Arc<Cluster>,
    node: i32,
    committer: &Committer,
    offsets: &[TopicPartitionOffset],
    ids: &TopicIds,
    timeout: Duration,
) -> Result<Vec<TopicPartitionOffset>> {
    let connection = cluster.connection(Target::Node(node), RequestClass::Group).await?;
    let id_of = |o: &TopicPartitionOffset| ids.get(&o.tp()).copied().unwrap_or_default();
    let has_ids = offsets.iter().all(|o| !id_of(o).is_zero());
    let version_max = if has_ids { i16::MAX } else { NAMED_VERSION_MAX };
    let version = connection.versions.newest::<OffsetCommitRequest>(version_max)?;
    let by_id = version > NAMED_VERSION_MAX;
    let deleted = if by_id {
        TopicIds::new()
    } else {
        topic_ids::find_deleted(cluster, &connection, ids).await?
    };

    let key_of = |o: &TopicPartitionOffset| {
        if by_id { (String::new(), id_of(o)) } else { (o.topic.to_string(), TopicId::ZERO) }
    };
    let mut topics: BTreeMap<_, Vec<_>> = BTreeMap::new();
    for o in offsets.iter().filter(|o| !deleted.contains_key(&o.tp())) {
        topics.entry(key_of(o)).or_default().push(OffsetCommitRequestPartition {
            partition_index: o.partition,
            committed_offset: o.offset,
            committed_leader_epoch: o.leader_epoch,
            committed_metadata: Some(o.metadata.clone().unwrap_or_default()),
        });
    }
    let topics = topics.into_iter().map(|((name, topic_id), partitions)| {
        OffsetCommitRequestTopic { name, topic_id, partitions }
    });

    let request = OffsetCommitRequest {
        group_id: committer.group.clone(),
        generation_id_or_member_epoch: committer.generation,
        member_id: committer.member_id.clone(),
        group_instance_id: committer.instance_id.clone(),
        retention_time_ms: -1,
        topics: topics.collect(),
    };
    let (_, r) = cluster.call_on(&connection, version, timeout, &request).await?;

    let mut codes = HashMap::new();
    for t in r.topics {
        for p in t.partitions {
            codes.insert(((t.name.clone(), t.topic_id), p.partition_index), Code(p.error_code));
        }
    }

    let outcome = |o: &TopicPartitionOffset| {
        let code = codes.get(&(key_of(o), o.partition)).copied().unwrap_or(Code::BAD_MSG);
        let error = if code == Code::UNKNOWN_TOPIC_ID || deleted.contains_key(&o.tp()) {
            Some(topic_ids::deleted_topic_error(&o.tp()))
        } else {
            (!code.is_ok()).then(|| Error::code(code))
        };
        TopicPartitionOffset { error, ..o.clone() }
    };
    Ok(offsets.iter().map(outcome).collect())
}
