//! The part of a text from which column types are inferred.
//!
//! A file that is longer than its buffered head is read twice. A load samples all of it. A query
//! stops at a bound, and fails at a later value that does not fit an inferred type.

use crate::csv::CsvSample;
use crate::json::JsonSample;
use crate::rows::Text;
use std::fmt;
use std::io::{self, Read};
use std::panic::RefUnwindSafe;
use std::sync::{Arc, OnceLock};
use wellhead_base::{Code, Error};

/// Bounds the delay before a query's first row.
const SAMPLE_BYTES_MAX: u64 = 256 << 20;

/// Opens the text again at its beginning. Returns None if that is impossible or not needed.
pub type Reopen<'a> = &'a dyn Fn() -> Option<Text>;

/// How much is sampled, and where the result is kept.
#[derive(Clone, Debug, Default)]
pub struct Sampling {
    pub is_unbounded: bool,
    /// Set in options that belong to one file, so that opening it again gives the same columns.
    pub memo: Option<Arc<SampleMemo>>,
    /// The CSV columns that have a type in other files, and so are not text if they hold only
    /// markers such as `NA`.
    pub null_columns: Vec<String>,
    pub stop: Stop,
}

pub type StopCheck = Arc<dyn Fn() -> bool + Send + Sync + RefUnwindSafe>;

/// Lets the caller interrupt the sampling of a long file.
#[derive(Clone, Default)]
pub struct Stop(pub Option<StopCheck>);

impl Stop {
    pub fn is_requested(&self) -> bool {
        self.0.as_ref().is_some_and(|is_stopped| is_stopped())
    }
}

impl fmt::Debug for Stop {
    fn fmt(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
        f.write_str("Stop")
    }
}

/// Ends a text once a stop is requested.
pub struct StoppableText(pub Text, pub Stop);

impl Read for StoppableText {
    fn read(&mut self, out: &mut [u8]) -> io::Result<usize> {
        if self.1.is_requested() { Ok(0) } else { self.0.read(out) }
    }
}

#[derive(Debug, Default)]
pub struct SampleMemo {
    pub csv: OnceLock<CsvSample>,
    pub separator: OnceLock<u8>,
    pub json: OnceLock<JsonSample>,
}

impl Sampling {
    pub fn bytes_max(&self) -> u64 {
        if self.is_unbounded { u64::MAX } else { SAMPLE_BYTES_MAX }
    }
}

pub fn cancelled(name: &str) -> Error {
    Error::new(Code::DESTROY, format!("{name}: reading was cancelled"))
}

/// A value beyond the sample does not fit its column.
pub fn misfit(line: u64, why: &str) -> Error {
    let why = why.replace("was declared", "was expected");
    let advice = "The type was inferred from earlier rows: set it with the option type";
    Error::new(Code::FS, format!("line {line}: {why}. {advice}"))
}

#[cfg(test)]
mod tests {
    use crate::source::HEAD_BYTES;
    use crate::{FileSet, Options, Reader};

    fn lenient() -> Options {
        Options { strict: false, ..Options::default() }
    }

    fn types_and_rows(mut reader: Reader) -> wellhead_base::Result<(String, usize)> {
        let columns = reader.topic_schema(wellhead_formats::Format::Json).value;
        let types: Vec<_> = columns.iter().map(|c| c.ty.to_string()).collect();
        while reader.next_batch()?.is_some() {}
        Ok((types.join(" "), reader.rows() as usize))
    }

    #[test]
    fn a_late_value_widens_a_file_or_a_pipe() {
        let directory = tempfile::tempdir().unwrap();
        for (name, header, early, late, want) in [
            ("a.csv", "a,b\n", "10,2024-01-31\n", "9.5,2024-01-31T10:00:00Z\n", "float timestamp"),
            ("a.csv", "a,b\n", "100000,100000\n", "007,true\n", "string string"),
            ("a.csv", "a,b\n", "100000.5,\n", "1712238412889623559,1\n", "string int"),
            (
                "a.json",
                "",
                "{\"a\":10,\"b\":null}\n",
                r#"{"a":9.5,"b":"x","c":1}"#,
                "float string int",
            ),
            ("a.json", "{\"rows\":[\n", "{\"a\":100000},\n", r#"{"a":"x"}]}"#, "json"),
        ] {
            let (rows, path) = (HEAD_BYTES / early.len() + 10, directory.path().join(name));
            let text = format!("{header}{}{late}", early.repeat(rows));
            std::fs::write(&path, &text).unwrap();
            let file = crate::open(&path, &lenient()).unwrap();
            let pipe = crate::read(name, std::io::Cursor::new(text), &lenient()).unwrap();
            for reader in [file, pipe] {
                assert_eq!(types_and_rows(reader).unwrap(), (want.to_owned(), rows + 1), "{late}");
            }
        }
    }

    #[test]
    fn a_stop_ends_the_sampling() {
        use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};
        static POLLS: AtomicUsize = AtomicUsize::new(0);
        let file = tempfile::NamedTempFile::with_suffix(".csv").unwrap();
        std::fs::write(&file, "1,2\n".repeat(8 * HEAD_BYTES)).unwrap();
        let mut options = crate::ReadOptions::default();
        options.stop_sampling_if(std::sync::Arc::new(|| POLLS.fetch_add(1, Relaxed) > 0));
        let error = Reader::open(&file, &options).err().unwrap();
        assert!(error.message().ends_with("reading was cancelled"), "{error}");
        assert!(POLLS.load(Relaxed) < 10);
    }

    #[test]
    fn a_rare_word_widens_its_column_and_keeps_the_other_values() {
        use arrow_array::cast::AsArray;
        let text = format!("a;b;c\n{}tbd;soon;maybe\n", "1.007,5;31.01.2024;TRUE\n".repeat(1200));
        let mut reader = crate::read("a.csv", std::io::Cursor::new(text), &lenient()).unwrap();
        let mut rows = Vec::new();
        while let Some(batch) = reader.next_batch().unwrap() {
            let row = |i| [0, 1, 2].map(|c| batch.column(c).as_string::<i32>().value(i)).join(" ");
            rows.extend((0..batch.num_rows()).map(row));
        }
        assert_eq!(rows[1199..], ["1007.5 2024-01-31 true", r#""tbd" soon "maybe""#]);
    }

    #[test]
    fn a_float_in_another_file_rounds_no_id() {
        let directory = tempfile::tempdir().unwrap();
        let paths = ["a.csv", "b.csv"].map(|name| directory.path().join(name));
        std::fs::write(&paths[0], "id\n1712238412889623559\n").unwrap();
        std::fs::write(&paths[1], "id\n1.5\n").unwrap();
        let files = FileSet::open(paths.to_vec(), &Options::default()).unwrap();
        let error = files.read(0, &[0]).unwrap().next_batch().unwrap_err();
        assert!(error.message().contains("would round 1712238412889623559"), "{error}");
    }

    #[test]
    fn a_text_cell_among_a_workbooks_fractions_makes_the_column_text() {
        let (text, cells) = ("x\n1.125\n\"2,5\"\n3.375\n", [Some(wellhead_expr::Type::Float)]);
        let (from, options) = (Box::new(text.as_bytes()), crate::ReadOptions::default());
        let opened = crate::csv::open(text, true, from, &|| None, &options, &cells).unwrap();
        assert_eq!(opened.columns[0].field.ty, wellhead_expr::Type::String);
    }
}
