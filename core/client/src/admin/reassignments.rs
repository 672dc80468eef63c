//! Replicas that move between brokers, and brokers that go for good.

use super::call::{AdminCall, match_results, outcome};
use super::{Admin, reject_duplicates};
use crate::cluster::Target;
use crate::types::TopicPartition;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_wire::messages::alter_partition_reassignments_request::{
    ReassignablePartition, ReassignableTopic,
};
use wellhead_wire::messages::describe_quorum_request::{PartitionData, TopicData};
use wellhead_wire::messages::describe_quorum_response::{
    PartitionData as QuorumState, ReplicaState,
};
use wellhead_wire::messages::list_partition_reassignments_response::OngoingPartitionReassignment;
use wellhead_wire::messages::{
    AlterPartitionReassignmentsRequest, DescribeQuorumRequest, ListPartitionReassignmentsRequest,
    UnregisterBrokerRequest,
};

/// A partition whose replicas move: those it has now, old and new, and which of them come and go.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Moving {
    pub partition: TopicPartition,
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

impl Admin {
    /// Has these partitions have their replicas on these brokers, the preferred leader first; None
    /// takes a move under way back. It is begun when this returns; [`Self::moves`] tells what is
    /// left.
    pub fn reassign(
        &self,
        moves: &[(TopicPartition, Option<Vec<i32>>)],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        self.start_reassignments(moves, true, timeout)
    }

    /// As [`Self::reassign`], but no partition's replication factor changes (KIP-860). Brokers
    /// before Kafka 4.1 do not check that.
    pub fn reassign_keeping_factor(
        &self,
        moves: &[(TopicPartition, Option<Vec<i32>>)],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        self.start_reassignments(moves, false, timeout)
    }

    fn start_reassignments(
        &self,
        moves: &[(TopicPartition, Option<Vec<i32>>)],
        factor_may_change: bool,
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        let partitions: Vec<TopicPartition> = moves.iter().map(|m| m.0.clone()).collect();
        reject_duplicates("partition", &partitions)?;
        let moves: Arc<[_]> = moves.into();
        self.run("moving replicas", timeout, |call| reassign(call, moves, factor_may_change))
    }

    /// The partitions whose replicas move at the moment.
    pub fn moves(&self, timeout: Duration) -> Result<Vec<Moving>> {
        self.run("listing moves", timeout, |mut call| async move {
            call.retry(|call| async move {
                call.ensure_brokers().await?;
                let request = |_| ListPartitionReassignmentsRequest {
                    timeout_ms: call.remaining_ms(),
                    topics: None,
                };
                let response = call.request(Target::Controller, request).await?;
                outcome(response.error_code, response.error_message)?;
                let partition = |topic: &str, p: OngoingPartitionReassignment| Moving {
                    partition: TopicPartition::new(topic, p.partition_index),
                    replicas: p.replicas,
                    adding: p.adding_replicas,
                    removing: p.removing_replicas,
                };
                Ok(response
                    .topics
                    .into_iter()
                    .flat_map(|t| {
                        t.partitions
                            .into_iter()
                            .map(move |p| partition(&t.name, p))
                            .collect::<Vec<_>>()
                    })
                    .collect())
            })
            .await
        })
    }

    /// The nodes that vote on the cluster's metadata: more than half of them must be up.
    /// UNSUPPORTED_FEATURE from clusters of before Kafka 3.3.
    pub fn voters(&self, timeout: Duration) -> Result<Vec<i32>> {
        self.keepers(timeout).map(|(voters, _)| voters)
    }
    /// The same, and the nodes that keep the metadata without a vote.
    pub fn keepers(&self, timeout: Duration) -> Result<(Vec<i32>, Vec<i32>)> {
        self.run("asking who votes", timeout, |mut call| async move {
            call.retry(|call| async move {
                let partition = describe_quorum(&call).await?;
                let ids = |all: &[ReplicaState]| all.iter().map(|r| r.replica_id).collect();
                Ok((ids(&partition.current_voters), ids(&partition.observers)))
            })
            .await
        })
    }

    /// Takes out a broker that was stopped for good and holds nothing any more.
    pub fn unregister_broker(&self, id: i32, timeout: Duration) -> Result<()> {
        self.run("taking out a broker", timeout, move |mut call| async move {
            call.retry(|call| async move {
                call.ensure_brokers().await?;
                let response = call
                    .request(Target::Controller, |_| UnregisterBrokerRequest { broker_id: id })
                    .await?;
                outcome(response.error_code, response.error_message)
            })
            .await
        })
    }
}

pub(super) async fn describe_quorum(call: &AdminCall) -> Result<QuorumState> {
    call.ensure_brokers().await?;
    let log = TopicData {
        topic_name: "__cluster_metadata".into(),
        partitions: vec![PartitionData { partition_index: 0 }],
    };
    let response =
        call.request(Target::Controller, |_| DescribeQuorumRequest { topics: vec![log] }).await?;
    outcome(response.error_code, response.error_message)?;
    let partition = response.topics.into_iter().flat_map(|t| t.partitions).next();
    let partition = partition
        .ok_or_else(|| Error::new(Code::BAD_MSG, "the answer says nothing of the metadata log"))?;
    outcome(partition.error_code, partition.error_message.clone())?;
    Ok(partition)
}

async fn reassign(
    mut call: AdminCall,
    moves: Arc<[(TopicPartition, Option<Vec<i32>>)]>,
    factor_may_change: bool,
) -> Result<Vec<(TopicPartition, Result<()>)>> {
    let requested = moves.clone();
    let done = call
        .retry_items(moves.len(), |call, pending| {
            let moves = requested.clone();
            async move {
                call.ensure_brokers().await?;
                let mut topics: Vec<ReassignableTopic> = Vec::new();
                for (partition, replicas) in pending.iter().map(|&i| &moves[i]) {
                    let wanted = ReassignablePartition {
                        partition_index: partition.partition,
                        replicas: replicas.clone(),
                    };
                    match topics.iter_mut().find(|t| *t.name == *partition.topic) {
                        Some(topic) => topic.partitions.push(wanted),
                        None => topics.push(ReassignableTopic {
                            name: partition.topic.to_string(),
                            partitions: vec![wanted],
                        }),
                    }
                }
                let request = |version| AlterPartitionReassignmentsRequest {
                    timeout_ms: call.remaining_ms(),
                    topics,
                    allow_replication_factor_change: factor_may_change || version < 1,
                };
                let response = call.request(Target::Controller, request).await?;
                outcome(response.error_code, response.error_message)?;
                let rows = response.responses.into_iter().flat_map(|t| {
                    let name = t.name;
                    t.partitions.into_iter().map(move |p| {
                        (
                            TopicPartition::new(name.as_str(), p.partition_index),
                            outcome(p.error_code, p.error_message),
                        )
                    })
                });
                Ok(match_results(&pending, |i| moves[i].0.clone(), rows))
            }
        })
        .await?;
    Ok(moves.iter().map(|m| m.0.clone()).zip(done).collect())
}
