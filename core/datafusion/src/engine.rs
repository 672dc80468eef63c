//! Runs one-off queries in DataFusion, with Wellhead's tables, functions and types.
//!
//! Results are streamed. Only sorts, groups and joins buffer rows, within the memory limit. The
//! engine is created for the first query.

use crate::batches::RowWidth;
use crate::errors::user_error;
use crate::estimates::LongestScan;
use crate::execution::Execution;
use crate::files::{FileTable, parquet_table};
use crate::functions;
use crate::table::TopicTable;
use datafusion::arrow::array::ArrayRef;
use datafusion::catalog::TableProvider;
use datafusion::execution::memory_pool::FairSpillPool;
use datafusion::execution::runtime_env::{RuntimeEnv, RuntimeEnvBuilder};
use datafusion::physical_plan::{ExecutionPlan, displayable, execute_stream};
use datafusion::prelude::{SessionConfig, SessionContext};
use std::sync::Arc;
use std::task::Poll;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Schema;
use wellhead_query::cache::ScanCache;
use wellhead_query::export::ResultSink;
use wellhead_query::input::InputSource;
use wellhead_query::output::SqlType;
use wellhead_query::scan::Cluster;
use wellhead_query::warnings::QueryWarnings;
use wellhead_query::{Program, Request};
use wellhead_streams_sql::memory::{MemoryLimit, rlimit_bytes};
use wellhead_streams_sql::{Catalog, OneOffQuery};

/// The stack of a thread that plans: virtual memory, of which a plain query touches little. An
/// unoptimized parser takes over 200 KB for each level of the generated SQL.
const STACK_BYTES: usize = if cfg!(debug_assertions) { 512 << 20 } else { 64 << 20 };
const STACK_BYTES_MIN: usize = 8 << 20;
const CANCEL_POLL_INTERVAL: Duration = Duration::from_millis(100);
/// Spill files that are merged at once. An unbounded merge takes the whole pool, and starves the
/// operator or Parquet writer that consumes its rows.
const MERGE_FAN_IN: usize = 8;

pub struct Engine {
    runtime: tokio::runtime::Runtime,
    cluster: Cluster,
    env: Arc<RuntimeEnv>,
    memory: MemoryLimit,
    cache: Option<ScanCache>,
}

/// The streamed result of a query.
pub struct QueryResult {
    execution: Execution,
    sink: ResultSink,
    warnings: QueryWarnings,
    memory: MemoryLimit,
}

impl Engine {
    /// `properties` are librdkafka's names for the connection to the brokers that topics are read
    /// from. The memory limit is `WELLHEAD_SQL_MEMORY_LIMIT`, or part of what the process may use.
    pub fn new(properties: &[(String, String)], timeout: Duration) -> Result<Engine> {
        Engine::with_memory_limit(properties, timeout, MemoryLimit::detect()?.bytes())
    }

    /// Like [`Engine::new`], with a limit that its concurrent queries share. Sorts and groups spill
    /// to disk beyond it; a join that exceeds it fails.
    pub fn with_memory_limit(
        properties: &[(String, String)],
        timeout: Duration,
        bytes: usize,
    ) -> Result<Engine> {
        let memory = MemoryLimit::new(bytes)?;
        let no = |e: &dyn std::fmt::Display| {
            Error::new(Code::CRIT_SYS_RESOURCE, format!("the query engine cannot start: {e}"))
        };
        let threads = memory.partitions();
        // Stacks count against an rlimit in full, also those of threads that read and spill.
        let stack_bytes = rlimit_bytes("/".as_ref())
            .map_or(STACK_BYTES, |left| (left / 64 / threads).clamp(STACK_BYTES_MIN, STACK_BYTES));
        let mut runtime = tokio::runtime::Builder::new_multi_thread();
        // Plans are walked recursively, and a long chain of ANDs is a deep tree.
        runtime
            .worker_threads(threads)
            .thread_stack_size(stack_bytes)
            .thread_name("wellhead-sql")
            .enable_all();
        let env = RuntimeEnvBuilder::new()
            .with_memory_pool(Arc::new(FairSpillPool::new(bytes)))
            .with_max_spill_merge_fan_in(MERGE_FAN_IN)
            .build_arc();
        Ok(Engine {
            runtime: runtime.build().map_err(|e| no(&e))?,
            cluster: Cluster::new(properties, timeout)?,
            env: env.map_err(|e| no(&e))?,
            memory,
            cache: ScanCache::detect(None, properties)?,
        })
    }

    /// Replaces the scan cache, which defaults to [`ScanCache::detect`]. `None` turns it off.
    pub fn with_cache(self, cache: Option<ScanCache>) -> Engine {
        Engine { cache, ..self }
    }

    /// Starts a query. `catalog` declares the topics' columns.
    pub fn execute(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<QueryResult> {
        let (program, context) = self.prepare(q, catalog)?;
        let (sql, memory) = (program.sql.clone(), self.memory);
        let stream = self.run(q, async move {
            execute_stream(physical_plan(&context, &sql, memory).await?, context.task_ctx())
        })?;
        let sink = ResultSink::new(&program, &stream.schema())?;
        let execution = Execution::start(&self.runtime, stream, program.cancellation);
        Ok(QueryResult { execution, sink, warnings: program.warnings, memory })
    }

    /// The physical plan as text.
    pub fn explain(&self, q: &OneOffQuery, catalog: &Catalog) -> Result<String> {
        let (program, context) = self.prepare(q, catalog)?;
        let reads = program.inputs.iter().filter_map(|input| match &input.source {
            InputSource::Topic(scan) => Some(scan.topic.explain(&self.cluster)),
            _ => None,
        });
        let reads: String = reads.collect();
        self.run(q, async move {
            let plan = physical_plan(&context, &program.sql, program.memory).await?;
            Ok(program.explain(&displayable(plan.as_ref()).indent(false).to_string()) + &reads)
        })
    }

    fn prepare(&self, query: &OneOffQuery, catalog: &Catalog) -> Result<(Program, SessionContext)> {
        let memory = self.memory;
        let program = Program::new(&Request { query, catalog, memory })?;
        let context = self.context(&program).map_err(|e| user_error(&e, query, memory))?;
        Ok((program, context))
    }

    fn context(&self, program: &Program) -> datafusion::common::Result<SessionContext> {
        let mut config = SessionConfig::new()
            .with_extension(Arc::new(RowWidth::default()))
            .with_extension(Arc::new(LongestScan::default()));
        for (name, value) in program.settings() {
            config.options_mut().set(name, &value)?;
        }
        RowWidth::of(&config).report(program.row_bytes);
        let context = SessionContext::new_with_config_rt(config, self.env.clone());
        if let Some(rule) = program.disabled_rule {
            context.remove_optimizer_rule(rule);
        }
        for input in &program.inputs {
            let (schema, warnings) = (input.schema.clone(), program.warnings.clone());
            let table: Arc<dyn TableProvider> = match input.source.clone() {
                InputSource::Topic(scan) => {
                    let (cluster, cache) = (self.cluster.clone(), self.cache.clone());
                    Arc::new(TopicTable::new(cluster, cache, scan, schema, program))
                }
                InputSource::Files(files) => Arc::new(FileTable { files, schema, warnings }),
                InputSource::Parquet(paths) => Arc::new(parquet_table(&context, &paths, schema)?),
            };
            context.register_table(&input.table, table)?;
        }
        for function in &program.functions {
            functions::register(&context, function.clone(), program.warnings.clone());
        }
        Ok(context)
    }

    /// Planning recurses, so it runs on one of the runtime's large stacks.
    fn run<T: Send + 'static>(
        &self,
        q: &OneOffQuery,
        task: impl Future<Output = datafusion::common::Result<T>> + Send + 'static,
    ) -> Result<T> {
        self.runtime
            .block_on(self.runtime.spawn(task))
            .map_err(|e| Error::new(Code::FAIL, format!("the query failed: {e}")))?
            .map_err(|e| user_error(&e, q, self.memory))
    }
}

/// Plans a second time if the sources report rows that are too wide for the default batch size.
async fn physical_plan(
    context: &SessionContext,
    sql: &str,
    memory: MemoryLimit,
) -> datafusion::common::Result<Arc<dyn ExecutionPlan>> {
    let state = context.state();
    let initial = memory.settings(RowWidth::of(state.config()).bytes());
    let plan = &state.create_logical_plan(sql).await?;
    let physical = state.create_physical_plan(plan).await?;
    let settings = memory.settings(RowWidth::of(state.config()).bytes());
    if settings == initial {
        return Ok(physical);
    }
    for (name, value) in settings {
        context.state_ref().write().config_mut().options_mut().set(name, &value.to_string())?;
    }
    context.state().create_physical_plan(plan).await
}

impl QueryResult {
    pub fn schema(&self) -> &Arc<Schema> {
        &self.sink.output.schema
    }
    /// The SQL type of each column.
    #[doc(hidden)]
    pub fn types(&self) -> &[SqlType] {
        &self.sink.output.types
    }
    /// The next batch, or `None` at the end. `keep_waiting` is polled meanwhile, and false cancels
    /// the query.
    pub fn next(
        &mut self,
        q: &OneOffQuery,
        mut keep_waiting: impl FnMut() -> bool,
    ) -> Result<Option<Vec<ArrayRef>>> {
        loop {
            match self.execution.poll(CANCEL_POLL_INTERVAL) {
                Poll::Ready(None) => return self.sink.finish(),
                Poll::Ready(Some(Ok(batch))) => {
                    let rows = self.sink.push(&batch)?;
                    if rows.is_some() || !keep_waiting() {
                        return Ok(rows);
                    }
                }
                Poll::Ready(Some(Err(e))) => {
                    self.sink.abort();
                    return Err(user_error(&e, q, self.memory));
                }
                Poll::Pending if !keep_waiting() => return Ok(None),
                Poll::Pending => {}
            }
        }
    }
    /// Unreadable rows and other warnings. They are complete after the last batch.
    pub fn warnings(&self) -> &QueryWarnings {
        &self.warnings
    }
}
