//! Calls with OVER.

use super::Translator;
use super::aggregate::{Calls, Over};
use super::rows::{Rows, clause};
use super::scalar::order_by;
use super::value::{Value, list};
use arrow_schema::DataType;
use std::collections::HashMap;
use wellhead_base::Result;
use wellhead_expr::expr::{Expr, Scalar};
use wellhead_sql::plan::{Frame, FrameBound, FrameUnits, WindowCall, WindowFunction as Function};

impl Translator<'_> {
    pub fn window_calls(&mut self, rows: &mut Rows, windows: &[WindowCall]) -> Result<()> {
        let mut calls = Calls::default();
        let mut computed = HashMap::new();
        for window in windows {
            let value = self.over(rows, window, &mut computed).and_then(|over| {
                calls.over = Some(over);
                self.window_call(window, &mut calls)
            });
            self.values.insert(window.id, value.map_err(|e| window.position.annotate(&e))?);
        }
        if !windows.is_empty() {
            rows.wrap(&format!("*, {}", calls.list.join(", ")), "");
        }
        Ok(())
    }

    /// `computed` has the column of each sort key by its text. DataFusion panics if it takes a
    /// common expression out of some keys, but not of their copies.
    fn over(
        &mut self,
        rows: &mut Rows,
        window: &WindowCall,
        computed: &mut HashMap<String, Value>,
    ) -> Result<Over> {
        let Frame { units, start, end } = &window.frame;
        let mut partition = self.scalars(&window.partition_by)?;
        partition.retain(|value| value.constant.is_none());
        let has_offset = |b: &_| matches!(b, FrameBound::Preceding(_) | FrameBound::Following(_));
        let is_distance = *units == FrameUnits::Range && (has_offset(start) || has_offset(end));
        let is_fraction = [start, end].iter().any(|bound| {
            use {FrameBound::Following, FrameBound::Preceding, Scalar::Float};
            matches!(bound, Preceding(Float(_)) | Following(Float(_)))
        });

        let mut keys = Vec::new();
        for key in &window.order_by {
            let mut value = self.sort_value(key)?;
            if is_distance && is_fraction && value.ty.is_integer() {
                value = value.cast(&DataType::Float64);
            } else if is_distance && !matches!(value.ty, DataType::Timestamp(..)) {
                value = self.physical(&value, &self.type_of(&key.expr)?.into())?;
            }
            if !value.sql.starts_with('"') {
                let column = computed.entry(value.sql.clone());
                value = column.or_insert_with(|| self.add_column(rows, value)).clone();
            }
            keys.push(value);
        }

        let is_time = is_distance && keys.iter().any(|key| key.ty.is_temporal());
        let offset = |n: &Scalar| match n {
            Scalar::String(interval) => format!("INTERVAL '{interval}'"),
            _ if is_time => format!("INTERVAL '{} milliseconds'", Expr::Lit(n.clone())),
            _ => Expr::Lit(n.clone()).to_string(),
        };
        let spell = |bound: &FrameBound, side: &str| match bound {
            FrameBound::Unbounded => format!("UNBOUNDED {side}"),
            FrameBound::CurrentRow => "CURRENT ROW".to_owned(),
            FrameBound::Preceding(n) => format!("{} PRECEDING", offset(n)),
            FrameBound::Following(n) => format!("{} FOLLOWING", offset(n)),
        };
        let units = match units {
            _ if [start, end] == [&FrameBound::Unbounded; 2] => "ROWS",
            FrameUnits::Rows => "ROWS",
            FrameUnits::Range => "RANGE",
            FrameUnits::Groups => "GROUPS",
        };

        let sql = format!(
            " OVER ({}{} {units} BETWEEN {} AND {})",
            clause("PARTITION BY", &list(&partition)),
            order_by(&window.order_by, &keys),
            spell(start, "PRECEDING"),
            spell(end, "FOLLOWING"),
        );
        Ok(Over { sql, retracts: *start != FrameBound::Unbounded })
    }

    fn window_call(&mut self, window: &WindowCall, calls: &mut Calls) -> Result<Value> {
        let nulls = |ignore: &bool| if *ignore { " IGNORE NULLS" } else { "" };
        let call = match &window.function {
            Function::Aggregate(call) => return self.aggregate(call, window.id, calls),
            Function::RowNumber => Value::new("row_number()", DataType::UInt64),
            Function::Rank => Value::new("rank()", DataType::UInt64),
            Function::DenseRank => Value::new("dense_rank()", DataType::UInt64),
            Function::Ntile(n) => Value::new(format!("ntile({n})"), DataType::UInt64),
            Function::PercentRank => Value::new("percent_rank()", DataType::Float64),
            Function::CumeDist => Value::new("cume_dist()", DataType::Float64),
            Function::NthValue { value, n, ignore_nulls } => {
                let value = self.scalar(value)?;
                value.with_sql(format!("nth_value({}, {n}){}", value.sql, nulls(ignore_nulls)))
            }
            Function::Lag { value, offset, default, ignore_nulls } => {
                let args: Vec<_> = std::iter::once(value).chain(default).cloned().collect();
                let args = self.coerced(&args, &self.columns[window.id].ty.physical(), 0)?;
                let (name, n) = (if *offset < 0 { "lead" } else { "lag" }, offset.unsigned_abs());
                let shift = |of: &Value| {
                    of.with_sql(format!("{name}({}, {n}){}", of.sql, nulls(ignore_nulls)))
                };
                let shifted = self.add_call(calls, &shift(&args[0]));
                let Some(default) = args.get(1) else { return Ok(shifted) };
                // DataFusion's own default must be a literal.
                let marker = Value::bool(format!("({} IS NULL)", args[0].sql));
                let found = if *ignore_nulls {
                    shifted.clone()
                } else {
                    self.add_call(calls, &shift(&marker))
                };
                return Ok(shifted.with_sql(format!(
                    "(CASE WHEN {} IS NULL THEN {} ELSE {} END)",
                    found.sql, default.sql, shifted.sql
                )));
            }
        };
        Ok(self.add_call(calls, &call))
    }
}
