//! Demand paging for operators that keep their state in their own data structures.
//!
//! The operator does not know about the disk. `PagedOperator` evicts its changelog entries, and
//! restores those that the next rows or the next watermark need. The entries that are always
//! loaded together are a *key group*.
//!
//! An operator implements `Pageable`, which says when an entry is due and whether it has expired.
//! An index of these deadlines loads entries before the watermark reaches them, and an incremental
//! sweep deletes the expired ones.

mod admission;
mod layout;
mod loader;
mod operator;
mod pager;
mod partners;

pub(crate) use layout::push_group;
pub use layout::{EntryInfo, Pageable, Partners};
pub(crate) use operator::PagedOperator;
