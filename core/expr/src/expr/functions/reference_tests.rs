//! Generates `docs/reference/functions.md` from the function table, and checks that it is current.

use super::{TABLES, dates, time, time_pattern};
use std::fmt::Write;

const INTRODUCTION: &str = "# SQL functions
<!-- Generated from core/expr/src/expr/functions by
     WELLHEAD_REGENERATE=1 cargo test -p wellhead-expr --lib reference -->

These scalar functions and operators belong to the streams APIs and the classic dialect. A
connection has them too, unless [PostgreSQL](postgres.md) has one of that name.
See also [aggregates](aggregates.md) and [casts](types.md#casts).
SQL statements have [further functions](#functions-of-sql-statements), and one-off queries also have
those of DataFusion, such as `random()`.

- Names are case-insensitive. Arguments in brackets are optional.
- A null argument gives null, unless the description says otherwise.
- Overflow, division by zero and invalid values give null, and are
  [counted](types.md#failed-values).
- String positions count characters from 1. List and JSON indexes start at 0, and negative ones
  count from the end. A JSON path looks like `'$.items[0].price'`.
- Timestamps are UTC with millisecond precision. SQL statements also have
  [dates, times and intervals](types.md#dates-times-and-intervals). In the streams APIs, a date is a
  timestamp, and `INTERVAL '10' SECOND` is an int of milliseconds.
- `now()`, `current_timestamp` and `current_date` use the start of a one-off query, and the
  processing time of a row in a continuous query. A materialized view
  [follows the clock](postgres.md#views-of-the-current-time) in its comparisons.
- A lambda is `x -> expression` or `x => expression`, and can use the row's columns. Over a map it
  takes the key and the value: `(k, v) -> v > 0`. Lambdas nest at most 6 deep.
- A function that produces more than 256 MiB for one batch of rows fails the query. A
  [memory budget](../guides/state.md#limits-under-a-budget) limits the memory and work per row.
- Regular expressions have the syntax of Rust's `regex` crate. The flags are `i` (ignore case), `m`
  (`^` and `$` match at each line), `s` (`.` matches a newline) and `x` (ignore whitespace).
";

fn code_list<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    items.into_iter().map(|item| format!("`{item}`")).collect::<Vec<_>>().join(", ")
}

fn render() -> String {
    let mut page = INTRODUCTION.to_owned();
    for (heading, tables) in TABLES {
        writeln!(page, "\n## {heading}\n\n| Signature | Description | Aliases |\n|---|---|---|")
            .unwrap();
        for function in tables.iter().copied().flatten() {
            let (signature, description) = function.doc.split_once(": ").expect(function.doc);
            let signature = signature.replace('|', "\\|");
            // Symbolic aliases are for the builder APIs, and not all of them are SQL operators.
            let names = function.aliases.iter().filter(|a| a.starts_with(char::is_alphabetic));
            let aliases = code_list(names.copied());
            writeln!(page, "| `{signature}` | {description} | {aliases} |").unwrap();
        }
    }
    page.push_str("\n## Units and format specifiers\n\n| Function | Accepts |\n|---|---|\n");
    for (function, values) in [
        ("date_trunc", code_list(time::TRUNC)),
        ("date_part", code_list(time::PARTS)),
        ("date_diff", code_list(dates::UNITS)),
        ("strftime", code_list(time_pattern::SPECIFIERS.split(' '))),
        ("format_timestamp", code_list(time_pattern::LETTERS.split(' '))),
    ] {
        writeln!(page, "| `{function}` | {values} |").unwrap();
    }
    page + "
A unit is a constant string, singular or plural. The parts `millisecond` and `microsecond` count
from the start of the minute, and `epoch` is in seconds. Specifiers are as in C, except that `%f` is
microseconds and `%g` is milliseconds. A minus sign, as in `%-d`, removes the zero padding.
`date_diff`, `timestampadd` and `timestampdiff` have the same units, and accept them without quotes.

A pattern without `%` is a Java pattern, in which literal letters are quoted:
`'yyyy-MM-dd''T''HH:mm:ssXXX'`. `YYYY` and `DD` are rejected, because Java reads them as the
week-based year and the day of the year. Names are English. Text that does not match gives null.

## Functions of SQL statements

The streams APIs lack these. A user-defined function of the same name takes precedence.

| Signature | Description |
|---|---|
| `current_time`, `localtime` | the time of day of `now()` |
| `date(value)` | `CAST(value AS date)` |
| `to_date(text[, template])` | parses a date; an int is days since 1970 |
| `to_char(time, template)` | formats a date, time or timestamp |
| `make_time(hour, minute, seconds)` | builds a time |
| `age([to, ]from)` | the interval in years, months and days; `to` defaults to `current_date` |
| `last_day(date)` | the last day of the month |
| `dayname(date)`, `monthname(date)` | the English name |
| `isodow(date)` | 1 (Monday) to 7 |
| `epoch(value)`, `to_unixtime(value)` | `EXTRACT(epoch FROM value)` |
| `date_add(date, n)`, `date_sub(date, n)` | adds or subtracts days, or an interval |
| `time_bucket(width, time[, origin])` | the origin, or an offset from it, aligns the buckets; it defaults to Monday 2000-01-03 for a constant width of whole weeks, to 2000-01-01 for months, and otherwise to 1970-01-01 |
| `sha256(text or bytes)`, `sha512(text or bytes)` | the hash as bytes, which `hex` prints |
| `isnan(a)` | whether a is NaN |
| `nvl2(a, b, c)` | b if a is not null, otherwise c |
| `array_has(list, value)` | `array_contains`; both also take a JSON array |
| `typeof(value)` | the name of the type |
| `try(value)` | the value, without counting its failures |

A template is a string literal: a strftime pattern, or PostgreSQL's `YYYY`, `YY`, `IYYY`, `Q`,
`Month`, `Mon`, `MM`, `WW`, `W`, `IW`, `DDD`, `DD`, `Day`, `Dy`, `D`, `ID`, `HH24`, `HH12`, `MI`,
`SS`, `MS`, `US`, `AM` and `TZ`. `FM` before a field removes its padding, and other letters need
double quotes. `to_date` and `to_timestamp` take either a template or a Java pattern.

## Time zones

A zone is an IANA name such as `'Europe/Berlin'` or an offset such as `'+02:00'`. The rules are
built in, and have daylight saving time up to 2099. A local time that is repeated or skipped takes
the offset from before the change. Abbreviations such as `PDT` can be formatted, but not parsed.
Group by `date_trunc('day', time, zone)` for local days; windows are aligned to UTC.

In SQL statements, `time AT TIME ZONE zone` is the local time of a `timestamptz`, and the instant of
any other timestamp, as in PostgreSQL. A column is a `timestamptz` if it is declared so, or has a
zone in a data frame or Parquet file. Cast any other instant: `at::timestamptz AT TIME ZONE ...`.

## User-defined functions

An application can register scalar functions for its later SQL statements. One-off queries and
queries that are stored in the server cannot call them.

| Language | Registration |
|---|---|
| Python | `@app.register_function` on an annotated function; `arrow=True` passes whole columns |
| Go | `builder.RegisterFunction(name, args, returns, f)` |
| Rust | `builder.declare_function(name, args, returns)` and `Functions::with_scalar(name, f)` |

- A name has one signature, and cannot be that of a built-in function.
- A function must be deterministic: a row is evaluated again when it is retracted or reprocessed.
- It may be called for rows that CASE, AND or OR discard.
- An error, a panic, or a result of the wrong type or length fails the application.
"
}

#[test]
fn reference_matches_the_function_table() {
    let path = concat!(env!("CARGO_MANIFEST_DIR"), "/../../docs/reference/functions.md");
    if std::env::var_os("WELLHEAD_REGENERATE").is_some() {
        std::fs::write(path, render()).unwrap();
    }
    let is_current = std::fs::read_to_string(path).is_ok_and(|page| page == render());
    assert!(is_current, "{path} is stale: run this test with WELLHEAD_REGENERATE=1");
}
