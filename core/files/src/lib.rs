//! Files as people have them, read as columns: tables of text, JSON, Parquet, Avro and logs, packed
//! or not.
//!
//! `open` finds out what a file is; `Reader::understood` says it, and each of its lines names the
//! option that corrects it. Batches have the column types of streams. `source` opens and unpacks,
//! `encoding` makes text of bytes, `csv`, `json`, `lines`, `parquet` and `avro` read `rows`,
//! `number` and `time` what people write. `together` makes one table of several files, with what
//! their `folders` say; `pack` writes files. What is ambiguous is told and never guessed silently.
//!
//! Does not own: topics. What becomes of the rows is for the caller.

mod arrow;
mod avro;
mod batch;
mod csv;
mod encoding;
mod event_time;
mod file_set;
mod findings;
mod json;
mod lines;
mod number;
mod options;
mod parquet;
mod partitioning;
mod paths;
mod progress;
mod reader;
mod rows;
mod source;
mod time;
mod unsupported;
#[cfg(feature = "xlsx")]
mod workbook;
mod writer;
mod zip;

pub use arrow::{Table, convert, uuids};
pub use encoding::strip_bom;
pub use event_time::TimeUnit;
pub use file_set::{FileSet, Part};
pub use findings::{BadRow, Finding, UnreadableRows};
pub use number::Decimal;
pub use options::{DeclaredType, Format, NAMES, Options, ReadOptions};
pub use parquet::{ParquetInfo, footer_needs_repair, parquet_info, parquet_row_bytes};
pub use partitioning::HivePartitioning;
pub use paths::paths;
pub use progress::Progress;
pub use reader::{Reader, open, read, table};
pub use rows::{Column, Texts, column};
pub use source::Compression;
pub use time::{Order, epoch};
pub use writer::{ENDINGS as PACKED, Writer};
