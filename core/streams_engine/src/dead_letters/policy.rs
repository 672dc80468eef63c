//! Which rejected records become dead letters.

use super::SkipList;
use std::sync::Arc;

#[derive(Clone, Debug, Default)]
pub struct RejectionPolicy {
    pub skipped: Arc<SkipList>,
    /// The caller stores dead letters. Otherwise a row beyond the memory budget is an error, and so
    /// is a record that does not fit an inferred schema.
    pub has_queue: bool,
    /// Every undecodable record becomes a dead letter, and not only a skipped one.
    pub keeps_unreadable: bool,
    /// So does a record from the future. A program may lack the ACLs to store it.
    pub keeps_future: bool,
}
