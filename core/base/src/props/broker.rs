//! The properties of a broker: Kafka 4.3's names, and its defaults unless the row says otherwise.
//! `TABLE` has those that this node reads; Kafka's others (`unused`) are checked and accepted, so
//! that an existing server.properties starts, and said aloud.

pub use super::unused::TABLE as UNUSED;
use super::{Kind, Property, Side};
use crate::error::{Error, Result};

const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;
/// Kafka's bound where it has none: such a value is taken, and means the least that makes sense.
const INT_MIN: i64 = i32::MIN as i64;

const fn row(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Property {
    Property::new(Side::Broker, name, kind, default, doc)
}

pub const TABLE: &[Property] = &[
    // Who and where this node is.
    Property {
        aliases: &["broker.id"],
        ..row("node.id", Kind::Int(0, INT_MAX), "1", "This node's number in the cluster.")
    },
    row(
        "listeners",
        Kind::List,
        "",
        "Where to listen: HOST:PORT or NAME://HOST:PORT, comma-separated; none listens in process \
         only.",
    ),
    row(
        "advertised.listeners",
        Kind::List,
        "",
        "What the clients of each listener are told to connect to, NAME://HOST:PORT; by default \
         the address that they did connect to.",
    ),
    row(
        "listener.security.protocol.map",
        Kind::List,
        "",
        "What a listener speaks, NAME:PROTOCOL: PLAINTEXT, SSL, SASL_PLAINTEXT or SASL_SSL.",
    ),
    row(
        "controller.listener.names",
        Kind::List,
        "",
        "Listeners that are for controllers and are not opened.",
    ),
    row(
        "inter.broker.listener.name",
        Kind::Str,
        "",
        "Which listener brokers would use among themselves; it must be one of them.",
    ),
    row(
        "wellhead.join",
        Kind::List,
        "",
        "HOST:PORT of nodes of the cluster that this one joins, comma-separated; its directory \
         must be empty.",
    ),
    row(
        "wellhead.kafka.nodes",
        Kind::List,
        "",
        "Apache Kafka's brokers that may take part in this cluster, ID@HOST, comma-separated. \
         Connections from there are believed without the cluster's token.",
    ),
    row(
        "wellhead.kafka.controllers",
        Kind::List,
        "",
        "HOST:PORT of Apache Kafka's controllers, comma-separated: this node is a broker of their \
         cluster.",
    ),
    row(
        "wellhead.kafka.takeover",
        Kind::OneOf(&["no", "yes", "unchecked"]),
        "no",
        "Where those controllers have been stopped for good: this node goes on with the cluster's \
         metadata, and the others join it. With `unchecked` whoever is silent is taken for gone.",
    ),
    row(
        "wellhead.cluster.token",
        Kind::Secret,
        "",
        "What `wellhead cluster token` printed on a node of the cluster to join.",
    ),
    row(
        "replica.fetch.wait.max.ms",
        Kind::Int(INT_MIN, INT_MAX),
        "500",
        "A replica's request for more waits so long at its leader, in milliseconds.",
    ),
    row(
        "replica.fetch.min.bytes",
        Kind::Int(INT_MIN, INT_MAX),
        "1",
        "Bytes that end the wait of a replica's request.",
    ),
    row(
        "replica.fetch.max.bytes",
        Kind::Int(0, INT_MAX),
        "1048576",
        "Bytes of one partition in an answer to a replica.",
    ),
    row(
        "replica.fetch.response.max.bytes",
        Kind::Int(0, INT_MAX),
        "10485760",
        "Bytes of a whole answer to a replica.",
    ),
    row(
        "replica.socket.timeout.ms",
        Kind::Int(1, INT_MAX),
        "30000",
        "A leader that does not answer a replica for so long is tried anew, in milliseconds.",
    ),
    row(
        "replica.lag.time.max.ms",
        Kind::Int(1, MAX),
        "30000",
        "A replica that has not caught up for so long is out of sync, in milliseconds.",
    ),
    row(
        "broker.heartbeat.interval.ms",
        Kind::Int(INT_MIN, INT_MAX),
        "500",
        "Between a node's signs of life in a cluster, in milliseconds (Kafka: 2000).",
    ),
    row(
        "broker.session.timeout.ms",
        Kind::Int(INT_MIN, INT_MAX),
        "3000",
        "A node of a cluster that is silent for so long is taken for dead, in milliseconds (Kafka: \
         9000).",
    ),
    row(
        "wellhead.voters",
        Kind::Int(1, 9),
        "3",
        "How many nodes of a cluster vote on its metadata, if there are as many; the same on all \
         nodes. Of three any one may die, of five any two.",
    ),
    row(
        "wellhead.voter.absence.max.ms",
        Kind::Int(0, MAX),
        "600000",
        "Where a cluster has a node to spare, it votes on the metadata in place of one that is \
         away for longer, in milliseconds. Restarts of a machine take less.",
    ),
    row(
        "config.providers",
        Kind::List,
        "",
        "In a file of --config: where values like ${env:HOME} stand; there are providers for the \
         environment, files and directories.",
    ),
    row(
        "process.roles",
        Kind::ListOf(&["broker", "controller"]),
        "",
        "What Kafka's process would be; broker must be among them.",
    ),
    row(
        "broker.rack",
        Kind::Str,
        "",
        "The rack that clients are told, and that replicas are spread over.",
    ),
    row(
        "replica.selector.class",
        Kind::OneOf(&[
            "org.apache.kafka.common.replica.LeaderSelector",
            "org.apache.kafka.common.replica.RackAwareReplicaSelector",
        ]),
        "",
        "Where consumers read: from the leader, or with RackAwareReplicaSelector from a replica in \
         sync whose broker.rack is their client.rack.",
    ),
    row("log.dir", Kind::List, "", "As log.dirs, which goes before it."),
    row(
        "log.dirs",
        Kind::List,
        "",
        "The data directories; one that is given when the broker is opened goes before them.",
    ),
    row(
        "metadata.log.dir",
        Kind::Str,
        "",
        "Which of the data directories holds the metadata log; by default the first.",
    ),
    // Connections.
    row(
        "connections.max.idle.ms",
        Kind::Int(-1, MAX),
        "600000",
        "A connection without requests is closed after this long, in milliseconds; -1: never.",
    ),
    row(
        "max.connection.creation.rate",
        Kind::Int(1, INT_MAX),
        "2147483647",
        "Connections accepted in a second; those above it wait.",
    )
    .live(),
    row(
        "max.connections",
        Kind::Int(0, INT_MAX),
        "10000",
        "Connections at a time. Kafka's default has no bound; this one has.",
    )
    .live(),
    row(
        "max.connections.per.ip",
        Kind::Int(0, INT_MAX),
        "4000",
        "Connections at a time from one IPv4 address or one IPv6 network of 64 bits. Kafka's \
         default has no bound; this one has.",
    )
    .live(),
    row(
        "max.connections.per.ip.overrides",
        Kind::List,
        "",
        "Addresses (or host names) with a bound of their own in the place of \
         max.connections.per.ip: ADDRESS:NUMBER, comma-separated.",
    )
    .live(),
    row(
        "queued.max.request.bytes",
        Kind::Int(-1, MAX),
        "268435456",
        "Bytes of half-received requests over all connections. Kafka's default has no bound (-1); \
         this one has.",
    ),
    row(
        "socket.listen.backlog.size",
        Kind::Int(1, INT_MAX),
        "1024",
        "Connections that wait to be accepted.",
    ),
    row(
        "socket.receive.buffer.bytes",
        Kind::Int(-1, INT_MAX),
        "-1",
        "SO_RCVBUF of connections in bytes; -1 leaves it to the kernel, which grows it.",
    ),
    row(
        "socket.request.max.bytes",
        Kind::Int(1, INT_MAX),
        "104857600",
        "The largest request, in bytes.",
    ),
    row(
        "socket.send.buffer.bytes",
        Kind::Int(-1, INT_MAX),
        "-1",
        "SO_SNDBUF of connections in bytes; -1 leaves it to the kernel, which grows it.",
    ),
    row(
        "registry.listeners",
        Kind::List,
        "",
        "HOST:PORT where the schema registry answers over HTTP, several with commas; by default \
         nowhere. It has TLS and a login where a listener has them; http:// before it says without \
         TLS.",
    ),
    row(
        "wellhead.admin.listener",
        Kind::List,
        "",
        "HOST:PORT where /metrics (Prometheus), /healthz and /readyz are answered over HTTP; by \
         default nowhere. https:// before it encrypts.",
    ),
    row(
        "wellhead.partial.request.ms",
        Kind::Int(100, MAX),
        "30000",
        "A request once begun may rest this long, and must come at 16 KiB a second from then on, \
         in milliseconds.",
    ),
    // Who comes in. Each may stand for one listener alone: listener.name.NAME.PROPERTY.
    row(
        "ssl.keystore.location",
        Kind::Str,
        "",
        "The file with this broker's private key and certificates: PEM or PKCS#12. Read again when \
         it changes.",
    ),
    row("ssl.keystore.password", Kind::Secret, "", "The keystore's password."),
    row(
        "ssl.keystore.key",
        Kind::Secret,
        "",
        "The private key itself, as PEM, in the place of a file.",
    ),
    row(
        "ssl.keystore.certificate.chain",
        Kind::Secret,
        "",
        "The certificates that go with ssl.keystore.key, as PEM.",
    ),
    row(
        "ssl.keystore.type",
        Kind::Str,
        "JKS",
        "What kind of file it is; the file itself tells it. JKS is told how to convert it.",
    ),
    row("ssl.key.password", Kind::Secret, "", "The private key's password."),
    row(
        "ssl.truststore.location",
        Kind::Str,
        "",
        "The file with the certificates of those who sign clients' certificates: PEM or PKCS#12. \
         Read again when it changes.",
    ),
    row("ssl.truststore.password", Kind::Secret, "", "The truststore's password."),
    row(
        "ssl.truststore.certificates",
        Kind::Secret,
        "",
        "Those certificates themselves, as PEM, in the place of a file.",
    ),
    row("ssl.truststore.type", Kind::Str, "JKS", "As ssl.keystore.type."),
    row(
        "ssl.client.auth",
        Kind::OneOf(&["required", "requested", "none"]),
        "none",
        "Whether clients have to show a certificate.",
    ),
    row(
        "ssl.enabled.protocols",
        Kind::List,
        "TLSv1.2,TLSv1.3",
        "Versions of TLS; older ones are left out.",
    ),
    row(
        "ssl.cipher.suites",
        Kind::List,
        "",
        "Ciphers, under Java's or OpenSSL's names; by default all that are safe.",
    ),
    row(
        "ssl.principal.mapping.rules",
        Kind::Str,
        "DEFAULT",
        "How the subject of a client's certificate becomes the name of a user: \
         RULE:PATTERN/REPLACEMENT/[LU], comma-separated.",
    ),
    row(
        "sasl.enabled.mechanisms",
        Kind::List,
        "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN",
        "How users log in: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER, which also needs \
         sasl.oauthbearer.jwks.endpoint.url.",
    ),
    row(
        "sasl.jaas.config",
        Kind::Secret,
        "",
        "With a mechanism's name before it (listener.name.NAME.plain.sasl.jaas.config): users of \
         PLAIN as Kafka names them, user_NAME=\"PASSWORD\".",
    ),
    row(
        "sasl.oauthbearer.jwks.endpoint.url",
        Kind::Str,
        "",
        "The identity provider's keys (JWKS): their address, or file:///PATH with what it answers. \
         Read again when the file changes, or a token names a key that is new.",
    ),
    row(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Kind::Int(i64::MIN, MAX),
        "3600000",
        "How often that address is asked again, in milliseconds.",
    ),
    row("sasl.oauthbearer.expected.audience", Kind::List, "", "Tokens must be for one of these."),
    row("sasl.oauthbearer.expected.issuer", Kind::Str, "", "Tokens must be of this issuer."),
    row(
        "sasl.oauthbearer.clock.skew.seconds",
        Kind::Int(INT_MIN, INT_MAX),
        "30",
        "How far the identity provider's clock may be off, in seconds.",
    ),
    row(
        "sasl.oauthbearer.scope.claim.name",
        Kind::Str,
        "scope",
        "Where a token says what it is good for.",
    ),
    row("sasl.oauthbearer.sub.claim.name", Kind::Str, "sub", "Where a token says whose it is."),
    row(
        "connections.max.reauth.ms",
        Kind::Int(i64::MIN, MAX),
        "0",
        "A login is good for so long, in milliseconds, and is then renewed on the same connection; \
         0: for ever.",
    ),
    row(
        "connection.failed.authentication.delay.ms",
        Kind::Int(0, INT_MAX),
        "100",
        "A failed login is answered so late, in milliseconds; twice as late each time that the \
         same address fails again, up to eight times.",
    ),
    row(
        "delegation.token.secret.key",
        Kind::Secret,
        "",
        "What delegation tokens are made with, the same on all nodes. Without it they are made \
         with the cluster's secret.",
    ),
    row(
        "delegation.token.max.lifetime.ms",
        Kind::Int(1, MAX),
        "604800000",
        "The longest life of a delegation token, in milliseconds.",
    ),
    row(
        "delegation.token.expiry.time.ms",
        Kind::Int(1, MAX),
        "86400000",
        "So long it is good until it is renewed, in milliseconds.",
    ),
    row(
        "authorizer.class.name",
        Kind::OneOf(&[
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "kafka.security.authorizer.AclAuthorizer",
        ]),
        "",
        "With it nobody may do anything unless an access control entry or super.users allows it. \
         So it is from the first entry on, too.",
    ),
    row(
        "super.users",
        Kind::Str,
        "",
        "Who may do everything: User:NAME, with semicolons between them.",
    ),
    row(
        "allow.everyone.if.no.acl.found",
        Kind::Bool,
        "false",
        "Whether what no access control entry speaks of is open to everybody.",
    ),
    // Topics.
    row(
        "auto.create.topics.enable",
        Kind::Bool,
        "true",
        "Whether a topic that a client asks for is made when it does not exist.",
    ),
    row(
        "default.replication.factor",
        Kind::Int(1, 32_767),
        "1",
        "Replicas of a topic that does not say how many.",
    ),
    row("delete.topic.enable", Kind::Bool, "true", "Whether topics may be deleted."),
    row(
        "num.partitions",
        Kind::Int(1, INT_MAX),
        "1",
        "Partitions of a topic that does not say how many.",
    ),
    row(
        "wellhead.durability",
        Kind::OneOf(&["fsync", "page-cache"]),
        "fsync",
        "The default of topics that do not set wellhead.durability.",
    )
    .live(),
    row(
        "wellhead.journal.bytes",
        Kind::Int(0, 1 << 40),
        "67108864",
        "Bytes of the commit journal's two files together, once they were filled; 0: no journal, \
         each partition's files are synced by every group commit.",
    ),
    // The log: defaults of topics.
    row(
        "compression.gzip.level",
        Kind::IntOr(-1, 1, 9),
        "-1",
        "The default of topics that do not set compression.gzip.level.",
    )
    .live(),
    row(
        "compression.lz4.level",
        Kind::Int(1, 17),
        "9",
        "The default of topics that do not set compression.lz4.level.",
    )
    .live(),
    row(
        "compression.type",
        Kind::OneOf(&["uncompressed", "zstd", "lz4", "snappy", "gzip", "producer"]),
        "producer",
        "The default of topics that do not set compression.type.",
    )
    .live(),
    row(
        "compression.zstd.level",
        Kind::Int(-131_072, 22),
        "3",
        "The default of topics that do not set compression.zstd.level.",
    )
    .live(),
    row(
        "log.cleaner.backoff.ms",
        Kind::Int(0, MAX),
        "15000",
        "How often logs are checked for compaction, in milliseconds.",
    )
    .live(),
    row(
        "log.cleaner.dedupe.buffer.size",
        Kind::Int(1024, MAX),
        "134217728",
        "Memory of one compaction's map of keys, in bytes.",
    ),
    row(
        "log.cleaner.delete.retention.ms",
        Kind::Int(0, MAX),
        "86400000",
        "The default of topics that do not set delete.retention.ms.",
    )
    .live(),
    row("log.cleaner.enable", Kind::Bool, "true", "Whether logs are compacted."),
    row(
        "log.cleaner.max.compaction.lag.ms",
        Kind::Int(1, MAX),
        "9223372036854775807",
        "The default of topics that do not set max.compaction.lag.ms.",
    )
    .live(),
    row(
        "log.cleaner.io.max.bytes.per.second",
        Kind::Float(1.0, f64::MAX),
        "1.7976931348623157E308",
        "Compaction reads and writes at most so many bytes a second, over all logs.",
    )
    .live(),
    row(
        "log.cleaner.min.cleanable.ratio",
        Kind::Float(0.0, 1.0),
        "0.5",
        "The default of topics that do not set min.cleanable.dirty.ratio.",
    )
    .live(),
    row(
        "log.cleaner.min.compaction.lag.ms",
        Kind::Int(0, MAX),
        "0",
        "The default of topics that do not set min.compaction.lag.ms.",
    )
    .live(),
    row(
        "log.cleanup.policy",
        Kind::ListOf(&["delete", "compact"]),
        "delete",
        "The default of topics that do not set cleanup.policy.",
    )
    .live(),
    row(
        "log.flush.interval.messages",
        Kind::Int(1, MAX),
        "9223372036854775807",
        "The default of topics that do not set flush.messages.",
    )
    .live(),
    row(
        "log.flush.interval.ms",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The default of topics that do not set flush.ms.",
    )
    .live(),
    row(
        "log.flush.offset.checkpoint.interval.ms",
        Kind::Int(0, INT_MAX),
        "60000",
        "How often recovery points are written, in milliseconds.",
    ),
    row(
        "log.index.interval.bytes",
        Kind::Int(0, INT_MAX),
        "4096",
        "The default of topics that do not set index.interval.bytes.",
    )
    .live(),
    row(
        "log.index.size.max.bytes",
        Kind::Int(4, INT_MAX),
        "10485760",
        "The default of topics that do not set segment.index.bytes.",
    )
    .live(),
    row(
        "log.local.retention.bytes",
        Kind::Int(-2, MAX),
        "-2",
        "The default of topics that do not set local.retention.bytes.",
    )
    .live()
    .without_effect(),
    row(
        "log.local.retention.ms",
        Kind::Int(-2, MAX),
        "-2",
        "The default of topics that do not set local.retention.ms.",
    )
    .live()
    .without_effect(),
    row(
        "log.message.timestamp.after.max.ms",
        Kind::Int(0, MAX),
        "3600000",
        "The default of topics that do not set message.timestamp.after.max.ms.",
    )
    .live(),
    row(
        "log.message.timestamp.before.max.ms",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "The default of topics that do not set message.timestamp.before.max.ms.",
    )
    .live(),
    row(
        "log.message.timestamp.type",
        Kind::OneOf(&["createtime=CreateTime", "logappendtime=LogAppendTime"]),
        "CreateTime",
        "The default of topics that do not set message.timestamp.type.",
    )
    .live(),
    row(
        "log.preallocate",
        Kind::Bool,
        "false",
        "The default of topics that do not set preallocate.",
    )
    .live()
    .without_effect(),
    row(
        "log.retention.bytes",
        Kind::Int(i64::MIN, MAX),
        "-1",
        "The default of topics that do not set retention.bytes.",
    )
    .live(),
    row(
        "log.retention.check.interval.ms",
        Kind::Int(1, MAX),
        "300000",
        "How often retention is enforced, in milliseconds.",
    ),
    row(
        "log.retention.hours",
        Kind::IntOr(-1, 1, INT_MAX),
        "168",
        "The default of topics that do not set retention.ms, in hours.",
    ),
    row(
        "log.retention.minutes",
        Kind::IntOr(-1, 1, INT_MAX),
        "",
        "As log.retention.hours in minutes; goes before it.",
    ),
    row(
        "log.retention.ms",
        Kind::IntOr(-1, 1, MAX),
        "",
        "As log.retention.minutes in milliseconds; goes before it.",
    )
    .live(),
    row(
        "log.roll.hours",
        Kind::Int(1, INT_MAX),
        "168",
        "The default of topics that do not set segment.ms, in hours.",
    ),
    row(
        "log.roll.jitter.hours",
        Kind::Int(0, INT_MAX),
        "0",
        "The default of topics that do not set segment.jitter.ms, in hours.",
    ),
    row(
        "log.roll.jitter.ms",
        Kind::Int(0, MAX),
        "",
        "As log.roll.jitter.hours in milliseconds; goes before it.",
    )
    .live(),
    row("log.roll.ms", Kind::Int(1, MAX), "", "As log.roll.hours in milliseconds; goes before it.")
        .live(),
    row(
        "log.segment.bytes",
        Kind::Int(crate::limits::SEGMENT_BYTES_MIN, INT_MAX),
        "1073741824",
        "The default of topics that do not set segment.bytes.",
    )
    .live(),
    row(
        "log.segment.delete.delay.ms",
        Kind::Int(0, MAX),
        "60000",
        "The default of topics that do not set file.delete.delay.ms.",
    )
    .live()
    .without_effect(),
    row(
        "message.max.bytes",
        Kind::Int(0, INT_MAX),
        "1048588",
        "The default of topics that do not set max.message.bytes.",
    )
    .live(),
    row(
        "min.insync.replicas",
        Kind::Int(1, INT_MAX),
        "1",
        "The default of topics that do not set min.insync.replicas.",
    )
    .live(),
    row(
        "num.recovery.threads.per.data.dir",
        Kind::Int(1, 1024),
        "2",
        "Threads that recover partitions after an unclean stop.",
    )
    .live(),
    row(
        "unclean.leader.election.enable",
        Kind::Bool,
        "false",
        "The default of topics that do not set unclean.leader.election.enable.",
    )
    .live()
    .without_effect(),
    // Kafka's tool that moves partitions sets and removes these.
    row(
        "follower.replication.throttled.rate",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "Bytes a second that this node takes for its replicas in \
         follower.replication.throttled.replicas which are not in sync.",
    )
    .live(),
    row(
        "leader.replication.throttled.rate",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "Bytes a second that this node gives to replicas not in sync, for its partitions in \
         leader.replication.throttled.replicas.",
    )
    .live(),
    row(
        "replica.alter.log.dirs.io.max.bytes.per.second",
        Kind::Int(0, MAX),
        "9223372036854775807",
        "Without effect with one directory.",
    )
    .live()
    .without_effect(),
    // Producers and fetches.
    row(
        "fetch.max.bytes",
        Kind::Int(1024, INT_MAX),
        "57671680",
        "The most bytes that one fetch is answered with, apart from its first batch.",
    ),
    row(
        "max.incremental.fetch.session.cache.slots",
        Kind::Int(0, INT_MAX),
        "1000",
        "Fetch sessions kept.",
    ),
    row(
        "producer.id.expiration.check.interval.ms",
        Kind::Int(1, INT_MAX),
        "600000",
        "How often producers are checked for expiry, in milliseconds.",
    ),
    row(
        "producer.id.expiration.ms",
        Kind::Int(1, INT_MAX),
        "86400000",
        "An idempotent producer is forgotten after this long without an append, in milliseconds.",
    )
    .live(),
    // Groups.
    row(
        "group.coordinator.rebalance.protocols",
        Kind::ListOf(&["classic", "consumer", "share", "streams"]),
        "classic",
        "The group protocols that are served; classic is the one there is so far.",
    )
    .without_effect(),
    row(
        "group.initial.rebalance.delay.ms",
        Kind::Int(0, INT_MAX),
        "0",
        "How long a new group waits for more members, in milliseconds. Kafka's default is 3000; \
         here a first record does not wait.",
    ),
    row(
        "wellhead.group.gather.ms",
        Kind::Int(0, 10_000),
        "75",
        "When several clients connect at the same time, a new group waits this long after each \
         member that came, and at most four times as long, in milliseconds. A client on its own \
         never waits.",
    ),
    row(
        "group.max.session.timeout.ms",
        Kind::Int(1, INT_MAX),
        "1800000",
        "The longest session timeout that a member may ask for, in milliseconds.",
    ),
    row("group.max.size", Kind::Int(1, INT_MAX), "2147483647", "Members of one group."),
    row(
        "group.min.session.timeout.ms",
        Kind::Int(1, INT_MAX),
        "6000",
        "The shortest session timeout that a member may ask for, in milliseconds.",
    ),
    row(
        "offset.metadata.max.bytes",
        Kind::Int(0, INT_MAX),
        "4096",
        "The longest metadata of an offset commit, in bytes.",
    ),
    row(
        "offsets.commit.timeout.ms",
        Kind::Int(1, INT_MAX),
        "5000",
        "An offset commit that is not durable after this long fails, in milliseconds.",
    ),
    row(
        "offsets.load.buffer.size",
        Kind::Int(1, INT_MAX),
        "5242880",
        "Bytes read at a time while offsets and groups are loaded.",
    ),
    row(
        "offsets.retention.check.interval.ms",
        Kind::Int(1, MAX),
        "600000",
        "How often committed offsets are checked for expiry, in milliseconds.",
    ),
    row(
        "offsets.retention.minutes",
        Kind::Int(1, INT_MAX),
        "10080",
        "Committed offsets of a group without members are kept this long, in minutes.",
    ),
    row(
        "offsets.topic.compression.codec",
        Kind::Int(0, 4),
        "0",
        "The codec of the offsets topic: 0 none, 1 gzip, 2 snappy, 3 lz4, 4 zstd.",
    ),
    row(
        "offsets.topic.num.partitions",
        Kind::Int(1, INT_MAX),
        "50",
        "Partitions of the offsets topic.",
    ),
    row(
        "offsets.topic.replication.factor",
        Kind::Int(1, 32_767),
        "1",
        "Replicas of the offsets topic. Kafka's default is 3.",
    ),
    row(
        "offsets.topic.segment.bytes",
        Kind::Int(1, INT_MAX),
        "104857600",
        "Segment size of the offsets topic, in bytes.",
    ),
    // Metadata.
    row(
        "metadata.log.max.record.bytes.between.snapshots",
        Kind::Int(1, MAX),
        "20971520",
        "The metadata log is snapshotted after so many bytes.",
    ),
    row(
        "metadata.log.segment.bytes",
        Kind::Int(14, INT_MAX),
        "8388608",
        "Segment size of the metadata log, in bytes.",
    ),
];

/// What older versions of Kafka, and others that are made from it, have in their files; one that
/// ends with a dot is the beginning of a name.
const FORMER: &[&str] = &[
    "auto.include.jmx.reporter",
    "broker.id.generation.enable",
    "confluent.",
    "control.plane.listener.name",
    "controlled.shutdown.",
    "controller.quorum.",
    "inter.broker.protocol.version",
    "leader.imbalance.per.broker.percentage",
    "log.message.downconversion.enable",
    "log.message.format.version",
    "log4j.",
    "metrics.",
    "offsets.commit.required.acks",
    "password.encoder.",
    "remote.log.",
    "reserved.broker.max.id",
    "share.coordinator.",
    "group.share.",
    "group.streams.",
    "zookeeper.",
];

/// The row of `name`, whether anything here depends on it or not.
pub fn find(name: &str) -> Option<&'static Property> {
    super::find(TABLE, name).or_else(|| super::find(UNUSED, name))
}

/// What a property of server.properties is to this node.
#[derive(Debug, Clone, Copy)]
pub enum Known {
    /// Of one listener (`listener.name.NAME.PROPERTY`): read by [`of_listener`].
    Listener,
    /// A row of `TABLE` or `UNUSED`.
    Row(&'static Property),
    /// Of an older Kafka, or of a plug-in: without effect, and nobody knows which values it takes.
    Foreign,
}

/// Finds a property and checks its value; an empty one is how server.properties says "not set".
/// Refuses what nobody knows, and what would change who may connect or what they may do: starting
/// without that would not be what was asked for.
pub fn look_up(name: &str, value: &str) -> Result<Known> {
    if let Some(p) = super::find(TABLE, name) {
        if !value.is_empty() {
            p.check(value)?;
        }
        return Ok(Known::Row(p));
    }
    if let Some((_, _, property)) = of_listener(name) {
        if !value.is_empty() {
            property.check(value)?;
        }
        return Ok(Known::Listener);
    }
    let unused = super::find(UNUSED, name);
    if security_relevant(name)
        && !value.is_empty()
        && unused.is_none_or(|p| p.check(value).ok().as_deref() != Some(p.default))
    {
        return Err(Error::invalid_arg(format!(
            "\"{name}\" is not supported yet, and starting without it would not be what was asked \
             for"
        )));
    }
    if let Some(p) = unused {
        if !value.is_empty() {
            p.check(value)?;
        }
        return Ok(Known::Row(p));
    }
    let former = |f: &&str| if f.ends_with('.') { name.starts_with(*f) } else { name == *f };
    if FORMER.iter().any(former) || security_relevant(name) || plug_in(name) {
        return Ok(Known::Foreign);
    }
    Err(super::unknown(&[TABLE, UNUSED], name))
}

/// Parameters of classes that another property names.
fn plug_in(name: &str) -> bool {
    ["config.providers.", "rsm.config.", "rlmm.config."].iter().any(|p| name.starts_with(p))
}

/// What may stand for one listener alone.
fn for_one_listener(name: &str) -> bool {
    name.starts_with("ssl.") || name.starts_with("sasl.") || name == "connections.max.reauth.ms"
}

/// Takes `listener.name.NAME.[MECHANISM.]PROPERTY` apart: the listener and the mechanism in
/// capitals, and the property. None: it is another name, or of something that is not read here.
pub fn of_listener(name: &str) -> Option<(String, Option<String>, &'static Property)> {
    let (listener, rest) = name.strip_prefix("listener.name.")?.split_once('.')?;
    let row = |name: &str| super::find(TABLE, name).filter(|p| for_one_listener(p.name));
    if let Some(p) = row(rest) {
        return Some((listener.to_ascii_uppercase(), None, p));
    }
    let (mechanism, rest) = rest.split_once('.')?;
    row(rest).map(|p| (listener.to_ascii_uppercase(), Some(mechanism.to_ascii_uppercase()), p))
}

/// The same of a key or certificate, which may change while the node runs.
pub fn live_of_listener(name: &str) -> Option<(String, &'static Property)> {
    let (listener, mechanism, property) = of_listener(name)?;
    let live = ["ssl.keystore.", "ssl.key.", "ssl.truststore."]
        .iter()
        .any(|p| property.name.starts_with(p));
    (mechanism.is_none() && live).then_some((listener, property))
}

/// Whether the property would change who may connect or what they may do.
pub fn security_relevant(name: &str) -> bool {
    ["ssl.", "sasl.", "listener.name."].iter().any(|p| name.starts_with(p))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_may_have_its_own() {
        let of = |name: &str| {
            of_listener(name).map(|(l, m, p)| format!("{l} {} {}", m.unwrap_or_default(), p.name))
        };
        assert_eq!(
            of("listener.name.external.ssl.client.auth").as_deref(),
            Some("EXTERNAL  ssl.client.auth")
        );
        assert_eq!(
            of("listener.name.sasl_ssl.scram-sha-256.sasl.jaas.config").as_deref(),
            Some("SASL_SSL SCRAM-SHA-256 sasl.jaas.config")
        );
        assert_eq!(of("listener.name.x.num.partitions"), None);
        let live = |name: &str| {
            live_of_listener(name).map(|(listener, p)| format!("{listener} {}", p.name))
        };
        assert_eq!(
            live("listener.name.external.ssl.keystore.location").as_deref(),
            Some("EXTERNAL ssl.keystore.location")
        );
        assert_eq!(
            (live("listener.name.external.ssl.client.auth"), live("ssl.keystore.location")),
            (None, None)
        );
    }

    #[test]
    fn every_name_is_known_refused_or_corrected() {
        let said = |name: &str, value: &str| match look_up(name, value) {
            Ok(Known::Row(p)) => p.name.to_owned(),
            Ok(Known::Foreign) => "foreign".into(),
            Ok(Known::Listener) => "listener".into(),
            Err(e) => e.message().to_owned(),
        };
        assert_eq!(said("broker.id", "3"), "node.id");
        assert_eq!(said("num.io.threads", "8"), "num.io.threads");
        assert_eq!(said("zookeeper.connection.timeout.ms", "18000"), "foreign");
        assert_eq!(said("controlled.shutdown.enable", "false"), "controlled.shutdown.enable");
        assert_eq!(said("ssl.client.auth", "none"), "ssl.client.auth");
        assert_eq!(said("ssl.keystore.location", ""), "ssl.keystore.location");
        assert_eq!(said("listener.name.external.ssl.keystore.location", "/k"), "listener");
        assert_eq!(said("listener.name.external.ssl.engine.factory.class", ""), "foreign");
        for (name, value, part) in [
            ("num.io.threads", "0", "from 1 to"),
            ("num.io.thread", "8", "num.io.threads"),
            ("ssl.engine.factory.class", "x.Y", "not supported"),
            ("listener.name.external.ssl.engine.factory.class", "x.Y", "not supported"),
            ("listener.name.external.ssl.client.auth", "perhaps", "required"),
            ("sasl.kerberos.service.name", "kafka", "not supported"),
            ("authorizer.class.name", "com.example.Mine", "StandardAuthorizer"),
        ] {
            assert!(said(name, value).contains(part), "{name}: {}", said(name, value));
        }
    }
}
