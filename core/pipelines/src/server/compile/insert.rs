//! Compiles CREATE QUERY, as a new query or as the replacement of a stored one.
//!
//! Up to release 0.5.0, an INSERT ... SELECT without CREATE QUERY was stored too, under a generated
//! name. Only such a query has no [`CreateQuery`].

use super::{Compiled, Compiler, parse_backfill, parse_max_ahead, take};
use crate::catalog::{Job, Object};
use crate::server::dead_letters::attach_topic;
use wellhead_base::{Error, Result};
use wellhead_sql::parse::is_same_definition;
use wellhead_sql::parse::parse_stored;
use wellhead_sql::syntax::{CreateQuery, Statement};

impl Compiler<'_> {
    pub(super) fn insert(
        mut self,
        statement: &Statement,
        named: Option<CreateQuery>,
    ) -> Result<Compiled> {
        let Statement::Insert { into, .. } = statement else { unreachable!("it is an INSERT") };
        let (name, replace, if_not_exists) = match (&named, self.dependent) {
            (_, Some(old)) => (old.name.clone(), true, false),
            (Some(query), _) => (query.name.clone(), query.replace, query.if_not_exists),
            (None, None) => {
                return Err(Error::invalid_arg(
                    "a continuous INSERT needs a name: write CREATE QUERY name AS INSERT ...",
                ));
            }
        };

        let stored = &self.session.catalog;
        let into = self.catalog.find(into)?.0.name.clone();
        let running = stored.jobs().find(|(old, _)| {
            old.uses.contains(&into) && is_same_definition(&old.statement, self.text)
        });
        self.catalog = self.resolve(statement, running.map(|(_, job)| job))?;

        let Some(mut object) = self.object(&name, replace, if_not_exists)? else {
            return Ok(Compiled::Exists(name));
        };
        self.define_insert(&mut object, statement, named)?;
        object.uses.insert(into.clone());
        self.check_replacement(&object, None)?;
        let target = self.source_of(&into).map_or_default(|source| source.topic);
        let old = stored.get(object.id).and_then(|old| old.job.as_ref());
        if old.is_some_and(|job| !job.writes.contains(&target)) {
            let why = format!("{name} writes to another stream: TERMINATE {name} first");
            return Err(Error::invalid_arg(why));
        }

        if old.is_none() {
            self.check_no_unnamed_twin(&object)?;
        }
        Ok(Compiled::New { object: Box::new(object), partitions: None, warnings: self.pitfalls })
    }

    /// A ported script would run each of its INSERTs twice.
    fn check_no_unnamed_twin(&self, new: &Object) -> Result<()> {
        let is_unnamed = |old: &Object| {
            parse_stored(&old.statement)
                .is_ok_and(|parsed| matches!(parsed.statement, Statement::Insert { .. }))
        };
        let mut stored = self.session.catalog.live().filter(|old| self.session.may_manage(old));
        let twin = stored.find(|old| old.uses == new.uses && is_unnamed(old));
        twin.map(|old| &old.name).map_or(Ok(()), |name| {
            Err(Error::invalid_arg(format!(
                "the query {name} already inserts from these sources into this stream. Continue \
                 it with CREATE OR REPLACE QUERY {name} AS INSERT ..., before you add another"
            )))
        })
    }

    fn define_insert(
        &mut self,
        object: &mut Object,
        statement: &Statement,
        named: Option<CreateQuery>,
    ) -> Result<()> {
        let mut with = named.map_or_default(|query| query.with);
        let (memory, letters) = (take(&mut with, "memory"), take(&mut with, "dead_letter_topic"));
        let disk_bytes = self.disk_bytes(object, take(&mut with, "disk"))?;
        let max_ahead_ms = parse_max_ahead(take(&mut with, "max_ahead"))?;
        let instances = self.instances(object, take(&mut with, "instances"))?;
        object.edit.backfill = parse_backfill(take(&mut with, "backfill"))?;
        let adoption = self.adoption(object, take(&mut with, "application"))?;
        if let Some((option, _)) = with.first() {
            let known = super::QUERY_OPTIONS.join(", ");
            return Err(Error::invalid_arg(format!(
                "CREATE QUERY has no option {option}: use {known}"
            )));
        }
        let mut plan = self.plan(statement, object)?;
        letters.map_or(Ok(()), |topic| attach_topic(&mut plan, &topic))?;
        let query = self.query(object, &plan, memory)?;
        object.job = Some(Job { disk_bytes, max_ahead_ms, instances, adoption, ..query });
        self.check_adoption(object, &plan)
    }
}
