//! A topic that a query makes holds that query's rows: what an edited statement finds there is not
//! its own.
//!
//! Owns: how a program and its topics know each other. Each commit says by its metadata into which
//! topics (by their ids) the rows went, so a program that begins can tell whose rows are there, and
//! whether a topic is still the one that it filled before. Does not own: when this matters
//! (`Config::former`); a program of an application shares its topics with others as it likes.

use super::admin::reset;
use super::port::Topic;
use super::ranges::Connection;
use super::{Config, Former};
use crate::engine::Checkpoint;
use crate::plan::{Checked, NodeOp};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, Result};
use wellhead_client::{TopicPartition, TopicPartitionOffset};

const MARK: &str = "into=";

/// The metadata of a commit of inputs.
pub fn mark(ids: &BTreeSet<String>) -> Option<String> {
    (!ids.is_empty())
        .then(|| format!("{MARK}{}", ids.iter().map(String::as_str).collect::<Vec<_>>().join(",")))
}
/// An offset to commit. The mark comes last, as release 0.2 takes all that follows it for ids.
pub fn committed(
    tp: &TopicPartition,
    offset: i64,
    checkpoint: &Checkpoint,
    mark: Option<&str>,
) -> TopicPartitionOffset {
    let text = format!("{checkpoint} {}", mark.unwrap_or_default());
    TopicPartitionOffset {
        metadata: Some(text.trim().to_owned()).filter(|text| !text.is_empty()),
        ..tp.at(offset)
    }
}

pub fn marked<'a>(
    committed: impl IntoIterator<Item = &'a TopicPartitionOffset>,
) -> BTreeSet<String> {
    let of = |o: &'a TopicPartitionOffset| Some(o.metadata.as_deref()?.split_once(MARK)?.1);
    committed
        .into_iter()
        .filter_map(of)
        .flat_map(|ids| ids.split(',').map(str::to_owned).collect::<Vec<_>>())
        .collect()
}

/// The topics that a plan writes.
pub fn sinks(plan: &Checked) -> BTreeSet<&str> {
    plan.plan
        .nodes
        .iter()
        .filter_map(|n| if let NodeOp::Sink(s) = &n.op { Some(s.topic.as_str()) } else { None })
        .collect()
}

/// How a program goes on that committed before.
#[derive(Debug, PartialEq, Eq)]
enum Own {
    /// It is new.
    None,
    Same,
    /// A topic of its is gone, or another one has the name: what it did for the former one counts
    /// no more.
    Outdated,
}
fn own(committed: &[TopicPartitionOffset], there: &[Topic], sinks: usize) -> Own {
    let into = marked(committed);
    match committed {
        [] => Own::None,
        // An earlier release left no mark.
        _ if there.len() == sinks
            && (into.is_empty() || there.iter().all(|t| into.contains(&t.id))) =>
        {
            Own::Same
        }
        _ => Own::Outdated,
    }
}

/// Sees to it that a program that begins anew begins with topics of its own. Before they are made.
pub fn make_room(connection: Connection<'_>, plan: &Checked, config: &Config) -> Result<()> {
    let cluster = connection.cluster;

    let sinks = sinks(plan);
    let mut there = cluster.topics()?;
    there.retain(|t| sinks.contains(t.name.as_str()));
    match own(&cluster.group_offsets(&config.application)?, &there, sinks.len()) {
        Own::Same => return Ok(()),
        Own::Outdated => drop(reset(connection, &config.application)?),
        Own::None => {}
    }
    if there.is_empty() {
        return Ok(());
    }
    // Programs of one kind have names that differ behind the last dash.
    let kind = config.application.rsplit_once('-').map_or("", |(kind, _)| kind);
    for group in
        cluster.groups()?.into_iter().filter(|g| g.starts_with(kind) && *g != config.application)
    {
        let into = marked(&cluster.group_offsets(&group)?);
        let Some(topic) = there.iter().find(|t| into.contains(&t.id)) else { continue };
        if config.former == Former::Refused {
            let text = format!(
                "the topic {} holds the rows of an earlier statement, which this one would add to",
                topic.name
            );
            return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, text));
        }
        reset(connection, &group)?;
        cluster.delete_topic(&topic.name)?;
        tracing::info!("{}: made anew, without the rows of an earlier statement", topic.name);
        let gone = topic.name.clone();
        there.retain(|t| t.name != gone);
    }
    Ok(())
}

#[cfg(test)]
mod tests {
    use super::*;

    fn topic(id: &str) -> Topic {
        Topic { name: "best".to_owned(), id: id.to_owned(), partitions: 1 }
    }
    fn committed(metadata: Option<&str>) -> Vec<TopicPartitionOffset> {
        let mut o = TopicPartitionOffset::new("orders", 0, 7);
        o.metadata = metadata.map(str::to_owned);
        vec![o]
    }

    #[test]
    fn a_program_goes_on_while_its_topic_is_the_one_that_it_filled() {
        let mark = mark(&BTreeSet::from(["a".to_owned(), "b".to_owned()]));
        assert_eq!(own(&[], &[topic("a")], 1), Own::None);
        assert_eq!(own(&committed(mark.as_deref()), &[topic("a")], 1), Own::Same);
        assert_eq!(
            own(&committed(mark.as_deref()), &[topic("c")], 1),
            Own::Outdated,
            "somebody made it anew"
        );
        assert_eq!(own(&committed(mark.as_deref()), &[], 1), Own::Outdated, "somebody deleted it");
        assert_eq!(
            own(&committed(None), &[topic("a")], 1),
            Own::Same,
            "an earlier release committed"
        );
        assert_eq!(own(&committed(None), &[], 1), Own::Outdated);
    }
}
