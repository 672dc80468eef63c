//! Executes a statement, and rolls it back if it fails.

use super::declare::source;
use super::query::PlannedQuery;
use super::views::reads;
use super::{Catalog, CatalogObject, QueryResult};
use crate::backend::{Context, OptimizerVersion, Relation};
use crate::plan::Plan;
use crate::statement::{reject_limit, view_text};
use crate::{Kind, Position, Show};
use std::sync::Arc;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::syntax::Statement;

/// What a statement has added to an empty plan, and its result.
pub struct Executed {
    pub plan: Plan,
    pub result: QueryResult,
    pub warnings: Vec<String>,
}

/// Executes a statement in a detached catalog. On error, the catalog is unchanged.
pub fn execute(catalog: &mut Catalog, statement: &Statement) -> Result<Executed> {
    let mut plan = Plan::default();
    let result = catalog.execute_in(&mut plan, statement)?;
    Ok(Executed { plan, result, warnings: catalog.warnings.clone() })
}

/// Adds a statement to the plan of earlier ones, whose results it reads in memory. Returns its
/// warnings.
pub fn execute_after(
    catalog: &mut Catalog,
    plan: &mut Plan,
    statement: &Statement,
) -> Result<Vec<String>> {
    catalog.execute_in(plan, statement)?;
    if super::pitfalls::looks_up_aggregate(plan) {
        return Err(Error::invalid_arg(
            "a statement cannot look up an aggregate of the same pipeline, because the rows of \
                 a backlog would miss its changes: use a regular join, or store the aggregate as a \
                 query of its own",
        ));
    }
    Ok(catalog.warnings.clone())
}

/// Like [`execute`], for an application that has recorded its optimizer version.
pub fn execute_optimized(
    catalog: &mut Catalog,
    statement: &Statement,
    version: OptimizerVersion,
) -> Result<Executed> {
    catalog.optimizer = version;
    let executed = execute(catalog, statement);
    catalog.optimizer = OptimizerVersion::default();
    executed
}

impl Catalog {
    /// Applies a statement to an application's plan, and logs its warnings. On error, nothing has
    /// changed.
    pub fn execute(&mut self, plan: &mut Plan, s: &Statement) -> Result<QueryResult> {
        let result = self.execute_in(plan, s)?;
        self.warnings.iter().for_each(|warning| tracing::warn!("{warning}"));
        Ok(result)
    }

    /// Applies a statement to the plan. On error, the plan and the catalog are unchanged.
    pub(crate) fn execute_in(&mut self, plan: &mut Plan, s: &Statement) -> Result<QueryResult> {
        let (nodes, objects) = (plan.nodes.len(), self.objects.len());
        self.newly_read.clear();
        self.warnings.clear();
        let result = self.register_sources(plan).and_then(|()| self.statement(plan, s));
        if result.is_err() {
            plan.nodes.truncate(nodes);
            self.undo(objects);
        } else if let Statement::CreateAs { .. } | Statement::Insert { .. } | Statement::Select(_) =
            s.body()
        {
            reads(self, s).iter().for_each(|name| self.mark_queried(name));
        }
        // Remove node numbers, which mean nothing to the author of the SQL.
        result.map_err(|e| Position::default().annotate(&e))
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
            Statement::NamedInsert(query, _) if !query.with.is_empty() => {
                Err(connection_only("an option of CREATE QUERY"))
            }
            Statement::NamedInsert(_, insert) => self.statement(plan, insert),

            Statement::Select(q) => {
                reject_limit(q)?;
                let PlannedQuery { rows, types, .. } =
                    self.plan_query(plan, q, Context::default())?;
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
                    return Err(connection_only("DELETE TOPIC"));
                }
                self.drop_object(*kind, name)
            }

            Statement::OneOff { .. } => Err(connection_only("a one-off query")),
            Statement::Terminate(_) => Err(connection_only("TERMINATE")),
            _ => Err(Error::invalid_arg("this statement needs a connection")),
        }
    }

    fn show(&self, what: Show) -> Result<QueryResult> {
        let streams = match what {
            Show::Streams => true,
            Show::Tables => false,
            Show::Topics => return Err(connection_only("SHOW TOPICS")),
            Show::Queries => return Err(connection_only("SHOW QUERIES")),
        };
        let is_table =
            |o: &CatalogObject| o.kind != Kind::Stream || o.materialized && o.declaration.is_some();
        let of = |o: &&Arc<CatalogObject>| is_table(o) != streams;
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
    pub(super) fn describe(&self, plan: &Plan, name: &str) -> Result<Vec<(String, String)>> {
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
            if self.definition_of(name).is_some_and(|definition| definition.is_view) {
                let why = format!("{name} is a view: DROP VIEW {name}");
                return Err(Error::sql(SqlState::WrongObjectType, why));
            }
            let is = self.objects[at].kind;
            return Err(Error::sql(
                SqlState::WrongObjectType,
                format!(
                    "{name} is {}: DROP {} {name}",
                    article(is),
                    if is == Kind::Stream { "STREAM" } else { "TABLE" }
                ),
            ));
        }
        self.check_unused(at)?;
        self.check_no_view_reads(&self.objects[at].entry.name)?;
        self.remove(at);
        Ok(QueryResult::Done(format!("dropped {name}")))
    }

    fn check_unused(&self, at: usize) -> Result<()> {
        let e = &self.objects[at].entry;
        if e.node.is_none() {
            Ok(())
        } else {
            Err(Error::sql(
                SqlState::DependentObjectsStillExist,
                format!("{} is in use: queries of this application read or write it", e.name),
            ))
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
}

fn connection_only(what: &str) -> Error {
    Error::sql(
        SqlState::FeatureNotSupported,
        format!("{what} is only supported on a connection, and not in an application"),
    )
}

pub(super) fn article(kind: Kind) -> &'static str {
    match kind {
        Kind::Stream => "a stream",
        Kind::Table => "a table",
        Kind::GlobalTable => "a global table",
    }
}
