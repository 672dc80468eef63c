//! The Rust DSL, which builds a plan by method calls. See docs/reference/operators.md.
//!
//! Expressions are `Expr` values or SQL text. Errors are deferred: [`Builder::plan`] returns the
//! first one.
//!
//! ```no_run
//! # mod wellhead_streams {
//! #     pub use {wellhead_expr::types::Type, wellhead_streams_plan as plan};
//! #     pub use wellhead_streams_sql::build;
//! # }
//! use wellhead_streams::build::{Builder, Source, count, hop, sum};
//! use wellhead_streams::{Type, plan::Emit};
//! use std::time::Duration;
//!
//! let b = Builder::new();
//! let columns = [("auction", Type::Int), ("price", Type::Float), ("ts", Type::Timestamp)];
//! let bids = b.stream(Source::json("bids", &columns).time("ts"));
//! let hot = bids
//!     .filter("price > 100")
//!     .group_by(&["auction"])
//!     .window(hop(Duration::from_secs(10), Duration::from_secs(2)))
//!     .grace(Duration::from_secs(1))
//!     .emit(Emit::Final)
//!     .agg(&[count("n"), sum("total", "price")]);
//! hot.to("hot-items");
//! let plan = b.plan()?;
//! # Ok::<(), wellhead_base::Error>(())
//! ```

// Tools skip directories that are named `build`.
#[path = "build_relational.rs"]
mod relational;

pub use relational::{OverWindow, Ranking, Sort, asc, desc};

use crate::expr::Expr;
use crate::format::{Format, Registered};
use crate::plan::{
    self, Agg, Aggregate, Emit, How, Join, NodeId, NodeOp, Plan, Sink, SourceKind, Window,
};
use crate::types::{Field, Type};
use std::cell::RefCell;
use std::rc::Rc;
use std::time::Duration;
use wellhead_base::{Error, Result};

/// An expression, or its SQL text.
pub trait IntoExpr {
    fn into_expr(self) -> Result<Expr>;
}
impl IntoExpr for Expr {
    fn into_expr(self) -> Result<Expr> {
        Ok(self)
    }
}
impl IntoExpr for &str {
    fn into_expr(self) -> Result<Expr> {
        Expr::parse_sql(self)
    }
}

#[derive(Default)]
struct BuilderState {
    plan: Plan,
    catalog: crate::Catalog,
    error: Option<Error>,
}

/// Builds a [`Plan`], like Kafka Streams' `StreamsBuilder`. Its streams and tables belong to it.
#[derive(Clone, Default)]
pub struct Builder(Rc<RefCell<BuilderState>>);

impl Builder {
    pub fn new() -> Builder {
        Builder::default()
    }
    fn record_error<T>(&self, r: Result<T>) -> Option<T> {
        match r {
            Ok(v) => Some(v),
            Err(e) => {
                self.0.borrow_mut().error.get_or_insert(e);
                None
            }
        }
    }
    fn push(&self, op: NodeOp, inputs: Vec<NodeId>) -> Node {
        let id = self.0.borrow_mut().plan.push(op, inputs);
        Node { builder: self.clone(), id }
    }
    fn source(&self, s: Source, kind: SourceKind) -> Node {
        self.push(NodeOp::Source(plan::Source { kind, ..s.0 }), vec![])
    }
    /// Reads a topic as a stream of events.
    pub fn stream(&self, source: Source) -> Stream {
        Stream(self.source(source, SourceKind::Stream))
    }
    /// Reads a topic as a table of the latest record per key.
    pub fn table(&self, source: Source) -> Table {
        Table(self.source(source, SourceKind::Table))
    }
    /// Reads a topic as a table that is replicated to every process, for joins on any column.
    pub fn global_table(&self, source: Source) -> Global {
        Global(self.source(source, SourceKind::Global))
    }
    /// Adds SQL statements to the plan. They can refer to names registered with `name`, to source
    /// topics of the plan, and to the results of earlier statements. Returns the result of the last
    /// SELECT or CREATE ... AS. A failed statement leaves the plan unchanged.
    ///
    /// ```no_run
    /// # use wellhead_streams_sql::build::{Builder, Source};
    /// # use wellhead_expr::types::Type;
    /// let b = Builder::new();
    /// let columns = [("auction", Type::Int), ("price", Type::Float)];
    /// let bids = b.stream(Source::json("bids", &columns));
    /// b.name("big", &bids.filter("price > 100"))?;
    /// let text = "CREATE TABLE hot AS SELECT auction, count(*) AS n FROM big GROUP BY auction";
    /// let hot = b.sql(text)?.table()?;
    /// hot.filter("n > 10").to("hottest");
    /// # Ok::<(), wellhead_base::Error>(())
    /// ```
    pub fn sql(&self, text: &str) -> Result<SqlResult> {
        let answers = {
            let mut inner = self.0.borrow_mut();
            let BuilderState { plan, catalog, error } = &mut *inner;
            if let Some(e) = error {
                return Err(e.clone());
            }
            crate::run(catalog, plan, text)?
        };
        let made = answers.iter().rev().find_map(|a| match a {
            crate::QueryResult::Query(node) | crate::QueryResult::Made { node, .. } => Some(*node),
            _ => None,
        });
        let rows = made.map(|id| self.rows(id)).transpose()?;
        Ok(SqlResult { answers, rows })
    }
    /// Declares a scalar function for later SQL statements. `Functions::with_scalar` implements it.
    pub fn declare_function(&self, name: &str, args: &[Type], returns: Type) -> Result<()> {
        self.0
            .borrow_mut()
            .catalog
            .declare_function(crate::expr::Signature::new(name, args, returns))
    }
    /// Registers a stream or table under a name for SQL.
    pub fn name(&self, name: &str, rows: &impl HasNode) -> Result<()> {
        let mut inner = self.0.borrow_mut();
        let BuilderState { plan, catalog, .. } = &mut *inner;
        catalog.name(plan, name, rows.node_id())
    }
    /// Looks up a stream or table by its SQL name.
    pub fn named(&self, name: &str) -> Result<Rows> {
        let id = {
            let mut inner = self.0.borrow_mut();
            let BuilderState { plan, catalog, .. } = &mut *inner;
            catalog.node(plan, name)?.0
        };
        self.rows(id)
    }
    fn rows(&self, id: NodeId) -> Result<Rows> {
        let checked = self.0.borrow().plan.check()?;
        let node = Node { builder: self.clone(), id };
        Ok(match checked.nodes[checked.of_plan[id]].shape {
            plan::Kind::Stream => Rows::Stream(Stream(node)),
            plan::Kind::Table => Rows::Table(Table(node)),
            plan::Kind::Global => Rows::Global(Global(node)),
        })
    }
    /// Validates and returns the plan, or the first error.
    pub fn plan(&self) -> Result<Plan> {
        let inner = self.0.borrow();
        if let Some(e) = &inner.error {
            return Err(e.clone());
        }
        let mut plan = inner.plan.clone();
        plan.list_sink_columns();
        plan.check()?;
        Ok(plan)
    }
}

/// A handle to a node of the plan.
pub trait HasNode {
    fn node_id(&self) -> NodeId;
}
impl HasNode for Stream {
    fn node_id(&self) -> NodeId {
        self.0.id
    }
}
impl HasNode for Table {
    fn node_id(&self) -> NodeId {
        self.0.id
    }
}
impl HasNode for Global {
    fn node_id(&self) -> NodeId {
        self.0.id
    }
}

/// A stream, table or global table.
#[derive(Clone)]
pub enum Rows {
    Stream(Stream),
    Table(Table),
    Global(Global),
}

/// The result of [`Builder::sql`].
pub struct SqlResult {
    pub answers: Vec<crate::QueryResult>,
    pub rows: Option<Rows>,
}
impl SqlResult {
    /// The last statement's stream.
    pub fn stream(self) -> Result<Stream> {
        match self.rows {
            Some(Rows::Stream(s)) => Ok(s),
            other => Err(Error::invalid_arg(format!(
                "the statements produced {}, not a stream",
                describe_rows(other.as_ref())
            ))),
        }
    }
    /// The last statement's table.
    pub fn table(self) -> Result<Table> {
        match self.rows {
            Some(Rows::Table(t)) => Ok(t),
            other => Err(Error::invalid_arg(format!(
                "the statements produced {}, not a table",
                describe_rows(other.as_ref())
            ))),
        }
    }
}
fn describe_rows(rows: Option<&Rows>) -> &'static str {
    match rows {
        None => "nothing",
        Some(Rows::Stream(_)) => "a stream",
        Some(Rows::Table(_)) => "a table",
        Some(Rows::Global(_)) => "a global table",
    }
}

/// A source topic with its formats and columns.
#[derive(Clone, Debug)]
pub struct Source(plan::Source);

fn fields(list: &[(&str, Type)]) -> Vec<Field> {
    list.iter().map(|(n, t)| Field::new(*n, t.clone())).collect()
}

impl Source {
    /// Values are JSON objects with these fields.
    pub fn json(topic: &str, columns: &[(&str, Type)]) -> Source {
        Self::new(topic, Format::Json, fields(columns))
    }
    /// Values are Debezium's change events in JSON, for a table with these columns.
    pub fn debezium(topic: &str, columns: &[(&str, Type)]) -> Source {
        Self::new(topic, Format::Debezium(Box::new(Format::Json)), fields(columns))
    }
    /// Values are UTF-8 text, in a column `value`.
    pub fn text(topic: &str) -> Source {
        Self::new(topic, Format::Text, vec![Field::new("value", Type::String)])
    }
    /// Values are lines of comma-separated fields.
    pub fn csv(topic: &str, columns: &[(&str, Type)]) -> Source {
        Self::new(topic, Format::Csv { delimiter: ',' }, fields(columns))
    }
    /// Values are Avro, Protobuf or JSON with schemas in a registry (`http://localhost:8081`). This
    /// call fetches the columns of all schema versions.
    pub fn registered(topic: &str, registry: &str) -> Result<Source> {
        let format = Format::Registered(Registered::value(registry, topic).fetch_schemas()?);
        let columns = format.fields("value")?.ok_or_else(|| {
            Error::invalid_arg(format!("the schema of {topic} defines no columns: declare them"))
        })?;
        Ok(Self::new(topic, format, columns))
    }
    pub fn new(topic: &str, format: Format, columns: Vec<Field>) -> Source {
        Source(plan::Source {
            topic: topic.to_owned(),
            kind: SourceKind::Stream,
            key: vec![],
            key_format: Format::Text,
            fields: columns,
            format,
            time: None,
            idle_after_ms: None,
            from_latest: false,
            strict: false,
            defaults: Vec::new(),
        })
    }
    /// The record's key is this column, as text.
    pub fn key(mut self, name: &str, ty: Type) -> Source {
        self.0.key = vec![Field::new(name, ty)];
        self
    }
    /// The record's key has these columns in that format.
    pub fn keys(mut self, columns: &[(&str, Type)], format: Format) -> Source {
        self.0.key = fields(columns);
        self.0.key_format = format;
        self
    }
    /// The column that is the event time.
    pub fn time(mut self, column: &str) -> Source {
        self.0.time = Some(column.to_owned());
        self
    }
    /// The numbers in this timestamp column count `unit` instead of milliseconds.
    pub fn timestamp_unit(mut self, column: &str, unit: crate::format::TimeUnit) -> Source {
        self.0.format = self.0.format.with_time_unit(column, unit);
        self
    }
    /// After this time without records, event time advances with the wall clock.
    pub fn idle_after(mut self, d: Duration) -> Source {
        self.0.idle_after_ms = Some(ms(d));
        self
    }
    /// Starts at the end of the topic if there is no committed offset.
    pub fn from_latest(mut self) -> Source {
        self.0.from_latest = true;
        self
    }
    /// Fails the application at the first record that cannot be decoded.
    pub fn strict(mut self) -> Source {
        self.0.strict = true;
        self
    }
}

fn ms(d: Duration) -> i64 {
    if !d.subsec_nanos().is_multiple_of(1_000_000) {
        return plan::FRACTIONAL_MS;
    }
    i64::try_from(d.as_millis()).unwrap_or(i64::MAX)
}
/// Fixed-size windows without overlap.
pub fn tumbling(size: Duration) -> Window {
    Window::Tumbling { size_ms: ms(size) }
}
/// Fixed-size windows, of which one starts at each multiple of `every`.
pub fn hop(size: Duration, every: Duration) -> Window {
    Window::Hopping { size_ms: ms(size), advance_ms: ms(every) }
}
/// One window per distinct set of rows within `size` (KIP-450).
pub fn sliding(size: Duration) -> Window {
    Window::Sliding { size_ms: ms(size) }
}
/// Windows of rows that are at most `gap` apart.
pub fn session(gap: Duration) -> Window {
    Window::Session { gap_ms: ms(gap) }
}

/// An output column of an aggregation: its name, function and argument.
pub struct Column {
    name: String,
    function: &'static str,
    arg: Option<Result<Expr>>,
    param: Option<f64>,
    reduce: Option<Result<Expr>>,
}
impl Column {
    fn to_agg(&self, builder: &Builder) -> Agg {
        let of = |e: &Option<Result<Expr>>| e.clone().and_then(|e| builder.record_error(e));
        let (arg, reduce) = (of(&self.arg), of(&self.reduce));
        Agg { function: self.function.to_owned(), arg, param: self.param, reduce }
    }
}
fn column(name: &str, function: &'static str, arg: Option<Result<Expr>>) -> Column {
    Column { name: name.to_owned(), function, arg, param: None, reduce: None }
}
/// The number of rows.
pub fn count(name: &str) -> Column {
    column(name, "count", None)
}
pub fn sum(name: &str, of: impl IntoExpr) -> Column {
    column(name, "sum", Some(of.into_expr()))
}
pub fn min(name: &str, of: impl IntoExpr) -> Column {
    column(name, "min", Some(of.into_expr()))
}
pub fn max(name: &str, of: impl IntoExpr) -> Column {
    column(name, "max", Some(of.into_expr()))
}
pub fn mean(name: &str, of: impl IntoExpr) -> Column {
    column(name, "mean", Some(of.into_expr()))
}
/// The value with the earliest time.
pub fn first(name: &str, of: impl IntoExpr) -> Column {
    column(name, "first", Some(of.into_expr()))
}
/// The value with the latest time.
pub fn last(name: &str, of: impl IntoExpr) -> Column {
    column(name, "last", Some(of.into_expr()))
}
/// All values as a list.
pub fn collect(name: &str, of: impl IntoExpr) -> Column {
    column(name, "collect", Some(of.into_expr()))
}
/// The first non-null value to arrive, whatever its event time.
pub fn earliest_by_offset(name: &str, of: impl IntoExpr) -> Column {
    column(name, "earliest_by_offset", Some(of.into_expr()))
}
/// The last non-null value to arrive, whatever its event time.
pub fn latest_by_offset(name: &str, of: impl IntoExpr) -> Column {
    column(name, "latest_by_offset", Some(of.into_expr()))
}
/// Estimates the number of distinct values in 4 KiB per group, with a standard error of 1.6 %.
pub fn approx_count_distinct(name: &str, of: impl IntoExpr) -> Column {
    column(name, "approx_count_distinct", Some(of.into_expr()))
}
/// The exact number of distinct values. It keeps each of them.
pub fn count_distinct(name: &str, of: impl IntoExpr) -> Column {
    column(name, "count_distinct", Some(of.into_expr()))
}
/// Estimates the quantile `q` (0 to 1) within 1 %, in bounded memory.
pub fn approx_quantile(name: &str, of: impl IntoExpr, q: f64) -> Column {
    Column { param: Some(q), ..column(name, "approx_quantile", Some(of.into_expr())) }
}
/// The exact quantile `q` (0 to 1), interpolated like `percentile_cont`. It keeps every value.
pub fn quantile(name: &str, of: impl IntoExpr, q: f64) -> Column {
    Column { param: Some(q), ..column(name, "quantile", Some(of.into_expr())) }
}
/// The standard deviation of a sample.
pub fn stddev(name: &str, of: impl IntoExpr) -> Column {
    column(name, "stddev", Some(of.into_expr()))
}
/// The variance of a sample.
pub fn variance(name: &str, of: impl IntoExpr) -> Column {
    column(name, "variance", Some(of.into_expr()))
}
/// Whether a condition holds for all rows.
pub fn bool_and(name: &str, of: impl IntoExpr) -> Column {
    column(name, "bool_and", Some(of.into_expr()))
}
/// Whether a condition holds for some row.
pub fn bool_or(name: &str, of: impl IntoExpr) -> Column {
    column(name, "bool_or", Some(of.into_expr()))
}
/// Concatenates strings with a separator.
pub fn string_agg(name: &str, of: impl IntoExpr, separator: &str) -> Column {
    Column {
        reduce: Some(Ok(separator.into())),
        ..column(name, "string_agg", Some(of.into_expr()))
    }
}
/// Folds values by an expression over `acc` and `value`.
pub fn reduce(name: &str, of: impl IntoExpr, by: impl IntoExpr) -> Column {
    Column { reduce: Some(by.into_expr()), ..column(name, "reduce", Some(of.into_expr())) }
}

#[derive(Clone)]
struct Node {
    builder: Builder,
    id: NodeId,
}
impl Node {
    fn then(&self, op: NodeOp) -> Node {
        self.builder.push(op, vec![self.id])
    }
    fn named(&self, name: &str) {
        self.builder.0.borrow_mut().plan.nodes[self.id].name = Some(name.to_owned());
    }
    /// Parses an expression. On failure, records the error and returns a placeholder.
    fn expr(&self, e: impl IntoExpr) -> Expr {
        self.builder.record_error(e.into_expr()).unwrap_or(Expr::Lit(crate::expr::Scalar::Null))
    }
    fn exprs<E: IntoExpr>(
        &self,
        list: impl IntoIterator<Item = (impl Into<String>, E)>,
    ) -> Vec<(String, Expr)> {
        list.into_iter().map(|(n, e)| (n.into(), self.expr(e))).collect()
    }
    fn sink(&self, sink: To) {
        self.then(NodeOp::Sink(sink.0));
    }
    fn join(&self, right: &Node, j: Join) -> Node {
        self.builder.push(NodeOp::Join(j), vec![self.id, right.id])
    }
}

/// A sink topic with its formats and columns.
pub struct To(Sink);
impl From<&str> for To {
    fn from(topic: &str) -> To {
        To(Sink {
            topic: topic.to_owned(),
            format: Format::Json,
            key_format: None,
            columns: None,
            key: None,
            partitions: None,
        })
    }
}
impl To {
    pub fn topic(topic: &str) -> To {
        topic.into()
    }
    /// Writes Avro. The schema is derived from the columns and registered with the first row.
    pub fn registered(topic: &str, registry: &str) -> To {
        To::topic(topic).format(Format::Registered(Registered::value(registry, topic)))
    }
    pub fn format(mut self, f: Format) -> To {
        self.0.format = f;
        self
    }
    pub fn key(mut self, columns: &[&str]) -> To {
        self.0.key = Some(columns.iter().map(|c| (*c).to_owned()).collect());
        self
    }
    pub fn key_format(mut self, f: Format) -> To {
        self.0.key_format = Some(f);
        self
    }
    pub fn columns(mut self, columns: &[&str]) -> To {
        self.0.columns = Some(columns.iter().map(|c| (*c).to_owned()).collect());
        self
    }
    pub fn partitions(mut self, n: i32) -> To {
        self.0.partitions = Some(n);
        self
    }
}

/// The window of a stream-stream join, like Kafka Streams' `JoinWindows`.
#[derive(Clone, Copy, Debug)]
pub struct Within {
    before: Duration,
    after: Duration,
    grace: Duration,
}
/// Matches right rows up to `d` before or after the left row.
pub fn within(d: Duration) -> Within {
    Within { before: d, after: d, grace: Duration::ZERO }
}
impl Within {
    pub fn before(mut self, d: Duration) -> Within {
        self.before = d;
        self
    }
    pub fn after(mut self, d: Duration) -> Within {
        self.after = d;
        self
    }
    pub fn grace(mut self, d: Duration) -> Within {
        self.grace = d;
        self
    }
}

fn plain_join(how: How) -> Join {
    Join { how, on: None, before_ms: 0, after_ms: 0, grace_ms: None, prefix: "right_".to_owned() }
}

/// An unbounded sequence of rows, ordered within each partition (`KStream`).
#[derive(Clone)]
pub struct Stream(Node);
impl Stream {
    /// The node's number in the plan.
    pub fn node(&self) -> NodeId {
        self.0.id
    }
    /// Names the node's state stores and internal topics, so that edits do not change their names.
    pub fn named(self, name: &str) -> Stream {
        self.0.named(name);
        self
    }
    /// Keeps the rows for which the condition is true.
    pub fn filter(&self, when: impl IntoExpr) -> Stream {
        let when = self.0.expr(when);
        Stream(self.0.then(NodeOp::Filter { when }))
    }
    /// Replaces the value columns. The key is kept.
    pub fn select<E: IntoExpr>(
        &self,
        columns: impl IntoIterator<Item = (impl Into<String>, E)>,
    ) -> Stream {
        let columns = self.0.exprs(columns);
        Stream(self.0.then(NodeOp::Select { columns, keep: false }))
    }
    /// Adds or replaces value columns.
    pub fn with<E: IntoExpr>(
        &self,
        columns: impl IntoIterator<Item = (impl Into<String>, E)>,
    ) -> Stream {
        let columns = self.0.exprs(columns);
        Stream(self.0.then(NodeOp::Select { columns, keep: true }))
    }
    /// Replaces the key. Joins and aggregations repartition by it as needed.
    pub fn select_key<E: IntoExpr>(
        &self,
        columns: impl IntoIterator<Item = (impl Into<String>, E)>,
    ) -> Stream {
        let columns = self.0.exprs(columns);
        Stream(self.0.then(NodeOp::SelectKey { columns }))
    }
    /// Emits one row per element of a list column.
    pub fn explode(&self, column: &str) -> Stream {
        Stream(self.0.then(NodeOp::Explode { column: column.to_owned() }))
    }
    /// Transforms batches with the function registered under this name, which returns `columns`.
    pub fn map(&self, function: &str, columns: &[(&str, Type)]) -> Stream {
        Stream(self.0.then(NodeOp::Map { function: function.to_owned(), fields: fields(columns) }))
    }
    /// Runs the stateful processor registered under this name, which returns `columns`.
    pub fn process(&self, function: &str, columns: &[(&str, Type)]) -> Stream {
        Stream(
            self.0.then(NodeOp::Process { function: function.to_owned(), fields: fields(columns) }),
        )
    }
    /// Calls the function registered under this name with each batch, and passes the rows on.
    pub fn foreach(&self, function: &str) -> Stream {
        Stream(self.0.then(NodeOp::Foreach { function: function.to_owned() }))
    }
    /// Combines two streams that have the same columns.
    pub fn merge(&self, other: &Stream) -> Stream {
        Stream(self.0.builder.push(NodeOp::Merge, vec![self.0.id, other.0.id]))
    }
    /// Splits the stream. Each row goes to the first condition that it matches, or is dropped.
    pub fn branch<E: IntoExpr>(&self, conditions: impl IntoIterator<Item = E>) -> Vec<Stream> {
        let mut before: Vec<Expr> = Vec::new();
        let holds = |e: &Expr| Expr::Call {
            name: "coalesce".into(),
            args: vec![e.clone(), Expr::Lit(crate::expr::Scalar::Bool(false))],
        };
        let mut out = Vec::new();
        for c in conditions {
            let c = self.0.expr(c);
            let when = before.iter().fold(c.clone(), |w, b| Expr::Call {
                name: "and".into(),
                args: vec![w, Expr::Call { name: "not".into(), args: vec![holds(b)] }],
            });
            before.push(c);
            out.push(Stream(self.0.then(NodeOp::Filter { when })));
        }
        out
    }
    /// Groups the rows for an aggregation.
    pub fn group_by(&self, columns: &[&str]) -> Grouped {
        Grouped::new(&self.0, columns)
    }
    /// The latest row per key.
    pub fn to_table(&self) -> Table {
        Table(self.0.then(NodeOp::ToTable))
    }
    /// Repartitions by key. None keeps the partition count.
    pub fn repartition(&self, partitions: Option<i32>) -> Stream {
        Stream(self.0.then(NodeOp::Repartition { partitions }))
    }
    /// Writes to a topic, which is created if necessary.
    pub fn to(&self, sink: impl Into<To>) {
        self.0.sink(sink.into());
    }
    /// The late rows of this OVER window, or of this windowed join padded with nulls.
    pub fn late(&self) -> Stream {
        Stream(self.0.then(NodeOp::Late))
    }
    /// The records of this source that cannot be read, with the reason.
    pub fn dead_letters(&self) -> Stream {
        Stream(self.0.then(NodeOp::DeadLetters))
    }
    /// A windowed join with another stream, by key.
    pub fn join_stream(&self, right: &Stream, how: How, within: Within) -> Stream {
        let j = Join {
            before_ms: ms(within.before),
            after_ms: ms(within.after),
            grace_ms: Some(ms(within.grace)),
            ..plain_join(how)
        };
        Stream(self.0.join(&right.0, j))
    }
    /// Looks up each row's key in the table's current state.
    pub fn join_table(&self, right: &Table, how: How) -> Stream {
        Stream(self.0.join(&right.0, plain_join(how)))
    }
    /// A temporal join: buffers each row for `grace` of event time, then joins it with the table as
    /// of the row's timestamp.
    pub fn join_table_after(&self, right: &Table, how: How, grace: Duration) -> Stream {
        Stream(self.0.join(&right.0, Join { grace_ms: Some(ms(grace)), ..plain_join(how) }))
    }
    /// Looks the expressions up in a global table's key.
    pub fn join_global<E: IntoExpr>(
        &self,
        right: &Global,
        how: How,
        on: impl IntoIterator<Item = E>,
    ) -> Stream {
        let on = on.into_iter().map(|e| self.0.expr(e)).collect();
        Stream(self.0.join(&right.0, Join { on: Some(on), ..plain_join(how) }))
    }
}

/// The latest row per key, updated continuously (`KTable`).
#[derive(Clone)]
pub struct Table(Node);
impl Table {
    pub fn node(&self) -> NodeId {
        self.0.id
    }
    pub fn named(self, name: &str) -> Table {
        self.0.named(name);
        self
    }
    /// Keeps the rows for which the condition is true.
    pub fn filter(&self, when: impl IntoExpr) -> Table {
        let when = self.0.expr(when);
        Table(self.0.then(NodeOp::Filter { when }))
    }
    pub fn select<E: IntoExpr>(
        &self,
        columns: impl IntoIterator<Item = (impl Into<String>, E)>,
    ) -> Table {
        let columns = self.0.exprs(columns);
        Table(self.0.then(NodeOp::Select { columns, keep: false }))
    }
    pub fn with<E: IntoExpr>(
        &self,
        columns: impl IntoIterator<Item = (impl Into<String>, E)>,
    ) -> Table {
        let columns = self.0.exprs(columns);
        Table(self.0.then(NodeOp::Select { columns, keep: true }))
    }
    /// Groups the rows for an aggregation.
    pub fn group_by(&self, columns: &[&str]) -> Grouped {
        Grouped::new(&self.0, columns)
    }
    /// The table's changes, with a tombstone for each deletion.
    pub fn to_stream(&self) -> Stream {
        Stream(self.0.then(NodeOp::ToStream))
    }
    /// Writes to a topic, which is created if necessary.
    pub fn to(&self, sink: impl Into<To>) {
        self.0.sink(sink.into());
    }
    /// Joins two tables by key.
    pub fn join(&self, right: &Table, how: How) -> Table {
        Table(self.0.join(&right.0, plain_join(how)))
    }
    /// A foreign-key join: `on` computes the right table's key from this table's columns.
    pub fn join_on<E: IntoExpr>(
        &self,
        right: &Table,
        how: How,
        on: impl IntoIterator<Item = E>,
    ) -> Table {
        let on = on.into_iter().map(|e| self.0.expr(e)).collect();
        Table(self.0.join(&right.0, Join { on: Some(on), ..plain_join(how) }))
    }
    /// The late input rows of this windowed aggregation.
    pub fn late(&self) -> Stream {
        Stream(self.0.then(NodeOp::Late))
    }
    /// The records of this source that cannot be read, with the reason.
    pub fn dead_letters(&self) -> Stream {
        Stream(self.0.then(NodeOp::DeadLetters))
    }
}

/// A table that is replicated to every process (`GlobalKTable`).
#[derive(Clone)]
pub struct Global(Node);
impl Global {
    pub fn node(&self) -> NodeId {
        self.0.id
    }
}

/// A grouped stream or table, ready for [`Grouped::agg`].
pub struct Grouped {
    from: Node,
    spec: Aggregate,
}
impl Grouped {
    fn new(from: &Node, columns: &[&str]) -> Grouped {
        let by = columns.iter().map(|c| (*c).to_owned()).collect();
        Grouped {
            from: from.clone(),
            spec: Aggregate {
                by,
                window: None,
                grace_ms: 0,
                columns: vec![],
                emit: Emit::default(),
            },
        }
    }
    pub fn window(mut self, w: Window) -> Grouped {
        self.spec.window = Some(w);
        self
    }
    /// How long a window accepts out-of-order rows after its end.
    pub fn grace(mut self, d: Duration) -> Grouped {
        self.spec.grace_ms = ms(d);
        self
    }
    pub fn emit(mut self, e: Emit) -> Grouped {
        self.spec.emit = e;
        self
    }
    /// Computes a table with one row per group and window.
    pub fn agg(mut self, columns: &[Column]) -> Table {
        self.spec
            .columns
            .extend(columns.iter().map(|c| (c.name.clone(), c.to_agg(&self.from.builder))));
        Table(self.from.then(NodeOp::Aggregate(self.spec.clone())))
    }
}
