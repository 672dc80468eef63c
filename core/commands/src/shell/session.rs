//! Runs the scripts of `wellhead shell` on its connection, and prints their results.

use super::print;
use super::signals::Signals;
use super::terminal::Terminal;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure};
use crate::stderr::{note, print_status};
use std::time::Duration;
use wellhead::streams::sql::Catalog;
use wellhead::{Code, Error};
use wellhead_session::{Connection, Output, Parameters, RowSink, is_file};
use wellhead_sql::BoundScript;
use wellhead_sql::syntax::{Parsed, Statement};
use wellhead_streams_sql::inputs;

/// How long the prompt waits for the names that it completes.
const COMPLETION_TIMEOUT: Duration = Duration::from_millis(500);

pub struct Session {
    cluster: Cluster,
    connection: Connection,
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
    pub fn new(cluster: Cluster, connection: Connection, json: bool, signals: Signals) -> Session {
        let (is_dry_run, parameters, quiet, reached) = Default::default();
        Session { cluster, connection, is_dry_run, parameters, json, quiet, signals, reached }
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
            wellhead_query::cache::purge(self.connection.admin(), self.cluster.timeout);
        }
    }

    pub fn bootstrap(&self) -> &str {
        &self.cluster.bootstrap
    }

    /// The names to complete. Those of a cluster that is slow to respond are left out.
    pub fn names(&self) -> Vec<String> {
        let mut names = self.connection.names().clone();
        names.topics.timeout = COMPLETION_TIMEOUT;
        let stored = self.reached.then(|| names.cluster_catalog().ok()).flatten();
        let entries = stored.iter().chain([&names.declared]).flat_map(Catalog::entries);
        entries.map(|entry| entry.name.clone()).collect()
    }

    /// Waits until the stored queries have processed their input, before an embedded broker closes.
    pub fn catch_up(&self) {
        match self.connection.names().client.catch_up(self.cluster.timeout) {
            Ok(warnings) => warnings.iter().for_each(note),
            Err(e) => {
                note(format!("the stored queries continue at the next start: {}", e.message()));
            }
        }
    }

    pub fn shutdown_requested(&self) -> bool {
        self.signals.shutdown_requested()
    }

    /// Runs all statements of a text, which is read whole before the first is run. The first that
    /// fails ends it.
    pub fn script(&mut self, text: &str) -> CommandResult {
        if self.is_dry_run {
            self.check_reachable()?;
            let report = self.parameters.apply(text, |text| {
                let text = self.connection.with_dialect(text);
                self.connection.names().client.dry_run(&text, self.cluster.timeout)
            });
            return print::plan(self.json, &report.map_err(|e| self.cluster.failure(&e))?.message);
        }

        let prepared = self.connection.prepare(text)?;
        let bound = self.connection.bind(&prepared, &self.parameters)?;
        let keep_waiting = self.signals.not_interrupted();
        let outcome =
            (0..bound.statements.len()).try_for_each(|at| self.run(&bound, at, &keep_waiting));
        match self.signals.exit_code().filter(|_| !keep_waiting()) {
            Some(code) => outcome.map_err(|failure| failure.with_exit_code(code)),
            None => outcome,
        }
    }

    fn run(
        &mut self,
        bound: &BoundScript,
        at: usize,
        keep_waiting: &dyn Fn() -> bool,
    ) -> CommandResult {
        let parsed = &bound.statements[at];
        if !keep_waiting() {
            return Err(interrupted(parsed, "the script was interrupted before this statement"));
        }
        self.check_reachable_for(&parsed.statement)?;
        if parsed.statement.is_read() {
            return self.read(bound, parsed, keep_waiting);
        }
        let output = self.connection.statement(&bound.statements, at, &mut || keep_waiting());
        self.print_change(&output.map_err(|e| self.failure(&bound.relocate(&e)))?)
    }

    /// SET and a query of files and constants need no broker.
    fn check_reachable_for(&mut self, statement: &Statement) -> CommandResult {
        match statement {
            Statement::Set(_) => Ok(()),
            Statement::OneOff { .. } => {
                let mut names = inputs(statement).into_iter().map(|(name, _)| name);
                let Some(name) = names.find(|name| !is_file(name)) else { return Ok(()) };
                let explain = |unreachable: &str| {
                    let why = format!("There is no file {name}, so the query needs a broker");
                    name.contains('.').then(|| format!("{why}. {unreachable}"))
                };
                self.check_reachable().map_err(|failure| failure.map_message(explain))
            }
            _ => self.check_reachable(),
        }
    }

    fn read(
        &mut self,
        bound: &BoundScript,
        parsed: &Parsed,
        keep_waiting: &dyn Fn() -> bool,
    ) -> CommandResult {
        let mut terminal = Terminal::new(self.json, keep_waiting);
        match self.connection.read(parsed, &mut terminal) {
            Err(e) if e.code != Code::INTR || terminal.wants_more() => {
                Err(self.cluster.failure(&bound.relocate(&e)))
            }
            // A signal is the normal end of a query with EMIT.
            _ if terminal.is_interrupted && !matches!(parsed.statement, Statement::Select(_)) => {
                Err(interrupted(parsed, "the query was interrupted, so its result is incomplete"))
            }
            _ => terminal.finish(),
        }
    }

    /// The rows of RETURNING, or else the status.
    fn print_change(&self, output: &Output) -> CommandResult {
        let is_shown = output.chunks.is_empty() && (!self.quiet || output.is_notable);
        if is_shown && !output.message.is_empty() {
            print_status(&output.message);
        }
        output.warnings.iter().for_each(note);

        let mut terminal = Terminal::new(self.json, &|| true);
        output.replay(&mut terminal)?;
        terminal.finish()
    }

    fn failure(&self, e: &Error) -> Failure {
        // The cause of a change's timeout is in its message, and is rarely an unreachable broker.
        if e.code == Code::TIMED_OUT { e.clone().into() } else { self.cluster.failure(e) }
    }
}

fn interrupted(parsed: &Parsed, message: &str) -> Failure {
    parsed.position.annotate(&Error::invalid_arg(message)).into()
}
