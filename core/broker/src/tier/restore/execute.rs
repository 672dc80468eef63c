//! Copies a restore's archives, and commits its metadata.
//!
//! 1. The job marks its new archives as unfinished in the metadata, and copies the chunks.
//! 2. It waits while the command commits the rebuild of the topic's stored queries and their
//!    instances stop. No query can start while its source is missing, so none adds the restored
//!    records to its old state, wherever the command is killed.
//! 3. One metadata command creates all topics and removes the marks. Their leader epochs are 10,000
//!    above the archives'.
//!
//! A mark has the fingerprint of its copy, by which the same restore continues it. The controller
//! purges a mark without a job after a day, or after `wellhead.tier.deleted.retention.ms` if that
//! is shorter. From then on, the last step fails.

use super::super::Tier;
use super::super::controller::is_system;
use super::super::settings::{DELETED_RETENTION, describe};
use super::plan::{Restore, RestoredTopic, of_topic};
use super::source::successor_folder;
use super::state::editors;
use super::{Job, interrupted};
use crate::cluster::commands;
use crate::config::dynamic_int;
use crate::config::remembered::{FILE, FILE_MODE, RememberedSettings, Values};
use crate::inter_broker::secret_file;
use crate::storage::schedule::Schedule;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::{Decision, DeletedArchive, MetadataImage, Record};
use wellhead_tier::restore::{CopyTarget, Snapshots};
use wellhead_tier::{Archive, Manifest};

const CONCURRENT_PARTITIONS: usize = 16;
/// How long an interrupted copy can be continued.
const ORPHAN_DELAY_MAX: Duration = Duration::from_hours(24);

impl Tier {
    pub(super) async fn execute_restore(&self, restore: Restore, job: &Job) -> Result<()> {
        self.leave_used_folder().await?;

        let ids: Vec<TopicId> = restore.topics.iter().filter_map(|t| Some(t.archive?.id)).collect();
        job.archives.lock().clone_from(&ids);
        let mark = |t: &RestoredTopic| {
            Some(Record::unfinished_archive(t.archive?.id, Some(t.fingerprint())))
        };
        let marks = restore.topics.iter().filter_map(mark).collect();
        let resumed: Vec<TopicId> = restore
            .topics
            .iter()
            .filter(|t| t.is_resumed)
            .filter_map(|t| Some(t.archive?.id))
            .collect();
        let marked = commands::run(&self.membership, move |image, _| {
            // The purge may have begun since the plan.
            let is_intact =
                resumed.iter().all(|id| image.unfinished_archives().any(|own| own == *id));
            Decision { records: if is_intact { marks } else { Vec::new() }, response: is_intact }
        });
        if !marked.await? {
            return Err(interrupted("its earlier copy has just been removed"));
        }

        self.copy_archives(&restore, job).await?;
        // The command first prepares the stored queries that read the topic.
        job.status.lock().is_copied = true;
        job.may_create.notified().await;
        job.status.lock().is_copied = false;

        // A new directory may lack the broker properties under which these records were kept.
        if self.local.metadata.image().topics().all(|topic| is_system(topic)) {
            let local = self.local.clone();
            let _ = self.local.spawn_blocking(move || Schedule::remove(&local)).await;
        }

        let (count, limits) = (ids.len(), restore.limits.clone());
        let committed = commands::run(&self.membership, move |image, rng| {
            let unfinished: Vec<TopicId> = image.unfinished_archives().collect();
            let records = if ids.iter().all(|id| unfinished.contains(id)) {
                restore.records(image, rng)
            } else {
                // Another controller has abandoned the copy meanwhile.
                Err(Error::code(Code::NOT_CONTROLLER))
            };
            match records {
                Ok(records) => Decision { records, response: Ok(()) },
                Err(error) => Decision { records: Vec::new(), response: Err(error) },
            }
        });
        committed.await??;
        if let Err(error) = self.local.blocking.in_place(|| self.remember(&limits)) {
            tracing::warn!("the directory cannot remember the restored limits: {error}");
        }
        tracing::info!("{} has restored {count} topic(s) from a bucket", job.principal);
        self.has_work.notify_one();
        Ok(())
    }

    /// A new cluster with a lost one's token has its id too, and would be fenced off its folder.
    async fn leave_used_folder(&self) -> Result<()> {
        let is_unused = |image: &MetadataImage| {
            !image.has_archives()
                && image.unfinished_archives().next().is_none()
                && image.archive_folder() == image.cluster_id()
        };
        if !is_unused(&self.local.metadata.image())
            || self.fence.is_confirmed()
            || Snapshots::list(&self.store).await?.is_empty()
        {
            return Ok(());
        }

        let now_ms = self.local.clock.wall_ms();
        self.decide(move |image, _| {
            let folder = successor_folder(image.cluster_id(), now_ms);
            Vec::from_iter(is_unused(image).then(|| Record::archive_folder(&folder)))
        })
        .await
    }

    /// Leaves restored limits to the directory's next broker. Blocks on the disk.
    fn remember(&self, limits: &Values) -> Result<()> {
        if limits.is_empty() || self.membership.is_member() {
            return Ok(());
        }
        let dir = self.local.dirs.metadata().0.path().to_owned();
        let settings = RememberedSettings::read(&dir)?.with_restored(limits);
        secret_file::replace(&dir, FILE, &settings.encode(), FILE_MODE)
    }

    async fn copy_archives(&self, restore: &Restore, job: &Job) -> Result<()> {
        let mut rng = Rng::seeded(self.local.rng.lock().next_u64());
        let (editors, mut copies) =
            (editors(restore, rng.next_u64(), !job.options.resume), Vec::new());
        // A source that still runs replaces its compacted archives, so those go first.
        let mut topics: Vec<&RestoredTopic> = restore.topics.iter().collect();
        topics.sort_by_key(|restored| !restored.archive.is_some_and(|archive| archive.keeps_local));
        for restored in topics {
            let (topic, Some(archive)) = (&restored.topic, restored.archive) else { continue };
            let described = describe(topic, restored.purposes.as_deref());
            let first = Manifest::first(described, self.local.clock.wall_ms());
            for (index, extent) in restored.extents.iter().enumerate() {
                let mut first = first.clone();
                first.topic.schema.extend(restored.schema.iter().filter(|_| index == 0).cloned());
                let target = CopyTarget {
                    is_resumed: restored.is_resumed,
                    archive: Archive::unobserved(&self.store, archive.id, index as i32),
                    first,
                    leader_epoch: restored.leader_epoch(index),
                    keeps_local: archive.keeps_local,
                    has_key_index: topic.has_key_index(),
                    editor: editors.get(&*topic.name).cloned(),
                    copied_bytes: &job.copied_bytes,
                };
                let rng = Rng::seeded(rng.next_u64());
                let copy = async move {
                    extent.copy(&target, rng).await.map_err(|error| of_topic(&topic.name, &error))
                };
                copies.push(copy);
            }
        }
        stream::iter(copies).buffer_unordered(CONCURRENT_PARTITIONS).try_collect().await
    }

    /// Hands the copies of interrupted restores to the purge, in the controller's round.
    pub(in crate::tier) async fn abandon_copies(&self) -> Result<()> {
        let (mut ids, keep_ms) = {
            let (config, image) = (&self.local.config, self.local.metadata.image());
            let keep_ms = dynamic_int(config, &image, DELETED_RETENTION);
            (image.unfinished_archives().collect::<Vec<_>>(), keep_ms)
        };
        for job in self.restore.jobs.lock().values() {
            let own = job.archives.lock();
            ids.retain(|id| !own.contains(id));
        }
        {
            let keep = u64::try_from(keep_ms).map_or(Duration::MAX, Duration::from_millis);
            let mut orphans = self.restore.orphans.lock();
            orphans.retain(|id, _| ids.contains(id));
            ids.retain(|id| {
                let since = orphans.entry(*id).or_insert_with(Instant::now);
                since.elapsed() >= keep.min(ORPHAN_DELAY_MAX)
            });
        }
        if ids.is_empty() {
            return Ok(());
        }
        self.decide(move |image, _| {
            let orphans = image.unfinished_archives().filter(|id| ids.contains(id));
            let abandon =
                |id| [Record::unfinished_archive(id, None), DeletedArchive::abandoned(id).record()];
            orphans.flat_map(abandon).collect()
        })
        .await
    }
}
