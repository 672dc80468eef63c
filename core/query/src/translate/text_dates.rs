//! Finds the columns whose dates are text in the classic dialect, where others are milliseconds.
//! They derive from a date of Parquet, of `to_date` or of a DataFusion function.

use std::collections::HashSet;
use wellhead_expr::expr::Expr;
use wellhead_sql::SqlType;
use wellhead_sql::plan::{Body, ColumnId, ForeignCall, Query, Source, arguments};

/// Initially the scanned columns that have Arrow dates.
#[derive(Default)]
pub struct TextDates(pub HashSet<ColumnId>);

impl TextDates {
    /// Adds the columns that the query derives from such dates.
    pub fn propagate(&mut self, query: &mut Query) {
        query.children_mut().into_iter().for_each(|child| self.propagate(child));
        let select = match &mut query.body {
            Body::Select(select) => select,
            Body::Values(rows) => return rows.iter().for_each(|row| self.row(&query.output, row)),
            Body::SetOperation(set) => {
                return set.inputs.iter().for_each(|(_, row)| self.row(&query.output, row));
            }
        };
        for item in select.inputs() {
            match &item.source {
                Source::Query(query) | Source::Definition { query, .. } => {
                    let row: Vec<_> = query.output.iter().map(|id| id.expr()).collect();
                    self.row(&item.columns, &row);
                }
                Source::Unnest { lists, .. } => self.row(&item.columns, lists),
                _ => {}
            }
        }
        if let Some(group_by) = &select.group_by {
            group_by.keys.iter().for_each(|key| self.define(key.id, &key.expr));
            group_by.aggregates.iter().for_each(|a| self.row(&[a.id], &a.call.args));
        }
        for window in &mut select.windows {
            let id = window.id;
            if let Some(argument) = window.expressions_mut().first() {
                self.define(id, argument);
            }
        }
        select.unnests.iter().for_each(|unnest| self.define(unnest.id, &unnest.list));
        select.items.iter().for_each(|item| self.define(item.id, &item.expr));
    }

    fn row(&mut self, ids: &[ColumnId], values: &[Expr]) {
        ids.iter().zip(values).for_each(|(id, value)| self.define(*id, value));
    }

    fn define(&mut self, id: ColumnId, value: &Expr) {
        value.walk(&mut |part| {
            if ColumnId::of(part).is_some_and(|input| self.0.contains(&input))
                || arguments(part, "_to_date").is_some()
                || ForeignCall::of(part).is_some_and(|call| call.returns == SqlType::Date)
            {
                self.0.insert(id);
            }
        });
    }
}
