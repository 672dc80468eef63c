//! The rules of the catalog topic, which holds stored queries and their owners. A client that
//! changed it could run a query as any user.

use super::{MetadataImage, Topic, api_error};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Code, Error, TopicId};

pub const CATALOG_TOPIC: &str = "__wellhead_catalog";
/// Earlier releases and Apache Kafka let clients create and fill a topic of that name, but only
/// with a version 4 UUID, which this is not.
pub(super) const CATALOG_TOPIC_ID: TopicId = TopicId(*b"wellhead-catalog");

impl MetadataImage {
    /// None until the first statement is stored.
    pub fn catalog(&self) -> Option<&Arc<Topic>> {
        self.topic_by_id(CATALOG_TOPIC_ID)
    }

    /// Fails unless all registered nodes protect the catalog, and its name is not taken.
    pub fn check_catalog_supported(&self) -> Result<(), Error> {
        self.check_no_kafka_broker("stored queries")?;
        if self.topic(CATALOG_TOPIC).is_some() && self.catalog().is_none() {
            let reason = format!(
                "stored queries need the topic name {CATALOG_TOPIC}, but a client has created \
                 such a topic: delete it"
            );
            return Err(api_error(Code::INVALID_TOPIC_EXCEPTION, reason));
        }
        Ok(())
    }
}

/// The error for a client's attempt to change the catalog topic.
pub fn catalog_protected() -> Error {
    let reason = format!(
        "The topic {CATALOG_TOPIC} holds the stored queries, and only the brokers may change it. \
         Use `wellhead shell`."
    );
    api_error(Code::INVALID_TOPIC_EXCEPTION, reason)
}

pub(super) fn check_not_catalog(topic: &Arc<Topic>) -> Result<&Arc<Topic>, Error> {
    if topic.id == CATALOG_TOPIC_ID { Err(catalog_protected()) } else { Ok(topic) }
}

/// Only the replication throttles may change, which reassignment tools set on every moved topic.
pub(super) fn check_config_change(
    topic: &Arc<Topic>,
    next: &BTreeMap<String, String>,
) -> Result<(), Error> {
    let is_fixed = |(name, _): &(&String, &String)| !name.ends_with(".throttled.replicas");
    if topic.configs.iter().filter(is_fixed).ne(next.iter().filter(is_fixed)) {
        check_not_catalog(topic)?;
    }
    Ok(())
}
