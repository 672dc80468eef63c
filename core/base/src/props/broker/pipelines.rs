//! Broker properties for HTTP ingest, PostgreSQL's protocol and stored queries.

use super::*;

pub const ROWS: &[Property] = &[
    row(
        "wellhead.ingest.listeners",
        Kind::List,
        "",
        "HTTP addresses that accept JSON and OTLP, as HOST:PORT, comma-separated; disabled by \
         default. They use TLS and authentication if a Kafka listener does. The prefix http:// \
         disables TLS.",
    ),
    row(
        "wellhead.ingest.max.bytes",
        Kind::Int(1, 64 << 20),
        "8388608",
        "The maximum size of an HTTP ingest request's body, both before and after decompression, \
         in bytes. A JSON array may have twice that size.",
    ),
    row(
        "wellhead.postgres.listeners",
        Kind::List,
        "",
        "Addresses that serve SQL over PostgreSQL's protocol, as HOST:PORT, comma-separated; \
         disabled by default. They use TLS and authentication if a Kafka listener does. The prefix \
         PLAINTEXT:// disables TLS.",
    ),
    row(
        "wellhead.postgres.max.connections",
        Kind::Int(1, 10_000),
        "256",
        "The maximum number of connections to each PostgreSQL listener.",
    ),
    row(
        "wellhead.postgres.max.idle.ms",
        Kind::Int(1, MAX),
        "86400000",
        "A PostgreSQL connection is closed if it sends no message for this long.",
    ),
    row(
        "wellhead.postgres.memory.bytes",
        Kind::Int(0, MAX),
        "0",
        "The memory that the queries and messages of all PostgreSQL connections share, at least \
         64 MiB. With 0, it is an eighth of the machine's memory, or a twelfth of the container's.",
    ),
    row(
        "wellhead.postgres.allow.incomplete",
        Kind::Bool,
        "false",
        "Whether a result that lacks unreadable records gives a PostgreSQL client a warning \
         instead of an error. A session can change it with SET wellhead.allow_incomplete.",
    ),
    row(
        "wellhead.queries.enable",
        Kind::Bool,
        "true",
        "Whether this node runs stored queries and sinks.",
    ),
    row(
        "wellhead.queries.memory.bytes",
        Kind::Int(1 << 20, MAX),
        "67108864",
        "The memory budget of a stored query or sink that does not set its own, in bytes. \
         Unless it is set, the state of such a query also borrows the node's unused memory.",
    ),
    row(
        "wellhead.queries.node.memory.bytes",
        Kind::Int(1 << 20, MAX),
        "4294967296",
        "The maximum sum of the memory budgets of the stored queries and sinks on this node, in \
         bytes. Unless it is set, the limit is instead half of the machine's or the cgroup's \
         memory, and the node overcommits the budgets that its queries do not use.",
    ),
    row(
        "wellhead.queries.schema.registry.url",
        Kind::Secret,
        "",
        "The schema registry of stored queries, optionally with USER:PASSWORD@; by default this \
         node's own.",
    ),
];
