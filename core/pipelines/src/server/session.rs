//! One request's view of the catalog, and what its caller may see and change.

use super::node::{Node, REQUEST_TIMEOUT, Synced};
use super::shadowing;
use crate::catalog::{Catalog, Object, ObjectId, sql_catalog};
use crate::protocol::{Status, Version};
use std::collections::BTreeMap;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_broker::extension::{CLUSTER, Identity, Kind, Operation};
use wellhead_session::{Resolver, Scope, Topics};
use wellhead_sql::syntax::Statement;
use wellhead_streams::plan::Source;
use wellhead_streams::sql;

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

    /// The definitions of the visible relations.
    pub fn definitions(&self) -> impl Iterator<Item = &str> {
        let visible = self.catalog.live().filter(|object| self.is_visible(object));
        let usable = visible.filter(|object| !shadowing::is_overridden(self, object));
        usable.filter_map(|object| Some(object.relation.as_ref()?.definition.as_str()))
    }

    pub fn sql_catalog(&self) -> sql::Catalog {
        sql_catalog(self.definitions(), self.node.registry_for(self.caller).ok().as_deref())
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
        let none = || Ok(sql::Catalog::new());
        let mut resolver = Resolver::new(declared, &none, &topics);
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
