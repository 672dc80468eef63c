//! Speculative JSON parsing: the records of a topic usually differ only in their values.
//!
//! A shape holds the exact bytes between a scanned record's values, and which values are requested.
//! A record with the same bytes and well-formed values between them is itself well-formed and has
//! the same fields. Any mismatch falls back to a full scan, so shapes affect speed but never
//! results.
//!
//! A shape is matched one field at a time against all records of a block. The iterations of that
//! loop are independent and take the same branches, so the processor overlaps them.

use super::block::{BLOCK_ROWS, Block, RowSet, rows_of};
use super::simd::{WINDOW_BYTES, digits_len, plain_len};
use super::{BlockSpans, ScanState, Span};
use std::cmp::Reverse;
use wellhead_expr::decode::scan::Scanner;

/// A scanned value.
#[derive(Clone, Copy, Debug)]
pub(super) struct Leaf {
    pub start: usize,
    pub end: usize,
    /// The column that reads it.
    pub field: Option<usize>,
    /// Whether a dotted name would refer into it if it were an object.
    pub reached: bool,
    /// The number of enclosing objects.
    pub depth: u32,
}

/// Several shapes are cached, because optional fields make them alternate.
const SHAPES_MAX: usize = 4;
/// For larger records a shape costs more than it saves.
const LEAVES_MAX: usize = 128;
const LITERAL_MAX: usize = 4096;
/// If shapes never repeat, only one in this many records is learned.
const BACKOFF_MAX: u32 = 64;

struct Shape {
    steps: Vec<Step>,
    /// The bytes after the last value.
    tail: Literal,
    /// How many records of the last block matched.
    hits: u32,
    used: bool,
}

/// A value and the bytes before it.
struct Step {
    literal: Literal,
    field: Option<usize>,
    /// The value must not be an object, since a dotted name would refer into it.
    scalar: bool,
    depth: u32,
}

/// Expected bytes as windows, each with a mask of its significant bytes.
struct Literal {
    first: (u128, u128),
    rest: Vec<(u128, u128)>,
    len: usize,
}

#[derive(Default)]
pub(super) struct ShapeCache {
    /// The shape with the most hits is first.
    shapes: Vec<Shape>,
    disabled: bool,
    /// The number of records to skip before learning another shape.
    wait: u32,
    backoff: u32,
}

impl ShapeCache {
    #[cfg(test)]
    pub fn disable(&mut self) {
        self.disabled = true;
    }
    /// Locates the values of the `pending` rows that match a shape. Returns the other rows.
    pub fn predict(&mut self, block: &Block, pending: RowSet, out: &mut [BlockSpans]) -> RowSet {
        let rest = self.shapes.iter_mut().fold(pending, |rows, s| s.locate(block, rows, out));
        self.shapes.sort_by_key(|shape| Reverse(shape.hits));
        rest
    }
    /// Like `predict`, with only the shape that `learn` has just added.
    pub fn predict_new(
        &mut self,
        block: &Block,
        pending: RowSet,
        out: &mut [BlockSpans],
    ) -> RowSet {
        self.shapes[0].locate(block, pending, out)
    }
    /// May cache the shape of a successfully scanned record. Returns whether it did.
    pub fn learn(&mut self, bytes: &[u8], work: &ScanState, out: &[Span]) -> bool {
        if self.disabled || work.overlap || work.leaves.len() > LEAVES_MAX {
            return false;
        }
        if self.wait > 0 {
            self.wait -= 1;
            return false;
        }
        let Some(shape) = Shape::of(bytes, work, out) else { return false };
        if self.shapes.len() == SHAPES_MAX {
            let last = self.shapes.pop().is_some_and(|s| s.used);
            self.backoff = if last { 0 } else { (self.backoff * 2 + 1).min(BACKOFF_MAX) };
            self.wait = self.backoff;
        }
        self.shapes.insert(0, shape);
        true
    }
}

impl Shape {
    fn of(bytes: &[u8], work: &ScanState, out: &[Span]) -> Option<Shape> {
        let value_bytes: usize = work.leaves.iter().map(|leaf| leaf.end - leaf.start).sum();
        if bytes.len() - value_bytes > LITERAL_MAX {
            return None;
        }
        let mut at = 0;
        let step = |leaf: &Leaf| Step {
            literal: Literal::new(&bytes[std::mem::replace(&mut at, leaf.end)..leaf.start]),
            // Skip a field that a later duplicate replaced.
            field: leaf.field.filter(|f| out[*f].start() == leaf.start),
            scalar: leaf.reached,
            depth: leaf.depth,
        };
        let steps = work.leaves.iter().map(step).collect();
        Some(Shape { steps, tail: Literal::new(&bytes[at..]), hits: 0, used: false })
    }

    /// Returns the `pending` rows that do not match, and resets their spans.
    fn locate(&mut self, block: &Block, pending: RowSet, out: &mut [BlockSpans]) -> RowSet {
        self.hits = 0;
        if pending == 0 {
            return 0;
        }
        let mut positions = std::array::from_fn(|row| block.record(row).start as u16);
        let mut matching = pending;
        for step in &self.steps {
            let spans = step.field.map(|field| &mut out[field]);
            matching = step.advance(block, matching, &mut positions, spans);
        }
        for row in rows_of(matching) {
            if self.tail.skip(block, positions[row].into()) != Some(block.record(row).end) {
                matching ^= 1 << row;
            }
        }
        self.hits = matching.count_ones();
        self.used |= matching != 0;
        for row in rows_of(pending ^ matching) {
            out.iter_mut().for_each(|spans| spans[row] = Span::NONE);
        }
        pending ^ matching
    }
}

impl Step {
    /// Moves the position of each row past this step. Returns the rows that match it.
    #[inline(never)]
    fn advance(
        &self,
        block: &Block,
        mut rows: RowSet,
        positions: &mut [u16; BLOCK_ROWS],
        mut spans: Option<&mut BlockSpans>,
    ) -> RowSet {
        for row in rows_of(rows) {
            if let Some(start) = self.literal.skip(block, positions[row].into())
                && let Some((end, escaped)) = skip_simple_value(block, start)
                    .map(|end| (end, false))
                    .or_else(|| self.skip_value(block, start))
            {
                if let Some(spans) = &mut spans {
                    let base = block.record(row).start;
                    spans[row] = Span::new(start - base, end - base, escaped);
                }
                positions[row] = end as u16;
            } else {
                rows ^= 1 << row;
            }
        }
        rows
    }

    /// Returns the end of a valid value, and whether it is a string with escapes.
    #[cold]
    fn skip_value(&self, block: &Block, start: usize) -> Option<(usize, bool)> {
        let mut scan = Scanner::new(&block.bytes[start..]);
        if self.scalar && scan.peek() == b'{' {
            return None;
        }
        let escaped = scan.value(self.depth).ok()?;
        scan.bytes = &scan.bytes[..scan.at];
        scan.utf8().ok().map(|()| (start + scan.at, escaped))
    }
}

/// The end of an ASCII string without escapes, or of a short number without an exponent.
#[inline]
fn skip_simple_value(block: &Block, start: usize) -> Option<usize> {
    let byte = |at: usize| block.window(at)[0];
    if byte(start) == b'"' {
        let mut end = start + 1;
        loop {
            let len = plain_len(block.window(end));
            end += len;
            if len < WINDOW_BYTES {
                return (byte(end) == b'"').then_some(end + 1);
            }
        }
    }
    let start = start + usize::from(byte(start) == b'-');
    let mut digits = digits_len(block.window(start));
    let mut end = start + digits;
    if digits == 0 || byte(start) == b'0' && digits > 1 {
        return None;
    }
    if byte(end) == b'.' {
        digits = digits_len(block.window(end + 1));
        end += 1 + digits;
    }
    (digits > 0 && matches!(byte(end), b',' | b'}')).then_some(end)
}

impl Literal {
    fn new(bytes: &[u8]) -> Literal {
        let mut windows = bytes.chunks(WINDOW_BYTES).map(|part| {
            let mut padded = [0; WINDOW_BYTES];
            padded[..part.len()].copy_from_slice(part);
            (u128::from_le_bytes(padded), u128::MAX >> (8 * (WINDOW_BYTES - part.len())))
        });
        let first = windows.next().unwrap_or_default();
        Literal { first, rest: windows.collect(), len: bytes.len() }
    }

    /// Its end, if it is at `at`. It has no NUL, so a match stays within the record.
    #[inline]
    fn skip(&self, block: &Block, at: usize) -> Option<usize> {
        let matches = |(n, (bytes, mask)): (usize, &(u128, u128))| {
            u128::from_le_bytes(*block.window(at + n * WINDOW_BYTES)) & mask == *bytes
        };
        (matches((0, &self.first)) && (1..).zip(&self.rest).all(matches)).then_some(at + self.len)
    }
}
