//! Converts an accumulator's stored state when its argument's type is widened.

use super::Agg;
use super::distinct::WITH_VALUES;
use super::journal::{JournalRow, take_reference};
use super::percentile_value::PercentileValue;
use super::{
    Accumulator, Modifiers, SortKey, accumulator, family, has_unbounded_state, sums, take_count,
};
use crate::chunk::kernel;
use crate::decimal;
use crate::expr::col;
use crate::state::rows::{self, Layout, Rows, put_bytes, put_len, take, take_bytes};
use crate::types::{Field, Schema, Type};
use wellhead_base::{Code, Error, Result};

/// Everything that determines how an accumulator's state is encoded.
#[derive(Clone, Copy)]
pub struct StateFormat<'a> {
    pub function: &'a str,
    pub argument: Option<&'a Type>,
    /// The aggregate has an ORDER BY.
    pub sorted: bool,
    pub table: bool,
}

/// How a state changes with its argument's type.
#[derive(Clone, Copy)]
enum Widening {
    Unchanged,
    Sum,
    /// The state is the result.
    MinMax,
    /// A count, then encoded values, each between fields of these sizes in bytes.
    Values {
        before: usize,
        after: usize,
        layout: Layout,
    },
    Distinct,
    /// A count, then 128-bit integers.
    Units,
}

impl StateFormat<'_> {
    /// Whether the state can be converted for an argument of a wider type.
    pub fn widens_to(&self, to: &Type) -> bool {
        self.widening(to).is_some()
    }

    fn widening(&self, to: &Type) -> Option<Widening> {
        let from = self.argument?;
        let decimals = matches!(from, Type::Decimal { .. });
        let values = |before, after| Widening::Values { before, after, layout: Layout::Plain };
        Some(match family(self.function) {
            _ if from == to || decimals && scale(from) == scale(to) => Widening::Unchanged,
            _ if self.sorted => return None,
            "count" | "quantile" | "stddev" | "stddev_pop" | "variance" | "var_pop" => {
                Widening::Unchanged
            }
            "mean" | "median" if *to == Type::Float => Widening::Unchanged,
            // Of integers these keep floats, from which no exact decimal follows.
            "mean" | "median" if !decimals => return None,
            "sum" | "mean" => Widening::Sum,
            "median" | "quantile_disc" => Widening::Units,
            "min" | "max" if self.table => {
                Widening::Values { before: 0, after: 8, layout: Layout::Ordered }
            }
            "min" | "max" => Widening::MinMax,
            "first" | "last" => values(if self.table { 16 } else { 8 }, 0),
            "collect" => values(0, 0),
            "count_distinct" if self.table => values(0, 8),
            _ if self.function == "count_distinct" => Widening::Distinct,
            _ => return None,
        })
    }

    /// The state of a group without rows.
    pub fn empty_state(&self) -> Result<Vec<u8>> {
        let mut state = Vec::new();
        self.accumulator()?.write(0, &mut state);
        Ok(state)
    }

    /// An accumulator of one slot that reads and writes this format.
    fn accumulator(&self) -> Result<Box<dyn Accumulator>> {
        let key = SortKey { expr: col("key"), descending: false, nulls_first: false };
        // min and max of JSON add their own sort key.
        let explicit = self.sorted && !matches!(self.function, "min" | "max");
        let order_by = if explicit { vec![key] } else { Vec::new() };
        let a = Agg {
            function: self.function.to_owned(),
            arg: Some(Modifiers { order_by, ..Modifiers::default() }.wrap(col("value"))),
            param: Some(0.5),
            reduce: (self.function == "reduce").then(|| col("acc")),
        };
        let value = Field::new("value", self.argument.cloned().unwrap_or(Type::Int));
        let schema = Schema::new(vec![Field::new("key", Type::Int), value], 0)?;
        let mut made = accumulator(&a, &schema, self.table)?;
        made.resize(1);
        Ok(made)
    }
}

/// Reads the states of one recorded aggregate, and converts them.
pub struct StateConverter<'a> {
    format: StateFormat<'a>,
    reader: Box<dyn Accumulator>,
}

impl<'a> StateConverter<'a> {
    pub fn new(format: StateFormat<'a>) -> Result<Self> {
        Ok(StateConverter { format, reader: format.accumulator()? })
    }

    /// Splits one state off the front of a group's entry.
    pub fn take<'b>(&mut self, from: &mut &'b [u8]) -> Result<&'b [u8]> {
        let mut rest = *from;
        if !self.skip_reference(&mut rest)? {
            self.reader.read(0, &mut rest)?;
        }
        take(from, from.len() - rest.len())
    }

    fn skip_reference(&self, from: &mut &[u8]) -> Result<bool> {
        Ok(has_unbounded_state(self.format.function, self.format.table)
            && take_reference(from)?.is_some())
    }

    /// Appends a state, converted for an argument of type `to`.
    pub fn convert(
        &mut self,
        mut state: &[u8],
        to: Option<&Type>,
        out: &mut Vec<u8>,
    ) -> Result<()> {
        let journaled = self.skip_reference(&mut &*state)?;
        let (Some(from), Some(to), false) = (self.format.argument, to, journaled) else {
            out.extend_from_slice(state);
            return Ok(());
        };

        let state = &mut state;
        let mut values = |state: &mut &[u8], head: &[u8], before, after, layout| -> Result<()> {
            let count = take_count(state)?;
            out.extend_from_slice(head);
            put_len(out, count);
            for _ in 0..count {
                out.extend_from_slice(take(state, before)?);
                put_bytes(out, &widen_value(take_bytes(state)?, from, to, layout)?);
                out.extend_from_slice(take(state, after)?);
            }
            Ok(())
        };

        match self.format.widening(to).expect("the migration was planned with widens_to") {
            Widening::Unchanged => {}
            Widening::Values { before, after, layout } => {
                values(state, &[], before, after, layout)?;
            }
            Widening::Distinct => {
                if let Some(rest) = state.strip_prefix(&[WITH_VALUES]) {
                    *state = rest;
                    values(state, &[WITH_VALUES], 0, 0, Layout::Plain)?;
                }
                // What remains is the inherited sketch, which must be empty.
                if **state != [0, 0] {
                    let reason = "an earlier release kept only hashes of the distinct values";
                    return Err(Error::new(Code::STATE, reason));
                }
            }
            Widening::Sum => sums::widen(state, from, to, factor(from, to), out)?,
            Widening::MinMax => {
                self.reader.read(0, state)?;
                let value =
                    arrow_cast::cast(&self.reader.output(&[0])?, &to.arrow()).map_err(kernel)?;
                let mut writer = super::basic::min_max(to, true);
                writer.resize(1);
                writer.update(&[0], Some(&value), &[0])?;
                writer.write(0, out);
            }
            Widening::Units => {
                let count = take_count(state)?;
                put_len(out, count);
                for _ in 0..count {
                    let units = i128::take(state)?;
                    match to {
                        Type::Float => (units as f64).put(out),
                        _ => {
                            units
                                .checked_mul(factor(from, to))
                                .ok_or_else(rows::corrupt_row)?
                                .put(out);
                        }
                    }
                }
            }
        }

        out.extend_from_slice(state);
        Ok(())
    }

    /// Appends a journal segment of input rows, converted for an argument of type `to`.
    pub fn convert_rows(&self, segment: &[u8], to: Option<&Type>, out: &mut Vec<u8>) -> Result<()> {
        match self.format.argument.zip(to) {
            Some((from, to)) if from != to && !self.format.sorted => {
                for row in JournalRow::read_all(segment)? {
                    let value = &widen_value(row.value, from, to, Layout::Plain)?;
                    JournalRow { value, ..row }.write(out);
                }
            }
            _ => out.extend_from_slice(segment),
        }
        Ok(())
    }
}

fn scale(ty: &Type) -> u8 {
    if let Type::Decimal { scale, .. } = ty { *scale } else { 0 }
}

/// How many units of the wider type make one of the narrower.
fn factor(from: &Type, to: &Type) -> i128 {
    decimal::pow10(scale(to) - scale(from))
}

fn widen_value(value: &[u8], from: &Type, to: &Type, layout: Layout) -> Result<Vec<u8>> {
    let narrow = rows::decode(std::slice::from_ref(from), [Some(value)], layout)?;
    let wide = arrow_cast::cast(&narrow[0], &to.arrow()).map_err(kernel)?;
    let mut out = Rows::default();
    rows::encode(std::slice::from_ref(to), &[wide], 1, layout, &mut out);
    Ok(out.bytes)
}
