//! Substrings, trimming, padding and regular expressions. Positions count characters from 1, and
//! negative ones count from the end.

use super::strings::{coerce_strings, quadratic, write_strings, write_text, write_text_with};
use super::{Args, BoundCall, Function, row};
use crate::expr::eval::{NumberArg, StringArg, Value, int_column, strict};
use crate::limits::result_bytes_max;
use crate::types::Type;
use arrow_array::BooleanArray;
use arrow_buffer::BooleanBuffer;
use regex::Regex;
use std::sync::Arc;
use wellhead_base::Result;

pub(super) const TABLE: &[Function] = &[
    row(
        "trim",
        &["btrim"],
        (1, 2),
        "trim(text[, characters]): removes spaces, or the given characters, from both ends",
        |a| trim(a, true, true),
    ),
    row("strip", &[], (1, 1), "strip(text): removes all kinds of whitespace from both ends", |a| {
        coerce_strings(a, 1)?;
        Ok(text(|args, row, out| {
            out.push_str(StringArg::of(&args[0]).at(row).trim());
            true
        }))
    }),
    row("ltrim", &[], (1, 2), "ltrim(text[, characters]): trims the start", |a| {
        trim(a, true, false)
    }),
    row("rtrim", &[], (1, 2), "rtrim(text[, characters]): trims the end", |a| trim(a, false, true)),
    row(
        "substr",
        &["substring"],
        (2, 3),
        "substr(text, start[, count]): a substring; a negative start counts from the end",
        substr,
    ),
    row(
        "left",
        &[],
        (2, 2),
        "left(text, n): the first n characters; a negative n drops the last -n",
        |a| {
            coerce_strings(a, 1)?;
            a.coerce(1, &Type::Int)?;
            Ok(text(|args, row, out| {
                let (s, n) = (StringArg::of(&args[0]).at(row), NumberArg::ints(&args[1]).get(row));
                let n = if n < 0 { char_count(s).saturating_add(n) } else { n };
                out.push_str(char_range(s, 0, n));
                true
            }))
        },
    ),
    row(
        "right",
        &[],
        (2, 2),
        "right(text, n): the last n characters; a negative n drops the first -n",
        |a| {
            coerce_strings(a, 1)?;
            a.coerce(1, &Type::Int)?;
            Ok(text(|args, row, out| {
                let (s, n) = (StringArg::of(&args[0]).at(row), NumberArg::ints(&args[1]).get(row));
                let from =
                    if n < 0 { n.saturating_neg() } else { char_count(s).saturating_sub(n).max(0) };
                out.push_str(char_range(s, from, i64::MAX));
                true
            }))
        },
    ),
    row(
        "replace",
        &[],
        (3, 3),
        "replace(text, from, to): replaces every occurrence; an empty from never matches",
        |a| {
            coerce_strings(a, 3)?;
            Ok(text(|args, row, out| {
                let (s, part, by) = (
                    StringArg::of(&args[0]).at(row),
                    StringArg::of(&args[1]).at(row),
                    StringArg::of(&args[2]).at(row),
                );
                let mut rest = s;
                while let Some(i) = if part.is_empty() || out.len() > result_bytes_max() {
                    None
                } else {
                    rest.find(part)
                } {
                    out.push_str(&rest[..i]);
                    out.push_str(by);
                    rest = &rest[i + part.len()..];
                }
                out.push_str(rest);
                true
            }))
        },
    ),
    row("reverse", &[], (1, 1), "reverse(text): reverses the characters", |a| {
        coerce_strings(a, 1)?;
        Ok(text(|args, row, out| {
            out.extend(StringArg::of(&args[0]).at(row).chars().rev());
            true
        }))
    }),
    row(
        "repeat",
        &[],
        (2, 2),
        "repeat(text, n): repeats text n times; null if the result exceeds 1 MiB",
        |a| {
            coerce_strings(a, 1)?;
            a.coerce(1, &Type::Int)?;
            Ok(text(|args, row, out| {
                let (s, n) =
                    (StringArg::of(&args[0]).at(row), NumberArg::ints(&args[1]).get(row).max(0));
                if n.checked_mul(s.len() as i64).is_none_or(|bytes| bytes > BYTES_MAX) {
                    return false;
                }
                crate::limits::check_share(s.len() * n as usize);
                // An empty string passes the size check for any n, so skip the loop.
                (0..if s.is_empty() { 0 } else { n }).for_each(|_| out.push_str(s));
                true
            }))
        },
    ),
    row(
        "strpos",
        &["instr", "position"],
        (2, 2),
        "strpos(text, part): the position of the first occurrence, or 0",
        |a| {
            coerce_strings(a, 2)?;
            Ok(BoundCall::Kernel(
                Type::Int,
                strict(Type::Int, |args, rows, nulls| {
                    let (s, part) = (StringArg::of(&args[0]), StringArg::of(&args[1]));
                    let one =
                        |i| s.at(i).find(part.at(i)).map_or(0, |at| char_count(&s.at(i)[..at]) + 1);
                    Ok(int_column((0..rows).map(one).collect(), nulls, &Type::Int))
                }),
            ))
        },
    ),
    row(
        "lpad",
        &[],
        (2, 3),
        "lpad(text, n[, fill]): pads on the left, or truncates, to n characters; null if n \
         exceeds a million",
        |a| pad(a, true),
    ),
    row("rpad", &[], (2, 3), "rpad(text, n[, fill]): like lpad, but pads on the right", |a| {
        pad(a, false)
    }),
    row(
        "split_part",
        &[],
        (3, 3),
        "split_part(text, separator, n): the nth part, or an empty string; a negative n \
         counts from the end",
        |a| {
            coerce_strings(a, 2)?;
            a.coerce(2, &Type::Int)?;
            Ok(text(|args, row, out| {
                let (s, sep, n) = (
                    StringArg::of(&args[0]).at(row),
                    StringArg::of(&args[1]).at(row),
                    NumberArg::ints(&args[2]).get(row),
                );
                let part = match (sep.is_empty(), usize::try_from(n)) {
                    (_, Ok(0)) => None,
                    (true, _) => (n == 1 || n == -1).then_some(s),
                    (false, Ok(n)) => s.split(sep).nth(n - 1),
                    (false, Err(_)) => {
                        n.checked_neg().and_then(|n| s.rsplit(sep).nth(n as usize - 1))
                    }
                };
                out.push_str(part.unwrap_or_default());
                true
            }))
        },
    ),
    row(
        "split_index",
        &[],
        (3, 3),
        "split_index(text, separator, n): the part at index n, counted from 0, or null",
        |a| {
            coerce_strings(a, 2)?;
            a.coerce(2, &Type::Int)?;
            Ok(text(|args, row, out| {
                let [s, separator] = [0, 1].map(|i| StringArg::of(&args[i]).at(row));
                let n = usize::try_from(NumberArg::ints(&args[2]).get(row)).ok();
                let n = n.filter(|_| !s.is_empty() && !separator.is_empty());
                n.and_then(|n| s.split(separator).nth(n)).map(|part| out.push_str(part)).is_some()
            }))
        },
    ),
    row(
        "split",
        &["string_split", "str_split", "string_to_array"],
        (2, 2),
        "split(text, separator): splits into a list; an empty separator splits into characters",
        split,
    ),
    row(
        "regexp_matches",
        &["regexp_like"],
        (2, 3),
        "regexp_matches(text, pattern[, flags]): whether the pattern matches anywhere in text",
        |a| {
            let (flags, _) = flags(a, 2, "imsx")?;
            let fixed = pattern(a, &flags)?;
            Ok(BoundCall::Kernel(
                Type::Bool,
                strict(Type::Bool, move |args, rows, nulls| {
                    let (s, p) = (StringArg::of(&args[0]), StringArg::of(&args[1]));
                    let mut cache = RegexCache::default();
                    let mut bad = Vec::new();
                    let bits = BooleanBuffer::collect_bool(rows, |i| {
                        if nulls.as_ref().is_some_and(|n| n.is_null(i)) {
                            return false;
                        }
                        let Some(r) = cache.get(fixed.as_ref(), &flags, p.at(i)) else {
                            bad.push(i);
                            return false;
                        };
                        r.is_match(s.at(i))
                    });
                    let found = BooleanArray::new(bits, nulls);
                    if bad.is_empty() {
                        return Ok(Arc::new(found));
                    }
                    let good =
                        BooleanBuffer::collect_bool(rows, |i| bad.binary_search(&i).is_err());
                    let nulls = arrow_buffer::NullBuffer::union(
                        arrow_array::Array::nulls(&found),
                        Some(&good.into()),
                    );
                    Ok(Arc::new(BooleanArray::new(found.values().clone(), nulls)))
                }),
            ))
        },
    ),
    row(
        "regexp_extract",
        &[],
        (2, 3),
        "regexp_extract(text, pattern[, group]): the first match or its capture group, or an \
         empty string",
        |a| extract(a, true),
    ),
    row(
        "regexp_substr",
        &[],
        (2, 3),
        "regexp_substr(text, pattern[, group]): the first match or its capture group, or null",
        |a| extract(a, false),
    ),
    row(
        "regexp_extract_all",
        &[],
        (2, 3),
        "regexp_extract_all(text, pattern[, group]): every match or its capture group, as a list",
        extract_all,
    ),
    row(
        "regexp_split_to_array",
        &[],
        (2, 2),
        "regexp_split_to_array(text, pattern): splits at every match",
        split_by_pattern,
    ),
    row(
        "regexp_replace",
        &[],
        (3, 4),
        "regexp_replace(text, pattern, replacement[, flags]): replaces the first match, or \
         all with the flag 'g'; \\1 inserts the first capture group",
        |a| {
            let (flags, all) = flags(a, 3, "gimsx")?;
            let fixed = pattern(a, &flags)?;
            a.coerce(2, &Type::String)?;
            Ok(BoundCall::Kernel(
                Type::String,
                write_text_with(move |cache: &mut RegexCache, args, row, out| {
                    let Some(r) =
                        cache.get(fixed.as_ref(), &flags, StringArg::of(&args[1]).at(row))
                    else {
                        return false;
                    };
                    let by = translate_backreferences(StringArg::of(&args[2]).at(row));
                    let s = StringArg::of(&args[0]).at(row);
                    // Each match inserts `by`, and each `$` in it at most the match.
                    let matches = if all { s.len() + 1 } else { 1 };
                    let groups = by.matches("${").count();
                    let inserted = |m: regex::Match<'_>| by.len() + groups * m.len();
                    let bytes_max = result_bytes_max().max(BYTES_MAX as usize);
                    if matches * by.len() + groups * s.len() > bytes_max
                        && r.find_iter(s).take(matches).map(inserted).sum::<usize>() > bytes_max
                    {
                        return false;
                    }
                    out.push_str(&r.replacen(s, usize::from(!all), by.as_str()));
                    out.len() as i64 <= BYTES_MAX
                }),
            ))
        },
    ),
];

/// Bounds a generated string, so that a number in a record cannot exhaust memory.
const BYTES_MAX: i64 = 1 << 20;

fn text(f: impl Fn(&[Value], usize, &mut String) -> bool + Send + Sync + 'static) -> BoundCall {
    BoundCall::Kernel(Type::String, write_text(f))
}
fn char_count(s: &str) -> i64 {
    if s.is_ascii() { s.len() as i64 } else { s.chars().count() as i64 }
}
/// The characters in the zero-based range `from..to`.
fn char_range(s: &str, from: i64, to: i64) -> &str {
    let (from, to) = (from.max(0), to.max(0));
    if from >= to {
        return "";
    }
    let byte = |n: i64| {
        let n = usize::try_from(n).unwrap_or(usize::MAX);
        if s.is_ascii() {
            n.min(s.len())
        } else {
            s.char_indices().nth(n).map_or(s.len(), |(i, _)| i)
        }
    };
    &s[byte(from)..byte(to)]
}

fn substr(args: &mut Args<'_>) -> Result<BoundCall> {
    coerce_strings(args, 1)?;
    for i in 1..args.len() {
        args.coerce(i, &Type::Int)?;
    }
    Ok(text(|args, row, out| {
        let (s, start) = (StringArg::of(&args[0]).at(row), NumberArg::ints(&args[1]).get(row));
        let from = if start < 0 { char_count(s).saturating_add(start) } else { start - 1 };
        let to = args.get(2).map_or(i64::MAX, |n| from.saturating_add(NumberArg::ints(n).get(row)));
        out.push_str(char_range(s, from, to));
        true
    }))
}

fn trim(args: &mut Args<'_>, left: bool, right: bool) -> Result<BoundCall> {
    let n = args.len();
    coerce_strings(args, n)?;
    Ok(BoundCall::Kernel(
        Type::String,
        quadratic(write_text(move |args, row, out| {
            let mut s = StringArg::of(&args[0]).at(row);
            let letters = args.get(1).map(|l| StringArg::of(l).at(row));
            let is_trimmed = |c: char| letters.map_or(c == ' ', |l| l.contains(c));
            if left {
                s = s.trim_start_matches(is_trimmed);
            }
            if right {
                s = s.trim_end_matches(is_trimmed);
            }
            out.push_str(s);
            true
        })),
    ))
}

fn pad(args: &mut Args<'_>, left: bool) -> Result<BoundCall> {
    coerce_strings(args, 1)?;
    args.coerce(1, &Type::Int)?;
    if args.len() == 3 {
        args.coerce(2, &Type::String)?;
    }
    Ok(text(move |args, row, out| {
        let (s, n) = (StringArg::of(&args[0]).at(row), NumberArg::ints(&args[1]).get(row).max(0));
        let fill = args.get(2).map_or(" ", |f| StringArg::of(f).at(row));
        if n > 1_000_000 {
            return false;
        }
        let missing = n - char_count(s);
        let filling =
            fill.chars().cycle().take(if fill.is_empty() { 0 } else { missing.max(0) as usize });
        if left {
            out.extend(filling);
            out.push_str(char_range(s, 0, n));
        } else {
            out.push_str(char_range(s, 0, n));
            out.extend(filling);
        }
        true
    }))
}

fn split(args: &mut Args<'_>) -> Result<BoundCall> {
    coerce_strings(args, 2)?;
    Ok(write_strings(|(): &mut (), args, row, out| {
        match [0, 1].map(|i| StringArg::of(&args[i]).at(row)) {
            [s, ""] => s.chars().for_each(|c| out.append_value(c.encode_utf8(&mut [0; 4]))),
            [s, separator] => s.split(separator).for_each(|part| out.append_value(part)),
        }
        Some(())
    }))
}

/// The first match. Without one the result is an empty string if `or_empty` is set, or else null.
fn extract(args: &mut Args<'_>, or_empty: bool) -> Result<BoundCall> {
    let fixed = pattern(args, "")?;
    (2..args.len()).try_for_each(|i| args.coerce(i, &Type::Int))?;
    let write = move |cache: &mut RegexCache, args: &[Value], row, out: &mut String| {
        let [s, pattern] = [0, 1].map(|i| StringArg::of(&args[i]).at(row));
        let Some(regex) = cache.get(fixed.as_ref(), "", pattern) else { return false };
        let found = match args.get(2).map_or(0, |g| NumberArg::ints(g).get(row)) {
            0 => regex.find(s),
            group => usize::try_from(group).ok().and_then(|g| regex.captures(s)?.get(g)),
        };
        out.push_str(found.map_or("", |m| m.as_str()));
        found.is_some() || or_empty
    };
    Ok(BoundCall::Kernel(Type::String, write_text_with(write)))
}

fn extract_all(args: &mut Args<'_>) -> Result<BoundCall> {
    let fixed = pattern(args, "")?;
    (2..args.len()).try_for_each(|i| args.coerce(i, &Type::Int))?;
    Ok(write_strings(move |cache: &mut RegexCache, args, row, out| {
        let [s, pattern] = [0, 1].map(|i| StringArg::of(&args[i]).at(row));
        let regex = cache.get(fixed.as_ref(), "", pattern)?;
        let group = args.get(2).map_or(0, |g| NumberArg::ints(g).get(row));
        let group = usize::try_from(group).ok().filter(|g| *g < regex.captures_len())?;
        regex.captures_iter(s).for_each(|c| out.append_option(c.get(group).map(|m| m.as_str())));
        Some(())
    }))
}

fn split_by_pattern(args: &mut Args<'_>) -> Result<BoundCall> {
    let fixed = pattern(args, "")?;
    Ok(write_strings(move |cache: &mut RegexCache, args, row, out| {
        let [s, pattern] = [0, 1].map(|i| StringArg::of(&args[i]).at(row));
        let mut start = 0;
        for found in cache.get(fixed.as_ref(), "", pattern)?.find_iter(s) {
            // As in PostgreSQL, an empty match at either end does not split.
            if found.end() > 0 && found.start() < s.len() {
                out.append_value(&s[start..found.start()]);
                start = found.end();
            }
        }
        out.append_value(&s[start..]);
        Some(())
    }))
}

/// Compiles the pattern at bind time if it is constant.
fn pattern(args: &mut Args<'_>, flags: &str) -> Result<Option<Regex>> {
    coerce_strings(args, 2)?;
    let Some(p) = args.constant_text(1) else { return Ok(None) };
    let compiled = compile(flags, p).map_err(|e| {
        args.error(format!(
            "'{p}' is not a valid regular expression: {}",
            e.to_string().lines().last().unwrap_or_default()
        ))
    })?;
    Ok(Some(compiled))
}
/// Parses the constant flags argument into an inline `(?flags)` prefix and whether it has `g`.
fn flags(args: &Args<'_>, i: usize, known: &str) -> Result<(String, bool)> {
    if args.len() <= i {
        return Ok((String::new(), false));
    }
    let letters = args.constant_text(i).filter(|t| t.chars().all(|c| known.contains(c)));
    let Some(letters) = letters else {
        return Err(args.error(format!(
            "{} must be a constant string of the flags {known}",
            args.describe(i)
        )));
    };
    let inline: String = letters.chars().filter(|c| *c != 'g').collect();
    Ok((if inline.is_empty() { inline } else { format!("(?{inline})") }, letters.contains('g')))
}
fn compile(flags: &str, p: &str) -> Result<Regex, regex::Error> {
    regex::RegexBuilder::new(&format!("{flags}{p}")).size_limit(1 << 20).build()
}
/// Caches the last pattern of a pattern column. An invalid pattern gives null.
#[derive(Default)]
struct RegexCache {
    last: Option<(String, Option<Regex>)>,
}
impl RegexCache {
    fn get<'a>(&'a mut self, fixed: Option<&'a Regex>, flags: &str, p: &str) -> Option<&'a Regex> {
        if fixed.is_some() {
            return fixed;
        }
        if self.last.as_ref().is_none_or(|(text, _)| text != p) {
            self.last = Some((p.to_owned(), compile(flags, p).ok()));
        }
        self.last.as_ref()?.1.as_ref()
    }
}
/// `\1` is how SQL writes a group; the regex crate writes `${1}`.
fn translate_backreferences(by: &str) -> String {
    let mut out = String::with_capacity(by.len());
    let mut rest = by.chars().peekable();
    while let Some(c) = rest.next() {
        match (c, rest.peek().copied()) {
            ('\\', Some(d)) if d.is_ascii_digit() => {
                out.extend(["${", d.encode_utf8(&mut [0; 4]), "}"]);
                rest.next();
            }
            ('\\', Some('\\')) => {
                out.push('\\');
                rest.next();
            }
            ('$', Some(d)) if d.is_ascii_digit() => {
                out.extend(["${", d.encode_utf8(&mut [0; 4]), "}"]);
                rest.next();
            }
            ('$', _) => out.push_str("$$"),
            (c, _) => out.push(c),
        }
    }
    out
}
