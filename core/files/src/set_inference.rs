//! Infers the files of one load together, so that a value has the same type and meaning in each.
//!
//! A query casts each file's columns to their common type (`file_set`). A load cannot, since it
//! stores text, so it reads each CSV file with [`Overrides`]. Files with the same separator resolve
//! each other's decimal separator and date order. Then a column whose common type is text keeps its
//! spelling in every file. A topic's schema widens all other differences, such as int to float.

use crate::csv::inference::{ColumnStats, FileLocale, agreed_locale, missing_locale};
use crate::file_set::common;
use crate::options::Format;
use crate::overrides::Overrides;
use crate::read_options::ReadOptions;
use crate::reader::Reader;
use crate::sample::SampleMemo;
use std::collections::HashMap;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use std::time::SystemTime;
use wellhead_base::paths::WorkingDir;
use wellhead_base::{Code, Result};
use wellhead_expr::Type;
use wellhead_formats::topic_schema::{Column, SqlType};

/// Opens the files of a load with the types that they share. No file is held open.
pub struct SetInference {
    working_dir: WorkingDir,
    given: ReadOptions,
    /// The regular files, if there are several.
    files: HashMap<PathBuf, SampledFile>,
}

struct SampledFile {
    /// The size and the modification time for which `memo` holds.
    version: (u64, SystemTime),
    memo: Arc<SampleMemo>,
    overrides: Overrides,
    /// Empty if the file cannot be read, which its load reports.
    columns: Vec<Column>,
}

impl SetInference {
    /// Samples the files. It fails only if the sampling is stopped.
    pub fn of(
        working_dir: &WorkingDir,
        paths: &[PathBuf],
        given: &ReadOptions,
    ) -> Result<SetInference> {
        let regular_files = paths.iter().filter_map(|path| {
            let version = file_version(&working_dir.resolve(path))?;
            let (memo, overrides) = (Arc::default(), Overrides::default());
            Some((path.clone(), SampledFile { version, memo, overrides, columns: Vec::new() }))
        });
        let mut files: HashMap<PathBuf, SampledFile> = regular_files.collect();
        if files.len() == 1 {
            files.clear();
        }

        for (path, file) in &mut files {
            file.infer(working_dir, path, given)?;
        }
        let locales = shared_locales(&files);
        for (path, file) in &mut files {
            file.adopt_locale(&locales, given);
            if !file.overrides.is_empty() {
                file.infer(working_dir, path, given)?;
            }
        }
        let types = shared_types(&files);
        for file in files.values_mut() {
            file.adopt_types(&types, given);
        }
        Ok(SetInference { working_dir: working_dir.clone(), given: given.clone(), files })
    }

    /// What the other files decide about this one.
    pub fn overrides(&self, path: &Path) -> Overrides {
        self.files.get(path).map_or_default(|file| file.overrides.clone())
    }

    pub fn open(&self, path: &Path) -> Result<Reader> {
        self.open_with(path, &self.overrides(path))
    }

    /// Opens a file with the overrides of an earlier load.
    pub fn open_with(&self, path: &Path, overrides: &Overrides) -> Result<Reader> {
        let version = file_version(&self.working_dir.resolve(path));
        let unchanged = self.files.get(path).filter(|file| Some(file.version) == version);
        let options = file_options(&self.given, overrides, unchanged.map(|file| &file.memo))?;
        Reader::open_in(&self.working_dir, path, &options)
    }
}

impl SampledFile {
    fn infer(&mut self, working_dir: &WorkingDir, path: &Path, given: &ReadOptions) -> Result<()> {
        let options = file_options(given, &self.overrides, Some(&self.memo))?;
        self.columns = match Reader::open_in(working_dir, path, &options) {
            // An empty file has only the columns of the option `names`.
            Ok(reader) if reader.format() == Some(Format::Csv) && self.memo.csv.get().is_none() => {
                Vec::new()
            }
            Ok(reader) => reader.topic_schema(wellhead_formats::Format::Json).value,
            Err(e) if e.code == Code::DESTROY => return Err(e),
            Err(_) => Vec::new(),
        };
        Ok(())
    }

    /// The separator and the columns of a CSV file.
    fn csv_sample(&self) -> Option<(u8, &[ColumnStats])> {
        Some((*self.memo.separator.get()?, self.memo.csv.get()?.as_slice()))
    }

    /// The type of a column's values apart from outliers, if it has values and CSV can infer it.
    fn value_type(&self, index: usize) -> Option<Type> {
        use SqlType::{Bool, Date, Float, Int, Timestamp};
        let stats = self.memo.csv.get().and_then(|all| all.get(index));
        let column = &self.columns[index];
        let ty = column.usual_type.as_ref().unwrap_or(&column.ty);
        let is_inferable = matches!(ty, Bool | Int | Float | Date | Timestamp | SqlType::String);
        (is_inferable && !stats.is_some_and(ColumnStats::has_only_nulls)).then(|| ty.physical())
    }

    fn adopt_locale(&mut self, locales: &HashMap<u8, FileLocale>, given: &ReadOptions) {
        let Some((separator, stats)) = self.csv_sample() else { return };
        let shared = locales.get(&separator).copied().unwrap_or_default();
        let missing = missing_locale(stats, separator, &given.base, shared);
        if let Some(decimal) = missing.decimal {
            self.overrides.set_decimal(decimal);
        }
        if let Some(order) = missing.order {
            self.overrides.set_order(order);
        }
    }

    fn adopt_types(&mut self, types: &HashMap<String, Type>, given: &ReadOptions) {
        if self.csv_sample().is_none() {
            return;
        }
        for (index, column) in self.columns.iter().enumerate() {
            let Some(shared) = types.get(&column.name) else { continue };
            let Some(own) = self.value_type(index) else {
                // A column of markers is text, whereas an empty one has no type.
                if column.ty == SqlType::String && *shared != Type::String {
                    self.overrides.read_markers_as_null(&column.name);
                }
                continue;
            };
            // An event time cannot be text. Only the file in which it is text fails.
            let is_time = given.time.as_ref() == Some(&column.name);
            if *shared == Type::String && own != Type::String && !is_time {
                self.overrides.read_as_text(&column.name);
            }
        }
    }
}

/// None for anything but a regular file. A pipe can be read only once.
fn file_version(path: &Path) -> Option<(u64, SystemTime)> {
    let about = std::fs::metadata(path).ok().filter(std::fs::Metadata::is_file)?;
    Some((about.len(), about.modified().ok()?))
}

fn file_options(
    given: &ReadOptions,
    overrides: &Overrides,
    memo: Option<&Arc<SampleMemo>>,
) -> Result<ReadOptions> {
    let mut options = given.clone();
    options.sampling.memo = memo.cloned();
    overrides.apply(&mut options)?;
    Ok(options)
}

/// By separator, since files with different ones come from different programs or locales.
fn shared_locales(files: &HashMap<PathBuf, SampledFile>) -> HashMap<u8, FileLocale> {
    let mut columns: HashMap<u8, Vec<&ColumnStats>> = HashMap::new();
    for (separator, stats) in files.values().filter_map(SampledFile::csv_sample) {
        columns.entry(separator).or_default().extend(stats);
    }
    columns.into_iter().map(|(separator, all)| (separator, agreed_locale(all))).collect()
}

fn shared_types(files: &HashMap<PathBuf, SampledFile>) -> HashMap<String, Type> {
    let mut types: HashMap<String, Type> = HashMap::new();
    for file in files.values() {
        for (index, column) in file.columns.iter().enumerate() {
            let Some(own) = file.value_type(index) else { continue };
            let shared = types.entry(column.name.clone()).or_insert_with(|| own.clone());
            *shared = common(shared, &own);
        }
    }
    types
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_cast::display::array_value_to_string;

    /// The type and the first value of the second file's column `x`.
    fn second_file(first: &str, second: &str) -> String {
        let dir = tempfile::tempdir().unwrap();
        let paths = ["a.csv", "b.csv"].map(|name| dir.path().join(name));
        std::fs::write(&paths[0], first).unwrap();
        std::fs::write(&paths[1], second).unwrap();
        let mut given = ReadOptions::default();
        given.set("header", "yes").unwrap();

        let files = SetInference::of(&WorkingDir::current(), &paths, &given).unwrap();
        let stored = Overrides::from_json(&files.overrides(&paths[1]).to_json()).unwrap();
        let mut reader = files.open_with(&paths[1], &stored).unwrap();
        let schema = reader.topic_schema(wellhead_formats::Format::Json);
        let batch = reader.next_batch().unwrap().unwrap();
        let value = array_value_to_string(batch.column(0), 0).unwrap();
        let ty = &schema.value[0].ty;
        if *ty == SqlType::Null { format!("untyped {value}") } else { format!("{ty} {value}") }
    }

    #[test]
    fn files_share_their_types_and_locale() {
        for (first, second, expected) in [
            ("x,n\n01234,1\n", "x,n\n12345,1\n", "string 12345"),
            ("x,n\nA7,1\n", "x,n\n1.50,1\n", "string 1.50"),
            ("x;n\n1.200,50;1\n", "x;n\n1.200;1\n", "int 1200"),
            ("x,n\n\"1.200,50\",1\n", "x,n\n1.200,1\n", "int 1200"),
            ("x,n\n2.5,1\n", "x;n\n1.200;1\n", "string 1.200"),
            ("x,n\n01/31/2024,1\n", "x,n\n02/01/2024,1\n", "date 2024-02-01T00:00:00"),
            ("x,n\n7,1\n", "x,n\nNA,1\n", "untyped "),
            ("x,n\nNO,1\n", "x,n\nNA,1\n", "string NA"),
            // These say nothing about the type.
            ("x,n\n,1\n", "x,n\n7,1\n", "int 7"),
            ("x,n\nNA,1\n", "x,n\n7,1\n", "int 7"),
            ("PAR1", "x,n\n7,1\n", "int 7"),
        ] {
            assert_eq!(second_file(first, second), expected, "{first}");
        }
    }

    #[test]
    fn an_outlier_makes_no_other_file_text() {
        let first = format!("x,n\n{}tbd,1\n", "7,1\n".repeat(1_200));
        assert_eq!(second_file(&first, "x,n\n7,1\n"), "int 7");
    }
}
