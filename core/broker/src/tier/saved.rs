//! `archive-manifests.json`: the manifests with which a single node has shut down.
//!
//! Each process that writes to the bucket first advances its fencing token. So while the token is
//! the saved one, the manifests are current, and the next start neither loads nor claims them.
//!
//! The file is a hint. It is not synced, and an unreadable one counts as empty.

use super::Tier;
use super::known_starts::{read_hint, write_hint};
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use std::sync::Arc;
use tokio::sync::OnceCell;
use wellhead_base::TopicId;
use wellhead_log::PartitionLog;
use wellhead_tier::{Fence, FencingToken, Manifest};

const FILE: &str = "archive-manifests.json";

#[derive(Default)]
pub(super) struct State {
    saved: Mutex<Option<Saved>>,
    is_current: OnceCell<bool>,
}

#[derive(Serialize, Deserialize)]
struct Saved {
    token: FencingToken,
    /// By archive and partition, each with the time of its last audit.
    manifests: BTreeMap<String, (Manifest, i64)>,
}

impl Tier {
    /// Blocks on the disk.
    pub(super) fn read_saved_archives(&self) {
        *self.saved.saved.lock() = read_hint(&self.local, FILE);
    }

    /// The saved manifest, if it is current and has all of the log, and when it was last audited.
    pub(super) async fn take_saved(
        &self,
        archive: TopicId,
        log: &Arc<PartitionLog>,
    ) -> Option<(Arc<Manifest>, i64)> {
        let (token, (manifest, audited_ms)) = {
            let mut saved = self.saved.saved.lock();
            let saved = saved.as_mut()?;
            (saved.token, saved.manifests.remove(&key(archive, log.partition()))?)
        };
        let is_current = || async {
            let fence = self.unless_silent(Fence::load(&self.store)).await;
            fence.is_ok_and(|fence| fence.current == Some(token))
        };
        let is_current = *self.saved.is_current.get_or_init(is_current).await;

        // Its files may be older than the rest of the directory.
        let (manifest, log) = (is_current.then(|| Arc::new(manifest))?, log.clone());
        let check = move || Ok(manifest.ends_like(&log).then_some((manifest, audited_ms)));
        self.store.blocking(check).await.ok()?
    }

    /// Blocks on the disk.
    pub(super) fn save_archives(&self) {
        let token = self.fence.own_token().filter(|_| !self.membership.is_member());
        let Some(token) = token else { return };
        let mut manifests = BTreeMap::new();
        for ((_, partition), term) in self.terms.lock().clone() {
            if let Some((manifest, audited_ms)) = term.settled() {
                let saved = (Arc::unwrap_or_clone(manifest), audited_ms);
                manifests.insert(key(term.archive_id, partition), saved);
            }
        }
        write_hint(&self.local, FILE, &Saved { token, manifests });
    }
}

pub(super) fn key(archive: TopicId, partition: i32) -> String {
    format!("{archive}/{partition}")
}
