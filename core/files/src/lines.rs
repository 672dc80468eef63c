//! Reads a text or log file as one column of lines.

use crate::batch::BATCH_BYTES;
use crate::encoding::invalid_utf8;
use crate::findings::UnreadableRows;
use crate::options::Options;
use crate::rows::{Column, OpenedSource, RowSource, Text};
use crate::source::describe_io_error;
use arrow_array::{ArrayRef, StringArray};
use std::io::{BufRead, Read};
use std::sync::Arc;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Type;

/// The most bytes of a line.
const LINE_BYTES_MAX: usize = 64 << 20;

struct LineSource {
    from: Text,
    /// Lines that are passed over.
    skip: usize,
    line: u64,
    wanted: usize,
    failed: Option<Error>,
}

pub fn open(from: Text, options: &Options) -> OpenedSource {
    let name = options.names.first().map_or("line", String::as_str);
    let rows =
        LineSource { from, skip: options.skip.unwrap_or(0), line: 0, wanted: 1, failed: None };
    OpenedSource {
        columns: vec![Column::new(name, Type::String)],
        found: Vec::new(),
        rows: Box::new(rows),
    }
}

impl RowSource for LineSource {
    fn project(&mut self, columns: &[usize]) -> Result<()> {
        self.wanted = columns.len();
        Ok(())
    }
    fn next(
        &mut self,
        rows: usize,
        unreadable: &mut UnreadableRows,
    ) -> Result<Option<(usize, Vec<ArrayRef>)>> {
        let (mut texts, mut bytes, mut line) = (Vec::new(), 0, Vec::new());
        while texts.len() < rows && bytes < BATCH_BYTES {
            line.clear();
            let read = self.from.by_ref().take(LINE_BYTES_MAX as u64).read_until(b'\n', &mut line);
            match read {
                Ok(n) if n > 0 && self.failed.is_none() => {}
                end => {
                    // The rows before an error are given first.
                    self.failed = self
                        .failed
                        .take()
                        .or(end.err().map(|e| Error::new(Code::FS, describe_io_error(&e))));
                    if texts.is_empty() {
                        return self.failed.take().map_or(Ok(None), Err);
                    }
                    break;
                }
            }

            self.line += 1;
            if line.len() == LINE_BYTES_MAX {
                return Err(Error::new(
                    Code::FS,
                    format!(
                        "line {} exceeds the limit of {} MiB per line",
                        self.line,
                        LINE_BYTES_MAX >> 20
                    ),
                ));
            }
            if self.line <= self.skip as u64 {
                continue;
            }

            let end = line.iter().rposition(|b| !matches!(b, b'\n' | b'\r')).map_or(0, |i| i + 1);
            bytes += end;
            match std::str::from_utf8(&line[..end]) {
                Ok(text) => texts.push(text.to_owned()),
                Err(e) => {
                    let text = String::from_utf8_lossy(&line[..end]);
                    unreadable.record_bad_row(self.line, &text, invalid_utf8(&line, &e))?;
                }
            }
        }

        let column: ArrayRef = Arc::new(StringArray::from_iter_values(&texts));
        Ok(Some((texts.len(), vec![column; self.wanted])))
    }
}
