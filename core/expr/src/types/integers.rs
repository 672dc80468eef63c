//! The columns that hold 64-bit integers: those of ints and of timestamps.

use super::Type;
use arrow_array::cast::AsArray;
use arrow_array::types::{Int64Type, TimestampMicrosecondType, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef, Int64Array};
use arrow_buffer::ScalarBuffer;
use arrow_schema::{DataType, TimeUnit};
use std::sync::Arc;

/// The numbers of such a column, whatever its nulls. Any other column causes a panic.
#[inline]
pub fn values(column: &dyn Array) -> &ScalarBuffer<i64> {
    match column.data_type() {
        DataType::Int64 => column.as_primitive::<Int64Type>().values(),
        DataType::Timestamp(TimeUnit::Microsecond, _) => {
            column.as_primitive::<TimestampMicrosecondType>().values()
        }
        _ => column.as_primitive::<TimestampMillisecondType>().values(),
    }
}

/// Such a column as one of ints, without a copy.
pub fn as_ints(column: &dyn Array) -> Int64Array {
    Int64Array::new(values(column).clone(), column.nulls().cloned())
}

/// The inverse of [`as_ints`].
pub fn typed(ints: Int64Array, ty: &Type) -> ArrayRef {
    match ty {
        Type::Int => Arc::new(ints),
        Type::Timestamp => Arc::new(ints.reinterpret_cast::<TimestampMillisecondType>()),
        Type::Micros { .. } => {
            Arc::new(ints.reinterpret_cast::<TimestampMicrosecondType>().with_data_type(ty.arrow()))
        }
        _ => unreachable!("a column of {ty} has no integers"),
    }
}
