//! Reads JSON objects as rows. `values` splits the input. The types are inferred and the values
//! parsed as for topics. Each row also keeps its original text.

mod envelope;
mod non_finite;
mod row_array;
mod values;

use crate::batch::BATCH_BYTES;
use crate::findings::{Finding, UnreadableRows, short};
use crate::options::DeclaredType;
use crate::read_options::ReadOptions;
use crate::rows::{Column, MisfitPolicy, OpenedSource, RowSource, Text, Texts, column};
use crate::sample::{self, Reopen};
use crate::source::describe_io_error;
use crate::time::{self, Order};
use crate::truncation::TruncatedColumns;
use arrow_array::{ArrayRef, StringArray};
use envelope::Envelope;
use std::collections::HashMap;
use std::io::{self, Read};
use std::sync::Arc;
use values::{Layout, ValueSplitter};
use wellhead_base::{Code, Error, Result};
use wellhead_expr::calendar::has_sub_millisecond_digits;
use wellhead_expr::decode::json;
use wellhead_expr::{Field, Type};
use wellhead_formats::Format;
use wellhead_formats::format::{Decoded, Decoder, outlier_decoder};
use wellhead_formats::topic_schema::{JsonField, JsonFields, SqlType, TopicSchema};

const MIXED_REPORTED_MAX: usize = 10;

/// Whether a text of unknown format begins as JSON does.
pub fn starts_with_value(head: &str) -> bool {
    let mut values = ValueSplitter::new(
        Box::new(io::Cursor::new(head.as_bytes().to_vec())),
        values::layout(head),
    );
    let mut first = Vec::new();
    head.trim_start().starts_with(['{', '['])
        && values.next(&mut first).is_ok()
        && json::check(&non_finite::replace_with_null(&first).map_or(first, |(text, _)| text))
            .is_ok()
}

/// Whether a text that is named so may be JSON, perhaps with mistakes in it.
pub fn may_be(head: &str) -> bool {
    let first =
        head.lines().map(str::trim).find(|l| !l.is_empty() && !values::is_comment(l.as_bytes()));
    first.is_none_or(|l| {
        l.starts_with(['{', '[']) || serde_json::from_str::<serde::de::IgnoredAny>(l).is_ok()
    })
}

pub fn open(
    mut head: &str,
    whole: bool,
    mut text: Text,
    reopen: Reopen<'_>,
    all: &ReadOptions,
) -> Result<OpenedSource> {
    let options = &all.base;
    let mut layout = values::layout(head);
    let reported = options.member.as_deref();
    let within = if layout == Layout::Array || reported == Some("") {
        None
    } else {
        row_array::find(head, reported)
    };
    let envelope = within.as_ref().filter(|_| reported.is_none()).map(|w| Envelope::new(w, head));

    let mut line = 1;
    if let Some(w) = &within {
        io::copy(&mut text.by_ref().take(w.at as u64), &mut io::sink())
            .map_err(|e| Error::new(Code::FS, describe_io_error(&e)))?;
        line += head.bytes().take(w.at).filter(|b| *b == b'\n').count() as u64;
        head = &head[w.at..];
        layout = Layout::Array;
    } else if let Some(name) = reported.filter(|t| !t.is_empty()) {
        return Err(Error::invalid_arg(format!(
            "the file is not a single object with an array \"{name}\" (member)"
        )));
    }

    let values = |text: Text| {
        if within.is_some() {
            ValueSplitter::within(text, line)
        } else {
            ValueSplitter::new(text, layout)
        }
    };
    let mut sampled = values(Box::new(io::Cursor::new(head.as_bytes().to_vec())));
    let (of_head, objects, others) = sample(&mut sampled, u64::MAX);
    let of_file = || {
        let (mut text, start) = (reopen()?, within.as_ref().map_or(0, |w| w.at as u64));
        io::copy(&mut text.by_ref().take(start), &mut io::sink()).ok()?;
        Some(sample(&mut values(text), all.sampling.bytes_max()).0)
    };
    let memo = all.sampling.memo.clone().unwrap_or_default();
    let columns = memo.json.get_or_init(|| of_file().unwrap_or(of_head));

    let layout_name = match layout {
        _ if within.is_some() => "an array in an object",
        Layout::Lines => "one value per line",
        Layout::Stream if objects == 1 && whole => "one object",
        Layout::Stream => "values over several lines",
        Layout::Array => "an array",
    };
    let mut found = vec![Finding::sure("layout", layout_name, "file_format")];
    if let Some(w) = &within {
        let what = format!("the elements of \"{}\"", short(&w.path));
        found.push(Finding::sure("rows", what, "member"));
    }
    if let Some(mut envelope) = envelope.clone() {
        scan_rest(&mut sampled, &mut envelope)?;
        found.extend(envelope.finding());
    }
    if columns.is_truncated {
        found.push(Finding::open(
            "columns",
            format!(
                "the first {} fields; the others are kept only in the record's text",
                columns.fields.len()
            ),
            "type",
        ));
    }

    // Values other than objects are rows all the same.
    let is_table = others <= objects;
    let out = if is_table {
        typed(columns, all, &mut found)?
    } else {
        vec![Column::new("value", Type::Json)]
    };
    let fields: Vec<Field> = out.iter().map(|c| c.field.clone()).collect();

    let is_inferred = |name: &str| is_table && options.types.iter().all(|(n, _)| n != name);
    let inferred = columns.fields.iter().filter(|f| is_inferred(&f.name));
    let accepts_outliers =
        |f: &&JsonField| all.sampling.narrows && !options.strict && f.usual_type().is_some();
    let narrowed: Vec<_> =
        inferred.clone().filter(accepts_outliers).map(|f| f.name.clone()).collect();
    let rows = JsonSource {
        values: values(text),
        decoder: is_table.then(|| outlier_decoder(&fields, narrowed.clone())),
        time_columns: fields.iter().filter(|f| has_times(&f.ty)).map(|f| f.name.clone()).collect(),
        truncated: TruncatedColumns::default(),
        is_query: all.sampling.narrows,
        fields,
        inferred: inferred.map(|f| (f.name.clone(), f.clone())).collect(),
        narrowed,
        policy: MisfitPolicy::Fail,
        envelope,
        texts: Texts::default(),
        failed: None,
    };
    Ok(OpenedSource { columns: out, found, rows: Box::new(rows) })
}

fn has_times(ty: &Type) -> bool {
    match ty {
        Type::List(of) => has_times(of),
        other => *other == Type::Timestamp,
    }
}

fn scan_rest(values: &mut ValueSplitter, envelope: &mut Envelope) -> Result<()> {
    let read = values.read_rest(&mut |bytes| envelope.scan(bytes));
    read.map_err(|e| Error::new(Code::FS, describe_io_error(&e)))
}

/// Returns the fields of the objects, and the numbers of objects and of other values.
fn sample(values: &mut ValueSplitter, mut bytes_left: u64) -> (JsonFields, u64, u64) {
    let (mut columns, mut value, mut objects, mut others) =
        (JsonFields::default(), Vec::new(), 0u64, 0u64);
    while bytes_left > 0
        && let Ok(Some(line)) = values.next(&mut value)
    {
        bytes_left = bytes_left.saturating_sub(value.len() as u64);
        // The last one may be cut off; it is passed over like any that is broken.
        if value.trim_ascii_start().starts_with(b"{") {
            if !columns.observe(value.trim_ascii(), line)
                && let Some((finite, _)) = non_finite::replace_with_null(&value)
            {
                columns.observe(finite.trim_ascii(), line);
            }
            objects += 1;
        } else {
            others += 1;
        }
        value.clear();
    }
    (columns, objects, others)
}

/// The columns with their inferred or configured types. Adds notes about them to `found`.
fn typed(
    columns: &JsonFields,
    options: &ReadOptions,
    found: &mut Vec<Finding>,
) -> Result<Vec<Column>> {
    let mut out: Vec<Column> = Vec::new();
    let is_date = |text: &str| {
        [Order::DayFirst, Order::MonthFirst].iter().any(|order| time::parse(text, *order).is_some())
    };

    for field in &columns.fields {
        let usual = field.usual_type().filter(|_| options.sampling.narrows);
        let (name, ty) = (&field.name, usual.unwrap_or_else(|| field.ty()));
        out.push(Column { field: Field::new(name, ty.physical()), date: ty == SqlType::Date });
        match ty {
            SqlType::String if field.first_text.as_deref().is_some_and(is_date) => {
                found.push(Finding::sure(
                    short(name),
                    "text, since its dates are not written as 2024-01-31",
                    "type",
                ));
            }
            SqlType::Float if !field.has_fraction => found.push(Finding::sure(
                short(name),
                "float, since the values have a decimal point; all are whole",
                "type",
            )),
            _ => {}
        }

        if let Some(text) = field.describe_outliers().filter(|_| options.sampling.narrows) {
            found.push(Finding::open(short(name), text, "type"));
        } else if let Some((line, what)) =
            field.first_mixed.filter(|_| found.len() < MIXED_REPORTED_MAX)
        {
            found.push(Finding::open(
                short(name),
                format!("json, since line {line} has {what}"),
                "type",
            ));
        }
    }

    for (name, reported) in &options.base.types {
        let i = column(out.iter().map(|c| c.field.name.as_str()), name)?;
        let DeclaredType::Type(ty) = reported else {
            return Err(Error::invalid_arg(format!(
                "column \"{name}\": spreadsheet day numbers are supported only in CSV and \
                 workbooks"
            )));
        };
        out[i].field.ty = ty.clone();
        found.retain(|f| f.what != *name);
    }
    Ok(out)
}

struct JsonSource {
    values: ValueSplitter,
    fields: Vec<Field>,
    /// The columns whose type no option sets.
    inferred: HashMap<String, JsonField>,
    /// Those whose outliers the decoder accepts.
    narrowed: Vec<String>,
    policy: MisfitPolicy,
    /// None where values are no objects: the text is the only column.
    decoder: Option<Box<dyn Decoder>>,
    /// The columns with timestamps that have lost no digits so far.
    time_columns: Vec<String>,
    truncated: TruncatedColumns,
    /// A query needs only its projection. A load projects too, but stores the types of all columns.
    is_query: bool,
    /// Set if the array of rows was guessed.
    envelope: Option<Envelope>,
    texts: Texts,
    failed: Option<Error>,
}

impl RowSource for JsonSource {
    fn refine(&self, schema: &mut TopicSchema) {
        if self.decoder.is_none() && schema.format == Format::Json {
            schema.format = Format::Text;
        }
        for column in &mut schema.value {
            match self.inferred.get(&column.name) {
                Some(field) if field.has_only_nulls() => column.ty = SqlType::Null,
                Some(field) => {
                    column.usual_type =
                        field.usual_type().filter(|_| schema.format == Format::Json);
                }
                None => column.ty = column.ty.physical().into(),
            }
        }
    }
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.fields = columns.iter().map(|i| self.fields[*i].clone()).collect();
        if self.is_query {
            self.time_columns.retain(|name| self.fields.iter().any(|f| f.name == *name));
        }
        if self.decoder.is_some() {
            self.decoder = Some(outlier_decoder(&self.fields, self.narrowed.clone()));
        }
        Ok(())
    }
    fn set_misfit_policy(&mut self, policy: MisfitPolicy) {
        self.policy = policy;
    }
    fn findings(&self) -> Vec<Finding> {
        let envelope = self.envelope.as_ref().and_then(Envelope::finding);
        envelope.into_iter().chain(self.truncated.findings()).collect()
    }
    fn truncated(&mut self) -> Option<&mut TruncatedColumns> {
        Some(&mut self.truncated)
    }
    fn texts(&self) -> Option<&Texts> {
        Some(&self.texts)
    }
    fn next(
        &mut self,
        rows: usize,
        reported: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        self.texts.clear();
        let mut lines = Vec::new();
        while lines.len() < rows && self.texts.bytes.len() < BATCH_BYTES {
            let line = match self.values.next(&mut self.texts.bytes) {
                Ok(Some(line)) if self.failed.is_none() => line,
                end => {
                    // The rows before an error are given first.
                    self.texts.bytes.truncate(self.texts.ends.last().copied().unwrap_or(0));
                    self.failed = self
                        .failed
                        .take()
                        .or(end.err().map(|e| Error::new(Code::FS, describe_io_error(&e))));
                    break;
                }
            };
            self.texts.ends.push(self.texts.bytes.len());
            lines.push(line);
        }

        if lines.is_empty() {
            self.failed.take().map_or(Ok(()), Err)?;
            if let Some(envelope) = &mut self.envelope {
                scan_rest(&mut self.values, envelope)?;
            }
            return Ok(None);
        }

        let Some(decoder) = &mut self.decoder else { return self.whole(&lines, reported) };
        let payloads: Vec<Option<&[u8]>> =
            (0..lines.len()).map(|r| Some(self.texts.get(r))).collect();
        let mut decoded = decoder.decode(&payloads);
        if !decoded.bad.is_empty() {
            bad_rows(&mut decoded);
            let rows: Vec<usize> = decoded.bad.iter().map(|(row, _)| *row).collect();
            if let Some(infinite) = replace_non_finite(&mut self.texts, &rows) {
                reported.endless += infinite;
                let payloads: Vec<Option<&[u8]>> =
                    (0..lines.len()).map(|r| Some(self.texts.get(r))).collect();
                decoded = decoder.decode(&payloads);
                bad_rows(&mut decoded);
            }
        }

        let misfit_column = |why: &str| self.inferred.keys().find(|name| blames_field(why, name));
        decoded.bad.retain(|(_, why)| !misfit_column(why).is_some_and(|c| self.policy.keeps(c)));
        if !decoded.bad.is_empty() {
            for (row, why) in &decoded.bad {
                let is_misfit = misfit_column(why).is_some();
                if is_misfit && self.policy == MisfitPolicy::Fail {
                    return Err(sample::misfit(lines[*row], why));
                }
                let text = self.texts.get(*row);
                let why = if text.is_empty() {
                    "the array does not end here: the file was cut off".to_owned()
                } else if is_misfit {
                    sample::misfit_reason(why)
                } else {
                    why.clone()
                };
                reported.record_bad_row(lines[*row], &String::from_utf8_lossy(text), why)?;
            }

            let bad: Vec<usize> = decoded.bad.iter().map(|(row, _)| *row).collect();
            self.texts.without(&bad);
            let payloads: Vec<Option<&[u8]>> =
                (0..self.texts.len()).map(|r| Some(self.texts.get(r))).collect();
            decoded = decoder.decode(&payloads);
        }
        self.observe_truncation();
        Ok(Some((self.texts.len(), decoded.columns)))
    }
}

/// Puts null where some rows, whose numbers rise, have numbers that JSON does not have. How many
/// were infinite; None: there is none.
fn replace_non_finite(texts: &mut Texts, rows: &[usize]) -> Option<u64> {
    let (mut bytes, mut ends, mut found) =
        (Vec::with_capacity(texts.bytes.len()), Vec::with_capacity(texts.ends.len()), None);
    for row in 0..texts.len() {
        match rows
            .binary_search(&row)
            .ok()
            .and_then(|_| non_finite::replace_with_null(texts.get(row)))
        {
            Some((text, infinite)) => {
                bytes.extend_from_slice(&text);
                *found.get_or_insert(0) += infinite;
            }
            None => bytes.extend_from_slice(texts.get(row)),
        }
        ends.push(bytes.len());
    }
    found?;
    (texts.bytes, texts.ends) = (bytes, ends);
    found
}

/// Each row that cannot be read once, in their order.
fn bad_rows(decoded: &mut Decoded) {
    decoded.bad.sort_unstable_by_key(|(row, _)| *row);
    decoded.bad.dedup_by_key(|(row, _)| *row);
}

impl JsonSource {
    /// Records the columns in which the rows of the batch lose digits.
    fn observe_truncation(&mut self) {
        for row in 0..self.texts.len() {
            if self.time_columns.is_empty() {
                return;
            }
            let text = self.texts.get(row);
            if !text.starts_with(b"{") || !has_sub_millisecond_digits(text) {
                continue;
            }
            // The decoder reports a malformed row.
            let _ = json::children(text, |name, value| {
                let index = self.time_columns.iter().position(|column| column == name);
                if let Some(index) = index.filter(|_| has_sub_millisecond_digits(value)) {
                    self.truncated.keep(&self.time_columns.swap_remove(index));
                }
                Ok(())
            });
        }
    }

    /// The values themselves as the one column.
    fn whole(
        &mut self,
        lines: &[u64],
        reported: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        let broken = |r: &usize| {
            serde_json::from_slice::<serde::de::IgnoredAny>(self.texts.get(*r)).is_err()
        };
        let rows: Vec<usize> = (0..lines.len()).filter(broken).collect();
        reported.endless += replace_non_finite(&mut self.texts, &rows).unwrap_or(0);
        let mut bad = Vec::new();
        for row in rows {
            let text = self.texts.get(row);
            if let Err(e) = serde_json::from_slice::<serde::de::IgnoredAny>(text) {
                reported.record_bad_row(
                    lines[row],
                    &String::from_utf8_lossy(text),
                    format!("not JSON: {e}"),
                )?;
                bad.push(row);
            }
        }
        self.texts.without(&bad);
        let rows = 0..self.texts.len();
        let column = StringArray::from_iter_values(
            rows.map(|r| String::from_utf8_lossy(self.texts.get(r)).into_owned()),
        );
        let columns: Vec<ArrayRef> =
            self.fields.iter().map(|_| Arc::new(column.clone()) as ArrayRef).collect();
        Ok(Some((self.texts.len(), columns)))
    }
}

/// The released `Decoded::bad` names the field only in the text of a reason.
fn blames_field(reason: &str, name: &str) -> bool {
    let rest = reason.strip_prefix("field \"").and_then(|rest| rest.strip_prefix(name));
    rest.is_some_and(|rest| rest.starts_with("\": "))
}
