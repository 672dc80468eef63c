//! The SQL catalog: maps stream and table names to topics and plan nodes, and executes statements.
//!
//! The caller owns the plan, which may come from a builder in any language. A topic becomes a
//! source node when a query first reads it, and an identical existing source is reused.

mod bounded;
mod columns;
mod functions;
mod insert;
mod saved;
mod views;

pub use bounded::BoundedPlan;
pub use views::Definition;
pub(super) use {
    columns::type_of,
    saved::EntryDetails,
    views::{names_in, view_text},
};

use super::backend::{self, Context, Relation};
use super::facade::{LogicalTypes, declared_types};
use super::names;
use super::options::OptionReader;
use super::{Column, Kind, Options, Position, Query, Show, Statement};
use crate::expr::Expr;
use crate::format::Format;
use crate::plan::{self, Checked, NodeId, NodeOp, Plan, Sink, Source, SourceKind};
use crate::types::{Field, Schema, nearest};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_sql::parse::quoted;
use wellhead_sql::rules::RuleVersion;
use wellhead_sql::syntax::option;
use wellhead_sql::with_large_stack;

/// A serializable catalog entry for a stream or table: a plan node, a topic, or both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// How queries read its topic.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// How rows are inserted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sink: Option<Sink>,
    /// The default grace period of queries that read it.
    #[serde(default)]
    pub grace_ms: i64,
}

/// The prefix of the value fields that repeat the key, which queries do not see.
const KEY_COPY: &str = "_key_copy_";

impl Entry {
    /// Whether its values begin with the key columns, by position: CREATE ... AS in CSV.
    pub(super) fn repeats_key(&self) -> bool {
        let Some(Sink { topic, format: Format::Csv { .. }, .. }) = &self.sink else { return false };
        // A reloaded `SELECT *` has the source of its input.
        let own = self.source.as_ref().filter(|source| source.topic == *topic);
        own.is_none_or(|s| s.fields.iter().any(|f| f.name.starts_with(KEY_COPY)))
    }
}

/// The result of a SQL statement.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum QueryResult {
    /// A one-line confirmation.
    Done(String),
    /// Pairs of name and description for SHOW, or of column and type for DESCRIBE.
    Rows(Vec<(String, String)>),
    /// The output of EXPLAIN.
    Text(String),
    /// The plan node that produces a SELECT's rows.
    Query(NodeId),
    /// The stream or table of a CREATE ... AS, and the plan node that produces it.
    Made { name: String, node: NodeId },
}

#[derive(Clone)]
struct CatalogObject {
    entry: Entry,
    kind: Kind,
    schema: Arc<Schema>,
    /// A query of the plan reads it.
    queried: bool,
    /// For CREATE ... AS: the event time column, which its topic has as the record timestamp.
    time: Option<String>,
    /// For CREATE ... AS: its grace period is that of its sources.
    inherits_grace: bool,
    /// DROP accepts it as a table, also if it is a stream.
    materialized: bool,
    /// The query of a view, or the one that adds computed columns.
    definition: Option<String>,
    types: LogicalTypes,
    /// The columns that `*` lists, unless it lists all in their order.
    listed: Option<Vec<String>>,
    /// Release 0.3.0 refused its statement, and so every query that reads it.
    is_new: bool,
}
impl CatalogObject {
    fn new(entry: Entry, kind: Kind, schema: Arc<Schema>) -> CatalogObject {
        CatalogObject {
            entry,
            kind,
            schema,
            queried: false,
            time: None,
            inherits_grace: false,
            materialized: false,
            definition: None,
            types: LogicalTypes::new(),
            listed: None,
            is_new: false,
        }
    }
    fn topic(&self) -> Option<&str> {
        self.entry.sink.as_ref().map(|s| s.topic.as_str()).or(self
            .entry
            .source
            .as_ref()
            .map(|s| s.topic.as_str()))
    }
}

/// The streams and tables that SQL statements can refer to.
#[derive(Clone, Default)]
pub struct Catalog {
    /// In creation order. They are shared, so cloning the catalog is cheap.
    objects: Vec<Arc<CatalogObject>>,
    /// The index in `objects` of each name.
    indexes: HashMap<String, usize>,
    /// The objects that got a source node from the current statement, for rollback.
    newly_read: Vec<usize>,
    last_select: (NodeId, LogicalTypes),
    last_select_list: Option<Vec<String>>,
    pub(super) rule_version: RuleVersion,
    pub(super) plans_once: bool,
    /// The user-defined scalar functions.
    pub(super) functions: Vec<crate::expr::Signature>,
    /// The default schema registry URL, for formats without an inline schema.
    pub registry: Option<String>,
}

impl Catalog {
    pub fn new() -> Catalog {
        Catalog::default()
    }
    /// Restores a catalog from its entries. Fails if an entry has neither a valid node nor a topic.
    pub fn load(plan: &Plan, entries: Vec<Entry>) -> Result<Catalog> {
        Catalog::restore(
            plan,
            entries.into_iter().map(|entry| (entry, EntryDetails::default())).collect(),
        )
    }
    /// Like [`Self::load`], with each entry's definition and types.
    pub(super) fn restore(plan: &Plan, entries: Vec<(Entry, EntryDetails)>) -> Result<Catalog> {
        let checked =
            if entries.iter().any(|(e, _)| e.node.is_some()) { Some(plan.check()?) } else { None };
        let mut c = Catalog::new();
        for (e, details) in entries {
            c.check_name(&e.name, false)?;
            c.add(defined(plan, checked.as_ref(), e, details)?);
        }
        Ok(c)
    }
    pub fn entries(&self) -> impl Iterator<Item = &Entry> {
        self.objects.iter().map(|o| &o.entry)
    }
    /// Names a node of the plan.
    pub fn name(&mut self, plan: &Plan, name: &str, node: NodeId) -> Result<()> {
        self.check_name(name, false)?;
        let checked = plan.check()?;
        let entry = Entry {
            name: name.to_owned(),
            node: Some(node),
            source: None,
            sink: None,
            grace_ms: 0,
        };
        self.add(object(plan, Some(&checked), entry)?);
        Ok(())
    }
    pub fn contains(&self, name: &str) -> bool {
        self.indexes.contains_key(name)
    }
    /// The declared spelling of a name, which matches exactly or unambiguously ignoring case.
    pub fn name_of(&self, name: &str) -> Option<&str> {
        self.index_of(name).map(|at| self.objects[at].entry.name.as_str())
    }
    /// Looks up an entry with its kind and schema. The error suggests the nearest name.
    pub fn find(&self, name: &str) -> Result<(&Entry, Kind, &Arc<Schema>)> {
        let o = &self.objects[self.object(name)?];
        Ok((&o.entry, o.kind, &o.schema))
    }
    /// Removes a name without changing the plan.
    pub fn forget(&mut self, name: &str) {
        if let Some(at) = self.indexes.get(name).copied() {
            self.remove(at);
        }
    }
    fn add(&mut self, o: CatalogObject) {
        self.indexes.insert(o.entry.name.clone(), self.objects.len());
        self.objects.push(Arc::new(o));
    }
    fn remove(&mut self, at: usize) -> Arc<CatalogObject> {
        let o = self.objects.remove(at);
        self.indexes.remove(&o.entry.name);
        self.indexes.values_mut().filter(|p| **p > at).for_each(|p| *p -= 1);
        o
    }
    /// Rolls back a failed statement, which can only have added objects and source nodes.
    fn undo(&mut self, objects: usize) {
        for o in self.objects.drain(objects..) {
            self.indexes.remove(&o.entry.name);
        }
        for at in self.newly_read.drain(..).filter(|at| *at < objects) {
            Arc::make_mut(&mut self.objects[at]).entry.node = None;
        }
    }
    /// The plan node of a stream or table, which is created if necessary.
    pub fn node(&mut self, plan: &mut Plan, name: &str) -> Result<(NodeId, Kind)> {
        self.register_sources(plan)?;
        if self.definition_of(name).is_some()
            && let QueryResult::Query(node) =
                self.execute(plan, &Statement::Select(Query::select_all(name)))?
        {
            return Ok((
                node,
                if backend::output(plan, node)?.1 { Kind::Table } else { Kind::Stream },
            ));
        }
        let r = self.relation(plan, name)?;
        self.mark_queried(name);
        Ok((r.node, self.objects[self.object(name)?].kind))
    }
    /// Detaches the catalog from its plan. Later queries read earlier results from their topics, as
    /// another application would.
    pub fn detach(&mut self) {
        for o in self.objects.iter_mut().filter(|o| o.entry.node.is_some()) {
            let o = Arc::make_mut(o);
            let e = &mut o.entry;
            e.node = None;
            if e.source.is_none()
                && let Some(sink) = &e.sink
            {
                let key = o.schema.key_fields().to_vec();
                let named = |f: &&Field| {
                    sink.columns.as_ref().map_or(!f.name.starts_with('_'), |c| c.contains(&f.name))
                };
                let mut fields: Vec<Field> =
                    o.schema.value_fields().iter().filter(named).cloned().collect();
                if e.repeats_key() && key.iter().any(|f| named(&f)) {
                    let columns: Vec<_> =
                        key.iter().chain(&fields).map(|f| quoted(&f.name)).collect();
                    o.definition =
                        Some(format!("SELECT {} FROM {}", columns.join(", "), quoted(&e.name)));
                    let copy =
                        |f: &Field| Field::new(format!("{KEY_COPY}{}", f.name), f.ty.clone());
                    fields.splice(..0, key.iter().filter(named).map(copy));
                }
                e.source = Some(Source {
                    topic: sink.topic.clone(),
                    kind: if o.kind == Kind::Stream {
                        SourceKind::Stream
                    } else {
                        SourceKind::Table
                    },
                    key_format: plan::sink_key_format(sink, &key),
                    key,
                    fields,
                    format: sink.format.clone(),
                    time: None,
                    idle_after_ms: None,
                    from_latest: false,
                    strict: false,
                });
            }
        }
    }

    /// A copy in which CREATE ... AS inherits no grace period. The plans that it gives are those
    /// whose hashes name the consumer groups of `wellhead sql`.
    #[doc(hidden)]
    pub fn without_inherited_grace(&self) -> Catalog {
        let mut copy = self.clone();
        for o in copy.objects.iter_mut().filter(|o| o.inherits_grace) {
            Arc::make_mut(o).entry.grace_ms = 0;
        }
        copy
    }

    /// Declares that plans are stored, so that no state depends on what an earlier release made of
    /// the same text.
    #[doc(hidden)]
    pub fn plan_once(&mut self) {
        self.plans_once = true;
    }

    /// The version of the rules that planned the last query.
    #[doc(hidden)]
    pub fn rule_version(&self) -> u32 {
        self.rule_version as u32
    }

    /// Applies a statement to the plan. On error, the plan and the catalog are unchanged.
    pub fn execute(&mut self, plan: &mut Plan, s: &Statement) -> Result<QueryResult> {
        let (nodes, objects) = (plan.nodes.len(), self.objects.len());
        self.newly_read.clear();
        let result = self.register_sources(plan).and_then(|()| self.statement(plan, s));
        if result.is_err() {
            plan.nodes.truncate(nodes);
            self.undo(objects);
        } else if insert::adds_readers(s) {
            self.reads(s).iter().for_each(|name| self.mark_queried(name));
        }
        // Remove node numbers, which mean nothing to the author of the SQL.
        result.map_err(|e| Position::default().annotate(&e))
    }

    /// Adds the plan's source topics under their topic names.
    fn register_sources(&mut self, plan: &Plan) -> Result<()> {
        let mut checked = None;
        let named: HashSet<NodeId> = self.objects.iter().filter_map(|o| o.entry.node).collect();
        for (node, n) in plan.nodes.iter().enumerate() {
            let NodeOp::Source(s) = &n.op else { continue };
            if self.contains(&s.topic) || named.contains(&node) {
                continue;
            }
            if checked.is_none() {
                checked = Some(plan.check()?);
            }
            let entry = Entry {
                name: s.topic.clone(),
                node: Some(node),
                source: None,
                sink: None,
                grace_ms: 0,
            };
            self.add(object(plan, checked.as_ref(), entry)?);
        }
        Ok(())
    }

    fn statement(&mut self, plan: &mut Plan, s: &Statement) -> Result<QueryResult> {
        match s {
            Statement::Create { kind, name, if_not_exists, columns, with } => {
                if self.check_name(name, *if_not_exists)? {
                    return Ok(QueryResult::Done(format!("{name} already exists")));
                }
                if let Some(text) = view_text(with) {
                    self.add_checked(plan, CatalogObject::view(name, text)?)?;
                    return Ok(QueryResult::Done(format!("{name} is a view")));
                }
                let created = source(*kind, name, columns, with, self.registry.as_deref())?;
                self.add_checked(plan, created)?;
                Ok(QueryResult::Done(format!("{name} is {}", article(*kind))))
            }
            Statement::CreateAs { kind, name, if_not_exists, with, query } => {
                if self.check_name(name, *if_not_exists)? {
                    return Ok(QueryResult::Done(format!("{name} already exists")));
                }
                let object = self.create_as(plan, *kind, name, with, query)?;
                let created = QueryResult::Made {
                    name: name.clone(),
                    node: object.entry.node.expect("a query has a node"),
                };
                self.add(object);
                Ok(created)
            }
            Statement::Replace(s) => self.replace(plan, s),
            Statement::Insert { into, query } => self.insert(plan, into, query),
            Statement::Select(q) => {
                reject_limit(q)?;
                let (rows, types) = self.plan_query(plan, q, Context::default())?;
                plan.check()?;
                self.last_select = (rows.node, types);
                self.last_select_list = rows.listed;
                Ok(QueryResult::Query(rows.node))
            }
            Statement::Explain(q) => {
                // Work on copies, so that the plan is unchanged.
                let (mut alone, mut me) = (plan.clone(), self.clone());
                me.plan_query(&mut alone, q, Context::default())?;
                Ok(QueryResult::Text(alone.check()?.explain()))
            }
            Statement::Show(what) => self.show(*what),
            Statement::Describe(name) => self.describe(plan, name).map(QueryResult::Rows),
            Statement::Drop { kind, name, if_exists, delete_topic } => {
                if *if_exists && self.index_of(name).is_none() {
                    return Ok(QueryResult::Done(format!("{name} does not exist")));
                }
                if *delete_topic {
                    return Err(cli_only("DELETE TOPIC"));
                }
                self.drop_object(*kind, name)
            }
            Statement::Values { .. } => Err(cli_only("INSERT INTO ... VALUES")),
            Statement::Ask(_) => Err(cli_only("a one-off query")),
            Statement::Terminate(_) => Err(cli_only("TERMINATE")),
        }
    }

    fn show(&self, what: Show) -> Result<QueryResult> {
        let streams = match what {
            Show::Streams => true,
            Show::Tables => false,
            Show::Topics => return Err(cli_only("SHOW TOPICS")),
            Show::Queries => return Err(cli_only("SHOW QUERIES")),
        };
        let of = |o: &&Arc<CatalogObject>| (o.kind == Kind::Stream) == streams;
        let one = |o: &Arc<CatalogObject>| {
            if o.is_view() {
                return (o.entry.name.clone(), "VIEW".to_owned());
            }
            let on = o
                .topic()
                .map_or_else(|| "made by the program".to_owned(), |t| format!("on topic {t}"));
            (o.entry.name.clone(), format!("{} {on}", o.kind))
        };
        Ok(QueryResult::Rows(self.objects.iter().filter(of).map(one).collect()))
    }
    fn describe(&self, plan: &Plan, name: &str) -> Result<Vec<(String, String)>> {
        let o = &self.objects[self.object(name)?];
        let rows = match o.definition {
            Some(_) => self.unread_columns(plan, name)?,
            None => Relation::stream(0, o.schema.clone()),
        };
        let fields = rows.columns();
        let is_key = |field: &String| rows.schema.key_fields().iter().any(|f| f.name == *field);
        let one = |(name, ty)| {
            let key = if fields.iter().any(|(n, f)| *n == name && is_key(f)) { " KEY" } else { "" };
            (name, format!("{ty}{key}"))
        };
        Ok(self.columns(name)?.into_iter().map(one).collect())
    }
    fn drop_object(&mut self, kind: Kind, name: &str) -> Result<QueryResult> {
        let at = self.object(name)?;
        if (self.objects[at].kind == Kind::Stream) != (kind == Kind::Stream)
            && !self.is_materialized_view(name)
        {
            let is = self.objects[at].kind;
            return Err(Error::invalid_arg(format!(
                "{name} is {}: DROP {} {name}",
                article(is),
                if is == Kind::Stream { "STREAM" } else { "TABLE" }
            )));
        }
        self.check_unused(at)?;
        self.check_no_view_reads(&self.objects[at].entry.name)?;
        self.remove(at);
        Ok(QueryResult::Done(format!("dropped {name}")))
    }

    fn check_name(&self, name: &str, if_not_exists: bool) -> Result<bool> {
        let exists = self.contains(name);
        if exists && !if_not_exists {
            Err(Error::invalid_arg(format!("a stream or table named {name} already exists")))
        } else {
            Ok(exists)
        }
    }
    fn index_of(&self, name: &str) -> Option<usize> {
        self.indexes
            .get(name)
            .copied()
            .or_else(|| names::find(name, self.objects.iter().map(|o| o.entry.name.as_str())))
    }
    fn object(&self, name: &str) -> Result<usize> {
        self.index_of(name).ok_or_else(|| {
            let all: Vec<&str> = self.objects.iter().map(|o| o.entry.name.as_str()).collect();
            let near = match nearest(name, &all) {
                Some(n) => format!("; did you mean {n}?"),
                None if all.is_empty() => {
                    "; declare a topic's columns with CREATE STREAM".to_owned()
                }
                None => format!(" among {}", names::listed(all.into_iter())),
            };
            Error::invalid_arg(format!("there is no stream or table {name}{near}"))
        })
    }
    fn check_unused(&self, at: usize) -> Result<()> {
        let e = &self.objects[at].entry;
        if e.node.is_none() {
            Ok(())
        } else {
            Err(Error::invalid_arg(format!(
                "{} is in use: queries of this application read or write it",
                e.name
            )))
        }
    }
    /// CREATE OR REPLACE. The old entry is restored if the new statement fails.
    fn replace(&mut self, plan: &mut Plan, s: &Statement) -> Result<QueryResult> {
        let (Statement::Create { name, .. } | Statement::CreateAs { name, .. }) = s else {
            return self.statement(plan, s);
        };
        let Some(at) = self.indexes.get(name).copied() else { return self.statement(plan, s) };
        self.check_unused(at)?;
        let before = self.remove(at);
        let created = self.statement(plan, s);
        if created.is_err() {
            self.undo(self.objects.len());
            self.objects.insert(at, before.clone());
            self.indexes.values_mut().filter(|p| **p >= at).for_each(|p| *p += 1);
            self.indexes.insert(before.entry.name.clone(), at);
        }
        created
    }

    fn create_as(
        &mut self,
        plan: &mut Plan,
        kind: Kind,
        name: &str,
        with: &Options,
        q: &Query,
    ) -> Result<CatalogObject> {
        reject_limit(q)?;
        let registry = self.registry.clone();
        let mut o = OptionReader::new(with, registry.as_deref());
        let topic = o.text("topic")?.unwrap_or_else(|| name.to_owned());
        let format = o.value_format(&topic)?.unwrap_or(Format::Json).for_sink()?;
        let key_format = o.key_format(&topic)?.map(Format::for_sink).transpose()?;
        let partitions = o.int("partitions")?.map(|n| i32::try_from(n).unwrap_or(i32::MAX));
        let grace_ms = o.duration("grace")?;
        let is_view = o.bool(option::MATERIALIZED)?.unwrap_or(false);
        o.finish()?;
        let cx = Context { grace_ms, target: Some(kind), is_new: is_view, ..Context::default() };
        let (mut r, types) = self.plan_query(plan, q, cx)?;
        let kind = if is_view && !r.table { Kind::Stream } else { kind };
        match (kind, r.table) {
            (Kind::Stream, true) => r.node = plan.push(NodeOp::ToStream, vec![r.node]),
            (Kind::Table, false) => {
                return Err(Error::invalid_arg(format!(
                    "{name} would be a stream: use CREATE STREAM, or GROUP BY the table's key"
                )));
            }
            _ => {}
        }
        let sink = Sink { topic, format, key_format, columns: None, key: None, partitions };
        plan.push_standard(NodeOp::Sink(sink.clone()), vec![r.node]);
        plan.check()?;
        let entry = Entry {
            name: name.to_owned(),
            node: Some(r.node),
            source: None,
            sink: Some(sink),
            grace_ms: grace_ms.unwrap_or(r.grace_ms),
        };
        let (time, inherits_grace) = (self.time_of(plan, r.node).or(r.time), grace_ms.is_none());
        Ok(CatalogObject {
            time,
            inherits_grace,
            types,
            materialized: is_view,
            listed: r.listed,
            is_new: r.is_new,
            ..CatalogObject::new(entry, kind, r.schema)
        })
    }

    /// Adds a query to the plan. Returns its rows, and the logical types of their fields.
    fn plan_query(
        &mut self,
        plan: &mut Plan,
        q: &Query,
        cx: Context,
    ) -> Result<(Relation, LogicalTypes)> {
        let bound = self.bind(q)?;
        let inputs = self.with_view_inputs(q.relations().iter().map(|r| &r.name));
        let is_new = cx.is_new || inputs.iter().any(|name| self.objects[self.indexes[name]].is_new);
        let cx = Context { is_new, ..cx };
        let rows = with_large_stack(|| backend::query(plan, self, &bound, cx))
            .map_err(|e| q.locate(bound.columns.name_in_error(&e)))?;
        let types = columns::result_types(&bound, &rows);
        Ok((rows, types))
    }
    /// A stream or table as a node of the plan.
    pub(super) fn relation(&mut self, plan: &mut Plan, name: &str) -> Result<Relation> {
        let at = self.object(name)?;
        if self.objects[at].entry.node.is_none() {
            let entry = &mut Arc::make_mut(&mut self.objects[at]).entry;
            let source = entry.source.clone().expect("what is made by a query has its node");
            let same =
                plan.nodes.iter().position(|n| matches!(&n.op, NodeOp::Source(s) if *s == source));
            entry.node = Some(same.unwrap_or_else(|| plan.push(NodeOp::Source(source), vec![])));
            self.newly_read.push(at);
        }
        let o = &self.objects[at];
        let rows = o.with_inserted_rows(plan)?;
        let node = plan.push_scan(rows);
        let schema =
            if o.entry.repeats_key() { backend::output(plan, node)?.0 } else { o.schema.clone() };
        Ok(Relation {
            table: o.kind != Kind::Stream,
            global: o.kind == Kind::GlobalTable,
            time: self.time_of(plan, node),
            grace_ms: o.entry.grace_ms,
            ..Relation::stream(node, schema)
        })
    }

    /// The event time column of a node's rows, if there is one.
    fn time_of(&self, plan: &Plan, node: NodeId) -> Option<String> {
        let n = plan.nodes.get(node)?;
        let input = || n.inputs.first().and_then(|i| self.time_of(plan, *i));
        match &n.op {
            NodeOp::Source(s) => s
                .time
                .clone()
                .or_else(|| self.objects.iter().find(|o| o.entry.node == Some(node))?.time.clone()),
            NodeOp::Join(_) if backend::output(plan, *n.inputs.get(1)?).ok()?.1 => input(),
            NodeOp::Filter { .. }
            | NodeOp::Foreach { .. }
            | NodeOp::Repartition { .. }
            | NodeOp::ToStream
            | NodeOp::ToTable
            | NodeOp::Explode { .. } => input(),
            NodeOp::Select { columns, keep } => {
                let time = input()?;
                match columns.iter().find(|(_, e)| *e == Expr::Col(time.clone())) {
                    Some((name, _)) => Some(name.clone()),
                    None => (*keep && !columns.iter().any(|(n, _)| *n == time)).then_some(time),
                }
            }
            NodeOp::SelectKey { columns } => {
                let time = input()?;
                match columns.iter().find(|(_, e)| *e == Expr::Col(time.clone())) {
                    Some((name, _)) => Some(name.clone()),
                    None => Some(time),
                }
            }
            NodeOp::Merge => {
                let mut times = n.inputs.iter().map(|i| self.time_of(plan, *i));
                let first = times.next()??;
                times.all(|t| t.as_ref() == Some(&first)).then_some(first)
            }
            _ => None,
        }
    }
}

fn cli_only(what: &str) -> Error {
    Error::invalid_arg(format!(
        "{what} is only supported at the prompt, `wellhead sql`, and not in an application"
    ))
}
fn reject_limit(q: &Query) -> Result<()> {
    match q.limit {
        None => Ok(()),
        Some(_) => Err(Error::invalid_arg(
            "LIMIT is only supported at the prompt, `wellhead sql`: an application's query \
             runs until it is stopped",
        )),
    }
}

fn article(kind: Kind) -> &'static str {
    match kind {
        Kind::Stream => "a stream",
        Kind::Table => "a table",
        Kind::GlobalTable => "a global table",
    }
}

/// Like [`object`], for an entry that may be a view or have computed columns.
fn defined(
    plan: &Plan,
    checked: Option<&Checked>,
    entry: Entry,
    EntryDetails { definition, types, listed, is_new, materialized }: EntryDetails,
) -> Result<CatalogObject> {
    match definition {
        Some(text) if entry.source.is_none() => CatalogObject::view(&entry.name, &text),
        definition => Ok(CatalogObject {
            materialized,
            definition,
            types,
            listed,
            is_new,
            ..object(plan, checked, entry)?
        }),
    }
}

/// Derives an entry's kind and schema from its plan node or source.
fn object(plan: &Plan, checked: Option<&Checked>, mut entry: Entry) -> Result<CatalogObject> {
    let name = entry.name.clone();
    if let (Some(node), Some(checked)) = (entry.node, checked) {
        let at = checked
            .of_plan
            .get(node)
            .ok_or_else(|| Error::invalid_arg(format!("{name}: the plan has no node {node}")))?;
        let n = &checked.nodes[*at];
        if let NodeOp::Source(s) = &plan.nodes[node].op {
            entry.sink.get_or_insert_with(|| sink_of(s));
            entry.source.get_or_insert_with(|| s.clone());
        }
        let kind = match n.shape {
            plan::Kind::Stream => Kind::Stream,
            plan::Kind::Table => Kind::Table,
            plan::Kind::Global => Kind::GlobalTable,
        };
        return Ok(CatalogObject::new(entry, kind, n.schema.clone()));
    }
    let Some(s) = &entry.source else {
        return Err(Error::invalid_arg(format!(
            "{name} is neither a node of the plan nor a topic"
        )));
    };
    let fields = s.key.iter().chain(&s.fields).filter(|f| !f.name.starts_with(KEY_COPY));
    let schema = Schema::new(fields.cloned().collect(), s.key.len())?;
    let kind = match s.kind {
        SourceKind::Stream => Kind::Stream,
        SourceKind::Table => Kind::Table,
        SourceKind::Global => Kind::GlobalTable,
    };
    Ok(CatalogObject::new(entry, kind, schema))
}
fn sink_of(s: &Source) -> Sink {
    Sink {
        topic: s.topic.clone(),
        format: s.format.clone(),
        key_format: Some(s.key_format.clone()),
        columns: None,
        key: None,
        partitions: None,
    }
}

fn source(
    kind: Kind,
    name: &str,
    columns: &[Column],
    with: &Options,
    registry: Option<&str>,
) -> Result<CatalogObject> {
    let declared = |key: bool| columns.iter().any(|c| c.key == key);
    let mut o = OptionReader::new(with, registry);
    let topic = o.text("topic")?.unwrap_or_else(|| name.to_owned());
    let format = o.value_format(&topic)?.unwrap_or(Format::Json).for_source(declared(false))?;
    let key_format = o.key_format(&topic)?.map(|f| f.for_source(declared(true))).transpose()?;
    let (definition, _) = (o.text(option::QUERY)?, o.text(option::COLUMNS)?);
    let (mut types, _) = (declared_types(with), o.text(option::TYPES)?);
    let (time, delay_ms) = (o.text("timestamp")?, o.int(option::WATERMARK_DELAY_MS)?);
    let grace_ms = o.duration("grace")?;
    if delay_ms.is_some() && (time.is_some() || grace_ms.is_some()) {
        return Err(Error::invalid_arg("WATERMARK FOR replaces the options timestamp and grace"));
    }
    let time = time.or(o.text(option::EVENT_TIME)?.filter(|time| time != "_timestamp"));
    let time_units = o.text("timestamp_unit")?;
    let partitions = o.int("partitions")?.map(|n| i32::try_from(n).unwrap_or(i32::MAX));
    let grace_ms = grace_ms.or(delay_ms).unwrap_or(0);
    let idle_after_ms = o.duration("idle_after")?;
    let from_latest = match o.text("from")?.as_deref() {
        None | Some("earliest") => false,
        Some("latest") => true,
        Some(other) => {
            return Err(Error::invalid_arg(format!(
                "the option from must be 'earliest' or 'latest', not '{other}'"
            )));
        }
    };
    let strict = o.bool("strict")?.unwrap_or(false);
    o.finish()?;
    let part = |key: bool| {
        columns
            .iter()
            .filter(|c| c.key == key)
            .map(|c| Field::new(&c.name, c.ty.clone()))
            .collect::<Vec<_>>()
    };
    let (mut key, mut fields) = (part(true), part(false));
    if let (true, Some(of @ Format::Registered(_))) = (key.is_empty(), &key_format) {
        key = of.fields("key")?.unwrap_or_default();
        types.extend(key.iter().map(|f| f.name.clone()).zip(of.sql_types(&key)));
    }
    if fields.is_empty() {
        let known = format.fields("value")?.unwrap_or_default();
        fields = known.into_iter().filter(|f| !key.iter().any(|k| k.name == f.name)).collect();
        types.extend(fields.iter().map(|f| f.name.clone()).zip(format.sql_types(&fields)));
        if fields.is_empty() && key.is_empty() {
            return Err(Error::invalid_arg(format!(
                "{name} needs its columns, in parentheses after the name"
            )));
        }
    }
    if kind != Kind::Stream && key.is_empty() {
        return Err(Error::invalid_arg(format!(
            "a table needs a key: write {name} (column type KEY, ...)"
        )));
    }
    let key_format = key_format.unwrap_or(if key.len() > 1 { Format::Json } else { Format::Text });
    let format =
        super::options::with_time_units(format, time_units.as_deref(), &fields, time.as_deref())?;
    let source_kind = match kind {
        Kind::Stream => SourceKind::Stream,
        Kind::Table => SourceKind::Table,
        Kind::GlobalTable => SourceKind::Global,
    };
    let source = Source {
        topic,
        kind: source_kind,
        key,
        key_format,
        fields,
        format,
        time,
        idle_after_ms,
        from_latest,
        strict,
    };
    // Validate the source now instead of at its first use.
    let mut alone = Plan::default();
    alone.push(NodeOp::Source(source.clone()), vec![]);
    alone.check().map_err(|e| {
        Error::invalid_arg(format!("{name}: {}", Position::default().annotate(&e).message()))
    })?;
    let sink = Sink { partitions, ..sink_of(&source) };
    let entry = Entry {
        name: name.to_owned(),
        node: None,
        source: Some(source),
        sink: Some(sink),
        grace_ms,
    };
    types.retain(|_, ty| !ty.is_physical());
    defined(&alone, None, entry, EntryDetails { definition, types, ..EntryDetails::default() })
}

#[cfg(test)]
mod tests {
    use super::super::parse_one;
    use super::*;

    /// A script may declare thousands of streams, and each statement works on a copy of what is
    /// there.
    #[test]
    fn a_copy_shares_what_no_statement_changed() {
        let mut catalog = Catalog::new();
        for i in 0..20 {
            let before = catalog.clone();
            let create = parse_one(&format!("CREATE STREAM s{i} (a int) WITH (topic = 't')"))
                .expect("a statement");
            catalog.execute(&mut Plan::default(), &create).expect("it holds");
            assert!(
                catalog.objects.len() == i + 1
                    && before.objects.iter().zip(&catalog.objects).all(|(a, b)| Arc::ptr_eq(a, b))
            );
        }
    }
}
