//! CREATE TEMPORARY: declarations that only their connection knows.
//!
//! They need no catalog, so they also work on Apache Kafka and for a user who may only read. They
//! hide the cluster's names. The cluster would read such a name as something else, so a statement
//! that it executes cannot have one.

use crate::namespace::{Namespace, is_file};
use crate::origin::Origin;
use crate::scope::Scope;
use crate::sink::Output;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_sql::syntax::{Kind, Statement};
use wellhead_streams_sql::{QueryResult, execute, inputs};

impl Namespace {
    /// Executes the CREATE inside a CREATE TEMPORARY. After an error, nothing has changed.
    pub(crate) fn declare(&mut self, create: &Statement) -> Result<Output> {
        let create = &*self.topics.with_captured_columns(create)?;
        let name = create.created_name().expect("the parser accepts only declarations");
        let scope = self.resolve(create, &|_| false)?;
        if let Some((file, _)) = scope.missing.iter().find(|(name, _)| is_file(name)) {
            let why =
                format!("a view cannot read the file {file}: load it, or use WITH in a query");
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }
        if scope.relation(name).is_some_and(|own| own.origin != Origin::Declared) {
            let why = format!("the view would hide {name}, which it reads: give it another name");
            return Err(Error::sql(SqlState::FeatureNotSupported, why));
        }

        let Scope { mut catalog, relations, .. } = scope.complete()?;
        let message = confirmation(execute(&mut catalog, create)?.result);

        let source = catalog.find(name)?.0.source.as_ref();
        if let Some(topic) = source.map(|source| &source.topic)
            && self.topics.find(topic)?.is_none()
        {
            // The topic may only be hidden from this user.
            if let Err(e) = self.topics.check_exists_readable(topic)
                && e.code == Code::TOPIC_AUTHORIZATION_FAILED
            {
                return Err(e);
            }
            return Err(Error::invalid_arg(format!(
                "a temporary stream or table declares the columns of a topic, but the topic \
                 {topic} does not exist: omit TEMPORARY to create it"
            )));
        }
        let warnings = Vec::from_iter(source.and_then(|source| self.retention_warning(source)));

        // What a view reads is resolved again at each use.
        for relation in relations.iter().filter(|relation| relation.origin != Origin::Declared) {
            catalog.forget(&relation.name);
        }
        catalog.registry = self.declared.registry.take();
        self.declared = catalog;
        let warnings = warnings.into_iter().map(Into::into).collect();
        Ok(Output { message, warnings, ..Output::default() })
    }

    pub(crate) fn is_temporary(&self, name: &str) -> bool {
        self.declared.name_of(name).is_some()
    }

    pub(crate) fn drop_temporary(
        &mut self,
        kind: Kind,
        name: &str,
        delete_topic: bool,
    ) -> Result<Output> {
        if delete_topic {
            let why = format!("{name} is temporary, and does not own its topic: omit DELETE TOPIC");
            return Err(Error::invalid_arg(why));
        }
        let drop = Statement::Drop { kind, name: name.to_owned(), if_exists: false, delete_topic };
        let message = confirmation(execute(&mut self.declared, &drop)?.result);
        Ok(Output { message, ..Output::default() })
    }

    /// Refuses a statement that would change a temporary name, or store a query of one.
    pub(crate) fn check_only_reads_temporaries(&self, statement: &Statement) -> Result<()> {
        let mut names: Vec<_> = inputs(statement).into_iter().map(|(name, _)| name).collect();
        match statement.body() {
            Statement::DryRun(inner) => return self.check_only_reads_temporaries(inner),
            Statement::CreatePipeline(pipeline) => {
                let mut members = pipeline.statements.iter();
                return members.try_for_each(|s| self.check_only_reads_temporaries(&s.statement));
            }
            read if read.is_read() => return Ok(()),
            Statement::Change(change) => names.push(change.table.clone()),
            Statement::CreateSink(sink) => names.push(sink.from.clone()),
            Statement::Insert { into: name, .. }
            | Statement::AddColumn { table: name, .. }
            | Statement::AlterOwner { name, .. } => names.push(name.clone()),
            _ => {}
        }

        names.iter().find(|name| self.is_temporary(name)).map_or(Ok(()), |name| {
            Err(Error::invalid_arg(format!(
                "{name} is temporary, so only the queries of this connection can use it: DROP it, \
                 and create it without TEMPORARY"
            )))
        })
    }
}

fn confirmation(result: QueryResult) -> String {
    let QueryResult::Done(line) = result else { unreachable!("a declaration has no rows") };
    line
}
