//! A map of strings in a compacted topic, like Kafka Connect's source offsets.

use crate::connect::Cluster;
use std::collections::BTreeMap;
use std::time::Duration;
use wellhead::admin::{NewTopic, OffsetSpec};
use wellhead::{Admin, Code, Consumer, Error, ProducerRecord, Result, TopicPartition};
use wellhead_client::bounded_read::{EarlyEof, RangeReader};

/// An open transaction of a writer that died delays the start of the others by up to this long.
pub const TRANSACTION_TIMEOUT: Duration = Duration::from_secs(30);
/// Small, because the active segment is not compacted and every start reads it.
const SEGMENT_BYTES: usize = 8 << 20;

/// The entries of a topic whose keys start with a prefix.
pub struct KeyValueTopic {
    topic: String,
    prefix: String,
}

impl KeyValueTopic {
    pub fn new(topic: String, prefix: String) -> KeyValueTopic {
        KeyValueTopic { topic, prefix }
    }

    pub fn transactional_id(&self) -> String {
        format!("{}:{}", self.topic, self.prefix.trim_end())
    }

    pub fn new_topic(&self, replication: i32) -> NewTopic {
        let configs = vec![
            ("cleanup.policy".to_owned(), "compact".to_owned()),
            ("segment.bytes".to_owned(), SEGMENT_BYTES.to_string()),
        ];
        let name = self.topic.clone();
        NewTopic { name, partitions: 1, replication, configs, ..NewTopic::default() }
    }

    pub fn write(
        &self,
        key: &str,
        value: Option<&str>,
        send: impl FnOnce(&ProducerRecord<'_>) -> Result<()>,
    ) -> Result<()> {
        send(&ProducerRecord {
            partition: 0,
            key: Some(format!("{}{key}", self.prefix).as_bytes()),
            value: value.map(str::as_bytes),
            ..ProducerRecord::to(&self.topic)
        })
    }

    /// Reads up to the high watermark. The last stable offset is not enough: another writer's
    /// open transaction can hold it before this one's last commit.
    pub fn read(&self, cluster: &Cluster, admin: &Admin) -> Result<BTreeMap<String, String>> {
        let partition = TopicPartition::new(self.topic.as_str(), 0);
        let request = [(partition.clone(), OffsetSpec::Latest)];
        let listed = admin.list_offsets(&request, false, cluster.timeout)?.pop();
        let end = listed.ok_or(Error::code(Code::UNKNOWN_PARTITION))?.1?.offset;
        let required = [
            ("isolation.level", "read_committed"),
            ("enable.partition.eof", "true"),
            ("enable.auto.commit", "false"),
            ("auto.offset.reset", "earliest"),
        ];
        let properties = cluster.properties(&[]);
        let consumer = Consumer::new(properties.iter().map(|(k, v)| (&**k, &**v)).chain(required))?;

        let mut reader = RangeReader::new(consumer, EarlyEof::Wait, 2 * TRANSACTION_TIMEOUT);
        let mut state = BTreeMap::new();
        if end > 0 {
            reader.read([(partition, wellhead::OFFSET_BEGINNING..end)].into(), &mut |set| {
                set.iter().for_each(|r| self.apply(r.key, r.value, &mut state));
            })?;
        }
        Ok(state)
    }

    fn apply(
        &self,
        key: Option<&[u8]>,
        value: Option<&[u8]>,
        state: &mut BTreeMap<String, String>,
    ) {
        let text = |bytes| String::from_utf8_lossy(bytes).into_owned();
        let Some(key) = key.and_then(|key| key.strip_prefix(self.prefix.as_bytes())) else {
            return;
        };
        match value {
            Some(value) => state.insert(text(key), text(value)),
            None => state.remove(&text(key)),
        };
    }
}
