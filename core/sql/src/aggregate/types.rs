//! The physical result types of aggregates.

use super::{COVARIANCE, family};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::Type;
use wellhead_expr::decimal::DIGITS_MAX;
use wellhead_expr::expr::json_order;

/// `digits` replaces the default scale of a mean of decimals. A sum of ints that has it is a
/// decimal of that precision.
pub fn result_type(function: &str, argument: &Type, digits: Option<u8>) -> Result<Type> {
    let read_as = json_order::argument_type(function).filter(|_| *argument == Type::Json);
    let argument = read_as.unwrap_or_else(|| argument.clone());
    let refuse =
        |why: String| Err(Error::sql(SqlState::UndefinedFunction, format!("{function}() {why}")));
    Ok(match (family(function).trim_end_matches("_distinct"), argument) {
        ("count", _) => Type::Int,
        ("min" | "max", t) if t.is_nested() => {
            let why = format!("{function}() cannot order {t}: use ORDER BY with LIMIT 1");
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        ("min" | "max" | "first" | "last" | "mode" | "single_value" | "reduce", t)
        | ("bool_and" | "bool_or", t @ Type::Bool)
        | ("bit_and" | "bit_or" | "bit_xor", t @ Type::Int)
        | ("string_agg", t @ Type::String) => t,
        ("collect" | "collect_set", t) => Type::List(Box::new(t)),
        (COVARIANCE, Type::List(of)) if *of == Type::Float => Type::Float,
        (COVARIANCE, t) => return refuse(format!("needs a list of floats, not {t}")),
        ("histogram", t) => Type::map(t, Type::Int)?,
        ("bool_and" | "bool_or", t) => return refuse(format!("needs a boolean, not {t}")),
        ("bit_and" | "bit_or" | "bit_xor", t) => return refuse(format!("needs an int, not {t}")),
        ("string_agg", t) => {
            return refuse(format!("needs a string, not {t}: write CAST(... AS string)"));
        }
        ("sum", Type::Numeric) if function == "sum" => Type::Numeric,
        (_, t) if !t.numeric() => return refuse(format!("needs a number, not {t}")),
        // The precision grows by ten digits, as in DataFusion.
        ("sum", Type::Decimal { precision, scale }) => {
            Type::decimal((precision + 10).min(DIGITS_MAX), scale)?
        }
        // The scale grows by four digits, as far as the maximum precision allows.
        ("mean", Type::Decimal { precision, scale }) => {
            match (digits, 4.min(DIGITS_MAX - precision)) {
                (Some(wanted), _) => Type::decimal(DIGITS_MAX, wanted.clamp(scale, DIGITS_MAX))?,
                (None, more) => Type::decimal(precision + more, scale + more)?,
            }
        }
        ("sum", Type::Int) if let Some(precision) = digits => Type::decimal(precision, 0)?,
        ("sum" | "quantile_disc", t) | ("median", t @ Type::Decimal { .. }) => t,
        _ => Type::Float,
    })
}
