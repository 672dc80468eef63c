//! The stored streams, tables, queries and sinks, and their records in the catalog topic.
//!
//! The topic holds objects, not statements, so loading it executes nothing and an unreadable record
//! affects only its own object. `object/ID` is an [`Object`] as JSON, and `node/ID` the node
//! of its first instance. `siblings/ID` has the [`Siblings`] of a query with several. `security`
//! says whether the last leader enforced ACLs; see [`Catalog::security_change`].
//!
//! A pipeline is one record. The catalog derives an object for each of its members, so that their
//! names resolve like any other, and nothing can change them apart from it.
//!
//! A stored plan is never planned again. It keeps the schemas of undeclared topics, as they were
//! resolved with the caller's ACLs. The schema registry's URL is stored as a placeholder, and a
//! sink stores only its connection's name.

pub use wellhead_session::stored::definitions::{
    from_stored, revision, sql_catalog, to_stored, uses_registry,
};
pub use wellhead_session::stored::protocol::{ObjectId, PREFIX, to_json};

use crate::compat::Typing;
use crate::edit::EditState;
use serde::{Deserialize, Serialize};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::props::nearest;
use wellhead_base::{Error, Result, SqlState, fnv};
use wellhead_broker::extension::{AclState, Identity};
use wellhead_sql::syntax::Statement;
use wellhead_streams_engine::evolve::table_columns::TableColumns;
use wellhead_streams_plan::{NodeOp, Plan, Source};
use wellhead_streams_sql as sql;
use wellhead_streams_sql::{OptimizerVersion, QueryResult, execute, names};

/// Every node holds the whole catalog, and receives it again from each new leader.
pub const CATALOG_BYTES_MAX: usize = 4 << 20;

const SECURITY_KEY: &str = "security";

/// A declaration has a relation, an INSERT, a pipeline or a sink has a job, and CREATE ... AS has
/// both.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Object {
    pub id: ObjectId,
    /// The id of the request that last changed the object. A retry finds its own change by it.
    pub revision: u64,
    pub name: String,
    pub owner: Identity,
    pub statement: String,
    /// The names of the other relations that the statement uses.
    pub uses: BTreeSet<String>,
    /// A query's new outputs, or a topic declared with `partitions`. They gain replicas.
    #[serde(default)]
    pub created_topics: BTreeSet<String>,
    pub relation: Option<Relation>,
    pub job: Option<Job>,
    pub desired: DesiredState,
    #[serde(default)]
    pub edit: EditState,
    #[serde(default)]
    pub recovery: Recovery,
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub pipeline: Option<Pipeline>,
    /// The pipeline from which it is derived. Such an object is never stored.
    #[serde(skip)]
    pub member_of: Option<ObjectId>,
}

/// The statements of an object whose job has several results.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Pipeline {
    pub members: Vec<Member>,
    /// By name, the ids of the topics that it has created for statements that are removed.
    #[serde(default, skip_serializing_if = "BTreeMap::is_empty")]
    pub former_topics: BTreeMap<String, String>,
    /// The topics that its DROP deletes.
    #[serde(default, skip_serializing_if = "BTreeSet::is_empty")]
    pub deleted_topic_ids: BTreeSet<String>,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Member {
    pub name: String,
    pub uses: BTreeSet<String>,
    pub relation: Relation,
}

/// The SKIP and REPLAY statements so far. A replacement keeps them.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Recovery {
    pub skipped: Vec<String>,
    /// The request id of the last REPLAY, or 0.
    pub replay: u64,
}

/// A stream, table or view.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Relation {
    /// None for a view.
    pub topic: Option<String>,
    pub is_stream: bool,
    /// What `sql::Catalog::export` returns, as JSON text.
    pub definition: String,
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Job {
    pub work: Work,
    pub reads: BTreeSet<String>,
    pub writes: BTreeSet<String>,
    pub memory_bytes: u64,
    /// The option `disk`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub disk_bytes: Option<u64>,
    /// The option `max_ahead`.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub max_ahead_ms: Option<i64>,
    #[serde(default, skip_serializing_if = "OptimizerVersion::is_default")]
    pub optimizer_version: OptimizerVersion,
    #[serde(default, skip_serializing_if = "Typing::is_release_5")]
    pub typing: Typing,
    /// The value columns that each source table stores. A query of release 0.4 stores all.
    #[serde(default, skip_serializing_if = "TableColumns::is_empty")]
    pub table_columns: TableColumns,
    #[serde(default)]
    pub instances: Instances,
    /// The option `application`. A replacement keeps it.
    #[serde(default, skip_serializing_if = "Option::is_none")]
    pub adoption: Option<Adoption>,
}

/// The application of `wellhead sql` that a query continues. See `server::adoption`.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
pub struct Adoption {
    pub application: String,
    /// A refill gives the query a new id, and with it an application of its own.
    pub by: ObjectId,
}

#[derive(Clone, Copy, Debug, PartialEq, Serialize, Deserialize)]
pub struct Instances {
    /// The option `instances`.
    pub wanted: u16,
    /// Its greatest value so far. Each of that many ids may have to be fenced.
    pub ids: u16,
}

impl Default for Instances {
    fn default() -> Instances {
        Instances { wanted: 1, ids: 1 }
    }
}

impl Instances {
    pub fn was_always_one(self) -> bool {
        self.ids == 1
    }
}

/// Where the instances after the first run. Those of an earlier revision are stopping.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct Siblings {
    pub revision: u64,
    /// It shows the first instance also a sibling that has come and gone since it last looked.
    pub changes: u64,
    /// By instance.
    pub nodes: BTreeMap<u16, i32>,
}

impl Job {
    /// Where a sink writes.
    pub fn destination(&self) -> Option<&str> {
        if let Work::Sink { destination, .. } = &self.work { Some(destination) } else { None }
    }
}

/// Plans and sources are JSON text, which only the node that runs them has to understand.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum Work {
    Query { plan: String },
    Sink { source: String, options: Vec<(String, String)>, destination: String },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
#[serde(rename_all = "snake_case")]
pub enum DesiredState {
    Running,
    Paused,
    /// Paused by the cluster, because it may have crashed a node.
    Parked,
    /// The object stays until a node has cleaned up. The id protects a newer topic of that name.
    Dropped {
        delete_topic_id: Option<String>,
    },
    /// Never stored: stands in for a record that this node cannot decode.
    Unreadable(String),
}

impl Object {
    /// An object without a statement.
    pub fn new(id: ObjectId, name: String, owner: Identity) -> Object {
        Object {
            id,
            revision: 0,
            name,
            owner,
            statement: String::new(),
            uses: BTreeSet::new(),
            created_topics: BTreeSet::new(),
            relation: None,
            job: None,
            desired: DesiredState::Running,
            edit: EditState::default(),
            recovery: Recovery::default(),
            pipeline: None,
            member_of: None,
        }
    }
    /// The new revision restarts its query with the rights of that owner.
    pub fn given_to(&self, owner: Identity) -> Object {
        Object { owner, revision: self.revision.wrapping_add(1), ..self.clone() }
    }
    pub fn topic(&self) -> Option<&str> {
        self.relation.as_ref()?.topic.as_deref()
    }
    /// The topic of a query's only result: its own, or the target of an INSERT.
    pub fn output_topic(&self) -> Option<&str> {
        let job = self.job.as_ref().filter(|_| self.pipeline.is_none())?;
        let Job { work: Work::Query { plan }, writes, .. } = job else {
            return None;
        };
        if self.relation.is_some() || writes.len() == 1 {
            return self.topic().or(writes.first().map(String::as_str));
        }
        // The sinks of dead letters come last.
        from_stored::<Plan>(plan, None).ok()?.nodes.iter().find_map(|node| match &node.op {
            NodeOp::Sink(sink) => writes.get(&sink.topic).map(String::as_str),
            _ => None,
        })
    }
    /// The same with the results of a pipeline.
    pub fn output_topics(&self) -> impl Iterator<Item = &str> {
        let members = self.members().iter().filter_map(|member| member.relation.topic.as_deref());
        members.chain(self.output_topic())
    }
    pub fn members(&self) -> &[Member] {
        self.pipeline.as_ref().map_or(&[], |pipeline| &pipeline.members)
    }
    /// Its name, and those of its members.
    pub fn names(&self) -> impl Iterator<Item = &String> {
        [&self.name].into_iter().chain(self.members().iter().map(|member| &member.name))
    }
    /// The object that the catalog derives for one of its members.
    pub fn member_object(&self, member: &Member) -> Object {
        Object {
            uses: member.uses.clone(),
            relation: Some(member.relation.clone()),
            member_of: Some(self.id),
            ..Object::new(self.member_id(member), member.name.clone(), self.owner.clone())
        }
    }
    fn member_id(&self, member: &Member) -> ObjectId {
        ObjectId(fnv::hash(&[&self.id.0.to_be_bytes(), member.name.as_bytes()]))
    }
    pub fn instances(&self) -> Instances {
        self.job.as_ref().map_or_default(|job| job.instances)
    }
    /// The application of `wellhead sql` in which it runs.
    pub fn adopted(&self) -> Option<&str> {
        let adoption = self.job.as_ref()?.adoption.as_ref()?;
        (adoption.by == self.id).then_some(&adoption.application)
    }
    /// Its group, and its `application.id`.
    pub fn application(&self) -> String {
        self.adopted().map_or_else(|| self.id.application(), str::to_owned)
    }
    /// The prefix of its internal topics. An adopted id may be the prefix of another one.
    pub fn topic_prefix(&self) -> String {
        self.adopted().map_or_else(|| self.id.application(), |id| format!("{id}-"))
    }
    /// The `transactional.id` and `group.instance.id` of an instance.
    pub fn instance_id(&self, instance: u16) -> String {
        let application = self.id.application();
        if instance == 0 { application } else { format!("{application}-{instance}") }
    }
    /// Those of all instances that it has ever had.
    pub fn instance_ids(&self) -> Vec<String> {
        (0..self.instances().ids).map(|instance| self.instance_id(instance)).collect()
    }
    /// Whether a query writes its rows.
    pub fn is_computed(&self) -> bool {
        self.job.is_some() || self.member_of.is_some()
    }
    pub fn is_dropped(&self) -> bool {
        matches!(self.desired, DesiredState::Dropped { .. })
    }
    pub fn is_unreadable(&self) -> bool {
        matches!(self.desired, DesiredState::Unreadable(_))
    }
    pub fn is_sink(&self) -> bool {
        matches!(self.job, Some(Job { work: Work::Sink { .. }, .. }))
    }
    /// A paused query needs a node too, which fences its last instance.
    pub fn needs_node(&self) -> bool {
        self.job.is_some() || self.is_dropped()
    }
    /// An edit keeps it stopped, until other objects have done their part.
    pub fn is_held(&self) -> bool {
        self.desired == DesiredState::Running
            && !(self.edit.awaits_ready.is_empty() && self.edit.awaits_stop.is_empty())
    }
    /// The memory that each instance takes from its node's budget.
    pub fn reserved_bytes(&self) -> u64 {
        let running = self.job.as_ref().filter(|_| self.desired == DesiredState::Running);
        running.map_or(0, |job| job.memory_bytes)
    }
    /// Its type as a word of SQL.
    pub fn kind(&self) -> &'static str {
        match &self.relation {
            Some(relation) if relation.topic.is_none() => "view",
            Some(relation) if relation.is_stream => "stream",
            Some(_) => "table",
            None if self.is_sink() => "sink",
            None if self.pipeline.is_some() => "pipeline",
            None => "query",
        }
    }
    fn decode(id: ObjectId, value: &str) -> Object {
        // As bytes, like the protocol, so that the deserializer is compiled once.
        let decoded = serde_json::from_slice(value.as_bytes()).map(Object::upgraded);
        decoded.unwrap_or_else(|e| Object {
            desired: DesiredState::Unreadable(e.to_string()),
            ..Object::new(id, format!("unreadable_{id}"), Identity::node())
        })
    }
}

/// A key and its value; None is a tombstone.
pub type Record = (String, Option<String>);

pub fn object_record(id: ObjectId, object: Option<&Object>) -> Record {
    debug_assert!(object.is_none_or(|o| o.member_of.is_none()), "a member has no record");
    (format!("object/{id}"), object.map(to_json))
}

pub fn placement_record(id: ObjectId, node: Option<i32>) -> Record {
    (format!("node/{id}"), node.map(|node| node.to_string()))
}

pub fn siblings_record(id: ObjectId, siblings: Option<&Siblings>) -> Record {
    (format!("siblings/{id}"), siblings.map(to_json))
}

/// The latest record of each key.
#[derive(Clone, Debug, Default)]
pub struct Catalog {
    records: BTreeMap<Arc<str>, Arc<str>>,
    objects: BTreeMap<ObjectId, Arc<Object>>,
    /// The name of each object in lower case.
    names: BTreeSet<(Arc<str>, ObjectId)>,
    placements: BTreeMap<ObjectId, i32>,
    siblings: BTreeMap<ObjectId, Siblings>,
}

impl Catalog {
    pub fn from_records(records: &[Record]) -> Catalog {
        let mut catalog = Catalog::default();
        catalog.apply(records);
        catalog
    }

    pub fn apply(&mut self, records: &[Record]) {
        fn set<K: Ord, V>(map: &mut BTreeMap<K, V>, key: K, value: Option<V>) {
            match value {
                Some(value) => map.insert(key, value),
                None => map.remove(&key),
            };
        }
        for (key, value) in records {
            let value = value.as_deref();
            set(&mut self.records, key.as_str().into(), value.map(Arc::from));
            match key.split_once('/').map(|(kind, id)| (kind, ObjectId::parse(id))) {
                Some(("object", Some(id))) => self.set_object(id, value),
                Some(("node", Some(id))) => {
                    set(&mut self.placements, id, value.and_then(|v| v.parse().ok()));
                }
                Some(("siblings", Some(id))) => {
                    let decoded = value.and_then(|v| serde_json::from_slice(v.as_bytes()).ok());
                    set(&mut self.siblings, id, decoded);
                }
                // A later release may add other keys.
                _ => {}
            }
        }
    }

    fn set_object(&mut self, id: ObjectId, value: Option<&str>) {
        if let Some(old) = self.remove(id) {
            old.members().iter().for_each(|member| drop(self.remove(old.member_id(member))));
        }
        let Some(new) = value.map(|value| Object::decode(id, value)) else { return };
        for member in new.members().iter().filter(|_| !new.is_dropped()) {
            self.insert(new.member_id(member), new.member_object(member));
        }
        self.insert(id, new);
    }

    fn insert(&mut self, id: ObjectId, object: Object) {
        self.names.insert((object.name.to_lowercase().into(), id));
        self.objects.insert(id, Arc::new(object));
    }

    fn remove(&mut self, id: ObjectId) -> Option<Arc<Object>> {
        let object = self.objects.remove(&id)?;
        self.names.remove(&(object.name.to_lowercase().into(), id));
        Some(object)
    }

    pub fn put(&mut self, object: &Object) {
        self.apply(&[object_record(object.id, Some(object))]);
    }
    pub fn records(&self) -> Vec<Record> {
        self.records.iter().map(|(key, value)| (key.to_string(), Some(value.to_string()))).collect()
    }
    pub fn bytes(&self) -> usize {
        self.records.values().map(|value| value.len()).sum()
    }
    pub fn get(&self, id: ObjectId) -> Option<&Arc<Object>> {
        self.objects.get(&id)
    }
    /// The pipeline of a member, and otherwise the object itself.
    pub fn stored<'a>(&'a self, object: &'a Object) -> &'a Object {
        object.member_of.and_then(|id| self.get(id)).map_or(object, AsRef::as_ref)
    }
    pub fn node_of(&self, id: ObjectId) -> Option<i32> {
        self.placements.get(&id).copied()
    }
    pub fn siblings(&self, id: ObjectId) -> Option<&Siblings> {
        self.siblings.get(&id)
    }
    /// The siblings of its current revision, each with its node.
    pub fn active_siblings(&self, object: &Object) -> impl Iterator<Item = (u16, i32)> + use<'_> {
        let current = self.siblings(object.id).filter(|s| s.revision == object.revision);
        current.into_iter().flat_map(|siblings| &siblings.nodes).map(|(n, node)| (*n, *node))
    }
    /// All instances that are placed, each with its node.
    pub fn nodes_of(&self, object: &Object) -> Vec<(u16, i32)> {
        let first = self.node_of(object.id).map(|node| (0, node));
        first.into_iter().chain(self.active_siblings(object)).collect()
    }
    pub fn instance_on(&self, object: &Object, node: i32) -> Option<u16> {
        let sibling = || self.active_siblings(object).find(|(_, at)| *at == node).map(|(n, _)| n);
        if self.node_of(object.id) == Some(node) { Some(0) } else { sibling() }
    }
    /// Includes the objects that are being dropped.
    pub fn all(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.objects.values()
    }
    pub fn live(&self) -> impl Iterator<Item = &Arc<Object>> {
        self.all().filter(|object| !object.is_dropped())
    }
    pub fn jobs(&self) -> impl Iterator<Item = (&Arc<Object>, &Job)> {
        self.live().filter_map(|object| Some((object, object.job.as_ref()?)))
    }
    pub fn assigned_to(&self, node: i32) -> impl Iterator<Item = &Arc<Object>> {
        self.all().filter(move |o| o.needs_node() && self.instance_on(o, node).is_some())
    }

    /// The records to write when the cluster has been secured or opened, and otherwise none.
    ///
    /// An anonymous client of an open cluster has all rights. When the cluster is secured, its
    /// objects pass to the node, so they keep running and no later anonymous client owns them.
    /// Objects that such a client creates under ACLs stay its own. A catalog of release 0.5 does
    /// not tell which kind it has, so it counts as open only if there is no ACL.
    pub fn security_change(&self, acls: AclState) -> Vec<Record> {
        let state = if acls == AclState::Disabled { "open" } else { "secured" };
        let before = self.records.get(SECURITY_KEY).map(|state| &**state);
        if before == Some(state) {
            return Vec::new();
        }
        let mut records = vec![(SECURITY_KEY.to_owned(), Some(state.to_owned()))];
        if before == Some("open") || before.is_none() && acls == AclState::Empty {
            for object in self.live().filter(|o| o.member_of.is_none() && o.owner.is_anonymous()) {
                records.push(object_record(object.id, Some(&object.given_to(Identity::node()))));
            }
        }
        records
    }

    /// Names are unique, ignoring case.
    pub fn named(&self, name: &str) -> Option<&Arc<Object>> {
        let alike: Arc<str> = name.to_lowercase().into();
        let ids = self.names.range((alike.clone(), ObjectId(0))..=(alike, ObjectId(u64::MAX)));
        let mut live = ids.map(|(_, id)| &self.objects[id]).filter(|object| !object.is_dropped());
        live.nth(names::find(name, live.clone().map(|object| object.name.as_str()))?)
    }

    /// The objects of these names, and those that the views among them read.
    pub fn with_view_inputs<'a>(&'a self, names: &'a BTreeSet<String>) -> Vec<&'a Arc<Object>> {
        let mut open: Vec<&String> = names.iter().collect();
        let mut found = BTreeMap::new();
        while let Some(name) = open.pop() {
            if let Some(object) = self.named(name)
                && found.insert(object.id, object).is_none()
                && object.kind() == "view"
            {
                open.extend(&object.uses);
            }
        }
        found.into_values().collect()
    }

    /// A hidden object seems not to exist. The error suggests the nearest visible name.
    pub fn find(&self, name: &str, is_visible: impl Fn(&Object) -> bool) -> Result<&Arc<Object>> {
        self.named(name).filter(|object| is_visible(object)).ok_or_else(|| {
            let names = self.live().filter(|o| is_visible(o)).map(|o| o.name.as_str());
            let hint = nearest(names, name).map(|near| format!("; did you mean {near}?"));
            Error::sql(
                SqlState::UndefinedTable,
                format!(
                    "the cluster has no stream, table, query or sink {name}{}",
                    hint.unwrap_or_default()
                ),
            )
        })
    }

    /// The jobs that feed these topics, directly or through others. Each follows its inputs.
    pub fn upstream(&self, topics: &BTreeSet<String>) -> Vec<(&Arc<Object>, &Job)> {
        let mut unvisited: Vec<_> = self.jobs().collect();
        let (mut path, mut ordered) = (Vec::<(&Arc<Object>, &Job)>::new(), Vec::new());
        loop {
            let reads = path.last().map_or(topics, |(_, job)| &job.reads);
            match unvisited.iter().position(|(_, job)| !job.writes.is_disjoint(reads)) {
                Some(at) => path.push(unvisited.swap_remove(at)),
                None if path.is_empty() => return ordered,
                None => ordered.extend(path.pop()),
            }
        }
    }
}

/// The names and types of a relation's columns, including computed ones.
pub fn columns_of(catalog: &sql::Catalog, name: &str) -> Result<Vec<(String, String)>> {
    match execute(&mut catalog.clone(), &Statement::Describe(name.to_owned()))?.result {
        QueryResult::Rows(columns) => Ok(columns),
        _ => unreachable!("DESCRIBE returns rows"),
    }
}

/// How to read a relation straight from its topic. Fails if that would miss columns.
pub fn plain_source(catalog: &sql::Catalog, name: &str) -> Result<Source> {
    let (entry, _, stored) = catalog.find(name)?;
    let is_plain =
        columns_of(catalog, name)?.iter().all(|(column, _)| stored.index(column).is_some());
    entry.source.clone().filter(|_| is_plain).ok_or_else(|| {
        Error::invalid_arg(format!(
            "{name} is a view or has computed columns: store its rows by CREATE ... AS SELECT"
        ))
    })
}
