//! `archive-starts.json`: where a single node last saw each archive begin. While its bucket is
//! unavailable, this tells that a trimmed log lacks nothing, so it can be read from its beginning.
//!
//! The file is a hint. It is not synced, and an unreadable one counts as empty.

use super::Tier;
use super::saved::key;
use super::term::Term;
use crate::local::LocalNode;
use parking_lot::Mutex;
use serde::Serialize;
use serde::de::DeserializeOwned;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use wellhead_base::TopicId;
use wellhead_base::env::OpenMode;

const FILE: &str = "archive-starts.json";
const BYTES_MAX: u64 = 16 << 20;

/// The first offsets above zero, by archive and partition.
pub(super) struct KnownStarts(Mutex<BTreeMap<String, i64>>);

impl KnownStarts {
    /// Blocks on the disk.
    pub fn read(local: &LocalNode) -> Self {
        Self(Mutex::new(read_hint(local, FILE).unwrap_or_default()))
    }
}

impl Tier {
    /// Whether an archive that cannot be loaded has no records before `local_start`. In a cluster,
    /// another leader may have replaced its history.
    pub(super) fn is_known_local(&self, term: &Term, partition: i32, local_start: i64) -> bool {
        term.error().is_some() && self.known_start(term.archive_id, partition) == Some(local_start)
    }

    pub(super) fn known_start(&self, archive: TopicId, partition: i32) -> Option<i64> {
        let start = self.known_starts.0.lock().get(&key(archive, partition)).copied();
        start.filter(|_| !self.membership.is_member())
    }

    /// Writes the file if a start has changed. Blocks on the disk.
    pub fn store_starts(&self) {
        if self.membership.is_member() {
            return;
        }
        let terms = self.terms.lock().clone();
        let archives: BTreeSet<String> =
            self.local.metadata.image().archives().map(|(_, a)| a.id.to_string()).collect();

        let mut known = self.known_starts.0.lock();
        let mut starts = known.clone();
        for ((_, partition), term) in terms {
            starts.extend(
                term.archive.manifest().map(|m| (key(term.archive_id, partition), m.start)),
            );
        }
        starts.retain(|key, start| {
            *start > 0 && key.rsplit_once('/').is_some_and(|(id, _)| archives.contains(id))
        });
        if starts != *known && write_hint(&self.local, FILE, &starts) {
            *known = starts;
        }
    }
}

/// Reads a JSON file of the data directory. Blocks on the disk.
pub(super) fn read_hint<T: DeserializeOwned>(local: &LocalNode, name: &str) -> Option<T> {
    let file = local.metadata.disk().open(&path(local, name), OpenMode::Read).ok()?;
    let mut bytes = vec![0; file.len().ok()?.min(BYTES_MAX) as usize];
    file.read_exact_at(&mut bytes, 0).ok()?;
    serde_json::from_slice(&bytes).ok()
}

/// Returns whether it has succeeded. Blocks on the disk.
pub(super) fn write_hint(local: &LocalNode, name: &str, content: &impl Serialize) -> bool {
    let path = path(local, name);
    let write = || -> io::Result<()> {
        let file = local.metadata.disk().open(&path, OpenMode::Create)?;
        file.set_len(0)?;
        file.write_all_at(&serde_json::to_vec(content)?, 0)
    };
    write().inspect_err(|e| tracing::info!("cannot write {}: {e}", path.display())).is_ok()
}

fn path(local: &LocalNode, name: &str) -> PathBuf {
    local.dirs.metadata().0.path().join(name)
}
