//! `Batch`: consumed records in columnar form. It references the fetched record sets and builds
//! columns on demand in `__arrow_c_stream__`. Exported columns outlive the batch and the consumer.

use crate::arrow::{self, RecordRange};
use crate::handle::ConsumerHandle;
use crate::message::Message;
use crate::{errors, types, wait};
use pyo3::exceptions::{PyIndexError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyCapsule, PyList, PySlice, PyType};
use std::sync::Arc;
use wellhead::{RecordSet, TopicPartitionOffset};

/// Records from one or more partitions, in the order they were read. Any Arrow consumer can read a
/// batch: `pyarrow.table(batch)`, `polars.DataFrame(batch)` or DuckDB.
#[pyclass(module = "wellhead", frozen)]
pub struct Batch {
    parts: Vec<RecordRange>,
    rows: usize,
    /// The consumer that commits this batch; `None` after unpickling.
    handle: Option<Arc<ConsumerHandle>>,
}

impl Batch {
    pub fn new(parts: Vec<RecordRange>, handle: Option<Arc<ConsumerHandle>>) -> Self {
        Self { rows: parts.iter().map(|p| p.to - p.from).sum(), parts, handle }
    }
    fn slice(&self, from: usize, to: usize) -> Self {
        let (mut parts, mut at) = (Vec::new(), 0);
        for p in &self.parts {
            let n = p.to - p.from;
            let (first, end) = (from.clamp(at, at + n) - at, to.clamp(at, at + n) - at);
            if first < end {
                parts.push(RecordRange {
                    set: p.set.clone(),
                    from: p.from + first,
                    to: p.from + end,
                });
            }
            at += n;
        }
        Self::new(parts, self.handle.clone())
    }
    /// The offset after the last record of each partition.
    fn next_offsets(&self) -> Vec<TopicPartitionOffset> {
        let mut out: Vec<TopicPartitionOffset> = Vec::new();
        for part in &self.parts {
            let Some(last) = part.to.checked_sub(1).and_then(|i| part.set.get(i)) else { continue };
            let at = out
                .iter()
                .position(|t| t.topic == part.set.topic && t.partition == part.set.partition)
                .unwrap_or_else(|| {
                    out.push(TopicPartitionOffset::new(
                        part.set.topic.clone(),
                        part.set.partition,
                        0,
                    ));
                    out.len() - 1
                });
            out[at].offset = last.offset + 1;
            out[at].leader_epoch = part.set.leader_epoch;
        }
        out
    }
}

type PickledRange<'py> = (String, i32, Bound<'py, PyBytes>);

/// The argument of `batch[...]`.
#[derive(FromPyObject)]
enum BatchIndex<'py> {
    #[pyo3(annotation = "int")]
    One(isize),
    #[pyo3(annotation = "slice")]
    Slice(Bound<'py, PySlice>),
}

#[pymethods]
impl Batch {
    /// Rebuilds a pickled batch from (topic, partition, Kafka record batches) tuples.
    #[new]
    fn unpickled(parts: Vec<(String, i32, Vec<u8>)>) -> PyResult<Self> {
        let mut out = Vec::new();
        for (topic, partition, batches) in parts {
            let sets = RecordSet::from_batches(topic, partition, batches.into())
                .map_err(|e| errors::raise(&e))?;
            out.extend(sets.into_iter().map(|set| RecordRange {
                from: 0,
                to: set.len(),
                set: Arc::new(set),
            }));
        }
        Ok(Self::new(out, None))
    }
    /// Supports pickling. An unpickled batch cannot commit.
    fn __reduce__<'py>(
        slf: &Bound<'py, Self>,
    ) -> PyResult<(Bound<'py, PyType>, (Vec<PickledRange<'py>>,))> {
        let pack = |p: &RecordRange| {
            let batches = p.set.slice(p.from..p.to).to_batches().map_err(|e| errors::raise(&e))?;
            Ok((p.set.topic.to_string(), p.set.partition, PyBytes::new(slf.py(), &batches)))
        };
        Ok((slf.get_type(), (slf.get().parts.iter().map(pack).collect::<PyResult<_>>()?,)))
    }
    /// The number of records.
    fn __len__(&self) -> usize {
        self.rows
    }
    /// The number of rows, one per record.
    #[getter]
    fn num_rows(&self) -> usize {
        self.rows
    }
    /// The record at `index` as a Message (negative counts from the end), or the records of a slice
    /// as a Batch.
    fn __getitem__<'py>(
        &self,
        py: Python<'py>,
        index: BatchIndex<'py>,
    ) -> PyResult<Bound<'py, PyAny>> {
        let index = match index {
            BatchIndex::One(i) => i,
            BatchIndex::Slice(slice) => {
                let s = slice.indices(self.rows as isize)?;
                if s.step != 1 {
                    return Err(PyValueError::new_err(
                        "a batch slice cannot have a step: use batch[a:b], or slice \
                         batch.messages()",
                    ));
                }
                return Ok(Bound::new(
                    py,
                    self.slice(s.start as usize, s.stop.max(s.start) as usize),
                )?
                .into_any());
            }
        };
        let mut i = if index < 0 { index + self.rows as isize } else { index };
        for part in &self.parts {
            let n = (part.to - part.from) as isize;
            if (0..n).contains(&i) {
                return Ok(Bound::new(
                    py,
                    Message::fetched(part.set.clone(), part.from + i as usize),
                )?
                .into_any());
            }
            i -= n;
        }
        Err(PyIndexError::new_err("batch index out of range"))
    }
    /// The records as a list of Message.
    fn messages<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        let all: Vec<Message> = self
            .parts
            .iter()
            .flat_map(|p| (p.from..p.to).map(|i| Message::fetched(p.set.clone(), i)))
            .collect();
        PyList::new(py, all)
    }
    /// The offsets to commit after these records are processed, one per partition.
    #[pyo3(name = "next_offsets")]
    fn next_offsets_py<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyList>> {
        types::list(py, &self.next_offsets())
    }
    /// Commits the offsets after these records. Unless `asynchronous` is set, waits for the result
    /// and raises if the commit fails for any partition.
    #[pyo3(
        signature = (asynchronous = false, timeout = -1.0),
        text_signature = "($self, asynchronous=False, timeout=-1.0)"
    )]
    fn commit<'py>(
        &self,
        py: Python<'py>,
        asynchronous: bool,
        timeout: f64,
    ) -> PyResult<Option<Bound<'py, PyList>>> {
        let Some(handle) = &self.handle else {
            return Err(errors::closed(
                "this batch was unpickled and has no consumer: commit batch.next_offsets() on \
                 the consumer that read it",
            ));
        };
        let engine = handle.engine()?.clone();
        let offsets = self.next_offsets();
        if asynchronous {
            wait::run_result(py, "Commit failed", move || engine.commit_async(Some(&offsets)))?;
            return Ok(None);
        }
        let timeout = wait::seconds(Some(timeout));
        let done = wait::run_result(py, "Commit failed", move || {
            engine.commit_all(Some(&offsets), timeout)
        })?;
        Ok(Some(types::list(py, &done)?))
    }
    /// The schema as an Arrow C capsule.
    fn __arrow_c_schema__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyCapsule>> {
        arrow::schema_capsule(py)
    }
    /// The records as an Arrow C stream capsule: topic, partition, offset, timestamp (milliseconds,
    /// UTC), key, value, headers. Bytes are copied once, into the columns.
    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Bound<'py, PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        let _ = requested_schema; // The interface allows ignoring it; the consumer casts.
        arrow::stream_capsule(py, &self.parts)
    }
    fn __repr__(&self) -> String {
        let ends: Vec<String> = self
            .next_offsets()
            .iter()
            .map(|t| format!("{} [{}] up to {}", t.topic, t.partition, t.offset - 1))
            .collect();
        format!("<Batch of {} records: {}>", self.rows, ends.join(", "))
    }
}
