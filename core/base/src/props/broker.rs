//! Broker properties (Kafka's `KafkaConfig`), with Kafka 4.4's names and, unless noted, its
//! defaults.
//!
//! `TABLE` has the properties that a node reads. Kafka's others (`unused`) are validated, logged
//! and ignored, so that an existing server.properties works.

mod groups;
mod network;
mod pipelines;
mod records;
mod tier;

pub use super::unused::TABLE as UNUSED;
use super::{Kind, Property, Side, joined, rows};
use crate::error::{Error, Result};

const CONNECTION_PREFIX: &str = "wellhead.connection.";
const MAX: i64 = i64::MAX;
const INT_MAX: i64 = i32::MAX as i64;
/// Used where Kafka has no lower bound. Such values are clamped to the lowest meaningful one.
const INT_MIN: i64 = i32::MIN as i64;

const fn row(name: &'static str, kind: Kind, default: &'static str, doc: &'static str) -> Property {
    Property::new(Side::Broker, name, kind, default, doc)
}

const PARTS: &[&[Property]] =
    &[network::ROWS, records::ROWS, tier::ROWS, groups::ROWS, pipelines::ROWS];
pub const TABLE: &[Property] = &joined::<{ rows(PARTS) }>(PARTS);

/// Properties of older Kafka versions and of Kafka distributions. A trailing dot marks a prefix.
const OBSOLETE: &[&str] = &[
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
    "log4j2.",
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

/// Finds a property, whether or not it has an effect.
pub fn find(name: &str) -> Option<&'static Property> {
    super::find(TABLE, name).or_else(|| super::find(UNUSED, name))
}

/// The classification of an entry of server.properties.
#[derive(Debug, Clone, Copy)]
pub enum PropertyLookup {
    /// A per-listener override: see [`parse_listener_property`].
    Listener,
    /// A setting of a named connection: see [`parse_connection_property`].
    Connection,
    /// A row of `TABLE` or `UNUSED`.
    Row(&'static Property),
    /// A property of an older Kafka or of a plugin. It is ignored without validation.
    Foreign,
}

/// Finds a property and validates its value; an empty value means unset. Rejects unknown names, and
/// unsupported security settings, which would be unsafe to ignore.
pub fn look_up(name: &str, value: &str) -> Result<PropertyLookup> {
    let checked = |p: &'static Property| match p.check(value) {
        Err(_) if value.is_empty() => Ok(PropertyLookup::Row(p)),
        outcome => outcome.map(|_| PropertyLookup::Row(p)),
    };

    if let Some(p) = super::find(TABLE, name) {
        return checked(p);
    }

    if let Some((_, _, property)) = parse_listener_property(name) {
        if !value.is_empty() {
            property.check(value)?;
        }
        return Ok(PropertyLookup::Listener);
    }

    if name.starts_with(CONNECTION_PREFIX) {
        return parse_connection_property(name).map(|_| PropertyLookup::Connection).ok_or_else(|| {
 Error::invalid_arg(format!(
                "Invalid configuration property \"{name}\": expected {CONNECTION_PREFIX}NAME.KEY, \
                 with lower-case letters, digits, _ and - in NAME"
 ))});
    }

    let unused = super::find(UNUSED, name);
    if security_relevant(name)
        && !value.is_empty()
        && unused.is_none_or(|p| p.check(value).ok().as_deref() != Some(p.default))
    {
        return Err(Error::invalid_arg(format!(
            "\"{name}\" is not supported, and a security setting cannot be ignored: remove it"
        )));
    }
    if let Some(p) = unused {
        return checked(p);
    }

    let former = |f: &&str| if f.ends_with('.') { name.starts_with(*f) } else { name == *f };
    if OBSOLETE.iter().any(former) || security_relevant(name) || is_plugin_property(name) {
        return Ok(PropertyLookup::Foreign);
    }
    Err(super::unknown(&[TABLE, UNUSED], name))
}

/// Splits `wellhead.connection.NAME.KEY`. Every such property is a secret.
pub fn parse_connection_property(property: &str) -> Option<(&str, &str)> {
    let (name, key) = property.strip_prefix(CONNECTION_PREFIX)?.split_once('.')?;
    let valid = name.bytes().all(|b| matches!(b, b'a'..=b'z' | b'0'..=b'9' | b'_' | b'-'));
    (valid && !name.is_empty() && !key.is_empty()).then_some((name, key))
}

/// Parameters of classes that another property names.
fn is_plugin_property(name: &str) -> bool {
    ["config.providers.", "rsm.config.", "rlmm.config."].iter().any(|p| name.starts_with(p))
}

fn is_per_listener(name: &str) -> bool {
    name.starts_with("ssl.") || name.starts_with("sasl.") || name == "connections.max.reauth.ms"
}

/// Splits `listener.name.NAME.[MECHANISM.]PROPERTY`, with the listener and mechanism in upper case.
/// None for other names and for unsupported properties.
pub fn parse_listener_property(name: &str) -> Option<(String, Option<String>, &'static Property)> {
    let (listener, rest) = name.strip_prefix("listener.name.")?.split_once('.')?;
    let row = |name: &str| super::find(TABLE, name).filter(|p| is_per_listener(p.name));
    if let Some(p) = row(rest) {
        return Some((listener.to_ascii_uppercase(), None, p));
    }
    let (mechanism, rest) = rest.split_once('.')?;
    row(rest).map(|p| (listener.to_ascii_uppercase(), Some(mechanism.to_ascii_uppercase()), p))
}

/// Like [`parse_listener_property`], for the key and certificate settings that are dynamic.
pub fn parse_dynamic_listener_property(name: &str) -> Option<(String, &'static Property)> {
    let (listener, mechanism, property) = parse_listener_property(name)?;
    let live = ["ssl.keystore.", "ssl.key.", "ssl.truststore."]
        .iter()
        .any(|p| property.name.starts_with(p));
    (mechanism.is_none() && live).then_some((listener, property))
}

/// Whether the property affects encryption or authentication.
pub fn security_relevant(name: &str) -> bool {
    ["ssl.", "sasl.", "listener.name."].iter().any(|p| name.starts_with(p))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_listener_may_have_its_own() {
        let of = |name: &str| {
            parse_listener_property(name)
                .map(|(l, m, p)| format!("{l} {} {}", m.unwrap_or_default(), p.name))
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
            parse_dynamic_listener_property(name)
                .map(|(listener, p)| format!("{listener} {}", p.name))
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
        let message = |name: &str, value: &str| match look_up(name, value) {
            Ok(PropertyLookup::Row(p)) => p.name.to_owned(),
            Ok(PropertyLookup::Foreign) => "foreign".into(),
            Ok(PropertyLookup::Listener) => "listener".into(),
            Ok(PropertyLookup::Connection) => "connection".into(),
            Err(e) => e.message().to_owned(),
        };
        assert_eq!(message("broker.id", "3"), "node.id");
        assert_eq!(message("num.io.threads", "8"), "num.io.threads");
        assert_eq!(message("zookeeper.connection.timeout.ms", "18000"), "foreign");
        assert_eq!(message("controlled.shutdown.enable", "false"), "controlled.shutdown.enable");
        assert_eq!(message("ssl.client.auth", "none"), "ssl.client.auth");
        assert_eq!(message("ssl.keystore.location", ""), "ssl.keystore.location");
        assert_eq!(message("listener.name.external.ssl.keystore.location", "/k"), "listener");
        assert_eq!(message("listener.name.external.ssl.engine.factory.class", ""), "foreign");
        for (name, value, part) in [
            ("num.partitions", "0", "from 1 to"),
            ("num.io.threads", "0", "from 1 to"),
            ("log.retention.hours", "0", "-1"),
            ("replica.lag.time.max.ms", "soon", "Invalid value"),
            ("group.share.delivery.count.limit", "many", "Invalid value"),
            ("wellhead.connection.lake", "file:///lake", "NAME.KEY"),
            ("replica.selector.class", "com.example.Mine", "RackAwareReplicaSelector"),
            ("num.io.thread", "8", "num.io.threads"),
            ("ssl.engine.factory.class", "x.Y", "not supported"),
            ("listener.name.external.ssl.engine.factory.class", "x.Y", "not supported"),
            ("listener.name.external.ssl.client.auth", "perhaps", "required"),
            ("sasl.kerberos.service.name", "kafka", "not supported"),
            ("authorizer.class.name", "com.example.Mine", "StandardAuthorizer"),
        ] {
            assert!(message(name, value).contains(part), "{name}: {}", message(name, value));
        }
    }
}
