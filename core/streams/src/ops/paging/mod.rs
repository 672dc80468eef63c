//! Demand paging for operators that keep their state in their own data structures.
//!
//! The operator does not know about the disk. `PagedOperator` evicts its changelog entries, and
//! restores those that the next rows or the next watermark need. The entries that are always
//! loaded together are a *key group*.

mod layout;
mod operator;
mod pager;

pub use layout::{EntryInfo, Pageable};
pub(crate) use layout::{journal_group, push_group};
pub(crate) use operator::PagedOperator;
