//! The purposes of topics. Clients declare them as they use a topic, a few follow from other
//! metadata, and the topic property `wellhead.purpose` overrides both.
//!
//! A declaration is controller state, not a topic config. Tools that manage a topic's configs
//! therefore neither see it as drift nor remove it.

use super::key_index::partitioner;
use super::{DEAD_LETTER_OPT_IN, Decision, MetadataImage, Record, Topic, api_error, is_internal};
use std::collections::BTreeMap;
use wellhead_base::ids::QUERY_PREFIX;
use wellhead_base::props::purpose::{PROPERTY, Purpose};
use wellhead_base::{Code, Error, TopicId};

type Configs = BTreeMap<String, String>;

impl Record {
    /// Replaces the declared purposes of a topic with a comma-separated list.
    pub fn declared_purposes(topic: TopicId, list: String) -> Record {
        Record::controller_state(key(topic), Some(list))
    }

    /// The topic whose declared purposes this record changes.
    pub fn repurposed_topic(&self) -> Option<TopicId> {
        let Record::Config { name, .. } = self else { return None };
        TopicId::parse(name.strip_prefix("topic/")?.strip_suffix("/purpose")?)
    }
}

impl MetadataImage {
    pub fn has_purpose(&self, topic: &Topic, purpose: Purpose) -> bool {
        self.has_purpose_with(topic, &topic.configs, purpose)
    }

    /// The purposes that clients have declared, as a comma-separated list.
    pub fn declared_purposes(&self, topic: TopicId) -> Option<&str> {
        self.controller_state(&key(topic))
    }

    /// The value that the topic's purposes give a property, in place of the broker's default.
    pub fn purpose_default(&self, topic: &Topic, property: &str) -> Option<String> {
        let all = Purpose::ALL.into_iter();
        if property == PROPERTY {
            let served = all.filter(|purpose| self.serves_as(topic, &topic.configs, *purpose));
            let names: Vec<_> = served.map(Purpose::name).collect();
            return (!names.is_empty()).then(|| names.join(","));
        }

        // Nothing finishes a dead letter, so the retention of queues would not wait for it.
        if property.starts_with("retention.")
            && takes_dead_letters(&topic.configs)
            && self.has_purpose(topic, Purpose::Queue)
        {
            return Some("-1".to_owned());
        }

        let mut defaults = all.filter_map(|purpose| Some((purpose, purpose.default_of(property)?)));
        let (_, value) = defaults.find(|(purpose, _)| self.has_purpose(topic, *purpose))?;
        Some(value.to_owned())
    }

    /// Adds a purpose to a topic. It lasts as long as the topic.
    pub fn declare_purpose(&self, name: &str, purpose: Purpose) -> Decision<Result<(), Error>> {
        let refusal = |code, problem| Decision {
            records: Vec::new(),
            response: Err(api_error(code, format!("the topic {name} {problem}"))),
        };
        let Some(topic) = self.topic(name) else {
            return refusal(Code::UNKNOWN_TOPIC_OR_PARTITION, "does not exist");
        };
        if is_internal(name) {
            return refusal(Code::INVALID_TOPIC_EXCEPTION, "is internal");
        }

        let list = match self.declared_purposes(topic.id) {
            Some(list) if purpose.is_in(list) => None,
            Some(list) => Some(format!("{list},{}", purpose.name())),
            None => Some(purpose.name().to_owned()),
        };
        let records = Vec::from_iter(list.map(|list| Record::declared_purposes(topic.id, list)));
        Decision { records, response: Ok(()) }
    }

    /// Refuses configs that would start to compact an event store.
    pub(super) fn check_keeps_events(&self, topic: &Topic, next: &Configs) -> Result<(), Error> {
        let compacts = |configs: &Configs| {
            configs.get("cleanup.policy").is_some_and(|policy| policy.contains("compact"))
        };
        let starts_compaction = compacts(next) && !compacts(&topic.configs);
        if starts_compaction && self.has_purpose_with(topic, next, Purpose::Events) {
            let message = format!(
                "The topic {} is an event store, and cleanup.policy=compact would delete all but \
                 the last event of every key. To give up that history, also set {PROPERTY}=table",
                topic.name
            );
            return Err(api_error(Code::INVALID_CONFIG, message));
        }
        Ok(())
    }

    /// The answer if the topic had these configs.
    fn has_purpose_with(&self, topic: &Topic, configs: &Configs, purpose: Purpose) -> bool {
        match configs.get(PROPERTY) {
            Some(list) => purpose.is_in(list),
            None => self.serves_as(topic, configs, purpose),
        }
    }

    /// Whether the purpose is declared, or follows from other metadata.
    fn serves_as(&self, topic: &Topic, configs: &Configs, purpose: Purpose) -> bool {
        let is_implied = match purpose {
            Purpose::Events => partitioner(configs).is_some(),
            Purpose::Queue => {
                takes_dead_letters(configs)
                    || self.queues().any(|group| self.is_queue_topic(group, topic.id))
            }
            Purpose::Managed => topic.name.starts_with(QUERY_PREFIX),
            _ => false,
        };
        is_implied || self.declared_purposes(topic.id).is_some_and(|list| purpose.is_in(list))
    }
}

fn takes_dead_letters(configs: &Configs) -> bool {
    configs.get(DEAD_LETTER_OPT_IN).is_some_and(|value| value == "true")
}

fn key(topic: TopicId) -> String {
    format!("topic/{topic}/purpose")
}
