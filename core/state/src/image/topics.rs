//! CreateTopics, DeleteTopics and CreatePartitions, with Kafka's validation order and messages.

use super::catalog::{CATALOG_TOPIC, CATALOG_TOPIC_ID, check_not_catalog};
use super::configs::check_topic_configs;
use super::key_index::check_can_add_partitions;
use super::names::{FoldedNames, JOURNAL, has_collision_chars, name_error, unify};
use super::{
    Decision, METADATA_TOPIC, MIN_ISR, MetadataImage, Partition, Record, Resource, SAFE_MIN_ISR,
    SAFE_REPLICAS, api_error, is_internal,
};
use std::collections::{BTreeMap, HashMap, HashSet};
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::limits::METADATA_RECORDS_PER_REQUEST_MAX;
use wellhead_base::{Code, Error, TopicId};

/// A topic in a CreateTopics request.
#[derive(Debug, Clone, Default)]
pub struct NewTopic {
    pub name: String,
    /// -1 for the broker's default, and with `assignments`.
    pub num_partitions: i32,
    /// -1 for the broker's default, and with `assignments`.
    pub replication_factor: i16,
    /// Partition index and broker ids of a manual placement; empty for the broker's.
    pub assignments: Vec<(i32, Vec<i32>)>,
    pub configs: Vec<(String, Option<String>)>,
}

#[derive(Debug, Clone, Default)]
pub struct CreateTopics {
    pub topics: Vec<NewTopic>,
    /// Check and answer, but make nothing.
    pub validate_only: bool,
}

/// The outcome for one topic of CreateTopics.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct CreatedTopic {
    pub name: String,
    pub result: Result<TopicCreated, Error>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct TopicCreated {
    /// Zero when it was only validated.
    pub id: TopicId,
    pub num_partitions: i32,
    pub replication_factor: i16,
    /// The topic's overrides; the broker adds defaults for the response.
    pub configs: BTreeMap<String, String>,
}

/// A topic to be deleted: by name, or by id where `name` is None.
#[derive(Debug, Clone, PartialEq, Eq, Hash)]
pub struct DeleteTopic {
    pub name: Option<String>,
    pub id: TopicId,
}

/// The outcome for one topic of DeleteTopics; name and id are filled in as far as the topic was
/// found.
#[derive(Debug, Clone, PartialEq, Eq)]
pub struct DeletedTopic {
    pub name: Option<String>,
    pub id: TopicId,
    pub result: Result<(), Error>,
}

/// A topic to be given more partitions.
#[derive(Debug, Clone, Default)]
pub struct GrowTopic {
    pub name: String,
    /// Partitions it shall have afterwards.
    pub count: i32,
    /// Broker ids of each new partition, or None for the broker's placement.
    pub assignments: Option<Vec<Vec<i32>>>,
}

#[derive(Debug, Clone, PartialEq, Eq)]
pub struct GrownTopic {
    pub name: String,
    pub result: Result<(), Error>,
}

/// `size` is what the request comes to, in records of the metadata log.
fn too_many(size: usize) -> Error {
    let why = format!(
        "Excessively large number of partitions per request: its topics, configs and \
         partitions total {size}, and the limit is {METADATA_RECORDS_PER_REQUEST_MAX}. Use \
         several requests."
    );
    api_error(Code::POLICY_VIOLATION, why)
}

fn unknown_topic() -> Error {
    api_error(Code::UNKNOWN_TOPIC_OR_PARTITION, "This server does not host this topic-partition.")
}

impl MetadataImage {
    /// Decides a CreateTopics. `rng` makes the topic ids; one result per distinct name, in the
    /// request's order.
    pub fn create_topics(
        &self,
        command: &CreateTopics,
        rng: &mut Rng,
    ) -> Decision<Vec<CreatedTopic>> {
        self.create_topics_on(false, command, rng)
    }

    /// The same, on a file system that may ignore case. Names must then differ by more.
    pub fn create_topics_on(
        &self,
        ignores_case: bool,
        command: &CreateTopics,
        rng: &mut Rng,
    ) -> Decision<Vec<CreatedTopic>> {
        let mut folded =
            ignores_case.then(|| FoldedNames::new(self.topics.keys().map(|name| &**name)));
        let mut named: HashMap<&str, usize> = HashMap::new();
        for t in &command.topics {
            *named.entry(&t.name).or_default() += 1;
        }

        let (mut records, mut response) = (Vec::new(), Vec::new());
        let (mut answered, mut taken) = (HashSet::new(), HashMap::new());
        let mut size = 0;
        for new in &command.topics {
            if !answered.insert(new.name.as_str()) {
                continue;
            }
            let result = if named[new.name.as_str()] > 1 {
                Err(api_error(Code::INVALID_REQUEST, "Duplicate topic name."))
            } else if self.topic(&new.name).is_none()
                && let Some(Err(e)) = folded.as_ref().map(|names| names.check(&new.name))
            {
                Err(e)
            } else {
                self.create_topic(new, rng, &mut size, &mut taken).map(|(mut created, made)| {
                    folded.iter_mut().for_each(|names| names.insert(&new.name));
                    if command.validate_only {
                        created.id = TopicId::ZERO;
                    } else {
                        records.extend(made);
                    }
                    created
                })
            };
            response.push(CreatedTopic { name: new.name.clone(), result });
        }

        // As Kafka: all of them or none.
        if size > METADATA_RECORDS_PER_REQUEST_MAX {
            records.clear();
            for t in response.iter_mut().filter(|t| t.result.is_ok()) {
                t.result = Err(too_many(size));
            }
        }
        Decision { records, response }
    }

    fn create_topic(
        &self,
        new: &NewTopic,
        rng: &mut Rng,
        size: &mut usize,
        taken: &mut HashMap<String, String>,
    ) -> Result<(TopicCreated, Vec<Record>), Error> {
        let name = new.name.as_str();
        if name == METADATA_TOPIC {
            return Err(api_error(
                Code::INVALID_REQUEST,
                format!("Creation of internal topic {METADATA_TOPIC} is prohibited."),
            ));
        }
        if name == CATALOG_TOPIC {
            self.check_catalog_supported()?;
        }
        if self.topic(name).is_some() {
            return Err(api_error(
                Code::TOPIC_ALREADY_EXISTS,
                format!("Topic '{name}' already exists."),
            ));
        }
        if let Some(e) = name_error(name) {
            return Err(e);
        }
        if name == JOURNAL {
            let why = format!(
                "Topic '{name}' collides with the commit journal's files. Choose another name."
            );
            return Err(api_error(Code::INVALID_TOPIC_EXCEPTION, why));
        }
        if has_collision_chars(name) {
            let unified = unify(name);
            let other = self
                .collisions
                .get(&unified)
                .map(|n| n.to_string())
                .or_else(|| taken.get(&unified).cloned());
            if let Some(other) = other {
                return Err(api_error(
                    Code::INVALID_TOPIC_EXCEPTION,
                    format!("Topic '{name}' collides with existing topic: {other}"),
                ));
            }
        }
        let mut configs = check_topic_configs(&new.configs)?;
        self.create_key_configs(&mut configs, self.requested_partitions(new))?;
        let before = *size;
        *size =
            before.saturating_add(1 + configs.len()).saturating_add(self.requested_partitions(new));
        if *size > METADATA_RECORDS_PER_REQUEST_MAX {
            return Err(too_many(*size));
        }
        let placement = self.place_new(new, rng).inspect_err(|_| *size = before)?;
        if has_collision_chars(name) {
            taken.insert(unify(name), name.to_owned());
        }

        let factor = placement[0].len();
        let is_explicit = new.replication_factor != -1 || !new.assignments.is_empty();
        if !is_explicit && factor >= SAFE_REPLICAS && self.lacks_min_isr(&configs) {
            configs.insert(MIN_ISR.to_owned(), SAFE_MIN_ISR.to_owned());
        }

        let id = if name == CATALOG_TOPIC { CATALOG_TOPIC_ID } else { self.new_topic_id(rng) };
        let created = TopicCreated {
            id,
            num_partitions: placement.len() as i32,
            replication_factor: factor as i16,
            configs: configs.clone(),
        };
        let mut records = Vec::with_capacity(1 + configs.len() + placement.len());
        records.push(Record::Topic { name: name.to_owned(), id });
        records.extend(configs.into_iter().map(|(n, v)| Record::Config {
            resource: Resource::Topic(name.to_owned()),
            name: n,
            value: Some(v),
        }));
        records.extend(placement.into_iter().enumerate().map(|(i, replicas)| Record::Partition {
            topic: id,
            partition: i as i32,
            state: self.new_partition(replicas),
        }));
        let mark = self.new_mark(factor, is_explicit).filter(|_| !is_internal(name));
        records.extend(mark.map(|mark| Record::factor_mark(id, Some(mark))));
        Ok((created, records))
    }

    /// A random id that no topic has and that is none of Kafka's reserved ones (they begin with
    /// zeros or a dash in text).
    fn new_topic_id(&self, rng: &mut Rng) -> TopicId {
        loop {
            let id = TopicId::from_random(rng.bytes());
            if !self.by_id.contains_key(&id) && !id.to_string().starts_with('-') {
                return id;
            }
        }
    }

    fn requested_partitions(&self, new: &NewTopic) -> usize {
        let count = if new.num_partitions == -1 {
            self.settings.default_partitions
        } else {
            new.num_partitions
        };
        if new.assignments.is_empty() {
            usize::try_from(count).unwrap_or(0)
        } else {
            new.assignments.len()
        }
    }

    /// The replicas of each partition of a new topic; their number was checked.
    fn place_new(&self, new: &NewTopic, rng: &mut Rng) -> Result<Vec<Arc<[i32]>>, Error> {
        if !new.assignments.is_empty() {
            if new.replication_factor != -1 {
                return Err(api_error(
                    Code::INVALID_REQUEST,
                    "A manual partition assignment was specified, but replication factor was not \
                     set to -1.",
                ));
            }
            if new.num_partitions != -1 {
                return Err(api_error(
                    Code::INVALID_REQUEST,
                    "A manual partition assignment was specified, but numPartitions was not set to \
                     -1.",
                ));
            }

            let mut by_index: BTreeMap<i32, Arc<[i32]>> = BTreeMap::new();
            let mut factor = None;
            for (index, brokers) in &new.assignments {
                if by_index.contains_key(index) {
                    return Err(api_error(
                        Code::INVALID_REPLICA_ASSIGNMENT,
                        format!(
                            "Found multiple manual partition assignments for partition {index}"
                        ),
                    ));
                }
                self.check_assignment(brokers, factor)?;
                self.check_has_leader(*index, brokers)?;
                factor = Some(brokers.len());
                by_index.insert(*index, brokers.as_slice().into());
            }

            if !by_index.keys().copied().eq(0..by_index.len() as i32) {
                return Err(api_error(
                    Code::INVALID_REPLICA_ASSIGNMENT,
                    "partitions should be a consecutive 0-based integer sequence",
                ));
            }
            return Ok(by_index.into_values().collect());
        }

        if new.replication_factor < -1 || new.replication_factor == 0 {
            return Err(api_error(
                Code::INVALID_REPLICATION_FACTOR,
                "Replication factor must be larger than 0, or -1 to use the default value.",
            ));
        }
        if new.num_partitions < -1 || new.num_partitions == 0 {
            return Err(api_error(
                Code::INVALID_PARTITIONS,
                "Number of partitions was set to an invalid non-positive value.",
            ));
        }

        let factor = if new.replication_factor == -1 {
            self.default_factor()
        } else {
            new.replication_factor
        };
        let count = if new.num_partitions == -1 {
            self.settings.default_partitions
        } else {
            new.num_partitions
        };
        self.place(&new.name, factor, count.max(1) as usize, &[], rng)
    }

    /// Where `count` more partitions go: on one node, there.
    fn place(
        &self,
        topic: &str,
        factor: i16,
        count: usize,
        existing: &[Partition],
        rng: &mut Rng,
    ) -> Result<Vec<Arc<[i32]>>, Error> {
        let placement = if !self.is_standalone() {
            self.assign_replicas(factor, count, existing, rng)?
        } else if factor == 1 {
            vec![[self.settings.node_id].into(); count]
        } else {
            return Err(api_error(
                Code::INVALID_REPLICATION_FACTOR,
                format!(
                    "Unable to replicate the partition {factor} time(s): The target replication \
                     factor of {factor} cannot be reached because only 1 broker(s) are registered."
                ),
            ));
        };
        self.check_bound(topic, &placement)?;
        Ok(placement)
    }

    pub(super) fn check_assignment(
        &self,
        brokers: &[i32],
        factor: Option<usize>,
    ) -> Result<(), Error> {
        if !self.is_standalone() {
            return self.check_brokers(brokers, factor);
        }
        let bad = |why: String| {
            Err(api_error(
                Code::INVALID_REPLICA_ASSIGNMENT,
                format!("The manual partition assignment includes {why}"),
            ))
        };
        if brokers.is_empty() {
            return bad("an empty replica list.".into());
        }
        if let Some(b) = brokers.iter().find(|b| **b != self.settings.node_id) {
            return bad(format!("broker {b}, but no such broker is registered."));
        }
        if brokers.len() > 1 {
            return bad(format!("the broker {} more than once.", brokers[0]));
        }
        match factor {
            Some(n) if n != brokers.len() => bad(format!(
                "a partition with {} replica(s), but this is not consistent with previous \
                 partitions, which have {n} replica(s).",
                brokers.len()
            )),
            _ => Ok(()),
        }
    }

    /// Decides a DeleteTopics, with one result per distinct topic. A topic listed twice is not
    /// deleted, since one entry may be a mistake.
    pub fn delete_topics(&self, topics: &[DeleteTopic]) -> Decision<Vec<DeletedTopic>> {
        let (mut records, mut response) = (Vec::new(), Vec::new());
        let (mut asked, mut found): (HashMap<&DeleteTopic, usize>, HashMap<TopicId, usize>) =
            (HashMap::new(), HashMap::new());
        for t in topics {
            *asked.entry(t).or_default() += 1;
        }

        let look_up = |t: &DeleteTopic| match (&t.name, t.id.is_zero()) {
            (Some(_), false) => Err(api_error(
                Code::INVALID_REQUEST,
                "You may not specify both topic name and topic id.",
            )),
            (None, true) => {
                Err(api_error(Code::INVALID_REQUEST, "Neither topic name nor id were specified."))
            }
            (Some(name), true) => self.topic(name).ok_or_else(unknown_topic),
            (None, false) => self.topic_by_id(t.id).ok_or_else(|| {
                api_error(Code::UNKNOWN_TOPIC_ID, "This server does not host this topic ID.")
            }),
        };

        for t in topics {
            let out = |result| DeletedTopic { name: t.name.clone(), id: t.id, result };
            let times = match asked.get_mut(t) {
                Some(0) | None => continue,
                Some(n) => std::mem::take(n),
            };
            let by_one = t.name.is_some() == t.id.is_zero();
            if by_one && times > 1 {
                let what = if t.name.is_some() { "name" } else { "id" };
                response.push(out(Err(api_error(
                    Code::INVALID_REQUEST,
                    format!("Duplicate topic {what}."),
                ))));
                continue;
            }

            match look_up(t).and_then(check_not_catalog) {
                Err(e) => response.extend((0..times).map(|_| out(Err(e.clone())))),
                Ok(topic) => match found.get(&topic.id) {
                    None => {
                        found.insert(topic.id, response.len());
                        response.push(DeletedTopic {
                            name: Some(topic.name.to_string()),
                            id: topic.id,
                            result: Ok(()),
                        });
                    }
                    Some(&at) => {
                        response[at].result = Err(api_error(
                            Code::INVALID_REQUEST,
                            "The topic is named by its name and by its id.",
                        ));
                    }
                },
            }
        }

        records.extend(
            response.iter().filter(|t| t.result.is_ok()).map(|t| Record::RemoveTopic { id: t.id }),
        );
        Decision { records, response }
    }

    /// Decides a CreatePartitions: one result per distinct topic, in the request's order.
    pub fn create_partitions(
        &self,
        topics: &[GrowTopic],
        validate_only: bool,
    ) -> Decision<Vec<GrownTopic>> {
        let (mut records, mut response, mut answered) = (Vec::new(), Vec::new(), HashSet::new());
        let mut left = METADATA_RECORDS_PER_REQUEST_MAX as i32;
        let mut named: HashMap<&str, usize> = HashMap::new();
        for grow in topics {
            *named.entry(&grow.name).or_default() += 1;
        }
        for grow in topics {
            if !answered.insert(grow.name.as_str()) {
                continue;
            }
            let result = if named[grow.name.as_str()] > 1 {
                Err(api_error(Code::INVALID_REQUEST, "Duplicate topic name."))
            } else {
                self.grow(grow, &mut left).map(|made| {
                    if !validate_only {
                        records.extend(made);
                    }
                })
            };
            response.push(GrownTopic { name: grow.name.clone(), result });
        }
        Decision { records, response }
    }

    fn grow(&self, grow: &GrowTopic, left: &mut i32) -> Result<Vec<Record>, Error> {
        let topic = self.topic(&grow.name).ok_or_else(unknown_topic).and_then(check_not_catalog)?;
        let have = topic.partitions.len() as i32;
        if grow.count == have {
            return Err(api_error(
                Code::INVALID_PARTITIONS,
                format!("Topic already has {have} partition(s)."),
            ));
        }
        if grow.count < have {
            return Err(api_error(
                Code::INVALID_PARTITIONS,
                format!(
                    "The topic {} currently has {have} partition(s); {} would not be an increase.",
                    grow.name, grow.count
                ),
            ));
        }
        check_can_add_partitions(topic)?;

        let more = grow.count - have;
        if more > *left {
            let why = format!(
                "Excessively large number of partitions per request: {more} more for this \
                 topic, but only {left} of the limit of {METADATA_RECORDS_PER_REQUEST_MAX} \
                 remain. Use several requests."
            );
            return Err(api_error(Code::POLICY_VIOLATION, why));
        }

        let factor = topic.partitions.first().map_or(1, |p| p.target().len());
        let placement = match &grow.assignments {
            None => {
                // The topic id is a random seed that keeps the command deterministic.
                let mut rng = Rng::seeded(
                    topic.id.0.iter().fold(have as u64, |n, b| n.rotate_left(8) ^ u64::from(*b)),
                );
                self.place(&grow.name, factor as i16, more as usize, &topic.partitions, &mut rng)?
            }
            Some(assignments) => {
                if assignments.len() != more as usize {
                    return Err(api_error(
                        Code::INVALID_REPLICA_ASSIGNMENT,
                        format!(
                            "Attempted to add {more} additional partition(s), but only {} \
                             assignment(s) were specified.",
                            assignments.len()
                        ),
                    ));
                }
                for (i, brokers) in assignments.iter().enumerate() {
                    self.check_assignment(brokers, Some(factor))?;
                    self.check_has_leader(have + i as i32, brokers)?;
                }
                assignments.iter().map(|b| b.as_slice().into()).collect()
            }
        };

        *left -= more;
        // New partitions of a topic that lacks replicas are refilled with the others.
        let remembered = self.remembered_factor(topic.id, 0).into_iter().flat_map(|factor| {
            (have..grow.count).map(move |i| Record::replication_factor(topic.id, i, Some(factor)))
        });
        Ok(placement
            .into_iter()
            .enumerate()
            .map(|(i, replicas)| Record::Partition {
                topic: topic.id,
                partition: have + i as i32,
                state: self.new_partition(replicas),
            })
            .chain(remembered)
            .collect())
    }
}
