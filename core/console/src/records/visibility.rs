//! Finds out whether `read_committed` consumers receive a record. An uncommitted fetch does not
//! say, so the offsets are read again as committed.

use crate::offsets;
use crate::request::Request;
use crate::session::TIMEOUT;
use std::ops::Range;
use wellhead_client::admin::OffsetSpec;
use wellhead_client::{RecordSet, TopicPartition};

#[derive(Clone, Copy, PartialEq, Eq, serde::Serialize)]
#[serde(rename_all = "snake_case")]
pub enum Visibility {
    Committed,
    Aborted,
    /// In or after an open transaction.
    Pending,
    Unknown,
}

/// Answers for one partition. Ascending offsets share fetches.
pub struct VisibilityReader<'a> {
    request: &'a Request<'a>,
    tp: TopicPartition,
    /// None after a failure.
    last_stable_offset: Option<i64>,
    fetched: Range<i64>,
    committed: Vec<i64>,
    compacted: Vec<Range<i64>>,
}

impl<'a> VisibilityReader<'a> {
    pub fn new(request: &'a Request<'a>, tp: TopicPartition) -> Self {
        let listed = offsets::list(request, std::slice::from_ref(&tp), OffsetSpec::Latest, true);
        let last_stable_offset = listed.ok().and_then(|mut offsets| offsets.remove(&tp));
        let (fetched, committed, compacted) = Default::default();
        VisibilityReader { request, tp, last_stable_offset, fetched, committed, compacted }
    }

    pub fn of(&mut self, offset: i64) -> Visibility {
        match self.last_stable_offset {
            Some(end) if offset >= end => return Visibility::Pending,
            Some(end) if !self.fetched.contains(&offset) => self.fetch(offset..end),
            _ => {}
        }
        let is_compacted = || self.compacted.iter().any(|gap| gap.contains(&offset));
        match self.committed.binary_search(&offset) {
            Ok(_) => Visibility::Committed,
            Err(_) if self.fetched.contains(&offset) && !is_compacted() => Visibility::Aborted,
            Err(_) => Visibility::Unknown,
        }
    }

    fn fetch(&mut self, offsets: Range<i64>) {
        let page = self.request.admin().read_page(self.tp.clone(), offsets.clone(), TIMEOUT);
        let Some(page) = self.request.optional("Transaction outcomes", page) else {
            self.last_stable_offset = None;
            return;
        };
        self.fetched = offsets.start..page.next_offset;
        self.committed = page.records.iter().flat_map(RecordSet::offsets).copied().collect();
        self.compacted = page.gaps;
    }
}
