//! Compares the property tables with Apache Kafka 4.4.0's list in
//! tests/vectors/kafka_properties.tsv (printed by tests/interop/java/src/ConfigTable.java).
//!
//! Also checks the generated files: src/props/unused.rs, and properties.md and client-properties.md
//! in docs/reference. WELLHEAD_REGENERATE=1 rewrites them.

use std::fmt::Write as _;
use std::path::Path;
use wellhead_base::props::{Kind, Property, Side, broker, client, find, group, topic};

/// Properties whose valid values, default or update mode deliberately differ from Kafka's.
const DIFFERENCES: &[(&str, &str)] = &[
    (
        "remote.storage.enable",
        "True is accepted without tiered storage, with a warning, and `log.remote.storage.enable` \
         sets the default.",
    ),
    ("broker.heartbeat.interval.ms", "failed nodes are detected sooner"),
    ("broker.session.timeout.ms", "failed nodes are detected sooner"),
    ("cleanup.policy", "empty list items are ignored"),
    ("config.providers", "read only at startup"),
    ("authorizer.class.name", "custom Java classes are not supported"),
    ("connection.failed.authentication.delay.ms", "it may be longer than connections.max.idle.ms"),
    ("connections.max.idle.ms", "it may be shorter than the failed authentication delay"),
    ("sasl.enabled.mechanisms", "Kerberos is not supported; read only at startup"),
    ("sasl.jaas.config", "read only at startup"),
    ("sasl.oauthbearer.expected.audience", "empty list items are ignored"),
    ("ssl.cipher.suites", "read only at startup"),
    ("ssl.client.auth", "read only at startup"),
    ("ssl.enabled.protocols", "read only at startup"),
    ("ssl.key.password", "read only at startup"),
    ("ssl.keystore.certificate.chain", "read only at startup"),
    ("ssl.keystore.key", "read only at startup"),
    ("ssl.keystore.location", "a changed file is reloaded automatically"),
    ("ssl.keystore.password", "read only at startup"),
    ("ssl.keystore.type", "read only at startup"),
    ("ssl.truststore.certificates", "read only at startup"),
    ("ssl.truststore.location", "a changed file is reloaded automatically"),
    ("ssl.truststore.password", "read only at startup"),
    ("ssl.truststore.type", "read only at startup"),
    ("default.replication.factor", "must be 1 to 32767"),
    ("group.*.assignment.interval.ms", "0: only the assignments of large groups are batched"),
    ("group.*.heartbeat.interval.ms", "1 s, so that rebalances finish sooner"),
    ("group.*.min.heartbeat.interval.ms", "a group may choose a shorter interval"),
    ("group.*.min.session.timeout.ms", "a group may choose faster failure detection"),
    ("group.share.*.record.lock.duration.ms", "a group may choose locks from 1 s to 1 h"),
    ("group.initial.rebalance.delay.ms", "new groups start without a delay"),
    ("group.max.session.timeout.ms", "must be positive"),
    ("group.min.session.timeout.ms", "must be positive"),
    ("listener.security.protocol.map", "read only at startup"),
    ("listeners", "an embedded broker needs no port; `wellhead serve` listens on 127.0.0.1:9092"),
    (
        "log.cleaner.dedupe.buffer.size",
        "a compaction allocates only what its keys need; read only at startup",
    ),
    ("log.cleaner.io.max.bytes.per.second", "must be at least 1, so that compaction finishes"),
    ("log.cleanup.policy", "empty list items are ignored"),
    ("log.dir", "the directory is an argument of the broker; `wellhead serve` uses wellhead-data"),
    ("log.flush.interval.ms", "wellhead.durability controls syncing"),
    ("log.retention.hours", "-1 means no limit; other negative values are rejected"),
    ("log.retention.minutes", "-1 means no limit; other negative values are rejected"),
    ("log.retention.ms", "-1 means no limit; other negative values are rejected"),
    ("log.segment.bytes", "small segments are allowed, for testing"),
    ("max.connection.creation.rate", "0 would block all connections"),
    ("max.connections", "limited by default, to protect the machine"),
    ("max.connections.per.ip", "limited by default, to protect the machine"),
    ("metadata.log.segment.bytes", "one node has little metadata"),
    ("node.id", "optional"),
    ("num.recovery.threads.per.data.dir", "at most 1024; more would not be faster"),
    ("offset.metadata.max.bytes", "must not be negative"),
    (
        "offsets.topic.replication.factor",
        "defaults to 1 on a single node, and up to 3 in a cluster",
    ),
    (
        "queued.max.request.bytes",
        "limited by default, to protect the machine; one request of the largest size always fits",
    ),
    ("replica.selector.class", "custom Java classes are not supported"),
    ("segment.bytes", "small segments are allowed, for testing"),
    (
        "share.coordinator.state.topic.min.isr",
        "the cluster's value; at least 2 with three replicas",
    ),
    ("share.coordinator.state.topic.prune.interval.ms", "less state to load after a failover"),
    ("share.coordinator.state.topic.replication.factor", "defaults to that of the offsets topic"),
    ("socket.listen.backlog.size", "larger, for bursts of connections"),
    ("socket.receive.buffer.bytes", "the kernel grows it as needed"),
    ("socket.send.buffer.bytes", "the kernel grows it as needed"),
    ("transaction.state.log.min.isr", "the cluster's value; at least 2 with three replicas"),
    ("transaction.state.log.replication.factor", "defaults to that of the offsets topic"),
];

/// Kafka looks at these values together with others, and so do we: core/broker/src/network/listeners/mod.rs and
/// config.rs have their own tests. Of the replicas' times the smaller one holds.
const TOGETHER: &[&str] = &[
    "advertised.listeners",
    "controller.listener.names",
    "controller.quorum.bootstrap.servers",
    "controller.quorum.voters",
    "inter.broker.listener.name",
    "listener.security.protocol.map",
    "listeners",
    "log.dir",
    "log.dirs",
    "max.connections.per.ip.overrides",
    "replica.fetch.wait.max.ms",
    "replica.lag.time.max.ms",
    "replica.socket.timeout.ms",
];

/// Kafka refuses to start unless these agree with each other. Here the bounds apply only to what a
/// group sets, so each property is compared with Kafka's validator alone.
fn is_group_limit(p: &Property) -> bool {
    let prefixes = ["group.consumer.", "group.share.", "group.streams."];
    p.has_effect
        && matches!(p.kind, Kind::Int(..))
        && prefixes.iter().any(|s| p.name.starts_with(s))
}

/// A `*` stands for one part of a name.
fn matches(pattern: &str, name: &str) -> bool {
    pattern.split('.').count() == name.split('.').count()
        && pattern.split('.').zip(name.split('.')).all(|(p, n)| p == "*" || p == n)
}

/// One line of Kafka's list.
struct Kafka {
    side: String,
    name: String,
    kind: String,
    default: String,
    validator: String,
    /// Of a broker's property: read-only, per-broker, cluster-wide or internal. Of a topic's: the
    /// broker's that give its default.
    changes: String,
    taken: Vec<String>,
}

fn root() -> &'static Path {
    Path::new(concat!(env!("CARGO_MANIFEST_DIR"), "/../.."))
}

fn kafka() -> (Vec<String>, Vec<Kafka>) {
    let text = std::fs::read_to_string(root().join("tests/vectors/kafka_properties.tsv")).unwrap();
    let mut lines = text.lines();
    let words = |s: &str| s.split_whitespace().map(str::to_owned).collect::<Vec<_>>();
    let probes = words(lines.next().unwrap().strip_prefix("# ").unwrap());
    let read = |line: &str| {
        let mut f = line.split('\t').map(str::to_owned);
        let mut next = || f.next().unwrap();
        let mut k = Kafka {
            side: next(),
            name: next(),
            kind: next(),
            default: next(),
            validator: next(),
            changes: next(),
            taken: Vec::new(),
        };
        let probed = next();
        let listed = words(&probed[1..]);
        k.taken = if probed.starts_with('+') {
            listed
        } else {
            probes.iter().filter(|p| !listed.contains(p)).cloned().collect()
        };
        k
    };
    (probes.clone(), lines.skip(1).map(read).collect())
}

/// We accept other letter cases and other spellings of true; Kafka rejects them.
fn forgiven(kind: Kind, probe: &str) -> bool {
    match kind {
        Kind::Bool => ["0", "1", "yes"].contains(&probe),
        Kind::OneOf(_) => probe == "GZIP",
        _ => false,
    }
}

#[test]
fn property_tables_accept_kafkas_values() {
    let (probes, all) = kafka();
    assert!(all.len() > 300, "{} properties", all.len());

    let mut wrong = String::new();
    let mut needless: Vec<&str> = DIFFERENCES.iter().map(|d| d.0).collect();
    for k in all.iter().filter(|k| !k.changes.contains("internal") || k.side == "broker") {
        let row =
            if k.side == "broker" { broker::find(&k.name) } else { find(topic::TABLE, &k.name) };
        let Some(p) = row else {
            writeln!(wrong, "{} is unknown", k.name).unwrap();
            continue;
        };

        let same = |p: &&String| {
            row.unwrap().check(p).is_ok() == k.taken.contains(p) || forgiven(row.unwrap().kind, p)
        };
        // Properties without effect are not checked against the others, so we may accept more.
        let more = |probe: &&String| !p.has_effect && p.check(probe).is_ok();
        if is_group_limit(p) {
            assert_eq!(format!("Kind::{:?}", p.kind), kind(k), "{}", p.name);
        }
        let probes =
            if TOGETHER.contains(&p.name) || is_group_limit(p) { &[] } else { &probes[..] };
        let other: Vec<&String> = probes.iter().filter(|p| !same(p) && !more(p)).collect();

        let text = |d: &str| p.check(d).unwrap_or_default();
        let default = text(&k.default) == text(p.default);
        let dynamic = k.side == "topic"
            || !p.has_effect
            || p.dynamic == matches!(&*k.changes, "per-broker" | "cluster-wide");
        if other.is_empty() && default && dynamic {
            continue;
        }

        needless.retain(|n| !matches(n, p.name));
        if !DIFFERENCES.iter().any(|d| matches(d.0, p.name)) {
            writeln!(
                wrong,
                "{}: default {} (Kafka's: {}), dynamic {} ({}), other answers for {other:?}",
                p.name, p.default, k.default, p.dynamic, k.changes
            )
            .unwrap();
        }
    }

    assert!(wrong.is_empty(), "{wrong}");
    assert!(needless.is_empty(), "no difference any more: {needless:?}");
}

#[test]
fn topics_take_their_defaults_from_where_kafka_takes_them() {
    for k in kafka().1.iter().filter(|k| k.side == "topic" && k.changes != "internal") {
        let ours: Vec<&str> = topic::broker_synonyms(&k.name).iter().map(|s| s.0).collect();
        // The scheduler of flushes is none of ours.
        let mut theirs: Vec<&str> = k
            .changes
            .split_whitespace()
            .filter(|n| *n != "log.flush.scheduler.interval.ms")
            .collect();
        // Kafka cannot tier all topics with one setting.
        theirs.extend((k.name == "remote.storage.enable").then_some("log.remote.storage.enable"));
        assert_eq!(ours, theirs, "{}", k.name);
    }
}

/// Compares `text` with the file, or writes it.
fn fresh(path: &str, text: &str) {
    let path = root().join(path);
    if std::env::var_os("WELLHEAD_REGENERATE").is_some() {
        std::fs::write(&path, text).unwrap();
    }
    let is = std::fs::read_to_string(&path).unwrap_or_default();
    assert!(
        is == text,
        "{} is stale; write it with WELLHEAD_REGENERATE=1 cargo test -p wellhead-base --test \
         properties",
        path.display()
    );
}

/// Kafka's type and validator as one of ours, in Rust.
fn kind(k: &Kafka) -> String {
    let list = |words: Vec<String>| {
        format!("&[{}]", words.iter().map(|w| format!("{w:?}")).collect::<Vec<_>>().join(", "))
    };
    let one_of = |w: &str| {
        if w == w.to_lowercase() { w.to_owned() } else { format!("{}={w}", w.to_lowercase()) }
    };
    let inner = k.validator.split_once('[').and_then(|(_, v)| v.strip_suffix(']')).unwrap_or("");
    let (lo, hi) =
        inner.split_once(",...").map_or(("", ""), |(lo, hi)| (lo, hi.trim_start_matches(',')));
    let whole = |min: i64, max: i64| {
        let bound = |b: &str, other: i64| match b.parse().unwrap_or(other) {
            i64::MIN => "i64::MIN".to_owned(),
            i64::MAX => "i64::MAX".to_owned(),
            n => n.to_string(),
        };
        format!("Kind::Int({}, {})", bound(lo, min), bound(hi, max))
    };
    match &*k.kind {
        "BOOLEAN" => "Kind::Bool".into(),
        "SHORT" => whole(i64::from(i16::MIN), i64::from(i16::MAX)),
        "INT" => whole(i64::from(i32::MIN), i64::from(i32::MAX)),
        "LONG" => whole(i64::MIN, i64::MAX),
        "DOUBLE" => {
            let bound =
                |b: &str, other: &str| b.parse::<f64>().map_or(other.into(), |n| format!("{n:?}"));
            format!("Kind::Float({}, {})", bound(lo, "f64::MIN"), bound(hi, "f64::MAX"))
        }
        "PASSWORD" => "Kind::Secret".into(),
        "LIST" if !inner.is_empty() => {
            format!("Kind::ListOf({})", list(inner.split(", ").map(str::to_owned).collect()))
        }
        "LIST" => "Kind::List".into(),
        "STRING" if !inner.is_empty() => {
            format!("Kind::OneOf({})", list(inner.split(", ").map(one_of).collect()))
        }
        _ => "Kind::Str".into(),
    }
}

#[test]
fn the_rows_without_effect_are_fresh() {
    let mut text = String::from(
        "//! Kafka broker properties that have no effect in Wellhead.
//! @generated by core/base/tests/properties.rs from Kafka's own list.

use super::{Kind, Property, Side};

const fn row(name: &'static str, kind: Kind, default: &'static str) -> Property {
    Property::new(Side::Broker, name, kind, default, \"Has no effect.\").without_effect()
}

#[rustfmt::skip]
pub const TABLE: &[Property] = &[
",
    );
    for k in
        kafka().1.iter().filter(|k| k.side == "broker" && find(broker::TABLE, &k.name).is_none())
    {
        // These tune logins that a node never performs, so ignoring them weakens nothing.
        let harmless = ["sasl.kerberos.", "sasl.login."].iter().any(|p| k.name.starts_with(p));
        let dynamic = matches!(&*k.changes, "per-broker" | "cluster-wide")
            && (harmless || !broker::security_relevant(&k.name));
        writeln!(
            text,
            "    row({:?}, {}, {:?}){},",
            k.name,
            kind(k),
            k.default,
            if dynamic { ".dynamic()" } else { "" }
        )
        .unwrap();
    }
    text.push_str("];\n");
    fresh("core/base/src/props/unused.rs", &text);
}

/// The values of a row, for a person.
fn values(p: &Property) -> String {
    let number = |n: i64| if n >= i64::from(i32::MAX) { String::new() } else { n.to_string() };
    let range = |lo: i64, hi: i64| match (lo, number(hi)) {
        (i64::MIN, _) => "number".to_owned(),
        (lo, hi) if hi.is_empty() => format!("{lo} or more"),
        (lo, hi) => format!("{lo} to {hi}"),
    };
    let words = |w: &[&str]| {
        let mut seen = std::collections::HashSet::new();
        let canonical = w.iter().map(|w| w.rsplit('=').next().unwrap_or(w));
        canonical.filter(|w| seen.insert(*w)).collect::<Vec<_>>().join(", ")
    };
    match p.kind {
        Kind::Bool => "true, false".into(),
        Kind::Int(lo, hi) => range(lo, hi),
        Kind::IntOr(apart, lo, hi) => format!("{apart}, {}", range(lo, hi)),
        Kind::Float(lo, hi) if hi > 1e300 => format!("{lo} or more"),
        Kind::Float(lo, hi) => format!("{lo} to {hi}"),
        Kind::OneOf(w) => words(w),
        Kind::ListOf(w) => format!("list of {}", words(w)),
        Kind::List | Kind::Replicas => "list".into(),
        Kind::Str | Kind::Secret | Kind::Host => "text".into(),
    }
}

fn table(text: &mut String, rows: &[Property], dynamic: bool) {
    let last = if dynamic { " dynamic |" } else { "" };
    writeln!(
        text,
        "| property | values | default |{last} description |\n|---|---|---|---|{}",
        if dynamic { "---|" } else { "" }
    )
    .unwrap();
    let mut rows: Vec<&Property> = rows.iter().filter(|p| p.has_effect).collect();
    rows.sort_by_key(|p| p.name);
    for p in rows {
        let default = match p.default {
            "" => "",
            "9223372036854775807" | "1.7976931348623157E308" | "2147483647" => "no limit",
            d => d,
        };
        let dynamic = match (dynamic, p.dynamic) {
            (false, _) => "",
            (true, true) => " yes |",
            (true, false) => " |",
        };
        write!(text, "| `{}` | {} | {default} |{dynamic} {}", p.name, values(p), p.doc).unwrap();
        for alias in p.aliases {
            write!(text, " Alias: `{alias}`.").unwrap();
        }
        text.push_str(" |\n");
    }
    text.push('\n');
}

/// Names, wrapped at 100 columns.
fn names<'a>(text: &mut String, names: impl Iterator<Item = &'a str>) {
    let mut column = 0;
    for name in names {
        let name = format!("`{name}`");
        if column > 0 && column + name.len() + 1 > 100 {
            text.push('\n');
            column = 0;
        } else if column > 0 {
            text.push(' ');
            column += 1;
        }
        text.push_str(&name);
        column += name.len();
    }
    text.push_str("\n\n");
}

#[test]
fn the_broker_reference_is_fresh() {
    let mut text = String::from(
        "# Broker, topic and group properties
<!-- Generated by core/base/tests/properties.rs; edit the tables in core/base/src/props. -->

The names are Apache Kafka 4.4's. A broker takes its properties from `wellhead serve --config FILE`
(Kafka's `server.properties` as it is), `KAFKA_*` variables ([details](commands.md#wellhead-serve)),
`-c NAME=VALUE`, or the arguments of an embedded `Broker`. *Dynamic* properties can also be changed
while the broker runs, for example with `kafka-configs.sh --alter`.

Invalid values and unknown names are rejected, apart from
[a few that only cause a warning](../upgrade/from-0.1.md).

`wellhead.connection.NAME.KEY` defines a named connection for [sinks](../guides/sinks.md). These
properties are static, and are never described or logged.

## Broker
",
    );
    table(&mut text, broker::TABLE, true);
    text.push_str("## Topic\nAn unset topic property takes the broker's default.\n\n");
    table(&mut text, topic::TABLE, false);
    text.push_str(
        "## Group
These configure one consumer, share or streams group, for example with
`kafka-configs.sh --alter --group NAME`. They can be set before the group exists, and remain after
it is deleted. The broker's `group.NAME` is the default of `NAME`, and its `min` and `max`
properties limit what a group may set. Give all brokers the same values.

",
    );
    table(&mut text, group::TABLE, false);
    text.push_str("## Differences from Kafka\n| property | difference |\n|---|---|\n");
    for (name, reason) in DIFFERENCES {
        writeln!(text, "| `{name}` | {reason} |").unwrap();
    }
    text.push_str(
        "\n## Without effect\nThese properties are validated as in Kafka and then ignored. \
         The broker logs those that are set:\nits own at startup, and a topic's when \
         they change.\n\nTopic:\n",
    );
    names(&mut text, topic::TABLE.iter().filter(|p| !p.has_effect).map(|p| p.name));
    text.push_str("Group:\n");
    names(&mut text, group::TABLE.iter().filter(|p| !p.has_effect).map(|p| p.name));
    text.push_str("Broker:\n");
    let all =
        || broker::TABLE.iter().chain(broker::UNUSED).filter(|p| !p.has_effect).map(|p| p.name);
    names(&mut text, all().filter(|n| !broker::security_relevant(n)));
    text.push_str(
        "## Rejected
These security settings are not supported, and ignoring them would be unsafe. The broker does not
start unless they are unset or have Kafka's default:\n",
    );
    names(&mut text, all().filter(|n| broker::security_relevant(n)));
    fresh("docs/reference/properties.md", &format!("{}\n", text.trim_end()));
}

#[test]
fn the_client_reference_is_fresh() {
    let mut text = String::from(
        "# Client properties
<!-- Generated by core/base/tests/properties.rs; edit the tables in core/base/src/props. -->

These properties configure producers, consumers and admin clients in every language. The `wellhead`
command takes them with `-X NAME=VALUE` or `-F FILE`. The names are librdkafka's, with Java's as
aliases where they mean the same. Unknown names and invalid values are rejected; properties of
another client type are ignored.

See also [security](../guides/security.md) and [schema registry credentials](../guides/oauth.md).

",
    );
    let is_callback = |p: &Property| matches!(p.kind, Kind::Host);
    for (title, side) in
        [("All clients", Side::Client), ("Producer", Side::Producer), ("Consumer", Side::Consumer)]
    {
        writeln!(text, "## {title}").unwrap();
        let rows = client::TABLE.iter().filter(|p| p.side == side && !is_callback(p));
        table(&mut text, &rows.copied().collect::<Vec<_>>(), false);
    }
    text.push_str("## Callbacks\nThese names are reserved for the language bindings:\n");
    let callbacks = client::TABLE.iter().filter(|p| is_callback(p));
    names(&mut text, callbacks.flat_map(|p| [&[p.name], p.aliases].concat()));
    text.push_str("## Without effect\nThese are validated and ignored, for compatibility:\n");
    names(&mut text, client::TABLE.iter().filter(|p| !p.has_effect).map(|p| p.name));
    fresh("docs/reference/client-properties.md", &format!("{}\n", text.trim_end()));
}
