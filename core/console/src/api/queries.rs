//! The graph of continuous queries: those that the cluster stores, and streams applications.

use super::consumers;
use super::lag::Lags;
use crate::offsets;
use crate::request::Request;
use crate::session::TIMEOUT;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::{BTreeMap, BTreeSet};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_session::stored::protocol::PREFIX;
use wellhead_sql::parse::quoted;
use wellhead_streams::run::admin::{Applications, committed_watermark};

/// Short, since a view can do without the names.
const NAMES_TIMEOUT: Duration = Duration::from_secs(2);
/// A query commits before it pauses.
const CONTROL_TIMEOUT: Duration = Duration::from_secs(30);

pub fn stored(request: &Request<'_>) -> Result<Value> {
    let queries = match request.session.names.client.describe_queries(TIMEOUT) {
        Err(e) if e.code == Code::UNSUPPORTED_FEATURE => Vec::new(),
        queries => queries?,
    };
    Ok(json!({ "queries": queries }))
}

/// Unlike `sql/execute`, it needs no slot, so it works while scans take all of them.
pub fn pause(request: &Request<'_>) -> Result<Value> {
    control(request, "PAUSE")
}

pub fn resume(request: &Request<'_>) -> Result<Value> {
    control(request, "RESUME")
}

fn control(request: &Request<'_>, verb: &str) -> Result<Value> {
    #[derive(Deserialize)]
    struct Args {
        name: String,
    }

    let statement = format!("{verb} QUERY {}", quoted(&request.args::<Args>()?.name));
    let result = request.session.names.client.execute(&statement, CONTROL_TIMEOUT)?;
    Ok(json!({ "message": result.message }))
}

/// The names of the user's stored queries by group id, if one of these topics or groups needs them.
pub fn names(request: &Request<'_>, resources: &[&str]) -> Value {
    if !resources.iter().any(|name| name.starts_with(PREFIX)) {
        return json!({});
    }
    let queries = request.session.names.client.describe_queries(NAMES_TIMEOUT).unwrap_or_default();
    queries.iter().filter_map(|q| Some((q["group"].as_str()?, q["name"].as_str()?))).collect()
}

/// Refuses a topic or group that holds a stored query's state.
pub fn check_not_owned(name: &str) -> Result<()> {
    if name.starts_with(PREFIX) {
        let why = format!("{name} belongs to a stored query: replace or drop the query instead");
        return Err(Error::invalid_arg(why));
    }
    Ok(())
}

/// The programs that have recorded their topology in the cluster.
pub fn applications(request: &Request<'_>) -> Result<Value> {
    let topics = request.admin().metadata(None, TIMEOUT)?.topics;
    let names = topics.iter().filter_map(|topic| topic.name.strip_suffix("-streams-plan"));
    let names: Vec<_> = names.filter(|name| !name.starts_with(PREFIX)).collect();
    let client = Applications::new(&request.session.properties, TIMEOUT)?;
    let found = consumers::for_each(request, &names, |name| {
        request.check_readable(&format!("{name}-streams-plan"))?;
        client.describe(name).map(Some)
    });
    let queries = found.iter().flatten().map(|app| {
        // A sink's line is `NODE sink TOPIC ...`.
        let lines = app.topology.iter().flat_map(|topology| topology.lines());
        let sinks = lines.filter_map(|line| {
            line.trim_start().split_once(' ')?.1.strip_prefix("sink ")?.split(' ').next()
        });
        json!({
            "name": app.application,
            "group": app.application,
            "state": if app.members > 0 { "running" } else { "stopped" },
            "reads": app.inputs.iter().map(|input| &input.topic).collect::<BTreeSet<_>>(),
            "writes": sinks.collect::<BTreeSet<_>>(),
            "topology": app.topology,
        })
    });
    Ok(json!({ "queries": queries.collect::<Value>() }))
}

/// Lag, watermarks, and the sums of offsets from which the browser derives rates.
pub fn progress(request: &Request<'_>) -> Result<Value> {
    #[derive(Deserialize)]
    struct Graph {
        groups: Vec<String>,
        topics: BTreeSet<String>,
    }
    let Graph { groups, topics } = request.args()?;
    let names: Vec<_> = groups.iter().map(String::as_str).collect();
    let mut committed = consumers::positions(request, &names)?;
    committed.iter_mut().for_each(|offsets| offsets.retain(|o| topics.contains(&*o.topic)));
    let lags = Lags::measure(request, &committed.iter().flatten().collect::<Vec<_>>())?;
    let started = groups.iter().zip(&committed).filter(|(_, offsets)| !offsets.is_empty());
    let groups = started.map(|(group, offsets)| {
        let progress = json!({
            "end": offsets.iter().map(|o| o.offset.max(0)).fold(0, i64::saturating_add),
            "partitions": offsets.iter().filter(|o| o.offset >= 0).count(),
            "lag": offsets.iter().map(|o| lags.of(o).lag).sum::<Option<i64>>(),
            "watermark": offsets.iter().filter_map(committed_watermark).min(),
        });
        (group, progress)
    });

    let partitions = offsets::partitions_of(request, topics.iter().map(String::as_str).collect())?;
    let mut ends: BTreeMap<String, Vec<i64>> = BTreeMap::new();
    for (tp, end) in offsets::high_watermarks(request, &partitions)? {
        ends.entry(tp.topic.to_string()).or_default().push(end);
    }
    let topics = ends.iter().map(|(topic, ends)| {
        (topic, json!({ "end": ends.iter().sum::<i64>(), "partitions": ends.len() }))
    });
    Ok(json!({ "groups": groups.collect::<Value>(), "topics": topics.collect::<Value>() }))
}
