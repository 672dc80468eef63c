//! Admin calls for the start offsets and delivery counters of share groups (KIP-932).

use super::call::{AdminCall, is_transient, match_results, outcome};
use super::group_configs::with_acl;
use super::groups::coordinator_error;
use super::{Admin, Outcomes, owned, reject_duplicates};
use crate::cluster::{CoordinatorType, Target};
use crate::types::{TopicPartition, TopicPartitionOffset};
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead_base::{Error, Result};
use wellhead_wire::Request;
use wellhead_wire::messages::alter_share_group_offsets_request::{
    AlterShareGroupOffsetsRequestPartition, AlterShareGroupOffsetsRequestTopic,
};
use wellhead_wire::messages::delete_share_group_offsets_request::DeleteShareGroupOffsetsRequestTopic;
use wellhead_wire::messages::describe_share_group_offsets_request::DescribeShareGroupOffsetsRequestGroup;
use wellhead_wire::messages::describe_share_group_offsets_response::DescribeShareGroupOffsetsResponsePartition;
use wellhead_wire::messages::{
    AlterShareGroupOffsetsRequest, DeleteShareGroupOffsetsRequest, DescribeShareGroupOffsetsRequest,
};

/// A share group's progress in one partition. None means unknown: Apache Kafka reports only the
/// start offset and the lag. Totals restart at zero when the offset is altered.
#[derive(Clone, Debug)]
#[non_exhaustive]
pub struct SharePartitionOffset {
    pub partition: TopicPartition,
    /// The first unfinished record. None before the first fetch, except in a queue.
    pub start_offset: Option<i64>,
    /// All unfinished records.
    pub lag: Option<i64>,
    /// Records that members have locked.
    pub in_flight: Option<i64>,
    /// Records that wait for a retry backoff or their due time.
    pub waiting: Option<i64>,
    /// Records whose dead letters are not written yet.
    pub dead_letter_pending: Option<i64>,
    /// The total written to the dead-letter topic. A redrive does not lower it.
    pub dead_lettered: Option<i64>,
    /// The total that failed while the group had no dead-letter topic.
    pub discarded: Option<i64>,
    /// The total that retention or DeleteRecords removed while unfinished.
    pub lost: Option<i64>,
    pub warnings: Vec<String>,
    pub error: Option<Error>,
}

impl Admin {
    /// A share group's progress, sorted by partition. Check each partition's `error`.
    pub fn list_share_group_offsets(
        &self,
        group: &str,
        timeout: Duration,
    ) -> Result<Vec<SharePartitionOffset>> {
        let all = DescribeShareGroupOffsetsRequestGroup { group_id: group.into(), topics: None };
        let request = DescribeShareGroupOffsetsRequest { groups: vec![all] };
        self.run("listing a share group's offsets", timeout, |call| {
            to_coordinator(call, group.to_owned(), request, |response| {
                let mut rows = Vec::new();
                for g in response.groups {
                    outcome(g.error_code, g.error_message)?;
                    for t in g.topics {
                        rows.extend(t.partitions.into_iter().map(|p| progress(&t.topic_name, p)));
                    }
                }
                rows.sort_by(|a, b| a.partition.cmp(&b.partition));
                Ok(rows)
            })
        })
        .map_err(|e| with_acl(e, "Describe", group))
    }

    /// Sets the start offsets of an empty share group, and discards its delivery state in those
    /// partitions. Check each partition's `error`.
    pub fn alter_share_group_offsets(
        &self,
        group: &str,
        offsets: &[TopicPartitionOffset],
        timeout: Duration,
    ) -> Result<Vec<TopicPartitionOffset>> {
        reject_duplicates("partition", offsets.iter().map(TopicPartitionOffset::tp))?;

        let mut topics: BTreeMap<String, Vec<_>> = BTreeMap::new();
        for o in offsets {
            if o.offset < 0 {
                let reason = format!("{}: a start offset must be 0 or more", o.tp());
                return Err(Error::invalid_arg(reason));
            }
            let (partition_index, start_offset) = (o.partition, o.offset);
            let row = AlterShareGroupOffsetsRequestPartition { partition_index, start_offset };
            topics.entry(o.topic.to_string()).or_default().push(row);
        }

        let topic = |(topic_name, partitions)| AlterShareGroupOffsetsRequestTopic {
            topic_name,
            partitions,
        };
        let topics = topics.into_iter().map(topic).collect();
        let request = AlterShareGroupOffsetsRequest { group_id: group.to_owned(), topics };

        let results = self.run("altering a share group's offsets", timeout, |call| {
            to_coordinator(call, group.to_owned(), request, |response| {
                outcome(response.error_code, response.error_message)?;
                let mut rows = Vec::new();
                for t in response.responses {
                    for p in t.partitions {
                        let tp = TopicPartition::new(t.topic_name.as_str(), p.partition_index);
                        rows.push((tp, final_outcome(p.error_code, p.error_message)?));
                    }
                }
                Ok(rows)
            })
        })?;

        let all: Vec<_> = (0..offsets.len()).collect();
        let rows = match_results(&all, |i| offsets[i].tp(), results).into_iter();
        Ok(rows
            .map(|(i, r)| TopicPartitionOffset { error: r.err(), ..offsets[i].clone() })
            .collect())
    }

    /// Deletes an empty share group's offsets and delivery state for these topics.
    pub fn delete_share_group_offsets(
        &self,
        group: &str,
        topics: &[&str],
        timeout: Duration,
    ) -> Result<Outcomes<()>> {
        reject_duplicates("topic", topics)?;
        let names = owned(topics);
        let topic = |topic_name| DeleteShareGroupOffsetsRequestTopic { topic_name };
        let topics = names.iter().cloned().map(topic).collect();
        let request = DeleteShareGroupOffsetsRequest { group_id: group.to_owned(), topics };
        let results: Vec<_> = self.run("deleting a share group's offsets", timeout, |call| {
            to_coordinator(call, group.to_owned(), request, |response| {
                outcome(response.error_code, response.error_message)?;
                let rows = response.responses.into_iter();
                rows.map(|t| Ok((t.topic_name, final_outcome(t.error_code, t.error_message)?)))
                    .collect()
            })
        })?;
        let all: Vec<_> = (0..names.len()).collect();
        let rows = match_results(&all, |i| names[i].clone(), results).into_iter();
        Ok(rows.map(|(i, result)| (names[i].clone(), result)).collect())
    }
}

/// Sends `request` to the group's coordinator until `read` returns a final result.
async fn to_coordinator<R: Request + Clone, T>(
    mut call: AdminCall,
    group: String,
    request: R,
    read: fn(R::Response) -> Result<T>,
) -> Result<T> {
    let (group, request) = (&group, &request);
    call.retry(|call| async move {
        let attempt = async {
            call.ensure_brokers().await?;
            let node = call.coordinator(CoordinatorType::Group, group).await?;
            read(call.request(Target::Node(node), |_| request.clone()).await?)
        };
        attempt.await.map_err(|e| coordinator_error(&call.cluster, group, e))
    })
    .await
}

/// An item's result. A transient error is the outer one, so that the request is retried.
fn final_outcome(code: i16, message: Option<String>) -> Result<Result<()>> {
    match outcome(code, message) {
        Err(e) if is_transient(e.code) => Err(e),
        result => Ok(result),
    }
}

fn progress(topic: &str, p: DescribeShareGroupOffsetsResponsePartition) -> SharePartitionOffset {
    let known = |n: i64| (n >= 0 && p.error_code == 0).then_some(n);
    SharePartitionOffset {
        partition: TopicPartition::new(topic, p.partition_index),
        start_offset: known(p.start_offset),
        lag: known(p.lag),
        in_flight: known(p.in_flight),
        waiting: known(p.waiting),
        dead_letter_pending: known(p.dead_letter_pending),
        dead_lettered: known(p.dead_lettered),
        discarded: known(p.discarded),
        lost: known(p.lost),
        warnings: p.warnings,
        error: outcome(p.error_code, p.error_message).err(),
    }
}
