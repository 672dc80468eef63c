//! The table of functions and operators. A row says how a function is called and how it is bound:
//! binding makes the arguments the types it wants and gives the type and the kernel of the result.
//! What each does is in the file of its kind.

mod access;
mod arith;
mod bytes;
mod characters;
mod compare;
mod conditional;
mod dates;
mod decimal_arith;
mod logic;
mod math;
mod nested;
mod strings;
mod substrings;
mod time;

use super::typed::{Args, BoundCall};
use crate::types::nearest;
use wellhead_base::{Error, Result};

/// A row of the table.
pub struct Function {
    pub name: &'static str,
    pub aliases: &'static [&'static str],
    /// The least and the largest number of arguments.
    pub args: (usize, usize),
    /// One line: what goes in, what comes out, what it does.
    pub doc: &'static str,
    /// The same arguments give the same result. All of today's do.
    pub deterministic: bool,
    pub(crate) bind: fn(&mut Args<'_>) -> Result<BoundCall>,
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

const TABLES: [&[Function]; 12] = [
    compare::TABLE,
    logic::TABLE,
    arith::TABLE,
    math::TABLE,
    conditional::TABLE,
    strings::TABLE,
    characters::TABLE,
    substrings::TABLE,
    time::TABLE,
    dates::TABLE,
    nested::TABLE,
    bytes::TABLE,
];

/// All of them, by kind.
pub fn all() -> impl Iterator<Item = &'static Function> {
    TABLES.iter().flat_map(|t| t.iter())
}
/// The function of that name or alias, in any case.
pub fn lookup(name: &str) -> Option<&'static Function> {
    all().find(|f| {
        f.name.eq_ignore_ascii_case(name) || f.aliases.iter().any(|a| a.eq_ignore_ascii_case(name))
    })
}
/// The same, or an error that names what may have been meant.
pub fn find(name: &str) -> Result<&'static Function> {
    lookup(name).ok_or_else(|| {
        let known: Vec<&str> =
            all().flat_map(|f| std::iter::once(f.name).chain(f.aliases.iter().copied())).collect();
        let near =
            nearest(name, &known).map(|n| format!("; did you mean {n}?")).unwrap_or_default();
        Error::invalid_arg(format!("there is no function {name}{near}"))
    })
}
/// What a program does instead, where a function gives something else each time it is called, as
/// `now()` does.
pub fn of_questions(name: &str) -> Option<&'static str> {
    Some(match name.to_ascii_lowercase().as_str() {
        "now" | "current_timestamp" | "localtimestamp" | "current_date" | "today"
        | "current_time" | "localtime" => "its time is _timestamp",
        "random" | "rand" | "uuid" | "gen_random_uuid" => {
            "hash() of its columns spreads rows evenly"
        }
        _ => return None,
    })
}
/// The name that an alias stands for; an unknown name stays.
pub fn canonical(name: &str) -> &str {
    lookup(name).map_or(name, |f| f.name)
}
