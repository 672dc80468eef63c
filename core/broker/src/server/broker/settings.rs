//! How a starting broker takes over its directory's settings, and leaves its own for the next one.

use super::{BrokerKind, Owner};
use crate::config::Config;
use crate::config::remembered::{FILE, FILE_MODE, RememberedSettings, Upgrade, limits};
use crate::inter_broker::secret_file;
use crate::node::Node;
use crate::storage::log_dirs::LogDirPaths;
use crate::storage::process_files::OwnerRecord;
use crate::storage::schedule::Schedule;
use std::collections::BTreeMap;
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::Ordering::Relaxed;
use std::time::{Duration, UNIX_EPOCH};
use wellhead_base::{Code, Result};
use wellhead_net::task::block_on;
use wellhead_state::image::Decision;

/// A broker rewrites it while it appends, and when it closes.
const CHECKPOINT_FILE: &str = "recovery-point-offset-checkpoint";

/// Nothing is stored until the broker has started, so rejected properties leave no trace.
pub(super) struct SettingsChange {
    before: RememberedSettings,
    after: RememberedSettings,
    kind: BrokerKind,
    is_new_directory: bool,
    /// When the last broker ran, if it has stored no settings.
    earlier_run_ms: Option<i64>,
}

impl SettingsChange {
    /// Completes `config` with the directory's settings.
    pub fn prepare(dir: &Path, config: &mut Config, kind: BrokerKind) -> Result<Self> {
        let metadata_dir = LogDirPaths::new(dir, config).metadata;
        let before = RememberedSettings::read(&metadata_dir)?;
        let after = before.apply(config, kind == BrokerKind::Server)?;
        let is_new_directory = !metadata_dir.join("meta.properties").exists();

        let is_upgrade = match OwnerRecord::last(dir) {
            Some(last) => !last.stores_settings,
            None => !is_new_directory && before.upgrade.is_none(),
        };
        let earlier_run_ms = is_upgrade.then(|| last_run_ms(dir));
        Ok(Self { before, after, kind, is_new_directory, earlier_run_ms })
    }

    /// Call it before the node replaces the record of the last owner of `dir`.
    pub fn commit(mut self, node: &Arc<Node>, dir: &Path) -> RememberedSettings {
        if let Some(last_run_ms) = self.earlier_run_ms {
            let (upgraded_ms, was_copied) = (node.clock.wall_ms(), was_copied(dir));
            self.after.upgrade = Some(Upgrade { last_run_ms, upgraded_ms, was_copied });
        }
        if let Some(upgrade) = self.after.upgrade {
            node.upgrade.get_or_init(|| upgrade);
        }

        if !node.config.inherited.is_empty() {
            let names: Vec<&str> = node.config.inherited.keys().map(String::as_str).collect();
            tracing::info!("using the directory's remembered {}", names.join(", "));
        }
        let removed = self.before.removed_from(&node.config).join(", ");
        let has_removed = self.kind == BrokerKind::Server && !removed.is_empty();
        if has_removed {
            tracing::warn!("this server no longer sets {removed}, so the defaults apply");
        }

        // A broker must start on a full disk, since only its retention can free space.
        let stored = store(node.dirs.metadata().0.path(), &self.before, &self.after);
        if let Err(e) = stored.and_then(|()| delete_superseded_limits(node)) {
            tracing::warn!(
                "the directory cannot remember its settings, so give them to each process that \
                 opens it: {}",
                e.message()
            );
            Schedule::remove(node);
        } else if self.is_new_directory || node.config.states_retention() {
            Schedule::create(node);
        } else if has_removed || OwnerRecord::last(dir).is_some_and(|last| !last.stores_settings) {
            Schedule::remove(node);
        }
        let guesses = self.kind == BrokerKind::Embedded && Schedule::read(node).is_none();
        node.guesses_retention.store(guesses, Relaxed);
        self.after
    }
}

impl Owner {
    /// Stores the limits of a process that attaches to `dir`. A server's configuration is complete.
    pub fn remember_attached(&self, dir: &Path, own: &BTreeMap<String, String>) -> Result<()> {
        if !self.record.allows_takeover || own.is_empty() {
            return Ok(());
        }
        let owners = &self.greeting.properties;
        let first_dir = || owners.get("log.dirs").or(owners.get("log.dir"))?.split(',').next();
        let metadata_dir = owners.get("metadata.log.dir").map(String::as_str).or_else(first_dir);
        let dir = metadata_dir.filter(|path| !path.is_empty()).map_or(dir, Path::new);

        let before = RememberedSettings::read(dir)?;
        store(dir, &before, &before.with_attached(own, owners))
    }
}

/// Writes a change atomically and durably.
fn store(dir: &Path, before: &RememberedSettings, after: &RememberedSettings) -> Result<()> {
    if after == before {
        return Ok(());
    }
    secret_file::replace(dir, FILE, &after.encode(), FILE_MODE)
}

/// A single node's restored limits move to its settings, where a program can change or clear them.
fn delete_superseded_limits(node: &Arc<Node>) -> Result<()> {
    let records = limits::superseded(&node.config, &node.metadata.image());
    if records.is_empty() || node.member() {
        return Ok(());
    }
    let this = node.clone();
    let deletion = async move { this.command(|_, _| Decision { records, response: () }).await };
    block_on(&node.runtime, deletion).unwrap_or(Err(Code::DESTROY.into()))
}

/// When the last broker still ran. Zero if the files do not tell, or if it may have ended before
/// its first retention check: an overdue segment then says nothing about its retention.
fn last_run_ms(dir: &Path) -> i64 {
    const FIRST_CHECK: Duration = Duration::from_mins(6);
    let started = OwnerRecord::metadata(dir).and_then(|file| file.modified().ok());
    let last = dir.join(CHECKPOINT_FILE).metadata().and_then(|file| file.modified()).ok();
    let last = last.filter(|last| {
        started.and_then(|at| last.duration_since(at).ok()).is_some_and(|ran| ran >= FIRST_CHECK)
    });
    last.and_then(|at| at.duration_since(UNIX_EPOCH).ok()).map_or(0, |t| t.as_millis() as i64)
}

/// Each start writes a new owner record, so only a copy of it is born after its last change.
fn was_copied(dir: &Path) -> bool {
    let times = OwnerRecord::metadata(dir).and_then(|f| f.created().ok().zip(f.modified().ok()));
    times.is_some_and(|(created, modified)| created > modified)
}
