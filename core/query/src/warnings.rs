//! Unreadable rows and other warnings, reported after a query's result.

use std::cmp::Reverse;
use std::fmt;
use std::sync::atomic::{AtomicUsize, Ordering};
use std::sync::{Arc, Mutex, PoisonError};
use wellhead_expr::failures::Failures;
use wellhead_expr::notice::Notice;
use wellhead_formats::format::InputCheck;
use wellhead_streams_engine::dropped::DroppedRecords;

/// Records of a topic that could not be read, with one of them.
#[derive(Clone, Debug, PartialEq, Eq, serde::Serialize, serde::Deserialize)]
pub struct Unreadable {
    pub topic: String,
    pub partition: i32,
    pub offset: i64,
    pub why: String,
    pub count: u64,
}

impl fmt::Display for Unreadable {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        let Unreadable { topic, partition, offset, why, count } = self;
        let at = if *partition < 0 {
            format!("line {offset}")
        } else {
            format!("partition {partition}, offset {offset}")
        };
        match count {
            1 => write!(f, "1 row of {topic} was dropped as invalid: {at}: {why}"),
            n => write!(f, "{n} rows of {topic} were dropped as invalid; the first: {at}: {why}"),
        }
    }
}

/// The warnings of one query, shared by its readers.
#[derive(Clone, Debug, Default)]
pub struct QueryWarnings {
    /// By scan and topic.
    unreadable: Arc<Mutex<Vec<(usize, Unreadable)>>>,
    notes: Arc<Mutex<Vec<String>>>,
    failures: Arc<Mutex<Failures>>,
    input_check: InputCheck,
    scan: usize,
}
impl QueryWarnings {
    /// For the readers of one scan. A query may scan the same records again, as in a self-join.
    #[doc(hidden)]
    #[must_use]
    pub fn for_scan(&self) -> QueryWarnings {
        static NEXT: AtomicUsize = AtomicUsize::new(1);
        QueryWarnings { scan: NEXT.fetch_add(1, Ordering::Relaxed), ..self.clone() }
    }
    /// Collects the warnings of the query's decoders.
    pub fn input_check(&self) -> &InputCheck {
        &self.input_check
    }
    pub fn unreadable(&self, topic: &str, partition: i32, offset: i64, why: &str, count: u64) {
        let new = Unreadable { topic: topic.into(), partition, offset, why: why.into(), count };
        let mut all = self.unreadable.lock().unwrap_or_else(PoisonError::into_inner);
        match all.iter_mut().find(|(scan, u)| *scan == self.scan && u.topic == topic) {
            Some((_, u)) if (u.partition, u.offset) <= (partition, offset) => u.count += count,
            Some((_, u)) => *u = Unreadable { count: u.count + count, ..new },
            None => all.push((self.scan, new)),
        }
    }
    /// The same of a file.
    pub fn line(&self, file: &str, line: u64, why: &str, count: u64) {
        self.unreadable(file, -1, line as i64, why, count);
    }
    /// Adds a warning, unless it is a duplicate.
    pub fn note(&self, text: String) {
        let mut notes = self.notes.lock().unwrap_or_else(PoisonError::into_inner);
        if !notes.contains(&text) {
            notes.push(text);
        }
    }
    #[doc(hidden)]
    pub fn add_failures(&self, failures: Failures) {
        if !failures.is_empty() {
            self.failures.lock().unwrap_or_else(PoisonError::into_inner).merge(failures);
        }
    }
    /// The overflows and failed conversions that gave null.
    #[doc(hidden)]
    pub fn failures(&self) -> Failures {
        self.failures.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
    pub fn notices(&self) -> Vec<Notice> {
        let mut failed = DroppedRecords::default();
        self.failures().iter().for_each(|failure| failed.add_failure(failure));

        let mut all: Vec<_> = self.notes().into_iter().map(Notice::from).collect();
        all.extend(self.input_check.notices());
        all.extend(self.all().iter().map(|records| records.to_string().into()));
        all.extend(failed.entries().iter().map(|values| values.to_string().into()));
        all
    }
    /// A sentence for each.
    pub fn lines(&self) -> Vec<String> {
        Notice::lines(&self.notices())
    }
    pub fn notes(&self) -> Vec<String> {
        self.notes.lock().unwrap_or_else(PoisonError::into_inner).clone()
    }
    /// One entry per topic. Of scans with the same first unreadable record, the longest counts.
    pub fn all(&self) -> Vec<Unreadable> {
        let mut scans = self.unreadable.lock().unwrap_or_else(PoisonError::into_inner).clone();
        scans.sort_by_key(|(_, u)| (u.topic.clone(), u.partition, u.offset, Reverse(u.count)));
        let mut all: Vec<_> = scans.into_iter().map(|(_, u)| u).collect();
        all.dedup_by_key(|u| (u.topic.clone(), u.partition, u.offset));
        all.dedup_by(|next, first| {
            let same = next.topic == first.topic;
            first.count += if same { next.count } else { 0 };
            same
        });
        all
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn records_that_two_scans_skip_count_once() {
        let warnings = QueryWarnings::default();
        for offsets in [&[3, 5][..], &[5, 3], &[3], &[9]] {
            let scan = warnings.for_scan();
            for &offset in offsets {
                scan.unreadable("t", 0, offset, "not JSON", 1);
            }
        }
        let found: Vec<_> = warnings.all().iter().map(|u| (u.offset, u.count)).collect();
        assert_eq!(found, [(3, 3)]);
    }
}
