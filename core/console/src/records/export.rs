//! Downloads all matches of a search, one partition after another, in offset order.

use super::decode::{Format, Payload};
use super::matcher::Matcher;
use super::scan::{Ranges, ScanSink, Scanner, Scope};
use super::visibility::{Visibility, VisibilityReader};
use crate::csv::{self, Delimiter};
use crate::download;
use crate::request::Request;
use serde::Deserialize;
use serde_json::{Value, json};
use wellhead_base::{Error, Result};
use wellhead_client::RecordSet;

const COLUMNS: [&str; 9] = [
    "partition",
    "offset",
    "timestamp",
    "key",
    "key_format",
    "value",
    "value_format",
    "headers",
    "visibility",
];

#[derive(Deserialize)]
struct Args {
    #[serde(default)]
    file_format: FileFormat,
    #[serde(default)]
    delimiter: Delimiter,
}

#[derive(Clone, Copy, Default, PartialEq, Eq, Deserialize)]
#[serde(rename_all = "snake_case")]
enum FileFormat {
    #[default]
    Jsonl,
    Csv,
}

pub fn download(request: &Request<'_>) -> Result<()> {
    let Args { file_format, delimiter } = request.args()?;
    let scope: Scope = request.args()?;
    let mut export = Export {
        request,
        file_format,
        delimiter,
        matcher: Matcher::new(request, &scope.topic)?,
        visibility: None,
        buffer: Vec::new(),
    };
    let outcome = export.run(&scope);
    download::finish(request, export.buffer, outcome)
}

struct Export<'a> {
    request: &'a Request<'a>,
    file_format: FileFormat,
    delimiter: Delimiter,
    matcher: Matcher,
    /// Of the current partition, in an uncommitted search.
    visibility: Option<VisibilityReader<'a>>,
    buffer: Vec<u8>,
}

impl Export<'_> {
    fn run(&mut self, scope: &Scope) -> Result<()> {
        if scope.live {
            return Err(Error::invalid_arg("a live search has no end: export it from Newest"));
        }
        if self.file_format == FileFormat::Csv {
            self.write(COLUMNS.map(Value::from));
        }
        let mut scanner = Scanner::new(self.request, scope, self.matcher.possible_keys())?;
        for (partition, range) in scope.ranges(self.request)? {
            let reader = || VisibilityReader::new(self.request, scope.tp(partition));
            self.visibility = scope.uncommitted.then(reader);
            scanner.scan(Ranges::from([(partition, range)]), self)?;
        }
        self.matcher.finish(self.request)
    }

    fn write(&mut self, cells: [Value; COLUMNS.len()]) {
        let line = match self.file_format {
            FileFormat::Csv => {
                let line = cells.map(csv_field).join(&self.delimiter.as_char().to_string());
                csv::escape(line.as_bytes(), self.delimiter)
            }
            FileFormat::Jsonl => {
                COLUMNS.into_iter().zip(cells).collect::<Value>().to_string().into_bytes()
            }
        };
        self.buffer.extend(line);
        self.buffer.push(b'\n');
    }
}

impl ScanSink for Export<'_> {
    fn records(&mut self, set: &RecordSet) -> Result<()> {
        for record in self.matcher.select(set)?.into_iter().filter_map(|i| set.get(i)) {
            let [key, key_format] = cells(record.key.map(|key| self.matcher.keys.decode(key)));
            let [value, value_format] = cells(record.value.map(|v| self.matcher.values.decode(v)));
            let headers = record.headers().map(|(name, value)| {
                let [value, format] = cells(value.map(|v| Payload::plain(v, Format::Auto)));
                json!({ "name": name, "value": value, "format": format })
            });
            let visibility = self.visibility.as_mut().map(|reader| reader.of(record.offset));
            self.write([
                set.partition.into(),
                record.offset.into(),
                record.timestamp.into(),
                key,
                key_format,
                value,
                value_format,
                headers.collect(),
                json!(visibility.unwrap_or(Visibility::Committed)),
            ]);
            download::flush_if_full(self.request, &mut self.buffer)?;
        }
        Ok(())
    }
}

/// The text and its format.
fn cells(payload: Option<Payload<'_>>) -> [Value; 2] {
    let Some(payload) = payload else { return Default::default() };
    let whole = payload.display(usize::MAX);
    [whole.text.into(), whole.format.into()]
}

fn csv_field(cell: Value) -> String {
    match cell {
        Value::Null => String::new(),
        Value::Number(number) => number.to_string(),
        Value::String(text) => format!("\"{}\"", text.replace('"', "\"\"")),
        nested => csv_field(nested.to_string().into()),
    }
}
