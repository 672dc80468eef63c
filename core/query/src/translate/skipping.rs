//! Finds the conditions by which a scan may skip whole chunks of a stream.
//!
//! Such a condition compares a time column itself with constants. A DATE column does not qualify,
//! because its stored value may have a time of day, which the query truncates.
//!
//! A query reports how many values failed to compute. DataFusion may evaluate any condition on rows
//! that another one rejects, so skipping those rows could change the count. A query therefore skips
//! only if none of its conditions can fail.

use super::Translator;
use crate::cache::TimeCondition;
use crate::input::InputSource;
use crate::scan::Topic;
use std::sync::Arc;
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, call, functions};
use wellhead_sql::SqlType;
use wellhead_sql::plan::{ColumnId, Select};

impl Translator<'_> {
    /// `fields` has the index of each column in the topic.
    pub fn time_conditions(
        &self,
        topic: &Topic,
        fields: &[(ColumnId, usize)],
        conditions: &[Expr],
    ) -> Vec<TimeCondition> {
        let convert = |condition: &Expr| {
            let [id] = ColumnId::all_in(condition)[..] else { return None };
            let &(_, column) = fields.iter().find(|(own, at)| *own == id && topic.is_time(*at))?;
            let is_stored_value =
                matches!(self.columns[id].ty.widened(), SqlType::Timestamp | SqlType::Int);
            let intervals = is_stored_value.then(|| self.intervals(condition, id))??;
            Some(TimeCondition { column, intervals })
        };
        conditions.iter().filter_map(convert).collect()
    }

    /// Records a block's conditions for `confirm_skipping`. `on_rows` are those on its joined rows,
    /// which include the conditions of outer blocks in terms of this one's expressions.
    pub fn record_conditions(&mut self, select: &Select, on_rows: Vec<Expr>) {
        let joins = select.joins.iter().flat_map(|join| join.on.iter().chain(&join.nearest));
        let later = select.having.iter().chain(&select.qualify).map(|condition| &condition.expr);
        self.conditions.extend(on_rows.into_iter().chain(joins.chain(later).cloned()));
    }

    /// Withdraws the time conditions of all scans if a condition of the query can fail.
    pub fn confirm_skipping(&mut self) {
        let may_skip = self.inputs.iter().any(|input| match &input.source {
            InputSource::Topic(scan) => !scan.topic.time_conditions.is_empty(),
            _ => false,
        });
        if !may_skip || self.conditions.iter().all(|e| self.is_infallible(e)) {
            return;
        }

        for input in &mut self.inputs {
            if let InputSource::Topic(scan) = &mut input.source {
                Arc::make_mut(&mut scan.topic).time_conditions.clear();
            }
        }
    }

    /// Whether it fails in no row. A constant is evaluated once, whatever the rows are.
    fn is_infallible(&self, e: &Expr) -> bool {
        let is_safe = match e {
            Expr::Col(_) => true,
            Expr::Call { name, args } => match functions::canonical(name) {
                "and" | "or" | "not" | "is_null" | "is_not_null" => {
                    return args.iter().all(|arg| self.is_infallible(arg));
                }
                "=" | "!=" | "<" | "<=" | ">" | ">=" | "between" | "in" | "is_distinct"
                | "like" => self
                    .type_of(&call("coalesce", args.clone()))
                    .is_ok_and(|common| args.iter().all(|arg| self.converts_safely(arg, &common))),
                _ => false,
            },
            _ => false,
        };
        is_safe || e.columns().is_empty()
    }

    fn converts_safely(&self, e: &Expr, to: &Type) -> bool {
        let widens = |own: Type| own.fits(to) || (&own, to) == (&Type::Int, &Type::Float);
        e.columns().is_empty()
            || *to != Type::Json && self.type_of(e).is_ok_and(widens) && self.is_infallible(e)
    }
}
