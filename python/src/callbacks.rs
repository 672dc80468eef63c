//! Fast paths of `wellhead/_callbacks.py`, which refuses callbacks whose body would never run.

use pyo3::call::PyCallArgs;
use pyo3::intern;
use pyo3::prelude::*;
use pyo3::sync::PyOnceLock;
use pyo3::types::{PyCFunction, PyType};

/// `CO_GENERATOR | CO_COROUTINE | CO_ASYNC_GENERATOR`.
const LAZY_CODE_FLAGS: u32 = 0x20 | 0x80 | 0x200;

/// Refuses a coroutine function or a generator function.
pub fn require_sync(callback: &Bound<'_, PyAny>, name: &str) -> PyResult<()> {
    static CHECK: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    if is_plain(callback).unwrap_or(false) {
        return Ok(());
    }
    let check = CHECK.import(callback.py(), "wellhead._callbacks", "require_sync")?;
    check.call1((callback, name)).map(drop)
}

/// Recognizes the usual callbacks without running Python code: `produce()` takes one per record.
fn is_plain(callback: &Bound<'_, PyAny>) -> PyResult<bool> {
    static PARTIAL: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    static FUNCTION: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    static METHOD: PyOnceLock<Py<PyType>> = PyOnceLock::new();
    let py = callback.py();
    let mut function = callback.clone();
    if function.is_exact_instance(PARTIAL.import(py, "functools", "partial")?) {
        function = function.getattr(intern!(py, "func"))?;
    }
    if !function.is_exact_instance(FUNCTION.import(py, "types", "FunctionType")?)
        && !function.is_exact_instance(METHOD.import(py, "types", "MethodType")?)
    {
        if function.is_instance_of::<PyCFunction>() {
            return Ok(true);
        }
        function = function.get_type().getattr(intern!(py, "__call__"))?;
    }
    let flags = function.getattr(intern!(py, "__code__"))?.getattr(intern!(py, "co_flags"))?;
    Ok(flags.extract::<u32>()? & LAZY_CODE_FLAGS == 0)
}

/// Calls a callback for its effect. Fails if it returns a coroutine or a generator.
pub fn call<'py>(
    callback: &Bound<'py, PyAny>,
    name: &str,
    args: impl PyCallArgs<'py>,
) -> PyResult<()> {
    static CHECK: PyOnceLock<Py<PyAny>> = PyOnceLock::new();
    let result = callback.call1(args)?;
    if result.is_none() {
        return Ok(());
    }
    let check = CHECK.import(callback.py(), "wellhead._callbacks", "check_result")?;
    check.call1((result, name)).map(drop)
}
