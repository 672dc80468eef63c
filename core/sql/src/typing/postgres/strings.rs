//! The functions of strings, regular expressions and bytes.

use super::super::literals::{int, string};
use super::super::{self as engine, Typed, physical};
use super::functions::Definition;
use super::functions::Parameter::{Any, Array, Bytes, Int, More, Text};
use super::{each, evaluate, kernel, list_of};
use crate::Postgres;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::{Expr, Scalar, call, lit};
use wellhead_expr::logical::SqlType;
use wellhead_expr::postgres::pattern;

const TEXT: SqlType = SqlType::String;

pub(super) const DEFINITIONS: &[Definition] = &[
    (&["substring"], &[Text, Text], |_, a| {
        Ok(kernel("list_get", [first_match(a)?.expr, lit(0)], TEXT))
    }),
    (&["substr", "substring"], &[Text, Int], |_, mut a| {
        let start = call("_pg_at_least", [a.remove(1).expr, lit(1)]);
        Ok(kernel("substr", [a.remove(0).expr, start], TEXT))
    }),
    (&["substr", "substring"], &[Text, Int, Int], |_, a| physical::call("_pg_substring", a)),
    (&["substr", "substring"], &[Bytes, Int], |pg, mut a| {
        a.push(int(i32::MAX.into()));
        pg.call("substr", a)
    }),
    // Each byte is two digits.
    (&["substr", "substring"], &[Bytes, Int, Int], |_, a| {
        let doubled = |at: usize| call("*", [a[at].expr.clone(), lit(2)]);
        let digits = call("hex", [a[0].expr.clone()]);
        let part = call("_pg_substring", [digits, call("-", [doubled(1), lit(1)]), doubled(2)]);
        Ok(kernel("unhex", [part], SqlType::Bytes))
    }),
    (&["get_byte"], &[Bytes, Int], |_, a| physical::call("_pg_get_byte", a)),
    (&["set_byte"], &[Bytes, Int, Int], |_, a| physical::call("_pg_set_byte", a)),
    (&["overlay"], &[Text, Text, Int], |pg, mut a| {
        a.push(physical::call("length", vec![a[1].clone()])?);
        pg.call("overlay", a)
    }),
    (&["overlay"], &[Text, Text, Int, Int], |pg, a| {
        let [before, after] = [("-", int(1)), ("+", a[3].clone())]
            .map(|(operator, n)| physical::call(operator, vec![a[2].clone(), n]));
        let head = pg.call("substr", vec![a[0].clone(), int(1), before?])?;
        physical::call(
            "||",
            vec![head, a[1].clone(), pg.call("substr", vec![a[0].clone(), after?])?],
        )
    }),
    (&["^@"], &[Text, Text], |_, a| physical::call("starts_with", a)),
    (&["concat"], &[Any, More], |pg, a| physical::call("concat", outputs(pg, a)?)),
    (&["concat_ws"], &[Text, Any, More], |pg, a| physical::call("concat_ws", outputs(pg, a)?)),
    (&["format"], &[Text, More], |pg, mut a| {
        let values = outputs(pg, a.split_off(1))?.into_iter().map(|value| value.expr);
        Ok(kernel("_pg_format", [a.remove(0).expr, call("make_array", values)], TEXT))
    }),
    (&["concat VARIADIC"], &[Array], |pg, a| {
        pg.call("array_to_string", [a, vec![string("")]].concat())
    }),
    (&["concat_ws VARIADIC"], &[Text, Array], |pg, a| {
        pg.call("array_to_string", a.into_iter().rev().collect())
    }),
    (&["format VARIADIC"], &[Text, Array], |pg, mut a| {
        let values = each(a.remove(1), &|value| pg.output(value))?;
        let values = call("coalesce", [values.expr, call("make_array", [])]);
        Ok(kernel("_pg_format", [a.remove(0).expr, values], TEXT))
    }),
    (&["quote_ident"], &[Text], |pg, a| {
        let is_given = physical::call("is_not_null", a.clone())?;
        engine::case(vec![(is_given, pg.call("format", [vec![string("%I")], a].concat())?)], None)
    }),
    (&["quote_nullable"], &[Any], |pg, mut a| {
        pg.call("format", vec![string("%L"), pg.text(a.remove(0))?])
    }),
    (&["quote_literal"], &[Any], |pg, a| {
        physical::call("nullif", vec![pg.call("quote_nullable", a)?, string("NULL")])
    }),
    (&["string_to_array", "_string_to_table"], &[Text, Text], |_, a| split(a)),
    (&["string_to_array", "_string_to_table"], &[Text, Text, Text], |pg, mut a| {
        let null_text = a.remove(2);
        each(split(a)?, &|part| pg.call("nullif", vec![part, null_text.clone()]))
    }),
    (&["~", "regexp_like"], &[Text, Text], |_, a| matches(a, "")),
    (&["~*"], &[Text, Text], |_, a| matches(a, "i")),
    (&["!~"], &[Text, Text], |_, a| physical::call("not", vec![matches(a, "")?])),
    (&["!~*"], &[Text, Text], |_, a| physical::call("not", vec![matches(a, "i")?])),
    (&["regexp_like"], &[Text, Text, Text], |_, a| matches(a, "")),
    (&["similar"], &[Text, Text], |_, mut a| {
        a[1].expr = call("_pg_similar", [a[1].expr.clone()]);
        matches(a, "")
    }),
    (&["regexp_match"], &[Text, Text], |_, a| first_match(a)),
    (&["regexp_match"], &[Text, Text, Text], |_, a| first_match(a)),
    (&["_regexp_matches"], &[Text, Text], |_, a| all_matches(a)),
    (&["_regexp_matches"], &[Text, Text, Text], |_, a| all_matches(a)),
    (&["regexp_count"], &[Text, Text], |_, a| {
        physical::call(
            "cardinality",
            vec![physical::call("_pg_regexp_matches", translated(a, "")?)?],
        )
    }),
    (&["regexp_substr"], &[Text, Text], |pg, mut a| {
        let plain = translated(a.clone(), "")?;
        if is_plain(&plain[1]) {
            return physical::call("regexp_substr", plain);
        }
        a.push(int(1));
        pg.call("regexp_substr", a)
    }),
    (&["regexp_count"], &[Text, Text, Int, More], |pg, a| {
        let [text, pattern, start] = search(pg, a, &[1], 1)?;
        Ok(kernel("_pg_regexp_count", [text, pattern, start], SqlType::Int))
    }),
    (&["regexp_substr"], &[Text, Text, Int, More], |pg, a| {
        let found = call("_pg_regexp_substr", search::<5>(pg, a, &[1, 1, 0], 2)?);
        Ok(kernel("list_get", [found, lit(0)], TEXT))
    }),
    (&["regexp_instr"], &[Text, Text, More], |pg, a| {
        let [text, pattern, start, nth, end, group] = search(pg, a, &[1, 1, 0, 0], 3)?;
        Ok(kernel("_pg_regexp_instr", [text, pattern, start, nth, group, end], SqlType::Int))
    }),
    (&["regexp_split_to_array", "_regexp_split_to_table"], &[Text, Text], |_, a| regexp_split(a)),
    (&["regexp_split_to_array", "_regexp_split_to_table"], &[Text, Text, Text], |_, a| {
        regexp_split(a)
    }),
    (&["regexp_replace"], &[Text, Text, Text], |_, a| replace(a)),
    (&["regexp_replace"], &[Text, Text, Text, Text], |_, a| replace(a)),
    (&["regexp_replace"], &[Text, Text, Text, Int, More], |pg, mut a| {
        let replacement = a.remove(2).expr;
        // With the number of a match, the flag g means nothing.
        if let Some(flags) = a.get_mut(4) {
            flags.expr = call("replace", [pg.text(flags.clone())?.expr, lit("g"), lit("")]);
            flags.ty = TEXT;
        }
        let [text, pattern, start, nth] = search(pg, a, &[1, 1], 2)?;
        Ok(kernel("_pg_regexp_replace_from", [text, pattern, replacement, start, nth], TEXT))
    }),
    (&["encode"], &[Bytes, Text], |_, a| by_encoding(a, ["hex", "_pg_base64", "_pg_escape"])),
    (&["decode"], &[Text, Text], |_, mut a| {
        if !a[1].text().is_some_and(|name| name.eq_ignore_ascii_case("escape")) {
            a[0].expr = call("replace", [a[0].expr.clone(), lit("\n"), lit("")]);
        }
        by_encoding(a, ["unhex", "unbase64", "_pg_bytes"])
    }),
    (&["convert_to"], &[Text, Text], |_, a| recode(a, &SqlType::Bytes)),
    (&["convert_from"], &[Bytes, Text], |_, a| recode(a, &TEXT)),
    (&["sha256"], &[Bytes], |_, a| engine::call("sha256", a)),
    (&["sha224"], &[Bytes], |_, a| physical::call("_pg_sha224", a)),
    (&["sha384"], &[Bytes], |_, a| physical::call("_pg_sha384", a)),
    (&["sha512"], &[Bytes], |_, a| engine::call("sha512", a)),
];

fn outputs(pg: &Postgres, values: Vec<Typed>) -> Result<Vec<Typed>> {
    values.into_iter().map(|value| pg.output(value)).collect()
}

/// A null separator splits a text into its characters.
fn split(args: Vec<Typed>) -> Result<Typed> {
    let characters = physical::call("split", vec![args[0].clone(), string("")])?;
    let has_none = physical::call("is_null", vec![args[1].clone()])?;
    engine::case(vec![(has_none, characters)], Some(physical::call("_pg_split", args)?))
}

/// A text and its pattern in the engine's syntax. A third argument replaces `flags`.
fn translated(args: Vec<Typed>, flags: &str) -> Result<Vec<Typed>> {
    let has_alternatives = args[1].text().is_none_or(|pattern| pattern.contains('|'));
    translated_with(args, flags, has_alternatives)
}

/// `needs_longest`: it matters which of a pattern's alternatives is taken.
fn translated_with(mut args: Vec<Typed>, flags: &str, needs_longest: bool) -> Result<Vec<Typed>> {
    let mut flags = args.split_off(2).pop().map_or(lit(flags), |flags| flags.expr);
    let is_given = |e: &Expr| evaluate(e).is_some_and(|value| value.is_some());
    if is_given(&flags) && !is_given(&call("_pg_pattern", [lit(""), flags.clone()])) {
        let why = "a regular expression can have the flags c, g, i, m, n, p, s, t, w and x";
        return Err(Error::sql(SqlState::InvalidParameterValue, why));
    }

    if args[1].text().is_some_and(|text| text.contains("){1,1}") && pattern::is_lazy(text)) {
        let why = "{1,1} cannot make a group greedy or lazy: mark each of its quantifiers";
        return Err(Error::sql(SqlState::FeatureNotSupported, why));
    }

    if needs_longest {
        flags = call("||", [flags, lit(pattern::LONGEST_FLAG.to_string())]);
    }
    let written = args[1].expr.clone();
    args[1].expr = call("_pg_pattern", [written.clone(), flags.clone()]);
    if is_given(&written) && is_given(&flags) && !is_given(&args[1].expr) {
        let why = "the regular expression is invalid";
        return Err(Error::sql(SqlState::InvalidRegularExpression, why));
    }
    Ok(args)
}

/// Whether a translated pattern is a constant that the engine's faster functions accept.
fn is_plain(translated: &Typed) -> bool {
    matches!(evaluate(&translated.expr), Some(Some(Scalar::String(text))) if pattern::is_plain(&text))
}

/// The text, the translated pattern and the integers of a search, of which those that are missing
/// get their `defaults`. The flags are written after `before_flags` integers.
fn search<const N: usize>(
    pg: &Postgres,
    mut args: Vec<Typed>,
    defaults: &[i64],
    before_flags: usize,
) -> Result<[Expr; N]> {
    let mut numbers = args.split_off(2);
    if numbers.len() > before_flags {
        args.push(pg.coerce(numbers.remove(before_flags), &TEXT)?);
        check_single_match(&args)?;
    }

    let mut all = translated(args, "")?;
    let missing = defaults.iter().skip(numbers.len()).map(|default| int(*default));
    for number in numbers.into_iter().chain(missing) {
        all.push(pg.coerce(number, &SqlType::Int)?);
    }
    let all: Vec<_> = all.into_iter().map(|value| value.expr).collect();
    all.try_into().map_err(|_| Error::sql(SqlState::UndefinedFunction, "it has too many arguments"))
}

/// Takes a text, a pattern and any flags.
fn check_single_match(args: &[Typed]) -> Result<()> {
    if args.get(2).and_then(Typed::text).is_some_and(|flags| flags.contains('g')) {
        let why = "this function has no flag g: use regexp_matches for all matches";
        return Err(Error::sql(SqlState::InvalidParameterValue, why));
    }
    Ok(())
}

fn matches(args: Vec<Typed>, flags: &str) -> Result<Typed> {
    check_single_match(&args)?;
    let args = translated_with(args, flags, false)?;
    physical::call(if is_plain(&args[1]) { "regexp_matches" } else { "_pg_regexp_like" }, args)
}

fn first_match(args: Vec<Typed>) -> Result<Typed> {
    check_single_match(&args)?;
    physical::call("_pg_regexp_match", translated(args, "")?)
}

fn regexp_split(args: Vec<Typed>) -> Result<Typed> {
    check_single_match(&args)?;
    let args = translated(args, "")?;
    let name = if is_plain(&args[1]) { "regexp_split_to_array" } else { "_pg_regexp_split" };
    physical::call(name, args)
}

fn is_global(flags: Option<&Typed>) -> Expr {
    flags.map_or(lit(false), |flags| call("contains", [flags.expr.clone(), lit("g")]))
}

fn all_matches(args: Vec<Typed>) -> Result<Typed> {
    let count = call("if", [is_global(args.get(2)), lit(i64::from(i32::MAX)), lit(1)]);
    let all = physical::call("_pg_regexp_matches", translated(args, "")?)?;
    let taken = kernel("array_slice", [all.expr, lit(1), count], list_of(TEXT));
    each(taken, &|text| Ok(kernel("_pg_array", [text.expr], list_of(TEXT))))
}

fn replace(mut args: Vec<Typed>) -> Result<Typed> {
    let (is_global, replacement) = (is_global(args.get(3)), args.remove(2));
    let mut args = translated(args, "")?;
    args.extend([replacement, Typed::new(is_global, SqlType::Bool)]);
    physical::call("_pg_regexp_replace", args)
}

/// `functions` are those for `hex`, `base64` and `escape`.
fn by_encoding(mut args: Vec<Typed>, functions: [&str; 3]) -> Result<Typed> {
    let name = args.remove(1).text().map(str::to_ascii_lowercase);
    let at = ["hex", "base64", "escape"].iter().position(|known| name.as_deref() == Some(known));
    let at = at.ok_or_else(|| {
        Error::sql(
            SqlState::InvalidParameterValue,
            "the encoding must be 'hex', 'base64' or 'escape'",
        )
    })?;
    physical::call(functions[at], args)
}

fn recode(mut args: Vec<Typed>, to: &SqlType) -> Result<Typed> {
    if !args[1].text().is_some_and(|name| name.replace('-', "").eq_ignore_ascii_case("utf8")) {
        return Err(Error::sql(SqlState::InvalidParameterValue, "the encoding must be 'UTF8'"));
    }
    engine::cast(args.remove(0), to)
}
