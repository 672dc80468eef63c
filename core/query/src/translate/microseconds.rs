//! Arithmetic on timestamps and durations that have microseconds, as those of files and of data
//! frames do.
//!
//! Our expressions have milliseconds. So a sum, a difference or a choice among such values is
//! rewritten as the same expression over ints of microseconds. Other functions see milliseconds.

use super::Translator;
use super::value::Value;
use crate::output::cast_exact;
use arrow_array::cast::AsArray;
use arrow_array::types::Int64Type;
use arrow_array::{ArrayRef, StringArray};
use arrow_schema::{DataType, TimeUnit};
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_expr::expr::{Expr, Scalar, call, functions, lit};
use wellhead_sql::SqlType;
use wellhead_sql::plan::ColumnId;

const TIMESTAMP: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);
pub const DURATION: DataType = DataType::Duration(TimeUnit::Microsecond);

impl Translator<'_> {
    /// Whether an expression reads a column with digits below a millisecond.
    pub fn reads_microseconds(&self, e: &Expr) -> bool {
        let is_finer = |id| self.values.get(id).is_some_and(|v| units_per_micro(&v.ty).is_some());
        ColumnId::all_in(e).iter().any(is_finer)
    }

    /// An expression of the type `ty`. Only that tells a duration from an int.
    pub fn typed_scalar(&mut self, e: &Expr, ty: &SqlType) -> Result<Value> {
        let is_computed_duration = *ty == SqlType::Duration && ColumnId::of(e).is_none();
        match is_computed_duration.then(|| self.in_microseconds(e)).flatten() {
            Some(micros) => Ok(self.scalar(&micros.cast(Type::Int))?.cast(&DURATION)),
            None => self.scalar(e),
        }
    }

    /// None unless it is a timestamp whose microseconds can be kept, or converts a duration that
    /// has them to another unit.
    pub fn precise_value(&mut self, e: &Expr, depth: usize) -> Result<Option<Value>> {
        if !self.reads_microseconds(e) {
            return Ok(None);
        }
        match (self.type_of(e), e) {
            (Ok(Type::Timestamp), _) => {
                let Some(micros) = self.in_microseconds(e) else { return Ok(None) };
                Ok(Some(self.operand(&micros.cast(Type::Int), depth)?.cast(&TIMESTAMP)))
            }
            (Ok(Type::Float), Expr::Call { name, args }) if name == "*" || name == "/" => {
                let millis = |e| self.fractional_millis(e).unwrap_or_else(|| Expr::clone(e));
                let precise = call(name, args.iter().map(millis).collect::<Vec<_>>());
                (precise != *e).then(|| self.operand(&precise, depth)).transpose()
            }
            _ => Ok(None),
        }
    }

    /// A duration as a float of milliseconds. None if that would add no digits.
    pub fn fractional_millis(&mut self, e: &Expr) -> Option<Expr> {
        Some(call("/", [self.in_microseconds(e)?, lit(1000.0)]))
    }

    /// The operands of a comparison in microseconds. None if they need not be rewritten: DataFusion
    /// compares plain timestamps itself, and prunes with them.
    pub fn precise_operands(&mut self, operands: &[Expr]) -> Option<Vec<Expr>> {
        let is_plain_timestamp = |e: &Expr| {
            e.columns().is_empty()
                || ColumnId::of(e).is_some() && self.type_of(e) == Ok(Type::Timestamp)
        };
        if operands.iter().all(is_plain_timestamp) {
            return None;
        }
        self.all_in_microseconds(operands)
    }

    /// A timestamp or a number of milliseconds as microseconds. None if that would add no digits.
    pub fn in_microseconds(&mut self, e: &Expr) -> Option<Expr> {
        if !self.reads_microseconds(e) {
            return None;
        }
        match e {
            Expr::Col(_) => {
                let value = self.values.get(&ColumnId::of(e)?)?;
                let (units, int) = (units_per_micro(&value.ty)?, value.cast(&DataType::Int64));
                let int = self.define(int, SqlType::Int);
                Some(if units == 1 { int } else { call("div", [int, lit(units)]) })
            }
            Expr::Cast { expr, to: Type::Timestamp } => self.in_microseconds(expr),
            Expr::Cast { .. } | Expr::Lit(_) => None,
            Expr::Case { when, otherwise } => {
                let results = when.iter().map(|(_, then)| then).chain(otherwise.as_deref());
                let mut results =
                    self.all_in_microseconds(&results.cloned().collect::<Vec<_>>())?.into_iter();
                let when = when.iter().map(|(test, _)| test.clone()).zip(&mut results).collect();
                Some(Expr::Case { when, otherwise: results.next().map(Box::new) })
            }
            Expr::Call { name, args } => self.call_in_microseconds(e, name, args),
        }
    }

    fn call_in_microseconds(&mut self, e: &Expr, name: &str, args: &[Expr]) -> Option<Expr> {
        match (functions::canonical(name), args) {
            ("+" | "-", _) => {
                // `t - epoch_ms(t) % 1000` is meant to leave whole seconds.
                let precise: Vec<_> = args.iter().map(|arg| self.in_microseconds(arg)).collect();
                let mut operands = precise.iter().zip(args);
                if operands.any(|(micros, arg)| micros.is_none() && self.reads_microseconds(arg)) {
                    return None;
                }
                Some(call(name, self.with_others_scaled(precise, args)?))
            }
            ("neg" | "abs" | "coalesce" | "nullif" | "greatest" | "least", _) => {
                Some(call(name, self.all_in_microseconds(args)?))
            }
            ("if", [test, results @ ..]) => {
                Some(call(name, [vec![test.clone()], self.all_in_microseconds(results)?].concat()))
            }
            ("*" | "/", [value, factor]) if !self.reads_microseconds(factor) => {
                Some(call(name, [self.in_microseconds(value)?, factor.clone()]))
            }
            ("*", [factor, value]) if !self.reads_microseconds(factor) => {
                Some(call(name, [factor.clone(), self.in_microseconds(value)?]))
            }
            // These move a time by whole milliseconds.
            ("from_utc_timestamp" | "to_utc_timestamp" | "convert_tz", [time, ..])
            | ("add_months" | "_add_interval", [time, _])
            | ("timestampadd", [_, _, time]) => {
                let rest = call("-", [self.in_microseconds(time)?, self.scaled(time)?]);
                Some(call("+", [self.scaled(e)?, rest]))
            }
            _ => None,
        }
    }

    /// None unless one of them has digits to add, and all are times or numbers.
    fn all_in_microseconds(&mut self, all: &[Expr]) -> Option<Vec<Expr>> {
        let precise = all.iter().map(|e| self.in_microseconds(e)).collect();
        self.with_others_scaled(precise, all)
    }

    /// `precise` has the result of [`Self::in_microseconds`] for each expression.
    fn with_others_scaled(&self, precise: Vec<Option<Expr>>, all: &[Expr]) -> Option<Vec<Expr>> {
        precise.iter().flatten().next()?;
        let has_timestamp = all.iter().any(|e| self.type_of(e) == Ok(Type::Timestamp));
        let convert = |(precise, e): (Option<Expr>, &Expr)| {
            let literal = || literal_micros(e).filter(|_| has_timestamp);
            precise.or_else(literal).or_else(|| self.scaled(e))
        };
        precise.into_iter().zip(all).map(convert).collect()
    }

    /// The whole milliseconds of a value, as microseconds.
    fn scaled(&self, e: &Expr) -> Option<Expr> {
        let millis = match self.type_of(e).ok()? {
            _ if *e == Expr::Lit(Scalar::Null) => return Some(e.clone()),
            Type::Timestamp => e.clone().cast(Type::Int),
            ty if ty.numeric() => e.clone(),
            _ => return None,
        };
        Some(call("*", [millis, lit(1000)]))
    }
}

/// None unless it is a timestamp or a duration with digits below a millisecond.
fn units_per_micro(ty: &DataType) -> Option<i64> {
    match ty {
        DataType::Timestamp(unit, _) | DataType::Duration(unit) => match unit {
            TimeUnit::Microsecond => Some(1),
            TimeUnit::Nanosecond => Some(1000),
            TimeUnit::Second | TimeUnit::Millisecond => None,
        },
        _ => None,
    }
}

/// The text of a string literal, or of its cast to a timestamp.
pub fn timestamp_text(e: &Expr) -> Option<ArrayRef> {
    match e {
        Expr::Lit(Scalar::String(text)) => Some(Arc::new(StringArray::from(vec![text.as_str()]))),
        Expr::Cast { expr, to: Type::Timestamp } => timestamp_text(expr),
        _ => None,
    }
}

fn literal_micros(e: &Expr) -> Option<Expr> {
    let micros =
        cast_exact(&cast_exact(&timestamp_text(e)?, &TIMESTAMP).ok()?, &DataType::Int64).ok()?;
    Some(lit(micros.as_primitive::<Int64Type>().value(0)))
}
