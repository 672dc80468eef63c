//! `meta.properties`: a data directory's format version and its cluster, node and directory ids.

pub(crate) mod backup;

use std::collections::BTreeMap;
use std::path::Path;
use wellhead_base::env::Rng;
use wellhead_base::{Error, Result, TopicId};

/// The data format of a new standalone node. CONTRIBUTING.md explains when to raise it.
pub const DATA_FORMAT: u32 = 1;

/// Later formats are rejected.
const FORMAT_MAX: u32 = 8;

/// What a release must support to open a directory. The even formats are those of a member.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq)]
pub struct DataFormat {
    /// The node is, or is about to be, a member of a cluster.
    pub member: bool,
    pub features: StoredFeatures,
}

/// The newest kind of data that a directory may have.
#[derive(Debug, Default, Clone, Copy, PartialEq, Eq, PartialOrd, Ord)]
pub enum StoredFeatures {
    #[default]
    Logs,
    /// Formats 3 and 4: aborted records, which an earlier release would serve as committed.
    Transactions,
    /// 5 and 6: logs that continue in a bucket. Under an earlier release, consumers would skip
    /// those records.
    Tiered,
    /// 7 and 8: a catalog of stored queries that a cluster at level 6 has written.
    Catalog,
}

impl DataFormat {
    pub fn number(self) -> u32 {
        DATA_FORMAT + u32::from(self.member) + 2 * self.features as u32
    }
}

/// Kafka ignores this key. A directory without it has format 1.
pub const FORMAT_KEY: &str = "wellhead.format";

/// Kafka's versions of the file; 0 is from ZooKeeper mode.
const FILE_VERSIONS: [&str; 2] = ["0", "1"];

/// The parsed content of `meta.properties`.
#[derive(Debug, Default, Clone, PartialEq, Eq)]
pub struct DirIdentity {
    pub cluster: Option<String>,
    pub node: Option<i32>,
    pub directory: Option<TopicId>,
    /// Written by Kafka in ZooKeeper mode.
    pub from_zookeeper: bool,
    pub format: DataFormat,
}

/// The format of the data directory with these properties.
pub fn data_format(dir: &Path, meta: &BTreeMap<String, String>) -> Result<DataFormat> {
    let refused = |what: &str| {
        let dir = dir.display();
        Error::invalid_arg(format!(
            "the data directory {dir} has {what}: open it with the version of Wellhead that wrote \
             it, or a later one"
        ))
    };
    let Some(text) = meta.get(FORMAT_KEY) else { return Ok(DataFormat::default()) };
    match text.parse::<u32>() {
        Ok(n @ 1..=FORMAT_MAX) => {
            use StoredFeatures::{Catalog, Logs, Tiered, Transactions};
            let features = [Logs, Transactions, Tiered, Catalog][(n as usize - 1) / 2];
            Ok(DataFormat { member: n % 2 == 0, features })
        }
        _ => Err(refused(&format!(
            "the format {text:?}, and this version ({}) supports formats up to {FORMAT_MAX}",
            env!("CARGO_PKG_VERSION")
        ))),
    }
}

impl DirIdentity {
    /// Fails if this version or this node must not open the directory.
    pub fn read(dir: &Path, meta: &BTreeMap<String, String>, node_id: i32) -> Result<DirIdentity> {
        let format = data_format(dir, meta)?;
        let get = |key: &str| meta.get(key).filter(|v| !v.is_empty());
        let refused = |what: String| {
            Err(Error::invalid_arg(format!("the data directory {} {what}", dir.display())))
        };
        let version = get("version").map_or("0", String::as_str);
        if !FILE_VERSIONS.contains(&version) {
            return refused(format!(
                "has a meta.properties of version {version:?}, which a later Apache Kafka wrote; \
                 versions 0 and 1 are known"
            ));
        }
        let node = get("node.id").or_else(|| get("broker.id"));
        if let Some(stored) = node
            && *stored != node_id.to_string()
        {
            return refused(format!(
                "belongs to node {stored}, not to node {node_id}; set node.id={stored} or choose \
                 another directory"
            ));
        }
        // An invalid id is regenerated.
        let directory = get("directory.id").and_then(|text| TopicId::parse(text));
        let from_zookeeper = !meta.is_empty() && !meta.contains_key("node.id");
        Ok(DirIdentity {
            cluster: get("cluster.id").cloned(),
            node: node.map(|_| node_id),
            directory,
            from_zookeeper,
            format,
        })
    }

    /// The properties with missing values filled in; None if they are complete.
    pub fn complete(&self, meta: &BTreeMap<String, String>) -> Option<BTreeMap<String, String>> {
        let whole = self.cluster.is_some()
            && self.node.is_some()
            && self.directory.is_some()
            && !self.from_zookeeper;
        let mut new = meta.clone();
        let mut set =
            |key: &str, value: Option<String>| value.map(|v| new.insert(key.to_owned(), v));
        set("version", Some("1".to_owned()));
        set("cluster.id", self.cluster.clone());
        set("node.id", self.node.map(|n| n.to_string()));
        set("directory.id", self.directory.map(|d| d.to_string()));
        let format = self.format.number();
        set(FORMAT_KEY, (format != DATA_FORMAT).then(|| format.to_string()));
        (!whole || new != *meta).then_some(new)
    }
}

/// Like Kafka, avoids a leading dash, which command lines would parse as an option.
pub fn new_id(rng: &mut Rng) -> TopicId {
    loop {
        let id = TopicId::from_random(rng.bytes());
        if !id.to_string().starts_with('-') {
            return id;
        }
    }
}
