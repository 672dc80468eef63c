//! Files as DataFusion tables.

use crate::batches::split;
use crate::errors::external;
use async_trait::async_trait;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::catalog::{Session, TableProvider};
use datafusion::common::Result;
use datafusion::datasource::file_format::options::ReadOptions;
use datafusion::datasource::listing::{ListingTable, ListingTableConfig, ListingTableUrl};
use datafusion::execution::{SendableRecordBatchStream, TaskContext};
use datafusion::logical_expr::{Expr, TableType};
use datafusion::physical_plan::ExecutionPlan;
use datafusion::physical_plan::stream::RecordBatchReceiverStreamBuilder;
use datafusion::physical_plan::streaming::{PartitionStream, StreamingTableExec};
use datafusion::prelude::{ParquetReadOptions, SessionContext};
use std::ops::Range;
use std::path::PathBuf;
use std::sync::Arc;
use wellhead_files::FileSet;
use wellhead_query::input::{FileReader, file_url};
use wellhead_query::warnings::QueryWarnings;

/// Other files in their directories are not read.
pub fn parquet_table(
    context: &SessionContext,
    paths: &[PathBuf],
    schema: SchemaRef,
) -> Result<ListingTable> {
    let options = ParquetReadOptions::default()
        .to_listing_options(&context.copied_config(), context.copied_table_options())
        .with_file_extension("");
    let urls = paths.iter().map(|path| ListingTableUrl::parse(file_url(path)));
    let config = ListingTableConfig::new_with_multi_paths(urls.collect::<Result<_>>()?);
    ListingTable::try_new(config.with_listing_options(options).with_schema(schema))
}

/// The files that `wellhead-files` reads.
#[derive(Debug)]
pub struct FileTable {
    pub files: Arc<FileSet>,
    pub schema: SchemaRef,
    pub warnings: QueryWarnings,
}

#[async_trait]
impl TableProvider for FileTable {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
    fn table_type(&self) -> TableType {
        TableType::Base
    }
    async fn scan(
        &self,
        s: &dyn Session,
        projection: Option<&[usize]>,
        _: &[Expr],
        limit: Option<usize>,
    ) -> Result<Arc<dyn ExecutionPlan>> {
        let columns: Vec<usize> =
            projection.map_or_else(|| (0..self.schema.fields().len()).collect(), <[usize]>::to_vec);
        let schema = Arc::new(self.schema.project(&columns)?);

        // A reader keeps the beginning of its file: no more of them at a time than there are
        // threads.
        let each = self.files.files().div_ceil(s.config().target_partitions().max(1)).max(1);
        let warnings = self.warnings.for_scan();
        let lane = |from: usize| -> Arc<dyn PartitionStream> {
            let part = from..(from + each).min(self.files.files());
            Arc::new(FilePartition {
                files: self.files.clone(),
                part,
                columns: columns.clone(),
                schema: schema.clone(),
                warnings: warnings.clone(),
            })
        };
        let lanes = (0..self.files.files()).step_by(each).map(lane).collect();
        Ok(Arc::new(StreamingTableExec::try_new(schema.clone(), lanes, None, None, false, limit)?))
    }
}

/// Files that are read one after the other.
#[derive(Debug)]
struct FilePartition {
    files: Arc<FileSet>,
    part: Range<usize>,
    columns: Vec<usize>,
    schema: SchemaRef,
    warnings: QueryWarnings,
}
impl PartitionStream for FilePartition {
    fn schema(&self) -> &SchemaRef {
        &self.schema
    }
    fn execute(&self, ctx: Arc<TaskContext>) -> SendableRecordBatchStream {
        let batch_rows = ctx.session_config().batch_size();
        let mut stream = RecordBatchReceiverStreamBuilder::new(self.schema.clone(), 2);
        let (tx, schema, files) = (stream.tx(), self.schema.clone(), self.files.clone());
        let mut reader =
            FileReader::new(files, self.part.clone(), self.columns.clone(), self.warnings.clone());
        stream.spawn_blocking(move || {
            while let Some(batch) = reader.next_batch().map_err(external)? {
                if split(batch, schema.clone(), batch_rows)
                    .any(|part| tx.blocking_send(part).is_err())
                {
                    break;
                }
            }
            Ok(())
        });
        stream.build()
    }
}
