//! Sizes DataFusion's batches in bytes. It counts rows, so each source reports the width of its
//! rows during planning, and the widest decides the batch size.

use crate::errors::external;
use datafusion::arrow::array::RecordBatch;
use datafusion::arrow::datatypes::SchemaRef;
use datafusion::common::Result;
use datafusion::prelude::SessionConfig;
use std::sync::Arc;
use std::sync::atomic::{AtomicUsize, Ordering::Relaxed};

/// The estimated bytes per row of a query's widest source; an extension of its session.
#[derive(Debug, Default)]
pub struct RowWidth(AtomicUsize);

impl RowWidth {
    pub fn of(config: &SessionConfig) -> Arc<RowWidth> {
        config.get_extension().unwrap_or_default()
    }
    pub fn report(&self, row_bytes: usize) {
        self.0.fetch_max(row_bytes, Relaxed);
    }
    pub fn bytes(&self) -> usize {
        self.0.load(Relaxed)
    }
}

/// Splits a decoded batch to the batch size of the session.
pub fn split(
    batch: RecordBatch,
    schema: SchemaRef,
    batch_rows: usize,
) -> impl Iterator<Item = Result<RecordBatch>> {
    wellhead_query::input::split(batch, schema, batch_rows).map(|part| part.map_err(external))
}
