//! Rewrites the FROM clauses that continuous queries share with one-off queries to standard SQL.
//! A window table function becomes subqueries that add the bounds of its windows to each row.

use super::from::{factors_mut, name_subqueries, wrap};
use super::lateral;
use super::subqueries::{Ctes, member_name, selects};
use crate::nodes::called;
use crate::walk::AstVisitor;
use sqlparser::ast::{Expr, Ident, Query, SelectItem, TableFactor};
use std::ops::ControlFlow;
use wellhead_base::{Error, Result};
use wellhead_streams::sql::{OneOffQuery, WINDOWS, WindowFunction, WindowTable};

const TIMESTAMP: &str = "'Timestamp(Millisecond, Some(\"UTC\"))'";

pub struct FromRewriter<'a> {
    pub q: &'a OneOffQuery,
    pub ctes: Ctes<'a>,
}

impl AstVisitor for FromRewriter<'_> {
    fn pre_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.ctes.enter(q);
        for cte in q.with.iter_mut().flat_map(|with| &mut with.cte_tables) {
            self.name_members(&mut cte.query);
        }
        let rewritten = selects(&mut q.body, false).into_iter().try_for_each(|s| {
            // PARTITION BY chooses the record key, which these rows do not have.
            s.distribute_by.clear();
            factors_mut(s).try_for_each(|table| self.table(table))?;
            if WINDOWS.iter().any(|w| s.group_by.to_string().contains(&format!("{w}(")))
                || !self.q.within.is_empty()
            {
                name_subqueries(s);
            }
            lateral::rewrite(s, &mut q.order_by)
        });
        rewritten.map_or_else(ControlFlow::Break, ControlFlow::Continue)
    }
    fn post_visit_query(&mut self, q: &mut Query) -> ControlFlow<Error> {
        self.ctes.leave(q);
        ControlFlow::Continue(())
    }
    fn pre_visit_expr(&mut self, e: &mut Expr) -> ControlFlow<Error> {
        if let Expr::Function(f) = e {
            match called(f).as_deref() {
                Some("explode") => f.name = Ident::new("unnest").into(),
                Some("proctime") => f.name = Ident::new("now").into(),
                _ => {}
            }
        }
        ControlFlow::Continue(())
    }
}

impl FromRewriter<'_> {
    fn table(&mut self, table: &mut TableFactor) -> Result<()> {
        let function = WindowTable::of(table).map(|(function, input)| (function, input.clone()));
        let TableFactor::Derived { subquery, alias, .. } = table else { return Ok(()) };
        let Some((function, mut rows)) = function else {
            self.name_members(subquery);
            return Ok(());
        };
        let columns = self.ctes.lineage(&rows).columns;
        let hidden = ["window_start", "window_end", "window_time"]
            .into_iter()
            .filter(|c| columns.contains(*c));
        add_bounds(&mut rows, &function, hidden.collect())?;
        if let (TableFactor::Derived { alias: name, .. }, Some(given)) = (&mut rows, alias.take()) {
            *name = Some(given);
        }
        *table = rows;
        Ok(())
    }

    /// Calls a subquery's `person.id` by its member's name, if the statement uses that name again.
    /// Released queries know it as `col0`.
    fn name_members(&self, subquery: &mut Query) {
        for s in selects(&mut subquery.body, true) {
            for nth in 0..s.projection.len() {
                if let (Some(alias), SelectItem::UnnamedExpr(expr)) =
                    (member_name(s, nth), &s.projection[nth])
                    && self.q.mentions(&alias.value) > 1
                    && self.q.mentions(&format!("col{nth}")) == 0
                {
                    s.projection[nth] = SelectItem::ExprWithAlias { expr: expr.clone(), alias };
                }
            }
        }
    }
}

/// The new bounds replace the `hidden` ones of the input. The steps compute in milliseconds.
fn add_bounds(rows: &mut TableFactor, function: &WindowTable, mut hidden: Vec<&str>) -> Result<()> {
    let WindowTable { size_ms: size, step_ms: step, position, .. } = *function;
    let time = Ident::with_quote('"', &function.time);
    let first = wrap(
        rows,
        &format!("*, arrow_cast(arrow_cast({time}, {TIMESTAMP}), 'Int64') AS _ms"),
        &format!("WHERE {time} IS NOT NULL"),
    )?;
    first.select_token.0.span.start = (position.line, position.column).into();
    hidden.push("_ms");
    let mut add = |value: String, name| {
        hidden.push(name);
        wrap(rows, &format!("*, {value} AS {name}"), "").map(|_| name.to_owned())
    };
    let floor = |ms: &str, to: i64| format!("({ms} - ({ms} % {to} + {to}) % {to})");
    let (start, end) = match function.function {
        WindowFunction::Tumble => (floor("_ms", size), format!("{} + {size}", floor("_ms", size))),
        WindowFunction::Hop => {
            // As in a continuous query, no window starts before the epoch unless its row does.
            let before = floor(&format!("(_ms - {size})"), step);
            let first =
                format!("CASE WHEN _ms >= 0 AND _ms < {size} THEN 0 ELSE {before} + {step} END");
            (
                add(format!("unnest(range({first}, _ms + 1, {step}))"), "_start")?,
                format!("_start + {size}"),
            )
        }
        WindowFunction::Cumulate => {
            let (start, last) = (floor("_ms", size), floor("_ms", step));
            let end = add(
                format!("unnest(range({last} + {step}, {start} + {size} + 1, {step}))"),
                "_end",
            )?;
            (start, end)
        }
        WindowFunction::Session => {
            let keys: Vec<String> = function
                .partition_by
                .iter()
                .map(|c| Ident::with_quote('"', c).to_string())
                .collect();
            let by = if keys.is_empty() {
                String::new()
            } else {
                format!("PARTITION BY {}", keys.join(", "))
            };
            add(format!("_ms - lag(_ms) OVER ({by} ORDER BY _ms)"), "_gap")?;
            let start = add(
                format!(
                    "max(CASE WHEN _gap IS NULL OR _gap > {size} THEN _ms END) \
                     OVER ({by} ORDER BY _ms)"
                ),
                "_start",
            )?;
            let session = [keys, vec![start.clone()]].concat().join(", ");
            (start, add(format!("max(_ms) OVER (PARTITION BY {session}) + {size}"), "_end")?)
        }
    };
    let items = format!(
        "* EXCLUDE ({}), arrow_cast({start}, {TIMESTAMP}) AS window_start, \
         arrow_cast({end}, {TIMESTAMP}) AS window_end, \
         arrow_cast({end} - 1, {TIMESTAMP}) AS window_time",
        hidden.join(", ")
    );
    wrap(rows, &items, "").map(drop)
}
