//! Applies the condition of `LEFT JOIN UNNEST(...) ON ...` to the lists. A row without a match
//! then has empty lists, for which the outer UNNEST emits nulls.

use super::references::substitute;
use super::{Rewriter, refusal};
use crate::plan::{ColumnId, JoinKind, Select, Source, conjunction};
use std::mem::take;
use wellhead_base::Result;
use wellhead_expr::expr::lambda::{LAMBDA, PARAMETER};
use wellhead_expr::expr::{Expr, call, lit};

/// No query can name this parameter without quotes.
const VARIABLE: &str = "unnested element";

impl Rewriter<'_> {
    pub(super) fn filter_outer_unnests(&self, select: &mut Select) -> Result<()> {
        for join in
            select.joins.iter_mut().filter(|j| j.kind == JoinKind::Left && j.nearest.is_none())
        {
            let Source::Unnest { lists, ordinality, members } = &mut join.right.source else {
                continue;
            };
            let is_plain_join = !self.continuous && lists.iter().all(|e| e.columns().is_empty());
            if is_plain_join || join.on.iter().all(|e| *e == lit(true)) {
                continue;
            }
            let mut condition = conjunction(take(&mut join.on)).expect("it has a condition");
            let read = ColumnId::all_in(&condition);
            if let Some(subquery) = select.subqueries.iter().find(|s| read.contains(&s.id)) {
                let why = "a subquery in the ON of LEFT JOIN UNNEST is not supported: use LEFT \
                           JOIN LATERAL (SELECT ... FROM UNNEST(...) WHERE ...)";
                return Err(refusal(subquery.position, why));
            }
            let (domain, values) = domain_and_columns(lists, take(ordinality), &take(members));
            let columns: Vec<_> = join.right.columns.iter().copied().zip(values.clone()).collect();
            substitute(&mut condition, &columns);
            let matches = apply("array_filter", domain, condition);
            *lists = values
                .into_iter()
                .map(|value| apply("array_transform", matches.clone(), value))
                .collect();
        }
        Ok(())
    }
}

/// A list with an entry for each row of the UNNEST, and the row's columns in terms of that entry.
fn domain_and_columns(lists: &[Expr], ordinality: bool, members: &[String]) -> (Expr, Vec<Expr>) {
    let entry = call(PARAMETER, [lit(VARIABLE)]);
    let (domain, mut values) = if let ([list], false) = (lists, ordinality) {
        (list.clone(), vec![entry.clone()])
    } else {
        let lengths = lists.iter().map(|list| call("array_length", [list.clone()]));
        let longest = call("greatest", lengths.chain([lit(0)]));
        let element = |list: &Expr| call("list_get", [list.clone(), entry.clone() - 1]);
        (call("generate_series", [lit(1), longest, lit(1)]), lists.iter().map(element).collect())
    };
    if !members.is_empty() {
        let path = |name: &String| lit(format!("$[\"{}\"]", name.replace('"', "\"\"")));
        values =
            members.iter().map(|name| call("json_get", [values[0].clone(), path(name)])).collect();
    }
    values.extend(ordinality.then_some(entry));
    (domain, values)
}

fn apply(function: &str, list: Expr, body: Expr) -> Expr {
    call(function, [list, call(LAMBDA, [lit(VARIABLE), body])])
}
