//! Reads JSON objects as rows. `values` splits the input. The types are inferred and the values
//! parsed as for topics. Each row also keeps its original text.

mod envelope;
mod non_finite;
mod quoted_numbers;
mod row_array;
mod values;

use crate::batch::BATCH_BYTES;
use crate::encoding::invalid_utf8;
use crate::findings::{Finding, UnreadableRows, short};
use crate::losses::{Losses, text_nanoseconds};
use crate::options::DeclaredType;
use crate::read_options::{ReadOptions, Target};
use crate::rows::{Column, OpenedSource, RowSource, Survey, Text, Texts, column};
use crate::sample::{self, Reopen};
use crate::source::describe_io_error;
use crate::time::{self, Order};
use arrow_array::{ArrayRef, StringArray};
use envelope::Envelope;
use std::collections::{BTreeSet, HashMap};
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

/// What inference saw of a text.
#[derive(Clone, Debug, Default)]
pub struct JsonSample {
    columns: JsonFields,
    objects: u64,
    /// The number of values that are not objects.
    others: u64,
    /// For a query, the fields that have a time with digits below a millisecond.
    precise_fields: BTreeSet<String>,
    survey: Option<Survey>,
}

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
    let head_values = || values(Box::new(io::Cursor::new(head.as_bytes().to_vec())));
    let file_values = || {
        let (mut text, start) = (reopen()?, within.as_ref().map_or(0, |w| w.at as u64));
        io::copy(&mut text.by_ref().take(start), &mut io::sink()).ok()?;
        Some(values(text))
    };
    let memo = all.sampling.memo.clone().unwrap_or_default();
    let sampled = memo.json.get_or_init(|| sample(file_values().unwrap_or_else(head_values), all));
    let (columns, objects) = (&sampled.columns, sampled.objects);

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
        let mut values = head_values();
        while let Ok(Some(_)) = values.next(&mut Vec::new()) {}
        scan_rest(&mut values, &mut envelope)?;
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
    let is_table = sampled.others <= objects;
    let out = if is_table {
        typed(columns, all, &mut found)?
    } else {
        vec![Column::new("value", Type::Json)]
    };
    let fields: Vec<Field> = out.iter().map(|c| c.field.clone()).collect();

    let mut rows = JsonSource::new(values(text), fields, is_table, sampled, all);
    if let Some(survey) = &mut rows.survey {
        // The rest of an envelope is scanned after the rows.
        survey.is_well_formed &= whole || envelope.is_none();
    }
    rows.envelope = envelope;
    Ok(OpenedSource { columns: out, found, rows: Box::new(rows) })
}

/// The type of a field's values apart from its outliers, if it is read with that type. Otherwise
/// its type is wide enough for all of them.
fn narrowed_type(field: &JsonField, options: &ReadOptions) -> Option<SqlType> {
    // A record keeps an outlier among strings, and every query reads it as text.
    let is_refused = |ty: &SqlType| options.base.strict && *ty != SqlType::String;
    field.usual_type().filter(|ty| options.target == Target::Query || is_refused(ty))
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

/// Observes the values of a text. Errors are left to the reader, which meets them again.
fn sample(mut values: ValueSplitter, options: &ReadOptions) -> JsonSample {
    let (mut out, mut bytes) = (JsonSample::default(), Vec::new());
    let mut survey = Survey { is_well_formed: true, ..Survey::default() };
    let mut bytes_left = options.sampling.bytes_max();
    while bytes_left > 0 {
        bytes.clear();
        let line = match values.next(&mut bytes) {
            Ok(Some(line)) => line,
            end => return JsonSample { survey: end.is_ok().then_some(survey), ..out },
        };
        bytes_left = bytes_left.saturating_sub(bytes.len() as u64);
        survey.row_bytes_max = survey.row_bytes_max.max(bytes.len());
        let value = bytes.trim_ascii();
        if !value.starts_with(b"{") {
            out.others += 1;
            survey.is_well_formed = false;
            continue;
        }

        out.objects += 1;
        survey.is_well_formed &= str::from_utf8(value).is_ok();
        if !out.columns.observe(value, line) {
            let finite = non_finite::replace_with_null(value);
            survey.is_well_formed &= finite
                .is_some_and(|(text, infinite)| out.columns.observe(&text, line) && infinite == 0);
        } else if options.target == Target::Query {
            visit_precise_fields(value, &mut |name, _| {
                if !out.precise_fields.contains(name) {
                    out.precise_fields.insert(name.to_owned());
                }
            });
        }
    }
    out
}

/// Visits the fields of a well-formed object that have a time with digits below a millisecond.
fn visit_precise_fields(object: &[u8], visit: &mut dyn FnMut(&str, u32)) {
    if object.starts_with(b"{") && has_sub_millisecond_digits(object) {
        let _ = json::children(object, |name, value| {
            text_nanoseconds(value).into_iter().for_each(|nanoseconds| visit(name, nanoseconds));
            Ok(())
        });
    }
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
        let usual = narrowed_type(field, options);
        let (name, ty) = (&field.name, usual.clone().unwrap_or_else(|| field.ty()));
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

        if options.base.strict && usual.as_ref().is_some_and(|ty| *ty != SqlType::String) {
            // Each outlier is a number in quotes, or makes its row invalid.
            if matches!(ty, SqlType::Int | SqlType::Float) {
                found.push(Finding::sure(short(name), "numbers in quotes are numbers", "type"));
            }
        } else if let Some(text) = usual.and_then(|_| field.describe_outliers()) {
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
    accepted: Vec<String>,
    /// The columns of numbers that also have strings.
    numbers: Vec<String>,
    survey: Option<Survey>,
    /// None where values are no objects: the text is the only column.
    decoder: Option<Box<dyn Decoder>>,
    /// The columns with timestamps whose digits are still to be observed.
    time_columns: Vec<String>,
    precise_fields: BTreeSet<String>,
    losses: Losses,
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
                    let is_wide = schema.format == Format::Json && column.ty == field.ty();
                    column.usual_type = field.usual_type().filter(|_| is_wide);
                }
                None => column.ty = column.ty.physical().into(),
            }
        }
    }
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.fields = columns.iter().map(|i| self.fields[*i].clone()).collect();
        // A load projects too, but its records have all columns.
        if self.losses.target == Target::Query {
            self.time_columns.retain(|name| self.fields.iter().any(|f| f.name == *name));
        }
        if self.decoder.is_some() {
            self.decoder = Some(outlier_decoder(&self.fields, self.accepted.clone()));
        }
        Ok(())
    }
    fn findings(&self) -> Vec<Finding> {
        self.envelope.iter().filter_map(Envelope::finding).collect()
    }
    fn is_precise(&self, column: usize) -> bool {
        self.precise_fields.contains(&self.fields[column].name)
    }
    fn losses(&mut self) -> Option<&mut Losses> {
        Some(&mut self.losses)
    }
    fn survey(&self) -> Option<Survey> {
        self.survey.clone()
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

        self.drop_invalid_utf8(&mut lines, reported)?;
        let Some(mut decoded) = self.decode() else { return self.whole(&lines, reported) };
        let rows: Vec<usize> = decoded.bad.iter().map(|(row, _)| *row).collect();
        let is_finite = !rows.is_empty() && self.replace_non_finite(&rows, &lines);
        let numbers = &self.numbers;
        let is_unquoted = !numbers.is_empty()
            && self.texts.rewrite(|_, text| quoted_numbers::unquote(text, numbers));
        if is_finite || is_unquoted {
            decoded = self.decode().unwrap_or(decoded);
        }

        if !decoded.bad.is_empty() {
            for (row, why) in &decoded.bad {
                self.report(lines[*row], self.texts.get(*row), why, reported)?;
            }
            self.texts.without(&decoded.bad.iter().map(|(row, _)| *row).collect::<Vec<_>>());
            decoded = self.decode().unwrap_or(decoded);
        }
        self.observe_nanoseconds();
        Ok(Some((self.texts.len(), decoded.columns)))
    }
}

impl JsonSource {
    fn new(
        values: ValueSplitter,
        fields: Vec<Field>,
        is_table: bool,
        sampled: &JsonSample,
        all: &ReadOptions,
    ) -> JsonSource {
        let (options, columns) = (&all.base, &sampled.columns);
        let is_inferred = |name: &str| is_table && options.types.iter().all(|(n, _)| n != name);
        let inferred = columns.fields.iter().filter(|f| is_inferred(&f.name));
        let is_accepted = |f: &&JsonField| {
            narrowed_type(f, all).is_some_and(|ty| !options.strict || ty == SqlType::String)
        };
        let accepted: Vec<_> =
            inferred.clone().filter(is_accepted).map(|f| f.name.clone()).collect();
        let has_quoted_numbers = |(column, field): &(&Field, &JsonField)| {
            let is_number = matches!(column.ty, Type::Int | Type::Float);
            is_table && is_number && field.first_text.is_some()
        };
        let numbers = fields.iter().zip(&columns.fields).filter(has_quoted_numbers);
        let numbers = numbers.map(|(column, _)| column.name.clone()).collect();
        let is_doubtful = |i: &usize| {
            !is_inferred(&fields[*i].name)
                || columns.fields[*i].usual_type().is_some()
                || (all.target == Target::OtherRecords && has_times(&fields[*i].ty))
        };
        let survey = sampled.survey.as_ref().map(|survey| Survey {
            doubtful_columns: (0..fields.len()).filter(is_doubtful).collect(),
            ..*survey
        });
        JsonSource {
            values,
            decoder: is_table.then(|| outlier_decoder(&fields, accepted.clone())),
            time_columns: fields
                .iter()
                .filter(|f| has_times(&f.ty))
                .map(|f| f.name.clone())
                .collect(),
            precise_fields: sampled.precise_fields.clone(),
            losses: Losses::default(),
            inferred: inferred.map(|f| (f.name.clone(), f.clone())).collect(),
            fields,
            accepted,
            numbers,
            survey,
            envelope: None,
            texts: Texts::default(),
            failed: None,
        }
    }

    /// Decodes the batch, and lists each bad row once, in order. None where values are no objects.
    fn decode(&mut self) -> Option<Decoded> {
        let payloads: Vec<_> = (0..self.texts.len()).map(|row| Some(self.texts.get(row))).collect();
        let mut decoded = self.decoder.as_mut()?.decode(&payloads);
        decoded.bad.sort_unstable_by_key(|(row, _)| *row);
        decoded.bad.dedup_by_key(|(row, _)| *row);
        Some(decoded)
    }

    /// The decoder checks only the fields that it reads, but a record has the whole text.
    fn drop_invalid_utf8(&mut self, lines: &mut Vec<u64>, bad: &mut UnreadableRows) -> Result<()> {
        let mut rows = Vec::new();
        for (row, line) in lines.iter().enumerate() {
            let text = self.texts.get(row);
            if let Err(e) = str::from_utf8(text) {
                bad.record_bad_row(*line, &String::from_utf8_lossy(text), invalid_utf8(text, &e))?;
                rows.push(row);
            }
        }
        if !rows.is_empty() {
            self.texts.without(&rows);
            rows.iter().rev().for_each(|row| _ = lines.remove(*row));
        }
        Ok(())
    }

    /// Puts null where some rows, whose numbers rise, have numbers that JSON does not have. Returns
    /// whether any had.
    fn replace_non_finite(&mut self, rows: &[usize], lines: &[u64]) -> bool {
        self.texts.rewrite(|row, text| {
            rows.binary_search(&row).ok()?;
            let (finite, infinite) = non_finite::replace_with_null(text)?;
            if infinite > 0 {
                self.losses.infinite("Infinity", &format!("the first is in line {}", lines[row]));
            }
            Some(finite)
        })
    }

    fn report(&self, line: u64, text: &[u8], why: &str, bad: &mut UnreadableRows) -> Result<()> {
        let why = match self.inferred.values().find(|field| blames_field(why, &field.name)) {
            _ if text.is_empty() => "the array does not end here: the file was cut off".to_owned(),
            Some(field) if field.usual_type().is_none() => return Err(sample::misfit(line, why)),
            Some(_) => {
                let why = why.replace("was declared", "was expected");
                format!("{why}; the option type can admit it, as json does every value")
            }
            None => why.to_owned(),
        };
        bad.record_bad_row(line, &String::from_utf8_lossy(text), why)
    }

    /// Records the digits that the timestamps of the batch lack.
    fn observe_nanoseconds(&mut self) {
        for row in 0..self.texts.len() {
            if self.time_columns.is_empty() {
                return;
            }
            visit_precise_fields(self.texts.get(row), &mut |name, nanoseconds| {
                let Some(index) = self.time_columns.iter().position(|c| c == name) else { return };
                let is_timestamp = |f: &Field| f.name == name && f.ty == Type::Timestamp;
                match (self.losses.target, self.fields.iter().position(is_timestamp)) {
                    (Target::Query, Some(at)) => {
                        self.losses.add_nanoseconds(name, at, row, nanoseconds);
                    }
                    (Target::JsonRecords, _) => {
                        self.losses.precise_columns.insert(self.time_columns.swap_remove(index));
                    }
                    (_, column) => {
                        let remedy = if column.is_some() { "string" } else { "json" };
                        self.losses.truncate(&self.time_columns.swap_remove(index), remedy);
                    }
                }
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
        self.replace_non_finite(&rows, lines);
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
