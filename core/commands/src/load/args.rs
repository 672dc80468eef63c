//! The arguments of `wellhead load`.

use crate::fail::{Failure, Result};
use std::path::PathBuf;
use wellhead_files::ReadOptions;

#[derive(clap::Args, Debug, Default)]
pub struct Load {
    /// CSV, TSV, XLSX, JSON, Parquet, Avro or log files, optionally compressed; globs work, and "-"
    /// is standard input
    #[arg(value_name = "FILE", required = true)]
    pub files: Vec<PathBuf>,
    /// The target topic, created if missing [default: the first file's name]
    #[arg(short = 't', long, value_name = "TOPIC")]
    pub topic: Option<String>,
    /// The column to use as the record key
    #[arg(short = 'k', long, value_name = "COLUMN")]
    pub key: Option<String>,
    /// The column to use as the record timestamp [default: the time of loading]
    #[arg(long, value_name = "COLUMN")]
    pub time: Option<String>,
    /// The record format [default: json, or text for a log]
    #[arg(long, value_name = "FORMAT", value_parser = ["json", "csv", "text", "avro"])]
    pub format: Option<String>,
    /// The schema registry for --format avro [default: $WELLHEAD_REGISTRY]
    #[arg(short = 'r', long, value_name = "URL")]
    pub registry: Option<String>,
    /// Show the detected format and the first rows, and load nothing
    #[arg(short = 'n', long)]
    pub dry_run: bool,
    /// Load nothing if a row is invalid, or if a guess would drop or move values; --strict=false
    /// skips such rows and accepts such guesses [default: true]
    #[arg(long, value_name = "BOOL", num_args = 0..=1, require_equals = true)]
    #[arg(default_missing_value = "true")]
    pub strict: Option<String>,
    /// Append a file even if it, or an earlier version of it, was loaded before
    #[arg(long)]
    pub again: bool,
    /// Replace the topic's records, and rebuild the stored queries that read it
    #[arg(long, conflicts_with = "enabled")]
    pub replace: bool,
    /// Partitions of a new topic [default: the broker's num.partitions]
    #[arg(long, short = 'p', value_name = "N", value_parser = clap::value_parser!(i32).range(1..))]
    pub partitions: Option<i32>,
    /// The replication factor of a new topic [default: the broker's default.replication.factor]
    #[arg(long, value_name = "N", value_parser = clap::value_parser!(i32).range(1..=32_767))]
    pub replication_factor: Option<i32>,
    /// Compress the records: gzip, snappy, lz4, zstd
    #[arg(short = 'z', value_name = "CODEC")]
    pub codec: Option<String>,
    #[command(flatten)]
    pub follow: Follow,
    #[command(flatten)]
    pub file: File,
}

#[derive(clap::Args, Debug, Default)]
pub struct Follow {
    /// Keep loading the lines that are appended to log files, through rotation; quote a glob to
    /// include new files
    #[arg(long = "follow", short = 'f')]
    #[arg(conflicts_with_all = ["key", "time", "format", "registry", "dry_run", "strict", "File"])]
    pub enabled: bool,
    /// With --follow: the key of the records, under which the file positions are also stored
    /// [default: the host name]
    #[arg(long, value_name = "NAME", requires = "enabled")]
    pub name: Option<String>,
}

/// Overrides of the format detection, named as in `wellhead_files::NAMES`.
#[derive(clap::Args, Debug, Default, Clone)]
#[command(next_help_heading = "File format overrides")]
pub struct File {
    /// The file format: csv, xlsx, json, parquet, avro, text
    #[arg(long, value_name = "FORMAT")]
    pub file_format: Option<String>,
    /// The encoding of a file without a byte-order mark, such as windows-1252 or shift_jis
    /// [default: utf-8]
    #[arg(long, value_name = "NAME")]
    pub encoding: Option<String>,
    /// The field separator: one character, or comma, semicolon, tab, pipe
    #[arg(long, visible_alias = "delimiter", value_name = "CHARACTER", allow_hyphen_values = true)]
    pub separator: Option<String>,
    /// The quote character, or none
    #[arg(long, value_name = "CHARACTER")]
    pub quote: Option<String>,
    /// The decimal separator: . or ,
    #[arg(long, value_name = "CHARACTER")]
    pub decimal: Option<String>,
    /// Whether the file has a header row: yes or no
    #[arg(long, value_name = "YES")]
    pub header: Option<String>,
    /// The number of lines to skip before the header
    #[arg(long, value_name = "LINES")]
    pub skip: Option<String>,
    /// Column names, separated by commas
    #[arg(long, value_name = "NAME,...")]
    pub names: Option<String>,
    /// The type of a column: bool, int, float, string, timestamp, json, or excel for a
    /// spreadsheet's day numbers; may be repeated
    #[arg(long = "type", value_name = "COLUMN=TYPE")]
    pub types: Vec<String>,
    /// The order in dates such as 01/02/2024: dmy, mdy, ymd
    #[arg(long, value_name = "ORDER")]
    pub dates: Option<String>,
    /// The JSON field that holds the array of rows, such as features or result.records; none reads
    /// the object as one row
    #[arg(long, value_name = "NAME")]
    pub member: Option<String>,
    /// A string to read as null; may be repeated
    #[arg(long, value_name = "TEXT", allow_hyphen_values = true)]
    pub null: Vec<String>,
    /// Whether to keep spaces around values: yes or no
    #[arg(long, value_name = "YES")]
    pub spaces: Option<String>,
    /// Skip lines that begin with this character, such as #
    #[arg(long, value_name = "CHARACTER")]
    pub comment: Option<String>,
    /// Whether the row below the header holds units instead of values: yes or no
    #[arg(long, value_name = "YES")]
    pub units: Option<String>,
    /// Whether the last row holds totals, and is left out: yes or no
    #[arg(long, value_name = "YES")]
    pub totals: Option<String>,
    /// The unit of numbers that are times: s, ms, us, ns
    #[arg(long, value_name = "UNIT")]
    pub time_unit: Option<String>,
    /// The sheet of a workbook: its name, or its position from 1
    #[arg(long, value_name = "NAME")]
    pub sheet: Option<String>,
}

impl File {
    pub fn options(&self) -> Result<ReadOptions> {
        let mut options = ReadOptions::default();
        let one = |name, value: &Option<String>| {
            value.iter().map(|v| (name, v.clone())).collect::<Vec<_>>()
        };
        let many =
            |name, values: &[String]| values.iter().map(|v| (name, v.clone())).collect::<Vec<_>>();
        let all = [
            one("file_format", &self.file_format),
            one("encoding", &self.encoding),
            one("separator", &self.separator),
            one("quote", &self.quote),
            one("decimal", &self.decimal),
            one("header", &self.header),
            one("skip", &self.skip),
            one("names", &self.names),
            many("type", &self.types),
            one("dates", &self.dates),
            one("member", &self.member),
            many("null", &self.null),
            one("spaces", &self.spaces),
            one("comment", &self.comment),
            one("units", &self.units),
            one("totals", &self.totals),
            one("time_unit", &self.time_unit),
            one("sheet", &self.sheet),
        ];
        for (name, value) in all.concat() {
            options.set(name, &value).map_err(|e| Failure::new(e.message()))?;
        }
        Ok(options)
    }
}
