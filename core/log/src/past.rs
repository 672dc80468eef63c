//! The way past a damaged place, for who decides that it is to be taken.
//!
//! Owns: what is given up by it, and that a copy of it stays. Nothing here happens by itself.

use crate::batch::{CrcScan, Header};
use crate::config::{CommitMode, LogConfig, LogDirOptions};
use crate::damage::{Damage, damages, intact_prefix};
use crate::dir::LogDir;
use crate::error::LogError;
use crate::files::remove_if_there;
use crate::findings::METADATA;
use crate::gap::{copy_path, empty_batch, keep_copy};
use crate::marker;
use crate::overlay::Overlay;
use crate::segment::{Segment, file_name, parse_name};
use std::io;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::env::{Clock, Disk, DiskFile, OpenMode};

/// Offsets that were given up.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Passed {
    /// From this one on.
    pub first: i64,
    /// Up to this one, which is there.
    pub next: i64,
    /// Where the damaged bytes are now; None where there were none.
    pub kept: Option<PathBuf>,
}

/// Makes a partition of the data directory at `path` usable that is out of service, or at whose
/// records readers stop, because files are damaged or missing. The node must be down:
/// `LogError::Locked` when it is not. Blocks for as long as reading the partition takes, and needs
/// room for one segment.
///
/// **What is lost:** the records of each batch that is not whole, and those that are not there at
/// all; the answer names their offsets. Everything else stays under its own offset. The damaged
/// bytes are kept beside the log as `<segment>.log.damaged-<position>` until somebody removes them,
/// so that an expert may still look at them. Readers pass over the lost offsets without an error.
///
/// A partition without a folder, or without any record, becomes an empty one that goes on behind
/// the offsets that it had. A damaged place that is not there any more is no error: nothing is
/// given up then.
pub fn go_past(
    path: &Path,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    topic: &str,
    partition: i32,
) -> Result<Vec<Passed>, LogError> {
    pass(path, disk, clock, topic, partition, true)
}

/// What [`go_past`] would give up. Changes nothing and takes no lock.
pub fn cost_of_going_past(
    path: &Path,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    topic: &str,
    partition: i32,
) -> Result<Vec<Passed>, LogError> {
    pass(path, Overlay::of(disk), clock, topic, partition, false)
}

fn pass(
    path: &Path,
    disk: Arc<dyn Disk>,
    clock: Arc<dyn Clock>,
    topic: &str,
    partition: i32,
    act: bool,
) -> Result<Vec<Passed>, LogError> {
    let options = LogDirOptions {
        commit: CommitMode::Manual,
        recover_at_close_ms: 0,
        ..LogDirOptions::default()
    };
    if !disk.exists(path) {
        return Err(LogError::Invalid(format!("there is no {}", path.display()).into()));
    }
    let dir = LogDir::open(path, disk, clock, options)?;
    let passed = Partition {
        dir: &dir,
        path: path.join(format!("{topic}-{partition}")),
        topic,
        partition,
        act,
    }
    .pass();
    let closed = dir.close();
    let passed = passed?;
    closed.map(|()| passed)
}

struct Partition<'a> {
    dir: &'a LogDir,
    path: PathBuf,
    topic: &'a str,
    partition: i32,
    /// Else it is only said what would be given up.
    act: bool,
}

impl Partition<'_> {
    fn pass(&self) -> Result<Vec<Passed>, LogError> {
        if self.topic == METADATA {
            let what = format!(
                "nothing of {} can be given up: it says which topics there are. Restore it from a \
                 copy",
                self.path.display()
            );
            return Err(LogError::Invalid(what.into()));
        }
        let store = self.dir.store();
        let disk = &*store.disk;
        let key = (self.topic.to_owned(), self.partition);
        if disk.exists(&self.path)
            && disk.read_dir(&self.path).is_err_and(|e| {
                [io::ErrorKind::NotADirectory, io::ErrorKind::NotFound].contains(&e.kind())
            })
        {
            // A file, or a link that leads nowhere.
            store.put_aside(
                self.topic,
                self.partition,
                TopicId::ZERO,
                "the partition's folder belongs there",
            )?;
            self.dir.shared().remove(&format!("{}-{}", self.topic, self.partition));
        }
        let durable =
            store.points.recovery_point(&key.0, key.1).max(store.points.log_start(&key.0, key.1));
        let bases = match disk.read_dir(&self.path) {
            Ok(names) => {
                let mut bases: Vec<i64> =
                    names.iter().filter_map(|n| parse_name(n.0.to_str()?, "log")).collect();
                bases.sort_unstable();
                bases
            }
            Err(e)
                if e.kind() == io::ErrorKind::NotFound
                    && durable > 0
                    && !disk.exists(&self.path) =>
            {
                Vec::new()
            }
            Err(e) => return Err(LogError::io("listing", &self.path, e)),
        };
        let mut segments = Vec::with_capacity(bases.len());
        for base in bases {
            segments.push(Segment::existing(&store.pool, &self.path, base, 0)?);
        }
        // A cluster member replaces what is given up here if another replica has it.
        let member = self.dir.meta_properties()?.get("wellhead.format").is_some_and(|f| f != "1");
        if member && self.act {
            disk.create_dir_all(&self.path).map_err(|e| LogError::io("making", &self.path, e))?;
            let earlier = marker::read(disk, &self.path).ok().flatten();
            let intact = intact_prefix(&segments, 0, i64::MAX)?.map_or(0, |prefix| prefix.end);
            marker::write(disk, &self.path, Some(earlier.map_or(intact, |e| e.min(intact))))?;
        }
        if segments.iter().all(|s| s.size() == 0) {
            return self.begin_at(durable, &segments);
        }
        let mut passed = Vec::new();
        for (i, s) in segments.iter().enumerate() {
            let compacted = s.base < store.points.cleaner_point(&key.0, key.1);
            let (found, _) = damages(s, segments.get(i + 1).map(|n| n.base), compacted)?;
            if !self.act {
                let kept = |d: &Damage| (d.to > d.from).then(|| copy_path(&s.log, s.base, d.from));
                passed.extend(found.iter().map(|d| Passed {
                    first: d.first,
                    next: d.next,
                    kept: kept(d),
                }));
            } else if !found.is_empty() {
                passed.extend(self.write_anew(s, &found)?);
            }
        }
        if !self.act {
            return Ok(passed);
        }
        // What is still wrong is said now and not at the next start.
        self.dir
            .partition(self.topic, self.partition, TopicId::ZERO, LogConfig::default())?
            .load()?;
        Ok(passed)
    }

    /// Nothing is left: an empty log that goes on where the old one was.
    fn begin_at(&self, offset: i64, empty: &[Segment]) -> Result<Vec<Passed>, LogError> {
        let store = self.dir.store();
        let disk = &*store.disk;
        let first = empty.first().map_or(0, |s| s.base);
        if offset <= first {
            return Ok(Vec::new());
        }
        disk.create_dir_all(&self.path).map_err(|e| LogError::io("making", &self.path, e))?;
        let path = self.path.join(file_name(offset, "log"));
        let made = disk.open(&path, OpenMode::Create).and_then(|f| f.sync_data());
        made.map_err(|e| LogError::io("making", &path, e))?;
        let sync = |path: &Path| disk.sync_dir(path).map_err(|e| LogError::io("syncing", path, e));
        sync(&self.path)?;
        for path in empty.iter().filter(|s| s.base != offset).flat_map(Segment::paths) {
            remove_if_there(disk, &path)?;
        }
        sync(&self.path)?;
        sync(&store.path)?;
        Ok(vec![Passed { first, next: offset, kept: None }])
    }

    /// Puts a file in the place of a segment's that has an empty batch where it is damaged. The old
    /// one's bytes there are kept first.
    fn write_anew(&self, s: &Segment, found: &[Damage]) -> Result<Vec<Passed>, LogError> {
        let disk = &*self.dir.store().disk;
        let input = s.log.open()?;
        let path = self.path.join(file_name(s.base, "log.tmp"));
        let io = |e| LogError::io("writing", &path, e);
        let output = disk.open(&path, OpenMode::Create).map_err(io)?;
        output.set_len(0).map_err(io)?;
        let (mut at, mut from, mut epoch) = (0, 0, 0);
        let mut passed = Vec::new();
        for d in found {
            at = copy_whole(s, &*input, from..d.from, &*output, at, &mut epoch)?;
            let mut first = d.first;
            while first < d.next {
                // One batch takes two thousand million offsets at most.
                let next = d.next.min(first.saturating_add(i64::from(i32::MAX)));
                let batch =
                    empty_batch(first, next, epoch).expect("offsets that rise, and not too many");
                output.write_all_at(&batch, at).map_err(io)?;
                at += batch.len() as u64;
                first = next;
            }
            let kept = if d.to > d.from {
                Some(keep_copy(disk, &s.log, s.base, d.from, d.to)?)
            } else {
                None
            };
            passed.push(Passed { first: d.first, next: d.next, kept });
            from = d.to;
        }
        copy_whole(s, &*input, from..s.size(), &*output, at, &mut epoch)?;
        output.sync_data().map_err(io)?;
        drop((input, output));
        s.retire();
        disk.rename(&path, s.log.path()).map_err(|e| LogError::io("renaming", &path, e))?;
        for suffix in ["index", "timeindex"] {
            remove_if_there(disk, &self.path.join(file_name(s.base, suffix)))?;
        }
        disk.sync_dir(&self.path).map_err(|e| LogError::io("syncing", &self.path, e))?;
        Ok(passed)
    }
}

/// Copies the batches between two positions; gives where the output ends. `epoch` becomes the last
/// one's.
fn copy_whole(
    s: &Segment,
    input: &dyn DiskFile,
    range: std::ops::Range<u64>,
    output: &dyn DiskFile,
    mut at: u64,
    epoch: &mut i32,
) -> Result<u64, LogError> {
    let mut scan = CrcScan::new(input, range.start, range.end);
    while let Some((pos, h)) = scan.next(s.base).map_err(|e| s.stopped(e))? {
        let h: Header = h;
        output
            .write_all_at(scan.batch(pos, &h), at)
            .map_err(|e| LogError::io("copying", s.log.path(), e))?;
        at += h.len;
        *epoch = h.leader_epoch.max(*epoch);
    }
    Ok(at)
}
