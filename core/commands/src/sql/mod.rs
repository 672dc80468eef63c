//! `wellhead sql`: reads statements from a prompt, a file, standard input or the arguments.
//! `session` executes them, and `terminal` and `print` show their results.

mod dry_run;
mod error;
mod history;
mod insert;
mod meta_commands;
mod print;
mod prompt;
mod pull;
mod queries;
mod records;
mod session;
pub mod shell;
mod signals;
mod terminal;

pub use shell::Shell;
pub use wellhead_session::{Engine, EngineFactory, ResultStream, set_engine_factory};

use crate::args::Sql;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::stderr::print_status;
use session::Session;
use signals::Signals;
use std::io::{IsTerminal, Read, stdin, stdout};
use std::path::Path;
use std::time::Duration;
use wellhead::SharedBroker;
use wellhead::streams::sql::memory::MemoryLimit;
use wellhead_session::{Connection, Namespace, Parameter, Parameters, SessionOptions};

/// The longest script: it is read whole before the first statement runs, and an input may have no
/// end.
const SCRIPT_BYTES_MAX: u64 = 16_000_000;

/// The -X properties that configure continuous queries, and not their clients.
const STREAMS_PROPERTIES: [&str; 7] = [
    "dead.letter.replay",
    "dead.letter.skip",
    "dead.letter.topic",
    "max.timestamp.ahead.ms",
    "num.stream.threads",
    "state.max.bytes",
    "state.rebuild",
];

/// What runs the statements that have a result.
#[derive(PartialEq, Eq)]
pub enum Reads {
    Session,
    Connection,
}

pub fn run(global: &Global, args: &Sql, reads: Reads) -> CommandResult {
    let memory_limit = args.memory_limit.as_deref().map(MemoryLimit::parse).transpose()?;
    if args.server && args.keep_running && args.data.is_none() {
        return Err(Failure::new("With --server, the cluster keeps the queries running")
            .hint("Remove --keep-running."));
    }
    let (streams_properties, property) = (global.property.iter().cloned())
        .partition(|(name, _)| !args.server && STREAMS_PROPERTIES.contains(&name.as_str()));
    let global = &Global { property, ..global.clone() };
    let (script, parameters) = (script(args)?, parameters(&args.param)?);

    let ours =
        ["listeners", "registry.listeners"].map(|name| (name.to_owned(), "127.0.0.1:0".to_owned()));
    let embedded = args.data.as_deref().map(|d| SharedBroker::open(d, &ours)).transpose()?;
    let cluster = match &embedded {
        Some(b) => Cluster::at(embedded_address(b), global),
        None => Cluster::new(global),
    };

    let signals = Signals::listen()?;
    let json = global.json || !stdout().is_terminal();
    let registry = cluster
        .registry(args.registry.as_ref())?
        .or_else(|| embedded.as_ref().and_then(SharedBroker::registry_url));
    let mut properties = cluster.properties(&[]);
    properties.extend(registry.map(|url| ("schema.registry.url".to_owned(), url)));
    let names = Namespace::new(&properties, cluster.timeout)?;
    let sql_session = || {
        let mut options = SessionOptions::default();
        (options.memory_limit, options.keeps_physical) = (memory_limit, json);
        options.cache = args.cache.as_ref().map(|mode| mode == "on");
        options.streams_properties.clone_from(&streams_properties);
        options.streams_properties.retain(|(name, _)| name == "max.timestamp.ahead.ms");
        wellhead_session::Session::new(names.clone(), options)
    };

    let state_dir = args.state_dir.clone();
    let mut session = Session::new(cluster, sql_session(), json, signals.clone(), state_dir);
    let connection = args.server.then(|| Connection::with_session(sql_session()));
    if reads == Reads::Connection {
        session.connection = connection;
    } else {
        session.spare_connection = connection;
    }
    drop(names);
    session.uses_server = args.server;
    session.is_dry_run = args.dry_run;
    session.parameters = parameters;
    session.queries.replicas = args.replication_factor.unwrap_or(-1);
    session.queries.properties = streams_properties;
    let guarantee = args.processing_guarantee.clone();
    session.queries.properties.extend(guarantee.map(|v| ("processing.guarantee".to_owned(), v)));
    session.queries.identities.resume.clone_from(&args.resume);

    let done = match script {
        None => {
            // Files can be queried without a broker.
            if let Err(e) = session.check_reachable() {
                print_status(e);
            }
            prompt::run(&mut session)
        }
        Some(text) => {
            session.quiet = args.execute.is_empty() && args.file.is_none() || json;
            session.script(&text).and_then(|()| finish(&mut session, args, &signals))
        }
    };

    // Queries are always stopped, and the first error is returned.
    let stopped = session.queries.stop();
    session.purge_cache();
    drop(session);
    let closed = embedded.map_or(Ok(()), |b| b.close().map_err(Failure::from));
    done.and(stopped).and(closed)
}

/// Parses the arguments of `--param`.
fn parameters(arguments: &[String]) -> Result<Parameters> {
    arguments.iter().try_fold(Parameters::new(), |all, argument| {
        let invalid = |why: &str| Failure::new(format!("Invalid --param {argument}: {why}"));
        let (name, text) = argument.split_once('=').ok_or_else(|| invalid("write NAME=VALUE"))?;
        let (name, value) = match (name.split_once(':'), serde_json::from_str(text)) {
            (Some((name, type_name)), _) => (name, Parameter::parse(type_name, text)),
            (None, Ok(json)) => (name, Parameter::from_json(&json)),
            (None, Err(_)) => (name, Parameter::parse("string", text)),
        };
        Ok(all.with_named(name, value.map_err(|e| invalid(e.message()))?))
    })
}

/// The script to run; `None` for an interactive prompt.
fn script(args: &Sql) -> Result<Option<String>> {
    if !args.execute.is_empty() {
        return Ok(Some(args.execute.join(";\n")));
    }
    match &args.file {
        Some(p) if p.as_os_str() != "-" => read_file(p).map(Some),
        None if stdin().is_terminal() => Ok(None),
        _ => read(&mut stdin(), "standard input").map(Some),
    }
}
fn read(from: &mut dyn Read, name: &str) -> Result<String> {
    let mut text = String::new();
    from.take(SCRIPT_BYTES_MAX + 1)
        .read_to_string(&mut text)
        .map_err(|e| Failure::new(format!("Cannot read {name}: {e}")))?;
    if text.len() as u64 > SCRIPT_BYTES_MAX {
        return Err(Failure::new(format!(
            "Cannot read {name}: it exceeds the limit of {} MB per script",
            SCRIPT_BYTES_MAX / 1_000_000
        ))
        .hint("Split the script, or use `wellhead load` for bulk data."));
    }
    Ok(text)
}
fn read_file(path: &Path) -> Result<String> {
    let mut file = std::fs::File::open(path)
        .map_err(|e| Failure::new(format!("Cannot read {}: {e}", path.display())))?;
    read(&mut file, &path.display().to_string())
}

/// The command's own listener, if it runs the broker. Statements then have an anonymous client's
/// ACLs, and stored queries that principal.
fn embedded_address(broker: &SharedBroker) -> String {
    let is_owner = broker.owner_pid() == Some(std::process::id());
    let listener = broker.listen_addrs().into_iter().find(|_| is_owner);
    listener.map_or_else(|| broker.bootstrap_servers(), |address| address.to_string())
}

/// Waits until the script's queries have caught up or, with `keep_running`, for a signal.
fn finish(session: &mut Session, args: &Sql, signals: &Signals) -> CommandResult {
    if !args.keep_running {
        return if signals.shutdown_requested() || signals.interrupts() > 0 {
            Ok(())
        } else {
            if args.server && args.data.is_some() && !args.dry_run {
                session.catch_up_stored();
            }
            session.queries.catch_up(&signals.not_interrupted())
        };
    }
    if session.queries.count() == 0 && !args.server {
        return Err(Failure::new("There is no query to keep running")
            .hint("CREATE STREAM or TABLE ... AS SELECT, and INSERT INTO ... SELECT, begin one."));
    }
    let go_on = signals.not_interrupted();
    while go_on() {
        session.queries.failed()?;
        // Signals arrive on another thread.
        std::thread::sleep(Duration::from_millis(200));
    }
    Ok(())
}
