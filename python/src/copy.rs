//! `COPY (SELECT ...) TO 'out.parquet'` in the words of DataFusion of PyPI.
//!
//! Owns: which format a file's name or an option says, and what DataFusion calls the options. The
//! command's own engine is told the same by `wellhead_query`, without a text between.

use sqlparser::ast::{CopyOption, CopySource, CopyTarget, Statement, Value};
use std::path::Path;
use wellhead_base::{Error, Result};

/// A statement and, with `ESCAPE_FORMULAS`, the query whose escaped rows it expects as the table
/// `wellhead_export`.
pub type RenderedStatement = (String, Option<String>);

/// A statement's text; of another statement than COPY it is the statement's own.
pub fn render(statement: &Statement, escape_formulas: bool) -> Result<RenderedStatement> {
    let Statement::Copy { source, to, target, options, .. } = statement else {
        return Ok((statement.to_string(), None));
    };
    let CopyTarget::File { filename } = target else {
        return Err(Error::invalid_arg(
            "COPY writes to a file: COPY (SELECT ...) TO 'out.parquet'",
        ));
    };
    if !to {
        return Err(Error::invalid_arg(format!(
            "a file comes into a topic by wellhead.load({filename:?})"
        )));
    }
    let quoted = |s: &str| Value::SingleQuotedString(s.to_owned()).to_string();
    let mut format = Path::new(filename)
        .extension()
        .map(|e| e.to_string_lossy().to_ascii_lowercase())
        .unwrap_or_default();
    let mut given = Vec::new();
    for o in options {
        match o {
            CopyOption::Format(f) => format = f.value.to_ascii_lowercase(),
            CopyOption::Delimiter(d) => given.push(("delimiter", d.to_string())),
            CopyOption::Header(h) => given.push(("has_header", h.to_string())),
            CopyOption::Null(n) => given.push(("null_value", n.clone())),
            other => {
                return Err(Error::invalid_arg(format!(
                    "COPY does not know {other}: its options are FORMAT, HEADER, DELIMITER, NULL \
                     and ESCAPE_FORMULAS"
                )));
            }
        }
    }
    let stored_as = match format.as_str() {
        "parquet" => "PARQUET",
        "csv" => "CSV",
        "tsv" => {
            if !given.iter().any(|(n, _)| *n == "delimiter") {
                given.push(("delimiter", "\t".to_owned()));
            }
            "CSV"
        }
        "json" | "jsonl" | "ndjson" => "JSON",
        _ => {
            return Err(Error::invalid_arg(format!(
                "{filename} ends in no format that is written: csv, tsv, json or parquet; or add \
                 (FORMAT csv)"
            )));
        }
    };
    if escape_formulas && stored_as != "CSV" {
        return Err(Error::invalid_arg("ESCAPE_FORMULAS is an option of csv and tsv"));
    }
    let mut source = match source {
        CopySource::Query(q) => format!("({q})"),
        CopySource::Table { table_name, columns } if columns.is_empty() => table_name.to_string(),
        CopySource::Table { .. } => {
            return Err(Error::invalid_arg("write COPY (SELECT columns FROM ...) TO 'file'"));
        }
    };
    let given: Vec<String> =
        given.iter().map(|(name, value)| format!("'format.{name}' {}", quoted(value))).collect();
    let options =
        if given.is_empty() { String::new() } else { format!(" OPTIONS ({})", given.join(", ")) };
    let unescaped = escape_formulas
        .then(|| std::mem::replace(&mut source, "(SELECT * FROM wellhead_export)".to_owned()));
    Ok((format!("COPY {source} TO {} STORED AS {stored_as}{options}", quoted(filename)), unescaped))
}
