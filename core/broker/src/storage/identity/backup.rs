//! `node.identity`: a member's second copy of `meta.properties`. The cluster knows a node by its
//! directory id, so without that file the node could only start over with an empty directory.
//!
//! The copy is JSON, so that a torn one is unreadable. It is refreshed after each registration,
//! when the controller has accepted the identity.

use super::FORMAT_KEY;
use std::collections::BTreeMap;
use std::io;
use std::path::Path;
use wellhead_base::env::{Disk, OpenMode};
use wellhead_log::{LogError, preflight};

pub const NAME: &str = "node.identity";
const BYTES_MAX: u64 = 1 << 16;
const MEMBER_KEYS: [&str; 4] = ["cluster.id", "directory.id", "node.id", FORMAT_KEY];

type Properties = BTreeMap<String, String>;

/// The directory's `meta.properties`, or the copy if that is damaged. Blocks on the disk.
pub fn meta_properties(disk: &dyn Disk, dir: &Path) -> Result<Properties, LogError> {
    replacement(disk, dir).map_or_else(|| preflight::meta_properties(disk, dir), Ok)
}

/// Sets a damaged `meta.properties` aside, in a locked directory. True if it must be rewritten.
pub fn set_damaged_aside(disk: &dyn Disk, dir: &Path) -> bool {
    if replacement(disk, dir).is_none() {
        return false;
    }
    let path = dir.join("meta.properties");
    tracing::warn!("{} is missing or damaged: it is restored from {NAME}", path.display());
    let mut names = (1..u32::MAX).map(|n| dir.join(format!("meta.properties.stray-{n}")));
    if disk.exists(&path)
        && let Some(aside) = names.find(|name| !disk.exists(name))
        && let Err(e) = disk.rename(&path, &aside)
    {
        tracing::warn!("cannot set {} aside: {e}", path.display());
    }
    true
}

/// Brings the copy up to date. Blocks on the disk.
pub fn write(disk: &dyn Disk, dir: &Path) -> io::Result<()> {
    let meta = preflight::meta_properties(disk, dir).map_err(io::Error::other)?;
    if !is_complete(&meta) || read(disk, dir).as_ref() == Some(&meta) {
        return Ok(());
    }
    let file = disk.open(&dir.join(NAME), OpenMode::Create)?;
    file.set_len(0)?;
    file.write_all_at(&serde_json::to_vec(&meta)?, 0)
}

/// The copy, if the original is missing, malformed or truncated. An original with other values
/// may have been edited on purpose, and is never overruled.
fn replacement(disk: &dyn Disk, dir: &Path) -> Option<Properties> {
    let rest = match preflight::meta_properties(disk, dir) {
        Ok(meta) if !is_complete(&meta) => meta,
        Err(LogError::Corrupt { .. }) => Properties::new(),
        _ => return None,
    };
    read(disk, dir).filter(|copy| {
        rest.iter().all(|(key, part)| copy.get(key).is_none_or(|value| value.starts_with(part)))
    })
}

fn read(disk: &dyn Disk, dir: &Path) -> Option<Properties> {
    let file = disk.open(&dir.join(NAME), OpenMode::Read).ok()?;
    let mut bytes = vec![0; file.len().ok()?.min(BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, 0).ok()?;
    serde_json::from_slice(&bytes).ok().filter(is_complete)
}

fn is_complete(meta: &Properties) -> bool {
    MEMBER_KEYS.iter().all(|key| meta.get(*key).is_some_and(|value| !value.is_empty()))
}
