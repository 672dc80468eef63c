//! Record metadata and member names in subqueries, as a continuous query has them.
//!
//! A subquery that neither groups nor sorts passes on `_timestamp` and the like if its reader needs
//! them. They are added to its select list, and excluded from the reader's `*`.

use super::CAST;
use super::from::{RelationInfo, alias, factors, factors_mut, qualifier};
use super::wildcards::{exclude_from, expand_wildcards};
use crate::nodes::{call, called, ident};
use crate::walk::{AstVisitor, ExprVisitor, visit_own_expressions, walk_items};
use sqlparser::ast::{
    Cte, Expr, Function, GroupByExpr, Ident, OrderBy, Query, Select, SelectItem, SetExpr,
    SetOperator, SetQuantifier, Statement, TableAliasColumnDef, TableFactor,
};
use std::collections::BTreeSet;
use std::ops::ControlFlow;
use wellhead_base::Error;
use wellhead_streams::expr::{PSEUDO, functions};

/// What is known about the rows of a FROM item.
#[derive(Clone, Default)]
pub struct Lineage {
    /// The columns that it names itself.
    pub columns: BTreeSet<String>,
    /// Each row stems from one record of a topic, or from a join that begins with one.
    pub has_metadata: bool,
    /// Aggregates take its rows in the order of their event time.
    pub in_time_order: bool,
}

/// The WITH queries in scope, innermost last.
pub struct Ctes<'a> {
    known: &'a dyn Fn(&str) -> Option<RelationInfo>,
    visible: Vec<(Cte, Lineage)>,
}

impl<'a> Ctes<'a> {
    pub fn new(known: &'a dyn Fn(&str) -> Option<RelationInfo>) -> Ctes<'a> {
        Ctes { known, visible: Vec::new() }
    }

    pub fn enter(&mut self, q: &Query) {
        for (nth, cte) in q.with.iter().flat_map(|with| &with.cte_tables).enumerate() {
            let mut lineage = self.of_query(&cte.query);
            lineage.columns.extend(cte.alias.columns.iter().map(|c| c.name.value.clone()));
            // Otherwise a copy of its query could mean something else where it is read.
            lineage.has_metadata &=
                self.visible.iter().all(|(c, _)| c.alias.name.value != cte.alias.name.value);
            let reads = super::relations_of(&Statement::Query(cte.query.clone()));
            let mut later = q.with.iter().flat_map(|with| &with.cte_tables[nth..]);
            lineage.has_metadata &=
                !later.any(|c| reads.iter().any(|(name, _)| *name == c.alias.name.value));
            self.visible.push((cte.clone(), lineage));
        }
    }

    pub fn leave(&mut self, q: &Query) {
        self.visible
            .truncate(self.visible.len() - q.with.as_ref().map_or(0, |with| with.cte_tables.len()));
    }

    fn find(&self, table: &TableFactor) -> Option<&(Cte, Lineage)> {
        self.visible.iter().rfind(|(cte, _)| Some(&cte.alias.name.value) == name_of(table))
    }

    fn topic(&self, table: &TableFactor) -> Option<RelationInfo> {
        (self.known)(name_of(table).filter(|_| self.find(table).is_none())?)
    }

    pub fn lineage(&mut self, table: &TableFactor) -> Lineage {
        match (table, self.topic(table)) {
            (TableFactor::Derived { subquery, .. }, _) => self.of_query(subquery),
            (_, Some(topic)) => Lineage {
                columns: BTreeSet::new(),
                has_metadata: true,
                in_time_order: !topic.table,
            },
            _ => self.find(table).map(|(_, lineage)| lineage.clone()).unwrap_or_default(),
        }
    }

    fn of_query(&mut self, q: &Query) -> Lineage {
        self.enter(q);
        let mut lineage = self.of_body(&q.body);
        self.leave(q);
        lineage.has_metadata &= q.order_by.is_none();
        lineage
    }

    fn of_body(&mut self, body: &SetExpr) -> Lineage {
        match body {
            SetExpr::Select(s) => self.of_select(s),
            SetExpr::Query(q) => self.of_query(q),
            SetExpr::SetOperation { op, set_quantifier, left, right } => {
                let (left, right) = (self.of_body(left), self.of_body(right));
                let merges = (*op, *set_quantifier) == (SetOperator::Union, SetQuantifier::All);
                Lineage { has_metadata: merges && left.has_metadata && right.has_metadata, ..left }
            }
            _ => Lineage::default(),
        }
    }

    fn of_select(&mut self, s: &Select) -> Lineage {
        let inputs: Vec<Lineage> = factors(s).map(|table| self.lineage(table)).collect();
        let mut lineage =
            Lineage { columns: BTreeSet::new(), ..inputs.first().cloned().unwrap_or_default() };
        for item in &s.projection {
            match item {
                SelectItem::Wildcard(_) | SelectItem::QualifiedWildcard(..) => {
                    lineage.columns.extend(inputs.iter().flat_map(|input| input.columns.clone()));
                }
                other => lineage.columns.extend(output_name(other).map(|name| name.value.clone())),
            }
        }
        lineage.has_metadata &= !merges_rows(s);
        // Released queries aggregate these rows in the order of their list or window.
        let is_written = |f: &Function| {
            f.name.0.iter().filter_map(|p| p.as_ident()).any(|i| i.span.start.line > 0)
        };
        lineage.in_time_order &=
            !selects_call(s, &|f, name| is_written(f) && (f.over.is_some() || name == "unnest"));
        lineage
    }

    /// Adds the metadata that a SELECT reads to its subqueries.
    fn provide(&mut self, s: &mut Select, order: &mut Option<OrderBy>) {
        let mut wanted: BTreeSet<(Option<String>, &str)> = BTreeSet::new();
        visit_own_expressions(s, order, &mut |e| {
            let (of, name) = match e {
                Expr::Identifier(name) => (None, &*name),
                Expr::CompoundIdentifier(parts) if parts.len() == 2 => {
                    (Some(parts[0].value.clone()), &parts[1])
                }
                _ => return,
            };
            wanted
                .extend(PSEUDO.iter().find(|(n, _)| *n == name.value).map(|(name, _)| (of, *name)));
        });
        for (of, name) in wanted {
            let named =
                |table: &TableFactor| of.is_none() || qualifier(table).map(|q| q.value) == of;
            let has =
                |table| self.topic(table).is_some() || self.lineage(table).columns.contains(name);
            if factors(s).filter(|table| named(table)).any(has) {
                continue;
            }
            let Some(table) = factors_mut(s).find(|table| named(table)) else { continue };
            if self.lineage(table).has_metadata {
                self.add_column(table, name);
                let of = qualifier(table);
                expand_wildcards(s);
                exclude_from(s, of.as_ref(), &[Ident::new(name)]);
            }
        }
    }

    /// A WITH query is copied, since its other readers must not get the column.
    fn add_column(&self, table: &mut TableFactor, name: &str) {
        if let (Some((cte, _)), TableFactor::Table { alias: given, .. }) =
            (self.find(table), &*table)
        {
            let mut given = given.clone().unwrap_or_else(|| alias(cte.alias.name.clone()));
            if given.columns.is_empty() {
                given.columns.clone_from(&cte.alias.columns);
            }
            *table = TableFactor::Derived {
                lateral: false,
                subquery: cte.query.clone(),
                alias: Some(given),
                sample: None,
            };
        }
        let TableFactor::Derived { subquery, alias, .. } = table else { return };
        if let Some(alias) = alias.as_mut().filter(|alias| !alias.columns.is_empty()) {
            alias.columns.push(TableAliasColumnDef::from_name(name));
        }
        for s in selects(&mut subquery.body, true) {
            // Joined streams have the latest of their times.
            let adds_time = |table: &&TableFactor| {
                name == PSEUDO[0].0 && self.topic(table).is_some_and(|topic| !topic.table)
            };
            let sides = factors(s).take(1).chain(factors(s).skip(1).filter(adds_time));
            let column = |table| {
                qualifier(table)
                    .map_or(ident(name), |of| Expr::CompoundIdentifier(vec![of, Ident::new(name)]))
            };
            let value = sides.map(column).reduce(|a, b| call("greatest", vec![a, b]));
            s.projection.extend(
                value.map(|expr| SelectItem::ExprWithAlias { expr, alias: Ident::new(name) }),
            );
        }
    }
}

impl AstVisitor for Ctes<'_> {
    fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.enter(q);
        for s in selects(&mut q.body, false) {
            self.provide(s, &mut q.order_by);
        }
        ControlFlow::Continue(())
    }
    fn post_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.leave(q);
        ControlFlow::Continue(())
    }
}

/// The operands of a query's set operations, optionally also those in parentheses.
pub fn selects(body: &mut SetExpr, in_parentheses: bool) -> Vec<&mut Select> {
    match body {
        SetExpr::Select(s) => vec![s],
        SetExpr::Query(q) if in_parentheses => selects(&mut q.body, true),
        SetExpr::SetOperation { left, right, .. } => {
            [left, right].into_iter().flat_map(|side| selects(side, in_parentheses)).collect()
        }
        _ => Vec::new(),
    }
}

/// The `id` of the select item `person.id`, unless an earlier item has that name.
pub fn member_name(s: &Select, nth: usize) -> Option<Ident> {
    let SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) = &s.projection[nth] else {
        return None;
    };
    let name = parts.last()?;
    let is_column =
        parts.len() == 2 && factors(s).filter_map(qualifier).any(|q| q.value == parts[0].value);
    let taken =
        s.projection[..nth].iter().filter_map(output_name).any(|other| other.value == name.value);
    (!is_column && !taken).then(|| name.clone())
}

pub fn output_name(item: &SelectItem) -> Option<&Ident> {
    match item {
        SelectItem::ExprWithAlias { alias: name, .. }
        | SelectItem::UnnamedExpr(Expr::Identifier(name)) => Some(name),
        SelectItem::UnnamedExpr(Expr::CompoundIdentifier(parts)) => parts.last(),
        _ => None,
    }
}

fn name_of(table: &TableFactor) -> Option<&String> {
    let TableFactor::Table { name, args: None, .. } = table else { return None };
    if let [part] = &name.0[..] { Some(&part.as_ident()?.value) } else { None }
}

fn merges_rows(s: &Select) -> bool {
    // The engine has more aggregates than ours, but none can be selected beside a column.
    let has_column = s.projection.iter().any(|item| match item {
        SelectItem::UnnamedExpr(e) | SelectItem::ExprWithAlias { expr: e, .. } => {
            matches!(e, Expr::Identifier(_) | Expr::CompoundIdentifier(_))
        }
        _ => true,
    });
    let may_aggregate = |f: &Function, name: &str| {
        f.over.is_none() && functions::lookup(name).is_none() && ![CAST, "unnest"].contains(&name)
    };
    s.distinct.is_some()
        || !matches!(&s.group_by, GroupByExpr::Expressions(g, _) if g.is_empty())
        || (!has_column && selects_call(s, &may_aggregate))
}

fn selects_call(s: &Select, test: &dyn Fn(&Function, &str) -> bool) -> bool {
    let mut found = false;
    let mut each = ExprVisitor(|e: &mut Expr| {
        found |= matches!(e, Expr::Function(f) if test(f, &called(f).unwrap_or_default()));
    });
    let _ = walk_items(&mut s.projection.clone(), &mut each);
    found
}
