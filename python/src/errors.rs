//! Defines `KafkaException`, and converts core errors to the `KafkaError` that it carries.
//! `KafkaError` itself is a Python class, in `wellhead/_errors.py`.

use crate::exit;
use pyo3::exceptions::{PyBufferError, PyException, PyRuntimeError};
use pyo3::prelude::*;
use pyo3::types::PyDict;
use pyo3::{create_exception, import_exception};
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error};

import_exception!(wellhead._errors, KafkaError);
create_exception!(
    wellhead,
    KafkaException,
    PyException,
    "Raised when an operation fails. `args[0]` is the KafkaError with the cause."
);

/// The exception that carries `e`.
pub fn raise(e: &Error) -> PyErr {
    raise_with(e, "")
}

/// As `raise`, with the operation before the text: `Failed to ...: Local: Timed out`.
pub fn raise_with(e: &Error, context: &str) -> PyErr {
    Python::attach(|py| {
        let text = if context.is_empty() {
            reason(e)
        } else {
            Some(format!("{context}: {}", e.message()))
        };
        match new_kafka_error(py, e, text) {
            Ok(error) => KafkaException::new_err((error,)),
            Err(err) => err,
        }
    })
}

/// An exception with a code and a text of our own.
pub fn raise_code(code: Code, text: &str) -> PyErr {
    raise(&Error::new(code, text))
}

/// The `BufferError` that confluent-kafka raises for a full queue.
pub fn queue_full() -> PyErr {
    PyBufferError::new_err(Code::QUEUE_FULL.description())
}

pub fn closed(what: &str) -> PyErr {
    exit::park_if_exiting();
    PyRuntimeError::new_err(what.to_owned())
}

/// confluent-kafka's message for a metadata request on a closed or uninitialized client.
pub const HANDLE_CLOSED: &str = "Handle has been closed";

/// The error's message, unless it only repeats the code's description.
fn reason(e: &Error) -> Option<String> {
    (e.message() != e.code.description()).then(|| e.message().to_owned())
}

fn new_kafka_error(py: Python<'_>, e: &Error, text: Option<String>) -> PyResult<Py<KafkaError>> {
    // Applications check for the single code `_FATAL`, so the original code goes into the text.
    if e.fatal && e.code != Code::FATAL {
        let text = text.as_deref().unwrap_or(e.code.description());
        return with_flags_of(py, e, Code::FATAL, Some(format!("{}: {text}", e.code.name())));
    }
    with_flags_of(py, e, e.code, text)
}

fn with_flags_of(
    py: Python<'_>,
    e: &Error,
    code: Code,
    text: Option<String>,
) -> PyResult<Py<KafkaError>> {
    // An unknown topic stays unknown until it is created, so a retry loop could run forever.
    let retriable = e.retriable() && code != Code::UNKNOWN_TOPIC_OR_PART;
    let args = (i32::from(code.get()), text, e.fatal, retriable, e.txn_requires_abort());
    let error = py.get_type::<KafkaError>().call1(args)?;
    if e.typed_cause() == Some(Cause::DirectoryLocked) {
        error.setattr("_cause", "DIRECTORY_LOCKED")?;
    } else if code != e.code {
        error.setattr("_cause", e.code.name())?;
    }
    Ok(error.cast_into::<KafkaError>()?.unbind())
}

/// The exception of a transactional call. As in confluent-kafka, a fatal error keeps its own code.
pub fn raise_transactional(py: Python<'_>, e: &Error) -> PyErr {
    match with_flags_of(py, e, e.code, reason(e)) {
        Ok(error) => KafkaException::new_err((error,)),
        Err(err) => err,
    }
}

/// The error as a Python object, for callbacks and fields.
pub fn to_kafka_error(py: Python<'_>, e: &Error) -> PyResult<Py<KafkaError>> {
    new_kafka_error(py, e, reason(e))
}

pub fn kafka_error_with_text(
    py: Python<'_>,
    code: Code,
    text: Option<String>,
) -> PyResult<Py<KafkaError>> {
    new_kafka_error(py, &code.into(), text)
}

/// The message of a `KafkaError`, or of any object that the application set as the error.
pub fn text(e: &Bound<'_, PyAny>) -> PyResult<String> {
    if e.is_instance_of::<KafkaError>() {
        e.call_method0("str")?.extract()
    } else {
        Ok(e.str()?.to_string())
    }
}

pub fn register(m: &Bound<'_, PyModule>) -> PyResult<()> {
    let class = m.py().get_type::<KafkaError>();
    let known = PyDict::new(m.py());
    for (value, ..) in Code::ALL {
        let code = Code(*value);
        class.setattr(code.name(), *value)?;
        known.set_item(*value, (code.name(), code.description()))?;
    }
    class.setattr("_known", known)?;
    m.add("KafkaError", class)?;
    m.add("KafkaException", m.py().get_type::<KafkaException>())
}
