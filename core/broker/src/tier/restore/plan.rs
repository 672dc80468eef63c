//! Decides which topics a restore creates, with which settings and records, and describes that.

use super::super::Tier;
use super::super::controller::is_system;
use super::protocol::{Options, PartitionPlan, Plan, TopicPlan};
use super::source::Source;
use super::state::{QUERY_PREFIX, is_query_state};
use crate::config::log_config;
use crate::config::remembered::{Values, limits};
use crate::metadata::encode_batch;
use crate::storage::identity::new_id;
use futures_util::stream::{self, StreamExt, TryStreamExt};
use std::collections::BTreeMap;
use wellhead_base::env::Rng;
use wellhead_base::limits::QUORUM_BATCH_BYTES_MAX;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::{
    CATALOG_TOPIC, CreateTopics, MetadataImage, NewTopic, Record, Resource, RestoredLog,
    TRANSACTIONS_TOPIC, Topic, TopicArchive, is_internal,
};
use wellhead_tier::Archive;
use wellhead_tier::restore::Extent;

const CONCURRENT_PARTITIONS: usize = 16;
/// The source may have used later leader epochs than its archive has, and clients remember them.
const EPOCH_SKIP: i32 = 10_000;
/// For a topic whose replication factor the bucket does not have.
const DEFAULT_FACTOR: i16 = 3;
const ENABLE: &str = "remote.storage.enable";
const PARTITIONER: &str = "wellhead.key.partitioner";
/// The names that a note lists.
const NAMED_MAX: usize = 20;

/// All that a restore creates.
pub(super) struct Restore {
    pub topics: Vec<RestoredTopic>,
    /// The source's metadata, if the whole cluster is restored.
    pub cluster: Option<MetadataImage>,
    /// That cluster's static limits, apart from those that this node sets.
    pub limits: Values,
    ignores_case: bool,
}

pub(super) struct RestoredTopic {
    /// Its partitions have no state.
    pub topic: Topic,
    source_factor: Option<i16>,
    factor: i16,
    /// None for a topic that is created empty.
    source_archive: Option<TopicId>,
    pub archive: Option<TopicArchive>,
    /// One for each partition.
    pub extents: Vec<Extent>,
    schema: Vec<String>,
    /// The purposes that clients had declared.
    pub purposes: Option<String>,
}

impl Tier {
    pub(super) async fn plan_restore(
        &self,
        source: Source,
        options: &Options,
    ) -> Result<(Restore, Plan)> {
        if options.configs.iter().any(|(name, _)| name == PARTITIONER) {
            let reason = format!("{PARTITIONER} cannot change, since the records are placed");
            return Err(Error::new(Code::INVALID_CONFIG, reason));
        }
        let mut rng = Rng::seeded(self.local.rng.lock().next_u64());
        let mut topics = match &source.topic {
            Some(_) => vec![select_topic(&source, options, &mut rng)?],
            None => select_cluster(&source.image, options, &mut rng)?,
        };
        let cluster = source.topic.is_none().then(|| source.image.clone());
        let limits = cluster.iter().flat_map(|c| limits::restored(&self.local.config, c)).collect();
        let mut restore = Restore {
            topics: Vec::new(),
            cluster,
            limits,
            ignores_case: self.local.dirs.ignores_case(),
        };
        // The defaults of the restored cluster decide which topics are compacted.
        let mut target = self.local.metadata.image().clone();
        let settings = restore.records(&target, &mut rng)?;
        settings.iter().try_for_each(|record| target.replay(record)).map_err(invalid_metadata)?;
        let nodes = target.nodes().filter(|b| !b.stopping && !target.decommissioning(b.id));
        let nodes = i16::try_from(nodes.count()).unwrap_or(i16::MAX).max(1);
        for restored in &mut topics {
            restored.configure(options, nodes)?;
            if let Some(purposes) = restored.purpose_record() {
                target.replay(&purposes).map_err(invalid_metadata)?;
            }
            let topic = &restored.topic;
            let keeps_local = is_system(topic)
                || log_config(&self.local.config, &target, Some(topic)).cleanup.compact;
            let archive = TopicArchive { id: new_id(&mut rng), partitions: 0, keeps_local };
            restored.archive = restored.source_archive.map(|_| archive);
        }
        restore.topics = topics;
        read_extents(&mut restore.topics, &source, options.until_ms).await?;

        let current = self.local.metadata.image().clone();
        let bytes = encode_batch(&restore.records(&current, &mut rng)?, 0, 0)?.len();
        if bytes > QUORUM_BATCH_BYTES_MAX && !current.is_standalone() {
            let reason = format!(
                "the metadata has {bytes} bytes, and a cluster commits at most \
                 {QUORUM_BATCH_BYTES_MAX} at once: restore into a single node, and let others join"
            );
            return Err(Error::new(Code::POLICY_VIOLATION, reason));
        }
        let mut notes = restore.describe_cluster(&settings);
        notes.extend(self.describe_losses(&restore.topics, &target, options));
        notes.extend(source.problems.iter().map(|problem| format!("Not searched: {problem}.")));
        let topics = restore.topics.iter().map(RestoredTopic::describe).collect();
        Ok((restore, Plan { cluster: source.cluster, topics, notes }))
    }

    fn describe_losses(
        &self,
        topics: &[RestoredTopic],
        target: &MetadataImage,
        options: &Options,
    ) -> Vec<String> {
        let (now_ms, mut expiring) = (self.local.clock.wall_ms(), Vec::new());
        for RestoredTopic { topic, extents, .. } in topics {
            let config = log_config(&self.local.config, target, Some(topic));
            let before_ms = match config.retention_ms {
                ..0 => i64::MIN,
                retention_ms => now_ms.saturating_sub(retention_ms),
            };
            let bytes_max = u64::try_from(config.retention_bytes).unwrap_or(u64::MAX);
            let expired: u64 = extents.iter().map(|e| e.expired_bytes(before_ms, bytes_max)).sum();
            if expired > 0 && config.cleanup.delete {
                let total: u64 = extents.iter().map(Extent::bytes).sum();
                let percent = (u128::from(expired) * 100).div_ceil(total.into());
                expiring.push(format!("{percent} % of {}", topic.name));
            }
        }

        let named = |is_named: &dyn Fn(&RestoredTopic) -> bool| {
            some_of(topics.iter().filter(|t| is_named(t)).map(|t| t.topic.name.to_string()))
        };
        let empty = named(&|t| t.archive.is_none() && !is_system(&t.topic));
        let fewer = named(&|t| t.source_factor.is_some_and(|factor| t.factor < factor));
        let compacted = named(&|t| {
            options.until_ms.is_some()
                && t.archive.is_some_and(|a| a.keeps_local && !is_system(&t.topic))
        });

        let notes = [
            some_of(expiring.into_iter()).map(|parts| {
                format!(
                    "Retention will soon delete {parts}. To keep the records, add --config \
                     retention.ms=-1 --config retention.bytes=-1."
                )
            }),
            empty.map(|names| {
                format!("These topics are created empty, with no records from the bucket: {names}.")
            }),
            fewer.map(|names| format!("These topics get fewer replicas than they had: {names}.")),
            compacted.map(|names| {
                format!("Compaction may have removed values that were replaced later in {names}.")
            }),
        ];
        notes.into_iter().flatten().collect()
    }
}

fn select_topic(source: &Source, options: &Options, rng: &mut Rng) -> Result<RestoredTopic> {
    let ((archive, manifest), name) = source.topic.as_ref().zip(options.target()).expect("a topic");
    if is_internal(name) {
        return Err(Error::invalid_arg(format!(
            "only `wellhead cluster restore` restores {name}. To read its records, add --as NEW"
        )));
    }
    let described = &manifest.topic;
    let known = TopicId::parse(&described.id).and_then(|id| source.image.topic_by_id(id));
    let (name, configs) = (name.into(), described.configs.clone());
    let topic = Topic { name, id: new_id(rng), partitions: Vec::new(), configs };
    let mut restored = RestoredTopic::new(topic, known.map(|t| (&source.image, &**t)));
    restored.source_archive = Some(*archive);
    restored.purposes = restored.purposes.or_else(|| described.purposes.clone());
    Ok(restored)
}

fn select_cluster(
    image: &MetadataImage,
    options: &Options,
    rng: &mut Rng,
) -> Result<Vec<RestoredTopic>> {
    if let Some(name) = options.without.iter().find(|name| image.topic(name).is_none()) {
        return Err(Error::invalid_arg(format!("--without: the cluster had no topic {name}")));
    }
    let mut topics = Vec::new();
    for known in image.topics() {
        if &*known.name == TRANSACTIONS_TOPIC || is_query_state(&known.name) {
            continue;
        }
        let is_wanted = !options.without.iter().any(|name| **name == *known.name);
        let archive = image.archive(known.id).filter(|a| a.partitions > 0 && is_wanted);
        // Offsets and share groups refer to a topic's id. A new one tells applications of a loss.
        let keeps_id = archive.is_some() || &*known.name == CATALOG_TOPIC;
        let id = if keeps_id { known.id } else { new_id(rng) };
        let mut restored =
            RestoredTopic::new(Topic { id, ..Topic::clone(known) }, Some((image, known)));
        restored.source_archive = archive.map(|archive| archive.id);
        topics.push(restored);
    }
    Ok(topics)
}

/// Completes each topic's partitions.
async fn read_extents(
    topics: &mut [RestoredTopic],
    source: &Source,
    until_ms: Option<i64>,
) -> Result<()> {
    for restored in topics {
        let topic = &mut restored.topic;
        if let Some(id) = restored.source_archive {
            let expected = match &source.topic {
                Some((_, manifest)) => manifest.topic.partitions,
                None => source.image.archive(topic.id).map_or(0, |a| a.partitions as usize),
            };
            // Partitions may have been added after the topic's description was uploaded.
            let count = expected.max(Archive::count_partitions(&source.store, id).await?);
            let until_ms = until_ms.filter(|_| source.topic.is_some() || !is_system(topic));
            let partitions = stream::iter(0..i32::try_from(count).unwrap_or(i32::MAX));
            let store = source.store.clone();
            let read = move |partition| {
                let store = store.clone();
                async move { Extent::of(&store, id, partition, until_ms.unwrap_or(i64::MAX)).await }
            };
            let extents = partitions.map(read).buffered(CONCURRENT_PARTITIONS).try_collect().await;
            restored.extents = extents.map_err(|error| of_topic(&topic.name, &error))?;
        }
        let count = restored.extents.len().max(topic.partitions.len());
        restored.extents.resize_with(count, Extent::default);
        topic.partitions.resize_with(count, Default::default);
        restored.archive.iter_mut().for_each(|archive| archive.partitions = count as i32);
        // The new topic derives this count. Added partitions had invalidated the partitioner.
        if topic.key_partitioner().is_none() {
            topic.configs.remove(PARTITIONER);
        }
        topic.configs.remove("wellhead.key.partitions");
    }
    Ok(())
}

impl RestoredTopic {
    /// `known` is the topic in its cluster's snapshot.
    fn new(topic: Topic, known: Option<(&MetadataImage, &Topic)>) -> RestoredTopic {
        let schema = known.and_then(|(image, known)| image.topic_schema(&known.name).ok());
        let factors = known.iter().flat_map(|(_, t)| &t.partitions).map(|p| p.replicas.len());
        RestoredTopic {
            topic,
            source_factor: factors.max().and_then(|factor| i16::try_from(factor).ok()),
            factor: 1,
            source_archive: None,
            archive: None,
            extents: Vec::new(),
            purposes: known.and_then(|(image, t)| image.declared_purposes(t.id)).map(str::to_owned),
            schema: schema.into_iter().flat_map(|(_, chunks)| chunks).map(str::to_owned).collect(),
        }
    }

    fn configure(&mut self, options: &Options, nodes: i16) -> Result<()> {
        let factor = self.source_factor.unwrap_or(DEFAULT_FACTOR).clamp(1, nodes);
        self.factor = options.replication_factor.unwrap_or(factor);
        if options.topic.is_none() && is_system(&self.topic) {
            return Ok(());
        }
        let configs = &mut self.topic.configs;
        if self.source_archive.is_some() {
            configs.insert(ENABLE.to_owned(), "true".to_owned());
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
        let skip = if self.archive.is_some() { EPOCH_SKIP } else { 0 };
        self.extents[partition].leader_epoch.max(0).saturating_add(skip)
    }

    fn describe(&self) -> TopicPlan {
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

        let new = NewTopic {
            name: name.to_string(),
            num_partitions: self.extents.len() as i32,
            replication_factor: self.factor,
            assignments: Vec::new(),
            configs: configs.iter().map(|(k, v)| (k.clone(), Some(v.clone()))).collect(),
        };
        let command = CreateTopics { topics: vec![new], validate_only: false };
        let mut created = image.create_topics_on(ignores_case, &command, rng);
        created.response.remove(0).result.map_err(|error| of_topic(name, &error))?;

        let mut records = created.records;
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
        if let Some(archive) = self.archive {
            records.extend([archive.record(*id), Record::unfinished_archive(archive.id, false)]);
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
        }
        let mut next = image.clone();
        records.iter().try_for_each(|record| next.replay(record)).map_err(invalid_metadata)?;
        for topic in &self.topics {
            records.extend(topic.create(&mut next, self.ignores_case, rng)?);
        }
        Ok(records)
    }

    fn describe_cluster(&self, settings: &[Record]) -> Vec<String> {
        if self.cluster.is_none() {
            return Vec::new();
        }
        let mut counts = BTreeMap::new();
        for record in settings {
            let kind = match record {
                Record::Config { resource: Resource::Broker(_), .. } => "cluster setting(s)",
                Record::Config { .. } => "group config(s)",
                Record::User { .. } => "password verifier(s)",
                Record::Acl { .. } => "ACL(s)",
                Record::Quota { .. } => "quota(s)",
                _ => continue,
            };
            *counts.entry(kind).or_insert(0) += 1;
        }
        let has = |name: &str| self.topics.iter().any(|t| &*t.topic.name == name);
        let list_limits = |at_once| {
            let listed = self.limits.iter().filter(|(n, _)| limits::applies_at_once(n) == at_once);
            some_of(listed.map(|(name, value)| format!("{name}={value}")))
        };
        let notes = [
            some_of(counts.iter().map(|(kind, count)| format!("{count} {kind}")))
                .map(|all| format!("Also restored: {all}.")),
            list_limits(true).map(|all| format!("Nodes without their own value use {all}.")),
            list_limits(false).map(|all| {
                format!(
                    "The cluster also had {all}, which a node reads only when it starts. Restart \
                     a single node after the restore, or first set them on each node."
                )
            }),
            counts.contains_key("ACL(s)").then(|| {
                "The ACLs apply at once: clients that they do not name lose access.".to_owned()
            }),
            has(wellhead_state::image::OFFSETS_TOPIC)
                .then(|| "Offsets of groups are lowered to the restored ends.".to_owned()),
            has(CATALOG_TOPIC).then(|| {
                format!(
                    "Stored queries and sinks are paused. After RESUME, each query rebuilds its \
                     state, whose topics ({QUERY_PREFIX}*) are not restored."
                )
            }),
        ];
        notes.into_iter().flatten().collect()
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

/// The first few items, and how many more there are. None without any.
fn some_of(mut items: impl Iterator<Item = String>) -> Option<String> {
    let named = items.by_ref().take(NAMED_MAX).collect::<Vec<_>>().join(", ");
    match items.count() {
        0 => Some(named).filter(|named| !named.is_empty()),
        more => Some(format!("{named} and {more} more")),
    }
}

pub(super) fn of_topic(name: &str, error: &Error) -> Error {
    Error::new(error.code, format!("cannot restore {name}: {}", error.message()))
}

fn invalid_metadata(error: impl std::fmt::Display) -> Error {
    Error::invalid_arg(format!("the metadata in the bucket does not fit this cluster: {error}"))
}
