//! Chooses the restore point, the topics, and the records of each partition.
//!
//! Progress and state end at the point. Other topics keep their later records, which applications
//! then process again. Without a point, as in a bucket of release 0.4, each archive is taken whole.

use super::super::controller::is_system;
use super::super::role::Role;
use super::super::settings::stored_schema;
use super::plan::{RestoredTopic, of_topic};
use super::protocol::Options;
use super::queries::Queries;
use super::source::Source;
use crate::storage::identity::new_id;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::sync::atomic::AtomicU64;
use wellhead_base::env::Rng;
use wellhead_base::{Error, Result, TopicId};
use wellhead_state::image::{
    CATALOG_TOPIC, FactorMark, MetadataImage, SHARE_STATE_TOPIC, TRANSACTIONS_TOPIC, Topic,
    is_internal,
};
use wellhead_tier::restore::{Extent, Goal, Points, RestorePoint};
use wellhead_tier::{Archive, TopicDescription};

pub(super) const PARTITIONER: &str = "wellhead.key.partitioner";
const CONCURRENT_PARTITIONS: usize = 16;
/// Bounds the memory for a manifest that claims an absurd number.
const PARTITIONS_MAX: usize = 1 << 20;
const NO_POINT: &str = "The bucket has no restore point for this, so the partitions end at \
    different times. Offsets of groups are lowered to those ends, and queues repeat finished jobs.";
const PRUNED_QUEUES: &str = "The state of queues has been pruned since the restore point, so they may repeat finished jobs.";

pub(super) struct Selection {
    pub topics: Vec<RestoredTopic>,
    pub queries: Queries,
    pub point_ms: Option<i64>,
    pub notes: Vec<String>,
    /// One line for each object that is missing or damaged.
    pub damage: Vec<String>,
}

/// Reads the extents of one source.
struct Selector<'a> {
    source: &'a Source,
    options: &'a Options,
    /// With it, all chunks are read. Otherwise they are only listed.
    read_bytes: Option<&'a AtomicU64>,
}

impl Selection {
    pub async fn of(
        source: &Source,
        options: &Options,
        read_bytes: Option<&AtomicU64>,
        rng: &mut Rng,
    ) -> Result<Selection> {
        let selector = Selector { source, options, read_bytes };
        match &source.topic {
            Some((archive, manifest)) => selector.topic(*archive, &manifest.topic, rng).await,
            None => selector.cluster(rng).await,
        }
    }
}

impl Selector<'_> {
    async fn topic(
        &self,
        archive: TopicId,
        described: &TopicDescription,
        rng: &mut Rng,
    ) -> Result<Selection> {
        let name = self.options.target().expect("a topic is restored");
        if is_internal(name) {
            return Err(Error::invalid_arg(format!(
                "only `wellhead cluster restore` restores {name}. To read its records, add --as NEW"
            )));
        }
        let image = &self.source.image;
        let mut restored = RestoredTopic::described(described, new_id(rng), archive);
        if let Some(known) = TopicId::parse(&described.id).and_then(|id| image.topic_by_id(id)) {
            restored.describe_as(image, known);
        }
        restored.topic.name = name.into();
        self.read_extents(&mut restored, None).await?;
        Ok(Selection {
            damage: restored.damage().collect(),
            topics: vec![restored],
            queries: Queries::default(),
            point_ms: None,
            notes: Vec::new(),
        })
    }

    async fn cluster(&self, rng: &mut Rng) -> Result<Selection> {
        let (store, mut problems) = (&self.source.store, Vec::new());
        let until_ms = self.options.until_ms.unwrap_or(i64::MAX);
        let mut point = Points::list(store).await?.read(store, until_ms, &mut problems).await?;
        let mut notes: Vec<String> = problems
            .iter()
            .map(|problem| format!("A later restore point is lost: {problem}."))
            .collect();

        let mut topics = self.known_topics(rng)?;
        if let Some(point) = &point {
            notes.extend(self.add_deleted_topics(&mut topics, point).await?);
        }

        // A point is of no use once the offsets or the catalog have been compacted beyond it.
        let is_progress =
            |t: &RestoredTopic| is_internal(&t.topic.name) && t.source_archive.is_some();
        for restored in topics.iter_mut().filter(|t| is_progress(t)) {
            self.read_extents(restored, point.as_ref()).await?;
        }
        let is_lost = |t: &RestoredTopic| t.extents.iter().any(|e| !e.has_cut);
        let is_dropped =
            point.take_if(|_| topics.iter().any(|t| is_progress(t) && is_lost(t))).is_some();
        for restored in topics.iter_mut().filter(|t| is_dropped || !is_progress(t)) {
            self.read_extents(restored, point.as_ref()).await?;
        }

        match &point {
            Some(point) => topics.retain(|restored| self.is_wanted(restored, point)),
            None if topics.iter().any(is_progress) => notes.push(NO_POINT.to_owned()),
            None => {}
        }
        if topics.iter().any(|restored| self.has_pruned_queues(restored, point.as_ref())) {
            notes.push(PRUNED_QUEUES.to_owned());
        }
        let catalog = topics.iter().find(|t| &*t.topic.name == CATALOG_TOPIC);
        let mut queries = Queries::read(catalog.iter().flat_map(|t| &t.extents)).await?;
        notes.extend(queries.choose_rebuilt(&topics, point.is_some()));

        // A verification also reports what a restore could do without.
        let is_kept = |t: &RestoredTopic| self.options.verify || !queries.discards(&t.topic.name);
        let reported = topics.iter().filter(|t| is_kept(t) || self.options.salvage);
        let mut damage: Vec<String> = reported.flat_map(RestoredTopic::damage).collect();
        damage.extend(problems.into_iter().filter(|_| self.options.verify));
        topics.retain(is_kept);
        Ok(Selection { topics, queries, point_ms: point.map(|point| point.ms), notes, damage })
    }

    /// The topics of the newest snapshot.
    fn known_topics(&self, rng: &mut Rng) -> Result<Vec<RestoredTopic>> {
        let (image, without) = (&self.source.image, &self.options.without);
        if let Some(name) = without.iter().find(|name| image.topic(name).is_none()) {
            return Err(Error::invalid_arg(format!("--without: the cluster had no topic {name}")));
        }
        let mut topics = Vec::new();
        for known in image.topics().filter(|topic| &*topic.name != TRANSACTIONS_TOPIC) {
            let is_wanted = !without.iter().any(|name| **name == *known.name);
            let archive = image.archive(known.id).filter(|a| a.partitions > 0 && is_wanted);
            // Offsets and share groups refer to a topic's id. A new one tells them of a loss.
            let keeps_id = archive.is_some() || &*known.name == CATALOG_TOPIC;
            let id = if keeps_id { known.id } else { new_id(rng) };
            let mut restored = RestoredTopic::new(Topic { id, ..Topic::clone(known) });
            restored.describe_as(image, known);
            restored.source_archive = archive.map(|archive| archive.id);
            topics.push(restored);
        }
        Ok(topics)
    }

    /// Adds the topics that were deleted after the point: the state of applications, or all for a
    /// restore to an earlier time. They replace later ones of their names. Returns notes.
    async fn add_deleted_topics(
        &self,
        topics: &mut Vec<RestoredTopic>,
        point: &RestorePoint,
    ) -> Result<Vec<String>> {
        let mut notes = Vec::new();
        for (id, cut) in &point.topics {
            let archive = cut.archive.as_deref().and_then(TopicId::parse);
            let Some((id, archive)) = TopicId::parse(id).zip(archive) else { continue };
            let is_deleted = self.source.image.archive(id).is_none_or(|now| now.id != archive);
            let is_wanted = self.options.until_ms.is_some() || Role::of(&cut.name) != Role::Source;
            if !is_deleted || !is_wanted || self.options.without.contains(&cut.name) {
                continue;
            }
            let Some(manifest) = Archive::find(&self.source.store, archive).await? else {
                notes.push(format!("The deleted topic {} is no longer in the bucket.", cut.name));
                continue;
            };
            topics.retain(|later| *later.topic.name != *cut.name);
            topics.push(RestoredTopic::described(&manifest.topic, id, archive));
        }
        Ok(notes)
    }

    /// False for a topic that was created too late: state after the point, and others after
    /// `--until`.
    fn is_wanted(&self, restored: &RestoredTopic, point: &RestorePoint) -> bool {
        let topic = &restored.topic;
        if is_system(topic) || point.topics.values().any(|cut| *cut.name == *topic.name) {
            return true;
        }
        let since_ms = restored.extents.iter().filter_map(Extent::observed_since_ms).min();
        Role::of(&topic.name) == Role::Source
            && self.options.until_ms.zip(since_ms).is_none_or(|(until_ms, ms)| ms <= until_ms)
    }

    fn has_pruned_queues(&self, restored: &RestoredTopic, point: Option<&RestorePoint>) -> bool {
        let is_pruned = |(index, extent): (usize, &Extent)| {
            let cut = self.goal(restored, index, point).cut;
            cut.is_some_and(|cut| cut.start < cut.end && cut.start < extent.offsets.start)
        };
        &*restored.topic.name == SHARE_STATE_TOPIC
            && restored.extents.iter().enumerate().any(is_pruned)
    }

    /// Completes the topic's partitions.
    async fn read_extents(
        &self,
        restored: &mut RestoredTopic,
        point: Option<&RestorePoint>,
    ) -> Result<()> {
        if let Some(id) = restored.source_archive {
            let (store, name) = (&self.source.store, &restored.topic.name);
            let expected = match self.source.image.archive(restored.topic.id).filter(|a| a.id == id)
            {
                Some(archive) => archive.partitions as usize,
                None => restored.topic.partitions.len(),
            };
            // Partitions may have been added after the topic's description was uploaded.
            let count = expected.max(Archive::count_partitions(store, id).await?);

            let mut reads = Vec::new();
            for index in 0..count {
                let goal = self.goal(restored, index, point);
                reads.push(async move {
                    let mut extent = Extent::of(store, id, index as i32, goal).await?;
                    // Without its snapshots, queues repeat jobs, but the point still counts.
                    if !extent.has_cut && **name == *SHARE_STATE_TOPIC {
                        let goal = Goal { needs_start: false, ..goal };
                        extent = Extent::of(store, id, index as i32, goal).await?;
                    }
                    extent.verify(self.read_bytes).await.map(|()| extent)
                });
            }
            let extents = stream::iter(reads).buffered(CONCURRENT_PARTITIONS).try_collect().await;
            restored.extents = extents.map_err(|error| of_topic(name, &error))?;
        }

        let topic = &mut restored.topic;
        let count = restored.extents.len().max(topic.partitions.len());
        // A partition without a manifest has no records yet.
        restored.extents.resize_with(count, || {
            Extent::empty(point.is_some() && restored.source_archive.is_some())
        });
        topic.partitions.resize_with(count, Default::default);
        // The new topic derives this count. Added partitions had invalidated the partitioner.
        if topic.key_partitioner().is_none() {
            topic.configs.remove(PARTITIONER);
        }
        topic.configs.remove("wellhead.key.partitions");
        Ok(())
    }

    fn goal(&self, restored: &RestoredTopic, index: usize, point: Option<&RestorePoint>) -> Goal {
        let (topic, options) = (&restored.topic, self.options);
        let cut = point.and_then(|point| match point.topics.get(&topic.id.to_string()) {
            Some(cut) if cut.archive != restored.source_archive.map(|id| id.to_string()) => None,
            // A topic or a partition that was added later had no records yet.
            cut => Some(cut.and_then(|cut| cut.partitions.get(index).copied()).unwrap_or_default()),
        });
        let role = Role::of(&topic.name);
        Goal {
            until_ms: options.until_ms.filter(|_| self.source.topic.is_some() || !is_system(topic)),
            cut,
            ends_at_cut: role != Role::Source,
            // The state of queues is pruned below snapshots that may lie beyond the point.
            needs_start: role == Role::Repartition || &*topic.name == SHARE_STATE_TOPIC,
            salvages: options.salvage || options.verify,
        }
    }
}

impl RestoredTopic {
    fn new(topic: Topic) -> RestoredTopic {
        RestoredTopic {
            topic,
            source_factor: None,
            factor: 1,
            is_factor_explicit: false,
            source_archive: None,
            archive: None,
            extents: Vec::new(),
            is_resumed: false,
            planned_ms: 0,
            schema: Vec::new(),
            purposes: None,
        }
    }

    fn damage(&self) -> impl Iterator<Item = String> {
        self.extents.iter().enumerate().flat_map(move |(index, extent)| {
            let errors = extent.damage.iter().map(|damage| damage.error.message());
            errors.map(move |error| format!("{}-{index}: {error}", self.topic.name))
        })
    }

    /// The topic as its manifest describes it.
    fn described(described: &TopicDescription, id: TopicId, archive: TopicId) -> RestoredTopic {
        let TopicDescription { name, configs, purposes, schema, partitions, .. } =
            described.clone();
        let partitions =
            std::iter::repeat_with(Default::default).take(partitions.min(PARTITIONS_MAX)).collect();
        let topic = Topic { name: name.into(), id, partitions, configs };
        RestoredTopic {
            source_archive: Some(archive),
            purposes,
            schema,
            ..RestoredTopic::new(topic)
        }
    }

    /// Takes what its cluster's snapshot knows.
    fn describe_as(&mut self, image: &MetadataImage, known: &Topic) {
        let factor = known.partitions.iter().map(|state| state.replicas.len()).max();
        self.source_factor = factor.and_then(|factor| i16::try_from(factor).ok());
        self.is_factor_explicit = image.factor_mark(known.id) == Some(FactorMark::Explicit);
        // A DROP stores the declared schema just before it deletes the topic.
        let schema = Some(stored_schema(image, known)).filter(|schema| !schema.is_empty());
        self.schema = schema.unwrap_or(std::mem::take(&mut self.schema));
        self.purposes =
            image.declared_purposes(known.id).map(str::to_owned).or(self.purposes.take());
    }
}
