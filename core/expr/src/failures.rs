//! Counts the values that an expression could not compute. They become null, so that one row cannot
//! fail its batch, and the caller reports the counts beside the result.
//!
//! A failure is detected after its kernel has run, as a null result of arguments that are not null,
//! so a batch without nulls costs one comparison. Evaluation is eager: a failure is pending until
//! the whole expression is done, because CASE, AND, OR, `coalesce` or TRY_CAST may discard its row.

use std::cell::RefCell;
use std::fmt;
use std::marker::PhantomData;
use wellhead_base::{Error, SqlState};

/// Pending failures keep their arguments in memory. Further ones are counted immediately.
const PENDING_MAX: usize = 1024;

#[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
#[non_exhaustive]
pub enum FailureKind {
    Overflow,
    DatetimeOverflow,
    StringTooLong,
    DivisionByZero,
    Conversion,
    InvalidArgument,
    /// An integer of JSON lost digits as a float. This result is not null.
    Rounded,
    /// A scalar subquery has several rows, which fails a one-off query.
    Cardinality,
}

impl FailureKind {
    pub fn name(self) -> &'static str {
        match self {
            FailureKind::Overflow => "overflow",
            FailureKind::DatetimeOverflow => "datetime overflow",
            FailureKind::StringTooLong => "string overflow",
            FailureKind::DivisionByZero => "division by zero",
            FailureKind::Conversion => "failed conversion",
            FailureKind::InvalidArgument => "invalid argument",
            FailureKind::Rounded => "loss of precision",
            FailureKind::Cardinality => "cardinality violation",
        }
    }

    /// The SQLSTATE of an operation that has no more specific one.
    pub fn state(self) -> SqlState {
        match self {
            FailureKind::Overflow | FailureKind::Rounded => SqlState::NumericValueOutOfRange,
            FailureKind::DatetimeOverflow => SqlState::DatetimeFieldOverflow,
            FailureKind::StringTooLong => SqlState::ProgramLimitExceeded,
            FailureKind::DivisionByZero => SqlState::DivisionByZero,
            FailureKind::Conversion => SqlState::InvalidTextRepresentation,
            FailureKind::InvalidArgument => SqlState::InvalidParameterValue,
            FailureKind::Cardinality => SqlState::CardinalityViolation,
        }
    }

    pub fn advice(self) -> &'static str {
        match self {
            FailureKind::Overflow => "cast an operand to a wider decimal or to float",
            FailureKind::DatetimeOverflow => "check the units of the operands",
            FailureKind::StringTooLong => "ask for a result of at most 1 MiB",
            FailureKind::DivisionByZero => "divide by nullif(x, 0) if null is intended",
            FailureKind::Conversion => "use TRY_CAST if null is intended",
            FailureKind::InvalidArgument => "use try(...) if null is intended",
            FailureKind::Rounded => "cast the JSON value to int or decimal",
            FailureKind::Cardinality => "aggregate its rows, or add LIMIT 1",
        }
    }
}

/// The failures of one kind.
#[derive(Clone, Debug, PartialEq, Eq)]
#[non_exhaustive]
pub struct Failure {
    pub kind: FailureKind,
    pub count: u64,
    /// The first one with its values, such as `CAST('abc' AS int)`.
    pub example: String,
    /// That of the first one.
    pub state: SqlState,
}

impl Failure {
    /// The error where it fails a statement.
    pub fn to_error(&self) -> Error {
        let Failure { kind, example, state, .. } = self;
        Error::sql(*state, format!("{}: {example}; {}", kind.name(), kind.advice()))
    }
}

impl fmt::Display for Failure {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Failure { kind, count, example, .. } = self;
        let values = if *count == 1 { "value is" } else { "values are" };
        let outcome = if *kind == FailureKind::Rounded { "rounded" } else { "null" };
        let (name, advice) = (kind.name(), kind.advice());
        write!(f, "{name}: {count} {values} {outcome} (first: {example}); {advice}")
    }
}

/// A failed operation with its values, and its SQLSTATE.
pub(crate) type Example = (String, SqlState);

/// At most one entry for each kind.
#[derive(Clone, Debug, Default, PartialEq, Eq)]
pub struct Failures(Vec<Failure>);

impl Failures {
    pub fn is_empty(&self) -> bool {
        self.0.is_empty()
    }

    pub fn iter(&self) -> impl Iterator<Item = &Failure> {
        self.0.iter()
    }

    pub fn merge(&mut self, other: Failures) {
        other.iter().for_each(|f| self.add(f.kind, f.count, &|| (f.example.clone(), f.state)));
    }

    fn add(&mut self, kind: FailureKind, count: u64, first: &dyn Fn() -> Example) {
        match self.0.iter_mut().find(|f| f.kind == kind) {
            Some(known) => known.count += count,
            None if count > 0 => {
                let (example, state) = first();
                self.0.push(Failure { kind, count, example, state });
            }
            None => {}
        }
    }
}

/// Counts this thread's failures until it is dropped. It holds the state of the enclosing scope.
#[must_use]
pub struct FailureScope(Option<ScopeState>, PhantomData<*const ()>);

impl FailureScope {
    pub fn enter() -> FailureScope {
        FailureScope(SCOPE.replace(Some(ScopeState::default())), PhantomData)
    }

    /// The failures since the last call.
    pub fn take(&self) -> Failures {
        commit(0);
        in_scope(|state| std::mem::take(&mut state.counted))
    }
}

impl Drop for FailureScope {
    fn drop(&mut self) {
        SCOPE.set(self.0.take());
    }
}

/// Counts failures outside of an expression, such as the overflow of a sum.
pub fn report(kind: FailureKind, count: u64, example: &dyn Fn() -> String) {
    in_scope(|state| state.counted.add(kind, count, &|| (example(), kind.state())));
}

thread_local! {
    static SCOPE: RefCell<Option<ScopeState>> = const { RefCell::new(None) };
}

#[derive(Default)]
struct ScopeState {
    counted: Failures,
    pending: Vec<Pending>,
}

/// The failed rows of one kernel call.
struct Pending {
    kind: FailureKind,
    /// The row of the enclosing expression, and that of the kernel.
    rows: Vec<(u32, u32)>,
    example: Box<dyn Fn(usize) -> Example>,
}

fn in_scope<T: Default>(f: impl FnOnce(&mut ScopeState) -> T) -> T {
    SCOPE.with_borrow_mut(|state| state.as_mut().map_or_default(f))
}

/// Adds pending failures. `example` describes one of the rows.
pub(crate) fn record(kind: FailureKind, rows: &[usize], example: Box<dyn Fn(usize) -> Example>) {
    if !rows.is_empty() {
        let rows = rows.iter().map(|row| (*row as u32, *row as u32)).collect();
        in_scope(|state| state.pending.push(Pending { kind, rows, example }));
        commit(PENDING_MAX);
    }
}

/// The position of the next pending failure.
pub(crate) fn mark() -> usize {
    in_scope(|state| state.pending.len())
}

/// Moves the pending failures between two marks to other rows, or discards them.
pub(crate) fn remap(marks: std::ops::Range<usize>, to: &dyn Fn(usize) -> Option<usize>) {
    in_scope(|state| {
        for pending in &mut state.pending[marks] {
            pending
                .rows
                .retain_mut(|(row, _)| to(*row as usize).map(|r| *row = r as u32).is_some());
        }
    });
}

pub(crate) fn discard(since: usize) {
    in_scope(|state| state.pending.truncate(since));
}

/// Counts the pending failures after a mark.
pub(crate) fn commit(since: usize) {
    in_scope(|ScopeState { counted, pending }| {
        for Pending { kind, rows, example } in pending.drain(since.min(pending.len())..) {
            counted.add(kind, rows.len() as u64, &|| example(rows[0].1 as usize));
        }
    });
}
