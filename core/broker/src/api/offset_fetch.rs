//! OffsetFetch: the committed offsets of one group, or of several from version 8. With
//! `require_stable`, an offset in an open transaction gives UNSTABLE_OFFSET_COMMIT (KIP-447), and
//! the read is linearizable: it decides which input is processed again after an abort.

use super::request::{RequestBody, RequestContext};
use crate::coordinator::group::{CoordinatorResult, partition_of};
use crate::node::Node;
use crate::partition::PendingAppends;
use crate::security::authorizer::RequestAuthorizer;
use std::future::{Future, ready};
use std::pin::Pin;
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::{Code, TopicId};
use wellhead_net::ServiceReply;
use wellhead_state::group::{GroupMetadataManager, OffsetAndMetadata};
use wellhead_state::image::OFFSETS_TOPIC;
use wellhead_wire::DecodeError;
use wellhead_wire::messages::offset_fetch_request::{
    OffsetFetchRequestGroup, OffsetFetchRequestTopics,
};
use wellhead_wire::messages::offset_fetch_response::{
    OffsetFetchResponseGroup, OffsetFetchResponsePartition, OffsetFetchResponsePartitions,
    OffsetFetchResponseTopic, OffsetFetchResponseTopics,
};
use wellhead_wire::messages::{OffsetFetchRequest, OffsetFetchResponse};

/// From this version on an error concerns the whole group and not each partition.
const GROUP_ERROR_FROM: i16 = 2;
/// From this version on a request names several groups.
const BATCHED_FROM: i16 = 8;
/// From this version on topics are named by their ids.
const TOPIC_IDS_FROM: i16 = 10;

type GroupFuture = Pin<Box<dyn Future<Output = OffsetFetchResponseGroup> + Send>>;

/// One partition's committed offset, if it has one.
type Fetched = Result<Option<OffsetAndMetadata>, Code>;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: OffsetFetchRequest = body.decode(&context)?;
    let (version, authorizer) = (context.version(), context.authorizer(node));
    let require_stable = request.require_stable;

    if version >= BATCHED_FROM {
        let groups: Vec<GroupFuture> = request
            .groups
            .into_iter()
            .map(|g| fetch(node, g, version, require_stable, &authorizer))
            .collect();
        return Ok(context.respond_later(async move {
            let mut response = OffsetFetchResponse::default();
            for g in groups {
                response.groups.push(g.await);
            }
            response
        }));
    }

    let topics = request.topics.map(|topics| {
        topics
            .into_iter()
            .map(|t| OffsetFetchRequestTopics {
                name: t.name,
                partition_indexes: t.partition_indexes,
                ..OffsetFetchRequestTopics::default()
            })
            .collect()
    });
    let group = fetch(
        node,
        OffsetFetchRequestGroup {
            group_id: request.group_id,
            topics,
            ..OffsetFetchRequestGroup::default()
        },
        version,
        require_stable,
        &authorizer,
    );

    Ok(context.respond_later(async move {
        let group = group.await;
        let topics = group.topics.into_iter().map(|t| OffsetFetchResponseTopic {
            name: t.name,
            partitions: t.partitions.into_iter().map(single).collect(),
        });
        OffsetFetchResponse {
            topics: topics.collect(),
            error_code: if version >= GROUP_ERROR_FROM { group.error_code } else { 0 },
            ..OffsetFetchResponse::default()
        }
    }))
}

fn single(p: OffsetFetchResponsePartitions) -> OffsetFetchResponsePartition {
    OffsetFetchResponsePartition {
        partition_index: p.partition_index,
        committed_offset: p.committed_offset,
        committed_leader_epoch: p.committed_leader_epoch,
        metadata: p.metadata,
        error_code: p.error_code,
    }
}

fn fetch(
    node: &Arc<Node>,
    requested: OffsetFetchRequestGroup,
    version: i16,
    require_stable: bool,
    authorizer: &RequestAuthorizer,
) -> GroupFuture {
    let OffsetFetchRequestGroup { group_id, topics, member_id, member_epoch } = requested;
    let member = (member_id, member_epoch);

    if let Err(code) = authorizer.group(Operation::Describe, &group_id) {
        let refused = |t: OffsetFetchRequestTopics| OffsetFetchResponseTopics {
            partitions: t.partition_indexes.iter().map(|p| partition(*p, Err(code))).collect(),
            name: t.name,
            topic_id: t.topic_id,
        };
        let topics = topics
            .unwrap_or_default()
            .into_iter()
            .filter(|_| version < GROUP_ERROR_FROM)
            .map(refused)
            .collect();
        return Box::pin(ready(OffsetFetchResponseGroup {
            group_id,
            topics,
            error_code: code.get(),
        }));
    }

    let markers = pending_markers(node, &group_id);
    let confirmed = require_stable.then(|| node.coordinator.confirm_leadership(&group_id));
    let (node, authorizer) = (node.clone(), authorizer.clone());
    let read = move |group_id| -> GroupFuture {
        match topics {
            Some(topics) => Box::pin(fetch_named(
                &node,
                group_id,
                member,
                topics,
                version,
                require_stable,
                authorizer,
            )),
            None => Box::pin(fetch_all(&node, group_id, member, require_stable, authorizer)),
        }
    };

    if let Some(confirmed) = confirmed.flatten() {
        // This also waits for the markers, which are earlier in the log.
        return Box::pin(async move {
            let Err(code) = confirmed.await else { return read(group_id).await };
            OffsetFetchResponseGroup { group_id, topics: Vec::new(), error_code: code.get() }
        });
    }

    let Some(markers) = markers else { return read(group_id) };
    Box::pin(async move {
        markers.wait_committed().await;
        read(group_id).await
    })
}

/// The uncommitted appends that may end a transaction of this group. EndTxn does not wait for its
/// markers, so a fetch right after it would otherwise get the old offset, or have to back off.
fn pending_markers(node: &Node, group: &str) -> Option<PendingAppends> {
    let topic = node.topic(OFFSETS_TOPIC)?;
    let partition =
        node.partitions.get(topic.id, partition_of(group, topic.partitions.len() as i32))?;
    let mut appends = PendingAppends::default();
    if partition.log.last_stable_offset() < partition.log.high_watermark() {
        appends.add(&partition);
    }
    (!appends.is_empty()).then_some(appends)
}

/// The offsets of the partitions that the request names, in its order; -1 where nothing is
/// committed.
fn fetch_named(
    node: &Arc<Node>,
    group_id: String,
    (member_id, epoch): (Option<String>, i32),
    requested: Vec<OffsetFetchRequestTopics>,
    version: i16,
    require_stable: bool,
    authorizer: RequestAuthorizer,
) -> impl Future<Output = OffsetFetchResponseGroup> + Send + use<> {
    // The topic's present name and id; None for an id that no topic has.
    let names: Vec<Option<(String, TopicId)>> = {
        let image = node.metadata.image();
        requested
            .iter()
            .map(|t| {
                if version >= TOPIC_IDS_FROM {
                    image.topic_by_id(t.topic_id).map(|t| (t.name.to_string(), t.id))
                } else {
                    Some((t.name.clone(), image.topic(&t.name).map_or(TopicId::ZERO, |t| t.id)))
                }
            })
            .collect()
    };

    let partitions: Vec<Vec<i32>> = requested.iter().map(|t| t.partition_indexes.clone()).collect();
    let group = group_id.clone();
    let wanted = names.clone();
    let found = node.coordinator.read(&group_id, move |groups, _| {
        groups.validate_fetch(&group, member_id.as_deref(), epoch)?;
        let each = wanted.iter().zip(&partitions).map(|(name, partitions)| {
            let of = |p: &i32| {
                let Some((name, id)) = name else { return Ok(None) };
                check_stable(groups, require_stable, &group, name, *p)?;
                Ok(groups.fetch(&group, name, *id, *p).filter(|c| c.applies_to(*id)).cloned())
            };
            partitions.iter().map(of).collect::<Vec<Fetched>>()
        });
        Ok(each.collect::<Vec<_>>())
    });

    async move {
        let found: CoordinatorResult<Vec<Vec<Fetched>>> =
            found.await.and_then(|validated| validated);
        let error = found.as_ref().err().copied().unwrap_or(Code::NONE);
        let mut out = OffsetFetchResponseGroup { group_id, ..OffsetFetchResponseGroup::default() };
        if !error.is_ok() && version >= GROUP_ERROR_FROM {
            out.error_code = error.get();
            return out;
        }

        let mut found = found.unwrap_or_default().into_iter();
        for (topic, name) in requested.into_iter().zip(names) {
            let allowed =
                name.as_ref().map_or(Ok(()), |(n, _)| authorizer.topic(Operation::Describe, n));
            let code = if name.is_none() {
                Code::UNKNOWN_TOPIC_ID
            } else {
                allowed.err().unwrap_or(error)
            };
            let mut of_topic = found.next().unwrap_or_default().into_iter();
            let partitions = topic
                .partition_indexes
                .iter()
                .map(|p| {
                    partition(*p, of_topic.next().filter(|_| code.is_ok()).unwrap_or(Err(code)))
                })
                .collect();
            out.topics.push(OffsetFetchResponseTopics {
                name: topic.name,
                topic_id: topic.topic_id,
                partitions,
            });
        }
        out
    }
}

/// Every offset that the group has committed, of topics that are still there.
fn fetch_all(
    node: &Arc<Node>,
    group_id: String,
    (member_id, epoch): (Option<String>, i32),
    require_stable: bool,
    authorizer: RequestAuthorizer,
) -> impl Future<Output = OffsetFetchResponseGroup> + Send + use<> {
    let group = group_id.clone();
    let node = node.clone();
    let found = node.coordinator.read(&group_id, move |groups, _| {
        groups.validate_fetch(&group, member_id.as_deref(), epoch)?;
        let offsets = groups.get(&group).into_iter().flat_map(|g| g.offsets());
        let stable = |topic: &str, p| check_stable(groups, require_stable, &group, topic, p);
        Ok(offsets.map(|(t, p, c)| (t.clone(), p, c.clone(), stable(t, p))).collect::<Vec<_>>())
    });

    async move {
        let mut out = OffsetFetchResponseGroup { group_id, ..OffsetFetchResponseGroup::default() };
        match found.await.and_then(|validated| validated) {
            Err(code) => out.error_code = code.get(),
            Ok(offsets) => {
                let image = node.metadata.image();
                for (name, p, committed, stable) in offsets
                    .into_iter()
                    .filter(|(name, ..)| authorizer.permits(Operation::Describe, Kind::Topic, name))
                {
                    let Some(topic) = image.topic(&name).filter(|t| committed.applies_to(t.id))
                    else {
                        continue;
                    };

                    if out.topics.last().is_none_or(|t| t.name != *name) {
                        out.topics.push(OffsetFetchResponseTopics {
                            name: name.to_string(),
                            topic_id: topic.id,
                            partitions: Vec::new(),
                        });
                    }
                    if let Some(t) = out.topics.last_mut() {
                        t.partitions.push(partition(p, stable.map(|()| Some(committed))));
                    }
                }
            }
        }
        out
    }
}

fn check_stable(
    groups: &GroupMetadataManager,
    required: bool,
    group: &str,
    topic: &str,
    partition: i32,
) -> Result<(), Code> {
    let unstable = required && groups.is_unstable(group, topic, partition);
    if unstable { Err(Code::UNSTABLE_OFFSET_COMMIT) } else { Ok(()) }
}

fn partition(index: i32, fetched: Fetched) -> OffsetFetchResponsePartitions {
    let none = OffsetFetchResponsePartitions {
        partition_index: index,
        committed_offset: -1,
        committed_leader_epoch: -1,
        metadata: Some(String::new()),
        error_code: fetched.as_ref().err().map_or(0, |code| code.get()),
    };
    match fetched {
        Ok(Some(c)) => OffsetFetchResponsePartitions {
            committed_offset: c.offset,
            committed_leader_epoch: c.leader_epoch,
            metadata: Some(c.metadata.to_string()),
            ..none
        },
        _ => none,
    }
}
