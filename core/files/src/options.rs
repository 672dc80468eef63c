//! Read options. Each is optional and overrides one detected property.
//!
//! An option has the same name everywhere: `--decimal ,` in the command, `decimal=","` in Python,
//! and `WITH (decimal = ',')` in SQL.

use crate::number::Decimal;
use crate::time::Order;
use encoding_rs::Encoding;
use wellhead_base::{Error, Result};
use wellhead_expr::Type;
use wellhead_expr::types::nearest;

/// The format of a file after decompression.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Format {
    /// Separated fields, whatever the separator: CSV, TSV. Also a workbook's sheet.
    Csv,
    /// JSON lines, concatenated objects, an array of objects, or a single object.
    Json,
    Parquet,
    /// An Avro container file.
    Avro,
    /// Lines of text.
    Text,
}
impl Format {
    pub fn name(self) -> &'static str {
        match self {
            Format::Csv => "csv",
            Format::Json => "json",
            Format::Parquet => "parquet",
            Format::Avro => "avro",
            Format::Text => "text",
        }
    }
    /// The format with this name or file extension.
    pub fn of(name: &str) -> Option<Format> {
        Some(match name.to_ascii_lowercase().as_str() {
            "csv" | "tsv" | "tab" | "psv" | "xlsx" | "xlsm" => Format::Csv,
            "json" | "jsonl" | "ndjson" | "geojson" => Format::Json,
            "parquet" | "pq" | "parq" => Format::Parquet,
            "avro" => Format::Avro,
            "text" | "log" | "lines" => Format::Text,
            _ => return None,
        })
    }
}

/// The declared type of a column.
#[derive(Clone, Debug, PartialEq, Eq)]
pub enum DeclaredType {
    Type(Type),
    /// Days since the end of 1899, as spreadsheets store dates.
    Serial,
}

#[derive(Clone, Debug)]
pub struct Options {
    pub format: Option<Format>,
    pub encoding: Option<&'static Encoding>,
    pub separator: Option<u8>,
    /// `Some(None)`: quotes are text.
    pub quote: Option<Option<u8>>,
    pub decimal: Option<Decimal>,
    /// Whether a line names the columns.
    pub header: Option<bool>,
    /// Lines above the header, or above the first row.
    pub skip: Option<usize>,
    /// The columns' names, in place of the header's.
    pub names: Vec<String>,
    /// Types of some columns.
    pub types: Vec<(String, DeclaredType)>,
    pub dates: Option<Order>,
    /// The dotted path of the row array in a single JSON object. If empty, the object is the row.
    pub member: Option<String>,
    /// Strings that are read as null in every column.
    pub nulls: Vec<String>,
    /// Whether spaces around a value belong to it.
    pub spaces: bool,
    /// An invalid row, or a guess that would drop or move values, is an error. That is the default.
    /// Otherwise such rows are skipped, and both are reported.
    pub strict: bool,
    /// The maximum rows per batch; 0 means 8,192.
    pub rows: usize,
}

impl Default for Options {
    fn default() -> Options {
        Options {
            format: None,
            encoding: None,
            separator: None,
            quote: None,
            decimal: None,
            header: None,
            skip: None,
            names: Vec::new(),
            types: Vec::new(),
            dates: None,
            member: None,
            nulls: Vec::new(),
            spaces: false,
            strict: true,
            rows: 0,
        }
    }
}

pub(crate) fn invalid_value(name: &str, value: &str) -> Error {
    let takes = NAMES.iter().find(|(n, _)| *n == name).map_or("", |(_, takes)| takes);
    Error::invalid_arg(format!("{name} must be {takes}, not {value:?}"))
}

/// The options by name, each with what it takes.
pub const NAMES: &[(&str, &str)] = &[
    ("file_format", "csv, xlsx, json, parquet, avro or text"),
    ("encoding", "a code page, such as utf-8, utf-16le, windows-1252 or shift_jis"),
    ("separator", "one ASCII character, or comma, semicolon, tab, pipe, space"),
    ("quote", "one ASCII character, or none"),
    ("decimal", "the decimal separator: . or ,"),
    ("header", "yes or no: whether a line names the columns"),
    ("skip", "a number of lines above the header"),
    ("names", "the column names, separated by commas"),
    ("type", "COLUMN=TYPE, or several separated by commas"),
    ("dates", "the order of day and month: dmy, mdy or ymd"),
    ("member", "the path of the row array in a JSON object, such as result.records, or none"),
    ("null", "a string that is read as null"),
    ("spaces", "yes or no: whether spaces around a value belong to it"),
    ("strict", "yes or no: whether an invalid row or a lossy guess is an error"),
    ("comment", "one ASCII character that begins a comment line"),
    ("units", "yes or no: whether the row below the header holds units"),
    ("totals", "yes or no: whether the last row holds totals"),
    ("time_unit", "the unit of numbers that are times: s, ms, us or ns"),
    ("sheet", "the name of a workbook's sheet, or its position from 1"),
];

impl Options {
    /// Sets an option by name. The error describes the accepted values.
    pub fn set(&mut self, name: &str, value: &str) -> Result<()> {
        let lower = name.to_ascii_lowercase();
        let name = match lower.as_str() {
            "delimiter" | "delim" | "sep" => "separator",
            "types" | "columns" => "type",
            "format" => "file_format",
            "compression" => {
                return Err(Error::invalid_arg(
                    "compression is detected from a file's first bytes; there is no option for it",
                ));
            }
            n => n,
        };
        let known = NAMES.iter().find(|(n, _)| *n == name);
        let Some((name, _)) = known else {
            let names: Vec<&str> = NAMES.iter().map(|(n, _)| *n).collect();
            let near = nearest(name, &names).map_or_default(|n| format!("; did you mean \"{n}\"?"));
            return Err(Error::invalid_arg(format!(
                "files have no option \"{name}\" among {}{near}",
                names.join(", ")
            )));
        };
        self.apply(name, value).ok_or_else(|| invalid_value(name, value))?
    }

    /// None where the value is no good in a way that the list of names explains.
    fn apply(&mut self, name: &str, value: &str) -> Option<Result<()>> {
        let trimmed = value.trim();
        match name {
            "file_format" => self.format = Some(Format::of(trimmed)?),
            "encoding" => self.encoding = Some(encoding(trimmed)?),
            "separator" => self.separator = Some(separator(value)?),
            "quote" => {
                self.quote = Some(if trimmed.eq_ignore_ascii_case("none") || value.is_empty() {
                    None
                } else {
                    Some(character(value)?)
                });
            }
            "decimal" => {
                self.decimal = Some(match trimmed {
                    "." | "point" => Decimal::Point,
                    "," | "comma" => Decimal::Comma,
                    _ => return None,
                });
            }
            "header" => self.header = Some(parse_bool(trimmed)?),
            "skip" => self.skip = Some(trimmed.parse().ok()?),
            "names" => self.names = value.split(',').map(|n| n.trim().to_owned()).collect(),
            "type" => {
                for one in columns(value) {
                    let (column, ty) = one.rsplit_once('=')?;
                    let ty = match ty.trim().to_ascii_lowercase().as_str() {
                        "serial" | "excel" => DeclaredType::Serial,
                        "date" => DeclaredType::Type(Type::Timestamp),
                        _ => match Type::parse(ty) {
                            Ok(t) => DeclaredType::Type(t),
                            Err(e) => return Some(Err(e)),
                        },
                    };
                    self.types.push((column.trim().to_owned(), ty));
                }
            }
            "dates" => {
                self.dates = Some(match trimmed.to_ascii_lowercase().as_str() {
                    "dmy" => Order::DayFirst,
                    "mdy" => Order::MonthFirst,
                    "ymd" => Order::YearFirst,
                    _ => return None,
                });
            }
            "member" => {
                self.member = Some(if trimmed.eq_ignore_ascii_case("none") {
                    String::new()
                } else {
                    trimmed.to_owned()
                });
            }
            "null" => self.nulls.push(trimmed.to_owned()),
            "spaces" => self.spaces = parse_bool(trimmed)?,
            "strict" => self.strict = parse_bool(trimmed)?,
            _ => return Some(Err(Error::invalid_arg(format!("set {name} with ReadOptions::set")))),
        }
        Some(Ok(()))
    }
}

/// Cuts `a=int, b=decimal(10,2)` at the commas that are in no brackets.
pub(crate) fn columns(text: &str) -> Vec<&str> {
    let (mut out, mut from, mut depth) = (Vec::new(), 0, 0);
    for (i, c) in text.char_indices() {
        match c {
            '(' | '<' => depth += 1,
            ')' | '>' => depth -= 1,
            ',' if depth == 0 => {
                out.push(&text[from..i]);
                from = i + 1;
            }
            _ => {}
        }
    }
    out.push(&text[from..]);
    out
}

pub(crate) fn parse_bool(text: &str) -> Option<bool> {
    match text.to_ascii_lowercase().as_str() {
        "yes" | "true" | "1" | "on" | "" => Some(true),
        "no" | "false" | "0" | "off" | "none" => Some(false),
        _ => None,
    }
}

pub(crate) fn character(text: &str) -> Option<u8> {
    match text.as_bytes() {
        [b] if b.is_ascii() && !matches!(b, b'\n' | b'\r') => Some(*b),
        _ => None,
    }
}

fn separator(text: &str) -> Option<u8> {
    match text.to_ascii_lowercase().as_str() {
        "comma" => Some(b','),
        "semicolon" => Some(b';'),
        "tab" | "\\t" => Some(b'\t'),
        "pipe" => Some(b'|'),
        "space" => Some(b' '),
        _ => character(text).filter(|b| *b != b'"'),
    }
}

/// Names of Python and Windows are understood beside those of the web.
fn encoding(name: &str) -> Option<&'static Encoding> {
    let lower = name.to_ascii_lowercase().replace('_', "-");
    let page =
        lower.strip_prefix("cp").filter(|n| n.starts_with("125")).map(|n| format!("windows-{n}"));
    let name = match lower.as_str() {
        "utf8" | "utf-8-sig" => "utf-8",
        "utf16" | "utf-16-le" => "utf-16le",
        "utf-16-be" => "utf-16be",
        "latin-1" => "latin1",
        "cp932" => "shift-jis",
        "cp936" => "gbk",
        "cp949" => "euc-kr",
        "cp950" => "big5",
        other => page.as_deref().unwrap_or(other),
    };
    Encoding::for_label(name.as_bytes())
        .or_else(|| Encoding::for_label(name.replace('-', "_").as_bytes()))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn options_by_name() {
        let mut o = Options::default();
        for (name, value) in [
            ("encoding", "cp1252"),
            ("Delimiter", "\\t"),
            ("quote", "none"),
            ("decimal", ","),
            ("header", "no"),
            ("type", "a=int, b=list<string>,c=excel"),
            ("dates", "DMY"),
        ] {
            o.set(name, value).expect(name);
        }
        assert_eq!(o.encoding, Some(encoding_rs::WINDOWS_1252));
        assert_eq!(
            (o.separator, o.quote, o.decimal, o.header),
            (Some(b'\t'), Some(None), Some(Decimal::Comma), Some(false))
        );
        let list = Type::List(Box::new(Type::String));
        let want = [
            ("a", DeclaredType::Type(Type::Int)),
            ("b", DeclaredType::Type(list)),
            ("c", DeclaredType::Serial),
        ];
        assert_eq!(o.types, want.map(|(n, t)| (n.to_owned(), t)));
        assert_eq!(o.dates, Some(Order::DayFirst));
        for (name, value, says) in [
            ("separater", ",", "did you mean \"separator\"?"),
            ("decimal", "x", "decimal must be the decimal separator: . or ,, not \"x\""),
            ("encoding", "klingon", "not \"klingon\""),
            ("type", "a=strong", "\"strong\" is not a type"),
        ] {
            let e = o.set(name, value).expect_err(name);
            assert!(e.message().contains(says), "{e}");
        }
    }

    #[test]
    fn code_pages_by_their_many_names() {
        for (name, want) in [
            ("CP1250", "windows-1250"),
            ("latin-1", "windows-1252"),
            ("shift_jis", "Shift_JIS"),
            ("cp949", "EUC-KR"),
            ("utf8", "UTF-8"),
        ] {
            assert_eq!(encoding(name).map(Encoding::name), Some(want), "{name}");
        }
    }
}
