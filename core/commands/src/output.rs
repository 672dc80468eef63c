//! Standard output: lines, tables, JSON. All but `raw` escape control characters.

pub mod escape;

use crate::fail::CommandResult;
use base64::prelude::{BASE64_STANDARD, Engine as _};
use serde_json::{Value, json};
use std::io::{self, BufWriter, StdoutLock, Write};

/// Standard output, buffered: `flush` before waiting for anything.
pub struct Out {
    w: BufWriter<StdoutLock<'static>>,
    pub json: bool,
}
impl Out {
    pub fn stdout(json: bool) -> Self {
        Self { w: BufWriter::with_capacity(64 * 1024, io::stdout().lock()), json }
    }
    pub fn raw(&mut self, bytes: &[u8]) -> CommandResult {
        Ok(self.w.write_all(bytes)?)
    }
    pub fn line(&mut self, line: &str) -> CommandResult {
        let line = if self.json { escape::json(line) } else { escape::text(line) };
        self.raw(line.as_bytes())?;
        self.raw(b"\n")
    }
    pub fn value(&mut self, v: &Value) -> CommandResult {
        self.line(&escape::json(&v.to_string()))
    }
    /// Prints an object if one item was requested, an array for several.
    pub fn one_or_many(&mut self, mut values: Vec<Value>) -> CommandResult {
        if values.len() == 1 {
            self.value(&values.remove(0))
        } else {
            self.value(&Value::Array(values))
        }
    }
    pub fn flush(&mut self) -> CommandResult {
        Ok(self.w.flush()?)
    }
    /// Columns as wide as they must be; a column whose cells are all numbers is right-aligned.
    pub fn table(&mut self, head: &[&str], rows: &[Vec<String>]) -> CommandResult {
        for line in table(head, rows) {
            self.line(&line)?;
        }
        Ok(())
    }
}

fn table(head: &[&str], rows: &[Vec<String>]) -> Vec<String> {
    let head: Vec<String> = head.iter().map(|name| escape::cell(name)).collect();
    let rows: Vec<Vec<String>> =
        rows.iter().map(|row| row.iter().map(|c| escape::cell(c)).collect()).collect();
    let width = |s: &str| s.chars().count();
    let columns: Vec<(usize, bool)> = (0..head.len())
        .map(|c| {
            let cells = || rows.iter().map(|r| r[c].as_str());
            let wide = cells().map(width).chain([width(&head[c])]).max().unwrap_or(0);
            let number =
                |s: &str| s == "-" || (!s.is_empty() && s.bytes().all(|b| b.is_ascii_digit()));
            (wide, !rows.is_empty() && cells().all(number))
        })
        .collect();
    let line = |cells: &Vec<String>| {
        let mut out = String::new();
        for (i, (cell, &(wide, right))) in cells.iter().zip(&columns).enumerate() {
            if i > 0 {
                out.push_str("  ");
            }
            let pad = " ".repeat(wide - width(cell));
            if right {
                out.push_str(&pad);
            }
            out.push_str(cell);
            if !right {
                out.push_str(&pad);
            }
        }
        out.truncate(out.trim_end().len());
        out
    };
    std::iter::once(&head).chain(&rows).map(line).collect()
}

/// Bytes as JSON: a string if they are text, otherwise an object that names the encoding.
pub fn bytes_json(bytes: Option<&[u8]>) -> Value {
    match bytes {
        None => Value::Null,
        Some(b) => match std::str::from_utf8(b) {
            Ok(s) => Value::String(s.to_owned()),
            Err(_) => json!({ "base64": BASE64_STANDARD.encode(b) }),
        },
    }
}

/// A count with thin groups: 1234567 is 1,234,567.
pub fn grouped(n: u64) -> String {
    let digits = n.to_string();
    let mut out = String::new();
    for (i, c) in digits.chars().enumerate() {
        if i > 0 && (digits.len() - i).is_multiple_of(3) {
            out.push(',');
        }
        out.push(c);
    }
    out
}

/// Items that a message names where there are more.
const NAMED_MAX: usize = 10;

/// The first few items, and how many more there are.
pub fn some_of(items: impl IntoIterator<Item = impl ToString>) -> String {
    let mut items = items.into_iter();
    let named: Vec<String> = items.by_ref().take(NAMED_MAX).map(|item| item.to_string()).collect();
    match items.count() {
        0 => named.join(", "),
        more => format!("{} and {more} more", named.join(", ")),
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn tables_align() {
        let rows = vec![vec!["a".into(), "10".into()], vec!["long name".into(), "9".into()]];
        assert_eq!(
            table(&["TOPIC", "N"], &rows),
            ["TOPIC       N", "a          10", "long name   9"]
        );
        assert_eq!(table(&["A", "B"], &[]), ["A  B"]);
    }

    #[test]
    fn bytes_are_text_or_base64() {
        assert_eq!(bytes_json(None), Value::Null);
        assert_eq!(bytes_json(Some("grün".as_bytes())), json!("grün"));
        for (raw, text) in [
            (&b"\xff"[..], "/w=="),
            (b"\xff\xfe", "//4="),
            (b"\xff\xfe\xfd", "//79"),
            (b"\xff\x00\x00\x00", "/wAAAA=="),
        ] {
            assert_eq!(bytes_json(Some(raw)), json!({ "base64": text }));
        }
    }

    #[test]
    fn counts_are_grouped() {
        for (n, text) in [(0, "0"), (999, "999"), (1_000, "1,000"), (1_234_567, "1,234,567")] {
            assert_eq!(grouped(n), text);
        }
    }
}
