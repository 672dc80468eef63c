//! Stored topic schemas: an opaque text per topic, replaced by compare-and-set.
//!
//! A schema is controller state under its topic's id, so earlier releases keep it and remove it
//! with the topic. It is split into chunks, because a config value is limited to 32 KB.

use super::configs::VALUE_LEN_MAX;
use super::{Decision, MetadataImage, Record, api_error};
use wellhead_base::{Code, Error, TopicId};

const CHUNKS_MAX: usize = 8;

impl MetadataImage {
    /// The version of a topic's schema, and its chunks, if any. A version is never reused, not even
    /// by a new topic of the same name.
    pub fn topic_schema(&self, topic: &str) -> Result<(String, Vec<&str>), Error> {
        let id = self.schema_owner(topic)?;
        let chunks = (0..CHUNKS_MAX).map_while(|i| self.controller_state(&chunk_key(id, i)));
        Ok((format!("{id}/{}", self.schema_epoch(id)), chunks.collect()))
    }

    /// Replaces the schema if it still has this version.
    pub fn set_topic_schema(
        &self,
        topic: &str,
        version: &str,
        chunks: &[String],
    ) -> Decision<Result<(), Error>> {
        match self.schema_records(topic, version, chunks) {
            Ok(records) => Decision { records, response: Ok(()) },
            Err(e) => Decision { records: Vec::new(), response: Err(e) },
        }
    }

    fn schema_records(
        &self,
        topic: &str,
        version: &str,
        chunks: &[String],
    ) -> Result<Vec<Record>, Error> {
        if chunks.len() > CHUNKS_MAX || chunks.iter().any(|c| c.len() > VALUE_LEN_MAX) {
            let limit = CHUNKS_MAX * VALUE_LEN_MAX;
            let reason = format!("the schema exceeds the limit of {limit} bytes");
            return Err(api_error(Code::INVALID_CONFIG, reason));
        }
        let (id, (current, stored)) = (self.schema_owner(topic)?, self.topic_schema(topic)?);
        if current != version {
            let reason = "another client has changed the schema or recreated the topic";
            return Err(api_error(Code::INVALID_UPDATE_VERSION, reason));
        }
        let epoch = (self.schema_epoch(id) + 1).to_string();
        let mut records = vec![Record::controller_state(epoch_key(id), Some(epoch))];
        for i in 0..chunks.len().max(stored.len()) {
            records.push(Record::controller_state(chunk_key(id, i), chunks.get(i).cloned()));
        }
        Ok(records)
    }

    fn schema_owner(&self, topic: &str) -> Result<TopicId, Error> {
        self.topic(topic).map(|t| t.id).ok_or_else(|| {
            api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, format!("the topic {topic} does not exist"))
        })
    }

    fn schema_epoch(&self, topic: TopicId) -> u64 {
        self.controller_state(&epoch_key(topic)).and_then(|e| e.parse().ok()).unwrap_or(0)
    }
}

fn chunk_key(topic: TopicId, index: usize) -> String {
    format!("topic/{topic}/schema/{index}")
}

fn epoch_key(topic: TopicId) -> String {
    format!("topic/{topic}/schema/epoch")
}
