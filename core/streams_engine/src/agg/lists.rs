//! `collect`, `string_agg` and `reduce`: aggregates whose state is their result.

use super::column::{AggregateFunction, reject_retraction};
use super::{Accumulator, NULL, encoded, retraction_unsupported, take_count};
use crate::chunk::{Chunk, kernel};
use crate::expr::Bound;
use crate::state::rows::{self, Layout, Rows, put_bytes, put_len, take, take_bytes};
use crate::types::{Schema, Type, nested};
use arrow_array::cast::AsArray;
use arrow_array::{Array, ArrayRef, StringArray, UInt32Array};
use arrow_buffer::OffsetBuffer;
use std::sync::Arc;
use wellhead_base::Result;

/// Decodes lists of encoded values. With a separator, each list becomes one string.
pub(super) fn list_column<'a>(
    ty: &[Type; 1],
    separator: Option<&str>,
    lists: impl Iterator<Item = impl IntoIterator<Item = &'a [u8]>>,
) -> Result<ArrayRef> {
    let (mut values, mut lengths) = (Vec::new(), Vec::new());
    for list in lists {
        let start = values.len();
        values.extend(list.into_iter().map(Some));
        lengths.push(values.len() - start);
    }
    let items = rows::decode(ty, values, Layout::Plain)?.remove(0);
    if let Some(separator) = separator {
        let mut texts = items.as_string::<i32>().iter();
        let join = |len| {
            let texts: Vec<&str> = texts.by_ref().take(len).flatten().collect();
            (!texts.is_empty()).then(|| texts.join(separator))
        };
        return Ok(Arc::new(lengths.into_iter().map(join).collect::<StringArray>()));
    }
    let offsets = OffsetBuffer::from_lengths(lengths);
    Ok(nested::list_array(&ty[0], offsets, items, None))
}

/// The values of a stream in the order of their arrival.
pub struct Collect {
    pub ty: [Type; 1],
    /// If set, the result is one string of the non-null values instead of a list.
    pub separator: Option<String>,
    pub ignore_nulls: bool,
}
impl Collect {
    pub fn admits(&self, value: &[u8]) -> bool {
        !self.ignore_nulls || value != NULL
    }
}
impl AggregateFunction for Collect {
    type State = Rows;
    fn accumulate(
        &self,
        states: &mut [Rows],
        slots: &[u32],
        arg: Option<&ArrayRef>,
        _: &[i64],
        sign: i64,
    ) -> Result<()> {
        reject_retraction(sign)?;
        let values = encoded(&self.ty, arg, Layout::Plain);
        for (value, s) in values.iter().zip(slots).filter(|(value, _)| self.admits(value)) {
            states[*s as usize].push(value);
        }
        Ok(())
    }
    fn merge(&self, into: &mut Rows, from: Rows) {
        from.iter().for_each(|v| into.push(v));
    }
    fn output<'a>(&self, lists: impl Iterator<Item = &'a Rows> + Clone) -> Result<ArrayRef> {
        list_column(&self.ty, self.separator.as_deref(), lists.map(Rows::iter))
    }
    fn write(&self, list: &Rows, out: &mut Vec<u8>) {
        put_len(out, list.len());
        for v in list.iter() {
            put_bytes(out, v);
        }
    }
    fn read(&self, from: &mut &[u8]) -> Result<Rows> {
        let mut list = Rows::default();
        for _ in 0..take_count(from)? {
            let value = take_bytes(from)?;
            if self.admits(value) {
                list.push(value);
            }
        }
        Ok(list)
    }
    fn state_bytes(&self, list: &Rows) -> usize {
        // In the result, a value has an offset, and a null is as wide as a number.
        (list.bytes.len() + 2 * list.len()).max(8 * list.len())
    }
    fn heap_bytes(&self, lists: &[Rows]) -> usize {
        lists.iter().map(|r| r.bytes.capacity() + r.ends.capacity() * 8).sum()
    }
}

/// Folds values with an expression over `acc` and `value`. Nulls are skipped, and the first value
/// initializes `acc`. A session merge passes the later session as `value`, so the expression must
/// then be associative.
pub struct Reduce {
    ty: [Type; 1],
    schema: Arc<Schema>,
    reduce: Bound,
    /// None: no value yet.
    slots: Vec<Option<Vec<u8>>>,
    /// Scratch space: each slot's next round within a chunk. All zero between chunks.
    rounds: Vec<u32>,
}
impl Reduce {
    pub fn new(ty: Type, schema: Arc<Schema>, reduce: Bound) -> Reduce {
        Reduce { ty: [ty], schema, reduce, slots: Vec::new(), rounds: Vec::new() }
    }
    /// Folds one value into each of the slots, which must be distinct.
    fn step(&mut self, slots: &[u32], values: ArrayRef, times: &[i64]) -> Result<()> {
        let acc = rows::decode(
            &self.ty,
            slots.iter().map(|s| self.slots[*s as usize].as_deref()),
            Layout::Plain,
        )?
        .remove(0);
        let out = self.reduce.eval(&Chunk::new(
            self.schema.clone(),
            vec![acc, values.clone()],
            times.to_vec(),
        ))?;
        let (out, first) = (
            encoded(&self.ty, Some(&out), Layout::Plain),
            encoded(&self.ty, Some(&values), Layout::Plain),
        );
        for (i, s) in slots.iter().enumerate() {
            match &mut self.slots[*s as usize] {
                Some(acc) => {
                    acc.clear();
                    acc.extend_from_slice(out.get(i));
                }
                none => *none = Some(first.get(i).to_vec()),
            }
        }
        Ok(())
    }
}
impl Accumulator for Reduce {
    fn resize(&mut self, slots: usize) {
        self.slots.resize(slots, None);
        self.rounds.resize(slots, 0);
    }
    fn reset(&mut self, slot: u32) {
        self.slots[slot as usize] = None;
    }
    fn update(&mut self, slots: &[u32], arg: Option<&ArrayRef>, times: &[i64]) -> Result<()> {
        let arg = arg.expect("reduce has an argument");
        // Round n holds the n-th row of each slot, so evaluation is vectorized across slots and
        // sequential within each.
        let mut rounds: Vec<Vec<u32>> = Vec::new();
        for (i, s) in slots.iter().enumerate().filter(|(i, _)| arg.is_valid(*i)) {
            let n = &mut self.rounds[*s as usize];
            if *n as usize == rounds.len() {
                rounds.push(Vec::new());
            }
            rounds[*n as usize].push(i as u32);
            *n += 1;
        }
        for s in slots {
            self.rounds[*s as usize] = 0;
        }
        for rows in rounds {
            let values = arrow_select::take::take(arg, &UInt32Array::from(rows.clone()), None)
                .map_err(kernel)?;
            let of: Vec<u32> = rows.iter().map(|i| slots[*i as usize]).collect();
            let when: Vec<i64> = rows.iter().map(|i| times[*i as usize]).collect();
            self.step(&of, values, &when)?;
        }
        Ok(())
    }
    fn retract(&mut self, _slots: &[u32], _arg: Option<&ArrayRef>) -> Result<()> {
        Err(retraction_unsupported())
    }
    fn merge(&mut self, into: u32, from: u32) -> Result<()> {
        let Some(value) = self.slots[from as usize].clone() else { return Ok(()) };
        let value = rows::decode(&self.ty, [Some(&value[..])], Layout::Plain)?.remove(0);
        self.step(&[into], value, &[0])
    }
    fn output(&self, slots: &[u32]) -> Result<ArrayRef> {
        Ok(rows::decode(
            &self.ty,
            slots.iter().map(|s| self.slots[*s as usize].as_deref()),
            Layout::Plain,
        )?
        .remove(0))
    }
    fn write(&self, slot: u32, out: &mut Vec<u8>) {
        let v = &self.slots[slot as usize];
        out.push(u8::from(v.is_some()));
        if let Some(v) = v {
            put_bytes(out, v);
        }
    }
    fn read(&mut self, slot: u32, from: &mut &[u8]) -> Result<()> {
        self.reset(slot);
        if take(from, 1)?[0] != 0 {
            self.slots[slot as usize] = Some(take_bytes(from)?.to_vec());
        }
        Ok(())
    }
    fn bytes(&self) -> usize {
        self.slots
            .iter()
            .map(|s| s.as_ref().map_or(0, Vec::capacity) + size_of::<Option<Vec<u8>>>() + 4)
            .sum()
    }
}
