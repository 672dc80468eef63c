//! Size-tiered compaction: the newest runs are merged with each older run that is at most twice as
//! large as they are together. So the number of runs, and of copies of an entry, is logarithmic.
//!
//! Each write advances the merges by a multiple of its own size, which bounds its duration.

use super::block::{BLOCK_BYTES, compare};
use super::extent::ExtentFile;
use super::filter::KeyHash;
use super::gaps::Gaps;
use super::run::{Run, RunCursor, RunWriter};
use super::{Change, OnEntry};
use parking_lot::Mutex;
use std::io;
use std::ops::ControlFlow;
use std::sync::Arc;

/// How many bytes each merge copies for one that is written.
const MERGE_PACE: u64 = 16;
/// A scan that passes this many tombstones in a row records a gap.
const GAP_TOMBSTONES_MIN: usize = 16;

/// An ordered map of bytes. A failed write leaves the snapshot as it was.
#[derive(Default)]
pub struct LsmTree {
    /// The oldest first.
    tiers: Vec<Tier>,
    snapshot: Arc<LsmSnapshot>,
    /// How many runs of similar size a new one leaves unmerged.
    spare_runs: usize,
}

enum Tier {
    Run(Arc<Run>),
    Merging(Box<Merge>),
}

struct Merge {
    /// They serve reads until the merge ends.
    inputs: Vec<Arc<Run>>,
    cursor: MergeCursor,
    output: RunWriter,
}

impl LsmTree {
    /// It merges four runs at a time. That halves the copies, and a read visits half as many runs
    /// again.
    pub fn write_optimized() -> LsmTree {
        LsmTree { spare_runs: 2, ..LsmTree::default() }
    }

    /// Applies changes whose keys ascend strictly.
    pub fn write(
        &mut self,
        file: &Arc<ExtentFile>,
        changes: &mut dyn Iterator<Item = Change<'_>>,
    ) -> io::Result<()> {
        let mut gaps = std::mem::take(&mut *self.snapshot.gaps.lock());
        let mut writer = RunWriter::new(file, changes.size_hint().1.unwrap_or(0));
        for (key, value) in changes {
            if value.is_some() {
                gaps.exclude(key);
            }
            writer.push(key, value)?;
        }
        let Some(run) = writer.finish()? else { return Ok(()) };
        let bytes = run.bytes().max(BLOCK_BYTES as u64 / 4);
        let merged =
            self.push(file, run, bytes).and_then(|()| self.advance_merges(bytes * MERGE_PACE));
        if merged.is_err() {
            self.tiers = self.snapshot.runs.iter().cloned().map(Tier::Run).collect();
            return merged;
        }
        let runs = self.tiers.iter().flat_map(|tier| match tier {
            Tier::Run(run) => std::slice::from_ref(run),
            Tier::Merging(merge) => &merge.inputs,
        });
        self.snapshot = Arc::new(LsmSnapshot { runs: runs.cloned().collect(), gaps: gaps.into() });
        Ok(())
    }

    pub fn snapshot(&self) -> Arc<LsmSnapshot> {
        self.snapshot.clone()
    }

    fn push(&mut self, file: &Arc<ExtentFile>, run: Arc<Run>, mut bytes: u64) -> io::Result<()> {
        let mut inputs = vec![run];
        loop {
            let is_similar =
                |tier: &&Tier| matches!(tier, Tier::Run(run) if run.bytes() <= 2 * bytes);
            let similar = self.tiers.iter().rev().take_while(is_similar).count();
            if similar <= self.spare_runs {
                break;
            }
            for tier in self.tiers.drain(self.tiers.len() - similar..).rev() {
                let Tier::Run(older) = tier else { unreachable!("only runs were counted") };
                bytes += older.bytes();
                inputs.insert(0, older);
            }
        }
        self.tiers.push(if inputs.len() == 1 {
            Tier::Run(inputs.remove(0))
        } else {
            let output = RunWriter::new(file, inputs.iter().map(|run| run.keys).sum());
            let cursor = MergeCursor::seek(&inputs, &[])?;
            Tier::Merging(Box::new(Merge { inputs, cursor, output }))
        });
        Ok(())
    }

    fn advance_merges(&mut self, bytes: u64) -> io::Result<()> {
        for tier in std::mem::take(&mut self.tiers) {
            let is_oldest = self.tiers.is_empty();
            self.tiers.extend(match tier {
                Tier::Merging(merge) => merge.advance(bytes, is_oldest)?,
                run @ Tier::Run(_) => Some(run),
            });
        }
        Ok(())
    }
}

impl Merge {
    /// Returns None if the merge has ended without any entry.
    fn advance(mut self: Box<Self>, mut bytes: u64, is_oldest: bool) -> io::Result<Option<Tier>> {
        while let Some(entry) = self.cursor.current() {
            if bytes == 0 {
                self.output.pause()?;
                return Ok(Some(Tier::Merging(self)));
            }
            let (key, value) = (entry.key(), entry.value()?);
            if value.is_some() || !is_oldest {
                self.output.push(key, value.as_deref())?;
            }
            bytes = bytes.saturating_sub((8 + key.len() + value.map_or(0, |v| v.len())) as u64);
            self.cursor.advance()?;
        }
        Ok(self.output.finish()?.map(Tier::Run))
    }
}

/// The contents of a tree between two writes. It keeps their disk space.
#[derive(Default)]
pub struct LsmSnapshot {
    /// The oldest first.
    runs: Vec<Arc<Run>>,
    gaps: Mutex<Gaps>,
}

impl LsmSnapshot {
    pub fn get(&self, key: &[u8]) -> io::Result<Option<Vec<u8>>> {
        let hash = KeyHash::of(key);
        for run in self.runs.iter().rev() {
            if let ControlFlow::Break(value) = run.get(key, hash)? {
                return Ok(value);
            }
        }
        Ok(None)
    }

    /// Visits the keys from `from` on, in order. The inner error is that of `each`.
    pub fn scan(
        &self,
        from: &[u8],
        each: &mut OnEntry<'_>,
    ) -> io::Result<wellhead_base::Result<()>> {
        let mut cursor = MergeCursor::seek(&self.runs, from)?;
        while let Some(entry) = cursor.current() {
            match entry.value()?.map(|value| each(entry.key(), &value)) {
                None => self.skip_tombstones(&mut cursor)?,
                Some(Ok(true)) => cursor.advance()?,
                Some(end) => return Ok(end.map(drop)),
            }
        }
        Ok(Ok(()))
    }

    fn skip_tombstones(&self, cursor: &mut MergeCursor) -> io::Result<()> {
        let (mut first, mut last, mut count) = (None, Vec::new(), 0);
        while let Some(entry) = cursor.current()
            && entry.value()?.is_none()
        {
            first.get_or_insert_with(|| entry.key().to_vec());
            entry.key().clone_into(&mut last);
            let gap = self.gaps.lock().around(&last);
            count += if gap.is_some() { GAP_TOMBSTONES_MIN } else { 1 };
            match gap {
                Some((_, end)) => *cursor = MergeCursor::seek(&self.runs, &end)?,
                None => cursor.advance()?,
            }
        }
        if let Some(first) = first.filter(|_| count >= GAP_TOMBSTONES_MIN) {
            last.push(0);
            self.gaps.lock().insert(&first, last);
        }
        Ok(())
    }
}

/// Merges runs, and hides the older entries of a key. Its cursors are sorted by key, then by age.
struct MergeCursor(Vec<(RunCursor, usize)>);

impl MergeCursor {
    fn seek(runs: &[Arc<Run>], from: &[u8]) -> io::Result<MergeCursor> {
        let mut merged = MergeCursor(Vec::with_capacity(runs.len()));
        for (age, run) in runs.iter().rev().enumerate() {
            let mut cursor = RunCursor::near(run, from)?;
            if cursor.key() >= from || cursor.advance()? {
                merged.0.insert(0, (cursor, age));
                merged.sift(0);
            }
        }
        Ok(merged)
    }

    fn current(&self) -> Option<&RunCursor> {
        self.0.first().map(|(cursor, _)| cursor)
    }

    fn advance(&mut self) -> io::Result<()> {
        while matches!(&self.0[..], [(a, _), (b, _), ..] if compare(a.key(), b.key()).is_eq()) {
            self.advance_one(1)?;
        }
        self.advance_one(0)
    }

    fn advance_one(&mut self, at: usize) -> io::Result<()> {
        if self.0[at].0.advance()? {
            self.sift(at);
        } else {
            self.0.remove(at);
        }
        Ok(())
    }

    /// Moves a cursor back to its place.
    fn sift(&mut self, mut at: usize) {
        while let [a, b, ..] = &mut self.0[at..]
            && compare(a.0.key(), b.0.key()).then(a.1.cmp(&b.1)).is_gt()
        {
            std::mem::swap(a, b);
            at += 1;
        }
    }
}
