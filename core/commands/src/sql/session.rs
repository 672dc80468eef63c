//! The statements of `wellhead sql`. The shared session runs the reads. Changes go to the cluster
//! with `--server`, and otherwise to `queries` and `insert`.

use super::dry_run::DryRun;
use super::error::{Outcome, StatementError};
use super::pull::retry_while_loading;
use super::queries::ContinuousQueries;
use super::signals::Signals;
use super::terminal::Terminal;
use super::{insert, print};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::stderr::{note, print_status};
use crate::topic::declare_purpose;
use std::path::PathBuf;
use std::time::Duration;
use wellhead::admin::NewTopic;
use wellhead::streams::plan::SourceKind;
use wellhead::streams::run::{ExistingOutput, default_topic_config, history};
use wellhead::streams::sql::{Catalog, Kind, QueryResult, Show};
use wellhead::{Admin, Code, Error};
use wellhead_base::props::nearest;
use wellhead_base::props::purpose::Purpose;
use wellhead_session::identity::local::QueryRequest;
use wellhead_session::{Connection, Output, Parameters, RowSink, Scope};
use wellhead_sql::parse::{Grammar, begins_with_dialect, parse_script};
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::{declared_history_ms, execute, inputs, recorded};

/// How long the prompt waits for the names that it completes.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(500);

pub struct Session {
    cluster: Cluster,
    admin: Admin,
    sql: wellhead_session::Session,
    /// Runs the reads of `wellhead shell`.
    pub connection: Option<Connection>,
    /// With `--server`: it becomes the connection when a script begins with SET dialect.
    pub spare_connection: Option<Connection>,
    pub queries: ContinuousQueries,
    /// With it, the session runs only reads itself.
    pub uses_server: bool,
    pub is_dry_run: bool,
    pub parameters: Parameters,
    json: bool,
    /// Suppresses status messages.
    pub quiet: bool,
    signals: Signals,
    /// Whether a broker has responded. Until then, each statement that needs one probes it, so that
    /// no client blocks on it.
    reached: bool,
}

impl Session {
    pub fn new(
        cluster: Cluster,
        sql: wellhead_session::Session,
        json: bool,
        signals: Signals,
        state_dir: Option<PathBuf>,
    ) -> Session {
        Session {
            admin: sql.names.topics.admin.clone(),
            queries: ContinuousQueries::new(cluster.clone(), state_dir),
            cluster,
            sql,
            connection: None,
            spare_connection: None,
            json,
            uses_server: false,
            is_dry_run: false,
            parameters: Parameters::new(),
            quiet: false,
            signals,
            reached: false,
        }
    }
    /// Fails immediately if no broker is reachable.
    pub fn check_reachable(&mut self) -> CommandResult {
        if !self.reached {
            self.cluster.check_reachable()?;
            self.reached = true;
        }
        Ok(())
    }
    /// Deletes the scan cache's copies of what the cluster has deleted.
    pub fn purge_cache(&self) {
        if self.reached {
            wellhead_query::cache::purge(&self.admin, self.cluster.timeout);
        }
    }
    pub fn bootstrap(&self) -> &str {
        &self.cluster.bootstrap
    }
    /// The names to complete. Those of a cluster that is slow to respond are left out.
    pub fn names(&self) -> Vec<String> {
        let mut names = self.sql.names.clone();
        names.topics.timeout = COMPLETION_TIMEOUT;
        let stored = self.uses_server.then(|| names.cluster_catalog().ok()).flatten();
        let entries = stored.iter().chain([&names.declared]).flat_map(Catalog::entries);
        entries.map(|e| e.name.clone()).chain(self.queries.ids().cloned()).collect()
    }
    /// Waits until the stored queries have processed their input, before an embedded broker closes.
    pub fn catch_up_stored(&self) {
        match self.sql.names.client.catch_up_with_warnings(self.cluster.timeout) {
            Ok(warnings) => warnings.iter().for_each(note),
            Err(e) => {
                note(format!("the stored queries continue at the next start: {}", e.message()));
            }
        }
    }
    pub fn shutdown_requested(&self) -> bool {
        self.signals.shutdown_requested()
    }
    fn say(&self, line: &str) {
        if !self.quiet {
            print_status(line);
        }
    }

    /// Runs all statements of a text, which is read whole before the first is run. The first that
    /// fails ends it.
    pub fn script(&mut self, text: &str) -> CommandResult {
        if self.spare_connection.is_some() && begins_with_dialect(text) {
            self.connection = self.spare_connection.take();
        }
        let for_connection = self.connection.as_ref().map(|_| self.parameters.for_connection());
        let bound = for_connection.as_ref().unwrap_or(&self.parameters).bind(text)?;
        self.run_script(&bound.text).map_err(|f| f.map_message(|m| bound.relocate_message(m)))
    }

    fn run_script(&mut self, text: &str) -> CommandResult {
        if self.is_dry_run && self.uses_server {
            let text = self.connection.as_ref().map_or(text.to_owned(), |c| c.with_dialect(text));
            return self.dry_run_on_server(&text);
        }
        let go_on = self.signals.not_interrupted();
        let statements = match &self.connection {
            Some(connection) => connection.parse(text)?,
            None => parse_script(text, Grammar::Cluster)?,
        };
        if !self.uses_server && statements.iter().any(|s| s.statement.needs_server()) {
            let error = parse_script(text, Grammar::Prompt).err().map(Failure::from);
            let error = error.unwrap_or_else(|| Failure::new("The session has no stored queries"));
            return Err(error.hint("This statement needs `wellhead sql --server`."));
        }
        let mut dry_run = DryRun::default();
        dry_run.identities.resume.clone_from(&self.queries.identities.resume);
        for (i, statement) in statements.iter().enumerate().take_while(|_| go_on()) {
            let outcome = if self.uses_server {
                self.run_on_server(&statements, i)
            } else if self.is_dry_run {
                self.preview(&mut dry_run, statement, &statements[i + 1..])
            } else {
                self.run(statement, &statements[i + 1..])
            };
            outcome.map_err(|e| match e {
                StatementError::Sql(e) => Failure::new(statement.position.annotate(&e).message()),
                StatementError::Other(f) => f,
            })?;
        }
        if self.is_dry_run {
            let lines = dry_run.lines.join("\n");
            print::plan(self.json, &format!("Dry run: nothing is changed.\n{lines}"))?;
        }
        Ok(())
    }

    fn preview(&mut self, dry_run: &mut DryRun, parsed: &Parsed, following: &[Parsed]) -> Outcome {
        let s = &parsed.statement;
        if s.is_read() {
            return Ok(());
        }
        let mut scope = self.resolve(parsed)?;
        let s = &*self.sql.names.topics.with_captured_columns(s, false)?;
        dry_run.change((&self.cluster, &self.admin), &mut scope.catalog, s, following)?;
        self.sql.names.adopt(scope);
        Ok(())
    }

    fn dry_run_on_server(&mut self, script: &str) -> CommandResult {
        self.check_reachable()?;
        let report = self.sql.names.client.dry_run(script, self.cluster.timeout);
        print::plan(self.json, &report.map_err(|e| self.cluster.failure(&e))?.message)
    }

    fn run_on_server(&mut self, script: &[Parsed], at: usize) -> Outcome {
        self.check_reachable()?;
        if script[at].statement.is_read() {
            return self.read(&script[at]);
        }
        if let (Some(connection), Statement::Change(_) | Statement::Set(_)) =
            (&mut self.connection, &script[at].statement)
        {
            let keep_waiting = self.signals.not_interrupted();
            let output = connection.statement(script, at, &mut || keep_waiting());
            return self.print_change(output.map_err(|e| self.cluster.failure(&e))?);
        }
        let result = self.sql.names.execute_stored(script, at, self.cluster.timeout);
        let result = result.map_err(|e| match e.code {
            // The cause is in the message, and is rarely an unreachable broker.
            Code::TIMED_OUT => e.into(),
            _ => self.cluster.failure(&e),
        })?;
        if !self.quiet || result.is_notable {
            print_status(&result.message);
        }
        Ok(())
    }

    /// The rows of RETURNING, or else the status.
    fn print_change(&self, output: Output) -> Outcome {
        output.warnings.iter().for_each(note);
        if output.chunks.is_empty() {
            if !self.quiet && !output.message.is_empty() {
                print_status(&output.message);
            }
            return Ok(());
        }
        let mut poll = |_| Ok(true);
        let mut terminal = Terminal::new(self.json, &mut poll).with_text_times();
        terminal.set_types(&output.types);
        output.replay(&mut terminal)?;
        terminal.finish()
    }

    fn run(&mut self, parsed: &Parsed, following: &[Parsed]) -> Outcome {
        let s = &parsed.statement;
        if matches!(s, Statement::Show(Show::Queries)) {
            let head = ["QUERY", "STATE", "STATEMENT", "LEFT_OUT"];
            return Ok(print::list(self.json, &head, &self.queries.rows())?);
        } else if s.is_read() {
            return self.read(parsed);
        }
        self.check_reachable()?;
        let mut scope = self.sql.resolve(parsed).map_err(|e| self.cluster.failure(&e))?;
        scope.warnings.iter().for_each(note);
        let s = &*self.sql.names.topics.with_captured_columns(s, false)?;
        let outcome = self.change(&mut scope.catalog, s, following);
        self.sql.names.adopt(scope);
        outcome
    }

    fn read(&mut self, parsed: &Parsed) -> Outcome {
        if let Some(connection) = &mut self.connection {
            let keep_waiting = self.signals.not_interrupted();
            let mut poll = |_| Ok(keep_waiting());
            let mut terminal = Terminal::new(self.json, &mut poll).with_text_times();
            connection.read(parsed, &mut terminal).map_err(|e| self.cluster.failure(&e))?;
            return terminal.finish();
        }

        let scope = self.resolve(parsed)?;
        let is_one_off = matches!(&parsed.statement, Statement::OneOff { .. });
        let keep_waiting = self.signals.not_interrupted();
        if is_one_off {
            self.queries.catch_up_upstream(&scope.topics(), &keep_waiting)?;
        }

        let mut poll = |is_live| {
            if is_live {
                self.queries.failed()?;
            }
            Ok(keep_waiting())
        };
        let mut terminal = Terminal::new(self.json, &mut poll);

        // The cluster answers pull queries, and lists its objects with their owners.
        // It would return a date as a timestamp.
        let is_stored = scope.relations.iter().all(|relation| {
            let columns = scope.catalog.columns(&relation.name).unwrap_or_default();
            relation.schema.is_none() && columns.iter().all(|(_, ty)| ty.is_physical())
        });
        let is_show = matches!(&parsed.statement, Statement::Show(_));
        // A past table is scanned here, without the timeout of a pull query.
        let is_as_of = matches!(&parsed.statement, Statement::OneOff { query, .. }
            if query.annotations.mentions("SYSTEM_TIME") > 0);
        let forwards = self.uses_server && (is_show || is_one_off && is_stored && !is_as_of);

        let mut forward = || self.sql.forward(parsed, &mut terminal);
        let outcome = match forwards.then(|| retry_while_loading(&mut forward, &keep_waiting)) {
            Some(Err(e)) if e.code != Code::NOT_IMPLEMENTED => Err(e),
            Some(Ok(())) => {
                scope.warnings.iter().filter(|w| !terminal.warnings.contains(w)).for_each(note);
                Ok(())
            }
            _ => self.sql.read(parsed, &scope, &mut terminal),
        };
        outcome.map_err(|e| self.cluster.failure(&e))?;

        let is_empty = terminal.is_empty_listing;
        terminal.finish()?;
        if let show @ Statement::Show(Show::Streams | Show::Tables) = &parsed.statement
            && is_empty
        {
            self.say(&self.nothing(show));
        }
        Ok(())
    }

    /// A query of files needs no broker.
    fn resolve(&mut self, parsed: &Parsed) -> Result<Scope> {
        let reads_only = |is_wanted: &dyn Fn(&str) -> bool| {
            matches!(parsed.statement, Statement::OneOff { .. })
                && inputs(&parsed.statement).iter().all(|(name, _)| is_wanted(name))
        };
        if !reads_only(&wellhead_session::is_file)
            && let Err(unreachable) = self.check_reachable()
        {
            // The engine reports the file that is missing.
            let may_be_files = reads_only(&|name| name.contains(['.', '/']));
            return may_be_files.then(Scope::default).ok_or(unreachable);
        }
        self.sql.resolve(parsed).map_err(|e| self.cluster.failure(&e))
    }

    fn change(&mut self, catalog: &mut Catalog, s: &Statement, following: &[Parsed]) -> Outcome {
        let request = |existing_output| QueryRequest { statement: s, existing_output, following };
        let line = match s {
            Statement::Create { name, .. } => return self.create(catalog, s, name),
            // IF NOT EXISTS, or a mistake.
            Statement::CreateAs { name, .. } if catalog.contains(name) => {
                let QueryResult::Done(line) = execute(catalog, s)?.result else {
                    return Ok(());
                };
                line
            }
            Statement::CreateAs { .. } => {
                self.queries.begin(&self.admin, catalog, request(ExistingOutput::Refused))?
            }
            Statement::Replace(new) => match &**new {
                Statement::CreateAs { name, .. } => {
                    self.queries.replace(&self.admin, catalog, new, name)?
                }
                Statement::Create { name, .. } => return self.create(catalog, s, name),
                other => return self.change(catalog, other, following),
            },
            Statement::Insert { .. } => {
                self.queries.begin(&self.admin, catalog, request(ExistingOutput::Joined))?
            }
            Statement::Values { into, columns, rows } => {
                insert::values(&self.cluster, &self.admin, catalog, into, columns.as_deref(), rows)?
            }
            Statement::Terminate(id) => {
                self.queries.terminate(id).map(|()| format!("Terminated {id}"))?
            }
            Statement::Drop { name, kind, if_exists, delete_topic } => {
                return self.remove(catalog, name, *kind, *if_exists, *delete_topic);
            }
            _ => unreachable!("`read` runs the other statements"),
        };
        self.say(&line);
        Ok(())
    }

    /// DROP.
    fn remove(
        &mut self,
        catalog: &mut Catalog,
        name: &str,
        kind: Kind,
        if_exists: bool,
        delete_topic: bool,
    ) -> Outcome {
        let mut next = catalog.clone();
        let entry = next.find(name).ok().map(|(e, _, _)| e.clone());
        let drop = Statement::Drop { kind, name: name.to_owned(), if_exists, delete_topic: false };
        let QueryResult::Done(line) = execute(&mut next, &drop)?.result else {
            return Ok(());
        };
        if let Some(e) = &entry {
            let topic = e.sink.as_ref().map_or_default(|s| s.topic.clone());
            if delete_topic {
                crate::topic::protect_registry(&topic)?;
            }
            self.queries.stop_creators(&e.name, &topic)?;
            if delete_topic && !topic.is_empty() {
                for (_, outcome) in self
                    .admin
                    .delete_topics(&[&topic], self.cluster.timeout)
                    .map_err(|e| self.cluster.failure(&e))?
                {
                    outcome.map_err(|e| self.cluster.topic_failure(&self.admin, &topic, &e))?;
                }
            }
        }
        *catalog = next;
        self.say(&line);
        Ok(())
    }

    /// The hint for an empty SHOW, which lists no undeclared topics.
    fn nothing(&self, s: &Statement) -> String {
        let (none, others, word) = match s {
            Statement::Show(Show::Tables) => ("tables", "streams", "SHOW STREAMS"),
            _ => ("streams", "tables", "SHOW TABLES"),
        };
        let there = self.sql.names.declared.entries().count();
        match there {
            0 => format!(
                "There are no {none} yet: CREATE STREAM or TABLE declares a topic's columns, \
                 and SHOW TOPICS lists the topics."
            ),
            n => format!("There are no {none}, and {n} {others}: {word} lists them."),
        }
    }

    /// Declares a stream or table. Its topic must exist, or is created if a partition count is
    /// given.
    fn create(&mut self, catalog: &mut Catalog, s: &Statement, name: &str) -> Outcome {
        let replaces = matches!(s, Statement::Replace(_)) && catalog.contains(name);
        let new = replaces || !catalog.contains(name);
        let before = replaces.then(|| catalog.clone());
        let QueryResult::Done(line) = execute(catalog, s)?.result else {
            return Ok(());
        };
        if new && let Err(e) = self.topic_of(catalog, name, declared_history_ms(s)) {
            match before {
                Some(before) => *catalog = before,
                None => catalog.forget(name),
            }
            return Err(e);
        }
        self.queries
            .identities
            .declared
            .extend(new.then(|| (name.to_owned(), recorded::physical_text(s))));
        self.say(&line);
        Ok(())
    }
    fn topic_of(&self, catalog: &Catalog, name: &str, history_ms: Option<i64>) -> Outcome {
        let (entry, _, _) = catalog.find(name)?;
        // A view has no topic.
        let Some(sink) = &entry.sink else { return Ok(()) };
        let table = entry.source.as_ref().is_some_and(|s| s.kind != SourceKind::Stream);
        let protect = || {
            if table {
                declare_purpose(&self.cluster, &self.admin, &sink.topic, Purpose::Table);
            }
        };
        if self.partitions(&sink.topic)?.is_some() {
            protect();
            let apply = |ms| history::apply(&self.admin, &sink.topic, ms, self.cluster.timeout);
            return Ok(history_ms.map_or(Ok(()), apply)?);
        }
        let Some(partitions) = sink.partitions else {
            let topics = self
                .admin
                .metadata(None, self.cluster.timeout)
                .map_err(|e| self.cluster.failure(&e))?
                .topics;
            let near = nearest(topics.iter().map(|t| &*t.name), &sink.topic)
                .map_or(":".to_owned(), |n| format!("; did you mean '{n}'?"));
            let of = if sink.topic == name { String::new() } else { format!(" of {name}") };
            return Err(Error::invalid_arg(format!(
                "the topic {}{of} does not exist{near} WITH (partitions = 1) creates it",
                sink.topic
            ))
            .into());
        };
        let mut configs = default_topic_config(table);
        configs.extend(history_ms.map(history::topic_config));
        self.make_topic(&sink.topic, partitions, configs)?;
        protect();
        Ok(())
    }
    /// The partition count, or None if the topic does not exist.
    fn partitions(&self, topic: &str) -> Outcome<Option<i32>> {
        let found = self
            .admin
            .metadata(Some(topic), self.cluster.timeout)
            .map_err(|e| self.cluster.topic_failure(&self.admin, topic, &e))?;
        let there = found
            .topics
            .iter()
            .find(|t| *t.name == *topic && (t.error.is_none() || !t.partitions.is_empty()));
        Ok(there.map(|t| t.partitions.len() as i32))
    }
    fn make_topic(
        &self,
        name: &str,
        partitions: i32,
        configs: Vec<(String, String)>,
    ) -> CommandResult {
        let new = NewTopic {
            name: name.to_owned(),
            partitions,
            replication: self.queries.replicas,
            configs,
            ..NewTopic::default()
        };
        for (_, outcome) in self
            .admin
            .create_topics(&[new], self.cluster.timeout, false)
            .map_err(|e| self.cluster.failure(&e))?
        {
            match outcome {
                Err(e) if e.code != Code::TOPIC_ALREADY_EXISTS => {
                    return Err(self.cluster.topic_failure(&self.admin, name, &e));
                }
                _ => {}
            }
        }
        Ok(())
    }
}

#[cfg(test)]
mod tests {
    use super::super::prompt;
    use super::*;

    #[test]
    fn help_lists_only_valid_statements() {
        for text in [
            "SHOW TOPICS",
            "SHOW QUERIES",
            "DESCRIBE name",
            "TERMINATE query",
            "DROP STREAM name DELETE TOPIC",
            "INSERT INTO name VALUES (1)",
            "EXPLAIN SELECT x FROM name",
        ] {
            parse_script(text, Grammar::Application)
                .unwrap_or_else(|e| panic!("{text}: {}", e.message()));
            let word = text.split(' ').next().unwrap();
            assert!(prompt::HELP.contains(word), "{word}");
        }
    }
}
