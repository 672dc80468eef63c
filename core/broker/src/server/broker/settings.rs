//! How a starting broker takes over its directory's settings, and leaves its own for the next one.

use super::{BrokerKind, Owner};
use crate::config::Config;
use crate::config::remembered::{FILE, RememberedSettings};
use crate::inter_broker::secret_file;
use crate::node::Node;
use crate::storage::log_dirs::LogDirPaths;
use crate::storage::process_files::OwnerRecord;
use crate::storage::schedule::Schedule;
use std::collections::BTreeMap;
use std::path::Path;
use wellhead_base::Result;

/// Nothing is stored until the broker has started, so rejected properties leave no trace.
pub(super) struct SettingsChange {
    before: RememberedSettings,
    after: RememberedSettings,
    kind: BrokerKind,
    is_new_directory: bool,
}

impl SettingsChange {
    /// Completes `config` with the directory's settings.
    pub fn prepare(dir: &Path, config: &mut Config, kind: BrokerKind) -> Result<Self> {
        let dir = LogDirPaths::new(dir, config).metadata;
        let before = RememberedSettings::read(&dir)?;
        let after = before.apply(config, kind == BrokerKind::Server)?;
        Ok(Self { before, after, kind, is_new_directory: !dir.join("meta.properties").exists() })
    }

    /// Call it before the node replaces the record of the last owner of `dir`.
    pub fn commit(self, node: &Node, dir: &Path) -> RememberedSettings {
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
        if let Err(e) = store(node.dirs.metadata().0.path(), &self.before, &self.after) {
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
    let text = serde_json::to_string_pretty(after).expect("the keys are strings");
    secret_file::replace(dir, FILE, &(text + "\n"), 0o660)
}
