//! The names of aggregate functions, their SQL aliases, and their arities.

use std::ops::RangeInclusive;

/// Every function's name.
pub const FUNCTIONS: &[&str] = &[
    "count",
    "sum",
    "min",
    "max",
    "mean",
    "first",
    "last",
    "any_value",
    "earliest_by_offset",
    "latest_by_offset",
    "collect",
    "count_distinct",
    "approx_count_distinct",
    "quantile",
    "quantile_disc",
    "approx_quantile",
    "approx_percentile_cont",
    "median",
    "reduce",
    "stddev",
    "stddev_pop",
    "variance",
    "var_pop",
    "bool_and",
    "bool_or",
    "string_agg",
    "collect_set",
    "histogram",
    "sum_distinct",
    "mean_distinct",
    "mode",
    "bit_and",
    "bit_or",
    "bit_xor",
    "single_value",
];

/// The population covariance of a list of two floats. SQL's statistics are written with it.
pub const COVARIANCE: &str = "_covariance";

/// Resolves a name or an alias, ignoring case. An alias has exactly its function's meaning.
pub fn resolve_name(name: &str) -> Option<&'static str> {
    let lower = name.to_ascii_lowercase();
    let name = match lower.as_str() {
        "avg" | "float_avg" => "mean",
        "topk" | "topkdistinct" => "collect",
        "array_agg" | "list" | "collect_list" => "collect",
        "first_value" => "first",
        "last_value" => "last",
        "approx_distinct" => "approx_count_distinct",
        "percentile" | "percentile_cont" | "quantile_cont" => "quantile",
        "percentile_disc" => "quantile_disc",
        "stddev_samp" => "stddev",
        "var_samp" | "var" => "variance",
        "every" => "bool_and",
        "listagg" | "group_concat" => "string_agg",
        other => other,
    };
    FUNCTIONS.iter().chain(&[COVARIANCE]).find(|f| **f == name).copied()
}

/// The function of which this one is a variant, with the same argument and result types.
///
/// Releases 1 and 2 treated the variants as aliases, so default column names, store names and
/// group names derive from the family.
pub fn family(function: &str) -> &str {
    match function {
        "any_value" | "earliest_by_offset" => "first",
        "latest_by_offset" => "last",
        "approx_count_distinct" => "count_distinct",
        "approx_quantile" | "approx_percentile_cont" => "quantile",
        other => other,
    }
}

/// Whether the function's second argument is a fraction from 0 to 1.
pub fn is_percentile(function: &str) -> bool {
    matches!(family(function), "quantile" | "quantile_disc")
}

/// Whether the function is a variant of `first` or `last` that always skips nulls.
pub fn skips_nulls(function: &str) -> bool {
    matches!(function, "any_value" | "earliest_by_offset" | "latest_by_offset")
}

/// How many arguments an aggregate has.
pub fn arity(name: &str) -> RangeInclusive<usize> {
    match family(name) {
        "count" => 0..=1,
        "quantile" | "quantile_disc" | "reduce" => 2..=2,
        "string_agg" => 1..=2,
        _ => 1..=1,
    }
}

/// Resolves `arg_max` (true), `arg_min` (false) and their aliases. SQL rewrites them to an
/// aggregate with ORDER BY.
pub fn arg_extreme(name: &str) -> Option<bool> {
    match name.to_ascii_lowercase().as_str() {
        "arg_max" | "argmax" | "max_by" => Some(true),
        "arg_min" | "argmin" | "min_by" => Some(false),
        _ => None,
    }
}

/// Whether SQL has a built-in aggregate of this name.
pub fn is_known(name: &str) -> bool {
    resolve_name(name).is_some() || arg_extreme(name).is_some()
}
