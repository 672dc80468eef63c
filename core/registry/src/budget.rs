//! The work and memory that one request may use to parse and compare schemas.
//!
//! Both are counted, not measured, so the result does not depend on the machine. Exhaustion is
//! sticky: every later charge fails, and the request is rejected whatever it has computed. A
//! comparison may therefore return early with an incomplete result.

use std::cell::{Cell, OnceCell};

/// A step costs about as much as parsing one byte of a schema.
const STEPS_MAX: usize = 128_000_000;
const MEMORY_BYTES_MAX: usize = 256 << 20;
/// Nested types in a comparison, which recurses.
const DEPTH_MAX: usize = 300;
/// The cost of visiting one pair of types.
pub const PAIR_STEPS: usize = 30;
/// The estimated size of a parsed value or of a table entry.
pub const NODE_BYTES: usize = 128;

#[derive(Debug)]
pub struct Budget {
    steps_max: usize,
    bytes_max: usize,
    steps: Cell<usize>,
    bytes: Cell<usize>,
    exceeded: OnceCell<String>,
}

impl Default for Budget {
    fn default() -> Budget {
        Budget::new(STEPS_MAX, MEMORY_BYTES_MAX)
    }
}

impl Budget {
    fn new(steps_max: usize, bytes_max: usize) -> Budget {
        let (steps, bytes, exceeded) = Default::default();
        Budget { steps_max, bytes_max, steps, bytes, exceeded }
    }

    /// For requests that may run without a concurrency limit.
    pub fn small() -> Budget {
        Budget::new(1_000_000, 8 << 20)
    }

    /// Names the limit that was exceeded, if any.
    pub fn check(&self) -> Result<(), String> {
        self.exceeded.get().cloned().map_or(Ok(()), Err)
    }

    pub fn spend(&self, steps: usize) -> Result<(), String> {
        self.steps.set(self.steps.get().saturating_add(steps));
        if self.steps.get() > self.steps_max {
            self.exceeded.get_or_init(|| format!("more than {} steps of work", self.steps_max));
        }
        self.check()
    }

    /// Charges memory until the enclosing [`Budget::scoped`] ends, and the work to fill it.
    pub fn allocate(&self, bytes: usize) -> Result<(), String> {
        self.bytes.set(self.bytes.get().saturating_add(bytes));
        if self.bytes.get() > self.bytes_max {
            self.exceeded
                .get_or_init(|| format!("more than {} MiB of memory", self.bytes_max >> 20));
        }
        self.spend(bytes / 64)
    }

    /// Charges for parsing a text, before it is parsed. Punctuation approximates its node count.
    pub fn parse(&self, text: &str) -> Result<(), String> {
        self.spend(text.len())?;
        let nodes = text.bytes().filter(|b| matches!(b, b',' | b':' | b';' | b'=' | b'[' | b'{'));
        self.allocate(4 * text.len() + NODE_BYTES * nodes.count())
    }

    /// Charges for comparing a pair of types below `depth` others.
    pub fn descend(&self, depth: usize) -> Result<(), String> {
        if depth >= DEPTH_MAX {
            self.exceeded.get_or_init(|| format!("more than {DEPTH_MAX} levels of nested types"));
        }
        self.spend(PAIR_STEPS)
    }

    /// Runs `f`, which frees what it allocates.
    pub fn scoped<T>(&self, f: impl FnOnce() -> T) -> T {
        let before = self.bytes.get();
        let result = f();
        self.bytes.set(before);
        result
    }
}
