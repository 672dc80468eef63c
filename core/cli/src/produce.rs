//! `wellhead produce`: lines of standard input or of files become records.
//!
//! Invariant: each line that was read is delivered, or told as not delivered, whatever ends the
//! command: a line or an input that is no good, a signal, a broker that is gone.
//!
//! Where lines end at line breaks, an input is text: a byte-order mark is no part of its first
//! line, nor a carriage return of any, and UTF-16 becomes UTF-8. With another delimiter the bytes
//! are taken as they are.

use crate::args::Produce;
use crate::connect::Cluster;
use crate::fail::{Done, Failure};
use crate::format::unescape;
use crate::global::Global;
use crate::lines::{self, Line};
use crate::output::{Out, grouped};
use crate::stop::{self, Stop};
use crate::tell::{note, progress, say};
use indicatif::ProgressBar;
use serde_json::json;
use std::fs::File;
use std::io::{BufRead, BufReader, IsTerminal, stderr, stdin};
use std::path::Path;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use std::time::{Duration, Instant};
use wellhead::{Code, Error, Persisted, Producer, ProducerRecord};

/// Reports are looked at after so many records; the producer goes on by itself meanwhile.
const RECORDS_PER_LOOK: u64 = 1_000;

/// Lines that are told one by one when they cannot be sent; the others are counted.
const REFUSALS_TOLD: u64 = 10;
/// How long it is looked into why records were not delivered.
const ASKED_WHY: Duration = Duration::from_secs(3);
/// How long what was read may take to be delivered once the command is asked to end.
const LAST_WORDS: Duration = Duration::from_secs(5);

/// How a line becomes key and value.
struct Cut {
    delimiter: Option<Vec<u8>>,
    key: Option<Vec<u8>>,
    null: bool,
}
impl Cut {
    /// Without the delimiter the line is all value.
    fn cut<'a>(&'a self, line: &'a [u8]) -> (Option<&'a [u8]>, Option<&'a [u8]>) {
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
struct Tally {
    sent: u64,
    bytes: u64,
    delivered: u64,
    failed: u64,
    /// Those of them that a broker may have all the same.
    perhaps: u64,
    why: Option<Error>,
    /// What a broker has said that does not let it in, and whether no broker can be reached.
    refusal: Option<Error>,
    nobody: bool,
    shut_out: bool,
    /// Lines that could not even be sent.
    refused: u64,
}
impl Tally {
    fn look(&mut self, producer: &Producer, wait: Duration) {
        for report in producer.poll_reports(1_024, wait) {
            let n = report.tokens.len() as u64;
            match report.error {
                None => self.delivered += n,
                Some(e) => {
                    self.failed += n;
                    if report.persisted == Persisted::Possibly {
                        self.perhaps += n;
                    }
                    self.why.get_or_insert(e);
                }
            }
        }
        self.mind_the_door(producer);
    }
    fn open(&self) -> u64 {
        self.sent - self.delivered - self.failed
    }
    /// Records that failed, or of which no report came.
    fn lost(&self) -> u64 {
        self.failed + self.open()
    }
    /// Ends what no broker will let in: a wrong login does not get better.
    fn mind_the_door(&mut self, producer: &Producer) {
        for e in producer.take_troubles() {
            match e.code {
                Code::AUTHENTICATION | Code::SSL => self.refusal = Some(e),
                Code::ALL_BROKERS_DOWN => self.nobody = true,
                _ => {}
            }
        }
        if self.nobody && self.delivered == 0 && self.refusal.is_some() {
            self.why = self.refusal.take();
            self.shut_out = true;
            producer.purge(true, true);
        }
    }
    /// Said at once, since the input may have no end.
    fn refuse(&mut self, why: impl std::fmt::Display) {
        self.refused += 1;
        if self.refused <= REFUSALS_TOLD {
            note(why);
        }
    }
    /// Says how it ended: to a program, or to who looks at the terminal.
    fn print(&self, json: bool, topic: &str) -> Done {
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
            say(format_args!(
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
struct Sending<'a> {
    producer: &'a Producer,
    template: ProducerRecord<'a>,
    cut: Cut,
    delimiter: Vec<u8>,
    /// Records are lines of text.
    text: bool,
    stop: Stop,
    /// Set while an input is waited for: then nothing that was read is on its way to the producer.
    reading: Arc<AtomicBool>,
    /// Somebody types the lines, and sees each go.
    typed: bool,
    bar: ProgressBar,
    tally: Tally,
}

impl Sending<'_> {
    fn over(&self) -> bool {
        self.stop.asked() || self.producer.fatal_error().is_some() || self.tally.shut_out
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
            let unmarked = wellhead_files::unmarked(from);
            self.reading.store(false, Ordering::Release);
            from = unmarked?;
        }
        while !self.over() {
            number += 1;
            self.reading.store(true, Ordering::Release);
            let tally = &mut self.tally;
            let read = lines::read(&mut from, &self.delimiter, bytes_max, &mut line, || {
                tally.refuse(format_args!(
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
        let (key, value) = self.cut.cut(line);
        let record = ProducerRecord { key, value, ..self.template };
        loop {
            match self.producer.send(&record) {
                Ok(()) => {
                    self.tally.sent += 1;
                    self.tally.bytes += line.len() as u64;
                    break;
                }
                // It waits for room.
                Err(e) if e.code == Code::QUEUE_FULL => {
                    self.tally.look(self.producer, Duration::from_millis(100));
                }
                Err(e) => {
                    self.tally.refuse(format_args!(
                        "Line {number} of {name} is left out: {}.",
                        e.message().trim_end_matches('.')
                    ));
                    break;
                }
            }
        }
        if self.tally.sent.is_multiple_of(RECORDS_PER_LOOK) || self.typed {
            self.tally.look(self.producer, Duration::ZERO);
            self.bar.set_position(self.tally.sent);
        }
    }

    /// Waits until every record is delivered or failed; message.timeout.ms bounds it. Where nothing
    /// comes through `why` is asked once, for what will not get better.
    fn finish(&mut self, why: impl Fn() -> Option<Error>) {
        let (began, mut asked) = (Instant::now(), false);
        let (producer, tally) = (self.producer, &mut self.tally);
        let mut quiet_since = Instant::now();
        while tally.open() > 0 {
            let _ = producer.flush(Duration::from_millis(100));
            let open = tally.open();
            tally.look(producer, Duration::from_millis(100));
            if tally.delivered == 0 && !asked && began.elapsed() > ASKED_WHY {
                asked = true;
                if let Some(e) = why().filter(|e| e.message().contains("security.protocol")) {
                    (tally.why, tally.shut_out) = (Some(e), true);
                    producer.purge(true, true);
                }
            }
            if tally.shut_out {
                break;
            }
            if tally.open() < open {
                quiet_since = Instant::now();
            } else if producer.outstanding() == 0
                && producer.reports_waiting() == 0
                && quiet_since.elapsed() > Duration::from_secs(5)
            {
                // Nothing is under way and no report comes: the rest is told as lost instead of
                // waiting for ever.
                break;
            }
        }
        self.bar.finish_and_clear();
    }
}

/// A command that is ended says how far it came.
fn tell_ended(delivered: u64, lost: u64) {
    let lost = if lost > 0 { format!(", {} were not", grouped(lost)) } else { String::new() };
    note(format_args!("Ended by a signal: {} records were delivered{lost}.", grouped(delivered)));
}

/// Ends the process once what was read is delivered: a read of standard input cannot be woken.
/// Where lines are still being sent, they come to an end by themselves.
fn end_while_reading(producer: &Producer, reading: &AtomicBool, stop: &Stop) {
    let until = Instant::now() + LAST_WORDS;
    loop {
        let left = producer.flush(Duration::from_millis(50));
        let late = Instant::now() >= until;
        if late || (left == 0 && reading.load(Ordering::Acquire)) {
            tell_ended(producer.stats().records, left as u64);
            std::process::exit(stop.exit_code());
        }
        std::thread::sleep(Duration::from_millis(10));
    }
}

pub fn run(global: &Global, args: &Produce) -> Done {
    let cluster = Cluster::new(global);
    let headers: Vec<_> = args.header.iter().map(|h| header(h)).collect();
    let delimiter = unescape(&args.delimiter);
    let key_delimiter = args.key_delimiter.as_deref().map(unescape);
    if delimiter.is_empty() || key_delimiter.as_ref().is_some_and(Vec::is_empty) {
        return Err(Failure::new("A delimiter must not be empty"));
    }

    // An unanswered record ends in an error while someone still looks at the terminal, after it was
    // sent again at least once; -X message.timeout.ms says otherwise.
    let patience = (2 * cluster.timeout.as_millis()).to_string();
    let mut ours = vec![("message.timeout.ms", &*patience), ("linger.ms", "5")];
    if let Some(codec) = &args.codec {
        ours.push(("compression.codec", codec));
    }
    cluster.reach()?;
    let producer = Producer::new(cluster.properties(&ours))?;
    producer.watch_troubles(true);
    let reading = Arc::new(AtomicBool::new(false));
    let (last, waits) = (producer.clone(), reading.clone());
    let stop = stop::listen(move |stop| end_while_reading(&last, &waits, &stop))?;

    let files: Vec<&Path> = if args.files.is_empty() {
        vec![Path::new("-")]
    } else {
        args.files.iter().map(|f| f.as_path()).collect()
    };
    let typed = files.iter().any(|f| f.as_os_str() == "-") && stdin().is_terminal();
    let mut sending = Sending {
        producer: &producer,
        template: ProducerRecord {
            partition: args.partition.unwrap_or(-1),
            headers: &headers,
            ..ProducerRecord::to(&args.topic)
        },
        cut: Cut {
            delimiter: key_delimiter,
            key: args.key.clone().map(String::into_bytes),
            null: args.null,
        },
        text: delimiter == b"\n",
        delimiter,
        stop: stop.clone(),
        reading,
        typed,
        bar: if typed { ProgressBar::hidden() } else { progress("produced", None) },
        tally: Tally::default(),
    };
    let mut failures = sending.files(&files);
    sending.finish(|| cluster.admin().ok()?.metadata(Some(&args.topic), ASKED_WHY).err());
    let tally = sending.tally;

    tally.print(global.json, &args.topic)?;
    if tally.refused > REFUSALS_TOLD {
        failures
            .push(Failure::new(format!("{} lines in all were left out", grouped(tally.refused))));
    }
    if tally.lost() > 0 {
        failures.push(not_delivered(&cluster, &producer, &args.topic, &tally));
    }
    if stop.asked() && failures.is_empty() {
        tell_ended(tally.delivered, 0);
        stop.early()?;
    }
    Failure::each(failures)?;
    if tally.refused > 0 { Err(Failure::told(1)) } else { Ok(()) }
}

/// `NAME=VALUE`; without "=" the value is null.
fn header(text: &str) -> (&str, Option<&[u8]>) {
    text.split_once('=').map_or((text, None), |(name, value)| (name, Some(value.as_bytes())))
}

/// How many records were lost, and why.
fn not_delivered(cluster: &Cluster, producer: &Producer, topic: &str, tally: &Tally) -> Failure {
    let why = tally
        .why
        .clone()
        .or_else(|| producer.fatal_error())
        .unwrap_or_else(|| Error::code(Code::TIMED_OUT));
    let failure = match cluster.admin() {
        // What kept them waiting, if it still does.
        Ok(admin) if why.code == Code::MSG_TIMED_OUT => {
            let why = admin
                .metadata(Some(topic), ASKED_WHY)
                .err()
                .filter(|e| e.code != Code::TIMED_OUT)
                // The bootstrap address may work while an advertised one fails TLS.
                .or_else(|| tally.refusal.clone())
                .unwrap_or(why);
            cluster.topic_failure(&admin, topic, &why)
        }
        Ok(admin) => cluster.topic_failure(&admin, topic, &why),
        Err(f) => f,
    };
    let perhaps = match tally.perhaps {
        0 => String::new(),
        n => format!(" ({} of them may be in the topic all the same)", grouped(n)),
    };
    Failure::new(format!(
        "{} of {} records were not delivered{perhaps}: {failure}",
        grouped(tally.lost()),
        grouped(tally.sent)
    ))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn lines_are_cut_into_key_and_value() {
        let c = |delimiter: Option<&str>, key: Option<&str>, null| Cut {
            delimiter: delimiter.map(|d| d.into()),
            key: key.map(|k| k.into()),
            null,
        };
        assert_eq!(c(None, None, false).cut(b"a:b"), (None, Some(&b"a:b"[..])));
        assert_eq!(c(Some(":"), None, false).cut(b"a:b:c"), (Some(&b"a"[..]), Some(&b"b:c"[..])));
        assert_eq!(c(Some("::"), None, false).cut(b"a::b"), (Some(&b"a"[..]), Some(&b"b"[..])));
        assert_eq!(c(Some(":"), None, false).cut(b"ab"), (None, Some(&b"ab"[..])));
        assert_eq!(c(None, Some("k"), false).cut(b""), (Some(&b"k"[..]), Some(&b""[..])));
        assert_eq!(c(Some(":"), None, true).cut(b"k:"), (Some(&b"k"[..]), None));
        assert_eq!(c(Some(":"), None, true).cut(b":v"), (None, Some(&b"v"[..])));
    }
}
