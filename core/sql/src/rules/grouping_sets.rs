//! Reduces GROUPING SETS, ROLLUP and CUBE to one GROUP BY over a copy of each row per set, as
//! Spark's Expand does.

use super::Rewriter;
use super::blocks::{block, join_unnest};
use super::references::{results_mut, substitute};
use crate::SqlType;
use crate::plan::{Body, Query, Select, SetOperation, SetOperator, Source};
use std::mem::take;
use wellhead_base::Result;
use wellhead_expr::expr::{Expr, call, case, lit};

impl Rewriter<'_> {
    pub(super) fn expand_grouping_sets(&mut self, query: &mut Query) -> Result<()> {
        let Body::Select(select) = &mut query.body else { return Ok(()) };
        let Some(group_by) = &mut select.group_by else { return Ok(()) };
        let Some(sets) = group_by.sets.take() else { return Ok(()) };
        if sets.len() == 1 || group_by.window.is_some() || !sets.iter().any(Vec::is_empty) {
            return self.group_by_sets(select, &sets);
        }
        // An empty set has a row even without input, so it needs an aggregate of its own.
        let (empty, keyed): (Vec<_>, Vec<_>) = sets.into_iter().partition(Vec::is_empty);
        self.separate_grouping(select)?;
        let Some(Source::Query(groups)) = select.from.as_mut().map(|item| &mut item.source) else {
            unreachable!("the grouping is a subquery");
        };
        let mut inputs = Vec::new();
        for sets in [&keyed[..]].into_iter().chain(empty.chunks(1)).filter(|s| !s.is_empty()) {
            let mut input = self.renumber((**groups).clone())?;
            self.group_by_sets(block(&mut input), sets)?;
            let row = input.output.iter().map(|id| id.expr()).collect();
            inputs.push((input, row));
        }
        groups.body =
            Body::SetOperation(SetOperation { operator: SetOperator::Union, all: true, inputs });
        Ok(())
    }

    fn group_by_sets(&mut self, select: &mut Select, sets: &[Vec<usize>]) -> Result<()> {
        let mut group_by = select.group_by.take().expect("the block has grouping sets");
        let (number, mut values) = (self.columns.add("_grouping_set", SqlType::Int), Vec::new());
        for (i, mut key) in take(&mut group_by.keys).into_iter().enumerate() {
            let within: Vec<i64> =
                (0..).zip(sets).filter(|(_, set)| set.contains(&i)).map(|(n, _)| n).collect();
            if within.is_empty() {
                values.push((key.id, self.null_like(key.id)));
                continue;
            }
            if within.len() < sets.len() {
                key.expr = case().when(number.expr().is_in(within), key.expr).end();
            }
            group_by.keys.push(key);
        }
        let groupings = take(&mut group_by.groupings);
        select.group_by = Some(group_by);
        let mut current = lit(0);
        if sets.len() > 1 {
            self.ensure_input(select);
            join_unnest(select, call("make_array", (0..sets.len() as i64).map(lit)), number);
            current = self.group_key(select, number.expr())?;
        }
        for (id, keys) in groupings {
            let masks = call("make_array", sets.iter().map(|set| mask(set, &keys)));
            values.push((id, call("list_get", [masks, current.clone()])));
        }
        results_mut(select).into_iter().for_each(|e| substitute(e, &values));
        Ok(())
    }
}

/// The value of `grouping(keys)` in the rows of a set.
fn mask(set: &[usize], keys: &[usize]) -> Expr {
    lit(keys.iter().fold(0, |mask, key| mask << 1 | i64::from(!set.contains(key))))
}
