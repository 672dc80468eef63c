//! The arguments of `wellhead topic restore`, `cluster restore`, `verify` and `claim`.

use crate::global::pair;
use clap::Args;
use std::path::PathBuf;

#[derive(Args, Debug)]
pub struct TopicRestore {
    /// The topic's name in the bucket
    #[arg(value_name = "TOPIC")]
    pub name: String,
    /// Create the topic under this name
    #[arg(long = "as", value_name = "NEW")]
    pub new_name: Option<String>,
    /// The archive's id, if several topics have had this name
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    pub archive: Option<String>,
    #[command(flatten)]
    pub restore: Restore,
}

#[derive(Args, Debug)]
pub struct ClusterRestore {
    /// Create this topic empty; may be repeated
    #[arg(long, value_name = "TOPIC")]
    pub without: Vec<String>,
    /// Let the stored queries and sinks run at once; without this flag they are paused
    #[arg(long)]
    pub resume: bool,
    #[command(flatten)]
    pub restore: Restore,
}

#[derive(Args, Debug)]
pub struct Verify {
    #[command(flatten)]
    pub source: Source,
    #[command(flatten)]
    pub target: Target,
}

#[derive(Args, Debug)]
pub struct Source {
    /// The broker's connection to read [default: its wellhead.tier.connection]
    #[arg(long, value_name = "CONNECTION")]
    pub from: Option<String>,
    /// The source cluster's id, if the bucket has several
    #[arg(long, value_name = "ID", allow_hyphen_values = true)]
    pub cluster: Option<String>,
}

#[derive(Args, Debug)]
pub struct Restore {
    #[command(flatten)]
    pub source: Source,
    /// Restore what had arrived by this time, such as 2026-01-31T12:00Z
    #[arg(long, value_name = "TIME")]
    pub until: Option<String>,
    /// Replicas of each partition [default: as before, or this cluster's default if that is more,
    /// but at most one on each node]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i16).range(1..))]
    pub replication_factor: Option<i16>,
    /// Set a topic property; may be repeated
    #[arg(long = "config", short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
    pub configs: Vec<(String, String)>,
    /// Keep all records on the disks too, so that tiered storage can be turned off
    #[arg(long)]
    pub download: bool,
    /// Leave out the records of missing or damaged objects, and restore the others
    #[arg(long)]
    pub salvage: bool,
    /// Restore; without this flag the command only shows its plan
    #[arg(long)]
    pub execute: bool,
    #[command(flatten)]
    pub target: Target,
}

#[derive(Args, Debug)]
pub struct Claim {
    /// Resume the uploads; without this flag the command only shows what that means
    #[arg(long)]
    pub execute: bool,
    #[command(flatten)]
    pub target: Target,
}

#[derive(Args, Debug)]
pub struct Target {
    /// Connect to the node of this data directory, as its owner
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// With -b embedded://DIR: read the broker's properties from this file
    #[arg(long, value_name = "FILE", conflicts_with = "data")]
    pub broker_config: Option<PathBuf>,
    /// With -b embedded://DIR: set a property of the broker; may be repeated
    #[arg(long, value_name = "PROPERTY=VALUE", value_parser = pair, conflicts_with = "data")]
    pub broker_property: Vec<(String, String)>,
}
