//! Changes of the metadata that this node asks for. A node that is alone decides and keeps them
//! itself; a member's go to the controller. Owns: that choice, and for one that is alone what comes
//! before and after a command on its disk. Does not own: the decisions (`state::image`), the
//! metadata log (`metadata`), the controller (`cluster`).

use crate::cluster::{Membership, controller_client, internal_topics};
use crate::local::LocalNode;
use crate::metadata::AppliedRecords;
use std::collections::HashMap;
use std::sync::Arc;
use tokio::task::JoinHandle;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_state::image::{
    self, CreateTopics, CreatedTopic, Decision, MetadataImage, NewTopic, Record,
};

/// Runs a command on the metadata, durably, and what follows from it: configs of open logs, files
/// of deleted topics. Goes on when the caller goes away.
pub(crate) async fn run<R: Send + 'static>(
    membership: &Arc<Membership>,
    decide: impl FnOnce(&MetadataImage, &mut Rng) -> Decision<R> + Send + 'static,
) -> Result<R> {
    let runtime = &membership.local.runtime;
    let membership = membership.clone();
    let task = runtime.spawn(async move {
        if membership.starting() {
            return Err(Error::new(Code::NOT_CONTROLLER, "this node is still starting"));
        }
        let metadata = &membership.local.metadata;
        // It may become a member while others have their turn.
        let guard = if membership.cluster().is_none() {
            Some(metadata.lock_commands().await)
        } else {
            None
        };
        if let Some(cluster) = membership.cluster() {
            drop(guard);
            return cluster.decide(|_, _, image, rng| decide(image, rng)).await;
        }
        let Some(guard) = guard else {
            return Err(Error::new(Code::UNKNOWN, "no member, and no turn"));
        };
        let (before, after) = (membership.local.clone(), membership.clone());
        metadata
            .execute(
                guard,
                decide,
                move |image, records| prepare_directories(&before, image, records),
                move |applied| after_commit(&after, applied),
            )
            .await
    });
    task.await.unwrap_or_else(|_| Err(Error::new(Code::UNKNOWN, "the broker is stopping")))
}

/// Puts aside whatever lies where partitions are about to be made. It is nobody's: what a
/// deletion left that a power cut interrupted. It may have lost its topic id, and then it would
/// pass for the new topic's own once the topic exists. Where there are several directories each
/// new partition gets one.
fn prepare_directories(
    local: &LocalNode,
    image: &MetadataImage,
    records: &mut [Record],
) -> Result<()> {
    let mut names: HashMap<TopicId, String> = HashMap::new();
    let mut new: Vec<(String, i32)> = Vec::new();
    let mut directories = Vec::new();
    if local.dirs.is_jbod() {
        directories = local.dirs.assign_new(
            image,
            records.iter().filter(|r| matches!(r, Record::Partition { .. })).count(),
        );
    }
    let mut directories = directories.into_iter();
    for r in records {
        match r {
            Record::Topic { name, id } => {
                names.insert(*id, name.clone());
            }
            Record::Partition { topic, partition, state } => {
                if let Some(directory) = directories.next() {
                    state.directories = [directory].into();
                }
                let name = names
                    .get(topic)
                    .cloned()
                    .or_else(|| image.topic_by_id(*topic).map(|t| t.name.to_string()));
                new.extend(name.map(|n| (n, *partition)));
            }
            _ => {}
        }
    }
    let clear = || local.dirs.set_aside(&new);
    if new.is_empty() {
        Ok(())
    } else {
        local.blocking.in_place(clear).map_err(|e| Error::new(e.code(), e.to_string()))
    }
}

/// What follows from a command. The work that it returns is over before the next command, so that a
/// topic made again under a name that was just deleted does not meet the old one's logs.
fn after_commit(membership: &Membership, applied: AppliedRecords) -> Option<JoinHandle<()>> {
    membership.settings_changed(&applied);
    if applied.removed.is_empty() {
        return None;
    }
    let local = membership.local.clone();
    Some(membership.local.spawn_blocking(move || local.delete_files(&applied.removed)))
}

/// Makes the topics of these names that do not exist; those that are internal with their own
/// partitions and configs. One result per distinct name.
pub(crate) async fn create_missing(
    membership: &Arc<Membership>,
    names: Vec<String>,
) -> Result<Vec<CreatedTopic>> {
    let local = &membership.local;
    let topics = names.into_iter().map(|name| new_topic(local, name)).collect();
    match membership.cluster() {
        Some(cluster) => controller_client::create_missing(local, cluster, topics).await,
        None => create_topics(membership, CreateTopics { topics, validate_only: false }).await,
    }
}

pub(crate) async fn create_topics(
    membership: &Arc<Membership>,
    command: CreateTopics,
) -> Result<Vec<CreatedTopic>> {
    run(membership, move |image, rng| image.create_topics(&command, rng)).await
}

fn new_topic(local: &LocalNode, name: String) -> NewTopic {
    let config = |k: &str, v: String| (k.to_owned(), Some(v));
    let compact = || config("cleanup.policy", "compact".into());
    let factor = || internal_topics::offsets_factor(&local.config, &local.metadata.image());
    let (num_partitions, replication_factor, configs) = match &*name {
        image::OFFSETS_TOPIC => (
            local.config.int("offsets.topic.num.partitions") as i32,
            factor(),
            vec![
                compact(),
                config("compression.type", "producer".into()),
                config("segment.bytes", local.config.text("offsets.topic.segment.bytes")),
            ],
        ),
        wellhead_registry::TOPIC => {
            // It gets the rest when their nodes come (`cluster::internal`).
            let staying =
                |image: &MetadataImage| image.nodes().len() - image.decommissioning_nodes().len();
            let nodes = staying(&local.metadata.image());
            let nodes = i16::try_from(nodes).unwrap_or(i16::MAX);
            (1, factor().min(nodes).max(1), vec![compact()])
        }
        _ => (-1, -1, Vec::new()),
    };
    NewTopic { name, num_partitions, replication_factor, assignments: Vec::new(), configs }
}
