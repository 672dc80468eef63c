//! The definition of a sink: the options of `CREATE SINK`, validated against its connection.

use crate::change_filter::ChangeFilter;
use crate::connections::{Connections, User};
use crate::policy::{Policy, WriteMode};
use crate::relation::{Relation, TopicOffsets};
use crate::runner::RunningSink;
use crate::source::{Inspector, TopicSource};
use crate::target::{Destination, Environment};
use crate::task::Task;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_bucket::options::Options;
use wellhead_expr::calendar::DAY_MS;
use wellhead_expr::expr::parse_duration;

/// Well below PostgreSQL's limit for a parameter, and S3's for one upload.
const COMMIT_BYTES_MAX: usize = 256 << 20;

#[derive(Clone)]
pub struct Sink {
    connection: String,
    destination: Arc<dyn Destination>,
    source: Relation,
    policy: Policy,
    starts_at_end: bool,
}

impl Sink {
    /// Checks that the owner may use the connection, and validates the options. Does no I/O.
    pub fn new(
        connections: &Connections,
        owner: User<'_>,
        options: &[(String, String)],
        source: &Relation,
    ) -> Result<Sink> {
        if source.columns()?.is_empty() {
            return Err(Error::invalid_arg("a sink needs at least one column"));
        }

        let mut options = Options::new(options.iter().map(|(name, value)| (name, value)))?;
        let connection = options.require("connection")?.to_owned();
        let target = connections.get(&connection, owner)?;
        let source =
            if target.upserts() { &source.with_constant_key().with_typed_times() } else { source };
        let (destination, columns) = (target.destination(&mut options, source)?, source.columns()?);

        let default = destination.default_policy();
        // Old alerts must not page anyone.
        let prefers_end = source.from_latest || matches!(default.mode, WriteMode::Send { .. });
        let from = options.get("from").or(prefers_end.then_some("latest"));
        let policy = Policy {
            topic: source.schema.topic.clone(),
            is_table: !source.schema.is_stream,
            columns: columns.into_iter().map(|c| (c.name, c.ty.physical().to_string())).collect(),
            start: from.map(|text| parse_start(text, source)).transpose()?,
            commit_interval_ms: options
                .parse("commit_interval", "a duration from '10 ms' to '1 day'", |text| {
                    parse_duration(text).ok().filter(|ms| (10..=DAY_MS).contains(ms))
                })?
                .unwrap_or(default.commit_interval_ms),
            commit_bytes: options
                .parse("commit_bytes", &format!("from 1 to {COMMIT_BYTES_MAX}"), |text| {
                    text.parse().ok().filter(|bytes| (1..=COMMIT_BYTES_MAX).contains(bytes))
                })?
                .unwrap_or(default.commit_bytes),
            strict: options.flag("strict")?.unwrap_or(source.strict),
            ..default
        };
        options.finish()?;

        let starts_at_end = from == Some("latest");
        let mut source = source.clone();
        if policy.strict {
            source.schema.format = source.schema.format.without_outliers();
        }
        Ok(Sink { connection, destination, source, policy, starts_at_end })
    }

    /// Applies the statements SKIP and REPLAY.
    pub fn with_recovery(mut self, skipped: &[String], replay_token: u64) -> Sink {
        (self.policy.skipped, self.policy.replay_token) = (skipped.to_vec(), replay_token);
        self
    }

    /// Whether the sink needs [`crate::RelationDetails::end`].
    pub fn starts_at_end(&self) -> bool {
        self.starts_at_end
    }

    /// False for a webhook.
    pub fn stores_rows(&self) -> bool {
        !matches!(self.policy.mode, WriteMode::Send { .. })
    }

    /// Where the sink writes, without secrets. Sinks with equal destinations fence each other.
    pub fn destination(&self) -> String {
        format!("connection {}, {}", self.connection, self.destination)
    }

    /// The connection and table that the sink keeps equal to its source, if that is a table.
    pub fn mirror(&self) -> Option<(&str, &str)> {
        Some((&*self.connection, self.destination.table().filter(|_| self.policy.is_table)?))
    }

    /// Starts the sink's thread.
    pub fn start(
        &self,
        name: &str,
        environment: Environment,
        inspector: Box<dyn Inspector>,
    ) -> Result<RunningSink> {
        // A commit holds up to three copies of its rows, and the consumer two fetches.
        let Environment { client, memory_bytes, .. } = &environment;
        let buffer_bytes_max = memory_bytes / 4;
        let policy = Policy {
            name: name.to_owned(),
            commit_bytes: self.policy.commit_bytes.min(buffer_bytes_max),
            buffer_bytes_max,
            source_version: environment.source_version.filter(|_| self.stores_rows()),
            ..self.policy.clone()
        };
        let mut source = TopicSource::new(&self.source, client, inspector, memory_bytes / 8)?;
        source.decoder.timestamp_max_ms = policy.timestamp_max_ms;
        source.decoder.hashes_records = !self.stores_rows();
        let sends_table = policy.is_table && matches!(policy.mode, WriteMode::Send { .. });
        let filter =
            sends_table.then(|| ChangeFilter::new(&self.source, memory_bytes / 2)).transpose()?;
        let destination = self.destination.clone();
        RunningSink::spawn(name, move |io, mut rng| {
            let writer = rng.next_u64();
            let target = destination.target(io, rng, &policy, &environment);
            Task::new(Box::new(source), target, policy, writer).with_filter(filter)
        })
    }
}

fn parse_start(text: &str, source: &Relation) -> Result<TopicOffsets> {
    let position = |item: &str| {
        let (partition, offset) = item.trim().split_once('@')?;
        Some((partition.parse().ok()?, offset.parse().ok()?)).filter(|(p, o)| *p >= 0 && *o >= 0)
    };
    match (text, text.split(',').map(position).collect()) {
        ("earliest", _) => Ok(TopicOffsets::default()),
        ("latest", _) => Ok(source.details.end.clone().unwrap_or_default()),
        (_, Some(offsets)) => Ok(TopicOffsets { topic_id: None, offsets }),
        (_, None) => Err(Error::invalid_arg(format!(
            "the option from must be 'earliest', 'latest' or partitions with offsets such as \
             '0@120, 1@95', not '{text}'"
        ))),
    }
}
