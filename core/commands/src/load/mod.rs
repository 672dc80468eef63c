//! `wellhead load` and its output. `job`, which Python uses too, does the work. `plan` checks the
//! inputs first, `records` encodes rows, `schema` stores their types, and `checkpoint` makes a load
//! resumable. `replacement` swaps a topic's records, and `follow` tails logs.

mod args;
mod checkpoint;
mod follow;
mod job;
mod oversized;
mod plan;
mod records;
mod replacement;
mod schema;
mod settings;

pub use args::{File, Load};
pub use job::{FileOutcome as FileDone, LoadObserver, Outcome, run as run_job};
pub use records::Shape;
pub use settings::Job;

use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::global::Global;
use crate::output::{Out, escape, grouped};
use crate::stderr::{note, print_status};
use crate::stop::{self, Stop};
use indicatif::{ProgressBar, ProgressDrawTarget, ProgressStyle};
use serde_json::{Value, json};
use std::io::{IsTerminal, stderr, stdin};
use std::path::Path;
use std::sync::Arc;
use wellhead::Code;
use wellhead::streams::Format;
use wellhead::streams::arrow::arrow_cast::display::{ArrayFormatter, FormatOptions};
use wellhead::streams::format::Registered;
use wellhead_base::paths::WorkingDir;
use wellhead_files::{Finding, Input, ReadOptions, Reader, SetInference, UnreadableRows};

/// Rows that a dry run shows.
const ROWS_SHOWN: usize = 5;
/// Rows that it reads, so as to name those that cannot be read.
const ROWS_CHECKED: u64 = 1_000_000;
/// The most characters per value, and columns, that a dry run shows.
const VALUE_SHOWN: usize = 30;
const COLUMNS_SHOWN: usize = 12;
/// Columns that are named with their types.
const NAMED: usize = 60;

/// Describes the detected format, one setting per line, each ending with the option that overrides
/// it.
fn describe_file(reader: &Reader) -> Vec<String> {
    let mut lines = Vec::new();
    let columns: Vec<String> = reader
        .columns()
        .iter()
        .take(NAMED)
        .map(|c| format!("{} {}", c.field.name, c.sql_type()))
        .collect();
    let more = reader.columns().len().saturating_sub(NAMED);
    let more = if more > 0 { format!(" and {more} more") } else { String::new() };
    let format = reader.format_name().unwrap_or_default();
    lines.push(format!("{} ({format}): {}{more}", reader.name(), columns.join(", ")));
    lines.extend(reader.findings().iter().map(finding));
    lines
}

fn finding(f: &Finding) -> String {
    format!("{} {f}  [--{}]", if f.sure { ' ' } else { '?' }, f.option.replace('_', "-"))
}

/// With `--json`, only guesses are printed, on standard error.
fn report_guesses(file: &str, found: &[Finding]) {
    found.iter().filter(|f| !f.sure).for_each(|f| note(format_args!("{file}: {}", finding(f))));
}

struct TerminalObserver {
    bar: ProgressBar,
    stop: Stop,
    quiet: bool,
}
impl LoadObserver for TerminalObserver {
    fn opened(&mut self, reader: &Reader) {
        if self.quiet {
            self.bar.suspend(|| report_guesses(reader.name(), reader.findings()));
        } else {
            self.bar.suspend(|| describe_file(reader).iter().for_each(print_status));
        }
        self.bar.set_length(reader.progress().total().unwrap_or(0));
        self.bar.set_position(0);
    }
    fn should_continue(&mut self, reader: Option<&Reader>) -> bool {
        if let Some(r) = reader {
            self.bar.set_position(r.progress().read());
        }
        !self.stop.requested()
    }
}

fn bar() -> ProgressBar {
    if !stderr().is_terminal() {
        return ProgressBar::hidden();
    }
    let bar = ProgressBar::with_draw_target(Some(0), ProgressDrawTarget::stderr_with_hz(8));
    let style = ProgressStyle::with_template(
        "{wide_bar} {decimal_bytes}/{decimal_total_bytes} {decimal_bytes_per_sec} {eta}",
    );
    bar.set_style(style.unwrap_or_else(|_| ProgressStyle::default_bar()));
    bar
}

/// Derives a topic name from the valid characters of a file name.
fn topic_of(path: &Path) -> Option<String> {
    let name = path.file_name()?.to_string_lossy().into_owned();
    let stem = name.split('.').find(|s| !s.is_empty())?;
    let fits = |c: char| c.is_ascii_alphanumeric() || matches!(c, '_' | '-');
    let topic: String = stem.chars().map(|c| if fits(c) { c } else { '_' }).collect();
    topic.chars().any(|c| c.is_ascii_alphanumeric()).then_some(topic)
}

fn inputs(args: &Load, options: &ReadOptions) -> Result<Vec<Input>> {
    let (dir, mut out) = (WorkingDir::current(), Vec::new());
    for given in &args.files {
        if given.as_os_str() == "-" {
            out.push(Input::pipe("standard input", stdin(), options).map_err(failure)?);
            continue;
        }
        for path in wellhead_files::paths(given).map_err(failure)? {
            out.push(Input::path(&dir, &path, options).map_err(failure)?);
        }
    }
    Ok(out)
}

/// File errors begin with a file name, which is kept verbatim; other messages are sentences.
fn failure(e: wellhead::Error) -> Failure {
    let mut text = e.message().to_owned();
    if let Some(rest) = text.strip_prefix("cannot read ") {
        text = format!("Cannot read {rest}");
    }
    Failure::new(text)
}

fn target_topic(args: &Load) -> Result<String> {
    let first = args.files.iter().find(|f| f.as_os_str() != "-");
    args.topic.clone().or_else(|| first.and_then(|f| topic_of(f))).ok_or_else(|| {
        Failure::new("The topic name cannot be derived from the input")
            .hint("Set it with --topic NAME.")
    })
}

pub fn run(global: &Global, args: &Load) -> CommandResult {
    if args.follow.enabled {
        return follow::run(&Cluster::new(global), args, &target_topic(args)?);
    }

    let mut options = args.file.options()?;
    if let Some(strict) = &args.strict {
        options.set("strict", strict).map_err(failure)?;
    }
    let format = match args.format.as_deref() {
        None => None,
        Some("json") => Some(Format::Json),
        Some("text") => Some(Format::Text),
        // Avro's format needs the cluster, and its rows are read like those of CSV.
        Some(_) => Some(Format::Csv { delimiter: ',' }),
    };
    let mut shape = Shape { key: args.key.clone(), time: args.time.clone(), format };
    let mut options = shape.read_options(options);
    if args.dry_run {
        return dry_run(global, options.clone(), inputs(args, &options)?);
    }

    let topic = target_topic(args)?;
    let cluster = Cluster::new(global);
    cluster.check_reachable()?;
    let mut producer = vec![("message.timeout.ms".to_owned(), "30000".to_owned())];
    if let Some(codec) = &args.codec {
        producer.push(("compression.codec".to_owned(), codec.clone()));
    }

    if args.format.as_deref() == Some("avro") {
        let needed = || {
            Failure::new("Avro records need a schema registry").hint("Set it with --registry URL.")
        };
        let registry = cluster.registry(args.registry.as_ref())?.ok_or_else(needed)?;
        shape.format = Some(Format::Registered(Registered::value(&registry, &topic)));
    }

    let inputs = inputs(args, &options)?;
    let stop = stop::listen(|_| {})?;
    let signal = stop.clone();
    options.stop_sampling_if(Arc::new(move || signal.requested()));
    let job = Job {
        topic,
        shape,
        options,
        partitions: args.partitions,
        replicas: args.replication_factor,
        again: args.again,
        replace: args.replace,
        properties: cluster.properties(&[]),
        producer,
        timeout: cluster.timeout,
    };

    let mut observer = TerminalObserver { bar: bar(), stop: stop.clone(), quiet: global.json };
    let outcome = run_job(&job, inputs, &mut observer);
    observer.bar.finish_and_clear();
    if let (Err(e), true) = (&outcome, stop.requested()) {
        note(format_args!("{}.", e.message()));
        return stop.early();
    }

    let outcome = outcome.map_err(|e| {
        if matches!(e.code, Code::FS | Code::INVALID_ARG) {
            failure(e)
        } else {
            cluster.failure(&e)
        }
    })?;
    print_outcome(global, &job, &outcome, &stop)
}

/// How many, and the first of them.
fn print_skipped(skipped: &UnreadableRows, file: &str, what: &str, row: &str) {
    for bad in &skipped.first {
        let text = if bad.text.is_empty() { String::new() } else { format!(": {}", bad.text) };
        note(format_args!("{row} {} of {file} {what}: {}{text}", grouped(bad.line), bad.why));
    }
    let more = skipped.count - skipped.first.len() as u64;
    if more > 0 {
        note(format_args!("{} more of {file} {what}.", grouped(more)));
    }
}

fn counted(skipped: &UnreadableRows) -> Value {
    let first: Vec<Value> = skipped
        .first
        .iter()
        .map(|b| json!({ "line": b.line, "text": b.text, "reason": b.why }))
        .collect();
    json!({ "rows": skipped.count, "first": first })
}

fn rows(n: u64) -> String {
    format!("{} row{}", grouped(n), if n == 1 { "" } else { "s" })
}

/// How to complete a partial load without writing a row twice.
fn retry_advice(job: &Job, outcome: &Outcome) -> &'static str {
    if job.replace {
        "Run the same command to start over."
    } else if outcome.has_untracked_rows {
        "This load cannot resume, and repeating it would append those rows again. Load only the \
         missing rows, or everything with --replace, which deletes the topic's earlier records."
    } else if job.again {
        "Load that file without --again to resume."
    } else {
        "Run the same command to resume."
    }
}

fn print_outcome(global: &Global, job: &Job, outcome: &Outcome, stop: &Stop) -> CommandResult {
    let topic = &job.topic;
    let mut failures = Vec::new();
    for f in &outcome.files {
        if global.json {
            report_guesses(&f.name, &f.found);
        } else {
            f.found.iter().map(finding).for_each(print_status);
        }
        if let Some(warning) = &f.warning {
            note(format_args!("{warning}."));
        }

        print_skipped(&f.unreadable, &f.name, "was skipped", "Line");
        print_skipped(&f.refused, &f.name, "was skipped", "Row");
        if f.changed {
            note(format_args!(
                "{} was modified during the load: load it again when it is complete.",
                f.name
            ));
        }

        if f.stopped {
            let why =
                f.why.as_ref().map_or("ended by a signal".to_owned(), |e| e.message().to_owned());
            let lost = if f.lost > 0 {
                format!(", {} not acknowledged", rows(f.lost))
            } else {
                String::new()
            };
            let text = format!(
                "{} is only partly loaded into {topic}: {} are there{lost} ({why})",
                f.name,
                rows(f.rows + f.already_present)
            );
            failures.push(Failure::new(text).hint(retry_advice(job, outcome)));
        } else if !global.json {
            let known =
                if f.already_loaded { " already; --again loads them once more" } else { "" };
            let there = if f.already_present > 0 && !f.already_loaded {
                format!(", {} were there", grouped(f.already_present))
            } else {
                String::new()
            };
            print_status(format_args!(
                "{topic} has {} of {}{known}{there}.",
                rows(f.rows + f.already_present),
                f.name
            ));
        }
    }

    if outcome.may_have_duplicated() {
        note(format_args!("The rows were appended to those in {topic}; --replace replaces them."));
    }
    outcome.notices.iter().for_each(|notice| note(format_args!("{notice}.")));

    let statement = outcome.statement(job).map(|s| format!("{s};"));
    let mut out = Out::stdout(global.json);
    if global.json {
        let files: Vec<Value> = outcome
            .files
            .iter()
            .map(|f| {
                json!({
                    "file": f.name,
                    "rows": f.rows,
                    "already_there": f.already_present,
                    "unreadable": counted(&f.unreadable),
                    "refused": counted(&f.refused),
                    "lost": f.lost,
                })
            })
            .collect();
        out.value(
            &json!({ "topic": topic, "created": outcome.topic_created, "files": files, "sql": statement }),
        )?;
    } else if let (Some(s), true) = (&statement, failures.is_empty()) {
        out.line(&escape::sql(s))?;
    }
    out.flush()?;

    if stop.requested() {
        let _ = Failure::each(failures).map_err(|f| f.report());
        return stop.early();
    }
    Failure::each(failures)?;
    let refused: u64 = outcome.files.iter().map(|f| f.refused.count).sum();
    if refused > 0 { Err(Failure::already_reported(1)) } else { Ok(()) }
}

/// Shows how each file is understood, and its first rows. Fails if a load would refuse a file.
fn dry_run(global: &Global, mut options: ReadOptions, inputs: Vec<Input>) -> CommandResult {
    let check = |files: &SetInference| {
        (0..inputs.len()).try_for_each(|i| files.open(i, files.overrides(i))?.check())
    };
    let mut files = SetInference::of(inputs.clone(), &options, &[]).map_err(failure)?;
    let verdict = if options.base.strict { check(&files).map_err(failure) } else { Ok(()) };
    if verdict.is_err() {
        options.base.strict = false;
        files = SetInference::of(inputs.clone(), &options, &[]).map_err(failure)?;
    }

    let mut out = Out::stdout(global.json);
    for index in 0..inputs.len() {
        let mut reader = files.open(index, files.overrides(index)).map_err(failure)?;
        let first = reader.next_batch().map_err(failure)?;
        while reader.rows() < ROWS_CHECKED && reader.next_batch().map_err(failure)?.is_some() {}

        if global.json {
            let columns: Vec<Value> = reader
                .columns()
                .iter()
                .map(|c| json!({ "name": c.field.name, "type": c.field.ty.to_string() }))
                .collect();
            let found: Vec<Value> = reader
                .findings()
                .iter()
                .map(|f| {
                    json!({
                        "what": f.what,
                        "found": f.found,
                        "option": f.option,
                        "sure": f.sure,
                    })
                })
                .collect();
            out.value(&json!({
                "file": reader.name(),
                "format": reader.format_name(),
                "columns": columns,
                "understood": found,
                "unreadable": counted(reader.unreadable()),
            }))?;
            continue;
        }

        describe_file(&reader).iter().for_each(print_status);
        print_skipped(reader.unreadable(), reader.name(), "is invalid", "Line");
        let more = if reader.rows() < ROWS_CHECKED { "" } else { "more than " };
        print_status(format_args!("{more}{}", rows(reader.rows())));

        let Some(batch) = first else { continue };
        let shown = COLUMNS_SHOWN.min(batch.num_columns());
        let style = FormatOptions::default();
        let cells: std::result::Result<Vec<_>, _> = batch
            .columns()
            .iter()
            .take(shown)
            .map(|c| ArrayFormatter::try_new(c.as_ref(), &style))
            .collect();
        let cells = cells.map_err(|e| Failure::new(format!("The rows cannot be shown: {e}")))?;

        let value = |text: String| {
            let head: String =
                text.replace(['\n', '\r', '\t'], " ").chars().take(VALUE_SHOWN).collect();
            if head.chars().count() < text.chars().count() { format!("{head}...") } else { head }
        };
        let table: Vec<Vec<String>> = (0..batch.num_rows().min(ROWS_SHOWN))
            .map(|r| cells.iter().map(|c| value(c.value(r).to_string())).collect())
            .collect();
        let names: Vec<&str> =
            reader.columns().iter().take(shown).map(|c| c.field.name.as_str()).collect();
        out.table(&names, &table)?;
        if shown < batch.num_columns() {
            out.line(&format!("({} more columns)", batch.num_columns() - shown))?;
        }
    }

    out.flush()?;
    verdict
}
