//! Reads files of every format through the public API.

mod common;
mod forms;
mod limits;
mod portals;
mod times;
mod written_by_others;
