//! `wellhead shell`: reads statements from a prompt, a file, standard input or the arguments.
//! `session` runs them on a connection, and `terminal` and `print` show their results.

mod args;
mod history;
mod meta_commands;
mod print;
mod prompt;
mod session;
mod signals;
mod terminal;

pub use args::Shell;

use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::stderr::print_status;
use session::Session;
use signals::Signals;
use std::io::{IsTerminal, Read, stdin, stdout};
use std::path::Path;
use wellhead::SharedBroker;
use wellhead::streams::sql::memory::MemoryLimit;
use wellhead_session::{Connection, Parameter, Parameters};

/// The longest script: it is read whole before the first statement runs, and an input may have no
/// end.
const SCRIPT_BYTES_MAX: u64 = 16_000_000;

pub fn run(mut global: Global, args: &Shell) -> CommandResult {
    let memory_limit = args.memory_limit.as_deref().map(MemoryLimit::parse).transpose()?;
    let (script, parameters) = (script(args)?, parameters(&args.param)?);
    if let Some(address) = &args.address {
        global.bootstrap = Some(wellhead_session::bootstrap_servers(address)?);
    }

    let directory = global.bootstrap.as_ref().and_then(|at| at.strip_prefix("embedded://"));
    let ours =
        ["listeners", "registry.listeners"].map(|name| (name.to_owned(), "127.0.0.1:0".to_owned()));
    let embedded = directory.map(|d| SharedBroker::open(Path::new(d), &ours)).transpose()?;
    let cluster = match &embedded {
        Some(broker) => Cluster::at(embedded_address(broker), &global),
        None => Cluster::new(&global),
    };

    let signals = Signals::listen()?;
    let json = global.json || !stdout().is_terminal();
    let registry = cluster
        .registry(args.registry.as_ref())?
        .or_else(|| embedded.as_ref().and_then(SharedBroker::registry_url));
    let mut properties = cluster.properties(&[]);
    properties.extend(registry.map(|url| ("schema.registry.url".to_owned(), url)));
    let mut connection = Connection::new(&properties, cluster.timeout)?;
    let options = connection.options_mut();
    (options.memory_limit, options.keeps_physical) = (memory_limit, false);

    let mut session = Session::new(cluster, connection, json, signals.clone());
    (session.is_dry_run, session.parameters) = (args.dry_run, parameters);
    let done = match script {
        None => {
            // Files can be queried without a broker.
            if let Err(e) = session.check_reachable() {
                print_status(e);
            }
            prompt::run(&mut session)
        }
        Some(text) => {
            session.quiet = args.command.is_empty() && args.file.is_none() || json;
            session.script(&text).inspect(|()| {
                if embedded.is_some() && !args.dry_run && signals.exit_code().is_none() {
                    session.catch_up();
                }
            })
        }
    };

    session.purge_cache();
    drop(session);
    done.and(embedded.map_or(Ok(()), |broker| broker.close().map_err(Failure::from)))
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
fn script(args: &Shell) -> Result<Option<String>> {
    if let Some((last, earlier)) = args.command.split_last() {
        // A comment at the end of an argument must not swallow the semicolon.
        let end =
            |text: &String| format!("{text}{};\n", if text.contains("--") { "\n" } else { "" });
        return Ok(Some(earlier.iter().map(end).collect::<String>() + last));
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
