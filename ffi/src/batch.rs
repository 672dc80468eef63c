//! The layout of results: tables of records, events, delivery reports or partitions that index one
//! byte arena.
//!
//! Records are copied once, into the arena, with key, value and headers adjacent. A batch owns
//! everything that its view points to. Integers are in host byte order, and arena offsets count
//! from its first byte. Go receives slices of the arena, whereas Python receives Arrow through the
//! C data interface.

use crate::boundary::flags;
use std::ptr;
use wellhead::event_store::{Change, RecordedEvent};
use wellhead::{
    BorrowedBatch, DeliveryReport, Event, Persisted, PoolEvent, RecordSet, ShareEvent,
    TopicPartition, TopicPartitionOffset,
};
use wellhead_base::Error;

/// Logical offset: the log start offset.
pub const WH_OFFSET_BEGINNING: i64 = -2;
/// Logical offset: the next record to be written.
pub const WH_OFFSET_END: i64 = -1;
/// Logical offset: the group's committed offset.
pub const WH_OFFSET_STORED: i64 = -1000;
/// No offset.
pub const WH_OFFSET_INVALID: i64 = -1001;
/// Offsets below this count back from the end: see WH_OFFSET_TAIL.
pub const WH_OFFSET_TAIL_BASE: i64 = -2000;
/// No partition: the producer chooses one.
pub const WH_PARTITION_ANY: i32 = -1;
// cbindgen needs literals.
const _: () = {
    assert!(WH_OFFSET_BEGINNING == wellhead::OFFSET_BEGINNING);
    assert!(WH_OFFSET_END == wellhead::OFFSET_END);
    assert!(WH_OFFSET_STORED == wellhead::OFFSET_STORED);
    assert!(WH_OFFSET_INVALID == wellhead::OFFSET_INVALID);
    assert!(WH_OFFSET_TAIL_BASE == wellhead::OFFSET_TAIL_BASE);
    assert!(WH_PARTITION_ANY == wellhead::PARTITION_ANY);
};

/// Records of one partition: `first` and `count` are rows of the records table.
pub const WH_EVENT_RECORDS: u32 = 1;
/// The end of a partition was reached at `offset`.
pub const WH_EVENT_EOF: u32 = 2;
/// Partitions were assigned: `first` and `count` are rows of the partitions table. Respond with
/// wh_consumer_assign.
pub const WH_EVENT_ASSIGN: u32 = 3;
/// Partitions are being revoked, or were lost (WH_FLAG_LOST). Respond with wh_consumer_assign.
pub const WH_EVENT_REVOKE: u32 = 4;
/// The outcome of an asynchronous or automatic commit.
pub const WH_EVENT_COMMITTED: u32 = 5;
/// An error that is not tied to a returned record.
pub const WH_EVENT_ERROR: u32 = 6;
/// A share consumer's acknowledgements of `count` records from `offset` failed with `code`. The
/// records may be delivered again.
pub const WH_EVENT_ACKNOWLEDGE_FAILED: u32 = 7;
/// Interrupt the handler of the pool's job at `offset`, whose delivery id is in `topic_offset`.
/// `code` is TIMED_OUT, INVALID_RECORD_STATE for a lost lock, or DESTROY at shutdown.
pub const WH_EVENT_JOB_CANCELLED: u32 = 8;
/// A stopped worker pool has drained.
pub const WH_EVENT_POOL_STOPPED: u32 = 9;
/// A follower's notice that a key was erased. The record in row `first` has only that key.
pub const WH_EVENT_KEY_ERASED: u32 = 10;

/// A client event. 64 bytes.
#[repr(C)]
#[derive(Clone, Copy, Default, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_event {
    /// WH_EVENT_...
    pub kind: u32,
    /// ERROR and COMMITTED: the error code, or 0.
    pub code: i32,
    /// WH_FLAG_...
    pub flags: u32,
    /// RECORDS, EOF and partition errors: the partition. Otherwise -1.
    pub partition: i32,
    /// RECORDS, EOF and partition errors: the topic name.
    pub topic_offset: u64,
    pub topic_len: u32,
    /// RECORDS: the leader epoch of the records, or -1 if unknown.
    pub leader_epoch: i32,
    /// RECORDS: the first offset. EOF: the end offset. ERROR: the unreadable offset, or
    /// WH_OFFSET_INVALID.
    pub offset: i64,
    pub first: u32,
    pub count: u32,
    /// The error message.
    pub message_offset: u64,
    pub message_len: u32,
    pub reserved: u32,
}

/// A record. Its key, value and headers are adjacent at `data_offset`. A length of -1 means null
/// and takes no bytes. Each header is a u32 name length, an i32 value length (-1 for null), the
/// name and the value. 48 bytes.
#[repr(C)]
#[derive(Clone, Copy, Default, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_record {
    pub offset: i64,
    /// Milliseconds since the Unix epoch, or -1 if absent.
    pub timestamp: i64,
    pub data_offset: u64,
    pub key_len: i32,
    pub value_len: i32,
    /// Bytes of all headers.
    pub headers_len: u32,
    pub header_count: u32,
    /// 0: none, 1: CreateTime, 2: LogAppendTime.
    pub timestamp_type: u32,
    pub reserved: u32,
}

/// A topic partition and offset, used in arguments and results. 64 bytes.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_partition {
    pub topic_offset: u64,
    pub topic_len: u32,
    pub partition: i32,
    /// A record's offset, or one of WH_OFFSET_...
    pub offset: i64,
    /// -1 if unknown.
    pub leader_epoch: i32,
    /// In results: this partition's error code, or 0.
    pub code: i32,
    /// Text committed with the offset.
    pub metadata_offset: u64,
    /// -1: none.
    pub metadata_len: i32,
    /// The error message.
    pub message_len: u32,
    pub message_offset: u64,
    pub flags: u32,
    pub reserved: u32,
}

impl Default for wh_partition {
    fn default() -> Self {
        Self {
            topic_offset: 0,
            topic_len: 0,
            partition: -1,
            offset: WH_OFFSET_INVALID,
            leader_epoch: -1,
            code: 0,
            metadata_offset: 0,
            metadata_len: -1,
            message_len: 0,
            message_offset: 0,
            flags: 0,
            reserved: 0,
        }
    }
}

/// The delivery report of one record batch: `first` and `count` are rows of the tokens and
/// timestamps tables. 80 bytes.
#[repr(C)]
#[derive(Clone, Copy, Default, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_report {
    pub topic_offset: u64,
    pub topic_len: u32,
    /// -1 if no partition was assigned.
    pub partition: i32,
    /// The offset of the first record, or -1 if unknown. The others follow consecutively.
    pub base_offset: i64,
    pub leader_epoch: i32,
    /// 0, or why the records were not delivered.
    pub code: i32,
    pub flags: u32,
    pub timestamp_type: u32,
    pub first: u32,
    pub count: u32,
    pub message_offset: u64,
    pub message_len: u32,
    /// Whether records with an error may be in the log: 0 no, 1 possibly, 2 yes.
    pub persisted: u32,
    /// From the first record's send to this report.
    pub latency_us: u64,
    pub reserved: u64,
}

const _: () = assert!(
    size_of::<wh_event>() == 64
        && size_of::<wh_record>() == 48
        && size_of::<wh_partition>() == 64
        && size_of::<wh_report>() == 80
);

/// The tables of a batch, borrowed until wh_batch_free.
#[repr(C)]
#[derive(Clone, Copy, Debug)]
#[allow(non_camel_case_types)]
pub struct wh_view {
    pub events: *const wh_event,
    pub event_count: usize,
    pub records: *const wh_record,
    pub record_count: usize,
    pub partitions: *const wh_partition,
    pub partition_count: usize,
    pub reports: *const wh_report,
    pub report_count: usize,
    /// One per reported record, in offset order.
    pub tokens: *const u64,
    /// One per reported record, milliseconds.
    pub timestamps: *const i64,
    pub token_count: usize,
    pub arena: *const u8,
    pub arena_len: usize,
}

impl Default for wh_view {
    fn default() -> Self {
        Self {
            events: ptr::null(),
            event_count: 0,
            records: ptr::null(),
            record_count: 0,
            partitions: ptr::null(),
            partition_count: 0,
            reports: ptr::null(),
            report_count: 0,
            tokens: ptr::null(),
            timestamps: ptr::null(),
            token_count: 0,
            arena: ptr::null(),
            arena_len: 0,
        }
    }
}

/// The tables and the arena.
#[derive(Default, Debug)]
pub struct Batch {
    pub events: Vec<wh_event>,
    pub records: Vec<wh_record>,
    pub partitions: Vec<wh_partition>,
    pub reports: Vec<wh_report>,
    pub tokens: Vec<u64>,
    pub timestamps: Vec<i64>,
    pub arena: Vec<u8>,
    /// Keeps alive the counters that the events point to.
    pub borrowed: Vec<BorrowedBatch>,
}

impl Batch {
    /// A result that is only a string.
    pub fn text(text: String) -> Self {
        Self { arena: text.into_bytes(), ..Self::default() }
    }
    pub fn view(&self) -> wh_view {
        wh_view {
            events: self.events.as_ptr(),
            event_count: self.events.len(),
            records: self.records.as_ptr(),
            record_count: self.records.len(),
            partitions: self.partitions.as_ptr(),
            partition_count: self.partitions.len(),
            reports: self.reports.as_ptr(),
            report_count: self.reports.len(),
            tokens: self.tokens.as_ptr(),
            timestamps: self.timestamps.as_ptr(),
            token_count: self.tokens.len(),
            arena: self.arena.as_ptr(),
            arena_len: self.arena.len(),
        }
    }
    pub fn is_empty(&self) -> bool {
        self.events.is_empty() && self.reports.is_empty()
    }

    fn push_text(&mut self, text: &str) -> (u64, u32) {
        let at = self.arena.len() as u64;
        self.arena.extend_from_slice(text.as_bytes());
        (at, text.len() as u32)
    }
    fn push_message(&mut self, e: Option<&Error>) -> (i32, u32, u64, u32) {
        match e {
            Some(e) => {
                let (at, len) = self.push_text(e.message());
                (i32::from(e.code.get()), flags(e), at, len)
            }
            None => (0, 0, 0, 0),
        }
    }
    pub fn push_partition(&mut self, p: &TopicPartitionOffset) {
        let (topic_offset, topic_len) = self.push_text(&p.topic);
        let (metadata_offset, metadata_len) = match &p.metadata {
            Some(m) => {
                let (at, len) = self.push_text(m);
                (at, len as i32)
            }
            None => (0, -1),
        };
        let (code, flags, message_offset, message_len) = self.push_message(p.error.as_ref());
        self.partitions.push(wh_partition {
            topic_offset,
            topic_len,
            partition: p.partition,
            offset: p.offset,
            leader_epoch: p.leader_epoch,
            code,
            metadata_offset,
            metadata_len,
            message_len,
            message_offset,
            flags,
            reserved: 0,
        });
    }
    pub fn push_tp(&mut self, p: &TopicPartition) {
        self.push_partition(&p.at(WH_OFFSET_INVALID));
    }

    /// Appends one event, copying what it holds.
    pub fn push_event(&mut self, event: &Event) {
        let mut row = wh_event {
            partition: -1,
            leader_epoch: -1,
            offset: WH_OFFSET_INVALID,
            ..wh_event::default()
        };

        match event {
            Event::Records(set) => return self.push_records(set, usize::MAX),
            Event::PartitionEof { topic, partition, offset } => {
                row.kind = WH_EVENT_EOF;
                (row.topic_offset, row.topic_len) = self.push_text(topic);
                (row.partition, row.offset) = (*partition, *offset);
            }
            Event::Assign(list) => {
                row.kind = WH_EVENT_ASSIGN;
                (row.first, row.count) = self.push_list(list);
            }
            Event::Revoke { partitions, lost } => {
                row.kind = WH_EVENT_REVOKE;
                row.flags = if *lost { crate::boundary::WH_FLAG_LOST } else { 0 };
                (row.first, row.count) = self.push_list(partitions);
            }
            Event::Committed { error, offsets } => {
                row.kind = WH_EVENT_COMMITTED;
                (row.first, row.count) = self.push_list(offsets);
                (row.code, row.flags, row.message_offset, row.message_len) =
                    self.push_message(error.as_ref());
            }
            Event::Error(e) => {
                row.kind = WH_EVENT_ERROR;
                if let Some(location) = e.location() {
                    (row.topic_offset, row.topic_len) = self.push_text(&location.topic);
                    (row.partition, row.offset) = (location.partition, location.offset);
                }
                (row.code, row.flags, row.message_offset, row.message_len) =
                    self.push_message(Some(e));
            }
        }

        self.events.push(row);
    }

    /// Appends a share consumer's event. Records carry their delivery in the unused message fields.
    pub fn push_share_event(&mut self, event: ShareEvent) {
        match event {
            ShareEvent::Records(batch) => {
                self.push_records(batch.records(), usize::MAX);
                if let Some(row) = self.events.last_mut() {
                    row.message_offset = batch.id();
                    row.message_len = batch.delivery_count().max(0) as u32;
                }
            }
            ShareEvent::Acknowledged(result) => {
                let mut row = wh_event {
                    kind: WH_EVENT_ACKNOWLEDGE_FAILED,
                    partition: result.partition,
                    leader_epoch: -1,
                    ..wh_event::default()
                };
                (row.topic_offset, row.topic_len) = self.push_text(&result.topic);
                (row.code, row.flags, row.message_offset, row.message_len) =
                    self.push_message(result.error.as_ref());
                for range in result.offsets {
                    let offset = *range.start();
                    self.events.push(wh_event { offset, count: range.count() as u32, ..row });
                }
            }
            ShareEvent::Error(e) => self.push_event(&Event::Error(e)),
        }
    }

    pub fn push_pool_event(&mut self, event: PoolEvent) {
        let mut row = wh_event { partition: -1, leader_epoch: -1, ..wh_event::default() };
        match event {
            PoolEvent::Start(job) => {
                self.push_share_event(ShareEvent::Records(job.batch().clone()));
            }
            PoolEvent::Consumer(event) => self.push_share_event(event),
            PoolEvent::Cancel(job, cause) => {
                (row.topic_offset, row.offset) = (job.batch_id, job.offset);
                (row.code, row.flags, row.message_offset, row.message_len) =
                    self.push_message(Some(&cause));
                self.events.push(wh_event { kind: WH_EVENT_JOB_CANCELLED, ..row });
            }
            PoolEvent::Stopped => self.events.push(wh_event { kind: WH_EVENT_POOL_STOPPED, ..row }),
            _ => {}
        }
    }

    fn push_list(&mut self, list: &[TopicPartitionOffset]) -> (u32, u32) {
        let first = self.partitions.len() as u32;
        for p in list {
            self.push_partition(p);
        }
        (first, list.len() as u32)
    }

    /// Appends borrowed records until the arena reaches `max_bytes`, and the address of their
    /// counter.
    pub fn push_borrowed(&mut self, borrowed: BorrowedBatch, max_bytes: usize) {
        self.push_records(borrowed.records(), max_bytes);
        if let Some(event) = self.events.last_mut() {
            event.message_offset = ptr::from_ref(borrowed.counter()).expose_provenance() as u64;
        }
        self.borrowed.push(borrowed);
    }

    fn push_records(&mut self, set: &RecordSet, max_bytes: usize) {
        let (topic_offset, topic_len) = self.push_text(&set.topic);
        let first = self.records.len();
        self.records.reserve(set.len());
        self.arena.reserve((set.key_bytes() + set.value_bytes()).min(max_bytes));

        for r in set.iter() {
            if self.arena.len() >= max_bytes && self.records.len() > first {
                break;
            }
            let data_offset = self.arena.len() as u64;
            self.arena.extend_from_slice(r.key.unwrap_or_default());
            self.arena.extend_from_slice(r.value.unwrap_or_default());
            let headers_at = self.arena.len();
            let mut header_count = 0;
            if r.header_count() > 0 {
                for (name, value) in r.headers() {
                    header_count += 1;
                    self.push_header(name, value);
                }
            }

            self.records.push(wh_record {
                offset: r.offset,
                timestamp: r.timestamp,
                data_offset,
                key_len: r.key.map_or(-1, |k| k.len() as i32),
                value_len: r.value.map_or(-1, |v| v.len() as i32),
                headers_len: (self.arena.len() - headers_at) as u32,
                header_count,
                timestamp_type: r.timestamp_type as u32,
                reserved: 0,
            });
        }

        let count = self.records.len() - first;
        self.events.push(wh_event {
            kind: WH_EVENT_RECORDS,
            partition: set.partition,
            topic_offset,
            topic_len,
            leader_epoch: set.leader_epoch,
            offset: if set.is_empty() { WH_OFFSET_INVALID } else { set.first_offset() },
            first: first as u32,
            count: count as u32,
            ..wh_event::default()
        });
    }

    #[inline]
    fn push_header(&mut self, name: &str, value: Option<&[u8]>) {
        self.arena.extend_from_slice(&(name.len() as u32).to_ne_bytes());
        self.arena.extend_from_slice(&value.map_or(-1, |v| v.len() as i32).to_ne_bytes());
        self.arena.extend_from_slice(name.as_bytes());
        self.arena.extend_from_slice(value.unwrap_or_default());
    }

    /// Appends a key's events, without their topic and key.
    pub fn push_history(&mut self, events: &[RecordedEvent]) {
        for run in events.chunk_by(|a, b| a.partition == b.partition) {
            self.events.push(wh_event {
                kind: WH_EVENT_RECORDS,
                partition: run[0].partition,
                leader_epoch: -1,
                offset: run[0].offset,
                first: self.records.len() as u32,
                count: run.len() as u32,
                ..wh_event::default()
            });
            run.iter().for_each(|event| self.push_recorded_event(None, event));
        }
    }

    /// Appends a follower's change, as an event with one record.
    pub fn push_change(&mut self, change: &Change) {
        let mut row = wh_event {
            kind: WH_EVENT_KEY_ERASED,
            partition: -1,
            leader_epoch: -1,
            offset: WH_OFFSET_INVALID,
            first: self.records.len() as u32,
            count: 1,
            ..wh_event::default()
        };
        match change {
            Change::Appended { key, event } => {
                (row.kind, row.partition) = (WH_EVENT_RECORDS, event.partition);
                row.offset = event.offset;
                self.push_recorded_event(key.as_deref(), event);
            }
            Change::Erased { key } => {
                self.records.push(wh_record {
                    offset: WH_OFFSET_INVALID,
                    timestamp: -1,
                    data_offset: self.arena.len() as u64,
                    key_len: key.len() as i32,
                    value_len: -1,
                    ..wh_record::default()
                });
                self.arena.extend_from_slice(key);
            }
            _ => unreachable!("every kind of change has an event"),
        }
        self.events.push(row);
    }

    fn push_recorded_event(&mut self, key: Option<&[u8]>, event: &RecordedEvent) {
        let data_offset = self.arena.len() as u64;
        self.arena.extend_from_slice(key.unwrap_or_default());
        self.arena.extend_from_slice(event.value.as_deref().unwrap_or_default());
        let headers_at = self.arena.len();
        event.headers.iter().for_each(|(name, value)| self.push_header(name, value.as_deref()));
        self.records.push(wh_record {
            offset: event.offset,
            timestamp: event.timestamp_ms,
            data_offset,
            key_len: key.map_or(-1, |key| key.len() as i32),
            value_len: event.value.as_ref().map_or(-1, |v| v.len() as i32),
            headers_len: (self.arena.len() - headers_at) as u32,
            header_count: event.headers.len() as u32,
            timestamp_type: event.timestamp_type as u32,
            reserved: 0,
        });
    }

    /// Appends one delivery report.
    pub fn push_report(&mut self, r: &DeliveryReport) {
        let (topic_offset, topic_len) = self.push_text(&r.topic);
        let (code, flags, message_offset, message_len) = self.push_message(r.error.as_ref());
        let first = self.tokens.len() as u32;
        self.tokens.extend_from_slice(&r.tokens);
        self.timestamps.extend(
            r.tokens.iter().enumerate().map(|(i, _)| r.timestamps.get(i).copied().unwrap_or(-1)),
        );
        self.reports.push(wh_report {
            topic_offset,
            topic_len,
            partition: r.partition,
            base_offset: r.base_offset,
            leader_epoch: r.leader_epoch,
            code,
            flags,
            timestamp_type: r.timestamp_type as u32,
            first,
            count: r.tokens.len() as u32,
            message_offset,
            message_len,
            persisted: match r.persisted {
                Persisted::No => 0,
                Persisted::Possibly => 1,
                Persisted::Yes => 2,
            },
            latency_us: r.latency.as_micros() as u64,
            reserved: 0,
        });
    }
}
