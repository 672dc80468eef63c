//! Reads a key's history as a sequence of limited reads.

use super::{EventStore, History, Operation, ReadOptions, Version};
use wellhead_base::Result;

/// The pages of a key's history, oldest first. There is at least one. The last one has the key's
/// current version, and an error also ends them.
pub struct Pages {
    store: EventStore,
    key: Vec<u8>,
    /// None after the last page.
    next: Option<ReadOptions>,
}

impl Pages {
    pub(super) fn new(store: EventStore, key: &[u8], after: Option<Version>, limit: usize) -> Self {
        let next = Some(ReadOptions::default().after(after).limit(limit));
        Self { store, key: key.to_vec(), next }
    }

    pub(crate) fn start_next(&self) -> Option<Result<Operation<History>>> {
        Some(self.store.start_read(&self.key, self.next.clone()?))
    }

    pub(crate) fn advance(&mut self, page: Result<History>) -> Result<History> {
        let continued = page.as_ref().ok().filter(|page| page.more).zip(self.next.take());
        self.next = continued.map(|(page, options)| options.after(page.version.clone()));
        page
    }
}

impl Iterator for Pages {
    type Item = Result<History>;
    fn next(&mut self) -> Option<Result<History>> {
        let page = self.start_next()?.and_then(Operation::wait);
        Some(self.advance(page))
    }
}
