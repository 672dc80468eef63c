//! Topics as DataFusion tables, with filters on partition, offset, time and key pushed down. A
//! stream has all rows, and a table the latest row per key, as of planning time.

use crate::batches::{RowWidth, split};
use crate::errors::external;
use crate::estimates::EstimatedScan;
use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::{DataFusionError, Result};
use datafusion::execution::memory_pool::MemoryConsumer;
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::{
    RecordBatchReceiverStreamBuilder, RecordBatchStreamAdapter,
};
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use futures::{StreamExt, stream};
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, OnceLock, PoisonError};
use wellhead_client::RecordSet;
use wellhead_query::Program;
use wellhead_query::cache::{CachedScan, ChunkReader, ScanCache};
use wellhead_query::decode::{EarlyFilter, RecordDecoder};
use wellhead_query::input::TopicScan;
use wellhead_query::latest::LatestByKey;
use wellhead_query::scan::{Cluster, PartitionRange, Range, Reader, RecordReader, Topic};
use wellhead_query::warnings::QueryWarnings;
use wellhead_streams_plan::SourceKind;
use wellhead_streams_sql::memory::MemoryLimit;

/// The backpressure limit of each reader thread.
const QUEUED_BATCHES_MAX: usize = 2;
/// A scan of fewer records is not sampled for the width of its rows.
const SAMPLED_RECORDS_MIN: i64 = 64;
/// How often the sample polls for records before it gives up.
const SAMPLE_POLLS: usize = 20;

#[derive(Debug)]
pub struct TopicTable {
    cluster: Cluster,
    topic: Arc<Topic>,
    warnings: QueryWarnings,
    range: Range,
    filter: Option<EarlyFilter>,
    schema: SchemaRef,
    memory: MemoryLimit,
    cache: Option<ScanCache>,
    in_order: bool,
    row_bytes: OnceLock<usize>,
}
impl TopicTable {
    pub fn new(
        cluster: Cluster,
        cache: Option<ScanCache>,
        scan: TopicScan,
        schema: SchemaRef,
        program: &Program,
    ) -> TopicTable {
        TopicTable {
            cluster,
            topic: scan.topic,
            warnings: program.warnings.clone(),
            range: scan.range,
            filter: scan.filter,
            schema,
            memory: program.memory,
            cache,
            in_order: program.in_order,
            row_bytes: OnceLock::new(),
        }
    }
}

#[async_trait]
impl TableProvider for TopicTable {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
    fn table_type(&self) -> TableType {
        TableType::Base
    }
    async fn scan(
        &self,
        session: &dyn Session,
        projection: Option<&[usize]>,
        _: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let columns: Vec<usize> =
            projection.map_or_else(|| (0..self.schema.fields().len()).collect(), <[usize]>::to_vec);
        let test = &self.filter;
        let schema = Arc::new(self.schema.project(&columns)?);
        let needs_width = self.row_bytes.get().is_none()
            && schema.fields().iter().any(|f| !f.data_type().is_primitive());

        let (cluster, topic, range) =
            (self.cluster.clone(), self.topic.clone(), self.range.clone());
        // A scan with a limit usually ends within its first fetch.
        let (cache, projection) = (self.cache.clone().filter(|_| limit.is_none()), columns.clone());
        let (warnings, notes) = (self.warnings.for_scan(), self.warnings.clone());
        let planned = tokio::task::spawn_blocking(move || {
            let (id, parts) = cluster.parts(&topic.source, &range, &notes)?;
            let cached =
                CachedScan::plan(cache.as_ref(), &cluster, &topic, (id, &parts), &projection);
            let row_bytes = needs_width.then(|| {
                let known = cached.as_ref().and_then(|scan| scan.row_bytes());
                known.or_else(|| sample_row_bytes(&cluster, &topic, &parts))
            });
            Ok((parts, cached, row_bytes.flatten()))
        });
        let (parts, cached, row_bytes) =
            planned.await.map_err(|e| DataFusionError::External(Box::new(e)))?.map_err(external)?;
        if let Some(bytes) = row_bytes {
            RowWidth::of(session.config()).report(*self.row_bytes.get_or_init(|| bytes));
        }

        let threads = session.config().target_partitions();
        let rows = parts.iter().map(|p| (p.end - p.from) as usize).fold(0, usize::saturating_add);
        let lane = |reads: ReadMode| -> Arc<dyn PartitionStream> {
            Arc::new(TopicPartitionStream {
                cluster: self.cluster.clone(),
                topic: self.topic.clone(),
                columns: columns.clone(),
                test: test.clone(),
                schema: schema.clone(),
                warnings: warnings.clone(),
                reads,
                runs: AtomicUsize::new(0),
                limit,
            })
        };

        let apart = self.in_order || self.topic.source.kind != SourceKind::Stream;
        let lanes: Vec<_> = if let Some(scan) = cached {
            let lane = |chunks| -> Arc<dyn PartitionStream> {
                Arc::new(CachedPartitionStream {
                    scan: scan.clone(),
                    chunks,
                    filter: test.clone(),
                    schema: schema.clone(),
                    warnings: warnings.clone(),
                    memory_bytes: self.memory.bytes() / threads,
                })
            };
            scan.shares(threads, self.in_order).into_iter().map(lane).collect()
        } else if parts.is_empty() || self.topic.source.kind != SourceKind::Stream {
            // A key's rows may be in several partitions.
            vec![lane(ReadMode::Exclusive(parts))]
        } else if apart {
            let mut of: Vec<Vec<PartitionRange>> = vec![Vec::new(); parts.len().min(threads)];
            let lanes = of.len();
            parts.into_iter().enumerate().for_each(|(i, p)| of[i % lanes].push(p));
            of.into_iter().map(|parts| lane(ReadMode::Exclusive(parts))).collect()
        } else {
            let shared = Arc::new(Shared { parts, runs: Mutex::default() });
            (0..threads).map(|_| lane(ReadMode::Shared(shared.clone()))).collect()
        };

        let scan = Arc::new(StreamingTableExec::try_new(schema, lanes, None, None, false, limit)?);
        // A table's offsets say little about its rows.
        if apart || limit.is_some() {
            return Ok(scan);
        }
        let record_bytes = self.row_bytes.get().copied().unwrap_or(0);
        Ok(Arc::new(EstimatedScan::new(scan, rows, record_bytes, session.config())))
    }
}

/// The mean size of the first records of the longest partition. Errors are left to the scan.
fn sample_row_bytes(
    cluster: &Cluster,
    topic: &Arc<Topic>,
    parts: &[PartitionRange],
) -> Option<usize> {
    if parts.iter().map(|p| p.end - p.from).sum::<i64>() < SAMPLED_RECORDS_MIN
        || topic.selection.keys.is_some() && topic.is_selective(cluster, parts)
    {
        return None;
    }
    let longest = parts.iter().max_by_key(|p| p.end - p.from)?;
    let mut polls = 0..SAMPLE_POLLS;
    let set =
        Reader::open(cluster, topic, &[*longest]).ok()?.next(|| polls.next().is_some()).ok()??;
    Some(set.keys().chain(set.values()).flatten().map(<[u8]>::len).sum::<usize>() / set.len())
}

/// One thread's share of a scan.
#[derive(Debug)]
enum ReadMode {
    /// Partitions that only this thread reads, so that their rows stay in order.
    Exclusive(Vec<PartitionRange>),
    /// Any thread takes the next records, so that even one partition is parsed in parallel.
    Shared(Arc<Shared>),
}

/// Partitions that several threads read together.
struct Shared {
    parts: Vec<PartitionRange>,
    /// A plan may run more than once, and each run reads everything.
    runs: Mutex<Vec<Arc<Mutex<Source>>>>,
}
impl std::fmt::Debug for Shared {
    fn fmt(&self, f: &mut std::fmt::Formatter<'_>) -> std::fmt::Result {
        write!(f, "{:?}", self.parts)
    }
}
#[derive(Default)]
enum Source {
    #[default]
    New,
    Open(RecordReader),
    Ended,
}
impl Source {
    fn next(
        &mut self,
        cluster: &Cluster,
        topic: &Arc<Topic>,
        parts: &[PartitionRange],
        warnings: &QueryWarnings,
        keep_waiting: &dyn Fn() -> bool,
    ) -> Result<Option<RecordSet>> {
        if let Source::New = self {
            *self = Source::Open(
                RecordReader::open(cluster, topic, parts, warnings).map_err(external)?,
            );
        }
        let Source::Open(reader) = self else { return Ok(None) };
        let next = reader.next(keep_waiting).map_err(external)?;
        if next.is_none() {
            *self = Source::Ended;
        }
        Ok(next)
    }
}

/// A thread that reads and parses.
#[derive(Debug)]
struct TopicPartitionStream {
    cluster: Cluster,
    topic: Arc<Topic>,
    columns: Vec<usize>,
    test: Option<EarlyFilter>,
    schema: SchemaRef,
    warnings: QueryWarnings,
    reads: ReadMode,
    runs: AtomicUsize,
    limit: Option<usize>,
}
impl TopicPartitionStream {
    /// Where this run's records come from.
    fn source(&self) -> (Vec<PartitionRange>, Arc<Mutex<Source>>) {
        let run = self.runs.fetch_add(1, Ordering::Relaxed);
        match &self.reads {
            ReadMode::Exclusive(parts) => (parts.clone(), Arc::default()),
            ReadMode::Shared(s) => {
                let mut runs = s.runs.lock().unwrap_or_else(PoisonError::into_inner);
                if runs.len() <= run {
                    runs.resize_with(run + 1, Arc::default);
                }
                (s.parts.clone(), runs[run].clone())
            }
        }
    }
}
impl PartitionStream for TopicPartitionStream {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }
    fn execute(&self, ctx: Arc<TaskContext>) -> SendableRecordBatchStream {
        let mut stream =
            RecordBatchReceiverStreamBuilder::new(self.schema.clone(), QUEUED_BATCHES_MAX);
        let (tx, schema) = (stream.tx(), self.schema.clone());
        let batch_rows = ctx.session_config().batch_size();
        let (cluster, topic, limit) = (self.cluster.clone(), self.topic.clone(), self.limit);
        let (parts, source) = self.source();
        let warnings = self.warnings.clone();
        let decoding = RecordDecoder::new(
            &self.topic,
            &self.columns,
            self.test.as_ref(),
            self.warnings.clone(),
        );

        stream.spawn_blocking(move || {
            let mut decoding = decoding.map_err(external)?;
            let next = || {
                let mut source = source.lock().unwrap_or_else(PoisonError::into_inner);
                source.next(&cluster, &topic, &parts, &warnings, &|| !tx.is_closed())
            };
            let send = |batch| {
                split(batch, schema.clone(), batch_rows).all(|part| tx.blocking_send(part).is_ok())
            };

            if topic.source.kind != SourceKind::Stream {
                let held =
                    MemoryConsumer::new(format!("the latest rows of {}", topic.source.topic))
                        .register(&ctx.runtime_env().memory_pool);
                let mut latest = LatestByKey::of(&topic.source);
                while let Some(set) = next()? {
                    let decoded = decoding.decode(&set).map_err(external)?;
                    latest.take(&set, decoded).map_err(external)?;
                    held.try_resize(latest.bytes())?;
                }
                for batch in latest.finish() {
                    if !send(batch.map_err(external)?) {
                        break;
                    }
                }
                return Ok(());
            }

            let mut rows = 0;
            while limit.is_none_or(|n| rows < n)
                && let Some(set) = next()?
            {
                let batch = decoding.decode(&set).map_err(external)?.batch;
                rows += batch.num_rows();
                if !send(batch) {
                    break;
                }
            }
            Ok(())
        });

        stream.build()
    }
}

/// One thread's share of a scan by chunks, which the scan cache may supply or skip.
#[derive(Debug)]
struct CachedPartitionStream {
    scan: Arc<CachedScan>,
    chunks: std::ops::Range<usize>,
    filter: Option<EarlyFilter>,
    schema: SchemaRef,
    warnings: QueryWarnings,
    memory_bytes: usize,
}
impl PartitionStream for CachedPartitionStream {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }
    fn execute(&self, ctx: Arc<TaskContext>) -> SendableRecordBatchStream {
        let (schema, batch_rows) = (self.schema.clone(), ctx.session_config().batch_size());
        let reader = ChunkReader::new(
            &self.scan,
            self.chunks.clone(),
            self.filter.as_ref(),
            self.warnings.clone(),
            self.memory_bytes,
        );
        // The engine's own thread reads the first hits: a handoff costs more than reading a page.
        let mut state = Some(reader);
        let steps = std::iter::from_fn(move || {
            let mut reader = match state.take()? {
                Ok(reader) => reader,
                Err(e) => return Some(stream::iter([Err(external(e))]).boxed()),
            };
            let Some(batch) = reader.next_local() else {
                return (!reader.is_finished())
                    .then(|| read_on_thread(reader, schema.clone(), batch_rows).boxed());
            };
            state = Some(Ok(reader));
            Some(stream::iter(split(batch, schema.clone(), batch_rows)).boxed())
        });
        Box::pin(RecordBatchStreamAdapter::new(self.schema.clone(), stream::iter(steps).flatten()))
    }
}

fn read_on_thread(
    mut reader: ChunkReader,
    schema: SchemaRef,
    batch_rows: usize,
) -> SendableRecordBatchStream {
    let mut stream = RecordBatchReceiverStreamBuilder::new(schema.clone(), QUEUED_BATCHES_MAX);
    let tx = stream.tx();
    stream.spawn_blocking(move || {
        while let Some(batch) = reader.next(&|| !tx.is_closed()).map_err(external)? {
            if !split(batch, schema.clone(), batch_rows).all(|part| tx.blocking_send(part).is_ok())
            {
                break;
            }
        }
        Ok(())
    });
    stream.build()
}
