//! Runs metadata commands: locally on a standalone node, or through the controller in a cluster.

use crate::cluster::{Membership, controller_client, internal_topics};
use crate::local::LocalNode;
use crate::metadata::AppliedRecords;
use std::collections::HashMap;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Code, Error, Result, TopicId};
use wellhead_net::task::{AnyValue, Task};
use wellhead_state::image::{
    self, AlterConfig, AlterResource, CreateTopics, CreatedTopic, Decision, MetadataImage,
    NewTopic, Record, Resource,
};

/// These override the brokers' defaults, which clients can change.
const CATALOG_CONFIGS: [(&str, &str); 6] = [
    ("cleanup.policy", "compact"),
    ("compression.type", "producer"),
    ("max.message.bytes", "8388608"),
    ("segment.bytes", "16777216"),
    ("unclean.leader.election.enable", "false"),
    ("wellhead.durability", "fsync"),
];

/// Boxed, so that the code that commits it is compiled once.
type Command = Box<dyn FnOnce(&MetadataImage, &mut Rng) -> Decision<AnyValue> + Send>;

/// Commits a command and applies it to open logs and files. Dropping the future does not cancel it.
pub(crate) async fn run<R: Send + 'static>(
    membership: &Arc<Membership>,
    decide: impl FnOnce(&MetadataImage, &mut Rng) -> Decision<R> + Send + 'static,
) -> Result<R> {
    let decide: Command = Box::new(|image, rng| decide(image, rng).map(AnyValue::new));
    run_boxed(membership, decide).await.map(AnyValue::downcast)
}

async fn run_boxed(membership: &Arc<Membership>, decide: Command) -> Result<AnyValue> {
    let runtime = &membership.local.runtime;
    let membership = membership.clone();
    let task = Task::spawn_on(runtime, async move {
        if membership.starting() {
            return Err(Error::new(Code::NOT_CONTROLLER, "this node is still starting"));
        }
        let metadata = &membership.local.metadata;
        // The node may become a member while it waits for the lock.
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
            return Err(Error::new(
                Code::UNKNOWN_SERVER_ERROR,
                "the metadata command lock is not held",
            ));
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
    task.await
        .unwrap_or_else(|_| Err(Error::new(Code::UNKNOWN_SERVER_ERROR, "the broker is stopping")))
}

/// Assigns log directories to new partitions, and sets aside leftovers of interrupted deletions.
/// Those may have lost their topic id, and would be mistaken for the new topic's files.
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

/// The returned task finishes before the next command, so that a recreated topic never sees the old
/// one's logs.
fn after_commit(membership: &Membership, applied: AppliedRecords) -> Option<Task<()>> {
    membership.settings_changed(&applied);
    if applied.removed.is_empty() {
        return None;
    }
    let local = membership.local.clone();
    Some(membership.local.spawn_blocking(move || local.delete_files(&applied.removed)))
}

/// Auto-creates topics; internal ones get their own configs. Returns one result per distinct name.
pub(crate) async fn create_missing(
    membership: &Arc<Membership>,
    names: Vec<String>,
) -> Result<Vec<CreatedTopic>> {
    let local = &membership.local;
    let topics = names.into_iter().map(|name| new_topic(local, name)).collect();
    create_through_controller(membership, topics).await
}

/// Creates topics from any node. The caller has checked the ACLs.
pub(crate) async fn create_through_controller(
    membership: &Arc<Membership>,
    topics: Vec<NewTopic>,
) -> Result<Vec<CreatedTopic>> {
    match membership.cluster() {
        Some(cluster) => {
            controller_client::create_missing(&membership.local, cluster, topics).await
        }
        None => create_topics(membership, CreateTopics { topics, validate_only: false }).await,
    }
}

pub(crate) async fn create_topics(
    membership: &Arc<Membership>,
    command: CreateTopics,
) -> Result<Vec<CreatedTopic>> {
    let ignores_case = membership.local.dirs.ignores_case();
    run(membership, move |image, rng| image.create_topics_on(ignores_case, &command, rng)).await
}

/// Sets or deletes group configs from any node. The caller has checked the ACLs.
pub(crate) async fn alter_group_configs(
    membership: &Arc<Membership>,
    group: &str,
    configs: Vec<AlterConfig>,
) -> Result<()> {
    if let Some(cluster) = membership.cluster() {
        let local = &membership.local;
        return controller_client::alter_group_configs(local, cluster, group, &configs).await;
    }
    let resources = [AlterResource { resource: Resource::Group(group.to_owned()), configs }];
    let altered =
        run(membership, move |image, _| image.incremental_alter_configs(&resources, false));
    altered.await?.remove(0).result
}

/// Declares a topic's purpose from any node.
pub(crate) async fn declare_purpose(
    membership: &Arc<Membership>,
    topic: String,
    purpose: Purpose,
) -> Result<()> {
    match membership.cluster() {
        Some(cluster) => controller_client::declare_purpose(cluster, topic, purpose).await,
        None => run(membership, move |image, _| image.declare_purpose(&topic, purpose)).await?,
    }
}

fn new_topic(local: &LocalNode, name: String) -> NewTopic {
    let config = |k: &str, v: String| (k.to_owned(), Some(v));
    let compact = || config("cleanup.policy", "compact".into());
    let factor = || internal_topics::offsets_factor(&local.config, &local.metadata.image());
    // Replicas are added as nodes join (`cluster::internal_topics`).
    let available_factor = || {
        let image = local.metadata.image();
        let staying = image.nodes().len() - image.decommissioning_nodes().len();
        factor().min(i16::try_from(staying).unwrap_or(i16::MAX)).max(1)
    };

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
        image::TRANSACTIONS_TOPIC => {
            let mut configs = vec![
                compact(),
                config("compression.type", "uncompressed".into()),
                config("segment.bytes", local.config.text("transaction.state.log.segment.bytes")),
                config("unclean.leader.election.enable", "false".into()),
            ];
            let min_isr = local.config.given("transaction.state.log.min.isr");
            configs.extend(min_isr.map(|value| config("min.insync.replicas", value.into())));
            let factor = internal_topics::transactions_factor(&local.config).unwrap_or_else(factor);
            (local.config.int("transaction.state.log.num.partitions") as i32, factor, configs)
        }
        // Compaction would drop updates. The coordinator deletes what is obsolete.
        image::SHARE_STATE_TOPIC => {
            let segment_bytes = local.config.text("share.coordinator.state.topic.segment.bytes");
            let mut configs = vec![
                config("cleanup.policy", "delete".into()),
                config("compression.type", "producer".into()),
                config("retention.bytes", "-1".into()),
                config("retention.ms", "-1".into()),
                config("segment.bytes", segment_bytes),
            ];
            let min_isr = local.config.given("share.coordinator.state.topic.min.isr");
            configs.extend(min_isr.map(|value| config("min.insync.replicas", value.into())));
            let factor =
                internal_topics::share_state_factor(&local.config).unwrap_or_else(available_factor);
            (
                local.config.int("share.coordinator.state.topic.num.partitions") as i32,
                factor,
                configs,
            )
        }
        wellhead_registry::TOPIC => (1, available_factor(), vec![compact()]),
        image::CATALOG_TOPIC => {
            let configs = CATALOG_CONFIGS.map(|(name, value)| config(name, value.into()));
            (1, available_factor(), configs.to_vec())
        }
        _ => (-1, -1, Vec::new()),
    };

    NewTopic { name, num_partitions, replication_factor, assignments: Vec::new(), configs }
}
