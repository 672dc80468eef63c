//! Broker properties from `KAFKA_*` variables, named as for Apache Kafka's container image: `_`
//! stands for `.`, `__` for `_` and `___` for `-`. Bitnami's prefix `KAFKA_CFG_` works too.

use crate::fail::{Failure, Result};
use std::collections::BTreeMap;
use std::ffi::OsString;
use wellhead_base::props::broker::{self, PropertyLookup};
use wellhead_base::props::{self, client};

/// With one of these the environment is a broker's configuration, and an unknown name is a mistake.
/// Otherwise it may be meant for a client in the same shell, as `KAFKA_BROKERS` is.
const BROKER_ONLY: [&str; 5] =
    ["listeners", "advertised.listeners", "node.id", "process.roles", "controller.quorum.voters"];

/// The names that Java clients share with brokers, besides those of librdkafka.
const JAVA_CLIENT_PREFIXES: [&str; 17] = [
    "config.providers",
    "metric",
    "sasl.client.",
    "sasl.jaas.",
    "sasl.kerberos.",
    "sasl.login.",
    "sasl.oauthbearer.token.",
    "security.providers",
    "socket.connection.setup.",
    "ssl.enabled.",
    "ssl.engine.",
    "ssl.key",
    "ssl.protocol",
    "ssl.provider",
    "ssl.secure.",
    "ssl.trustmanager.",
    "ssl.truststore.",
];
/// Variables that applications commonly define, although no client has such a property.
const APPLICATION_NAMES: [&str; 5] = ["broker", "brokers", "topic", "topics", "url"];

/// The properties in this process's environment. `file` has those of --config.
pub fn properties(file: &[(String, String)]) -> Result<Vec<(String, String)>> {
    if std::env::var_os("WELLHEAD_IGNORE_KAFKA_ENV").is_some_and(|value| !value.is_empty()) {
        return Ok(Vec::new());
    }
    let variables = std::env::vars_os().map(|(k, v)| (k.to_string_lossy().into_owned(), v));
    select(variables.collect(), file)
}

fn select(
    variables: BTreeMap<String, OsString>,
    file: &[(String, String)],
) -> Result<Vec<(String, String)>> {
    let set = variables.iter().filter(|(_, value)| !value.is_empty());
    let mut names = set.filter_map(|(k, _)| k.strip_prefix("KAFKA_").map(property_name));
    let is_broker = names.clone().any(|name| BROKER_ONLY.contains(&canonical(&name)));
    let has_client = names.any(|name| is_client_property(&name) && broker::find(&name).is_none());

    let mut found: BTreeMap<String, (String, String)> = BTreeMap::new();
    let (mut ignored, mut for_client) = (Vec::new(), Vec::new());
    for (variable, value) in variables {
        let Some(suffix) = variable.strip_prefix("KAFKA_") else { continue };
        if value.is_empty() || is_service_link(&variable) {
            continue;
        }
        if is_for_launcher(suffix) {
            ignored.push(variable);
            continue;
        }

        let name = property_name(suffix);
        let value = value.to_str().ok_or_else(|| refusal(&variable, "the value is not UTF-8"))?;
        let property = broker::look_up(&name, value.trim());
        let is_ambiguous = !is_broker && !suffix.starts_with("CFG_") && is_client_property(&name);
        let is_in_file = file.iter().any(|(other, _)| canonical(other) == canonical(&name));
        if is_ambiguous && (has_client || is_in_file || property.is_err()) {
            for_client.push(variable);
            continue;
        }

        let name = match property {
            Ok(PropertyLookup::Row(p)) => p.name.to_owned(),
            Ok(_) => name,
            Err(e)
                if is_broker
                    || broker::find(&name).is_some()
                    || name.starts_with("listener.name.") =>
            {
                return Err(refusal(&variable, e.message()));
            }
            Err(_) => {
                ignored.push(variable);
                continue;
            }
        };

        if let Some((other, _)) = found.get(&name).filter(|(_, earlier)| earlier != value) {
            return Err(refusal(&variable, &format!("{other} sets {name} to another value")));
        }
        found.insert(name, (variable, value.to_owned()));
    }

    if !for_client.is_empty() {
        tracing::warn!(
            target: "wellhead_cli::serve::environment",
            "ignoring variables that may be a client's: {}. With the prefix KAFKA_CFG_ they \
             configure the broker", for_client.join(", ")
        );
    }
    if !ignored.is_empty() {
        tracing::warn!(
            target: "wellhead_cli::serve::environment",
            "ignoring variables that are not broker properties: {}", ignored.join(", ")
        );
    }
    if !found.is_empty() {
        let variables: Vec<&str> = found.values().map(|(variable, _)| variable.as_str()).collect();
        tracing::info!(
            target: "wellhead_cli::serve::environment",
            "properties from the environment: {}", variables.join(", ")
        );
    }

    Ok(found.into_iter().map(|(name, (_, value))| (name, value)).collect())
}

fn property_name(suffix: &str) -> String {
    let name = suffix.trim_prefix("CFG_").to_ascii_lowercase();
    name.replace('_', ".").replace("...", "-").replace("..", "_")
}

fn canonical(name: &str) -> &str {
    broker::find(name).map_or(name, |p| p.name)
}

fn is_client_property(name: &str) -> bool {
    props::find(client::TABLE, name).is_some()
        || APPLICATION_NAMES.contains(&name)
        || JAVA_CLIENT_PREFIXES.iter().any(|prefix| name.starts_with(prefix))
}

fn refusal(variable: &str, why: &str) -> Failure {
    Failure::new(format!("{variable}: {why}"))
        .hint("Correct or unset it; WELLHEAD_IGNORE_KAFKA_ENV=1 ignores all KAFKA_* variables.")
}

/// Kubernetes sets these for every Service whose name starts with `kafka`.
fn is_service_link(variable: &str) -> bool {
    variable.ends_with("_SERVICE_HOST")
        || variable.contains("_PORT_")
        || variable.ends_with("_SERVICE_PORT")
        || variable.ends_with("_PORT") && std::env::var(variable).is_ok_and(|v| v.contains("://"))
}

/// Read by Kafka's start scripts, JVM or images. The cluster id comes from the token here.
fn is_for_launcher(suffix: &str) -> bool {
    ["HOME", "VERSION", "DEBUG", "PORT", "ENABLE_KRAFT"].contains(&suffix)
        || ["OPTS", "CLUSTER_ID"].iter().any(|end| suffix.ends_with(end))
        || ["JMX_", "JVM_", "GC_", "LOG4J", "TOOLS_"].iter().any(|start| suffix.starts_with(start))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn a_shared_name_applies_unless_it_may_be_a_clients() {
        let file = [("message.max.bytes".to_owned(), "5000".to_owned())];
        for (variables, expected) in [
            ("COMPRESSION_TYPE=none", Ok("")),
            ("SASL_KERBEROS_SERVICE_NAME=kafka", Ok("")),
            ("SSL_ENDPOINT_IDENTIFICATION_ALGORITHM=none", Ok("")),
            ("SASL_LOGIN_CALLBACK_HANDLER_CLASS=x", Ok("")),
            ("MESSAGE_MAX_BYTES=9000", Ok("")),
            ("COMPRESSION_TYPE=gzip GROUP_ID=g NUM_PARTITIONS=4", Ok("4")),
            ("COMPRESSION_TYPE=gzip", Ok("gzip")),
            ("CFG_MESSAGE_MAX_BYTES=9000 BROKERS=b", Ok("9000")),
            ("MESSAGE_MAX_BYTES=9000 NODE_ID=1", Ok("9000 1")),
            ("SSL_CLIENT_AUTH=required GROUP_ID=g", Ok("required")),
            ("COMPRESSION_TYPE=none NODE_ID=1", Err("KAFKA_COMPRESSION_TYPE")),
            ("SSL_CLIENT_AUTH=yes GROUP_ID=g", Err("KAFKA_SSL_CLIENT_AUTH")),
        ] {
            let pairs = variables.split(' ').filter_map(|pair| pair.split_once('='));
            let got = select(pairs.map(|(k, v)| (format!("KAFKA_{k}"), v.into())).collect(), &file)
                .map(|found| found.into_iter().map(|(_, v)| v).collect::<Vec<_>>().join(" "))
                .map_err(|e| e.to_string());
            let got = got.as_deref().map_err(|e| e.split(':').next().unwrap());
            assert_eq!(got, expected, "{variables}");
        }
    }
}
