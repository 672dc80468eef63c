//! One scan of a program's topic or files, as an Arrow stream that is read without the GIL.

use super::{Pairs, Run};
use crate::dropped_records::ScanReport;
use crate::exit;
use crate::wait::{ForkGuard, lock};
use arrow_array::ffi_stream::FFI_ArrowArrayStream;
use arrow_array::{RecordBatch, RecordBatchReader};
use arrow_schema::{ArrowError, SchemaRef};
use pyo3::exceptions::PyValueError;
use pyo3::prelude::*;
use pyo3::types::PyCapsule;
use std::sync::{Arc, Mutex};
use std::time::Duration;
use wellhead_base::{Code, Error, Result};
use wellhead_query::Program;
use wellhead_query::cache::ScanCache;
use wellhead_query::input::{FileReader, Input, InputSource, TopicReader, TopicScan, split};
use wellhead_query::scan::{Cluster, Topic};

pub struct ScanSpec {
    pub program: Arc<Program>,
    pub run: Arc<Run>,
    pub index: usize,
    pub columns: Vec<usize>,
    pub batch_rows: usize,
    pub client: Pairs,
    pub timeout: Duration,
    pub cache: Option<bool>,
    /// Overrides the declaration.
    pub strict: bool,
    /// The report of the table that the user passed.
    pub report: Py<ScanReport>,
}

#[pyclass(name = "_Scan", module = "wellhead._wellhead", frozen)]
pub struct SqlScan {
    spec: Arc<ScanSpec>,
    progress: Arc<Mutex<f64>>,
}

impl SqlScan {
    pub fn new(spec: ScanSpec) -> SqlScan {
        SqlScan { spec: Arc::new(spec), progress: Arc::default() }
    }
}

#[pymethods]
impl SqlScan {
    /// The fraction that has been read.
    fn progress(&self) -> f64 {
        *lock(&self.progress)
    }

    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Py<PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        let _ = requested_schema; // The interface allows ignoring it.
        let schema = self.spec.input().schema.project(&self.spec.columns);
        let batches = Batches {
            spec: self.spec.clone(),
            progress: self.progress.clone(),
            schema: Arc::new(schema.map_err(|e| PyValueError::new_err(e.to_string()))?),
            reader: ForkGuard::new(Mutex::new(Reader::New)),
            parts: Box::new(std::iter::empty()),
        };
        let stream = FFI_ArrowArrayStream::new(Box::new(batches));
        PyCapsule::new_with_value(py, stream, c"arrow_array_stream")
    }
}

enum Reader {
    New,
    Topic(TopicReader),
    Files(Box<FileReader>),
    Ended,
}

impl ScanSpec {
    fn input(&self) -> &Input {
        &self.program.inputs[self.index]
    }

    fn open(&self) -> Result<Reader> {
        let (columns, warnings) = (self.columns.clone(), self.run.warnings.for_scan());
        Ok(match &self.input().source {
            InputSource::Topic(scan) => {
                let mut topic = Topic::clone(&scan.topic);
                topic.source.strict |= self.strict;
                let scan = TopicScan { topic: Arc::new(topic), ..scan.clone() };
                let cluster = Cluster::new(&self.client, self.timeout)?;
                let cache = ScanCache::detect(self.cache, &self.client)?;
                let Program { in_order, memory, .. } = *self.program;
                Reader::Topic(scan.open(
                    &cluster,
                    cache.as_ref(),
                    &columns,
                    in_order,
                    memory,
                    warnings,
                )?)
            }
            InputSource::Files(files) => Reader::Files(
                FileReader::new(files.clone(), 0..files.files(), columns, warnings).into(),
            ),
            InputSource::Parquet(_) | InputSource::Frame => Reader::Ended,
        })
    }

    fn topic(&self) -> Option<&str> {
        let InputSource::Topic(scan) = &self.input().source else { return None };
        Some(&scan.topic.source.topic)
    }

    fn log_warnings(&self) {
        let mut lines = self.run.warnings.notes();
        lines.extend(self.run.warnings.input_check().warnings());
        if self.report.get().log_warnings {
            let dropped = self.run.dropped_records(self.topic());
            lines.extend(dropped.entries().iter().map(ToString::to_string));
        }
        lines.iter().for_each(|line| self.run.log_once(line));
    }
}

struct Batches {
    spec: Arc<ScanSpec>,
    progress: Arc<Mutex<f64>>,
    schema: SchemaRef,
    reader: ForkGuard<Mutex<Reader>>,
    /// What remains of the last decoded batch.
    parts: Box<dyn Iterator<Item = Result<RecordBatch>> + Send>,
}

impl Batches {
    fn decode(&self) -> Result<Option<RecordBatch>> {
        let mut reader = lock(self.reader.get());
        if let Reader::New = *reader {
            *reader = self.spec.open()?;
        }
        let cancellation = &self.spec.program.cancellation;
        let keep_waiting = || !exit::is_finalizing() && !cancellation.is_cancelled();
        let (batch, progress) = match &mut *reader {
            Reader::Topic(topic) => (topic.next(&keep_waiting)?, topic.progress()),
            Reader::Files(files) => (files.next_batch()?, files.progress()),
            Reader::New | Reader::Ended => (None, 1.0),
        };
        cancellation.check()?;
        if exit::is_finalizing() {
            return Err(Error::new(Code::DESTROY, "the interpreter is shutting down"));
        }
        *lock(&self.progress) = progress;
        // After a LIMIT, DataFusion may return its result before it drops the scan.
        self.spec.report.get().update(self.spec.run.dropped_records(self.spec.topic()));
        Ok(batch)
    }

    fn next_part(&mut self) -> Result<Option<RecordBatch>> {
        loop {
            if let Some(part) = self.parts.next() {
                return part.map(Some);
            }
            let Some(batch) = self.decode()? else {
                self.end();
                return Ok(None);
            };
            self.parts = Box::new(split(batch, self.schema.clone(), self.spec.batch_rows));
        }
    }

    fn end(&self) {
        if self.reader.in_owning_process() {
            *lock(self.reader.get()) = Reader::Ended;
            self.spec.log_warnings();
        }
    }
}

impl Iterator for Batches {
    type Item = Result<RecordBatch, ArrowError>;

    fn next(&mut self) -> Option<Self::Item> {
        let next = self.next_part().transpose()?;
        Some(next.map_err(|e| ArrowError::ExternalError(self.spec.run.fail(&e).message().into())))
    }
}

impl RecordBatchReader for Batches {
    fn schema(&self) -> SchemaRef {
        self.schema.clone()
    }
}

impl Drop for Batches {
    fn drop(&mut self) {
        self.end();
    }
}
