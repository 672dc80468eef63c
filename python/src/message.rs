//! `Message`: a record in Python. A consumed message is an index into a shared batch, and copies
//! fields on access. Delivery reports and user-built messages hold Python objects.
//!
//! A retained message keeps its whole fetched batch in memory.

use crate::errors;
use pyo3::basic::CompareOp;
use pyo3::exceptions::PyTypeError;
use pyo3::prelude::*;
use pyo3::types::{
    PyByteArray, PyBytes, PyDict, PyList, PyMapping, PyMemoryView, PyString, PyTuple, PyType,
};
use std::sync::Arc;
use wellhead::{OFFSET_INVALID, RecordRef, RecordSet, TopicPartitionOffset};
use wellhead_base::log_context::LogContext;

/// The fields of a message that is not backed by a batch.
#[derive(Default)]
pub struct OwnedFields {
    /// A string, unless a program put something else there.
    pub topic: Option<Py<PyAny>>,
    pub partition: Option<i32>,
    pub offset: Option<i64>,
    pub key: Option<Py<PyAny>>,
    pub value: Option<Py<PyAny>>,
    pub headers: Option<Py<PyAny>>,
    /// A KafkaError, unless a program put something else there.
    pub error: Option<Py<PyAny>>,
    pub timestamp: (i32, i64),
    pub latency: Option<f64>,
    pub leader_epoch: Option<i32>,
    pub delivery_count: Option<i16>,
}

/// Identifies one delivery of records to a share consumer.
pub struct ShareDelivery {
    pub consumer: LogContext,
    pub batch_id: u64,
    pub count: i16,
    /// Set if a worker pool runs the record.
    pub job: Option<wellhead::Job>,
}

enum MessageBody {
    Fetched { set: Arc<RecordSet>, index: u32 },
    Owned(Box<OwnedFields>),
}

/// A record or an error. Check `error()` first.
#[pyclass(module = "wellhead", subclass)]
pub struct Message {
    body: MessageBody,
    pub delivery: Option<Arc<ShareDelivery>>,
}

impl Message {
    pub fn fetched(set: Arc<RecordSet>, index: usize) -> Self {
        Self { body: MessageBody::Fetched { set, index: index as u32 }, delivery: None }
    }
    pub fn from_fields(own: OwnedFields) -> Self {
        Self { body: MessageBody::Owned(Box::new(own)), delivery: None }
    }
    pub fn job(&self) -> Option<&wellhead::Job> {
        self.delivery.as_ref()?.job.as_ref()
    }
    fn record(set: &RecordSet, index: u32) -> PyResult<RecordRef<'_>> {
        set.get(index as usize)
            .ok_or_else(|| errors::closed("this message's batch does not hold it any more"))
    }
    /// Copies a fetched message's fields so that they can be replaced.
    fn owned(&mut self, py: Python<'_>) -> PyResult<&mut OwnedFields> {
        if let MessageBody::Fetched { set, index } = &self.body {
            let r = Self::record(set, *index)?;
            let own = OwnedFields {
                topic: Some(PyString::new(py, &set.topic).into_any().unbind()),
                partition: Some(set.partition),
                offset: Some(r.offset),
                key: r.key.map(|b| PyBytes::new(py, b).into_any().unbind()),
                value: r.value.map(|b| PyBytes::new(py, b).into_any().unbind()),
                headers: header_list(py, &r)?.map(|l| l.into_any().unbind()),
                error: None,
                timestamp: (r.timestamp_type as i32, r.timestamp),
                latency: None,
                leader_epoch: (set.leader_epoch >= 0).then_some(set.leader_epoch),
                delivery_count: self.delivery_count(),
            };
            self.body = MessageBody::Owned(Box::new(own));
        }
        match &mut self.body {
            MessageBody::Owned(own) => Ok(own),
            MessageBody::Fetched { .. } => unreachable!("replaced above"),
        }
    }
    /// The offset to commit in order to resume after this record.
    pub fn commit_offset(&self, py: Python<'_>) -> PyResult<Result<TopicPartitionOffset, String>> {
        match &self.body {
            MessageBody::Fetched { set, index } => {
                let mut t = TopicPartitionOffset::new(
                    set.topic.clone(),
                    set.partition,
                    Self::record(set, *index)?.offset + 1,
                );
                t.leader_epoch = set.leader_epoch;
                Ok(Ok(t))
            }
            MessageBody::Owned(o) => {
                if let Some(e) = &o.error {
                    return Ok(Err(errors::text(e.bind(py))?));
                }
                let Some(topic) = o.topic.as_ref().and_then(|t| t.bind(py).cast::<PyString>().ok())
                else {
                    return Ok(Err("it has no topic".into()));
                };
                // `commit` and `store_offsets` decide how to treat a message without an offset.
                let next = o.offset.map_or(OFFSET_INVALID, |offset| offset + 1);
                let mut t =
                    TopicPartitionOffset::new(&*topic.to_cow()?, o.partition.unwrap_or(-1), next);
                t.leader_epoch = o.leader_epoch.unwrap_or(-1);
                Ok(Ok(t))
            }
        }
    }
    /// The fields that make two messages equal and that pickling keeps, in the constructor's order.
    fn fields<'py>(&self, py: Python<'py>) -> PyResult<Fields<'py>> {
        Ok((
            self.topic(py),
            self.partition().unwrap_or(-1),
            self.offset()?.unwrap_or(OFFSET_INVALID),
            self.key(py)?,
            self.value(py)?,
            self.headers(py)?,
            self.error(py),
            self.timestamp()?,
            self.latency().unwrap_or(-1.0),
            self.leader_epoch().unwrap_or(-1),
            self.delivery_count().unwrap_or(-1),
        ))
    }
}

const _: () = assert!(OFFSET_INVALID == -1001); // as the signature of `__init__` says

type Object<'py> = Option<Bound<'py, PyAny>>;
type Fields<'py> = (
    Object<'py>,
    i32,
    i64,
    Object<'py>,
    Object<'py>,
    Object<'py>,
    Object<'py>,
    (i32, i64),
    f64,
    i32,
    i16,
);

fn header_list<'py>(py: Python<'py>, r: &RecordRef<'_>) -> PyResult<Option<Bound<'py, PyList>>> {
    if r.header_count() == 0 {
        return Ok(None);
    }
    let out = PyList::empty(py);
    for (name, value) in r.headers() {
        out.append((name, value.map(|v| PyBytes::new(py, v))))?;
    }
    Ok(Some(out))
}

#[pymethods]
impl Message {
    /// Accepts any arguments so that subclasses work; `__init__` parses them.
    #[new]
    #[pyo3(signature = (*_args, **_kwargs))]
    fn new(_args: &Bound<'_, PyTuple>, _kwargs: Option<&Bound<'_, PyDict>>) -> Self {
        Self::from_fields(OwnedFields::default())
    }
    /// A negative number, or a delivery count of 0, means that the field is not set.
    #[pyo3(
        signature = (
            topic = None, partition = -1, offset = -1001, key = None, value = None, headers = None,
            error = None, timestamp = None, latency = -1.0, leader_epoch = -1, delivery_count = -1
        )
    )]
    #[allow(clippy::too_many_arguments)]
    fn __init__(
        &mut self,
        topic: Option<Py<PyAny>>,
        partition: Option<i32>,
        offset: Option<i64>,
        key: Option<Py<PyAny>>,
        value: Option<Py<PyAny>>,
        headers: Option<Py<PyAny>>,
        error: Option<Py<PyAny>>,
        timestamp: Option<(i32, i64)>,
        latency: Option<f64>,
        leader_epoch: Option<i32>,
        delivery_count: Option<i16>,
    ) {
        self.body = MessageBody::Owned(Box::new(OwnedFields {
            topic,
            partition: partition.filter(|p| *p >= 0),
            offset: offset.filter(|o| *o >= 0),
            key,
            value,
            headers,
            error,
            timestamp: timestamp.unwrap_or_default(),
            latency: latency.filter(|l| *l >= 0.0),
            leader_epoch: leader_epoch.filter(|e| *e >= 0),
            delivery_count: delivery_count.filter(|n| *n > 0),
        }));
    }
    /// The topic name.
    fn topic<'py>(&self, py: Python<'py>) -> Option<Bound<'py, PyAny>> {
        match &self.body {
            MessageBody::Fetched { set, .. } => Some(PyString::new(py, &set.topic).into_any()),
            MessageBody::Owned(o) => o.topic.as_ref().map(|t| t.bind(py).clone()),
        }
    }
    /// The partition, or None if it is unknown.
    fn partition(&self) -> Option<i32> {
        match &self.body {
            MessageBody::Fetched { set, .. } => Some(set.partition),
            MessageBody::Owned(o) => o.partition,
        }
    }
    /// The offset, or None if it is unknown.
    pub fn offset(&self) -> PyResult<Option<i64>> {
        match &self.body {
            MessageBody::Fetched { set, index } => Ok(Some(Self::record(set, *index)?.offset)),
            MessageBody::Owned(o) => Ok(o.offset),
        }
    }
    /// The key, or None.
    fn key<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        match &self.body {
            MessageBody::Fetched { set, index } => {
                Ok(Self::record(set, *index)?.key.map(|b| PyBytes::new(py, b).into_any()))
            }
            MessageBody::Owned(o) => Ok(o.key.as_ref().map(|k| k.bind(py).clone())),
        }
    }
    /// The value, or None for a tombstone.
    fn value<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        match &self.body {
            MessageBody::Fetched { set, index } => {
                Ok(Self::record(set, *index)?.value.map(|b| PyBytes::new(py, b).into_any()))
            }
            MessageBody::Owned(o) => Ok(o.value.as_ref().map(|v| v.bind(py).clone())),
        }
    }
    /// The value parsed as JSON, such as the dict of `JobQueue.put()`. None for a tombstone.
    fn json<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.value(py)?.map(|value| py.import("json")?.call_method1("loads", (value,))).transpose()
    }
    /// As `key()`; a deserializing consumer's messages hold the deserialized object.
    fn deserialized_key<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.key(py)
    }
    /// As `value()`; a deserializing consumer's messages hold the deserialized object.
    fn deserialized_value<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        self.value(py)
    }
    /// A list of (name, value), in order, or None.
    fn headers<'py>(&self, py: Python<'py>) -> PyResult<Option<Bound<'py, PyAny>>> {
        match &self.body {
            MessageBody::Fetched { set, index } => {
                Ok(header_list(py, &Self::record(set, *index)?)?.map(Bound::into_any))
            }
            MessageBody::Owned(o) => Ok(o.headers.as_ref().map(|h| h.bind(py).clone())),
        }
    }
    /// The `KafkaError` that this message reports, or None.
    pub fn error<'py>(&self, py: Python<'py>) -> Option<Bound<'py, PyAny>> {
        match &self.body {
            MessageBody::Fetched { .. } => None,
            MessageBody::Owned(o) => o.error.as_ref().map(|e| e.bind(py).clone()),
        }
    }
    /// (type, milliseconds since the Unix epoch); the type is one of TIMESTAMP_*.
    fn timestamp(&self) -> PyResult<(i32, i64)> {
        match &self.body {
            MessageBody::Fetched { set, index } => {
                let r = Self::record(set, *index)?;
                Ok((r.timestamp_type as i32, r.timestamp))
            }
            MessageBody::Owned(o) => Ok(o.timestamp),
        }
    }
    /// In a delivery report: seconds from produce() to the report.
    fn latency(&self) -> Option<f64> {
        match &self.body {
            MessageBody::Fetched { .. } => None,
            MessageBody::Owned(o) => o.latency,
        }
    }
    /// The leader epoch of the record's batch, or None.
    fn leader_epoch(&self) -> Option<i32> {
        match &self.body {
            MessageBody::Fetched { set, .. } => (set.leader_epoch >= 0).then_some(set.leader_epoch),
            MessageBody::Owned(o) => o.leader_epoch,
        }
    }
    /// The number of this delivery attempt in a share group, or None.
    fn delivery_count(&self) -> Option<i16> {
        match &self.body {
            MessageBody::Fetched { .. } => self.delivery.as_ref().map(|d| d.count),
            MessageBody::Owned(o) => o.delivery_count,
        }
    }
    /// In a worker pool: whether the handler should stop, because its job has timed out or lost its
    /// lock. Once this has returned True, the job is not accepted.
    fn cancelled(&self) -> bool {
        self.job().is_some_and(wellhead::Job::is_cancelled)
    }
    /// Replaces the topic of this object.
    fn set_topic(&mut self, py: Python<'_>, topic: Py<PyAny>) -> PyResult<()> {
        self.owned(py)?.topic = not_none(py, topic);
        Ok(())
    }
    /// Replaces the headers of this object.
    fn set_headers(&mut self, py: Python<'_>, headers: Py<PyAny>) -> PyResult<()> {
        self.owned(py)?.headers = not_none(py, headers);
        Ok(())
    }
    /// Replaces the key of this object.
    fn set_key(&mut self, py: Python<'_>, key: Py<PyAny>) -> PyResult<()> {
        self.owned(py)?.key = not_none(py, key);
        Ok(())
    }
    /// Replaces the value of this object.
    fn set_value(&mut self, py: Python<'_>, value: Py<PyAny>) -> PyResult<()> {
        self.owned(py)?.value = not_none(py, value);
        Ok(())
    }
    /// Replaces the error of this object.
    fn set_error(&mut self, py: Python<'_>, error: Py<PyAny>) -> PyResult<()> {
        self.owned(py)?.error = not_none(py, error);
        Ok(())
    }
    /// The length of the value.
    fn __len__(&self, py: Python<'_>) -> PyResult<usize> {
        match &self.body {
            MessageBody::Fetched { set, index } => {
                Ok(Self::record(set, *index)?.value.map_or(0, <[u8]>::len))
            }
            MessageBody::Owned(o) => o.value.as_ref().map_or(Ok(0), |v| v.bind(py).len()),
        }
    }
    /// A message is always true, also with an empty value.
    fn __bool__(&self) -> bool {
        true
    }
    fn __repr__(&self, py: Python<'_>) -> PyResult<String> {
        let topic = match self.topic(py) {
            Some(t) => t.str()?.to_string(),
            None => "None".to_owned(),
        };
        let number = |n: Option<i64>| n.map_or_else(|| "None".to_owned(), |n| n.to_string());
        let partition = number(self.partition().map(i64::from));
        if let Some(e) = self.error(py) {
            return Ok(format!("<Message {topic} [{partition}] error: {}>", errors::text(&e)?));
        }
        Ok(format!("<Message {topic} [{partition}] @ {}>", number(self.offset()?)))
    }
    /// Compares all fields except the latency.
    fn __richcmp__(&self, other: &Bound<'_, PyAny>, op: CompareOp) -> PyResult<Py<PyAny>> {
        let py = other.py();
        let Ok(other) = other.cast::<Message>() else { return Ok(py.NotImplemented()) };
        let wanted = match op {
            CompareOp::Eq => true,
            CompareOp::Ne => false,
            _ => return Ok(py.NotImplemented()),
        };
        let (mut mine, mut theirs) = (self.fields(py)?, other.borrow().fields(py)?);
        (mine.8, theirs.8) = (0.0, 0.0);
        let equal = mine.into_pyobject(py)?.eq(theirs)?;
        Ok((equal == wanted).into_pyobject(py)?.to_owned().into_any().unbind())
    }
    /// As in confluent-kafka, a subclass unpickles as Message, since its constructor is unknown.
    fn __reduce__<'py>(&self, py: Python<'py>) -> PyResult<(Bound<'py, PyType>, Fields<'py>)> {
        Ok((py.get_type::<Message>(), self.fields(py)?))
    }
    #[classmethod]
    fn __class_getitem__<'py>(
        cls: &Bound<'py, PyType>,
        _item: &Bound<'py, PyAny>,
    ) -> Bound<'py, PyType> {
        cls.clone()
    }
}

fn not_none(py: Python<'_>, o: Py<PyAny>) -> Option<Py<PyAny>> {
    (!o.is_none(py)).then_some(o)
}

/// A bytes-like argument, borrowed if it is a `bytes` object.
pub enum BytesArg<'py> {
    Bytes(Bound<'py, PyBytes>),
    Copy(Vec<u8>),
}

impl BytesArg<'_> {
    pub fn as_slice(&self) -> &[u8] {
        match self {
            BytesArg::Bytes(b) => b.as_bytes(),
            BytesArg::Copy(v) => v,
        }
    }
}

/// Whether `bytes_arg` accepts this object.
pub fn is_bytes_like(o: &Bound<'_, PyAny>) -> bool {
    o.is_instance_of::<PyBytes>()
        || o.is_instance_of::<PyString>()
        || o.is_instance_of::<PyByteArray>()
        || o.is_instance_of::<PyMemoryView>()
}

/// Like `bytes_arg`, but returns a slice of the object itself or of a copy stored in `kept`.
#[inline]
pub fn bytes_of<'a, 'py>(
    o: Option<&'a Bound<'py, PyAny>>,
    kept: &'a mut Option<BytesArg<'py>>,
) -> PyResult<Option<&'a [u8]>> {
    if let Some(o) = o
        && let Ok(b) = o.cast::<PyBytes>()
    {
        return Ok(Some(b.as_bytes()));
    }
    *kept = bytes_arg(o)?;
    Ok(kept.as_ref().map(BytesArg::as_slice))
}

/// The key or value for a delivery report: the caller's `bytes` object, or else the encoded bytes.
#[inline]
pub fn report_bytes(
    py: Python<'_>,
    given: Option<&Bound<'_, PyAny>>,
    bytes: Option<&[u8]>,
) -> Option<Py<PyAny>> {
    match given {
        Some(o) if o.is_instance_of::<PyBytes>() => Some(o.clone().unbind()),
        _ => bytes.map(|b| PyBytes::new(py, b).into_any().unbind()),
    }
}

/// A key or value: None, bytes, str (as UTF-8), bytearray or memoryview.
pub fn bytes_arg<'py>(o: Option<&Bound<'py, PyAny>>) -> PyResult<Option<BytesArg<'py>>> {
    let Some(o) = o else { return Ok(None) };
    if let Ok(b) = o.cast::<PyBytes>() {
        return Ok(Some(BytesArg::Bytes(b.clone())));
    }
    if let Ok(s) = o.cast::<PyString>() {
        return Ok(Some(BytesArg::Copy(s.to_cow()?.into_owned().into_bytes())));
    }
    if let Ok(b) = o.cast::<PyByteArray>() {
        return Ok(Some(BytesArg::Copy(b.to_vec())));
    }
    if o.is_instance_of::<PyMemoryView>() {
        return Ok(Some(BytesArg::Bytes(o.call_method0("tobytes")?.cast_into()?)));
    }
    Err(PyTypeError::new_err(format!(
        "a bytes-like object is required, not '{}'",
        o.get_type().name()?
    )))
}

/// Headers of the caller: a dict or another mapping, or a list or tuple of (name, value).
pub fn headers<'py>(
    o: Option<&Bound<'py, PyAny>>,
) -> PyResult<Vec<(String, Option<BytesArg<'py>>)>> {
    let Some(o) = o else { return Ok(Vec::new()) };
    let mut out = Vec::new();
    if let Ok(d) = o.cast::<PyDict>() {
        for (k, v) in d.iter() {
            out.push((header_name(&k)?, header_value(&v)?));
        }
        return Ok(out);
    }
    let pairs = match o.cast::<PyMapping>() {
        Ok(other) => other.items()?.into_any(),
        Err(_) if o.is_instance_of::<PyList>() || o.is_instance_of::<PyTuple>() => o.clone(),
        Err(_) => {
            return Err(PyTypeError::new_err(format!(
                "expected headers to be dict or list of (key, value) tuples, not {}",
                o.get_type().name()?
            )));
        }
    };
    for item in pairs.try_iter()? {
        let wrong =
            || PyTypeError::new_err("Headers are expected to be a list of (key, value) tuples");
        let item = item?;
        let pair = item.cast::<PyTuple>().map_err(|_| wrong())?;
        if pair.len() != 2 {
            return Err(wrong());
        }
        out.push((header_name(&pair.get_item(0)?)?, header_value(&pair.get_item(1)?)?));
    }
    Ok(out)
}

fn header_name(o: &Bound<'_, PyAny>) -> PyResult<String> {
    if let Ok(b) = o.cast::<PyBytes>() {
        return String::from_utf8(b.as_bytes().to_vec())
            .map_err(|_| PyTypeError::new_err("a header's name must be text"));
    }
    if o.is_none() {
        return Err(PyTypeError::new_err("expected header key to be a unicode string"));
    }
    // Numbers and enum members are converted with `str()`, as in confluent-kafka.
    o.str()?.extract()
}

fn header_value<'py>(o: &Bound<'py, PyAny>) -> PyResult<Option<BytesArg<'py>>> {
    if o.is_none() {
        return Ok(None);
    }
    match bytes_arg(Some(o)) {
        Ok(d) => Ok(d),
        Err(_) => Err(PyTypeError::new_err(format!(
            "expected header value to be None, binary, or unicode string, not {}",
            o.get_type().name()?
        ))),
    }
}
