//! A columnar decoder and encoder for JSON objects.
//!
//! Each column reads the field of the same name. `a.b` reads `b` inside the object `a`, unless a
//! field is literally named `a.b`. A missing field is null, and the last duplicate wins. Undeclared
//! fields are validated and skipped, and a byte-order mark is ignored.
//!
//! Any value that this table does not allow makes the record unreadable:
//!
//! | type | JSON |
//! |---|---|
//! | bool | `true`, `false` |
//! | int | a whole number that fits 64 bits, including `42.0` and `4.2e1` |
//! | float | a number within a double's range, rounded to the nearest double |
//! | decimal | a number or numeric string that fits the type exactly |
//! | string | a string |
//! | bytes | a base64 string (standard alphabet, optional padding) |
//! | timestamp | a whole number of milliseconds, or an ISO 8601 string |
//! | json | any value, kept verbatim |
//! | list | an array of the element type, or of nulls |
//! | struct | an object; missing fields are null and undeclared ones are skipped |
//! | map | an object whose names are the keys |
//!
//! Decoding has two passes per chunk. The first locates the requested values, by a cached `shape`
//! or else by a full scan. The second converts them, one column at a time. Property tests compare
//! both with serde_json.

mod read;
mod shape;
mod write;

#[cfg(test)]
mod tests;

use super::Column;
use super::{Decoded, Decoder};
use shape::{Leaf, ShapeCache};
pub(crate) use wellhead_expr::decode::json::{append, check, children, unescape};
use wellhead_expr::decode::scan::{self, Scanner, SyntaxError};
use wellhead_expr::types::{Field, Type};
pub(crate) use write::JsonEncoder;
pub use write::{write_text, write_value};

/// A value's byte range in its record. Offset 0 is the opening brace, so it means "absent".
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
struct Span {
    /// The top bit marks a string with escapes.
    start: u32,
    end: u32,
}
const ESCAPED: u32 = 1 << 31;
impl Span {
    const NONE: Span = Span { start: 0, end: 0 };
    #[inline]
    fn new(start: usize, end: usize, escaped: bool) -> Span {
        Span { start: start as u32 | if escaped { ESCAPED } else { 0 }, end: end as u32 }
    }
    #[inline]
    fn is_none(self) -> bool {
        self.end == 0
    }
    #[inline]
    fn start(self) -> usize {
        (self.start & !ESCAPED) as usize
    }
    #[inline]
    fn escaped(self) -> bool {
        self.start & ESCAPED != 0
    }
}

/// The names of the requested fields.
struct FieldNames {
    names: Vec<Box<[u8]>>,
    /// Some name has a dot, so nested objects matter.
    dotted: bool,
}

pub(crate) struct JsonDecoder {
    fields: Vec<Field>,
    names: FieldNames,
    shapes: ShapeCache,
    /// One per row and field, in row-major order.
    spans: Vec<Span>,
    work: ScanState,
}

/// Scratch state for scanning a record, reused between records.
#[derive(Default)]
struct ScanState {
    /// The depth at which each field was found; the shallowest match wins. Only used with dotted
    /// names.
    depth: Vec<u32>,
    /// The dotted path of the enclosing objects, with a trailing dot.
    prefix: Vec<u8>,
    /// The scanned values in order, from which the shape is learned.
    leaves: Vec<Leaf>,
    /// A column lies inside another column's object, so the leaves do not determine a shape.
    overlap: bool,
    name: Vec<u8>,
}

impl JsonDecoder {
    pub fn new(fields: &[Field]) -> JsonDecoder {
        let names: Vec<Box<[u8]>> = fields.iter().map(|f| f.name.as_bytes().into()).collect();
        let dotted = names.iter().any(|n| n.contains(&b'.'));
        let work = ScanState { depth: vec![0; names.len()], ..ScanState::default() };
        JsonDecoder {
            fields: fields.to_vec(),
            names: FieldNames { names, dotted },
            shapes: ShapeCache::default(),
            spans: Vec::new(),
            work,
        }
    }
    /// A decoder without shape prediction, for differential tests.
    #[cfg(test)]
    pub fn unpredicted(fields: &[Field]) -> JsonDecoder {
        let mut r = JsonDecoder::new(fields);
        r.shapes.disable();
        r
    }
}

impl Decoder for JsonDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let width = self.fields.len();
        let mut bad = Vec::new();
        self.spans.clear();
        self.spans.resize(width * payloads.len(), Span::NONE);
        for (row, payload) in payloads.iter().enumerate() {
            let Some(bytes) = payload else { continue };
            let out = &mut self.spans[row * width..][..width];
            if self.shapes.predict(bytes, out) {
                continue;
            }
            out.fill(Span::NONE);
            match scan_record(bytes, &self.names, &mut self.work, out) {
                Ok(()) => self.shapes.learn(bytes, &self.work, out),
                Err(fault) => {
                    out.fill(Span::NONE);
                    bad.push((row, format!("not a JSON object: {fault}")));
                }
            }
        }
        let mut columns: Vec<Column> = Vec::with_capacity(width);
        for (i, f) in self.fields.iter().enumerate() {
            let faults = bad.len();
            let column = read::column(f, payloads, &self.spans, i, width, &mut bad);
            for (row, _) in &bad[faults..] {
                for c in &mut columns {
                    c.void(*row);
                }
                // The remaining columns see this row as absent.
                self.spans[row * width..][..width].fill(Span::NONE);
            }
            columns.push(column);
        }
        bad.sort_by_key(|(row, _)| *row);
        Decoded { columns: columns.into_iter().map(Column::finish).collect(), bad, stop: None }
    }
}

/// Finds the fields' values in a record.
fn scan_record(
    bytes: &[u8],
    names: &FieldNames,
    work: &mut ScanState,
    out: &mut [Span],
) -> Result<(), SyntaxError> {
    if bytes.len() >= ESCAPED as usize {
        return Err(SyntaxError { at: 0, what: "more than 2 GiB" });
    }
    work.prefix.clear();
    work.leaves.clear();
    work.overlap = false;
    let mut scan = Scanner::new(bytes);
    scan.at = bytes.len() - super::strip_bom(bytes).len();
    scan.skip_whitespace();
    if scan.peek() != b'{' {
        return scan.error("a { was expected");
    }
    scan_object(&mut scan, names, work, out, 0)?;
    scan.end()
}

/// Scans an object whose path is `work.prefix`. Recurses only along requested dotted names.
fn scan_object(
    scan: &mut Scanner,
    names: &FieldNames,
    work: &mut ScanState,
    out: &mut [Span],
    depth: u32,
) -> Result<(), SyntaxError> {
    if depth >= scan::DEPTH_MAX {
        return scan.error("arrays and objects are nested more than 128 deep");
    }
    scan.at += 1;
    scan.skip_whitespace();
    if scan.peek() == b'}' {
        scan.at += 1;
        return Ok(());
    }
    // Fields usually arrive in column order, so each search starts after the previous match.
    let mut hint = 0;
    loop {
        let (raw, escaped) = scan.name()?;
        if names.dotted || escaped {
            let before = work.prefix.len();
            if escaped {
                work.name.clear();
                if unescape(raw, &mut work.name).is_ok() {
                    work.prefix.extend_from_slice(&work.name);
                } else {
                    // An unpaired surrogate matches no column, and 0xff never occurs in UTF-8.
                    work.prefix.push(0xff);
                }
            } else {
                work.prefix.extend_from_slice(raw);
            }
            let found = names.names.iter().position(|n| **n == *work.prefix);
            scan_nested_field(scan, names, work, out, depth, found)?;
            work.prefix.truncate(before);
        } else {
            let n = names.names.len();
            let found = (hint..n).chain(0..hint).find(|i| *names.names[*i] == *raw);
            let start = scan.at;
            let escapes = scan.value(depth + 1)?;
            if let Some(i) = found {
                out[i] = Span::new(start, scan.at, escapes);
                hint = i + 1;
            }
            work.leaves.push(Leaf {
                start,
                end: scan.at,
                field: found,
                reached: false,
                depth: depth + 1,
            });
        }
        scan.skip_whitespace();
        match scan.peek() {
            b',' => scan.at += 1,
            b'}' => {
                scan.at += 1;
                return Ok(());
            }
            _ => return scan.error("a comma or } was expected"),
        }
        scan.skip_whitespace();
    }
}

/// Scans a value that dotted names may refer into. `work.prefix` is its full path.
fn scan_nested_field(
    scan: &mut Scanner,
    names: &FieldNames,
    work: &mut ScanState,
    out: &mut [Span],
    depth: u32,
    found: Option<usize>,
) -> Result<(), SyntaxError> {
    let start = scan.at;
    let mut reached = false;
    if names.dotted {
        for (i, n) in names.names.iter().enumerate() {
            if n.len() > work.prefix.len()
                && n[work.prefix.len()] == b'.'
                && n.starts_with(&work.prefix)
            {
                reached = true;
                // A duplicate field replaces the earlier one, including values found inside it.
                if work.depth[i] > depth {
                    out[i] = Span::NONE;
                }
            }
        }
    }
    let escapes = if reached && scan.peek() == b'{' {
        work.overlap |= found.is_some();
        let before = work.prefix.len();
        work.prefix.push(b'.');
        scan_object(scan, names, work, out, depth + 1)?;
        work.prefix.truncate(before);
        false
    } else {
        let escapes = scan.value(depth + 1)?;
        work.leaves.push(Leaf { start, end: scan.at, field: found, reached, depth: depth + 1 });
        escapes
    };
    if let Some(i) = found
        && (out[i].is_none() || work.depth[i] >= depth)
    {
        out[i] = Span::new(start, scan.at, escapes);
        work.depth[i] = depth;
    }
    Ok(())
}
