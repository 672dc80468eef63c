//! The Parquet sink. `file` encodes rows with a `schema`, and `commit` publishes files in a
//! `folder`. `store` validates the folder's location. `s3` is the client of S3-compatible stores,
//! with its `credentials` and HTTP `transport`.

pub mod commit;
#[cfg(feature = "s3")]
mod credentials;
pub mod file;
pub mod folder;
#[cfg(feature = "s3")]
mod s3;
mod schema;
mod store;
#[cfg(feature = "s3")]
mod transport;

pub use store::Store;
