//! Resolves the names of one statement. The order is: declarations, the cluster's catalog, topics.

use crate::origin::Origin;
use crate::topics::{Topics, Usage};
use std::collections::{BTreeSet, VecDeque};
use wellhead_base::ids::topic_name_valid;
use wellhead_base::props::nearest;
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::Scalar;
use wellhead_expr::notice::Notice;
use wellhead_formats::topic_schema::TopicSchema;
use wellhead_sql::syntax::{Statement, option};
use wellhead_sql::{is_postgres, parse_definition};
use wellhead_streams_plan::Source;
use wellhead_streams_sql::{Catalog, Position, inputs, names};

/// A relation that a statement reads.
#[non_exhaustive]
pub struct Relation {
    /// As the scope's catalog spells it.
    pub name: String,
    pub origin: Origin,
    /// None unless it is a topic that nothing declares.
    pub schema: Option<TopicSchema>,
}

/// The names of one statement.
#[derive(Default)]
#[non_exhaustive]
pub struct Scope {
    /// The declarations, and what the statement needs besides.
    pub catalog: Catalog,
    pub relations: Vec<Relation>,
    /// The names that the cluster does not know, each with its error. They may be files.
    pub missing: Vec<(String, Error)>,
    pub warnings: Vec<Notice>,
}

/// Returns the cluster's definitions of these names (None: of all), and of what their views read.
type LoadDefinitions<'a> = dyn Fn(Option<BTreeSet<String>>) -> Result<Catalog> + 'a;

/// Builds a [`Scope`]. It sends no request for a name that is declared.
pub struct Resolver<'a> {
    scope: Scope,
    topics: &'a Topics,
    load_cluster: &'a LoadDefinitions<'a>,
    /// The definitions that were loaded, and the names for which they were requested.
    cluster: Catalog,
    requested: BTreeSet<String>,
    /// The names that are yet to be resolved.
    pending: VecDeque<(String, Position)>,
    usage: Usage,
    /// The sources of the stored query that the statement repeats.
    pub running: &'a [Source],
    /// Whether a name is one of the caller's files.
    pub is_external: &'a dyn Fn(&str) -> bool,
}

impl<'a> Resolver<'a> {
    pub fn new(
        declared: Catalog,
        load_cluster: &'a LoadDefinitions<'a>,
        topics: &'a Topics,
    ) -> Resolver<'a> {
        let scope = Scope { catalog: declared, ..Scope::default() };
        let usage = Usage::default();
        Resolver {
            scope,
            topics,
            load_cluster,
            cluster: Catalog::new(),
            requested: BTreeSet::new(),
            pending: VecDeque::new(),
            usage,
            running: &[],
            is_external: &|_| false,
        }
    }

    pub fn resolve(mut self, statement: &Statement) -> Result<Scope> {
        self.usage.is_continuous = !matches!(statement, Statement::OneOff { .. });
        self.usage.reads_microseconds = statement.query().is_some();
        self.pending = VecDeque::from(match statement {
            Statement::Describe(name) => vec![(name.clone(), Position::default())],
            _ => inputs(statement),
        });
        // Rows are never written by a guessed schema.
        if let Statement::Insert { into, .. } = statement {
            self.add_defined(into)?;
        }
        let (mut seen, mut undeclared) = (BTreeSet::new(), Vec::new());
        while let Some((name, position)) = self.pending.pop_front() {
            if !seen.insert(name.clone()) {
                continue;
            }
            if !self.add_defined(&name)? {
                undeclared.push((name, position));
            } else if let Some(view) = self.scope.catalog.definition_of(&name).filter(|d| d.is_view)
            {
                self.usage.names.add(view.text);
                self.usage.reads_microseconds |= is_postgres(view.text);
                for input in parse_definition(view.text)?.relations.into_iter().map(|r| r.name) {
                    self.check_not_hidden(&name, &input).map_err(|e| position.annotate(&e))?;
                    self.pending.push_back((input, position));
                }
            }
        }
        if !undeclared.is_empty() {
            self.usage.names.add(query_text(statement));
            self.usage.needs_key_columns = match statement {
                Statement::OneOff { .. } | Statement::Describe(_) => false,
                Statement::Select(query) => seen.len() > 1 || query.has_joins(),
                _ => true,
            };
        }
        for (name, position) in undeclared {
            self.add_topic(&name, position)?;
        }
        Ok(self.scope)
    }

    /// Returns whether the caller or the cluster's catalog defines the name.
    fn add_defined(&mut self, name: &str) -> Result<bool> {
        let origin = if self.scope.catalog.name_of(name).is_some() {
            Origin::Declared
        } else if (self.is_external)(name) {
            return Ok(true);
        } else if self.is_stored(name)? {
            self.scope.catalog.share(&self.cluster, name)?;
            Origin::Cluster
        } else {
            return Ok(false);
        };
        if self.scope.relation(name).is_none() {
            let name = self.scope.catalog.find(name)?.0.name.clone();
            self.scope.relations.push(Relation { name, origin, schema: None });
        }
        Ok(true)
    }

    /// One request asks for all names that are known to be needed.
    fn is_stored(&mut self, name: &str) -> Result<bool> {
        if !self.requested.contains(name) && !self.cluster.contains(name) {
            let pending = self.pending.iter().map(|(name, _)| name.as_str());
            let names: BTreeSet<_> = pending.chain([name]).map(str::to_owned).collect();
            let found = (self.load_cluster)(Some(names.clone()))?;
            self.requested.extend(names);

            found.entries().try_for_each(|entry| self.cluster.share(&found, &entry.name))?;
            let registry = &mut self.scope.catalog.registry;
            *registry = registry.take().or(found.registry);
        }
        Ok(self.cluster.name_of(name).is_some())
    }

    /// A stored view has the same rows for every caller.
    fn check_not_hidden(&self, view: &str, input: &str) -> Result<()> {
        let is_stored = self.scope.relation(view).is_some_and(|r| r.origin == Origin::Cluster);
        let differs = || {
            let own = self.scope.catalog.export(input).ok();
            own.is_some() && own != self.cluster.export(input).ok()
        };
        if is_stored && ((self.is_external)(input) || differs()) {
            return Err(Error::invalid_arg(format!(
                "the cluster's view {view} reads {input}, which your own {input} hides: rename \
                 yours"
            )));
        }
        Ok(())
    }

    fn add_topic(&mut self, name: &str, position: Position) -> Result<()> {
        let mut topic = if topic_name_valid(name) { self.topics.find(name)? } else { None };
        let mut all = Vec::new();
        if topic.is_none() {
            all.extend(self.topics.list()?.into_iter().map(|(name, _)| name));
            if let Some(at) = names::find(name, all.iter().map(String::as_str)) {
                topic = self.topics.find(&all[at])?;
            }
        }
        let Some(topic) = topic else {
            let error = position.annotate(&self.unknown(name, &all));
            self.scope.missing.push((name.to_owned(), error));
            return Ok(());
        };
        let (name, scope) = (topic.name.to_string(), &mut self.scope);
        if scope.catalog.contains(&name) {
            return Ok(());
        }
        let mut found = self.topics.discover(&topic, scope.catalog.registry.as_deref())?;
        found.narrow(&name, self.running);
        found.apply_inferred_names(&self.usage);
        found.use_microseconds(&self.usage);
        scope.catalog.add_topic(
            &name,
            found.source(&name, &self.usage),
            found.listed(&self.usage),
        )?;
        scope.warnings.extend(found.warnings(&name, &self.usage).into_iter().map(Notice::from));
        scope.relations.push(Relation { name, origin: found.origin, schema: Some(found.schema) });
        Ok(())
    }

    fn unknown(&self, name: &str, topics: &[String]) -> Error {
        let all = (self.load_cluster)(None).unwrap_or_default();
        let catalogs = [&self.scope.catalog, &all].into_iter();
        let known = catalogs.flat_map(Catalog::entries).map(|entry| &entry.name).chain(topics);
        let hint = nearest(known.map(String::as_str), name).map_or_else(
            || ", and no topic of that name".to_owned(),
            |near| format!("; did you mean {near}?"),
        );
        Error::sql(SqlState::UndefinedTable, format!("there is no stream or table {name}{hint}"))
    }
}

impl Scope {
    pub fn relation(&self, name: &str) -> Option<&Relation> {
        let name = self.catalog.name_of(name)?;
        self.relations.iter().find(|relation| relation.name == name)
    }

    /// Fails with the first name that is missing.
    pub fn complete(self) -> Result<Scope> {
        self.missing.first().map(|(_, error)| error.clone()).map_or(Ok(self), Err)
    }

    /// The topics behind its relations.
    pub fn topics(&self) -> BTreeSet<String> {
        let entries = self.relations.iter().filter_map(|r| self.catalog.find(&r.name).ok());
        entries.filter_map(|(entry, ..)| Some(entry.source.as_ref()?.topic.clone())).collect()
    }

    /// The sentence that follows the columns in DESCRIBE.
    pub fn provenance(&self, name: &str) -> Option<String> {
        let Relation { name, origin, .. } = self.relation(name)?;
        let (entry, kind, _) = self.catalog.find(name).ok()?;
        let kind = entry.source.as_ref().map_or("view".into(), |_| kind.to_string().to_lowercase());
        Some(format!("the schema of the {kind} {name} is {origin}"))
    }
}

/// The query that a statement runs, stores or declares as a view. Empty if it has none.
fn query_text(statement: &Statement) -> &str {
    let view = statement.relation_options().iter().find(|(name, _)| name == option::QUERY);
    match (statement.query(), view) {
        (Some(query), _) => &query.text,
        (None, Some((_, Scalar::String(text)))) => text,
        _ => "",
    }
}
