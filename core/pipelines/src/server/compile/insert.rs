//! Compiles INSERT ... SELECT, as a new query or as the replacement of a stored one.

use super::{Compiled, Compiler, parse_backfill, parse_max_ahead, take};
use crate::catalog::{Job, Object, Work};
use crate::server::dead_letters::attach_topic;
use wellhead_base::{Error, Result};
use wellhead_session::identity::{Insert, is_same_definition};
use wellhead_sql::syntax::{CreateQuery, Statement};
use wellhead_streams_sql::execute;

impl Compiler<'_> {
    pub(super) fn insert(
        mut self,
        statement: &Statement,
        named: Option<CreateQuery>,
    ) -> Result<Compiled> {
        let Statement::Insert { into, .. } = statement else { unreachable!("it is an INSERT") };
        let (stored, owner) = (&self.session.catalog, self.session.caller.principal());
        let insert = Insert::of(statement).expect("it is an INSERT");
        let into = self.catalog.find(into)?.0.name.clone();
        let running = stored.jobs().find(|(old, _)| {
            old.uses.contains(&into) && is_same_definition(&old.statement, self.text)
        });
        self.catalog = self.resolve(statement, running.map(|(_, job)| job))?;

        let (name, replace, if_not_exists) = match (&named, self.dependent) {
            (_, Some(dependent)) => (dependent.old.name.clone(), true, false),
            (Some(query), _) => match self.same_query(statement)?.filter(|same| is_unnamed(same)) {
                // The statement only gives the query a name.
                Some(same) if stored.named(&query.name).is_none() => {
                    (same.name.clone(), true, false)
                }
                _ => (query.name.clone(), query.replace, query.if_not_exists),
            },
            _ => match self.same_query(statement)? {
                Some(same) => (same.name.clone(), false, true),
                None => {
                    match insert.predecessor(
                        &self.session.inserts(),
                        owner,
                        &self.request.inserts,
                    )? {
                        Some(old) => (old.to_owned(), true, false),
                        None => (self.free_name(&into), false, false),
                    }
                }
            },
        };

        let Some(mut object) = self.object(&name, replace, if_not_exists)? else {
            return Ok(Compiled::Exists(name));
        };
        if let Some(query) = named.as_ref().filter(|query| stored.named(&query.name).is_none()) {
            object.name = self.new_object(&query.name)?.name;
        }

        self.define_insert(&mut object, statement, named)?;
        object.uses.insert(into.clone());
        self.check_replacement(&object, None)?;
        let target = self.source_of(&into).map_or_default(|source| source.topic);
        let old = stored.get(object.id).and_then(|old| old.job.as_ref());
        if old.is_some_and(|job| !job.writes.contains(&target)) {
            let why = format!("{name} writes to another stream: TERMINATE {name} first");
            return Err(Error::invalid_arg(why));
        }

        let orphans = insert.orphans(&self.session.inserts(), owner, &self.request.inserts);
        let overlap = orphans.last().filter(|_| old.is_none()).map(|other| {
            format!(
                "Warning: {other} also inserts from these sources into {into}, and both now run. \
                 To edit it instead, use CREATE OR REPLACE QUERY {other} AS INSERT ..."
            )
        });
        let warning = self.warnings().into_iter().chain(overlap).reduce(|a, b| format!("{a}\n{b}"));
        Ok(Compiled::New { object: Box::new(object), partitions: None, warning })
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
        self.keep_early_plan(&mut plan, object);
        let query = self.query(object, &plan, memory)?;
        object.job = Some(Job { disk_bytes, max_ahead_ms, instances, adoption, ..query });
        self.check_adoption(object, &plan)
    }

    /// Another release, or a wider inferred schema, gives the same statement another plan.
    fn same_query(&self, statement: &Statement) -> Result<Option<&Object>> {
        let mut catalog = self.catalog.clone();
        catalog.plan_once();
        let plan = execute(&mut catalog, statement)?.plan;
        let works =
            [&plan, &plan.with_released_rules()].map(|p| Work::Query { plan: self.stored(p) });
        let same = self.session.catalog.jobs().find(|(object, job)| {
            works.contains(&job.work)
                || object.kind() == "query" && is_same_definition(&object.statement, self.text)
        });
        Ok(same.map(|(object, _)| &**object))
    }

    fn free_name(&self, into: &str) -> String {
        let stored = &self.session.catalog;
        let mut names = (1..=stored.all().count() + 1).map(|n| format!("insert_{into}_{n}"));
        names.find(|name| stored.named(name).is_none()).expect("one of them is free")
    }
}

fn is_unnamed(query: &Object) -> bool {
    Insert::parse(&query.statement).is_some_and(|insert| !insert.is_named())
}
