//! Checks topic ids (KIP-516) for offset requests that only name their topics. A group coordinator
//! resolves a name with its own metadata, so that broker is the one to ask.
//!
//! An application passes offsets without ids, so each counts as one of the newest topic in which
//! this consumer has reached it.
//!
//! | Commit | How the id is checked |
//! |---|---|
//! | With OffsetCommit v10 | by the broker, atomically |
//! | On an older broker, or together with a partition that the consumer has not read | by an extra Metadata request just before; it misses a topic that is recreated in between |
//! | In a transaction | by an extra Metadata request afterwards, if the consumer is in the producer's process |
//! | By the admin client, or on a broker without topic ids | not at all |

use crate::cluster::{BrokerConnection, Cluster};
use crate::types::{OFFSET_INVALID, TopicPartition};
use std::collections::{BTreeMap, HashMap};
use wellhead_base::limits::CLIENT_REQUEST_ELEMENTS_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_wire::messages::MetadataRequest;
use wellhead_wire::messages::metadata_request::MetadataRequestTopic;

/// The topic that each offset of a request belongs to. Zero or absent if that is unknown.
pub(crate) type TopicIds = BTreeMap<TopicPartition, TopicId>;

/// The entries of `expected` whose topic is missing on this broker, or has another id there.
pub(crate) async fn find_deleted(
    cluster: &Cluster,
    connection: &BrokerConnection,
    expected: &TopicIds,
) -> Result<TopicIds> {
    let mut deleted = expected.clone();
    deleted.retain(|_, id| !id.is_zero());
    let mut names: Vec<&str> = deleted.keys().map(|tp| &*tp.topic).collect();
    names.dedup();
    let mut current = HashMap::new();
    for chunk in names.chunks(CLIENT_REQUEST_ELEMENTS_MAX) {
        let topic =
            |name: &&str| MetadataRequestTopic { name: Some((*name).into()), ..Default::default() };
        let request = MetadataRequest {
            topics: Some(chunk.iter().map(topic).collect()),
            allow_auto_topic_creation: false,
            ..Default::default()
        };
        let version = connection.versions.newest::<MetadataRequest>(i16::MAX)?;
        let timeout = cluster.cfg.request_timeout;
        for t in cluster.call_on(connection, version, timeout, &request).await?.1.topics {
            // The offset request reports any other error itself.
            if !t.topic_id.is_zero() || Code(t.error_code) == Code::UNKNOWN_TOPIC_OR_PART {
                current.insert(t.name.unwrap_or_default(), t.topic_id);
            }
        }
    }
    deleted.retain(|tp, id| current.get(&*tp.topic).is_some_and(|current| current != id));
    Ok(deleted)
}

/// Has the code that a commit by name gets for a deleted topic.
pub(crate) fn deleted_topic_error(tp: &TopicPartition) -> Error {
    let message = "the offset belongs to a deleted topic, and does not apply to a new one";
    Error::new(Code::UNKNOWN_TOPIC_OR_PART, message).at(
        tp.topic.clone(),
        tp.partition,
        OFFSET_INVALID,
    )
}
