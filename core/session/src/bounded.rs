//! Runs one-off queries on the streams engine, in a build without DataFusion. It gives the same
//! rows, or an error that names the builds that have it.

use crate::engine::{Engine, MISSING_ENGINE, ResultStream};
use arrow_array::{ArrayRef, UInt64Array};
use arrow_ord::sort::{SortColumn, SortOptions, lexsort_to_indices};
use arrow_select::take::take_arrays;
use sqlparser::ast;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_client::Admin;
use wellhead_expr::chunk::{Chunk, kernel};
use wellhead_expr::expr::{Bound, call, col, lit};
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_expr::{Field, Schema, Type};
use wellhead_streams::run::selection::{SelectionQuery, SourceSelections};
use wellhead_streams::run::{Query, Until};
use wellhead_streams_engine::driver::TestDriver;
use wellhead_streams_engine::dropped::{DropReason, DroppedRecords};
use wellhead_streams_engine::ops::Functions;
use wellhead_streams_sql::{BoundedPlan, Catalog, OneOffQuery};

const POLL_INTERVAL: Duration = Duration::from_millis(100);

pub struct StreamsEngine {
    pub admin: Admin,
    pub properties: Vec<(String, String)>,
    pub timeout: Duration,
    pub has_memory_limit: bool,
}

impl Engine for StreamsEngine {
    fn explain(&self, query: &OneOffQuery, catalog: &Catalog) -> Result<String> {
        let BoundedPlan { plan, past_tables, .. } = plan(query, catalog)?;
        let reads = SourceSelections::of(&plan, &past_tables)?.explain(&self.admin, self.timeout);
        Ok(plan.check()?.explain() + &reads)
    }

    fn execute<'a>(
        &'a self,
        query: &'a OneOffQuery,
        catalog: &Catalog,
    ) -> Result<Box<dyn ResultStream + 'a>> {
        let plan = plan(query, catalog)?;
        let fields = plan.columns.iter().map(|(name, ty, _)| Field::new(name, ty.physical()));
        let schema = Schema::new(fields.collect(), 0)?;
        let input = self.open(&plan)?;
        let has_budget = self.properties.iter().any(|(name, _)| name == "state.max.bytes");
        let warning = (self.has_memory_limit && !has_budget)
            .then(|| format!("a memory limit has no effect without {MISSING_ENGINE}"));
        let warnings = plan.warnings.iter().cloned().chain(warning).collect();
        Ok(Box::new(BoundedRows {
            plan,
            schema,
            input,
            dropped: DroppedRecords::default(),
            warnings,
        }))
    }
}

impl StreamsEngine {
    fn open(&self, bounded: &BoundedPlan) -> Result<Input> {
        let BoundedPlan { plan, node, past_tables, .. } = bounded;
        let StreamsEngine { admin, properties, timeout, .. } = self;
        if !bounded.reads_topics {
            return Ok(Input::Constants);
        }
        let sources = SourceSelections::of(plan, past_tables)?;
        if sources.needs_reader(admin, *timeout) {
            let query = SelectionQuery::open(admin, plan, *node, sources, properties, *timeout)?;
            return Ok(Input::Selection(query.into()));
        }
        let mut query = Query::open(plan, *node, properties, Until::Now, *timeout)?;
        query.filter_before_parsing(plan)?;
        Ok(Input::Scan(query.into()))
    }
}

fn plan(query: &OneOffQuery, catalog: &Catalog) -> Result<BoundedPlan> {
    let needs = |what: &str| {
        Error::sql(SqlState::FeatureNotSupported, format!("{what} needs {MISSING_ENGINE}"))
    };
    if matches!(*query.tree, ast::Statement::Copy { .. }) {
        return Err(needs("COPY"));
    }
    if let Some(file) = query.relations().iter().find(|r| catalog.name_of(&r.name).is_none()) {
        return Err(file.position.annotate(&needs(&format!("the file {}", file.name))));
    }
    catalog.plan_bounded(query, SystemClock::default().wall_ms()).map_err(|e| {
        if e.code == Code::NOT_IMPLEMENTED {
            e.wrapped(Code::INVALID_ARG, format!("{e}. This query needs {MISSING_ENGINE}"))
                .or_state(SqlState::FeatureNotSupported)
        } else if ["random", "uuid", "gen_random_uuid"].iter().any(|f| query.mentions(f) > 0)
            && e.typed_cause() == Some(Cause::UnknownFunction)
        {
            e.reworded(format!("{e}. Even in a one-off query, it needs {MISSING_ENGINE}"))
        } else {
            e
        }
    })
}

enum Input {
    Constants,
    Scan(Box<Query>),
    Selection(Box<SelectionQuery>),
}

struct BoundedRows {
    /// Its offset and limit count down.
    plan: BoundedPlan,
    schema: Arc<Schema>,
    input: Input,
    dropped: DroppedRecords,
    warnings: Vec<String>,
}

impl BoundedRows {
    /// The next rows of the plan's node, and whether they are the last.
    fn read(&mut self, keep_waiting: &mut dyn FnMut() -> bool) -> Result<Option<(Chunk, bool)>> {
        let mut is_whole = !self.plan.order_by.is_empty();
        let rows;
        (rows, self.dropped) = match &mut self.input {
            Input::Constants => {
                let mut driver = TestDriver::new(&self.plan.plan, Functions::default())?;
                driver.advance_wall(0)?;
                is_whole = true;
                (Some(driver.table(self.plan.node)?), driver.dropped_records())
            }
            Input::Selection(query) => {
                let rows = query.read(is_whole, keep_waiting)?;
                self.warnings.extend(query.take_warnings());
                (rows, query.dropped_records())
            }
            Input::Scan(query) if is_whole || query.is_table() => {
                is_whole = true;
                (query.finish(usize::MAX, keep_waiting)?, query.dropped_records())
            }
            Input::Scan(query) => {
                let rows = query.next(POLL_INTERVAL)?.map(|all| Chunk::concat(&all)).transpose()?;
                let rows = rows.map(|rows| rows.unwrap_or_else(|| Chunk::empty(query.schema())));
                (rows, query.dropped_records())
            }
        };
        // DataFusion keeps late rows, and those whose event time is null or before 1970.
        match self.dropped.dropped_by_time() {
            Some(late) => Err(Error::sql(
                SqlState::FeatureNotSupported,
                format!("{late}. This query needs {MISSING_ENGINE}"),
            )),
            None => Ok(rows.map(|rows| (rows, is_whole))),
        }
    }

    /// The result columns, in a stable order.
    fn sorted(&self, rows: &Chunk) -> Result<Vec<ArrayRef>> {
        let evaluate = |e| Bound::new(&e, &rows.schema)?.eval(rows);
        let columns =
            self.plan.columns.iter().map(|(_, ty, f)| evaluate(col(f).cast(ty.physical())));
        let columns = columns.collect::<Result<Vec<_>>>()?;
        if self.plan.order_by.is_empty() {
            return Ok(columns);
        }
        let mut keys = Vec::new();
        for key in &self.plan.order_by {
            let values = evaluate(match key.expr.ty(&rows.schema)? {
                Type::Json => call("json_sort_key", [key.expr.clone()]),
                // Arrow sorts a negative zero before a positive one.
                Type::Float => call("+", [key.expr.clone(), lit(0.0)]),
                _ => key.expr.clone(),
            })?;
            let options = SortOptions { descending: key.descending, nulls_first: key.nulls_first };
            keys.push(SortColumn { values, options: Some(options) });
        }
        let values = Arc::new(UInt64Array::from_iter_values(0..rows.len() as u64));
        keys.push(SortColumn { values, options: None });
        take_arrays(&columns, &lexsort_to_indices(&keys, None).map_err(kernel)?, None)
            .map_err(kernel)
    }
}

impl ResultStream for BoundedRows {
    fn schema(&self) -> Arc<Schema> {
        self.schema.clone()
    }

    fn types(&self) -> Vec<SqlType> {
        self.plan.columns.iter().map(|(_, ty, _)| ty.clone()).collect()
    }

    fn next(&mut self, keep_waiting: &mut dyn FnMut() -> bool) -> Result<Option<Vec<ArrayRef>>> {
        if self.plan.limit == Some(0) {
            return Ok(None);
        }
        let Some((rows, is_last)) = self.read(keep_waiting)? else { return Ok(None) };
        if let Some(violation) = self.dropped.cardinality_violation() {
            return Err(Error::sql(
                SqlState::CardinalityViolation,
                format!(
                    "the query has {}. If only an intermediate result has them, it needs {MISSING_ENGINE}",
                    violation.first.reason
                ),
            ));
        }
        let BoundedPlan { offset, limit, .. } = &mut self.plan;
        let skipped = (rows.len() as u64).min(*offset);
        let taken = (rows.len() as u64 - skipped).min(limit.unwrap_or(u64::MAX));
        *offset -= skipped;
        *limit = if is_last { Some(0) } else { limit.map(|limit| limit - taken) };
        let slice = |column: &ArrayRef| column.slice(skipped as usize, taken as usize);
        Ok(Some(self.sorted(&rows)?.iter().map(slice).collect()))
    }

    fn failure(&self) -> Option<Error> {
        self.dropped.failure()
    }

    fn unreadable(&self) -> Option<String> {
        let mut entries = self.dropped.entries().iter();
        entries.find(|entry| entry.fate == DropReason::Unreadable).map(ToString::to_string)
    }

    fn warnings(&self) -> Vec<Notice> {
        self.dropped
            .entries()
            .iter()
            .map(ToString::to_string)
            .chain(self.warnings.clone())
            .map(Notice::from)
            .collect()
    }
}
