//! Benchmarks streams applications and the event store; `make compare` runs it beside rivals. Each
//! measurement prints one JSON line.
//!
//! - `generate BOOTSTRAP TOPIC RECORDS PARTITIONS [KEYS]` writes 66-byte JSON records.
//! - `topic BOOTSTRAP NAME PARTITIONS` creates a topic.
//! - `run WORKLOAD BOOTSTRAP TOPIC RECORDS` measures from startup to the last commit. Workloads:
//!   stateless (filter and map), count (by key), tumbling (10 s, by key), hop (10 s every 2 s),
//!   session (500 ms gap), join (stream-table), words (re-keyed count), windowed-words (the same in
//!   10 s windows), regex (CPU-bound: a regular expression and MD5, then a count by key).
//! - `run ... GUARANTEE COMMIT_MS` sets `processing.guarantee` and `commit.interval.ms`.
//! - `run ... NAME=VALUE...` sets properties, such as `num.stream.threads=1`.
//! - `member WORKLOAD BOOTSTRAP TOPIC` is one of several processes, controlled through stdin.
//! - `restore BOOTSTRAP TOPIC RECORDS` measures the restore of a count by key.
//! - `app WORKLOAD BOOTSTRAP TOPIC` runs until it is killed.
//! - `latency SIDE BOOTSTRAP FROM TO RATE SECONDS` measures the latency from topic FROM to TO.
//! - `append BOOTSTRAP RUN WRITERS EVENTS_PER_KEY SECONDS` measures conditional appends.
//! - `fill BOOTSTRAP TOPIC EVENTS BATCH_BYTES CODEC` writes 20 events for each key.
//! - `read BOOTSTRAP TOPIC EVENTS ROUND` measures reads of those keys.

mod event_store;
mod generate;
mod latency;
mod work;

use std::time::Duration;
use wellhead_streams::{Error, Result};

const WAIT: Duration = Duration::from_secs(60);

fn main() {
    let args: Vec<String> = std::env::args().skip(1).collect();
    let args: Vec<&str> = args.iter().map(String::as_str).collect();
    let done = match args[..] {
        ["topic", bootstrap, name, partitions] => generate::topic(bootstrap, name, partitions),
        ["generate", bootstrap, topic, records, partitions] => {
            generate::generate(bootstrap, topic, records, partitions, "1000")
        }
        ["generate", bootstrap, topic, records, partitions, keys] => {
            generate::generate(bootstrap, topic, records, partitions, keys)
        }
        ["run", workload, bootstrap, topic, records, ref options @ ..] => {
            properties(options).and_then(|set| work::run(workload, bootstrap, topic, records, &set))
        }
        ["restore", bootstrap, topic, records] => work::restore(bootstrap, topic, records),
        ["member", workload, bootstrap, topic] => work::member(workload, bootstrap, topic),
        ["app", workload, bootstrap, topic] => work::app(workload, bootstrap, topic),
        ["latency", side, bootstrap, from, to, rate, seconds] => {
            latency::latency(side, bootstrap, from, to, rate, seconds)
        }
        ["append", bootstrap, run, writers, per_key, seconds] => {
            event_store::append(bootstrap, run, writers, per_key, seconds)
        }
        ["fill", bootstrap, topic, events, batch, codec] => {
            event_store::fill(bootstrap, topic, events, batch, codec)
        }
        ["read", bootstrap, topic, events, round] => {
            event_store::read(bootstrap, topic, events, round)
        }
        _ => Err(Error::invalid_arg("unknown arguments: see the head of main.rs")),
    };
    if let Err(e) = done {
        eprintln!("{e}");
        std::process::exit(1);
    }
}

fn properties<'a>(options: &[&'a str]) -> Result<Vec<(&'a str, &'a str)>> {
    let mut positional = ["processing.guarantee", "commit.interval.ms"].into_iter();
    let property = |option: &&'a str| {
        let pair = option.split_once('=').or_else(|| Some((positional.next()?, *option)));
        pair.ok_or_else(|| Error::invalid_arg(format!("{option} is not NAME=VALUE")))
    };
    options.iter().map(property).collect()
}

fn number(text: &str) -> Result<i64> {
    text.parse().map_err(|_| Error::invalid_arg(format!("{text} is not a number")))
}

/// CPU seconds of this process, and its greatest resident memory in MB.
fn usage() -> (f64, f64) {
    let stat = std::fs::read_to_string("/proc/self/stat").unwrap_or_default();
    let fields: Vec<&str> = stat.rsplit(')').next().unwrap_or("").split_whitespace().collect();
    let ticks: f64 = [11, 12].iter().filter_map(|i| fields.get(*i)?.parse::<f64>().ok()).sum();
    let status = std::fs::read_to_string("/proc/self/status").unwrap_or_default();
    let kb: f64 = status
        .lines()
        .find_map(|l| l.strip_prefix("VmHWM:")?.trim().strip_suffix(" kB")?.trim().parse().ok())
        .unwrap_or(0.0);
    (ticks / 100.0, kb / 1024.0)
}
