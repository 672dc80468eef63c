//! Generates `docs/reference/functions.md` from the function table and the text in `reference.txt`,
//! and checks that it is current.

use super::{Function, TABLES, dates, time, time_pattern};
use std::fmt::Write;

/// What a connection takes from PostgreSQL, for each of [`TABLES`]. A test of `wellhead_sql`
/// compares the page with the definitions.
const POSTGRES: [&str; TABLES.len()] = [
    "= != <> < <= > >= num_nonnulls num_nulls pg_typeof",
    "AND OR NOT",
    "+ - * / % ^ & | # ~ << >> abs ceil ceiling div floor mod round sign to_number trunc",
    "acos acosh asin asinh atan atan2 atanh cbrt cos cosh cot degrees exp factorial gcd lcm ln log
     log10 min_scale pi pow power radians random sin sinh sqrt tan tanh width_bucket",
    "CASE coalesce greatest least nullif",
    "|| ^@ ~ ~* !~ !~* LIKE ILIKE ascii bit_length btrim char_length character_length chr concat
     concat_ws format initcap left length lower lpad ltrim octet_length overlay position
     quote_ident quote_literal quote_nullable regexp_count regexp_instr regexp_like regexp_match
     regexp_matches regexp_replace regexp_split_to_array regexp_split_to_table regexp_substr
     repeat replace reverse right rpad rtrim split_part starts_with string_to_array
     string_to_table strpos substr substring translate trim upper",
    "age current_date current_timestamp date date_bin date_part date_trunc extract isfinite
     justify_days justify_hours justify_interval localtime localtimestamp make_date make_interval
     make_time make_timestamp make_timestamptz now overlaps statement_timestamp timezone to_char
     to_date to_timestamp transaction_timestamp",
    "-> ->> #> #>> #- @> <@ ? ?| ?& array_to_json json_array_length json_build_array
     json_build_object json_object jsonb_array_elements jsonb_array_elements_text
     jsonb_array_length jsonb_build_array jsonb_build_object jsonb_concat jsonb_contained
     jsonb_contains jsonb_delete jsonb_delete_path jsonb_each jsonb_each_text jsonb_exists
     jsonb_exists_all jsonb_exists_any jsonb_extract_path jsonb_extract_path_text jsonb_insert
     jsonb_object jsonb_object_keys jsonb_pretty jsonb_set jsonb_strip_nulls jsonb_to_record
     jsonb_to_recordset jsonb_typeof row_to_json to_json to_jsonb",
    "|| @> <@ && array_append array_cat array_fill array_length array_lower array_position
     array_positions array_prepend array_remove array_replace array_to_string array_upper
     cardinality generate_series unnest",
    "row",
    "",
    "",
    "convert_from convert_to decode encode gen_random_uuid get_byte md5 set_byte sha224 sha256
     sha384 sha512 to_hex",
];

/// Names that a connection refuses, because they mean something else in PostgreSQL.
const REFUSED: [&str; 2] = ["strip", "timestamp"];

const HEADER: &str = "| Signature | Description | Aliases |\n|---|---|---|\n";

fn belongs_to_postgres(name: &str) -> bool {
    let mut names = POSTGRES.iter().flat_map(|names| names.split_whitespace()).chain(REFUSED);
    names.any(|known| known.eq_ignore_ascii_case(name))
}

/// An operator's signature is not a call of its name.
fn is_addition(function: &Function) -> bool {
    function.doc.starts_with(&format!("{}(", function.name)) && !belongs_to_postgres(function.name)
}

fn code_list<'a>(items: impl IntoIterator<Item = &'a str>) -> String {
    items.into_iter().map(|item| format!("`{item}`")).collect::<Vec<_>>().join(", ")
}

fn wrapped(paragraph: &str) -> String {
    let mut lines: Vec<String> = Vec::new();
    for word in paragraph.split(' ') {
        match lines.last_mut() {
            Some(line) if line.len() + word.len() < 100 => write!(line, " {word}").unwrap(),
            _ => lines.push(word.to_owned()),
        }
    }
    lines.join("\n")
}

/// Symbolic aliases are for the builder APIs, and not all of them are SQL operators.
fn aliases(function: &Function) -> impl Iterator<Item = &'static str> {
    function.aliases.iter().copied().filter(|alias| alias.starts_with(char::is_alphabetic))
}

fn table_row(function: &Function, aliases: impl Iterator<Item = &'static str>) -> String {
    let (signature, description) = function.doc.split_once(": ").expect(function.doc);
    format!("| `{}` | {description} | {} |\n", signature.replace('|', "\\|"), code_list(aliases))
}

fn sections() -> String {
    let mut text = String::new();
    for ((heading, tables), names) in TABLES.into_iter().zip(POSTGRES) {
        writeln!(text, "\n## {heading}").unwrap();
        if !names.is_empty() {
            let list = format!("From PostgreSQL: {}.", code_list(names.split_whitespace()));
            writeln!(text, "\n{}", wrapped(&list)).unwrap();
        }

        let additions = tables.iter().copied().flatten().filter(|function| is_addition(function));
        let row = |f| table_row(f, aliases(f).filter(|alias| !belongs_to_postgres(alias)));
        let rows: String = additions.map(row).collect();
        if !rows.is_empty() {
            write!(text, "\n{HEADER}{rows}").unwrap();
        }
    }
    text
}

fn render() -> String {
    let (additions, others): (Vec<_>, Vec<_>) = super::all().partition(|f| is_addition(f));
    let engine: String = others.iter().map(|f| table_row(f, aliases(f))).collect();
    let taken_aliases = additions.iter().flat_map(|f| {
        let taken = aliases(f).filter(|alias| belongs_to_postgres(alias));
        taken.map(|alias| format!("`{alias}` for `{}`", f.name))
    });

    let accepts = |name: &str, values: &[&str]| {
        format!("| `{name}` | {} |\n", code_list(values.iter().copied()))
    };
    let words = |text: &'static str| text.split(' ').collect::<Vec<_>>();
    let units = [
        accepts("date_diff", &dates::UNITS),
        accepts("strftime", &words(time_pattern::SPECIFIERS)),
        accepts("format_timestamp", &words(time_pattern::LETTERS)),
    ];
    let engine_units = [accepts("date_trunc", &time::TRUNC), accepts("date_part", &time::PARTS)];

    include_str!("reference.txt")
        .replace("{sections}", &sections())
        .replace("{units}", &units.concat())
        .replace("{engine}", &format!("{HEADER}{engine}"))
        .replace("{aliases}", &wrapped(&taken_aliases.collect::<Vec<_>>().join(", ")))
        .replace("{engine_units}", &engine_units.concat())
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
