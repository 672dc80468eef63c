//! Aggregation without windows and over tumbling and hopping windows (Kafka Streams'
//! `KStreamAggregate`, `KTableAggregate` and `KStreamWindowAggregate`).
//!
//! A window is open until stream time reaches its end plus the grace period. Later rows for it are
//! late and change nothing. With `Emit::Final` each group is emitted once, when the window closes.
//!
//! A closed window stays queryable for a day or its own size, whichever is longer. Over capacity,
//! the oldest windows are evicted sooner, but only whole and after they reach the changelog.

use super::grouping::{
    AggregateColumns, LatestHeaders, emit_late_rows, slot_bytes, slot_bytes_max, with_keys,
};
use super::paging::{EntryInfo, Pageable, push_group};
use super::retention::WindowRetention;
use super::{Cx, NO_KEY, Operator, Readers, SkippedRows, TableCodec, nth_deadline};
use crate::advice::FrontEnd;
use crate::agg::journal::{JOURNAL_PREFIX, JournalHead};
use crate::agg::{Accumulator, of_no_rows};
use crate::chunk::{Chunk, Op, kernel};
use crate::erasure::is_marker;
use crate::headers::Headers;
use crate::keys::{KeyRange, Smallest};
use crate::plan::{Aggregate, CheckedNode, Emit, INPUT_TIME_HEADER, Rules, Window};
use crate::state::rows::{self, Layout, Rows};
use crate::state::{DirtySlots, KeyIndex, Store};
use crate::types::{Schema, Type};
use arrow_array::{Array, ArrayRef, TimestampMillisecondArray, UInt32Array};
use std::collections::BTreeMap;
use std::collections::btree_map::Entry;
use std::ops::Range;
use std::sync::Arc;
use wellhead_base::Result;

/// The groups of one window, or all groups without windows.
struct WindowState {
    keys: KeyIndex,
    columns: Vec<Box<dyn Accumulator>>,
    /// The latest row's time, per slot.
    times: Vec<i64>,
    /// The row count per group. A table's group is deleted when it reaches zero.
    rows: Vec<i64>,
    /// Changed since the last commit.
    dirty: DirtySlots,
    /// Changed since results were last emitted.
    pending: DirtySlots,
    /// Whether a result was emitted, so that an update or deletion must retract it.
    emitted: Vec<bool>,
    headers: LatestHeaders,
}

/// Boxed, as there may be very many with few groups.
type WindowStates = BTreeMap<i64, Box<WindowState>>;

pub struct GroupBy {
    spec: Aggregate,
    schema: Arc<Schema>,
    key_types: Vec<Type>,
    columns: AggregateColumns,
    /// By start time. An unwindowed aggregation has one entry, at 0.
    open_windows: WindowStates,
    /// Immutable, and retained for queries.
    closed_windows: WindowStates,
    retention: WindowRetention,
    stream_time: i64,
    hold: i64,
    emit_old_values: bool,
    /// Each result gets `INPUT_TIME_HEADER`.
    emit_input_times: bool,
    /// The keys of deleted groups, for the changelog.
    tombstones: Vec<Vec<u8>>,
    old_values: BTreeMap<(i64, u32), Vec<u8>>,
    keys: Rows,
}

/// The distinct keys of a chunk. A row in several hopping windows is hashed only once.
struct DistinctKeys {
    id_of_row: Vec<u32>,
    /// By id: the start of the last window that had the key, and its slot there.
    slots: Vec<Option<(i64, u32)>>,
}

impl DistinctKeys {
    fn new(keys: &Rows) -> DistinctKeys {
        let mut index = KeyIndex::default();
        let id_of_row = keys.iter().map(|key| index.insert(key).0).collect();
        DistinctKeys { id_of_row, slots: vec![None; index.len()] }
    }
}

const NEVER: i64 = i64::MIN;
const NO_NULL_GROUP: &str = "its group is null, and the state is from a release without that \
                             group: recompute it with `wellhead streams reset`, or drop the \
                             stored query with DELETE TOPIC and create it again";

impl GroupBy {
    /// The key of `input` must be the grouping columns.
    pub fn new(
        node: &CheckedNode,
        spec: &Aggregate,
        input: &Arc<Schema>,
        table: bool,
        readers: Readers,
    ) -> Result<GroupBy> {
        let key_types = input.key_fields().iter().map(|f| f.ty.clone()).collect();
        let columns = AggregateColumns::new(node, spec, input, table)?;
        Ok(GroupBy {
            spec: spec.clone(),
            schema: node.schema.clone(),
            key_types,
            columns,
            open_windows: BTreeMap::new(),
            closed_windows: BTreeMap::new(),
            retention: WindowRetention::new(readers.past),
            stream_time: NEVER,
            hold: i64::MAX,
            emit_old_values: readers.before,
            emit_input_times: false,
            tombstones: Vec::new(),
            old_values: BTreeMap::new(),
            keys: Rows::default(),
        })
    }

    pub(crate) fn with_rules(self, rules: Rules) -> GroupBy {
        GroupBy { columns: self.columns.with_rules(rules), ..self }
    }

    pub(crate) fn with_input_times(self, emit_input_times: bool) -> GroupBy {
        GroupBy { emit_input_times, ..self }
    }

    /// Whether its only group has a result even without rows.
    fn keeps_empty_group(&self) -> bool {
        self.columns.rules == Rules::Standard && self.schema.key_len() == 0
    }

    fn size(&self) -> i64 {
        match self.spec.window {
            Some(Window::Tumbling { size_ms } | Window::Hopping { size_ms, .. }) => size_ms,
            _ => 0,
        }
    }
    fn closed(&self, start: i64) -> bool {
        self.spec.window.is_some()
            && start.saturating_add(self.size()).saturating_add(self.spec.grace_ms)
                <= self.stream_time
    }
    /// Whether the window is past its retention.
    fn expired(&self, start: i64) -> bool {
        self.closed(start.saturating_add(self.retention.retention_ms(self.size())))
    }
    /// Open and closed windows by start time.
    fn all_windows(&self) -> impl Iterator<Item = (&i64, &WindowState)> {
        self.closed_windows.iter().chain(&self.open_windows).map(|(start, s)| (start, &**s))
    }
    /// The starts of the windows that a time is in, earliest first. As in Kafka Streams none starts
    /// before the epoch.
    fn windows(&self, time: i64, out: &mut Vec<i64>) {
        out.clear();
        match self.spec.window {
            Some(Window::Tumbling { size_ms }) => out.push(time.div_euclid(size_ms) * size_ms),
            Some(Window::Hopping { size_ms, advance_ms }) => {
                let first = ((time - size_ms).div_euclid(advance_ms) + 1) * advance_ms;
                let mut at = if time >= 0 { first.max(0) } else { first };
                while at <= time {
                    out.push(at);
                    at += advance_ms;
                }
            }
            _ => out.push(0),
        }
    }

    /// The times that are in the same windows as `time`.
    fn pane(&self, time: i64) -> Range<i64> {
        let (size, advance) = self.spec.window.and_then(Window::grid).expect("fixed windows");
        let since_start = time.rem_euclid(advance);
        let since_end = (since_start - size).rem_euclid(advance);
        time.saturating_sub(since_start.min(since_end))
            ..time.saturating_add(advance - since_start.max(since_end))
    }

    /// Gets or creates a window. One that the current chunk closed stays here until it is emitted.
    fn open_window(&mut self, start: i64) -> Result<&mut WindowState> {
        WindowState::get_or_create(&mut self.open_windows, start, &self.columns)
    }

    /// Adds the selected rows of a chunk (None: all) to one window.
    fn add_to_window(
        &mut self,
        start: i64,
        chunk: &Chunk,
        args: &[Option<ArrayRef>],
        rows: Option<&[u32]>,
        mut distinct: Option<&mut DistinctKeys>,
        cx: &mut Cx<'_>,
    ) -> Result<()> {
        let n = rows.map_or(chunk.len(), <[u32]>::len);
        let keys = std::mem::take(&mut self.keys);
        let row = |i: usize| rows.map_or(i, |r| r[i] as usize);
        let every = self.spec.emit == Emit::Every;
        let mut from = 0;
        let mut slots: Vec<u32> = Vec::with_capacity(n);
        let mut times: Vec<i64> = Vec::with_capacity(n);

        while from < n {
            // `Emit::Every` needs a result per row, so a batch ends where a group repeats.
            slots.clear();
            times.clear();
            let mut seen = DirtySlots::default();
            let window = self.open_window(start)?;
            let mut to = from;
            while to < n {
                let i = row(to);
                let cached = distinct.as_mut().map(|d| &mut d.slots[d.id_of_row[i] as usize]);
                let (slot, new) = match cached {
                    Some(Some((window, slot))) if *window == start => (*slot, false),
                    _ => window.keys.insert(keys.get(i)),
                };
                if let Some(cached) = cached {
                    *cached = Some((start, slot));
                }
                if every {
                    if !new && seen.marked(slot) {
                        break;
                    }
                    seen.mark(slot);
                }
                if new {
                    window.init_slot(slot);
                }
                slots.push(slot);
                times.push(chunk.times[i]);
                to += 1;
            }

            self.save_old_values(start, &slots)?;
            let window = self.open_window(start)?;
            for (c, arg) in window.columns.iter_mut().zip(args) {
                let part = match (arg, rows) {
                    (None, _) => None,
                    (Some(a), None) => Some(a.slice(from, to - from)),
                    (Some(a), Some(r)) => Some(
                        arrow_select::take::take(a, &UInt32Array::from(r[from..to].to_vec()), None)
                            .map_err(kernel)?,
                    ),
                };
                c.update(&slots, part.as_ref(), &times)?;
            }

            window.headers.record(chunk.headers.as_ref(), &slots, (from..to).map(row));
            for (slot, t) in slots.iter().zip(&times) {
                let i = *slot as usize;
                window.rows[i] += 1;
                window.times[i] = window.times[i].max(*t);
                window.dirty.mark(*slot);
                window.pending.mark(*slot);
            }

            if every {
                let slots = self.open_window(start)?.pending.take();
                self.emit_results(start, &slots, cx)?;
            }
            from = to;
        }

        self.keys = keys;
        Ok(())
    }

    /// Encodes a chunk's keys, and returns the aggregates' arguments.
    fn begin(&mut self, chunk: &Chunk) -> Result<Vec<Option<ArrayRef>>> {
        let (types, columns) = (&self.key_types, chunk.key_columns());
        self.keys.clear();
        rows::encode(types, columns, chunk.len(), Layout::Ordered, &mut self.keys);
        self.columns.eval(chunk)
    }

    /// Applies a table's changes: retracts old rows, and adds new ones to all but `full_columns`.
    fn table_changes(
        &mut self,
        chunk: &Chunk,
        full_columns: &[usize],
        cx: &mut Cx<'_>,
    ) -> Result<()> {
        let args = self.begin(chunk)?;
        let keys = std::mem::take(&mut self.keys);
        let (mut skipped, mut slots) = (SkippedRows::default(), Vec::new());
        let (rules, emits_every) = (self.columns.rules, self.spec.emit == Emit::Every);
        let is_skipped = |i: usize| rules.skips(chunk.key_columns(), i);

        let mut end = 0;
        while end < chunk.len() {
            let (start, adds) = (end, chunk.op(end).adds());
            end += 1;
            if is_skipped(start) {
                skipped.add(start);
                continue;
            }
            // A run of added rows, or of retracted ones, reaches each accumulator in one call.
            while !emits_every
                && end < chunk.len()
                && chunk.op(end).adds() == adds
                && !is_skipped(end)
            {
                end += 1;
            }

            let window = self.open_window(0)?;
            slots.clear();
            for i in start..end {
                let (slot, new) = window.keys.insert(keys.get(i));
                if new {
                    window.init_slot(slot);
                }
                slots.push(slot);
            }
            self.save_old_values(0, &slots)?;

            let window = self.open_window(0)?;
            for (at, (c, arg)) in window.columns.iter_mut().zip(&args).enumerate() {
                let part = arg.as_ref().map(|a| a.slice(start, end - start));
                if !adds {
                    c.retract(&slots, part.as_ref())?;
                } else if !full_columns.contains(&at) {
                    c.update(&slots, part.as_ref(), &chunk.times[start..end])?;
                }
            }
            window.headers.record(chunk.headers.as_ref(), &slots, start..end);
            for (&slot, &time) in slots.iter().zip(&chunk.times[start..end]) {
                let s = slot as usize;
                window.rows[s] += if adds { 1 } else { -1 };
                window.times[s] = window.times[s].max(time);
                window.dirty.mark(slot);
                window.pending.mark(slot);
            }

            // Do not emit the intermediate state of an update within one group.
            let half = chunk.op(start) == Op::Before
                && end < chunk.len()
                && keys.get(start) == keys.get(end);
            if emits_every && !half {
                let pending = self.open_window(0)?.pending.take();
                self.emit_results(0, &pending, cx)?;
            }
        }

        let is_sql = cx.at.0.rules(cx.at.1) == Rules::Standard;
        cx.skip(chunk, skipped, if is_sql { NO_NULL_GROUP } else { NO_KEY });
        self.keys = keys;
        Ok(())
    }

    /// Deletes the groups of erasure markers, and retracts their results.
    fn erase(&mut self, markers: &Chunk, cx: &mut Cx<'_>) -> Result<()> {
        debug_assert!(self.spec.window.is_none(), "no marker reaches a window");
        let keys = TableCodec::new(&markers.schema).keys(markers.key_columns(), markers.len());
        for (key, &time) in keys.iter().zip(&markers.times) {
            let Some(slot) = self.open_window(0)?.keys.find(key) else { continue };
            self.save_old_values(0, &[slot])?;

            let (i, tracks_emitted) = (slot as usize, self.emit_old_values);
            let window = self.open_window(0)?;
            (window.rows[i], window.times[i]) = (0, window.times[i].max(time));
            window.emitted[i] |= !tracks_emitted;
            window.headers.set(slot, None);
            window.pending.mark(slot);
        }

        let pending = self.open_window(0)?.pending.take();
        self.emit_results(0, &pending, cx)
    }

    /// Saves the last emitted results of these groups before they change.
    fn save_old_values(&mut self, start: i64, slots: &[u32]) -> Result<()> {
        // A final result has no predecessor.
        if !self.emit_old_values || self.spec.emit == Emit::Final {
            return Ok(());
        }
        let Some(window) = self.open_windows.get(&start) else { return Ok(()) };
        let mut fresh: Vec<u32> = slots
            .iter()
            .copied()
            .filter(|s| window.emitted[*s as usize] && !self.old_values.contains_key(&(start, *s)))
            .collect();
        fresh.sort_unstable();
        fresh.dedup();
        if fresh.is_empty() {
            return Ok(());
        }
        let columns = window.outputs(&fresh)?;
        let types: Vec<Type> = self.schema.value_fields().iter().map(|f| f.ty.clone()).collect();
        let mut out = Rows::default();
        rows::encode(&types, &columns, fresh.len(), Layout::Plain, &mut out);
        for (i, s) in fresh.iter().enumerate() {
            self.old_values.insert((start, *s), out.get(i).to_vec());
        }
        Ok(())
    }

    fn emit_results(&mut self, start: i64, slots: &[u32], cx: &mut Cx<'_>) -> Result<()> {
        let Some(window) = self.open_windows.get(&start) else { return Ok(()) };
        if slots.is_empty() {
            return Ok(());
        }

        let now = self.results(start, window, slots)?;
        if now.headers.is_some() {
            self.open_windows
                .get_mut(&start)
                .expect("the window is open")
                .headers
                .clear_slots(slots);
        }

        let window = &self.open_windows[&start];
        let keeps_empty = self.keeps_empty_group();
        let table_rows = |s: &u32| keeps_empty || window.rows[*s as usize] > 0;
        let all_live = slots.iter().all(table_rows);
        if !self.emit_old_values && all_live {
            cx.emit(now);
            if self.columns.table {
                let window = self.open_windows.get_mut(&start).expect("the window is open");
                for s in slots {
                    window.emitted[*s as usize] = true;
                }
            }
            return Ok(());
        }

        let types: Vec<Type> = self.schema.value_fields().iter().map(|f| f.ty.clone()).collect();
        let olds: Vec<Option<Vec<u8>>> =
            slots.iter().map(|s| self.old_values.remove(&(start, *s))).collect();
        let old_columns = rows::decode(&types, olds.iter().map(|o| o.as_deref()), Layout::Plain)?;
        let (mut row, mut picks, mut ops) = (Vec::new(), Vec::new(), Vec::new());
        for (i, s) in slots.iter().enumerate() {
            debug_assert!(
                olds[i].is_none() || window.emitted[*s as usize],
                "a group retracts only a result that it has emitted"
            );
            let live = table_rows(s);
            if olds[i].is_some() || (!live && window.emitted[*s as usize]) {
                row.push(i as u32);
                picks.push((1, i));
                ops.push(if live { Op::Before } else { Op::Delete });
            }
            if live {
                row.push(i as u32);
                picks.push((0, i));
                ops.push(if olds[i].is_some() { Op::After } else { Op::Insert });
            }
        }

        let wide = now.take(&row)?;
        let mut columns = wide.key_columns().to_vec();
        for (n, o) in now.value_columns().iter().zip(&old_columns) {
            columns.push(rows::interleave(&[n, o], &picks)?);
        }
        cx.emit(
            Chunk::new(self.schema.clone(), columns, wide.times.clone())
                .with_ops(Some(ops.into()))
                .with_headers(wide.headers),
        );

        let window = self.open_windows.get_mut(&start).expect("the window is open");
        for s in slots {
            let i = *s as usize;
            if keeps_empty || window.rows[i] > 0 {
                window.emitted[i] = true;
            } else if window.keys.live(*s) {
                self.tombstones.push(window.keys.key(*s).to_vec());
                window.emitted[i] = false;
                window.keys.remove(*s);
                window.columns.iter_mut().for_each(|c| c.reset(*s));
            }
        }
        Ok(())
    }

    fn results(&self, start: i64, window: &WindowState, slots: &[u32]) -> Result<Chunk> {
        let mut columns = rows::decode(
            &self.key_types,
            slots.iter().map(|s| Some(window.keys.key(*s))),
            Layout::Ordered,
        )?;
        if self.spec.window.is_some() {
            columns.push(Arc::new(TimestampMillisecondArray::from_value(start, slots.len())));
            columns.push(Arc::new(TimestampMillisecondArray::from_value(
                start.saturating_add(self.size()),
                slots.len(),
            )));
        }
        columns.extend(window.outputs(slots)?);
        let times: Vec<i64> = slots.iter().map(|s| window.times[*s as usize]).collect();
        Ok(Chunk::new(self.schema.clone(), columns, times)
            .with_headers(window.headers.pick(slots.iter().map(|s| Some(*s)))))
    }

    /// Closes the windows that are due and emits their outstanding results.
    fn close(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        while let Some(start) = self.open_windows.keys().next().copied().filter(|s| self.closed(*s))
        {
            let mut slots: Vec<u32> = Vec::new();
            if self.spec.emit == Emit::Final {
                let window = &self.open_windows[&start];
                slots = window.keys.iter().collect();
                slots.sort_unstable_by(|a, b| window.keys.key(*a).cmp(window.keys.key(*b)));
            } else {
                slots.extend(
                    self.open_windows.get_mut(&start).expect("it is the first").pending.take(),
                );
            }
            self.emit_results(start, &slots, cx)?;
            let window = self.open_windows.remove(&start).expect("it is the first");
            if !self.expired(start) {
                self.retention.count += window.keys.len();
                self.closed_windows.insert(start, window);
            }
            self.old_values.retain(|(s, _), _| *s != start);
        }
        self.evict();
        Ok(())
    }
    /// Evicts closed windows that have expired or exceed the capacity.
    fn evict(&mut self) {
        while let Some((start, clean)) =
            self.closed_windows.first_key_value().map(|(start, s)| (*start, s.dirty.is_empty()))
        {
            let recent = !self.closed(start.saturating_add(self.size()));
            let evict = self.expired(start) || self.retention.over_capacity() && !recent && clean;
            if !evict {
                return;
            }
            self.retention.count -= self.closed_windows.remove(&start).map_or(0, |s| s.keys.len());
            self.retention.since = self.retention.since.max(start.saturating_add(1));
        }
    }
}

fn add_time_headers(chunk: Chunk) -> Chunk {
    let times: Vec<String> = chunk.times.iter().map(i64::to_string).collect();
    let headers = Headers::of(times.iter().enumerate().map(|(row, time)| {
        let own = chunk.headers.iter().flat_map(move |headers| headers.get(row));
        own.chain([(INPUT_TIME_HEADER, Some(time.as_bytes()))])
    }));
    chunk.with_headers(headers)
}

impl WindowState {
    fn get_or_create<'a>(
        windows: &'a mut WindowStates,
        start: i64,
        columns: &AggregateColumns,
    ) -> Result<&'a mut WindowState> {
        let window: &mut WindowState = match windows.entry(start) {
            Entry::Occupied(at) => at.into_mut(),
            Entry::Vacant(at) => at.insert(Box::new(WindowState {
                keys: KeyIndex::default(),
                columns: columns.new_accumulators()?,
                times: Vec::new(),
                rows: Vec::new(),
                dirty: DirtySlots::default(),
                pending: DirtySlots::default(),
                emitted: Vec::new(),
                headers: LatestHeaders::default(),
            })),
        };
        Ok(window)
    }
    fn outputs(&self, slots: &[u32]) -> Result<Vec<ArrayRef>> {
        let is_empty = matches!(slots, [only] if self.rows[*only as usize] == 0);
        let outputs = self.columns.iter().map(|c| c.output(slots));
        outputs.map(|output| if is_empty { output.map(of_no_rows) } else { output }).collect()
    }

    /// Initializes the slot of a new group.
    fn init_slot(&mut self, slot: u32) {
        let n = slot as usize + 1;
        if n > self.times.len() {
            // Doubling amortizes growth. It starts at one, because many windows have a single
            // group.
            let n = n.next_power_of_two();
            self.times.resize(n, NEVER);
            self.rows.resize(n, 0);
            self.emitted.resize(n, false);
            self.columns.iter_mut().for_each(|c| c.resize(n));
        }
        self.times[slot as usize] = NEVER;
        self.rows[slot as usize] = 0;
        self.emitted[slot as usize] = false;
        self.headers.set(slot, None);
        self.columns.iter_mut().for_each(|c| c.reset(slot));
    }
}

impl Operator for GroupBy {
    fn set_front_end(&mut self, front_end: &FrontEnd) {
        self.columns.journals.lock().front_end = front_end.clone();
    }

    fn set_hold(&mut self, time: i64) {
        self.hold = time;
    }

    fn process(&mut self, _port: usize, chunk: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        if !self.columns.table && !chunk.is_empty() && is_marker(&chunk, 0) {
            return self.erase(&chunk, cx);
        }
        let chunk =
            if self.columns.table { chunk } else { with_keys(chunk, self.columns.rules, cx)? };
        if chunk.is_empty() {
            return Ok(());
        } else if self.columns.table {
            return self.table_changes(&chunk, &[], cx);
        }

        let args = self.begin(&chunk)?;
        if self.spec.window.is_none() {
            let chunk = if self.emit_input_times { add_time_headers(chunk) } else { chunk };
            return self.add_to_window(0, &chunk, &args, None, None, cx);
        }

        // Assign rows to windows. Input is mostly in time order, so runs of rows share a pane.
        let mut by_window: BTreeMap<i64, Vec<u32>> = BTreeMap::new();
        let (mut late, mut partly): (Vec<u32>, Vec<u32>) = Default::default();
        let (mut starts, mut next) = (Vec::new(), 0);
        while let [time, later @ ..] = &chunk.times[next..] {
            let (pane, first, mut latest) = (self.pane(*time), next, *time);
            let same_pane = later.iter().take_while(|time| pane.contains(time));
            next += 1 + same_pane.inspect(|time| latest = latest.max(**time)).count();
            // A row cannot close its own windows, so the same ones are open for the whole run.
            self.stream_time = self.stream_time.max(latest.min(self.hold));
            self.windows(*time, &mut starts);
            let (run, closed) =
                (first as u32..next as u32, starts.partition_point(|s| self.closed(*s)));
            for start in &starts[closed..] {
                by_window.entry(*start).or_default().extend(run.clone());
            }
            if closed == starts.len() {
                late.extend(run);
            } else if closed > 0 {
                partly.extend(run);
            }
        }

        if !partly.is_empty() {
            cx.partly_late(&chunk.take(&partly)?, self.stream_time);
        }
        emit_late_rows(&chunk, &late, self.stream_time, cx)?;

        let lookups: usize = by_window.values().map(Vec::len).sum();
        let mut distinct = (lookups > 2 * chunk.len()).then(|| DistinctKeys::new(&self.keys));
        for (start, rows) in by_window {
            let all = rows.len() == chunk.len();
            self.add_to_window(
                start,
                &chunk,
                &args,
                (!all).then_some(&rows[..]),
                distinct.as_mut(),
                cx,
            )?;
        }
        self.close(cx)
    }

    fn emit_if_empty(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        let window = self.open_window(0)?;
        let (slot, true) = window.keys.insert(&[]) else { return Ok(()) };
        window.init_slot(slot);
        // The epoch, so that the row advances no watermark.
        window.times[slot as usize] = 0;
        window.dirty.mark(slot);
        self.emit_results(0, &[slot], cx)
    }

    fn pending_results(&self) -> usize {
        let windows = self.open_windows.values().take_while(|_| self.spec.emit == Emit::Changes);
        windows.map(|window| window.pending.len()).sum()
    }

    fn round(&mut self, cx: &mut Cx<'_>) -> Result<()> {
        if self.spec.emit == Emit::Changes {
            let due: Vec<i64> = self
                .open_windows
                .iter()
                .filter(|(_, s)| !s.pending.is_empty())
                .map(|(s, _)| *s)
                .collect();
            for start in due {
                let slots = self.open_windows.get_mut(&start).expect("it is listed").pending.take();
                self.emit_results(start, &slots, cx)?;
            }
        }
        self.close(cx)
    }

    fn advance(&mut self, time: i64, cx: &mut Cx<'_>) -> Result<()> {
        self.stream_time = self.stream_time.max(time);
        self.round(cx)
    }

    fn closing_time(&mut self, results: usize, until: i64) -> Result<Option<i64>> {
        let windows = self.open_windows.iter().take_while(|_| self.spec.emit == Emit::Final);
        let deadlines = windows.flat_map(|(start, window)| {
            let closes = start.saturating_add(self.size()).saturating_add(self.spec.grace_ms);
            std::iter::repeat_n(closes, window.keys.len())
        });
        Ok(nth_deadline(deadlines, results, until))
    }

    fn store(&mut self) -> Option<&mut dyn Store> {
        Some(self)
    }

    fn into_pageable(self: Box<Self>) -> Option<Box<dyn Pageable>> {
        Some(self)
    }

    fn find(&self, keys: &KeyRange) -> Result<Option<Chunk>> {
        let group = keys.prefix(self.key_types.len());
        // If the key includes the window start, only one window can match.
        let only = keys.prefix(self.key_types.len() + 1).filter(|_| self.spec.window.is_some());
        let mut one = group.map_or_default(<[u8]>::to_vec);
        let mut wanted = Smallest::new(keys);
        let mut key = Vec::new();

        for (start, window) in self.all_windows() {
            if let Some(only) = only {
                one.truncate(group.map_or(0, <[u8]>::len));
                rows::put_time(*start, &mut one);
                if one != only {
                    continue;
                }
            }

            let mut offer = |slot: u32| {
                if window.rows[slot as usize] <= 0 && !self.keeps_empty_group() {
                    return;
                }
                key.clear();
                key.extend_from_slice(window.keys.key(slot));
                if self.spec.window.is_some() {
                    rows::put_time(*start, &mut key);
                    rows::put_time(start.saturating_add(self.size()), &mut key);
                }
                wanted.offer(&key, (*start, slot));
            };
            match group {
                Some(g) => window.keys.find(g).into_iter().for_each(&mut offer),
                None => window.keys.iter().for_each(&mut offer),
            }
        }

        // Results are built per window, then put back into key order.
        let mut by_window: BTreeMap<i64, Vec<(usize, u32)>> = BTreeMap::new();
        let sorted = wanted.sorted();
        for (at, (_, (start, slot))) in sorted.iter().enumerate() {
            by_window.entry(*start).or_default().push((at, *slot));
        }

        let (mut parts, mut order) = (Vec::new(), vec![0u32; sorted.len()]);
        let mut n = 0;
        for (start, rows) in by_window {
            let slots: Vec<u32> = rows.iter().map(|(_, slot)| *slot).collect();
            let window =
                self.open_windows.get(&start).unwrap_or_else(|| &self.closed_windows[&start]);
            parts.push(self.results(start, window, &slots)?);
            for (at, _) in rows {
                order[at] = n;
                n += 1;
            }
        }

        let all = Chunk::concat(&parts)?.unwrap_or_else(|| Chunk::empty(&self.schema));
        Ok(Some(if parts.len() < 2 { all } else { all.take(&order)? }))
    }
}

/// Changelog: key = 8 bytes of the window's start (0 without windows) and the group; value = time,
/// rows, each accumulator, and the headers of the latest row where it has some.
impl Store for GroupBy {
    fn drain(&mut self, each: &mut crate::state::OnKey<'_>) {
        let mut key = Vec::new();
        for g in std::mem::take(&mut self.tombstones) {
            key.clear();
            key.extend_from_slice(&0i64.to_be_bytes());
            key.extend_from_slice(&g);
            each(&key, None);
        }
        let mut value = Vec::new();
        // Include closed windows, so that they are complete after a restart.
        for (start, window) in self.closed_windows.iter_mut().chain(&mut self.open_windows) {
            for s in window.dirty.take() {
                if window.keys.live(s) {
                    window.begin_entry(*start, s, &mut key, &mut value);
                    window.columns.iter_mut().for_each(|c| c.commit(s, &mut value));
                    value.extend_from_slice(window.headers.get(s).unwrap_or_default());
                    each(&key, Some(&value));
                }
            }
        }
        self.columns.journals.lock().drain(each);
    }
    fn apply(&mut self, key: &[u8], value: Option<&[u8]>) -> Result<()> {
        if let Some(key) = key.strip_prefix(&JOURNAL_PREFIX) {
            return self.columns.journals.lock().apply(key, value);
        }
        let mut key = key;
        let start = rows::take_u64(&mut key)? as i64;
        let Some(mut value) = value else {
            if let Some(window) = self.open_windows.get_mut(&start)
                && let Some(slot) = window.keys.find(key)
            {
                window.keys.remove(slot);
                window.columns.iter_mut().for_each(|c| c.reset(slot));
            }
            return Ok(());
        };
        let closed = self.closed(start);
        if self.expired(start) || closed && start < self.retention.since {
            return Ok(());
        }
        let windows = if closed { &mut self.closed_windows } else { &mut self.open_windows };
        let window = WindowState::get_or_create(windows, start, &self.columns)?;
        let (slot, new) = window.keys.insert(key);
        if new {
            window.init_slot(slot);
            self.retention.count += usize::from(closed);
        }
        let i = slot as usize;
        window.times[i] = rows::take_u64(&mut value)? as i64;
        window.rows[i] = rows::take_u64(&mut value)? as i64;
        window.emitted[i] = true;
        for c in &mut window.columns {
            c.read(slot, &mut value)?;
        }
        window.headers.restore(slot, value)?;
        if closed {
            self.evict();
        }
        Ok(())
    }
    fn scan(&self, each: &mut dyn FnMut(&[u8], &[u8])) {
        self.columns.journals.lock().scan(each);
        let (mut key, mut value) = (Vec::new(), Vec::new());
        for (start, window) in self.all_windows() {
            for s in window.keys.iter() {
                window.begin_entry(*start, s, &mut key, &mut value);
                window.columns.iter().for_each(|c| c.write(s, &mut value));
                value.extend_from_slice(window.headers.get(s).unwrap_or_default());
                each(&key, &value);
            }
        }
    }
    fn clear(&mut self) {
        self.open_windows.clear();
        self.closed_windows.clear();
        self.retention.clear();
        self.old_values.clear();
        self.tombstones.clear();
        self.columns.journals.lock().clear();
        self.stream_time = NEVER;
    }
    fn bytes(&self) -> usize {
        let one = |s: &WindowState| {
            s.keys.bytes()
                + size_of::<WindowState>()
                + s.columns.len() * 128
                + s.times.capacity() * 17
                + s.dirty.bytes()
                + s.pending.bytes()
                + s.headers.bytes()
                + s.columns.iter().map(|c| c.bytes()).sum::<usize>()
        };
        self.all_windows().map(|(_, s)| one(s)).sum::<usize>()
            + self.columns.journals.lock().bytes()
            + self.old_values.values().chain(&self.tombstones).map(|v| v.len() + 80).sum::<usize>()
    }
    fn headroom_bytes(&self, bytes: usize) -> usize {
        // A final result, or an update of a list, is as large as the state behind it.
        if self.spec.emit == Emit::Final || self.columns.has_variable_state() {
            return bytes;
        }
        let one = |s: &WindowState| {
            let columns: usize = s.columns.iter().map(|c| c.bytes()).sum();
            let slot_bytes = 24 + columns / s.times.len().max(1);
            s.keys.growth_bytes(slot_bytes)
                + s.pending.len() * (slot_bytes + s.keys.bytes() / s.times.len().max(1))
        };
        self.open_windows.values().map(|s| one(s)).sum()
    }
    fn time(&self) -> Option<i64> {
        (self.spec.window.is_some() && self.stream_time != NEVER).then_some(self.stream_time)
    }
    fn set_time(&mut self, time: i64) {
        self.stream_time = self.stream_time.max(time);
    }
    fn retained_since(&self) -> Option<i64> {
        self.spec.window.map(|_| self.retention.since)
    }
    fn set_retained_since(&mut self, since: Option<i64>) {
        // An earlier release retained closed windows for one window size, and did not log the last
        // changes of older ones.
        let earlier = self
            .stream_time
            .saturating_sub(self.spec.grace_ms)
            .saturating_sub(self.size().saturating_mul(2))
            .saturating_add(1);
        self.retention.since = since.unwrap_or(earlier);
    }
}

impl WindowState {
    /// Writes the key, and the value up to its accumulators.
    fn begin_entry(&self, start: i64, slot: u32, key: &mut Vec<u8>, value: &mut Vec<u8>) {
        key.clear();
        key.extend_from_slice(&start.to_be_bytes());
        key.extend_from_slice(self.keys.key(slot));
        value.clear();
        value.extend_from_slice(&self.times[slot as usize].to_be_bytes());
        value.extend_from_slice(&self.rows[slot as usize].to_be_bytes());
    }
}

impl Pageable for GroupBy {
    fn header_bytes(&self) -> usize {
        8
    }
    fn groups_by_key(&self) -> bool {
        false
    }
    fn groups_of_row(&self, key: &[u8], time: i64, out: &mut Rows) {
        let mut starts = Vec::new();
        self.windows(time, &mut starts);
        starts.iter().for_each(|start| push_group(out, 8, key, &start.to_be_bytes()));
    }
    fn aggregates(&self) -> Option<&AggregateColumns> {
        Some(&self.columns)
    }
    fn process_without(&mut self, columns: &[usize], change: Chunk, cx: &mut Cx<'_>) -> Result<()> {
        self.table_changes(&change, columns, cx)
    }
    fn group_bytes(&self, columns: &[usize], key: &[u8], time: i64) -> Result<usize> {
        let (mut starts, mut bytes) = (Vec::new(), 0);
        self.windows(time, &mut starts);
        for window in starts.iter().filter_map(|start| self.open_windows.get(start)) {
            if let Some(slot) = window.keys.find(key) {
                bytes = bytes.max(slot_bytes(&window.columns, columns, slot)?);
            }
        }
        Ok(bytes)
    }
    fn group_bytes_max(&self, columns: &[usize]) -> Result<usize> {
        let windows = self.open_windows.values();
        Ok(windows.map(|window| slot_bytes_max(&window.columns, columns)).fold(0, usize::max))
    }
    fn describe(&self, mut key: &[u8], value: &[u8]) -> Result<EntryInfo> {
        if let Some(key) = key.strip_prefix(&JOURNAL_PREFIX) {
            return EntryInfo::of_journal(key, value);
        }
        let start = rows::take_u64(&mut key)? as i64;
        let closes = start.saturating_add(self.size()).saturating_add(self.spec.grace_ms);
        let waits =
            self.spec.window.is_some() && self.spec.emit == Emit::Final && !self.closed(start);
        let expired = self.expired(start) || self.closed(start) && start < self.retention.since;
        Ok(EntryInfo { deadlines: Vec::from_iter(waits.then_some(closes)), expired, sequence: 0 })
    }
    fn journals(&self, key: &[u8], value: &[u8]) -> Result<Vec<JournalHead>> {
        self.columns.journal_heads(key, value.get(16..).unwrap_or_default())
    }
}
