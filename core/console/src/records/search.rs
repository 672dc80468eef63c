//! Scans a topic for one page of matching records, and streams its progress.
//!
//! Kafka only reads forwards, so the scan works in rounds. Each round reads a window of every
//! partition, before or after the previous one. Windows grow, which also crosses compacted gaps.

use super::decode::{Decoder, Format};
use super::filter::Filter;
use super::page::{PAGE_RECORDS, Page};
use crate::offsets::{self, Position};
use crate::request::Request;
use crate::session::TIMEOUT;
use serde::Deserialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use wellhead_base::env::{Clock, SystemClock};
use wellhead_base::{Code, Error, Result};
use wellhead_client::{Consumer, Event, RecordSet, TopicPartition};
use wellhead_streams::run::selection::KeyLookup;

const PREVIEW_CHARS: usize = 400;
const POLL_RECORDS: usize = 4_096;
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

/// Offset ranges by partition.
type Ranges = BTreeMap<i32, Range<i64>>;

#[derive(Deserialize)]
struct Args {
    topic: String,
    /// `Latest` reads backwards.
    from: Position,
    partition: Option<i32>,
    key: Option<String>,
    filter: Option<String>,
    /// What the previous page left unread.
    cursor: Option<Ranges>,
    #[serde(default)]
    live: bool,
    #[serde(default)]
    uncommitted: bool,
    #[serde(default)]
    format: Format,
}

pub fn search(request: &Request<'_>) -> Result<()> {
    let args: Args = request.args()?;
    let filter =
        args.filter.as_deref().map(|text| Filter::new(text, SystemClock::default().wall_ms()));
    request.check_readable(&args.topic)?;
    let unread = ranges(request, &args)?;
    let isolation = if args.uncommitted { "read_uncommitted" } else { "read_committed" };
    let mut properties = vec![("isolation.level", isolation)];
    properties.extend(args.live.then_some(("fetch.wait.max.ms", "500")));
    let decoder =
        |part| Decoder::new(&request.session, format!("{}-{part}", args.topic), args.format);
    let keys = decoder("key")?;
    let committed_key = args.key.as_ref().filter(|_| !args.uncommitted);
    let mut search = Search {
        request,
        consumer: request.session.consumer(&properties)?,
        indexed_keys: committed_key.and_then(|key| keys.encodings(key)),
        keys,
        values: decoder("value")?,
        filter,
        page: Page::new(args.is_newest_first()),
        total: unread.values().map(|range| range.end - range.start).sum(),
        scanned: 0,
        matched: 0,
        reported: Instant::now(),
        unread,
        args,
    };
    if search.args.live { search.follow() } else { search.fill_page() }
}

impl Args {
    fn is_newest_first(&self) -> bool {
        self.live || self.from == Position::Latest
    }
}

/// The offsets to search.
fn ranges(request: &Request<'_>, args: &Args) -> Result<Ranges> {
    let mut topic = request.topic(&args.topic)?;
    topic.partitions.retain(|p| args.partition.is_none_or(|wanted| wanted == p.id));
    if topic.partitions.is_empty() {
        return Err(Error::new(Code::UNKNOWN_TOPIC_OR_PART, "the topic has no such partition"));
    }
    let logs = offsets::ranges(request, &offsets::online(request, &[topic]), !args.uncommitted)?;
    let from = if args.is_newest_first() { Position::Earliest } else { args.from };
    let ranges = from.resolve(request, &logs)?.into_iter().filter_map(|(tp, start)| {
        let end = logs[&tp].end;
        let Some(cursor) = &args.cursor else { return Some((tp.partition, start..end)) };
        let rest = cursor.get(&tp.partition)?;
        let start = rest.start.clamp(start, end);
        Some((tp.partition, start..rest.end.clamp(start, end)))
    });
    Ok(ranges.collect())
}

struct Search<'a> {
    request: &'a Request<'a>,
    args: Args,
    consumer: Consumer,
    keys: Decoder,
    values: Decoder,
    filter: Option<Filter>,
    /// The record keys to look up, until a partition turns out to have no key index.
    indexed_keys: Option<Vec<Vec<u8>>>,
    page: Page<Value>,
    unread: Ranges,
    /// `total` and `scanned` count offsets, including those without a record.
    total: i64,
    scanned: i64,
    matched: usize,
    reported: Instant,
}

impl Search<'_> {
    fn fill_page(&mut self) -> Result<()> {
        let (mut size, backwards) = (PAGE_RECORDS as i64, self.args.is_newest_first());
        while !self.page.is_full() && self.unread.values().any(|range| !range.is_empty()) {
            let windows = self.unread.iter_mut().map(|(partition, unread)| {
                let size = size.min(unread.end - unread.start);
                if backwards {
                    unread.end -= size;
                    (*partition, unread.end..unread.end + size)
                } else {
                    unread.start += size;
                    (*partition, unread.start - size..unread.start)
                }
            });
            let mut windows = windows.collect();
            self.look_up(&mut windows)?;
            windows.retain(|_, window| !window.is_empty());
            self.read(windows)?;
            size = size.saturating_mul(4);
        }
        self.filter.iter().try_for_each(Filter::check)?;
        for field in self.filter.iter().flat_map(Filter::unseen_fields).filter(|_| self.scanned > 0)
        {
            self.request.warn(format!(
                "No scanned record has the JSON field {field}. The whole key and value are _key \
                 and _value, and text needs 'single quotes'"
            ));
        }
        let mut result = self.snapshot();
        for (partition, unread) in &mut self.unread {
            match self.page.first_evicted(*partition) {
                Some(offset) if backwards => unread.end = offset + 1,
                Some(offset) => unread.start = offset,
                None => {}
            }
        }
        self.unread.retain(|_, range| !range.is_empty());
        result["cursor"] = json!(Some(&self.unread).filter(|unread| !unread.is_empty()));
        self.request.send(result)
    }

    /// Removes from the windows what the key index answers.
    fn look_up(&mut self, windows: &mut Ranges) -> Result<()> {
        for (partition, window) in windows {
            let Some(keys) = self.indexed_keys.clone() else { break };
            let tp = TopicPartition::new(&*self.args.topic, *partition);
            let (mut lookup, start) = (KeyLookup::new(tp, keys), window.start);
            while let Some(sets) = lookup.next(self.request.admin(), window, TIMEOUT) {
                self.request.check_active()?;
                sets.iter().try_for_each(|set| self.examine(set))?;
            }
            self.scanned += window.start - start;
            self.indexed_keys.take_if(|_| !window.is_empty());
        }
        Ok(())
    }

    /// Shows the last records, then new ones until the request is cancelled.
    fn follow(&mut self) -> Result<()> {
        let tail = |log: &Range<i64>| log.start.max(log.end - PAGE_RECORDS as i64)..i64::MAX;
        self.read(self.unread.iter().map(|(partition, log)| (*partition, tail(log))).collect())
    }

    fn read(&mut self, mut windows: Ranges) -> Result<()> {
        let topic = self.args.topic.clone();
        let tp = |partition| TopicPartition::new(&*topic, partition);
        let starts: Vec<_> = windows.iter().map(|(p, window)| tp(*p).at(window.start)).collect();
        self.consumer.assign(&starts)?;
        let (mut progressed, mut has_news) = (Instant::now(), true);
        while !windows.is_empty() {
            self.request.check_active()?;
            for event in self.consumer.poll(POLL_RECORDS, REPORT_INTERVAL / 2)? {
                let (partition, position, records) = match event {
                    Event::Records(set) => (set.partition, set.last_offset() + 1, Some(set)),
                    // The last offsets may be transaction markers, or compacted.
                    Event::PartitionEof { partition, .. } if !self.args.live => {
                        (partition, i64::MAX, None)
                    }
                    Event::Error(e) if !is_transient(&e) => return Err(e),
                    _ => continue,
                };
                let Some(window) = windows.get_mut(&partition) else { continue };
                if let Some(set) = records {
                    let inside = set.offsets().partition_point(|offset| *offset < window.end);
                    if inside > 0 {
                        self.examine(&set.slice(0..inside))?;
                    }
                }
                let position = position.clamp(window.start, window.end);
                self.scanned += position - std::mem::replace(&mut window.start, position);
                let is_satisfied =
                    !self.args.is_newest_first() && self.page.first_evicted(partition).is_some();
                if window.is_empty() || is_satisfied {
                    windows.remove(&partition);
                    self.consumer.incremental_unassign(&[tp(partition)])?;
                }
                (progressed, has_news) = (Instant::now(), true);
            }
            if !self.args.live && progressed.elapsed() > 3 * TIMEOUT {
                let why = format!("{} partition(s) of {topic} do not respond", windows.len());
                return Err(Error::new(Code::TIMED_OUT, why));
            }
            // An idle search reports too, so that proxies keep its connection.
            if self.reported.elapsed() >= if has_news { REPORT_INTERVAL } else { TIMEOUT } {
                self.request.send(self.snapshot())?;
                (self.reported, has_news) = (Instant::now(), false);
            }
        }
        Ok(())
    }

    fn examine(&mut self, set: &RecordSet) -> Result<()> {
        let keys: Vec<_> = set.keys().map(|key| Some(self.keys.decode(key?))).collect();
        let mut matches: Vec<usize> = (0..set.len()).collect();
        if let Some(wanted) = &self.args.key {
            matches.retain(|i| keys[*i].as_ref().is_some_and(|key| key.text == *wanted));
        }
        if let Some(filter) = self.filter.as_mut().filter(|_| !matches.is_empty()) {
            let values: Vec<_> = set.values().map(|v| Some(self.values.decode(v?))).collect();
            let verdicts = filter.evaluate(set, &keys, &values, &self.values)?;
            matches.retain(|i| verdicts[*i]);
        }
        self.matched += matches.len();
        if self.args.is_newest_first() {
            // One more than fits, so that the page knows where the next one begins.
            matches.drain(..matches.len().saturating_sub(PAGE_RECORDS + 1));
        }
        for (key, record) in matches.into_iter().filter_map(|i| Some((&keys[i], set.get(i)?))) {
            let is_new = self.args.live && record.offset >= self.unread[&set.partition].end;
            let rank = (if is_new { self.scanned + 1 } else { 0 }, record.timestamp);
            self.page.add(set.partition, record.offset, rank, || {
                let value = record.value.map(|value| self.values.decode(value));
                json!({
                    "partition": set.partition,
                    "offset": record.offset,
                    "timestamp": record.timestamp,
                    "key": key.as_ref().map(|key| key.display(PREVIEW_CHARS)),
                    "value": value.as_ref().map(|value| value.display(PREVIEW_CHARS)),
                })
            });
        }
        Ok(())
    }

    fn snapshot(&mut self) -> Value {
        for problem in self.keys.problem.iter().chain(&self.values.problem) {
            self.request.warn(problem.clone());
        }
        self.filter.iter().flat_map(Filter::warnings).for_each(|text| self.request.warn(text));
        json!({
            "records": self.page.rows(),
            "scanned": self.scanned,
            "total": self.total,
            "matched": self.matched,
        })
    }
}

/// Whether the consumer recovers from this error by itself.
pub fn is_transient(e: &Error) -> bool {
    matches!(e.code, Code::TRANSPORT | Code::ALL_BROKERS_DOWN | Code::RESOLVE | Code::TIMED_OUT)
}
