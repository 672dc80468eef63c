//! The table of scalar functions and operators, with one module per category.
//!
//! Each entry has a name, an arity and a binder, which coerces the arguments and returns the result
//! type and kernel. `docs/reference/functions.md` is generated from the table.

mod access;
mod arith;
mod bytes;
mod characters;
mod compare;
mod conditional;
mod dates;
mod decimal_arith;
mod internal;
mod lists;
mod local_time;
mod logic;
mod maps;
mod math;
mod nested;
pub(super) mod postgres;
#[cfg(test)]
mod reference_tests;
mod row_set;
#[doc(hidden)]
pub mod spellings;
mod strings;
mod substrings;
mod time;
mod time_pattern;
mod urls;

use super::typed::{Args, BoundCall};
use super::{Expr, Scalar};
use crate::types::nearest;
use std::collections::HashMap;
use std::sync::LazyLock;
use wellhead_base::{Error, Result, SqlState};

/// A scalar function or operator.
pub struct Function {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// The minimum and maximum number of arguments.
    pub args: (usize, usize),
    /// One line of the form `signature: description`.
    pub doc: &'static str,
    /// Whether equal arguments always give equal results, which allows constant folding.
    pub deterministic: bool,
    pub(crate) bind: fn(&mut Args<'_>) -> Result<BoundCall>,
}

/// Returns its argument, whose failures are not counted.
#[doc(hidden)]
pub const TRY: &str = "_try";

/// `_check_integer('+', a, b)` is `a + b`, and fails if that overflows the type. It is one call, so
/// that it nests as deep as its operator. The names and the lineage of state ignore the check.
#[doc(hidden)]
pub const CHECK_INTEGER: &str = "_check_integer";
#[doc(hidden)]
pub const CHECK_SMALLINT: &str = "_check_smallint";
/// Likewise for floats, whose result is infinite only if an operand is.
#[doc(hidden)]
pub const CHECK_FLOAT: &str = "_check_float";

/// The operator and the operands of such a call.
#[doc(hidden)]
pub fn checked_call(e: &Expr) -> Option<(&str, &[Expr])> {
    let Expr::Call { name, args } = e else { return None };
    let [Expr::Lit(Scalar::String(operator)), operands @ ..] = &args[..] else { return None };
    [CHECK_INTEGER, CHECK_SMALLINT, CHECK_FLOAT]
        .contains(&name.as_str())
        .then_some((operator, operands))
}

pub(crate) const VARIADIC: usize = usize::MAX;

const fn row(
    name: &'static str,
    aliases: &'static [&'static str],
    args: (usize, usize),
    doc: &'static str,
    bind: fn(&mut Args<'_>) -> Result<BoundCall>,
) -> Function {
    Function { name, aliases, args, doc, deterministic: true, bind }
}

/// The tables by their heading in the reference.
const TABLES: [(&str, &[&[Function]]); 13] = [
    ("Comparison", &[compare::TABLE]),
    ("Logic", &[logic::TABLE]),
    ("Arithmetic", &[arith::TABLE]),
    ("Mathematics", &[math::TABLE]),
    ("Conditionals", &[conditional::TABLE]),
    ("Strings", &[strings::TABLE, characters::TABLE, substrings::TABLE]),
    ("Dates and times", &[local_time::TABLE, time::TABLE, dates::TABLE]),
    ("JSON and element access", &[nested::TABLE]),
    ("Lists", &[lists::TABLE]),
    ("Maps and structs", &[maps::TABLE]),
    ("Lambdas", &[lists::HIGHER_ORDER]),
    ("URLs", &[urls::TABLE]),
    ("Hashes and encodings", &[bytes::TABLE]),
];

/// All functions, grouped by category.
pub fn all() -> impl Iterator<Item = &'static Function> {
    TABLES.iter().flat_map(|(_, tables)| tables.iter().copied().flatten())
}
/// Finds a function by name or alias, ignoring case.
pub fn lookup(name: &str) -> Option<&'static Function> {
    static BY_NAME: LazyLock<HashMap<String, &'static Function>> = LazyLock::new(|| {
        let mut by_name = HashMap::new();
        for function in all().chain(internal()) {
            for name in function.aliases.iter().chain([&function.name]) {
                by_name.entry(name.to_ascii_lowercase()).or_insert(function);
            }
        }
        by_name
    });
    BY_NAME.get(name).or_else(|| BY_NAME.get(&name.to_ascii_lowercase())).copied()
}
/// The functions that only SQL's typing and the builders' strings generate.
pub(super) fn internal() -> impl Iterator<Item = &'static Function> {
    internal::TABLE.iter().chain(spellings::TABLE).chain(postgres::TABLES.into_iter().flatten())
}
/// Like [`lookup`], but an unknown name is an error that suggests the nearest one.
pub fn find(name: &str) -> Result<&'static Function> {
    lookup(name).ok_or_else(|| {
        let known: Vec<&str> =
            all().flat_map(|f| std::iter::once(f.name).chain(f.aliases.iter().copied())).collect();
        let near = nearest(name, &known).map_or_default(|n| format!("; did you mean {n}?"));
        Error::sql(SqlState::UndefinedFunction, format!("there is no function {name}{near}"))
    })
}
/// For a non-deterministic function such as `now()`: what a continuous query can use instead.
pub fn deterministic_alternative(name: &str) -> Option<&'static str> {
    Some(match name.to_ascii_lowercase().as_str() {
        "now" | "current_timestamp" | "localtimestamp" | "current_date" | "today"
        | "current_time" | "localtime" => "use _timestamp for the row's event time",
        "random" | "rand" | "uuid" | "gen_random_uuid" => {
            "use hash() of the columns to spread rows evenly"
        }
        _ => return None,
    })
}
/// Resolves an alias. An unknown name is returned unchanged.
pub fn canonical(name: &str) -> &str {
    lookup(name).map_or(name, |f| f.name)
}
