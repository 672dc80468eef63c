//! Buffers rows as the JSON objects that PostgreSQL's `json_to_recordset` reads.

use super::table::Table;
use crate::rows::Rows;
use arrow_array::cast::AsArray;
use arrow_array::types::{Float64Type, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef};
use std::collections::HashSet;
use std::ops::Range;
use wellhead_expr::{Type, calendar};
use wellhead_formats::format::{write_json, write_json_text};

/// The changes of one commit, in the order in which they were read.
#[derive(Default)]
pub struct Changes {
    json: Vec<u8>,
    pub valid: Vec<Change>,
    /// Changes that no statement can express, with the reason.
    pub invalid: Vec<(Change, &'static str)>,
}

pub struct Change {
    pub partition: i32,
    pub offset: i64,
    pub is_delete: bool,
    pub has_null_key: bool,
    /// The object in the buffer. Its key columns come first, and end at `key_end`.
    object: Range<usize>,
    key_end: Option<usize>,
}

impl Changes {
    pub fn append(&mut self, table: &Table, rows: &Rows) {
        let values = (0..table.fields.len()).filter(|i| !table.key.contains(i));
        let order: Vec<usize> = table.key.iter().copied().chain(values).collect();
        for (row, record) in rows.metadata.iter().enumerate() {
            let (start, mut key_end) = (self.json.len(), None);
            for (n, &column) in order.iter().enumerate() {
                self.json.push(if n == 0 { b'{' } else { b',' });
                write_json_text(&table.fields[column].name, &mut self.json);
                self.json.push(b':');
                write_value(&table.fields[column].ty, &rows.columns[column], row, &mut self.json);
                if n < table.key.len() {
                    key_end = Some(self.json.len());
                }
            }
            self.json.push(b'}');
            let change = Change {
                partition: rows.partition,
                offset: record.offset,
                is_delete: record.is_tombstone,
                has_null_key: table.key.iter().any(|i| rows.columns[*i].is_null(row)),
                object: start..self.json.len(),
                key_end,
            };
            if change.has_null_key && (table.is_stream || !record.has_key) {
                self.invalid.push((change, "a key column is null"));
            } else if change.is_delete && table.key.is_empty() {
                self.invalid.push((change, "it is a tombstone, and the sink has no key"));
            } else {
                self.valid.push(change);
            }
        }
    }

    pub fn memory_bytes(&self) -> usize {
        self.json.len() + size_of_val(&*self.valid) + size_of_val(&*self.invalid)
    }

    pub fn object(&self, change: &Change) -> &str {
        std::str::from_utf8(&self.json[change.object.clone()]).expect("JSON is UTF-8")
    }

    /// The JSON arrays of the rows with null keys, to delete and to upsert, unless they are empty.
    /// Only the last change of each key is kept, since one statement cannot update a row twice.
    pub fn compact(&self, changes: &[Change]) -> [Option<String>; 3] {
        let mut seen = HashSet::new();
        let is_last =
            |c: &&Change| c.key_end.is_none_or(|end| seen.insert(&self.json[c.object.start..end]));
        let kept: Vec<&Change> = changes.iter().rev().filter(is_last).collect();
        let selections: [fn(&Change) -> bool; 3] =
            [|c| c.has_null_key, |c| c.is_delete, |c| !c.is_delete];
        selections.map(|is_selected| {
            let mut array = String::new();
            for change in kept.iter().rev().filter(|c| is_selected(c)) {
                array.push(if array.is_empty() { '[' } else { ',' });
                array.push_str(self.object(change));
            }
            (!array.is_empty()).then(|| array + "]")
        })
    }
}

/// Writes JSON, with PostgreSQL's input syntax for the values that JSON lacks.
fn write_value(ty: &Type, column: &ArrayRef, row: usize, out: &mut Vec<u8>) {
    let float = || column.as_primitive::<Float64Type>().value(row);
    match ty {
        _ if column.is_null(row) => out.extend_from_slice(b"null"),
        Type::Float if !float().is_finite() => write_json_text(&float().to_string(), out),
        Type::Timestamp => {
            out.push(b'"');
            calendar::write(column.as_primitive::<TimestampMillisecondType>().value(row), out);
            out.push(b'"');
        }
        Type::Bytes => {
            let bytes = column.as_binary::<i32>().value(row);
            out.extend_from_slice(br#""\\x"#);
            let start = out.len();
            out.resize(start + 2 * bytes.len(), 0);
            data_encoding::HEXLOWER.encode_mut(bytes, &mut out[start..]);
            out.push(b'"');
        }
        _ => write_json(ty, column, row, out),
    }
}
