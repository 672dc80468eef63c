//! Files as tables, `FROM 'orders.csv' WITH (...)`, which `wellhead-files` reads for each scan.

use super::{InputSource, Table};
use crate::warnings::QueryWarnings;
use arrow_array::RecordBatch;
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_files::{FileSet, Finding, Part, ReadOptions};

pub fn table(
    paths: Vec<PathBuf>,
    options: &ReadOptions,
    warnings: &QueryWarnings,
) -> Result<Table> {
    let files = FileSet::open_with(paths, options)?;
    for (path, found) in files.findings() {
        report_guess(warnings, &path.to_string_lossy(), found);
    }
    let names = files.fields().iter().map(|f| f.name.clone());
    let columns = names.zip(files.logical_types().iter().cloned()).collect();
    let all: Vec<usize> = (0..files.fields().len()).collect();
    let (schema, row_bytes) = (files.schema(&all), files.row_bytes());
    Ok(Table { row_bytes, ..Table::new(columns, schema, InputSource::Files(Arc::new(files))) })
}

/// Reads some files of a set, one after the other.
pub struct FileReader {
    files: Arc<FileSet>,
    remaining: Range<usize>,
    columns: Vec<usize>,
    warnings: QueryWarnings,
    /// The open file, and how many of its unreadable rows were reported.
    current: Option<(Part, u64)>,
}

impl FileReader {
    pub fn new(
        files: Arc<FileSet>,
        remaining: Range<usize>,
        columns: Vec<usize>,
        warnings: QueryWarnings,
    ) -> FileReader {
        FileReader { files, remaining, columns, warnings, current: None }
    }

    pub fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            if let Some((part, reported)) = &mut self.current {
                let batch = part.next_batch()?;
                // A LIMIT may end the query with this batch.
                let (name, bad) = (part.reader.name(), part.reader.unreadable());
                for found in part.reader.found_while_reading() {
                    report_guess(&self.warnings, name, found);
                }
                if let Some(first) = bad.first.first() {
                    self.warnings.line(name, first.line, &first.why, bad.count - *reported);
                    *reported = bad.count;
                }
                if batch.is_some() {
                    return Ok(batch);
                }
                self.current = None;
            }
            let Some(file) = self.remaining.next() else { return Ok(None) };
            self.current = Some((self.files.read(file, &self.columns)?, 0));
        }
    }
}

fn report_guess(warnings: &QueryWarnings, file: &str, found: &Finding) {
    if !found.sure {
        let option = found.option;
        warnings.note(format!(
            "{file}: {found}; to override this, add WITH ({option} = '...') after the file name"
        ));
    }
}
