//! Chooses the topic of a relation whose name cannot be that of a topic.

use crate::server::session::Session;
use wellhead_base::ids::topic_name_valid;
use wellhead_base::{Error, Result, SqlState};
use wellhead_broker::extension::is_internal;
use wellhead_expr::expr::Scalar;
use wellhead_sql::syntax::option;
use wellhead_streams_sql::Options;

/// The most characters of a name that its topic repeats.
const STEM_CHARS_MAX: usize = 64;

/// Adds the option `topic` if the statement needs it.
pub(super) fn choose(session: &Session<'_>, name: &str, with: &mut Options) -> Result<()> {
    let is_view = matches!(&with[..], [(only, _)] if only == option::QUERY);
    if is_view || with.iter().any(|(option, _)| option == "topic" || option == "kafka_topic") {
        return Ok(());
    }

    let derived = derived(name);
    let is_needed = match session.catalog.named(name).and_then(|old| old.topic()) {
        Some(topic) if topic == derived => true,
        Some(topic) if topic == name => false,
        _ => !is_available(session, name),
    };
    if !is_needed {
        return Ok(());
    }
    if is_path(name) {
        let why = format!("a query would read \"{name}\" as a file: choose a name that is no path");
        return Err(Error::sql(SqlState::FeatureNotSupported, why));
    }
    with.push(("topic".to_owned(), Scalar::String(derived)));
    Ok(())
}

/// Whether it means a file on every machine, which then precedes a stored name.
fn is_path(name: &str) -> bool {
    let is_pattern = name.contains('.') && name.contains(['*', '?', '[']);
    name.contains('/') || is_pattern || name == "." || name == ".."
}

/// Whether the topic exists, or a statement or the broker could create it.
fn is_available(session: &Session<'_>, topic: &str) -> bool {
    // Kafka refuses two names that differ only in periods and underscores.
    let unified = |name: &str| name.replace('.', "_");
    let stem = topic.split(['.', '_']).next().unwrap_or_default();
    let mut similar = session.node.host.topics_with_prefix(stem);
    similar.retain(|other| unified(other) == unified(topic));

    if similar.is_empty() {
        topic_name_valid(topic) && (!topic.starts_with("__") || is_internal(topic))
    } else {
        similar.iter().any(|other| **other == *topic)
    }
}

/// What a topic's name can have of the name, and then its hash. Stored relations depend on it.
fn derived(name: &str) -> String {
    let plain = |c: char| if c.is_ascii_alphanumeric() || c == '_' || c == '.' { c } else { '-' };
    let stem: String = name.chars().map(plain).take(STEM_CHARS_MAX).collect();
    let stem = match stem.trim_matches(|c: char| !c.is_ascii_alphanumeric()) {
        "" => "table",
        stem => stem,
    };
    format!("{stem}-{:016x}", wellhead_base::fnv::hash(&[name.as_bytes()]))
}
