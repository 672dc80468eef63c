//! Tracks which SQL statement wrote a sink topic, so that an edited statement does not append to
//! its predecessor's output.
//!
//! Each commit records the sinks' topic ids in its metadata. At startup they show who wrote a
//! topic, and whether it has been recreated. `Config::former` enables this; ordinary applications
//! may share their sinks.

use super::admin::reset;
use super::commit_log::CommitLog;
use super::commit_metadata::committed_sink_ids;
use super::port::TopicInfo;
use super::ranges::Connection;
use super::topics::{self, COMMITS_SUFFIX};
use super::{Config, ExistingOutput};
use std::collections::BTreeSet;
use wellhead_base::btree::CollectBTree;
use wellhead_base::{Code, Error, Result};
use wellhead_client::TopicPartitionOffset;
use wellhead_streams_plan::{Checked, NodeOp};

/// The topics that a plan writes.
pub fn sinks(plan: &Checked) -> BTreeSet<&str> {
    plan.plan
        .nodes
        .iter()
        .filter_map(|n| if let NodeOp::Sink(s) = &n.op { Some(s.topic.as_str()) } else { None })
        .collect_btree()
}

/// Whether the sinks are the topics that the application wrote before.
#[derive(Debug, PartialEq, Eq)]
enum Ownership {
    /// It has never committed.
    None,
    Same,
    /// A sink was deleted or recreated, so the committed progress is invalid.
    Outdated,
}
fn ownership(
    committed: &[TopicPartitionOffset],
    existing: &[TopicInfo],
    sinks: usize,
) -> Ownership {
    let into = committed_sink_ids(committed);
    match committed {
        [] => Ownership::None,
        // An earlier release recorded no ids.
        _ if existing.len() == sinks
            && (into.is_empty() || existing.iter().all(|t| into.contains(&t.id))) =>
        {
            Ownership::Same
        }
        _ => Ownership::Outdated,
    }
}

/// Rejects or deletes sinks that hold another statement's output. Runs before sinks are created.
pub fn claim_sinks(connection: Connection<'_>, plan: &Checked, config: &Config) -> Result<()> {
    let cluster = connection.cluster;

    let sinks = sinks(plan);
    let mut existing = cluster.topics(topics::names(cluster, &|name| sinks.contains(name)))?;
    existing.retain(|t| sinks.contains(t.name.as_str()));
    let committed: Vec<_> =
        CommitLog::load(connection, &config.application)?.into_values().collect();
    match ownership(&committed, &existing, sinks.len()) {
        Ownership::Same => return Ok(()),
        Ownership::Outdated => drop(reset(connection, &config.application)?),
        Ownership::None => {}
    }
    if existing.is_empty() {
        return Ok(());
    }
    // Related application ids differ only after the last dash.
    let kind = config.application.rsplit_once('-').map_or("", |(kind, _)| kind);
    let all = cluster.topics(None)?;
    let recorded = all.iter().filter_map(|t| t.name.strip_suffix(COMMITS_SUFFIX));
    let mut applications: BTreeSet<String> = recorded.map(str::to_owned).collect_btree();
    applications.extend(cluster.groups()?);
    for group in
        applications.into_iter().filter(|g| g.starts_with(kind) && *g != config.application)
    {
        let mut into = match cluster.group_offsets(&group) {
            // Another principal's application, of which only the commit topic is visible.
            Err(e) if e.code == Code::GROUP_AUTHORIZATION_FAILED => continue,
            offsets => committed_sink_ids(&offsets?),
        };
        if into.is_empty() {
            into = committed_sink_ids(CommitLog::load(connection, &group)?.values());
        }
        let Some(topic) = existing.iter().find(|t| into.contains(&t.id)) else { continue };
        if config.former == ExistingOutput::Refused {
            let text = format!(
                "the topic {} holds the rows of an earlier statement, which this one would \
                 append to",
                topic.name
            );
            return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, text));
        }
        reset(connection, &group)?;
        cluster.delete_topic(&topic.name)?;
        tracing::info!("{}: recreated without the rows of an earlier statement", topic.name);
        let deleted = topic.name.clone();
        existing.retain(|t| t.name != deleted);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::run::commit_metadata::encode_sink_ids;

    fn topic(id: &str) -> TopicInfo {
        TopicInfo { name: "best".to_owned(), id: id.to_owned(), partitions: 1 }
    }
    fn offset_with_metadata(metadata: Option<&str>) -> Vec<TopicPartitionOffset> {
        let mut o = TopicPartitionOffset::new("orders", 0, 7);
        o.metadata = metadata.map(str::to_owned);
        vec![o]
    }

    #[test]
    fn ownership_follows_the_sink_topic_id() {
        let mark = encode_sink_ids(&BTreeSet::from(["a".to_owned(), "b".to_owned()]));
        assert_eq!(ownership(&[], &[topic("a")], 1), Ownership::None);
        assert_eq!(
            ownership(&offset_with_metadata(mark.as_deref()), &[topic("a")], 1),
            Ownership::Same
        );
        assert_eq!(
            ownership(&offset_with_metadata(mark.as_deref()), &[topic("c")], 1),
            Ownership::Outdated,
            "the topic was recreated"
        );
        assert_eq!(
            ownership(&offset_with_metadata(mark.as_deref()), &[], 1),
            Ownership::Outdated,
            "the topic was deleted"
        );
        assert_eq!(
            ownership(&offset_with_metadata(None), &[topic("a")], 1),
            Ownership::Same,
            "an earlier release committed"
        );
        assert_eq!(ownership(&offset_with_metadata(None), &[], 1), Ownership::Outdated);
    }
}
