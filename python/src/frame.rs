//! Converts batches between the streams engine and Python, as Arrow capsules or lists.
//!
//! Timestamps are integer milliseconds here. `wellhead/streams/_frame.py` converts datetimes and
//! JSON objects.

use crate::errors;
use arrow_array::builder::{
    BinaryBuilder, BooleanBuilder, Decimal128Builder, Float64Builder, Int64Builder, StringBuilder,
};
use arrow_array::cast::AsArray;
use arrow_array::ffi::{FFI_ArrowArray, FFI_ArrowSchema};
use arrow_array::ffi_stream::{FFI_ArrowArrayStream, RecordBatchStreamReader};
use arrow_array::types::{
    Decimal128Type, Float64Type, Int64Type, TimestampMicrosecondType, TimestampMillisecondType,
};
use arrow_array::{
    Array, ArrayRef, Int64Array, RecordBatch, RecordBatchIterator, RecordBatchOptions, StructArray,
    UInt32Array,
};
use arrow_buffer::{NullBuffer, OffsetBuffer};
use arrow_pyarrow::FromPyArrow;
use arrow_schema::{ArrowError, DataType, Field, Schema, TimeUnit};
use pyo3::exceptions::{PyIndexError, PyOverflowError, PyTypeError, PyValueError};
use pyo3::prelude::*;
use pyo3::types::{PyBytes, PyCapsule, PyDateTime, PyDict, PyList, PyString, PyTzInfo};
use std::sync::Arc;
use wellhead::streams::types::{self, nested};
use wellhead::streams::{Decimal, Type};
use wellhead_base::Code;
use wellhead_expr::calendar;
use wellhead_expr::postgres::timestamp;
use wellhead_expr::types::integers;

/// A batch of rows that Arrow consumers can read without copying.
#[pyclass(name = "_Frame", module = "wellhead._wellhead", frozen)]
pub struct Frame {
    batch: RecordBatch,
}

fn arrow_error(e: &ArrowError) -> PyErr {
    errors::raise_code(Code::FAIL, &format!("a column operation failed: {e}"))
}

fn utc() -> DataType {
    DataType::Timestamp(TimeUnit::Millisecond, Some("UTC".into()))
}

impl Frame {
    /// Labels timestamps as UTC for other libraries; the engine stores them without a zone.
    pub fn new(batch: &RecordBatch) -> Frame {
        let schema = batch.schema();
        let mut fields = Vec::with_capacity(schema.fields().len());
        let mut columns: Vec<ArrayRef> = Vec::with_capacity(schema.fields().len());
        for (f, c) in schema.fields().iter().zip(batch.columns()) {
            if *f.data_type() == DataType::Timestamp(TimeUnit::Millisecond, None) {
                fields.push(Field::new(f.name(), utc(), f.is_nullable()));
                columns.push(Arc::new(
                    c.as_primitive::<TimestampMillisecondType>().clone().with_timezone("UTC"),
                ));
            } else {
                fields.push(Field::clone(f));
                columns.push(c.clone());
            }
        }
        let options = RecordBatchOptions::new().with_row_count(Some(batch.num_rows()));
        let batch =
            RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), columns, &options)
                .expect(
                    "the same columns, of the same lengths and of the types that their fields say",
                );
        Frame { batch }
    }
    pub fn batch(&self) -> &RecordBatch {
        &self.batch
    }
}

#[pymethods]
impl Frame {
    fn __len__(&self) -> usize {
        self.batch.num_rows()
    }
    /// The columns' names.
    fn names(&self) -> Vec<String> {
        self.batch.schema().fields().iter().map(|f| f.name().clone()).collect()
    }
    /// The columns' types, as the engine writes them.
    fn types(&self) -> Vec<String> {
        let text = |t: &DataType| match t {
            DataType::Date32 => "date".to_owned(),
            _ => Type::of_arrow(t).map_or_else(|| t.to_string(), |t| t.to_string()),
        };
        self.batch.schema().fields().iter().map(|f| text(f.data_type())).collect()
    }
    /// The kind of a type ("list", "struct", "map" or a scalar) and the types inside it.
    #[staticmethod]
    fn type_parts(name: &str) -> (String, Vec<(String, String)>) {
        let part = |name: &str, ty: &Type| (name.to_owned(), ty.to_string());
        match Type::parse(name) {
            Ok(Type::List(of)) => ("list".to_owned(), vec![part("item", &of)]),
            Ok(Type::Map(_, of)) => ("map".to_owned(), vec![part("item", &of)]),
            Ok(Type::Struct(members)) => {
                ("struct".to_owned(), members.iter().map(|m| part(&m.name, &m.ty)).collect())
            }
            _ => (name.to_owned(), Vec::new()),
        }
    }
    /// `count` values of a column from row `start` on.
    fn values<'py>(
        &self,
        py: Python<'py>,
        column: usize,
        start: usize,
        count: usize,
    ) -> PyResult<Bound<'py, PyList>> {
        let c = self
            .batch
            .columns()
            .get(column)
            .ok_or_else(|| PyIndexError::new_err("there is no such column"))?;
        let start = start.min(c.len());
        to_list(py, &c.slice(start, count.min(c.len() - start)))
    }
    /// `count` rows from row `start` on; the columns are shared.
    fn slice(&self, start: usize, count: usize) -> Frame {
        let start = start.min(self.batch.num_rows());
        Frame { batch: self.batch.slice(start, count.min(self.batch.num_rows() - start)) }
    }
    /// The rows in which each of these columns has its value.
    fn find(&self, py: Python<'_>, columns: Vec<(String, Bound<'_, PyAny>)>) -> PyResult<Frame> {
        let mut wanted = Vec::new();
        for (name, value) in columns {
            let c = self
                .batch
                .column_by_name(&name)
                .ok_or_else(|| PyValueError::new_err(format!("there is no column {name:?}")))?;
            let ty = Type::of_arrow(c.data_type())
                .ok_or_else(|| PyTypeError::new_err(format!("{name:?} cannot be looked up")))?;
            let one = from_values(&ty, &[(!value.is_none()).then_some(value)], &name)?;
            let one: ArrayRef = if *c.data_type() == utc() {
                Arc::new(
                    one.as_primitive::<TimestampMillisecondType>().clone().with_timezone("UTC"),
                )
            } else {
                arrow_cast::cast(&one, c.data_type()).map_err(|e| arrow_error(&e))?
            };
            wanted.push((c.clone(), one));
        }
        let rows = self.batch.num_rows();
        let batch = &self.batch;
        py.detach(|| {
            let hits = (0..rows)
                .filter(|i| wanted.iter().all(|(c, one)| *c.slice(*i, 1) == **one))
                .map(|i| i as u32);
            arrow_select::take::take_record_batch(batch, &UInt32Array::from_iter_values(hits))
        })
        .map(|batch| Frame { batch })
        .map_err(|e| arrow_error(&e))
    }
    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_stream__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Py<PyAny>>,
    ) -> PyResult<Bound<'py, PyCapsule>> {
        let _ = requested_schema; // The interface allows ignoring it.
        let reader = RecordBatchIterator::new([Ok(self.batch.clone())], self.batch.schema());
        PyCapsule::new_with_value(
            py,
            FFI_ArrowArrayStream::new(Box::new(reader)),
            c"arrow_array_stream",
        )
    }
    #[pyo3(signature = (requested_schema = None))]
    fn __arrow_c_array__<'py>(
        &self,
        py: Python<'py>,
        requested_schema: Option<Py<PyAny>>,
    ) -> PyResult<(Bound<'py, PyCapsule>, Bound<'py, PyCapsule>)> {
        let _ = requested_schema;
        let array = FFI_ArrowArray::new(&StructArray::from(self.batch.clone()).into_data());
        Ok((self.__arrow_c_schema__(py)?, PyCapsule::new_with_value(py, array, c"arrow_array")?))
    }
    fn __arrow_c_schema__<'py>(&self, py: Python<'py>) -> PyResult<Bound<'py, PyCapsule>> {
        let schema =
            FFI_ArrowSchema::try_from(&*self.batch.schema()).map_err(|e| arrow_error(&e))?;
        PyCapsule::new_with_value(py, schema, c"arrow_schema")
    }
    /// Converts a callback's result: a frame, a dict of columns, or an Arrow exporter. `types`
    /// gives the column types for a dict, whose other columns are ignored.
    #[staticmethod]
    fn of(
        py: Python<'_>,
        given: &Bound<'_, PyAny>,
        types: Vec<(String, String)>,
    ) -> PyResult<Frame> {
        if let Ok(f) = given.cast::<Frame>() {
            return Ok(Frame { batch: f.get().batch.clone() });
        }
        if let Ok(d) = given.cast::<PyDict>() {
            return Ok(Frame::new(&from_dict(d, &types)?));
        }
        if given.hasattr("__arrow_c_stream__")? {
            let reader = RecordBatchStreamReader::from_pyarrow_bound(given)?;
            let schema = arrow_array::RecordBatchReader::schema(&reader);
            // The exporter may run Python code, which acquires the GIL itself.
            let batches = py
                .detach(|| reader.collect::<Result<Vec<_>, _>>())
                .map_err(|e| PyValueError::new_err(e.to_string()))?;
            let batch = if batches.len() == 1 {
                batches.into_iter().next().expect("one")
            } else {
                arrow_select::concat::concat_batches(&schema, &batches)
                    .map_err(|e| arrow_error(&e))?
            };
            return Ok(Frame::new(&batch));
        }
        if given.hasattr("__arrow_c_array__")? {
            return Ok(Frame::new(&RecordBatch::from_pyarrow_bound(given)?));
        }
        Err(PyTypeError::new_err(format!(
            "expected a dict of columns, or a table or data frame with an Arrow interface, not {}",
            given.get_type().qualname()?
        )))
    }
}

fn from_dict(d: &Bound<'_, PyDict>, types: &[(String, String)]) -> PyResult<RecordBatch> {
    let mut fields = Vec::new();
    let mut columns: Vec<ArrayRef> = Vec::new();
    for (name, text) in types {
        let Some(given) = d.get_item(name)? else { continue };
        let ty = Type::parse(text).map_err(|e| PyValueError::new_err(e.message().to_owned()))?;
        if given.is_instance_of::<PyString>() || given.is_instance_of::<PyBytes>() {
            return Err(PyTypeError::new_err(format!(
                "the column {name:?} must be a list of values, not a string"
            )));
        }
        let values = given
            .try_iter()
            .map_err(|_| {
                PyTypeError::new_err(format!("the column {name:?} must be a list of values"))
            })?
            .map(|v| v.map(|v| (!v.is_none()).then_some(v)))
            .collect::<PyResult<Vec<_>>>()?;
        let c = from_values(&ty, &values, name)?;
        if let Some(first) = columns.first().filter(|f| f.len() != c.len()) {
            return Err(PyValueError::new_err(format!(
                "columns must have the same length, but {:?} has {} values and {:?} has {}",
                name,
                c.len(),
                Field::name(&fields[0]),
                first.len()
            )));
        }
        fields.push(Field::new(name, ty.arrow(), true));
        columns.push(c);
    }
    let options =
        RecordBatchOptions::new().with_row_count(Some(columns.first().map_or(0, |c| c.len())));
    RecordBatch::try_new_with_options(Arc::new(Schema::new(fields)), columns, &options)
        .map_err(|e| arrow_error(&e))
}

/// A column of Python's values; None is null.
fn from_values(ty: &Type, values: &[Option<Bound<'_, PyAny>>], name: &str) -> PyResult<ArrayRef> {
    let wrong = |v: &Bound<'_, PyAny>, row: usize| wrong_type(ty, name, v, row);
    macro_rules! filled {
        ($builder:expr, $t:ty) => {{
            let mut b = $builder;
            for (row, v) in values.iter().enumerate() {
                match v {
                    None => b.append_null(),
                    Some(v) => b.append_value(extract::<$t>(v).map_err(|e| {
                        if e.is_instance_of::<PyOverflowError>(v.py()) {
                            PyValueError::new_err(format!(
                                "the column {name:?} is of type {ty}, and its value {row} needs \
                                 more than 64 bits"
                            ))
                        } else {
                            wrong(v, row)
                        }
                    })?),
                }
            }
            Arc::new(b.finish())
        }};
    }

    Ok(match ty {
        Type::Bool => {
            let mut b = BooleanBuilder::with_capacity(values.len());
            for (row, v) in values.iter().enumerate() {
                match v {
                    None => b.append_null(),
                    // NumPy's bool is not a Python bool, but has `__bool__`.
                    Some(v) => b.append_value(
                        v.extract::<bool>()
                            .or_else(|_| v.call_method0("__bool__").and_then(|b| b.extract()))
                            .map_err(|_| wrong(v, row))?,
                    ),
                }
            }
            Arc::new(b.finish())
        }

        Type::Int => filled!(Int64Builder::with_capacity(values.len()), i64),
        Type::Float => filled!(Float64Builder::with_capacity(values.len()), f64),
        Type::Decimal { precision, scale } => {
            let mut b = Decimal128Builder::with_capacity(values.len()).with_data_type(ty.arrow());
            for (row, v) in values.iter().enumerate() {
                let Some(v) = v else {
                    b.append_null();
                    continue;
                };
                // The string form of a decimal, int or float has all its digits.
                let text = v.str()?.to_string();
                let exact = Decimal::parse(&text).and_then(|d| d.at(*precision, *scale));
                let why = || {
                    PyValueError::new_err(format!(
                        "the column {name:?} has type {ty}, which cannot hold {text} in row \
                         {row}: round it first"
                    ))
                };
                b.append_value(exact.ok_or_else(why)?);
            }
            Arc::new(b.finish())
        }

        Type::String | Type::Json => {
            filled!(StringBuilder::with_capacity(values.len(), 0), pyo3::pybacked::PyBackedStr)
        }
        Type::Bytes => {
            filled!(BinaryBuilder::with_capacity(values.len(), 0), pyo3::pybacked::PyBackedBytes)
        }
        Type::Timestamp => {
            let ints: Arc<Int64Array> = filled!(Int64Builder::with_capacity(values.len()), i64);
            Arc::new(ints.reinterpret_cast::<TimestampMillisecondType>())
        }
        Type::Micros { .. } => {
            // The text of a datetime, or of a number of milliseconds.
            let parse = |value: &Bound<'_, PyAny>| {
                timestamp::parse_stored(&value.str()?.to_cow()?).ok_or_else(|| {
                    PyTypeError::new_err(format!("column {name:?} needs a datetime, not {value}"))
                })
            };
            let times = values.iter().map(|value| value.as_ref().map(parse).transpose());
            integers::typed(times.collect::<PyResult<_>>()?, ty)
        }
        Type::Numeric => {
            let why = format!("column {name:?} needs a scale: use a type such as decimal(20,4)");
            return Err(PyTypeError::new_err(why));
        }
        Type::List(of) => from_lists(ty, of, values, name)?,
        Type::Struct(members) => from_structs(members, &dicts(ty, values, name)?, name)?,
        Type::Map(key, value) => from_maps(key, value, &dicts(ty, values, name)?, name)?,
    })
}

/// Extracts a scalar, which may be an enum member or a UUID.
fn extract<'py, T: FromPyObjectOwned<'py>>(value: &Bound<'py, PyAny>) -> PyResult<T> {
    value.extract().or_else(|_| {
        let classes = value.py().import("wellhead._record_classes")?;
        classes.call_method1("to_builtin", (value,))?.extract::<T>().map_err(Into::into)
    })
}

/// A column of type `ty`, whose values are lists of `of`.
fn from_lists(
    ty: &Type,
    of: &Type,
    values: &[Option<Bound<'_, PyAny>>],
    name: &str,
) -> PyResult<ArrayRef> {
    let mut ends = vec![0_i32];
    let mut items = Vec::new();
    for (row, v) in values.iter().enumerate() {
        if let Some(v) = v {
            if v.is_instance_of::<PyString>() || v.is_instance_of::<PyBytes>() {
                return Err(wrong_type(ty, name, v, row));
            }
            for item in v.try_iter().map_err(|_| wrong_type(ty, name, v, row))? {
                let item = item?;
                items.push((!item.is_none()).then_some(item));
            }
        }
        ends.push(
            i32::try_from(items.len())
                .map_err(|_| PyValueError::new_err("the lists of a column have too many items"))?,
        );
    }
    let nulls: NullBuffer = values.iter().map(Option::is_some).collect::<Vec<bool>>().into();
    let items = from_values(of, &items, name)?;
    Ok(nested::list_array(of, OffsetBuffer::new(ends.into()), items, Some(nulls)))
}

fn dicts<'py>(
    ty: &Type,
    values: &[Option<Bound<'py, PyAny>>],
    name: &str,
) -> PyResult<Vec<Option<Bound<'py, PyDict>>>> {
    let dict = |v: &Bound<'py, PyAny>, row| {
        v.cast::<PyDict>().cloned().map_err(|_| wrong_type(ty, name, v, row))
    };
    values.iter().enumerate().map(|(row, v)| v.as_ref().map(|v| dict(v, row)).transpose()).collect()
}

fn from_structs(
    members: &[types::Field],
    rows: &[Option<Bound<'_, PyDict>>],
    name: &str,
) -> PyResult<ArrayRef> {
    let mut values = vec![vec![None; rows.len()]; members.len()];
    for (row, dict) in rows.iter().enumerate() {
        for (key, value) in dict.iter().flatten() {
            let key = key.to_string();
            let member = members.iter().position(|m| m.name == key).ok_or_else(|| {
                PyValueError::new_err(format!("the column {name:?} has no field {key:?}"))
            })?;
            values[member][row] = Some(value).filter(|v| !v.is_none());
        }
    }
    let columns = members
        .iter()
        .zip(&values)
        .map(|(m, values)| from_values(&m.ty, values, &format!("{name}.{}", m.name)));
    let nulls = rows.iter().map(Option::is_some).collect();
    Ok(nested::struct_array(members, columns.collect::<PyResult<_>>()?, Some(nulls)))
}

fn from_maps(
    key: &Type,
    value: &Type,
    rows: &[Option<Bound<'_, PyDict>>],
    name: &str,
) -> PyResult<ArrayRef> {
    let entries = rows.iter().flatten().flatten();
    let (keys, values): (Vec<_>, Vec<_>) =
        entries.map(|(k, v)| (Some(k), Some(v).filter(|v| !v.is_none()))).unzip();
    let offsets =
        OffsetBuffer::from_lengths(rows.iter().map(|d| d.as_ref().map_or(0, PyDictMethods::len)));
    let (keys, values) = (from_values(key, &keys, name)?, from_values(value, &values, name)?);
    let nulls = rows.iter().map(Option::is_some).collect();
    Ok(nested::map_array((key, &keys), (value, &values), &offsets, Some(&nulls)))
}

/// A struct or map column as dicts.
fn to_dicts<'py>(py: Python<'py>, c: &ArrayRef) -> PyResult<Bound<'py, PyList>> {
    let dicts: Vec<_> = (0..c.len()).map(|row| c.is_valid(row).then(|| PyDict::new(py))).collect();
    let present = || dicts.iter().enumerate().filter_map(|(row, d)| Some((row, d.as_ref()?)));
    if let Some(structs) = c.as_struct_opt() {
        for (name, member) in structs.column_names().into_iter().zip(structs.columns()) {
            let (name, values) = (PyString::new(py, name), to_list(py, member)?);
            present().try_for_each(|(row, dict)| dict.set_item(&name, values.get_item(row)?))?;
        }
    } else {
        for (row, dict) in present() {
            let entries = c.as_map().value(row);
            let (keys, values) = (to_list(py, entries.column(0))?, to_list(py, entries.column(1))?);
            keys.iter().zip(values).try_for_each(|(k, v)| dict.set_item(k, v))?;
        }
    }
    PyList::new(py, dicts)
}

fn wrong_type(ty: &Type, name: &str, v: &Bound<'_, PyAny>, row: usize) -> PyErr {
    let of = v.get_type().qualname().map_or_else(|_| "?".to_owned(), |n| n.to_string());
    PyTypeError::new_err(format!(
        "the column {name:?} has type {ty}, but the value in row {row} has type {of}"
    ))
}

/// A column's values; null is None, a timestamp its milliseconds.
fn to_list<'py>(py: Python<'py>, c: &ArrayRef) -> PyResult<Bound<'py, PyList>> {
    let rows = 0..c.len();
    macro_rules! listed {
        ($a:expr, $value:expr) => {{
            let a = $a;
            PyList::new(py, rows.map(|i| a.is_valid(i).then(|| $value(a, i))).collect::<Vec<_>>())
        }};
    }

    match c.data_type() {
        DataType::Boolean => listed!(c.as_boolean(), |a: &arrow_array::BooleanArray, i| a.value(i)),
        DataType::Int64 => listed!(c.as_primitive::<Int64Type>(), |a: &Int64Array, i| a.value(i)),
        DataType::Float64 => {
            listed!(c.as_primitive::<Float64Type>(), |a: &arrow_array::Float64Array, i| a.value(i))
        }
        DataType::Timestamp(TimeUnit::Millisecond, _) => {
            listed!(
                c.as_primitive::<TimestampMillisecondType>(),
                |a: &arrow_array::TimestampMillisecondArray, i| a.value(i)
            )
        }
        DataType::Timestamp(TimeUnit::Microsecond, zone) => {
            let zone = zone.as_ref().map(|_| PyTzInfo::utc(py)).transpose()?;
            let times = c.as_primitive::<TimestampMicrosecondType>().iter();
            let times =
                times.map(|time| time.map(|t| datetime(py, t, zone.as_deref())).transpose());
            PyList::new(py, times.collect::<PyResult<Vec<_>>>()?)
        }
        DataType::Decimal128(_, scale) if *scale >= 0 => {
            let decimal = py.import("decimal")?.getattr("Decimal")?;
            let a = c.as_primitive::<Decimal128Type>();
            let one = |i| match Decimal::new(a.value(i), scale.unsigned_abs())
                .filter(|_| a.is_valid(i))
            {
                Some(d) => decimal.call1((d.to_string(),)).map(Some),
                None => Ok(None),
            };
            PyList::new(py, rows.map(one).collect::<PyResult<Vec<_>>>()?)
        }

        DataType::Utf8 => {
            listed!(c.as_string::<i32>(), |a: &arrow_array::StringArray, i| PyString::new(
                py,
                a.value(i)
            ))
        }
        DataType::Binary => {
            listed!(c.as_binary::<i32>(), |a: &arrow_array::BinaryArray, i| PyBytes::new(
                py,
                a.value(i)
            ))
        }

        DataType::Struct(_) | DataType::Map(..) => to_dicts(py, c),
        DataType::List(_) => {
            let a = c.as_list::<i32>();
            let lists = rows
                .map(|i| a.is_valid(i).then(|| to_list(py, &a.value(i))).transpose())
                .collect::<PyResult<Vec<_>>>()?;
            PyList::new(py, lists)
        }
        // A callback may return a narrower or view type. Cast it as the engine would.
        other => match Type::of_arrow(other) {
            Some(t) if t.arrow() != *other => {
                to_list(py, &arrow_cast::cast(c, &t.arrow()).map_err(|e| arrow_error(&e))?)
            }
            _ => Err(PyTypeError::new_err(format!(
                "cannot convert a column of type {other} to Python values; read it as Arrow"
            ))),
        },
    }
}

/// A time beyond Python's years, such as a database's infinity, is its number of milliseconds.
fn datetime<'py>(
    py: Python<'py>,
    micros: i64,
    zone: Option<&Bound<'py, PyTzInfo>>,
) -> PyResult<Bound<'py, PyAny>> {
    use timestamp::{DAY, HOUR, MINUTE, SECOND};
    let (year, month, day) = calendar::date_of(micros.div_euclid(DAY));
    if !(1..=9999).contains(&year) {
        return Ok(micros.div_euclid(1000).into_pyobject(py)?.into_any());
    }

    let clock = micros.rem_euclid(DAY);
    let fields = [month, day, clock / HOUR, clock / MINUTE % 60, clock / SECOND % 60];
    let [month, day, hour, minute, second] = fields.map(|field| field as u8);
    let fraction = (clock % SECOND) as u32;
    PyDateTime::new(py, year as i32, month, day, hour, minute, second, fraction, zone)
        .map(Bound::into_any)
}
