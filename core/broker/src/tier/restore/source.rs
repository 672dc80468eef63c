//! Finds the cluster or the archive that a restore's options mean.
//!
//! A cluster that is restored under its own id gets the folder `ID.TIME`. It succeeds its source if
//! that has uploaded nothing since. A drill's source goes on uploading, so both remain candidates.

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
        if let Some(wanted) = &options.cluster {
            let is_related = |name: &String| match options.topic {
                _ if options.verify => false,
                Some(_) => cluster_of(name) == wanted,
                None => cluster_of(name) == cluster_of(wanted),
            };
            clusters.retain(|name| name == wanted || is_related(name));
        }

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
        }
        if options.topic.is_none() {
            let candidates: Vec<_> = found.iter().map(|(candidate, _)| candidate.clone()).collect();
            let chosen = current_folders(&candidates, options);
            found.retain(|(candidate, _)| chosen.contains(&candidate.cluster.as_str()));
        }
        if found.len() > 1 {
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

pub(super) fn successor_folder(cluster: &str, created_ms: i64) -> String {
    format!("{cluster}.{created_ms}")
}

fn cluster_of(folder: &str) -> &str {
    folder.split_once('.').map_or(folder, |(cluster, _)| cluster)
}

/// The folders that have the newest state of the wanted clusters, as of the wanted time.
fn current_folders<'a>(all: &'a [Candidate], options: &Options) -> Vec<&'a str> {
    // A successor, and the time at which it has replaced that folder.
    let replaced_ms = |next: &Candidate, folder: &Candidate| {
        let (cluster, created_ms) = next.cluster.split_once('.')?;
        let follows = cluster == cluster_of(&folder.cluster)
            && next.restored_from.as_ref() == Some(&folder.cluster);
        created_ms.parse::<i64>().ok().filter(|ms| follows && *ms >= folder.uploaded_ms)
    };
    let is_successor = |next| all.iter().any(|folder| replaced_ms(next, folder).is_some());
    let mut pending: Vec<&Candidate> = match &options.cluster {
        Some(wanted) if all.iter().any(|folder| folder.cluster == *wanted) => {
            all.iter().filter(|folder| folder.cluster == *wanted).collect()
        }
        // The first folder of a cluster may have been deleted.
        Some(wanted) if wanted != cluster_of(wanted) => Vec::new(),
        _ => all.iter().filter(|folder| !is_successor(folder)).collect(),
    };

    let (until_ms, mut current) = (options.until_ms.unwrap_or(i64::MAX), Vec::new());
    // Each folder has one source, so only a bucket that was tampered with exceeds this bound.
    for _ in all {
        let Some(folder) = pending.pop() else { break };
        let is_next =
            |next: &&Candidate| replaced_ms(next, folder).is_some_and(|ms| ms <= until_ms);
        let before = pending.len();
        pending.extend(all.iter().filter(is_next));
        current.extend((pending.len() == before).then_some(folder.cluster.as_str()));
    }
    current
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

#[cfg(test)]
mod tests {
    use super::*;

    fn folder(name: &str, uploaded_ms: i64, restored_from: Option<&str>) -> Candidate {
        Candidate {
            cluster: name.to_owned(),
            archive: None,
            is_deleted: false,
            partitions: 1,
            uploaded_ms,
            restored_from: restored_from.map(str::to_owned),
        }
    }

    #[test]
    fn a_restore_succeeds_its_source_and_a_drill_does_not() {
        let all = [
            folder("a", 20, None),
            folder("a.10", 15, Some("a")),
            folder("a.30", 40, Some("a")),
            folder("a.50", 60, Some("a.30")),
        ];
        let chosen = |all, cluster: Option<&str>, until_ms| {
            let cluster = cluster.map(str::to_owned);
            let mut names =
                current_folders(all, &Options { cluster, until_ms, ..Options::default() });
            names.sort_unstable();
            names
        };
        assert_eq!(chosen(&all, None, None), ["a.10", "a.50"]);
        assert_eq!(chosen(&all, Some("a"), None), ["a.50"]);
        assert_eq!(chosen(&all, Some("a.10"), None), ["a.10"]);
        assert_eq!(chosen(&all, Some("a"), Some(45)), ["a.30"]);
        assert_eq!(chosen(&all, Some("a"), Some(25)), ["a"]);
        assert_eq!(chosen(&all[2..], Some("a"), None), ["a.50"]);
        assert!(chosen(&all, Some("a.99"), None).is_empty());
    }
}
