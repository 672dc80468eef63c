//! The Parquet sink. `file` encodes rows, and `commit` publishes files in a `folder`. `store`
//! validates the folder's location, and `s3` is the client of S3-compatible stores.

pub mod commit;
pub mod file;
pub mod folder;
#[cfg(feature = "s3")]
mod s3;
mod store;

pub use store::Store;
