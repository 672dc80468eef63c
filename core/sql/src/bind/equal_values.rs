//! Puts equal values with different texts into one group, such as `1 day` and `24 hours`, or the
//! JSON numbers `1` and `1.0`. The engines compare the texts.

use super::Binder;
use crate::plan::{Aggregate, AggregateCall, ColumnId, Distinct, GroupBy, Item, Naming, Select};
use crate::typing::{self, Typed, postgres};
use wellhead_expr::expr::Expr;

impl Binder<'_> {
    /// A query of release 0.5.0 has the texts in its keys, and keeps them with its state.
    pub fn groups_by_value(&self) -> bool {
        self.postgres().is_some() && !self.catalog.has_text_times()
    }

    /// The same value for all that equal this one.
    pub fn canonical(&self, value: Typed) -> Typed {
        if self.groups_by_value() { postgres::canonical(&value).unwrap_or(value) } else { value }
    }

    /// A value that the engines sort as SQL sorts this one.
    pub fn sort_key(&self, value: Typed) -> Typed {
        if self.groups_by_value() && value.ty.is_json() {
            return postgres::json_order(value);
        }
        typing::sort_key(value)
    }

    fn value_of(&self, id: ColumnId, e: &Expr) -> Typed {
        Typed::new(e.clone(), self.columns[id].ty.clone())
    }

    pub fn group_equal_values(&mut self, group_by: &mut GroupBy) {
        let has_plain_keys = group_by.sets.is_none() && self.groups_by_value();
        for key in &mut group_by.keys {
            let value = self.value_of(key.id, &key.expr);
            let Some(hidden) = postgres::group_key(&value).filter(|_| has_plain_keys) else {
                key.expr = self.canonical(value).expr;
                continue;
            };

            // The key's column becomes one of the group's values.
            let call = AggregateCall {
                function: "min".to_owned(),
                args: vec![value.expr],
                distinct: false,
                filter: None,
                order_by: Vec::new(),
                limit: None,
                ignore_nulls: false,
                scale: None,
            };
            group_by.aggregates.push(Aggregate { id: key.id, call, position: key.position });
            key.id = self.columns.add(&format!("group{}", key.index), hidden.ty);
            key.expr = hidden.expr;
        }
    }

    /// Does the same for DISTINCT.
    pub fn distinguish_by_value(&mut self, select: &mut Select) {
        let mut keys = match &select.distinct {
            _ if !self.groups_by_value() => return,
            Distinct::No => return,
            Distinct::Rows => select.items.iter().map(|item| item.id).collect(),
            Distinct::On(keys) => keys.clone(),
        };

        let mut hidden_items = Vec::new();
        for item in &mut select.items {
            let Some(key) = keys.iter_mut().find(|id| **id == item.id) else { continue };
            let value = self.value_of(item.id, &item.expr);
            match postgres::group_key(&value) {
                Some(Typed { expr, ty, .. }) => {
                    *key = self.columns.add(&format!("_distinct{}", hidden_items.len()), ty);
                    let position = item.position;
                    hidden_items.push(Item { id: *key, expr, naming: Naming::Hidden, position });
                }
                None => item.expr = self.canonical(value).expr,
            }
        }
        if !hidden_items.is_empty() {
            select.items.extend(hidden_items);
            select.distinct = Distinct::On(keys);
        }
    }
}
