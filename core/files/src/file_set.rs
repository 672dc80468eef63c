//! Reads several files as one table. Columns are matched by name and widened to a common type; a
//! missing column is null. Hive partition folders add columns. Files are reopened for reading, one
//! at a time.

use crate::findings::Finding;
use crate::input::Input;
use crate::options::{DeclaredType, Format, Options};
use crate::partitioning::HivePartitioning;
use crate::read_options::{ReadOptions, Target};
use crate::reader::Reader;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMillisecondType};
use arrow_array::{
    Array, ArrayRef, RecordBatch, RecordBatchOptions, StringArray, TimestampMicrosecondArray,
    new_null_array,
};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{DataType, Field as ArrowField, Schema, SchemaRef, TimeUnit};
use std::collections::HashSet;
use std::path::{Path, PathBuf};
use std::sync::Arc;
use wellhead_base::paths::WorkingDir;
use wellhead_base::{Code, Error, Result};
use wellhead_expr::{Field, Type};
use wellhead_formats::topic_schema::{EXACT_INT_MAX, SqlType};

const MICROSECONDS: DataType = DataType::Timestamp(TimeUnit::Microsecond, None);

/// Files and their combined schema. No file is held open.
#[derive(Clone, Debug)]
pub struct FileSet {
    /// As given, so that a `name=value` folder in `working_dir` adds no column.
    files: Vec<(PathBuf, ReadOptions)>,
    working_dir: WorkingDir,
    fields: Vec<Field>,
    logical_types: Vec<SqlType>,
    /// The columns in which a file has times with digits below a millisecond.
    precise: HashSet<String>,
    folders: HivePartitioning,
    found: Vec<(PathBuf, Finding)>,
    row_bytes: usize,
}

/// The type that holds the values of both.
pub(crate) fn common(a: &Type, b: &Type) -> Type {
    match (a, b) {
        _ if a == b => a.clone(),
        (Type::Int | Type::Float, Type::Int | Type::Float) => Type::Float,
        _ => Type::String,
    }
}

impl FileSet {
    /// `given` overrides the detection for each file.
    pub fn open(paths: Vec<PathBuf>, given: &Options) -> Result<FileSet> {
        FileSet::open_with(paths, &given.into())
    }
    /// Like [`FileSet::open`], with all options.
    pub fn open_with(paths: Vec<PathBuf>, given: &ReadOptions) -> Result<FileSet> {
        let (mut fields, mut files, mut found): (Vec<Field>, Vec<_>, Vec<_>) = Default::default();
        let (mut row_bytes, mut precise, mut has_values) = (0, HashSet::new(), HashSet::new());
        let mut not_dates: HashSet<_> =
            given.base.types.iter().map(|(name, _)| name.clone()).collect();
        let working_dir = WorkingDir::current();

        for (position, path) in paths.iter().cloned().enumerate() {
            let open_with = |path: &Path, known_columns: Vec<String>| {
                let mut options =
                    ReadOptions { known_columns, target: Target::Query, ..given.clone() };
                options.sampling.memo = Some(Arc::default());
                open(&working_dir, path, &options).map(|reader| (reader, options))
            };
            // Another file may confirm the header of one that has no rows, or only text.
            let (reader, options) = open_with(&path, Vec::new()).or_else(|refusal| {
                let mut names: Vec<_> = fields.iter().map(|f| f.name.clone()).collect();
                let mut later = paths[position + 1..].iter().take_while(|_| fields.is_empty());
                if let Some((other, _)) = later.find_map(|path| open_with(path, Vec::new()).ok()) {
                    names.extend(other.columns().iter().map(|c| c.field.name.clone()));
                }
                if names.is_empty() { Err(refusal) } else { open_with(&path, names) }
            })?;
            found.extend(reader.findings().iter().map(|f| (path.clone(), f.clone())));
            let logical = reader.topic_schema(wellhead_formats::Format::Json).value.into_iter();
            let (empty, typed): (Vec<_>, Vec<_>) = logical.partition(|c| c.ty == SqlType::Null);
            not_dates
                .extend(typed.iter().filter(|c| c.ty != SqlType::Date).map(|c| c.name.clone()));
            for (i, c) in reader.columns().iter().enumerate() {
                if reader.is_precise(i) {
                    precise.insert(c.field.name.clone());
                }
                // A column without values says nothing about the type.
                let is_empty = empty.iter().any(|e| e.name == c.field.name);
                let is_first = !is_empty && has_values.insert(c.field.name.clone());
                match fields.iter_mut().find(|f| f.name == c.field.name) {
                    Some(_) if is_empty => {}
                    Some(f) if is_first => f.ty = c.field.ty.clone(),
                    Some(f) => f.ty = common(&f.ty, &c.field.ty),
                    None => fields.push(c.field.clone()),
                }
            }
            files.push((path, options, reader.format(), reader.columns().to_vec()));
            row_bytes = row_bytes.max(reader.sample_row_bytes());
        }

        let files = files.into_iter().map(|(path, mut options, format, own)| {
            // A table of text has the values as they are written, whatever they look like there.
            if format == Some(Format::Csv) {
                let meant = |c: &crate::Column| {
                    fields.iter().find(|f| f.name == c.field.name && f.ty == Type::String)
                };
                options.base.types.extend(
                    own.iter()
                        .filter_map(meant)
                        .map(|f| (f.name.clone(), DeclaredType::Type(f.ty.clone()))),
                );
            }
            (path, options)
        });
        let files: Vec<(PathBuf, ReadOptions)> = files.collect();

        let folders = HivePartitioning::of(files.iter().map(|(path, _)| path.as_path()));
        fields.retain(|f| folders.columns.iter().all(|(name, _)| *name != f.name));
        fields.extend(folders.columns.iter().map(|(name, ty)| Field::new(name, ty.clone())));
        not_dates.extend(folders.columns.iter().map(|(name, _)| name.clone()));
        not_dates.retain(|name| !given.date_columns.contains(name));

        let logical = |f: &Field| match &f.ty {
            Type::Timestamp if !not_dates.contains(&f.name) => SqlType::Date,
            ty => ty.into(),
        };
        let logical_types = fields.iter().map(logical).collect();
        Ok(FileSet {
            files,
            working_dir,
            fields,
            logical_types,
            precise,
            folders,
            found,
            row_bytes,
        })
    }
    /// The estimated size of a decoded row, in the file with the widest rows.
    pub fn row_bytes(&self) -> usize {
        self.row_bytes
    }
    pub fn fields(&self) -> &[Field] {
        &self.fields
    }
    /// The SQL type of each field.
    #[doc(hidden)]
    pub fn logical_types(&self) -> &[SqlType] {
        &self.logical_types
    }
    /// What was detected about each file.
    pub fn findings(&self) -> &[(PathBuf, Finding)] {
        &self.found
    }
    /// How many files there are.
    pub fn files(&self) -> usize {
        self.files.len()
    }
    /// Their total size on disk.
    pub fn bytes(&self) -> u64 {
        self.files
            .iter()
            .filter_map(|(path, _)| std::fs::metadata(self.working_dir.resolve(path)).ok())
            .map(|m| m.len())
            .sum()
    }
    /// The schema of these columns' batches. A timestamp has microseconds if its values need them.
    pub fn schema(&self, columns: &[usize]) -> SchemaRef {
        let field = |i: &usize| {
            let Field { name, ty } = &self.fields[*i];
            let is_precise = *ty == Type::Timestamp && self.precise.contains(name);
            ArrowField::new(name, if is_precise { MICROSECONDS } else { ty.arrow() }, true)
        };
        Arc::new(Schema::new(columns.iter().map(field).collect::<Vec<_>>()))
    }
    /// The rows of one of the files, with these columns of the table.
    pub fn read(&self, file: usize, columns: &[usize]) -> Result<Part> {
        let (path, options) = &self.files[file];
        let mut reader = open(&self.working_dir, path, options)?;
        let mut wanted = Vec::new();
        let mut origin = |i: &usize| {
            let name = &self.fields[*i].name;
            if let Some(value) = self.folders.value(path, name) {
                return Origin::Folder(value);
            }
            let Some(place) = reader.columns().iter().position(|c| c.field.name == *name) else {
                return Origin::Folder(None);
            };
            wanted.push(place);
            Origin::File
        };
        let origins = columns.iter().map(&mut origin).collect();
        reader.project(&wanted)?;
        Ok(Part { reader, origins, schema: self.schema(columns) })
    }
}

fn open(dir: &WorkingDir, path: &Path, options: &ReadOptions) -> Result<Reader> {
    if std::fs::metadata(dir.resolve(path)).is_ok_and(|about| !about.is_file() && !about.is_dir()) {
        return Err(Error::invalid_arg(format!(
            "{} is not a regular file, but a query reads its input twice: save it to a file, or \
             load it into a topic",
            path.display()
        )));
    }
    Input::path(dir, path, options)?.open(options)
}

/// Where a column of a file's rows comes from.
enum Origin {
    File,
    /// The same in each row; also what the file does not have.
    Folder(Option<String>),
}

/// Reads one file with the combined schema.
pub struct Part {
    pub reader: Reader,
    origins: Vec<Origin>,
    schema: SchemaRef,
}
impl Part {
    pub fn next_batch(&mut self) -> Result<Option<RecordBatch>> {
        let Some(batch) = self.reader.next_batch()? else { return Ok(None) };
        let file = self.reader.name().to_owned();
        let wrong = |e| Error::new(Code::FS, format!("{file}: {e}"));
        let mut own = batch.columns().iter().enumerate();
        let rows = batch.num_rows();
        let one = |(f, origin): (&Arc<ArrowField>, &Origin)| -> Result<ArrayRef> {
            let column = match origin {
                Origin::Folder(None) => return Ok(new_null_array(f.data_type(), rows)),
                Origin::Folder(Some(text)) => {
                    Arc::new(StringArray::from(vec![text.as_str(); rows])) as ArrayRef
                }
                Origin::File => {
                    let (at, column) = own.next().expect("each wanted column is there");
                    match self.reader.nanoseconds(at) {
                        [] => column.clone(),
                        _ if matches!(
                            f.data_type(),
                            DataType::Timestamp(TimeUnit::Millisecond, _)
                        ) =>
                        {
                            return Err(Error::new(
                                Code::FS,
                                format!(
                                    "{file}: column \"{}\" has digits below a millisecond only \
                                     beyond the sample: give it the type string, and cast it",
                                    f.name()
                                ),
                            ));
                        }
                        nanoseconds => with_microseconds(column, nanoseconds),
                    }
                }
            };
            if column.data_type() == f.data_type() {
                return Ok(column);
            }
            if column.null_count() == rows {
                return Ok(new_null_array(f.data_type(), rows));
            }
            if let Some(n) = first_wide_int(&column).filter(|_| f.data_type().is_floating()) {
                let name = f.name();
                let text = format!(
                    "{file}: column \"{name}\" is a float in another file, which would round {n}: \
                     set its type with the option type"
                );
                return Err(Error::new(Code::FS, text));
            }
            cast_with_options(
                &column,
                f.data_type(),
                &CastOptions { safe: false, ..CastOptions::default() },
            )
            .map_err(wrong)
        };
        let columns =
            self.schema.fields().iter().zip(&self.origins).map(one).collect::<Result<_>>()?;
        let options = RecordBatchOptions::new().with_row_count(Some(rows));
        RecordBatch::try_new_with_options(self.schema.clone(), columns, &options)
            .map(Some)
            .map_err(wrong)
    }
}

fn with_microseconds(column: &ArrayRef, nanoseconds: &[u32]) -> ArrayRef {
    let times = column.as_primitive::<TimestampMillisecondType>().iter();
    let rests = nanoseconds.iter().copied().chain(std::iter::repeat(0));
    let micros = times.zip(rests).map(|(ms, rest)| Some(ms? * 1000 + i64::from(rest / 1000)));
    Arc::new(micros.collect::<TimestampMicrosecondArray>())
}

fn first_wide_int(column: &ArrayRef) -> Option<i64> {
    let mut ints = column.as_primitive_opt::<Int64Type>()?.iter().flatten();
    ints.find(|n| n.unsigned_abs() > EXACT_INT_MAX)
}

#[cfg(test)]
mod tests {
    use super::*;
    use arrow_cast::pretty::pretty_format_batches;

    #[test]
    fn a_declared_date_is_not_a_timestamp() {
        let dir = tempfile::tempdir().unwrap();
        let (path, mut options) = (dir.path().join("a.csv"), ReadOptions::default());
        std::fs::write(&path, "d,t\n2024-01-31,2024-01-31\n").unwrap();
        options.set("type", "d=date, t=timestamp").unwrap();
        let table = FileSet::open_with(vec![path], &options).unwrap();
        assert_eq!(table.logical_types(), [SqlType::Date, SqlType::Timestamp]);
    }

    #[test]
    fn columns_are_known_by_their_names() {
        let dir = tempfile::tempdir().expect("a folder");
        for (name, text) in [
            ("a.csv", "id,v,t\n1,2,07\n"),
            ("b.csv", "v,id,t,more\n2.5,2,x7,1\n"),
            ("c.json", "{\"id\": 3}\n"),
        ] {
            std::fs::write(dir.path().join(name), text).expect("a file");
        }
        let paths = ["a.csv", "b.csv", "c.json"].map(|n| dir.path().join(n)).to_vec();
        let table = FileSet::open(paths, &Options::default()).expect("a table");
        let types: Vec<String> =
            table.fields().iter().map(|f| format!("{} {}", f.name, f.ty)).collect();
        assert_eq!(types, ["id int", "v float", "t string", "more int"]);
        let mut rows = Vec::new();
        for file in 0..table.files() {
            let mut part = table.read(file, &[3, 1, 2, 0]).expect("a file");
            while let Some(batch) = part.next_batch().expect("rows") {
                rows.push(batch);
            }
        }
        let shown = pretty_format_batches(&rows).expect("a text").to_string();
        let cells: Vec<String> = shown
            .lines()
            .map(|l| l.split_whitespace().collect::<String>())
            .filter(|l| l.starts_with('|'))
            .collect();
        assert_eq!(cells, ["|more|v|t|id|", "||2.0|07|1|", "|1|2.5|x7|2|", "||||3|"]);
    }
}
