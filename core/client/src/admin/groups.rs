//! Admin calls for consumer groups and their offsets.

use super::call::{
    AdminCall, all_failed, concurrently, is_transient, match_results, outcome, weighted_chunks,
};
use super::{GroupListing, Outcomes};
use crate::cluster::{Cluster, CoordinatorType, Target};
use crate::offset_requests::{self, Committer};
use crate::topic_ids::TopicIds;
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeMap, HashMap};
use std::future::Future;
use std::sync::Arc;
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::offset_delete_request::{
    OffsetDeleteRequestPartition, OffsetDeleteRequestTopic,
};
use wellhead_wire::messages::offset_delete_response::OffsetDeleteResponseTopic;
use wellhead_wire::messages::{DeleteGroupsRequest, ListGroupsRequest, OffsetDeleteRequest};

pub(super) async fn list(
    mut call: AdminCall,
    states: Arc<[String]>,
    types: Arc<[String]>,
) -> Result<(Vec<GroupListing>, Vec<Error>)> {
    let request =
        ListGroupsRequest { states_filter: states.to_vec(), types_filter: types.to_vec() };
    let (responses, errors) = call.broadcast(request, |r| r.error_code).await?;
    let mut groups = BTreeMap::new();
    for g in responses.into_iter().flat_map(|(_, r)| r.groups) {
        // A group whose coordinator is changing may be listed twice.
        groups.entry(g.group_id.clone()).or_insert(GroupListing {
            group_id: g.group_id,
            protocol_type: g.protocol_type,
            state: g.group_state,
            group_type: g.group_type,
        });
    }
    Ok((groups.into_values().collect(), errors))
}

/// Invalidates the cached coordinator after a transient error. A coordinator that is missing from
/// the metadata is starting or stopping, which is also transient.
pub(super) fn coordinator_error(cluster: &Cluster, group: &str, e: Error) -> Error {
    let e = if e.code == Code::UNKNOWN_BROKER {
        Error::new(Code::COORDINATOR_NOT_AVAILABLE, e.message())
    } else {
        e
    };
    if is_transient(e.code) {
        cluster.forget_coordinator(group);
    }
    e
}

/// Sends each group or transactional id to its coordinator, and retries until all are final.
pub(super) async fn by_coordinator<T, F>(
    call: &mut AdminCall,
    kind: CoordinatorType,
    keys: &Arc<[String]>,
    request: impl Fn(AdminCall, i32, Arc<[String]>, Vec<usize>) -> F + Clone + Send + Sync,
) -> Result<Vec<Result<T>>>
where
    T: Send + 'static,
    F: Future<Output = Vec<(usize, Result<T>)>> + Send + 'static,
{
    call.retry_items(keys.len(), |call, pending| {
        let (keys, request) = (keys.clone(), request.clone());
        async move {
            call.ensure_brokers().await?;
            let mut rows = Vec::new();
            let mut by_node: BTreeMap<i32, Vec<usize>> = BTreeMap::new();
            for i in pending {
                match call.coordinator(kind, &keys[i]).await {
                    Ok(node) => by_node.entry(node).or_default().push(i),
                    Err(e) => rows.push((i, Err(e))),
                }
            }
            let requests = by_node.into_iter().flat_map(|(node, items)| {
                let (call, request, keys) = (call.clone(), request.clone(), keys.clone());
                weighted_chunks(&items, CLIENT_REQUEST_ELEMENTS_MAX, |_| 1)
                    .into_iter()
                    .map(move |items| request(call.clone(), node, keys.clone(), items))
            });
            rows.extend(concurrently(requests).await);
            Ok(rows
                .into_iter()
                .map(|(i, row)| (i, row.map_err(|e| coordinator_error(&call.cluster, &keys[i], e))))
                .collect())
        }
    })
    .await
}

pub(super) async fn delete(mut call: AdminCall, groups: Arc<[String]>) -> Result<Outcomes<()>> {
    let gone = by_coordinator(
        &mut call,
        CoordinatorType::Group,
        &groups,
        |call, node, groups, items| async move {
            let make = |_| DeleteGroupsRequest {
                groups_names: items.iter().map(|&i| groups[i].clone()).collect(),
            };
            match call.request(Target::Node(node), make).await {
                Ok(r) => match_results(
                    &items,
                    |i| groups[i].clone(),
                    r.results.into_iter().map(|g| (g.group_id, outcome(g.error_code, None))),
                ),
                Err(e) => all_failed(&items, &e),
            }
        },
    );
    let gone = gone.await?;
    Ok(groups.iter().cloned().zip(gone).collect())
}

pub(super) async fn offsets(
    mut call: AdminCall,
    group: String,
    partitions: Option<Vec<TopicPartition>>,
    require_stable: bool,
) -> Result<Vec<TopicPartitionOffset>> {
    if partitions.as_ref().is_some_and(Vec::is_empty) {
        return Ok(Vec::new());
    }

    let partitions: Option<Arc<[TopicPartition]>> = partitions.map(Into::into);
    let response = call.retry(|call| {
        let (group, partitions) = (group.clone(), partitions.clone());
        async move {
            call.ensure_brokers().await?;
            let timeout = call.remaining().min(call.cluster.cfg.request_timeout);
            let response = call
                .bounded(offset_requests::fetch_committed(
                    &call.cluster,
                    &group,
                    partitions.as_deref(),
                    require_stable,
                    timeout,
                ))
                .await;
            let response = response.map_err(|e| coordinator_error(&call.cluster, &group, e))?;

            // Retry the whole request for unstable offsets, to return a consistent snapshot.
            match response.iter().find_map(|o| o.error.clone().filter(|e| is_transient(e.code))) {
                Some(e) => Err(coordinator_error(&call.cluster, &group, e)),
                None => Ok(response),
            }
        }
    });
    let mut response = response.await?;

    Ok(match &partitions {
        None => {
            response.sort_by(|a, b| (&a.topic, a.partition).cmp(&(&b.topic, b.partition)));
            response
        }
        Some(requested) => {
            let mut response: HashMap<TopicPartition, TopicPartitionOffset> =
                response.into_iter().map(|o| (o.tp(), o)).collect();
            requested
                .iter()
                .map(|tp| response.remove(tp).unwrap_or_else(|| tp.at(OFFSET_INVALID)))
                .collect()
        }
    })
}

pub(super) async fn commit(
    mut call: AdminCall,
    group: String,
    offsets: Arc<[TopicPartitionOffset]>,
) -> Result<Vec<TopicPartitionOffset>> {
    let committer =
        Arc::new(Committer { group, generation: -1, member_id: String::new(), instance_id: None });
    let done = call.retry_items(offsets.len(), |call, pending| {
        let (committer, offsets) = (committer.clone(), offsets.clone());
        async move {
            call.ensure_brokers().await?;
            let these: Vec<_> = pending.iter().map(|&i| offsets[i].clone()).collect();
            let timeout = call.remaining().min(call.cluster.cfg.request_timeout);
            let ids = TopicIds::new();
            let response = call
                .bounded(offset_requests::commit(&call.cluster, &committer, &these, &ids, timeout))
                .await;
            let response =
                response.map_err(|e| coordinator_error(&call.cluster, &committer.group, e))?;
            let row = |o: TopicPartitionOffset| match o.error.clone() {
                Some(e) => (o.tp(), Err(coordinator_error(&call.cluster, &committer.group, e))),
                None => (o.tp(), Ok(())),
            };
            Ok(match_results(&pending, |i| offsets[i].tp(), response.into_iter().map(row)))
        }
    });
    let done = done.await?;
    Ok(offsets
        .iter()
        .zip(done)
        .map(|(o, d)| TopicPartitionOffset { error: d.err(), ..o.clone() })
        .collect())
}

pub(super) async fn delete_offsets(
    mut call: AdminCall,
    group: String,
    partitions: Arc<[TopicPartition]>,
) -> Result<Vec<TopicPartitionOffset>> {
    let group: Arc<str> = group.into();
    let done = call.retry_items_chunked(
        partitions.len(),
        (CLIENT_REQUEST_ELEMENTS_MAX, |_| 1),
        |call, pending| {
            let (group, partitions) = (group.clone(), partitions.clone());
            async move {
                call.ensure_brokers().await?;

                let mut topics: BTreeMap<&str, Vec<OffsetDeleteRequestPartition>> = BTreeMap::new();
                for &i in &pending {
                    let tp = &partitions[i];
                    topics
                        .entry(&tp.topic)
                        .or_default()
                        .push(OffsetDeleteRequestPartition { partition_index: tp.partition });
                }
                let topics = topics
                    .into_iter()
                    .map(|(name, partitions)| OffsetDeleteRequestTopic {
                        name: name.to_owned(),
                        partitions,
                    })
                    .collect();
                let request = OffsetDeleteRequest { group_id: group.to_string(), topics };

                let requested = async {
                    let node = call.coordinator(CoordinatorType::Group, &group).await?;
                    let r = call.request(Target::Node(node), |_| request).await?;
                    outcome(r.error_code, None).map(|()| r.topics)
                };
                let topics =
                    requested.await.map_err(|e| coordinator_error(&call.cluster, &group, e))?;

                let of_topic = |t: OffsetDeleteResponseTopic| {
                    let rows = t
                        .partitions
                        .into_iter()
                        .map(|p| (p.partition_index, outcome(p.error_code, None)));
                    rows.map(|(p, o)| (TopicPartition::new(t.name.as_str(), p), o))
                        .collect::<Vec<_>>()
                };
                Ok(match_results(
                    &pending,
                    |i| partitions[i].clone(),
                    topics.into_iter().flat_map(of_topic),
                ))
            }
        },
    );
    let done = done.await?;

    let row = |(tp, d): (&TopicPartition, Result<()>)| TopicPartitionOffset {
        error: d.err(),
        ..tp.at(OFFSET_INVALID)
    };
    Ok(partitions.iter().zip(done).map(row).collect())
}
