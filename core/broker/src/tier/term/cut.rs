//! A partition's share in restore points.
//!
//! From the beginning of a point until the archive has its cut, the log is neither compacted beyond
//! the cut's last stable offset nor purged. From then on, the pinned manifest protects it.

use super::super::role::Role;
use super::super::settings::{RetentionRequest, TopicSettings};
use super::{BACKOFF_MAX, Term, log_error};
use crate::local::LocalNode;
use std::ops::Range;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result};
use wellhead_log::{PartitionLog, ReadUpTo, RetentionBounds};
use wellhead_record::Batches;
use wellhead_tier::restore::PartitionCut;
use wellhead_tier::{Manifest, Retention};

/// The readers of a point have passed the records that arrived this long ago, unless they lag.
const RECENT_MS: i64 = 3_600_000;
/// Retention, and the report of an upload, wait no longer for a point.
const POINT_WAIT_MAX: Duration = Duration::from_secs(10);
/// Most transactions have ended by then, which spares the scan of their records.
const SCAN_DELAY: Duration = Duration::from_millis(200);
const SCAN_BYTES_MAX: usize = 16 << 20;

#[derive(Default)]
pub(super) struct Points {
    pending: Option<Pending>,
    /// The cut of the newest point, once one was completed in this term.
    newest: Option<PartitionCut>,
    /// The newest point no longer fits the archive.
    pub is_wanted: bool,
    /// Pins were released, so objects may be due for deletion.
    has_released: bool,
    /// The archive's end before it got records that a restore takes only with a point, and when.
    uncovered: Option<(i64, Instant)>,
    expiry: Option<Expiry>,
}

struct Pending {
    begun_at: Instant,
    was_wanted: bool,
    /// The log's end: at the beginning, and then at the cut.
    end: i64,
    /// The last stable offset at the cut. Before it, there is none.
    stable: Option<i64>,
    /// The last stable offset from which the log was scanned.
    scanned_from: Option<i64>,
    uploaded: Option<PartitionCut>,
}

impl Pending {
    fn is_cut(&self) -> bool {
        self.stable.is_some()
    }

    /// A transaction that is open at the cut must not replace earlier values when it commits.
    fn hold(&self) -> i64 {
        self.end.min(self.stable.unwrap_or(i64::MAX))
    }
}

/// A run of retention that waits for a point.
struct Expiry {
    request: RetentionRequest,
    since: Instant,
    has_point: bool,
}

impl Points {
    pub fn has_expiry(&self) -> bool {
        self.expiry.is_some()
    }

    pub fn due_expiry(&self) -> Option<RetentionRequest> {
        let is_due = |e: &&Expiry| e.has_point || e.since.elapsed() >= POINT_WAIT_MAX;
        self.expiry.as_ref().filter(is_due).map(|expiry| expiry.request)
    }

    pub fn has_chores(&self) -> bool {
        self.has_released || self.due_expiry().is_some()
    }

    pub fn take_release(&mut self) -> bool {
        std::mem::take(&mut self.has_released)
    }

    fn unfinished(&self) -> Option<&Pending> {
        self.pending.as_ref().filter(|pending| pending.uploaded.is_none())
    }
}

impl Term {
    pub fn begin_point(&self) {
        self.abort_point();
        let (end, points) = (self.partition.log.log_end_offset(), &mut self.state.lock().points);
        points.pending = Some(Pending {
            begun_at: Instant::now(),
            was_wanted: std::mem::take(&mut points.is_wanted),
            end,
            stable: None,
            scanned_from: None,
            uploaded: None,
        });
    }

    /// Takes the log's end, since a new leader's high watermark may be behind what was visible.
    pub fn cut(&self) -> Result<()> {
        let offsets = self.partition.log.offsets().map_err(log_error)?;
        if let Some(pending) = self.state.lock().points.pending.as_mut().filter(|p| !p.is_cut()) {
            (pending.end, pending.stable) = (offsets.log_end, Some(offsets.last_stable));
        }
        Ok(())
    }

    /// The cut, once the archive has it. Fails if it never will.
    pub async fn uploaded_cut(&self) -> Result<Option<PartitionCut>> {
        self.leave_out_open_transactions().await?;

        let state = &mut *self.state.lock();
        let pending =
            state.points.pending.as_mut().filter(|_| self.is_leader() && !state.has_ended);
        let Some(pending) = pending else { return Err(self.failure("has a new leader")) };
        if pending.uploaded.is_some() {
            return Ok(pending.uploaded);
        }

        let manifest = self.archive.manifest().filter(|_| state.is_claimed);
        let Some(manifest) = manifest.filter(|manifest| manifest.end >= pending.end) else {
            // Compaction and purges must not wait for the end of an outage.
            return match state.failure.as_ref().filter(|f| f.backoff >= BACKOFF_MAX / 2) {
                Some(failure) => {
                    Err(self.failure(&format!("is not uploaded: {}", failure.error.message())))
                }
                None => Ok(None),
            };
        };
        if manifest.compacted_to > pending.hold() {
            return Err(self.failure("was compacted during the cut"));
        }

        self.pins.lock().add(manifest.number);
        let (start, end) = (manifest.start.min(pending.end), pending.end);
        let (manifest, unstable_from) = (manifest.number, pending.stable.filter(|at| *at < end));
        pending.uploaded = Some(PartitionCut { start, end, manifest, unstable_from });
        Ok(pending.uploaded)
    }

    /// An open transaction holds back the uploads, but is no part of the point. So the cut may lie
    /// before it, unless other records follow it.
    async fn leave_out_open_transactions(&self) -> Result<()> {
        let (log, stable) = (self.partition.log.clone(), self.partition.log.last_stable_offset());
        let end = {
            let points = &mut self.state.lock().points;
            let is_held_back = |p: &&mut Pending| {
                stable < p.end
                    && p.scanned_from != Some(stable)
                    && p.begun_at.elapsed() >= SCAN_DELAY
            };
            let Some(pending) = points.pending.as_mut().filter(is_held_back) else { return Ok(()) };
            pending.scanned_from = Some(stable);
            pending.end
        };

        let is_open =
            self.store.blocking(move || has_only_open_transactions(&log, stable..end)).await?;
        let is_compacted = self.partition.log.compaction_end() > stable;
        if let Some(pending) = self.state.lock().points.pending.as_mut().filter(|p| p.end == end)
            && is_open
            && !is_compacted
        {
            pending.end = stable;
        }
        Ok(())
    }

    /// The pending point is now the newest. Without one, this partition is no part of it.
    pub fn commit_point(&self) {
        let points = &mut self.state.lock().points;
        let pending = points.pending.take();
        let cut = pending.as_ref().and_then(|pending| pending.uploaded);
        self.pins.lock().release_before(cut.map_or(u64::MAX, |cut| cut.manifest));
        points.has_released |= points.newest != cut || cut.is_none();
        points.newest = cut;
        // An upload may be under way.
        points.uncovered =
            cut.zip(points.uncovered).map(|(cut, (end, _))| (cut.end.max(end), Instant::now()));
        if let Some(expiry) = &mut points.expiry {
            expiry.has_point |= pending.is_none_or(|pending| pending.begun_at > expiry.since);
        }
    }

    /// The archive's end offset that clients see. A client expects a restore to include all below
    /// it, so transactions, state and progress are reported only once a point covers them.
    pub fn reported_end(&self, manifest: &Manifest) -> i64 {
        let uncovered = self.state.lock().points.uncovered;
        let Some((end, _)) = uncovered.filter(|(_, since)| since.elapsed() < POINT_WAIT_MAX) else {
            return manifest.end;
        };
        let needs_point = Role::of(self.partition.log.topic()) != Role::Source
            || manifest.has_transactions_from(end);
        if needs_point { end.clamp(manifest.start, manifest.end) } else { manifest.end }
    }

    /// Precedes each upload.
    pub(super) fn note_upload(&self) {
        let end = self.archive.manifest().map_or(0, |manifest| manifest.end);
        let uncovered = &mut self.state.lock().points.uncovered;
        uncovered.take_if(|(covered, since)| *covered == end || since.elapsed() >= POINT_WAIT_MAX);
        uncovered.get_or_insert((end, Instant::now()));
    }

    /// The pins stay, since the point may have been uploaded.
    pub fn abort_point(&self) {
        let points = &mut self.state.lock().points;
        points.is_wanted |= points.pending.take().is_some_and(|pending| pending.was_wanted);
    }

    /// The offset from which the log must keep all records for a pending point.
    pub fn point_hold(&self) -> Option<i64> {
        self.state.lock().points.unfinished().map(Pending::hold)
    }

    /// Whether the log has stable records that a pending point needs, and the archive lacks.
    pub(super) fn is_cut_due(&self) -> bool {
        let end = self.state.lock().points.unfinished().filter(|p| p.is_cut()).map(|p| p.end);
        let uploaded = self.archive.manifest().map_or(0, |manifest| manifest.end);
        end.is_some_and(|end| uploaded < end.min(self.partition.log.last_stable_offset()))
    }

    /// Whether a point should not wait for its interval. A restore leaves out transactions, state
    /// and progress beyond the point, so a topic with a shorter interval needs points that often.
    pub fn wants_point(&self, local: &LocalNode) -> bool {
        let (is_wanted, newest) = {
            let points = &self.state.lock().points;
            if points.pending.is_some() {
                return false;
            }
            (
                points.is_wanted || points.expiry.as_ref().is_some_and(|e| !e.has_point),
                points.newest,
            )
        };
        let end = newest.map_or(0, |cut| cut.end);
        let later = self.archive.manifest().filter(|manifest| manifest.end > end);
        if !is_wanted && later.is_none() {
            return false;
        }

        let Some(settings) = self.settings(local).filter(|s| !s.is_copy_disabled) else {
            return false;
        };
        let is_frequent = settings.interval_ms < settings.point_interval_ms;
        is_wanted
            || (newest.is_none() || is_frequent && !settings.uploads_only_for_points())
                && later
                    .is_some_and(|m| settings.role != Role::Source || m.has_transactions_from(end))
    }

    /// What may expire now. Recent records first wait for a new point, since the readers of the
    /// previous one would miss them after a restore.
    pub(super) fn retention_after_point(
        &self,
        local: &LocalNode,
        settings: &TopicSettings,
        mut request: RetentionRequest,
    ) -> Option<Retention> {
        let points = &mut self.state.lock().points;
        if let Some(request) = points.due_expiry() {
            points.expiry = None;
            return self.retention(settings, request);
        }

        let (retention, manifest) = (self.retention(settings, request)?, self.archive.manifest()?);
        let recent_ms = RECENT_MS.max(settings.point_interval_ms.saturating_mul(2));
        let is_recent = |ms: i64| local.clock.wall_ms().saturating_sub(ms) < recent_ms;
        let waits = !settings.is_copy_disabled
            && manifest.first_arrival_ms().is_some_and(is_recent)
            && manifest.has_expired(&retention, self.partition.log.size_from(manifest.end));
        if !waits {
            return Some(retention);
        }

        let RetentionBounds { by_time, by_size } = request.bounds;
        request.bounds = RetentionBounds {
            by_time: by_time.min(manifest.end),
            by_size: by_size.min(manifest.end),
        };
        points.expiry.get_or_insert(Expiry { request, since: Instant::now(), has_point: false });
        None
    }

    fn failure(&self, what: &str) -> Error {
        let log = &self.partition.log;
        Error::new(Code::KAFKA_STORAGE_ERROR, format!("{}-{} {what}", log.topic(), log.partition()))
    }
}

/// Whether the log has nothing but records of transactions at these offsets, and no marker.
fn has_only_open_transactions(log: &PartitionLog, offsets: Range<i64>) -> Result<bool> {
    let (mut next, mut budget) = (offsets.start, SCAN_BYTES_MAX);
    while next < offsets.end && budget > 0 {
        let (bytes, before) = (log.read(next, budget, ReadUpTo::LogEnd, true)?.to_bytes()?, next);
        let batches = Batches::new(&bytes).map_while(Result::ok);
        for batch in batches.take_while(|batch| batch.base_offset() < offsets.end) {
            if batch.is_control() || !batch.is_transactional() {
                return Ok(false);
            }
            next = batch.last_offset() + 1;
        }
        budget = if next > before { budget.saturating_sub(bytes.len()) } else { 0 };
    }
    Ok(next >= offsets.end)
}
