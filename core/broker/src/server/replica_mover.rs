//! Moves replicas between log directories, one at a time (Kafka's `ReplicaAlterLogDirsThread`).
//! `wellhead_log::FutureLog` copies the files and makes the switch crash-safe.

use crate::config::dynamic_int;
use crate::node::Node;
use crate::partition::Partition;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_log::{FutureLog, LogError};

/// Bounds what is left to copy while the partition is suspended.
const STEP_BYTES_MAX: i64 = 8 << 20;
const RETRY_BACKOFF: Duration = Duration::from_millis(100);

type Key = (TopicId, i32);

pub(super) async fn run(node: Arc<Node>) {
    let moves = &node.dirs.moves;
    loop {
        let next = moves.pending.lock().first_key_value().map(|(key, m)| (*key, m.destination));
        let Some((key, destination)) = next else {
            moves.requested.notified().await;
            continue;
        };
        if node.recovering() || !node.is_current(&node.metadata.image()) {
            tokio::time::sleep(RETRY_BACKOFF).await;
            continue;
        }
        if let Ok(partition) = node.partition_by_id(key.0, key.1)
            && let Err(e) = move_replica(&node, key, &partition, destination).await
        {
            let topic = partition.log.topic();
            tracing::error!("the move of {topic}-{} to another log directory failed: {e}", key.1);
        }
        let mut pending = moves.pending.lock();
        if pending.get(&key).is_some_and(|m| m.destination == destination) {
            pending.remove(&key);
        }
    }
}

async fn move_replica(
    node: &Arc<Node>,
    key: Key,
    partition: &Arc<Partition>,
    destination: TopicId,
) -> Result<()> {
    let Some(source) = node.dirs.dir_id_of(&partition.log).filter(|id| *id != destination) else {
        return Ok(());
    };

    let dir = |id| {
        let found =
            node.dirs.all().iter().find(|dir| dir.id == id).and_then(|dir| dir.log.as_ref().ok());
        found.ok_or_else(|| Error::code(Code::LOG_DIR_NOT_FOUND))
    };
    let (from, to) = (dir(source)?, dir(destination)?);

    let mut future = node.blocking.in_place(|| FutureLog::create(partition.log.clone(), to))?;
    loop {
        match node.dirs.moves.pending.lock().get_mut(&key) {
            Some(m) if m.destination == destination && !node.stopping() => {
                (m.copied_bytes, m.copied_offset) = (future.size_bytes(), future.end_offset());
            }
            _ => return Ok(()),
        }

        const RATE: &str = "replica.alter.log.dirs.io.max.bytes.per.second";
        let rate = dynamic_int(&node.config, &node.metadata.image(), RATE);
        let mut pause = RETRY_BACKOFF;
        if rate > 0 {
            let step = (rate / 4).clamp(1, STEP_BYTES_MAX) as u64;
            if node.blocking.in_place(|| future.copy(step))? == step {
                pause = Duration::from_secs_f64(step as f64 / rate as f64);
            } else if node.blocking.in_place(|| switch(node, key, partition, &mut future))? {
                break;
            }
        }
        tokio::time::sleep(pause).await;
    }

    // While the metadata names the old directory, its marked folder keeps the replica from being
    // created empty there if the new directory is missing after a crash.
    if !node.member() {
        node.record_dir_assignments().await?;
    }
    let is_recorded = || {
        let image = node.metadata.image();
        let state = image.topic_by_id(key.0).and_then(|t| t.partitions.get(key.1 as usize));
        state.is_none_or(|state| state.directory_of(node.node_id()) != source)
    };
    node.metadata.wait_until(is_recorded).await;

    let topic = partition.log.topic();
    node.blocking.in_place(|| from.delete_moved(topic, key.1))?;
    tracing::info!("{topic}-{} has moved to {}", key.1, to.path().display());
    Ok(())
}

/// Replaces the partition's log with its copy. False means that it must be tried again.
fn switch(
    node: &Node,
    key: Key,
    old: &Arc<Partition>,
    future: &mut FutureLog,
) -> Result<bool, LogError> {
    // Most of the syncing happens before the partition is suspended.
    old.log.flush()?;

    let _no_role_change = node.assigning.lock();
    // Holding the image excludes the deletion of the topic.
    let image = node.metadata.image();
    let is_open = node.partitions.get(key.0, key.1).is_some_and(|open| Arc::ptr_eq(&open, old));
    if !is_open || image.topic_by_id(key.0).is_none() {
        return Err(LogError::Gone);
    }
    if node.stopping() || old.log.is_being_cleaned() {
        return Ok(false);
    }

    let role = old.suspend();
    let promoted = future.promote();
    let current = match &promoted {
        Ok(Some(log)) => Arc::new(old.successor(log.clone())),
        _ => old.clone(),
    };
    current.resume(role);
    node.partitions.replace(key.0, key.1, current.clone());
    if let Some(topic) = image.topic_by_id(key.0) {
        current.log.set_config(node.log_config(&image, topic));
    }
    drop(image);

    node.dirs.moves.switches.add(1);
    node.membership.leadership_changed(old.log.topic(), key.1, false);
    if current.check_leader().is_ok() {
        node.membership.leadership_changed(old.log.topic(), key.1, true);
    }
    if let Some(cluster) = node.cluster() {
        cluster.replication.changed(&[key]);
    }
    current.replica_state.wake();
    promoted.map(|log| log.is_some())
}
