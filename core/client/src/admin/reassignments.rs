//! Partition reassignment (KIP-455), quorum description and broker unregistration.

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

/// A reassignment in progress. `replicas` includes both `adding` and `removing`.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct PartitionReassignment {
    pub partition: TopicPartition,
    pub replicas: Vec<i32>,
    pub adding: Vec<i32>,
    pub removing: Vec<i32>,
}

impl Admin {
    /// Starts reassigning partitions to these replicas, preferred leader first. None cancels a
    /// reassignment. Use [`Self::list_reassignments`] to follow the progress.
    pub fn reassign(
        &self,
        moves: &[(TopicPartition, Option<Vec<i32>>)],
        timeout: Duration,
    ) -> Result<Vec<(TopicPartition, Result<()>)>> {
        self.start_reassignments(moves, true, timeout)
    }

    /// Like [`Self::reassign`], but no partition's replication factor changes (KIP-860). Brokers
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
        self.run("reassigning partitions", timeout, |call| reassign(call, moves, factor_may_change))
    }

    /// Lists the reassignments in progress.
    pub fn list_reassignments(&self, timeout: Duration) -> Result<Vec<PartitionReassignment>> {
        self.run("listing reassignments", timeout, |mut call| async move {
            call.retry(|call| async move {
                call.ensure_brokers().await?;
                let request = |_| ListPartitionReassignmentsRequest {
                    timeout_ms: call.remaining_ms(),
                    topics: None,
                };
                let response = call.request(Target::Controller, request).await?;
                outcome(response.error_code, response.error_message)?;
                let partition =
                    |topic: &str, p: OngoingPartitionReassignment| PartitionReassignment {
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

    /// The voters of the metadata quorum, of which a majority must be up. Fails with
    /// `UNSUPPORTED_FEATURE` before Kafka 3.3.
    pub fn voters(&self, timeout: Duration) -> Result<Vec<i32>> {
        self.describe_quorum(timeout).map(|(voters, _)| voters)
    }
    /// The node ids of the metadata quorum's voters and observers.
    pub fn describe_quorum(&self, timeout: Duration) -> Result<(Vec<i32>, Vec<i32>)> {
        self.run("describing the quorum", timeout, |mut call| async move {
            call.retry(|call| async move {
                let partition = describe_quorum(&call).await?;
                let ids = |all: &[ReplicaState]| all.iter().map(|r| r.replica_id).collect();
                Ok((ids(&partition.current_voters), ids(&partition.observers)))
            })
            .await
        })
    }

    /// Unregisters a broker that is permanently stopped and has no replicas.
    pub fn unregister_broker(&self, id: i32, timeout: Duration) -> Result<()> {
        self.run("unregistering a broker", timeout, move |mut call| async move {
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
    let partition = partition.ok_or_else(|| {
        Error::new(Code::BAD_MSG, "the DescribeQuorum response lacks the metadata partition")
    })?;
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
                let mut positions = std::collections::HashMap::new();
                for (partition, replicas) in pending.iter().map(|&i| &moves[i]) {
                    let wanted = ReassignablePartition {
                        partition_index: partition.partition,
                        replicas: replicas.clone(),
                    };
                    let position = *positions.entry(&partition.topic).or_insert(topics.len());
                    match topics.get_mut(position) {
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
