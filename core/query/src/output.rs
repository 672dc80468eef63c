//! Converts an executor's Arrow columns to the types of streams.

use arrow_array::{Array, ArrayRef, RecordBatch, StringArray, new_empty_array};
use arrow_cast::display::{ArrayFormatter, FormatOptions};
use arrow_cast::{CastOptions, cast_with_options};
use arrow_schema::{DataType, Field as ArrowField};
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_expr::chunk::kernel;
use wellhead_expr::logical::import;
use wellhead_expr::{Field, Schema, Type};
pub use wellhead_sql::SqlType;

/// The columns of a result. They have the physical types of their SQL types, but dates may be text.
#[derive(Clone, Debug)]
pub struct Output {
    pub schema: Arc<Schema>,
    pub types: Vec<SqlType>,
    /// As in an export.
    dates_as_text: bool,
}

impl Output {
    pub(crate) fn new(columns: Vec<(String, SqlType)>, dates_as_text: bool) -> Result<Output> {
        let field = |(name, ty): &(String, SqlType)| {
            let empty = new_empty_array(&ty.physical().arrow());
            Ok(Field::new(name, printable(&empty, ty, dates_as_text)?.0))
        };
        let schema = Schema::new(columns.iter().map(field).collect::<Result<_>>()?, 0)?;
        Ok(Output { schema, types: columns.into_iter().map(|(_, ty)| ty).collect(), dates_as_text })
    }

    pub fn columns(&self) -> Vec<(String, SqlType)> {
        self.schema.fields().iter().map(|f| f.name.clone()).zip(self.types.clone()).collect()
    }

    /// A batch of the executor as columns of [`Self::schema`].
    pub fn convert(&self, batch: &RecordBatch) -> Result<Vec<ArrayRef>> {
        let convert = |(at, (column, field)): (usize, (_, &Field))| {
            printable(column, &self.types[at], self.dates_as_text)
                .map(|(_, column)| column)
                .map_err(|e| {
                    Error::invalid_arg(format!("column \"{}\": {}", field.name, e.message()))
                })
        };
        batch.columns().iter().zip(self.schema.fields()).enumerate().map(convert).collect()
    }
}

fn printable(column: &ArrayRef, ty: &SqlType, dates_as_text: bool) -> Result<(Type, ArrayRef)> {
    let physical = to_physical(column, ty)?;
    match ty {
        SqlType::Null => Ok((Type::Json, physical)),
        SqlType::Opaque(arrow) if arrow.is_nested() => Ok((Type::Json, physical)),
        _ if dates_as_text && !ty.physical().numeric() => ty.printable(&physical),
        _ => Ok((ty.physical(), physical)),
    }
}

/// Converts any Arrow representation of `ty` to the one that expressions read.
pub(crate) fn to_physical(column: &ArrayRef, ty: &SqlType) -> Result<ArrayRef> {
    let (from, to) = (column.data_type(), ty.physical().arrow());
    match ty {
        _ if *from == to => Ok(column.clone()),
        SqlType::Opaque(_) | SqlType::Json if from.is_nested() => {
            wellhead_files::convert(column, &ArrowField::new("", from.clone(), true), &Type::Json)
        }
        SqlType::Opaque(_) => {
            let options = FormatOptions::default();
            let texts = ArrayFormatter::try_new(column, &options).map_err(kernel)?;
            let text = |row| column.is_valid(row).then(|| texts.value(row).to_string());
            Ok(Arc::new((0..column.len()).map(text).collect::<StringArray>()))
        }
        SqlType::String if *from == DataType::FixedSizeBinary(16) => {
            Ok(wellhead_files::uuids(column))
        }
        _ => cast_exact(&import(column)?, &to),
    }
}

/// Whether a column holds dates, times or intervals as their physical types.
pub(crate) fn needs_export(arrow: &DataType, ty: &SqlType) -> bool {
    !ty.is_physical() && arrow.equals_datatype(&ty.physical().arrow())
}

/// Casts a column, and fails instead of producing nulls.
pub(crate) fn cast_exact(column: &ArrayRef, to: &DataType) -> Result<ArrayRef> {
    if column.data_type() == to {
        return Ok(column.clone());
    }
    cast_with_options(column, to, &CastOptions { safe: false, ..CastOptions::default() })
        .map_err(|e| Error::invalid_arg(e.to_string()))
}
