//! Compiles and starts sinks.

use super::node::{Node, PrincipalAdmin, REQUEST_TIMEOUT};
use super::session::Session;
use crate::catalog::{Object, Work, to_stored};
use crate::compat::Typing;
use crate::protocol::{Status, try_again};
use serde::Deserialize;
use std::collections::BTreeMap;
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::{Identity, Operation};
use wellhead_client::Admin;
use wellhead_client::admin::{ConfigResource, OffsetSpec, ResourceType};
use wellhead_expr::expr::{Expr, PSEUDO};
use wellhead_sinks::{
    Environment, Inspector, Relation, RelationDetails, RunningSink, Sink, TopicOffsets,
};
use wellhead_sql::parse_query;
use wellhead_sql::plan::rewrite;
use wellhead_sql::syntax::Statement;
use wellhead_streams::run::CleanupPolicy;
use wellhead_streams::run::admin::Applications;
use wellhead_streams_plan::{NodeOp, Plan, Source};
use wellhead_streams_sql as sql;
use wellhead_streams_sql::execute;

/// Among the stored options of a sink with METADATA columns.
const METADATA_MARKER: &str = "metadata_columns";
/// How long a sink relies on the cleanup policy that it has read.
const POLICY_CACHE_MS: i64 = 5_000;

/// The field that a sink adds to the JSON of its source.
#[derive(Deserialize)]
struct StoredSource {
    #[serde(default)]
    details: RelationDetails,
}

/// Returns the sink's work and its topic. The same statement gives the same work again.
pub fn compile(
    session: &Session<'_>,
    catalog: &sql::Catalog,
    object: &Object,
    from: &str,
    mut options: Vec<(String, String)>,
    is_dependent: bool,
) -> Result<(Work, String)> {
    let Session { node, caller, .. } = session;
    let source = catalog.find(from)?.0.source.as_ref().ok_or_else(|| is_computed(from))?;
    let mut details = details(catalog, from, source)?;
    let mut source = source.clone();
    if typing(session, object) != Typing::Current {
        keep_earlier_types(&mut source, &mut details);
    }
    let plain = to_stored(&source, node.registry_for(caller).ok().as_deref());
    let sink = load(node, caller, &with_details(&plain, &details), &options)?;
    // The queries of a dry run, or of an edit that is being planned, do not run yet.
    let is_live = !is_dependent && !session.is_dry_run;
    check_mirror(session, object, &sink, &source.topic, is_live)?;
    let destination = sink.destination();
    if sink.starts_at_end() {
        details.end = match stored_end(session, object, &source.topic, &destination) {
            Some(end) => Some(end),
            None => Some(topic_end(session, &source.topic, is_live)?),
        };
    }
    if !details.metadata_columns.is_empty() {
        options.push((METADATA_MARKER.to_owned(), "true".to_owned()));
    }
    let work = Work::Sink { source: with_details(&plain, &details), options, destination };
    Ok((work, source.topic.clone()))
}

/// Fails if the object is a sink whose owner may not use its connection.
pub fn check_connection(node: &Node, object: &Object) -> Result<()> {
    match object.job.as_ref().map(|job| &job.work) {
        Some(Work::Sink { source, options, .. }) => {
            load(node, &object.owner, source, options).map(drop)
        }
        _ => Ok(()),
    }
}

pub fn start(node: &Node, object: &Object, client: Vec<(String, String)>) -> Result<RunningSink> {
    let job = object.job.as_ref().expect("only a job is started");
    let Work::Sink { source, options, .. } = &job.work else { unreachable!("it is a sink") };
    let catalog = node.cached_catalog();
    let writers =
        catalog.live().filter(|o| o.output_topic().is_some_and(|t| job.reads.contains(t)));
    let environment = Environment {
        source_version: writers.filter_map(|writer| writer.edit.refill).max(),
        client,
        prefix: object.id.application(),
        memory_bytes: usize::try_from(job.memory_bytes).unwrap_or(usize::MAX),
    };
    let inspector = NodeInspector {
        client: node.admin(&Identity::node())?,
        topic: job.reads.first().cloned().unwrap_or_default(),
        clock: SystemClock::default(),
        policy: None,
    };
    load(node, &object.owner, source, options)?
        .with_recovery(&object.recovery.skipped, object.recovery.replay)
        .start(&object.name, environment, Box::new(inspector))
}

struct NodeInspector {
    client: PrincipalAdmin,
    topic: String,
    clock: SystemClock,
    /// With the time at which it was read.
    policy: Option<(CleanupPolicy, i64)>,
}

impl NodeInspector {
    fn cleanup_policy(&self) -> Result<CleanupPolicy> {
        let topic = ConfigResource { kind: ResourceType::Topic, name: self.topic.clone() };
        let described = self.admin().describe_configs(&[topic], REQUEST_TIMEOUT)?.pop();
        let entries = described.map(|(_, entries)| entries).transpose()?.into_iter().flatten();
        let configs: Vec<_> =
            entries.filter_map(|entry| Some((entry.name, entry.value?))).collect();
        Ok(CleanupPolicy::parse(&configs))
    }
}

impl Inspector for NodeInspector {
    fn admin(&self) -> &Admin {
        &self.client.admin
    }

    fn keeps_tombstones(&mut self, age_ms: i64) -> Result<bool> {
        let now_ms = self.clock.mono_ms();
        let (policy, _) = match self.policy.filter(|(_, at)| now_ms - at < POLICY_CACHE_MS) {
            Some(cached) => cached,
            None => *self.policy.insert((self.cleanup_policy()?, now_ms)),
        };
        Ok(policy.keeps_tombstones(age_ms))
    }
}

/// Whether the object is a sink whose target keeps the rows, unlike a webhook.
pub fn stores_rows(node: &Node, object: &Object) -> bool {
    let Some(Work::Sink { source, options, .. }) = object.job.as_ref().map(|job| &job.work) else {
        return false;
    };
    load(node, &object.owner, source, options).ok().is_none_or(|sink| sink.stores_rows())
}

/// A sink's counts are those of its checkpoint, and are known once it has read that.
pub fn report(sink: &wellhead_sinks::Status, status: &mut Status) {
    status.warnings = super::dead_letters::summary(&sink.input_warnings);
    // Without a lag, the offsets do not say which records retention may delete.
    let offsets = sink.offsets.iter().filter(|_| sink.lag.is_some());
    status.offsets = offsets.map(|(partition, offset)| (*partition, *offset)).collect();
    if !sink.offsets.is_empty() {
        status.dead_letters = Some(sink.dead_letters);
        (status.dropped, status.written, status.lag) = (sink.dropped, Some(sink.written), sink.lag);
    }
}

fn load(node: &Node, owner: &Identity, stored: &str, options: &[(String, String)]) -> Result<Sink> {
    let source: Source = node.resolve(owner, stored)?;
    let Source { strict, from_latest, .. } = source;
    let details = stored_details(stored)?;
    let options: Vec<_> = options.iter().filter(|o| o.0 != METADATA_MARKER).cloned().collect();
    node.sink(owner, &options, &Relation { schema: (&source).into(), strict, from_latest, details })
}

/// A sink of release 0.5.0 keeps its types through edits, since its files have them.
pub fn typing(session: &Session<'_>, sink: &Object) -> Typing {
    let old = session.catalog.get(sink.id).and_then(|old| old.job.as_ref());
    old.map_or(Typing::Current, |job| job.typing)
}

/// That release had no narrow integers, and timestamps as strings with a logical type.
fn keep_earlier_types(source: &mut Source, details: &mut RelationDetails) {
    let types = &mut details.logical_types;
    for field in source.key.iter_mut().chain(&mut source.fields) {
        let ty = types.remove(&field.name).map_or_else(|| (&field.ty).into(), |ty| ty.widened());
        field.ty = field.ty.with_text_times();
        if ty != (&field.ty).into() {
            types.insert(field.name.clone(), ty);
        }
    }
}

fn details(catalog: &sql::Catalog, name: &str, source: &Source) -> Result<RelationDetails> {
    let (mut details, stored) = (RelationDetails::default(), catalog.find(name)?.2);
    for field in source.key.iter().chain(&source.fields) {
        let ty = Some(catalog.field_type(name, field)?).filter(|ty| !ty.is_physical());
        details.logical_types.extend(ty.map(|ty| (field.name.clone(), ty)));
    }
    let mut computed = catalog.columns(name)?;
    computed.retain(|(column, _)| stored.index(column).is_none());
    if computed.is_empty() {
        return Ok(details);
    }
    let select = format!("SELECT * FROM \"{}\" EMIT CHANGES", name.replace('"', "\"\""));
    let plan = execute(&mut catalog.clone(), &Statement::Select(parse_query(&select)?))?.plan;
    let selected = selected_values(&plan);
    for (column, _) in computed {
        let value = selected.get(&column).filter(|value| reads_only_metadata(value));
        details.metadata_columns.push((column, value.ok_or_else(|| is_computed(name))?.clone()));
    }
    Ok(details)
}

/// The columns that a chain of projections computes, as expressions of its source.
fn selected_values(plan: &Plan) -> BTreeMap<String, Expr> {
    let mut values = BTreeMap::new();
    for node in &plan.nodes {
        let NodeOp::Select { columns, .. } = &node.op else { continue };
        let mut columns = columns.clone();
        for (_, value) in &mut columns {
            rewrite(value, &mut |part| match part {
                Expr::Col(name) => values.get(name).cloned(),
                _ => None,
            });
        }
        values.extend(columns);
    }
    values
}

fn reads_only_metadata(value: &Expr) -> bool {
    let columns = value.columns();
    !columns.is_empty() && columns.iter().all(|c| PSEUDO.iter().any(|(name, _)| name == c))
}

fn is_computed(name: &str) -> Error {
    Error::invalid_arg(format!(
        "{name} is a view or has computed columns: store its rows by CREATE ... AS SELECT"
    ))
}

/// A table does not record which sink wrote a row, so those of a former source cannot be deleted.
/// The new source must overwrite them all.
fn check_mirror(
    session: &Session<'_>,
    new: &Object,
    sink: &Sink,
    topic: &str,
    is_live: bool,
) -> Result<()> {
    if let Some(old) = session.catalog.get(new.id)
        && let Some(job) = old.job.as_ref().filter(|job| !job.reads.contains(topic))
        && let Work::Sink { source, options, .. } = &job.work
        && let Some((_, table)) = sink.mirror()
        && load(session.node, &old.owner, source, options)
            .is_ok_and(|s| s.mirror() == sink.mirror())
        && let Some(former) = job.reads.first()
        && lacks_keys(session, topic, former, is_live)?
    {
        return Err(Error::invalid_arg(format!(
            "the table {table} would keep the rows of the sink's former source, whose keys \
             {topic} lacks. Choose another table, or run DROP SINK {}, drop {table} in \
             PostgreSQL unless you want those rows, and create the sink again",
            new.name
        )));
    }
    Ok(())
}

fn lacks_keys(session: &Session<'_>, topic: &str, former: &str, is_live: bool) -> Result<bool> {
    [topic, former].iter().try_for_each(|t| session.authorize_topic(Operation::Read, t))?;
    let client = session.node.admin(session.caller)?;
    if is_live {
        await_writers(session, topic)?;
    } else if session.catalog.jobs().any(|(_, job)| job.writes.contains(topic)) {
        // Its rows are not known yet. A dependent is left to its own statement.
        return Ok(!session.is_dry_run);
    }
    Applications::new(&client.access.properties(), REQUEST_TIMEOUT)?.lacks_keys(topic, former)
}

/// A replacement keeps the start of the sink that it replaces.
fn stored_end(session: &Session<'_>, new: &Object, topic: &str, to: &str) -> Option<TopicOffsets> {
    let job = session.catalog.get(new.id)?.job.as_ref().filter(|job| job.reads.contains(topic))?;
    match &job.work {
        Work::Sink { source, destination, .. } if destination == to => {
            stored_details(source).ok()?.end
        }
        _ => None,
    }
}

/// A topic that its query has yet to create is read whole.
fn topic_end(session: &Session<'_>, topic: &str, is_live: bool) -> Result<TopicOffsets> {
    session.authorize_topic(Operation::Read, topic)?;
    if is_live {
        await_writers(session, topic)?;
    }
    let client = session.node.admin(session.caller)?;
    let Some(topic) = client.topic(topic)? else { return Ok(TopicOffsets::default()) };
    let ends = client.offsets(&topic, OffsetSpec::Latest)?;
    let offsets = topic.partitions.iter().map(|partition| partition.id).zip(ends).collect();
    Ok(TopicOffsets { topic_id: Some(topic.id.to_string()), offsets })
}

/// Waits until the topic has the results of its queries' backlog, unless they cannot run.
fn await_writers(session: &Session<'_>, topic: &str) -> Result<()> {
    for id in super::upstream(session, Some([topic.to_owned()].into())) {
        if let Some(e) = super::catch_up(session, id).err().filter(|e| e.code != Code::STATE) {
            let why = format!("the sink waits for the backlog of {topic}: {}", e.message());
            return Err(try_again(why));
        }
    }
    Ok(())
}

fn with_details(source: &str, details: &RelationDetails) -> String {
    if *details == RelationDetails::default() {
        return source.to_owned();
    }
    let details = serde_json::to_string(details).expect("plain data");
    source.replacen('{', &format!("{{\"details\":{details},"), 1)
}

fn stored_details(source: &str) -> Result<RelationDetails> {
    let stored = serde_json::from_slice::<StoredSource>(source.as_bytes());
    let unreadable = |e| Error::invalid_arg(format!("a newer release stored the sink: {e}"));
    stored.map(|stored| stored.details).map_err(unreadable)
}
