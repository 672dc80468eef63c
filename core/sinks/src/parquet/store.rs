//! A connection to a file system or a bucket, and a sink's path within it.

use super::commit::{METADATA, ParquetTarget};
use super::file::{FileFormat, Layout, Partitioning};
use super::folder::StoreFolder;
use crate::io::Io;
use crate::policy::Policy;
use crate::relation::Relation;
use crate::target::{Connection, Destination, Environment, Target};
use std::fmt;
use std::sync::Arc;
use wellhead_base::env::Rng;
use wellhead_base::{Error, Result};
use wellhead_bucket::Store;
use wellhead_bucket::connection::{Location, is_plain_name};
use wellhead_bucket::options::Options;

const PATH_BYTES_MAX: usize = 255;

pub struct StoreConnection {
    pub store: Arc<Store>,
    pub location: Option<Location>,
    /// Where tiered storage keeps its objects.
    pub tier: Option<Location>,
}

impl Connection for StoreConnection {
    fn destination(
        &self,
        options: &mut Options<'_>,
        source: &Relation,
    ) -> Result<Arc<dyn Destination>> {
        let path = options.get("path").unwrap_or(&source.schema.topic);
        let path = path.trim_suffix('/').to_owned();
        if path.len() > PATH_BYTES_MAX || !path.split('/').all(is_plain_name) {
            return Err(Error::invalid_arg(format!(
                "'{path}' is not a valid path: set path to a relative one of up to \
                 {PATH_BYTES_MAX} letters, digits and . _ - = /, in which each name starts with a \
                 letter or digit"
            )));
        }
        if let (Some(root), Some(tier)) = (&self.location, &self.tier)
            && [&path, &format!("{path}/../{METADATA}")].iter().any(|p| root.join(p).overlaps(tier))
        {
            return Err(Error::invalid_arg(format!(
                "the path {path} overlaps the location of tiered storage \
                 (wellhead.tier.connection): choose another path or connection"
            )));
        }
        let partitioning = options.parse("partition_by", "'day' or 'hour'", Partitioning::parse)?;
        let format = FileFormat::new(source.columns()?, partitioning)?;
        Ok(Arc::new(StorePath { store: self.store.clone(), path, format }))
    }
}

struct StorePath {
    store: Arc<Store>,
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

    fn target(&self, io: Io, rng: Rng, _: &Policy, _: &Environment) -> Box<dyn Target> {
        let folder = StoreFolder::new(io, &self.store);
        Box::new(ParquetTarget::new(
            Box::new(folder),
            &self.path,
            self.format.clone(),
            Layout::V2,
            rng,
        ))
    }
}

impl fmt::Display for StorePath {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        write!(f, "path {}", self.path)
    }
}
