//! The continuous queries of a session. Each CREATE ... AS or INSERT INTO ... SELECT runs as its
//! own stream application between topics.

use super::error::{Outcome, StatementError};
use super::records::QueryRecords;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure};
use crate::stderr::print_status;
use std::collections::BTreeSet;
use std::path::PathBuf;
use std::time::Duration;
use wellhead::streams::edit::reads_history;
use wellhead::streams::ops::Functions;
use wellhead::streams::plan::Plan;
use wellhead::streams::run::{App, Config, DroppedRecords, ExistingOutput, HeldResults, State};
use wellhead::streams::sql::Catalog;
use wellhead::streams::topic_schema::{self, Types};
use wellhead::{Admin, Code, Error};
use wellhead_base::props::nearest;
use wellhead_session::identity::local::{QueryRequest, SessionIdentities};
use wellhead_session::identity::plan_topics::{sink, sources};
use wellhead_sql::syntax::Statement;
use wellhead_streams_sql::{Executed, execute, execute_optimized, recorded};

/// The queries that run, in the order in which they were begun.
pub struct ContinuousQueries {
    cluster: Cluster,
    state_dir: Option<PathBuf>,
    /// Of the topics that the session makes; -1: the broker's default.
    pub replicas: i32,
    /// The streams properties.
    pub properties: Vec<(String, String)>,
    pub identities: SessionIdentities,
    running: Vec<Running>,
}

struct Running {
    id: String,
    text: String,
    /// The stream or table that it made; None for INSERT.
    creates: Option<String>,
    into: String,
    reads: BTreeSet<String>,
    app: App,
    failure_reported: bool,
    /// The dropped records that were reported so far.
    dropped: DroppedRecords,
}
impl Running {
    /// A backlog may take any time, so `timeout` limits only the time without progress.
    fn catch_up(
        &self,
        held: HeldResults,
        timeout: Duration,
        keep_waiting: &dyn Fn() -> bool,
    ) -> CommandResult {
        let mut last = (0, 0);
        let mut has_progressed = || {
            let Ok(m) = self.app.metrics(timeout) else { return false };
            let now = (m.counters.records_in, m.counters.records_out);
            std::mem::replace(&mut last, now) != now
        };
        let outcome =
            self.app.catch_up_with(held, timeout, &mut || keep_waiting() && has_progressed());
        outcome.map_err(|e| {
            let is_interrupted = e.code == Code::TIMED_OUT && !keep_waiting();
            let reason =
                if is_interrupted { "interrupted before it caught up" } else { e.message() };
            Failure::new(format!("{}: {reason}", self.id))
        })
    }
    /// The records that the query dropped. Empty if it is not running.
    fn dropped(&self) -> DroppedRecords {
        let wait = Duration::from_secs(1);
        if self.app.state() == State::Running {
            self.app.dropped_records(wait).unwrap_or_default()
        } else {
            self.dropped.clone()
        }
    }
    /// Reports new dropped records, and the final counts when the query ends.
    fn report_dropped(&mut self, ends: bool) {
        let now = self.dropped();
        for e in now.entries().iter().filter(|e| {
            if ends { !self.dropped.entries().contains(e) } else { !self.dropped.has(e) }
        }) {
            print_status(format_args!("{}: {e}", self.id));
        }
        self.dropped = now;
    }
}

impl ContinuousQueries {
    pub fn new(cluster: Cluster, state_dir: Option<PathBuf>) -> ContinuousQueries {
        ContinuousQueries {
            cluster,
            state_dir,
            replicas: -1,
            properties: Vec::new(),
            identities: SessionIdentities::default(),
            running: Vec::new(),
        }
    }
    pub fn count(&self) -> usize {
        self.running.len()
    }
    pub fn ids(&self) -> impl Iterator<Item = &String> {
        self.running.iter().map(|q| &q.id)
    }
    /// A row for each: its id, its state, its statement and what it left out.
    pub fn rows(&self) -> Vec<Vec<String>> {
        let state = |q: &Running| match q.app.state() {
            State::Starting => "starting".to_owned(),
            State::Restoring => "restoring".to_owned(),
            State::Running => "running".to_owned(),
            State::Stopped => "stopped".to_owned(),
            State::Failed(e) => format!("failed: {}", e.message()),
        };
        let left_out = |q: &Running| q.dropped().to_string().replace('\n', "; ");
        self.running
            .iter()
            .map(|q| vec![q.id.clone(), state(q), q.text.clone(), left_out(q)])
            .collect()
    }

    /// Starts a query that runs until the session ends, then adds its output to the catalog.
    /// Returns the status message.
    pub fn begin(
        &mut self,
        admin: &Admin,
        catalog: &mut Catalog,
        request: QueryRequest<'_>,
    ) -> Outcome<String> {
        let s = request.statement;
        let text = recorded::text(s);
        if let Some(q) = self.running.iter().find(|q| q.text == text) {
            return Err(Error::invalid_arg(format!("{} already runs this statement", q.id)).into());
        }
        let creates = match s {
            Statement::CreateAs { name, .. } => Some(name.as_str()),
            _ => None,
        };

        let records =
            QueryRecords::load(&self.cluster, admin, &self.identities, Some(self.replicas))
                .map_err(|e| self.cluster.failure(&e))?;
        let identity = records.resolve(catalog, request)?;
        let mut next = catalog.clone();
        let version =
            records.optimizer_version(admin, &identity).map_err(|e| self.cluster.failure(&e))?;
        let Executed { plan, warnings, .. } =
            execute_optimized(&mut next, &identity.statement, version)?;
        warnings.iter().for_each(|warning| print_status(format_args!("Warning: {warning}")));
        let into = sink(&plan);
        if creates.is_some() && records.resolver.has_recreated_source(&identity) {
            self.follow_replaced_input(admin, &plan, request.existing_output)?;
        }

        let id = ("application.id".to_owned(), identity.application.clone());
        let mut config = Config::from_pairs(self.properties.iter().cloned().chain([id]))?;
        config.client.extend(self.cluster.properties(&[]));
        config.state_dir.clone_from(&self.state_dir);
        // A short interval keeps an interactive session responsive.
        config.commit_interval_ms = 200;
        config.client.insert(0, ("commit.pacing".to_owned(), "true".to_owned()));
        config.former = request.existing_output;
        if config.former != ExistingOutput::Joined {
            // CREATE ... AS owns its topic. The user's own setting comes later, and overrides this.
            config.client.insert(0, ("sink.exclusive".to_owned(), "true".to_owned()));
        }
        config.replication = self.replicas;

        let app = App::start(&plan, Functions::default(), config)?;
        let started = app.wait_running(self.cluster.timeout);
        if let Err(e) = started.and_then(|()| records.record(&identity)) {
            let is_restoring = app.state() == State::Restoring;
            let _ = app.stop(self.cluster.timeout);
            if e.code == Code::TIMED_OUT && is_restoring {
                let remedy = "If the query has a large state to restore, raise --timeout.";
                return Err(Failure::new(e.message()).hint(remedy).into());
            }
            if e.code == Code::TOPIC_ALREADY_EXISTS {
                let ways = "CREATE OR REPLACE ... discards them, and WITH (topic = '...') selects \
                     another topic.";
                return Err(Failure::new(e.message()).hint(ways).into());
            }
            return Err(StatementError::Other(self.cluster.failure(&e)));
        }

        self.identities.started.insert(identity.application);
        self.identities.declared.extend(creates.map(|name| (name.to_owned(), text.clone())));
        let word = if creates.is_some() { "create" } else { "insert" };
        let base = format!("{word}_{into}").replace(['.', '-'], "_");
        // One more than there are queries is enough to have one free.
        let id = (1..=self.running.len() + 1)
            .map(|n| format!("{base}_{n}"))
            .find(|id| !self.running.iter().any(|q| q.id == *id));
        let id = id.unwrap_or(base);

        next.detach();
        *catalog = next;
        if let Some(Err(e)) = creates.map(|name| self.store_types(admin, catalog, name, &into)) {
            print_status(format_args!("{into}: its types were not stored: {}", e.message()));
        }

        let what =
            creates.map_or_else(|| format!("Inserting into {into}"), |m| format!("Created {m}"));
        let line = format!("{what} (query {id})");
        let creates = creates.map(str::to_owned);
        self.running.push(Running {
            id,
            text,
            creates,
            into,
            reads: sources(&plan),
            app,
            failure_reported: false,
            dropped: DroppedRecords::default(),
        });
        Ok(line)
    }

    /// A query that continued would process the records of a replaced input twice. Without its
    /// output topic, it starts over.
    fn follow_replaced_input(
        &self,
        admin: &Admin,
        plan: &Plan,
        existing_output: ExistingOutput,
    ) -> Outcome {
        let (checked, into) = (plan.check()?, sink(plan));
        let mut derived = self.running.iter().filter(|q| q.creates.is_some()).map(|q| &q.into);
        let Some(input) = derived.find(|topic| reads_history(&checked, topic)) else {
            return Ok(());
        };
        let timeout = self.cluster.timeout;
        if admin.describe_topics(&[&into], timeout)?.iter().all(|t| t.partitions.is_empty()) {
            return Ok(());
        } else if existing_output != ExistingOutput::Replaced {
            let why = format!("{into} holds rows of the earlier {input}, which was replaced");
            return Err(Failure::new(why).hint("CREATE OR REPLACE computes them again.").into());
        }
        admin.delete_topics(&[&into], timeout)?.into_iter().try_for_each(|(_, deleted)| deleted)?;
        Ok(())
    }

    /// Adds dates, times and intervals to the stored schema. The sink knows only physical types.
    fn store_types(
        &self,
        admin: &Admin,
        catalog: &Catalog,
        name: &str,
        topic: &str,
    ) -> wellhead::Result<()> {
        let (mut columns, timeout) = (catalog.columns(name)?, self.cluster.timeout);
        columns.retain(|(_, ty)| !ty.is_physical());
        if !columns.is_empty()
            && let Some(mut schema) = topic_schema::fetch(admin, topic, timeout)?
        {
            for stored in schema.key.iter_mut().chain(&mut schema.value) {
                if let Some((_, ty)) = columns.iter().find(|(name, _)| *name == stored.name) {
                    stored.ty = ty.clone();
                }
            }
            topic_schema::store(admin, topic, &schema, Types::Logical, timeout)?;
        }
        Ok(())
    }

    /// CREATE OR REPLACE ... AS: discards the previous query's rows and state, and starts again.
    pub fn replace(
        &mut self,
        admin: &Admin,
        catalog: &mut Catalog,
        s: &Statement,
        name: &str,
    ) -> Outcome<String> {
        // A statement that is wrong replaces nothing.
        let plan = execute(&mut catalog.clone(), &Statement::Replace(Box::new(s.clone())))?.plan;
        crate::topic::protect_registry(&sink(&plan))?;
        self.stop_creators(name, &sink(&plan))?;
        catalog.forget(name);
        let existing_output = ExistingOutput::Replaced;
        self.begin(admin, catalog, QueryRequest { statement: s, existing_output, following: &[] })
    }

    /// Ends the queries that made a stream or table; an error where others use its topic.
    pub fn stop_creators(&mut self, name: &str, topic: &str) -> Outcome {
        let of_it = |q: &Running| q.creates.as_deref() == Some(name);
        if let Some(q) =
            self.running.iter().find(|q| !of_it(q) && (q.into == topic || q.reads.contains(topic)))
        {
            return Err(Error::invalid_arg(format!(
                "{} reads or writes {name}: TERMINATE {} first",
                q.id, q.id
            ))
            .into());
        }
        while let Some(at) = self.running.iter().position(of_it) {
            self.end(at)?;
        }
        Ok(())
    }

    /// Waits until the session's queries that feed these topics have worked on everything that was
    /// there.
    pub fn catch_up_upstream(
        &self,
        reads: &BTreeSet<String>,
        keep_waiting: &dyn Fn() -> bool,
    ) -> CommandResult {
        let mut wanted = reads.clone();
        let mut feeding: Vec<&Running> = Vec::new();
        // One feeds another only where it was begun first.
        for q in self.running.iter().rev().filter(|q| q.app.state() == State::Running) {
            if wanted.contains(&q.into) {
                wanted.extend(q.reads.iter().cloned());
                feeding.push(q);
            }
        }
        for q in feeding.into_iter().rev() {
            q.catch_up(HeldResults::Await, self.cluster.timeout, keep_waiting)?;
        }
        Ok(())
    }
    /// The same for every query before it stops, so it also emits their held results.
    pub fn catch_up(&self, keep_waiting: &dyn Fn() -> bool) -> CommandResult {
        for q in &self.running {
            q.catch_up(
                HeldResults::FlushAfter(Duration::ZERO),
                self.cluster.timeout,
                keep_waiting,
            )?;
        }
        Ok(())
    }

    /// TERMINATE.
    pub fn terminate(&mut self, id: &str) -> Outcome {
        let Some(at) = self.running.iter().position(|q| q.id == id) else {
            let near = nearest(self.running.iter().map(|q| q.id.as_str()), id)
                .map_or_default(|n| format!("; did you mean {n}?"));
            return Err(Error::invalid_arg(format!("there is no query {id}{near}")).into());
        };
        Ok(self.end(at)?)
    }
    fn end(&mut self, at: usize) -> CommandResult {
        let mut q = self.running.remove(at);
        q.report_dropped(true);
        match q.app.stop(self.cluster.timeout) {
            Err(e) if !q.failure_reported => {
                Err(Failure::new(format!("{} had failed: {}", q.id, e.message())))
            }
            _ => Ok(()),
        }
    }

    /// The first query that failed.
    pub fn failed(&mut self) -> CommandResult {
        for q in &mut self.running {
            if let (State::Failed(e), false) = (q.app.state(), q.failure_reported) {
                q.failure_reported = true;
                return Err(Failure::new(format!("The query {} failed: {}", q.id, e.message())));
            }
        }
        Ok(())
    }
    /// Prints new dropped records and failures.
    pub fn report_failures(&mut self) {
        self.running.iter_mut().for_each(|q| q.report_dropped(false));
        while let Err(e) = self.failed() {
            print_status(e);
        }
    }
    /// Stops all queries in reverse order. They commit, so the same statements resume later.
    pub fn stop(&mut self) -> CommandResult {
        let mut outcome = Ok(());
        while !self.running.is_empty() {
            outcome = outcome.and(self.end(self.running.len() - 1));
        }
        outcome
    }
}
