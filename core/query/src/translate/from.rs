//! The items of FROM, and their joins.

use super::rows::{Block, Rows};
use super::value::{Value, balanced};
use super::{Translator, pushdown};
use arrow_schema::DataType;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, call, lit};
use wellhead_expr::headers;
use wellhead_sql::SqlType;
use wellhead_sql::plan::{ColumnId, FromItem, Join, JoinKind, Select, Source};
use wellhead_sql::rules::SUBQUERY;

impl Translator<'_> {
    pub fn from(&mut self, select: &Select, conditions: &[Expr]) -> Result<Rows> {
        let mut rows = match &select.from {
            Some(first) => self.item(first, self.conditions_of(select, 0, conditions))?,
            None => self.unit(),
        };
        self.event_time = rows.metadata.get("_timestamp").cloned();
        self.headers = rows.metadata.get(headers::COLUMN).cloned();
        if select.joins.is_empty() {
            return Ok(rows);
        }
        let marker = self.marker(&mut rows);
        for (nth, join) in (1..).zip(&select.joins) {
            let pushed = self.conditions_of(select, nth, conditions);
            self.join(&mut rows, &marker, join, pushed)
                .map_err(|e| join.right.position.annotate(&e))?;
        }
        Ok(rows)
    }

    fn item(&mut self, item: &FromItem, pushed: Vec<Expr>) -> Result<Rows> {
        let (mut rows, columns) = match &item.source {
            Source::Scan(scan) => (self.scan(item, scan, pushed)?, Vec::new()),
            Source::Query(query) | Source::Definition { query, .. } => {
                let block = self.query(query, pushdown::into_subquery(&pushed, item, query));
                self.close(block.map_err(|e| match &item.source {
                    Source::Definition { name, is_view, .. } => {
                        item.position.annotate(&wellhead_sql::in_definition(name, *is_view, &e))
                    }
                    _ => e,
                })?)
            }
            Source::Unnest { .. } => match self.streamed_series(&item.source)? {
                Some(from) => {
                    self.close(Block::new(Rows::new(from), vec![Value::int("\"value\"")]))
                }
                None => {
                    let mut rows = self.unit();
                    let columns = self.unnest_item(&mut rows, item, false)?;
                    (rows, columns)
                }
            },
            Source::WorkTable(number) => self.work_table(*number),
        };
        self.bind(&item.columns, columns);
        for (name, id) in &item.metadata {
            self.values.extend(rows.metadata.get(name).map(|value| (*id, value.clone())));
        }
        if let Some(window) = &item.window {
            self.window_table(&mut rows, window).map_err(|e| window.position.annotate(&e))?;
        }
        Ok(rows)
    }

    fn join(
        &mut self,
        rows: &mut Rows,
        marker: &Value,
        join: &Join,
        pushed: Vec<Expr>,
    ) -> Result<()> {
        if let Source::Unnest { lists, .. } = &join.right.source
            && lists.iter().any(|list| !list.columns().is_empty())
        {
            return self.lateral_unnest(rows, join);
        }

        let mut right = self.item(&join.right, pushed)?;
        let mut on = self.conjuncts(&join.on)?;
        let right_time = right.metadata.get("_timestamp");
        if let Some((before_ms, after_ms)) = join.within {
            let (Some(left), Some(right)) = (self.event_time.clone(), right_time) else {
                return Err(Error::invalid_arg(
                    "WITHIN needs the event times of both sides: compare their columns in ON",
                ));
            };
            self.event_time = Some(latest(&left, right));
            let [left, right] = [left, right.clone()].map(|t| self.define(t, SqlType::Timestamp));
            let low = call("-", [left.clone(), lit(before_ms)]);
            on.extend(
                self.filter(&call("between", [right, low, call("+", [left, lit(after_ms)])]))?,
            );
        }

        if let (Some(time), Some(other)) = (rows.metadata.get_mut("_timestamp"), right_time)
            && right.is_stream
            && !join.right.qualifier.starts_with(SUBQUERY)
            && !matches!(join.kind, JoinKind::Semi | JoinKind::Anti)
        {
            *time = latest(time, other);
            // In a continuous query they depend on the order of arrival.
            self.headers = None;
        }

        if let Some(nearest) = &join.nearest {
            on.push(self.nearest_match(rows, &mut right, join, nearest)?);
        }
        on.splice(..0, self.cancellation_check(rows, marker, &mut right, join));
        rows.apply_filter();
        right.apply_filter();
        rows.from = joined(&rows.from, &right.from, join, &on);
        Ok(())
    }

    pub fn conjuncts(&mut self, conditions: &[Expr]) -> Result<Vec<String>> {
        Ok(conditions.iter().map(|e| self.filter(e)).collect::<Result<Vec<_>>>()?.concat())
    }

    fn lateral_unnest(&mut self, rows: &mut Rows, join: &Join) -> Result<()> {
        let is_outer = join.kind == JoinKind::Left && join.on.iter().all(|e| *e == lit(true));
        if join.kind != JoinKind::Inner && !is_outer {
            return Err(Error::sql(
                SqlState::InvalidColumnReference,
                "UNNEST of a column needs CROSS JOIN, JOIN or LEFT JOIN",
            ));
        }
        let columns = self.unnest_item(rows, &join.right, is_outer)?;
        self.bind(&join.right.columns, columns);
        rows.filter.extend(self.conjuncts(&join.on)?);
        Ok(())
    }

    fn unnest_item(&mut self, rows: &mut Rows, item: &FromItem, outer: bool) -> Result<Vec<Value>> {
        let Source::Unnest { lists, ordinality, members } = &item.source else {
            unreachable!("the item is an UNNEST")
        };
        let lists = self.scalars(lists)?;
        let mut lists = self.materialize(rows, &lists);
        let ints = DataType::new_list(DataType::Int64, true);
        if *ordinality {
            let length = |list: &Value| format!("arrow_cast(array_length({}), 'Int64')", list.sql);
            let lengths = lists.iter().map(length).collect::<Vec<_>>().join(", ");
            lists.push(Value::new(format!("range(1, greatest({lengths}, 0) + 1)"), ints.clone()));
        }
        // Lists advance together, so one more with one element keeps a row whose lists are empty.
        lists.extend(outer.then(|| Value::new("make_array(0)", ints)));
        let mut columns = self.unnest(rows, &lists)?;
        if !members.is_empty() {
            let types = item.columns.iter().map(|id| self.columns[*id].ty.clone());
            let ty = SqlType::Struct(members.iter().cloned().zip(types).collect());
            let element = self.define(columns[0].clone(), ty);
            let path = |name: &String| lit(format!("$[\"{}\"]", name.replace('"', "\"\"")));
            let members = members.iter().map(|m| call("json_get", [element.clone(), path(m)]));
            let members = self.scalars(&members.collect::<Vec<_>>())?;
            columns.splice(..1, self.extend(rows, &members));
        }
        Ok(columns)
    }
}

/// The columns of an item, including its metadata and window bounds.
pub fn columns_of(item: &FromItem) -> Vec<ColumnId> {
    let mut ids = item.columns.clone();
    ids.extend(item.metadata.iter().map(|(_, id)| *id));
    ids.extend(item.window.iter().flat_map(|window| window.bounds));
    ids
}

/// Without statistics, DataFusion buffers the first side and streams the second. So the rows that
/// stand for a subquery come first.
fn joined(left: &str, right: &str, join: &Join, on: &[String]) -> String {
    let on = if on.is_empty() { "true".to_owned() } else { balanced(on, "AND") };
    let is_subquery = join.right.qualifier.starts_with(SUBQUERY);
    let swapped = |kind| format!("{right} {kind} JOIN (SELECT * FROM {left}) ON {on}");
    let kind = match join.kind {
        JoinKind::Inner if is_subquery => return swapped("INNER"),
        JoinKind::Left if is_subquery => return swapped("RIGHT"),
        JoinKind::Inner if on == "true" => return format!("{left} CROSS JOIN {right}"),
        JoinKind::Inner => "INNER",
        JoinKind::Left => "LEFT",
        JoinKind::Right => "RIGHT",
        JoinKind::Full => "FULL",
        JoinKind::Semi => "LEFT SEMI",
        JoinKind::Anti => "LEFT ANTI",
    };
    format!("{left} {kind} JOIN {right} ON {on}")
}

fn latest(a: &Value, b: &Value) -> Value {
    a.with_sql(format!("greatest({}, {})", a.sql, b.sql))
}
