//! Warnings about dynamic configs that have no effect or delete all records. They are logged,
//! because Kafka's responses cannot carry warnings.

use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::props::{self, broker, group, topic};
use wellhead_state::image::{Record, Resource};

/// The topic for which this record enables tiered storage.
pub fn tiered_topic(record: &Record) -> Option<&str> {
    let Record::Config { resource: Resource::Topic(topic), name, value } = record else {
        return None;
    };
    (name == "remote.storage.enable" && value.as_deref() == Some("true")).then_some(topic)
}

/// One warning of each kind per command, however many topics it changes.
pub fn config_warnings(records: &[Record]) -> Vec<String> {
    let mut ineffective: BTreeMap<&str, BTreeSet<&str>> = BTreeMap::new();
    let mut emptied: BTreeSet<(&str, &str)> = BTreeSet::new();
    let mut warnings: BTreeSet<String> = BTreeSet::new();

    for r in records {
        let Record::Config { resource, name, value: Some(value) } = r else { continue };
        let (row, owner) = match resource {
            Resource::Topic(t) => (props::find(topic::TABLE, name), t.as_str()),
            Resource::Broker(_) => (broker::find(name), ""),
            Resource::Group(_) => {
                if props::find(group::TABLE, name).is_some_and(|p| !p.has_effect) {
                    warnings.insert(format!("the group setting {name} has no effect here"));
                }
                continue;
            }
        };

        if row.is_some_and(|p| !p.has_effect && p.default != value) {
            ineffective.entry(owner).or_default().insert(name);
        }
        if matches!(name.as_str(), "retention.ms" | "retention.bytes" | "log.retention.bytes")
            && value == "0"
        {
            emptied.insert((name, owner));
        }
    }

    let mut out = Vec::from_iter(warnings);
    if let Some(topic) = ineffective.keys().next() {
        let all: BTreeSet<&str> = ineffective.values().flatten().copied().collect();
        let scope = match (topic.is_empty(), ineffective.len()) {
            (true, _) => "of this broker".to_owned(),
            (false, 1) => format!("of topic {topic}"),
            (false, topics) => format!("of topic {topic} and {} more", topics - 1),
        };
        let what = if all.len() == 1 { "setting" } else { "settings" };
        let has = if all.len() == 1 { "has" } else { "have" };
        out.push(format!(
            "{} {what} {scope} {has} no effect here: {}",
            all.len(),
            all.into_iter().collect::<Vec<_>>().join(", ")
        ));
    }

    if let Some((name, topic)) = emptied.first() {
        let scope = match (topic.is_empty(), emptied.len()) {
            (true, _) => "every topic without one of its own".to_owned(),
            (false, 1) => format!("topic {topic}"),
            (false, topics) => format!("topic {topic} and {} more", topics - 1),
        };
        out.push(format!(
            "{name}=0 deletes all records of {scope} at the next check of retention, new ones too; \
             -1 keeps them"
        ));
    }

    out
}

#[cfg(test)]
mod tests {
    use super::*;

    fn set(topic: &str, name: &str, value: &str) -> Record {
        Record::Config {
            resource: Resource::Topic(topic.into()),
            name: name.into(),
            value: Some(value.into()),
        }
    }

    #[test]
    fn ineffective_and_destructive_configs_warn_once() {
        let quiet = [
            set("t", "retention.ms", "1000"),
            set("t", "preallocate", "false"),
            set("t", "cleanup.policy", "compact"),
        ];
        assert_eq!(config_warnings(&quiet), Vec::<String>::new());
        let one = [set("t", "file.delete.delay.ms", "5"), set("t", "retention.ms", "0")];
        assert_eq!(
            config_warnings(&one),
            [
                "1 setting of topic t has no effect here: file.delete.delay.ms",
                "retention.ms=0 deletes all records of topic t at the next check of retention, new \
                 ones too; -1 keeps them"
            ]
        );
        let many = [
            set("a", "file.delete.delay.ms", "5"),
            set("b", "preallocate", "true"),
            set("b", "file.delete.delay.ms", "5"),
        ];
        assert_eq!(
            config_warnings(&many),
            ["2 settings of topic a and 1 more have no effect here: file.delete.delay.ms, \
              preallocate"]
        );
        let broker = [Record::Config {
            resource: Resource::Broker("1".into()),
            name: "num.io.threads".into(),
            value: Some("9".into()),
        }];
        assert_eq!(
            config_warnings(&broker),
            ["1 setting of this broker has no effect here: num.io.threads"]
        );
    }
}
