//! The logical types of aggregates and window functions.

use super::arithmetic::duration;
use super::decimals::{QUOTIENT_EXTRA_SCALE, QUOTIENT_SCALE_MIN};
use super::typed::PACKED;
use super::{Typed, cast, postgres, sort_key};
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_expr::decimal::DIGITS_MAX;
use wellhead_expr::expr::{Expr, call};
use wellhead_expr::logical::SqlType;

const SUM_DIGITS: u8 = 30;
/// The type of a sum of `bigint`.
pub const SUM_TYPE: SqlType = SqlType::Decimal { precision: SUM_DIGITS, scale: 0 };

/// A sum of `bigint` as an int, for the engine's and the user's functions. Any other value is
/// unchanged.
pub fn sum_as_int(value: Typed) -> Typed {
    if value.ty != SUM_TYPE {
        return value;
    }
    Typed::new(value.expr.cast(Type::Int), SqlType::Int)
}

/// How an engine's aggregate computes that of SQL.
#[derive(Clone, Debug)]
pub struct AggregateTyping {
    pub argument: Typed,
    /// See [`crate::plan::AggregateCall::scale`].
    pub scale: Option<u8>,
    result: Outcome,
}

/// What the engine's result stands for.
#[derive(Clone, Debug)]
enum Outcome {
    Physical,
    /// One of the values, or a list of them.
    Values,
    /// A number of this type.
    Number(SqlType),
    Duration,
    Real,
    PackedInterval,
    EpochMillis(SqlType),
    PackedPgInterval,
    /// Microseconds, as an interval or as a timestamp of this type.
    Micros(SqlType),
}

/// `function` is a canonical name.
pub fn aggregate(function: &str, argument: Typed) -> Result<AggregateTyping> {
    let family = function.trim_start_matches("approx_").trim_end_matches("_distinct");
    let is_average = matches!(family, "mean" | "median" | "quantile" | "percentile_cont");
    let scale = match argument.ty {
        SqlType::Decimal { precision, scale } if family == "mean" => {
            let default = scale + QUOTIENT_EXTRA_SCALE.min(DIGITS_MAX - precision);
            (default < QUOTIENT_SCALE_MIN).then_some(QUOTIENT_SCALE_MIN)
        }
        _ => None,
    };
    let (argument, result) = match (family, argument.ty.clone()) {
        ("sum" | "min" | "max" | "quantile_disc", SqlType::Interval) => {
            let packed = argument.packed().cast(PACKED.physical());
            (Typed::new(packed, PACKED), Outcome::PackedInterval)
        }
        ("sum" | "min" | "max" | "quantile_disc", SqlType::PgInterval) => {
            (Typed::new(postgres::packed(argument), PACKED), Outcome::PackedPgInterval)
        }
        (_, ty @ SqlType::PgInterval) if is_average => (sort_key(argument), Outcome::Micros(ty)),
        (_, ty) if argument.is_postgres_time() && (is_average || family == "quantile_disc") => {
            (Typed::new(postgres::micros(argument), SqlType::Int), Outcome::Micros(ty))
        }
        _ if is_average && argument.is_interval() => (sort_key(argument), Outcome::Duration),
        (_, ty @ (SqlType::Date | SqlType::Timestamp))
            if is_average || family == "quantile_disc" =>
        {
            let ty = if is_average { SqlType::Timestamp } else { ty };
            (cast(argument, &SqlType::Int)?, Outcome::EpochMillis(ty))
        }
        (_, SqlType::Numeric) if function.ends_with("_distinct") || family == "collect_set" => {
            let trimmed = Typed::new(call("_pg_trim_scale", [argument.expr]), SqlType::Numeric);
            let fixed = if family == "sum" { postgres::to_engine(trimmed) } else { trimmed };
            (fixed, Outcome::Physical)
        }
        (_, SqlType::Numeric)
            if is_average || family.starts_with("var") || family.starts_with("std") =>
        {
            (cast(argument, &SqlType::Float)?, Outcome::Physical)
        }
        ("sum", SqlType::Real) => (postgres::real::as_double(argument), Outcome::Real),
        (_, SqlType::Real)
            if is_average || family.starts_with("var") || family.starts_with("std") =>
        {
            (postgres::real::as_double(argument), Outcome::Physical)
        }
        ("quantile_disc", SqlType::Numeric) => (postgres::to_engine(argument), Outcome::Physical),
        ("sum", SqlType::SmallInt | SqlType::Integer) => (argument, Outcome::Physical),
        ("bit_and" | "bit_or" | "bit_xor", ty) if ty.is_integer() => (argument, Outcome::Values),
        ("string_agg", ty) if !ty.is_physical() => {
            (cast(argument, &SqlType::String)?, Outcome::Physical)
        }
        (
            "sum" | "min" | "max" | "first" | "last" | "any_value" | "earliest_by_offset"
            | "latest_by_offset" | "quantile_disc" | "mode" | "collect" | "collect_set" | "reduce"
            | "lag" | "lead" | "first_value" | "last_value" | "nth_value",
            ty,
        ) if !ty.is_physical() => (argument, Outcome::Values),
        _ => (argument, Outcome::Physical),
    };
    Ok(AggregateTyping { argument, scale, result })
}

impl AggregateTyping {
    /// PostgreSQL's sum of `bigint`, which is a numeric. Only if `is_wide` can it exceed 64 bits.
    pub fn numeric_sum(argument: Typed, is_wide: bool) -> AggregateTyping {
        AggregateTyping {
            argument,
            scale: is_wide.then_some(SUM_DIGITS),
            result: Outcome::Number(SUM_TYPE),
        }
    }

    /// The value of the aggregate, given the engine's result and its type.
    pub fn finish(&self, result: Expr, physical: &Type) -> Result<Typed> {
        let (result, of) = (Typed::new(result, physical.into()), self.argument.ty.clone());
        let value = match &self.result {
            Outcome::Values if *physical == of.physical() => result.with_type(of),
            Outcome::Values if matches!(physical, Type::List(_)) => {
                result.with_type(SqlType::List(Box::new(of)))
            }
            Outcome::Number(ty) if result.ty != *ty => cast(result, ty)?,
            Outcome::Physical | Outcome::Values | Outcome::Number(_) => result,
            Outcome::Duration => duration(result),
            Outcome::Real => postgres::real::rounded(result),
            Outcome::PackedInterval => Typed::of_packed(result.expr),
            Outcome::EpochMillis(ty) => cast(result, ty)?,
            Outcome::PackedPgInterval => postgres::of_packed(result.expr),
            Outcome::Micros(SqlType::PgInterval) => postgres::elapsed(result.expr.cast(Type::Int)),
            Outcome::Micros(ty) => postgres::of_micros(result.expr.cast(Type::Int), ty),
        };
        Ok(value.with_instant(self.argument.is_instant))
    }
}
