//! Scans a topic for one page of matching records, and streams its progress.
//!
//! Kafka only reads forwards, so the scan works in rounds. Each round reads a window of the
//! partitions, before or after the previous one. Windows grow, which also crosses compacted gaps.
//! Partitions differ in rate, so a full page is final only when each has been read to its time.

use super::decode::{Format, Payload};
use super::matcher::Matcher;
use super::page::{PAGE_RECORDS, Page};
use super::scan::{Ranges, ScanSink, Scanner, Scope};
use super::visibility::{Visibility, VisibilityReader};
use crate::offsets::Position;
use crate::request::Request;
use crate::session::TIMEOUT;
use crate::slots::Pool;
use serde::Serialize;
use serde_json::{Value, json};
use std::collections::BTreeMap;
use std::ops::Range;
use std::time::{Duration, Instant};
use wellhead_base::Result;
use wellhead_client::RecordSet;

const PREVIEW_CHARS: usize = 400;
/// The header in which a dead letter has its reason (KIP-1191).
const REASON_HEADER: &str = "__dlq.errors.message";
const REPORT_INTERVAL: Duration = Duration::from_millis(250);

pub fn search(request: &Request<'_>) -> Result<()> {
    let scope: Scope = request.args()?;
    let matcher = Matcher::new(request, &scope.topic)?;
    let mut scanner = Scanner::new(request, &scope, matcher.possible_keys())?;
    let unread = scope.ranges(request)?;
    let mut search = Search {
        request,
        scope: &scope,
        matcher,
        page: Page::new(scope.is_newest_first()),
        total: unread.values().map(|range| range.end - range.start).sum(),
        unread,
        read_times: BTreeMap::new(),
        scanned: 0,
        matched: 0,
        reported: Instant::now(),
        has_news: true,
    };
    if scope.live { search.follow(&mut scanner) } else { search.fill_page(&mut scanner) }
}

struct Search<'a> {
    request: &'a Request<'a>,
    scope: &'a Scope,
    matcher: Matcher,
    page: Page<Row>,
    /// In a live search, the logs at its start.
    unread: Ranges,
    /// The timestamps of the first and the last record read from each partition.
    read_times: BTreeMap<i32, (i64, i64)>,
    /// `total` and `scanned` count offsets, including those without a record.
    total: i64,
    scanned: i64,
    matched: usize,
    reported: Instant,
    has_news: bool,
}

#[derive(Serialize)]
struct Row {
    partition: i32,
    offset: i64,
    timestamp: i64,
    key: Value,
    value: Value,
    visibility: Visibility,
    #[serde(skip_serializing_if = "Option::is_none")]
    reason: Option<String>,
    /// Whether it arrived after the start of a live search.
    #[serde(skip)]
    is_new: bool,
}

impl Search<'_> {
    fn fill_page(&mut self, scanner: &mut Scanner<'_>) -> Result<()> {
        let (mut size, backwards) = (PAGE_RECORDS as i64, self.scope.is_newest_first());
        loop {
            let mut windows = self.unsettled()?;
            if windows.is_empty() {
                break;
            }
            for (partition, window) in &mut windows {
                let Range { start, end } = *window;
                let size = size.min(end - start);
                let rest;
                (*window, rest) = if backwards {
                    (end - size..end, start..end - size)
                } else {
                    (start..start + size, start + size..end)
                };
                self.unread.insert(*partition, rest);
            }
            scanner.scan(windows, self)?;
            size = size.saturating_mul(4);
        }
        self.matcher.finish(self.request)?;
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

    /// The unread ranges that may have a match which belongs on the page.
    fn unsettled(&mut self) -> Result<Ranges> {
        let mut ranges = self.unread.clone();
        ranges.retain(|_, range| !range.is_empty());
        let Some((last_partition, edge_ms)) = self.page.edge() else { return Ok(ranges) };
        ranges.retain(|p, _| *p != last_partition && self.page.first_evicted(*p).is_none());
        let backwards = self.scope.is_newest_first();
        let by_tp = ranges.iter().map(|(p, range)| (self.scope.tp(*p), range.clone())).collect();
        // All records before these offsets are older, even if timestamps are out of order.
        let time = Position::Time(edge_ms.saturating_add(backwards.into()));
        let bounds = time.resolve(self.request, &by_tp)?;
        ranges.retain(|partition, range| match bounds.get(&self.scope.tp(*partition)) {
            None => true,
            Some(bound) if backwards => *bound < range.end,
            // One record from the future makes the bound too early.
            Some(bound) => {
                let times = self.read_times.get(partition);
                *bound > range.start || times.is_none_or(|(_, last_ms)| *last_ms < edge_ms)
            }
        });
        Ok(ranges)
    }

    /// Shows the last records, then new ones until the request is cancelled.
    fn follow(&mut self, scanner: &mut Scanner<'_>) -> Result<()> {
        self.request.output.set_live(Pool::LiveSearches);
        let tails = self.unread.iter().map(|(p, log)| (*p, tail_start(log)..i64::MAX));
        scanner.scan(tails.collect(), self)
    }

    /// The time since which a filtered live search has read all partitions. An older match of a
    /// quiet partition would pass for the newest one.
    fn horizon_ms(&self) -> Option<i64> {
        let partial = self.unread.iter().filter(|(_, log)| tail_start(log) > log.start);
        let firsts = partial.filter_map(|(partition, _)| Some(self.read_times.get(partition)?.0));
        firsts.max().filter(|_| self.scope.live && self.matcher.reads_values())
    }

    fn resolve_visibility(&mut self) {
        let mut rows = self.page.rows_by_offset();
        rows.retain(|row| row.visibility == Visibility::Pending);
        for rows in rows.chunk_by_mut(|a, b| a.partition == b.partition) {
            let mut reader = VisibilityReader::new(self.request, self.scope.tp(rows[0].partition));
            for row in rows {
                row.visibility = reader.of(row.offset);
            }
        }
    }

    fn snapshot(&mut self) -> Value {
        self.matcher.warn(self.request);
        self.resolve_visibility();
        let (horizon_ms, mut rows) = (self.horizon_ms(), self.page.rows());
        let kept = rows.len();
        rows.retain(|row| row.is_new || Some(row.timestamp) >= horizon_ms);
        json!({
            "records": rows,
            "scanned": self.scanned,
            "total": self.total,
            "matched": self.matched - (kept - rows.len()),
        })
    }
}

impl ScanSink for Search<'_> {
    fn records(&mut self, set: &RecordSet) -> Result<()> {
        let (partition, times) = (set.partition, set.timestamps());
        if let Some((first, last)) = times.first().zip(times.last()) {
            self.read_times.entry(partition).or_insert((*first, *last)).1 = *last;
        }
        let mut matches = self.matcher.select(set)?;
        self.matched += matches.len();
        if self.scope.is_newest_first() {
            // One more than fits, so that the page knows where the next one begins.
            matches.drain(..matches.len().saturating_sub(PAGE_RECORDS + 1));
        }
        let Matcher { keys, values, .. } = &mut self.matcher;
        let visibility =
            if self.scope.uncommitted { Visibility::Pending } else { Visibility::Committed };
        for record in matches.into_iter().filter_map(|i| set.get(i)) {
            let (offset, timestamp) = (record.offset, record.timestamp);
            let is_new = self.scope.live && offset >= self.unread[&partition].end;
            let rank = (if is_new { self.scanned + 1 } else { 0 }, timestamp);
            self.page.add(partition, offset, rank, || {
                let key = keys.display(record.key, PREVIEW_CHARS);
                let value = values.display(record.value, PREVIEW_CHARS);
                let reason = record.headers().find(|(name, _)| *name == REASON_HEADER);
                let reason = reason.and_then(|(_, text)| text).map(|text| {
                    Payload::plain(text, Format::Auto).display(PREVIEW_CHARS).text.into_owned()
                });
                Row { partition, offset, timestamp, key, value, visibility, reason, is_new }
            });
        }
        Ok(())
    }

    fn is_satisfied(&self, partition: i32) -> bool {
        !self.scope.is_newest_first() && self.page.first_evicted(partition).is_some()
    }

    fn progress(&mut self, offsets: i64) -> Result<()> {
        self.scanned += offsets;
        self.has_news |= offsets > 0;
        // An idle search reports too, so that proxies keep its connection.
        if self.reported.elapsed() >= if self.has_news { REPORT_INTERVAL } else { TIMEOUT } {
            self.request.send(self.snapshot())?;
            (self.reported, self.has_news) = (Instant::now(), false);
        }
        Ok(())
    }
}

fn tail_start(log: &Range<i64>) -> i64 {
    log.start.max(log.end - PAGE_RECORDS as i64)
}
