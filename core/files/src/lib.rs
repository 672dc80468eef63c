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
mod folders;
mod foreign;
mod found;
mod json;
mod lines;
mod number;
mod options;
mod pack;
mod parquet;
mod paths;
mod progress;
mod reader;
mod rows;
mod source;
mod time;
mod together;
#[cfg(feature = "xlsx")]
mod workbook;
mod zip;

pub use arrow::{Table, convert, uuids};
pub use encoding::unmarked;
pub use event_time::TimeUnit;
pub use folders::Folders;
pub use found::{BadRow, Found, Told};
pub use number::Decimal;
pub use options::{As, Format, NAMES, Options, ReadOptions};
pub use pack::{ENDINGS as PACKED, Writer};
pub use parquet::{About, about, footer_needs_repair, parquet_row_bytes};
pub use paths::paths;
pub use progress::Progress;
pub use reader::{Reader, open, read, table};
pub use rows::{Column, Texts, column};
pub use source::Packing;
pub use time::{Order, epoch};
pub use together::{Part, Together};
