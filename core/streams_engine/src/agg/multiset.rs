//! An ordered multiset of encoded values, and the aggregates that keep one: min, max and distinct
//! counts over tables, `mode`, and aggregates with ORDER BY.

use super::argument::entry_value;
use super::column::AggregateFunction;
use super::lists::list_column;
use super::{encoded, take_count};
use crate::state::rows::{self, Layout, put_bytes, put_len, take_bytes, take_u64};
use crate::types::Type;
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, Int64Array};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Result;

/// Each value with its multiplicity.
type Multiset = BTreeMap<Box<[u8]>, i64>;

/// What an aggregate reports of its multiset.
pub enum MultisetOutput {
    Least,
    Greatest,
    /// The least of the most frequent values.
    MostFrequent,
    DistinctCount,
    /// The least `limit` values: a list, or with a separator one string.
    List {
        limit: usize,
        separator: Option<String>,
    },
}

pub struct MultisetAggregate {
    pub ty: [Type; 1],
    pub report: MultisetOutput,
    /// The input are sort entries (`Argument::eval`), not plain values.
    pub sorted: bool,
    /// Rows may be retracted, so values outside the current result must be kept too.
    pub table: bool,
}

impl MultisetAggregate {
    fn layout(&self) -> Layout {
        let by_value = !self.sorted
            && matches!(
                self.report,
                MultisetOutput::Least | MultisetOutput::Greatest | MultisetOutput::MostFrequent
            );
        if by_value { Layout::Ordered } else { Layout::Plain }
    }

    fn add(&self, set: &mut Multiset, value: &[u8], by: i64) {
        if let Some(count) = set.get_mut(value) {
            *count = count.saturating_add(by);
            if *count == 0 {
                set.remove(value);
            }
            return;
        } else if by < 0 && matches!(self.report, MultisetOutput::List { limit: usize::MAX, .. }) {
            // A full group may lack the value that is retracted.
            return;
        }
        set.insert(value.into(), by);
        match self.report {
            _ if self.table => None,
            MultisetOutput::Least if set.len() > 1 => set.pop_last(),
            MultisetOutput::Greatest if set.len() > 1 => set.pop_first(),
            MultisetOutput::List { limit, .. } if set.len() > limit => set.pop_last(),
            _ => None,
        };
    }

    fn value<'a>(&self, element: &'a [u8]) -> Result<&'a [u8]> {
        if self.sorted { entry_value(element) } else { Ok(element) }
    }
}

impl AggregateFunction for MultisetAggregate {
    type State = Multiset;
    fn accumulate(
        &self,
        states: &mut [Multiset],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        by: i64,
    ) -> Result<()> {
        let column = arg.expect("the function has an argument");
        let valid = slots.iter().enumerate().filter(|(i, _)| column.is_valid(*i));
        if self.sorted {
            let entries = column.as_binary::<i32>();
            valid.for_each(|(i, s)| self.add(&mut states[*s as usize], entries.value(i), by));
        } else {
            let values = encoded(&self.ty, arg, self.layout());
            valid.for_each(|(i, s)| self.add(&mut states[*s as usize], values.get(i), by));
        }
        Ok(())
    }
    fn merge(&self, into: &mut Multiset, mut from: Multiset) {
        if from.len() > into.len() {
            std::mem::swap(into, &mut from);
        }
        from.iter().for_each(|(value, count)| self.add(into, value, *count));
    }
    fn output<'a>(&self, states: impl Iterator<Item = &'a Multiset> + Clone) -> Result<ArrayRef> {
        match &self.report {
            MultisetOutput::DistinctCount => {
                Ok(Arc::new(Int64Array::from_iter_values(states.map(|s| s.len() as i64))))
            }
            MultisetOutput::List { limit, separator } => {
                let list = |set: &'a Multiset| {
                    let all =
                        set.iter().flat_map(|(element, count)| (0..*count).map(move |_| element));
                    all.take(*limit).map(|element| self.value(element)).collect()
                };
                let lists: Vec<Vec<&[u8]>> = states.map(list).collect::<Result<_>>()?;
                list_column(&self.ty, separator.as_deref(), lists.into_iter())
            }
            end => {
                let one = |set: &'a Multiset| {
                    let element = match end {
                        MultisetOutput::Least => set.keys().next(),
                        MultisetOutput::Greatest => set.keys().next_back(),
                        _ => set.iter().rev().max_by_key(|(_, count)| **count).map(|(e, _)| e),
                    };
                    element.map(|e| self.value(e)).transpose()
                };
                let values = states.map(one).collect::<Result<Vec<_>>>()?;
                Ok(rows::decode(&self.ty, values, self.layout())?.remove(0))
            }
        }
    }
    fn write(&self, set: &Multiset, out: &mut Vec<u8>) {
        put_len(out, set.len());
        for (value, count) in set {
            put_bytes(out, value);
            out.extend_from_slice(&count.to_be_bytes());
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<Multiset> {
        let mut set = Multiset::new();
        for _ in 0..take_count(from)? {
            self.add(&mut set, take_bytes(from)?, take_u64(from)? as i64);
        }
        Ok(set)
    }
    fn state_bytes(&self, set: &Multiset) -> usize {
        self.heap_bytes(std::slice::from_ref(set)) - set.len() * super::column::INDEX_ENTRY_BYTES
    }
    fn heap_bytes(&self, states: &[Multiset]) -> usize {
        states.iter().map(|s| super::column::collection_bytes(s.keys().map(|v| v.len()))).sum()
    }
}
