//! Runs a read-only script: declarations, then one statement with a result.

use super::{QUERY_MEMORY_BYTES, RowSink, sandbox};
use crate::api::Request;
use crate::session::{TIMEOUT, with};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_streams::plan::NodeOp;
use wellhead_streams::run::{Query, Until};
use wellhead_streams::sql::stored::{Command, ScriptStatement};
use wellhead_streams::sql::{self, Catalog, OneOffQuery, QueryResult, Show, Statement};
use wellhead_streams::{Chunk, Plan};

/// `until` applies to a query with EMIT.
pub fn run(request: &Request<'_>, text: &str, until: Until, sink: &mut dyn RowSink) -> Result<()> {
    let statements = sandbox::parse(text)?;
    let mut script = Script { request, catalog: stored_catalog(request)?, sink };
    for (i, statement) in statements.iter().enumerate() {
        let outcome = if !is_read(statement) {
            script.declare(statement)
        } else if i + 1 == statements.len() {
            script.read(statement, until)
        } else {
            Err(Error::invalid_arg("a query must be last: select the statements to run"))
        };
        outcome.map_err(|e| statement.position.annotate(&e))?;
    }
    // A cancelled query ends like a complete one.
    request.check_active()
}

/// The cluster's streams and tables. Apache Kafka has none.
pub fn stored_catalog(request: &Request<'_>) -> Result<Catalog> {
    let registry = request.session.registry.as_ref().map(|registry| registry.alias());
    // Never the cluster's default: its client may have the credentials of a node in this process.
    let mut catalog = match request.session.queries.catalog(registry.or(Some("")), TIMEOUT) {
        Err(e) if e.code == Code::UNSUPPORTED_FEATURE => Catalog::new(),
        catalog => catalog?,
    };
    catalog.registry = registry.map(str::to_owned);
    Ok(catalog)
}

pub fn is_read(statement: &ScriptStatement) -> bool {
    use Statement::{Ask, Describe, Explain, Select, Show};
    matches!(
        statement.command,
        Command::Standard(Ask(_) | Select(_) | Explain(_) | Show(_) | Describe(_))
            | Command::ShowSinks
            | Command::Explain(_)
            | Command::DryRun(_)
    )
}

struct Script<'a> {
    request: &'a Request<'a>,
    catalog: Catalog,
    sink: &'a mut dyn RowSink,
}

impl Script<'_> {
    fn declare(&mut self, statement: &ScriptStatement) -> Result<()> {
        let is_declaration = |statement: &&Statement| match statement {
            Statement::Replace(inner) => matches!(**inner, Statement::Create { .. }),
            other => matches!(other, Statement::Create { .. }),
        };
        let Some(declaration) = statement.standard().filter(is_declaration) else {
            let remedy = if self.request.options().write {
                "so use \"Apply to cluster\""
            } else {
                "but this console is read-only"
            };
            return Err(Error::invalid_arg(format!(
                "this statement changes the cluster, {remedy}"
            )));
        };
        self.catalog.execute(&mut Plan::default(), declaration)?;
        self.sink.message("The declarations are valid. Add a SELECT to use them.".to_owned());
        Ok(())
    }

    fn read(&mut self, statement: &ScriptStatement, until: Until) -> Result<()> {
        self.sink.message(String::new());
        match statement.standard() {
            Some(Statement::Ask(query)) => self.one_off(query),
            Some(Statement::Select(query)) => self.continuous(query, until),
            Some(local @ (Statement::Explain(_) | Statement::Describe(_))) => self.describe(local),
            Some(Statement::Show(Show::Topics)) => {
                let topics = self.request.admin().metadata(None, TIMEOUT)?.topics;
                let mut names: Vec<_> = topics.iter().map(|topic| &*topic.name).collect();
                names.sort_unstable();
                self.sink.message(names.join("\n"));
                Ok(())
            }
            _ => {
                let result = self.request.session.queries.execute_statement(statement, TIMEOUT)?;
                self.sink.message(result.message);
                result.rows.map_or(Ok(()), |rows| self.sink.rows(&rows))
            }
        }
    }

    fn describe(&mut self, statement: &Statement) -> Result<()> {
        match self.catalog.execute(&mut Plan::default(), statement)? {
            QueryResult::Text(text) => self.sink.message(text),
            QueryResult::Rows(rows) => {
                let lines: Vec<_> = rows.iter().map(|(name, ty)| format!("{name} {ty}")).collect();
                self.sink.message(lines.join("\n"));
            }
            _ => {}
        }
        Ok(())
    }

    fn one_off(&mut self, query: &OneOffQuery) -> Result<()> {
        let request = self.request;
        for topic in sandbox::check_query(query, &self.catalog)? {
            request.check_readable(&topic)?;
        }
        let engine = request.options().engine;
        if let Some(warnings) =
            engine(&request.session.properties, query, &self.catalog, self.sink)?
        {
            warnings.into_iter().for_each(|warning| request.warn(warning));
            return Ok(());
        }
        match sql::parse_one(&query.text) {
            Ok(Statement::Select(basic)) if basic.is_basic() => {
                request.warn(
                    "The streams engine ran this query, so joins and windows follow event time. \
                     The Python package's extra `sql` adds standard SQL"
                        .to_owned(),
                );
                self.continuous(&basic, Until::Now)
            }
            Ok(explain @ Statement::Explain(_)) => self.describe(&explain),
            _ => Err(Error::invalid_arg(
                "this query needs DataFusion, the Python package's extra `sql`. A query with EMIT \
                 CHANGES runs without it",
            )),
        }
    }

    fn continuous(&mut self, query: &sql::Query, until: Until) -> Result<()> {
        let (request, sink, mut plan) = (self.request, &mut *self.sink, Plan::default());
        let mut remaining = query.limit.and_then(|n| n.try_into().ok()).unwrap_or(usize::MAX);
        let select = Statement::Select(sql::Query { limit: None, ..query.clone() });
        let QueryResult::Query(node) = self.catalog.execute(&mut plan, &select)? else {
            return Ok(());
        };
        for node in &plan.nodes {
            if let NodeOp::Source(source) = &node.op {
                request.check_readable(&source.topic)?;
            }
        }
        let limit = QUERY_MEMORY_BYTES.to_string();
        let properties = with(&request.session.properties, &[("state.max.bytes", &limit)]);
        let mut query = Query::open(&plan, node, &properties, until, TIMEOUT)?;
        if until == Until::Dropped {
            sink.set_live(query.is_table());
        }
        sink.rows(&Chunk::empty(query.schema()))?;
        if until == Until::Now && query.is_table() {
            // A table's rows are final only at the end.
            let rows = query.finish(remaining, || sink.wants_more())?;
            rows.map_or(Ok(()), |rows| sink.rows(&rows))?;
            remaining = 0;
        }
        let report_dropped = |query: &Query| {
            let dropped = query.dropped_records();
            dropped.entries().iter().map(ToString::to_string).collect::<Vec<_>>().join("\n")
        };
        while remaining > 0
            && sink.wants_more()
            && let Some(chunks) = query.next(Duration::from_millis(100))?
        {
            for chunk in chunks {
                let rows = chunk.len().min(remaining);
                sink.rows(&chunk.slice(0, rows))?;
                remaining -= rows;
            }
            sink.message(report_dropped(&query));
        }
        sink.message(report_dropped(&query));
        Ok(())
    }
}
