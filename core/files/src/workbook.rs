//! One sheet of an .xlsx workbook.
//!
//! The cells are streamed to a temporary CSV file, so that titles, headers and options work as they
//! do for CSV. The cells' own types override what their texts suggest. Only the workbook's shared
//! strings are held in memory.

use crate::findings::{Finding, short};
use crate::read_options::ReadOptions;
use crate::rows::{OpenedSource, Text};
use crate::source::{FileCursor, HEAD_BYTES, Source};
use calamine::{DataRef, ExcelDateTime, Reader, SheetType, SheetVisible, Xlsx};
use std::fs::File;
use std::io::{BufReader, Read, Seek};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Type;

/// Excel's limits.
const ROWS_MAX: u32 = 1 << 20;
const COLUMNS_MAX: u32 = 1 << 14;
/// The day number of 10000-01-01.
const DAYS_MAX: f64 = 2_958_466.0;

type Workbook = Xlsx<BufReader<File>>;

pub fn open(source: Source, options: &ReadOptions) -> Result<OpenedSource> {
    let file = source.seekable().map_err(unreadable)?;
    let mut workbook = Xlsx::new(BufReader::new(file)).map_err(unreadable)?;
    let Some((name, choice)) = choose_sheet(&mut workbook, options.sheet.as_deref())? else {
        return Ok(OpenedSource::empty(Vec::new()));
    };
    if options.base.strict && choice.is_lossy() {
        // Any other complaint would be about a sheet that the user may not want.
        return Ok(OpenedSource { found: vec![choice], ..OpenedSource::empty(Vec::new()) });
    }
    let sheet = Sheet::read(&mut workbook, &name)?;
    let mut found = vec![choice];
    if let Some(row) = sheet.first_uncalculated_row {
        let text = format!(
            "those without a stored result are null, first in row {row}; a spreadsheet program \
             stores results when it saves"
        );
        found.push(Finding::open("formulas", text, "strict"));
    }
    let (mut file, types) = sheet.into_csv().map_err(unreadable)?;
    let mut head = Vec::new();
    file.by_ref().take(HEAD_BYTES as u64).read_to_end(&mut head).map_err(unreadable)?;

    let mut options = options.clone();
    options.base.separator = Some(b',');
    options.base.quote = Some(Some(b'"'));
    let file = Arc::new(file);
    let text = || -> Text { Box::new(BufReader::new(FileCursor::new(file.clone()))) };
    let (head, whole) = (String::from_utf8_lossy(&head), head.len() < HEAD_BYTES);
    let mut opened = crate::csv::open(&head, whole, text(), &|| Some(text()), &options, &types)?;
    found.extend(opened.found.into_iter().filter(|f| f.option != "separator"));
    opened.found = found;
    Ok(opened)
}

fn unreadable(e: impl std::fmt::Display) -> Error {
    Error::new(Code::FS, format!("the workbook cannot be read: {e}"))
}

/// The wanted sheet, by name or by position from 1; otherwise the first visible one with a value.
fn choose_sheet(
    workbook: &mut Workbook,
    wanted: Option<&str>,
) -> Result<Option<(String, Finding)>> {
    let mut sheets = workbook.sheets_metadata().to_vec();
    sheets.retain(|sheet| sheet.typ == SheetType::WorkSheet);
    let list = |sheets: &[calamine::Sheet]| {
        sheets.iter().map(|s| format!("\"{}\"", short(&s.name))).collect::<Vec<_>>().join(", ")
    };

    let mut candidates = Vec::new();
    if let Some(wanted) = wanted {
        let named = sheets.iter().find(|s| s.name.to_lowercase() == wanted.to_lowercase());
        let sheet = named.or_else(|| sheets.get(wanted.parse::<usize>().ok()?.checked_sub(1)?));
        let missing = || {
            Error::invalid_arg(format!("there is no sheet \"{wanted}\" among {}", list(&sheets)))
        };
        candidates.push(sheet.ok_or_else(missing)?.clone());
    } else {
        sheets.sort_by_key(|sheet| sheet.visible != SheetVisible::Visible);
        for sheet in sheets {
            let mut cells = workbook.worksheet_cells_reader(&sheet.name).map_err(unreadable)?;
            while let Some(cell) = cells.next_cell().map_err(unreadable)? {
                if *cell.get_value() != DataRef::Empty {
                    candidates.push(sheet);
                    break;
                }
            }
        }
    }

    Ok(candidates.split_at_checked(1).map(|(first, others)| {
        let found = match others {
            [] => Finding::sure("sheet", list(first), "sheet"),
            _ => Finding::open(
                "sheet",
                format!("{}; not read: {}", list(first), list(others)),
                "sheet",
            ),
        };
        (first[0].name.clone(), found)
    }))
}

/// What the cells of a column hold. A later variant overrides an earlier one.
#[derive(Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
enum Cells {
    Empty,
    Text,
    Typed,
    Fractions,
}

struct Sheet {
    /// Each row ends with its last value, since the sheet's declared size is often wrong.
    rows: csv::Writer<File>,
    columns: Vec<Cells>,
    first_uncalculated_row: Option<u32>,
}

impl Sheet {
    fn read(workbook: &mut Workbook, name: &str) -> Result<Sheet> {
        let file = tempfile::tempfile().map_err(unreadable)?;
        let rows = csv::WriterBuilder::new().flexible(true).from_writer(file);
        let mut sheet = Sheet { rows, columns: Vec::new(), first_uncalculated_row: None };
        let mut cells = workbook.worksheet_cells_reader(name).map_err(unreadable)?;
        let (mut fields, mut rows_written) = (Vec::new(), 0);
        while let Some(cell) = cells.next_cell_with_formula_metadata().map_err(unreadable)? {
            let (row, column) = cell.pos;
            if !(rows_written..ROWS_MAX).contains(&row) || column >= COLUMNS_MAX {
                return Err(unreadable(format!(
                    "a cell after row {rows_written} is out of order or out of range"
                )));
            }
            if cell.formula.is_some() && cell.value == DataRef::Empty {
                sheet.first_uncalculated_row.get_or_insert(row + 1);
            }
            let (text, kind) = text_of(cell.value);
            if text.is_empty() {
                continue;
            }
            while rows_written < row {
                sheet.rows.write_record(fields.drain(..)).map_err(unreadable)?;
                rows_written += 1;
            }
            let column = column as usize;
            fields.resize(fields.len().max(column + 1), String::new());
            fields[column] = text;
            sheet.columns.resize(sheet.columns.len().max(column + 1), Cells::Empty);
            sheet.columns[column] = sheet.columns[column].max(kind);
        }
        sheet.rows.write_record(fields).map_err(unreadable)?;
        Ok(sheet)
    }

    /// A rectangle without the empty columns, and the types that its cells demand.
    fn into_csv(self) -> std::io::Result<(File, Vec<Option<Type>>)> {
        let used: Vec<usize> =
            (0..self.columns.len()).filter(|i| self.columns[*i] != Cells::Empty).collect();
        let mut ragged = self.rows.into_inner().map_err(csv::IntoInnerError::into_error)?;
        ragged.rewind()?;
        let rows = csv::ReaderBuilder::new().has_headers(false).flexible(true).from_reader(ragged);
        let mut out = csv::Writer::from_writer(tempfile::tempfile()?);
        for row in rows.into_byte_records() {
            let row = row?;
            out.write_record(used.iter().map(|i| row.get(*i).unwrap_or_default()))?;
        }
        let mut file = out.into_inner().map_err(csv::IntoInnerError::into_error)?;
        file.rewind()?;
        let types = used.iter().map(|i| match self.columns[*i] {
            Cells::Text => Some(Type::String),
            Cells::Fractions => Some(Type::Float),
            Cells::Empty | Cells::Typed => None,
        });
        Ok((file, types.collect()))
    }
}

fn text_of(value: DataRef<'_>) -> (String, Cells) {
    match value {
        DataRef::Empty => (String::new(), Cells::Empty),
        DataRef::String(text) | DataRef::DurationIso(text) => (text, Cells::Text),
        DataRef::SharedString(text) => (text.to_owned(), Cells::Text),
        DataRef::Error(error) => (error.to_string(), Cells::Text),
        DataRef::Float(x) if x.fract() != 0.0 => (x.to_string(), Cells::Fractions),
        DataRef::Float(x) => (x.to_string(), Cells::Typed),
        DataRef::Int(n) => (n.to_string(), Cells::Typed),
        DataRef::Bool(value) => (value.to_string(), Cells::Typed),
        DataRef::DateTime(time) => (time_text(&time), Cells::Typed),
        DataRef::DateTimeIso(text) => (text, Cells::Typed),
    }
}

/// ISO 8601 for a date; `hh:mm:ss` for a time of day or a duration.
fn time_text(time: &ExcelDateTime) -> String {
    let clock = |ms: u64| {
        let (hours, minutes, seconds) = (ms / 3_600_000, ms / 60_000 % 60, ms / 1000 % 60);
        let text = format!("{hours:02}:{minutes:02}:{seconds:02}.{:03}", ms % 1000);
        text.trim_end_matches(".000").to_owned()
    };
    let days = time.as_f64();
    if time.is_duration() || (0.0..1.0).contains(&days) {
        let sign = if days < 0.0 { "-" } else { "" };
        return format!("{sign}{}", clock((days.abs() * 86_400_000.0).round() as u64));
    }
    // Excel shows no date for these, and calamine would clamp them.
    if !(0.0..DAYS_MAX).contains(&days) {
        return format!("day {days}");
    }
    let (year, month, day, hour, minute, second, milli) = time.to_ymd_hms_milli();
    let date = format!("{year:04}-{month:02}-{day:02}");
    match [hour, minute, second].iter().fold(0, |s, n| s * 60 + u64::from(*n)) * 1000
        + u64::from(milli)
    {
        0 => date,
        ms => format!("{date}T{}", clock(ms)),
    }
}
