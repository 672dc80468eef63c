//! Commits files and their offsets atomically, with a log of manifests like Delta Lake's.
//!
//! 1. Each file is staged in the log's folder as `VERSION-RANDOM.staged`, and looked up.
//! 2. The manifest `VERSION.json` is created if it does not exist. This is the commit.
//! 3. Each file is published as `wellhead-VERSION-RANDOM.parquet`, and looked up.
//! 4. The receipt `VERSION.published` is created. Without it, recovery repeats step 3.
//!
//! Recovery needs neither the topic, which may have been compacted, nor the files that have a
//! receipt, which their users may move or delete.

mod compat;

use super::file::{DATE_FOLDER_PREFIX, FileFormat, FileWriter, Layout, Partitioning};
use super::folder::Folder;
use crate::bugs::{self, Bug};
use crate::rows::Rows;
use crate::target::{Appended, Checkpoint, Target, conflict};
use parquet::errors::ParquetError;
use serde::{Deserialize, Serialize};
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};

pub const METADATA: &str = "_wellhead";
const FILE_PREFIX: &str = "wellhead-";
/// More than one, because a listing can miss files that are created and deleted during it.
const MANIFESTS_KEPT: u64 = 3;

pub struct ParquetTarget {
    folder: Box<dyn Folder>,
    path: String,
    format: FileFormat,
    /// Until the first load, the layout for a new path.
    layout: Layout,
    rng: Rng,
    files: Option<FileWriter>,
    is_probed: bool,
}

#[derive(Serialize, Deserialize)]
struct Manifest {
    checkpoint: Checkpoint,
    /// The random part of the first file's name, from which the others count up.
    file_id: Option<u64>,
    /// The date folder of each file. Release 0.3 wrote neither these nor receipts.
    folders: Option<Vec<String>>,
    partitioning: Option<Partitioning>,
    /// As the sink spells it. Release 0.3 did not write it.
    path: Option<String>,
}

impl Manifest {
    /// The part of a file's name that is the same before and after it is published.
    fn stem(&self, index: usize) -> String {
        let id = self.file_id.unwrap_or_default().wrapping_add(index as u64);
        format!("{:012}-{id:016x}", self.checkpoint.version)
    }
}

impl ParquetTarget {
    pub fn new(
        folder: Box<dyn Folder>,
        path: &str,
        format: FileFormat,
        layout: Layout,
        rng: Rng,
    ) -> ParquetTarget {
        let path = path.to_owned();
        ParquetTarget { folder, path, format, layout, rng, files: None, is_probed: false }
    }

    fn log(&self) -> String {
        self.log_of(self.layout)
    }

    /// Some S3-compatible stores ignore `If-None-Match`, and would let a zombie commit.
    fn probe(&mut self) -> Result<()> {
        let name = format!("{}/probe", self.log_of(Layout::V1));
        let mut create = || self.folder.create(&name, Vec::new());
        if !self.is_probed && create()? && create()? {
            return Err(Error::new(
                Code::UNSUPPORTED_FEATURE,
                "the store ignores conditional writes (If-None-Match), which exactly-once output \
                 needs: use a store that supports them, such as Amazon S3 or a current MinIO. \
                 Google Cloud Storage does not",
            ));
        }
        self.is_probed = true;
        Ok(())
    }

    fn check_has_no_files(&mut self, log: &str) -> Result<()> {
        let is_output = |name: &String| {
            name.starts_with(FILE_PREFIX) && name.contains(".parquet")
                || self.format.partitioning.is_some() && name.starts_with(DATE_FOLDER_PREFIX)
        };
        if self.folder.list(&self.path)?.iter().any(is_output) {
            return Err(Error::invalid_arg(format!(
                "the path has a sink's files but not its offsets: restore the folder {log}, or \
                 delete the files to write them again"
            )));
        }
        Ok(())
    }

    /// Publishes the files of the latest manifest, and deletes what that manifest makes obsolete.
    fn finish(&mut self, manifest: &Manifest) -> Result<()> {
        let (version, log) = (manifest.checkpoint.version, self.log());
        let mut names = self.folder.list(&log)?;
        // A zombie can create a version again after its manifest was deleted, and another instance
        // can read that copy. The latest manifest is never deleted, so only it is known to be the
        // original. If ours is an original that is no longer the latest, its successor finished it.
        if latest_version(&names) != Some(version) && !bugs::on(Bug::StaleManifestTrusted) {
            return Err(conflict());
        }
        let receipt = format!("{version:012}.published");
        let unpublished = match &manifest.folders {
            _ if names.contains(&receipt) => &[][..],
            Some(folders) => folders,
            None if names.contains(&format!("{}.staged", manifest.stem(0))) => &[String::new()],
            None => &[],
        };
        for (index, folder) in unpublished.iter().enumerate() {
            self.publish(manifest, index, folder)?;
        }
        if !unpublished.is_empty() {
            self.folder.create(&format!("{log}/{receipt}"), Vec::new())?;
        }
        names.sort();
        for name in names {
            let age = |suffix| version.checked_sub(version_of(&name, suffix)?);
            if age(".staged").is_some() {
                self.folder.purge(&format!("{log}/{name}"))?;
            } else if age(".json").or(age(".published")) >= Some(MANIFESTS_KEPT) {
                self.folder.delete(&format!("{log}/{name}"))?;
            }
        }
        Ok(())
    }

    fn stage(&mut self, manifest: &mut Manifest, files: FileWriter) -> Result<()> {
        // The manifest of an attempt that timed out may still arrive, and must find its own files.
        let id = if bugs::on(Bug::StagedNameReused) { 0 } else { self.rng.next_u64() };
        manifest.file_id = Some(id);
        for (index, file) in files.finish().map_err(encoding_error)?.into_iter().enumerate() {
            let name = format!("{}/{}.staged", self.log(), manifest.stem(index));
            // If the file exists, the client has repeated this request.
            self.folder.create(&name, file.content)?;
            if !self.is_stored(&name)? {
                return Err(Error::new(Code::FS, format!("{name} is missing after its upload")));
            } else if bugs::on(Bug::PublishedBeforeCommit) {
                self.publish(manifest, index, &file.folder)?;
            }
            manifest.folders.get_or_insert_default().push(file.folder);
        }
        Ok(())
    }

    fn publish(&mut self, manifest: &Manifest, index: usize, folder: &str) -> Result<()> {
        let (version, stem, log) = (manifest.checkpoint.version, manifest.stem(index), self.log());
        let published = format!("{}/{folder}{FILE_PREFIX}{stem}.parquet", self.path);
        self.folder.publish(&format!("{log}/{stem}.staged"), &published)?;
        if self.is_stored(&published)? {
            return Ok(());
        }
        let message = format!(
            "the committed file {published} is missing: put it back, or delete {} and that \
             version's other files to write their rows again",
            manifest_name(&log, version)
        );
        Err(Error::new(Code::FS, message))
    }

    fn is_stored(&mut self, name: &str) -> Result<bool> {
        Ok(bugs::on(Bug::ResponseTrusted) || self.folder.exists(name)?)
    }
}

impl Target for ParquetTarget {
    fn load(&mut self) -> Result<Option<Checkpoint>> {
        self.files = None;
        self.probe()?;
        self.layout = self.find_layout()?;
        let log = self.log();
        let Some(version) = latest_version(&self.folder.list(&log)?) else {
            return self.check_has_no_files(&log).map(|()| None);
        };
        let name = manifest_name(&log, version);
        let manifest: Manifest = serde_json::from_slice(&self.folder.get(&name)?).map_err(|e| {
            let message = format!("{name} is corrupt ({e}): restore it, or choose another path");
            Error::new(Code::BAD_MSG, message)
        })?;
        if let Some(other) = &manifest.path
            && *other != self.path
            && other.eq_ignore_ascii_case(&self.path)
        {
            return Err(Error::invalid_arg(format!(
                "the folder belongs to the sink with the path {other}, because the file system \
                 ignores case: choose another path"
            )));
        }
        if !bugs::on(Bug::CommitNotFinished) {
            self.finish(&manifest)?;
        }
        if manifest.partitioning != self.format.partitioning {
            return Err(Error::invalid_arg(
                "the path was written with another partition_by, and readers cannot mix them: \
                 choose another path",
            ));
        }
        Ok(Some(manifest.checkpoint))
    }

    fn append(&mut self, rows: &Rows, _: &Checkpoint) -> Result<Appended> {
        let new = || FileWriter::new(self.format.clone(), self.layout);
        self.files.get_or_insert_with(new).append(rows).map_err(encoding_error)?;
        Ok(Appended::Accepted)
    }

    fn buffered_bytes(&self) -> usize {
        self.files.as_ref().map_or(0, FileWriter::memory_bytes)
    }

    fn commit(&mut self, next: &mut Checkpoint) -> Result<()> {
        let mut manifest = Manifest {
            checkpoint: next.clone(),
            file_id: None,
            folders: Some(Vec::new()),
            partitioning: self.format.partitioning,
            path: Some(self.path.clone()),
        };
        if let Some(files) = self.files.take() {
            self.stage(&mut manifest, files)?;
        }
        let name = manifest_name(&self.log(), next.version);
        if bugs::on(Bug::NoCompareAndSet) {
            self.folder.delete(&name)?;
        }
        if !self.folder.create(&name, serde_json::to_vec(&manifest).expect("plain data"))? {
            return Err(conflict());
        }
        self.finish(&manifest)
    }
}

fn manifest_name(log: &str, version: u64) -> String {
    format!("{log}/{version:012}.json")
}

fn version_of(name: &str, suffix: &str) -> Option<u64> {
    name.strip_suffix(suffix)?.split('-').next()?.parse().ok()
}

fn latest_version(names: &[String]) -> Option<u64> {
    names.iter().filter_map(|name| version_of(name, ".json")).max()
}

fn encoding_error(error: ParquetError) -> Error {
    Error::new(Code::BAD_MSG, format!("cannot encode the rows as Parquet: {error}"))
}
