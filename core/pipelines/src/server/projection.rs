//! Waits until a projection has reached a version of an event store.
//!
//! Once the version's event is below the last stable offset, it is part of the current input of the
//! queries that read the store. Each query on the way to the projection then commits its current
//! input, upstream first. No row is inspected, so the event need not change one.

use super::session::Session;
use super::{await_query, freshness};
use crate::catalog::{Object, ObjectId};
use crate::protocol::{NodeRequest, Projection, try_again};
use std::collections::BTreeSet;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_broker::extension::{Identity, Operation};
use wellhead_client::admin::OffsetSpec;

/// How long one request waits for a query.
const WAIT_MAX_MS: u64 = 5_000;

/// The queries between the version's topic and the projection, upstream first.
pub fn queries(session: &Session<'_>, projection: &Projection) -> Result<Vec<ObjectId>> {
    let topics = topics_of(session, &projection.name)?;
    let upstream = session.catalog.upstream(&topics);
    let inputs: BTreeSet<_> =
        upstream.iter().flat_map(|(_, job)| &job.reads).chain(&topics).collect();

    let client = session.node.admin(&Identity::node())?;
    let mut store = None;
    for name in inputs {
        store = client.topic(name)?.filter(|topic| topic.id == TopicId(projection.topic_id));
        if store.is_some() {
            break;
        }
    }
    let Some(store) = store else {
        let why = "it does not read the version's topic, or that topic was deleted. Name a table \
                   or view over the store that has returned the version";
        return Err(Error::new(Code::FOREIGN_VERSION, why));
    };

    let mut affected = BTreeSet::from([&*store.name]);
    let mut queries = Vec::new();
    for (query, job) in &upstream {
        if job.reads.iter().any(|topic| affected.contains(&**topic)) {
            check_running(session, query)?;
            affected.extend(job.writes.iter().map(String::as_str));
            queries.push(query.id);
        }
    }

    if let Some((partition, offset)) = projection.last_event {
        let stable = client.offsets(&store, OffsetSpec::Latest)?;
        if stable.get(partition as usize).is_none_or(|end| *end <= offset) {
            return Err(try_again(
                "the version's event is behind an open transaction, or a restore has removed it",
            ));
        }
    }
    Ok(queries)
}

/// Waits until one of those queries has committed its current input. Returns false if it no longer
/// feeds the projection. Any reader may wait, not only the query's owner.
pub fn await_input(session: &Session<'_>, name: &str, id: ObjectId, wait_ms: u64) -> Result<bool> {
    let upstream = session.catalog.upstream(&topics_of(session, name)?);
    let Some((query, _)) = upstream.into_iter().find(|(query, _)| query.id == id) else {
        return Ok(false);
    };
    check_running(session, query)?;
    let request = NodeRequest::AwaitInput { id, timeout_ms: wait_ms.min(WAIT_MAX_MS) };
    match await_query(session, query, &request) {
        Ok(()) => Ok(true),
        // The cause may quote records.
        Err(e) if !session.may_manage(query) => {
            Err(Error::new(e.code, "a query of another user is stopped or behind"))
        }
        Err(e) => Err(e),
    }
}

fn check_running(session: &Session<'_>, query: &Object) -> Result<()> {
    freshness::stop_cause(session, query).map_or(Ok(()), |why| Err(Error::new(Code::STATE, why)))
}

/// The topics that have the rows of a relation, or the results of a query. The caller must be
/// able to see them.
fn topics_of(session: &Session<'_>, name: &str) -> Result<BTreeSet<String>> {
    let has_visible_result = |object: &Object| {
        object.job.iter().flat_map(|job| &job.writes).any(|topic| session.may_describe(topic))
    };
    let named = session.catalog.find(name, |o| session.is_visible(o) || has_visible_result(o))?;
    if named.is_sink() {
        return Err(Error::invalid_arg("it is a sink: name a stream, table, view or query"));
    }
    let (mut topics, mut seen, mut pending) = (BTreeSet::new(), BTreeSet::new(), vec![named]);
    while let Some(object) = pending.pop() {
        if let Some(topic) = object.topic() {
            topics.insert(topic.to_owned());
        } else if let Some(job) = &object.job {
            topics.extend(job.writes.iter().cloned());
        } else {
            for used in object.uses.iter().filter(|used| seen.insert(*used)) {
                match session.catalog.named(used) {
                    Some(relation) => pending.push(relation),
                    // A name that the catalog lacks is a topic.
                    None => drop(topics.insert(used.clone())),
                }
            }
        }
    }
    if !session.may_manage(named) {
        topics.iter().try_for_each(|topic| session.authorize_topic(Operation::Describe, topic))?;
    }
    Ok(topics)
}
