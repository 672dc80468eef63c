//! Detects the rows for which a kernel failed, and records them in [`failures`].

use super::cast::write_value;
use super::eval::{Kernel, Value, nulls};
use crate::failures::{self, FailureKind};
use crate::postgres::time_template::has_only_large_numbers;
use crate::postgres::timestamp;
use crate::types::Type;
use crate::{decimal, numeric};
use arrow_array::cast::AsArray;
use arrow_array::types::{Decimal128Type, Float64Type, Int64Type};
use arrow_array::{Array, ArrayRef};
use arrow_schema::DataType;
use std::sync::Arc;
use wellhead_base::SqlState;

/// Longer values are cut in an example.
const EXAMPLE_CHARS_MAX: usize = 48;

/// An operation that gives null only for a null argument or by failing.
pub(super) enum Fallible {
    /// With the name of the target type.
    Cast(String),
    Function(&'static str, FailureKind),
}

impl Fallible {
    /// None: the function never fails, or null is one of its ordinary results.
    pub fn of(function: &'static str) -> Option<Fallible> {
        let kind = match function {
            "_time_micros" => return Some(Fallible::Cast("time".into())),
            "_interval" | "_duration" => return Some(Fallible::Cast("interval".into())),
            "_single_row" => FailureKind::Cardinality,
            "/" | "%" | "div" | "_divide" | "_quotient" => FailureKind::DivisionByZero,
            "+" | "-" | "*" | "neg" | "abs" | "round" | "floor" | "ceil" | "gcd" | "lcm"
            | "_multiply" => FailureKind::Overflow,
            "add_months" | "timestampadd" | "timestampdiff" | "_add_interval"
            | "_scale_interval" | "_interval_text" | "_interval_part" | "_age" => {
                FailureKind::DatetimeOverflow
            }
            "repeat" | "lpad" | "rpad" => FailureKind::StringTooLong,
            "sqrt"
            | "ln"
            | "log"
            | "log10"
            | "log2"
            | "pow"
            | "sin"
            | "cos"
            | "tan"
            | "cot"
            | "asin"
            | "acos"
            | "factorial"
            | "geo_distance"
            | "chr"
            | "make_date"
            | "make_timestamp"
            | "time_bucket"
            | "date_trunc"
            | "to_timestamp"
            | "to_timestamp_seconds"
            | "to_timestamp_ltz"
            | "parse_timestamp"
            | "format_timestamp"
            | "strftime"
            | "from_utc_timestamp"
            | "to_utc_timestamp"
            | "convert_tz"
            | "unhex"
            | "unbase64"
            | "url_decode"
            | "generate_series"
            | "map_from_arrays" => FailureKind::InvalidArgument,
            _ => return None,
        };
        Some(Fallible::Function(function, kind))
    }

    /// Wraps the operation's kernel, whose arguments have these types.
    pub fn check(self, kernel: Kernel, types: Vec<Type>) -> Kernel {
        let check = Arc::new(Check { operation: self, types });
        Arc::new(move |args, rows| {
            let result = kernel(args, rows)?;
            if result.null_count() > 0 {
                check.record(args, &result);
            }
            Ok(result)
        })
    }
}

struct Check {
    operation: Fallible,
    types: Vec<Type>,
}

impl Check {
    fn record(self: &Arc<Self>, args: &[Value], result: &ArrayRef) {
        let inherited = nulls(args);
        if inherited.as_ref().is_some_and(|n| n.null_count() == result.null_count())
            || args.iter().any(|a| a.is_scalar() && !a.is_valid(0))
        {
            return;
        }
        let is_json_null = |row| {
            self.types[0] == Type::Json
                && args[0].array().as_string::<i32>().value(args[0].index(row)).trim() == "null"
        };
        let failed = (0..result.len())
            .filter(|row| result.is_null(*row))
            .filter(|row| inherited.as_ref().is_none_or(|n| n.is_valid(*row)))
            .filter(|row| !is_json_null(*row));
        let kind = match self.operation {
            Fallible::Cast(_) => FailureKind::Conversion,
            Fallible::Function(_, kind) => kind,
        };
        let (overflows, others): (Vec<_>, Vec<_>) = failed.partition(|row| {
            kind == FailureKind::DivisionByZero && number(&args[1], *row) != Some(0.0)
        });
        for (kind, rows) in [(FailureKind::Overflow, overflows), (kind, others)] {
            let (check, args) = (self.clone(), args.to_vec());
            let first = move |row| (check.example(&args, row), check.state(kind, &args, row));
            failures::record(kind, &rows, Box::new(first));
        }
    }

    fn state(&self, kind: FailureKind, args: &[Value], row: usize) -> SqlState {
        let function = match (&self.operation, &self.types[0]) {
            (Fallible::Function(name, _), _) => *name,
            (Fallible::Cast(to), Type::String) => {
                let text = args[0].array().as_string::<i32>().value(args[0].index(row));
                return invalid_text_state(to, text);
            }
            (Fallible::Cast(_), Type::Json) => return SqlState::InvalidParameterValue,
            (Fallible::Cast(_), _) => return SqlState::NumericValueOutOfRange,
        };

        let text = |at: usize| {
            let arg = args.get(at)?;
            Some(arg.array().as_string_opt::<i32>()?.value(arg.index(row)))
        };
        let number = |at: usize| number(args.get(at)?, row);
        let has_null = |at: usize| {
            let list = args[at].array().as_list::<i32>().values();
            args[at].elements(row).unwrap_or_default().any(|element| list.is_null(element))
        };
        let is_container = || text(0).is_some_and(|json| json.trim_start().starts_with(['[', '{']));

        match function {
            "log" if args.len() == 2 && number(0) == Some(1.0) => SqlState::DivisionByZero,
            "pow" | "power"
                if number(0).zip(number(1)).is_some_and(|(base, exponent)| {
                    base > 0.0 || base < 0.0 && exponent.fract() == 0.0
                }) =>
            {
                SqlState::NumericValueOutOfRange
            }
            "json_set" | "json_insert" | "json_remove_path" if has_null(1) => {
                SqlState::NullValueNotAllowed
            }
            "json_set" | "json_remove_path" if is_container() => {
                SqlState::InvalidTextRepresentation
            }
            "json_zip" if has_null(0) => SqlState::NullValueNotAllowed,
            "ln" | "log" | "log10" | "log2" => SqlState::InvalidArgumentForLogarithm,
            "sqrt" | "pow" | "power" => SqlState::InvalidArgumentForPowerFunction,
            "sin" | "cos" | "tan" | "cot" | "asin" | "acos" | "acosh" | "atanh" | "factorial" => {
                SqlState::NumericValueOutOfRange
            }
            "width_bucket" => SqlState::InvalidArgumentForWidthBucketFunction,
            "make_date" | "make_time" | "make_timestamp" => SqlState::DatetimeFieldOverflow,
            "to_timestamp" | "parse_by_template"
                if text(0).zip(text(1)).is_some_and(|(a, b)| has_only_large_numbers(a, b)) =>
            {
                SqlState::DatetimeFieldOverflow
            }
            "to_timestamp" | "parse_by_template" | "parse_timestamp" => {
                SqlState::InvalidDatetimeFormat
            }
            "get_byte" | "set_byte" | "arrays_text" | "json_zip" => SqlState::ArraySubscriptError,
            "pattern" | "similar" | "regexp_replace" => SqlState::InvalidRegularExpression,
            "substring" => SqlState::SubstringError,
            "varchar" => SqlState::StringDataRightTruncation,
            "chr" => SqlState::ProgramLimitExceeded,
            _ => kind.state(),
        }
    }

    fn example(&self, args: &[Value], row: usize) -> String {
        let values: Vec<_> = args.iter().zip(&self.types).map(|(a, t)| shown(a, t, row)).collect();
        match (&self.operation, &values[..]) {
            (Fallible::Cast(to), _) => format!("CAST({} AS {to})", values[0]),
            (Fallible::Function(_, FailureKind::Cardinality), _) => {
                "a scalar subquery with more than one row".to_owned()
            }
            (Fallible::Function("_multiply", _), [a, b, ..]) => format!("{a} * {b}"),
            (Fallible::Function("_divide" | "_quotient", _), [a, b, ..]) => {
                format!("{a} / {b}")
            }
            (Fallible::Function(name, _), [a, b]) if name.len() == 1 => format!("{a} {name} {b}"),
            (Fallible::Function(name, _), _) => format!("{name}({})", values.join(", ")),
        }
    }
}

/// The SQLSTATE of a text that is no value of the named type. One with the right syntax is out of
/// range.
pub fn invalid_text_state(type_name: &str, text: &str) -> SqlState {
    let text = text.trim();
    let is_numeric_time = text.starts_with(|c: char| c.is_ascii_digit())
        && text.contains(['-', '/', ':', ' '])
        && text.chars().all(|c| c.is_ascii_digit() || "-/:.+ TZ".contains(c));

    match type_name.split([' ', '(', '[']).next().unwrap_or_default() {
        "date" | "time" | "timestamp" | "timestamptz"
            if is_numeric_time || timestamp::has_only_large_numbers(text) =>
        {
            SqlState::DatetimeFieldOverflow
        }
        "timestamp" | "timestamptz" if timestamp::has_only_unknown_zone(text) => {
            SqlState::InvalidParameterValue
        }
        "interval" if crate::postgres::interval::has_only_large_numbers(text) => {
            SqlState::IntervalFieldOverflow
        }
        "date" | "time" | "timestamp" | "timestamptz" | "interval" => {
            SqlState::InvalidDatetimeFormat
        }
        "smallint" | "integer" | "int" | "bigint" if text.parse::<i128>().is_ok() => {
            SqlState::NumericValueOutOfRange
        }
        "numeric" | "decimal" if text.parse::<f64>().is_ok_and(f64::is_finite) => {
            SqlState::NumericValueOutOfRange
        }
        "real" | "double" if text.parse::<f64>().is_ok() => SqlState::NumericValueOutOfRange,
        "bytea" if text.starts_with("\\x") => SqlState::InvalidParameterValue,
        _ => SqlState::InvalidTextRepresentation,
    }
}

/// The value of a number. That of a decimal lacks its scale.
fn number(value: &Value, row: usize) -> Option<f64> {
    let (array, i) = (value.array(), value.index(row));
    match array.data_type() {
        DataType::Int64 => Some(array.as_primitive::<Int64Type>().value(i) as f64),
        DataType::Float64 => Some(array.as_primitive::<Float64Type>().value(i)),
        DataType::Decimal128(..) => Some(array.as_primitive::<Decimal128Type>().value(i) as f64),
        _ => {
            let exact = numeric::decode(array.as_binary_opt::<i32>()?.value(i))?;
            Some(decimal::to_float(exact.units(), exact.scale()))
        }
    }
}

fn shown(value: &Value, ty: &Type, row: usize) -> String {
    let mut text = String::new();
    let written = write_value(value.array(), ty, value.index(row), false, &mut text);
    let mut rest = text.chars().map(|c| if c.is_control() { ' ' } else { c });
    let head: String = rest.by_ref().take(EXAMPLE_CHARS_MAX).collect();
    let quote = if ty.numeric() || *ty == Type::Numeric { "" } else { "'" };
    let cut = if written && rest.next().is_none() { "" } else { "..." };
    format!("{quote}{head}{cut}{quote}")
}
