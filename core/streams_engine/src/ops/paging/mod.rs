//! Demand paging for operators that keep their state in their own data structures.
//!
//! The operator does not know about the disk. `PagedOperator` evicts its changelog entries, and
//! restores those that the next rows or the next watermark need. The entries that are always
//! loaded together are a *key group*.
//!
//! An operator implements `Pageable`, which says when an entry is due and whether it has expired.
//! An index of these deadlines loads entries before the watermark reaches them, and an incremental
//! sweep deletes the expired ones.
//!
//! New operators use `SortedStore` or `TableStore` instead, which spill by themselves. The joins
//! here would be slower on them. These are the instructions per row for state access and commits:
//!
//! | join | own structures | stores |
//! |---|--:|--:|
//! | windowed, about one match per row | 1,490 | 4,880, or 3,560 without expiry |
//! | temporal, few versions per key | 5,040 | 4,890 |
//! | temporal, 100 versions per key within the grace period | 4,660 | 5,180 |
//! | temporal, 1,000 such versions | 4,740 | 17,300 |
//!
//! Callgrind counted a model of each join on the real structures, in memory: 100,000 rows of 41
//! bytes, with 10,000 per commit and per window bound or grace period. The windowed join appends to
//! hashed segments and drops them whole, which a B-tree cannot do. The temporal join's changelog
//! has all versions of a key in one value, which each lookup in a store would have to scan.

mod admission;
mod layout;
mod loader;
mod operator;
mod pager;
mod partners;

pub(crate) use layout::push_group;
pub use layout::{EntryInfo, Pageable, Partners};
pub(crate) use operator::PagedOperator;
