//! Selects the rule for a call, and defines the functions that only SQL has.

use super::casts::uncounted;
use super::literals::string;
use super::{
    Typed, arithmetic, case, cast, coercion, dates, decimals, literal, physical, template,
};
use std::ops::RangeInclusive;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{self, Scalar, functions};
use wellhead_expr::logical::SqlType;

/// The names of a function, its number of arguments, and its definition.
type Definition = (&'static [&'static str], RangeInclusive<usize>, fn(Vec<Typed>) -> Result<Typed>);

/// These take precedence over the engine's functions of the same name.
pub(super) const DEFINITIONS: &[Definition] = &[
    (&["now", "current_timestamp", "localtimestamp", expr::PROCTIME], 0..=0, |_| Ok(dates::now())),
    (&["current_date", "today"], 0..=0, |_| Ok(dates::today())),
    (&["current_time", "localtime"], 0..=0, |_| cast(dates::now(), &SqlType::Time)),
    (&["date"], 1..=1, |mut a| cast(a.remove(0), &SqlType::Date)),
    (&["to_date"], 1..=2, template::to_date),
    (&["to_char"], 2..=2, template::to_char),
    (&["make_time"], 3..=3, dates::make_time),
    (&["age"], 1..=2, dates::age),
    (&["last_day"], 1..=1, dates::last_day),
    (&["dayname"], 1..=1, |mut a| call("strftime", vec![a.remove(0), string("%A")])),
    (&["monthname"], 1..=1, |mut a| call("strftime", vec![a.remove(0), string("%B")])),
    (&["isodow"], 1..=1, |mut a| call("date_part", vec![string("isodow"), a.remove(0)])),
    (&["epoch", "to_unixtime"], 1..=1, |mut a| {
        call("date_part", vec![string("epoch"), a.remove(0)])
    }),
    (&["date_add"], 2..=2, |a| date_add("+", a)),
    (&["date_sub"], 2..=2, |a| date_add("-", a)),
    (&["time_bucket", "date_bin"], 2..=3, dates::time_bucket),
    (&["sha256"], 1..=1, |a| call("unhex", vec![physical::call("_sha256", a)?])),
    (&["sha512"], 1..=1, |a| call("unhex", vec![physical::call("_sha512", a)?])),
    (&["isnan"], 1..=1, |mut a| call("=", vec![a.remove(0), literal(Scalar::Float(f64::NAN))])),
    (&["nvl2"], 3..=3, |mut a| {
        case(vec![(call("is_not_null", vec![a.remove(0)])?, a.remove(0))], a.pop())
    }),
    (&["array_has"], 2..=2, |a| call("list_contains", a)),
    (&["typeof"], 1..=1, |a| Ok(string(&a[0].ty.to_string()))),
    (&["try"], 1..=1, |mut a| Ok(uncounted(a.remove(0)))),
];

fn definition(name: &str) -> Option<&'static Definition> {
    DEFINITIONS.iter().find(|(names, ..)| names.iter().any(|n| n.eq_ignore_ascii_case(name)))
}

pub fn is_function(name: &str) -> bool {
    definition(name).is_some() || functions::lookup(name).is_some()
}

/// Types a call of a function or an operator. A lambda has the type of its body.
pub fn call(name: &str, args: Vec<Typed>) -> Result<Typed> {
    // A column of nulls is a string to the engine, but a literal takes any type.
    let untyped = |arg: Typed| match (&arg.ty, &arg.expr) {
        (SqlType::Null, expr::Expr::Col(_)) => literal(Scalar::Null),
        _ => arg,
    };
    let args = decimals::exact_literals(args.into_iter().map(untyped).collect());
    if let Some((_, arity, define)) = definition(name) {
        if arity.contains(&args.len()) {
            return define(args);
        }
        let (least, most, given) = (arity.start(), arity.end(), args.len());
        let wanted = if least == most { least.to_string() } else { format!("{least} to {most}") };
        return Err(Error::sql(
            SqlState::UndefinedFunction,
            format!("{name} takes {wanted} arguments, not {given}"),
        ));
    }
    let function = functions::find(name)?;
    if !(function.args.0..=function.args.1).contains(&args.len()) {
        return physical::call(function.name, args);
    }
    engine_call(function.name, args)
}

/// The number of arguments is valid.
fn engine_call(name: &str, mut args: Vec<Typed>) -> Result<Typed> {
    match name {
        "+" | "-" => arithmetic::additive(name, args.remove(0), args.remove(0)),
        "*" | "/" => arithmetic::multiplicative(name, args.remove(0), args.remove(0)),
        "neg" | "abs" => arithmetic::signed(name, args.remove(0)),
        "=" | "!=" | "<" | "<=" | ">" | ">=" | "is_distinct" | "in" | "between" => {
            coercion::compare(name, args)
        }
        "coalesce" | "nullif" | "greatest" | "least" => coercion::choose(name, args),
        "if" => {
            let (values, ty) = coercion::unify(name, args.split_off(1))?;
            Ok(physical::call(name, [args, values].concat())?.with_type(ty))
        }
        "make_array" if !args.is_empty() => {
            let (values, ty) = coercion::unify(name, args)?;
            Ok(physical::call(name, values)?.with_type(SqlType::List(Box::new(ty))))
        }
        "||" if args.iter().all(|a| matches!(a.ty, SqlType::List(_))) => call("array_concat", args),
        "||" | "concat" | "concat_ws" => {
            physical::call(name, args.into_iter().map(as_text).collect::<Result<_>>()?)
        }
        "list_contains" if args[0].ty == SqlType::Json => json_contains(args),
        "array_length" | "cardinality" if args[0].ty == SqlType::Json => call("json_length", args),
        "to_timestamp" if args.len() == 2 => template::to_timestamp(args),
        _ => dates::call(name, args),
    }
}

/// `date_add` and `date_sub`. As in Spark, a number is days, and gives a date.
fn date_add(operator: &str, mut args: Vec<Typed>) -> Result<Typed> {
    if !args[1].is_interval() && args[1].text().is_none() {
        args[0] = cast(args[0].clone(), &SqlType::Date)?;
    }
    call(operator, args)
}

fn as_text(value: Typed) -> Result<Typed> {
    if value.ty == SqlType::Date || value.is_duration() {
        cast(value, &SqlType::String)
    } else {
        Ok(value)
    }
}

fn json_contains(mut args: Vec<Typed>) -> Result<Typed> {
    let list = cast(args.remove(0), &SqlType::List(Box::new(SqlType::Json)))?;
    let text = call("nullif", vec![call("to_json_string", args)?, string("null")])?;
    physical::call("list_contains", vec![list, cast(text, &SqlType::Json)?])
}

/// The types of a lambda's parameters, given the arguments before it.
pub fn lambda_parameters(function: &str, values: &[Typed]) -> Vec<SqlType> {
    let mut types = match values.first().map(|v| v.ty.clone()) {
        Some(SqlType::List(of)) => vec![*of],
        Some(SqlType::Map(key, value)) => vec![*key, *value],
        _ => return Vec::new(),
    };
    if let ("array_reduce", Some(initial)) = (functions::canonical(function), values.get(1)) {
        let ty = if initial.ty == SqlType::Null { &types[types.len() - 1] } else { &initial.ty };
        types.insert(0, ty.clone());
    }
    types
}
