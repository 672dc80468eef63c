//! `node.addresses` in the metadata directory: the listeners that the node last advertised.
//! Commands find the node through it, and a copy of the directory finds its original. It is only a
//! hint, so it is not synced, and an unreadable one counts as absent.

use super::secret_file::content;
use crate::local::LocalNode;
use crate::network::listeners::AdvertisedEndpoint;
use std::path::Path;
use wellhead_base::env::{Disk, OpenMode};

const NAME: &str = "node.addresses";

/// Blocks on the disk.
pub fn read(disk: &dyn Disk, dir: &Path) -> Vec<AdvertisedEndpoint> {
    let text = content(disk, &dir.join(NAME)).unwrap_or_default();
    serde_json::from_str(&text).unwrap_or_default()
}

/// Records the node's current listeners. Blocks on the disk.
pub fn write(local: &LocalNode) {
    let (disk, dir, endpoints) =
        (local.metadata.disk(), local.dirs.metadata().0.path(), local.endpoints());
    if read(&**disk, dir) == endpoints {
        return;
    }
    let path = dir.join(NAME);
    let written = disk.open(&path, OpenMode::Create).and_then(|file| {
        file.set_len(0)?;
        file.write_all_at(&serde_json::to_vec(&endpoints)?, 0)
    });
    if let Err(e) = written {
        tracing::warn!("cannot record this node's addresses in {}: {e}", path.display());
    }
}
