//! A columnar decoder and encoder for JSON objects.
//!
//! Each column reads the field of the same name. `a.b` reads `b` inside the object `a`, unless a
//! field is literally named `a.b`. A missing field is null, and the last duplicate wins. Undeclared
//! fields are validated and skipped, and a byte-order mark is ignored. A source's decoder also has
//! the other spellings and the defaults of `members`, and reads `NaN` and `Infinity` as floats.
//!
//! Any value that this table does not allow makes the record unreadable:
//!
//! | type | JSON |
//! |---|---|
//! | bool | `true`, `false` |
//! | int | a whole number that fits 64 bits, including `42.0` and `4.2e1` |
//! | float | a number within a double's range, rounded to the nearest double |
//! | decimal | a number, which is rounded unless the scale is 0, or a string that fits exactly |
//! | string | a string |
//! | bytes | a base64 string (standard alphabet, optional padding) |
//! | timestamp | a whole number of milliseconds, or an ISO 8601 string |
//! | json | any value, kept verbatim |
//! | list | an array of the element type, or of nulls |
//! | struct | an object; missing fields are null and undeclared ones are skipped |
//! | map | an object whose names are the keys |
//!
//! Decoding has two passes per block. The first locates the requested values, by a cached `shape`
//! or else by a full scan. The second converts them, one column at a time. Property tests compare
//! both with serde_json.

mod block;
mod members;
mod read;
mod shape;
mod simd;
mod write;

#[cfg(test)]
mod tests;

use super::{Column, Decoded, Decoder};
use block::{BLOCK_ROWS, Block, RowSet, rows_of};
pub(crate) use members::Members;
pub use members::is_same_member;
use shape::{Leaf, ShapeCache};
use std::sync::Arc;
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

/// One field's values in the rows of a block.
type BlockSpans = [Span; BLOCK_ROWS];

/// The names of the requested fields.
struct FieldNames {
    names: Vec<Box<[u8]>>,
    /// Some name has a dot, so nested objects matter.
    dotted: bool,
    /// Those of the source. Without any, only exact names match.
    members: Arc<Members>,
}

impl FieldNames {
    /// The field that reads a member of another spelling, if it has no value yet.
    fn similar(&self, name: &[u8], scratch: &mut String, out: &[Span]) -> Option<usize> {
        if self.members.is_empty() {
            return None;
        }
        let member = self.members.similar(str::from_utf8(name).ok()?, scratch)?;
        self.names.iter().position(|n| **n == *member.name.as_bytes()).filter(|i| out[*i].is_none())
    }
}

type ShapeObserver = Box<dyn FnMut(&[u8]) + Send>;
type OutlierFilter = Box<dyn Fn(&Field, &[u8]) -> bool + Send>;

pub(crate) struct JsonDecoder {
    fields: Vec<Field>,
    names: FieldNames,
    shapes: ShapeCache,
    /// The fields of the record that is being scanned.
    scanned: Vec<Span>,
    work: ScanState,
    on_new_shape: Option<ShapeObserver>,
    outliers: Option<OutlierFilter>,
    converts_scalars: bool,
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
    allows_non_finite: bool,
    saw_non_finite: bool,
    name: Vec<u8>,
    folded: String,
}

impl JsonDecoder {
    pub fn new(fields: &[Field]) -> JsonDecoder {
        let names: Vec<Box<[u8]>> = fields.iter().map(|f| f.name.as_bytes().into()).collect();
        let dotted = names.iter().any(|n| n.contains(&b'.'));
        let work = ScanState { depth: vec![0; names.len()], ..ScanState::default() };
        JsonDecoder {
            fields: fields.to_vec(),
            names: FieldNames { names, dotted, members: Arc::default() },
            shapes: ShapeCache::default(),
            scanned: vec![Span::NONE; fields.len()],
            work,
            on_new_shape: None,
            outliers: None,
            converts_scalars: false,
        }
    }
    pub fn with_members(mut self, members: &Arc<Members>) -> JsonDecoder {
        self.names.members = members.clone();
        self
    }
    /// Reads `NaN` and `Infinity` in a float column, and skips them in undeclared fields.
    pub fn allowing_non_finite(mut self) -> JsonDecoder {
        self.work.allows_non_finite = true;
        self
    }
    /// See [`Column::convert_scalars`].
    pub fn converting_scalars(self, converts_scalars: bool) -> JsonDecoder {
        JsonDecoder { converts_scalars, ..self }
    }
    /// Passes each well-formed record that matches no cached shape to `observer`.
    pub fn on_new_shape(self, observer: ShapeObserver) -> JsonDecoder {
        JsonDecoder { on_new_shape: Some(observer), ..self }
    }
    /// Keeps the row of each misfit that `filter` accepts. The value is null, or its JSON text in
    /// a string column.
    pub fn accepting_outliers(self, filter: OutlierFilter) -> JsonDecoder {
        JsonDecoder { outliers: Some(filter), ..self }
    }
    /// A decoder without shape prediction, for differential tests.
    #[cfg(test)]
    pub fn unpredicted(fields: &[Field]) -> JsonDecoder {
        let mut r = JsonDecoder::new(fields);
        r.shapes.disable();
        r
    }

    /// A field of the scanned record whose column cannot have the value's `NaN` or `Infinity`.
    fn field_with_non_finite(&self, record: &[u8]) -> Option<&str> {
        let mut found = self.fields.iter().zip(&self.scanned).filter(|(_, span)| !span.is_none());
        let misfit = found.find(|(field, span)| {
            let text = &record[span.start()..span.end as usize];
            let is_float = field.ty == Type::Float && scan::non_finite(text).is_some();
            !is_float && check(text).is_err()
        });
        misfit.map(|(field, _)| field.name.as_str())
    }

    /// Finds the fields' values in the records of a block, and reports the malformed ones.
    fn locate(
        &mut self,
        block: &Block,
        payloads: &[Option<&[u8]>],
        spans: &mut [BlockSpans],
        bad: &mut Vec<(usize, String)>,
    ) {
        spans.iter_mut().for_each(|field| field[..payloads.len()].fill(Span::NONE));
        let all = RowSet::MAX >> (BLOCK_ROWS - payloads.len());
        let mut pending = self.shapes.predict(block, all, spans);
        while let Some(row) = rows_of(pending).next() {
            pending ^= 1 << row;
            let Some(bytes) = payloads[row] else { continue };
            self.scanned.fill(Span::NONE);
            if let Err(e) = scan_record(bytes, &self.names, &mut self.work, &mut self.scanned) {
                bad.push((row, format!("not a JSON object: {e}")));
                continue;
            }
            let is_json = !self.work.saw_non_finite;
            if !is_json && let Some(name) = self.field_with_non_finite(bytes) {
                bad.push((row, format!("field \"{name}\": only a float can be NaN or infinite")));
                continue;
            }

            if is_json && let Some(observer) = &mut self.on_new_shape {
                observer(bytes);
            }
            spans.iter_mut().zip(&self.scanned).for_each(|(field, span)| field[row] = *span);
            if is_json && !block.oversized && self.shapes.learn(bytes, &self.work, &self.scanned) {
                pending = self.shapes.predict_new(block, pending, spans);
            }
        }
    }
}

impl Decoder for JsonDecoder {
    fn decode(&mut self, payloads: &[Option<&[u8]>]) -> Decoded {
        let mut columns: Vec<Column> =
            self.fields.iter().map(|f| Column::new(&f.ty, payloads.len())).collect();
        if self.converts_scalars {
            columns.iter_mut().for_each(Column::convert_scalars);
        }
        let mut spans = vec![[Span::NONE; BLOCK_ROWS]; columns.len()];
        let mut block = Block::new();
        let declared = self.names.members.clone();
        let members: Vec<_> = self.fields.iter().map(|f| declared.get(&f.name)).collect();
        let (mut first, mut bad, mut errors) = (0, Vec::new(), Vec::new());
        while first < payloads.len() {
            let payloads = &payloads[first..first + block.fill(&payloads[first..])];
            self.locate(&block, payloads, &mut spans, &mut errors);
            for (i, field) in self.fields.iter().enumerate() {
                let (known, outliers) = (errors.len(), self.outliers.as_ref());
                let (block, member) = (&block, members[i]);
                let cells =
                    read::Cells { field, member, block, payloads, spans: &spans[i], outliers };
                cells.append_to(&mut columns[i], &mut errors);
                for (row, _) in &errors[known..] {
                    columns[..i].iter_mut().for_each(|column| column.void(first + row));
                    // The remaining columns see this row as absent.
                    spans.iter_mut().for_each(|field| field[*row] = Span::NONE);
                }
            }
            bad.extend(errors.drain(..).map(|(row, reason)| (first + row, reason)));
            first += payloads.len();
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
    scan.allows_non_finite = work.allows_non_finite;
    scan.at = bytes.len() - super::strip_bom(bytes).len();
    scan.skip_whitespace();
    if scan.peek() != b'{' {
        return scan.error("a { was expected");
    }
    scan_object(&mut scan, names, work, out, 0)?;
    work.saw_non_finite = scan.saw_non_finite;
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
            let found = found.or_else(|| names.similar(&work.prefix, &mut work.folded, out));
            scan_nested_field(scan, names, work, out, depth, found)?;
            work.prefix.truncate(before);
        } else {
            let n = names.names.len();
            let found = (hint..n).chain(0..hint).find(|i| *names.names[*i] == *raw);
            let found = found.or_else(|| names.similar(raw, &mut work.folded, out));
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
