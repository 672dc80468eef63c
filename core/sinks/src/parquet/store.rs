//! A connection to a file system or a bucket, and a sink's path within it.

use super::commit::{Layout, ParquetTarget};
use super::file::{FileFormat, Partitioning};
use super::folder::{Backend, OpenStore, StoreFolder};
use crate::io::Io;
use crate::options::Options;
use crate::policy::Policy;
use crate::relation::Relation;
use crate::sink::Environment;
use crate::target::{Connection, Destination, Target};
use object_store::local::LocalFileSystem;
use object_store::path::Path;
use std::fmt;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Code, Error, Result};

const PATH_BYTES_MAX: usize = 255;

#[derive(Clone)]
pub struct Store {
    open: OpenStore,
    prefix: Path,
}

impl Store {
    pub fn folder(root: &str) -> Result<Store> {
        if !root.starts_with('/') {
            return Err(Error::invalid_arg("the url needs an absolute path: file:///PATH"));
        }
        let root = root.to_owned();
        // A missing root is not created, because it may be a volume that is not mounted.
        let open: OpenStore = Arc::new(move || match LocalFileSystem::new_with_prefix(&root) {
            Ok(store) => Ok(Backend::Local(store.with_fsync(true))),
            Err(_) => {
                Err(Error::new(Code::FS, format!("cannot open {root}: create or mount the folder")))
            }
        });
        Ok(Store { open, prefix: Path::default() })
    }

    /// `location` is `BUCKET[/PREFIX]`.
    #[cfg(feature = "s3")]
    pub fn s3(location: &str, options: &mut Options<'_>) -> Result<Store> {
        let (bucket, prefix) = location.split_once('/').unwrap_or((location, ""));
        match Path::parse(prefix) {
            Ok(prefix) if is_plain_name(bucket) => {
                Ok(Store { open: super::s3::configure(bucket, options)?, prefix })
            }
            _ => Err(Error::invalid_arg("the url must be s3://BUCKET or s3://BUCKET/PREFIX")),
        }
    }
}

impl Connection for Store {
    fn destination(
        &self,
        options: &mut Options<'_>,
        source: &Relation,
    ) -> Result<Arc<dyn Destination>> {
        let path = options.get("path").unwrap_or(&source.schema.topic);
        let path = path.strip_suffix('/').unwrap_or(path).to_owned();
        if path.len() > PATH_BYTES_MAX || !path.split('/').all(is_plain_name) {
            return Err(Error::invalid_arg(format!(
                "'{path}' is not a valid path: set path to a relative one of up to \
                 {PATH_BYTES_MAX} letters, digits and . _ - = /, in which each name starts with a \
                 letter or digit"
            )));
        }
        let partitioning = options.parse("partition_by", "'day' or 'hour'", Partitioning::parse)?;
        let format = FileFormat::new(source.columns()?, partitioning)?;
        Ok(Arc::new(StorePath { store: self.clone(), path, format }))
    }
}

struct StorePath {
    store: Store,
    path: String,
    format: FileFormat,
}

impl Destination for StorePath {
    fn default_policy(&self) -> Policy {
        // Readers convert timestamps to microseconds, and one overflow fails their whole query.
        let timestamp_max_ms = Some(9_000_000_000_000_000);
        Policy {
            timestamp_max_ms,
            commit_interval_ms: 60_000,
            commit_bytes: 128 << 20,
            ..Policy::default()
        }
    }

    fn target(&self, io: Io, rng: Rng, _: &Policy, environment: &Environment) -> Box<dyn Target> {
        let folder = StoreFolder::new(io, self.store.open.clone(), self.store.prefix.clone());
        let layout = if environment.has_older_nodes { Layout::V1 } else { Layout::V2 };
        Box::new(ParquetTarget::new(Box::new(folder), &self.path, self.format.clone(), layout, rng))
    }
}

impl fmt::Display for StorePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "path {}", self.path)
    }
}

/// Excludes `..`, escapes, and the metadata folder of another sink.
fn is_plain_name(name: &str) -> bool {
    name.starts_with(|c: char| c.is_ascii_alphanumeric())
        && name.chars().all(|c| c.is_ascii_alphanumeric() || "._-=".contains(c))
}
