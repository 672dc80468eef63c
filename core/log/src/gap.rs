//! Fills lost offset ranges with empty batches, and saves copies of corrupt bytes.
//!
//! Clients skip an empty batch as they do after compaction. The log stays contiguous, and no new
//! record reuses an offset that a consumer group may have committed.

use crate::error::LogError;
use crate::files::LogFile;
use crate::findings::{Finding, Severity};
use crate::partition_dir::PartitionDir;
use crate::segment::{Segment, file_name};
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_record::{BatchBuilder, BuilderOptions};

/// What an operator must do about missing files; a replica repairs itself.
pub(crate) fn advice(p: &PartitionDir) -> &'static str {
    if p.has_peers() { "" } else { ". Mount or restore the missing files, then restart" }
}

/// An empty batch that spans `first..next`, or None if the range does not fit one batch.
pub(crate) fn empty_batch(first: i64, next: i64, leader_epoch: i32) -> Option<Vec<u8>> {
    let delta = i32::try_from(next.checked_sub(first)?.checked_sub(1)?).ok().filter(|d| *d >= 0)?;
    let mut builder = BatchBuilder::new(BuilderOptions {
        base_offset: first,
        leader_epoch,
        ..BuilderOptions::default()
    });
    builder.set_last_offset_delta(delta).ok()?;
    builder.finish().ok()
}

/// Durably extends a log that ends at `end` to its recovery point `next`. Returns the new end.
pub(crate) fn fill_gap(
    p: &PartitionDir,
    segments: &mut Vec<Arc<Segment>>,
    end: i64,
    next: i64,
    epoch: i32,
) -> Result<i64, LogError> {
    let path = p.path();
    let Some(batch) = empty_batch(end, next, epoch) else {
        tracing::warn!(
            "{}: ignoring the recovery point {next}, because the log ends at {end}",
            path.display()
        );
        return Ok(end);
    };

    let disk = &*p.store.disk;
    let active = segments.last().expect("a log that is loaded has a segment").clone();
    let far = next - 1 - active.base > i64::from(i32::MAX)
        || active.size() + batch.len() as u64 > i32::MAX as u64;
    let s = if far {
        let made = Segment::create(&p.store.pool, path, end, p.store.clock.wall_ms());
        let made = Arc::new(
            made.map_err(|e| LogError::io("making", &path.join(file_name(end, "log")), e))?,
        );
        segments.push(made.clone());
        made
    } else {
        active
    };

    let file = s.log.open()?;
    let at = s.size();
    if let Err(e) = file.write_all_at(&batch, at) {
        // Remove the partial write.
        let _ = file.set_len(at);
        return Err(LogError::io("writing", s.log.path(), e));
    }
    file.sync_data().map_err(|e| p.store.go_offline(&LogError::io("syncing", s.log.path(), e)))?;
    disk.sync_dir(path).map_err(|e| p.store.go_offline(&LogError::io("syncing", path, e)))?;

    let header = crate::batch::BatchHeader::parse(&batch).expect("a batch that was just built");
    s.add_batch(disk, p.config().index_interval_bytes, at, &header);
    s.set_size(at + batch.len() as u64);

    p.store.findings.report(Finding {
        severity: Severity::Missing,
        partition: Some((p.topic().to_owned(), p.partition())),
        path: path.to_owned(),
        what: format!(
            "{}: the records from offset {end} to {} are missing, although they were durable. \
             The files were truncated, restored from an older backup, or copied while the \
             node ran. The remaining records are served, and new records begin at {next}",
            path.display(),
            next - 1
        ),
        way_out: Some("if a newer backup exists, stop the node and restore it".into()),
        passable: false,
    });
    Ok(next)
}

/// Reports that the log's first segments are missing.
pub(crate) fn report_missing_head(p: &PartitionDir, start: i64, first: i64) {
    p.store.findings.report(Finding {
        severity: Severity::Missing,
        partition: Some((p.topic().to_owned(), p.partition())),
        path: p.path().to_owned(),
        what: format!(
            "{}: its first files are missing, with the records from offset {start} to {}",
            p.path().display(),
            first - 1
        ),
        way_out: (!p.has_peers()).then(|| "restore them while the node is down".into()),
        passable: false,
    });
}

/// The path for a copy of the corrupt bytes at position `from`.
pub(crate) fn copy_path(log: &LogFile, base: i64, from: u64) -> PathBuf {
    log.path().with_file_name(file_name(base, &format!("log.damaged-{from}")))
}

/// Durably copies part of a segment to a separate file, and returns its path.
pub(crate) fn keep_copy(
    disk: &dyn Disk,
    log: &Arc<LogFile>,
    base: i64,
    from: u64,
    to: u64,
) -> Result<PathBuf, LogError> {
    let path = copy_path(log, base, from);
    let io = |e| LogError::io("writing", &path, e);
    let input = log.open()?;
    let output = disk.open(&path, OpenMode::Create).map_err(io)?;
    output.set_len(0).map_err(io)?;
    let mut buf = vec![0; (1 << 20).min((to - from) as usize)];
    let mut at = from;
    while at < to {
        let n = buf.len().min((to - at) as usize);
        input
            .read_exact_at(&mut buf[..n], at)
            .map_err(|e| LogError::io("reading", log.path(), e))?;
        output.write_all_at(&buf[..n], at - from).map_err(io)?;
        at += n as u64;
    }
    output.sync_data().map_err(io)?;
    let folder = path.parent().unwrap_or(Path::new("."));
    disk.sync_dir(folder).map_err(|e| LogError::io("syncing", folder, e))?;
    Ok(path)
}
