//! What every room shares: topic ids, every limit, the error codes, the one property table and the
//! seam to the environment (clock, randomness, disk). Pure: no threads, no files, no sockets.

pub mod bugs;
pub mod build_info;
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
pub mod process;
pub mod properties;
pub mod props;

pub use codes::Code;
pub use error::{Error, ErrorPlace, Result};
pub use ids::TopicId;
pub use properties::Properties;
