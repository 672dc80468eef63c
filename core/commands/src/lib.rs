//! The `wellhead` command as a library, shared by the binary and the Python package.
//!
//! Results go to stdout and all other output to stderr. Exit codes are 0 (success), 1 (failure), 2
//! (usage), and 128 plus the signal number after an interruption. A closed pipe ends a command
//! quietly. Input that was read is either delivered or reported as undelivered.
//!
//! Log targets begin with `wellhead_cli`, the name that users' `WELLHEAD_LOG` filters have.

// For their features alone; see Cargo.toml.
use {arrow_ipc as _, crossbeam_utils as _, parquet as _, tokio_util as _, uuid as _};

mod access;
mod address;
mod application_health;
mod args;
mod bench;
mod cluster;
mod connect;
#[doc(hidden)]
pub mod console;
mod consume;
mod doctor;
mod fail;
mod format;
mod global;
mod group;
mod key_value_topic;
mod lines;
pub mod load;
mod logging;
mod offsets;
mod output;
mod owner;
mod produce;
mod properties;
mod providers;
mod restore;
mod schemas;
mod serve;
mod shell;
mod stderr;
mod stop;
mod streams;
mod tier_health;
mod time;
mod topic;
mod txn;

use args::{Cli, Command, LogFormat};
use fail::CommandResult;
use std::ffi::OsString;

/// Runs one command line, program name included, and returns its exit code. `serve` and `consume`
/// block until a signal arrives.
pub fn run<I, T>(args: I) -> i32
where
    I: IntoIterator<Item = T>,
    T: Into<OsString> + Clone,
{
    run_arguments(args.into_iter().map(Into::into).collect())
}

/// Not generic, so that callers do not compile the argument parser again.
fn run_arguments(args: Vec<OsString>) -> i32 {
    wellhead_base::build_info::set_commit(wellhead::COMMIT);
    let cli = match args::read(args) {
        Ok(cli) => cli,
        Err(e) => {
            // Help and version come this way as well.
            return match e.print().map_err(fail::Failure::from) {
                Err(failure) if !e.use_stderr() => failure.report(),
                Ok(()) if e.kind() == clap::error::ErrorKind::DisplayVersion => {
                    if let Some(note) = serve::BUILD_NOTE {
                        stderr::note(format_args!("{note}"));
                    }
                    0
                }
                _ => e.exit_code(),
            };
        }
    };
    match dispatch(cli) {
        Ok(()) => 0,
        Err(failure) => failure.report(),
    }
}

/// What commands other than `serve` log by default: warnings about the user's own client
/// properties, queries and input. They report everything else themselves. `_wellhead` is the Python
/// module, which scans topics and files for the package's command.
const USAGE_WARNINGS: &str = "wellhead_client::admin=warn,wellhead_client::config=warn,\
                              wellhead_client::storage=warn,wellhead_streams::plan::warnings=warn,\
                              wellhead_formats=warn,_wellhead=warn,\
                              wellhead_broker::tier::fence=warn";

/// `shell` adds the warnings of its queries with EMIT, but reports dropped records itself.
const STREAMS_WARNINGS: &str = "wellhead_streams::run=warn,wellhead_streams::run::query=off,\
                                wellhead_streams::run::worker::dropped=off";

/// Log lines go to standard error; WELLHEAD_LOG selects them.
fn log(command: &Command) {
    let wanted = std::env::var("WELLHEAD_LOG").ok();
    let format = match command {
        Command::Serve(a) => a.log_format.unwrap_or_default(),
        _ if wanted.is_some() => LogFormat::Text,
        Command::Console(_) => {
            let filter = format!("{USAGE_WARNINGS},wellhead_console=info");
            return logging::start(LogFormat::Text, Some(&filter));
        }
        Command::Shell(_) => {
            let filter = format!("{USAGE_WARNINGS},{STREAMS_WARNINGS}");
            return logging::start(LogFormat::Text, Some(&filter));
        }
        Command::Streams { .. } => {
            let filter = format!("{USAGE_WARNINGS},wellhead_streams::run::admin=warn");
            return logging::start(LogFormat::Text, Some(&filter));
        }
        _ => return logging::start(LogFormat::Text, Some(USAGE_WARNINGS)),
    };
    logging::start(format, wanted.as_deref());
}

fn dispatch(cli: Cli) -> CommandResult {
    log(&cli.command);

    let mut global = cli.global;
    let file = global.client_config.clone().or_else(|| {
        std::env::var_os("WELLHEAD_CLIENT_CONFIG").filter(|f| !f.is_empty()).map(Into::into)
    });
    if let Some(file) = file.filter(|_| !matches!(cli.command, Command::Serve(_))) {
        let properties::ClientProperties { known: mut all, unsupported } =
            properties::read_client(&file)?;
        if !unsupported.is_empty() {
            stderr::note(format_args!(
                "{}: without effect here: {}",
                file.display(),
                unsupported.join(", ")
            ));
        }
        all.append(&mut global.property);
        global.property = all;
    }

    match cli.command {
        Command::Serve(a) => serve::run(&a),
        Command::Console(a) => {
            serve::disable_core_dumps();
            console::run(&global, a)
        }
        Command::Cluster { command } => cluster::run(&global, command),
        Command::User { command } => access::user(&global, command),
        Command::Acl { command } => access::acl(&global, command),
        Command::Doctor(a) => doctor::run(&global, &a),
        Command::Topic { command } => topic::run(&global, command),
        Command::Produce(a) => produce::run(&global, &a),
        Command::Load(a) => load::run(&global, &a),
        Command::Consume(a) => consume::run(&global, &a),
        Command::Group { command } => group::run(&global, command),
        Command::Txn { command } => txn::run(&global, command),
        Command::Streams { command } => streams::run(&global, command),
        Command::Shell(a) => shell::run(global, &a),
        Command::Bench { command } => bench::run(&global, command),
        Command::Completions { shell } => {
            // Into memory first: the generator panics when a closed pipe refuses it.
            let mut text = Vec::new();
            clap_complete::generate(shell, &mut args::command(), "wellhead", &mut text);
            let mut out = output::Out::stdout(false);
            out.raw(&text)?;
            out.flush()
        }
        Command::Man { dir } => clap_mangen::generate_to(args::command(), &dir).map_err(|e| {
            fail::Failure::new(format!("The pages cannot be written to {}: {e}", dir.display()))
        }),
    }
}
