//! Views and computed columns. Both are the text of a query, which each reader plans again.

use super::{Catalog, CatalogObject, Entry};
use crate::Kind;
use crate::backend::{Context, Relation};
use crate::plan::Plan;
use crate::statement::{inputs, names_in, reject_limit, select_all};
use crate::types::Schema;
use std::collections::BTreeSet;
use wellhead_base::{Error, Result, SqlState};
use wellhead_sql::parse::parse_constraints;
use wellhead_sql::parse_definition;
use wellhead_sql::syntax::Statement;

/// The query that a name stands for.
pub struct Definition<'a> {
    pub text: &'a str,
    /// Otherwise the query adds computed columns to the stored rows of the same name.
    pub is_view: bool,
}

impl Catalog {
    /// None unless the name is a view or has computed columns.
    #[doc(hidden)]
    pub fn definition_of(&self, name: &str) -> Option<Definition<'_>> {
        let o = &self.objects[self.index_of(name)?];
        Some(Definition { text: o.definition.as_deref()?, is_view: o.is_view() })
    }

    /// The columns that queries see of a stream, table or view.
    #[doc(hidden)]
    pub fn column_names(&self, name: &str) -> Option<Vec<String>> {
        // Without their plan, definitions can only be resolved in a detached catalog.
        if self.definition_of(name).is_some() && self.entries().any(|e| e.node.is_some()) {
            return None;
        }
        let columns = self.describe(&Plan::default(), name).ok()?;
        Some(columns.into_iter().map(|(name, _)| name).collect())
    }

    #[doc(hidden)]
    pub fn is_materialized_view(&self, name: &str) -> bool {
        self.index_of(name).is_some_and(|at| self.objects[at].materialized)
    }

    /// Whether CREATE ... AS fills it. Only a declaration's sink has a key format of its own.
    #[doc(hidden)]
    pub fn is_query_result(&self, name: &str) -> bool {
        let object = self.index_of(name).map(|at| &self.objects[at]);
        object.and_then(|o| o.entry.sink.as_ref()).is_some_and(|sink| sink.key_format.is_none())
            || object.is_some_and(|o| o.materialized && o.declaration.is_none())
    }

    /// Its column list with its constraints. A classic declaration has none.
    #[doc(hidden)]
    pub fn declaration(&self, name: &str) -> Option<&str> {
        self.objects[self.index_of(name)?].declaration.as_deref()
    }

    /// Defaults and constraints apply only to an INSERT that ends.
    pub(super) fn check_has_no_rules(&self, table: &str) -> Result<()> {
        let declared = self.declaration(table).map(parse_constraints).transpose()?;
        if declared.is_some_and(|constraints| constraints.has_rules()) {
            return Err(Error::invalid_arg(format!(
                "this INSERT would bypass the defaults and constraints of {table}: run it on a \
                 connection, without CREATE QUERY"
            )));
        }
        Ok(())
    }

    /// Adds a view whose query is known to be valid.
    #[doc(hidden)]
    pub fn add_view(&mut self, name: &str, text: &str) -> Result<()> {
        if !self.contains(name) {
            self.add(CatalogObject::view(name, text)?);
        }
        Ok(())
    }

    pub(crate) fn with_view_inputs(
        &self,
        names: impl IntoIterator<Item = impl AsRef<str>>,
    ) -> BTreeSet<String> {
        let mut open: Vec<usize> =
            names.into_iter().filter_map(|name| self.index_of(name.as_ref())).collect();
        let mut found = BTreeSet::new();
        while let Some(o) = open.pop().map(|at| &self.objects[at]) {
            if found.insert(o.entry.name.clone()) {
                open.extend(o.view_inputs().iter().filter_map(|name| self.index_of(name)));
            }
        }
        found
    }

    /// Adds a declaration once its definition is known to be valid.
    pub(super) fn add_checked(&mut self, plan: &Plan, o: CatalogObject) -> Result<()> {
        if let Some(text) = &o.definition {
            let (q, name) = (parse_definition(text)?, &o.entry.name);
            reject_limit(&q)?;
            if !o.is_view() && o.kind == Kind::GlobalTable {
                return Err(Error::sql(
                    SqlState::FeatureNotSupported,
                    "computed columns are not supported in a global table",
                ));
            }
            let mut copy = self.clone();
            copy.add(o.clone());
            if copy.with_view_inputs(o.view_inputs()).contains(name) {
                return Err(Error::invalid_arg(format!("the view {name} would read itself")));
            }
            copy.unread_columns(plan, name)?;
        }
        self.add(o);
        Ok(())
    }

    /// What a query would see of a view, or of a declaration with computed columns.
    pub(super) fn unread_columns(&self, plan: &Plan, name: &str) -> Result<Relation> {
        let cx = Context { nested: true, describes: true, ..Context::default() };
        let mut catalog = self.with_placeholder_source()?;
        Ok(catalog.plan_query(&mut plan.clone(), &select_all(name)?, cx)?.rows)
    }

    pub(super) fn check_no_view_reads(&self, name: &str) -> Result<()> {
        let reads = |input: &String| self.name_of(input) == Some(name);
        match self.objects.iter().find(|o| o.view_inputs().iter().any(reads)).map(|o| &o.entry.name)
        {
            Some(view) => Err(Error::sql(
                SqlState::DependentObjectsStillExist,
                format!("the view {view} reads {name}: DROP VIEW {view} first"),
            )),
            None => Ok(()),
        }
    }
}

impl CatalogObject {
    pub(super) fn view(name: &str, text: &str) -> Result<CatalogObject> {
        let entry =
            Entry { name: name.to_owned(), node: None, source: None, sink: None, grace_ms: 0 };
        let o = CatalogObject::new(entry, Kind::Stream, Schema::new(Vec::new(), 0)?);
        Ok(CatalogObject { definition: Some(text.to_owned()), ..o })
    }

    pub(super) fn is_view(&self) -> bool {
        self.definition.is_some() && self.entry.source.is_none()
    }

    fn view_inputs(&self) -> Vec<String> {
        self.definition.as_deref().filter(|_| self.is_view()).map_or_default(names_in)
    }
}

/// The declared names that a statement reads, including views and what those read.
pub fn reads(catalog: &Catalog, statement: &Statement) -> BTreeSet<String> {
    catalog.with_view_inputs(inputs(statement).iter().map(|(name, _)| name))
}
