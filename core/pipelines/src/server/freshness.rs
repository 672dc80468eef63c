//! Tells a reader whether the queries that feed a topic are stopped or behind.
//!
//! Each query measures how long its input waits, and reports the verdict in its status. Lookups use
//! a copy of the statuses that is up to a second old.

use super::node::{Node, Synced};
use super::session::Session;
use super::shadowing;
use crate::catalog::{DesiredState, Object};
use crate::protocol::{QueryState, ReadWarnings};
use std::collections::BTreeSet;
use wellhead_base::lock::Mutex;
use wellhead_broker::extension::{Identity, Kind, Operation};
use wellhead_session::Notice;
use wellhead_sql::is_postgres;

/// Lookups that are not fresh share the statuses for this long.
const STATUS_TTL_MS: i64 = 1_000;
/// They must stay fast while the catalog has no leader, so they then ask less often.
const OUTAGE_TTL_MS: i64 = 5_000;

/// The warnings for a read of these topics or, without any, for the caller's stopped queries.
pub fn warnings(session: &Session<'_>, topics: Option<BTreeSet<String>>) -> ReadWarnings {
    let Some(mut topics) = topics else {
        let own = session.catalog.jobs().filter(|(o, _)| !o.is_sink() && session.may_manage(o));
        let stopped = own.filter_map(|(query, _)| delay(session, query)).filter(|d| d.is_stopped);
        return ReadWarnings {
            notices: stopped.map(Delay::warning).collect(),
            is_transient: false,
        };
    };
    let host = &session.node.host;
    topics.retain(|topic| host.permits(session.caller, Operation::Describe, Kind::Topic, topic));

    let mut warnings = writer_warnings(session, &topics);
    warnings.notices.extend(writer_losses(session, &topics));
    let shadowed = topics.iter().filter_map(|topic| shadowing::warning(session, topic));
    warnings.notices.extend(shadowed.map(Notice::from));
    warnings
}

/// The same for pull queries, which cannot afford to ask the catalog's leader each time.
pub struct LookupFreshness {
    /// When the leader's last response expires. There is none after a failure.
    cached: Mutex<(i64, Option<Synced>)>,
}

impl LookupFreshness {
    pub fn new() -> LookupFreshness {
        LookupFreshness { cached: Mutex::new((i64::MIN, None)) }
    }

    /// Returns the warnings. Call it before the topic is read.
    pub fn check(&self, node: &Node, caller: &Identity, topic: &str, fresh: bool) -> Vec<Notice> {
        if !node.cached_catalog().jobs().any(|(_, job)| job.writes.contains(topic)) {
            return Vec::new();
        }
        let Some(synced) = self.statuses(node, fresh) else {
            let why = "the state of its query is unknown, because the catalog is unavailable";
            return vec![Notice::stale(why)];
        };

        let (session, topics) = (Session::new(node, caller, synced), [topic.to_owned()].into());
        [writer_warnings(&session, &topics).notices, writer_losses(&session, &topics)].concat()
    }

    fn statuses(&self, node: &Node, fresh: bool) -> Option<Synced> {
        let (expires_ms, synced) = self.cached.lock().clone();
        let is_current = synced.as_ref().is_none_or(|s| s.version == node.cached_version());
        if !fresh && is_current && node.now_ms() < expires_ms {
            return synced;
        }

        let synced = node.sync(None).ok();
        let ttl_ms = if synced.is_some() { STATUS_TTL_MS } else { OUTAGE_TTL_MS };
        *self.cached.lock() = (node.now_ms() + ttl_ms, synced.clone());
        synced
    }
}

fn writer_warnings(session: &Session<'_>, topics: &BTreeSet<String>) -> ReadWarnings {
    let writers = session.catalog.upstream(topics).into_iter();
    let (stopped, slow): (Vec<_>, Vec<_>) =
        writers.filter_map(|(query, _)| delay(session, query)).partition(|d| d.is_stopped);
    let is_transient = stopped.is_empty() && !slow.is_empty();
    // The others may only be waiting for the stopped ones.
    let causes = if is_transient { slow } else { stopped };
    ReadWarnings { notices: causes.into_iter().map(Delay::warning).collect(), is_transient }
}

fn writer_losses(session: &Session<'_>, topics: &BTreeSet<String>) -> Vec<Notice> {
    let writers = session.catalog.upstream(topics).into_iter();
    writers.filter_map(|(query, _)| losses(session, query)).collect()
}

fn losses(session: &Session<'_>, query: &Object) -> Option<Notice> {
    let status = session.status(query);
    // PostgreSQL would fail where such a view has a null or lacks a row.
    let what = if status.is_incomplete() && is_postgres(&query.statement) {
        "has had failed values or dropped rows, such as those later than a window's GRACE"
    } else if status.has_missed_lookups {
        "has found no match for rows that are older than their table rows"
    } else {
        return None;
    };
    let why = format!("the query {} {what}; see SHOW QUERIES", query.name);
    session.is_visible(query).then(|| Notice::incomplete(why))
}

/// Why a query makes no progress until a user acts, if that is so.
pub fn stop_cause(session: &Session<'_>, query: &Object) -> Option<String> {
    delay(session, query).filter(|delay| delay.is_stopped).map(|delay| delay.cause)
}

struct Delay {
    cause: String,
    /// Whether it lasts until a user acts.
    is_stopped: bool,
}

impl Delay {
    fn warning(self) -> Notice {
        Notice::stale(self.cause)
    }
}

fn delay(session: &Session<'_>, query: &Object) -> Option<Delay> {
    let status = session.status(query);
    let (state, is_stopped) = match status.state {
        _ if query.desired == DesiredState::Paused => ("is paused", true),
        QueryState::Running if !status.is_behind => return None,
        QueryState::Running | QueryState::Waiting => ("is behind its input", false),
        QueryState::Parked => ("is parked", true),
        // One failure is normal during a failover.
        QueryState::Failed => ("has failed", status.restarts > 1),
        QueryState::Pending if status.error.is_some() => ("cannot start", true),
        _ => ("is starting", false),
    };
    Some(Delay { cause: cause(session, query, state), is_stopped })
}

fn cause(session: &Session<'_>, query: &Object, state: &str) -> String {
    let name = if session.is_visible(query) { &query.name } else { "of another user" };
    let advice = match query.desired {
        _ if !session.may_manage(query) => String::new(),
        DesiredState::Paused => format!("; RESUME {name} continues it"),
        _ => "; see SHOW QUERIES".to_owned(),
    };
    format!("the query {name} {state}{advice}")
}
