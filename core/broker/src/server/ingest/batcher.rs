//! Partitions a request's records, and encodes them as record batches.

use super::error::{IngestError, IngestResult};
use super::memory::Reservation;
use super::params::Params;
use std::collections::BTreeMap;
use wellhead_base::Code;
use wellhead_base::env::Rng;
use wellhead_log::KeyPlacement;
use wellhead_record::partitioner::Partitioner;
use wellhead_record::{BatchBuilder, BatchError, BuilderOptions, HEADER_LEN, record_size_max};

/// Memory is reserved in steps, since all requests share one counter.
const RESERVATION_STEP_BYTES: usize = 16 << 10;

/// What the encoding needs to know of the topic.
#[derive(Clone, Copy)]
pub(super) struct TopicLayout {
    pub partitions: u32,
    pub batch_bytes_max: usize,
    pub compacted: bool,
    pub key_placement: Option<KeyPlacement>,
}

/// A batch without a producer id.
pub(super) struct Batch {
    pub bytes: Vec<u8>,
    pub records: i32,
}

/// Each partition's batches, in the order of the request.
pub(super) type Batches = BTreeMap<i32, Vec<Batch>>;

pub(super) struct Batcher<'a> {
    params: &'a Params,
    topic: TopicLayout,
    now_ms: i64,
    rng: Rng,
    /// Records without a key stay in order, in this partition.
    sticky_partition: i32,
    open: BTreeMap<i32, BatchBuilder>,
    full: Batches,
    memory: &'a mut Reservation,
    /// The part of `memory` that no record uses yet.
    spare_bytes: usize,
    /// The last error concerns the whole request, not its record.
    pub is_out_of_memory: bool,
}

impl<'a> Batcher<'a> {
    pub fn new(
        params: &'a Params,
        topic: TopicLayout,
        now_ms: i64,
        mut rng: Rng,
        memory: &'a mut Reservation,
    ) -> IngestResult<Self> {
        if let Some(index) = params.partition.filter(|p| !(0..topic.partitions as i32).contains(p))
        {
            let reason =
                format!("there is no partition {index}: the topic has {}", topic.partitions);
            return Err(IngestError::new(Code::UNKNOWN_TOPIC_OR_PARTITION, reason));
        }
        if topic.compacted && params.key.is_none() && params.signal.is_none() {
            return Err(IngestError::invalid("a compacted topic needs keys: add ?key=FIELD"));
        }
        let sticky_partition = rng.below(topic.partitions.into()) as i32;
        let (open, full) = Default::default();
        Ok(Batcher {
            params,
            topic,
            now_ms,
            rng,
            sticky_partition,
            open,
            full,
            memory,
            spare_bytes: 0,
            is_out_of_memory: false,
        })
    }

    /// The size of a key and a value that still fit in a batch.
    pub fn record_bytes_max(&self) -> usize {
        self.topic.batch_bytes_max.saturating_sub(HEADER_LEN + record_size_max(0, 0, 0, 0))
    }

    pub fn append(&mut self, key: Option<&[u8]>, value: &[u8]) -> IngestResult<()> {
        let TopicLayout { batch_bytes_max, .. } = self.topic;
        let too_large = |what: &str| {
            let reason =
                format!("{what} exceeds the topic's max.message.bytes ({batch_bytes_max})");
            Err(IngestError::new(Code::MESSAGE_TOO_LARGE, reason))
        };
        let headers =
            self.params.headers.iter().map(|(name, text)| (name.as_bytes(), Some(&text[..])));
        let header_bytes =
            self.params.headers.iter().map(|(name, text)| name.len() + text.len()).sum();
        let size =
            record_size_max(key.map_or(0, <[u8]>::len), value.len(), headers.len(), header_bytes);
        if HEADER_LEN + size > batch_bytes_max {
            return too_large("the record");
        }
        let partition = self.partition_of(key)?;
        if self.spare_bytes < HEADER_LEN + size {
            let step = RESERVATION_STEP_BYTES.max(HEADER_LEN + size);
            self.memory.grow(step).inspect_err(|_| self.is_out_of_memory = true)?;
            self.spare_bytes += step;
        }

        let new_builder = || BatchBuilder::new(BuilderOptions::default());
        let builder = self.open.entry(partition).or_insert_with(new_builder);
        if builder.size_estimate() + size > batch_bytes_max {
            if self.params.producer.is_some() {
                return too_large("an idempotent request is one batch, and this one");
            }
            self.full.entry(partition).or_default().push(seal(builder)?);
        }
        let before = if builder.is_empty() { 0 } else { builder.size_estimate() };
        builder.append(self.now_ms, key, Some(value), headers)?;
        self.spare_bytes -= builder.size_estimate() - before;
        Ok(())
    }

    /// Rejects a misplaced key before any other partition has written its part of the request.
    fn partition_of(&mut self, key: Option<&[u8]>) -> IngestResult<i32> {
        let TopicLayout { partitions, key_placement, .. } = self.topic;
        let default = key_placement.map_or(Partitioner::Consistent, |p| p.partitioner);
        let partitioner = self.params.partitioner.unwrap_or(default);
        let by_key = || partitioner.choose(Some(key?), partitions, &mut self.rng);
        let partition = self.params.partition.or_else(by_key).unwrap_or(self.sticky_partition);
        match key_placement.zip(key).map(|(placement, key)| placement.partition_of(key)) {
            Some(required) if required != partition => {
                let reason = format!(
                    "the topic's wellhead.key.partitioner puts this key in partition {required}, \
                     not {partition}: omit the parameters partition and partitioner"
                );
                Err(IngestError::new(Code::INVALID_RECORD, reason))
            }
            _ => Ok(partition),
        }
    }

    pub fn finish(mut self) -> IngestResult<Batches> {
        for (partition, mut builder) in self.open {
            self.full.entry(partition).or_default().push(seal(&mut builder)?);
        }
        Ok(self.full)
    }
}

fn seal(builder: &mut BatchBuilder) -> IngestResult<Batch> {
    // The builder's buffer may have twice the size that was reserved.
    let (records, mut bytes) = (builder.count() as i32, Vec::new());
    builder.finish_into(&mut bytes)?;
    Ok(Batch { bytes, records })
}

impl From<BatchError> for IngestError {
    fn from(error: BatchError) -> IngestError {
        IngestError::new(Code::INVALID_RECORD, error.to_string())
    }
}
