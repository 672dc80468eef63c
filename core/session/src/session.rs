//! Runs queries, SHOW and EXPLAIN.

use crate::bounded::StreamsEngine;
use crate::engine::{self, Engine, EngineOptions};
use crate::guard::{Admission, QueryGuard};
use crate::information_schema;
use crate::information_schema::described_type;
use crate::namespace::{AwaitWriters, Namespace, is_file};
use crate::push::PushQuery;
use crate::scope::Scope;
use crate::sink::RowSink;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::chunk::Chunk;
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_expr::{Field, Schema};
use wellhead_sql::syntax::{Parsed, Query, Statement};
use wellhead_sql::system::{Login, System};
use wellhead_sql::with_large_stack_while;
use wellhead_streams::run::Until;
use wellhead_streams_sql::memory::MemoryLimit;
use wellhead_streams_sql::{Catalog, OneOffQuery, QueryResult, Show, execute, one_off_query};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

/// Runs SQL on a cluster's topics. It never changes the cluster.
pub(crate) struct Session {
    pub names: Namespace,
    pub options: SessionOptions,
    /// Started by the first one-off query.
    engine: Option<Box<dyn Engine>>,
}

#[derive(Clone, Default)]
#[non_exhaustive]
pub struct SessionOptions {
    pub memory_limit: Option<MemoryLimit>,
    /// What parsing and planning a script may take, if that is not `memory_limit`.
    #[doc(hidden)]
    pub planning_limit: Option<MemoryLimit>,
    pub cache: Option<bool>,
    /// For the queries that the streams engine runs.
    pub streams_properties: Vec<(String, String)>,
    /// Whether a query with EMIT ends at the current end of its topics.
    pub bounds_push_queries: bool,
    /// Whether dates and intervals stay milliseconds, as in JSON records.
    pub keeps_physical: bool,
    #[doc(hidden)]
    pub guard: Option<QueryGuard>,
    /// With it, scripts have the grammar of PostgreSQL's protocol.
    #[doc(hidden)]
    pub login: Option<Arc<Login>>,
    #[doc(hidden)]
    pub admission: Option<Admission>,
    /// Whether an unreadable record fails a one-off query with `BAD_MSG`, instead of a warning.
    #[doc(hidden)]
    pub refuses_unreadable: bool,
}

impl Session {
    pub fn new(names: Namespace, options: SessionOptions) -> Session {
        Session { names, options, engine: None }
    }

    /// Resolves the names of a statement for a caller who may read this machine's files, unless
    /// the session has a guard.
    pub fn resolve(&self, parsed: &Parsed) -> Result<Scope> {
        let scope = self.resolve_names(parsed)?;
        self.admit(parsed, scope, &mut |topics| self.names.prepare_read(topics))
    }

    /// A copy of a one-off query that can read PostgreSQL's catalog. None if it names no part of
    /// it.
    pub(crate) fn with_system(&self, parsed: &Parsed) -> Result<Option<Parsed>> {
        let Statement::OneOff { query, describes } = &parsed.statement else { return Ok(None) };
        let list = || information_schema::list(&self.names);
        Ok(System::attach(query, self.options.login.as_ref(), list)?.map(|query| Parsed {
            statement: Statement::OneOff { query, describes: *describes },
            text: parsed.text.clone(),
            position: parsed.position,
        }))
    }

    /// The first half of [`Session::resolve`]. It neither waits for a view nor asks the guard.
    pub(crate) fn resolve_names(&self, parsed: &Parsed) -> Result<Scope> {
        if parsed.statement.needs_server() {
            return Ok(Scope::default());
        }
        let reads_files = self.reads_files(parsed);
        self.names.resolve_names(&parsed.statement, &|name| reads_files && is_file(name))
    }

    /// The second half. It fails for a missing name.
    pub(crate) fn admit(
        &self,
        parsed: &Parsed,
        mut scope: Scope,
        await_writers: &mut AwaitWriters<'_>,
    ) -> Result<Scope> {
        if parsed.statement.needs_server() {
            return Ok(scope);
        }
        self.names.await_inputs(&parsed.statement, &mut scope, await_writers)?;
        if let Some(guard) = self.options.guard {
            guard(&self.names, &parsed.statement, &scope)
                .map_err(|e| parsed.position.annotate(&e))?;
        }
        // The engine reports a missing file.
        scope.missing.retain(|(name, _)| !(self.reads_files(parsed) && name.contains('.')));
        scope.complete().map_err(|e| parsed.position.annotate(&e))
    }

    fn reads_files(&self, parsed: &Parsed) -> bool {
        self.options.guard.is_none() && matches!(parsed.statement, Statement::OneOff { .. })
    }

    /// Runs a statement that [`Statement::is_read`], other than the DESCRIBE of a name.
    pub fn read(&mut self, parsed: &Parsed, scope: &Scope, sink: &mut dyn RowSink) -> Result<()> {
        sink.warnings(scope.warnings.clone());
        let outcome = match &parsed.statement {
            Statement::OneOff { query, describes } => {
                self.one_off(&one_off_query(query, *describes)?, scope, sink)
            }
            Statement::Select(query) => self.push(query, scope, sink),
            query @ Statement::Explain(_) => explain(query, scope, sink),
            Statement::Show(what) if *what != Show::Queries => self.show(*what, sink),
            _ => self.forward(parsed, sink),
        };
        outcome.map_err(|e| parsed.position.annotate(&e))
    }

    /// Has the cluster execute a statement.
    fn forward(&self, parsed: &Parsed, sink: &mut dyn RowSink) -> Result<()> {
        let script = std::slice::from_ref(parsed);
        let result = self.names.execute_stored(script, 0, self.names.topics.timeout)?;
        sink.warnings(result.warnings);
        match result.rows {
            Some(rows) => self.deliver(rows, &[], sink),
            None => sink.message(result.message),
        }
    }

    pub(crate) fn deliver(
        &self,
        rows: Chunk,
        types: &[SqlType],
        sink: &mut dyn RowSink,
    ) -> Result<()> {
        sink.set_types(types);
        sink.rows(&printable(rows, types, self.options.keeps_physical)?)
    }

    fn show(&self, what: Show, sink: &mut dyn RowSink) -> Result<()> {
        if what == Show::Topics {
            let rows = self.names.topics.list()?.into_iter().map(|(name, n)| (name, n.to_string()));
            return sink.listing(["topic", "partitions"], rows.collect());
        }
        let (declared, mut cluster) = (self.names.declared.clone(), self.names.cluster_catalog()?);
        declared.entries().for_each(|entry| cluster.forget(&entry.name));
        let mut all = Vec::new();
        for mut catalog in [declared, cluster] {
            if let QueryResult::Rows(rows) = execute(&mut catalog, &Statement::Show(what))?.result {
                all.extend(rows);
            }
        }
        all.sort();
        sink.listing(["name", "what"], all)
    }

    /// A value that cannot be computed fails the query.
    fn one_off(
        &mut self,
        query: &OneOffQuery,
        scope: &Scope,
        sink: &mut dyn RowSink,
    ) -> Result<()> {
        let SessionOptions { keeps_physical, refuses_unreadable, .. } = self.options;
        let admission = self.options.admission.as_ref();
        let _slot = admission.map(|admit| admit(scope, &mut || sink.wants_more())).transpose()?;
        let engine = self.engine()?;
        let catalog = &scope.catalog;
        if query.explains() {
            let explain = || engine.explain(query, catalog);
            let plan = with_large_stack_while(&mut || sink.wants_more(), explain)?;
            return sink.message(plan);
        }
        let start = || engine.execute(query, catalog);
        let mut result = with_large_stack_while(&mut || sink.wants_more(), start)?;
        let (schema, types) = (result.schema(), result.types());
        if query.describes {
            let names = schema.fields().iter().map(|field| field.name.clone());
            let type_name = |ty: &SqlType| described_type(&ty.clone().into());
            let rows = names.zip(types.iter().map(type_name));
            return sink.listing(["column", "type"], rows.collect());
        }
        sink.set_types(&types);
        sink.rows(&printable(Chunk::empty(&schema), &types, keeps_physical)?)?;
        while sink.wants_more() {
            let next = result.next(&mut || sink.wants_more())?;
            if let Some(e) = result.failure() {
                return Err(e);
            }
            if let Some(why) = refuses_unreadable.then(|| result.unreadable()).flatten() {
                return Err(Error::new(Code::BAD_MSG, why));
            }
            let Some(columns) = next else { break };
            let times = vec![0; columns.first().map_or(0, |column| column.len())];
            let chunk = Chunk::new(schema.clone(), columns, times);
            sink.rows(&printable(chunk, &types, keeps_physical)?)?;
        }
        sink.warnings([scope.warnings.clone(), result.warnings()].concat());
        Ok(())
    }

    fn engine(&mut self) -> Result<&dyn Engine> {
        let (topics, &SessionOptions { memory_limit, cache, .. }) =
            (&self.names.topics, &self.options);
        let (client, timeout) = (&topics.properties, topics.timeout);
        let engine = match self.engine.take() {
            Some(engine) => Some(engine),
            None => engine::start(&EngineOptions { client, timeout, memory_limit, cache })?,
        };
        let engine = engine.unwrap_or_else(|| {
            Box::new(StreamsEngine {
                admin: topics.admin.clone(),
                properties: self.streams_properties(),
                timeout,
                has_memory_limit: memory_limit.is_some(),
            })
        });
        Ok(&**self.engine.insert(engine))
    }

    fn streams_properties(&self) -> Vec<(String, String)> {
        [&self.options.streams_properties[..], &self.names.topics.properties].concat()
    }

    /// Starts a query with EMIT, for a caller who polls it.
    pub fn open(&self, select: &Query, catalog: &Catalog) -> Result<PushQuery> {
        let until = if self.options.bounds_push_queries { Until::Now } else { Until::Dropped };
        PushQuery::open(select, catalog, &self.streams_properties(), until, &self.names.topics)
    }

    fn push(&self, select: &Query, scope: &Scope, sink: &mut dyn RowSink) -> Result<()> {
        let mut query = self.open(select, &scope.catalog)?;
        if !self.options.bounds_push_queries {
            sink.set_live(query.is_table());
            sink.set_select_list(query.select_list());
        }
        sink.set_types(query.types());
        let mut next = Some(vec![Chunk::empty(query.schema())]);
        while let Some(chunks) = next.take() {
            for chunk in chunks {
                sink.rows(&printable(chunk, query.types(), self.options.keeps_physical)?)?;
            }
            let own = query.all_warnings().into_iter().map(Notice::from);
            sink.warnings(scope.warnings.iter().cloned().chain(own).collect());
            if sink.wants_more() {
                next = query.next(POLL_INTERVAL, &mut || sink.wants_more())?;
            }
        }
        Ok(())
    }
}

fn explain(statement: &Statement, scope: &Scope, sink: &mut dyn RowSink) -> Result<()> {
    match execute(&mut scope.catalog.clone(), statement)?.result {
        QueryResult::Text(plan) => sink.message(plan),
        _ => unreachable!("EXPLAIN has a text"),
    }
}

/// Converts the columns whose physical values would mislead a reader, such as dates.
pub(crate) fn printable(
    mut chunk: Chunk,
    types: &[SqlType],
    keeps_physical: bool,
) -> Result<Chunk> {
    if keeps_physical || types.iter().all(SqlType::is_physical) {
        return Ok(chunk);
    }
    let mut fields: Vec<Field> = chunk.schema.fields().to_vec();
    for ((field, column), ty) in fields.iter_mut().zip(&mut chunk.columns).zip(types) {
        // An engine may have converted it already.
        if field.ty == ty.physical() {
            (field.ty, *column) = ty.printable(column)?;
        }
    }
    chunk.schema = Schema::new(fields, chunk.schema.key_len())?;
    Ok(chunk)
}
