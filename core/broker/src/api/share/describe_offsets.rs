//! DescribeShareGroupOffsets: each partition's start offset and lag, and in tagged fields what
//! is in flight, waiting, dead or lost.
//!
//! The group's coordinator knows the topics, and asks each partition's leader with this same API. A
//! request from another node is therefore about the partitions that this node leads.

use super::{check_enabled, error_fields};
use crate::api::request::{RequestBody, RequestContext};
use crate::inter_broker::links::Lane;
use crate::node::Node;
use crate::security::authorizer::RequestAuthorizer;
use crate::share::ShareReport;
use crate::task::join::join_all;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_auth::acl::{Kind, Operation};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Result};
use wellhead_net::ServiceReply;
use wellhead_net::task::Task;
use wellhead_state::image::Topic;
use wellhead_state::share::{SharePartitionKey, StateRequest};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::describe_share_group_offsets_request::{
    DescribeShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequestGroup as RequestGroup,
    DescribeShareGroupOffsetsRequestTopic as RequestTopic,
};
use wellhead_wire::messages::describe_share_group_offsets_response::{
    DescribeShareGroupOffsetsResponse, DescribeShareGroupOffsetsResponseGroup as GroupResult,
    DescribeShareGroupOffsetsResponsePartition as PartitionResult,
    DescribeShareGroupOffsetsResponseTopic as TopicResult,
};

const LAG_FROM: i16 = 1;

pub fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let mut request: DescribeShareGroupOffsetsRequest = body.decode(&context)?;
    let mut seen = BTreeSet::new();
    request.groups.retain(|group| seen.insert(group.group_id.clone()));
    let authorizer = context.authorizer(node);
    let (node, as_leader) = (node.clone(), context.peer.node.get().is_some());
    // The work starts now, so that a coordinator's pipelined requests run concurrently.
    let described = Task::spawn_on(&node.runtime.clone(), async move {
        let mut response = DescribeShareGroupOffsetsResponse::default();
        for RequestGroup { group_id, topics } in request.groups {
            let query = Query { node: node.clone(), group: group_id.as_str().into(), as_leader };
            let result = query.describe_group(&authorizer, topics).await;
            let (error_code, error_message) = error_fields(result.as_ref().err());
            let topics = result.unwrap_or_default();
            response.groups.push(GroupResult { group_id, topics, error_code, error_message });
        }
        response
    });
    Ok(ServiceReply::Later(Box::pin(async move {
        match described.await {
            Ok(response) => context.respond(&response),
            Err(e) => ServiceReply::Close(format!("DescribeShareGroupOffsets failed: {e}").into()),
        }
    })))
}

#[derive(Clone)]
struct Query {
    node: Arc<Node>,
    group: Arc<str>,
    as_leader: bool,
}

impl Query {
    async fn describe_group(
        &self,
        authorizer: &RequestAuthorizer,
        requested: Option<Vec<RequestTopic>>,
    ) -> Result<Vec<TopicResult>> {
        check_enabled(&self.node)?;
        authorizer.group(Operation::Describe, &self.group)?;
        if self.group.is_empty() {
            return Err(Code::INVALID_GROUP_ID.into());
        }

        let mut topics = BTreeMap::<String, BTreeSet<i32>>::new();
        if requested.is_none() {
            let ids = match self.node.coordinator.share_topics(&self.group, false).await {
                Err(Code::GROUP_ID_NOT_FOUND) => Vec::new(),
                ids => ids?,
            };
            let find = |id| self.node.metadata.image().topic_by_id(id).cloned();
            for topic in ids.into_iter().filter_map(find) {
                if authorizer.permits(Operation::Describe, Kind::Topic, &topic.name) {
                    topics.insert(
                        topic.name.to_string(),
                        (0..topic.partitions.len() as i32).collect_btree(),
                    );
                }
            }
        }
        for topic in requested.into_iter().flatten() {
            topics.entry(topic.topic_name).or_default().extend(topic.partitions);
        }

        let mut results = Vec::new();
        for (topic_name, indexes) in topics {
            let access = authorizer.topic(Operation::Describe, &topic_name);
            let topic = self.node.topic(&topic_name).filter(|_| access.is_ok());
            let topic_id = topic.as_ref().map_or_default(|topic| topic.id);

            let describe = |partition_index| {
                let (this, topic) = (self.clone(), topic.clone());
                async move {
                    // As in Kafka, an unknown topic has no offsets and no error.
                    let result = match topic {
                        Some(topic) => Box::pin(this.describe(&topic, partition_index)).await,
                        None => access.map(|()| no_offset()).map_err(Into::into),
                    };
                    let (error_code, error_message) = error_fields(result.as_ref().err());
                    PartitionResult {
                        partition_index,
                        error_code,
                        error_message,
                        ..result.unwrap_or(no_offset())
                    }
                }
            };

            let partitions = join_all(indexes.into_iter().collect(), describe).await;
            results.push(TopicResult { topic_name, topic_id, partitions });
        }
        Ok(results)
    }

    async fn describe(&self, topic: &Topic, partition: i32) -> Result<PartitionResult> {
        let state =
            topic.partitions.get(partition as usize).ok_or(Code::UNKNOWN_TOPIC_OR_PARTITION)?;
        let key = SharePartitionKey { group: self.group.clone(), topic: topic.id, partition };
        let (shares, leader_epoch) = (&self.node.shares, state.leader_epoch);
        if self.as_leader || state.leader == self.node.node_id() {
            let ShareReport { stats, warnings } = shares.describe(&key).await?;
            return Ok(PartitionResult {
                start_offset: stats.start_offset,
                leader_epoch,
                lag: stats.lag,
                in_flight: stats.in_flight,
                waiting: stats.waiting,
                dead_lettered: stats.totals.dead_lettered,
                discarded: stats.totals.discarded,
                lost: stats.totals.lost,
                dead_letter_pending: stats.dead_letter_pending,
                warnings,
                ..no_offset()
            });
        }
        if let Some(result) = self.ask_leader(state.leader, topic, partition).await {
            return Ok(result);
        }
        let stored =
            shares.coordinator.call(&key, &StateRequest::Read { leader_epoch: -1 }).await?;
        let warnings = vec!["The partition's leader is unavailable.".into()];
        Ok(PartitionResult {
            start_offset: stored.start_offset,
            leader_epoch,
            warnings,
            ..no_offset()
        })
    }

    async fn ask_leader(&self, leader: i32, topic: &Topic, index: i32) -> Option<PartitionResult> {
        let topics = Some(vec![RequestTopic {
            topic_name: topic.name.to_string(),
            partitions: vec![index],
        }]);
        let groups = vec![RequestGroup { group_id: self.group.to_string(), topics }];
        let (request, cluster) =
            (DescribeShareGroupOffsetsRequest { groups }, self.node.cluster()?);
        let (to, timeout) =
            (cluster.address_of(leader)?, self.node.shares.coordinator.write_timeout);
        let sent = cluster.links.request(&to, Lane::ShareOffsets, &request, LAG_FROM, timeout);
        let mut result = sent.await.ok()?.groups.pop()?.topics.pop()?;
        result.partitions.pop().filter(|p| p.error_code == 0 && result.topic_id == topic.id)
    }
}

fn no_offset() -> PartitionResult {
    PartitionResult { start_offset: -1, ..PartitionResult::default() }
}
