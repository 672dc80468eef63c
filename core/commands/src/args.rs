//! The command-line arguments.
//!
//! In clap, a subcommand's argument silently replaces a global one with the same field name.

mod group;
pub mod recover;
#[cfg(test)]
mod reference;
pub mod restore;
pub mod token;
pub mod txn;

pub use group::{CreateQueue, Group, GroupConfig, Redrive, Reset};

use crate::console::{ConsoleArgs, NodeConsole};
use crate::global::{Global, pair};
use clap::{Args, CommandFactory, FromArgMatches, Parser, Subcommand};
use std::path::PathBuf;

#[derive(Parser, Debug)]
#[command(
    name = "wellhead",
    version = wellhead::VERSION_AND_COMMIT,
    about = "A durable Kafka-protocol broker, with tools that also work with any Kafka cluster",
    propagate_version = true,
    max_term_width = 110,
    after_help = "Start with:\n  wellhead serve\n  echo hello | wellhead produce orders\n  \
                  wellhead consume orders -e"
)]
pub struct Cli {
    #[command(flatten)]
    pub global: Global,
    #[command(subcommand)]
    pub command: Command,
}

#[derive(Subcommand, Debug)]
pub enum Command {
    /// Run a broker until SIGINT or SIGTERM
    #[command(after_long_help = include_str!("args/help/serve.txt"))]
    Serve(Serve),
    /// Create, list, describe, change and delete topics
    Topic {
        #[command(subcommand)]
        command: Topic,
    },
    /// Write lines to a topic
    Produce(Produce),
    /// Load CSV, Excel, JSON, Parquet, Avro or log files into a topic
    #[command(after_long_help = include_str!("args/help/load.txt"))]
    Load(crate::load::Load),
    /// Read and print the records of a topic
    Consume(Consume),
    /// Manage consumer, share and streams groups, and job queues
    Group {
        #[command(subcommand)]
        command: Group,
    },
    /// List, describe and abort transactions
    Txn {
        #[command(subcommand)]
        command: txn::Txn,
    },
    /// List, describe and reset stream applications
    Streams {
        #[command(subcommand)]
        command: crate::streams::Streams,
    },
    /// Manage a cluster: join tokens, status, rebalancing, decommissioning and recovery
    Cluster {
        #[command(subcommand)]
        command: Cluster,
    },
    /// Manage users for SASL authentication
    #[command(after_long_help = include_str!("args/help/user.txt"))]
    User {
        #[command(subcommand)]
        command: UserCommand,
    },
    /// Manage ACLs on topics, groups and the cluster
    #[command(after_long_help = include_str!("args/help/acl.txt"))]
    Acl {
        #[command(subcommand)]
        command: AclCommand,
    },
    /// Diagnose this machine, a data directory, a configuration or a cluster
    Doctor(Doctor),
    /// Run SQL on a data directory or a cluster, at a prompt or from a script
    #[command(after_long_help = include_str!("args/help/shell.txt"))]
    Shell(crate::shell::Shell),
    /// Serve a web console for any Kafka cluster
    #[command(after_long_help = include_str!("args/help/console.txt"))]
    Console(ConsoleArgs),
    /// Benchmark an embedded or remote broker
    Bench {
        #[command(subcommand)]
        command: Bench,
    },
    /// Print a shell's completion script
    Completions { shell: clap_complete::Shell },
    /// Write the man pages to a directory
    #[command(hide = true)]
    Man { dir: PathBuf },
}

#[derive(Args, Debug)]
pub struct Serve {
    /// The data directory, created if missing [default: ./wellhead-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// The address to listen on; port 0 picks a free port [default: 127.0.0.1:9092]
    #[arg(long, value_name = "HOST:PORT")]
    pub listen: Option<String>,
    /// Join or form a cluster through these comma-separated nodes, with the token in WELLHEAD_TOKEN
    #[arg(long, value_name = "HOST:PORT")]
    pub join: Option<String>,
    /// Encrypt connections; a certificate is generated unless one is configured
    #[arg(long)]
    pub tls: bool,
    /// Add a host name or IP address to the generated certificate; may be repeated
    #[arg(long, value_name = "NAME", requires = "tls")]
    pub tls_name: Vec<String>,
    /// Require SASL authentication, and deny what no ACL allows; see `wellhead user add --admin`
    #[arg(long)]
    pub sasl: bool,
    /// Let other hosts connect without authentication; otherwise such a listener is refused
    #[arg(long)]
    pub allow_unauthenticated: bool,
    /// Serve /metrics, /healthz, /readyz and /restartz at this address [default: nowhere]
    #[arg(long, value_name = "HOST:PORT")]
    pub admin: Option<String>,
    /// Serve a Confluent-compatible schema registry at this address [default: nowhere]
    #[arg(long, value_name = "HOST:PORT")]
    pub registry: Option<String>,
    /// Accept JSON (POST /topics/NAME) and OTLP over HTTP at this address [default: nowhere]
    #[arg(long, value_name = "HOST:PORT")]
    pub ingest: Option<String>,
    /// Serve SQL over PostgreSQL's protocol at this address [default: nowhere]
    #[arg(long, value_name = "HOST:PORT")]
    pub postgres: Option<String>,
    #[command(flatten)]
    pub console: NodeConsole,
    /// The format of the log on standard error; WELLHEAD_LOG sets the filter (a level, or
    /// target=level,...) [default: text]
    #[arg(long, value_enum)]
    pub log_format: Option<LogFormat>,
    /// Set a broker property, named as in Kafka; may be repeated
    #[arg(short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
    pub property: Vec<(String, String)>,
    /// Read broker properties from a server.properties file; -c overrides its values
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug, Default, PartialEq, Eq)]
pub enum LogFormat {
    /// Human-readable lines
    #[default]
    Text,
    /// One JSON object per line: timestamp, level, target, fields
    Json,
}

/// Authentication as the owner of a data directory.
#[derive(Args, Debug, Clone, Default)]
pub struct OwnerArgs {
    /// Authenticate as the owner of this data directory [default: ./wellhead-data, if it exists and
    /// no credentials are given]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
}

#[derive(Subcommand, Debug)]
pub enum UserCommand {
    /// Create a user or change a password, which is read from a prompt or standard input
    Add {
        name: String,
        /// Also grant all operations on all resources
        #[arg(long)]
        admin: bool,
        #[command(flatten)]
        own: OwnerArgs,
    },
    /// List the users
    List {
        #[command(flatten)]
        own: OwnerArgs,
    },
    /// Delete a user and its ACLs
    Delete {
        name: String,
        #[command(flatten)]
        own: OwnerArgs,
    },
}

#[derive(Subcommand, Debug)]
pub enum AclCommand {
    /// Add ACLs: wellhead acl grant ann read orders group:billing
    Grant(Grant),
    /// Remove ACLs. Given only a user name, remove all ACLs of that user
    Revoke(Grant),
    /// List ACLs
    List {
        /// Only the ACLs of this user
        name: Option<String>,
        #[command(flatten)]
        own: OwnerArgs,
    },
}

#[derive(Args, Debug)]
pub struct Grant {
    /// A user name; "*" means all users
    pub name: String,
    /// read, write, create, delete, alter, describe, describe-configs, alter-configs or all
    pub operation: Option<String>,
    /// A topic (orders, or orders-* for a prefix), group:NAME, transactional-id:NAME or cluster
    pub resources: Vec<String>,
    /// A DENY rule, which overrides any ALLOW
    #[arg(long)]
    pub deny: bool,
    #[command(flatten)]
    pub own: OwnerArgs,
}

#[derive(Subcommand, Debug)]
pub enum Cluster {
    /// Print, create or rotate the token that nodes need to join a cluster
    Token(token::Token),
    /// Print the certificate of the generated CA, which clients need for TLS
    Ca {
        /// The data directory of any node
        #[arg(long, value_name = "DIR", default_value = "wellhead-data")]
        data: PathBuf,
    },
    /// Generate a CA to replace that of a cluster (docs/guides/tls.md)
    NewCa {
        /// A new directory for tls-authority.pem and tls-authority.key
        #[arg(value_name = "DIR")]
        dir: PathBuf,
    },
    /// Recover a cluster from a surviving node after a majority was lost, or from a copy
    Recover(recover::Recover),
    /// Restore a cluster and its applications from its bucket (docs/guides/restore.md)
    #[command(after_long_help = include_str!("args/help/restore.txt"))]
    Restore(restore::ClusterRestore),
    /// Read a cluster's backup in the bucket, and report what a restore would lack
    Verify(restore::Verify),
    /// Let a recovered or moved cluster write to its bucket again
    Claim(restore::Claim),
    /// Show the nodes, replication health, and the effect of one more failure
    Status {
        /// Connect to the node of this data directory, as its owner
        #[arg(long, value_name = "DIR")]
        data: Option<PathBuf>,
    },
    /// Enable the new features after all nodes are upgraded. This prevents a rollback
    Finalize {
        /// Connect to the node of this data directory, as its owner
        #[arg(long, value_name = "DIR")]
        data: Option<PathBuf>,
    },
    /// Spread replicas and leaders evenly; without --execute only the plan is shown
    Rebalance {
        /// Apply the plan
        #[arg(long)]
        execute: bool,
    },
    /// Decommission a node: move everything off it, and remove it once it is stopped
    Leave {
        /// The node id, as shown by `wellhead cluster status`
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
        node: i32,
        /// Cancel the decommissioning and keep the node
        #[arg(long)]
        cancel: bool,
        /// Hold unclean elections for the node's partitions that have no leader. Run without this
        /// first, to see what may be lost
        #[arg(long, conflicts_with = "cancel")]
        accept_data_loss: bool,
    },
}

#[derive(Args, Debug, Default)]
pub struct Doctor {
    /// The data directory to check [default: that of --config, or ./wellhead-data]
    #[arg(long, value_name = "DIR")]
    pub data: Option<PathBuf>,
    /// A server.properties file to check
    #[arg(long, value_name = "FILE")]
    pub config: Option<PathBuf>,
    /// Set a broker property, as for serve; may be repeated
    // Not `property`: that is the name of -X, which would be gone here.
    #[arg(short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
    pub broker_property: Vec<(String, String)>,
    /// Skip verifying the records, which reads the whole directory
    #[arg(long)]
    pub quick: bool,
    /// Discard the corrupt records of this partition. Without --execute, only list their offsets
    #[arg(long, value_name = "TOPIC-PARTITION", group = "repair")]
    pub skip_corrupt: Option<String>,
    /// Apply --skip-corrupt; a copy of the corrupt bytes is kept
    #[arg(long, requires = "repair")]
    pub execute: bool,
}
impl Doctor {
    /// The equivalent arguments of `serve`.
    pub fn as_serve(&self) -> Serve {
        let (data, property, config) =
            (self.data.clone(), self.broker_property.clone(), self.config.clone());
        Serve {
            data,
            listen: None,
            join: None,
            tls: false,
            tls_name: Vec::new(),
            sasl: false,
            allow_unauthenticated: false,
            admin: None,
            console: NodeConsole::default(),
            ingest: None,
            postgres: None,
            registry: None,
            log_format: None,
            property,
            config,
        }
    }
}

#[derive(Subcommand, Debug)]
pub enum Topic {
    /// Create topics
    Create {
        #[arg(required = true, value_name = "TOPIC")]
        names: Vec<String>,
        /// Partitions per topic [default: the broker's num.partitions]
        #[arg(
            long,
            short = 'p',
            value_name = "N",
            value_parser = clap::value_parser!(i32).range(1..)
        )]
        partitions: Option<i32>,
        /// Replicas of each partition [default: the broker's default.replication.factor]
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..=32_767))]
        replication_factor: Option<i32>,
        /// Set a topic property; may be repeated
        #[arg(long = "config", short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
        configs: Vec<(String, String)>,
        /// Succeed if a topic already exists
        #[arg(long)]
        if_not_exists: bool,
    },
    /// List the topics, one per line
    List {
        /// Include internal topics
        #[arg(long, short)]
        all: bool,
        /// Show partition counts and topic ids
        #[arg(long, short)]
        long: bool,
    },
    /// Show partitions, leaders, offsets and configuration
    Describe {
        /// All topics when none is named
        #[arg(value_name = "TOPIC")]
        names: Vec<String>,
    },
    /// Change a topic's configuration or raise its number of partitions
    Alter {
        #[arg(value_name = "TOPIC")]
        name: String,
        /// The new number of partitions
        #[arg(
            long,
            short = 'p',
            value_name = "N",
            value_parser = clap::value_parser!(i32).range(1..)
        )]
        partitions: Option<i32>,
        /// The new replication factor
        #[arg(long, value_name = "N", value_parser = clap::value_parser!(u16).range(1..))]
        replicas: Option<u16>,
        /// Set a topic property; may be repeated
        #[arg(long = "config", short = 'c', value_name = "PROPERTY=VALUE", value_parser = pair)]
        configs: Vec<(String, String)>,
        /// Reset a property to its default; may be repeated
        #[arg(long, value_name = "PROPERTY")]
        delete_config: Vec<String>,
    },
    /// Copy an event store to a new topic with more partitions
    #[command(after_long_help = include_str!("args/help/topic-copy.txt"))]
    Copy(TopicCopy),
    /// Delete topics and their records
    Delete {
        /// Also delete _schemas, which empties the schema registry
        #[arg(long)]
        force: bool,
        #[arg(required = true, value_name = "TOPIC")]
        names: Vec<String>,
    },
    /// Create a topic from its archive in the bucket of tiered storage (docs/guides/restore.md)
    #[command(after_long_help = include_str!("args/help/restore.txt"))]
    Restore(Box<restore::TopicRestore>),
}

#[derive(Args, Debug)]
pub struct TopicCopy {
    /// The store's topic
    pub source: String,
    /// The topic to create, or an unfinished copy
    pub target: String,
    /// The target's number of partitions
    #[arg(long, short = 'p', value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: i32,
}

#[derive(Args, Debug)]
pub struct Produce {
    /// The topic to write to
    pub topic: String,
    /// Files with one record per line; "-" or no file reads standard input
    #[arg(value_name = "FILE")]
    pub files: Vec<PathBuf>,
    /// The delimiter between key and value, for example -K : or -K '\t'
    #[arg(short = 'K', value_name = "DELIMITER")]
    pub key_delimiter: Option<String>,
    /// The key of every record
    #[arg(short = 'k', value_name = "KEY", conflicts_with = "key_delimiter")]
    pub key: Option<String>,
    /// The delimiter between records
    #[arg(short = 'D', value_name = "DELIMITER", default_value = "\\n")]
    pub delimiter: String,
    /// The partition of every record [default: chosen by key, else spread]
    #[arg(short = 'p', value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    pub partition: Option<i32>,
    /// A header of every record; without "=" its value is null; may be repeated
    #[arg(short = 'H', value_name = "NAME=VALUE")]
    pub header: Vec<String>,
    /// Compress: gzip, snappy, lz4, zstd
    #[arg(short = 'z', value_name = "CODEC")]
    pub codec: Option<String>,
    /// Empty keys and values are null (a null value deletes the key in a compacted topic)
    #[arg(short = 'Z')]
    pub null: bool,
}

#[derive(clap::ValueEnum, Clone, Copy, Debug)]
pub enum Acknowledge {
    Accept,
    Release,
    Reject,
}

#[derive(Args, Debug)]
pub struct Consume {
    /// The topics to read; with -G, a name that starts with ^ is a regular expression
    #[arg(required = true, value_name = "TOPIC")]
    pub topics: Vec<String>,
    /// The start: beginning, end, stored, an offset, -N (the last N of each partition) or s@TIME;
    /// e@TIME stops before that time. TIME is epoch milliseconds or like 2026-01-31T12:00:00Z
    /// [default: beginning; with -G: stored]
    #[arg(short = 'o', value_name = "OFFSET")]
    pub offset: Vec<String>,
    /// Exit at the end instead of waiting for more
    #[arg(short = 'e', long)]
    pub exit: bool,
    /// Exit after this many records
    #[arg(short = 'c', long, value_name = "N")]
    pub count: Option<u64>,
    /// Only this partition; may be repeated
    #[arg(short = 'p', value_name = "N", value_parser = clap::value_parser!(i32).range(0..))]
    pub partition: Vec<i32>,
    /// Only the records with this key; uses the topic's key index if it has one
    #[arg(long, value_name = "KEY", conflicts_with = "group")]
    pub key: Option<std::ffi::OsString>,
    /// How to print a record: %t topic, %p partition, %o offset, %k key, %s value, %T timestamp, %h
    /// headers, %K %S their lengths, %% percent, \n \r \t \0 \xNN [default: %s\n]
    #[arg(short = 'f', value_name = "FORMAT", conflicts_with = "json")]
    pub format: Option<String>,
    /// Print the key and this delimiter before each value
    #[arg(short = 'K', value_name = "DELIMITER", conflicts_with = "format")]
    pub key_delimiter: Option<String>,
    /// Print this between records
    #[arg(short = 'D', value_name = "DELIMITER", default_value = "\\n", conflicts_with = "format")]
    pub delimiter: String,
    /// Print NULL for null keys and values
    #[arg(short = 'Z')]
    pub null: bool,
    /// Read as a member of this group and commit what was printed
    #[arg(short = 'G', long, value_name = "GROUP", conflicts_with = "partition")]
    pub group: Option<String>,
    /// With -G, read as a share group: each record goes to one member, which acknowledges it
    #[arg(long, requires = "group", conflicts_with = "offset")]
    pub share: bool,
    /// With --share, how to acknowledge the printed records [default: accept]
    #[arg(long, requires = "share", value_name = "TYPE")]
    pub ack: Option<Acknowledge>,
    /// Print Avro, Protobuf and JSON as JSON, by the schemas of this registry [default:
    /// $WELLHEAD_REGISTRY]
    #[arg(short = 'r', long, value_name = "URL")]
    pub registry: Option<String>,
}

#[derive(Subcommand, Debug)]
pub enum Bench {
    /// Measure producer throughput
    Produce(BenchArgs),
    /// Measure consumer throughput; the topic is filled first if needed
    Consume(BenchArgs),
    /// Measure acknowledgement and end-to-end latency, one record at a time
    Latency(BenchArgs),
}

#[derive(Args, Debug, Clone)]
pub struct BenchArgs {
    /// How many records [default: 1000000; with --rate ten seconds' worth; for latency 1000]
    #[arg(long, short = 'n', value_name = "N", value_parser = clap::value_parser!(u64).range(1..))]
    pub records: Option<u64>,
    /// Produce at this rate per second, and measure latency from each record's scheduled time
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(u64).range(1..=100_000_000))]
    pub rate: Option<u64>,
    /// Bytes of a record's value
    #[arg(
        long,
        short = 's',
        value_name = "BYTES",
        default_value_t = 100,
        value_parser = clap::value_parser!(u32).range(..=100_000_000)
    )]
    pub size: u32,
    /// Partitions of a new topic
    #[arg(
        long,
        short = 'p',
        value_name = "N",
        default_value_t = 1,
        value_parser = clap::value_parser!(i32).range(1..)
    )]
    pub partitions: i32,
    /// The producer's acks setting
    #[arg(long, default_value = "all", value_parser = ["0", "1", "all"])]
    pub acks: String,
    /// Compress: none, gzip, snappy, lz4, zstd
    #[arg(short = 'z', long, value_name = "CODEC", default_value = "none")]
    pub codec: String,
    /// The durability of a new topic [default: the broker's]
    #[arg(long, value_name = "CLASS", value_parser = ["fsync", "page-cache"])]
    pub durability: Option<String>,
    /// The topic, which is kept [default: a temporary topic]
    #[arg(long, value_name = "TOPIC")]
    pub topic: Option<String>,
    /// Use an embedded broker instead of --bootstrap
    #[arg(long, conflicts_with = "bootstrap")]
    pub embedded: bool,
    /// The embedded broker's data directory [default: a temporary one, deleted afterwards]
    #[arg(long, value_name = "DIR", requires = "embedded")]
    pub data: Option<PathBuf>,
}

/// The command line. An option's value may begin with a dash, as an SQL comment or a delimiter
/// does.
pub fn command() -> clap::Command {
    fn dashes(c: clap::Command) -> clap::Command {
        let takes = |a: &clap::Arg| !a.is_positional() && a.get_action().takes_values();
        c.mut_args(|a| if takes(&a) { a.allow_hyphen_values(true) } else { a })
            .mut_subcommands(dashes)
    }
    dashes(Cli::command())
}
/// Reads a command line, program name included.
pub fn read(
    args: impl IntoIterator<Item = impl Into<std::ffi::OsString> + Clone>,
) -> Result<Cli, clap::Error> {
    let mut command = command();
    let args: Vec<_> = args.into_iter().map(Into::into).collect();
    let matches = command.try_get_matches_from_mut(&args)?;
    let mut cli = Cli::from_arg_matches(&matches).map_err(|e| e.format(&mut command))?;
    if !cli.global.property.is_empty() {
        cli.global.property = crate::global::all_properties(self::command(), &args)?;
        if let Command::Serve(serve) = &mut cli.command {
            serve.property.clone_from(&cli.global.property);
        }
    }
    Ok(cli)
}

#[cfg(test)]
mod tests {
    use super::*;

    fn parse(line: &str) -> Result<Cli, clap::Error> {
        read(line.split_whitespace())
    }

    #[test]
    fn only_a_repair_can_be_executed() {
        let error = parse("wellhead doctor --execute").unwrap_err();
        assert_eq!(error.kind(), clap::error::ErrorKind::MissingRequiredArgument);
    }

    #[test]
    fn the_definitions_are_sound() {
        command().debug_assert();
    }

    #[test]
    fn common_command_lines_are_accepted() {
        for line in [
            "wellhead serve",
            "wellhead serve --data d --listen 0.0.0.0:0 -c num.partitions=3 -c a=b --config f",
            "wellhead topic create a --partitions 3 --replication-factor 1 --config \
             retention.ms=-1 --if-not-exists",
            "wellhead topic list --bootstrap h:1",
            "wellhead --bootstrap h:1 topic list --json",
            "wellhead topic describe t --json -b h:1",
            "wellhead produce t -K : -p 3 -H a=b -H c -z lz4 -X linger.ms=5",
            "wellhead produce t file1 file2",
            "wellhead consume t -o -10",
            "wellhead consume t -o -1 -e --bootstrap 127.0.0.1:9",
            "wellhead consume t -o beginning -e -c 5 -p 0 -p 1 -f %k:%s\\n",
            "wellhead consume t -o s@1700000000000 -o e@2026-01-01",
            "wellhead consume t u -G g --json",
            "wellhead group list",
            "wellhead streams list",
            "wellhead streams describe a b",
            "wellhead streams reset a",
            "wellhead group describe g h",
            "wellhead group reset g --to-earliest --execute",
            "wellhead group reset g --topic t:0,1 --shift-by -5",
            "wellhead group delete g",
            "wellhead shell",
            "wellhead shell -b h:1 --json -f q.sql --memory-limit 1GB",
            "wellhead shell ./d -c SHOW -c DROP",
            "wellhead bench produce --embedded",
            "wellhead bench latency -n 100 --durability page-cache",
            "wellhead serve --tls --sasl --listen 0.0.0.0:9092",
            "wellhead user add ann --admin --data d",
            "wellhead acl grant ann read orders group:g -X sasl.username=a",
            "wellhead acl revoke ann",
            "wellhead acl list --json",
            "wellhead doctor --data d -c node.id=2 -X client.id=x --quick",
            "wellhead doctor --skip-corrupt t-0 --execute",
            "wellhead completions bash",
            "wellhead man d",
        ] {
            parse(line).unwrap_or_else(|e| panic!("{line}: {e}"));
        }
    }

    #[test]
    fn invalid_arguments_are_rejected() {
        for line in [
            "wellhead",
            "wellhead serv",
            "wellhead topic create",
            "wellhead topic create t --partitions 0",
            "wellhead topic create t --config nothing",
            "wellhead consume",
            "wellhead consume t -G g -p 1",
            "wellhead consume t --json -f %s",
            "wellhead group reset g",
            "wellhead group reset g --to-earliest --to-latest",
            "wellhead group reset g --to-latest --dry-run --execute",
            "wellhead bench produce --embedded --bootstrap h:1",
            "wellhead produce t -K : -k fixed",
            "wellhead shell ./d -b h:1",
            "wellhead shell -c x -f y",
        ] {
            assert!(parse(line).is_err(), "{line}");
        }
    }

    #[test]
    fn a_value_may_begin_with_a_dash() {
        fn every(c: &clap::Command, path: &str) {
            for a in
                c.get_arguments().filter(|a| !a.is_positional() && a.get_action().takes_values())
            {
                assert!(
                    a.is_allow_hyphen_values_set(),
                    "{path} {}: a value that begins with a dash is refused",
                    a.get_id()
                );
            }
            c.get_subcommands().for_each(|s| every(s, &format!("{path} {}", s.get_name())));
        }
        let mut all = command();
        all.build();
        every(&all, "wellhead");
        let Command::Shell(a) = read([
            "wellhead",
            "shell",
            "-e",
            "-- what there is\nSHOW TOPICS",
            "-e",
            "--\n",
            "--json",
        ])
        .unwrap()
        .command
        else {
            panic!("shell")
        };
        assert_eq!(a.command, ["-- what there is\nSHOW TOPICS", "--\n"]);
        let Command::Produce(a) = parse("wellhead produce t -K - -H -a=-b").unwrap().command else {
            panic!("produce")
        };
        assert_eq!(
            (a.key_delimiter.as_deref(), &a.header[..]),
            (Some("-"), &["-a=-b".to_owned()][..])
        );
    }

    #[test]
    fn a_negative_offset_is_an_offset() {
        let Command::Consume(c) = parse("wellhead consume t -o -10 -e").unwrap().command else {
            panic!("consume")
        };
        assert_eq!(c.offset, ["-10"]);
        assert!(c.exit);
    }
}
