//! Deletes old manifests and unlisted objects, once no restore point needs them.
//!
//! A point names one manifest of each partition, which is *pinned*. An object stays until the
//! oldest pinned manifest no longer lists it, so a rewrite or a purge cannot spoil the point.

use super::{Writer, WriterSettings};
use crate::manifest::{Manifest, ObjectId};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::Result;

/// The manifests that restore points may name. The default has none.
#[derive(Debug, Default)]
pub struct Pins {
    numbers: BTreeSet<u64>,
    /// No point has been completed in this leader epoch, so any earlier manifest may be pinned.
    is_inherited: bool,
}

#[derive(Default)]
pub(super) struct Garbage {
    /// Each with the number of a manifest that does not list it.
    objects: BTreeMap<ObjectId, u64>,
    /// The manifests before the previous one, as of the last commit.
    manifests: Vec<u64>,
    /// The number of this writer's first manifest.
    first_own: Option<u64>,
}

impl Pins {
    /// Those of a new leader.
    pub fn inherited() -> Pins {
        Pins { numbers: BTreeSet::new(), is_inherited: true }
    }

    /// A point is about to name this manifest.
    pub fn add(&mut self, number: u64) {
        self.numbers.insert(number);
    }

    /// The newest point names this manifest.
    pub fn release_before(&mut self, number: u64) {
        self.numbers.retain(|pinned| *pinned >= number);
        self.is_inherited = false;
    }

    fn oldest(&self) -> u64 {
        if self.is_inherited { 0 } else { self.numbers.first().copied().unwrap_or(u64::MAX) }
    }
}

impl Garbage {
    pub fn has_objects(&self) -> bool {
        !self.objects.is_empty()
    }
}

impl Writer {
    /// Deletes what no pinned manifest needs.
    pub async fn collect_garbage(&mut self) -> Result<()> {
        // The next commit repeats a failed deletion, and the store reports it.
        let _ = self.delete_old_manifests().await;

        let oldest = self.pins.lock().oldest();
        let due = self.garbage.objects.iter().filter(|(_, unlisted_by)| **unlisted_by <= oldest);
        let names = due.map(|(object, _)| object.to_string()).collect();
        let (store, folder) = (&self.archive.store, self.archive.data_folder());
        // An erasure cannot find the objects that merges have replaced, so they leave no version.
        if self.log.config().key_placement.is_some() {
            store.purge(&folder, names).await?;
        } else {
            store.delete(&folder, names).await?;
        }
        self.garbage.objects.retain(|_, unlisted_by| *unlisted_by > oldest);
        Ok(())
    }

    /// Makes the next [`Self::sweep`] list the objects.
    pub fn request_sweep(&mut self) {
        self.needs_sweep = true;
    }

    /// Compares the objects with the manifest, if they may differ. Objects for later manifests
    /// stay, since a successor may be about to list them. Lost ones await [`Self::repair`].
    pub async fn sweep(&mut self, settings: &WriterSettings) -> Result<()> {
        if !self.needs_sweep {
            return Ok(());
        }
        let mut current = self.claim(settings).await?;
        let mut unlisted = self.archive.list_objects().await?;
        if unlisted.iter().any(|object| object.manifest == current.number + 1) {
            // They remain from a failed upload, and an idle partition would never take that number.
            current = self.commit(Manifest::clone(&current), settings).await?;
            unlisted = self.archive.list_objects().await?;
        }

        let (mut lost, mut has_lost_page) = (BTreeSet::new(), false);
        for entry in &current.entries {
            let mut listed = vec![entry.clone()];
            if entry.is_page {
                match self.archive.try_get_page(entry).await? {
                    Ok(chunks) => listed.extend(chunks),
                    Err(_) => {
                        lost.insert(entry.offsets.start);
                        has_lost_page = true;
                    }
                }
            }
            lost.extend(
                listed.iter().filter(|e| !unlisted.remove(&e.object)).map(|e| e.offsets.start),
            );
        }
        // Someone may have put an object back.
        self.losses.retain(|end, _| *end > current.start);
        lost.extend(self.losses.keys().map(|end| end - 1));
        self.suspects.extend(lost);

        // The chunks of a lost page are needed again if it is put back.
        unlisted.retain(|object| {
            !has_lost_page
                && object.manifest <= current.number
                && !current.kept.iter().any(|kept| kept.contains(&object.manifest))
        });
        self.needs_sweep = has_lost_page;
        self.discard(unlisted.into_iter().collect(), current.number).await
    }

    /// Manifest `number` does not list these objects.
    pub(super) async fn discard(&mut self, objects: Vec<ObjectId>, number: u64) -> Result<()> {
        for object in objects {
            self.garbage.objects.entry(object).or_insert(number);
        }
        self.collect_garbage().await
    }

    /// `earlier` are the manifests that exist beside the one that was just committed.
    pub(super) fn note_manifests(&mut self, mut earlier: Vec<u64>, committed: u64) {
        // The previous one stays, so that a concurrent listing finds at least one.
        earlier.pop();
        self.garbage.manifests = earlier;
        self.garbage.first_own.get_or_insert(committed);
    }

    pub(super) async fn delete_old_manifests(&mut self) -> Result<()> {
        let (pinned, due): (Vec<u64>, Vec<u64>) = {
            let (pins, first_own) = (self.pins.lock(), self.garbage.first_own);
            self.garbage.manifests.iter().partition(|number| {
                pins.numbers.contains(number) || pins.is_inherited && Some(**number) < first_own
            })
        };
        self.archive.delete_manifests(&due).await?;
        self.garbage.manifests = pinned;
        Ok(())
    }
}
