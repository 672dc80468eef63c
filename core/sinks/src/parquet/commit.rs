//! Commits a file and its offsets atomically, with a log of manifests like Delta Lake's.
//!
//! 1. The file is staged as `_wellhead/VERSION-RANDOM.staged`, where readers ignore it.
//! 2. The manifest `_wellhead/VERSION.json` is created if it does not exist. This is the commit.
//! 3. The file is renamed to `wellhead-VERSION-RANDOM.parquet`. Recovery repeats this step.
//!
//! Recovery needs neither the topic, which may have been compacted, nor the published files, which
//! their users may move or delete.

use super::file::FileWriter;
use super::folder::Folder;
use crate::bugs::{self, Bug};
use crate::rows::Rows;
use crate::target::{Checkpoint, Target, conflict};
use arrow_schema::SchemaRef;
use serde::{Deserialize, Serialize};
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};

const METADATA: &str = "_wellhead";
const FILE_PREFIX: &str = "wellhead-";
/// More than one, because a listing can miss files that are created and deleted during it.
const MANIFESTS_KEPT: u64 = 3;

pub struct ParquetTarget {
    folder: Box<dyn Folder>,
    schema: SchemaRef,
    rng: Rng,
    file: Option<FileWriter>,
    is_probed: bool,
}

#[derive(Serialize, Deserialize)]
struct Manifest {
    checkpoint: Checkpoint,
    /// The random part of the file's name. None if the commit has no rows.
    file_id: Option<u64>,
}

impl ParquetTarget {
    pub fn new(folder: Box<dyn Folder>, schema: SchemaRef, rng: Rng) -> ParquetTarget {
        ParquetTarget { folder, schema, rng, file: None, is_probed: false }
    }

    /// Some S3-compatible stores ignore `If-None-Match`, and would let a zombie commit.
    fn probe(&mut self) -> Result<()> {
        let mut create = || self.folder.create(&format!("{METADATA}/probe"), b"probe".to_vec());
        if !self.is_probed && create()? && create()? {
            return Err(Error::new(
                Code::UNSUPPORTED_FEATURE,
                "the store ignores conditional writes (If-None-Match), which exactly-once output \
                 needs: upgrade it",
            ));
        }
        self.is_probed = true;
        Ok(())
    }

    /// Publishes the file of the latest manifest, and deletes what that manifest makes obsolete.
    fn finish(&mut self, manifest: &Manifest) -> Result<()> {
        let version = manifest.checkpoint.version;
        let mut names = self.folder.list(METADATA)?;
        // A zombie can create a version again after its manifest was deleted, and another instance
        // can read that copy. The latest manifest is never deleted, so only it is known to be the
        // original. If ours is an original that is no longer the latest, its successor finished it.
        if latest_version(&names) != Some(version) && !bugs::on(Bug::StaleManifestTrusted) {
            return Err(conflict());
        }
        if let Some(id) = manifest.file_id {
            let staged = staged_name(version, id);
            if names.contains(&staged) {
                self.publish(version, id)?;
                names.retain(|name| *name != staged);
            }
        }
        names.sort();
        for name in names {
            if version_of(&name, ".staged").is_some_and(|v| v <= version)
                || version_of(&name, ".json")
                    .is_some_and(|v| version.saturating_sub(v) >= MANIFESTS_KEPT)
            {
                self.folder.delete(&format!("{METADATA}/{name}"))?;
            }
        }
        Ok(())
    }

    fn stage(&mut self, version: u64, file: FileWriter) -> Result<u64> {
        // The manifest of an attempt that timed out may still arrive, and must find its own file.
        let id = if bugs::on(Bug::StagedNameReused) { 0 } else { self.rng.next_u64() };
        // If the file exists, the client has repeated this request.
        self.folder.create(&format!("{METADATA}/{}", staged_name(version, id)), file.finish()?)?;
        if bugs::on(Bug::PublishedBeforeCommit) {
            self.publish(version, id)?;
        }
        Ok(id)
    }

    fn publish(&mut self, version: u64, id: u64) -> Result<()> {
        let published = format!("{FILE_PREFIX}{version:012}-{id:016x}.parquet");
        self.folder.rename(&format!("{METADATA}/{}", staged_name(version, id)), &published)
    }
}

impl Target for ParquetTarget {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        self.file = None;
        self.probe()?;
        let Some(version) = latest_version(&self.folder.list(METADATA)?) else {
            if self.folder.list("")?.iter().any(|name| name.starts_with(FILE_PREFIX)) {
                return Err(Error::invalid_arg(format!(
                    "the path has a sink's files but not its offsets: restore the subfolder \
                     {METADATA}, or delete the files to write them again"
                )));
            }
            return Ok(None);
        };
        let name = manifest_name(version);
        let manifest: Manifest = serde_json::from_slice(&self.folder.get(&name)?).map_err(|e| {
            let message = format!("{name} is corrupt ({e}): restore it, or choose another path");
            Error::new(Code::BAD_MSG, message)
        })?;
        if !bugs::on(Bug::CommitNotFinished) {
            self.finish(&manifest)?;
        }
        Ok(Some(manifest.checkpoint))
    }

    fn append(&mut self, rows: &Rows) -> Result<()> {
        match &mut self.file {
            Some(file) => file.append(rows),
            None => self.file.insert(FileWriter::new(self.schema.clone())?).append(rows),
        }
    }

    fn buffered_bytes(&self) -> usize {
        self.file.as_ref().map_or(0, FileWriter::memory_bytes)
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        let file_id = self.file.take().map(|file| self.stage(next.version, file)).transpose()?;
        let manifest = Manifest { checkpoint: next.clone(), file_id };
        let name = manifest_name(next.version);
        if bugs::on(Bug::NoCompareAndSet) {
            self.folder.delete(&name)?;
        }
        if !self.folder.create(&name, serde_json::to_vec(&manifest).expect("plain data"))? {
            return Err(conflict());
        }
        self.finish(&manifest)
    }
}

fn manifest_name(version: u64) -> String {
    format!("{METADATA}/{version:012}.json")
}

fn staged_name(version: u64, id: u64) -> String {
    format!("{version:012}-{id:016x}.staged")
}

fn version_of(name: &str, suffix: &str) -> Option<u64> {
    name.strip_suffix(suffix)?.split('-').next()?.parse().ok()
}

fn latest_version(names: &[String]) -> Option<u64> {
    names.iter().filter_map(|name| version_of(name, ".json")).max()
}
