//! Rewrite rules, which reduce a bound plan to joins, aggregates, window functions and UNION ALL.
//!
//! The plan of a continuous query names its stores, and applications plan their text at every
//! start. So the output of a released rule must never change.
//!
//! Beside filter pushdown and column pruning, these are the rules:
//!
//! | clause | becomes |
//! |---|---|
//! | WHERE, ON | conjuncts, with NOT moved inward and the common parts of an OR factored out |
//! | inner joins | the written order, but an input waits until an equality connects it; keys get one type |
//! | IN and EXISTS as conjuncts | an inner join with the distinct rows or, beyond equalities, a mark join |
//! | NOT EXISTS as a conjunct | an anti-join |
//! | other EXISTS, scalar subqueries | a join with at most one row per outer row |
//! | NOT IN, other IN, ANY, ALL | two such joins: whether a row matches, and whether a comparison is null |
//! | INTERSECT, EXCEPT | UNION ALL with a count per side; ALL repeats each row by UNNEST |
//! | grouping sets | one GROUP BY over a copy of each row per set, and an aggregate for each empty set |
//! | LEFT JOIN UNNEST with a condition | an outer UNNEST of the filtered lists |
//! | LIMIT, OFFSET, DISTINCT ON | `row_number()` and QUALIFY |

mod blocks;
mod bounded;
mod decorrelate;
mod grouping_sets;
mod inherited_order;
mod join_order;
mod limits;
mod outer_unnest;
mod predicates;
mod prune;
mod references;
mod result_key;
mod row_order;
mod set_operations;
mod subqueries;

pub use bounded::{bounded, scanned_columns};
pub use inherited_order::inherit_order;
pub use predicates::{is_movable, null_safe_operands};
pub use result_key::with_result_key;
pub use row_order::choose_order;
pub use subqueries::SUBQUERY;

use crate::Position;
use crate::plan::{Body, BoundQuery, Columns, Query, Source};
use wellhead_base::{Error, Result, SqlState};

pub fn continuous(bound: &mut BoundQuery) -> Result<()> {
    let mut rewriter = Rewriter { columns: &mut bound.columns, continuous: true };
    rewriter.query(&mut bound.query)?;
    Rewriter::push_rank_bounds(&mut bound.query, &[]);
    prune::columns(&mut bound.query);
    Ok(())
}

/// Rewrites the subqueries, INTERSECT, EXCEPT and joins of a one-off query.
pub fn one_off(bound: &mut BoundQuery) -> Result<()> {
    let columns = &mut bound.columns;
    Rewriter { columns, continuous: false }.query(&mut bound.query)
}

struct Rewriter<'a> {
    columns: &'a mut Columns,
    continuous: bool,
}

impl Rewriter<'_> {
    /// Works from the top, so `query` has no outer references.
    fn query(&mut self, query: &mut Query) -> Result<()> {
        if self.continuous {
            self.reduce_clauses(query)?;
        } else {
            self.count_set_operation(query)?;
            self.separate_late_subqueries(query)?;
        }
        let Body::Select(select) = &mut query.body else {
            return query.children_mut().into_iter().try_for_each(|child| self.query(child));
        };
        predicates::normalize_block(select);
        self.filter_outer_unnests(select)?;
        self.join_subqueries(select)?;
        if self.continuous {
            self.ensure_input(select);
        }
        self.order_joins(select);
        for item in blocks::inputs_mut(select) {
            match &mut item.source {
                Source::Query(query) => self.query(query)?,
                Source::Definition { name, is_view, query } => self.query(query).map_err(|e| {
                    item.position.annotate(&crate::in_definition(name, *is_view, &e))
                })?,
                _ => {}
            }
        }
        Ok(())
    }

    /// Leaves UNION ALL, VALUES, or a SELECT without an order, a limit, DISTINCT ON, grouping sets
    /// and subqueries after its grouping. The blocks inside it may still have them.
    fn reduce_clauses(&mut self, query: &mut Query) -> Result<()> {
        self.count_set_operation(query)?;
        self.deduplicate_union(query)?;
        self.rank_limits(query)?;
        self.separate_late_subqueries(query)?;
        self.expand_grouping_sets(query)
    }
}

fn refusal(position: Position, message: &str) -> Error {
    position.annotate(&Error::sql(SqlState::FeatureNotSupported, message))
}
