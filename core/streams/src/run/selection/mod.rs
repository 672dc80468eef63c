//! One-off reads of a part of a topic: the records of some keys, or a table as of a time. Both SQL
//! engines use them. Not a stable interface.
//!
//! | module | responsibility |
//! |---|---|
//! | `keys` | the record keys that a condition allows |
//! | `key_lookup` | reading those keys through the key index |
//! | `as_of`, `horizon` | the records up to a time; whether the log still has them |
//! | `versions` | whether the query that computes a table has written them |
//! | `reader` | reading the partitions of a topic |
//! | `query` | running a plan on such reads |

mod as_of;
mod horizon;
mod key_lookup;
mod keys;
mod query;
mod reader;
mod versions;

pub use as_of::matches_by_name;
pub use key_lookup::{KeyLookup, has_key_index};
pub use keys::KeySet;
pub use query::{SelectionQuery, SourceSelections};
pub use reader::{Selection, SelectionReader, partition_ranges};
pub use wellhead_streams_plan::PastTable;
