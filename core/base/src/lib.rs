//! Definitions shared by all crates: topic ids, limits, error codes, property tables, and the
//! clock, randomness and disk abstractions. This crate uses no threads, files or sockets.

pub mod btree;
pub mod bugs;
pub mod build_info;
pub mod cancellation;
pub mod codes;
pub mod env;
pub mod error;
pub mod fnv;
pub mod ids;
mod kafka_codes;
pub mod limits;
pub mod lock;
pub mod log_context;
pub mod loggers;
pub mod meter;
pub mod paths;
pub mod properties;
pub mod props;
mod sql_state;
#[doc(hidden)]
pub mod testing;

pub use codes::Code;
pub use error::{Error, ErrorLocation, Result};
pub use ids::TopicId;
pub use properties::Properties;
pub use sql_state::SqlState;
pub use wellhead_sys::process;
