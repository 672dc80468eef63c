//! Speculative JSON parsing: the records of a topic usually differ only in their values.
//!
//! A shape holds the exact bytes between a scanned record's values, and which values are requested.
//! A record with the same bytes and well-formed values between them is itself well-formed and has
//! the same fields. Any mismatch falls back to a full scan, so shapes affect speed but never
//! results.

use super::{ScanState, Span};
use wellhead_expr::decode::scan::{Scanner, load};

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

const SKIPPED: u32 = u32::MAX;

struct Shape {
    /// The literal bytes around the values, as 8-byte words with a mask of the significant bytes.
    words: Vec<(u64, u64)>,
    steps: Vec<Step>,
    /// The word count and byte length of the literal after the last value.
    tail: (u32, u32),
    used: bool,
}
struct Step {
    words: u32,
    len: u32,
    /// The column index, or `SKIPPED`.
    field: u32,
    /// The value must not be an object, since a dotted name would refer into it.
    scalar: bool,
    depth: u32,
}

#[derive(Default)]
pub(super) struct ShapeCache {
    /// The most recently matched shape is first.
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
    /// Locates a record's values by a cached shape. If none matches, returns false and leaves `out`
    /// unspecified.
    #[inline]
    pub fn predict(&mut self, bytes: &[u8], out: &mut [Span]) -> bool {
        for i in 0..self.shapes.len() {
            if self.shapes[i].fits(bytes, out) {
                self.shapes[i].used = true;
                if i > 0 {
                    self.shapes.swap(0, i);
                }
                return true;
            }
            out.fill(Span::NONE);
        }
        false
    }
    /// Caches the shape of a successfully scanned record.
    pub fn learn(&mut self, bytes: &[u8], work: &ScanState, out: &[Span]) {
        if self.disabled
            || work.overlap
            || work.leaves.len() > LEAVES_MAX
            || bytes.len() >= super::ESCAPED as usize
        {
            return;
        }
        if self.wait > 0 {
            self.wait -= 1;
            return;
        }
        let Some(shape) = Shape::of(bytes, work, out) else { return };
        if self.shapes.len() == SHAPES_MAX {
            let last = self.shapes.pop().is_some_and(|s| s.used);
            self.backoff = if last { 0 } else { (self.backoff * 2 + 1).min(BACKOFF_MAX) };
            self.wait = self.backoff;
        }
        self.shapes.insert(0, shape);
    }
}

impl Shape {
    fn of(bytes: &[u8], work: &ScanState, out: &[Span]) -> Option<Shape> {
        let mut shape = Shape {
            words: Vec::new(),
            steps: Vec::with_capacity(work.leaves.len()),
            tail: (0, 0),
            used: false,
        };
        let mut at = 0;
        for leaf in &work.leaves {
            let words = shape.literal(&bytes[at..leaf.start]);
            // Skip a field that a later duplicate replaced.
            let field =
                leaf.field.filter(|f| out[*f].start() == leaf.start).map_or(SKIPPED, |f| f as u32);
            shape.steps.push(Step {
                words,
                len: (leaf.start - at) as u32,
                field,
                scalar: leaf.reached,
                depth: leaf.depth,
            });
            at = leaf.end;
        }
        let rest = &bytes[at..];
        shape.tail = (shape.literal(rest), rest.len() as u32);
        (shape.words.len() * 8 <= LITERAL_MAX).then_some(shape)
    }
    fn literal(&mut self, bytes: &[u8]) -> u32 {
        for part in bytes.chunks(8) {
            let mask = u64::MAX >> (8 * (8 - part.len()));
            self.words.push((load(part, 0), mask));
        }
        bytes.len().div_ceil(8) as u32
    }
    #[inline]
    fn fits(&self, bytes: &[u8], out: &mut [Span]) -> bool {
        let mut scan = Scanner::new(bytes);
        let mut words = &self.words[..];
        let mut literal = |at: usize, n: u32, len: u32| {
            let Some((these, rest)) = words.split_at_checked(n as usize) else { return false };
            words = rest;
            let mut differ = 0;
            for (i, (word, mask)) in these.iter().enumerate() {
                differ |= (load(bytes, at + i * 8) ^ word) & mask;
            }
            // Loads are zero-padded past the end, and literals contain no zeros.
            differ == 0 && at + len as usize <= bytes.len()
        };
        for step in &self.steps {
            if !literal(scan.at, step.words, step.len) {
                return false;
            }
            scan.at += step.len as usize;
            let start = scan.at;
            let first = scan.peek();
            if step.scalar && first == b'{' {
                return false;
            }
            let Ok(escaped) = scan.value_fast(step.depth) else { return false };
            if let Some(slot) = out.get_mut(step.field as usize) {
                *slot = Span::new(start, scan.at, escaped);
            }
        }
        if !literal(scan.at, self.tail.0, self.tail.1)
            || scan.at + self.tail.1 as usize != bytes.len()
        {
            return false;
        }
        bytes.len() < super::ESCAPED as usize && scan.utf8().is_ok()
    }
}
