//! Describes a statement without running it: the types of its placeholders and of its columns.
//!
//! A column has the modifier of its declaration or cast, such as the length of a `varchar`. A
//! computed one has none.

use super::binder::bind_with;
use super::parameters::ParameterTypes;
use super::{Binder, Mode, RowScope, column_name};
use crate::plan::{Body, BoundQuery, ColumnId, FromItem, Query, Source, TableOptions};
use crate::syntax::{self, Action, Change, NewRows, Value, unnested};
use crate::system::types::{Base, SystemType, is_nested};
use crate::typing::postgres::{Modifier, Target};
use crate::{Catalog, Parameters, SqlType};
use sqlparser::ast::{self, Expr as E, SelectItem};
use std::cell::RefCell;
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_expr::sql::names;

/// A column's name and type.
pub type NamedTarget = (String, Target);

/// Its methods are recursive, so they need a large stack.
pub struct Describer(ParameterTypes);

/// The declared type of a table's column.
type Declared<'a> = &'a dyn Fn(&str, &str) -> Option<Target>;

impl Describer {
    /// Takes the type of each placeholder that the client has declared.
    pub fn new(parameters: Vec<Option<Target>>) -> Describer {
        let known = (1..).map(|number: usize| number.to_string()).zip(parameters);
        Describer(ParameterTypes { known: RefCell::new(known.collect()), ..Default::default() })
    }

    /// Finds the places of the values that take their types from them. None if there are none.
    pub fn adapting(values: &Parameters) -> Option<Describer> {
        let preferred: BTreeMap<_, _> =
            values.adaptable().map(|(name, ty)| (name.clone(), ty)).collect();
        let known = RefCell::new(preferred.keys().map(|name| (name.clone(), None)).collect());
        (!preferred.is_empty())
            .then(|| Describer(ParameterTypes { known, preferred, ..Default::default() }))
    }

    /// Whether all those values are floats, which an assignment converts in the same way.
    pub fn adapts_only_floats(&self) -> bool {
        self.0.preferred.values().all(|ty| *ty == SqlType::Float)
    }

    /// The values with the types of the places that were found.
    pub fn into_adapted(self, values: &Parameters) -> Result<Parameters> {
        let mut adapted = values.clone();
        for (name, place) in self.0.known.into_inner() {
            if let (Some(value), Some(place)) = (values.get(&name), place) {
                let value = value.adapted(&place.ty);
                let value = value.map_err(|e| e.reworded(format!("the parameter ${name}: {e}")))?;
                adapted = adapted.with_named(&name, value);
            }
        }
        Ok(adapted)
    }

    /// In the order of [`Describer::new`]. None for a placeholder that nothing has used.
    pub fn into_parameters(self) -> Vec<Option<Target>> {
        let mut known = self.0.known.into_inner();
        (1..=known.len()).map(|number| known.remove(&number.to_string()).flatten()).collect()
    }

    /// Binds a query for any values. Each of these placeholders is a column such as `$1`.
    pub fn generic_plan<'a>(
        query: &syntax::Query,
        catalog: &dyn Catalog,
        placeholders: impl Iterator<Item = &'a str>,
    ) -> Result<BoundQuery> {
        let known = RefCell::new(placeholders.map(|name| (name.to_owned(), None)).collect());
        Describer(ParameterTypes { known, are_columns: true, ..Default::default() })
            .bind(query, catalog)
    }

    fn bind(&self, query: &syntax::Query, catalog: &dyn Catalog) -> Result<BoundQuery> {
        let mut binder = Binder::new(&query.annotations, catalog, Mode::OneOff);
        binder.allows_volatile = true;
        binder.parameters = Some(&self.0);
        bind_with(query, binder)
    }

    pub fn query(
        &self,
        query: &syntax::Query,
        catalog: &dyn Catalog,
        declared: Declared<'_>,
    ) -> Result<Vec<NamedTarget>> {
        let bound = self.bind(query, catalog)?;
        let stored = |(table, index): (&str, usize)| {
            let relation = catalog.relation(table, &TableOptions::new()).ok()?;
            declared(table, &relation.columns.get(index)?.0)
        };

        let written = leading_items(query);
        let describe = |(at, id): (usize, &ColumnId)| {
            let column = &bound.columns[*id];
            let is_row = column.system_type == Some(SystemType::Plain(Base::Record.into()));
            if is_row || is_composite(&column.ty) && origin(&bound.query, *id).is_none() {
                let composite = Target { ty: column.ty.clone(), modifier: Modifier::Composite };
                return (column.name.clone(), composite);
            }
            if let Some(SystemType::Plain(ty)) = column.system_type {
                let named = Target { ty: column.ty.clone(), modifier: Modifier::Named(ty.base) };
                return (column.name.clone(), named);
            }
            let stored = || origin(&bound.query, *id).and_then(stored);
            let narrow = written.get(at).and_then(|e| self.written_type(e)).or_else(stored);
            (column.name.clone(), narrowed(&column.ty, narrow))
        };
        Ok(bound.query.output.iter().enumerate().map(describe).collect())
    }

    /// Types the placeholders that are assigned to a column. It precedes the statement's query.
    pub fn assignments(&self, change: &Change, table: &[NamedTarget]) {
        let column = |name: &String| {
            Some(&table[names::find(name, table.iter().map(|(name, _)| name.as_str()))?].1)
        };
        let assign = |all: &[(String, Value)]| {
            for (name, value) in all {
                value.iter().zip(column(name)).for_each(|(e, ty)| self.0.expect(e, ty));
            }
        };

        match &*change.action {
            Action::Update(update) => assign(&update.assignments),
            Action::Insert { columns, rows, on_conflict } => {
                let targets: Vec<Option<&Target>> = match columns {
                    Some(listed) => listed.iter().map(column).collect(),
                    None => table.iter().map(|(_, ty)| Some(ty)).collect(),
                };
                let rows: Vec<Vec<Option<&E>>> = match rows {
                    NewRows::Values(rows) => {
                        rows.iter().map(|row| row.iter().map(Option::as_ref).collect()).collect()
                    }
                    NewRows::Query(query) => {
                        vec![leading_items(query).into_iter().map(Some).collect()]
                    }
                };
                for (value, target) in rows.iter().flat_map(|row| row.iter().zip(&targets)) {
                    value.iter().zip(target).for_each(|(e, ty)| self.0.expect(e, ty));
                }
                on_conflict.iter().for_each(|clause| assign(&clause.assignments));
            }
            Action::Create { .. } => {}
        }
    }

    /// Binds the expressions of a change outside its query. Returns the columns of RETURNING.
    pub fn change(&self, change: &Change, table: &[NamedTarget]) -> Result<Vec<NamedTarget>> {
        let columns: Vec<_> = table.iter().map(|(name, t)| (name.clone(), t.ty.clone())).collect();
        let scope = RowScope::default().with(&change.alias, &columns);
        let bind = |scope: &RowScope, e: &E| scope.bind_with(e, &change.text, Some(&self.0));

        if let Action::Insert { rows, on_conflict, .. } = &*change.action {
            if let NewRows::Values(rows) = rows {
                for value in rows.iter().flatten().flatten() {
                    bind(&RowScope::default(), value)?;
                }
            }
            let both = scope.clone().with("excluded", &columns);
            if let Some(clause) = on_conflict {
                let values = clause.assignments.iter().map(|(_, value)| value);
                for value in values.chain([&clause.filter]).flatten() {
                    bind(&both, value)?;
                }
            }
        }

        let mut returned = Vec::new();
        for item in change.returning.iter() {
            let (name, e) = match item {
                SelectItem::UnnamedExpr(e) => (column_name(e), e),
                SelectItem::ExprWithAlias { expr, alias } => (alias.value.clone(), expr),
                _ => {
                    returned.extend_from_slice(table);
                    continue;
                }
            };
            let value = bind(&scope, e)?;
            let stored = || {
                let name = syntax::name_parts(unnested(e))?.pop()?;
                let at = names::find(name, table.iter().map(|(name, _)| name.as_str()))?;
                Some(table[at].1.clone())
            };
            returned.push((name, narrowed(&value.ty, self.written_type(e).or_else(stored))));
        }
        Ok(returned)
    }

    /// The type of a cast or a placeholder.
    fn written_type(&self, e: &E) -> Option<Target> {
        match unnested(e) {
            E::Cast { data_type, .. } => Target::of(data_type).ok(),
            other => self.0.of(other),
        }
    }
}

/// Whether it is made of `ROW(...)`, `json_each` or nested arrays, which PostgreSQL has types for.
fn is_composite(ty: &SqlType) -> bool {
    match ty {
        SqlType::Struct(members) => {
            let is_field = |(name, ty): &(String, SqlType)| {
                let is_numbered = name.strip_prefix('f').is_some_and(|n| n.parse::<u32>().is_ok());
                (is_numbered || members.len() == 2 && ["key", "value"].contains(&name.as_str()))
                    && (!is_nested(ty) || is_composite(ty))
            };
            members.iter().all(is_field)
        }
        SqlType::List(of) => is_composite(of) || matches!(**of, SqlType::List(_)) && !is_nested(of),
        _ => false,
    }
}

fn narrowed(ty: &SqlType, narrow: Option<Target>) -> Target {
    let fits = |narrow: &Target| narrow.ty == *ty;
    narrow.filter(fits).unwrap_or_else(|| match ty {
        // The precision of a computed value is no promise.
        SqlType::Decimal { .. } => Target { ty: ty.clone(), modifier: Modifier::AnyScale },
        _ => ty.clone().into(),
    })
}

/// The items of the outermost SELECT, up to the first `*`, or the first row of VALUES.
fn leading_items(query: &syntax::Query) -> Vec<&E> {
    let ast::Statement::Query(tree) = &*query.tree else { return Vec::new() };
    if let ast::SetExpr::Values(values) = &*tree.body {
        return values.rows.first().map_or_default(|row| row.content.iter().collect());
    }
    let items = tree.body.as_select().into_iter().flat_map(|select| &select.projection);
    let expressions = items.map_while(|item| match item {
        SelectItem::UnnamedExpr(expr) | SelectItem::ExprWithAlias { expr, .. } => Some(expr),
        _ => None,
    });
    expressions.collect()
}

/// The table, and the index of its column, whose values an output has unchanged.
fn origin(query: &Query, output: ColumnId) -> Option<(&str, usize)> {
    let Body::Select(select) = &query.body else { return None };
    let mut id = ColumnId::of(&select.items.iter().find(|item| item.id == output)?.expr)?;
    if let Some(group_by) = &select.group_by {
        let key = group_by.keys.iter().find(|key| key.id == id).map(|key| &key.expr);
        let extreme = || {
            let call = &group_by.aggregates.iter().find(|aggregate| aggregate.id == id)?.call;
            call.args.first().filter(|_| matches!(call.function.as_str(), "min" | "max"))
        };
        id = ColumnId::of(key.or_else(extreme)?)?;
    }

    let mut inputs = select.from.iter().chain(select.joins.iter().map(|join| &join.right));
    inputs.find_map(|item| origin_in(item, id))
}

fn origin_in(item: &FromItem, id: ColumnId) -> Option<(&str, usize)> {
    let index = item.columns.iter().position(|column| *column == id)?;
    match &item.source {
        Source::Scan(scan) => Some((&scan.name, index)),
        Source::Query(query) | Source::Definition { query, .. } => {
            origin(query, *query.output.get(index)?)
        }
        _ => None,
    }
}
