//! Tells a reader that a query of `wellhead sql` has ended, and has left its topic behind. The
//! cluster's catalog does not know such queries.

use super::protocol::out_of_date;
use crate::LOCAL_PREFIX;
use std::collections::BTreeSet;
use std::time::Duration;
use wellhead_base::Result;
use wellhead_client::Admin;
use wellhead_streams::registry;
use wellhead_streams::run::admin::Applications;

/// Limits each request, because the read does not depend on the answer.
const TIMEOUT_MAX: Duration = Duration::from_secs(2);

/// There are none for a reader who may not see those queries, or whose `properties` are unknown.
pub(super) fn warnings(
    admin: &Admin,
    properties: &[(String, String)],
    topics: &BTreeSet<String>,
    timeout: Duration,
) -> Vec<String> {
    let warning = |(query, source)| {
        out_of_date(&format!(
            "the query {query} ended with its `wellhead sql`, and {source} has newer records; run \
             its statement again, or remove it with `wellhead streams reset` if another query has \
             replaced it"
        ))
    };
    let ended = ended_queries(admin, properties, topics, timeout.min(TIMEOUT_MAX));
    let ended = ended.inspect_err(|e| tracing::debug!("cannot look for ended queries: {e}"));
    ended.into_iter().flatten().map(warning).collect()
}

fn ended_queries(
    admin: &Admin,
    properties: &[(String, String)],
    topics: &BTreeSet<String>,
    timeout: Duration,
) -> Result<Vec<(String, String)>> {
    let mut client = properties.to_vec();
    client.retain(|(name, _)| !registry::is_property(name));
    if client.is_empty() {
        return Ok(Vec::new());
    }

    // The first such query creates this topic, so other clusters pay for one request only.
    let index = admin.describe_topics(&[&format!("{LOCAL_PREFIX}queries")], timeout)?;
    if index.iter().all(|topic| topic.partitions.is_empty()) {
        return Ok(Vec::new());
    }
    Applications::new(&client, timeout)?.stopped_writers(LOCAL_PREFIX, topics)
}
