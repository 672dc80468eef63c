//! Aggregates over the distinct values of a group: `collect_set`, `histogram`, and `sum` and `mean`
//! with DISTINCT. Values are counted, so they can be retracted.

use super::column::AggregateFunction;
use super::lists::list_column;
use super::{Accumulator, NULL, encoded, take_count};
use crate::state::rows::{self, Layout, put_bytes, put_len, take_bytes, take_i64};
use crate::types::{Type, nested};
use arrow_array::cast::AsArray;
use arrow_array::{ArrayRef, Int64Array};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::Result;

pub struct SetAggregate {
    pub ty: [Type; 1],
    pub output: SetOutput,
    pub ignore_nulls: bool,
}

pub enum SetOutput {
    List,
    Histogram,
    /// The value of a scalar subquery, or null if it has several rows.
    Single,
    /// Creates the accumulator through which the values are passed for each result.
    Fold(Box<dyn Fn() -> Result<Box<dyn Accumulator>> + Send>),
}

#[derive(Default)]
pub struct CountedSet {
    /// The arrival number and the count of each value.
    values: BTreeMap<Box<[u8]>, (u64, i64)>,
    arrivals: u64,
    value_bytes: usize,
}

impl CountedSet {
    fn add(&mut self, value: &[u8], by: i64) {
        if let Some((_, count)) = self.values.get_mut(value) {
            *count = count.saturating_add(by);
            if *count == 0 {
                self.values.remove(value);
                self.value_bytes -= value.len();
            }
        } else if by > 0 {
            // A full group may lack the value that is retracted.
            self.values.insert(value.into(), (self.arrivals, by));
            self.arrivals += 1;
            self.value_bytes += value.len();
        }
    }

    fn single(&self) -> Option<&[u8]> {
        let (value, (_, count)) = self.values.first_key_value()?;
        (self.values.len() == 1 && *count == 1).then_some(&**value)
    }

    /// The values with their counts, in arrival order.
    fn entries(&self) -> impl Iterator<Item = (&[u8], i64)> {
        let mut all = Vec::from_iter(&self.values);
        all.sort_unstable_by_key(|(_, (arrival, _))| *arrival);
        all.into_iter().map(|(value, (_, count))| (&**value, *count))
    }
}

impl SetAggregate {
    fn add(&self, set: &mut CountedSet, value: &[u8], by: i64) {
        if !self.ignore_nulls || value != NULL {
            set.add(value, by);
        }
    }
}

impl AggregateFunction for SetAggregate {
    type State = CountedSet;
    fn accumulate(
        &self,
        states: &mut [CountedSet],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        by: i64,
    ) -> Result<()> {
        for (value, slot) in encoded(&self.ty, arg, Layout::Plain).iter().zip(slots) {
            self.add(&mut states[*slot as usize], value, by);
        }
        Ok(())
    }
    fn merge(&self, into: &mut CountedSet, from: CountedSet) {
        from.entries().for_each(|(value, count)| into.add(value, count));
    }
    fn output<'a>(&self, sets: impl Iterator<Item = &'a CountedSet> + Clone) -> Result<ArrayRef> {
        if let SetOutput::Single = self.output {
            return Ok(
                rows::decode(&self.ty, sets.map(CountedSet::single), Layout::Plain)?.remove(0)
            );
        }
        let values = sets.clone().map(|set| set.entries().map(|(value, _)| value));
        let lists = list_column(&self.ty, None, values)?;
        let (values, offsets) = (lists.as_list::<i32>().values(), lists.as_list::<i32>().offsets());
        match &self.output {
            SetOutput::List | SetOutput::Single => Ok(lists),
            SetOutput::Histogram => {
                let counts = sets.flat_map(CountedSet::entries).map(|(_, count)| count);
                let counts: ArrayRef = Arc::new(Int64Array::from_iter_values(counts));
                Ok(nested::map_array((&self.ty[0], values), (&Type::Int, &counts), offsets, None))
            }
            SetOutput::Fold(create) => {
                let (mut fold, groups) = (create()?, 0..lists.len() as u32);
                let runs = groups.clone().zip(offsets.lengths());
                let slots: Vec<u32> = runs.flat_map(|(g, n)| std::iter::repeat_n(g, n)).collect();
                fold.resize(lists.len());
                fold.update(&slots, Some(values), &vec![0; slots.len()])?;
                fold.output(&groups.collect::<Vec<_>>())
            }
        }
    }
    fn write(&self, set: &CountedSet, out: &mut Vec<u8>) {
        put_len(out, set.values.len());
        for (value, count) in set.entries() {
            put_bytes(out, value);
            out.extend_from_slice(&count.to_be_bytes());
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<CountedSet> {
        let mut set = CountedSet::default();
        for _ in 0..take_count(from)? {
            self.add(&mut set, take_bytes(from)?, take_i64(from)?);
        }
        Ok(set)
    }
    fn state_bytes(&self, set: &CountedSet) -> usize {
        set.value_bytes + set.values.len() * 16
    }
    fn heap_bytes(&self, sets: &[CountedSet]) -> usize {
        sets.iter().map(|set| set.value_bytes + set.values.len() * 64).sum()
    }
}
