//! Infers the inputs of one load together with their topic, so that a value has the same type and
//! meaning in each.
//!
//! A query casts each file's columns to their common type (`file_set`). A load cannot, since it
//! stores text, so it reads each CSV file with [`Overrides`]. Files with the same separator resolve
//! each other's decimal separator and date order. Then a column that is text in the topic or in any
//! file keeps its spelling in every file. The topic's schema widens other differences, such as int
//! to float.

use crate::csv::inference::{ColumnStats, FileLocale, agreed_locale, missing_locale};
use crate::file_set::common;
use crate::input::Input;
use crate::options::Format;
use crate::overrides::Overrides;
use crate::read_options::ReadOptions;
use crate::reader::Reader;
use crate::sample::SampleMemo;
use std::collections::{HashMap, HashSet};
use std::sync::Arc;
use std::time::SystemTime;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::Type;
use wellhead_formats::format::is_same_member;
use wellhead_formats::topic_schema::{Column, SqlType};

/// Opens the inputs of a load, by their positions, with the types that they share. Each is sampled
/// once, and no file is held open.
pub struct SetInference {
    given: ReadOptions,
    files: Vec<SampledFile>,
}

struct SampledFile {
    input: Input,
    /// The size and the modification time for which `memo` holds.
    version: Option<(u64, SystemTime)>,
    memo: Arc<SampleMemo>,
    overrides: Overrides,
    known_columns: Vec<String>,
    /// Empty if the file cannot be read, which its load reports.
    columns: Vec<Column>,
}

impl SetInference {
    /// Samples the inputs. `stored` are the topic's columns. It fails only if it is stopped.
    pub fn of(inputs: Vec<Input>, given: &ReadOptions, stored: &[Column]) -> Result<SetInference> {
        let mut given = given.clone();
        given.known_columns.extend(stored.iter().map(|column| column.name.clone()));
        let mut files: Vec<_> = inputs.into_iter().map(SampledFile::new).collect();
        if files.len() == 1 && stored.is_empty() {
            return Ok(SetInference { given, files });
        }

        for file in &mut files {
            file.infer(&given)?;
        }
        // Another file may confirm the header of one that has no rows, or only text.
        let names = files.iter().flat_map(|file| &file.columns).map(|column| column.name.clone());
        let names: Vec<_> = names.collect::<HashSet<_>>().into_iter().collect();
        for file in files.iter_mut().filter(|file| file.columns.is_empty() && !names.is_empty()) {
            (file.memo, file.known_columns) = (Arc::default(), names.clone());
            file.infer(&given)?;
        }
        let locales = shared_locales(&files);
        for file in &mut files {
            file.adopt_locale(&locales, &given);
            if !file.overrides.is_empty() {
                file.infer(&given)?;
            }
        }
        let types = shared_types(&files, stored);
        for file in &mut files {
            file.adopt_types(&types, &given);
        }
        Ok(SetInference { given, files })
    }

    /// Reads the columns that SQL has declared with their types, so that a value which the table
    /// could not read is refused. Fails for a CSV file that has none of them.
    pub fn declare(&mut self, declared: &[Column]) -> Result<()> {
        self.files.iter_mut().try_for_each(|file| file.declare(declared, &self.given))
    }

    pub fn inputs(&self) -> impl Iterator<Item = &Input> {
        self.files.iter().map(|file| &file.input)
    }

    /// What the topic and the other inputs decide about this one.
    pub fn overrides(&self, index: usize) -> &Overrides {
        &self.files[index].overrides
    }

    /// Opens an input with its own overrides, or with those of an earlier load.
    pub fn open(&self, index: usize, overrides: &Overrides) -> Result<Reader> {
        self.files[index].open(&self.given, overrides)
    }
}

impl SampledFile {
    fn new(input: Input) -> SampledFile {
        let (version, memo, overrides) = (input.version(), Arc::default(), Overrides::default());
        SampledFile {
            input,
            version,
            memo,
            overrides,
            known_columns: Vec::new(),
            columns: Vec::new(),
        }
    }

    fn open(&self, given: &ReadOptions, overrides: &Overrides) -> Result<Reader> {
        let mut options = given.clone();
        options.sampling.memo = (self.input.version() == self.version).then(|| self.memo.clone());
        options.known_columns.extend_from_slice(&self.known_columns);
        overrides.apply(&mut options)?;
        self.input.open(&options)
    }

    fn infer(&mut self, given: &ReadOptions) -> Result<()> {
        self.columns = match self.open(given, &self.overrides) {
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
        Some((*self.memo.separator.get()?, self.memo.csv.get()?.columns.as_slice()))
    }

    /// The type of a column's values apart from outliers, if it has values and CSV can infer it.
    fn value_type(&self, index: usize) -> Option<Type> {
        use SqlType::{Bool, Date, Float, Int, Timestamp};
        let stats = self.memo.csv.get().and_then(|sample| sample.columns.get(index));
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

    fn declare(&mut self, declared: &[Column], given: &ReadOptions) -> Result<()> {
        use SqlType::{Bool, Decimal, Float, Int, Numeric};

        let is_csv = self.csv_sample().is_some();
        let is_text = is_csv || self.memo.json.get().is_some();
        let mut has_declared = false;

        for column in &self.columns {
            let exact = declared.iter().find(|own| own.name == column.name);
            let alike = || declared.iter().find(|own| is_same_member(&own.name, &column.name));
            let Some(target) = exact.or_else(alike) else { continue };
            has_declared = true;

            let applies = match (&target.ty, &column.ty) {
                (Decimal { .. }, Int | Float | Decimal { .. }) => true,
                (Decimal { .. } | Numeric, Int | Float | Decimal { .. } | Numeric)
                | (Int, Float)
                | (Int | Float | Decimal { .. } | Numeric, SqlType::String) => is_text,
                (Bool | Int | Float | Decimal { .. } | Numeric | SqlType::String, _) => is_csv,
                _ => false,
            };
            // An event time cannot be text.
            if applies && target.ty != column.ty && given.time.as_ref() != Some(&column.name) {
                self.overrides.set_type(&column.name, &target.ty.physical());
            }
        }

        if is_csv && !has_declared && !self.columns.is_empty() {
            let names: Vec<_> = declared.iter().map(|column| column.name.as_str()).collect();
            return Err(Error::invalid_arg(format!(
                "{}: it has none of the table's columns {}. Name its columns with the option names",
                self.input.name(),
                names.join(", ")
            )));
        }
        Ok(())
    }

    fn adopt_types(&mut self, types: &HashMap<String, Type>, given: &ReadOptions) {
        // A JSON record keeps its text, so the load refuses a number in a column of strings.
        if self.memo.json.get().is_some() {
            return;
        }
        let is_csv = self.csv_sample().is_some();
        for (index, column) in self.columns.iter().enumerate() {
            let is_declared = given.base.types.iter().any(|(name, _)| *name == column.name);
            let Some(shared) = types.get(&column.name).filter(|_| !is_declared) else { continue };
            let Some(own) = self.value_type(index) else {
                // A column of markers is text, whereas an empty one has no type.
                if is_csv && column.ty == SqlType::String && *shared != Type::String {
                    self.overrides.read_markers_as_null(&column.name);
                }
                continue;
            };
            // An event time cannot be text. Only the file in which it is text fails.
            let is_time = given.time.as_ref() == Some(&column.name);
            // Of a typed file's values, only an integer has just one spelling.
            match (shared, own) {
                (_, Type::String) => {}
                (Type::String, own) if !is_time && (is_csv || own == Type::Int) => {
                    self.overrides.read_as_text(&column.name);
                }
                (Type::Decimal { .. } | Type::Numeric, Type::Int | Type::Float) if is_csv => {
                    self.overrides.set_type(&column.name, shared);
                }
                _ => {}
            }
        }
    }
}

/// By separator, since files with different ones come from different programs or locales.
fn shared_locales(files: &[SampledFile]) -> HashMap<u8, FileLocale> {
    let mut columns: HashMap<u8, Vec<&ColumnStats>> = HashMap::new();
    for (separator, stats) in files.iter().filter_map(SampledFile::csv_sample) {
        columns.entry(separator).or_default().extend(stats);
    }
    columns.into_iter().map(|(separator, all)| (separator, agreed_locale(all))).collect()
}

/// The types of the topic's columns, and the common types of the others.
fn shared_types(files: &[SampledFile], stored: &[Column]) -> HashMap<String, Type> {
    let mut types: HashMap<String, Type> = HashMap::new();
    for file in files {
        for (index, column) in file.columns.iter().enumerate() {
            let Some(own) = file.value_type(index) else { continue };
            let shared = types.entry(column.name.clone()).or_insert_with(|| own.clone());
            *shared = common(shared, &own);
        }
    }
    for column in stored {
        match column.usual_type.as_ref().unwrap_or(&column.ty) {
            SqlType::Null | SqlType::Json => {}
            // Its strings are no mere text.
            ty if *ty != SqlType::String && ty.physical() == Type::String => {}
            ty => _ = types.insert(column.name.clone(), ty.physical()),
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

        let dir = wellhead_base::paths::WorkingDir::current();
        let inputs = paths.iter().map(|path| Input::path(&dir, path, &given).unwrap());
        let files = SetInference::of(inputs.collect(), &given, &[]).unwrap();
        let stored = Overrides::from_json(&files.overrides(1).to_json()).unwrap();
        let mut reader = files.open(1, &stored).unwrap();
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
    fn another_file_confirms_a_header() {
        let (dir, given) = (tempfile::tempdir().unwrap(), ReadOptions::default());
        let paths = ["a.csv", "b.csv", "c.csv"].map(|name| dir.path().join(name));
        for (path, rows) in paths.iter().zip(["", "a,1\n", ""]) {
            std::fs::write(path, format!("x,n\n{rows}")).unwrap();
        }
        assert!(Reader::open(&paths[0], &given).is_err_and(|e| e.message().contains("header")));

        let dir = wellhead_base::paths::WorkingDir::current();
        let inputs = paths.iter().map(|path| Input::path(&dir, path, &given).unwrap());
        let files = SetInference::of(inputs.collect(), &given, &[]).unwrap();
        assert_eq!(files.open(0, files.overrides(0)).unwrap().columns().len(), 2);
        let table = crate::FileSet::open_with(paths.to_vec(), &given).unwrap();
        assert_eq!(table.logical_types(), [SqlType::String, SqlType::Int]);
    }

    #[test]
    fn an_outlier_makes_no_other_file_text() {
        let first = format!("x,n\n{}tbd,1\n", "7,1\n".repeat(1_200));
        assert_eq!(second_file(&first, "x,n\n7,1\n"), "int 7");
    }
}
