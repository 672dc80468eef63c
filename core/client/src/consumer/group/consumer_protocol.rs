//! The driver of `group.protocol=consumer` (KIP-848). One loop sends heartbeats while another
//! reconciles the consumer's partitions with the target, so a slow callback delays no heartbeat.
//!
//! Patterns are resolved in the client, so that they and `topic.blacklist` mean the same under both
//! protocols.

use super::{GroupAction, GroupDriver, LEAVE_TIMEOUT};
use crate::cluster::{MetadataCache, check_response};
use crate::consumer::Event;
use crate::consumer::fetch::ChangeWatcher;
use crate::consumer::inner::{Inner, lock};
use crate::heartbeat::{
    self, GroupMember, Heartbeat, HeartbeatOutcome, HeartbeatReply, PartitionId,
};
use crate::types::TopicPartition;
use std::collections::BTreeSet;
use std::sync::atomic::{AtomicBool, Ordering};
use tokio::sync::Notify;
use wellhead_base::Result;
use wellhead_base::btree::CollectBTree;
use wellhead_base::lock::Mutex;
use wellhead_wire::messages::ConsumerGroupHeartbeatRequest;
use wellhead_wire::messages::consumer_group_heartbeat_request::TopicPartitions;

/// The state that the two loops share.
struct Shared {
    member_id: String,
    /// Lock after the consumer's state and before the metadata cache.
    member: Mutex<GroupMember>,
    /// A heartbeat may be due early.
    member_changed: Notify,
    target_changed: AtomicBool,
    /// Why the coordinator ended the membership.
    removed: Mutex<Option<GroupAction>>,
}

/// Why a membership ends.
enum Exit {
    Unsubscribed,
    PollTimeout,
    Removed(GroupAction),
}

/// Runs while the consumer lives.
pub(super) async fn run(mut driver: GroupDriver, member_id: String) {
    let (inner, group) = (driver.inner.clone(), driver.group.clone());
    inner.set_protocol(true);
    let shared = Shared {
        member_id,
        member: Mutex::new(GroupMember::new(inner.cluster.retry_backoff())),
        member_changed: Notify::new(),
        target_changed: AtomicBool::new(false),
        removed: Mutex::new(None),
    };
    let mut tick = inner.tick.subscribe();
    loop {
        tick.borrow_and_update();
        let Some(subscribed) = driver.is_subscribed() else { return };
        if !subscribed || driver.poll_overdue() {
            let _ = tick.changed().await;
            continue;
        }
        let exit = tokio::select! {
            // `reconcile` sets the topics of the first heartbeat.
            biased;
            exit = reconcile(&mut driver, &shared) => exit,
            exit = async {
                send_heartbeats(&inner, &group, &shared).await;
                std::future::pending().await
            } => exit,
        };
        match exit {
            Exit::Unsubscribed => leave(&inner, &group).await,
            Exit::PollTimeout => driver.leave_on_poll_timeout().await,
            // The coordinator's rebalance timeout may detect the same stall first.
            Exit::Removed(GroupAction::Lost) if driver.poll_overdue() => {
                driver.leave_on_poll_timeout().await;
            }
            Exit::Removed(action) => driver.after(action).await,
        }
        shared.member.lock().reset();
    }
}

/// Revokes and assigns partitions until the membership ends.
async fn reconcile(driver: &mut GroupDriver, shared: &Shared) -> Exit {
    let inner = driver.inner.clone();
    let mut changes = ChangeWatcher::of(&inner);
    // The subscription and metadata versions of the last pass.
    let (mut subscription, mut metadata) = (None, None);
    let (mut first, mut resync) = (true, false);

    loop {
        changes.mark_seen();
        if let Some(action) = shared.removed.lock().take() {
            return Exit::Removed(action);
        }
        // Heartbeats continue during `close`, whose last commit needs the current epoch.
        let Some(subscribed) = driver.is_subscribed() else { return std::future::pending().await };
        if subscribed && driver.poll_overdue() {
            return Exit::PollTimeout;
        }

        let version = lock(&inner).subscription.version;
        resync |= subscription.replace(version) != Some(version);
        resync |= shared.target_changed.swap(false, Ordering::AcqRel);
        let version = inner.cluster.with_cache(|c| c.version);
        if metadata.replace(version) == Some(version) && !resync {
            let interval_ms = inner.cfg.max_poll_interval_ms;
            let wait = lock(&inner).until_overdue(inner.cluster.now_ms(), interval_ms);
            let _ = tokio::time::timeout(wait, changes.changed()).await;
            continue;
        }

        if subscribed {
            let topics = inner.resolve_now().unwrap_or_else(|| lock(&inner).subscription.named());
            shared.member.lock().set_topics(topics);
            shared.member_changed.notify_one();
        }

        let joined = shared.member.lock().epoch > 0;
        if revoke(driver, shared, first && joined).await {
            resync = true;
            continue;
        }
        if !subscribed {
            // An empty revocation still waits for pending commits, which must precede the leave.
            driver.revoke(Vec::new(), false).await;
            return shared.removed.lock().take().map_or(Exit::Unsubscribed, Exit::Removed);
        }

        let new = acquire(&inner, shared, std::mem::take(&mut resync));
        // As in the classic protocol, even an empty first assignment is an event.
        if !new.is_empty() || first && joined && shared.member.lock().target.is_empty() {
            first = false;
            inner.cluster.cfg.identity.rebalanced();
            driver.assign(&new, true).await;
            inner.request_metadata();
        }
    }
}

fn named(cache: &MetadataCache, (topic_id, partition): PartitionId) -> Option<TopicPartition> {
    Some(TopicPartition::new(cache.ids.get(&topic_id)?.clone(), partition))
}

/// Revokes reassigned and unsubscribed partitions, and with `manual` those that the application
/// assigned before it subscribed. Returns whether there were any.
async fn revoke(driver: &mut GroupDriver, shared: &Shared, manual: bool) -> bool {
    let reassigned = shared.member.lock().to_revoke();
    let mut partitions: BTreeSet<TopicPartition> = (driver.inner.cluster)
        .with_cache(|c| reassigned.iter().filter_map(|p| named(c, *p)).collect_btree());
    {
        let s = lock(&driver.inner);
        // After unsubscribing, the application may have assigned partitions manually.
        let subscribed = !s.subscription.topics.is_empty();
        partitions.retain(|tp| subscribed && s.cursors.contains_key(tp));
        partitions.extend(if manual && subscribed { s.assignment() } else { s.unsubscribed() });
    }
    if reassigned.is_empty() && partitions.is_empty() {
        return false;
    }
    driver.revoke(partitions.into_iter().collect(), false).await;
    shared.member.lock().release(|p| reassigned.binary_search(p).is_ok());
    shared.member_changed.notify_one();
    true
}

/// Takes the target's new partitions whose topics are known. The others wait for metadata.
/// `resync` also takes owned partitions again that the consumer no longer has.
fn acquire(inner: &Inner, shared: &Shared, resync: bool) -> Vec<TopicPartition> {
    let mut s = lock(inner);
    let mut member = shared.member.lock();
    if member.epoch > 0 {
        (s.assignment_lost, s.expelled) = (false, false);
    }
    inner.cluster.with_cache(|cache| {
        if resync {
            member.release(|p| named(cache, *p).is_none_or(|tp| !s.cursors.contains_key(&tp)));
        }
        let known = |p: &PartitionId| cache.topic_by_id(p.0);
        let new = member.acquire(|p| known(p).is_some_and(|t| s.subscription.matches(&t.name)));
        s.awaits_topic_ids = member.target.difference(member.owned()).any(|p| known(p).is_none());
        if s.awaits_topic_ids && resync {
            inner.request_metadata();
        }
        let new = new.into_iter().filter_map(|p| named(cache, p));
        new.filter(|tp| !s.cursors.contains_key(tp)).collect()
    })
}

/// Ends when the member is removed, or `close` has left the group.
async fn send_heartbeats(inner: &Inner, group: &str, shared: &Shared) {
    let action = loop {
        let delay = shared.member.lock().delay(inner.cluster.now_ms());
        if !delay.is_zero() {
            let _ = tokio::time::timeout(delay, shared.member_changed.notified()).await;
            continue;
        }

        let coordinator = heartbeat::coordinator(&inner.cluster, group).await;
        // A join that overtook the leaving heartbeat would leave a dead member in the group.
        let _not_leaving = inner.leaving.lock().await;
        {
            let (s, mut membership) = (lock(inner), inner.member.lock());
            if s.closed && membership.member_id.is_empty() {
                return;
            }
            if coordinator.is_ok() {
                membership.member_id.clone_from(&shared.member_id);
            }
        }

        let request = shared.member.lock().next_request();
        let reply = match coordinator {
            Ok(_) => send(inner, group, &shared.member_id, request).await,
            Err(e) => Err(e),
        };
        let (outcome, epoch) = {
            let mut member = shared.member.lock();
            (member.on_response(reply, inner.cluster.now_ms()), member.epoch)
        };
        if epoch > 0 {
            inner.member.lock().generation = epoch;
        }

        match outcome {
            HeartbeatOutcome::Unchanged => {}
            HeartbeatOutcome::Assigned => {
                shared.target_changed.store(true, Ordering::Release);
                inner.notify_tasks();
            }
            HeartbeatOutcome::FindCoordinator => inner.cluster.forget_coordinator(group),
            HeartbeatOutcome::Report(e) => inner.push(Event::Error(e)),
            HeartbeatOutcome::Fenced => break GroupAction::Lost,
            HeartbeatOutcome::Fatal(e) => break GroupAction::Fatal(e),
        }
    };

    lock(inner).lost_meanwhile();
    *shared.removed.lock() = Some(action);
    inner.notify_tasks();
}

async fn send(
    inner: &Inner,
    group: &str,
    member_id: &str,
    Heartbeat { epoch, full, topics, owned }: Heartbeat,
) -> Result<HeartbeatReply> {
    let (cfg, rack) = (&inner.cfg, &inner.cluster.cfg.rack);
    let topic = |(topic_id, partitions)| TopicPartitions { topic_id, partitions };
    let request = ConsumerGroupHeartbeatRequest {
        group_id: group.to_owned(),
        member_id: member_id.to_owned(),
        member_epoch: epoch,
        instance_id: cfg.instance_id.clone(),
        rack_id: (full && !rack.is_empty()).then(|| rack.clone()),
        rebalance_timeout_ms: if full { cfg.max_poll_interval_ms as i32 } else { -1 },
        subscribed_topic_names: topics,
        subscribed_topic_regex: None,
        server_assignor: cfg
            .consumer_protocol
            .as_ref()
            .filter(|_| full)
            .and_then(|p| p.assignor.clone()),
        topic_partitions: owned.map(|owned| heartbeat::by_topic_id(owned).map(topic).collect()),
    };
    let r = heartbeat::send(&inner.cluster, group, &request).await?;
    check_response(r.error_code, r.error_message)?;
    let topics = r.assignment.map(|a| a.topic_partitions.into_iter());
    let assignment =
        topics.map(|t| heartbeat::assignment_of(t.map(|t| (t.topic_id, t.partitions))));
    Ok(HeartbeatReply { epoch: r.member_epoch, interval_ms: r.heartbeat_interval_ms, assignment })
}

/// Leaves the group. A static member keeps its partitions until its session expires.
pub(super) async fn leave(inner: &Inner, group: &str) {
    let epoch = match inner.cfg.instance_id {
        Some(_) => heartbeat::STATIC_LEAVE_EPOCH,
        None => heartbeat::LEAVE_EPOCH,
    };
    let leaving = async {
        let _no_heartbeat = inner.leaving.lock().await;
        let id = std::mem::take(&mut *inner.member.lock()).member_id;
        if !id.is_empty() {
            heartbeat::leave(&inner.cluster, group, epoch, |h| send(inner, group, &id, h)).await;
        }
    };
    let _ = tokio::time::timeout(LEAVE_TIMEOUT, leaving).await;
}
