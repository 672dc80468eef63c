//! The consumer's background tasks: metadata refresh, offset lookup and auto-commit.

use super::Event;
use super::cursor::{FetchPosition, OffsetLookup};
use super::inner::{Inner, lock};
use super::missing::{MissingTopics, TopicStatus};
use crate::cluster::{Cluster, CoordinatorType, RequestClass, Target};
use crate::offset_requests;
use crate::topic_ids;
use crate::types::{OFFSET_INVALID, TopicPartition, TopicPartitionOffset};
use std::collections::{BTreeSet, HashMap};
use std::sync::Arc;
use std::time::Duration;
use tokio::time::Instant;
use wellhead_base::btree::CollectBTree;
use wellhead_base::process::PerProcess;
use wellhead_base::{Code, Error, Result};

/// The refresh interval while a topic or partition is missing.
const MISSING_TOPIC_REFRESH: Duration = Duration::from_secs(1);
/// How often the group leader checks for new partitions, at least.
const GROUP_LEADER_REFRESH: Duration = Duration::from_secs(5);
/// The refresh interval while a partition has no leader. Brokers do not announce elections.
const LEADERLESS_REFRESH: Duration = Duration::from_millis(250);
const METADATA_PAUSE: Duration = Duration::from_millis(20);
/// How long one automatic commit may take before the next is due anyway.
const AUTO_COMMIT_TIMEOUT: Duration = Duration::from_secs(30);

/// Retries with backoff until success, a permanent error or `timeout`. Returns the last error.
pub(super) async fn with_retries<T, F: Future<Output = Result<T, (Error, bool)>>>(
    cluster: &Cluster,
    timeout: Duration,
    mut once: impl FnMut(Duration) -> F,
) -> Result<T> {
    let deadline = Instant::now() + timeout.min(Duration::from_hours(24));
    let mut failures = 0;
    loop {
        let left = deadline.saturating_duration_since(Instant::now()).max(Duration::from_millis(1));
        match once(left).await {
            Ok(v) => return Ok(v),
            Err((e, again)) => {
                failures += 1;
                let pause = Duration::from_millis(cluster.retry_backoff().after(failures));
                if !again || Instant::now() + pause >= deadline {
                    return Err(e);
                }
                tokio::time::sleep(pause).await;
            }
        }
    }
}

/// Runs while the consumer lives.
pub(super) async fn run(inner: Arc<Inner>) {
    if let Some(method) = &inner.cfg.offset_store_method {
        crate::config::warn_once(format!(
            "offset.store.method={method} has no effect: offsets are committed to the group, \
             not to a file"
        ));
    }
    tokio::join!(metadata(&inner), resolve_positions(&inner), commits(&inner));
}

/// The topics and partitions that the consumer needs metadata for.
struct Interests {
    topics: Vec<String>,
    /// Those it subscribed by name.
    subscribed: Vec<String>,
    assigned: Vec<TopicPartition>,
    patterns: bool,
    /// A topic or partition does not exist.
    missing: bool,
    /// An assigned partition has no known leader.
    leaderless: bool,
}

fn interests(inner: &Inner) -> Interests {
    let (assigned, subscribed): (Vec<TopicPartition>, Vec<String>) = {
        let s = lock(inner);
        (s.assignment(), s.subscription.named())
    };
    let there = |topic: &str, partition: i32| {
        inner.cluster.with_cache(|c| c.leader(topic, partition)).is_some()
    };
    let missing = subscribed.iter().any(|t| !there(t, 0))
        || assigned.iter().any(|tp| !there(&tp.topic, tp.partition));
    let led = |tp: &TopicPartition| {
        inner
            .cluster
            .with_cache(|c| c.leader(&tp.topic, tp.partition))
            .is_none_or(|p| p.leader >= 0)
    };
    let stale = {
        let state = lock(inner);
        state.awaits_topic_ids || inner.cluster.with_cache(|c| state.has_stale_topic_id(c))
    };
    let leaderless = stale || !assigned.iter().all(led);
    let topics: BTreeSet<String> = assigned
        .iter()
        .map(|tp| tp.topic.to_string())
        .chain(subscribed.iter().cloned())
        .collect_btree();
    Interests {
        topics: topics.into_iter().collect(),
        subscribed,
        assigned,
        patterns: lock(inner).subscription.has_patterns(),
        missing,
        leaderless,
    }
}

/// The interval of periodic metadata refreshes.
fn refresh_every(inner: &Inner, i: &Interests) -> Duration {
    let usual = inner.cluster.cfg.metadata_refresh;
    match usual {
        _ if i.leaderless => LEADERLESS_REFRESH,
        _ if i.missing || i.patterns => MISSING_TOPIC_REFRESH,
        Some(usual) if inner.membership().leader => usual.min(GROUP_LEADER_REFRESH),
        _ => usual.unwrap_or(Duration::from_hours(24)),
    }
}

/// The next of the instants, [`GROUP_LEADER_REFRESH`] apart, at which all consumers of the process
/// wake together. Waking a thread costs more than the refresh itself.
fn next_tick(after: Instant) -> Instant {
    static FIRST: PerProcess<Instant> = PerProcess::new();
    let first = *FIRST.get_or_init(|| after);
    let phase = after.duration_since(first).as_nanos() % GROUP_LEADER_REFRESH.as_nanos();
    after + GROUP_LEADER_REFRESH - Duration::from_nanos(phase as u64)
}

fn refresh_due(inner: &Inner, interests: &Interests, requested: Instant) -> Instant {
    let interval = refresh_every(inner, interests);
    if interval == GROUP_LEADER_REFRESH { next_tick(requested) } else { requested + interval }
}

async fn metadata(inner: &Arc<Inner>) {
    let mut missing = MissingTopics::default();
    let mut failures = 0;
    let mut requested = Instant::now();

    loop {
        // The subscription and the group leadership may change at any time.
        let due = refresh_due(inner, &interests(inner), requested);
        let wake_at = due.min(next_tick(Instant::now()));
        let wanted = tokio::select! {
            () = inner.metadata_wanted.notified() => true,
            () = tokio::time::sleep_until(wake_at) => false,
        };
        if lock(inner).closed {
            return;
        }

        let now = interests(inner);
        if !wanted && refresh_due(inner, &now, requested) > Instant::now() {
            continue;
        }
        requested = Instant::now();
        if now.topics.is_empty() && !now.patterns {
            continue;
        }

        let names: Vec<&str> = now.topics.iter().map(String::as_str).collect();
        let topics = if now.patterns { None } else { Some(names.as_slice()) };
        match inner
            .cluster
            .metadata_once(topics, inner.cfg.auto_create, inner.cluster.cfg.request_timeout)
            .await
        {
            Ok(m) => {
                failures = 0;
                let shown: HashMap<&str, TopicStatus> = m
                    .topics
                    .iter()
                    .map(|t| {
                        (
                            &*t.name,
                            TopicStatus {
                                code: t.error.as_ref().map_or(Code::NO_ERROR, |e| e.code),
                                partitions: t.partitions.len(),
                            },
                        )
                    })
                    .collect();

                // Topics that match a pattern may disappear without an error.
                let assigned = if now.patterns { &[][..] } else { &now.assigned };
                for e in
                    missing.update(&now.subscribed, assigned, |topic| shown.get(topic).copied())
                {
                    inner.push(Event::Error(e));
                }
                tokio::time::sleep(METADATA_PAUSE).await;
            }
            Err(e) => {
                failures += 1;
                tracing::debug!(error = %e, "metadata");
                tokio::time::sleep(Duration::from_millis(
                    inner.cluster.retry_backoff().after(failures),
                ))
                .await;
                inner.request_metadata();
            }
        }
    }
}

/// Resolves logical start offsets, such as earliest or committed.
async fn resolve_positions(inner: &Arc<Inner>) {
    let mut tick = inner.tick.subscribe();
    loop {
        tick.borrow_and_update();
        let now = inner.cluster.now_ms();
        let (lookups, retry) = {
            let s = lock(inner);
            if s.closed {
                return;
            }
            (s.lookups(now), s.next_retry(now))
        };
        if lookups.is_empty() {
            let pause = retry
                .map_or(Duration::from_secs(3600), |t| Duration::from_millis((t - now) as u64));
            tokio::select! {
                r = tick.changed() => if r.is_err() { return },
                () = tokio::time::sleep(pause) => {}
            }
            continue;
        }
        find(inner, lookups).await;
        inner.notify_tasks();
    }
}

async fn find(inner: &Arc<Inner>, lookups: Vec<(TopicPartition, u64, OffsetLookup)>) {
    let (committed, listed): (Vec<_>, Vec<_>) =
        lookups.into_iter().partition(|(_, _, s)| *s == OffsetLookup::Committed);
    if !committed.is_empty() {
        find_committed(inner, &committed).await;
    }
    if !listed.is_empty() {
        find_listed(inner, &listed).await;
    }
}

/// Schedules another lookup. A permanent error is reported once.
fn retry_lookup(inner: &Inner, tp: &TopicPartition, version: u64, e: Error) {
    let pause = inner.cluster.retry_backoff().after(1) as i64;
    if lock(inner).lookup_failed(tp, version, e, inner.cluster.now_ms(), pause) {
        inner.wake_application();
    }
}

async fn find_committed(inner: &Arc<Inner>, lookups: &[(TopicPartition, u64, OffsetLookup)]) {
    let tps: Vec<_> = lookups.iter().map(|(tp, _, _)| tp.clone()).collect();
    let rows = match &inner.cfg.group_id {
        Some(group) => fetch_committed(inner, group, &tps).await.inspect_err(|e| {
            if offset_requests::coordinator_moved(e.code) {
                inner.cluster.forget_coordinator(group);
            }
        }),
        None => Ok(Vec::new()),
    };

    let mut rows = match rows {
        Ok(rows) => rows.into_iter().map(|r| (r.tp(), r)).collect::<HashMap<_, _>>(),
        Err(e) => {
            let moved = offset_requests::coordinator_moved(e.code);
            for (tp, version, _) in lookups {
                let e = if moved {
                    Error::code(Code::COORDINATOR_NOT_AVAILABLE)
                } else {
                    e.reworded(format!("committed offsets: {e}"))
                };
                retry_lookup(inner, tp, *version, e);
            }
            return;
        }
    };

    for (tp, version, _) in lookups {
        match rows.remove(tp) {
            Some(r) if r.error.is_some() => {
                retry_lookup(inner, tp, *version, r.error.unwrap_or(Error::code(Code::UNKNOWN)));
            }
            Some(r) if r.offset >= 0 => lock(inner).lookup_succeeded(
                tp,
                *version,
                FetchPosition::At(r.offset),
                Some((r.offset, r.leader_epoch)),
            ),
            _ => {
                let position = lock(inner).position_without_commit(tp, inner.cfg.reset);
                if position == FetchPosition::Unset {
                    let e = Error::new(
                        Code::AUTO_OFFSET_RESET,
                        format!("{tp}: no offset is committed and auto.offset.reset is error"),
                    );
                    inner.push(Event::Error(e.at(tp.topic.clone(), tp.partition, OFFSET_INVALID)));
                }
                lock(inner).lookup_succeeded(tp, *version, position, None);
            }
        }
    }
}

/// Fetches the group's offsets. A partition gets a retriable error while its cursor and the
/// coordinator disagree on the topic id.
async fn fetch_committed(
    inner: &Inner,
    group: &str,
    partitions: &[TopicPartition],
) -> Result<Vec<TopicPartitionOffset>> {
    let (cluster, timeout) = (&inner.cluster, inner.cluster.cfg.request_timeout);
    let node = cluster.coordinator(CoordinatorType::Group, group, timeout).await?;
    offset_requests::ensure_topics(cluster, partitions.iter().map(|tp| &tp.topic), timeout).await?;
    let (ids, stable) = {
        let mut s = lock(inner);
        let ids = cluster.with_cache(|c| s.bind_topic_ids(partitions, c));
        (ids, inner.cfg.read_committed || s.transactional)
    };
    let check = async {
        let connection = cluster.connection(Target::Node(node), RequestClass::Group).await?;
        topic_ids::find_deleted(cluster, &connection, &ids).await
    };
    let deleted = cluster.while_coordinator(CoordinatorType::Group, group, node, check).await?;
    let mut rows =
        offset_requests::fetch_committed(cluster, group, Some(partitions), stable, timeout).await?;
    for row in rows.iter_mut().filter(|row| deleted.contains_key(&row.tp())) {
        row.error = Some(Error::code(Code::UNKNOWN_TOPIC_ID).into_retriable());
        inner.request_metadata();
    }
    Ok(rows)
}

async fn find_listed(inner: &Arc<Inner>, lookups: &[(TopicPartition, u64, OffsetLookup)]) {
    let timeout = inner.cluster.cfg.request_timeout;
    let timestamp = |s: OffsetLookup| {
        if s == OffsetLookup::Earliest {
            offset_requests::EARLIEST
        } else {
            offset_requests::LATEST
        }
    };
    let requested: Vec<_> = lookups.iter().map(|(tp, _, s)| (tp.clone(), timestamp(*s))).collect();

    // A tail is counted from the end, and never begins before the first record.
    let tails: Vec<_> = lookups
        .iter()
        .filter(|(_, _, s)| matches!(s, OffsetLookup::Tail(_)))
        .map(|(tp, _, _)| (tp.clone(), offset_requests::EARLIEST))
        .collect();
    let firsts = if tails.is_empty() {
        Ok(Vec::new())
    } else {
        offset_requests::list(&inner.cluster, &tails, inner.cfg.read_committed, timeout).await
    };
    let rows =
        offset_requests::list(&inner.cluster, &requested, inner.cfg.read_committed, timeout).await;

    let firsts: HashMap<_, _> = firsts
        .unwrap_or_default()
        .into_iter()
        .filter_map(|(tp, r)| Some((tp, r.ok()?.offset)))
        .collect();
    let mut rows: HashMap<_, _> = match rows {
        Ok(rows) => rows.into_iter().collect(),
        Err(e) => {
            tracing::debug!(error = %e, "offsets could not be listed");
            inner.request_metadata();
            HashMap::new()
        }
    };

    let not_now = || Error::code(Code::LEADER_NOT_AVAILABLE);
    for (tp, version, start) in lookups {
        let found = match (rows.remove(tp).unwrap_or_else(|| Err(not_now())), start) {
            (Ok(l), OffsetLookup::Tail(n)) => {
                firsts.get(tp).map(|first| (l.offset - n).max(*first)).ok_or_else(not_now)
            }
            (Ok(l), _) => Ok(l.offset.max(0)),
            (Err(e), _) => Err(e),
        };
        match found {
            Ok(offset) => {
                lock(inner).lookup_succeeded(tp, *version, FetchPosition::At(offset), None);
            }
            Err(e) => retry_lookup(inner, tp, *version, e),
        }
    }
}

async fn commits(inner: &Arc<Inner>) {
    if !inner.cfg.auto_commit || inner.cfg.group_id.is_none() || inner.cfg.auto_commit_ms <= 0 {
        return;
    }
    loop {
        tokio::select! {
            () = tokio::time::sleep(Duration::from_millis(inner.cfg.auto_commit_ms as u64)) => {}
            () = inner.closing() => return,
        }
        let stored = lock(inner).uncommitted();
        if !stored.is_empty() {
            inner.commit_and_report(stored, AUTO_COMMIT_TIMEOUT).await;
        }
    }
}
