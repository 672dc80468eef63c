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
use wellhead_session::{Connection, Output, Parameters, is_file};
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
        match self.connection.names().client.catch_up_with_warnings(self.cluster.timeout) {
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
        let bound = self.parameters.for_connection().bind(text)?;
        self.run_script(&bound.text).map_err(|f| f.map_message(|m| bound.relocate_message(m)))
    }

    fn run_script(&mut self, text: &str) -> CommandResult {
        if self.is_dry_run {
            self.check_reachable()?;
            let (client, text) =
                (&self.connection.names().client, self.connection.with_dialect(text));
            let report = client.dry_run(&text, self.cluster.timeout);
            return print::plan(self.json, &report.map_err(|e| self.cluster.failure(&e))?.message);
        }

        let (script, keep_waiting) = (self.connection.parse(text)?, self.signals.not_interrupted());
        for at in (0..script.len()).take_while(|_| keep_waiting()) {
            if needs_broker(&script[at].statement) {
                self.check_reachable()?;
            }
            if script[at].statement.is_read() {
                self.read(&script[at], &keep_waiting)?;
            } else {
                let output = self.connection.statement(&script, at, &mut || keep_waiting());
                self.print_change(&output.map_err(|e| self.failure(&e))?)?;
            }
        }
        Ok(())
    }

    fn read(&mut self, parsed: &Parsed, keep_waiting: &dyn Fn() -> bool) -> CommandResult {
        let mut terminal = Terminal::new(self.json, keep_waiting);
        self.connection.read(parsed, &mut terminal).map_err(|e| self.cluster.failure(&e))?;
        terminal.finish()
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

/// A query of files and constants needs none.
fn needs_broker(statement: &Statement) -> bool {
    match statement {
        Statement::OneOff { .. } => !inputs(statement).iter().all(|(name, _)| is_file(name)),
        Statement::Set(_) => false,
        _ => true,
    }
}
