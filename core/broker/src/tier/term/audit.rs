//! Finds what the bucket has lost, and uploads it again while the disk has it.
//!
//! An audit lists the archive's objects. Damaged ones are found by local deletion, which reads each
//! chunk back, and by `wellhead cluster verify`.

use super::super::fence::has_own_token;
use super::super::settings::{TopicSettings, audit_period_ms};
use super::Term;
use crate::local::LocalNode;
use wellhead_base::{Error, Result};
use wellhead_tier::Writer;

/// The period for a partition that does not upload.
const IDLE_PERIOD_MS: i64 = 86_400_000;

#[derive(Default)]
pub(super) struct Audit {
    /// The wall-clock time of the last one.
    pub audited_ms: Option<i64>,
    /// When the term resumed an earlier run's manifest, until this run has audited it.
    resumed_ms: Option<i64>,
    /// Where an earlier run saw the archive begin.
    known_start: Option<i64>,
    suspects: Vec<i64>,
    is_repairing: bool,
    loss: Option<Error>,
}

impl Audit {
    pub fn new(known_start: Option<i64>) -> Audit {
        Audit { known_start, ..Audit::default() }
    }

    pub fn resume(&mut self, audited_ms: i64, mono_ms: i64) {
        (self.audited_ms, self.resumed_ms) = (Some(audited_ms), Some(mono_ms));
    }

    pub fn has_suspects(&self) -> bool {
        self.is_repairing || !self.suspects.is_empty()
    }

    /// A short run spares the partitions that it does not write.
    fn is_due(&self, local: &LocalNode, interval_ms: i64, has_uploaded: bool) -> bool {
        let period_ms = if has_uploaded { audit_period_ms(interval_ms) } else { IDLE_PERIOD_MS };
        let has_run_long = |ms| local.clock.mono_ms() - ms >= interval_ms;
        self.audited_ms.is_none_or(|ms| local.clock.wall_ms().saturating_sub(ms) >= period_ms)
            || self.resumed_ms.is_some_and(|ms| has_uploaded || has_run_long(ms))
            || self.loss.is_some() && !has_uploaded
    }
}

impl Term {
    /// The first object that is lost, and that the disk cannot replace.
    pub fn loss(&self) -> Option<Error> {
        self.state.lock().audit.loss.clone()
    }

    /// Makes the next step check the objects with these offsets.
    pub fn suspect(&self, offsets: Vec<i64>) {
        self.state.lock().audit.suspects.extend(offsets);
        self.has_work.notify_one();
    }

    /// Sweeps if the writer needs it, or if an audit is due.
    pub(super) async fn sweep(
        &self,
        local: &LocalNode,
        writer: &mut Writer,
        settings: &TopicSettings,
        has_uploaded: bool,
    ) -> Result<()> {
        let before = self.manifest_number();
        let is_due =
            self.state.lock().audit.is_due(local, settings.point_interval_ms, has_uploaded);
        if is_due && self.archive.manifest().is_some_and(|manifest| !manifest.is_empty()) {
            writer.check_manifest(&settings.writer).await?;
            writer.request_sweep();
        }
        writer.sweep(&settings.writer).await?;
        self.want_point_after_repair(before);
        if is_due {
            let audit = &mut self.state.lock().audit;
            (audit.audited_ms, audit.resumed_ms) = (Some(local.clock.wall_ms()), None);
        }
        Ok(())
    }

    pub(super) async fn repair(&self, writer: &mut Writer, settings: &TopicSettings) -> Result<()> {
        writer.suspect(std::mem::take(&mut self.state.lock().audit.suspects));
        let repairs = writer.needs_repair() && !settings.is_copy_disabled;
        if repairs {
            let before = self.manifest_number();
            writer.check_manifest(&settings.writer).await?;
            writer.repair(&settings.writer).await?;
            self.claim(writer, settings).await?;
            if self.state.lock().is_rewriting {
                self.upload(writer, settings).await?;
            }
            self.want_point_after_repair(before);
            self.has_work.notify_one();
        }
        let audit = &mut self.state.lock().audit;
        (audit.is_repairing, audit.loss) = (repairs && writer.needs_repair(), writer.loss());
        Ok(())
    }

    pub(super) fn manifest_number(&self) -> Option<u64> {
        self.archive.manifest().map(|manifest| manifest.number)
    }

    /// If there was a commit since `before`, the newest point names a manifest with lost objects.
    pub(super) fn want_point_after_repair(&self, before: Option<u64>) {
        if self.manifest_number() != before {
            self.state.lock().points.is_wanted = true;
        }
    }

    /// Begins the archive again if it is gone, and the log has all of its records. A node whose
    /// connection names another bucket than the controller's does not.
    pub(super) async fn recreate(
        &self,
        local: &LocalNode,
        writer: &mut Writer,
        settings: &TopicSettings,
    ) -> Result<bool> {
        let start = self.archive.manifest().map(|manifest| manifest.start);
        let start = start.or(self.state.lock().audit.known_start).unwrap_or(0);
        let log = &self.partition.log;
        let is_complete = settings.archive.keeps_local || log.log_start_offset() <= start;
        Ok(self.archive.is_absent()
            && is_complete
            && !settings.is_copy_disabled
            && has_own_token(local, &self.store).await?
            && writer.recreate(&settings.writer).await?)
    }
}
