//! ElectLeaders and AlterPartitionReassignments on a standalone node, which validates them but has
//! nothing to change. Unlike Kafka's, the messages omit the topic name: a request may list 250,000
//! partitions.

use super::{MetadataImage, api_error};
use wellhead_base::{Code, Error};

impl MetadataImage {
    /// ElectLeaders for one partition. Always fails: it is unknown or needs no election.
    pub fn elect_leader(&self, topic: &str, partition: i32) -> Error {
        if self.topic(topic).is_none() {
            return api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "No such topic.");
        }
        match self.partition(topic, partition) {
            None => api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "No such partition."),
            Some(_) => api_error(
                Code::ELECTION_NOT_NEEDED,
                "Leader election not needed for topic partition.",
            ),
        }
    }

    /// AlterPartitionReassignments for one partition; None cancels. Only the current assignment is
    /// valid.
    pub fn reassign(
        &self,
        topic: &str,
        partition: i32,
        replicas: Option<&[i32]>,
    ) -> Result<(), Error> {
        if self.topic(topic).is_none() {
            return Err(api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "Unable to find the topic."));
        }
        if self.partition(topic, partition).is_none() {
            return Err(api_error(
                Code::UNKNOWN_TOPIC_OR_PARTITION,
                "Unable to find the partition.",
            ));
        }
        match replicas {
            None => Err(api_error(
                Code::NO_REASSIGNMENT_IN_PROGRESS,
                "No partition reassignment is in progress.",
            )),
            Some(replicas) => self.check_assignment(replicas, None),
        }
    }
}
