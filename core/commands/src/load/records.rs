//! Encodes file rows as records with a key, value and timestamp. JSON rows keep their text. Other
//! rows become JSON objects or the requested format, with ISO 8601 dates and times.

use super::settings::Job;
use std::sync::Arc;
use wellhead::streams::arrow::arrow_array::types::{Int64Type, TimestampMillisecondType};
use wellhead::streams::arrow::arrow_array::{Array, ArrayRef, StringArray, cast::AsArray};
use wellhead::streams::format::Encoder;
use wellhead::streams::{Field, Format, Type, calendar};
use wellhead::{Error, Result};
use wellhead_files::{Column, ReadOptions, Reader, Target, TimeUnit, write_time};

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

    /// The user's options, completed for a load of this shape.
    pub fn read_options(&self, mut options: ReadOptions) -> ReadOptions {
        let is_json = matches!(self.format, None | Some(Format::Json));
        options.target = if is_json { Target::JsonRecords } else { Target::OtherRecords };
        options.time.clone_from(&self.time);
        options.known_columns.extend(self.key.clone());
        options.sample_all_rows();
        options
    }

    /// The positions of the key and of the time.
    pub(super) fn columns_of(&self, reader: &Reader) -> Result<(Option<usize>, Option<usize>)> {
        let columns = reader.columns();
        let find = |name: &Option<String>| {
            name.as_ref()
                .map(|n| wellhead_files::column(columns.iter().map(|c| c.field.name.as_str()), n))
                .transpose()
        };
        let (key, time) = (find(&self.key)?, find(&self.time)?);
        if let Some(c) = time.map(|t| &columns[t])
            && !matches!(c.field.ty, Type::Timestamp | Type::Int)
        {
            return Err(Error::invalid_arg(format!(
                "column \"{}\" is {}, not a timestamp: if it holds dates, declare their order \
                 and type (dates, type {}=timestamp)",
                c.field.name, c.field.ty, c.field.name
            )));
        }
        Ok((key, time))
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
    /// The size by which a producer judges record `i`.
    pub fn bytes(&self, i: usize) -> usize {
        wellhead_record::record_size_max(
            self.key(i).map_or(0, <[u8]>::len),
            self.value(i).len(),
            0,
            0,
        )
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
    /// Of each column, whether it is a time that becomes text, and whether it is a day.
    Columns(Vec<Option<bool>>, Box<dyn Encoder>),
}

/// Makes records of one file's batches.
pub struct RecordEncoder {
    key: Option<(usize, Box<dyn Encoder>)>,
    time: Option<usize>,
    /// None: guessed from the size of each number.
    time_unit: Option<TimeUnit>,
    value: Value,
    pub format: Format,
    /// Writes times as the command did up to release 0.5, to compare them with its checkpoints.
    pub has_only_milliseconds: bool,
}

impl RecordEncoder {
    /// The columns of `reader` are chosen here: it must not have given a batch yet.
    pub fn new(reader: &mut Reader, job: &Job) -> Result<RecordEncoder> {
        let columns: Vec<Column> = reader.columns().to_vec();
        let (mut key, mut time) = job.shape.columns_of(reader)?;
        let format = job.shape.format_of(reader);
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
                Value::Columns(columns.iter().map(iso).collect(), format.encoder(&fields)?)
            };

        let key = match key {
            Some(k) => Some((k, Format::Text.encoder(&[reader.columns()[k].field.clone()])?)),
            None => None,
        };
        Ok(RecordEncoder {
            key,
            time,
            time_unit: job.options.time_unit,
            value,
            format,
            has_only_milliseconds: false,
        })
    }

    /// Encodes the reader's next batch. None at the end.
    pub fn next(&mut self, reader: &mut Reader) -> Result<Option<Records>> {
        let Some(batch) = reader.next_batch()? else { return Ok(None) };
        let mut out = Records::default();
        match &mut self.value {
            Value::Texts => {
                let texts = reader.texts().expect("a file of JSON has its rows' texts");
                for row in 0..texts.len() {
                    compact(texts.get(row), &mut out.values);
                    out.value_ends.push(out.values.len());
                }
            }
            Value::Columns(iso, encoder) => {
                let columns = batch.columns().iter().zip(iso).enumerate();
                let made = columns.map(|(i, (column, iso))| match iso {
                    Some(day) if self.has_only_milliseconds => text_of(column, &[], *day),
                    Some(day) => text_of(column, reader.nanoseconds(i), *day),
                    None => column.clone(),
                });
                encoder.encode(&made.collect::<Vec<_>>(), &mut out.values, &mut out.value_ends)?;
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
        Ok(Some(out))
    }
}

fn text_of(column: &ArrayRef, nanoseconds: &[u32], day: bool) -> ArrayRef {
    let mut text = Vec::new();
    let rests = nanoseconds.iter().copied().chain(std::iter::repeat(0));
    let times = column.as_primitive::<TimestampMillisecondType>().iter().zip(rests);
    let times = times.map(|(ms, rest)| {
        text.clear();
        write_time(ms?, rest, &mut text);
        let day = day && ms? % calendar::DAY_MS == 0 && rest == 0;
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
        let options = shape.read_options(ReadOptions::default());
        let job = Job { shape: shape.clone(), options, ..Job::default() };
        let text = std::io::Cursor::new(text.to_owned());
        let mut reader = Reader::from_reader(name, text, &job.options).expect("a table");
        let mut encoder = RecordEncoder::new(&mut reader, &job).expect("a shape that fits");
        let r = encoder.next(&mut reader).expect("records").expect("a batch");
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
