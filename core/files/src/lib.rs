//! Reads CSV, workbooks, JSON, Parquet, Avro and log files, optionally compressed, as batches of
//! columns.
//!
//! [`open`] detects a file's format. [`Reader::findings`] lists what was detected, each entry with
//! the option that overrides it; ambiguities are always reported. An invalid row, or a guess that
//! would drop or move values, is an error unless [`Options::strict`] is off. [`FileSet`] reads
//! several files as one table, and [`Writer`] writes a file atomically.

mod arrow;
mod avro;
mod batch;
mod csv;
mod encoding;
mod event_time;
mod file_set;
mod findings;
#[cfg(feature = "follow")]
#[doc(hidden)]
pub mod follow;
mod input;
mod json;
mod lines;
mod logical;
mod losses;
mod number;
mod options;
#[doc(hidden)]
pub mod options_text;
mod overrides;
mod parquet;
mod partitioning;
mod paths;
mod progress;
mod read_options;
mod reader;
mod rows;
mod sample;
mod set_inference;
mod source;
mod time;
mod unsupported;
#[cfg(feature = "xlsx")]
mod workbook;
mod writer;
mod zip;

#[doc(hidden)]
pub use arrow::type_of;
pub use arrow::{Table, convert, uuids};
#[doc(hidden)]
pub use encoding::decode;
pub use encoding::strip_bom;
pub use event_time::TimeUnit;
pub use file_set::{FileSet, Part};
pub use findings::{BadRow, Finding, UnreadableRows};
#[doc(hidden)]
pub use input::Input;
#[doc(hidden)]
pub use losses::write_time;
pub use number::Decimal;
pub use options::{DeclaredType, Format, NAMES, Options};
#[doc(hidden)]
pub use overrides::Overrides;
pub use parquet::{ParquetInfo, footer_needs_repair, parquet_info, parquet_row_bytes};
pub use partitioning::HivePartitioning;
pub use paths::paths;
pub use progress::Progress;
pub use read_options::ReadOptions;
#[doc(hidden)]
pub use read_options::Target;
#[doc(hidden)]
pub use reader::Extremes;
pub use reader::{Reader, open, read, table};
pub use rows::{Column, Texts, column};
#[doc(hidden)]
pub use set_inference::SetInference;
pub use source::Compression;
pub use time::{Order, epoch};
pub use writer::{ENDINGS as PACKED, Writer};
