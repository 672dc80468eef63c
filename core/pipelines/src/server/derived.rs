//! Lists what stored queries and sinks have derived from a topic, for the result of an erasure.

use super::readers::COMMITS_SUFFIX;
use super::session::Session;
use std::collections::BTreeSet;
use wellhead_base::Result;
use wellhead_broker::extension::Operation;
use wellhead_client::event_store::Derived;

/// The topics include the queries' changelogs, repartition topics and dead letters. Whoever may
/// erase the topic's keys learns all names, since an incomplete list would hide their copies.
pub fn of_topic(session: &Session<'_>, topic: &str) -> Result<Derived> {
    session.authorize_topic(Operation::Delete, topic)?;
    let (mut reached, mut sinks) = (BTreeSet::from([topic.to_owned()]), BTreeSet::new());
    let mut unvisited: Vec<_> = session.catalog.jobs().collect();

    while let Some(at) = unvisited.iter().position(|(_, job)| !job.reads.is_disjoint(&reached)) {
        let (object, job) = unvisited.swap_remove(at);
        sinks.extend(object.is_sink().then(|| object.name.clone()));
        reached.extend(job.writes.iter().cloned());
        let internal = session.node.host.topics_with_prefix(&object.topic_prefix());
        let with_rows = internal.iter().filter(|name| !name.ends_with(COMMITS_SUFFIX));
        reached.extend(with_rows.map(ToString::to_string));
    }

    reached.remove(topic);
    let mut derived = Derived::default();
    derived.topics.extend(reached);
    derived.sinks.extend(sinks);
    Ok(derived)
}
