//! Encodes file rows as records with a key, value and timestamp. JSON rows keep their text. Other
//! rows become JSON objects or the requested format, with ISO 8601 dates and times.

use std::sync::Arc;
use wellhead::streams::arrow::arrow_array::types::{
    Float64Type, Int64Type, TimestampMillisecondType,
};
use wellhead::streams::arrow::arrow_array::{
    Array, ArrayRef, RecordBatch, StringArray, cast::AsArray,
};
use wellhead::streams::format::Encoder;
use wellhead::streams::{Field, Format, Type, calendar};
use wellhead::{Error, Result};
use wellhead_files::{Column, Misfit, Reader, TimeUnit};

/// How rows map to records.
#[derive(Clone, Debug, Default)]
pub struct Shape {
    /// The columns of the key, none or one.
    pub key: Option<String>,
    /// The column that is the record's time.
    pub time: Option<String>,
    /// None: JSON, and of a log its lines.
    pub format: Option<Format>,
}

impl Shape {
    pub(super) fn format_of(&self, reader: &Reader) -> Format {
        let is_log = reader.format() == Some(wellhead_files::Format::Text);
        self.format.clone().unwrap_or(if is_log { Format::Text } else { Format::Json })
    }

    /// A JSON record can hold any value, so only the key and the time must fit their types.
    pub(super) fn keep_misfits(&self, reader: &mut Reader) {
        if self.format_of(reader) == Format::Json {
            reader.keep_misfits(self.key.iter().chain(&self.time).cloned().collect());
        }
    }
}

/// Records of one batch, one behind the other.
#[derive(Default)]
pub struct Records {
    keys: Vec<u8>,
    key_ends: Vec<usize>,
    /// None: no record has a key.
    key: Option<ArrayRef>,
    values: Vec<u8>,
    value_ends: Vec<usize>,
    /// 0 is now.
    times: Vec<i64>,
}
fn part<'a>(bytes: &'a [u8], ends: &[usize], i: usize) -> &'a [u8] {
    &bytes[if i == 0 { 0 } else { ends[i - 1] }..ends[i]]
}
impl Records {
    pub fn len(&self) -> usize {
        self.value_ends.len()
    }
    pub fn key(&self, i: usize) -> Option<&[u8]> {
        self.key.as_ref().filter(|k| k.is_valid(i)).map(|_| part(&self.keys, &self.key_ends, i))
    }
    pub fn value(&self, i: usize) -> &[u8] {
        part(&self.values, &self.value_ends, i)
    }
    /// Adds record `i` to a checksum, which is stored and must not change between releases.
    pub fn hash(&self, i: usize, checksum: &mut crc_fast::Digest) {
        // The key and the time are taken from the row, all of which is in the value.
        checksum.update(self.value(i));
        checksum.update(b"\n");
    }
    pub fn time(&self, i: usize) -> i64 {
        self.times.get(i).copied().unwrap_or(0)
    }
}

enum Value {
    /// The rows' own texts.
    Texts,
    /// The encoder's fields; of each whether it is a time that becomes text, and whether it is a
    /// day.
    Columns(Vec<Field>, Vec<Option<bool>>, Box<dyn Encoder>),
}

/// Makes records of one file's batches.
pub struct RecordEncoder {
    key: Option<(usize, Box<dyn Encoder>)>,
    time: Option<usize>,
    /// None: guessed from the size of each number.
    time_unit: Option<TimeUnit>,
    value: Value,
    pub format: Format,
    /// Numbers that JSON does not have, written as null.
    pub infinite_numbers: u64,
}

impl RecordEncoder {
    /// The columns of `reader` are chosen here: it must not have given a batch yet.
    pub fn new(
        reader: &mut Reader,
        shape: &Shape,
        time_unit: Option<TimeUnit>,
    ) -> Result<RecordEncoder> {
        let columns: Vec<Column> = reader.columns().to_vec();
        let find = |name: &Option<String>| {
            name.as_ref()
                .map(|n| wellhead_files::column(columns.iter().map(|c| c.field.name.as_str()), n))
                .transpose()
        };
        let (mut key, mut time) = (find(&shape.key)?, find(&shape.time)?);

        if let Some(c) = time.map(|t| &columns[t])
            && !matches!(c.field.ty, Type::Timestamp | Type::Int)
        {
            return Err(Error::invalid_arg(format!(
                "column \"{}\" is {}, not a timestamp: if it holds dates, declare their order \
                 and type (dates, type {}=timestamp)",
                c.field.name, c.field.ty, c.field.name
            )));
        }

        shape.keep_misfits(reader);
        let format = shape.format_of(reader);
        let value =
            if format == Format::Json && reader.format() == Some(wellhead_files::Format::Json) {
                // Parse only the columns that are needed.
                let mut wanted: Vec<usize> = key.into_iter().chain(time).collect();
                wanted.dedup();
                reader.project(&wanted)?;
                time = time.and_then(|t| wanted.iter().position(|w| *w == t));
                key = key.map(|_| 0);
                Value::Texts
            } else {
                let iso = |c: &Column| {
                    (format == Format::Json && c.field.ty == Type::Timestamp).then_some(c.date)
                };
                let fields = columns.iter().map(|c| {
                    Field::new(
                        &c.field.name,
                        if iso(c).is_some() { Type::String } else { c.field.ty.clone() },
                    )
                });
                let fields: Vec<Field> = fields.collect();
                Value::Columns(
                    fields.clone(),
                    columns.iter().map(iso).collect(),
                    format.encoder(&fields)?,
                )
            };

        let key = match key {
            Some(k) => Some((k, Format::Text.encoder(&[reader.columns()[k].field.clone()])?)),
            None => None,
        };
        Ok(RecordEncoder { key, time, time_unit, value, format, infinite_numbers: 0 })
    }

    /// Encodes the reader's last batch.
    pub fn records(&mut self, batch: &RecordBatch, reader: &Reader) -> Result<Records> {
        let mut out = Records::default();
        match &mut self.value {
            Value::Texts => {
                let texts = reader.texts().expect("a file of JSON has its rows' texts");
                for row in 0..texts.len() {
                    compact(texts.get(row), &mut out.values);
                    out.value_ends.push(out.values.len());
                }
            }
            Value::Columns(fields, iso, encoder) => {
                let made = batch.columns().iter().zip(iso).map(|(column, iso)| match iso {
                    Some(day) => text_of(column, *day),
                    None => column.clone(),
                });
                let made: Vec<ArrayRef> = made.collect();
                if self.format == Format::Json {
                    let floats = made.iter().filter_map(|c| c.as_primitive_opt::<Float64Type>());
                    self.infinite_numbers += floats
                        .map(|c| c.iter().flatten().filter(|x| x.is_infinite()).count() as u64)
                        .sum::<u64>();
                }

                let slice = |from: usize, to: usize| -> Vec<ArrayRef> {
                    made.iter().map(|column| column.slice(from, to - from)).collect()
                };
                let mut next = 0;
                let rows: Vec<_> = reader.misfits().chunk_by(|a, b| a.row == b.row).collect();
                for run in rows.chunk_by(|a, b| continues_run(a, b)) {
                    let row = run[0][0].row;
                    encoder.encode(&slice(next, row), &mut out.values, &mut out.value_ends)?;
                    next = row + run.len();
                    encode_with_misfits(fields.clone(), slice(row, next), run, &mut out)?;
                }
                let rest = slice(next, batch.num_rows());
                encoder.encode(&rest, &mut out.values, &mut out.value_ends)?;
            }
        }
        if let Some((i, encoder)) = &mut self.key {
            let column = batch.column(*i).clone();
            encoder.encode(std::slice::from_ref(&column), &mut out.keys, &mut out.key_ends)?;
            out.key = Some(column);
        }
        if let Some(i) = self.time {
            let column = batch.column(i);
            let millis = |n| self.time_unit.map_or(wellhead_files::epoch(n), |unit| unit.millis(n));
            out.times = match column.as_primitive_opt::<TimestampMillisecondType>() {
                Some(times) => times.iter().map(|t| t.unwrap_or(0)).collect(),
                None => {
                    column.as_primitive::<Int64Type>().iter().map(|t| t.map_or(0, millis)).collect()
                }
            };
        }
        Ok(out)
    }
}

/// Whether two rows are adjacent, and have their misfits in the same columns.
fn continues_run(row: &[Misfit], next: &[Misfit]) -> bool {
    row[0].row + 1 == next[0].row && row.iter().map(|m| m.column).eq(next.iter().map(|m| m.column))
}

/// Encodes a run of rows as JSON, with the values that their columns could not hold.
fn encode_with_misfits(
    mut fields: Vec<Field>,
    mut columns: Vec<ArrayRef>,
    run: &[&[Misfit]],
    out: &mut Records,
) -> Result<()> {
    for (i, misfit) in run[0].iter().enumerate() {
        let values = StringArray::from_iter_values(run.iter().map(|row| &row[i].json));
        fields[misfit.column].ty = Type::Json;
        columns[misfit.column] = Arc::new(values);
    }
    Format::Json.encoder(&fields)?.encode(&columns, &mut out.values, &mut out.value_ends)
}

fn text_of(column: &ArrayRef, day: bool) -> ArrayRef {
    let mut text = Vec::new();
    let times = column.as_primitive::<TimestampMillisecondType>().iter().map(|ms| {
        text.clear();
        calendar::write(ms?, &mut text);
        // A column of dates may have a time of day beyond the rows that were sampled.
        let day = day && ms? % calendar::DAY_MS == 0;
        let iso = String::from_utf8_lossy(&text);
        let short = if day { iso.split('T').next() } else { iso.strip_suffix(".000Z") };
        Some(match short {
            Some(s) if day => s.to_owned(),
            Some(s) => format!("{s}Z"),
            None => iso.into_owned(),
        })
    });
    Arc::new(times.collect::<StringArray>())
}

/// Puts a multi-line value on one line, keeping spaces inside strings.
fn compact(json: &[u8], out: &mut Vec<u8>) {
    if !json.contains(&b'\n') {
        out.extend_from_slice(json);
        return;
    }
    let (mut text, mut escape) = (false, false);
    for b in json {
        if text {
            text = escape || *b != b'"';
            escape = !escape && *b == b'\\';
        } else if b.is_ascii_whitespace() {
            continue;
        } else {
            text = *b == b'"';
        }
        out.push(*b);
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    fn records(name: &str, text: &str, shape: &Shape) -> Vec<(Option<String>, String, i64)> {
        let mut reader = wellhead_files::read(
            name,
            std::io::Cursor::new(text.to_owned()),
            &wellhead_files::Options::default(),
        )
        .expect("a table");
        let mut maker = RecordEncoder::new(&mut reader, shape, None).expect("a shape that fits");
        let batch = reader.next_batch().expect("rows").expect("a batch");
        let r = maker.records(&batch, &reader).expect("records");
        let text = |b: &[u8]| String::from_utf8(b.to_vec()).expect("text");
        (0..r.len()).map(|i| (r.key(i).map(text), text(r.value(i)), r.time(i))).collect()
    }

    #[test]
    fn rows_become_records() {
        let shape = |key: Option<&str>, time: Option<&str>| Shape {
            key: key.map(str::to_owned),
            time: time.map(str::to_owned),
            format: None,
        };
        let some = |k: &str, v: &str, t| (Some(k.to_owned()), v.to_owned(), t);
        assert_eq!(
            records(
                "a.csv",
                "id,day,at,x\n7,1970-01-02,1970-01-02T00:00:01Z,1.5\n",
                &shape(Some("id"), Some("day"))
            ),
            [some(
                "7",
                r#"{"id":7,"day":"1970-01-02","at":"1970-01-02T00:00:01Z","x":1.5}"#,
                86_400_000
            )]
        );
        assert_eq!(
            records(
                "a.json",
                "[{\n \"b\" : \"x \\\" y\",\n \"t\": 1700000000}]",
                &shape(Some("b"), Some("t"))
            ),
            [some("x \" y", r#"{"b":"x \" y","t":1700000000}"#, 1_700_000_000_000)]
        );
        assert_eq!(
            records("a.log", "one\ntwo\r\n", &Shape::default())
                .iter()
                .map(|r| r.1.as_str())
                .collect::<Vec<_>>(),
            ["one", "two"]
        );
    }
}
