//! Executes one statement. Everything is checked before anything changes.

use super::checks::{await_drops, check_job, diamond_warning, missing_topic, partitions_warning};
use super::compile::{self, Compiled};
use super::drops::{self, removal};
use super::node::{REQUEST_TIMEOUT, catch_panic, check_outcomes, spawn_error, thread};
use super::purposes::protect_topics;
use super::session::Session;
use super::{dead_letters, owners, renames, replace, show};
use crate::catalog::{DesiredState, Object};
use crate::edit::impact::feeds_backfill;
use crate::protocol::{
    Execute, Executed, Files, NodeRequest, QueryState, Version, needs_local_engine, try_again,
};
use std::cell::RefCell;
use wellhead_base::{Code, Error, Result, SqlState};
use wellhead_broker::extension::Operation;
use wellhead_expr::limits::LimitScope;
use wellhead_session::parse_script;
use wellhead_session::stored::protocol::Effect;
use wellhead_session::stored::script;
use wellhead_sql::parse::with_column;
use wellhead_sql::syntax::{Action, Change, Kind, Options, Parsed, Show, Statement, option};
use wellhead_streams::run::history;
use wellhead_streams_sql::declared_history_ms;

/// Parsing takes a hundred times the text's size, so a longer statement is authorized before it.
const UNAUTHORIZED_BYTES_MAX: usize = 64 << 10;
/// A connection reads and writes a table's rows through this index.
const KEY_INDEX: [(&str, &str); 2] =
    [("wellhead.key.index", "true"), ("wellhead.key.partitioner", "consistent")];

/// `session` needs no statuses.
pub fn execute(session: &Session<'_>, request: &Execute) -> Result<Executed> {
    if let Some(done) = retried(session, request)? {
        return Ok(done);
    }
    if request.text.len() > UNAUTHORIZED_BYTES_MAX {
        session.authorize_cluster(Operation::Create)?;
    }
    on_planner_thread(session, &|| match &parse_request(&request.text)?[..] {
        [statement] if adds_object(session, statement) => {
            Execution::new(session, request, statement).run()
        }
        [statement] => {
            let session = Session::open(session.node, session.caller)?;
            match retried(&session, request)? {
                Some(done) => Ok(done),
                None => Execution::new(&session, request, statement).run(),
            }
        }
        _ => Err(Error::new(Code::INVALID_REQUEST, "a request must have one statement")),
    })
}

/// The result of a request that has been committed already.
fn retried(session: &Session<'_>, request: &Execute) -> Result<Option<Executed>> {
    let Some(done) = session.catalog.all().find(|o| o.revision == request.request_id) else {
        return Ok(None);
    };
    session.check_may_manage(done)?;
    Ok(Some(changed(done, Executed::message(format!("Applied the statement to {}", done.name)))))
}

/// Whether it creates a name that nothing has or reads, and so depends on no query's status.
fn adds_object(session: &Session<'_>, parsed: &Parsed) -> bool {
    parsed.statement.created_name().is_some_and(|name| {
        let mut used = session.catalog.live().flat_map(|object| &object.uses);
        session.catalog.named(name).is_none() && !used.any(|used| used.eq_ignore_ascii_case(name))
    })
}

/// Executes a script on a copy of the catalog, and returns its messages.
pub fn dry_run(session: &Session<'_>, text: &str, files: &[Files]) -> Result<Executed> {
    session.authorize_cluster(Operation::Create)?;
    on_planner_thread(session, &|| {
        let (statements, mut session) = (parse_request(text)?, session.clone());
        session.is_dry_run = true;
        let mut lines = vec!["Dry run: nothing is changed. The script would report:".to_owned()];
        let (mut updated, mut effect) = (Vec::new(), None);
        for (at, parsed) in statements.iter().enumerate() {
            if let Statement::Change(change) = &parsed.statement {
                lines.push(unchecked_change(parsed, change)?);
                continue;
            }
            if parsed.statement.is_read() {
                continue;
            }
            let files = |i: usize| Ok(files.get(i).cloned().unwrap_or_default());
            let request =
                Execute { updated: updated.clone(), ..script::request(&statements, at, &files)? };
            let execution = Execution::new(&session, &request, parsed);
            let executed = execution.run().map_err(|e| parsed.position.annotate(&e))?;
            effect = effect.or(executed.effect);
            lines.push(executed.report());
            updated.extend(executed.updated);
            execution.staged.take().iter().for_each(|object| session.stage(object));
        }
        Ok(Executed::message(lines.join("\n")).with_effect(effect.unwrap_or(Effect::Other)))
    })
}

/// A text without the clause of its dialect would be stored as classic.
fn parse_request(text: &str) -> Result<Vec<Parsed>> {
    if !wellhead_sql::is_postgres(text) {
        let why = "the classic dialect was removed: run PostgreSQL's SQL on a connection";
        return Err(Error::new(Code::UNSUPPORTED_FEATURE, why));
    }
    parse_script(text)
}

/// A change of rows runs in the client, so a dry run can neither check it nor count its rows.
fn unchecked_change(parsed: &Parsed, change: &Change) -> Result<String> {
    let (table, line) = (&change.table, parsed.position.line);
    if let Action::Create { .. } = *change.action {
        let why = format!("a dry run cannot know the columns of {table}: declare them, and INSERT");
        return Err(parsed.position.annotate(&Error::invalid_arg(why)));
    }
    Ok(format!("Not checked: line {line} would change rows of {table}"))
}

/// The broker's threads have small stacks.
pub fn on_planner_thread(
    session: &Session<'_>,
    run: &(dyn Fn() -> Result<Executed> + Sync),
) -> Result<Executed> {
    // Planning evaluates constant expressions, which get a query's share of the default budget.
    let run = || {
        let _limits = LimitScope::enter(Some(session.node.query_memory_bytes as usize / 8), None);
        run()
    };
    std::thread::scope(|scope| {
        let running = thread("wellhead-sql").spawn_scoped(scope, || catch_panic(run));
        running.map_err(spawn_error)?.join().expect("its panics are caught")
    })
}

struct Execution<'a> {
    session: &'a Session<'a>,
    request: &'a Execute,
    parsed: &'a Parsed,
    /// What a dry run would have committed.
    staged: RefCell<Vec<Object>>,
    /// It is tried for an earlier edit of its script.
    is_lookahead: bool,
}

impl<'a> Execution<'a> {
    fn new(session: &'a Session<'a>, request: &'a Execute, parsed: &'a Parsed) -> Self {
        Execution { session, request, parsed, staged: RefCell::default(), is_lookahead: false }
    }

    fn run(&self) -> Result<Executed> {
        let session = self.session;
        match &self.parsed.statement {
            Statement::Create { .. }
            | Statement::CreateAs { .. }
            | Statement::Replace(_)
            | Statement::Insert { .. }
            | Statement::NamedInsert(..)
            | Statement::CreatePipeline(_)
            | Statement::CreateSink(_) => self.create(),

            Statement::DropSink { name, if_exists } => {
                self.drop(name, &["sink"], *if_exists, false)
            }
            Statement::Terminate(name) => self.drop(name, &["query", "sink"], false, false),
            Statement::Drop { kind, name, if_exists, delete_topic } => {
                self.drop(name, &self.kinds(*kind, name), *if_exists, *delete_topic)
            }
            Statement::DropWithData {
                is_plain_view,
                kind,
                name,
                if_exists,
                delete_topic,
                cascade,
            } => {
                let kinds = if *is_plain_view { &["view"][..] } else { &self.kinds(*kind, name) };
                let object = self.to_drop(name, kinds, *if_exists)?;
                self.drop_with_data(name, object, *delete_topic, *cascade)
            }
            Statement::DropPipeline { name, if_exists, cascade } => {
                let object = self.to_drop(name, &["pipeline"], *if_exists)?;
                self.drop_with_data(name, object, false, *cascade)
            }
            Statement::AddColumn { table, column, definition, if_not_exists } => {
                self.add_column(table, column, definition, *if_not_exists)
            }
            Statement::AlterOwner { kind, name, if_exists, owner } => {
                self.alter_owner(kind, name, *if_exists, owner.as_deref())
            }

            Statement::Pause(name) => self.set_desired(name, DesiredState::Paused, "Paused"),
            Statement::Resume(name) => self.set_desired(name, DesiredState::Running, "Resumed"),
            Statement::Recover { name, action } => {
                let (mut object, id) = (self.managed(name)?.clone(), self.request.request_id);
                let executed = dead_letters::apply(session, &mut object, action.clone(), id)?;
                self.commit_all(vec![object], executed)
            }

            Statement::DryRun(_) => self.explain(),
            Statement::ExplainStored(name) => show::explain(session, self.managed(name)?),
            Statement::ShowSinks => Ok(show::sinks(session)),
            Statement::Show(Show::Queries) => Ok(show::queries(session, |_| true)),
            _ => Err(needs_local_engine("the server runs only stored and pull queries")),
        }
    }

    fn managed(&self, name: &str) -> Result<&Object> {
        let object = self.session.find(name)?;
        self.session.check_may_change(object).map(|()| &**object)
    }

    /// EXPLAIN CREATE.
    fn explain(&self) -> Result<Executed> {
        let mut session = self.session.clone();
        session.is_dry_run = true;
        let execution = Execution::new(&session, self.request, self.parsed);
        let mut message = execution.create()?.report();
        if let Some(object) = execution.staged.take().first() {
            message = format!("{}\nDry run: {message}", show::topology(object)?);
        }
        Ok(Executed::message(message))
    }

    fn create(&self) -> Result<Executed> {
        let session = self.session;
        session.authorize_cluster(Operation::Create)?;
        session.node.host.check_owner(session.caller)?;
        let (mut object, partitions, mut warnings) =
            match compile::compile(session, self.request, self.parsed, None)? {
                Compiled::Exists(name) => {
                    return Ok(Executed::message(format!("{name} already exists")));
                }
                Compiled::New { object, partitions, warnings } => (*object, partitions, warnings),
            };

        let (name, kind) = (object.name.clone(), object.kind());
        let old = session.catalog.get(object.id);
        let is_repeated = |old: &Object| {
            replace::is_unchanged(old, &object)
                || old.has_earlier_types() && !replace::is_edited(Some(old), &object)
        };
        if old.is_some_and(|old| is_repeated(old)) {
            let (state, effect) = if self.request.updated.contains(&name) {
                ("was updated by an earlier statement", Effect::Other)
            } else {
                ("is unchanged", Effect::Unchanged)
            };
            warnings.extend(protect_topics(session, &object)?);
            let executed = Executed::message(format!("{name} {state}")).with_warnings(warnings);
            return Ok(executed.with_effect(effect));
        }

        await_drops(session, &object)?;
        let has_columns = self.parsed.statement.declaration().is_some();
        let missing = match &object.job {
            Some(job) => check_job(session, &object, job).map(|()| None)?,
            None => missing_topic(session, &object, partitions.or(has_columns.then_some(1)))?,
        };
        if session.version == Version::default() && !session.is_dry_run {
            session.node.host.create_catalog()?;
            return Err(try_again("the catalog is being created"));
        }

        let client = session.node.admin(session.caller)?;
        for topic in object.job.iter().flat_map(|job| &job.writes) {
            if client.topic(topic)?.is_none() {
                object.created_topics.insert(topic.clone());
            }
        }
        // An earlier attempt of this request may have created the topic already.
        // But DROP would then delete one that existed before.
        let is_created = if has_columns { missing.is_some() } else { partitions.is_some() };
        let declared = object.topic().filter(|_| object.job.is_none() && is_created);
        let declared = declared.map(str::to_owned);
        object.created_topics.extend(declared);
        warnings.extend(renames::check_reader(session, &object)?);
        warnings.extend(diamond_warning(session, &object));
        warnings.extend(partitions_warning(session, &object, partitions)?);

        let replaces_inferred_schema = object.job.is_none()
            && object.topic() == Some(&name)
            && session.dependent_of(&object).is_some();
        let (objects, mut executed) = match old {
            Some(old) => self.plan_edit(Some(old), &object)?,
            None if replaces_inferred_schema => self.plan_edit(None, &object)?,
            None => {
                let noun = noun(self.parsed).unwrap_or(kind);
                (vec![object], Executed::message(format!("Created {noun} {name}")))
            }
        };
        executed.warnings.extend(warnings);
        executed.warnings.extend(protect_topics(session, &objects[0])?);

        let history_ms = declared_history_ms(&self.parsed.statement);
        if let Some(mut topic) = missing.filter(|_| !session.is_dry_run) {
            topic.configs.extend(history_ms.map(history::topic_config));
            if has_columns && kind == "table" {
                topic
                    .configs
                    .extend(KEY_INDEX.map(|(name, value)| (name.to_owned(), value.to_owned())));
            }
            let created = client.admin.create_topics(&[topic], REQUEST_TIMEOUT, false)?;
            check_outcomes(created, Code::TOPIC_ALREADY_EXISTS)?;
        } else if let Some((topic, ms)) = objects[0].topic().zip(history_ms)
            && !session.is_dry_run
        {
            history::apply(&client.admin, topic, ms, REQUEST_TIMEOUT)?;
        }

        let effect = if old.is_some() { Effect::Replaced } else { Effect::Other };
        Ok(self.commit_all(objects, executed)?.with_effect(effect))
    }

    /// An edit takes effect only if the definitions that follow it are accepted too.
    fn plan_edit(&self, old: Option<&Object>, new: &Object) -> Result<(Vec<Object>, Executed)> {
        let planned = replace::plan(self.session, self.request, old, new, &[])?;
        if self.is_lookahead || !replace::is_edited(old, new) {
            return Ok(planned);
        }
        let last = self.try_following(&planned.0)?;
        let stale = planned.0.iter().filter(|o| o.edit.has_stale_rows && o.edit.backfill.is_none());
        let feeding: Vec<_> =
            stale.filter(|o| feeds_backfill(&last.catalog, o)).map(|o| o.id).collect();
        if feeding.is_empty() {
            return Ok(planned);
        }
        replace::plan(self.session, self.request, old, new, &feeding)
    }

    /// A dry run of the following definitions, after these objects are committed.
    fn try_following(&self, objects: &[Object]) -> Result<Session<'a>> {
        let (mut session, mut request) = (self.session.clone(), self.request.clone());
        session.is_dry_run = true;
        objects.iter().for_each(|object| session.stage(object));
        while let Some(next) = script::next_request(request)? {
            request = next;
            let Some(statement) = parse_script(&request.text)?.pop() else { break };
            let execution =
                Execution { is_lookahead: true, ..Execution::new(&session, &request, &statement) };
            execution.create().map_err(|e| {
                let (name, e) = (&objects[0].name, statement.position.annotate(&e));
                e.reworded(format!(
                    "{name} is not changed, because a later statement is refused: {e}"
                ))
            })?;
            execution.staged.take().iter().for_each(|object| session.stage(object));
        }
        Ok(session)
    }

    /// Resuming a failed query retries it at once.
    fn set_desired(&self, name: &str, desired: DesiredState, verb: &str) -> Result<Executed> {
        let object = self.managed(name)?;
        let (message, status) = (format!("{verb} {}", object.name), self.session.status(object));
        if object.job.is_none() {
            return Err(Error::sql(
                SqlState::WrongObjectType,
                format!("{name} has no query: see SHOW QUERIES"),
            ));
        } else if object.desired == desired && status.state == QueryState::Running {
            return Ok(Executed::message(message));
        }
        self.commit(Object { desired, ..object.clone() }, message)
    }

    /// The kinds of objects that DROP accepts for this keyword.
    fn kinds(&self, kind: Kind, name: &str) -> [&'static str; 2] {
        let kind = if kind == Kind::Stream { "stream" } else { "table" };
        let is_either = self.session.sql_catalog(name).is_materialized_view(name);
        if is_either { ["stream", "table"] } else { [kind, "view"] }
    }

    fn to_drop(&self, name: &str, kinds: &[&str], if_exists: bool) -> Result<Option<&Object>> {
        if (if_exists || self.request.is_retry) && self.session.find(name).is_err() {
            return Ok(None);
        }
        let object = self.managed(name)?;
        let (name, kind) = (&object.name, object.kind());
        if !kinds.contains(&kind) {
            if object.job.is_some() && self.session.sql_catalog(name).is_materialized_view(name) {
                let why = format!("{name} is a materialized view: DROP MATERIALIZED VIEW {name}");
                return Err(Error::sql(SqlState::WrongObjectType, why));
            }
            return Err(Error::sql(
                SqlState::WrongObjectType,
                format!("{name} is a {kind}: {}", removal(&self.session.catalog, object)),
            ));
        }
        Ok(Some(object))
    }

    fn drop(&self, name: &str, kinds: &[&str], if_exists: bool, delete: bool) -> Result<Executed> {
        let Some(object) = self.to_drop(name, kinds, if_exists)? else {
            return Ok(Executed::message(format!("{name} does not exist")));
        };
        let message = format!("Dropped {} {}", object.kind(), object.name);
        self.commit(drops::dropped(self.session, object, delete, &[])?, message)
    }

    fn drop_with_data(
        &self,
        name: &str,
        object: Option<&Object>,
        delete: bool,
        cascade: bool,
    ) -> Result<Executed> {
        let Some(object) = object else {
            return Ok(drops::not_declared(self.session, name));
        };
        let (objects, message) = drops::with_data(self.session, object, delete, cascade)?;
        self.commit_all(objects, Executed::message(message))
    }

    /// Runs the table's own statement again, with one more column.
    fn add_column(
        &self,
        table: &str,
        column: &str,
        definition: &str,
        if_not_exists: bool,
    ) -> Result<Executed> {
        let object = self.managed(table)?;
        let columns =
            self.session.sql_catalog(table).column_names(&object.name).unwrap_or_default();
        if columns.iter().any(|name| name.eq_ignore_ascii_case(column)) {
            let message = format!("{} already has a column {column}", object.name);
            return if if_not_exists {
                Ok(Executed::message(message))
            } else {
                Err(Error::sql(SqlState::DuplicateColumn, message))
            };
        }

        let request =
            Execute { text: with_column(&object.statement, definition)?, ..self.request.clone() };
        let create = parse_script(&request.text)?.pop().expect("it is one statement");
        let execution = Execution::new(self.session, &request, &create);
        let executed = execution.create();
        self.staged.replace(execution.staged.take());
        executed
    }

    fn alter_owner(
        &self,
        kind: &str,
        name: &str,
        if_exists: bool,
        user: Option<&str>,
    ) -> Result<Executed> {
        if if_exists && self.session.find(name).is_err() {
            return Ok(Executed::message(format!("{name} does not exist")));
        }
        let object = self.managed(name)?;
        if !owners::is_kind(object, kind) {
            let (name, kind) = (&object.name, object.kind());
            let why = format!("{name} is a {kind}: use ALTER {} {name}", kind.to_uppercase());
            return Err(Error::sql(SqlState::WrongObjectType, why));
        }
        let new = owners::transfer(self.session, object, user)?;
        let message = format!("{} belongs to {}", new.name, new.owner.principal());
        if new == *object { Ok(Executed::message(message)) } else { self.commit(new, message) }
    }

    fn commit(&self, object: Object, message: String) -> Result<Executed> {
        self.commit_all(vec![object], Executed::message(message))
    }

    /// The first object is the statement's own, which a retry finds by its revision.
    fn commit_all(&self, mut objects: Vec<Object>, executed: Executed) -> Result<Executed> {
        let Session { node, caller, version: base, is_dry_run, .. } = self.session;
        let dependents = objects[1..].iter().filter(|object| !object.is_dropped());
        let updated = dependents.map(|object| object.name.clone()).collect();
        if *is_dry_run {
            self.staged.replace(objects);
            return Ok(Executed { updated, ..executed });
        }
        let object = Box::new(Object { revision: self.request.request_id, ..objects.remove(0) });
        objects.iter_mut().for_each(|dependent| dependent.revision = !object.revision);
        let executed = Executed { updated, ..changed(&object, executed) };
        let request = NodeRequest::Commit { base: *base, object, dependents: objects };
        node.call::<()>(node.leader()?, &request, REQUEST_TIMEOUT)?;
        tracing::info!("{}: {}", caller.principal(), executed.report().escape_debug());
        node.heartbeat.set();
        Ok(executed)
    }
}

fn changed(object: &Object, executed: Executed) -> Executed {
    Executed { pending: object.needs_node().then_some(object.id), ..executed }
}

/// What a statement calls its object, if that may not be its kind.
fn noun(parsed: &Parsed) -> Option<&'static str> {
    let statement = match &parsed.statement {
        Statement::Replace(inner) => inner,
        other => other,
    };
    let is_set = |with: &Options| with.iter().any(|(name, _)| name == option::MATERIALIZED);
    match statement {
        Statement::Create { with, .. } if is_set(with) && statement.declaration().is_some() => {
            Some("table")
        }
        Statement::CreateAs { with, .. } if is_set(with) => Some("materialized view"),
        _ => None,
    }
}
