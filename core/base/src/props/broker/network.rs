//! Who and where a node is, its connections, and who comes in.

use super::*;

pub const ROWS: &[Property] = &[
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
        "Listeners that serve no clients. They are opened only for nodes that join through \
         controller.quorum.voters or controller.quorum.bootstrap.servers.",
    ),
    row(
        "controller.quorum.voters",
        Kind::List,
        "",
        "ID@HOST:PORT of two or more nodes: the seed list, unless wellhead.join is set. The \
         cluster chooses its voters itself.",
    ),
    row(
        "controller.quorum.bootstrap.servers",
        Kind::List,
        "",
        "HOST:PORT of two or more nodes: the seed list, unless wellhead.join or \
         controller.quorum.voters is set.",
    ),
    row(
        "inter.broker.listener.name",
        Kind::Str,
        "",
        "The listener on which nodes connect to each other; without it they try each in turn.",
    ),
    row(
        "wellhead.join",
        Kind::List,
        "",
        "The seed list: HOST:PORT of nodes of the cluster, comma-separated. An empty directory \
         joins them; if all of them are empty, they form a new cluster.",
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
        "The cluster's token, as printed by `wellhead cluster token`.",
    ),
    row(
        "wellhead.cluster.token.file",
        Kind::Str,
        "",
        "A file that holds the cluster's token; read unless wellhead.cluster.token is set.",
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
        "Kafka's roles. Every node is both broker and controller, whatever this says.",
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
    .dynamic(),
    row(
        "max.connections",
        Kind::Int(0, INT_MAX),
        "10000",
        "Connections at a time. Kafka's default has no bound; this one has.",
    )
    .dynamic(),
    row(
        "max.connections.per.ip",
        Kind::Int(0, INT_MAX),
        "4000",
        "Connections at a time from one IPv4 address or one IPv6 network of 64 bits. Kafka's \
         default has no bound; this one has.",
    )
    .dynamic(),
    row(
        "max.connections.per.ip.overrides",
        Kind::List,
        "",
        "Addresses (or host names) with a bound of their own in the place of \
         max.connections.per.ip: ADDRESS:NUMBER, comma-separated.",
    )
    .dynamic(),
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
    row(
        "sasl.oauthbearer.expected.audience",
        Kind::List,
        "",
        "Tokens must be for one of these. If unset, a token with an audience is rejected; `*` \
         accepts any.",
    ),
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
         0: until its token expires.",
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
    row(
        "wellhead.audit.log.file",
        Kind::Str,
        "",
        "The file to which authentications, denied requests and changes to users, ACLs and quotas \
         are appended as JSON lines; by default none.",
    ),
    row(
        "wellhead.auth.allow.stale.metadata",
        Kind::Bool,
        "false",
        "Whether a restarted node serves clients from its stored users and ACLs before it has \
         caught up with the cluster's metadata.",
    ),
    row(
        "wellhead.auth.close.invalid.sessions",
        Kind::Bool,
        "true",
        "Whether a connection is closed when its token expires or its user is deleted.",
    ),
];
