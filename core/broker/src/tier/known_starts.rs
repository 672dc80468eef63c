//! `archive-starts.json`: where a single node last saw each archive begin. While its bucket is
//! unavailable, this tells that a trimmed log lacks nothing, so it can be read from its beginning.
//!
//! The file is a hint. It is not synced, and an unreadable one counts as empty.

use super::Tier;
use super::term::Term;
use crate::local::LocalNode;
use parking_lot::Mutex;
use std::collections::{BTreeMap, BTreeSet};
use std::io;
use std::path::PathBuf;
use wellhead_base::env::OpenMode;

const BYTES_MAX: u64 = 16 << 20;

/// The first offsets above zero, by archive and partition.
pub(super) struct KnownStarts(Mutex<BTreeMap<String, i64>>);

impl KnownStarts {
    /// Blocks on the disk.
    pub fn read(local: &LocalNode) -> Self {
        let read = || {
            let file = local.metadata.disk().open(&path(local), OpenMode::Read).ok()?;
            let mut bytes = vec![0; file.len().ok()?.min(BYTES_MAX) as usize];
            file.read_exact_at(&mut bytes, 0).ok()?;
            serde_json::from_slice(&bytes).ok()
        };
        Self(Mutex::new(read().unwrap_or_default()))
    }
}

impl Tier {
    /// Whether an archive that cannot be loaded has no records before `local_start`. In a cluster,
    /// another leader may have replaced its history.
    pub(super) fn is_known_local(&self, term: &Term, partition: i32, local_start: i64) -> bool {
        !self.membership.is_member()
            && term.error().is_some()
            && self.known_starts.0.lock().get(&key(term, partition)) == Some(&local_start)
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
            starts.extend(term.archive.manifest().map(|m| (key(&term, partition), m.start)));
        }
        starts.retain(|key, start| {
            *start > 0 && key.rsplit_once('/').is_some_and(|(id, _)| archives.contains(id))
        });
        if starts == *known {
            return;
        }

        let write = || -> io::Result<()> {
            let file = self.local.metadata.disk().open(&path(&self.local), OpenMode::Create)?;
            file.set_len(0)?;
            file.write_all_at(&serde_json::to_vec(&starts)?, 0)
        };
        match write() {
            Ok(()) => *known = starts,
            Err(e) => tracing::info!("cannot write {}: {e}", path(&self.local).display()),
        }
    }
}

fn key(term: &Term, partition: i32) -> String {
    format!("{}/{partition}", term.archive_id)
}

fn path(local: &LocalNode) -> PathBuf {
    local.dirs.metadata().0.path().join("archive-starts.json")
}
