//! What a session knows by name: its declarations, and its connection to everything else.

use crate::origin::Origin;
use crate::scope::{Resolver, Scope};
use crate::stored::{Client, StatementResult};
use crate::topics::Topics;
use std::collections::BTreeSet;
use std::sync::Arc;
use std::time::Duration;
use wellhead_base::{Code, Result};
use wellhead_client::Admin;
use wellhead_expr::notice::Notice;
use wellhead_formats::registry;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::Catalog;

/// Waits for the queries that feed these topics, and returns the warnings for their reader.
pub(crate) type AwaitWriters<'a> = dyn FnMut(&BTreeSet<String>) -> Result<Vec<Notice>> + 'a;

/// A clone shares the connections, and has its own declarations.
#[derive(Clone)]
#[non_exhaustive]
pub struct Namespace {
    /// The temporary declarations. Its registry is that of the session.
    pub declared: Catalog,
    pub topics: Topics,
    pub client: Arc<Client>,
    /// Whether a session without a registry uses that of the cluster.
    pub uses_cluster_registry: bool,
}

impl Namespace {
    /// Takes the properties of a client and of a schema registry. Sends no request.
    pub fn new(properties: &[(String, String)], timeout: Duration) -> Result<Namespace> {
        let all = wellhead_client::resolve_paths(properties.iter().cloned());
        let url = all.iter().rfind(|(name, _)| name == "schema.registry.url").map(|p| p.1.clone());
        url.as_ref().map_or(Ok(()), |url| registry::configure(url, &all))?;
        let mut properties = all.clone();
        properties.retain(|(name, _)| !registry::is_property(name));
        let admin = Admin::new(properties.iter().cloned())?;
        let client = Arc::new(Client::with_registry(admin.clone(), all));
        let mut declared = Catalog::new();
        declared.registry = url;
        let topics = Topics { admin, properties, timeout };
        Ok(Namespace { declared, topics, client, uses_cluster_registry: true })
    }

    /// The stored streams, tables and views. Brokers without stored queries have none.
    pub fn cluster_catalog(&self) -> Result<Catalog> {
        self.cluster_catalog_of(None)
    }

    /// Whether the cluster's catalog has a stream, table or view of this name.
    pub(crate) fn is_stored(&self, name: &str) -> Result<bool> {
        Ok(self.cluster_catalog_of(Some([name.to_owned()].into()))?.name_of(name).is_some())
    }

    pub(crate) fn cluster_catalog_of(&self, names: Option<BTreeSet<String>>) -> Result<Catalog> {
        let own = self.declared.registry.as_deref();
        let registry = own.or((!self.uses_cluster_registry).then_some(""));
        let mut catalog = match self.client.catalog_of(names, registry, self.topics.timeout) {
            Err(e) if matches!(e.code, Code::UNSUPPORTED_FEATURE | Code::UNSUPPORTED_VERSION) => {
                Catalog::new()
            }
            catalog => catalog?,
        };
        catalog.registry.take_if(|url| url.is_empty());
        Ok(catalog)
    }

    /// Resolves a statement's names, apart from the caller's own files. Before a one-off
    /// query, the stored queries that feed it catch up.
    pub fn resolve(
        &self,
        statement: &Statement,
        is_external: &dyn Fn(&str) -> bool,
    ) -> Result<Scope> {
        let mut scope = self.resolve_names(statement, is_external)?;
        self.await_inputs(statement, &mut scope, &mut |topics| self.prepare_read(topics))?;
        Ok(scope)
    }

    pub(crate) fn prepare_read(&self, topics: &BTreeSet<String>) -> Result<Vec<Notice>> {
        Ok(self.client.prepare_read(topics, self.topics.timeout))
    }

    pub(crate) fn resolve_names(
        &self,
        statement: &Statement,
        is_external: &dyn Fn(&str) -> bool,
    ) -> Result<Scope> {
        let load_cluster = |names| self.cluster_catalog_of(names);
        let mut resolver = Resolver::new(self.declared.clone(), &load_cluster, &self.topics);
        resolver.is_external = is_external;
        resolver.resolve(statement)
    }

    /// Adds the warnings about the relations that a statement reads. A one-off query waits for
    /// them.
    pub(crate) fn await_inputs(
        &self,
        statement: &Statement,
        scope: &mut Scope,
        await_writers: &mut AwaitWriters<'_>,
    ) -> Result<()> {
        let (topics, timeout) = (scope.topics(), self.topics.timeout);
        let is_stored = scope.relations.iter().any(|relation| relation.origin == Origin::Cluster);
        scope.warnings.extend(match statement {
            Statement::OneOff { query, describes } if query.explains() || *describes => Vec::new(),
            Statement::OneOff { .. } if is_stored => await_writers(&topics)?,
            Statement::OneOff { .. } | Statement::Select(_) if !topics.is_empty() => {
                self.client.read_warnings(&topics, timeout)
            }
            _ => Vec::new(),
        });
        let expired = self.expired_row_warnings(statement, scope);
        scope.warnings.extend(expired.into_iter().map(Notice::from));
        Ok(())
    }

    /// Has the cluster execute `script[at]`. An edit takes its dependents from the script.
    pub fn execute_stored(
        &self,
        script: &[Parsed],
        at: usize,
        timeout: Duration,
    ) -> Result<StatementResult> {
        self.client.execute_parsed(script, at, timeout)
    }
}

/// Whether a name in a one-off query is a file, without asking the cluster.
pub fn is_file(name: &str) -> bool {
    let is_pattern = || name.contains(['*', '?', '[']);
    name.contains('/')
        || name.contains('.') && (is_pattern() || std::path::Path::new(name).exists())
}
