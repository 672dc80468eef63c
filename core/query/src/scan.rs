//! Reads a topic up to its end offsets at the start of the scan. Calls block on the broker. This
//! module is independent of the SQL engine; `decode` parses the records.

use crate::cache::TimeCondition;
use crate::warnings::QueryWarnings;
use arrow_array::ArrayRef;
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use arrow_schema::{self, SchemaRef};
use std::collections::{HashMap, VecDeque};
use std::sync::{Arc, OnceLock};
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_client::admin::{OffsetSpec, RangeDigest};
use wellhead_client::bounded_read::{EarlyEof, RangeReader, await_open_transactions};
use wellhead_client::{Admin, Consumer, RecordSet, TopicPartition};
use wellhead_expr::expr::PSEUDO;
use wellhead_expr::{Field, Type, headers};
use wellhead_streams::run::selection::{Selection, SelectionReader, partition_ranges};
use wellhead_streams_plan::{Source, SourceKind};

/// Properties that the user cannot override: no commits, and only committed transactions.
const CONSUMER_OVERRIDES: [(&str, &str); 5] = [
    ("enable.auto.commit", "false"),
    ("auto.offset.reset", "earliest"),
    ("enable.partition.eof", "true"),
    ("isolation.level", "read_committed"),
    ("allow.auto.create.topics", "false"),
];
/// The default prefetch is small, since parsing is slower than fetching.
const PREFETCH_DEFAULT: (&str, &str) = ("queued.max.messages.kbytes", "16384");
/// The most records that are decoded in one piece.
const ROWS_MAX: usize = 16_384;

/// A topic and its columns: the declared key and value columns, then the metadata columns.
#[derive(Clone, Debug)]
pub struct Topic {
    pub source: Source,
    pub selection: Selection,
    /// A scan may leave out the rows that fail one of these.
    pub(crate) time_conditions: Vec<TimeCondition>,
    is_selective: OnceLock<bool>,
    fields: Vec<Field>,
    declared: usize,
}
impl Topic {
    pub fn new(source: Source) -> Topic {
        let mut fields = [source.key.clone(), source.fields.clone()].concat();
        let declared = fields.len();
        // A declared column hides one of that name.
        let more: Vec<Field> = PSEUDO
            .into_iter()
            .chain([(headers::COLUMN, Type::Json)])
            .filter(|(n, _)| !fields.iter().any(|f| f.name == *n))
            .map(|(n, t)| Field::new(n, t))
            .collect();
        fields.extend(more);
        let (selection, time_conditions, is_selective) = Default::default();
        Topic { source, selection, time_conditions, is_selective, fields, declared }
    }
    /// Whether it is read as of a time or through its key index. Blocks on a broker once.
    pub fn is_selective(&self, cluster: &Cluster, parts: &[PartitionRange]) -> bool {
        let tp = TopicPartition::new(&*self.source.topic, parts.first().map_or(0, |p| p.partition));
        *self
            .is_selective
            .get_or_init(|| self.selection.needs_reader(&cluster.admin, &tp, cluster.timeout))
    }
    /// Its line in EXPLAIN, which may be empty. Blocks on a broker.
    pub fn explain(&self, cluster: &Cluster) -> String {
        self.selection.explain(&cluster.admin, &self.source.topic, cluster.timeout)
    }
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }
    /// How many of the columns were declared; they are the first.
    pub fn declared(&self) -> usize {
        self.declared
    }
    pub fn find(&self, name: &str) -> Option<usize> {
        self.fields.iter().position(|f| f.name == name)
    }
    /// Whether it is a timestamp, or the integer that is declared as the event time.
    pub(crate) fn is_time(&self, column: usize) -> bool {
        let Field { name, ty } = &self.fields[column];
        *ty == Type::Timestamp || *ty == Type::Int && self.source.time.as_ref() == Some(name)
    }
    /// Whether a filter on this column can skip a record before its value is parsed. In a table,
    /// skipping the latest row must not expose an older one, so only columns shared by all rows of
    /// a key qualify.
    pub fn is_known_before_parsing(&self, column: usize) -> bool {
        let of_stream = self.source.kind == SourceKind::Stream;
        match self.fields[column].name.as_str() {
            _ if column < self.source.key.len() => true,
            _ if column < self.declared => false,
            "_timestamp" => of_stream && self.source.time.is_none(),
            "_offset" | "_partition" | headers::COLUMN => of_stream,
            _ => true,
        }
    }
}

/// Which of a topic's records are read.
#[derive(Clone, Debug, PartialEq, Eq)]
pub struct Range {
    /// None: all.
    pub partitions: Option<Vec<i32>>,
    /// The start offset and the exclusive end offset.
    pub offsets: (i64, i64),
    /// Records with an older record timestamp may be skipped.
    pub since_ms: Option<i64>,
}
impl Default for Range {
    fn default() -> Range {
        Range { partitions: None, offsets: (0, i64::MAX), since_ms: None }
    }
}

/// The offset range `from..end` to read from a partition.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct PartitionRange {
    pub partition: i32,
    pub from: i64,
    pub end: i64,
}

/// A connection to the cluster that holds the topics.
#[derive(Clone)]
pub struct Cluster {
    properties: Vec<(String, String)>,
    pub(crate) admin: Admin,
    pub(crate) timeout: Duration,
}
impl std::fmt::Debug for Cluster {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        f.write_str("Cluster")
    }
}
impl Cluster {
    /// `properties` are librdkafka's names for the connection.
    pub fn new(properties: &[(String, String)], timeout: Duration) -> Result<Cluster> {
        let ours = |k: &str| k == "group.id" || CONSUMER_OVERRIDES.iter().any(|(o, _)| *o == k);
        let given = properties.iter().filter(|(k, _)| !ours(k)).cloned();
        let waits = Some(PREFETCH_DEFAULT).filter(|(w, _)| !properties.iter().any(|(k, _)| k == w));
        let set =
            CONSUMER_OVERRIDES.into_iter().chain(waits).map(|(k, v)| (k.to_owned(), v.to_owned()));
        let properties = wellhead_client::resolve_paths(given.chain(set));
        Ok(Cluster { admin: Admin::new(properties.iter().cloned())?, properties, timeout })
    }
    pub(crate) fn may_fetch_from_followers(&self) -> bool {
        self.properties.iter().any(|(name, value)| name == "client.rack" && !value.is_empty())
    }
    pub(crate) fn digests(
        &self,
        topic: &str,
        ranges: &[PartitionRange],
    ) -> Result<Vec<Result<RangeDigest>>> {
        let ranges = ranges.iter().map(|r| (r.partition, r.from..r.end)).collect();
        self.admin.range_digests(topic, ranges, self.timeout)
    }
    /// The topic's id and current offset ranges. Blocks until the brokers respond. Records behind
    /// an open transaction cause a warning, or an error if the source is strict.
    pub fn parts(
        &self,
        source: &Source,
        range: &Range,
        warnings: &QueryWarnings,
    ) -> Result<(TopicId, Vec<PartitionRange>)> {
        let topic = source.topic.as_str();
        let meta = self.admin.metadata(Some(topic), self.timeout)?;
        let Some(t) = meta.topics.into_iter().find(|t| *t.name == *topic) else {
            return Err(Error::new(
                Code::UNKNOWN_TOPIC_OR_PART,
                format!("the topic {topic} does not exist"),
            ));
        };
        if let Some(e) = t.error {
            return Err(Error::new(
                e.code,
                format!("the topic {topic} is not available: {}", e.message()),
            ));
        }

        let wanted = |p: &i32| range.partitions.as_ref().is_none_or(|w| w.contains(p));
        let partitions: Vec<i32> = t.partitions.iter().map(|p| p.id).filter(wanted).collect();
        let tps: Vec<_> = partitions.iter().map(|p| TopicPartition::new(topic, *p)).collect();
        let list = |which: OffsetSpec, committed: bool| -> Result<Vec<i64>> {
            let specs: Vec<_> = tps.iter().map(|tp| (tp.clone(), which)).collect();
            self.admin
                .list_offsets(&specs, committed, self.timeout)?
                .into_iter()
                .map(|(_, r)| Ok(r?.offset.min(range.offsets.1)))
                .collect()
        };
        if partitions.is_empty() {
            return Ok((t.id, Vec::new()));
        }

        let ends = |committed| list(OffsetSpec::Latest, committed);
        if let Some(warning) = await_open_transactions(&tps, &ends, source.strict, self.timeout)? {
            warnings.note(warning);
        }

        let ask = |which| list(which, true);
        let (first, end) = (ask(OffsetSpec::Earliest)?, ask(OffsetSpec::Latest)?);
        let since = range.since_ms.map(|ms| ask(OffsetSpec::Timestamp(ms.max(0)))).transpose()?;
        let part = |(i, partition): (usize, i32)| {
            // No record is that late: there is none to read.
            let since = since.as_ref().map_or(0, |s| if s[i] < 0 { i64::MAX } else { s[i] });
            let (from, to) = range.offsets;
            PartitionRange { partition, from: first[i].max(from).max(since), end: end[i].min(to) }
        };
        let parts = partitions.into_iter().enumerate().map(part);
        Ok((t.id, parts.filter(|p| p.from < p.end).collect()))
    }
}

/// Reads the selected records of a topic.
pub enum RecordReader {
    Empty,
    Scan(Box<Reader>),
    Selection(Box<SelectionReader>, VecDeque<RecordSet>, QueryWarnings),
}
impl RecordReader {
    pub fn open(
        cluster: &Cluster,
        topic: &Arc<Topic>,
        parts: &[PartitionRange],
        warnings: &QueryWarnings,
    ) -> Result<RecordReader> {
        let (Cluster { admin, timeout, .. }, name) = (cluster, topic.source.topic.as_str());
        let ranges = if topic.selection.as_of_ms.is_some() {
            // `parts` lacks the partitions that retention has emptied.
            partition_ranges(admin, name, *timeout)?
        } else if parts.is_empty() {
            return Ok(RecordReader::Empty);
        } else if topic.is_selective(cluster, parts) {
            parts.iter().map(|p| (TopicPartition::new(name, p.partition), p.from..p.end)).collect()
        } else {
            return Ok(RecordReader::Scan(Reader::open(cluster, topic, parts)?.into()));
        };
        let reader =
            SelectionReader::new(admin, &topic.source, &topic.selection, ranges, *timeout)?;
        Ok(RecordReader::Selection(reader.into(), VecDeque::new(), warnings.clone()))
    }
    /// See [`Reader::next`].
    pub fn next(&mut self, keep_waiting: &dyn Fn() -> bool) -> Result<Option<RecordSet>> {
        match self {
            RecordReader::Empty => Ok(None),
            RecordReader::Scan(reader) => reader.next(keep_waiting),
            RecordReader::Selection(reader, ready, warnings) => {
                while ready.is_empty()
                    && keep_waiting()
                    && let Some((_, sets, _)) = reader.next_page()?
                {
                    ready.extend(sets);
                }
                if let Some(warning) = reader.take_warning() {
                    warnings.note(warning);
                }
                Ok(ready.pop_front())
            }
        }
    }
}

/// Reads some partitions of a topic, in the order in which their records come.
pub struct Reader {
    topic: Arc<Topic>,
    ranges: RangeReader,
    ready: VecDeque<RecordSet>,
}
impl Reader {
    pub fn open(cluster: &Cluster, topic: &Arc<Topic>, parts: &[PartitionRange]) -> Result<Reader> {
        let consumer = Consumer::new(cluster.properties.iter().cloned())?;
        let mut reader = Reader {
            topic: topic.clone(),
            ranges: RangeReader::new(consumer, EarlyEof::Stop, Duration::MAX),
            ready: VecDeque::new(),
        };
        reader.assign(parts)?;
        Ok(reader)
    }
    /// Replaces the ranges to read.
    pub(crate) fn assign(&mut self, parts: &[PartitionRange]) -> Result<()> {
        let name: Arc<str> = self.topic.source.topic.as_str().into();
        let range =
            |p: &PartitionRange| (TopicPartition::new(name.clone(), p.partition), p.from..p.end);
        self.ready.clear();
        self.ranges.assign(parts.iter().map(range).collect())
    }
    /// Distinguishes the end of the ranges from a cancellation.
    pub(crate) fn is_finished(&self) -> bool {
        self.ranges.is_finished() && self.ready.is_empty()
    }
    /// The next records, or `None` at the end. `keep_waiting` is polled meanwhile, and false
    /// cancels the scan.
    pub fn next(&mut self, mut keep_waiting: impl FnMut() -> bool) -> Result<Option<RecordSet>> {
        loop {
            if let Some(mut set) = self.ready.pop_front() {
                if set.len() > ROWS_MAX {
                    self.ready.push_front(set.slice(ROWS_MAX..set.len()));
                    set = set.slice(0..ROWS_MAX);
                }
                return Ok(Some(set));
            }
            if self.ranges.is_finished() || !keep_waiting() {
                return Ok(None);
            }

            self.ready.extend(self.ranges.poll(50_000)?);
            for e in self.ranges.retried_errors() {
                tracing::warn!("{}: {}", self.topic.source.topic, e.message());
            }
        }
    }
}

/// The Arrow schema of the fields. JSON is text, marked as JSON.
pub fn schema<'a>(fields: impl Iterator<Item = &'a Field>) -> SchemaRef {
    Arc::new(arrow_schema::Schema::new(fields.map(arrow_field).collect::<Vec<_>>()))
}
/// The metadata by which Arrow's libraries know JSON in a column of text.
pub const EXTENSION: &str = "ARROW:extension:name";
pub const JSON: &str = "arrow.json";
pub fn arrow_field(f: &Field) -> arrow_schema::Field {
    let field = arrow_schema::Field::new(&f.name, f.ty.arrow(), true);
    if f.ty == Type::Json {
        field.with_metadata(HashMap::from([(EXTENSION.to_owned(), JSON.to_owned())]))
    } else {
        field
    }
}

/// Normalizes zeros and NaNs, since engines compare and group floats by their bits.
pub fn normal(c: &ArrayRef) -> ArrayRef {
    let Some(floats) = c.as_primitive_opt::<Float64Type>() else { return c.clone() };
    let odd = |x: &f64| x.is_nan() || x.to_bits() == (-0.0f64).to_bits();
    if !floats.values().iter().any(odd) {
        return c.clone();
    }
    Arc::new(floats.unary::<_, Float64Type>(|x| if x.is_nan() { f64::NAN } else { x + 0.0 }))
}
