//! The tables that a query names, and the scans of them that an executor registers.

mod files;
mod parquet;
mod topic;

pub use files::FileReader;
pub use parquet::file_url;
pub use topic::TopicScan;

use crate::scan::{EXTENSION, JSON, Topic, normal};
use crate::warnings::QueryWarnings;
use arrow_array::{RecordBatch, RecordBatchOptions, UInt32Array};
use arrow_schema::TimeUnit::{Microsecond, Nanosecond};
use arrow_schema::{DataType, Field as ArrowField, Schema, SchemaRef};
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_base::Result;
use wellhead_expr::Field;
use wellhead_expr::chunk::kernel;
use wellhead_files::{FileSet, HivePartitioning, ReadOptions};
use wellhead_sql::plan::TableOptions;
use wellhead_sql::{Relation, RelationKind, SqlType};
use wellhead_streams_plan::{Source, SourceKind};

/// One scan in a program.
#[derive(Clone, Debug)]
pub struct Input {
    /// The name under which the executor registers it.
    pub table: String,
    /// The name in the query or the catalog.
    pub name: String,
    pub schema: SchemaRef,
    pub source: InputSource,
}

#[derive(Clone, Debug)]
pub enum InputSource {
    Topic(TopicScan),
    Files(Arc<FileSet>),
    /// DataFusion reads these itself, and prunes their columns and row groups.
    Parquet(Vec<PathBuf>),
}

/// What a name in FROM stands for.
#[derive(Clone)]
pub struct Table {
    pub(crate) columns: Vec<(String, SqlType)>,
    /// It has a topic's metadata too, but not the columns of `partitioning`.
    pub(crate) schema: SchemaRef,
    pub(crate) source: InputSource,
    pub(crate) partitioning: Option<Arc<HivePartitioning>>,
    pub(crate) row_bytes: usize,
}

impl Table {
    fn new(columns: Vec<(String, SqlType)>, schema: SchemaRef, source: InputSource) -> Table {
        Table { columns, schema, source, partitioning: None, row_bytes: 0 }
    }

    /// `columns` are those of `*`.
    pub fn topic(source: Source, columns: Vec<(String, SqlType)>) -> Table {
        let topic = Arc::new(Topic::new(source));
        Table::new(columns, plain_schema(topic.fields()), InputSource::Topic(TopicScan::all(topic)))
    }

    /// Reads a topic's table as of this time, if there is one.
    pub fn as_of(mut self, time_ms: Option<i64>) -> Table {
        if let (InputSource::Topic(scan), Some(_)) = (&mut self.source, time_ms) {
            Arc::make_mut(&mut scan.topic).selection.as_of_ms = time_ms;
        }
        self
    }

    /// A file, or those of a pattern. Ambiguities become warnings.
    pub(crate) fn open(
        name: &str,
        given: &TableOptions,
        is_in_utc: bool,
        warnings: &QueryWarnings,
    ) -> Result<Table> {
        let (paths, mut options) = (wellhead_files::paths(name)?, ReadOptions::default());
        for (option, value) in given {
            options.set(option, value)?;
        }
        if !is_in_utc {
            options.refuse_local_times();
        }
        // DataFusion's Parquet reader cannot apply the option `type`.
        if options.base.types.is_empty() && paths.iter().all(|path| parquet::is_parquet(path)) {
            parquet::table(paths)
        } else {
            files::table(paths, &options, warnings)
        }
    }

    /// Gives a file's columns with microseconds PostgreSQL's types.
    pub(crate) fn with_microseconds(mut self) -> Table {
        for ((_, ty), field) in self.columns.iter_mut().zip(self.schema.fields()) {
            match field.data_type() {
                DataType::Timestamp(Microsecond | Nanosecond, _) => *ty = SqlType::PgTimestampTz,
                DataType::Duration(Microsecond | Nanosecond) => *ty = SqlType::PgInterval,
                _ => {}
            }
        }
        self
    }

    pub(crate) fn relation(&self, name: &str) -> Relation {
        let (mut kind, mut key_len) = (RelationKind::External, 0);
        if let InputSource::Topic(scan) = &self.source {
            let Source { kind: source_kind, key, .. } = &scan.topic.source;
            let is_stream = *source_kind == SourceKind::Stream;
            kind = if is_stream { RelationKind::Stream } else { RelationKind::Table };
            let is_whole = key.iter().map(|f| &f.name).eq(self.names().take(key.len()));
            key_len = if is_whole { key.len() } else { 0 };
        }
        let zoned = self.schema.fields().iter().filter(|field| {
            matches!(self.source, InputSource::Parquet(_))
                && matches!(field.data_type(), DataType::Timestamp(_, Some(_)))
        });
        let (name, columns) = (name.to_owned(), self.columns.clone());
        let instants = zoned.map(|field| field.name().clone()).collect();
        Relation { name, kind, columns, key_len, instants, listed: None, definition: None }
    }

    pub(crate) fn names(&self) -> impl Iterator<Item = &String> {
        self.columns.iter().map(|(name, _)| name)
    }
}

/// The nearest SQL type of an Arrow type.
pub(crate) fn sql_type(arrow: &DataType) -> SqlType {
    let known = match arrow {
        DataType::Null => Some(SqlType::Null),
        DataType::FixedSizeList(of, _) => SqlType::of_arrow(&DataType::List(of.clone())),
        _ => SqlType::of_arrow(arrow),
    };
    known.unwrap_or_else(|| SqlType::Opaque(arrow.clone()))
}

fn column_type(field: &ArrowField, beyond_int: &[String]) -> SqlType {
    if field.metadata().get(EXTENSION).is_some_and(|extension| extension == JSON) {
        SqlType::Json
    } else if *field.data_type() == DataType::UInt64 && beyond_int.contains(field.name()) {
        SqlType::Decimal { precision: 20, scale: 0 }
    } else {
        sql_type(field.data_type())
    }
}

/// JSON is not marked, because the bound plan has the types.
fn plain_schema(fields: &[Field]) -> SchemaRef {
    let fields = fields.iter().map(|f| ArrowField::new(&f.name, f.ty.arrow(), true));
    Arc::new(Schema::new(fields.collect::<Vec<_>>()))
}

/// The first columns of a decoded batch under the projected schema of its input, with canonical
/// zeros and NaNs. A batch that is well above `batch_rows` is split. The parts are copies, because
/// DataFusion's memory pool would charge every slice for the whole batch.
pub fn split(
    batch: RecordBatch,
    schema: SchemaRef,
    batch_rows: usize,
) -> impl Iterator<Item = Result<RecordBatch>> {
    let (rows, width) = (batch.num_rows(), schema.fields().len());
    let step = if rows <= 2 * batch_rows || width == 0 { rows } else { batch_rows };
    (0..rows).step_by(step.max(1)).map(move |start| {
        let (mut columns, end) = (batch.columns()[..width].to_vec(), rows.min(start + step));
        if step < rows {
            let indices = UInt32Array::from_iter_values(start as u32..end as u32);
            columns = arrow_select::take::take_arrays(&columns, &indices, None).map_err(kernel)?;
        }
        let options = RecordBatchOptions::new().with_row_count(Some(end - start));
        let columns = columns.iter().map(normal).collect();
        RecordBatch::try_new_with_options(schema.clone(), columns, &options).map_err(kernel)
    })
}
