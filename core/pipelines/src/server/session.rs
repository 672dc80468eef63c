//! One request's view of the catalog, and what its caller may see and change.

use super::node::{Node, REQUEST_TIMEOUT, Synced};
use super::shadowing;
use crate::catalog::{Catalog, Object, ObjectId, sql_catalog};
use crate::protocol::{Status, Version};
use std::collections::{BTreeMap, BTreeSet};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_broker::extension::{CLUSTER, Identity, Kind, Operation};
use wellhead_session::{Resolver, Scope, Topics};
use wellhead_sql::syntax::Statement;
use wellhead_streams_plan::Source;
use wellhead_streams_sql as sql;

#[derive(Clone)]
pub struct Session<'a> {
    pub node: &'a Node,
    pub caller: &'a Identity,
    pub catalog: Arc<Catalog>,
    pub version: Version,
    /// Its catalog may have the objects of statements that were not executed.
    pub is_dry_run: bool,
    statuses: Arc<BTreeMap<ObjectId, Status>>,
}

impl<'a> Session<'a> {
    pub fn open(node: &'a Node, caller: &'a Identity) -> Result<Session<'a>> {
        Ok(Session::new(node, caller, node.sync(None)?))
    }

    /// A session with the statuses of only some objects, so that its cost does not depend on the
    /// number of queries.
    pub fn open_for(
        node: &'a Node,
        caller: &'a Identity,
        wanted: impl Fn(&Catalog) -> BTreeSet<ObjectId>,
    ) -> Result<Session<'a>> {
        let ids = wanted(&node.cached_catalog());
        let mut synced = node.sync(Some(ids.clone()))?;
        if !wanted(&synced.catalog).is_subset(&ids) {
            synced = node.sync(None)?;
        }
        Ok(Session::new(node, caller, synced))
    }

    pub fn without_statuses(node: &'a Node, caller: &'a Identity) -> Result<Session<'a>> {
        Session::open_for(node, caller, |_| BTreeSet::new())
    }

    pub fn new(node: &'a Node, caller: &'a Identity, synced: Synced) -> Session<'a> {
        let Synced { version, catalog, statuses } = synced;
        Session { node, caller, catalog, version, is_dry_run: false, statuses }
    }

    /// Changes only this session's copy of the catalog.
    pub fn stage(&mut self, object: &Object) {
        Arc::make_mut(&mut self.catalog).put(object);
    }

    pub fn status(&self, object: &Object) -> Status {
        self.statuses.get(&object.id).cloned().unwrap_or_default()
    }

    /// This also guards a query's statement and error, which may quote records.
    pub fn may_manage(&self, object: &Object) -> bool {
        object.owner.principal() == self.caller.principal()
            || self.node.host.permits(self.caller, Operation::Alter, Kind::Cluster, CLUSTER)
    }

    pub fn check_may_manage(&self, object: &Object) -> Result<()> {
        if object.owner.principal() == self.caller.principal() {
            return Ok(());
        }
        self.authorize_cluster(Operation::Alter).map_err(|e| {
            let name = if self.is_visible(object) { &object.name } else { "an affected object" };
            Error::new(e.code, format!("{name} has another owner: {}", e.message()))
        })
    }

    /// The same for a statement that names the object, which a member leaves to its pipeline.
    pub fn check_may_change(&self, object: &Object) -> Result<()> {
        self.check_may_manage(object)?;
        let (name, stored) = (&object.name, &self.catalog.stored(object).name);
        object.member_of.map_or(Ok(()), |_| {
            let why = format!(
                "{name} belongs to the pipeline {stored}: change or remove it with CREATE OR \
                 REPLACE PIPELINE, and name {stored} in other statements"
            );
            Err(Error::invalid_arg(why))
        })
    }

    pub fn may_describe(&self, topic: &str) -> bool {
        self.node.host.permits(self.caller, Operation::Describe, Kind::Topic, topic)
    }

    /// A stream or table is visible with its topic. A client runs a view's definition itself, so
    /// seeing it takes Read on the view's name, and it reveals all topics behind it.
    pub fn is_visible(&self, object: &Object) -> bool {
        // A name that the catalog lacks is a topic.
        let mut behind = (object.uses.iter())
            .filter_map(|name| self.catalog.named(name).map_or(Some(&**name), |o| o.topic()));
        let may_read_view = || {
            self.node.host.permits(self.caller, Operation::Read, Kind::Topic, &object.name)
                && behind.all(|topic| self.may_describe(topic))
        };
        self.may_manage(object)
            || object.relation.is_some()
                && object.topic().map_or_else(may_read_view, |topic| self.may_describe(topic))
    }

    pub fn authorize_cluster(&self, operation: Operation) -> Result<()> {
        self.node.host.authorize(self.caller, operation, Kind::Cluster, CLUSTER)
    }

    pub fn authorize_topic(&self, operation: Operation, topic: &str) -> Result<()> {
        self.node.host.authorize(self.caller, operation, Kind::Topic, topic)
    }

    pub fn find(&self, name: &str) -> Result<&Arc<Object>> {
        self.catalog.find(name, |object| self.is_visible(object))
    }

    /// The definitions of the visible relations among these names (None: among all), and of what
    /// their views read.
    pub fn definitions<'s>(&'s self, names: Option<&'s BTreeSet<String>>) -> Vec<&'s str> {
        let mut objects = match names {
            Some(names) => self.catalog.with_view_inputs(names),
            None => self.catalog.live().collect(),
        };
        objects.retain(|object| self.is_visible(object) && !shadowing::is_overridden(self, object));
        objects.iter().filter_map(|o| Some(o.relation.as_ref()?.definition.as_str())).collect()
    }

    /// The SQL catalog of those definitions.
    pub fn sql_catalog_of(&self, names: Option<&BTreeSet<String>>) -> sql::Catalog {
        let registry = self.node.registry_for(self.caller).ok();
        sql_catalog(self.definitions(names).into_iter(), registry.as_deref())
    }

    /// The SQL catalog of one name.
    pub fn sql_catalog(&self, name: &str) -> sql::Catalog {
        self.sql_catalog_of(Some(&[name.to_owned()].into()))
    }

    /// Adds the undeclared topics that a statement reads to a catalog. The caller's ACLs apply.
    /// `running` has the sources of the stored query that the statement repeats.
    pub fn resolve_in(
        &self,
        declared: sql::Catalog,
        statement: &Statement,
        running: &[Source],
    ) -> Result<Scope> {
        let client = self.node.admin(self.caller)?;
        let properties = client.access.properties();
        let topics = Topics { admin: client.admin.clone(), properties, timeout: REQUEST_TIMEOUT };
        // `declared` has what the statement names. Only an error's suggestion needs the others.
        let others = |names: Option<_>| {
            Ok(names.map_or_else(|| self.sql_catalog_of(None), |_| sql::Catalog::new()))
        };
        let mut resolver = Resolver::new(declared, &others, &topics);
        resolver.running = running;
        let scope = resolver.resolve(statement)?;
        // Other users would take the topic for the object.
        match scope.relations.iter().find(|r| r.schema.is_some() && self.is_relation(&r.name)) {
            Some(hidden) => Err(Error::invalid_arg(format!(
                "the name {} is taken: declare the topic under another name",
                hidden.name
            ))),
            None => scope.complete(),
        }
    }

    /// See [`Topics::with_captured_columns`]. The caller's ACLs apply.
    pub fn with_captured_columns(&self, create: &Statement) -> Result<Statement> {
        let client = self.node.admin(self.caller)?;
        let properties = client.access.properties();
        let topics = Topics { admin: client.admin.clone(), properties, timeout: REQUEST_TIMEOUT };
        Ok(topics.with_captured_columns(create)?.into_owned())
    }

    fn is_relation(&self, name: &str) -> bool {
        self.catalog.named(name).is_some_and(|object| object.relation.is_some())
    }

    /// An object whose statement uses this one.
    pub fn dependent_of(&self, object: &Object) -> Option<&Arc<Object>> {
        self.catalog.live().find(|other| other.uses.contains(&object.name))
    }
}
