//! Finds bit rot in the quorum's files while the member runs. Its vote and image are then still
//! intact in memory, so it replaces the files without a peer, also as the only voter: a new
//! snapshot supersedes the old one and both logs.

use super::apply::Applier;
use super::check;
use super::checkpoint::Checkpoints;
use super::raft_log::{io, open_log};
use super::types::{Metrics, Types};
use crate::{Blocking, QuorumDamage, ReplicatedState};
use openraft::Raft;
use openraft::async_runtime::WatchReceiver;
use std::io;
use std::sync::Arc;
use std::sync::atomic::Ordering;
use std::time::Duration;
use tokio::time::{sleep, timeout};
use wellhead_log::LogDir;

/// A check that races with a snapshot or a truncation can fail, so it is repeated after this.
const RECHECK_PAUSE: Duration = Duration::from_millis(250);
const REWRITE_TIMEOUT: Duration = Duration::from_secs(30);

#[derive(Clone)]
pub(crate) struct Scrubber {
    pub raft: Raft<Types, Applier>,
    pub checkpoints: Arc<Checkpoints>,
    pub dir: LogDir,
    pub image: Arc<dyn ReplicatedState>,
    pub blocking: Blocking,
}

impl Scrubber {
    /// Returns whether it has repaired damage.
    pub async fn run(&self) -> io::Result<bool> {
        if matches!(self.check().await, Ok(None)) {
            return Ok(false);
        }
        sleep(RECHECK_PAUSE).await;
        let Some(why) = self.check().await? else { return Ok(false) };
        tracing::warn!("this node's metadata files are damaged ({why}): check its disk");
        timeout(REWRITE_TIMEOUT, self.rewrite()).await??;
        tracing::warn!("the damaged metadata files are replaced by a new snapshot");
        Ok(true)
    }

    /// The same check as at a start.
    async fn check(&self) -> io::Result<Option<String>> {
        let Self { checkpoints, dir, image, .. } = self.clone();
        let check = move || {
            check::check(&checkpoints.disk, &dir, &checkpoints.log, &|bytes| image.verify(bytes))
        };
        let damage = self.blocking.run(check).await?;
        Ok(damage.map(|(QuorumDamage::MetadataLog(why) | QuorumDamage::Quorum(why))| why))
    }

    async fn rewrite(&self) -> io::Result<()> {
        let Self { checkpoints, dir, .. } = self.clone();
        let roll = move || {
            checkpoints.state_file.rewrite()?;
            checkpoints.log.roll_past_damage().map_err(io)?;
            let entries = open_log(&dir)?;
            entries.roll_past_damage().map_err(io)?;
            Ok((entries.log_end_offset() - 1).max(0) as u64)
        };
        let last = self.blocking.run(roll).await?;
        self.wait_for(|m| m.last_applied.is_some_and(|id| id.index >= last)).await?;
        self.checkpoints.damaged.store(true, Ordering::Release);
        self.raft.trigger().snapshot().await.map_err(io::Error::other)?;
        self.wait_for(|m| m.snapshot.is_some_and(|id| id.index >= last)).await?;
        self.raft.trigger().purge_log(last).await.map_err(io::Error::other)?;
        self.wait_for(|m| m.purged.is_some_and(|id| id.index >= last)).await?;
        // The metrics are ahead of the files.
        loop {
            sleep(RECHECK_PAUSE).await;
            if self.check().await?.is_none() {
                return Ok(());
            }
        }
    }

    async fn wait_for(&self, condition: impl Fn(&Metrics) -> bool) -> io::Result<()> {
        let mut metrics = self.raft.metrics();
        while !condition(&metrics.borrow_and_update()) {
            metrics.changed().await.map_err(|_| io::Error::other("the quorum has stopped"))?;
        }
        Ok(())
    }
}
