//! Prints rows as a table or JSON lines. Only the first rows are buffered, to choose the column
//! widths.

use crate::fail::CommandResult;
use crate::output::{Out, escape};
use serde_json::Value;
use std::io::{IsTerminal, stdout};
use std::sync::Arc;
use wellhead::Result;
use wellhead::streams::array::{Array, ArrayRef, AsArray};
use wellhead::streams::expr::{Bound, col};
use wellhead::streams::format::Encoder;
use wellhead::streams::{Chunk, Format, Op, Schema, Type};

/// Rows by which the widths of a table's columns are chosen; later ones may be wider, and then the
/// columns grow.
const MEASURED: usize = 500;

/// Prints the rows of one query.
pub struct Rows {
    out: Out,
    schema: Arc<Schema>,
    /// Encoders for all columns and for the key columns, which are all that a deleted row has.
    lines: Box<dyn Encoder>,
    keys: Option<Box<dyn Encoder>>,
    /// The text of each column.
    cells: Vec<Bound>,
    /// Rows that wait until the widths are known.
    waiting: Vec<Vec<String>>,
    /// Of the columns so far; none before the head was printed.
    widths: Vec<usize>,
    printed: u64,
}
impl Rows {
    pub fn new(schema: &Arc<Schema>, json: bool) -> Result<Rows> {
        let fields = schema.fields();
        let key = schema.key_fields();
        Ok(Rows {
            out: Out::stdout(json),
            lines: Format::Json.encoder(fields)?,
            keys: if key.is_empty() { None } else { Some(Format::Json.encoder(key)?) },
            cells: fields
                .iter()
                .map(|f| Bound::new(&col(&f.name).cast(Type::String), schema))
                .collect::<Result<_>>()?,
            schema: schema.clone(),
            waiting: Vec::new(),
            widths: Vec::new(),
            printed: 0,
        })
    }
    pub fn add(&mut self, chunk: &Chunk) -> CommandResult {
        self.printed += chunk.len() as u64;
        if self.out.json {
            return self.json(chunk);
        }
        let texts = self.cells.iter().map(|c| c.eval(chunk)).collect::<Result<Vec<ArrayRef>>>()?;
        let key = self.schema.key_len();
        for row in 0..chunk.len() {
            let gone = chunk.op(row) == Op::Delete;
            let text = |(i, t): (usize, &ArrayRef)| match () {
                () if gone && i == key => "(deleted)".to_owned(),
                () if (gone && i > key) || t.is_null(row) => String::new(),
                () => escape::cell(t.as_string::<i32>().value(row)),
            };
            self.waiting.push(texts.iter().enumerate().map(text).collect());
        }
        if !self.widths.is_empty() || self.waiting.len() >= MEASURED {
            self.rows()?;
        }
        Ok(())
    }
    fn json(&mut self, chunk: &Chunk) -> CommandResult {
        let (mut bytes, mut ends) = (Vec::new(), Vec::new());
        self.lines.encode(&chunk.columns, &mut bytes, &mut ends)?;
        let (mut gone, mut gone_ends) = (Vec::new(), Vec::new());
        if chunk.ops.is_some()
            && let Some(keys) = &mut self.keys
        {
            keys.encode(chunk.key_columns(), &mut gone, &mut gone_ends)?;
        }
        let terminal = stdout().is_terminal();
        let mut from = 0;
        for (row, end) in ends.into_iter().enumerate() {
            if chunk.op(row) == Op::Delete {
                let start = row.checked_sub(1).and_then(|r| gone_ends.get(r)).copied().unwrap_or(0);
                let key = gone_ends.get(row).map_or(&b"{}"[..], |end| &gone[start..*end]);
                let members = String::from_utf8_lossy(key.trim_suffix(b"}"));
                let comma = if key.len() > 2 { "," } else { "" };
                self.out.line(&format!("{members}{comma}\"_deleted\":true}}"))?;
            } else if terminal {
                self.out.line(&String::from_utf8_lossy(&bytes[from..end]))?;
            } else {
                self.out.raw(&bytes[from..end])?;
                self.out.raw(b"\n")?;
            }
            from = end;
        }
        Ok(())
    }
    /// Prints buffered rows now, since the next may take long to arrive.
    pub fn flush(&mut self) -> CommandResult {
        if !self.waiting.is_empty() {
            self.rows()?;
        }
        self.out.flush()
    }
    /// Ends the result.
    pub fn finish(mut self) -> CommandResult {
        if !self.out.json {
            self.rows()?;
            self.out.line(&format!(
                "({} row{})",
                self.printed,
                if self.printed == 1 { "" } else { "s" }
            ))?;
        }
        self.out.flush()
    }
    /// Prints the rows of a table that wait, below the head.
    fn rows(&mut self) -> CommandResult {
        let width = |s: &str| s.chars().count();
        let rows = std::mem::take(&mut self.waiting);
        if self.widths.is_empty() {
            let names: Vec<String> =
                self.schema.fields().iter().map(|f| escape::cell(&f.name)).collect();
            self.widths = names
                .iter()
                .enumerate()
                .map(|(i, n)| {
                    rows.iter().map(|r| width(&r[i])).chain([width(n)]).max().unwrap_or(0)
                })
                .collect();
            let head = self.line(&names);
            self.out.line(&head)?;
        }
        for row in &rows {
            for (w, c) in self.widths.iter_mut().zip(row) {
                *w = (*w).max(width(c));
            }
            let line = self.line(row);
            self.out.line(&line)?;
        }
        Ok(())
    }
    fn line(&self, cells: &[String]) -> String {
        let mut line = String::new();
        for (i, ((c, w), f)) in cells.iter().zip(&self.widths).zip(self.schema.fields()).enumerate()
        {
            let pad = " ".repeat(w.saturating_sub(c.chars().count()));
            if i > 0 {
                line.push_str("  ");
            }
            if f.ty.numeric() {
                line.push_str(&pad);
                line.push_str(c);
            } else {
                line.push_str(c);
                line.push_str(&pad);
            }
        }
        line.truncate(line.trim_end().len());
        line
    }
}

/// A JSON object with fields in the given order; serde's map would sort them.
fn object<'a>(members: impl Iterator<Item = (&'a str, &'a Value)>) -> String {
    let mut line = String::from("{");
    for (name, value) in members {
        if line.len() > 1 {
            line.push(',');
        }
        line.push_str(&Value::from(name).to_string());
        line.push(':');
        line.push_str(&value.to_string());
    }
    line.push('}');
    line
}

/// Prints the result of SHOW or DESCRIBE.
pub fn list(json: bool, head: &[&str], rows: &[Vec<String>]) -> CommandResult {
    let mut out = Out::stdout(json);
    if json {
        for row in rows {
            let cells: Vec<(String, Value)> = head
                .iter()
                .zip(row)
                .map(|(h, c)| {
                    (
                        h.to_lowercase(),
                        c.parse::<u64>().map_or_else(|_| c.as_str().into(), Value::from),
                    )
                })
                .collect();
            out.line(&object(cells.iter().map(|(h, v)| (h.as_str(), v))))?;
        }
    } else {
        out.table(head, rows)?;
    }
    out.flush()
}

/// Prints the result of EXPLAIN.
pub fn plan(json: bool, text: &str) -> CommandResult {
    let mut out = Out::stdout(json);
    if json {
        out.value(&serde_json::json!({ "plan": text }))?;
    } else {
        out.line(text.trim_end())?;
    }
    out.flush()
}
