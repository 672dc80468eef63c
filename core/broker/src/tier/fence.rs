//! Decides whether this copy of a cluster may write to the bucket, by fencing tokens.
//!
//! The controller commits each token to the metadata before it writes it to the bucket. So a token
//! that the metadata does not know is from another copy, which has gone on since the two parted.
//!
//! Leader epochs cannot do this, because copies have the same ones. A controller that fails one of
//! these checks sets `wellhead.tier.read.only`:
//!
//! | The copy | The check |
//! |---|---|
//! | Is older than the bucket | The bucket's *fencing token* must be in the metadata. The controller commits a new one and then uploads it: in each term, before each metadata snapshot, and at a single node's shutdown. |
//! | Was made file by file | `tier.origin` must have the directory's birth time, or its inode where there is none. |
//! | Is a snapshot of a running node | `tier.origin` names another boot, container or device. So it does after a crash, so the controller writes `fence/NUMBER.challenge`, and waits 75 seconds. A running original reads the token every 30 seconds, and answers with a new one. |
//!
//! The controller then lists its members' processes in the metadata, so a single copied member may
//! write. A bucket of release 0.4 has no token. There, a copy counts as older if the metadata
//! snapshot has an archive that it does not know, or if a single node's log is short.

use super::Tier;
use super::origin::{Origin, OriginFile};
use super::settings::{READ_ONLY, is_read_only};
use crate::cluster::commands;
use crate::local::LocalNode;
use parking_lot::Mutex;
use serde::{Deserialize, Serialize};
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::{Code, Error, Result, fnv};
use wellhead_state::image::{Decision, MetadataImage, Record, Resource};
use wellhead_tier::{Archive, Fence, FencingToken, Store};

/// The controller state that lets the next token replace any other, once nothing is read-only.
const TAKEOVER: &str = "tier/takeover";
/// How often the controller reads the token.
const CHECK_INTERVAL: Duration = Duration::from_secs(30);
/// A controller that runs has answered a challenge by then.
const CHALLENGE_MS: i64 = 75_000;
/// Bounds the processes whose failed write of one token may still arrive.
const WRITERS_MAX: usize = 8;

pub(super) const CLAIM_WARNING: &str = "A claim replaces the bucket's metadata with this copy's, \
    and applies its retention there. If the bucket is newer, restore from it into an empty \
    directory instead";

#[derive(Default)]
pub(super) struct State {
    /// None in simulations.
    pub origin: Mutex<Option<OriginFile>>,
    /// Whether this node may write. The terms share it.
    pub is_confirmed: Arc<AtomicBool>,
    is_demoted: AtomicBool,
    /// The last one that this process has written.
    token: Mutex<Option<FencingToken>>,
    progress: tokio::sync::Mutex<Progress>,
}

#[derive(Default)]
struct Progress {
    /// The quorum's term in which this process has written a token, or 0 on a single node.
    advanced_in: Option<u64>,
    checked_at: Option<Instant>,
    was_read_only: bool,
}

/// What the controller does with the token, even if nothing is due.
#[derive(Clone, Copy, PartialEq, Eq)]
pub(super) enum FenceAction {
    None,
    Check,
    Advance,
}

/// The metadata's newest token of one series. It may not have reached the bucket.
#[derive(Serialize, Deserialize)]
struct Intent {
    number: u64,
    writers: Vec<u64>,
}

impl State {
    pub fn is_confirmed(&self) -> bool {
        self.is_confirmed.load(Relaxed)
    }

    pub fn own_token(&self) -> Option<FencingToken> {
        self.token.lock().filter(|_| self.is_confirmed())
    }

    /// Whether this process has made the cluster read-only.
    pub fn is_demoted(&self) -> bool {
        self.is_demoted.load(Relaxed)
    }

    fn origin(&self) -> Origin {
        self.origin.lock().as_ref().map_or_default(OriginFile::origin)
    }
}

impl Tier {
    /// Whether this node may write. It makes no request once that is known.
    pub(super) async fn confirm_fence(&self) -> Result<bool> {
        Ok(self.fence.is_confirmed() || self.update_fence(FenceAction::None).await?)
    }

    /// Does what is due, and returns whether this node may write.
    pub(super) async fn update_fence(&self, action: FenceAction) -> Result<bool> {
        let progress = &mut *self.fence.progress.lock().await;
        let is_used = {
            let image = self.local.metadata.image();
            // The empty target of a restore leaves nothing in the bucket.
            self.local.is_current(&image)
                && (image.topics().len() > 0 || image.has_archives() || self.fence.is_confirmed())
        };
        if !self.has_connection || !is_used {
            return Ok(false);
        }
        if self.fence.origin() == Origin::Copy && self.is_controller() {
            self.demote("the data directory is a copy", None, progress).await?;
        }
        if self.observe_read_only(progress) {
            return Ok(false);
        }

        if self.fence.origin() == Origin::Original {
            self.adopt_directory();
        }
        if self.is_controller() || action == FenceAction::Advance {
            self.hold_fence(action, progress).await?;
            self.admit_members().await?;
        } else if !self.fence.is_confirmed() && self.is_admitted().await? {
            self.confirm();
        }
        Ok(self.fence.is_confirmed())
    }

    fn observe_read_only(&self, progress: &mut Progress) -> bool {
        let (is_read_only, is_copy) = {
            let image = self.local.metadata.image();
            (is_read_only(&self.local, &image), image.controller_state(TAKEOVER).is_some())
        };
        let was_read_only = std::mem::replace(&mut progress.was_read_only, is_read_only);
        if is_read_only {
            self.fence.is_confirmed.store(false, Relaxed);
            progress.advanced_in = None;
        }
        if is_read_only && is_copy && !was_read_only {
            // The metadata has recorded it, so a later claim covers this directory too.
            self.adopt_directory();
            tracing::warn!(
                "nothing is uploaded, because this cluster was copied, moved or recovered. If the \
                 original will never run again, run `wellhead cluster claim`. {CLAIM_WARNING}"
            );
        } else if was_read_only && !is_read_only {
            // Another copy may have changed every manifest, and the snapshot.
            self.forget_snapshot();
            self.forget_points();
            self.end_terms();
        }
        is_read_only
    }

    /// The controller's part.
    async fn hold_fence(&self, action: FenceAction, progress: &mut Progress) -> Result<()> {
        let term = self.membership.cluster().and_then(|c| c.quorum.leader_term()).unwrap_or(0);
        let takes_over = self.local.metadata.image().controller_state(TAKEOVER).is_some();
        let advances =
            action == FenceAction::Advance || takes_over || progress.advanced_in != Some(term);
        let is_recent = progress.checked_at.is_some_and(|at| at.elapsed() < CHECK_INTERVAL);
        if action == FenceAction::None && !advances && is_recent {
            return Ok(());
        }

        let fence = Fence::load(&self.store).await?;
        let current = fence.current;
        if !takes_over {
            let is_outdated = match current {
                Some(token) => !is_known(&self.local.metadata.image(), token),
                None => !self.fence.is_confirmed() && self.is_older_than_bucket().await?,
            };
            if is_outdated {
                let reason = "another copy of this cluster has written to the bucket, and may \
                              have deleted records there";
                return self.demote(reason, current, progress).await;
            }
            if let Some(token) = current.filter(|_| self.fence.origin() == Origin::Uncertain) {
                self.challenge(&fence, token).await?;
            }
        }

        if current.is_none() {
            // The bucket may have been emptied.
            self.forget_snapshot();
            self.forget_points();
        }
        if advances || current.is_none() || fence.is_challenged() {
            let writer = fnv::hash(&[&self.local.incarnation.0]);
            let intend = move |image: &MetadataImage, _: &mut _| intend(image, current, writer);
            let next = commands::run(&self.membership, intend).await;
            if next.is_err() && !takes_over {
                // The token is ours, and uploads may be what frees the metadata's disk.
                self.confirm();
            }
            let next = next?;
            fence.advance(next).await?;
            *self.fence.token.lock() = Some(next);
            progress.advanced_in = Some(term);
        }
        progress.checked_at = Some(Instant::now());
        self.confirm();
        Ok(())
    }

    /// For a bucket without a token, as release 0.4 leaves it.
    async fn is_older_than_bucket(&self) -> Result<bool> {
        let was_behind = !self.membership.is_member() && self.catch_ups.was_behind.load(Relaxed);
        Ok(was_behind || self.has_unknown_archive().await? || self.was_created_later().await)
    }

    /// Whether a single node's directory is younger than its manifests. Each run claims the
    /// archives with new ones, so another directory has written them.
    async fn was_created_later(&self) -> bool {
        let created_ms = self.fence.origin.lock().as_ref().and_then(OriginFile::created_ms);
        let Some(created_ms) = created_ms.filter(|_| !self.membership.is_member()) else {
            return false;
        };
        let archives: Vec<_> = self.local.metadata.image().archives().map(|(_, a)| a).collect();

        let mut has_manifest = false;
        for archive in archives.iter().filter(|archive| archive.partitions > 0) {
            match Archive::unobserved(&self.store, archive.id, 0).load().await {
                Ok(manifest) if manifest.committed_ms >= created_ms => return false,
                Ok(_) => has_manifest = true,
                // The partition's term reports it.
                Err(_) => {}
            }
        }
        has_manifest
    }

    /// Fails until the token's holder has had the time to answer.
    async fn challenge(&self, fence: &Fence<'_>, token: FencingToken) -> Result<()> {
        let now_ms = self.local.clock.wall_ms();
        let waited_ms = now_ms.saturating_sub(fence.challenge(token, now_ms).await?);
        // A clock that was set back must not prolong the wait without bound.
        if waited_ms.saturating_abs() >= CHALLENGE_MS {
            return Ok(());
        }
        let reason = format!(
            "the data directory was in use elsewhere, or before a reboot, and was not closed. \
             Uploads resume in {} s, unless that process still runs",
            (CHALLENGE_MS - waited_ms) / 1000
        );
        Err(Error::new(Code::KAFKA_STORAGE_ERROR, reason))
    }

    /// Makes the cluster read-only, unless `unknown` turns out to be an earlier controller's token.
    async fn demote(
        &self,
        reason: &str,
        unknown: Option<FencingToken>,
        progress: &mut Progress,
    ) -> Result<()> {
        let local = self.local.clone();
        let was_read_only = is_read_only(&local, &local.metadata.image());
        self.fence.is_confirmed.store(false, Relaxed);
        self.fence.is_demoted.fetch_or(!was_read_only, Relaxed);
        progress.advanced_in = None;
        let demote = move |image: &MetadataImage, _: &mut _| {
            let is_copy = unknown.is_none_or(|token| !is_known(image, token));
            let records = if is_copy { demotion(&local, image) } else { Vec::new() };
            Decision { records, response: is_copy }
        };
        if commands::run(&self.membership, demote).await? {
            self.adopt_directory();
            if !was_read_only {
                tracing::warn!("{reason}, so {READ_ONLY} is now true");
            }
            self.observe_read_only(progress);
        }
        Ok(())
    }

    /// Lets the registered processes write, whatever their directories' origins are.
    async fn admit_members(&self) -> Result<()> {
        let admissions = |image: &MetadataImage| -> Vec<Record> {
            let all = image.nodes().map(|node| (member_key(node.id), node.incarnation.to_string()));
            all.filter(|(key, process)| image.controller_state(key) != Some(process))
                .map(|(key, process)| Record::controller_state(key, Some(process)))
                .collect()
        };
        let is_due = self.fence.is_confirmed()
            && self.membership.is_member()
            && !admissions(&self.local.metadata.image()).is_empty();
        if is_due { self.decide(move |image, _| admissions(image)).await } else { Ok(()) }
    }

    /// A controller of release 0.4, or one that cannot reach the bucket, admits no member. An
    /// original directory then checks the token itself.
    async fn is_admitted(&self) -> Result<bool> {
        let (local, origin) = (&self.local, self.fence.origin());
        let (key, process) = (member_key(local.node_id()), local.incarnation.to_string());
        if local.metadata.image().controller_state(&key) == Some(&process) {
            return Ok(true);
        }
        Ok(match Fence::load(&self.store).await?.current {
            Some(token) => origin == Origin::Original && is_known(&local.metadata.image(), token),
            None => origin != Origin::Copy && !self.is_older_than_bucket().await?,
        })
    }

    fn confirm(&self) {
        self.adopt_directory();
        if !self.fence.is_confirmed.swap(true, Relaxed) {
            self.has_work.notify_one();
        }
    }

    fn adopt_directory(&self) {
        if let Some(file) = self.fence.origin.lock().as_mut().filter(|file| !file.is_adopted()) {
            self.local.blocking.in_place(|| file.adopt());
        }
    }
}

/// Whether this node's connection names the bucket that the controller writes to.
pub(super) async fn has_own_token(local: &LocalNode, store: &Store) -> Result<bool> {
    let current = Fence::load(store).await?.current;
    Ok(current.is_some_and(|token| is_known(&local.metadata.image(), token)))
}

/// The records that stop a copy of a cluster from writing to the bucket, until it is claimed.
pub(crate) fn read_only() -> [Record; 2] {
    [read_only_config(None, Some("true")), takeover()]
}

/// [`read_only`], without the settings of single nodes that would override it.
pub(super) fn demotion(local: &LocalNode, image: &MetadataImage) -> Vec<Record> {
    clear_read_only(local, image).into_iter().chain(read_only()).collect()
}

/// The records that delete `wellhead.tier.read.only` for each node, and for the cluster.
pub(super) fn clear_read_only(local: &LocalNode, image: &MetadataImage) -> Vec<Record> {
    let nodes = image.nodes().map(|node| node.id).chain([local.node_id()]).map(Some).chain([None]);
    nodes
        .filter(|node| image.broker_configs(*node).is_some_and(|c| c.contains_key(READ_ONLY)))
        .map(|node| read_only_config(node, None))
        .collect()
}

pub(super) fn takeover() -> Record {
    Record::controller_state(TAKEOVER, Some("true".to_owned()))
}

fn read_only_config(node: Option<i32>, value: Option<&str>) -> Record {
    let resource = Resource::Broker(node.map_or_else(String::new, |id| id.to_string()));
    Record::Config { resource, name: READ_ONLY.to_owned(), value: value.map(str::to_owned) }
}

/// An intent is recorded only after the token below it was found to be ours, or by a claim.
fn is_known(image: &MetadataImage, token: FencingToken) -> bool {
    intent(image, token.series).is_some_and(|Intent { number, writers }| {
        token.number < number || token.number == number && writers.contains(&token.writer)
    })
}

/// Records the token that is to follow `current`. Repeating a failed attempt adds no writer.
fn intend(
    image: &MetadataImage,
    current: Option<FencingToken>,
    writer: u64,
) -> Decision<FencingToken> {
    let (series, free) = current.map_or((writer, 0), |t| (t.series, t.number.saturating_add(1)));
    let pending = intent(image, series).filter(|intent| intent.number >= free);
    let mut next = pending.unwrap_or(Intent { number: free, writers: Vec::new() });
    next.writers.retain(|other| *other != writer);
    next.writers.insert(0, writer);
    next.writers.truncate(WRITERS_MAX);

    let value = serde_json::to_string(&next).expect("an intent is plain data");
    let mut records = vec![Record::controller_state(intent_key(series), Some(value))];
    if image.controller_state(TAKEOVER).is_some() {
        records.push(Record::controller_state(TAKEOVER, None));
    }
    Decision { records, response: FencingToken { series, number: next.number, writer } }
}

fn intent(image: &MetadataImage, series: u64) -> Option<Intent> {
    serde_json::from_str(image.controller_state(&intent_key(series))?).ok()
}

fn intent_key(series: u64) -> String {
    format!("tier/fence/{series:016x}")
}

fn member_key(node: i32) -> String {
    format!("tier/member/{node}")
}
