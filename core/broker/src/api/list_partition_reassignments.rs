//! ListPartitionReassignments (KIP-455): the reassignments in progress.

use super::codes::default_message;
use super::request::{RequestBody, RequestContext};
use crate::node::Node;
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_auth::acl::Operation;
use wellhead_net::ServiceReply;
use wellhead_state::image::{MetadataImage, Topic};
use wellhead_wire::DecodeError;
use wellhead_wire::messages::list_partition_reassignments_request as request;
use wellhead_wire::messages::list_partition_reassignments_response::{
    OngoingPartitionReassignment, OngoingTopicReassignment,
};
use wellhead_wire::messages::{
    ListPartitionReassignmentsRequest, ListPartitionReassignmentsResponse,
};

type RequestedTopic = request::ListPartitionReassignmentsTopics;

pub(super) fn handle(
    node: &Arc<Node>,
    context: RequestContext,
    body: RequestBody,
) -> Result<ServiceReply, DecodeError> {
    let request: ListPartitionReassignmentsRequest = body.decode(&context)?;
    if let Err(code) = context.authorizer(node).cluster(Operation::Describe) {
        let error_message = Some(default_message(code));
        return Ok(context.respond(&ListPartitionReassignmentsResponse {
            error_code: code.get(),
            error_message,
            ..Default::default()
        }));
    }
    let topics = ongoing(&node.metadata.image(), request.topics);
    Ok(context.respond(&ListPartitionReassignmentsResponse {
        error_message: None,
        topics,
        ..ListPartitionReassignmentsResponse::default()
    }))
}

/// None selects all partitions. Unknown partitions are omitted.
fn ongoing(
    image: &MetadataImage,
    requested: Option<Vec<RequestedTopic>>,
) -> Vec<OngoingTopicReassignment> {
    let moves = |topic: &Topic, partitions: &mut dyn Iterator<Item = usize>| {
        let one = |i: usize| {
            let p = topic
                .partitions
                .get(i)
                .filter(|p| !p.adding.is_empty() || !p.removing.is_empty())?;
            Some(OngoingPartitionReassignment {
                partition_index: i as i32,
                replicas: p.replicas.to_vec(),
                adding_replicas: p.adding.clone(),
                removing_replicas: p.removing.clone(),
            })
        };
        let partitions: Vec<_> = partitions.filter_map(one).collect();
        (!partitions.is_empty())
            .then(|| OngoingTopicReassignment { name: topic.name.to_string(), partitions })
    };
    let Some(requested) = requested else {
        return image.topics().filter_map(|t| moves(t, &mut (0..t.partitions.len()))).collect();
    };
    // Removes duplicates.
    let mut named: BTreeMap<String, std::collections::BTreeSet<usize>> = BTreeMap::new();
    for t in requested {
        named
            .entry(t.name)
            .or_default()
            .extend(t.partition_indexes.iter().filter_map(|p| usize::try_from(*p).ok()));
    }
    named
        .into_iter()
        .filter_map(|(name, partitions)| moves(image.topic(&name)?, &mut partitions.into_iter()))
        .collect()
}

#[cfg(test)]
mod tests {
    use super::*;
    use wellhead_base::TopicId;
    use wellhead_state::image::{GroupDefaults, ImageSettings, Partition, Record};

    #[test]
    fn only_moves_are_listed() {
        let settings = ImageSettings {
            cluster_id: "c".into(),
            node_id: 1,
            default_partitions: 1,
            default_replication_factor: Some(1),
            is_min_isr_configured: true,
            groups: GroupDefaults::default(),
        };

        let topic = TopicId([1; 16]);
        let still =
            Partition { replicas: [1].into(), isr: [1].into(), leader: 1, ..Partition::default() };
        let moving = Partition {
            replicas: [2, 1].into(),
            adding: vec![2],
            removing: vec![1],
            ..still.clone()
        };
        let partition = |partition, state| Record::Partition { topic, partition, state };
        let records = [
            Record::Topic { name: "t".into(), id: topic },
            partition(0, still),
            partition(1, moving),
        ];
        let image = MetadataImage::restore(settings, &records).unwrap();

        let indexes = |requested| {
            ongoing(&image, requested)
                .into_iter()
                .flat_map(|t| t.partitions)
                .map(|p| p.partition_index)
                .collect::<Vec<_>>()
        };
        let ask = |name: &str, partitions: &[i32]| RequestedTopic {
            name: name.into(),
            partition_indexes: partitions.to_vec(),
        };

        assert_eq!(indexes(None), [1]);
        assert_eq!(
            indexes(Some(vec![ask("t", &[1, 1, 0, -1, 7]), ask("u", &[0]), ask("t", &[1])])),
            [1]
        );
        assert_eq!(indexes(Some(vec![ask("t", &[0])])), [0; 0]);

        let response = ongoing(&image, None);
        assert_eq!(
            (
                &response[0].partitions[0].adding_replicas,
                &response[0].partitions[0].removing_replicas
            ),
            (&vec![2], &vec![1])
        );
    }
}
