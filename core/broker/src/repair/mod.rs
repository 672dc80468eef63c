//! Offline inspection and repair of a stopped node's data directories.

mod recovery;
mod shrink;

pub use recovery::{RecoveryOptions, RecoveryReport, recover, rejoin};
pub use shrink::Outcome;

use crate::config::Config;
use crate::storage::identity::{backup, data_format};
use crate::storage::log_dirs::LogDirPaths;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::env::SystemClock;
use wellhead_base::{Error, Result};
pub use wellhead_log::{Finding, Passed, Severity};
use wellhead_log::{inspect, real_disk, skip_corrupt_dry_run};
use wellhead_quorum::QUORUM_TOPIC;
use wellhead_state::image::METADATA_TOPIC;

/// The directories that a node opens when it is given `dir` and these properties.
pub fn directories(dir: &Path, properties: &[(String, String)]) -> Result<Vec<PathBuf>> {
    let LogDirPaths { mut dirs, metadata } =
        LogDirPaths::new(dir, &Config::read(properties.iter().map(|(k, v)| (k, v)))?);
    if !dirs.contains(&metadata) {
        dirs.push(metadata);
    }
    Ok(dirs)
}

/// Whether the directory belongs to a member of a cluster. Blocks on the disk.
pub fn is_member(dir: &Path) -> bool {
    backup::meta_properties(&*real_disk(), dir)
        .is_ok_and(|meta| data_format(dir, &meta).is_ok_and(|format| format.member))
}

/// Whether this is one of the two logs in which a member keeps the cluster's metadata.
pub fn is_metadata(topic: &str) -> bool {
    [METADATA_TOPIC, QUORUM_TOPIC].contains(&topic)
}

/// The problems in a directory, most severe first. With `every_record`, all checksums are verified,
/// which is the only way to find corruption in a cleanly closed log. Changes nothing. Blocks on the
/// disk.
pub fn findings(dir: &Path, every_record: bool) -> Vec<Finding> {
    inspect(dir, real_disk(), every_record)
}

/// Skips the corrupt parts of a partition so that the rest can be served, and returns the skipped
/// offsets. The corrupt bytes are kept beside the log. Without `execute`, this is a dry run. Blocks
/// on the disk, and fails while a broker has the directory open.
pub fn skip_corrupt(
    dirs: &[PathBuf],
    topic: &str,
    partition: i32,
    execute: bool,
) -> Result<Vec<Passed>> {
    let name = format!("{topic}-{partition}");
    if is_metadata(topic) && dirs.iter().any(|dir| is_member(dir)) {
        return Err(Error::invalid_arg(format!(
            "{name} holds the cluster's metadata, of which no part can be skipped. Start the \
             node: it fetches the metadata again. If no other voter has it, run `wellhead \
             cluster recover` (docs/guides/recovery.md)"
        )));
    }
    // If the folder is missing, its directory's checkpoints still list the partition.
    let has = |dir: &&PathBuf| dir.join(&name).exists();
    let known = |dir: &&PathBuf| {
        findings(dir, false)
            .iter()
            .any(|f| f.partition.as_ref().is_some_and(|(t, p)| t == topic && *p == partition))
    };
    let Some(dir) = dirs.iter().find(has).or_else(|| dirs.iter().find(known)) else {
        let dirs: Vec<_> = dirs.iter().map(|d| d.display().to_string()).collect();
        return Err(Error::invalid_arg(format!(
            "there is no partition {name} in {}",
            dirs.join(", ")
        )));
    };
    let clock = Arc::new(SystemClock::default());
    let skip = if execute { wellhead_log::skip_corrupt } else { skip_corrupt_dry_run };
    Ok(skip(dir, real_disk(), clock, topic, partition)?)
}
