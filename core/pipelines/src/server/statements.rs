//! Executes one statement. Everything is checked before anything changes.

use super::compile::{self, Compiled};
use super::node::{
    REQUEST_TIMEOUT, SCHEMAS_TOPIC, catch_panic, check_outcomes, spawn_error, thread,
};
use super::session::Session;
use super::show;
use crate::catalog::{DesiredState, Job, Object, PREFIX, Work};
use crate::protocol::{
    Execute, Executed, NodeRequest, QueryState, Version, needs_local_engine, try_again,
};
use wellhead_base::{Code, Error, Result};
use wellhead_broker::extension::Operation;
use wellhead_client::admin::{NewTopic, OffsetSpec};
use wellhead_streams::LimitScope;
use wellhead_streams::run::default_topic_config;
use wellhead_streams::sql::stored::{Command, parse_script};
use wellhead_streams::sql::{Kind, Show, Statement};

/// Parsing takes a hundred times the text's size, so a longer statement is authorized before it.
const UNAUTHORIZED_BYTES_MAX: usize = 64 << 10;

/// Runs on a thread of its own, because the broker's threads have small stacks.
pub fn execute(session: &Session<'_>, request: &Execute) -> Result<Executed> {
    if let Some(done) = session.catalog.all().find(|o| o.revision == request.request_id) {
        session.check_may_manage(done)?;
        return Ok(changed(done, format!("Applied the statement to {}", done.name)));
    }
    if request.text.len() > UNAUTHORIZED_BYTES_MAX {
        session.authorize_cluster(Operation::Create)?;
    }
    let run = || match &parse_script(&request.text)?[..] {
        [statement] => Execution { session, request }.run(&statement.command),
        _ => Err(Error::new(Code::INVALID_REQUEST, "a request must have one statement")),
    };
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
}

impl Execution<'_> {
    fn run(&self, command: &Command) -> Result<Executed> {
        let session = self.session;
        match command {
            Command::CreateSink(_) => self.create(command, false),
            Command::DryRun(inner) => self.create(inner, true),
            Command::DropSink { name, if_exists } => self.drop(name, &["sink"], *if_exists, false),
            Command::ShowSinks => Ok(show::sinks(session)),
            Command::Pause(name) => self.set_desired(name, DesiredState::Paused, "Paused"),
            Command::Resume(name) => self.set_desired(name, DesiredState::Running, "Resumed"),
            Command::Explain(name) => show::explain(session, self.managed(name)?),
            Command::Standard(statement) => match statement {
                Statement::Show(Show::Queries) => Ok(show::queries(session, |_| true)),
                Statement::Show(Show::Streams) => Ok(show::relations(session, true)),
                Statement::Show(Show::Tables) => Ok(show::relations(session, false)),
                Statement::Describe(name) => show::describe(session, name),
                Statement::Terminate(name) => self.drop(name, &["query", "sink"], false, false),
                Statement::Drop { kind, name, if_exists, delete_topic } => {
                    let kind = if *kind == Kind::Stream { "stream" } else { "table" };
                    let kinds: &[&str] = if session.sql_catalog().is_materialized_view(name) {
                        &["stream", "table"]
                    } else {
                        &[kind, "view"]
                    };
                    self.drop(name, kinds, *if_exists, *delete_topic)
                }
                Statement::Create { .. }
                | Statement::CreateAs { .. }
                | Statement::Replace(_)
                | Statement::Insert { .. } => self.create(command, false),
                _ => Err(needs_local_engine("the server runs only stored and pull queries")),
            },
        }
    }

    fn managed(&self, name: &str) -> Result<&Object> {
        let object = self.session.find(name)?;
        self.session.check_may_manage(object).map(|()| &**object)
    }

    fn create(&self, command: &Command, is_dry_run: bool) -> Result<Executed> {
        let session = self.session;
        session.authorize_cluster(Operation::Create)?;
        session.node.host.check_owner(session.caller)?;
        let (mut object, partitions, warning) =
            match compile::compile(session, self.request, command)? {
                Compiled::Exists(name) => {
                    return Ok(Executed::message(format!("{name} already exists")));
                }
                Compiled::New { object, partitions, warning } => (object, partitions, warning),
            };
        let old = session.catalog.get(object.id).map(|old| &**old);
        object.created_topics = old.map(|old| old.created_topics.clone()).unwrap_or_default();
        let (name, kind) = (&object.name, object.kind());
        let warning = warning.map(|warning| format!("\n{warning}")).unwrap_or_default();
        if old.is_some_and(|old| *old == Object { revision: old.revision, ..object.clone() }) {
            return Ok(Executed::message(format!("{name} is unchanged{warning}")));
        }
        self.await_drops(&object)?;
        let missing = match &object.job {
            Some(job) => self.check_job(&object, job).map(|()| None)?,
            None => self.missing_topic(&object, partitions)?,
        };
        let mut diff = old.map(|old| show::state_diff(old, &object)).unwrap_or_default();
        diff.push_str(&warning);
        if is_dry_run {
            return Ok(Executed::message(show::topology(&object)? + &diff));
        } else if session.version == Version::default() {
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
        let declared = object.topic().filter(|_| object.job.is_none() && partitions.is_some());
        let declared = declared.map(str::to_owned);
        object.created_topics.extend(declared);
        if let Some(topic) = missing {
            let created = client.admin.create_topics(&[topic], REQUEST_TIMEOUT, false)?;
            check_outcomes(created, Code::TOPIC_ALREADY_EXISTS)?;
        }
        let verb = if old.is_some() { "Replaced" } else { "Created" };
        let message = format!("{verb} {kind} {name}{diff}");
        self.commit(object, message)
    }

    /// An unfinished DROP may still write or delete its topic.
    fn await_drops(&self, new: &Object) -> Result<()> {
        let conflicts = |old: &Object| {
            old.topic().is_some_and(|topic| uses_topic(new, topic)) || old.name == new.name
        };
        match self.session.catalog.all().find(|old| old.is_dropped() && conflicts(old)) {
            Some(old) => Err(try_again(format!("{} is still being dropped", old.name))),
            None => Ok(()),
        }
    }

    /// The topic that a declaration has to create.
    fn missing_topic(&self, object: &Object, partitions: Option<i32>) -> Result<Option<NewTopic>> {
        let Some(topic) = object.topic() else { return Ok(None) };
        self.session.authorize_topic(Operation::Describe, topic)?;
        if self.session.node.admin(self.session.caller)?.topic(topic)?.is_some() {
            return Ok(None);
        }
        let why = format!("the topic {topic} does not exist: WITH (partitions = 1) creates it");
        Ok(Some(NewTopic {
            name: topic.to_owned(),
            partitions: partitions.ok_or_else(|| Error::new(Code::UNKNOWN_TOPIC_OR_PART, why))?,
            replication: self.session.node.replication_factor(),
            configs: default_topic_config(object.kind() == "table"),
            ..NewTopic::default()
        }))
    }

    /// Refuses a job that could only fail, or that would corrupt its output.
    fn check_job(&self, object: &Object, job: &Job) -> Result<()> {
        let (session, name) = (self.session, &object.name);
        let client = session.node.admin(session.caller)?;
        let others = || session.catalog.jobs().filter(|(other, _)| other.id != object.id);
        let writer_of = |topic: &str| others().find(|(_, job)| job.writes.contains(topic));
        for topic in &job.reads {
            session.authorize_topic(Operation::Read, topic)?;
            if writer_of(topic).is_none() && client.topic(topic)?.is_none() {
                let why = format!("{name} reads the topic {topic}, which does not exist");
                return Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, why));
            }
        }
        let upstream = session.catalog.upstream(&job.reads);
        for topic in &job.writes {
            check_is_user_topic(topic)?;
            session.authorize_topic(Operation::Write, topic)?;
            if job.reads.contains(topic) || upstream.iter().any(|(_, j)| j.reads.contains(topic)) {
                return Err(Error::invalid_arg(format!(
                    "{name} would read its own output through the topic {topic}, without end"
                )));
            }
        }
        if let Some(topic) = object.topic().filter(|_| session.catalog.get(object.id).is_none()) {
            let has_records = match client.topic(topic)? {
                Some(found) => {
                    client.offsets(&found, OffsetSpec::Earliest)?
                        != client.offsets(&found, OffsetSpec::Latest)?
                }
                None => false,
            };
            if has_records || writer_of(topic).is_some() {
                let why = format!(
                    "the topic {topic} has records or another writer: delete it, select another \
                     by WITH (topic = '...'), or declare a stream on it and use INSERT INTO"
                );
                return Err(Error::new(Code::TOPIC_ALREADY_EXISTS, why));
            }
        }
        if let Work::Sink { destination, .. } = &job.work {
            let is_same =
                |j: &Job| matches!(&j.work, Work::Sink { destination: d, .. } if d == destination);
            if let Some((other, _)) = others().find(|(_, job)| is_same(job)) {
                let why = format!("the sink {} already writes to {destination}", other.name);
                return Err(Error::invalid_arg(why));
            }
        }
        Ok(())
    }

    /// Resuming a failed query retries it at once.
    fn set_desired(&self, name: &str, desired: DesiredState, verb: &str) -> Result<Executed> {
        let object = self.managed(name)?;
        let (message, status) = (format!("{verb} {}", object.name), self.session.status(object));
        if object.job.is_none() {
            return Err(Error::invalid_arg(format!("{name} has no query: see SHOW QUERIES")));
        } else if object.desired == desired && status.state == QueryState::Running {
            return Ok(Executed::message(message));
        }
        self.commit(Object { desired, ..object.clone() }, message)
    }

    fn drop(&self, name: &str, kinds: &[&str], if_exists: bool, delete: bool) -> Result<Executed> {
        let session = self.session;
        if (if_exists || self.request.is_retry) && session.catalog.named(name).is_none() {
            return Ok(Executed::message(format!("{name} does not exist")));
        }
        let object = self.managed(name)?;
        let (name, kind) = (&object.name, object.kind());
        if !kinds.contains(&kind) {
            return Err(Error::invalid_arg(format!("{name} is a {kind}: {}", removal(object))));
        }
        let topic = object.topic().filter(|_| delete);
        let shares_topic =
            |o: &Object| o.id != object.id && topic.is_some_and(|t| uses_topic(o, t));
        let user = session.dependent_of(object);
        if let Some(user) = user.or_else(|| session.catalog.live().find(|o| shares_topic(o))) {
            let why = format!("{} uses {name} or its topic: {} first", user.name, removal(user));
            return Err(Error::invalid_arg(why));
        }
        let mut delete_topic_id = None;
        if let Some(topic) = topic {
            check_is_user_topic(topic)?;
            session.authorize_topic(Operation::Delete, topic)?;
            let found = session.node.admin(session.caller)?.topic(topic)?;
            delete_topic_id = found.map(|topic| topic.id.to_string());
        }
        let desired = DesiredState::Dropped { delete_topic_id };
        self.commit(Object { desired, ..object.clone() }, format!("Dropped {kind} {name}"))
    }

    fn commit(&self, mut object: Object, message: String) -> Result<Executed> {
        let Session { node, caller, version: base, .. } = self.session;
        object.revision = self.request.request_id;
        let executed = changed(&object, message);
        let request = NodeRequest::Commit { base: *base, object };
        node.call::<()>(node.leader()?, &request, REQUEST_TIMEOUT)?;
        tracing::info!("{}: {}", caller.principal(), executed.message.escape_debug());
        node.heartbeat.set();
        Ok(executed)
    }
}

fn changed(object: &Object, message: String) -> Executed {
    Executed { pending: object.needs_node().then_some(object.id), ..Executed::message(message) }
}

fn uses_topic(object: &Object, topic: &str) -> bool {
    object.topic() == Some(topic)
        || object.job.as_ref().is_some_and(|j| j.reads.contains(topic) || j.writes.contains(topic))
}

/// The statement that removes an object.
fn removal(object: &Object) -> String {
    match object.kind() {
        "query" => format!("TERMINATE {}", object.name),
        kind => format!("DROP {} {}", kind.to_uppercase(), object.name),
    }
}

fn check_is_user_topic(topic: &str) -> Result<()> {
    if topic == SCHEMAS_TOPIC || topic.starts_with("__") || topic.starts_with(PREFIX) {
        let why = format!("the topic {topic} is internal: a statement cannot write or delete it");
        return Err(Error::invalid_arg(why));
    } else if !wellhead_base::ids::topic_name_valid(topic) {
        let why = format!("\"{topic}\" is not a valid topic name: use a-z A-Z 0-9 . _ -");
        return Err(Error::invalid_arg(why));
    }
    Ok(())
}
