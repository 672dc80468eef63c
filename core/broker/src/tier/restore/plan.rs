//! Decides how a restore creates its topics, and with which settings.

use super::super::Tier;
use super::super::controller::{is_system, keeps_local};
use super::Job;
use super::backup::{RESTORED_FROM, TIERED_ALL, TIERS_ALL};
use super::notes::some_of;
use super::protocol::{Options, PartitionPlan, Plan, TopicPlan};
use super::queries::Queries;
use super::select::{PARTITIONER, Selection};
use super::source::Source;
use crate::config::log_config;
use crate::config::remembered::{Values, limits};
use crate::metadata::encode_batch;
use crate::storage::identity::new_id;
use std::sync::atomic::Ordering::Relaxed;
use wellhead_base::env::Rng;
use wellhead_base::limits::QUORUM_BATCH_BYTES_MAX;
use wellhead_base::{Code, Error, Result, TopicId, fnv};
use wellhead_state::image::{
    CreateTopics, FactorMark, MetadataImage, NewTopic, Record, Resource, RestoredLog, Topic,
    TopicArchive, is_internal,
};
use wellhead_tier::restore::Extent;

/// The source may have used later leader epochs than its archive has, and clients remember them.
/// Sinks recognize a restore by this jump.
const EPOCH_SKIP: i32 = 10_000;
/// The skip grows with the archive's age in seconds up to this, so that a sink can tell two
/// restores of one backup apart.
const EPOCH_AGE_MAX: i64 = 1_000_000;
const LOCAL_RETENTION: [&str; 2] = ["local.retention.ms", "local.retention.bytes"];
const ENABLE: &str = "remote.storage.enable";

/// All that a restore creates.
pub(super) struct Restore {
    pub topics: Vec<RestoredTopic>,
    pub queries: Queries,
    /// The source's metadata, if the whole cluster is restored.
    pub cluster: Option<MetadataImage>,
    /// That cluster's static limits, apart from those that this node sets.
    pub limits: Values,
    source_id: String,
    ignores_case: bool,
}

pub(super) struct RestoredTopic {
    /// Its partitions have no state.
    pub topic: Topic,
    pub source_factor: Option<i16>,
    pub factor: i16,
    /// Otherwise the topic gets at least the default factor of its new cluster.
    pub is_factor_explicit: bool,
    /// None for a topic that is created empty.
    pub source_archive: Option<TopicId>,
    pub archive: Option<TopicArchive>,
    /// One for each partition.
    pub extents: Vec<Extent>,
    /// Its archive has a part of the copy already.
    pub is_resumed: bool,
    pub planned_ms: i64,
    pub schema: Vec<String>,
    /// The purposes that clients had declared.
    pub purposes: Option<String>,
}

impl Tier {
    pub(super) async fn plan_restore(&self, source: Source, job: &Job) -> Result<(Restore, Plan)> {
        let options = &job.options;
        if options.configs.iter().any(|(name, _)| name == PARTITIONER) {
            let reason = format!("{PARTITIONER} cannot change, since the records are placed");
            return Err(Error::new(Code::INVALID_CONFIG, reason));
        }
        let mut rng = Rng::seeded(self.local.rng.lock().next_u64());
        let cluster =
            source.topic.is_none().then(|| self.with_tier_default(&source.image)).transpose()?;
        let limits = cluster.iter().flat_map(|c| limits::restored(&self.local.config, c)).collect();
        let mut restore = Restore {
            topics: Vec::new(),
            queries: Queries::default(),
            cluster,
            limits,
            source_id: source.cluster.clone(),
            ignores_case: self.local.dirs.ignores_case(),
        };

        // The defaults of the restored cluster decide which topics are compacted.
        let mut target = self.local.metadata.image().clone();
        let settings = restore.records(&target, &mut rng)?;
        settings.iter().try_for_each(|record| target.replay(record)).map_err(invalid_metadata)?;

        // Only its checksum shows that a chunk is damaged.
        let read_bytes = options.salvage.then_some(&job.copied_bytes);
        let selection = Selection::of(&source, options, read_bytes, &mut rng).await?;
        job.copied_bytes.store(0, Relaxed);
        let Selection { topics, queries, point_ms, mut notes, damage } = selection;
        (restore.topics, restore.queries) = (topics, queries);
        for restored in &mut restore.topics {
            self.place(restored, options, &mut target, &mut rng)?;
        }

        let current = self.local.metadata.image().clone();
        let bytes = encode_batch(&restore.records(&current, &mut rng)?, 0, 0)?.len();
        if bytes > QUORUM_BATCH_BYTES_MAX && !current.is_standalone() {
            let reason = format!(
                "the metadata has {bytes} bytes, and a cluster commits at most \
                 {QUORUM_BATCH_BYTES_MAX} at once: restore into a single node, and let others join"
            );
            return Err(Error::new(Code::POLICY_VIOLATION, reason));
        }

        notes.extend(restore.describe_cluster(&settings, options));
        notes.extend(self.describe_losses(&restore.topics, &target, options));
        notes.extend(self.compare_registries(&source).await?);
        notes.extend(source.problems.iter().map(|problem| format!("Not searched: {problem}.")));
        let topics = restore.topics.iter().map(RestoredTopic::describe).collect();
        let (cluster, lacks_topics) = (source.cluster, false);
        Ok((restore, Plan { cluster, topics, notes, point_ms, damage, lacks_topics }))
    }

    /// A cluster that tiered all topics goes on doing so, unless this node's properties decide.
    fn with_tier_default(&self, source: &MetadataImage) -> Result<MetadataImage> {
        let mut image = source.clone();
        let is_set = self.local.config.given(TIERS_ALL).is_some()
            || source.broker_configs(None).is_some_and(|all| all.contains_key(TIERS_ALL));
        if source.controller_state(TIERED_ALL).is_some() && !is_set {
            let (resource, name) = (Resource::Broker(String::new()), TIERS_ALL.to_owned());
            let record = Record::Config { resource, name, value: Some("true".to_owned()) };
            image.replay(&record).map_err(invalid_metadata)?;
        }
        Ok(image)
    }

    /// Gives a topic its settings, its replicas and its new archive.
    fn place(
        &self,
        restored: &mut RestoredTopic,
        options: &Options,
        target: &mut MetadataImage,
        rng: &mut Rng,
    ) -> Result<()> {
        restored.choose_factor(options, target);
        restored.configure(options)?;
        if let Some(purposes) = restored.purpose_record() {
            target.replay(&purposes).map_err(invalid_metadata)?;
        }

        restored.planned_ms = self.local.clock.wall_ms();
        let (topic, partitions) = (&restored.topic, restored.extents.len() as i32);
        let is_compacted = log_config(&self.local.config, target, Some(topic)).cleanup.compact;
        let archive = TopicArchive {
            id: new_id(rng),
            partitions,
            keeps_local: options.download || keeps_local(topic, is_compacted),
        };
        restored.archive = restored.source_archive.map(|_| archive);

        // The copies of the internal topics depend on all others.
        let unfinished = target.unfinished_archive(&restored.fingerprint());
        let unfinished = unfinished.filter(|_| !is_system(&restored.topic));
        if let Some((archive, id)) = restored.archive.as_mut().zip(unfinished) {
            (archive.id, restored.is_resumed) = (id, true);
        }
        Ok(())
    }
}

impl RestoredTopic {
    /// The same for two restores whose copies are interchangeable.
    pub fn fingerprint(&self) -> String {
        let mut parts = vec![self.topic.name.to_string()];
        parts.extend(self.source_archive.map(|id| id.to_string()));
        parts.extend(self.archive.map(|archive| archive.keeps_local.to_string()));
        parts.extend(self.topic.configs.iter().map(|(name, value)| format!("{name}={value}")));
        for Extent { offsets, leader_epoch, damage, .. } in &self.extents {
            parts.push(format!("{} {leader_epoch} {}", offsets.end, damage.len()));
        }
        format!("{:016x}", fnv::hash(&[parts.join("\n").as_bytes()]))
    }

    fn choose_factor(&mut self, options: &Options, target: &MetadataImage) {
        let nodes = target.nodes().filter(|b| !b.stopping && !target.decommissioning(b.id));
        let minimum = if self.is_factor_explicit { 1 } else { target.wanted_factor() };
        let factor =
            minimum.max(self.source_factor.unwrap_or(0) as usize).min(nodes.count().max(1));
        self.factor = options.replication_factor.unwrap_or(factor as i16);
        self.is_factor_explicit |= options.replication_factor.is_some();
    }

    fn mark_record(&self, image: &MetadataImage) -> Option<Record> {
        // The controller gives a topic that has grown its `min.insync.replicas`.
        let has_grown = !self.is_factor_explicit && self.source_factor < Some(self.factor);
        let mark = image.new_mark(self.factor as usize, self.is_factor_explicit);
        let mark = mark.or((has_grown && self.factor > 1).then_some(FactorMark::Growing));
        mark.map(|mark| Record::factor_mark(self.topic.id, Some(mark)))
    }

    fn configure(&mut self, options: &Options) -> Result<()> {
        if options.topic.is_none() && is_system(&self.topic) {
            return Ok(());
        }
        let configs = &mut self.topic.configs;
        if self.source_archive.is_some() {
            configs.insert(ENABLE.to_owned(), "true".to_owned());
        }
        if self.source_archive.is_some() && options.download {
            // Otherwise the replicas would delete the older records again at once.
            configs.extend(LOCAL_RETENTION.map(|name| (name.to_owned(), "-2".to_owned())));
        }
        configs.extend(options.configs.iter().cloned());
        if self.source_archive.is_some() && configs[ENABLE] != "true" {
            let reason = format!("a restored topic is tiered, so {ENABLE} must be true");
            return Err(Error::new(Code::INVALID_CONFIG, reason));
        }
        Ok(())
    }

    fn purpose_record(&self) -> Option<Record> {
        self.purposes.clone().map(|list| Record::declared_purposes(self.topic.id, list))
    }

    pub fn leader_epoch(&self, partition: usize) -> i32 {
        let extent = &self.extents[partition];
        let age_ms = extent.committed_ms().map_or(0, |ms| self.planned_ms.saturating_sub(ms));
        let age = (age_ms / 1000).clamp(0, EPOCH_AGE_MAX) as i32;
        let skip = if self.archive.is_some() { EPOCH_SKIP + age } else { 0 };
        extent.leader_epoch.max(0).saturating_add(skip)
    }

    pub fn describe(&self) -> TopicPlan {
        let partition = |extent: &Extent| PartitionPlan {
            start_offset: extent.offsets.start,
            end_offset: extent.offsets.end,
            last_timestamp_ms: extent.last_ms(),
            bytes: extent.bytes(),
        };
        TopicPlan {
            name: self.topic.name.to_string(),
            archive: self.source_archive.map(|id| id.to_string()),
            replication_factor: self.factor,
            partitions: self.extents.iter().map(partition).collect(),
        }
    }

    /// The records that create it, which are also applied to `image`.
    fn create(
        &self,
        image: &mut MetadataImage,
        ignores_case: bool,
        rng: &mut Rng,
    ) -> Result<Vec<Record>> {
        let Topic { name, id, configs, .. } = &self.topic;
        if image.topic(name).is_some() {
            let reason = format!("the topic {name} exists: delete it, or add --as NEW");
            return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, reason));
        }

        let mut new = NewTopic {
            name: name.to_string(),
            num_partitions: self.extents.len() as i32,
            replication_factor: self.factor,
            assignments: Vec::new(),
            configs: configs.iter().map(|(k, v)| (k.clone(), Some(v.clone()))).collect(),
        };
        if image.is_standalone() && self.factor == 1 {
            // The backup may have more partitions than automatic placement gives a node.
            let here = |partition| (partition, vec![image.settings().node_id]);
            new.assignments = (0..new.num_partitions).map(here).collect();
            (new.num_partitions, new.replication_factor) = (-1, -1);
        }
        let command = CreateTopics { topics: vec![new], validate_only: false };
        let mut created = image.create_topics_on(ignores_case, &command, rng);
        created.response.remove(0).result.map_err(|error| of_topic(name, &error))?;

        let mut records = created.records;
        records.retain(|record| !record.is_bookkeeping());
        for record in &mut records {
            match record {
                Record::Topic { id: random, .. } => *random = *id,
                Record::Partition { topic, partition, state } => {
                    (*topic, state.leader_epoch) = (*id, self.leader_epoch(*partition as usize));
                }
                _ => {}
            }
        }

        records.extend(self.purpose_record());
        records.extend(self.mark_record(image).filter(|_| !is_internal(name)));
        if let Some(archive) = self.archive {
            records.extend([archive.record(*id), Record::unfinished_archive(archive.id, None)]);
            for (partition, Extent { offsets, .. }) in (0..).zip(&self.extents) {
                let is_downloaded = archive.keeps_local && !offsets.is_empty();
                let log = RestoredLog { end: offsets.end, is_downloaded };
                records.extend((log.end > 0).then(|| log.record(*id, partition)));
            }
        }

        records.iter().try_for_each(|record| image.replay(record)).map_err(invalid_metadata)?;
        if !self.schema.is_empty() {
            let stored = image.set_topic_schema(name, &image.topic_schema(name)?.0, &self.schema);
            stored.response?;
            records.extend(stored.records);
        }
        Ok(records)
    }
}

impl Restore {
    /// The one metadata command that restores everything.
    pub fn records(&self, image: &MetadataImage, rng: &mut Rng) -> Result<Vec<Record>> {
        let mut records = Vec::new();
        if let Some(source) = &self.cluster {
            if let Some(names) = some_of(image.topics().map(|topic| topic.name.to_string())) {
                let reason = format!(
                    "the cluster must be empty, but it has the topics {names}. Start a new one and \
                     keep clients away, or use `wellhead topic restore`"
                );
                return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, reason));
            }
            records = missing_settings(source, image);
            records.extend(limits::records(&self.limits));
            records.push(Record::controller_state(RESTORED_FROM, Some(self.source_id.clone())));
        }
        let mut next = image.clone();
        records.iter().try_for_each(|record| next.replay(record)).map_err(invalid_metadata)?;
        for topic in &self.topics {
            records.extend(topic.create(&mut next, self.ignores_case, rng)?);
        }
        Ok(records)
    }
}

/// The source's settings, users, ACLs and quotas, unless the target has its own.
fn missing_settings(source: &MetadataImage, target: &MetadataImage) -> Vec<Record> {
    let mut records = source.snapshot();
    records.retain(|record| match record {
        Record::Config { resource: Resource::Broker(id), name, .. } => {
            id.is_empty() && target.broker_configs(None).is_none_or(|own| !own.contains_key(name))
        }
        Record::Config { resource: Resource::Group(id), name, .. } => {
            !target.group_configs(id).contains_key(name)
        }
        Record::User { name, .. } => target.users().all(|(own, _)| own != name),
        Record::Acl { id, acl } => !target.acls().contains(acl) && !target.acls().has(*id),
        Record::Quota { entity, key, .. } => {
            target.quotas().get(entity).is_none_or(|own| !own.contains_key(key))
        }
        Record::ProducerIds { next, .. } => *next > target.next_producer_id(),
        _ => false,
    });
    records
}

pub(super) fn of_topic(name: &str, error: &Error) -> Error {
    Error::new(error.code, format!("cannot restore {name}: {}", error.message()))
}

fn invalid_metadata(error: impl std::fmt::Display) -> Error {
    Error::invalid_arg(format!("the metadata in the bucket does not fit this cluster: {error}"))
}
