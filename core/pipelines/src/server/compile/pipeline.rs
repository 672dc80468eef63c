//! Compiles CREATE PIPELINE: its statements become one plan, in which each reads the results of the
//! earlier ones in memory.
//!
//! It has neither optimizations nor pruned tables. Both depend on the whole plan, so a new
//! statement could make the stores of the others useless.

use super::{Compiled, Compiler, QUERY_OPTIONS, parse_backfill, parse_max_ahead, take};
use crate::catalog::{Job, Member, Object, Pipeline};
use crate::server::{dead_letters, drops, shadowing};
use std::collections::{BTreeMap, BTreeSet};
use wellhead_base::{Error, Result, SqlState};
use wellhead_expr::expr::Scalar;
use wellhead_sql::syntax::{CreatePipeline, Parsed, Statement};
use wellhead_streams_engine::evolve::table_columns::TableColumns;
use wellhead_streams_plan::{Plan, Source};
use wellhead_streams_sql::{OptimizerVersion, Options, execute_after, inputs, reads};

impl Compiler<'_> {
    pub(super) fn pipeline(mut self, statement: &CreatePipeline) -> Result<Compiled> {
        let CreatePipeline { name, replace, if_not_exists, mut with, statements } =
            statement.clone();
        if let Some(other) = self.session.catalog.named(&name).filter(|o| o.pipeline.is_none()) {
            shadowing::check_use(self.session.node, self.session.caller, other)?;
            let why = format!("the {} {name} already exists: use another name", other.kind());
            return Err(Error::sql(SqlState::DuplicateTable, why));
        }
        let Some(mut object) = self.object(&name, replace, if_not_exists)? else {
            return Ok(Compiled::Exists(name));
        };

        let (memory, letters) = (take(&mut with, "memory"), take(&mut with, "dead_letter_topic"));
        let disk_bytes = self.disk_bytes(&object, take(&mut with, "disk"))?;
        let max_ahead_ms = parse_max_ahead(take(&mut with, "max_ahead"))?;
        object.edit.backfill = parse_backfill(take(&mut with, "backfill"))?;
        if let Some((option, _)) = with.first() {
            return Err(Error::invalid_arg(match option.as_str() {
                "instances" => "a pipeline has one instance, since several would commit \
                                separately: store its statements as separate queries"
                    .to_owned(),
                _ => format!(
                    "CREATE PIPELINE has no option {option}: use memory, disk, \
                     dead_letter_topic, backfill or max_ahead"
                ),
            }));
        }

        self.catalog.set_text_times(self.keeps_text_times(&object));
        let mut plan = self.plan_members(&mut object, statements)?;
        letters.map_or(Ok(()), |topic| dead_letters::attach_topic(&mut plan, &topic))?;
        object.job = Some(Job {
            disk_bytes,
            max_ahead_ms,
            optimizer_version: OptimizerVersion::default(),
            table_columns: TableColumns::new(),
            ..self.query(&object, &plan, memory)?
        });
        self.check_replacement(&object, None)?;
        self.check_members(&object)?;
        Ok(Compiled::New { object: Box::new(object), partitions: None, warnings: self.pitfalls })
    }

    fn plan_members(&mut self, object: &mut Object, mut statements: Vec<Parsed>) -> Result<Plan> {
        let old = self.session.catalog.get(object.id);
        let running = self.sources_of(old.and_then(|old| old.job.as_ref()));
        old.iter().flat_map(|old| old.members()).for_each(|m| self.catalog.forget(&m.name));
        self.catalog.allow_clock_filters();

        let mut removed: Vec<_> =
            old.iter().flat_map(|old| old.members()).map(|m| &*m.name).collect();
        for name in statements.iter().filter_map(|parsed| parsed.statement.created_name()) {
            removed.retain(|old| !old.eq_ignore_ascii_case(name));
        }

        let (mut plan, mut defined) = (Plan::default(), Vec::new());
        while !statements.is_empty() {
            let Parsed { mut statement, position, .. } = statements.remove(0);
            let added = check_inputs(&statement, &statements, &removed).and_then(|()| {
                let name = self.member_name(object, &mut statement)?;
                Ok((name, self.add_member(&mut plan, &statement, &running)?))
            });
            defined.push(added.map_err(|e| position.annotate(&e))?);
        }

        self.catalog.detach();
        let mut members = Vec::new();
        for (name, uses) in defined {
            object.uses.extend(uses.iter().cloned());
            members.push(Member { relation: self.relation_of(&name)?, name, uses });
        }
        object.uses.retain(|name| members.iter().all(|member| member.name != *name));
        object.pipeline = Some(Pipeline { members, ..Pipeline::default() });
        old.map_or(Ok(()), |old| self.track_topics(old, object))?;
        Ok(plan)
    }

    /// The topic of a removed statement stays the pipeline's until another one takes its name.
    fn track_topics(&self, old: &Object, new: &mut Object) -> Result<()> {
        let mut former =
            old.pipeline.iter().flat_map(|p| p.former_topics.clone()).collect::<BTreeMap<_, _>>();
        let outputs: BTreeSet<String> = new.output_topics().map(str::to_owned).collect();
        for topic in old.output_topics().filter(|topic| !outputs.contains(*topic)) {
            if new.created_topics.remove(topic) {
                former
                    .extend(drops::topic_id(self.session, topic)?.map(|id| (topic.to_owned(), id)));
            }
        }
        for topic in outputs {
            if let Some(id) = former.remove(&topic)
                && drops::topic_id(self.session, &topic)? == Some(id)
            {
                new.created_topics.insert(topic);
            }
        }
        new.pipeline.as_mut().expect("it is a pipeline").former_topics = former;
        Ok(())
    }

    /// Checks the name and the options of a statement. A member keeps the spelling of its name.
    fn member_name(&self, pipeline: &Object, statement: &mut Statement) -> Result<String> {
        let (Statement::Create { name, with, .. } | Statement::CreateAs { name, with, .. }) =
            statement
        else {
            unreachable!("the parser accepts no other statement")
        };
        self.inline_files(with)?;
        check_member_options(with)?;
        let stored = self.session.catalog.named(name);
        if let Some(other) =
            stored.filter(|o| ![Some(o.id), o.member_of].contains(&Some(pipeline.id)))
        {
            let (kind, removal) = (other.kind(), drops::removal(&self.session.catalog, other));
            let why =
                format!("the {kind} {name} already exists: {removal} first, or use another name");
            return Err(Error::sql(SqlState::DuplicateTable, why));
        } else if name.eq_ignore_ascii_case(&pipeline.name) || self.catalog.name_of(name).is_some()
        {
            return Err(Error::sql(
                SqlState::DuplicateTable,
                format!("the pipeline already has the name {name}"),
            ));
        }
        *name = self.new_object(stored.map_or(name, |old| &old.name))?.name;
        super::topic_names::choose(self.session, name, with)?;
        Ok(name.clone())
    }

    /// Returns the names that it uses.
    fn add_member(
        &mut self,
        plan: &mut Plan,
        statement: &Statement,
        running: &[Source],
    ) -> Result<BTreeSet<String>> {
        let declared = std::mem::take(&mut self.catalog);
        self.catalog = self.session.resolve_in(declared, statement, running)?.catalog;
        let warnings = execute_after(&mut self.catalog, plan, statement);
        self.pitfalls.extend(warnings.map_err(|e| self.planning_error(e))?);
        Ok(reads(&self.catalog, statement))
    }

    fn check_members(&self, new: &Object) -> Result<()> {
        let mut topics = BTreeSet::new();
        for member in new.members().iter().map(|member| new.member_object(member)) {
            let before = self.session.sql_catalog(&member.name);
            let was = before.find(&member.name).ok().and_then(|(entry, ..)| entry.source.as_ref());
            shadowing::check_new(self.session, &member)?;
            self.check_replacement(&member, was.zip(self.source_of(&member.name).as_ref()))?;
            if let Some(topic) = member.topic().filter(|topic| !topics.insert(topic.to_string())) {
                let why = format!("two statements of {} write the topic {topic}", new.name);
                return Err(Error::invalid_arg(why));
            }
        }
        if topics.is_empty() {
            return Err(Error::invalid_arg(format!(
                "{} has only views, and computes nothing",
                new.name
            )));
        }

        let old = self.session.catalog.get(new.id).into_iter().flat_map(|old| old.members());
        for removed in old.filter(|old| new.names().all(|name| *name != old.name)) {
            let mut others = self.session.catalog.live().filter(|o| o.member_of.is_none());
            if let Some(user) = others.find(|other| other.uses.contains(&removed.name)) {
                let (name, removal) = (&removed.name, drops::removal(&self.session.catalog, user));
                let why = format!(
                    "{} uses {name}: keep its statement until that is edited, or {removal} first",
                    user.name
                );
                return Err(Error::sql(SqlState::DependentObjectsStillExist, why));
            }
        }
        Ok(())
    }
}

/// A topic that cannot be created would stop all statements.
fn check_member_options(with: &Options) -> Result<()> {
    for (option, value) in with {
        if option == "application" {
            let why = "a pipeline cannot adopt an application: store the statement by itself";
            return Err(Error::invalid_arg(why));
        } else if QUERY_OPTIONS.contains(&option.as_str()) {
            let why = format!("the option {option} belongs after the name of the pipeline");
            return Err(Error::invalid_arg(why));
        } else if option == "partitions" && matches!(value, Scalar::Int(..1)) {
            return Err(Error::sql(
                SqlState::InvalidParameterValue,
                "the option partitions must be at least 1",
            ));
        }
    }
    Ok(())
}

/// Otherwise the name of a later or removed statement could mean its topic.
fn check_inputs(statement: &Statement, later: &[Parsed], removed: &[&str]) -> Result<()> {
    let names = later.iter().map(|parsed| &parsed.statement).chain([statement]);
    for name in names.filter_map(Statement::created_name).chain(removed.iter().copied()) {
        if let Some((_, at)) = inputs(statement).iter().find(|i| i.0.eq_ignore_ascii_case(name)) {
            let why = if removed.contains(&name) {
                format!("the edit removes {name}, but a statement of the pipeline still reads it")
            } else {
                format!("a statement of a pipeline reads only earlier ones, and not {name}")
            };
            return Err(at.annotate(&Error::invalid_arg(why)));
        }
    }
    Ok(())
}
