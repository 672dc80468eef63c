//! The controller's part: it gives topics their archives, and removes those of deleted topics.
//!
//! It writes each partition's first manifest before it records the archive, so a missing manifest
//! is an error and not an empty history.

use super::Tier;
use super::fence::{FenceAction, demotion};
use super::role::Role;
use super::settings::{
    CONNECTION, DELETED_RETENTION, HOME, READ_ONLY, describe, has_moved, is_read_only,
};
use crate::cluster::commands;
use crate::config::{dynamic_int, topic_value};
use crate::local::LocalNode;
use crate::storage::identity::new_id;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use parking_lot::Mutex;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};
use wellhead_state::image::{
    Decision, DeletedArchive, MetadataImage, Record, TRANSACTIONS_TOPIC, Topic, TopicArchive,
    is_internal,
};
use wellhead_tier::{Archive, Manifest};

const RETRY_INTERVAL: Duration = Duration::from_secs(5);
const CONCURRENT_PARTITIONS: usize = 16;

#[derive(Default)]
pub(super) struct State {
    /// Held during a round.
    round: tokio::sync::Mutex<()>,
    /// Why the last round failed.
    pub error: Mutex<Option<Error>>,
}

impl Tier {
    pub(super) fn is_controller(&self) -> bool {
        self.membership.cluster().map_or(!self.membership.is_member(), |c| c.is_controller())
    }

    pub(super) async fn run_controller(self: Arc<Self>) {
        loop {
            let pause = if self.control(false).await {
                self.tick()
            } else {
                self.tick().max(RETRY_INTERVAL)
            };
            tokio::time::sleep(pause).await;
        }
    }

    /// One round. Returns whether it succeeded. After an urgent one, the bucket has the metadata.
    pub(super) async fn control(&self, is_urgent: bool) -> bool {
        let _round = self.controller.round.lock().await;
        let result = if self.is_controller() {
            self.reconcile(is_urgent).await
        } else {
            self.update_fence(FenceAction::None).await.map(drop)
        };
        let error = result.err().filter(|error| error.code != Code::NOT_CONTROLLER);
        let mut last = self.controller.error.lock();
        if let Some(error) =
            error.as_ref().filter(|error| last.as_ref().is_none_or(|l| l.code != error.code))
        {
            tracing::error!("tiered storage is incomplete: {}", error.message());
        }
        *last = error;
        last.is_none()
    }

    async fn reconcile(&self, is_urgent: bool) -> Result<()> {
        let (local, has_connection) = (self.local.clone(), self.has_connection);
        let changes =
            move |image: &MetadataImage, rng: &mut Rng| changes(&local, has_connection, image, rng);
        if !changes(&self.local.metadata.image(), &mut Rng::seeded(0)).is_empty() {
            if has_moved(&self.local, &self.local.metadata.image()) {
                tracing::warn!(
                    "the data directory was copied or moved, so {READ_ONLY} is now true"
                );
            }
            let releases = !self.local.metadata.image().release_archives(0).is_empty();
            self.decide(changes).await?;
            if releases {
                // A restore to the previous point could bring deleted state back.
                self.want_point();
            }
        }

        let may_write = self.update_fence(FenceAction::None).await?;
        let mut uninitialized = Vec::new();
        {
            let image = self.local.metadata.image();
            for topic in image.topics().filter(|_| !is_read_only(&self.local, &image)) {
                match image.archive(topic.id) {
                    Some(a) if (a.partitions as usize) < topic.partitions.len() => {
                        uninitialized.push((topic.clone(), a));
                    }
                    None if wants_archive(&self.local, has_connection, &image, topic) => {
                        image.check_no_kafka_broker("Tiered topics")?;
                        if !has_connection {
                            let reason = format!(
                                "{} has remote.storage.enable=true, but {CONNECTION} is not set",
                                topic.name
                            );
                            return Err(Error::new(Code::INVALID_CONFIG, reason));
                        }
                    }
                    _ => {}
                }
            }
        }

        if may_write || !has_connection {
            self.initialize(uninitialized).await?;
        }
        self.abandon_copies().await?;
        if may_write { self.back_up_metadata(is_urgent).await } else { Ok(()) }
    }

    /// Writes the first manifests of new partitions, and then records that they exist.
    async fn initialize(&self, topics: Vec<(Arc<Topic>, TopicArchive)>) -> Result<()> {
        if topics.is_empty() {
            return Ok(());
        }
        let mut writes = Vec::new();
        for (topic, archive) in &topics {
            let described =
                describe(topic, self.local.metadata.image().declared_purposes(topic.id));
            let first = Arc::new(Manifest::first(described, self.local.clock.wall_ms()));
            for partition in archive.partitions..topic.partitions.len() as i32 {
                let archive =
                    Archive::new(self.store.clone(), archive.id, partition, Arc::new(|| ()));
                let first = first.clone();
                writes.push(async move { archive.initialize(&first).await });
            }
        }
        stream::iter(writes).buffered(CONCURRENT_PARTITIONS).try_collect::<()>().await?;
        self.decide(move |image, _| {
            let record = |(topic, written): &(Arc<Topic>, TopicArchive)| {
                let now = image.archive(topic.id).filter(|now| now.id == written.id)?;
                let partitions = now.partitions.max(topic.partitions.len() as i32);
                Some(TopicArchive { partitions, ..now }.record(topic.id))
            };
            topics.iter().filter_map(record).collect()
        })
        .await?;
        self.has_work.notify_one();
        Ok(())
    }

    pub(super) async fn decide(
        &self,
        records: impl FnOnce(&MetadataImage, &mut Rng) -> Vec<Record> + Send + 'static,
    ) -> Result<()> {
        commands::run(&self.membership, |image, rng| Decision {
            records: records(image, rng),
            response: (),
        })
        .await
    }

    pub(super) async fn run_purges(self: Arc<Self>) {
        let mut has_failed = false;
        loop {
            tokio::time::sleep(if has_failed { RETRY_INTERVAL } else { self.tick() }).await;
            while let Some(archive) = self.expired_archive() {
                let Err(error) = self.purge(archive).await else {
                    has_failed = false;
                    continue;
                };
                if !std::mem::replace(&mut has_failed, true) {
                    tracing::warn!(
                        "cannot remove a deleted topic from the bucket: {}",
                        error.message()
                    );
                }
                break;
            }
        }
    }

    /// Waits for the requested retention and the due purges, unless the bucket fails.
    pub async fn finish_retention(&self) {
        const POLL_INTERVAL: Duration = Duration::from_millis(50);
        // No term works before that. The background task reports a failure.
        let _ = self.confirm_fence().await;
        while self.has_connection && self.controller.error.lock().is_none() {
            let is_busy = self.refresh_terms().iter().any(|(term, ..)| term.is_busy(&self.local));
            if !is_busy && self.expired_archive().is_none() {
                return;
            }
            self.has_work.notify_one();
            tokio::time::sleep(POLL_INTERVAL).await;
        }
    }

    fn expired_archive(&self) -> Option<DeletedArchive> {
        let now_ms = self.local.clock.expiry_ms().filter(|_| self.is_controller())?;
        let image = self.local.metadata.image();
        let keep_ms = dynamic_int(&self.local.config, &image, DELETED_RETENTION);
        let expired = image.deleted_archives().find(|a| {
            a.is_abandoned() || keep_ms >= 0 && now_ms.saturating_sub(a.deleted_ms) >= keep_ms
        });
        expired.filter(|_| self.fence.is_confirmed() && !is_read_only(&self.local, &image))
    }

    async fn purge(&self, archive: DeletedArchive) -> Result<()> {
        if !self.update_fence(FenceAction::Check).await? {
            return Err(Error::new(Code::POLICY_VIOLATION, "this node may not write to it"));
        }
        Archive::delete_all(&self.store, archive.id).await?;
        self.decide(move |_, _| vec![archive.removal()]).await
    }
}

/// Whether each partition that should have an archive has one.
pub(super) fn is_settled(local: &LocalNode, image: &MetadataImage) -> bool {
    image.topics().all(|topic| match image.archive(topic.id) {
        Some(archive) => archive.partitions as usize >= topic.partitions.len(),
        None => !wants_archive(local, true, image, topic),
    })
}

/// Whether the replicas keep all records, and the archive is only their backup.
pub(super) fn keeps_local(topic: &Topic, is_compacted: bool) -> bool {
    is_compacted || is_system(topic) || Role::of(&topic.name) == Role::Repartition
}

/// Without a connection and a tiered topic, the internal topics are not backed up either.
fn release_system_archives(image: &MetadataImage, now_ms: i64) -> Vec<Record> {
    let is_unused =
        image.archives().all(|(id, _)| image.topic_by_id(id).is_some_and(|t| is_system(t)));
    let archives = image.archives().filter(|_| is_unused);
    let release = |(topic, archive): (_, TopicArchive)| {
        [
            TopicArchive::removal(topic),
            DeletedArchive { id: archive.id, deleted_ms: now_ms }.record(),
        ]
    };
    archives.flat_map(release).collect()
}

/// The records that bring the archives in line with the topics and their settings.
fn changes(
    local: &LocalNode,
    has_connection: bool,
    image: &MetadataImage,
    rng: &mut Rng,
) -> Vec<Record> {
    let mut records = image.release_archives(local.clock.wall_ms());
    if !has_connection && records.is_empty() {
        return release_system_archives(image, local.clock.wall_ms());
    }
    if !has_connection || image.check_no_kafka_broker("Tiered topics").is_err() {
        return records;
    }
    if image.is_standalone() && image.controller_state(HOME) != Some(local.embedded_name()) {
        records.push(Record::controller_state(HOME, Some(local.embedded_name().to_owned())));
        if has_moved(local, image) {
            records.extend(demotion(local, image));
        }
    }
    for topic in image.topics().filter(|_| !is_read_only(local, image)) {
        let keeps_local = || {
            let policy = topic_value(&local.config, image, Some(topic), "cleanup.policy");
            keeps_local(topic, policy.contains("compact"))
        };
        match image.archive(topic.id) {
            None if wants_archive(local, has_connection, image, topic) => {
                let archive =
                    TopicArchive { id: new_id(rng), partitions: 0, keeps_local: keeps_local() };
                records.push(archive.record(topic.id));
                // The topic stays tiered whatever becomes of the default.
                records.extend((!is_system(topic)).then(|| Record::remote_storage(topic, true)));
            }
            Some(archive)
                if archive.keeps_local && !keeps_local() && !image.gives_up_archive(topic) =>
            {
                records.push(TopicArchive { keeps_local: false, ..archive }.record(topic.id));
            }
            _ => {}
        }
    }
    records
}

/// Offsets, schemas and stored queries are always backed up. Transactions are not restored.
fn wants_archive(
    local: &LocalNode,
    has_connection: bool,
    image: &MetadataImage,
    topic: &Topic,
) -> bool {
    const ENABLE: &str = "remote.storage.enable";
    match topic.configs.get(ENABLE) {
        _ if &*topic.name == TRANSACTIONS_TOPIC => false,
        Some(value) => value == "true",
        None if is_system(topic) => has_connection,
        None => topic_value(&local.config, image, None, ENABLE) == "true",
    }
}

pub(super) fn is_system(topic: &Topic) -> bool {
    is_internal(&topic.name) || &*topic.name == wellhead_registry::TOPIC
}
