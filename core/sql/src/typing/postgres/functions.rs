//! Selects the rule for a call. A name of PostgreSQL's never reaches a function of the engine,
//! unless both have the same meaning.

use super::super::{self as engine, Typed};
use super::coercion::{is_opaque_to_engine, is_untyped, plain};
use super::integers::Width;
use super::time::{from_engine, of_micros, to_engine};
use super::types::WHOLE_NUMERIC;
use super::{
    Target, arithmetic, arrays, each, json, json_text, kernel, list_of, strings, time_functions,
    type_name,
};
use crate::Postgres;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, functions, lambda};
use wellhead_expr::logical::SqlType;

/// The names of a function, its parameters, and its definition over converted arguments. Of those
/// with one name, the first that fits applies.
pub(super) type Definition =
    (&'static [&'static str], &'static [Parameter], fn(&Postgres, Vec<Typed>) -> Result<Typed>);

const TABLES: [&[Definition]; 6] = [
    time_functions::DEFINITIONS,
    arrays::DEFINITIONS,
    arithmetic::DEFINITIONS,
    strings::DEFINITIONS,
    json::DEFINITIONS,
    json_text::DEFINITIONS,
];

/// The names of the types that can be called, as in `float8(n)`.
const CASTS: [&str; 7] = ["bool", "float4", "float8", "int2", "int4", "int8", "text"];

/// The engine's functions that PostgreSQL has with the same meaning.
#[rustfmt::skip]
const SHARED: &[&str] = &[
    "abs", "acos", "ascii", "asin", "atan", "atan2", "bit_length", "btrim", "cbrt", "char_length",
    "character_length", "chr", "cos", "cosh", "cot", "degrees", "exp", "gcd",
    "initcap", "lcm", "left", "length", "like", "ln", "log10", "lower", "lpad", "ltrim", "md5",
    "octet_length", "pi", "radians", "repeat", "replace", "reverse", "right", "rpad", "rtrim",
    "sin", "sinh", "split_part", "sqrt", "starts_with", "strpos", "tan", "tanh", "translate",
    "trim", "upper",
];

/// Those that it has with another one, and which have no definition here.
const CONFLICTING: [&str; 4] = ["current_time", "position", "strip", "timestamp"];

/// The engine's functions that read a field of a local time.
#[rustfmt::skip]
const LOCAL_FIELDS: &[&str] = &[
    "year", "quarter", "month", "week", "day", "dayofweek", "dayofyear", "weekday", "isodow",
    "hour", "minute", "second", "dayname", "monthname", "last_day", "strftime",
];

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Parameter {
    Any,
    /// Any number of further arguments.
    More,
    Bool,
    Int,
    Float,
    /// A numeric, but not an integer.
    Numeric,
    /// A numeric, or an integer that is converted to one.
    Exact,
    Text,
    Texts,
    Bytes,
    Json,
    Array,
    Date,
    /// A timestamp without time zone, but neither a date nor a literal.
    Local,
    LocalOrDate,
    /// Any time that converts to a `timestamptz`.
    Instant,
    Interval,
}

impl Postgres {
    /// Types a call of a function or an operator.
    pub fn call(&self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        match (name, &args[..]) {
            ("pg_typeof", [value]) => {
                let name = if is_untyped(value) {
                    "unknown".into()
                } else {
                    type_name(&value.ty).replace("[][]", "[]")
                };
                return Ok(kernel("concat", [name.into()], SqlType::String));
            }
            // A field keeps the width of its integer.
            ("row" | "named_struct" | "json_get", _) => return self.wide_call(name, args),
            (_, [value]) if CASTS.contains(&name) => {
                return self.cast(value.clone(), &Target::parse(name)?);
            }
            _ => {}
        }

        let width = Width::of_call(name, &args);
        Ok(width.apply(self.wide_call(name, args.into_iter().map(Typed::with_bigints).collect())?))
    }

    /// Types a call whose integers are all `bigint`.
    fn wide_call(&self, name: &str, mut args: Vec<Typed>) -> Result<Typed> {
        if let Some(exact) = self.numeric_call(name, &args) {
            return exact;
        }

        let spelled = with_jsonb(name);
        if spelled != name
            && let Some(first) = args.first_mut().filter(|arg| is_untyped(arg))
        {
            *first = self.convert(first.clone(), &SqlType::PgJson)?;
        }
        let mut candidates = definitions(&spelled).peekable();
        if candidates.peek().is_some() {
            let mut first_error = None;
            for (_, parameters, define) in candidates {
                match self.arguments(parameters, &args) {
                    Some(Ok(converted)) => return define(self, converted),
                    Some(Err(invalid)) => first_error = first_error.or(Some(invalid)),
                    None => {}
                }
            }
            return Err(first_error.unwrap_or_else(|| no_signature(name, &args)));
        }

        match (functions::canonical(name), args.len()) {
            // Unlike the operator, it never truncates.
            _ if name == "divide" => {
                self.engine_call(name, args.into_iter().map(engine::sum_as_int).collect())
            }
            ("+" | "-" | "*" | "/" | "%", 2) => {
                self.arithmetic(functions::canonical(name), args.remove(0), args.remove(0))
            }
            ("neg", 1) => arithmetic::negate(args.remove(0)),
            ("||", 2) => self.concatenate(args.remove(0), args.remove(0)),
            (
                name @ ("=" | "!=" | "<" | "<=" | ">" | ">=" | "is_distinct" | "in" | "between"),
                2..,
            ) => self.compare(name, args),
            (name @ ("coalesce" | "nullif" | "greatest" | "least" | "make_array"), _) => {
                self.choose(name, args)
            }
            ("if", 3) => self.case(vec![(args.remove(0), args.remove(0))], args.pop()),
            _ if CONFLICTING.contains(&name) => Err(no_signature(name, &args)),
            ("abs", 1) if args[0].ty == SqlType::Real => {
                Ok(kernel("abs", [args.remove(0).expr], SqlType::Real))
            }
            _ if SHARED.contains(&name) => {
                let args: Vec<_> = args.into_iter().map(plain).collect();
                match args.iter().find(|arg| is_opaque_to_engine(&arg.ty)) {
                    Some(_) => Err(no_signature(name, &args)),
                    None => engine::call(name, args),
                }
            }
            _ => self.engine_call(name, args),
        }
    }

    fn engine_call(&self, name: &str, args: Vec<Typed>) -> Result<Typed> {
        const GENERIC: [&str; 7] =
            ["is_null", "is_not_null", "named_struct", "map_of", "typeof", "try", "nvl2"];
        let is_nested = |arg: &Typed| {
            arg.ty.physical().is_nested()
                || matches!(&arg.expr, Expr::Call { name, .. } if name == lambda::LAMBDA)
        };
        if GENERIC.contains(&functions::canonical(name)) || args.iter().any(is_nested) {
            return engine::call(name, args);
        }

        let is_local = LOCAL_FIELDS.contains(&functions::canonical(name));
        let convert = |arg: Typed| match arg.ty {
            SqlType::Timestamp | SqlType::PgTimestampTz if is_local && !self.is_utc() => {
                of_micros(self.local(arg), &SqlType::Timestamp)
            }
            _ => to_engine(arg),
        };
        engine::call(name, args.into_iter().map(convert).collect()).map(from_engine)
    }

    /// None if the arguments do not fit, and an error if only a literal's text does not.
    fn arguments(&self, parameters: &[Parameter], args: &[Typed]) -> Option<Result<Vec<Typed>>> {
        let fixed = parameters.strip_suffix(&[Parameter::More]);
        if fixed.map_or(args.len() != parameters.len(), |fixed| args.len() < fixed.len()) {
            return None;
        }
        let parameters = parameters.iter().chain(std::iter::repeat(&Parameter::More));
        let all =
            parameters.zip(args).map(|(parameter, arg)| self.argument(*parameter, arg.clone()));
        Some(all.collect::<Option<Vec<_>>>()?.into_iter().collect())
    }

    fn argument(&self, parameter: Parameter, arg: Typed) -> Option<Result<Typed>> {
        use {Parameter as P, SqlType as T};
        let to = match (parameter, &arg.ty) {
            (P::Any | P::More, _)
            | (P::Numeric | P::Exact, T::Decimal { .. } | T::Numeric)
            | (P::Array, T::List(_))
            | (P::Date, T::Date)
            | (P::Local, T::PgTimestamp)
            | (P::Instant, T::Timestamp) => return Some(Ok(arg)),
            (P::Exact, T::Int | T::Null) => WHOLE_NUMERIC,
            (P::Numeric | P::Exact | P::Array | P::Date | P::Local, _) => return None,
            (P::Interval, T::Time) => return Some(self.convert(arg, &T::PgInterval)),
            (P::Json, T::Struct(_) | T::Map(..)) => return Some(self.to_json(arg, &T::Json)),
            (P::Bool, _) => T::Bool,
            (P::Int, _) => T::Int,
            (P::Float, _) => T::Float,
            (P::Text, _) => T::String,
            (P::Texts, _) => list_of(T::String),
            (P::Bytes, _) => T::Bytes,
            (P::Json, _) => T::Json,
            (P::LocalOrDate, _) => T::PgTimestamp,
            (P::Instant, _) => T::PgTimestampTz,
            (P::Interval, _) => T::PgInterval,
        };
        let is_literal = is_untyped(&arg);
        Some(self.coerce(arg, &to)).filter(|converted| converted.is_ok() || is_literal)
    }
}

/// The operators and functions that the engine's typing lacks, and takes from PostgreSQL's.
pub fn is_borrowed(name: &str) -> bool {
    ["~*", "!~*", "&", "|", "<<", ">>", "@>", "<@", "&&", "regexp_match"].contains(&name)
}

/// Types such a call. The same applies to a series of times.
pub fn borrowed_call(name: &str, args: Vec<Typed>) -> Result<Typed> {
    let value = Postgres::default().wide_call(name, args.into_iter().map(from_engine).collect())?;
    match value.ty {
        SqlType::List(_) => each(value, &|element| Ok(to_engine(element))),
        _ => Ok(to_engine(value)),
    }
}

/// `json_each` has the definition of `jsonb_each`, which looks at the type of its argument. The
/// engine's functions with `json_` stay as they are.
fn with_jsonb(name: &str) -> String {
    let twin = name.replacen("json", "jsonb", 1);
    let is_defined = |name: &str| definitions(name).next().is_some();
    if is_defined(&twin) && !is_defined(name) { twin } else { name.to_owned() }
}

fn definitions(name: &str) -> impl Iterator<Item = &'static Definition> {
    TABLES.into_iter().flatten().filter(move |(names, ..)| names.contains(&name))
}

pub fn is_function(name: &str) -> bool {
    definitions(&with_jsonb(name)).next().is_some()
        || ["pg_typeof", "scale", "trim_scale"].contains(&name)
        || CASTS.contains(&name)
}

fn no_signature(name: &str, args: &[Typed]) -> Error {
    let types: Vec<_> = args.iter().map(|arg| type_name(&arg.ty)).collect();
    Error::sql(
        SqlState::UndefinedFunction,
        match &types[..] {
            [a, b] if !name.contains(char::is_alphabetic) => {
                format!("there is no operator {a} {name} {b}")
            }
            _ => format!(
                "there is no function {}({})",
                name.trim_start_matches('_'),
                types.join(", ")
            ),
        },
    )
}

#[cfg(test)]
mod tests {
    use super::{SHARED, TABLES, with_jsonb};
    use std::collections::BTreeSet;

    /// The binder or the grammar defines these, or they are helpers of other definitions.
    const ELSEWHERE: &str = "!= % * + - / < <= <> = > >= || and case coalesce exact \
        gen_random_uuid greatest ilike json_delete least not nullif or pairs_to_json \
        pairs_to_jsonb pg_typeof position random rows_to_json similar unnest exact_square \
        stddev_of_sums variance_of_sums";

    #[test]
    fn the_reference_lists_the_functions_of_postgres() {
        let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/functions.md");
        let page = std::fs::read_to_string(path).unwrap().to_lowercase();
        let lists = page.split("\n\n").filter(|text| text.starts_with("from postgresql: "));
        let listed = lists.flat_map(|text| text.split('`').skip(1).step_by(2)).map(with_jsonb);

        let defined = TABLES.into_iter().flatten().flat_map(|(names, ..)| *names).chain(SHARED);
        let defined = defined.map(|name| name.trim_start_matches('_').to_owned());

        let is_here = |name: &String| {
            !name.ends_with(" VARIADIC") && !ELSEWHERE.split(' ').any(|other| other == name)
        };
        let listed: BTreeSet<_> = listed.filter(is_here).collect();
        let defined: BTreeSet<_> = defined.filter(is_here).collect();
        let differing: Vec<_> = listed.symmetric_difference(&defined).collect();
        assert!(differing.is_empty(), "listed or defined, but not both: {differing:?}");
    }
}
