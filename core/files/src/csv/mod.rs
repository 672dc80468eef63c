//! Delimited text in any dialect. `dialect` detects the syntax, `inference` the column types,
//! `cell` parses a field and `read` the rows. `totals` and `versions` recognize a row and a column
//! that only look like data and numbers. This module combines them and reports the findings.

mod cell;
mod dialect;
pub mod inference;
mod prepare;
mod read;
mod totals;
mod versions;

use crate::event_time::{GuessedUnits, TimeUnit};
use crate::findings::{Finding, short};
use crate::number::Decimal;
use crate::options::{DeclaredType, Options};
use crate::read_options::{ReadOptions, Target};
use crate::rows::{Column, OpenedSource, Survey, Text, column};
use crate::sample::Reopen;
use cell::CellParser;
use csv::ByteRecord;
use dialect::Dialect;
use inference::{Ambiguity, ColumnStats, InferredType};
use std::io::{self, BufRead};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::{Field, Type};

const RENAMES_REPORTED_MAX: usize = 5;

/// What inference saw of a text.
#[derive(Clone, Debug, Default)]
pub struct CsvSample {
    pub columns: Vec<ColumnStats>,
    /// The line of a last row that holds totals, and is left out.
    totals_line: Option<u64>,
    survey: Option<Survey>,
}

/// A value without surrounding spaces or fixed-width padding.
fn trimmed(text: &str) -> &str {
    text.trim_matches(|c: char| c.is_whitespace() || matches!(c, '\0' | '\u{feff}'))
}

/// Opens a text as a table. `head` is its beginning, which `text` has too. `cell_types` are
/// those that a workbook's cells demand of their columns.
pub fn open(
    head: &str,
    whole: bool,
    mut text: Text,
    reopen: Reopen<'_>,
    all: &ReadOptions,
    cell_types: &[Option<Type>],
) -> Result<OpenedSource> {
    let options = &all.base;
    let skipped = skip(&mut text, options.skip.unwrap_or(0))
        .map_err(|e| Error::new(Code::FS, e.to_string()))?;
    let head = &head[head.split_inclusive('\n').take(skipped).map(str::len).sum::<usize>()..];
    let reopen = || {
        let mut text = reopen()?;
        skip(&mut text, skipped).ok()?;
        Some(prepare::prepare(head, whole, text, all).1)
    };

    let (head, text) = prepare::prepare(head, whole, text, all);
    let Some(dialect) = dialect::find(&head, whole, all) else {
        return Ok(OpenedSource::empty(
            options.names.iter().map(|n| Column::new(n, Type::String)).collect(),
        ));
    };
    if dialect.names.len() > dialect::COLUMNS_MAX {
        let why = format!("the table exceeds the limit of {} columns", dialect::COLUMNS_MAX);
        return Err(Error::new(Code::FS, why));
    }

    let memo = all.sampling.memo.clone().unwrap_or_default();
    let _ = memo.separator.set(dialect.separator);
    let sampled = memo.csv.get_or_init(|| {
        let rows = || {
            let of_head = || Box::new(io::Cursor::new(head.to_string())) as Text;
            let (text, dialect) = (reopen().unwrap_or_else(of_head), dialect.clone());
            read::CsvSource::new(text, skipped as u64, dialect, Vec::new(), Vec::new(), options)
                .ok()
        };
        sample(&rows, &dialect, all)
    });
    let guesses = &sampled.columns;
    if guesses.len() != dialect.names.len() {
        return Err(Error::new(Code::FS, "its columns changed while it was being read"));
    }
    let locale = inference::file_locale(guesses, dialect.separator, options);
    let mut inferred: Vec<InferredType> = guesses.iter().map(|g| g.infer(locale)).collect();
    for ((m, stats), name) in inferred.iter_mut().zip(guesses).zip(&dialect.names) {
        if let (Type::Float, Some(version)) = (&m.ty, stats.versions.example(name)) {
            (m.ty, m.ambiguity) = (Type::String, Some(Ambiguity::Version(version.to_owned())));
        }
    }
    apply_cell_types(&mut inferred, cell_types, guesses);
    apply_declared_types(&mut inferred, &dialect.names, options)?;

    // An event time cannot widen. If one is invalid, the file has bad rows, and all are reported.
    let is_bad_time =
        |(name, m): (&String, &InferredType)| all.time.as_ref() == Some(name) && m.has_outliers();
    let keeps_rows = !options.strict && !dialect.names.iter().zip(&inferred).any(is_bad_time);
    let widens = keeps_rows && all.target != Target::Query;
    let usual_type = |m: &InferredType| (keeps_rows && m.has_outliers()).then(|| m.sql_type());
    let usual_types: Vec<_> = inferred.iter().map(usual_type).collect();
    let (mut cells, mut sample) = (Vec::new(), sampled.clone());
    for ((name, m), stats) in dialect.names.iter().zip(&mut inferred).zip(&mut sample.columns) {
        let declared = options.types.iter().rfind(|(n, _)| n == name).map(|(_, declared)| declared);
        cells.push(if declared == Some(&DeclaredType::Serial) {
            CellParser::Serial
        } else if stats.has_only_nulls() && all.sampling.null_columns.contains(name) {
            // The column counts as empty. This parser reads markers as null, and rejects nothing.
            stats.null = None;
            CellParser::TimeOrText(m.order)
        } else if widens && m.has_outliers() {
            m.widen();
            CellParser::widened(m)
        } else {
            CellParser::of(name, m, declared.is_some(), all.time_unit)?
        });
    }

    let fields: Vec<Field> =
        dialect.names.iter().zip(&inferred).map(|(n, m)| Field::new(n, m.ty.clone())).collect();
    let columns = fields
        .iter()
        .zip(&inferred)
        .map(|(f, m)| Column { field: f.clone(), date: m.ty == Type::Timestamp && m.date })
        .collect();
    let is_doubtful = |i: &usize| {
        let is_declared = options.types.iter().any(|(name, _)| *name == dialect.names[*i]);
        (is_declared && inferred[*i].ty != Type::String)
            || inferred[*i].has_outliers()
            || guesses[*i].has_infinity
            || (guesses[*i].has_microseconds && all.target == Target::OtherRecords)
    };
    let doubtful_columns = (0..fields.len()).filter(is_doubtful).collect();
    let mut found = layout_guesses(&head, &dialect, all);
    found.extend(sample.totals_line.map(|line| {
        let found =
            Finding::sure("totals", format!("the last row, line {line}, is left out"), "totals");
        Finding { sure: all.totals.is_some(), ..found }
    }));
    found.extend(table_findings(&dialect, guesses, &inferred, options, keeps_rows));
    let mut rows = read::CsvSource::new(text, skipped as u64, dialect, fields, cells, options)?;
    rows.sample = sample;
    rows.doubtful_columns = doubtful_columns;
    rows.usual_types = usual_types;
    Ok(OpenedSource { columns, found, rows: Box::new(rows) })
}

/// Overrides the inferred number types by the types of a workbook's cells.
fn apply_cell_types(
    inferred: &mut [InferredType],
    cell_types: &[Option<Type>],
    guesses: &[ColumnStats],
) {
    for ((m, cells), guess) in inferred.iter_mut().zip(cell_types).zip(guesses) {
        match (cells, &m.ty) {
            (Some(Type::Float), Type::Int | Type::Float) if !guess.fits_decimal_point() => {
                (m.ty, m.ambiguity) = (Type::String, Some(Ambiguity::TextCells));
            }
            (Some(Type::String), Type::Int | Type::Float) => {
                (m.ty, m.ambiguity) = (Type::String, Some(Ambiguity::TextCells));
            }
            (Some(Type::Float), Type::Int | Type::Float) => {
                (m.ty, m.decimal) = (Type::Float, Decimal::Point);
            }
            _ => {}
        }
    }
}

/// Overrides the inferred types by the user's. Fails if a column's values remain ambiguous.
fn apply_declared_types(
    inferred: &mut [InferredType],
    names: &[String],
    options: &Options,
) -> Result<()> {
    for (name, declared) in &options.types {
        let m = &mut inferred[column(names.iter().map(String::as_str), name)?];
        m.ty = if let DeclaredType::Type(t) = declared { t.clone() } else { Type::Timestamp };
        // A type alone does not resolve the ambiguity.
        let open = match (m.ambiguity.take(), &m.ty, declared) {
            (_, _, DeclaredType::Serial) => None,
            (Some(Ambiguity::Date(d)), Type::Timestamp, _) => Some(format!(
                "\"{d}\" may begin with the day or with the month: set the order (dates)"
            )),
            (Some(Ambiguity::Year(d)), Type::Timestamp, _) => {
                Some(format!("\"{d}\" may begin or end with the year: set the order (dates)"))
            }
            (
                Some(Ambiguity::Number(n)),
                Type::Int | Type::Float | Type::Decimal { .. } | Type::Numeric,
                _,
            ) => Some(format!(
                "\"{n}\" may have a decimal or a thousands separator: set the decimal \
                     separator (decimal)"
            )),
            _ => None,
        };
        if let Some(why) = open {
            return Err(Error::invalid_arg(format!("column \"{name}\": {why}")));
        }
    }
    Ok(())
}

/// Whether a text of unknown format is a table.
pub fn is_table(head: &str, whole: bool, options: &Options) -> bool {
    dialect::is_table(head, whole, options)
}

/// Skips lines, and returns their number.
fn skip(text: &mut Text, lines: usize) -> io::Result<usize> {
    for n in 0..lines {
        if text.skip_until(b'\n')? == 0 {
            return Ok(n);
        }
    }
    Ok(lines)
}

/// Observes the values of a text, which `rows` opens. Errors are left to the reader, which meets
/// them again.
fn sample(
    rows: &dyn Fn() -> Option<read::CsvSource>,
    dialect: &Dialect,
    all: &ReadOptions,
) -> CsvSample {
    let options = &all.base;
    let mut columns = vec![ColumnStats::default(); dialect.names.len()];
    for (name, column) in dialect.names.iter().zip(&mut columns) {
        let declared = options.types.contains(&(name.clone(), DeclaredType::Type(Type::Timestamp)));
        column.time_units = (declared && all.time_unit.is_none()).then(GuessedUnits::default);
        column.has_microseconds = declared && all.time_unit > Some(TimeUnit::Milliseconds);
    }
    let Some(mut source) = rows() else { return CsvSample { columns, ..CsvSample::default() } };

    let mut survey = Survey { is_well_formed: true, ..Survey::default() };
    let mut observe = |line: u64, record: &ByteRecord| {
        survey.row_bytes_max = survey.row_bytes_max.max(record.as_slice().len());
        survey.is_well_formed &=
            record.as_slice().is_ascii() || record.iter().all(|cell| str::from_utf8(cell).is_ok());
        // Such a row is invalid, so it must not affect type inference.
        if record.len() < dialect.min_fields
            || record.iter().skip(dialect.names.len()).any(|c| !c.trim_ascii().is_empty())
            || repeats_header(record, dialect)
        {
            survey.is_well_formed = false;
            return;
        }
        for (cell, column) in record.iter().zip(&mut columns) {
            column.versions.observe(cell);
            if column.covers(cell) {
                column.covered += 1;
            } else {
                column.observe(trimmed(&String::from_utf8_lossy(cell)), line, options);
            }
        }
    };

    // The last row is held back: it may be a row of totals.
    let (mut last, mut last_line, mut count, mut bytes) = (ByteRecord::new(), 0, 0_u64, 0);
    let bytes_max = if all.totals == Some(true) { u64::MAX } else { all.sampling.bytes_max() };
    let is_complete = loop {
        let line = match source.row() {
            Ok(Some(line)) if bytes < bytes_max => line,
            end => break matches!(end, Ok(None)),
        };
        if count > 0 {
            observe(last_line, &last);
        }
        std::mem::swap(&mut last, &mut source.record);
        (last_line, count) = (line, count + 1);
        bytes += (last.as_slice().len() + last.len()) as u64;
    };
    let has_totals = is_complete
        && all.totals.unwrap_or_else(|| {
            count > 1
                && totals::has_label(&last)
                && rows().is_some_and(|rows| totals::sums_other_rows(&last, last_line, rows))
        });
    if count > 0 && !has_totals {
        observe(last_line, &last);
    }
    let totals_line = (has_totals && count > 0).then_some(last_line);
    CsvSample { columns, totals_line, survey: is_complete.then_some(survey) }
}

/// The header of another file, where several were concatenated. A single column may have its name
/// as a value.
fn repeats_header(record: &ByteRecord, dialect: &Dialect) -> bool {
    dialect.header
        && record.len() > 1
        && record.iter().map(<[u8]>::trim_ascii).eq(dialect.names.iter().map(String::as_bytes))
}

fn named_as_time(name: &str) -> bool {
    let lower = name.to_lowercase();
    ["date", "day", "time", "datum", "dato", "fecha", "data"].iter().any(|w| lower.contains(w))
        || lower.ends_with("_at")
        || lower == "at"
}

/// The guesses that drop or move values. Each is reported until its option is given.
fn layout_guesses(head: &str, dialect: &Dialect, options: &ReadOptions) -> Vec<Finding> {
    let mut out = Vec::new();
    if let Some(first) = &dialect.first_skipped {
        let text = format!(
            "{} row{}, left out, from \"{}\" on (skip {})",
            dialect.skipped_rows,
            if dialect.skipped_rows == 1 { "" } else { "s" },
            short(first),
            lines_above(head, dialect),
        );
        out.push(Finding::open("above the table", text, "skip"));
    }
    if dialect.units {
        let found = Finding::sure("units", "the row below the header is left out", "units");
        out.push(Finding { sure: options.units.is_some(), ..found });
    }
    let (fields, columns) = (dialect.min_fields, dialect.names.len());
    if options.base.names.len() < columns {
        if dialect.shifted {
            let text = "one field shorter than the rows, so its names are moved right by one";
            out.push(Finding::open("header", text, "names"));
        } else if fields < columns {
            let text = format!(
                "the first row has {fields} fields and later rows {columns}; missing fields at the \
                 end of a row are null"
            );
            out.push(Finding::open("columns", text, "names"));
        }
    }
    out
}

/// The value of `skip` that skips the same rows. It counts empty lines too.
fn lines_above(head: &str, dialect: &Dialect) -> usize {
    let mut reader = dialect::reader(head.as_bytes(), dialect.separator, dialect.quote);
    reader.byte_records().take(dialect.skipped_rows).for_each(drop);
    head.get(..reader.position().byte() as usize).map_or(0, |above| above.lines().count())
}

/// The findings about the dialect.
fn dialect_findings(dialect: &Dialect, options: &Options) -> Vec<Finding> {
    let mut out = Vec::new();
    if dialect.names.len() > 1 {
        let name = match dialect.separator {
            b',' => "comma",
            b';' => "semicolon",
            b'\t' => "tab",
            b'|' => "pipe",
            b' ' => "space",
            other => &format!("{:?}", char::from(other)),
        };
        out.push(Finding::sure("separator", name, "separator"));
    }
    if dialect.quote.is_none() && options.quote.is_none() {
        out.push(Finding::open("quotes", "part of the text", "quote"));
    }
    if dialect.quote.is_some_and(|q| q.escaped) {
        out.push(Finding::open("quotes", "escaped with a backslash", "quote"));
    }
    let header = if dialect.header {
        "the first row names the columns"
    } else {
        "none, the columns are numbered"
    };
    out.push(Finding { sure: dialect.header_certain, ..Finding::sure("header", header, "header") });
    for (was, is) in dialect.renamed.iter().take(RENAMES_REPORTED_MAX) {
        let was = if was.is_empty() {
            "a column without a name".to_owned()
        } else {
            format!("another \"{}\"", short(was))
        };
        out.push(Finding::sure("names", format!("{was} is \"{is}\""), "names"));
    }
    out
}

/// All findings about a table: its dialect, then its columns.
fn table_findings(
    dialect: &Dialect,
    guesses: &[ColumnStats],
    inferred: &[InferredType],
    options: &Options,
    keeps_rows: bool,
) -> Vec<Finding> {
    let mut out = dialect_findings(dialect, options);
    if inferred.iter().any(|m| m.ty == Type::Float && m.decimal == Decimal::Comma) {
        out.push(Finding::sure("decimal sign", "comma", "decimal"));
    }

    for ((full, m), g) in dialect.names.iter().zip(inferred).zip(guesses) {
        let name = short(full);
        let text =
            |why: String, option| Finding::open(name.clone(), format!("text, since {why}"), option);
        match &m.ambiguity {
            Some(Ambiguity::Number(n)) => {
                let (whole, part) = (n.replace(['.', ','], ""), n.replace(',', "."));
                out.push(text(format!("\"{n}\" may be {whole} or {part}"), "decimal"));
            }
            Some(Ambiguity::Date(d)) => {
                out.push(text(
                    format!("\"{d}\" may begin with the day or with the month"),
                    "dates",
                ));
            }
            Some(Ambiguity::Year(d)) => {
                out.push(text(format!("\"{d}\" may begin or end with the year"), "dates"));
            }
            Some(Ambiguity::Version(v)) => {
                out.push(text(
                    format!("\"{v}\" may be a version, whose last zero matters"),
                    "type",
                ));
            }
            Some(Ambiguity::Identifier(n)) => out.push(text(
                format!("\"{n}\" may be a number or an identifier, such as a phone number"),
                "type",
            )),
            Some(Ambiguity::Unparsed(line, value)) => {
                out.push(text(format!("line {line} has \"{}\"", short(value)), "type"));
            }
            Some(Ambiguity::Outlier(line, value)) => {
                let (link, effect) = match m.ty {
                    Type::Json | Type::String => ("since", ""),
                    _ if keeps_rows => ("but", ", and such values are read as null"),
                    _ => ("but", ""),
                };
                let what = format!("{}, {link} line {line} has \"{}\"{effect}", m.ty, short(value));
                out.push(Finding::open(name.clone(), what, "type"));
            }
            Some(Ambiguity::Currencies(a, b)) => {
                out.push(text(format!("it has amounts in {a} and in {b}"), "type"));
            }
            Some(Ambiguity::TextCells) => {
                out.push(text("its numbers are stored as text".to_owned(), "type"));
            }
            Some(Ambiguity::PrecisionLoss) => {
                out.push(text("a float would lose some of its digits".to_owned(), "type"));
            }
            None => {}
        }

        if m.ty == Type::String {
            continue;
        }
        out.extend(g.time_units.as_ref().and_then(|units| units.finding(full)));
        let declared = options.types.iter().any(|(n, _)| n == full);
        if m.ty == Type::Float && g.whole() && !declared {
            out.push(Finding::sure(
                name.clone(),
                "float, since the values have a decimal point; all are whole",
                "type",
            ));
        }
        if m.ty == Type::Int && g.days() && !declared && named_as_time(full) {
            out.push(Finding::open(
                name.clone(),
                "int; a spreadsheet's day numbers? (excel)",
                "type",
            ));
        }

        if let Some(null) = &g.null {
            out.push(Finding::sure(name.clone(), format!("\"{null}\" is read as null"), "type"));
        }
        if let Some(sign) = g.currency {
            out.push(Finding::sure(name.clone(), format!("the sign {sign} is left out"), "type"));
        }
    }
    out
}
