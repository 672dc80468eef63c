//! SHOW QUERIES, SHOW SINKS and EXPLAIN.

use super::session::Session;
use crate::catalog::{Member, Object, Work, from_stored};
use crate::protocol::Executed;
use serde_json::{Value, json};
use wellhead_base::Result;
use wellhead_expr::{Field, Type};
use wellhead_streams_plan::{Checked, Plan};

/// The columns of all jobs, the nodes of each query's instances, and the graphs of any pipelines.
pub fn queries(session: &Session<'_>, is_wanted: fn(&Object) -> bool) -> Executed {
    let mut shown = jobs(session, is_wanted);
    shown.columns.push(Field::new("nodes", Type::String));
    for row in &mut shown.rows {
        let query = row["name"].as_str().and_then(|name| session.catalog.named(name));
        row["nodes"] = json!(query.and_then(|query| nodes(session, query)));
        if let Some(graph) = query.and_then(|query| graph(query)) {
            row["graph"] = json!(graph);
        }
    }
    if shown.rows.iter().any(|row| row.get("graph").is_some()) {
        shown.columns.push(Field::new("graph", Type::String));
    }
    shown
}

/// A line for each statement of a pipeline: `credits, debits -> books`.
fn graph(object: &Object) -> Option<String> {
    let line = |member: &Member| {
        format!("{} -> {}", member.uses.iter().cloned().collect::<Vec<_>>().join(", "), member.name)
    };
    let results = object.members().iter().filter(|member| member.relation.topic.is_some());
    results.map(line).reduce(|lines, line| format!("{lines}\n{line}"))
}

/// The topics that each statement of a pipeline reads and writes.
fn statements(session: &Session<'_>, pipeline: &Object) -> Vec<Value> {
    let topic_of = |name: &String| match session.catalog.named(name) {
        Some(object) => object.topic().map(str::to_owned),
        None => Some(name.clone()),
    };
    let one = |Member { name, uses, relation }: &Member| {
        let reads: Vec<_> = uses.iter().filter_map(topic_of).collect();
        Some(json!({"name": name, "reads": reads, "writes": [relation.topic.as_ref()?]}))
    };
    pipeline.members().iter().filter_map(one).collect()
}

/// The node of the first instance comes first.
fn nodes(session: &Session<'_>, query: &Object) -> Option<String> {
    let nodes = session.catalog.nodes_of(query).into_iter().map(|(_, node)| node.to_string());
    nodes.reduce(|list, node| format!("{list}, {node}"))
}

fn jobs(session: &Session<'_>, is_wanted: fn(&Object) -> bool) -> Executed {
    let all = session.catalog.all().filter(|o| o.needs_node() || o.is_unreadable());
    let mut queries: Vec<_> = all.filter(|o| is_wanted(o) && session.may_manage(o)).collect();
    queries.sort_by_key(|query| &query.name);
    let rows = queries.into_iter().map(|query| {
        let status = session.status(query);
        [
            json!(query.name),
            json!(status.state.name()),
            json!(session.catalog.node_of(query.id)),
            json!(status.restarts),
            json!(status.dropped),
            json!(status.error),
            json!(query.owner.principal()),
            json!(query.statement),
            json!(status.dead_letters),
            json!(status.warnings),
        ]
    });
    let columns = [
        ("name", Type::String),
        ("state", Type::String),
        ("node", Type::Int),
        ("restarts", Type::Int),
        ("dropped", Type::Int),
        ("error", Type::String),
        ("owner", Type::String),
        ("statement", Type::String),
        ("dead_letters", Type::Int),
        ("warnings", Type::String),
    ];
    table(columns, rows)
}

/// The columns of all jobs, and each sink's progress.
pub fn sinks(session: &Session<'_>) -> Executed {
    let mut shown = jobs(session, Object::is_sink);
    shown.columns.extend(["written", "lag"].map(|name| Field::new(name, Type::Int)));
    for row in &mut shown.rows {
        let sink = row["name"].as_str().and_then(|name| session.catalog.named(name));
        let status = sink.map_or_default(|sink| session.status(sink));
        (row["written"], row["lag"]) = (json!(status.written), json!(status.lag));
    }
    shown
}

/// The rows of SHOW QUERIES, with what connects the queries to a graph.
pub fn query_details(session: &Session<'_>) -> Vec<Value> {
    let mut rows = queries(session, |object| !object.is_dropped()).rows;
    for row in &mut rows {
        let object = row["name"].as_str().and_then(|name| session.catalog.named(name));
        let Some(object @ Object { job: Some(job), .. }) = object.map(AsRef::as_ref) else {
            continue;
        };
        if object.pipeline.is_some() {
            row["statements"] = json!(statements(session, object));
        }
        row["reads"] = json!(job.reads);
        row["writes"] = json!(job.writes);
        row["is_behind"] = json!(session.status(object).is_behind);
        row["instances"] = json!(job.instances.wanted);
        match &job.work {
            Work::Query { .. } => row["group"] = json!(object.application()),
            Work::Sink { destination, .. } => row["destination"] = json!(destination),
        }
    }
    rows
}

pub fn explain(session: &Session<'_>, object: &Object) -> Result<Executed> {
    let mut lines = vec![object.statement.clone(), format!("Owner: {}", object.owner.principal())];
    if let Some(job) = &object.job {
        let status = session.status(object);
        lines.push(format!("State: {}", status.state.name()));
        lines.extend(session.catalog.node_of(object.id).map(|node| format!("Node: {node}")));
        if job.instances.wanted > 1 {
            let nodes = nodes(session, object).unwrap_or_else(|| "none".to_owned());
            lines.push(format!("Instances: {} (nodes: {nodes})", job.instances.wanted));
        }
        lines.extend(status.error.map(|error| format!("Error: {error}")));
        lines.push(format!("Memory: {} bytes", job.memory_bytes));
        if !object.is_sink() {
            lines.push(format!("Group: {}", object.application()));
        }
    }
    lines.extend(graph(object));
    lines.push(topology(object)?);
    Ok(Executed::message(lines.join("\n")))
}

/// What the object runs.
pub fn topology(object: &Object) -> Result<String> {
    Ok(match object.job.as_ref().map(|job| &job.work) {
        Some(Work::Query { plan }) => checked(plan)?.describe().trim_end().to_owned(),
        Some(Work::Sink { destination, .. }) => format!("Writes to {destination}"),
        None => format!("The {} {} has no query of its own", object.kind(), object.name),
    })
}

fn checked(plan: &str) -> Result<Checked> {
    from_stored::<Plan>(plan, None)?.check()
}

fn table<const N: usize>(
    columns: [(&str, Type); N],
    rows: impl Iterator<Item = [Value; N]>,
) -> Executed {
    let rows = rows.map(|row| columns.iter().map(|(name, _)| *name).zip(row).collect()).collect();
    let columns = columns.map(|(name, ty)| Field::new(name, ty)).to_vec();
    Executed { columns, rows, ..Executed::default() }
}
