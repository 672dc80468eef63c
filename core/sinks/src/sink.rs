//! The definition of a sink: the options of `CREATE SINK`, validated against its connection.

use crate::connections::{Connections, User};
use crate::options::Options;
use crate::runner::RunningSink;
use crate::source::TopicSource;
use crate::target::{Destination, Policy};
use crate::task::Task;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::calendar::DAY_MS;
use wellhead_expr::expr::parse_duration;
use wellhead_formats::format::SourceSchema;

/// Well below PostgreSQL's limit for a parameter, and S3's for one upload.
const COMMIT_BYTES_MAX: usize = 256 << 20;

#[derive(Clone)]
pub struct Sink {
    connection: String,
    destination: Arc<dyn Destination>,
    source: SourceSchema,
    policy: Policy,
}

impl Sink {
    /// Checks that the owner may use the connection, and validates the options. Does no I/O.
    pub fn new(
        connections: &Connections,
        owner: User<'_>,
        options: &[(String, String)],
        source: &SourceSchema,
    ) -> Result<Sink> {
        if source.key.is_empty() && source.fields.is_empty() {
            return Err(Error::invalid_arg("a sink needs at least one column"));
        }
        let mut options = Options::new(options.iter().map(|(name, value)| (name, value)))?;
        let connection = options.require("connection")?.to_owned();
        let destination = connections.get(&connection, owner)?.destination(&mut options, source)?;
        let default = destination.default_policy();
        let policy = Policy {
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
            strict: options
                .parse("strict", "true or false", |text| text.to_ascii_lowercase().parse().ok())?
                .unwrap_or(default.strict),
        };
        options.finish()?;
        Ok(Sink { connection, destination, source: source.clone(), policy })
    }

    /// Where the sink writes, without secrets. Sinks with equal destinations fence each other.
    pub fn destination(&self) -> String {
        format!("connection {}, {}", self.connection, self.destination)
    }

    /// Starts the sink's thread, which reads the topic with the `client` properties.
    pub fn start(
        &self,
        name: &str,
        client: &[(String, String)],
        memory_bytes: usize,
    ) -> Result<RunningSink> {
        // A commit holds up to three copies of its rows, and the consumer two fetches.
        let commit_bytes = self.policy.commit_bytes.min(memory_bytes / 4);
        let policy = Policy { commit_bytes, ..self.policy };
        let source = TopicSource::new(&self.source, client, memory_bytes / 8)?;
        let (topic, destination) = (self.source.topic.clone(), self.destination.clone());
        RunningSink::spawn(name, move |io, mut rng| {
            let writer = rng.next_u64();
            Task::new(topic, Box::new(source), destination.target(io, rng, policy), policy, writer)
        })
    }
}
