//! Converts changelog entries between two layouts of a store. docs/internals/state-format.md has
//! the encodings.

use super::layout::{AggregateLayout, StoreKind, StoreLayout};
use super::lineage::Column;
use crate::advice::FrontEnd;
use crate::agg::journal::{JOURNAL_PREFIX, SegmentKey};
use crate::agg::migrate::StateConverter;
use crate::chunk::kernel;
use crate::ops::join::versions::{KEY_ENTRY, SEGMENT_ENTRY, SEGMENT_TAG};
use crate::ops::relational::entries::{RIGHT_ROW, ROW, StoredRow};
use crate::plan::Window;
use crate::state::rows::{self, Layout, Rows, corrupt_row, put_bytes, take, take_bytes};
use crate::types::Type;
use std::collections::BTreeMap;
use wellhead_base::{Error, Result};

/// A changelog key and value.
type Entry = (Vec<u8>, Vec<u8>);

/// How a recorded store becomes one of the current plan.
#[derive(Clone, Debug, PartialEq)]
pub struct Migration {
    pub(super) old: Box<StoreLayout>,
    pub(super) new: Box<StoreLayout>,
    // For each new column or aggregate, the position of the old one that it continues.
    pub(super) values: Vec<usize>,
    pub(super) right_values: Vec<usize>,
    /// None: it starts empty.
    pub(super) aggregates: Vec<Option<usize>>,
}

impl Migration {
    /// The name of the recorded store.
    pub fn from(&self) -> &str {
        &self.old.name
    }

    /// Whether an aggregate of the new store starts empty.
    pub fn adds_aggregates(&self) -> bool {
        self.aggregates.contains(&None)
    }

    /// Converts the live entries of one partition.
    pub fn convert(
        &self,
        entries: BTreeMap<Vec<u8>, Vec<u8>>,
        front_end: &FrontEnd,
    ) -> Result<Vec<Entry>> {
        if self.keeps_bytes() {
            return Ok(entries.into_iter().collect());
        }
        let converted = Converter::new(self).and_then(|mut converter| {
            entries
                .into_iter()
                .filter_map(|(key, value)| converter.entry(key, &value).transpose())
                .collect()
        });
        converted.map_err(|e| {
            Error::new(
                e.code,
                format!(
                    "store {} cannot be migrated: {}. {}",
                    self.old.name,
                    e.message(),
                    front_end.start_over(
                        "Undo the edit, or run `wellhead streams reset` to compute the state again"
                    )
                ),
            )
        })
    }

    pub(super) fn keeps_bytes(&self) -> bool {
        self.aggregates.iter().copied().eq((0..self.old.aggregates.len()).map(Some))
            && [self.left(), self.right(), self.arguments()].iter().all(Projection::is_identity)
    }

    fn left(&self) -> Projection {
        Projection::new(&self.old.values, &self.new.values, &self.values)
    }

    fn right(&self) -> Projection {
        Projection::new(&self.old.right_values, &self.new.right_values, &self.right_values)
    }

    /// For a row of the aggregates' arguments, which is what sliding windows store.
    fn arguments(&self) -> Projection {
        let types = |aggregates: &[AggregateLayout]| -> Vec<Type> {
            let stored = |a: &AggregateLayout| {
                if a.sort_keys.is_empty() { a.argument.clone() } else { Some(Type::Bytes) }
            };
            aggregates.iter().filter_map(stored).collect()
        };
        let old = &self.old.aggregates;
        let with_argument =
            self.aggregates.iter().flatten().filter(|i| old[**i].argument.is_some());
        let picks = with_argument.map(|i| types(&old[..*i]).len()).collect();
        Projection { from: types(old), to: types(&self.new.aggregates), picks }
    }
}

/// Selects and widens the columns of an encoded row.
struct Projection {
    from: Vec<Type>,
    to: Vec<Type>,
    picks: Vec<usize>,
}

impl Projection {
    fn new(from: &[Column], to: &[Column], picks: &[usize]) -> Projection {
        let types = |columns: &[Column]| columns.iter().map(|c| c.ty.clone()).collect();
        Projection { from: types(from), to: types(to), picks: picks.to_vec() }
    }

    fn is_identity(&self) -> bool {
        self.from == self.to && self.picks.iter().copied().eq(0..self.from.len())
    }

    /// The same for a row that begins with its key columns.
    fn with_key(self, key: &[Column]) -> Projection {
        let types = |values: Vec<Type>| key.iter().map(|c| c.ty.clone()).chain(values).collect();
        let picks = (0..key.len()).chain(self.picks.iter().map(|i| i + key.len())).collect();
        Projection { from: types(self.from), to: types(self.to), picks }
    }

    fn apply(&self, row: &[u8]) -> Result<Vec<u8>> {
        let old = rows::decode(&self.from, [Some(row)], Layout::Plain)?;
        let cast =
            |(i, to): (&usize, &Type)| arrow_cast::cast(&old[*i], &to.arrow()).map_err(kernel);
        let new = self.picks.iter().zip(&self.to).map(cast).collect::<Result<Vec<_>>>()?;
        let mut out = Rows::default();
        rows::encode(&self.to, &new, 1, Layout::Plain, &mut out);
        Ok(out.bytes)
    }
}

struct Converter<'a> {
    migration: &'a Migration,
    left: Projection,
    right: Projection,
    /// One for each recorded aggregate.
    states: Vec<StateConverter<'a>>,
    /// The state of each new aggregate over no rows.
    empty_states: Vec<Vec<u8>>,
}

impl<'a> Converter<'a> {
    fn new(migration: &'a Migration) -> Result<Self> {
        let old = &migration.old;
        let states = old.aggregates.iter().map(|a| StateConverter::new(a.format(old.kind)));
        let empty_states =
            migration.new.aggregates.iter().map(|a| a.format(old.kind).empty_state());
        let left = match old.kind {
            StoreKind::Aggregate { .. } => migration.arguments(),
            StoreKind::TemporalJoin => migration.left().with_key(&old.key),
            _ => migration.left(),
        };
        Ok(Converter {
            migration,
            left,
            right: migration.right(),
            states: states.collect::<Result<_>>()?,
            empty_states: empty_states.collect::<Result<_>>()?,
        })
    }

    /// None: the entry belongs to an aggregate that was dropped.
    fn entry(&mut self, key: Vec<u8>, value: &[u8]) -> Result<Option<Entry>> {
        let mut v = Rewriter { from: value, out: Vec::with_capacity(value.len()) };
        match self.migration.old.kind {
            StoreKind::Table => {
                v.copy(8)?; // time
                v.last_row(&self.left)?;
            }
            StoreKind::Aggregate { window: Some(Window::Sliding { .. }) } => {
                v.last_row(&self.left)?;
            }
            kind @ (StoreKind::Aggregate { .. } | StoreKind::TableAggregate) => {
                match key.strip_prefix(&JOURNAL_PREFIX) {
                    Some([]) => v.copy_rest(),
                    Some(segment) => return self.segment(SegmentKey::decode(segment)?, value),
                    None => self.group(kind, &mut v)?,
                }
            }

            StoreKind::StreamJoin { .. } => {
                if v.byte()? == 2 {
                    v.copy_sized()?; // headers
                }
                v.last_row(if key.first() == Some(&0) { &self.left } else { &self.right })?;
            }
            StoreKind::TemporalJoin if matches!(key[..], [KEY_ENTRY | SEGMENT_ENTRY, ..]) => {
                while !v.from.is_empty() {
                    v.copy(8)?; // the time of this version of the table's row
                    if v.from.starts_with(&[SEGMENT_TAG]) {
                        v.copy(1).and_then(|()| v.copy_sized())?;
                    } else {
                        v.optional_row(&self.right)?;
                    }
                }
            }
            StoreKind::TemporalJoin => {
                if key.first() == Some(&2) {
                    v.copy_sized()?; // headers
                }
                v.copy_sized()?; // key
                v.last_row(&self.left)?;
            }

            StoreKind::ForeignKeyLeft => {
                // Time, version and a flag. The version stays, since the right side repeats it.
                v.copy(17)?;
                if v.byte()? != 0 {
                    v.copy_sized()?; // foreign key
                }
                v.optional_row(&self.left)?;
                if v.byte()? != 0 {
                    // The last result.
                    v.optional_row(&self.left)?;
                    v.optional_row(&self.right)?;
                }
            }

            StoreKind::Relational { .. } if matches!(key.first(), Some(&(ROW | RIGHT_ROW))) => {
                let row = StoredRow::decode(std::mem::take(&mut v.from))?;
                let side = if key[0] == ROW { &self.left } else { &self.right };
                v.out = StoredRow { values: &side.apply(row.values)?, ..row }.encode();
            }
            StoreKind::Relational { .. } | StoreKind::ForeignKeyRight | StoreKind::Processor => {
                v.copy_rest();
            }
        }

        if v.from.is_empty() { Ok(Some((key, v.out))) } else { Err(corrupt_row()) }
    }

    fn group(&mut self, kind: StoreKind, v: &mut Rewriter<'_>) -> Result<()> {
        if !matches!(kind, StoreKind::Aggregate { window: Some(Window::Session { .. }) }) {
            v.copy(16)?; // time and row count
        }
        let old =
            self.states.iter_mut().map(|s| s.take(&mut v.from)).collect::<Result<Vec<_>>>()?;
        for (at, new) in self.migration.new.aggregates.iter().enumerate() {
            match self.migration.aggregates[at] {
                Some(i) => self.states[i].convert(old[i], new.argument.as_ref(), &mut v.out)?,
                None => v.out.extend_from_slice(&self.empty_states[at]),
            }
        }
        if crate::headers::is_well_formed(v.from) {
            v.copy_rest();
        }
        Ok(())
    }

    fn segment(&mut self, key: SegmentKey, value: &[u8]) -> Result<Option<Entry>> {
        let Some(column) = self.migration.aggregates.iter().position(|i| *i == Some(key.column))
        else {
            return Ok(None);
        };
        let (to, mut out) = (self.migration.new.aggregates[column].argument.as_ref(), Vec::new());
        match key.index {
            0 => self.states[key.column].convert(value, to, &mut out)?,
            _ => self.states[key.column].convert_rows(value, to, &mut out)?,
        }
        Ok(Some((SegmentKey { column, ..key }.encode(), out)))
    }
}

/// Reads an old value field by field while it writes the new one.
struct Rewriter<'a> {
    from: &'a [u8],
    out: Vec<u8>,
}

impl Rewriter<'_> {
    fn copy(&mut self, bytes: usize) -> Result<()> {
        self.out.extend_from_slice(take(&mut self.from, bytes)?);
        Ok(())
    }
    fn byte(&mut self) -> Result<u8> {
        self.copy(1).map(|()| self.out[self.out.len() - 1])
    }
    fn copy_sized(&mut self) -> Result<()> {
        put_bytes(&mut self.out, take_bytes(&mut self.from)?);
        Ok(())
    }
    fn copy_rest(&mut self) {
        self.out.extend_from_slice(std::mem::take(&mut self.from));
    }
    fn optional_row(&mut self, projection: &Projection) -> Result<()> {
        if self.byte()? != 0 {
            put_bytes(&mut self.out, &projection.apply(take_bytes(&mut self.from)?)?);
        }
        Ok(())
    }
    fn last_row(&mut self, projection: &Projection) -> Result<()> {
        self.out.extend(projection.apply(std::mem::take(&mut self.from))?);
        Ok(())
    }
}
