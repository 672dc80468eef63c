//! Problems in a data directory, reported to the operator. Each is logged and stored once.

use crate::error::LogError;
use std::path::{Path, PathBuf};
use wellhead_base::lock::Mutex;

/// The severity of a [`Finding`].
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Opening the directory repairs the problem without losing acknowledged records.
    Mended,
    /// Records are missing. The rest are served, and `what` names the missing offsets.
    Missing,
    /// The data cannot be served, and stays unchanged until the operator acts.
    OutOfService,
}

/// A problem in a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    /// The topic and partition, or None for the whole directory.
    pub partition: Option<(String, i32)>,
    /// The affected file or directory.
    pub path: PathBuf,
    /// A description with path, offsets and sizes, without a final period.
    pub what: String,
    /// The suggested remedy, in the same form.
    pub way_out: Option<String>,
    /// Whether skipping the corrupt records ([`crate::skip_corrupt`]) resolves the problem.
    pub passable: bool,
}

impl Finding {
    pub(crate) fn of_directory(path: &Path, e: &LogError) -> Self {
        Self {
            severity: Severity::OutOfService,
            partition: None,
            path: e.path().unwrap_or(path).to_owned(),
            what: e.to_string(),
            way_out: None,
            passable: false,
        }
    }
}

/// The metadata log's topic.
pub(crate) const METADATA: &str = "__cluster_metadata";
/// The maximum number of stored findings. All are logged.
const FINDINGS_MAX: usize = 10_000;

/// The problems found since the directory was opened.
#[derive(Default)]
pub(crate) struct Findings(Mutex<Vec<Finding>>);

impl Findings {
    /// In the order in which they were found.
    pub(crate) fn list(&self) -> Vec<Finding> {
        self.0.lock().clone()
    }

    /// Logs and stores a finding unless it is a duplicate. Returns whether it was new.
    pub(crate) fn report(&self, finding: Finding) -> bool {
        let mut kept = self.0.lock();
        if kept.contains(&finding) {
            return false;
        }
        let remedy = finding.way_out.as_ref().map_or_default(|w| format!("; {w}"));
        let how = if finding.passable {
            " (`wellhead doctor` shows the command and what would be lost)"
        } else {
            ""
        };
        let message = format!("{}{remedy}{how}", finding.what);
        match finding.severity {
            Severity::Mended => tracing::info!("{message}"),
            Severity::Missing => tracing::warn!("{message}"),
            Severity::OutOfService => tracing::error!("{message}"),
        }
        if kept.len() < FINDINGS_MAX {
            kept.push(finding);
        }
        true
    }

    /// Forgets the findings of a partition that was repaired.
    pub(crate) fn forget(&self, topic: &str, partition: i32) {
        self.0
            .lock()
            .retain(|f| f.partition.as_ref().is_none_or(|p| (&*p.0, p.1) != (topic, partition)));
    }
}
