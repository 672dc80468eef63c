//! Broker properties for cluster membership, connections and security.

use super::*;

pub const ROWS: &[Property] = &[
    // Identity, listeners and cluster membership.
    Property {
        aliases: &["broker.id"],
        ..row("node.id", Kind::Int(0, INT_MAX), "1", "The id of this node in the cluster.")
    },
    row(
        "listeners",
        Kind::List,
        "",
        "Addresses to listen on: HOST:PORT or NAME://HOST:PORT, comma-separated. If empty, \
         only in-process clients can connect.",
    ),
    row(
        "advertised.listeners",
        Kind::List,
        "",
        "The address that each listener advertises to clients, as NAME://HOST:PORT. Defaults \
         to the address that the client connected to.",
    ),
    row(
        "listener.security.protocol.map",
        Kind::List,
        "",
        "The security protocol of each listener, as NAME:PROTOCOL: PLAINTEXT, SSL, \
         SASL_PLAINTEXT or SASL_SSL.",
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
        "Apache Kafka brokers that may join this cluster, as ID@HOST, comma-separated. \
         Connections from these hosts are trusted without the cluster token.",
    ),
    row(
        "wellhead.kafka.controllers",
        Kind::List,
        "",
        "HOST:PORT of Apache Kafka controllers, comma-separated. This node joins their \
         cluster as a broker.",
    ),
    row(
        "wellhead.kafka.takeover",
        Kind::OneOf(&["no", "yes", "unchecked"]),
        "no",
        "Take over the cluster's metadata after Apache Kafka's controllers were stopped \
         permanently; the other nodes then join this one. With `unchecked`, unresponsive \
         nodes are assumed to be gone.",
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
        "The longest time that a follower's fetch waits for data at the leader, in milliseconds.",
    ),
    row(
        "replica.fetch.min.bytes",
        Kind::Int(INT_MIN, INT_MAX),
        "1",
        "The amount of data that a follower's fetch waits for, in bytes.",
    ),
    row(
        "replica.fetch.max.bytes",
        Kind::Int(0, INT_MAX),
        "1048576",
        "The maximum bytes per partition in a follower's fetch.",
    ),
    row(
        "replica.fetch.response.max.bytes",
        Kind::Int(0, INT_MAX),
        "10485760",
        "The maximum size of a fetch response to a follower, in bytes.",
    ),
    row(
        "replica.socket.timeout.ms",
        Kind::Int(1, INT_MAX),
        "30000",
        "The timeout of a follower's requests to the leader, in milliseconds.",
    ),
    row(
        "replica.lag.time.max.ms",
        Kind::Int(1, MAX),
        "30000",
        "A follower that has not caught up for this long is removed from the ISR, in milliseconds.",
    ),
    row(
        "broker.heartbeat.interval.ms",
        Kind::Int(INT_MIN, INT_MAX),
        "500",
        "The interval between a node's heartbeats to the controller, in milliseconds (Kafka: \
         2000).",
    ),
    row(
        "broker.session.timeout.ms",
        Kind::Int(INT_MIN, INT_MAX),
        "3000",
        "The controller fences a node after this long without a heartbeat, in milliseconds \
         (Kafka: 9000).",
    ),
    row(
        "wellhead.voters",
        Kind::Int(1, 9),
        "3",
        "The number of voters in the metadata quorum, if there are enough nodes. Set the same \
         value on all nodes. Three voters tolerate one failure, and five tolerate two.",
    ),
    row(
        "wellhead.voter.absence.max.ms",
        Kind::Int(0, MAX),
        "600000",
        "A voter that is down for this long is replaced by a spare node, in milliseconds. It \
         should exceed the time of a reboot.",
    ),
    row(
        "config.providers",
        Kind::List,
        "",
        "Providers that resolve placeholders such as ${env:HOME} in a --config file. The \
         environment, file and directory providers are supported.",
    ),
    row(
        "process.roles",
        Kind::ListOf(&["broker", "controller"]),
        "",
        "Kafka's process roles. Every node is both broker and controller, regardless of this \
         value.",
    ),
    row(
        "broker.rack",
        Kind::Str,
        "",
        "The rack of this node, for replica placement and rack-aware clients.",
    ),
    row(
        "replica.selector.class",
        Kind::OneOf(&[
            "org.apache.kafka.common.replica.LeaderSelector",
            "org.apache.kafka.common.replica.RackAwareReplicaSelector",
        ]),
        "",
        "Selects the replica that consumers fetch from: the leader or, with \
         RackAwareReplicaSelector, an in-sync replica whose broker.rack equals their \
         client.rack.",
    ),
    row("log.dir", Kind::List, "", "The data directory, if log.dirs is not set."),
    row(
        "log.dirs",
        Kind::List,
        "",
        "The data directories. A directory passed when the broker is opened takes precedence.",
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
        "The maximum number of connections accepted per second. Further connections wait.",
    )
    .dynamic(),
    row(
        "max.connections",
        Kind::Int(0, INT_MAX),
        "10000",
        "The maximum number of open connections (Kafka: unlimited).",
    )
    .dynamic(),
    row(
        "max.connections.per.ip",
        Kind::Int(0, INT_MAX),
        "4000",
        "The maximum number of open connections per IPv4 address or IPv6 /64 network (Kafka: \
         unlimited).",
    )
    .dynamic(),
    row(
        "max.connections.per.ip.overrides",
        Kind::List,
        "",
        "Overrides of max.connections.per.ip for addresses or host names, as ADDRESS:NUMBER, \
         comma-separated.",
    )
    .dynamic(),
    row(
        "queued.max.request.bytes",
        Kind::Int(-1, MAX),
        "268435456",
        "The maximum bytes of partially received requests over all connections (Kafka: -1, \
         unlimited).",
    ),
    row(
        "socket.listen.backlog.size",
        Kind::Int(1, INT_MAX),
        "1024",
        "The maximum number of connections waiting to be accepted.",
    ),
    row(
        "socket.receive.buffer.bytes",
        Kind::Int(-1, INT_MAX),
        "-1",
        "The socket receive buffer (SO_RCVBUF) in bytes; -1 lets the kernel tune it.",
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
        "The socket send buffer (SO_SNDBUF) in bytes; -1 lets the kernel tune it.",
    ),
    row(
        "registry.listeners",
        Kind::List,
        "",
        "HTTP addresses of the schema registry, as HOST:PORT, comma-separated; disabled by \
         default. It uses TLS and authentication if a Kafka listener does. The prefix http:// \
         disables TLS.",
    ),
    row(
        "wellhead.admin.listener",
        Kind::List,
        "",
        "The HTTP address for /metrics (Prometheus), /healthz and /readyz, as HOST:PORT; \
         disabled by default. The prefix https:// enables TLS. On a secured node, /metrics needs \
         credentials.",
    ),
    row(
        "wellhead.partial.request.ms",
        Kind::Int(100, MAX),
        "30000",
        "How long a partially received request may stall, in milliseconds. After that it must \
         arrive at 16 KiB per second or more.",
    ),
    // Security. Per-listener overrides have the form listener.name.NAME.PROPERTY.
    row(
        "ssl.keystore.location",
        Kind::Str,
        "",
        "A PEM or PKCS#12 file with this broker's private key and certificate chain. It is \
         reloaded when it changes.",
    ),
    row("ssl.keystore.password", Kind::Secret, "", "The keystore's password."),
    row(
        "ssl.keystore.key",
        Kind::Secret,
        "",
        "The private key as PEM text, instead of a keystore file.",
    ),
    row(
        "ssl.keystore.certificate.chain",
        Kind::Secret,
        "",
        "The certificate chain for ssl.keystore.key, as PEM text.",
    ),
    row(
        "ssl.keystore.type",
        Kind::Str,
        "JKS",
        "Ignored: the format is detected from the file. A JKS file is rejected with \
         conversion instructions.",
    ),
    row("ssl.key.password", Kind::Secret, "", "The private key's password."),
    row(
        "ssl.truststore.location",
        Kind::Str,
        "",
        "A PEM or PKCS#12 file with the CA certificates for client authentication. It is \
         reloaded when it changes.",
    ),
    row("ssl.truststore.password", Kind::Secret, "", "The truststore's password."),
    row(
        "ssl.truststore.certificates",
        Kind::Secret,
        "",
        "The CA certificates as PEM text, instead of a truststore file.",
    ),
    row("ssl.truststore.type", Kind::Str, "JKS", "Ignored: the format is detected from the file."),
    row(
        "ssl.client.auth",
        Kind::OneOf(&["required", "requested", "none"]),
        "none",
        "Whether clients must present a certificate (mutual TLS).",
    ),
    row(
        "ssl.enabled.protocols",
        Kind::List,
        "TLSv1.2,TLSv1.3",
        "The enabled TLS versions. Versions before 1.2 are ignored.",
    ),
    row(
        "ssl.cipher.suites",
        Kind::List,
        "",
        "The enabled cipher suites, by Java's or OpenSSL's names. Defaults to all supported \
         suites.",
    ),
    row(
        "ssl.principal.mapping.rules",
        Kind::Str,
        "DEFAULT",
        "Rules that map a client certificate's subject to a user name: \
         RULE:PATTERN/REPLACEMENT/[LU], comma-separated.",
    ),
    row(
        "sasl.enabled.mechanisms",
        Kind::List,
        "SCRAM-SHA-512,SCRAM-SHA-256,PLAIN",
        "The enabled SASL mechanisms: PLAIN, SCRAM-SHA-256, SCRAM-SHA-512 and OAUTHBEARER, \
         which also needs sasl.oauthbearer.jwks.endpoint.url.",
    ),
    row(
        "sasl.jaas.config",
        Kind::Secret,
        "",
        "The JAAS entry of a mechanism. listener.name.NAME.plain.sasl.jaas.config defines \
         PLAIN users as user_NAME=\"PASSWORD\".",
    ),
    row(
        "sasl.oauthbearer.jwks.endpoint.url",
        Kind::Str,
        "",
        "The URL of the identity provider's signing keys (JWKS), or file:///PATH. They are \
         reloaded when the file changes or a token uses an unknown key.",
    ),
    row(
        "sasl.oauthbearer.jwks.endpoint.refresh.ms",
        Kind::Int(i64::MIN, MAX),
        "3600000",
        "The interval between reloads of the JWKS, in milliseconds.",
    ),
    row(
        "sasl.oauthbearer.expected.audience",
        Kind::List,
        "",
        "The accepted token audiences. If unset, a token with an audience is rejected; `*` \
         accepts any.",
    ),
    row("sasl.oauthbearer.expected.issuer", Kind::Str, "", "The required token issuer."),
    row(
        "sasl.oauthbearer.clock.skew.seconds",
        Kind::Int(INT_MIN, INT_MAX),
        "30",
        "The allowed clock difference to the identity provider, in seconds.",
    ),
    row(
        "sasl.oauthbearer.scope.claim.name",
        Kind::Str,
        "scope",
        "The name of the claim that holds a token's scope.",
    ),
    row(
        "sasl.oauthbearer.sub.claim.name",
        Kind::Str,
        "sub",
        "The name of the claim that holds the user name.",
    ),
    row(
        "connections.max.reauth.ms",
        Kind::Int(i64::MIN, MAX),
        "0",
        "The SASL session lifetime, within which a client must re-authenticate, in \
         milliseconds; 0: until its token expires.",
    ),
    row(
        "connection.failed.authentication.delay.ms",
        Kind::Int(0, INT_MAX),
        "100",
        "The delay of the response to a failed authentication, in milliseconds. It doubles \
         with each failure from the same address, up to eight times this value.",
    ),
    row(
        "delegation.token.secret.key",
        Kind::Secret,
        "",
        "The key that signs delegation tokens. Set the same value on all nodes. Defaults to \
         the cluster secret.",
    ),
    row(
        "delegation.token.max.lifetime.ms",
        Kind::Int(1, MAX),
        "604800000",
        "The maximum lifetime of a delegation token, in milliseconds.",
    ),
    row(
        "delegation.token.expiry.time.ms",
        Kind::Int(1, MAX),
        "86400000",
        "How long a delegation token is valid without renewal, in milliseconds.",
    ),
    row(
        "authorizer.class.name",
        Kind::OneOf(&[
            "org.apache.kafka.metadata.authorizer.StandardAuthorizer",
            "kafka.security.authorizer.AclAuthorizer",
        ]),
        "",
        "Enforces ACLs although no listener authenticates its clients. A node with SASL or client \
         certificates always enforces them.",
    ),
    row(
        "super.users",
        Kind::Str,
        "",
        "Principals that are exempt from ACLs, as User:NAME, separated by semicolons.",
    ),
    row(
        "allow.everyone.if.no.acl.found",
        Kind::Bool,
        "false",
        "Whether all users can access a resource that has no ACL.",
    ),
    row(
        "wellhead.allow.unauthenticated",
        Kind::Bool,
        "false",
        "Whether a listener that other hosts can reach may serve clients without authentication. \
         Otherwise the node refuses to start with such a listener.",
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
