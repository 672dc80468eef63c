//! The SQL catalog: maps stream and table names to topics and plan nodes, and executes statements.
//!
//! The caller owns the plan, which may come from a builder in any language. A topic becomes a
//! source node when a query first reads it, and an identical existing source is reused.

mod bounded;
mod clock;
mod columns;
mod declare;
mod functions;
mod insert;
mod object;
mod pitfalls;
mod query;
mod saved;
mod statements;
mod views;

pub use bounded::BoundedPlan;
pub(super) use saved::EntryDetails;
pub use statements::{Executed, execute, execute_after, execute_optimized};
pub use views::{Definition, reads};

use super::{Kind, backend, names};
use crate::format::Format;
use crate::logical_types::LogicalTypes;
use crate::plan::{self, NodeId, NodeOp, Plan, Sink, Source, SourceKind};
use crate::statement::select_all;
use crate::types::{Field, Schema, nearest};
use object::{CatalogObject, defined, object};
use serde::{Deserialize, Serialize};
use statements::article;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::parse::quoted;
use wellhead_sql::syntax::Statement;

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
    /// Those of the current statement.
    pub(super) warnings: Vec<String>,
    /// That of the current statement.
    pub(super) optimizer: backend::OptimizerVersion,
    allows_clock_filters: bool,
    has_text_times: bool,
    /// Its statements are those of a program.
    pub(super) is_application: bool,
    /// The options of a query that the front end has taken from its statement.
    query_options: &'static [&'static str],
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
    /// The plan node of a stream or table, which is created if necessary.
    pub fn node(&mut self, plan: &mut Plan, name: &str) -> Result<(NodeId, Kind)> {
        self.register_sources(plan)?;
        if self.definition_of(name).is_some()
            && let QueryResult::Query(node) =
                self.execute_in(plan, &Statement::Select(select_all(name)?))?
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
                    defaults: Vec::new(),
                });
            }
        }
    }

    /// Lists these options too in the error for an unknown option of a query.
    #[doc(hidden)]
    pub fn set_query_options(&mut self, names: &'static [&'static str]) {
        self.query_options = names;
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

    fn check_name(&self, name: &str, if_not_exists: bool) -> Result<bool> {
        let exists = self.contains(name);
        if exists && !if_not_exists {
            Err(Error::sql(
                SqlState::DuplicateTable,
                format!("a stream or table named {name} already exists"),
            ))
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
            Error::sql(
                SqlState::UndefinedTable,
                format!("there is no stream or table {name}{near}"),
            )
        })
    }
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::parse_one;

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
