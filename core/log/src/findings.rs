//! What a data directory has to tell whoever runs the node: what was mended, what is missing, what
//! is out of service.
//!
//! Owns: the form of a finding, and that each is logged and kept once. Does not own: who finds it.

use crate::error::LogError;
use std::path::{Path, PathBuf};
use wellhead_base::lock::Mutex;

/// How bad it is.
#[derive(Debug, Clone, Copy, PartialEq, Eq, PartialOrd, Ord, Hash)]
pub enum Severity {
    /// Opening puts it right, and no record that was acknowledged is lost by that.
    Mended,
    /// Records are not there. What is there is served, and `what` names the offsets that are not.
    Missing,
    /// It cannot be served as it is, and nothing is changed until somebody decides.
    OutOfService,
}

/// One thing that is wrong with a data directory.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct Finding {
    pub severity: Severity,
    /// Topic and partition; None: it is about the directory as a whole.
    pub partition: Option<(String, i32)>,
    /// The file or folder to look at.
    pub path: PathBuf,
    /// For a person: a sentence without its full stop, with path, offsets and sizes.
    pub what: String,
    /// What can be done about it, in the same form.
    pub way_out: Option<String>,
    /// [`crate::go_past`] leads past it, and its documentation says what that costs.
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

/// The topic that says which others there are.
pub(crate) const METADATA: &str = "__cluster_metadata";
/// Findings that are kept; the log has all.
const FINDINGS_MAX: usize = 10_000;

/// What was found wrong since the directory was opened.
#[derive(Default)]
pub(crate) struct Findings(Mutex<Vec<Finding>>);

impl Findings {
    /// In the order in which they were found.
    pub(crate) fn list(&self) -> Vec<Finding> {
        self.0.lock().clone()
    }

    /// Logs a finding, and keeps it for whoever asks. One that was told already is not told again.
    /// True for a new one.
    pub(crate) fn report(&self, finding: Finding) -> bool {
        let mut kept = self.0.lock();
        if kept.contains(&finding) {
            return false;
        }
        let way_out = finding.way_out.as_ref().map(|w| format!("; {w}")).unwrap_or_default();
        let how =
            if finding.passable { " (`wellhead doctor` says how, and what it costs)" } else { "" };
        let message = format!("{}{way_out}{how}", finding.what);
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
