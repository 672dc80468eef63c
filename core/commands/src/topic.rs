//! `wellhead topic`: creates, lists, describes, alters, copies and deletes topics.

mod copy;

use crate::args::Topic;
use crate::cluster::reassignment;
use crate::connect::{Cluster, NameSuggester};
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::output::Out;
use crate::stderr::note;
use serde_json::{Value, json};
use std::collections::{HashMap, HashSet};
use std::time::{Duration, Instant};
use wellhead::admin::{
    AlterOp, ConfigChange, ConfigEntry, ConfigResource, ListedOffset, NewTopic, OffsetSpec,
    ResourceType,
};
use wellhead::{Admin, Code, PartitionMetadata, TopicMetadata, TopicPartition};
use wellhead_base::props::purpose::{self, Purpose};

pub fn run(global: &Global, command: Topic) -> CommandResult {
    if let Topic::Restore(args) = command {
        return crate::restore::topic(global, *args);
    }
    let cluster = Cluster::new(global);
    let admin = cluster.admin()?;
    let mut out = Out::stdout(global.json);
    match command {
        Topic::Create { names, partitions, replication_factor, configs, if_not_exists } => {
            let new: Vec<NewTopic> = names
                .into_iter()
                .map(|name| NewTopic {
                    name,
                    partitions: partitions.unwrap_or(-1),
                    replication: replication_factor.unwrap_or(-1),
                    assignment: Vec::new(),
                    configs: configs.clone(),
                })
                .collect();
            create(&cluster, &admin, &mut out, &new, if_not_exists)
        }
        Topic::List { all, long } => list(&cluster, &admin, &mut out, all, long),
        Topic::Describe { names } => describe(&cluster, &admin, &mut out, &names),
        Topic::Alter { name, partitions, replicas, configs, delete_config } => {
            alter(&cluster, &admin, &mut out, &name, (partitions, replicas), configs, delete_config)
        }
        Topic::Copy(args) => copy::run(&cluster, &admin, &mut out, &args),
        Topic::Delete { names, force } => {
            if !force {
                names.iter().try_for_each(|name| protect_registry(name))?;
            }
            delete(&cluster, &admin, &mut out, &names)
        }
        Topic::Restore(_) => unreachable!("it has its own connection"),
    }?;
    out.flush()
}

fn create(
    cluster: &Cluster,
    admin: &Admin,
    out: &mut Out,
    new: &[NewTopic],
    if_not_exists: bool,
) -> CommandResult {
    let outcomes =
        admin.create_topics(new, cluster.timeout, false).map_err(|e| cluster.failure(&e))?;
    let (mut failures, mut offers) = (Vec::new(), NameSuggester::default());
    // All topics of one command have the same replication factor.
    let defaulted = new.iter().all(|topic| topic.replication < 0);
    let sample =
        outcomes.iter().find(|(_, o)| defaulted && o.is_ok()).map(|(name, _)| name.clone());

    for (name, outcome) in outcomes {
        let created = match outcome {
            Ok(()) => true,
            Err(e) if e.code == Code::TOPIC_ALREADY_EXISTS && if_not_exists => false,
            Err(e) => {
                failures.push(match e.code {
                    Code::TOPIC_ALREADY_EXISTS => {
                        Failure::new(format!("The topic \"{name}\" already exists"))
                            .hint("--if-not-exists ignores this.")
                    }
                    _ => cluster.topic_failure_of(admin, &name, &e, &mut offers),
                });
                continue;
            }
        };

        if out.json {
            out.value(&json!({ "topic": name, "created": created }))?;
        } else if created {
            out.line(&format!("Created topic {name}."))?;
        } else {
            out.line(&format!("Topic {name} exists already."))?;
        }
    }

    out.flush()?;
    if let Some(name) = sample {
        note_single_replica(cluster, admin, &name);
    }
    Failure::each(failures)
}

/// Apache Kafka's default of one replica is rarely what the user of a cluster wants.
fn note_single_replica(cluster: &Cluster, admin: &Admin, name: &str) {
    let nodes = admin.describe_cluster(cluster.timeout).map_or(0, |c| c.brokers.len());
    let single = |topic: TopicMetadata| topic.partitions.iter().any(|p| p.replicas.len() == 1);
    if nodes > 1 && one(cluster, admin, name).is_ok_and(single) {
        note(format_args!(
            "{name} has one replica on a cluster of {nodes} nodes, so it does not survive the loss \
             of a node. `wellhead topic alter {name} --replicas {}` adds more.",
            nodes.min(3)
        ));
    }
}

fn list(cluster: &Cluster, admin: &Admin, out: &mut Out, all: bool, long: bool) -> CommandResult {
    let mut topics = admin.metadata(None, cluster.timeout).map_err(|e| cluster.failure(&e))?.topics;
    topics.retain(|t| all || !t.internal);
    topics.sort_by(|a, b| a.name.cmp(&b.name));
    if out.json {
        let values = topics.iter().map(|t| {
            json!({
                "topic": &*t.name,
                "id": t.id.to_string(),
                "internal": t.internal,
                "partitions": t.partitions.len(),
            })
        });
        return out.value(&Value::Array(values.collect()));
    }
    if long {
        let rows: Vec<Vec<String>> = topics
            .iter()
            .map(|t| vec![t.name.to_string(), t.partitions.len().to_string(), t.id.to_string()])
            .collect();
        return out.table(&["TOPIC", "PARTITIONS", "ID"], &rows);
    }
    for t in &topics {
        out.line(&t.name)?;
    }
    Ok(())
}

/// The metadata of topics that must exist; all of them when none is named.
fn existing(cluster: &Cluster, admin: &Admin, names: &[String]) -> Result<Vec<TopicMetadata>> {
    let mut topics = if names.is_empty() {
        admin.metadata(None, cluster.timeout).map_err(|e| cluster.failure(&e))?.topics
    } else {
        let names: Vec<&str> = names.iter().map(String::as_str).collect();
        admin.describe_topics(&names, cluster.timeout).map_err(|e| cluster.failure(&e))?
    };
    if names.is_empty() {
        topics.retain(|t| !t.internal);
        topics.sort_by(|a, b| a.name.cmp(&b.name));
    }
    for t in &topics {
        if let Some(e) = &t.error {
            return Err(cluster.topic_failure(admin, &t.name, e));
        }
    }
    Ok(topics)
}

/// One topic that must exist.
pub fn one(cluster: &Cluster, admin: &Admin, name: &str) -> Result<TopicMetadata> {
    existing(cluster, admin, &[name.to_owned()])?
        .pop()
        .ok_or_else(|| cluster.no_such_topic(admin, name))
}

/// A topic that the controller has confirmed. Waits for a broker whose metadata still lacks it.
pub fn propagated(cluster: &Cluster, admin: &Admin, name: &str) -> Result<TopicMetadata> {
    const BACKOFF: Duration = Duration::from_millis(20);
    let start = Instant::now();
    while start.elapsed() < cluster.timeout {
        let described = admin.describe_topics(&[name], cluster.timeout);
        let Some(topic) = described.map_err(|e| cluster.failure(&e))?.pop() else { break };
        match &topic.error {
            None => return Ok(topic),
            Some(e) if e.code == Code::UNKNOWN_TOPIC_OR_PART => std::thread::sleep(BACKOFF),
            Some(_) => break,
        }
    }
    one(cluster, admin, name)
}

/// Partitions per request, each request with its own --timeout. The timeout is meant for
/// unresponsive brokers; a healthy one needs longer to open 300,000 partitions for the first time.
const PARTITIONS_PER_REQUEST: usize = 20_000;

/// Queries partitions in chunks that a broker can handle within the timeout.
pub fn in_chunks<T>(
    partitions: &[(TopicPartition, OffsetSpec)],
    mut ask: impl FnMut(&[(TopicPartition, OffsetSpec)]) -> wellhead::Result<Vec<T>>,
) -> wellhead::Result<Vec<T>> {
    let mut out = Vec::with_capacity(partitions.len());
    for portion in partitions.chunks(PARTITIONS_PER_REQUEST) {
        out.extend(ask(portion)?);
    }
    Ok(out)
}

/// First and next offset of each partition, in the order given.
pub fn bounds(
    cluster: &Cluster,
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Vec<(i64, i64)>> {
    let first = offsets(cluster, admin, partitions, OffsetSpec::Earliest)?;
    let next = offsets(cluster, admin, partitions, OffsetSpec::Latest)?;
    Ok(first.into_iter().zip(next).collect())
}

/// Like [`bounds`], without waiting for the first offset of a partition whose bucket is away.
pub fn available_bounds(
    cluster: &Cluster,
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Vec<(Option<i64>, i64)>> {
    let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), OffsetSpec::Earliest)).collect();
    let first =
        in_chunks(&specs, |asked| admin.list_available_offsets(asked, false, cluster.timeout))
            .map_err(|e| cluster.failure(&e))?;
    let known = |(tp, first): (TopicPartition, wellhead::Result<ListedOffset>)| match first {
        Ok(first) => Ok(Some(first.offset)),
        Err(e) if e.code == Code::KAFKA_STORAGE_ERROR => Ok(None),
        Err(e) => Err(cluster.topic_failure(admin, &tp.topic, &e)),
    };
    let first: Vec<_> = first.into_iter().map(known).collect::<Result<_>>()?;
    if let Some((_, tp)) = first.iter().zip(partitions).find(|(first, _)| first.is_none()) {
        note(format_args!(
            "The first offset of {tp} is unknown, because its leader cannot read its bucket or its \
             disk. The leader's log names the cause."
        ));
    }
    Ok(first.into_iter().zip(offsets(cluster, admin, partitions, OffsetSpec::Latest)?).collect())
}

/// One offset of each partition, in the order given; -1 where no record answers.
pub fn offsets(
    cluster: &Cluster,
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
) -> Result<Vec<i64>> {
    list_offsets(cluster, admin, partitions, spec, false)
}

/// The offset up to which a `read_committed` consumer can read each partition.
pub fn last_stable_offsets(
    cluster: &Cluster,
    admin: &Admin,
    partitions: &[TopicPartition],
) -> Result<Vec<i64>> {
    list_offsets(cluster, admin, partitions, OffsetSpec::Latest, true)
}

pub fn list_offsets(
    cluster: &Cluster,
    admin: &Admin,
    partitions: &[TopicPartition],
    spec: OffsetSpec,
    read_committed: bool,
) -> Result<Vec<i64>> {
    let specs: Vec<_> = partitions.iter().map(|tp| (tp.clone(), spec)).collect();
    let answers =
        in_chunks(&specs, |asked| admin.list_offsets(asked, read_committed, cluster.timeout))
            .map_err(|e| cluster.failure(&e))?;
    let mut found = HashMap::new();
    for (tp, answer) in answers {
        let offset = answer.map_err(|e| cluster.topic_failure(admin, &tp.topic, &e))?.offset;
        found.insert(tp, offset);
    }
    partitions
        .iter()
        .map(|tp| {
            found.get(tp).copied().ok_or_else(|| {
                Failure::new(format!("The broker did not return the offsets of {tp}"))
            })
        })
        .collect()
}

fn configs(
    cluster: &Cluster,
    admin: &Admin,
    topics: &[TopicMetadata],
) -> Result<Vec<Vec<ConfigEntry>>> {
    let resources: Vec<ConfigResource> = topics
        .iter()
        .map(|t| ConfigResource { kind: ResourceType::Topic, name: t.name.to_string() })
        .collect();
    if resources.is_empty() {
        return Ok(Vec::new());
    }
    let answers =
        admin.describe_configs(&resources, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    let mut entries: HashMap<String, Vec<ConfigEntry>> =
        answers.into_iter().filter_map(|(r, a)| Some((r.name, a.ok()?))).collect();
    Ok(topics.iter().map(|t| entries.remove(&*t.name).unwrap_or_default()).collect())
}

/// Tells the cluster what a topic is for, and prints a warning if its retention conflicts.
pub fn declare_purpose(cluster: &Cluster, admin: &Admin, topic: &str, purpose: Purpose) {
    if let Some(warning) = admin.declare_purpose(topic, purpose, cluster.timeout) {
        note(format_args!("Warning: {warning}"));
    }
}

/// The purposes among a topic's configs.
pub fn purposes(entries: &[ConfigEntry]) -> Vec<&str> {
    let list =
        entries.iter().find(|e| e.name == purpose::PROPERTY).and_then(|e| e.value.as_deref());
    list.unwrap_or_default().split_terminator(',').filter(|name| *name != "none").collect()
}

/// A topic's configuration value, whatever its source.
pub fn config(cluster: &Cluster, admin: &Admin, topic: &str, name: &str) -> Option<String> {
    let resource = ConfigResource { kind: ResourceType::Topic, name: topic.to_owned() };
    let (_, entries) = admin.describe_configs(&[resource], cluster.timeout).ok()?.pop()?;
    entries.ok()?.into_iter().find(|e| e.name == name)?.value
}

fn describe(cluster: &Cluster, admin: &Admin, out: &mut Out, names: &[String]) -> CommandResult {
    let topics = existing(cluster, admin, names)?;
    let partitions: Vec<TopicPartition> = topics
        .iter()
        .flat_map(|t| t.partitions.iter().map(|p| TopicPartition::new(t.name.clone(), p.id)))
        .collect();

    // A partition without a leader has no known offsets.
    let led: HashSet<(&str, i32)> = topics
        .iter()
        .flat_map(|t| t.partitions.iter().filter(|p| p.leader >= 0).map(|p| (&*t.name, p.id)))
        .collect();
    let asked: Vec<TopicPartition> =
        partitions.iter().filter(|tp| led.contains(&(&*tp.topic, tp.partition))).cloned().collect();
    let mut known = available_bounds(cluster, admin, &asked)?.into_iter();
    let mut bounds = partitions
        .iter()
        .map(|tp| if led.contains(&(&*tp.topic, tp.partition)) { known.next() } else { None });

    let configs = configs(cluster, admin, &topics)?;
    let mut values = Vec::new();
    for (n, (t, entries)) in topics.iter().zip(&configs).enumerate() {
        let rows: Vec<_> = t.partitions.iter().map(|p| (p, bounds.next().flatten())).collect();
        let backlog = upload_backlog(cluster, admin, t, entries, &rows);
        if out.json {
            let mut value = described_json(t, entries, &rows);
            if let Some((offsets, age_ms)) = backlog {
                value["not_uploaded"] = json!({ "offsets": offsets, "age_ms": age_ms });
            }
            values.push(value);
            continue;
        }

        if n > 0 {
            out.line("")?;
        }
        print_described(out, t, entries, &rows)?;
        match backlog {
            Some((0, _)) => out.line("All records are in the bucket.")?,
            Some((offsets, age_ms)) => out.line(&format!(
                "{offsets} offset(s) are not in the bucket; the oldest has waited {} s.",
                age_ms / 1000
            ))?,
            None => {}
        }
    }

    if out.json {
        // A single requested topic is printed as an object.
        if names.len() == 1 { out.one_or_many(values) } else { out.value(&Value::Array(values)) }
    } else {
        Ok(())
    }
}

/// Of a tiered topic: how many offsets are not uploaded, and for how many milliseconds.
fn upload_backlog(
    cluster: &Cluster,
    admin: &Admin,
    topic: &TopicMetadata,
    entries: &[ConfigEntry],
    rows: &[Described],
) -> Option<(i64, i64)> {
    set_of(entries).find(|config| *config == ("remote.storage.enable", "true"))?;
    let end = |(p, bounds): &Described| {
        Some((TopicPartition::new(topic.name.clone(), p.id), bounds.as_ref()?.1))
    };
    let (partitions, ends): (Vec<_>, Vec<_>) = rows.iter().map(end).collect::<Option<_>>()?;
    let backlogs = admin.upload_backlogs(&partitions, cluster.timeout).ok()?;
    let offsets = backlogs.iter().zip(&ends).map(|((_, next, _), end)| (end - next).max(0)).sum();
    let age_ms = backlogs.iter().map(|(.., age_ms)| *age_ms).max()?;
    (backlogs.len() == partitions.len()).then_some((offsets, age_ms))
}

/// A partition with its first and its next offset, where they are known.
type Described<'a> = (&'a PartitionMetadata, Option<(Option<i64>, i64)>);

/// The topic's configuration overrides.
fn set_of(entries: &[ConfigEntry]) -> impl Iterator<Item = (&str, &str)> {
    entries
        .iter()
        .filter(|e| e.source == 1)
        .map(|e| (e.name.as_str(), e.value.as_deref().unwrap_or("(hidden)")))
}

fn described_json(t: &TopicMetadata, entries: &[ConfigEntry], rows: &[Described]) -> Value {
    let partitions: Vec<Value> = rows
        .iter()
        .map(|(p, bounds)| {
            let (first, next) = bounds.unzip();
            json!({
                "partition": p.id,
                "leader": p.leader,
                "leader_epoch": p.leader_epoch,
                "replicas": p.replicas,
                "isr": p.isr,
                "first_offset": first.flatten(),
                "next_offset": next,
            })
        })
        .collect();
    let set: serde_json::Map<String, Value> =
        set_of(entries).map(|(k, v)| (k.to_owned(), Value::from(v))).collect();
    json!({
        "topic": &*t.name,
        "id": t.id.to_string(),
        "internal": t.internal,
        "partitions": partitions,
        "config": set,
        "purposes": purposes(entries),
    })
}

fn print_described(
    out: &mut Out,
    t: &TopicMetadata,
    entries: &[ConfigEntry],
    rows: &[Described],
) -> CommandResult {
    let durability =
        entries.iter().find(|e| e.name == "wellhead.durability").and_then(|e| e.value.as_deref());
    let durability = durability.map_or(String::new(), |d| format!(", durability {d}"));
    let purposes = match purposes(entries).join(",") {
        list if list.is_empty() => list,
        list => format!(", purpose {list}"),
    };
    let count = t.partitions.len();
    out.line(&format!(
        "{} (id {}): {count} partition{}{durability}{purposes}",
        t.name,
        t.id,
        if count == 1 { "" } else { "s" }
    ))?;
    for (k, v) in set_of(entries) {
        out.line(&format!("  {k}={v}"))?;
    }

    let ids = |v: &[i32]| v.iter().map(ToString::to_string).collect::<Vec<_>>().join(",");
    let rows: Vec<Vec<String>> = rows
        .iter()
        .map(|(p, bounds)| {
            let show =
                |offset: Option<i64>| offset.map_or_else(|| "?".to_owned(), |o| o.to_string());
            let (first, next) = bounds.unzip();
            let leader = if p.leader < 0 { "none".to_owned() } else { p.leader.to_string() };
            vec![
                p.id.to_string(),
                leader,
                ids(&p.replicas),
                ids(&p.isr),
                show(first.flatten()),
                show(next),
            ]
        })
        .collect();
    out.table(&["PARTITION", "LEADER", "REPLICAS", "IN SYNC", "FIRST OFFSET", "NEXT OFFSET"], &rows)
}

fn alter(
    cluster: &Cluster,
    admin: &Admin,
    out: &mut Out,
    name: &str,
    (partitions, replicas): (Option<i32>, Option<u16>),
    configs: Vec<(String, String)>,
    delete_config: Vec<String>,
) -> CommandResult {
    one(cluster, admin, name)?;

    let mut changes: Vec<ConfigChange> = configs
        .into_iter()
        .map(|(name, value)| ConfigChange { name, op: AlterOp::Set, value: Some(value) })
        .collect();
    changes.extend(delete_config.into_iter().map(|name| ConfigChange {
        name,
        op: AlterOp::Delete,
        value: None,
    }));
    if changes.is_empty() && partitions.is_none() && replicas.is_none() {
        return Err(Failure::new("There is nothing to change")
            .hint("Give --partitions, --replicas, --config or --delete-config."));
    }

    if !changes.is_empty() {
        let resource = ConfigResource { kind: ResourceType::Topic, name: name.to_owned() };
        let answers = admin
            .incremental_alter_configs(&[(resource, changes)], cluster.timeout, false)
            .map_err(|e| cluster.failure(&e))?;
        for (_, answer) in answers {
            answer.map_err(|e| cluster.topic_failure(admin, name, &e))?;
        }
    }

    if let Some(total) = partitions {
        let answers = admin
            .create_partitions(&[(name, total, Vec::new())], cluster.timeout, false)
            .map_err(|e| cluster.failure(&e))?;
        for (_, answer) in answers {
            answer.map_err(|e| cluster.topic_failure(admin, name, &e))?;
        }
    }

    if let Some(factor) = replicas {
        reassignment::replicate(cluster, admin, out, name, usize::from(factor))?;
    }

    if out.json {
        out.value(&json!({ "topic": name, "changed": true }))
    } else {
        out.line(&format!("Changed topic {name}."))
    }
}

/// Refuses to delete the schema registry's topic.
fn protect_registry(topic: &str) -> CommandResult {
    if topic != "_schemas" {
        return Ok(());
    }
    let why = "Nothing was deleted: _schemas holds the schema registry, and records that refer to \
               its schema ids cannot be decoded without it";
    Err(Failure::new(why).hint("To delete it anyway: wellhead topic delete _schemas --force"))
}

fn delete(cluster: &Cluster, admin: &Admin, out: &mut Out, names: &[String]) -> CommandResult {
    let names: Vec<&str> = names.iter().map(String::as_str).collect();
    let outcomes = admin.delete_topics(&names, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    wellhead_query::cache::purge(admin, cluster.timeout);
    let (mut failures, mut offers) = (Vec::new(), NameSuggester::default());
    for (name, outcome) in outcomes {
        match outcome {
            Ok(()) if out.json => out.value(&json!({ "topic": name, "deleted": true }))?,
            Ok(()) => out.line(&format!("Deleted topic {name}."))?,
            Err(e) => failures.push(cluster.topic_failure_of(admin, &name, &e, &mut offers)),
        }
    }
    out.flush()?;
    Failure::each(failures)
}
