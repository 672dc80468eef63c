//! Debezium's change events: `{before, after, source, op, ts_ms}` in any other format.
//!
//! A column is the field of `after` with its name. Columns that start with `__` are metadata,
//! named as by Debezium's ExtractNewRecordState transformation: `__op`, `__ts_ms`,
//! `__source_table`.

use super::connect::{self, Accept};
use super::{Decoded, Decoder, Format, quoted};
use arrow_array::cast::AsArray;
use arrow_array::{Array, BooleanArray};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_expr::chunk::kernel;
use wellhead_expr::types::{Field, Type};

/// The column that makes a stream one of events.
pub(super) const OP_COLUMN: &str = "__op";

const TRUNCATED: &str = "the source table was truncated (Debezium op \"t\"). A truncate is not \
    applied: earlier rows stay in tables and aggregates until they are deleted by key";
const NO_ENVELOPE: &str = "it has no \"op\", so it is not a Debezium change event. Read flattened \
    records (ExtractNewRecordState) as json, connect_json or avro";

#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum Mode {
    /// A delete acts as a tombstone, and a truncate is a bad row.
    Changelog,
    /// Every event is a row. That of a delete has the values of `before`.
    Events,
    /// As `Changelog`, for a table that names the envelope's fields itself (`"after.id"`). Other
    /// records than change events are rows.
    Envelope,
}

pub(super) struct DebeziumDecoder {
    mode: Mode,
    /// Decodes the columns, and `op` after them unless it is one of them.
    after: Box<dyn Decoder>,
    /// Decodes the deletes in `Mode::Events`.
    before: Option<Box<dyn Decoder>>,
    width: usize,
    op_index: usize,
    deleted: Vec<usize>,
}

impl DebeziumDecoder {
    pub fn new(of: &Format, fields: &[Field], mode: Mode) -> Result<DebeziumDecoder> {
        let members = |image: &str| -> Vec<Field> {
            let name = |f: &Field| {
                if mode == Mode::Envelope { f.name.clone() } else { path(image, &f.name) }
            };
            fields.iter().map(|f| Field::new(name(f), f.ty.clone())).collect()
        };
        let decoder = |fields: &[Field]| match of {
            Format::Json if mode != Mode::Envelope => {
                Ok(Box::new(connect::ConnectDecoder::new(fields, Accept::Any)) as Box<dyn Decoder>)
            }
            _ => of.decoder(fields),
        };
        let mut after = members("after");
        let op_index = after.iter().position(|f| f.name == "op").unwrap_or(fields.len());
        if op_index == fields.len() {
            // As json, any value is readable.
            after.push(Field::new("op", if of.is_json() { Type::Json } else { Type::String }));
        }
        Ok(DebeziumDecoder {
            mode,
            after: decoder(&after)?,
            before: (mode == Mode::Events).then(|| decoder(&members("before"))).transpose()?,
            width: fields.len(),
            op_index,
            deleted: Vec::new(),
        })
    }

    fn read(&mut self, payloads: &[Option<&[u8]>]) -> Result<Decoded> {
        self.deleted.clear();
        let Decoded { mut columns, bad, stop } = self.after.decode(payloads);
        stop.map_or(Ok(()), Err)?;
        let mut bad: BTreeMap<usize, String> = bad.into_iter().collect();
        let ops = columns[self.op_index].as_string_opt::<i32>();
        for row in (0..payloads.len()).filter(|row| payloads[*row].is_some()) {
            let op = ops.filter(|o| o.is_valid(row)).map(|o| o.value(row).trim_matches('"'));
            let why = match (op, self.mode) {
                (Some("d"), _) => {
                    self.deleted.push(row);
                    continue;
                }
                (Some("t"), Mode::Changelog | Mode::Envelope) => TRUNCATED.to_owned(),
                (Some("c" | "r" | "u"), _) | (Some(_), Mode::Events) | (_, Mode::Envelope) => {
                    continue;
                }
                (Some(op), _) => format!("Debezium op {} is not a change of a row", quoted(op)),
                (None, _) => NO_ENVELOPE.to_owned(),
            };
            bad.entry(row).or_insert(why);
        }
        columns.truncate(self.width);
        if let Some(before) = self.before.as_mut().filter(|_| !self.deleted.is_empty()) {
            let mut deletes = vec![None; payloads.len()];
            self.deleted.drain(..).for_each(|row| deletes[row] = payloads[row]);
            let old = before.decode(&deletes);
            old.stop.map_or(Ok(()), Err)?;
            bad.extend(old.bad);
            let mask: BooleanArray = deletes.iter().map(|p| Some(p.is_some())).collect();
            for (column, old) in columns.iter_mut().zip(&old.columns) {
                *column = arrow_select::zip::zip(&mask, old, column).map_err(kernel)?;
            }
        }
        let columns = super::rows::null_rows(columns, bad.keys());
        Ok(Decoded { columns, bad: bad.into_iter().collect(), stop: None })
    }
}

impl Decoder for DebeziumDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        self.read(payloads).unwrap_or_else(|e| Decoded { stop: Some(e), ..Decoded::default() })
    }
    fn deleted(&self) -> &[usize] {
        &self.deleted
    }
}

/// The dotted name of a column in the envelope. `image` is "before" or "after".
pub(super) fn path(image: &str, column: &str) -> String {
    match column.strip_prefix("__") {
        Some(name @ ("op" | "ts_ms" | "ts_us" | "ts_ns" | "before" | "source" | "transaction")) => {
            name.to_owned()
        }
        Some(name) if name.starts_with("source_") || name.starts_with("transaction_") => {
            name.replacen('_', ".", 1)
        }
        _ => format!("{image}.{column}"),
    }
}
