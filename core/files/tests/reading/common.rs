//! Reads a file into its columns, rows and findings.

use arrow_array::RecordBatch;
use arrow_cast::display::{ArrayFormatter, FormatOptions};
use std::io::Cursor;
use wellhead_files::{ReadOptions, Reader};

/// They are lenient unless the text has `strict=yes`, so that a test sees what a guess reads.
pub fn options(text: &str) -> ReadOptions {
    let mut o = ReadOptions::default();
    o.base.strict = false;
    for (name, value) in text.split_whitespace().filter_map(|p| p.split_once('=')) {
        o.set(name, value).expect(text);
    }
    o
}

fn cells(batch: &RecordBatch) -> Vec<String> {
    let format = FormatOptions::default().with_null("-");
    let columns: Vec<_> = batch
        .columns()
        .iter()
        .map(|c| ArrayFormatter::try_new(c.as_ref(), &format).expect("a column"))
        .collect();
    (0..batch.num_rows())
        .map(|r| columns.iter().map(|c| c.value(r).to_string()).collect::<Vec<_>>().join("|"))
        .collect()
}
/// The columns, the rows and all messages for the user.
fn all(mut reader: Reader) -> (String, Vec<String>, String) {
    let mut rows = Vec::new();
    while let Some(batch) = reader.next_batch().expect("a file that can be read") {
        rows.extend(cells(&batch));
    }
    let columns: Vec<String> =
        reader.columns().iter().map(|c| format!("{} {}", c.field.name, c.field.ty)).collect();
    let message = reader
        .findings()
        .iter()
        .map(|f| format!("{f}\n"))
        .chain(reader.unreadable().first.iter().map(|b| format!("{b}\n")));
    (columns.join(", "), rows, message.collect())
}
pub fn of(name: &str, bytes: impl Into<Vec<u8>>, set: &str) -> (String, Vec<String>, String) {
    all(Reader::from_reader(name, Cursor::new(bytes.into()), &options(set))
        .unwrap_or_else(|e| panic!("{name}: {e}")))
}
/// Why the default options, changed by `set`, refuse a file.
pub fn refusal(name: &str, bytes: impl Into<Vec<u8>>, set: &str) -> String {
    let mut options = options(set);
    options.base.strict = ReadOptions::default().base.strict;
    let opened = Reader::from_reader(name, Cursor::new(bytes.into()), &options);
    opened.err().unwrap_or_else(|| panic!("{name} is accepted with {set:?}")).message().to_owned()
}
