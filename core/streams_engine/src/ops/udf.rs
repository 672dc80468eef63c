//! Calls user-defined functions and validates their output. Panics become errors, and every error
//! names its function.

use super::coerce;
use crate::chunk::Chunk;
use crate::types::{Schema, Type};
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef, RecordBatch};
use arrow_buffer::ScalarBuffer;
use std::any::Any;
use std::panic::{AssertUnwindSafe, catch_unwind};
use std::sync::Arc;
use wellhead_base::error::Cause;
use wellhead_base::{Code, Error, Result};

fn panic_message(panic: &(dyn Any + Send)) -> &str {
    let message = panic
        .downcast_ref::<&str>()
        .copied()
        .or_else(|| panic.downcast_ref::<String>().map(String::as_str));
    message.unwrap_or("without a message")
}

/// Converts a panic in the engine to an error.
pub fn catch_panic<T>(work: impl FnOnce() -> Result<T>) -> Result<T> {
    catch_unwind(AssertUnwindSafe(work)).unwrap_or_else(|p| {
        Err(Error::new(Code::FAIL, format!("the application panicked: {}", panic_message(&*p))))
    })
}

/// Calls a user-defined function.
pub(super) fn invoke<T>(function: &str, call: impl FnOnce() -> Result<T>) -> Result<T> {
    let name = format!("the function \"{function}\"");
    match catch_unwind(AssertUnwindSafe(call)) {
        Ok(Ok(v)) => Ok(v),
        // The bindings add the name themselves, along with a source location.
        Ok(Err(e)) if e.typed_cause() == Some(Cause::UserFunction) => Err(e),
        Ok(Err(e)) => Err(e.reworded(format!("{name} failed: {}", e.message()))),
        Err(p) => Err(Error::new(Code::FAIL, format!("{name} panicked: {}", panic_message(&*p)))),
    }
}

/// A returned column, coerced to its declared type.
fn column(batch: &RecordBatch, name: &str, ty: &Type, function: &str) -> Result<ArrayRef> {
    let Some(c) = batch.column_by_name(name) else {
        let names: Vec<String> = batch.schema().fields().iter().map(|f| f.name().clone()).collect();
        return Err(Error::invalid_arg(format!(
            "the function \"{function}\" returned no column \"{name}\" (it returned {})",
            names.join(", ")
        )));
    };
    coerce::column(c, ty).map_err(|wrong| {
        Error::invalid_arg(format!("the function \"{function}\" returned \"{name}\" {wrong}"))
    })
}

/// Validates the returned event times.
fn times(array: &ArrayRef, function: &str) -> Result<ScalarBuffer<i64>> {
    let wrong = |what: String| {
        Error::invalid_arg(format!("the function \"{function}\" returned _timestamp {what}"))
    };
    let ty = if Type::of_arrow(array.data_type()) == Some(Type::Int) {
        Type::Int
    } else {
        Type::Timestamp
    };
    let times = coerce::column(array, &ty).map_err(wrong)?;
    if let Some(row) = (0..times.len()).find(|i| times.is_null(*i)) {
        return Err(wrong(format!("without a value in row {row}")));
    }
    let times = match ty {
        Type::Int => times.as_primitive::<Int64Type>().values(),
        _ => times.as_primitive::<TimestampMillisecondType>().values(),
    };
    match times.iter().position(|t| *t < 0) {
        Some(row) => {
            Err(wrong(format!("with {} ms in row {row}, which is before 1970", times[row])))
        }
        None => Ok(times.clone()),
    }
}

/// Converts a function's output to a chunk. It must have the value columns of `schema` and, if the
/// row count changed, also the key columns and timestamps.
pub(super) fn output_chunk(
    function: &str,
    schema: &Arc<Schema>,
    chunk: &Chunk,
    batch: &RecordBatch,
) -> Result<Chunk> {
    let key = schema.key_len();
    let same = batch.num_rows() == chunk.len();
    if !same && batch.num_columns() > 0 {
        // Checked first: a plain "no column" error would not explain that the row count matters.
        let needed = schema.key_fields().iter().map(|f| f.name.as_str()).chain(["_timestamp"]);
        let missing: Vec<&str> = needed.filter(|n| batch.column_by_name(n).is_none()).collect();
        if !missing.is_empty() {
            let which = if let [one] = missing[..] {
                format!("a column {one}")
            } else {
                format!("the columns {}", missing.join(", "))
            };
            return Err(Error::invalid_arg(format!(
                "the function \"{function}\" returned {} rows for {} without {which}: a \
                 function that changes the row count must return keys and timestamps",
                batch.num_rows(),
                chunk.len()
            )));
        }
    }

    let mut columns: Vec<ArrayRef> = Vec::new();
    for f in schema.key_fields() {
        if batch.column_by_name(&f.name).is_some() || !same {
            columns.push(column(batch, &f.name, &f.ty, function)?);
        } else {
            columns.push(chunk.column(&f.name)?.clone());
        }
    }
    for f in &schema.fields()[key..] {
        columns.push(column(batch, &f.name, &f.ty, function)?);
    }

    let times = match batch.column_by_name("_timestamp") {
        Some(t) => times(t, function)?,
        None => chunk.times.clone(),
    };
    let out = Chunk::new(schema.clone(), columns, times);
    // With a different row count, output rows cannot be matched to input rows.
    Ok(if same { out.with_ops(chunk.ops.clone()).with_headers(chunk.headers.clone()) } else { out })
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::build::{Builder, Source};
    use crate::driver::TestDriver;
    use crate::ops::{AnyError, Functions};
    use arrow_array::Int64Array;

    /// The output for three rows of `n`, with a function of two columns `n` and `m`.
    fn piped(functions: Functions) -> Result<()> {
        let b = Builder::new();
        let rows = b.stream(Source::json("in", &[("n", Type::Int)]).key("k", Type::String));
        if functions.map.is_empty() {
            rows.foreach("f").to("out");
        } else {
            rows.map("f", &[("n", Type::Int)]).to("out");
        }
        let mut d = TestDriver::new(&b.plan()?, functions)?;
        let one = (Some(&b"a"[..]), Some(&b"{\"n\":1}"[..]), 5);
        d.pipe_batch("in", 0, &[one; 3])
    }
    fn column(name: &str, n: usize) -> Result<RecordBatch, AnyError> {
        let values: ArrayRef = Arc::new(Int64Array::from(vec![7; n]));
        Ok(RecordBatch::try_from_iter([(name, values)])?)
    }

    #[test]
    fn an_error_and_a_panic_name_their_function() {
        let fails = |f: fn(&RecordBatch) -> Result<(), AnyError>| {
            piped(Functions::default().with_foreach("f", f)).unwrap_err()
        };
        let e = fails(|_| Err("row 7 is odd".into()));
        assert_eq!((e.code, e.message()), (Code::FAIL, "the function \"f\" failed: row 7 is odd"));
        let e = fails(|_| Err(Error::new(Code::BAD_MSG, "row 7 is odd").into()));
        assert_eq!(
            (e.code, e.message()),
            (Code::BAD_MSG, "the function \"f\" failed: row 7 is odd")
        );
        let e = fails(|rows| panic!("{} rows are odd", rows.num_rows()));
        assert_eq!(
            (e.code, e.message()),
            (Code::FAIL, "the function \"f\" panicked: 3 rows are odd")
        );
    }

    #[test]
    fn a_changed_row_count_is_reported_before_a_missing_column() {
        piped(Functions::default().with_map("f", |_| column("n", 3))).expect("as many rows");
        let e = piped(Functions::default().with_map("f", |_| column("n", 1))).unwrap_err();
        assert!(
            e.message().contains("returned 1 rows for 3 without the columns k, _timestamp"),
            "{e}"
        );
        let e = piped(Functions::default().with_map("f", |_| column("m", 3))).unwrap_err();
        assert!(e.message().contains("returned no column \"n\""), "{e}");
    }
}
