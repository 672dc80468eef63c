//! What opening a data directory would say, without changing a byte of it and without its lock.
//!
//! The directory is opened by the same code as ever, on a disk that keeps all changes in memory;
//! then, if asked for, every batch is read.

use crate::config::{CommitMode, LogConfig, LogDirOptions};
use crate::damage::corrupt_ranges;
use crate::dir::LogDir;
use crate::error::LogError;
use crate::findings::{Finding, METADATA, Severity};
use crate::overlay::OverlayDisk;
use crate::partition::PartitionLog;
use std::path::Path;
use std::sync::Arc;
use wellhead_base::TopicId;
use wellhead_base::env::{Disk, ManualClock};

/// What is wrong with the data directory at `path`, the worst first; nothing when it is whole. With
/// `every_record` each batch is read and its CRC checked, as only that finds a flipped bit in what
/// was closed cleanly: it takes as long as reading all of it.
///
/// Changes nothing and takes no lock. A running node changes what is looked at, so that findings of
/// then may be of a moment. Who asks must be the user that the node runs as, or misses what that
/// one may not read.
pub fn inspect(path: &Path, disk: Arc<dyn Disk>, every_record: bool) -> Vec<Finding> {
    if !disk.exists(path) {
        return vec![Finding::of_directory(
            path,
            &LogError::Invalid(format!("there is no {}", path.display()).into()),
        )];
    }
    let options =
        LogDirOptions { commit: CommitMode::Manual, journal_key: 1, ..LogDirOptions::default() };
    let dir = match LogDir::open(
        path,
        OverlayDisk::of(disk),
        Arc::new(ManualClock::default()),
        options,
    ) {
        Ok(dir) => dir,
        Err(e) => return vec![Finding::of_directory(path, &e)],
    };
    let mut found = Vec::new();
    let mut all = dir.partitions_on_disk();
    all.extend(dir.partitions_missing());
    for (topic, partition) in all {
        let Ok(p) = dir.partition(&topic, partition, TopicId::ZERO, LogConfig::default()) else {
            continue;
        };
        match p.load() {
            Ok(()) if every_record => check(&p, &mut found),
            Ok(()) => {}
            Err(e) => p.report(&e),
        }
    }
    found.extend(dir.findings());
    found.sort_by(|a, b| b.severity.cmp(&a.severity).then_with(|| a.partition.cmp(&b.partition)));
    found
}

/// Reads every batch of a partition that can be opened.
fn check(p: &PartitionLog, found: &mut Vec<Finding>) {
    let segments = p.syncer().view().segments.clone();
    let cleaner_point = p.folder().store.checkpoints.cleaner_offset(p.topic(), p.partition());
    for (i, s) in segments.iter().enumerate() {
        let of = |severity, what: String, way_out: &str, passable| Finding {
            severity,
            partition: Some((p.topic().to_owned(), p.partition())),
            path: s.log.path().to_owned(),
            what,
            way_out: Some(way_out.to_owned()),
            passable,
        };
        let path = s.log.path().display();
        match corrupt_ranges(s, segments.get(i + 1).map(|n| n.base), s.base < cleaner_point) {
            Ok((places, _)) => {
                for d in places {
                    let offsets = if d.next > d.first + 1 {
                        format!("offsets {} to {}", d.first, d.next - 1)
                    } else {
                        format!("offset {}", d.first)
                    };
                    let what = if d.to > d.from {
                        format!(
                            "{path} is damaged at position {}: readers stop at {offsets}",
                            d.from
                        )
                    } else {
                        format!(
                            "{path}: the records of {offsets} are missing, and readers stop there"
                        )
                    };
                    found.push(of(
                        Severity::OutOfService,
                        what,
                        "restore the file from a copy while the node is down, or go on without \
                         these offsets",
                        p.topic() != METADATA,
                    ));
                }
            }
            Err(e) => found.push(of(
                Severity::OutOfService,
                e.to_string(),
                "look at the disk's health (smartctl -a, dmesg)",
                false,
            )),
        }
    }
}
