//! `wellhead produce`: sends the lines of files or standard input as records.
//!
//! Every line that was read is delivered or reported, however the command ends. With newline
//! delimiters the input is text: a byte-order mark and carriage returns are stripped, and UTF-16
//! becomes UTF-8. With another delimiter the bytes are unchanged.

use crate::args::Produce;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure};
use crate::format::unescape;
use crate::global::Global;
use crate::lines::{self, Line};
use crate::output::{Out, grouped};
use crate::stderr::{note, print_status, progress};
use crate::stop::{self, Stop};
use indicatif::ProgressBar;
use serde_json::json;
use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal, stderr, stdin};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wellhead::{Code, Error, Persisted, Producer, ProducerRecord};
use wellhead_base::error::Cause;

/// Records between polls for delivery reports. The producer runs in the background.
const RECORDS_PER_POLL: u64 = 1_000;

const REJECTIONS_REPORTED_MAX: u64 = 10;
/// The time allowed for diagnosing a delivery failure.
const DIAGNOSIS_TIMEOUT: Duration = Duration::from_secs(3);
/// How long to wait at shutdown for the delivery of input already read.
const SHUTDOWN_FLUSH_TIMEOUT: Duration = Duration::from_secs(5);

/// How a line becomes key and value.
struct LineSplitter {
    delimiter: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
    null: bool,
}
impl LineSplitter {
    /// Without the delimiter the line is all value.
    fn split<'a>(&'a self, line: &'a [u8]) -> (Option<&'a [u8]>, Option<&'a [u8]>) {
        let split = self
            .delimiter
            .as_ref()
            .and_then(|d| find(line, d).map(|at| (&line[..at], &line[at + d.len()..])));
        let (key, value) = match split {
            Some((k, v)) => (Some(k), v),
            None => (self.key.as_deref(), line),
        };
        let filled = |b: &&[u8]| !(self.null && b.is_empty());
        (key.filter(filled), Some(value).filter(filled))
    }
}

fn find(line: &[u8], what: &[u8]) -> Option<usize> {
    line.windows(what.len()).position(|w| w == what)
}

#[derive(Default)]
struct DeliveryCounts {
    sent: u64,
    bytes: u64,
    delivered: u64,
    failed: u64,
    /// Failed records that a broker may have persisted anyway.
    possibly_persisted: u64,
    why: Option<Error>,
    /// The last authentication or TLS error.
    auth_error: Option<Error>,
    all_brokers_down: bool,
    auth_failed: bool,
    /// Lines that could not even be sent.
    refused: u64,
}
impl DeliveryCounts {
    fn poll_reports(&mut self, producer: &Producer, wait: Duration) {
        for report in producer.poll_reports(1_024, wait) {
            let n = report.tokens.len() as u64;
            match report.error {
                None => self.delivered += n,
                Some(e) => {
                    self.failed += n;
                    if report.persisted == Persisted::Possibly {
                        self.possibly_persisted += n;
                    }
                    self.why.get_or_insert(e);
                }
            }
        }
        self.abort_on_auth_failure(producer);
    }
    fn open(&self) -> u64 {
        self.sent - self.delivered - self.failed
    }
    /// Records that failed, or of which no report came.
    fn lost(&self) -> u64 {
        self.failed + self.open()
    }
    /// Retrying with wrong credentials cannot succeed.
    fn abort_on_auth_failure(&mut self, producer: &Producer) {
        for e in producer.take_connection_errors() {
            match e.code {
                Code::AUTHENTICATION | Code::SSL => self.auth_error = Some(e),
                Code::ALL_BROKERS_DOWN => self.all_brokers_down = true,
                _ => {}
            }
        }
        if self.all_brokers_down && self.delivered == 0 && self.auth_error.is_some() {
            self.why = self.auth_error.take();
            self.auth_failed = true;
            producer.purge(true, true);
        }
    }
    /// Reports the error immediately, since the input may be unbounded.
    fn refuse(&mut self, why: impl std::fmt::Display) {
        self.refused += 1;
        if self.refused <= REJECTIONS_REPORTED_MAX {
            note(why);
        }
    }
    /// Prints the summary, as JSON or for a terminal.
    fn print(&self, json: bool, topic: &str) -> CommandResult {
        let lost = self.lost();
        if json {
            let mut out = Out::stdout(true);
            let failed = lost + self.refused;
            out.value(&json!({
                "topic": topic,
                "records": self.delivered,
                "failed": failed,
                "bytes": self.bytes,
            }))?;
            out.flush()?;
        } else if stderr().is_terminal() && lost == 0 {
            print_status(format_args!(
                "{} record{} delivered to {}",
                grouped(self.delivered),
                if self.delivered == 1 { "" } else { "s" },
                topic
            ));
        }
        Ok(())
    }
}

/// Sends what inputs hold.
struct LineSender<'a> {
    producer: &'a Producer,
    template: ProducerRecord<'a>,
    splitter: LineSplitter,
    delimiter: Vec<u8>,
    /// Records are lines of text.
    text: bool,
    stop: Stop,
    /// Set while blocked on input, when everything read has been passed to the producer.
    reading: Arc<AtomicBool>,
    /// The input is a terminal.
    interactive: bool,
    bar: ProgressBar,
    counts: DeliveryCounts,
}

impl LineSender<'_> {
    fn over(&self) -> bool {
        self.stop.requested() || self.producer.fatal_error().is_some() || self.counts.auth_failed
    }

    /// Sends the lines of all files; "-" is standard input. Gives the failures of those that could
    /// not be read.
    fn files(&mut self, files: &[&Path]) -> Vec<Failure> {
        let mut failures = Vec::new();
        for file in files {
            if self.over() {
                break;
            }
            let (name, opened): (_, std::io::Result<Box<dyn BufRead>>) = if file.as_os_str() == "-"
            {
                (
                    "standard input".to_owned(),
                    Ok(Box::new(BufReader::with_capacity(1 << 16, stdin()))),
                )
            } else {
                (
                    file.display().to_string(),
                    File::open(file).map(|f| Box::new(BufReader::with_capacity(1 << 20, f)) as _),
                )
            };
            if let Err(e) = opened.and_then(|from| self.input(&name, from)) {
                failures.push(Failure::new(format!("Cannot read {name}: {e}")));
            }
        }
        failures
    }

    /// Sends the lines of one input, up to its end or to what keeps it from being read.
    fn input(&mut self, name: &str, mut from: Box<dyn BufRead>) -> std::io::Result<()> {
        let bytes_max = self.producer.record_bytes_max();
        let (mut line, mut number) = (Vec::new(), 0u64);
        if self.text {
            self.reading.store(true, Ordering::Release);
            let unmarked = wellhead_files::strip_bom(from);
            self.reading.store(false, Ordering::Release);
            from = unmarked?;
        }
        while !self.over() {
            number += 1;
            self.reading.store(true, Ordering::Release);
            let counts = &mut self.counts;
            let read = lines::read(&mut from, &self.delimiter, bytes_max, &mut line, || {
                counts.refuse(format_args!(
                    "Line {number} of {name} is left out: it is longer than \
                     message.max.bytes={bytes_max}."
                ));
            });
            self.reading.store(false, Ordering::Release);
            match read? {
                Line::End => break,
                Line::TooLong => {}
                Line::Whole => {
                    if self.text && line.last() == Some(&b'\r') {
                        line.pop();
                    }
                    self.line(name, number, &line);
                }
            }
        }
        Ok(())
    }

    fn line(&mut self, name: &str, number: u64, line: &[u8]) {
        let (key, value) = self.splitter.split(line);
        let record = ProducerRecord { key, value, ..self.template };
        loop {
            match self.producer.send(&record) {
                Ok(()) => {
                    self.counts.sent += 1;
                    self.counts.bytes += line.len() as u64;
                    break;
                }
                // Backpressure: wait for queue space.
                Err(e) if e.code == Code::QUEUE_FULL => {
                    self.counts.poll_reports(self.producer, Duration::from_millis(100));
                }
                Err(e) => {
                    self.counts.refuse(format_args!(
                        "Line {number} of {name} is left out: {}.",
                        e.message().trim_end_matches('.')
                    ));
                    break;
                }
            }
        }
        if self.counts.sent.is_multiple_of(RECORDS_PER_POLL) || self.interactive {
            self.counts.poll_reports(self.producer, Duration::ZERO);
            self.bar.set_position(self.counts.sent);
        }
    }

    /// Waits until every record is delivered or has failed, bounded by message.timeout.ms. If
    /// delivery stalls, calls `why` once to detect a permanent error.
    fn finish(&mut self, why: impl Fn() -> Option<Error>) {
        let (began, mut asked) = (Instant::now(), false);
        let (producer, counts) = (self.producer, &mut self.counts);
        let mut quiet_since = Instant::now();
        while counts.open() > 0 {
            let _ = producer.flush(Duration::from_millis(100));
            let open = counts.open();
            counts.poll_reports(producer, Duration::from_millis(100));
            if counts.delivered == 0 && !asked && began.elapsed() > DIAGNOSIS_TIMEOUT {
                asked = true;
                if let Some(e) = why().filter(|e| e.typed_cause() == Some(Cause::SecurityProtocol))
                {
                    (counts.why, counts.auth_failed) = (Some(e), true);
                    producer.purge(true, true);
                }
            }
            if counts.auth_failed {
                break;
            }
            if counts.open() < open {
                quiet_since = Instant::now();
            } else if producer.outstanding() == 0
                && producer.reports_waiting() == 0
                && quiet_since.elapsed() > Duration::from_secs(5)
            {
                // No request is in flight and no report arrives, so the rest is reported as lost.
                break;
            }
        }
        self.bar.finish_and_clear();
    }
}

/// Reports the progress of an interrupted command.
fn report_interrupted(delivered: u64, lost: u64) {
    let lost = if lost > 0 { format!(", {} were not", grouped(lost)) } else { String::new() };
    note(format_args!("Ended by a signal: {} records were delivered{lost}.", grouped(delivered)));
}

/// Ends the process once what was read is delivered: a read of standard input cannot be woken.
/// Where lines are still being sent, they come to an end by themselves.
fn end_while_reading(producer: &Producer, reading: &AtomicBool, stop: &Stop) {
    let until = Instant::now() + SHUTDOWN_FLUSH_TIMEOUT;
    loop {
        let left = producer.flush(Duration::from_millis(50));
        let late = Instant::now() >= until;
        if late || (left == 0 && reading.load(Ordering::Acquire)) {
            report_interrupted(producer.stats().records, left as u64);
            std::process::exit(stop.exit_code());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub fn run(global: &Global, args: &Produce) -> CommandResult {
    let cluster = Cluster::new(global);
    let headers: Vec<_> = args.header.iter().map(|h| header(h)).collect();
    let delimiter = unescape(&args.delimiter);
    let key_delimiter = args.key_delimiter.as_deref().map(unescape);
    if delimiter.is_empty() || key_delimiter.as_ref().is_some_and(Vec::is_empty) {
        return Err(Failure::new("A delimiter must not be empty"));
    }

    // An unacknowledged record fails while the user is still watching, but after at least one
    // retry, which follows the user's linger time. -X message.timeout.ms overrides this.
    let is_linger = |name: &str| matches!(name, "linger.ms" | "queue.buffering.max.ms");
    let linger = cluster.properties(&[]).into_iter().rfind(|(name, _)| is_linger(name));
    let linger_ms = linger.and_then(|(_, ms)| ms.parse::<u32>().ok()).unwrap_or(0);
    let patience = (2 * cluster.timeout.as_millis() + u128::from(linger_ms)).to_string();
    let mut ours = vec![("message.timeout.ms", &*patience), ("linger.ms", "5")];
    if let Some(codec) = &args.codec {
        ours.push(("compression.codec", codec));
    }
    cluster.check_reachable()?;
    let producer = Producer::new(cluster.properties(&ours))?;
    producer.watch_connection_errors(true);
    let reading = Arc::new(AtomicBool::new(false));
    let (last, waits) = (producer.clone(), reading.clone());
    let stop = stop::listen(move |stop| end_while_reading(&last, &waits, &stop))?;

    let files: Vec<&Path> = if args.files.is_empty() {
        vec![Path::new("-")]
    } else {
        args.files.iter().map(|f| f.as_path()).collect()
    };
    let interactive = files.iter().any(|f| f.as_os_str() == "-") && stdin().is_terminal();
    let mut sending = LineSender {
        producer: &producer,
        template: ProducerRecord {
            partition: args.partition.unwrap_or(-1),
            headers: &headers,
            ..ProducerRecord::to(&args.topic)
        },
        splitter: LineSplitter {
            delimiter: key_delimiter,
            key: args.key.clone().map(String::into_bytes),
            null: args.null,
        },
        text: delimiter == b"\n",
        delimiter,
        stop: stop.clone(),
        reading,
        interactive,
        bar: if interactive { ProgressBar::hidden() } else { progress("produced", None) },
        counts: DeliveryCounts::default(),
    };
    let mut failures = sending.files(&files);
    sending.finish(|| cluster.admin().ok()?.metadata(Some(&args.topic), DIAGNOSIS_TIMEOUT).err());
    let counts = sending.counts;

    counts.print(global.json, &args.topic)?;
    if counts.refused > REJECTIONS_REPORTED_MAX {
        failures
            .push(Failure::new(format!("{} lines in all were left out", grouped(counts.refused))));
    }
    if counts.lost() > 0 {
        failures.push(not_delivered(&cluster, &producer, &args.topic, &counts));
    }
    if stop.requested() && failures.is_empty() {
        report_interrupted(counts.delivered, 0);
        stop.early()?;
    }
    Failure::each(failures)?;
    if counts.refused > 0 { Err(Failure::already_reported(1)) } else { Ok(()) }
}

/// `NAME=VALUE`; without "=" the value is null.
fn header(text: &str) -> (&str, Option<&[u8]>) {
    text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value.as_bytes())))
}

/// How many records were lost, and why.
fn not_delivered(
    cluster: &Cluster,
    producer: &Producer,
    topic: &str,
    counts: &DeliveryCounts,
) -> Failure {
    let why = counts
        .why
        .clone()
        .or_else(|| producer.fatal_error())
        .unwrap_or_else(|| Error::code(Code::TIMED_OUT));
    let failure = match cluster.admin() {
        // Find the cause of the timeout, if it persists.
        Ok(admin) if why.code == Code::MSG_TIMED_OUT => {
            let why = admin
                .metadata(Some(topic), DIAGNOSIS_TIMEOUT)
                .err()
                .filter(|e| e.code != Code::TIMED_OUT)
                // The bootstrap address may work while an advertised one fails TLS.
                .or_else(|| counts.auth_error.clone())
                .unwrap_or(why);
            cluster.topic_failure(&admin, topic, &why)
        }
        Ok(admin) => cluster.topic_failure(&admin, topic, &why),
        Err(f) => f,
    };
    let perhaps = match counts.possibly_persisted {
        0 => String::new(),
        n => format!(" ({} of them may have been written)", grouped(n)),
    };
    Failure::new(format!(
        "{} of {} records were not delivered{perhaps}: {failure}",
        grouped(counts.lost()),
        grouped(counts.sent)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_cut_into_key_and_value() {
        let c = |delimiter: Option<&str>, key: Option<&str>, null| LineSplitter {
            delimiter: delimiter.map(|d| d.into()),
            key: key.map(|k| k.into()),
            null,
        };
        assert_eq!(c(None, None, false).split(b"a:b"), (None, Some(&b"a:b"[..])));
        assert_eq!(c(Some(":"), None, false).split(b"a:b:c"), (Some(&b"a"[..]), Some(&b"b:c"[..])));
        assert_eq!(c(Some("::"), None, false).split(b"a::b"), (Some(&b"a"[..]), Some(&b"b"[..])));
        assert_eq!(c(Some(":"), None, false).split(b"ab"), (None, Some(&b"ab"[..])));
        assert_eq!(c(None, Some("k"), false).split(b""), (Some(&b"k"[..]), Some(&b""[..])));
        assert_eq!(c(Some(":"), None, true).split(b"k:"), (Some(&b"k"[..]), None));
        assert_eq!(c(Some(":"), None, true).split(b":v"), (None, Some(&b"v"[..])));
    }
}
