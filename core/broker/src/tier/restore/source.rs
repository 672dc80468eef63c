//! Finds the cluster or the archive that a restore's options mean.

use super::super::Tier;
use super::backup;
use super::protocol::{Candidate, Options};
use futures_util::stream::{self, StreamExt};
use std::sync::Arc;
use wellhead_base::{Error, Result, TopicId};
use wellhead_state::image::MetadataImage;
use wellhead_tier::restore::{Points, Snapshots};
use wellhead_tier::{Archive, Manifest, Store};

const CONCURRENT_ARCHIVES: usize = 16;

pub(super) struct Source {
    pub cluster: String,
    pub store: Arc<Store>,
    /// Empty if a topic is restored, and its cluster has no readable snapshot.
    pub image: MetadataImage,
    /// The archive of the one topic that is restored, with the manifest that describes it.
    pub topic: Option<(TopicId, Arc<Manifest>)>,
    /// What could not be read during the search.
    pub problems: Vec<String>,
}

impl Tier {
    /// The only source that matches, or else a list of them.
    pub(super) async fn find_source(
        &self,
        options: &Options,
    ) -> Result<Result<Source, Vec<Candidate>>> {
        let open = |name| wellhead_bucket::open(&self.local.config.connections, name);
        let bucket = options.connection.as_deref().map(open).transpose()?;
        let mut clusters = self.store.sibling(bucket.clone(), "").names().await?;
        clusters.retain(|name| options.cluster.as_ref().is_none_or(|wanted| name == wanted));

        let (mut found, mut problems) = (Vec::new(), Vec::new());
        for cluster in clusters {
            let store = self.store.sibling(bucket.clone(), &cluster);
            let archives = match &options.topic {
                Some(name) => self.find_archives(&store, name, options, &mut problems).await,
                None => vec![None],
            };
            if archives.is_empty() {
                continue;
            }

            let snapshot = self.read_snapshot(&store, options.salvage, &mut problems).await;
            let snapshot = snapshot.unwrap_or_else(|error| {
                problems.push(error.message().to_owned());
                None
            });
            let (image, snapshot_ms) = snapshot.unwrap_or_else(|| (self.empty_image(), 0));

            for topic in archives {
                let (cluster, store, image) = (cluster.clone(), store.clone(), image.clone());
                // The target of an interrupted restore is not a source.
                if topic.is_some() || image.topics().len() > 0 {
                    let source = Source { cluster, store, image, topic, problems: Vec::new() };
                    found.push((self.describe_source(&source, snapshot_ms), source));
                }
            }
        }

        if found.len() > 1 {
            // A cluster can run for months without a change of its metadata.
            for (candidate, source) in found.iter_mut().filter(|(_, s)| s.topic.is_none()) {
                let points = Points::list(&source.store).await.ok();
                candidate.uploaded_ms =
                    candidate.uploaded_ms.max(points.and_then(|p| p.newest_ms()).unwrap_or(0));
            }
            found.sort_by_key(|(candidate, _)| candidate.uploaded_ms);
            return Ok(Err(found.into_iter().map(|(candidate, _)| candidate).collect()));
        }
        match found.pop() {
            Some((_, source)) => Ok(Ok(Source { problems, ..source })),
            None => Err(not_found(options, &problems)),
        }
    }

    async fn find_archives(
        &self,
        store: &Arc<Store>,
        name: &str,
        options: &Options,
        problems: &mut Vec<String>,
    ) -> Vec<Option<(TopicId, Arc<Manifest>)>> {
        let mut folders = store.names().await.unwrap_or_else(|error| {
            problems.push(error.message().to_owned());
            Vec::new()
        });
        folders.retain(|folder| options.archive.as_ref().is_none_or(|wanted| folder == wanted));
        let mut ids: Vec<TopicId> = folders.iter().filter_map(|f| TopicId::parse(f)).collect();
        {
            let image = self.local.metadata.image();
            let abandoned = image.deleted_archives().filter(|a| a.is_abandoned()).map(|a| a.id);
            let partial: Vec<TopicId> = abandoned.chain(image.unfinished_archives()).collect();
            ids.retain(|id| !partial.contains(id));
        }
        let mut reads = Vec::new();
        for id in ids {
            reads.push(async move { (id, Archive::find(store, id).await) });
        }
        let (mut reads, mut found) =
            (stream::iter(reads).buffered(CONCURRENT_ARCHIVES), Vec::new());
        while let Some((id, manifest)) = reads.next().await {
            match manifest {
                Ok(Some(manifest)) if manifest.topic.name == name => {
                    found.push(Some((id, manifest)));
                }
                Ok(_) => {}
                Err(error) => problems.push(error.message().to_owned()),
            }
        }
        found
    }

    /// The image in a cluster's folder, and the time of its upload. With `salvages`, the previous
    /// snapshot replaces a damaged one.
    async fn read_snapshot(
        &self,
        store: &Store,
        salvages: bool,
        problems: &mut Vec<String>,
    ) -> Result<Option<(MetadataImage, i64)>> {
        let snapshots = Snapshots::list(store).await?;
        let snapshot = match snapshots.read(backup::decode).await {
            Err(error) if salvages => {
                let previous = snapshots.without_current().read(backup::decode).await?;
                let previous = previous.ok_or_else(|| error.clone())?;
                problems.push(format!(
                    "{}. The previous metadata is used, without the last change",
                    error.message()
                ));
                Some(previous)
            }
            read => read?,
        };
        let Some(snapshot) = snapshot else { return Ok(None) };

        let mut image = self.empty_image();
        let replayed = snapshot.records.iter().try_for_each(|record| image.replay(record));
        replayed.map_err(|e| Error::invalid_arg(format!("a metadata snapshot is invalid: {e}")))?;
        Ok(Some((image, snapshot.uploaded_ms)))
    }

    fn empty_image(&self) -> MetadataImage {
        MetadataImage::new(self.local.metadata.image().settings().clone())
    }

    fn describe_source(&self, source: &Source, snapshot_ms: i64) -> Candidate {
        let (cluster, own) = (source.cluster.clone(), self.local.metadata.image());
        let restored_from = source.image.controller_state(backup::RESTORED_FROM).map(str::to_owned);
        let Some((id, manifest)) = &source.topic else {
            let (partitions, uploaded_ms) = (source.image.partition_count(), snapshot_ms);
            return Candidate {
                cluster,
                archive: None,
                is_deleted: false,
                partitions,
                uploaded_ms,
                restored_from,
            };
        };
        let is_own = cluster == own.archive_folder();
        let image = if is_own { &own } else { &source.image };
        let is_live = image.archives().any(|(t, a)| a.id == *id && image.topic_by_id(t).is_some());
        Candidate {
            cluster,
            archive: Some(id.to_string()),
            is_deleted: !is_live && (is_own || snapshot_ms > 0),
            partitions: manifest.topic.partitions,
            uploaded_ms: manifest.committed_ms,
            restored_from,
        }
    }
}

fn not_found(options: &Options, problems: &[String]) -> Error {
    let mut message = match &options.topic {
        Some(name) => format!("the bucket has no archive of a topic {name}"),
        None => "the bucket has no metadata of a cluster with topics".to_owned(),
    };
    if options.cluster.is_some() || options.archive.is_some() {
        message.push_str(" that matches the given id");
    }
    match problems.first() {
        Some(problem) => message = format!("{message} that can be read: {problem}"),
        None => message.push_str(". Check the url of the connection, or name another with --from"),
    }
    Error::invalid_arg(message)
}
