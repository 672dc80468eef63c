//! Errors on the Python side. Owns: the exception `KafkaException`, and how the engine's errors
//! become the `KafkaError` that it carries. Does not own: that class, which is Python's
//! (`wellhead/_errors.py` says why), nor the table of codes (`base`).

use crate::exit;
use pyo3::exceptions::{PyBufferError, PyException, PyRuntimeError};
use pyo3::prelude::*;
use pyo3::types::PyDict;
use pyo3::{create_exception, import_exception};
use wellhead_base::{Code, Error};

import_exception!(wellhead._errors, KafkaError);
create_exception!(
    wellhead,
    KafkaException,
    PyException,
    "Raised when an operation fails; `args[0]` is the KafkaError that tells why."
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
        match new_kafka_error(py, e.code, text, e.fatal, e.retriable()) {
            Ok(error) => KafkaException::new_err((error,)),
            Err(err) => err,
        }
    })
}

/// An exception with a code and a text of our own.
pub fn raise_code(code: Code, text: &str) -> PyErr {
    raise(&Error::new(code, text))
}

/// What Python programs expect of a full queue.
pub fn queue_full() -> PyErr {
    PyBufferError::new_err(Code::QUEUE_FULL.description())
}

pub fn closed(what: &str) -> PyErr {
    exit::park_if_exiting();
    PyRuntimeError::new_err(what.to_owned())
}

/// What confluent-kafka says when a client that is closed, or was never made, is asked for
/// metadata.
pub const HANDLE_CLOSED: &str = "Handle has been closed";

/// The text of an error that says more than its code.
fn reason(e: &Error) -> Option<String> {
    (e.message() != e.code.description()).then(|| e.message().to_owned())
}

fn new_kafka_error(
    py: Python<'_>,
    code: Code,
    text: Option<String>,
    fatal: bool,
    retriable: bool,
) -> PyResult<Py<KafkaError>> {
    // Programs look for the one code of all that ends a client; what it was stands in the text.
    let (code, text) = if fatal && code != Code::FATAL {
        (
            Code::FATAL,
            Some(format!("{}: {}", code.name(), text.as_deref().unwrap_or(code.description()))),
        )
    } else {
        (code, text)
    };
    // A topic that is not there stays so until somebody makes it: who calls until it is no such
    // error would call for ever.
    let retriable = retriable && code != Code::UNKNOWN_TOPIC_OR_PART;
    let made =
        py.get_type::<KafkaError>().call1((i32::from(code.get()), text, fatal, retriable))?;
    Ok(made.cast_into::<KafkaError>()?.unbind())
}

/// The error as a Python object, for callbacks and fields.
pub fn to_kafka_error(py: Python<'_>, e: &Error) -> PyResult<Py<KafkaError>> {
    new_kafka_error(py, e.code, reason(e), e.fatal, e.retriable())
}

/// An error object with another text.
pub fn kafka_error_with_text(
    py: Python<'_>,
    code: Code,
    text: Option<String>,
) -> PyResult<Py<KafkaError>> {
    new_kafka_error(py, code, text, false, code.retriable())
}

/// What an error object says: a KafkaError, or what a program put in its place.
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
