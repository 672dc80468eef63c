//! The arguments of `wellhead group`.

use super::pair;
use clap::{Args, Subcommand};

#[derive(Subcommand, Debug)]
pub enum Group {
    /// List the groups
    List {
        /// Only those in this state, for example Empty or Stable
        #[arg(long, value_name = "STATE")]
        state: Vec<String>,
        /// Only those of this type
        #[arg(long = "type", value_name = "TYPE", value_parser = ["classic", "consumer", "share", "streams"])]
        types: Vec<String>,
    },
    /// Show members, offsets and lag, and a share group's in-flight, waiting and dead records
    Describe {
        #[arg(required = true, value_name = "GROUP")]
        names: Vec<String>,
    },
    /// Reset the offsets of a group without members; needs --execute to apply
    Reset(Reset),
    /// Delete groups that have no members
    Delete {
        #[arg(required = true, value_name = "GROUP")]
        names: Vec<String>,
        /// Delete only the offsets of this topic; may be repeated
        #[arg(long, value_name = "TOPIC")]
        topic: Vec<String>,
    },
    /// Show or change a group's configs; the group need not exist yet
    Config(GroupConfig),
    /// Set up a job queue: a topic, and a share group with retries, delays and dead letters
    #[command(after_long_help = include_str!("help/group-create-queue.txt"))]
    CreateQueue(CreateQueue),
    /// Return a share group's dead letters to their topics, continuing after the last redrive
    #[command(after_long_help = include_str!("help/group-redrive.txt"))]
    Redrive(Redrive),
}

#[derive(Args, Debug)]
#[command(group(clap::ArgGroup::new("to").required(true)))]
pub struct Reset {
    #[arg(value_name = "GROUP")]
    pub name: String,
    /// Only this topic, or these partitions of it; may be repeated [default: all that the group has
    /// committed]
    #[arg(long, value_name = "TOPIC[:P,P...]")]
    pub topic: Vec<String>,
    /// To the first offset of each partition
    #[arg(long, group = "to")]
    pub to_earliest: bool,
    /// To the end of each partition
    #[arg(long, group = "to")]
    pub to_latest: bool,
    /// To this offset
    #[arg(
        long,
        group = "to",
        value_name = "OFFSET",
        value_parser = clap::value_parser!(i64).range(0..)
    )]
    pub to_offset: Option<i64>,
    /// To the first record at or after a time: milliseconds or like 2026-01-31T12:00:00Z
    #[arg(long, group = "to", value_name = "TIME")]
    pub to_datetime: Option<String>,
    /// By this many records, backwards if negative
    #[arg(long, group = "to", value_name = "N")]
    pub shift_by: Option<i64>,
    /// If the group does not exist, create it as a share group [default: if it has share configs]
    #[arg(long)]
    pub share: bool,
    /// Apply the new offsets
    #[arg(long)]
    pub execute: bool,
    /// Only show what would be done (the default)
    #[arg(long, conflicts_with = "execute")]
    pub dry_run: bool,
}

#[derive(Args, Debug)]
pub struct GroupConfig {
    #[arg(value_name = "GROUP")]
    pub name: String,
    /// Set a group config; may be repeated
    #[arg(long = "config", short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
    pub configs: Vec<(String, String)>,
    /// Reset a config to its default; may be repeated
    #[arg(long, value_name = "PROPERTY")]
    pub delete_config: Vec<String>,
    /// Show the defaults too
    #[arg(long, short, conflicts_with_all = ["configs", "delete_config"])]
    pub all: bool,
}

#[derive(Args, Debug)]
pub struct CreateQueue {
    #[arg(value_name = "GROUP")]
    pub name: String,
    /// The topic of the jobs [default: the group's name]
    #[arg(long, value_name = "TOPIC")]
    pub topic: Option<String>,
    /// Partitions; an existing topic grows [default: the broker's num.partitions]
    #[arg(long, short = 'p', value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: Option<i32>,
    /// Set a group config; may be repeated
    #[arg(long = "config", short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
    pub configs: Vec<(String, String)>,
}

#[derive(Args, Debug)]
pub struct Redrive {
    #[arg(value_name = "GROUP")]
    pub name: String,
    /// Only the records that came from this topic
    #[arg(long, value_name = "TOPIC")]
    pub topic: Option<String>,
    /// Stop after this many records
    #[arg(long, value_name = "N")]
    pub max: Option<u64>,
    /// Write to this topic [default: each record's source topic]
    #[arg(long, value_name = "TOPIC")]
    pub to: Option<String>,
    /// Only count the records
    #[arg(long)]
    pub dry_run: bool,
}
