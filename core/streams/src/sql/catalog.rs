//! What streams and tables there are by name, and what statements do to them and to a plan.
//!
//! Owns: names, and which node of the plan or which topic each stands for. Does not own the plan:
//! it may be one that a builder of any language has made, whose streams and tables are then here by
//! the names that the user gave. A topic becomes a node of the plan when a query first reads it;
//! where the plan reads it already in the same way, that node is used.

mod insert;

use super::lower::{self, Relation};
use super::names;
use super::options::OptionReader;
use super::{Column, Kind, Options, Place, Query, Show, Statement};
use crate::expr::Expr;
use crate::format::Format;
use crate::plan::{self, Checked, NodeId, NodeOp, Plan, Sink, Source, SourceKind};
use crate::types::{Field, Schema, nearest};
use serde::{Deserialize, Serialize};
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};

/// A stream or table as data, for fronts that keep the catalog between calls: a node of the plan,
/// or a topic, or both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Entry {
    pub name: String,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub node: Option<NodeId>,
    /// The topic that it is read from, when a query reads it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub source: Option<Source>,
    /// How rows are inserted.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub sink: Option<Sink>,
    /// How late rows of it may be where a query does not say so.
    #[serde(default)]
    pub grace_ms: i64,
}

/// What a statement gave.
#[derive(Clone, Debug, PartialEq, Eq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Answer {
    /// It is done; a line that says so.
    Done(String),
    /// SHOW: name and what it is, a line each. DESCRIBE: column and type.
    Rows(Vec<(String, String)>),
    /// EXPLAIN: several lines.
    Text(String),
    /// SELECT: the plan's node that gives the rows.
    Query(NodeId),
    /// CREATE ... AS: a stream or table that is made by the plan's node.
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
}
impl CatalogObject {
    fn new(entry: Entry, kind: Kind, schema: Arc<Schema>) -> CatalogObject {
        CatalogObject { entry, kind, schema, queried: false, time: None, inherits_grace: false }
    }
    fn topic(&self) -> Option<&str> {
        self.entry.sink.as_ref().map(|s| s.topic.as_str()).or(self
            .entry
            .source
            .as_ref()
            .map(|s| s.topic.as_str()))
    }
}

#[derive(Clone, Default)]
pub struct Catalog {
    /// In the order in which they were made. Shared with copies of the catalog, which cost little
    /// so.
    objects: Vec<Arc<CatalogObject>>,
    /// Where each lies among them.
    indexes: HashMap<String, usize>,
    /// Those that the statement at hand was the first to read: where it is wrong they are not read
    /// yet.
    newly_read: Vec<usize>,
    /// The schema registry that formats without a schema of their own are looked up in, unless a
    /// statement names another.
    pub registry: Option<String>,
}

impl Catalog {
    pub fn new() -> Catalog {
        Catalog::default()
    }
    /// A catalog over a plan from its entries. An error where an entry stands for nothing.
    pub fn load(plan: &Plan, entries: Vec<Entry>) -> Result<Catalog> {
        let checked =
            if entries.iter().any(|e| e.node.is_some()) { Some(plan.check()?) } else { None };
        let mut c = Catalog::new();
        for e in entries {
            c.check_name(&e.name, false)?;
            c.add(object(plan, checked.as_ref(), e)?);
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
    /// How what a name means is written: exactly so, or the only one that is equal but for case.
    pub fn name_of(&self, name: &str) -> Option<&str> {
        self.index_of(name).map(|at| self.objects[at].entry.name.as_str())
    }
    /// What it is and its columns; an error that offers the nearest name.
    pub fn find(&self, name: &str) -> Result<(&Entry, Kind, &Arc<Schema>)> {
        let o = &self.objects[self.object(name)?];
        Ok((&o.entry, o.kind, &o.schema))
    }
    /// Forgets a name; the plan stays as it is.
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
    /// Takes back what a statement did before it failed: it only adds, and marks what it reads.
    fn undo(&mut self, objects: usize) {
        for o in self.objects.drain(objects..) {
            self.indexes.remove(&o.entry.name);
        }
        for at in self.newly_read.drain(..).filter(|at| *at < objects) {
            Arc::make_mut(&mut self.objects[at]).entry.node = None;
        }
    }
    /// The plan's node of a stream or table, made if need be.
    pub fn node(&mut self, plan: &mut Plan, name: &str) -> Result<(NodeId, Kind)> {
        self.register_sources(plan)?;
        let r = self.relation(plan, name)?;
        self.mark_queried(name);
        Ok((r.node, self.objects[self.object(name)?].kind))
    }
    /// From now on what queries have made is read from the topics that they fill, as by another
    /// program.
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
                let fields: Vec<Field> =
                    o.schema.value_fields().iter().filter(named).cloned().collect();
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

    /// Does what a statement says to the plan; where it is wrong plan and catalog stay as they
    /// were.
    pub fn execute(&mut self, plan: &mut Plan, s: &Statement) -> Result<Answer> {
        let (nodes, objects) = (plan.nodes.len(), self.objects.len());
        self.newly_read.clear();
        let result = self.register_sources(plan).and_then(|()| self.statement(plan, s));
        if result.is_err() {
            plan.nodes.truncate(nodes);
            self.undo(objects);
        } else {
            insert::read_by(s).for_each(|name| self.mark_queried(name));
        }
        // The plan's checker speaks of nodes, which are not what was written.
        result.map_err(|e| Place::default().of(&e))
    }

    /// Topics that the plan reads are there under their own names.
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

    fn statement(&mut self, plan: &mut Plan, s: &Statement) -> Result<Answer> {
        match s {
            Statement::Create { kind, name, if_not_exists, columns, with } => {
                if self.check_name(name, *if_not_exists)? {
                    return Ok(Answer::Done(format!("{name} is there already")));
                }
                let created = source(*kind, name, columns, with, self.registry.as_deref())?;
                self.add(created);
                Ok(Answer::Done(format!("{name} is {}", article(*kind))))
            }
            Statement::CreateAs { kind, name, if_not_exists, with, query } => {
                if self.check_name(name, *if_not_exists)? {
                    return Ok(Answer::Done(format!("{name} is there already")));
                }
                let object = self.create_as(plan, *kind, name, with, query)?;
                let created = Answer::Made {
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
                let node = self.query(plan, q)?.node;
                plan.check()?;
                Ok(Answer::Query(node))
            }
            Statement::Explain(q) => {
                // As it would run alone: the plan stays as it is.
                let (mut alone, mut me) = (plan.clone(), self.clone());
                me.query(&mut alone, q)?;
                Ok(Answer::Text(alone.check()?.describe()))
            }
            Statement::Show(what) => self.show(*what),
            Statement::Describe(name) => self.describe(name),
            Statement::Drop { kind, name, if_exists, delete_topic } => {
                if *if_exists && self.index_of(name).is_none() {
                    return Ok(Answer::Done(format!("{name} is not there")));
                }
                if *delete_topic {
                    return Err(cli_only("DELETE TOPIC"));
                }
                self.drop_object(*kind, name)
            }
            Statement::Values { .. } => Err(cli_only("INSERT INTO ... VALUES")),
            Statement::Ask(_) => Err(cli_only("a question that ends")),
            Statement::Terminate(_) => Err(cli_only("TERMINATE")),
        }
    }

    fn show(&self, what: Show) -> Result<Answer> {
        let streams = match what {
            Show::Streams => true,
            Show::Tables => false,
            Show::Topics => return Err(cli_only("SHOW TOPICS")),
            Show::Queries => return Err(cli_only("SHOW QUERIES")),
        };
        let of = |o: &&Arc<CatalogObject>| (o.kind == Kind::Stream) == streams;
        let one = |o: &Arc<CatalogObject>| {
            let on = o
                .topic()
                .map_or_else(|| "made by the program".to_owned(), |t| format!("on topic {t}"));
            (o.entry.name.clone(), format!("{} {on}", o.kind))
        };
        Ok(Answer::Rows(self.objects.iter().filter(of).map(one).collect()))
    }
    fn describe(&self, name: &str) -> Result<Answer> {
        let o = &self.objects[self.object(name)?];
        let one = |(i, f): (usize, &Field)| {
            (
                f.name.clone(),
                if i < o.schema.key_len() { format!("{} KEY", f.ty) } else { f.ty.to_string() },
            )
        };
        Ok(Answer::Rows(o.schema.fields().iter().enumerate().map(one).collect()))
    }
    fn drop_object(&mut self, kind: Kind, name: &str) -> Result<Answer> {
        let at = self.object(name)?;
        if (self.objects[at].kind == Kind::Stream) != (kind == Kind::Stream) {
            let is = self.objects[at].kind;
            return Err(Error::invalid_arg(format!(
                "{name} is {}: DROP {} {name}",
                article(is),
                if is == Kind::Stream { "STREAM" } else { "TABLE" }
            )));
        }
        self.check_unused(at)?;
        self.remove(at);
        Ok(Answer::Done(format!("{name} is gone")))
    }

    fn check_name(&self, name: &str, if_not_exists: bool) -> Result<bool> {
        let exists = self.contains(name);
        if exists && !if_not_exists {
            Err(Error::invalid_arg(format!("there is a stream or table {name} already")))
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
                None if all.is_empty() => "; CREATE STREAM says what a topic holds".to_owned(),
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
                "{} is part of the program: queries read or fill it",
                e.name
            )))
        }
    }
    /// CREATE OR REPLACE: what was called so is forgotten, unless the new statement is wrong.
    fn replace(&mut self, plan: &mut Plan, s: &Statement) -> Result<Answer> {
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
        let format = o.value_format(&topic)?.unwrap_or(Format::Json).written()?;
        let key_format = o.key_format(&topic)?.map(Format::written).transpose()?;
        let partitions = o.int("partitions")?.map(|n| i32::try_from(n).unwrap_or(i32::MAX));
        let grace_ms = o.duration("grace")?;
        o.finish()?;
        let mut q = q.clone();
        if let Some(w) = &mut q.window {
            w.grace_ms = w.grace_ms.or(grace_ms);
        }
        let mut r = self.query(plan, &q)?;
        match (kind, r.table) {
            (Kind::Stream, true) => r.node = plan.push(NodeOp::ToStream, vec![r.node]),
            (Kind::Table, false) => {
                return Err(Error::invalid_arg(format!(
                    "{name} would be a stream: CREATE STREAM it, or GROUP BY what its rows are to \
                     be unique by"
                )));
            }
            _ => {}
        }
        let sink = Sink { topic, format, key_format, columns: None, key: None, partitions };
        plan.push(NodeOp::Sink(sink.clone()), vec![r.node]);
        plan.check()?;
        let entry = Entry {
            name: name.to_owned(),
            node: Some(r.node),
            source: None,
            sink: Some(sink),
            grace_ms: grace_ms.unwrap_or(r.grace_ms),
        };
        let (time, inherits_grace) = (self.time_of(plan, r.node), grace_ms.is_none());
        Ok(CatalogObject { time, inherits_grace, ..CatalogObject::new(entry, kind, r.schema) })
    }

    fn query(&mut self, plan: &mut Plan, q: &Query) -> Result<Relation> {
        let mut sources = vec![
            self.relation(plan, &q.from.name).map_err(|e| q.places.name(&q.from.name).of(&e))?,
        ];
        for j in &q.joins {
            sources.push(
                self.relation(plan, &j.with.name)
                    .map_err(|e| q.places.name(&j.with.name).of(&e))?,
            );
        }
        lower::query(plan, q, &sources)
    }
    /// A stream or table as a node of the plan.
    fn relation(&mut self, plan: &mut Plan, name: &str) -> Result<Relation> {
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
        let node = o.with_inserted_rows(plan)?;
        Ok(Relation {
            node,
            schema: o.schema.clone(),
            table: o.kind != Kind::Stream,
            global: o.kind == Kind::GlobalTable,
            time: self.time_of(plan, node),
            grace_ms: o.entry.grace_ms,
        })
    }

    /// The column that is the event time of a node's rows, where it has one.
    fn time_of(&self, plan: &Plan, node: NodeId) -> Option<String> {
        let n = plan.nodes.get(node)?;
        let input = || n.inputs.first().and_then(|i| self.time_of(plan, *i));
        match &n.op {
            NodeOp::Source(s) => s
                .time
                .clone()
                .or_else(|| self.objects.iter().find(|o| o.entry.node == Some(node))?.time.clone()),
            NodeOp::Join(_) if lower::output(plan, *n.inputs.get(1)?).ok()?.1 => input(),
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
        "{what} is for the prompt, `wellhead sql`: a program has no rows and no topics of its own"
    ))
}
fn reject_limit(q: &Query) -> Result<()> {
    match q.limit {
        None => Ok(()),
        Some(_) => Err(Error::invalid_arg(
            "there is no LIMIT here: a stream has no end, and its reader stops it (the prompt, \
             `wellhead sql`, knows LIMIT)",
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

/// An entry with what the plan, or its topic, says of it.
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
    let schema = Schema::new([s.key.clone(), s.fields.clone()].concat(), s.key.len())?;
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
    let format = o.value_format(&topic)?.unwrap_or(Format::Json).read(declared(false))?;
    let key_format = o.key_format(&topic)?.map(|f| f.read(declared(true))).transpose()?;
    let time = o.text("timestamp")?;
    let time_units = o.text("timestamp_unit")?;
    let partitions = o.int("partitions")?.map(|n| i32::try_from(n).unwrap_or(i32::MAX));
    let grace_ms = o.duration("grace")?.unwrap_or(0);
    let idle_after_ms = o.duration("idle_after")?;
    let from_latest = match o.text("from")?.as_deref() {
        None | Some("earliest") => false,
        Some("latest") => true,
        Some(other) => {
            return Err(Error::invalid_arg(format!(
                "the option from is 'earliest' or 'latest', not '{other}'"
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
    }
    if fields.is_empty() {
        let known = format.fields("value")?.unwrap_or_default();
        fields = known.into_iter().filter(|f| !key.iter().any(|k| k.name == f.name)).collect();
        if fields.is_empty() && key.is_empty() {
            return Err(Error::invalid_arg(format!(
                "{name} needs its columns, in parentheses behind the name"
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
    // What is wrong with it is said now and not when it is first read.
    let mut alone = Plan::default();
    alone.push(NodeOp::Source(source.clone()), vec![]);
    alone.check().map_err(|e| {
        Error::invalid_arg(format!("{name}: {}", Place::default().of(&e).message()))
    })?;
    let sink = Sink { partitions, ..sink_of(&source) };
    let entry = Entry {
        name: name.to_owned(),
        node: None,
        source: Some(source),
        sink: Some(sink),
        grace_ms,
    };
    object(&alone, None, entry)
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
