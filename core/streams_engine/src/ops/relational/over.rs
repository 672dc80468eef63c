//! OVER windows on a stream (Flink's over aggregation), and deduplication that keeps the first row.
//!
//! A row is buffered until the watermark has passed it by the grace period. Each partition's rows
//! are then evaluated in order of time, then of further keys or arrival. A row behind the watermark
//! is late only if its own partition has moved past it, or may have expired.

use super::encoding::{BATCH_BYTES, ChunkBuilder, SortKeys};
use super::entries::{
    ARRIVALS, DueEntries, Entry, FUNCTIONS, ROW, StoredRow, fetch_add, timed_key,
};
use super::expiry::{Activity, Expiry, watermark};
use super::functions::{OVER, Run, WindowFunctions};
use crate::chunk::{Chunk, Op};
use crate::ops::{BATCH_ROWS, Cx, Operator, TableCodec, with_values};
use crate::plan::{Checked, Over};
use crate::state::rows::{corrupt_row, put_bytes};
use crate::state::sorted::SortedStore;
use crate::state::{KeyIndex, Store};
use crate::types::Schema;
use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::{Result, fnv};
use wellhead_expr::limits::check_result;

pub(crate) struct OverWindow {
    spec: Over,
    /// The input keyed by the partition, the input with its own key, and the output.
    partitioned: Arc<Schema>,
    declared: Arc<Schema>,
    schema: Arc<Schema>,
    codec: TableCodec,
    order: SortKeys,
    functions: WindowFunctions,
    expiry: Expiry,
    delay_ms: i64,
    store: SortedStore,
    /// The rest of the current chunk.
    input: Option<Chunk>,
}

/// The rows that are ready for evaluation.
#[derive(Default)]
struct ReadyRows {
    rows: ChunkBuilder,
    runs: Vec<Run>,
    partitions: KeyIndex,
    /// By slot of `partitions`.
    last_run: Vec<usize>,
    state_bytes: usize,
}

impl OverWindow {
    pub fn new(plan: &Checked, at: usize, spec: &Over) -> Result<OverWindow> {
        let input = &plan.nodes[plan.nodes[at].inputs[0].node].schema;
        Ok(OverWindow {
            spec: spec.clone(),
            partitioned: input.clone(),
            declared: plan.declared_input(at).schema.clone(),
            schema: plan.nodes[at].schema.clone(),
            codec: TableCodec::new(input),
            order: SortKeys::new(&spec.order, input)?,
            functions: WindowFunctions::new(&spec.columns, input)?,
            expiry: Expiry::new(plan, at, spec.grace_ms),
            delay_ms: spec.delay_ms(),
            store: SortedStore::default(),
            input: None,
        })
    }

    /// The greatest time of the rows that need not wait.
    fn due_through(&self) -> i64 {
        watermark(&self.store).saturating_sub(self.delay_ms)
    }

    /// Whether the partition has emitted a row whose result should have included this one.
    fn is_overtaken(&self, partition: &[u8], time: i64) -> Result<bool> {
        if self.spec.order.is_empty() || time == watermark(&self.store) {
            return Ok(false);
        }
        let last = Activity::get(&self.store, partition)?.map(|activity| activity.time);
        Ok(last > Some(time) || last == Some(time) && self.spec.waits_for_peers())
    }

    fn admit(&mut self, partition: &[u8], row: StoredRow<'_>, ready: &mut ReadyRows) -> Result<()> {
        let number =
            self.expiry.count_row(&mut self.store, partition, row.time, self.spec.limit)?;
        let Some(number) = number else { return Ok(()) };
        if !self.spec.columns.is_empty() {
            let (slot, new) = ready.partitions.insert(partition);
            if new || number == 1 {
                ready.state_bytes += self.functions.state_bytes(&self.store, partition)?;
                ready.last_run.resize(ready.partitions.len(), 0);
                ready.last_run[slot as usize] = ready.runs.len();
                let (partition, preceding) = (partition.to_vec(), number - 1);
                ready.runs.push(Run { partition, preceding, rows: Vec::new() });
            }
            ready.runs[ready.last_run[slot as usize]].rows.push(ready.rows.len());
        }
        ready.rows.push(Op::Insert, &[partition], row, &[]);
        Ok(())
    }

    fn is_full(&self, ready: &ReadyRows) -> bool {
        let bytes_max = self.store.step_bytes();
        ready.rows.is_full(&self.store)
            || ready.rows.len() >= self.functions.step_rows(bytes_max)
            || ready.state_bytes > bytes_max
    }

    /// Admits the buffered rows that are due. Returns false if it stopped because `ready` is full.
    fn release(&mut self, buffer: &mut DueEntries, ready: &mut ReadyRows) -> Result<bool> {
        let through = self.due_through();
        while let Some(first) = buffer.pop(&mut self.store, through)? {
            if self.spec.waits_for_peers() {
                for entry in self.pop_ties(buffer, first)? {
                    self.admit_entry(&entry, ready)?;
                }
            } else {
                self.admit_entry(&first, ready)?;
            }
            if self.is_full(ready) {
                return Ok(false);
            }
        }
        Ok(true)
    }

    fn admit_entry(&mut self, (key, value): &Entry, ready: &mut ReadyRows) -> Result<()> {
        let row = StoredRow::decode(value)?;
        self.admit(key.get(row.mark..).ok_or_else(corrupt_row)?, row, ready)?;
        check_result(OVER, ready.state_bytes)
    }

    /// The rows that tie with the first, in the order of their tie-breaks. Beyond one batch, it
    /// takes only the other peers in the last row's partition.
    fn pop_ties(&mut self, buffer: &mut DueEntries, first: Entry) -> Result<Vec<Entry>> {
        let tie_break_bytes = if self.spec.order.len() > 1 { 16 } else { 8 };
        let tie_break = |(key, value): &Entry| {
            let end = StoredRow::decode(value)?.mark;
            let start = end.checked_sub(tie_break_bytes).filter(|_| end <= key.len());
            start.map(|start| start..end).ok_or_else(corrupt_row)
        };
        let at = tie_break(&first)?;
        let head = &first.0[..at.start];
        // The keys of release 0.3 have no partition there, so its ties are never divided.
        let sort_key = head.strip_suffix(&peer_group(&first.0[at.end..])[..]);
        let (is_divisible, mut prefix) = (sort_key.is_some(), sort_key.unwrap_or(head).to_vec());
        let bytes_max = self.store.step_bytes().min(BATCH_BYTES);
        let rows_max = self.functions.step_rows(self.store.step_bytes()).min(BATCH_ROWS);
        let (mut ties, mut bytes, mut next) = (Vec::new(), 0, Some(first));
        while let Some(entry) = next {
            let at = tie_break(&entry)?;
            bytes += entry.1.len() + entry.0.len() - at.end + 32;
            check_result(OVER, bytes)?;
            if is_divisible && (bytes >= bytes_max || ties.len() + 1 >= rows_max) {
                entry.0[..at.start].clone_into(&mut prefix);
            }
            ties.push((at, entry));
            next = buffer.pop_within(&mut self.store, &prefix, i64::MAX)?;
        }
        ties.sort_unstable_by(|(a, left), (b, right)| left.0[a.clone()].cmp(&right.0[b.clone()]));
        Ok(ties.into_iter().map(|(_, entry)| entry).collect())
    }

    fn emit(&mut self, mut ready: ReadyRows, cx: &mut Cx<'_>) -> Result<()> {
        let Some(rows) = ready.rows.take(&self.partitioned)? else { return Ok(()) };
        let keys = self.spec.waits_for_peers().then(|| self.order.encode(&rows)).transpose()?;
        let mut columns = self.declared_columns(&rows)?;
        columns.extend(self.functions.evaluate(
            &mut self.store,
            &rows,
            keys.as_ref(),
            &ready.runs,
        )?);
        cx.emit(rows.replace(self.schema.clone(), columns));
        Ok(())
    }

    fn declared_columns(&self, rows: &Chunk) -> Result<Vec<ArrayRef>> {
        self.declared.fields().iter().map(|field| rows.column(&field.name).cloned()).collect()
    }

    /// Buffers, admits or rejects each input row. Returns false if `ready` is full.
    fn receive(
        &mut self,
        buffer: &mut DueEntries,
        ready: &mut ReadyRows,
        cx: &mut Cx<'_>,
    ) -> Result<bool> {
        let Some(chunk) = self.input.take() else { return Ok(true) };
        let partitions = self.codec.keys(chunk.key_columns(), chunk.len());
        let values = self.codec.values(chunk.value_columns(), chunk.len());
        let sort_keys = self.order.encode(&chunk)?;
        let arrivals = fetch_add(&mut self.store, ARRIVALS, chunk.len() as i64)?;
        let mut late = Vec::new();

        for (i, partition) in partitions.iter().enumerate() {
            if ready.state_bytes > self.store.step_bytes() {
                self.input = Some(chunk.split_at(i).1);
                break;
            }
            let row = StoredRow::new(&chunk, i, values.get(i), 0);
            if row.time.min(self.expiry.hold) > watermark(&self.store) {
                self.store.set_time(row.time.min(self.expiry.hold));
                if !self.release(buffer, ready)? {
                    self.input = Some(chunk.split_at(i).1);
                    break;
                }
            }

            if row.time > self.due_through() && !self.spec.order.is_empty() {
                let mut key = timed_key(ROW, row.time, sort_keys.get(i));
                if self.spec.waits_for_peers() {
                    key.extend(peer_group(partition));
                }
                if self.spec.order.len() > 1 {
                    // Hashed ties spare the engine the cost of a reproducible arrival order.
                    key.extend_from_slice(&fnv::hash(&[row.values]).to_be_bytes());
                }
                key.extend_from_slice(&(arrivals + i as i64).to_be_bytes());
                let value = StoredRow { mark: key.len(), ..row }.encode();
                key.extend_from_slice(partition);
                self.store.put(&key, &value);
            } else if self.expiry.is_late(&self.store, &chunk, i)
                || self.is_overtaken(partition, row.time)?
            {
                late.push(i as u32);
            } else {
                self.admit(partition, row, ready)?;
            }
        }

        if !late.is_empty() {
            let late = chunk.take(&late)?;
            cx.late(&late, watermark(&self.store));
            cx.emit_late(late.replace(self.declared.clone(), self.declared_columns(&late)?));
        }
        Ok(self.input.is_none())
    }
}

/// Follows the sort key of a buffered row, and keeps the peers of one partition together. It sorts
/// after the tie-break that release 0.3 has in its place.
fn peer_group(partition: &[u8]) -> Vec<u8> {
    let mut group = vec![0xff; 8];
    put_bytes(&mut group, partition);
    group
}

impl Operator for OverWindow {
    fn set_hold(&mut self, time: i64) {
        self.expiry.hold = time;
    }

    fn process_some(
        &mut self,
        _port: usize,
        chunk: Chunk,
        bytes_max: usize,
        cx: &mut Cx<'_>,
    ) -> Result<usize> {
        let used = chunk.len().min(self.functions.step_rows(bytes_max));
        self.input = Some(with_values(chunk.slice(0, used), cx)?);
        Ok(used)
    }

    fn advance(&mut self, time: i64, _cx: &mut Cx<'_>) -> Result<()> {
        self.store.set_time(time);
        Ok(())
    }

    fn resume(&mut self, cx: &mut Cx<'_>) -> Result<bool> {
        let (mut buffer, mut ready) = (DueEntries::new(ROW), ReadyRows::default());
        let done =
            self.release(&mut buffer, &mut ready)? && self.receive(&mut buffer, &mut ready, cx)?;
        self.emit(ready, cx)?;
        if done {
            self.expiry.remove_idle_partitions(&mut self.store, FUNCTIONS)?;
        }
        Ok(!done)
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        DueEntries::new(ROW).nth_deadline(&self.store, self.delay_ms, results, until)
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(&mut self.store)
    }
}
