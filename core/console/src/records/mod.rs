//! Reading and producing records. `search` scans partitions, `decode` and `filter` examine each
//! batch, and `page` keeps the matches to show.

mod decode;
mod filter;
mod page;
mod search;
mod single;

pub use search::search;
pub use single::{get, produce};
