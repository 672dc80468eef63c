//! The aggregates that can be computed from an ordered multiset on disk.
//!
//! An *element* is an input value as the multiset has it. No element is a prefix of another, so
//! inverting their bytes reverses their order.

use crate::agg::distinct::WITH_VALUES;
use crate::agg::percentile::{EXACT, Fraction};
use crate::agg::percentile_value::PercentileValue;
use crate::agg::{self, Accumulator, Agg, Argument, encoded, take_count};
use crate::decimal;
use crate::state::rows::{self, Layout, Rows, put_bytes, put_len, take, take_bytes, take_i64};
use crate::types::{Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, BinaryArray};
use std::cell::{RefCell, RefMut};
use std::sync::Arc;
use wellhead_base::Result;

pub struct IndexedFunction {
    pub(super) name: String,
    pub(super) query: Query,
    pub(super) input: [Type; 1],
    /// Only the first occurrence of an element matters.
    pub(super) is_set: bool,
    /// Has one slot. For `Query::Fold`, it is that of the function without DISTINCT.
    accumulator: RefCell<Box<dyn Accumulator>>,
    encoding: Encoding,
    result: Type,
    /// Precedes the number of elements in a checkpoint.
    tag: Option<u8>,
}

/// What the result needs of the multiset.
#[derive(Clone, Copy)]
pub(super) enum Query {
    DistinctCount,
    /// A running aggregate of the distinct elements.
    Fold,
    Least(usize),
    Greatest,
    MostFrequent,
    Percentile(Fraction),
}

#[derive(Clone, Copy, PartialEq)]
enum Encoding {
    Value(Layout),
    /// See `Argument::eval`.
    SortEntry,
    Float,
    /// An integer or a decimal, in 128 bits.
    Units,
}

/// Visits an element and its count.
pub(super) type OnElement<'a> = dyn FnMut(&[u8], i64) -> Result<()> + 'a;

impl IndexedFunction {
    /// None if the aggregate has no journal, or needs its whole state.
    pub fn new(name: &str, a: &Agg, schema: &Schema, table: bool) -> Result<Option<Self>> {
        let has_journal = agg::has_unbounded_state(&a.function, table);
        let Some(arg) = Argument::new(a, schema)?.filter(|_| has_journal) else { return Ok(None) };
        let (family, result) = (agg::family(&a.function), agg::result_type(a, schema, table)?);
        let (plain, ordered) = (Encoding::Value(Layout::Plain), Encoding::Value(Layout::Ordered));
        let is_sorted = !arg.key_types().is_empty();
        let (query, encoding) = match (family, is_sorted, agg::modifiers_of(a).limit) {
            ("count_distinct", false, _) => (Query::DistinctCount, plain),
            ("sum_distinct" | "mean_distinct", false, _) => (Query::Fold, plain),
            ("min", false, _) => (Query::Least(1), ordered),
            ("max", false, _) => (Query::Greatest, ordered),
            ("mode", false, _) => (Query::MostFrequent, ordered),
            ("min" | "first", true, _) => (Query::Least(1), Encoding::SortEntry),
            ("max" | "last", true, _) => (Query::Greatest, Encoding::SortEntry),
            ("collect" | "string_agg", true, Some(limit)) if table => {
                (Query::Least(limit as usize), Encoding::SortEntry)
            }
            ("median" | "quantile" | "quantile_disc", false, _) => (
                Query::Percentile(Fraction::of(a)),
                if result == Type::Float { Encoding::Float } else { Encoding::Units },
            ),
            _ => return Ok(None),
        };
        let mut accumulator = match query {
            Query::Fold => agg::accumulator(&agg::without_distinct(a), schema, table)?,
            _ => agg::accumulator(a, schema, table)?,
        };
        accumulator.resize(1);
        let accumulator = RefCell::new(accumulator);
        let tag = match family {
            "count_distinct" if !table => Some(WITH_VALUES),
            "quantile" if !table => Some(EXACT),
            _ => None,
        };
        let (name, input, is_set) = (name.to_owned(), [arg.ty()], !table && encoding == plain);
        Ok(Some(IndexedFunction { name, query, input, is_set, accumulator, encoding, result, tag }))
    }

    /// The accumulator with a stored state in slot 0, or without any row if `state` is empty.
    pub(super) fn restore(&self, mut state: &[u8]) -> Result<RefMut<'_, Box<dyn Accumulator>>> {
        let mut accumulator = self.accumulator.borrow_mut();
        accumulator.reset(0);
        if !state.is_empty() {
            accumulator.read(0, &mut state)?;
        }
        Ok(accumulator)
    }

    /// The element of each row. That of a null is meaningless.
    pub(super) fn elements(&self, arg: &ArrayRef) -> Rows {
        let mut out = Rows::default();
        match self.encoding {
            Encoding::Value(layout) => return encoded(&self.input, Some(arg), layout),
            Encoding::SortEntry => {
                (0..arg.len()).for_each(|row| out.push(arg.as_binary::<i32>().value(row)));
            }
            Encoding::Float => {
                for x in f64::column(Some(arg)) {
                    out.push(&float_element(x.unwrap_or_default()));
                }
            }
            Encoding::Units => {
                for x in i128::column(Some(arg)) {
                    out.push(&units_element(x.unwrap_or_default()));
                }
            }
        }
        out
    }

    /// A column of one input value that has this element.
    pub(super) fn input_of(&self, element: &[u8]) -> Result<ArrayRef> {
        let [ty] = &self.input;
        let units = |x| i128::output(vec![Some(x)], ty);
        Ok(match (self.encoding, ty) {
            (Encoding::Value(layout), _) => {
                rows::decode(&self.input, [Some(element)], layout)?.remove(0)
            }
            (Encoding::SortEntry, _) => Arc::new(BinaryArray::from_vec(vec![element])),
            (Encoding::Units, _) => units(units_of(element)?),
            (Encoding::Float, Type::Int) => units((float_of(element)? as i64).into()),
            (Encoding::Float, &Type::Decimal { precision, scale }) => {
                units(decimal_of(float_of(element)?, precision, scale))
            }
            (Encoding::Float, _) => f64::output(vec![Some(float_of(element)?)], ty),
        })
    }

    /// Whether a checkpoint has each element once, with its count.
    pub(super) fn stores_counts(&self) -> bool {
        !matches!(self.query, Query::Percentile(_)) && self.tag.is_none()
    }

    /// Reads what the function's accumulator has written, without building its state. Returns the
    /// hashes that a distinct count has inherited.
    pub(super) fn read_checkpoint<'a>(
        &self,
        state: &'a [u8],
        each: &mut OnElement<'_>,
    ) -> Result<&'a [u8]> {
        let from = &mut state.strip_prefix(self.tag.as_slice()).unwrap_or(state);
        let elements = match self.tag.filter(|_| from.len() == state.len()) {
            None => take_count(from)?,
            Some(WITH_VALUES) => 0,
            Some(_) => return Err(rows::corrupt_row()),
        };
        for _ in 0..elements {
            match self.encoding {
                Encoding::Float => each(&float_element(f64::take(from)?), 1)?,
                Encoding::Units => each(&units_element(i128::take(from)?), 1)?,
                _ if self.stores_counts() => each(take_bytes(from)?, take_i64(from)?)?,
                _ => each(take_bytes(from)?, 1)?,
            }
        }
        if self.tag != Some(WITH_VALUES) {
            return Ok(&[]);
        }
        *from = from.strip_prefix(&[0]).ok_or_else(rows::corrupt_row)?;
        let hashes = take_count(from)?;
        take(from, 8 * hashes)
    }

    /// The inverse of `read_checkpoint`. Only a function that `stores_counts` may have elements.
    pub(super) fn checkpoint(&self, elements: CountedState, inherited: &[u8]) -> Vec<u8> {
        let mut state = [self.tag.as_slice(), &elements.finish()].concat();
        if self.tag == Some(WITH_VALUES) {
            state.push(0);
            put_len(&mut state, inherited.len() / 8);
            state.extend_from_slice(inherited);
        }
        state
    }

    /// The result that lies this far from one element towards the next.
    pub(super) fn interpolate(&self, lower: &[u8], upper: &[u8], rest: f64) -> Result<ArrayRef> {
        fn between<N: PercentileValue>(lower: N, upper: N, rest: f64, ty: &Type) -> ArrayRef {
            N::output(
                vec![Some(if rest > 0.0 { lower.interpolate(upper, rest) } else { lower })],
                ty,
            )
        }
        Ok(match self.encoding {
            Encoding::Float => between(float_of(lower)?, float_of(upper)?, rest, &self.result),
            _ => between(units_of(lower)?, units_of(upper)?, rest, &self.result),
        })
    }
}

/// The stored state of a function that `stores_counts`.
#[derive(Default)]
pub(super) struct CountedState {
    pub len: usize,
    pub bytes: Vec<u8>,
}

impl CountedState {
    pub fn push(&mut self, element: &[u8], count: i64) {
        put_bytes(&mut self.bytes, element);
        self.bytes.extend_from_slice(&count.to_be_bytes());
        self.len += 1;
    }

    pub fn finish(self) -> Vec<u8> {
        let mut state = Vec::new();
        put_len(&mut state, self.len);
        [state, self.bytes].concat()
    }
}

fn float_element(x: f64) -> [u8; 8] {
    rows::float_ordered(x).to_be_bytes()
}

fn float_of(mut element: &[u8]) -> Result<f64> {
    rows::take_u64(&mut element).map(rows::float_from)
}

fn units_element(x: i128) -> [u8; 16] {
    (x ^ i128::MIN).to_be_bytes()
}

fn units_of(mut element: &[u8]) -> Result<i128> {
    Ok(i128::take(&mut element)? ^ i128::MIN)
}

/// The units of a decimal that converts to exactly this float. Beyond 15 digits, rounding can miss
/// it, and a retraction would not find its element.
fn decimal_of(x: f64, precision: u8, scale: u8) -> i128 {
    let (mut low, mut high) = (1 - decimal::pow10(precision), decimal::pow10(precision) - 1);
    let mut guess = decimal::from_float(x, scale).unwrap_or(0).clamp(low, high);
    while low < high {
        match decimal::to_float(guess, scale).total_cmp(&x) {
            std::cmp::Ordering::Less => low = guess + 1,
            std::cmp::Ordering::Equal => break,
            std::cmp::Ordering::Greater => high = guess - 1,
        }
        guess = low.midpoint(high);
    }
    guess
}
