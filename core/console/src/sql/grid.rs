//! The bounded result that the editor shows. The browser receives snapshots of it, so a fast query
//! cannot flood the page.

use crate::request::Request;
use crate::slots::Pool;
use arrow_array::Array;
use arrow_array::cast::AsArray;
use arrow_array::types::Float64Type;
use serde_json::json;
use std::collections::BTreeMap;
use std::time::{Duration, Instant};
use wellhead_base::Result;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::logical::SqlType;
use wellhead_expr::{Field, Type};
use wellhead_formats::format::write_json;
use wellhead_session::{Notice, RowSink};

const ROWS_MAX: usize = 10_000;
const BYTES_MAX: usize = 8 << 20;
const SNAPSHOT_INTERVAL: Duration = Duration::from_millis(500);
/// Proxies close a silent connection.
const KEEPALIVE_INTERVAL: Duration = Duration::from_secs(20);

/// Cells are text, since JavaScript rounds large numbers.
type Row = Vec<Option<String>>;

#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
enum Mode {
    /// Keeps the first rows, then stops the query.
    Finite,
    /// Keeps the latest rows, newest first.
    Stream,
    /// Keeps the current row of the first keys.
    Table,
}

pub struct Grid<'a> {
    request: &'a Request<'a>,
    mode: Mode,
    columns: Vec<serde_json::Value>,
    /// By column of a chunk, in which a date is text.
    types: Vec<SqlType>,
    select_list: Option<Vec<usize>>,
    /// By sequence number or by key. The last rows are evicted.
    rows: BTreeMap<(i64, Row), Row>,
    bytes: usize,
    received: i64,
    truncated: bool,
    message: String,
    /// The messages of the script's changes.
    applied: Vec<String>,
    changed: bool,
    sent: Instant,
}

impl<'a> Grid<'a> {
    pub fn new(request: &'a Request<'a>) -> Self {
        Grid {
            request,
            mode: Mode::Finite,
            columns: Vec::new(),
            types: Vec::new(),
            select_list: None,
            rows: BTreeMap::new(),
            bytes: 0,
            received: 0,
            truncated: false,
            message: String::new(),
            applied: Vec::new(),
            changed: false,
            sent: Instant::now(),
        }
    }

    pub fn send(&mut self) -> Result<()> {
        self.request.send(json!({
            "mode": self.mode,
            "columns": self.columns,
            "rows": self.rows.values().collect::<Vec<_>>(),
            "truncated": self.truncated,
            "message": self.message,
            "applied": self.applied,
        }))?;
        (self.sent, self.changed) = (Instant::now(), false);
        Ok(())
    }

    pub fn applied(&self) -> &[String] {
        &self.applied
    }

    pub fn add_applied(&mut self, message: String) {
        self.applied.push(message);
        self.changed = true;
    }

    fn is_complete(&self) -> bool {
        self.mode == Mode::Finite && self.truncated
    }
}

impl RowSink for Grid<'_> {
    fn rows(&mut self, chunk: &Chunk) -> Result<()> {
        let shown = self.select_list.clone().unwrap_or_else(|| (0..chunk.schema.len()).collect());
        let column = |at: &usize| {
            let Field { name, ty } = &chunk.schema.fields()[*at];
            let logical = self.types.get(*at).map(SqlType::widened).filter(|ty| !ty.is_physical());
            describe_column(name, &logical.unwrap_or_else(|| ty.into()))
        };
        self.columns = shown.iter().map(column).collect();
        self.changed = true;
        for index in 0..chunk.len() {
            if self.is_complete() {
                break;
            }
            let row = cells(chunk, index);
            self.received += 1;
            let key = match self.mode {
                Mode::Finite => (self.received, Row::new()),
                Mode::Stream => (-self.received, Row::new()),
                Mode::Table => (0, row[..chunk.schema.key_len()].to_vec()),
            };
            let key_bytes = size(&key.1);
            let row: Row = shown.iter().map(|at| row[*at].clone()).collect();
            let replaced = if self.mode != Mode::Table || chunk.op(index).adds() {
                self.bytes += size(&row) + key_bytes;
                self.rows.insert(key, row)
            } else {
                self.rows.remove(&key)
            };
            self.bytes -= replaced.as_ref().map_or(0, |row| size(row) + key_bytes);
            while (self.rows.len() > ROWS_MAX || self.bytes > BYTES_MAX)
                && let Some(((_, key), evicted)) = self.rows.pop_last()
            {
                self.bytes -= size(&evicted) + size(&key);
                self.truncated = true;
            }
        }
        Ok(())
    }

    fn message(&mut self, text: String) -> Result<()> {
        self.changed |= text != self.message;
        self.message = text;
        Ok(())
    }

    fn warnings(&mut self, warnings: Vec<Notice>) {
        let warnings = Notice::lines(&warnings);
        if self.mode == Mode::Finite {
            warnings.into_iter().for_each(|warning| self.request.warn(warning));
        } else {
            // Their counts keep changing.
            drop(self.message(warnings.join("\n")));
        }
    }

    fn listing(&mut self, titles: [&str; 2], rows: Vec<(String, String)>) -> Result<()> {
        let line = |(name, ty)| if titles[0] == "topic" { name } else { format!("{name} {ty}") };
        self.message(rows.into_iter().map(line).collect::<Vec<_>>().join("\n"))
    }

    fn wants_more(&mut self) -> bool {
        let interval = if self.changed { SNAPSHOT_INTERVAL } else { KEEPALIVE_INTERVAL };
        !self.is_complete()
            && self.request.check_active().is_ok()
            && (self.sent.elapsed() < interval || self.send().is_ok())
    }

    fn set_select_list(&mut self, indexes: &[usize]) {
        self.select_list = Some(indexes.to_vec());
    }

    fn set_types(&mut self, types: &[SqlType]) {
        self.types = types.to_vec();
    }

    fn set_live(&mut self, is_table: bool) {
        self.request.output.set_live(Pool::PushQueries);
        self.mode = if is_table { Mode::Table } else { Mode::Stream };
    }
}

/// The page has one type for all integers, and one for all exact numbers.
pub(super) fn describe_column(name: &str, ty: &SqlType) -> serde_json::Value {
    let ty = ty.widened().to_string().replace("pg_numeric", "decimal");
    json!({ "name": name, "type": ty })
}

fn cells(chunk: &Chunk, row: usize) -> Row {
    let columns = chunk.schema.fields().iter().zip(&chunk.columns);
    let cells = columns.map(|(field, column)| {
        column.is_valid(row).then(|| match &field.ty {
            Type::String => column.as_string::<i32>().value(row).to_owned(),
            // JSON has no NaN or infinity.
            Type::Float => format!("{:?}", column.as_primitive::<Float64Type>().value(row)),
            ty => {
                let mut json = Vec::new();
                write_json(ty, column, row, &mut json);
                let json = String::from_utf8_lossy(&json);
                let is_time = matches!(ty, Type::Micros { .. });
                if is_time { json.trim_matches('"').to_owned() } else { json.into_owned() }
            }
        })
    });
    cells.collect()
}

fn size(row: &Row) -> usize {
    size_of_val(row.as_slice()) + row.iter().flatten().map(String::len).sum::<usize>()
}
