//! Reading and producing records. `scan` reads partitions, and `matcher` examines each batch.
//! `search` keeps a `page` of the matches, and `export` writes all of them.

mod binary;
mod decode;
mod escapes;
mod export;
mod filter;
mod matcher;
mod page;
mod scan;
mod search;
mod single;
mod visibility;

pub use export::download;
pub use search::search;
pub use single::{get, produce, resend};
