//! What ails the data directories of a node that is down, and the way past it. For whoever keeps a
//! node.
//!
//! Owns: that all of a node's directories are asked. Does not own: what is damaged and what it
//! costs to go on (`log`), what a start refuses (`Broker::inspect`).

mod recovery;
mod shrink;

pub use recovery::{RecoveryOptions, RecoveryReport, recover, rejoin};
pub use shrink::Outcome;

use crate::config::Config;
use crate::identity::{MEMBER_FORMAT, backup, data_format};
use crate::log_dirs::LogDirPaths;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::env::SystemClock;
use wellhead_base::{Error, Result};
pub use wellhead_log::{Finding, Passed, Severity};
use wellhead_log::{inspect, real_disk, skip_corrupt, skip_corrupt_dry_run};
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
        .is_ok_and(|meta| data_format(dir, &meta).is_ok_and(|format| format == MEMBER_FORMAT))
}

/// Whether this is one of the two logs in which a member keeps the cluster's metadata.
pub fn is_metadata(topic: &str) -> bool {
    [METADATA_TOPIC, QUORUM_TOPIC].contains(&topic)
}

/// What is wrong with a directory, the worst first; nothing when it is whole. Changes nothing. With
/// `every_record` all of it is read, which alone finds a flipped bit in what was closed cleanly.
/// Blocks on the disk.
pub fn findings(dir: &Path, every_record: bool) -> Vec<Finding> {
    inspect(dir, real_disk(), every_record)
}

/// Gives up what cannot be read of one partition, so that all else of it is served: the answer
/// names the offsets. The damaged bytes are kept beside the log. Without `execute` nothing is
/// changed, and the answer is what would be given up. Blocks on the disk; fails while a broker has
/// the directory open.
pub fn give_up(
    dirs: &[PathBuf],
    topic: &str,
    partition: i32,
    execute: bool,
) -> Result<Vec<Passed>> {
    let name = format!("{topic}-{partition}");
    if is_metadata(topic) && dirs.iter().any(|dir| is_member(dir)) {
        return Err(Error::invalid_arg(format!(
            "{name} holds the cluster's metadata, of which no part can be given up. Start the \
             node: it fetches the metadata again. If no other voter has it, run `wellhead cluster \
             recover` (docs/guides/recovery.md)"
        )));
    }
    // A partition whose folder is lost is known by the checkpoints of the directory that had it.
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
    let past = if execute { skip_corrupt } else { skip_corrupt_dry_run };
    Ok(past(dir, real_disk(), clock, topic, partition)?)
}
