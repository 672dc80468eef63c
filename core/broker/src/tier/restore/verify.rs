//! Checks a backup before it is needed: its objects, the topics that it lacks, and its schemas.

use super::super::Tier;
use super::super::controller::is_system;
use super::super::role::Role;
use super::Job;
use super::notes::some_of;
use super::plan::RestoredTopic;
use super::protocol::{Options, Plan};
use super::queries::Queries;
use super::select::Selection;
use super::source::Source;
use serde_json::Value;
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::ids::QUERY_PREFIX;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Code, Error, Result};
use wellhead_state::image::{CATALOG_TOPIC, MetadataImage, Topic};
use wellhead_tier::Store;
use wellhead_tier::restore::{Extent, Goal};

impl Tier {
    /// Reads all that a restore would. The leaders of this cluster upload again what they can.
    pub(super) async fn verify_backup(&self, job: &Job) -> Result<()> {
        let mut options = Options { topic: None, execute: false, ..job.options.clone() };
        let (own, has_archives) = {
            let image = self.local.metadata.image();
            (image.archive_folder().to_owned(), image.has_archives())
        };
        if options.cluster.is_none() && options.connection.is_none() && has_archives {
            options.cluster = Some(own.clone());
        }
        let is_own = options.connection.is_none() && options.cluster.as_ref() == Some(&own);
        if is_own {
            self.check_snapshot().await;
        }
        let source = match self.find_source(&options).await? {
            Ok(source) => source,
            Err(candidates) => {
                job.status.lock().candidates = candidates;
                return Ok(());
            }
        };

        let mut rng = Rng::seeded(self.local.rng.lock().next_u64());
        let selection = Selection::of(&source, &options, Some(&job.copied_bytes), &mut rng).await?;
        let Selection { topics, queries, point_ms, mut notes, damage } = selection;
        let needs = untiered_needs(&source.image, &queries);
        let lacks_topics = !needs.is_empty();
        notes.extend(needs);
        if is_own {
            // The next point replaces one that is missing or damaged.
            self.forget_points();
            self.want_point();
        }
        if is_own && self.request_repairs(&topics).await {
            notes.push(
                "The leaders upload again what their disks have. Verify again to see what remains."
                    .to_owned(),
            );
        }
        let topics = topics.iter().map(RestoredTopic::describe).collect();
        job.status.lock().plan =
            Some(Plan { cluster: source.cluster, topics, notes, point_ms, damage, lacks_topics });
        Ok(())
    }

    /// Returns whether a leader has accepted one.
    async fn request_repairs(&self, topics: &[RestoredTopic]) -> bool {
        let mut is_accepted = false;
        for RestoredTopic { topic, extents, .. } in topics {
            for (index, extent) in (0..).zip(extents).filter(|(_, e)| !e.damage.is_empty()) {
                let leader =
                    self.local.metadata.image().partition(&topic.name, index).map(|p| p.leader);
                let offsets = extent.damage.iter().map(|damage| damage.offsets.start).collect();
                let asked =
                    self.ask_to_repair(leader.unwrap_or(-1), topic.id.to_string(), index, offsets);
                is_accepted |= asked.await.is_ok();
            }
        }
        is_accepted
    }

    pub(super) async fn describe_untiered(&self) -> Result<Vec<String>> {
        let image = self.local.metadata.image().clone();
        let catalog = whole_archive(&self.store, &image, CATALOG_TOPIC).await?;
        Ok(untiered_needs(&image, &Queries::read(catalog.iter()).await?))
    }

    /// A topic from another cluster has that registry's schema ids in its records. Fails if one of
    /// them means another schema here, and returns a note if one is unknown.
    pub(super) async fn compare_registries(&self, source: &Source) -> Result<Option<String>> {
        let own = self.local.metadata.image().clone();
        let topic = source.topic.as_ref().filter(|_| source.cluster != own.archive_folder());
        let Some(name) = topic.map(|(_, manifest)| &manifest.topic.name) else { return Ok(None) };

        let mut used = registered_schemas(&source.store, &source.image).await?;
        used.retain(|(subject, _), _| {
            subject.strip_prefix(name).is_some_and(|s| ["-key", "-value"].contains(&s))
        });
        if used.is_empty() {
            return Ok(None);
        }
        self.flush(own.topic(wellhead_registry::TOPIC).map(|topic| topic.id).as_slice()).await?;
        let own = self.local.metadata.image().clone();
        let known = registered_schemas(&self.store, &own).await?;
        let known: BTreeMap<i64, &Value> =
            known.iter().map(|((_, id), schema)| (*id, schema)).collect();

        if let Some(((_, id), _)) =
            used.iter().find(|((_, id), s)| known.get(id).is_some_and(|k| k != s))
        {
            let reason = format!(
                "the records of {name} name their schema by the id {id}, which is another schema \
                 in this cluster's registry. Restore the cluster into a new node, and copy the \
                 rows from there"
            );
            return Err(Error::new(Code::POLICY_VIOLATION, reason));
        }
        let unknown: BTreeSet<i64> =
            used.keys().map(|(_, id)| *id).filter(|id| !known.contains_key(id)).collect();
        Ok(some_of(unknown.iter().map(i64::to_string)).map(|ids| {
            format!(
                "The records name their schemas by the ids {ids}, which this cluster's registry \
                 lacks. Import them with those ids before you register any other schema."
            )
        }))
    }
}

/// Sentences on the topics that applications need, and that a restore would create empty.
fn untiered_needs(image: &MetadataImage, queries: &Queries) -> Vec<String> {
    let untiered: Vec<&Arc<Topic>> =
        image.topics().filter(|t| image.archive(t.id).is_none() && !is_system(t)).collect();
    let names: BTreeSet<&str> = untiered.iter().map(|topic| &*topic.name).collect();

    let (mut notes, mut named) = (Vec::new(), BTreeSet::new());
    for (query, needs) in queries.needs(&names) {
        notes.extend(
            some_of(needs.iter().cloned())
                .map(|all| format!("Not tiered, but needed by {query}: {all}.")),
        );
        named.extend(needs);
    }

    let is_needed = |topic: &Topic| {
        let purposes = image.declared_purposes(topic.id).unwrap_or_default();
        let kept = [Purpose::Events, Purpose::Queue, Purpose::Table, Purpose::History];
        Role::of(&topic.name) != Role::Source
            || topic.key_partitioner().is_some()
            || kept.iter().any(|p| p.is_in(purposes))
    };
    let others = untiered.iter().filter(|t| is_needed(t)).map(|topic| topic.name.to_string());
    let others = others.filter(|name| !name.starts_with(QUERY_PREFIX) && !named.contains(name));
    notes.extend(some_of(others).map(|names| {
        format!(
            "Not tiered, but an event store, a queue, a table or an application's state: {names}."
        )
    }));
    notes
}

/// The archive of an internal topic, which has one partition.
async fn whole_archive(
    store: &Arc<Store>,
    image: &MetadataImage,
    topic: &str,
) -> Result<Option<Extent>> {
    let archive = image.topic(topic).and_then(|topic| image.archive(topic.id));
    match archive.filter(|archive| archive.partitions > 0) {
        Some(archive) => Extent::of(store, archive.id, 0, Goal::default()).await.map(Some),
        None => Ok(None),
    }
}

/// The schemas of a cluster's registry, by subject and id.
async fn registered_schemas(
    store: &Arc<Store>,
    image: &MetadataImage,
) -> Result<BTreeMap<(String, i64), Value>> {
    let mut schemas = BTreeMap::new();
    let mut visit = |_: &[u8], value: Option<&[u8]>| {
        let record: Value = serde_json::from_slice(value.unwrap_or_default()).unwrap_or_default();
        if let Some((subject, id)) = record["subject"].as_str().zip(record["id"].as_i64()) {
            schemas.insert((subject.to_owned(), id), record["schema"].clone());
        }
    };
    if let Some(extent) = whole_archive(store, image, wellhead_registry::TOPIC).await? {
        extent.for_each_record(&mut visit).await?;
    }
    Ok(schemas)
}
