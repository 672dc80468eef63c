//! Checks a data directory without locking or modifying it (`wellhead doctor`).
//!
//! Runs the normal open and recovery on an overlay that keeps all writes in memory.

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

/// Returns the problems in the data directory at `path`, most severe first. `every_record` reads
/// all data and verifies each CRC, which is the only way to find bit rot in a cleanly closed log.
///
/// Findings may be transient while the node runs. Run this as the node's user to detect permission
/// problems.
pub fn inspect(path: &Path, disk: Arc<dyn Disk>, every_record: bool) -> Vec<Finding> {
    if !disk.exists(path) {
        return vec![Finding::of_directory(
            path,
            &LogError::Invalid(format!("{} does not exist", path.display()).into()),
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
        let of = |severity, what: String, remedy: &str, passable| Finding {
            severity,
            partition: Some((p.topic().to_owned(), p.partition())),
            path: s.log.path().to_owned(),
            what,
            way_out: Some(remedy.to_owned()),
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
                        "stop the node and restore the file from a backup, or skip these offsets",
                        p.topic() != METADATA,
                    ));
                }
            }
            Err(e) => found.push(of(
                Severity::OutOfService,
                e.to_string(),
                "check the disk's health (smartctl -a, dmesg)",
                false,
            )),
        }
    }
}
