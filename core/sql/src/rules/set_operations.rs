//! Reduces UNION, INTERSECT and EXCEPT to UNION ALL.

use super::Rewriter;
use super::blocks::{block, join_unnest, set_conditions};
use crate::SqlType;
use crate::plan::{Body, Distinct, Query, SetOperator};
use wellhead_base::Result;
use wellhead_expr::expr::{call, lit};

impl Rewriter<'_> {
    pub(super) fn deduplicate_union(&mut self, query: &mut Query) -> Result<()> {
        if let Body::SetOperation(set) = &mut query.body
            && (set.operator, set.all) == (SetOperator::Union, false)
        {
            set.all = true;
            self.nest(query)?.distinct = Distinct::Rows;
        }
        Ok(())
    }

    /// INTERSECT and EXCEPT count how often each input has a row. Grouping equates nulls.
    pub(super) fn count_set_operation(&mut self, query: &mut Query) -> Result<()> {
        let Body::SetOperation(set) = &mut query.body else { return Ok(()) };
        let (operator, all, width) = (set.operator, set.all, query.output.len());
        if !matches!(operator, SetOperator::Intersect | SetOperator::Except) {
            return Ok(());
        }
        (set.operator, set.all) = (SetOperator::Union, true);
        for ((_, row), side) in set.inputs.iter_mut().zip(0..) {
            row.extend([lit(1 - side), lit(side)]);
        }
        query.output.extend(["_left", "_right"].map(|name| self.columns.add(name, SqlType::Int)));
        let select = self.nest(query)?;
        let sides = select.items.split_off(width);
        let left = self.aggregate(select, "sum", sides[0].expr.clone())?;
        let right = self.aggregate(select, "sum", sides[1].expr.clone())?;
        for i in 0..width {
            select.items[i].expr = self.group_key(select, select.items[i].expr.clone())?;
        }
        let copies = match (operator, all) {
            (SetOperator::Intersect, _) => call("least", [left, right]),
            (_, true) => left - right,
            (_, false) => lit(1) - right,
        };
        set_conditions(&mut select.having, vec![copies.clone().gt(0)], select.position);
        query.output.truncate(width);
        if all {
            self.export(query, "_copies", copies)?;
            let copies = self.nest(query)?.items.remove(width).expr;
            query.output.truncate(width);
            let copy = self.columns.add("_copy", SqlType::Int);
            join_unnest(block(query), call("generate_series", [lit(1), copies]), copy);
        }
        Ok(())
    }
}
