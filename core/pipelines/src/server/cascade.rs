//! Compiles the dependents of a replaced stream, table or view against its new definition.

use super::checks::check_job;
use super::compile::{Compiled, compile};
use super::replace::is_unchanged;
use super::session::Session;
use crate::catalog::{Object, ObjectId, columns_of};
use crate::protocol::{Execute, Files};
use std::collections::{BTreeMap, VecDeque};
use wellhead_base::{Code, Error, Result};
use wellhead_session::parse_script;
use wellhead_sql::parse::parse_stored;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_plan::Source;

pub struct Cascade<'a> {
    pub before: &'a Session<'a>,
    /// Gets the new definitions.
    pub after: Session<'a>,
    pub request: &'a Execute,
    /// False if the statement is the stored one, and only a release or a schema has changed.
    pub is_edited: bool,
}

impl Cascade<'_> {
    /// Stages `root` and its dependents. Returns warnings about those that keep their definitions.
    pub fn run(&mut self, root: &Object) -> Result<Vec<String>> {
        self.after.stage(root);
        let change = |name: &String| self.breaking_change(name).or_else(|| self.type_change(name));
        if !self.is_edited && root.names().find_map(change).is_none() {
            return Ok(Vec::new());
        }
        let (before, scripted) = (&self.before.catalog, self.scripted());
        let uses = |user: &Object, of: &Object| of.names().any(|name| user.uses.contains(name));
        let users = |of: &Object| -> Vec<&Object> {
            let stored = before.live().filter(|o| o.id != root.id && o.member_of.is_none());
            stored.filter(|user| uses(user, of)).map(AsRef::as_ref).collect()
        };
        let (mut open, mut failed) = (VecDeque::from(users(root)), BTreeMap::new());
        // A dependent is compiled again after each of its inputs, and only the last result counts.
        // An object may have taken the name of a topic that its input reads, which forms a cycle.
        for _ in 0..before.live().count().pow(2) {
            let Some(old) = open.pop_front() else { break };
            let edited = scripted.get(&old.id).map(|(s, files)| self.compile(old, s, files, true));
            let compiled = match edited {
                Some(Ok(new)) => Ok(new),
                Some(Err(e)) => self.recompile(old).map_err(|_| e),
                None => self.recompile(old),
            };
            failed.remove(&old.id);
            let new = compiled.unwrap_or_else(|e| {
                failed.insert(old.id, (old, e));
                old.clone()
            });
            self.after.stage(&new);
            open.retain(|other| !uses(other, old));
            open.extend(users(old));
        }
        failed.into_values().map(|(old, e)| self.leave_behind(old, &e)).collect()
    }

    pub fn is_replaced(&self, object: &Object) -> bool {
        self.before.catalog.get(object.id).is_none_or(|old| **old != *object)
    }

    /// The statements of the script that replace stored objects.
    fn scripted(&self) -> BTreeMap<ObjectId, (Parsed, Files)> {
        let following = self.request.following.iter().rev().filter_map(|(text, files)| {
            let statement = parse_script(text).ok()?.pop()?;
            Some((self.replaced_by(&statement)?, (statement, files.clone())))
        });
        following.collect()
    }

    fn replaced_by(&self, parsed: &Parsed) -> Option<ObjectId> {
        let catalog = &self.before.catalog;
        let name = match &parsed.statement {
            Statement::CreateSink(sink) if sink.replace => sink.name.clone(),
            Statement::CreatePipeline(pipeline) if pipeline.replace => pipeline.name.clone(),
            Statement::Replace(inner) => inner.created_name()?.to_owned(),
            Statement::NamedInsert(query, _) if query.replace => query.name.clone(),
            _ => return None,
        };
        catalog.named(&name).filter(|object| object.member_of.is_none()).map(|object| object.id)
    }

    /// Compiles the stored statement, if a definition that it uses has changed.
    fn recompile(&self, old: &Object) -> Result<Object> {
        if !self.has_redefined_input(old) {
            return Ok(old.clone());
        }
        let changed = old.uses.iter().find(|name| !self.only_gains_columns(name));
        let keeps_plan = changed.is_none() && old.has_earlier_types() && !old.is_sink();
        if !old.has_classic_query() && !keeps_plan {
            return self.compile(old, &parse_stored(&old.statement)?, &Files::new(), false);
        }
        changed.map_or(Ok(old.clone()), |input| {
            Err(Error::invalid_arg(format!(
                "it has the classic dialect, which is no longer compiled, and its plan would read \
                 {input} as before the edit"
            )))
        })
    }

    /// Whether a plan that was compiled before the edit still reads the rows of this relation.
    fn only_gains_columns(&self, name: &str) -> bool {
        let [was, mut is] = [self.before, &self.after].map(|session| {
            let catalog = session.sql_catalog(name);
            let (entry, query) = (catalog.find(name).ok()?.0, catalog.definition_of(name));
            Some((entry.source.clone(), entry.grace_ms, query.map(|query| query.text.to_owned())))
        });
        if let (Some((Some(was), ..)), Some((Some(is), ..))) = (&was, &mut is) {
            is.fields.retain(|field| was.fields.contains(field));
        }
        was == is
    }

    fn has_redefined_input(&self, object: &Object) -> bool {
        object.uses.iter().any(|name| {
            let [was, is] = [self.before, &self.after].map(|session| session.catalog.named(name));
            was.map(|o| &o.relation) != is.map(|o| &o.relation)
        })
    }

    /// A statement of the script runs as the caller, and a stored one as its owner.
    pub fn compile(
        &self,
        old: &Object,
        statement: &Parsed,
        files: &Files,
        is_scripted: bool,
    ) -> Result<Object> {
        let mut session = self.after.clone();
        session.stage(old);
        if !is_scripted {
            session.caller = &old.owner;
        }
        let request = Execute { files: files.clone(), ..self.request.clone() };
        let compiled = compile(&session, &request, statement, Some(old));
        let new = match compiled {
            Ok(Compiled::New { object, .. }) if !is_unchanged(old, &object) => Ok(*object),
            Ok(_) => return Ok(old.clone()),
            Err(e) => Err(e),
        };
        // Its error may quote its statement, and its new plan would run with its owner's ACLs.
        let new = self.before.check_may_manage(old).and(new)?;
        new.job.iter().try_for_each(|job| check_job(&session, &new, job))?;
        Ok(new)
    }

    /// A dependent that cannot be compiled may keep its plan, if that still finds its columns.
    fn leave_behind(&self, dependent: &Object, cause: &Error) -> Result<String> {
        let (name, why) = (&dependent.name, cause.message());
        if cause.retriable() || cause.code == Code::TIMED_OUT {
            return Err(cause.clone());
        }
        let change =
            |input: &String| self.breaking_change(input).or_else(|| self.type_change(input));
        let outdates = dependent.has_classic_query().then(|| "make this edit".to_owned());
        match dependent.uses.iter().find_map(change).or(outdates) {
            Some(change) => Err(cause.wrapped(
                Code::INVALID_ARG,
                format!(
                    "CREATE OR REPLACE cannot {change} while {name} uses it. Put a definition of \
                 {name} that fits next in the script, or drop it first. In {name}: {why}"
                ),
            )),
            None => Ok(format!("{name} keeps its definition until it is replaced: {why}")),
        }
    }

    /// How a redefined relation's topic is read, before and after.
    pub fn sources(&self, name: &str) -> Option<(Source, Source)> {
        if self.before.catalog.named(name)?.relation == self.after.catalog.named(name)?.relation {
            return None;
        }
        let [was, is] = [self.before, &self.after]
            .map(|session| session.sql_catalog(name).find(name).ok()?.0.source.clone());
        was.zip(is)
    }

    fn type_change(&self, name: &str) -> Option<String> {
        let (was, is) = self.sources(name)?;
        if was.key != is.key {
            return Some(format!("change the key of {name}"));
        }
        let (was, is) = (was.fields, is.fields);
        let retyped = was.iter().find(|w| is.iter().any(|f| f.name == w.name && f.ty != w.ty))?;
        Some(format!("change the type of the column {} of {name}", retyped.name))
    }

    /// How a relation has changed, if plans that were compiled before cannot read it any more.
    pub fn breaking_change(&self, name: &str) -> Option<String> {
        let (old, new) = (self.before.catalog.named(name)?, self.after.catalog.named(name)?);
        if old.relation == new.relation {
            return None;
        } else if new.topic().is_none() {
            return self.is_edited.then(|| format!("change the view {name}"));
        }
        let [was, is] = [self.before, &self.after]
            .map(|session| columns_of(&session.sql_catalog(name), name).unwrap_or_default());
        let removed = was.iter().find(|(column, _)| is.iter().all(|(kept, _)| kept != column));
        removed.map(|(column, _)| format!("remove {column} from {name}"))
    }
}
