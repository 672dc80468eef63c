//! Reports subscribed topics and assigned partitions that do not exist.
//!
//! Each is reported once until it reappears. An assigned partition must be missing from two
//! responses, because its topic may just be being created.

use crate::types::{OFFSET_INVALID, PARTITION_ANY, TopicPartition};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error};

/// A topic's status in a Metadata response.
#[derive(Clone, Copy, Debug)]
pub(crate) struct TopicStatus {
    pub code: Code,
    pub partitions: usize,
}

#[derive(Debug, Default)]
pub(crate) struct MissingTopics {
    topics: BTreeSet<String>,
    /// The number of responses that lacked each partition.
    partitions: BTreeMap<TopicPartition, u32>,
}

const MISSES_BEFORE_ERROR: u32 = 2;

impl MissingTopics {
    /// Applies a response and returns the errors to report.
    pub fn update(
        &mut self,
        subscribed: &[String],
        assigned: &[TopicPartition],
        status: impl Fn(&str) -> Option<TopicStatus>,
    ) -> Vec<Error> {
        let mut out = Vec::new();
        self.topics.retain(|t| subscribed.contains(t));
        for topic in subscribed {
            let Some(TopicStatus { code, .. }) = status(topic) else { continue };
            let gone = matches!(
                code,
                Code::UNKNOWN_TOPIC_OR_PART
                    | Code::TOPIC_EXCEPTION
                    | Code::TOPIC_AUTHORIZATION_FAILED
            );
            if gone && self.topics.insert(topic.clone()) {
                let e = Error::new(
                    code,
                    format!("Subscribed topic not available: {topic}: {}", code.description()),
                );
                out.push(e.at(topic.as_str(), PARTITION_ANY, OFFSET_INVALID));
            } else if code.is_ok() {
                self.topics.remove(topic);
            }
        }

        // Partitions assigned by the group are covered by their topics above.
        let alone = |tp: &&TopicPartition| {
            subscribed.is_empty()
                && status(&tp.topic).is_none_or(|s| tp.partition as usize >= s.partitions)
        };
        let missing: BTreeSet<&TopicPartition> = assigned.iter().filter(alone).collect_btree();
        self.partitions.retain(|tp, _| missing.contains(tp));
        for tp in missing {
            let misses = self.partitions.entry(tp.clone()).or_default();
            *misses = misses.saturating_add(1);
            if *misses == MISSES_BEFORE_ERROR {
                let code = status(&tp.topic).map_or(Code::NO_ERROR, |s| s.code);
                let code = if code.is_ok() { Code::UNKNOWN_TOPIC_OR_PART } else { code };
                let e = Error::new(
                    code,
                    format!(
                        "Assigned partition not available: {tp}: {}; consuming starts when it \
                         exists",
                        code.description()
                    ),
                );
                out.push(e.at(tp.topic.clone(), tp.partition, OFFSET_INVALID));
            }
        }

        out
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    /// Shows the answers one after the other; what is reported after each.
    fn reported(
        subscribed: &[&str],
        assigned: &[i32],
        answers: &[Option<(Code, usize)>],
    ) -> Vec<usize> {
        let subscribed: Vec<String> = subscribed.iter().map(|t| (*t).to_owned()).collect();
        let assigned: Vec<TopicPartition> =
            assigned.iter().map(|p| TopicPartition::new("t", *p)).collect();
        let mut m = MissingTopics::default();
        let mut look = |a: &Option<(Code, usize)>| {
            let response = m.update(&subscribed, &assigned, |_| {
                a.map(|(code, partitions)| TopicStatus { code, partitions })
            });
            for e in &response {
                let at = e.location().expect("a location");
                let what = match at.partition {
                    PARTITION_ANY => "Subscribed topic not available: t: ".to_owned(),
                    p => format!("Assigned partition not available: t [{p}]: "),
                };
                assert!(e.message().starts_with(&what) && e.code != Code::NO_ERROR, "{e:?}");
                assert_eq!(&*at.topic, "t");
            }
            response.len()
        };
        answers.iter().map(&mut look).collect()
    }

    #[test]
    fn each_is_reported_once_until_it_was_there() {
        let (gone, made, there) = (
            Some((Code::UNKNOWN_TOPIC_OR_PART, 0)),
            Some((Code::LEADER_NOT_AVAILABLE, 0)),
            Some((Code::NO_ERROR, 2)),
        );
        assert_eq!(reported(&["t"], &[], &[gone, gone, there, there, gone]), [1, 0, 0, 0, 1]);
        assert_eq!(
            reported(&["t"], &[0], &[gone, gone, gone]),
            [1, 0, 0],
            "a member's partition is its topic's"
        );
        assert_eq!(reported(&[], &[0], &[gone, gone, gone, there, gone, gone]), [0, 1, 0, 0, 0, 1]);
        assert_eq!(
            reported(&[], &[0], &[made, there, made, there]),
            [0, 0, 0, 0],
            "it was just being made"
        );
        assert_eq!(
            reported(&[], &[0, 1, 2, 3], &[there, there, there]),
            [0, 2, 0],
            "partitions that were not added yet"
        );
        assert_eq!(reported(&[], &[0], &[None, None, None]), [0, 1, 0]);
    }
}
