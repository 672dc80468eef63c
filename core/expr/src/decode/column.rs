//! Column builders, to which decoders append values and which produce Arrow arrays.
//!
//! A builder has one entry per appended row. An invalid row is either removed (`truncate`) or set
//! to null (`void`). Arrow's offsets have 32 bits, so appending fails beyond 2 GiB.

use crate::types::{Field, Type, integers, nested};
use crate::{Decimal, decimal, numeric};
use arrow_array::cast::AsArray;
use arrow_array::{
    ArrayRef, BinaryArray, BooleanArray, Decimal128Array, Float64Array, Int64Array, StringArray,
};
use arrow_buffer::{BooleanBuffer, Buffer, NullBuffer, OffsetBuffer, ScalarBuffer};
use std::ops::Range;
use std::sync::Arc;

/// A builder of one column. Appending a value of another type panics.
pub struct Column {
    ty: Type,
    data: ColumnData,
    valid: Vec<bool>,
    nulls: usize,
    /// See [`Column::convert_scalars`].
    pub(super) converts: bool,
}

enum ColumnData {
    Bool(Vec<bool>),
    /// Int and the timestamps.
    Int(Vec<i64>),
    Float(Vec<f64>),
    Decimal(Vec<i128>),
    /// String, Json, Bytes and Numeric: offsets starting with 0, and the data.
    Bytes(Vec<i32>, Vec<u8>),
    /// List and Map. The elements of a map are structs of key and value.
    List(Vec<i32>, Box<Column>),
    Struct(Vec<Column>),
}

/// The error for a 32-bit offset overflow.
pub(crate) const TOO_LONG: &str = "the column would hold more than 2 GiB in one chunk";

impl Column {
    pub fn new(ty: &Type, rows: usize) -> Column {
        let ends = || {
            let mut e = Vec::with_capacity(rows + 1);
            e.push(0);
            e
        };
        let data = match ty {
            Type::Bool => ColumnData::Bool(Vec::with_capacity(rows)),
            Type::Int | Type::Timestamp | Type::Micros { .. } => {
                ColumnData::Int(Vec::with_capacity(rows))
            }
            Type::Float => ColumnData::Float(Vec::with_capacity(rows)),
            Type::Decimal { .. } => ColumnData::Decimal(Vec::with_capacity(rows)),
            Type::String | Type::Json | Type::Bytes | Type::Numeric => {
                ColumnData::Bytes(ends(), Vec::new())
            }
            Type::List(of) => ColumnData::List(ends(), Box::new(Column::new(of, 0))),
            Type::Map(key, value) => {
                let entry = vec![
                    Field::new("key", (**key).clone()),
                    Field::new("value", (**value).clone()),
                ];
                ColumnData::List(ends(), Box::new(Column::new(&Type::Struct(entry), 0)))
            }
            Type::Struct(members) => {
                ColumnData::Struct(members.iter().map(|m| Column::new(&m.ty, rows)).collect())
            }
        };
        Column { ty: ty.clone(), data, valid: Vec::with_capacity(rows), nulls: 0, converts: false }
    }
    /// Also takes JSON's numbers and booleans in quotes, and as text, at any depth. That suits a
    /// declared type, whereas such a value disproves an inferred one.
    pub fn convert_scalars(&mut self) {
        self.converts = true;
        match &mut self.data {
            ColumnData::List(_, elements) => elements.convert_scalars(),
            ColumnData::Struct(members) => members.iter_mut().for_each(Column::convert_scalars),
            _ => {}
        }
    }
    #[inline]
    pub fn ty(&self) -> &Type {
        &self.ty
    }
    #[inline]
    pub fn len(&self) -> usize {
        self.valid.len()
    }
    #[inline]
    pub fn is_empty(&self) -> bool {
        self.len() == 0
    }
    #[inline]
    pub fn null(&mut self) {
        match &mut self.data {
            ColumnData::Bool(v) => v.push(false),
            ColumnData::Int(v) => v.push(0),
            ColumnData::Float(v) => v.push(0.0),
            ColumnData::Decimal(v) => v.push(0),
            ColumnData::Bytes(ends, _) => ends.push(ends[ends.len() - 1]),
            ColumnData::List(ends, child) => {
                // Discard the elements of an unfinished list.
                let end = ends[ends.len() - 1];
                child.truncate(end as usize);
                ends.push(end);
            }
            ColumnData::Struct(members) => null_fields(members, self.valid.len()),
        }
        self.valid.push(false);
        self.nulls += 1;
    }
    #[inline]
    pub fn bool(&mut self, x: bool) {
        match &mut self.data {
            ColumnData::Bool(v) => v.push(x),
            _ => unreachable!("a bool for a column of {}", self.ty),
        }
        self.valid.push(true);
    }
    /// Appends an int, or a timestamp in its type's unit.
    #[inline]
    pub fn int(&mut self, x: i64) {
        match &mut self.data {
            ColumnData::Int(v) => v.push(x),
            _ => unreachable!("an integer for a column of {}", self.ty),
        }
        self.valid.push(true);
    }
    /// Appends a time that is a number of units, of which `per_ms` make a millisecond. It drops the
    /// digits that the column lacks.
    pub fn time(&mut self, units: i64, per_ms: i64) -> Result<(), String> {
        let own_per_ms = if matches!(self.ty, Type::Micros { .. }) { 1000 } else { 1 };
        let time = match per_ms / own_per_ms {
            0 => units.checked_mul(own_per_ms / per_ms),
            finer => Some(units.div_euclid(finer)),
        };
        self.int(time.ok_or_else(|| format!("{units} is out of range for a timestamp"))?);
        Ok(())
    }
    pub fn ints(&mut self, values: &[i64]) {
        let ColumnData::Int(v) = &mut self.data else {
            unreachable!("integers for a column of {}", self.ty)
        };
        v.extend_from_slice(values);
        self.valid.resize(v.len(), true);
    }
    #[inline]
    pub fn float(&mut self, x: f64) {
        match &mut self.data {
            ColumnData::Float(v) => v.push(x),
            _ => unreachable!("a float for a column of {}", self.ty),
        }
        self.valid.push(true);
    }
    /// Appends an unscaled value, which must fit the column's precision.
    #[inline]
    pub fn decimal(&mut self, units: i128) {
        match &mut self.data {
            ColumnData::Decimal(v) => v.push(units),
            _ => unreachable!("a decimal for a column of {}", self.ty),
        }
        self.valid.push(true);
    }
    /// Parses and appends a decimal or a numeric. It must fit exactly; nothing is rounded.
    pub fn decimal_text(&mut self, text: &[u8]) -> Result<(), String> {
        let shown = || super::quoted(&String::from_utf8_lossy(text));
        let Type::Decimal { precision, scale } = self.ty else {
            assert_eq!(self.ty, Type::Numeric, "only these have decimal text");
            let value = std::str::from_utf8(text).ok().and_then(Decimal::parse);
            let value = value.ok_or_else(|| format!("{} is not a number of 38 digits", shown()))?;
            return Ok(self.bytes(&numeric::encode(value))?);
        };
        match decimal::read(text, scale) {
            Err(decimal::ParseError::NotANumber) => Err(format!("{} is not a number", shown())),
            Ok((_, false)) => Err(format!("{} has more than {scale} decimal places", shown())),
            Ok((units, true)) if decimal::fits(units, precision) => {
                self.decimal(units);
                Ok(())
            }
            _ => Err(format!(
                "{} has more than {} digits before the point",
                shown(),
                precision - scale
            )),
        }
    }
    /// Appends bytes. For a string column, the caller must have validated them as UTF-8.
    #[inline]
    pub fn bytes(&mut self, x: &[u8]) -> Result<(), &'static str> {
        self.bytes_with(|to| {
            to.extend_from_slice(x);
            Ok(())
        })
    }
    /// Like `bytes` for each range of `source`. The ranges must not overlap.
    #[inline]
    pub fn byte_ranges(
        &mut self,
        source: &[u8],
        ranges: impl Iterator<Item = Range<usize>>,
    ) -> Result<(), &'static str> {
        let ColumnData::Bytes(ends, bytes) = &mut self.data else {
            unreachable!("bytes for a column of {}", self.ty)
        };
        i32::try_from(bytes.len() + source.len()).map_err(|_| TOO_LONG)?;
        ends.extend(ranges.map(|range| {
            super::append_range(bytes, source, range);
            bytes.len() as i32
        }));
        self.valid.resize(ends.len() - 1, true);
        Ok(())
    }
    /// Appends the bytes that `write` produces, or nothing if it fails.
    pub fn bytes_with<E: From<&'static str>>(
        &mut self,
        write: impl FnOnce(&mut Vec<u8>) -> Result<(), E>,
    ) -> Result<(), E> {
        let ColumnData::Bytes(ends, bytes) = &mut self.data else {
            unreachable!("bytes for a column of {}", self.ty)
        };
        let before = bytes.len();
        let wrote =
            write(bytes).and_then(|()| i32::try_from(bytes.len()).map_err(|_| E::from(TOO_LONG)));
        match wrote {
            Ok(end) => ends.push(end),
            Err(e) => {
                bytes.truncate(before);
                return Err(e);
            }
        }
        self.valid.push(true);
        Ok(())
    }
    /// The column of a list's elements; append them, then call `list`.
    #[inline]
    pub fn elements(&mut self) -> &mut Column {
        let ColumnData::List(_, child) = &mut self.data else {
            unreachable!("elements for a column of {}", self.ty)
        };
        child
    }
    /// Ends a list that consists of the elements appended since the previous one.
    #[inline]
    pub fn list(&mut self) -> Result<(), &'static str> {
        let ColumnData::List(ends, child) = &mut self.data else {
            unreachable!("a list for a column of {}", self.ty)
        };
        let end = i32::try_from(child.len())
            .map_err(|_| "the column would hold more than 2^31 list elements in one chunk")?;
        ends.push(end);
        self.valid.push(true);
        Ok(())
    }
    /// The column of a struct's field, if it is declared. Append one value, which replaces an
    /// earlier one of this row, and call `end_struct` after the last field.
    #[doc(hidden)]
    pub fn struct_field(&mut self, name: &[u8]) -> Option<&mut Column> {
        let (Type::Struct(members), ColumnData::Struct(columns)) = (&self.ty, &mut self.data)
        else {
            unreachable!("a member of a column of {}", self.ty)
        };
        let column = &mut columns[members.iter().position(|m| m.name.as_bytes() == name)?];
        column.truncate(self.valid.len());
        Some(column)
    }
    /// Ends a struct. Fields without a value are null.
    #[doc(hidden)]
    pub fn end_struct(&mut self) {
        let ColumnData::Struct(members) = &mut self.data else {
            unreachable!("a struct for a column of {}", self.ty)
        };
        self.valid.push(true);
        members.iter_mut().filter(|m| m.len() < self.valid.len()).for_each(Column::null);
    }
    /// Adds a map entry, whose key and value `append` appends. Call `list` after the last one.
    #[doc(hidden)]
    pub fn entry(
        &mut self,
        append: impl FnOnce(&mut Column, &mut Column) -> Result<(), String>,
    ) -> Result<(), String> {
        let entries = self.elements();
        let ColumnData::Struct(pair) = &mut entries.data else {
            unreachable!("an entry of no map")
        };
        let (key, value) = pair.split_at_mut(1);
        append(&mut key[0], &mut value[0])?;
        if key[0].valid.last() == Some(&false) {
            return Err("a map key is null".to_owned());
        }
        entries.end_struct();
        Ok(())
    }
    /// Keeps the first `rows` rows, and discards the elements of an unfinished list.
    pub fn truncate(&mut self, rows: usize) {
        if rows < self.valid.len() {
            self.nulls -= self.valid[rows..].iter().filter(|v| !**v).count();
            self.valid.truncate(rows);
        }
        match &mut self.data {
            ColumnData::Bool(v) => v.truncate(rows),
            ColumnData::Int(v) => v.truncate(rows),
            ColumnData::Float(v) => v.truncate(rows),
            ColumnData::Decimal(v) => v.truncate(rows),
            ColumnData::Bytes(ends, bytes) => {
                ends.truncate(rows + 1);
                bytes.truncate(ends[ends.len() - 1] as usize);
            }
            ColumnData::List(ends, child) => {
                ends.truncate(rows + 1);
                child.truncate(ends[ends.len() - 1] as usize);
            }
            ColumnData::Struct(members) => members.iter_mut().for_each(|m| m.truncate(rows)),
        }
    }
    /// Sets an appended row to null.
    #[inline]
    pub fn void(&mut self, row: usize) {
        if self.valid[row] {
            self.valid[row] = false;
            self.nulls += 1;
        }
    }
    pub fn finish(self) -> ArrayRef {
        let nulls =
            (self.nulls > 0).then(|| NullBuffer::new(BooleanBuffer::from(self.valid.as_slice())));
        let offsets = |ends: Vec<i32>| OffsetBuffer::new(ScalarBuffer::from(ends));
        match (self.data, &self.ty) {
            (ColumnData::Bool(v), _) => {
                Arc::new(BooleanArray::new(BooleanBuffer::from(v.as_slice()), nulls))
            }
            (ColumnData::Int(v), ty) => integers::typed(Int64Array::new(v.into(), nulls), ty),
            (ColumnData::Float(v), _) => Arc::new(Float64Array::new(v.into(), nulls)),
            (ColumnData::Decimal(v), ty) => {
                Arc::new(Decimal128Array::new(v.into(), nulls).with_data_type(ty.arrow()))
            }
            (ColumnData::Bytes(ends, bytes), Type::Bytes | Type::Numeric) => {
                Arc::new(BinaryArray::new(offsets(ends), Buffer::from_vec(bytes), nulls))
            }
            (ColumnData::Bytes(ends, bytes), _) => {
                Arc::new(StringArray::new(offsets(ends), Buffer::from_vec(bytes), nulls))
            }
            (ColumnData::List(ends, child), Type::List(of)) => {
                nested::list_array(of, offsets(ends), child.finish(), nulls)
            }
            (ColumnData::List(ends, entries), Type::Map(key, value)) => {
                let entries = entries.finish();
                let pair = entries.as_struct().columns();
                nested::map_array((key, &pair[0]), (value, &pair[1]), &ends, nulls.as_ref())
            }
            (ColumnData::Struct(columns), Type::Struct(members)) => nested::struct_array(
                members,
                columns.into_iter().map(Column::finish).collect(),
                nulls,
            ),
            (ColumnData::List(..) | ColumnData::Struct(_), ty) => {
                unreachable!("children in a column of {ty}")
            }
        }
    }
}

/// Makes `row` null in all fields, discarding the values of a struct that failed halfway.
#[inline(never)]
fn null_fields(members: &mut [Column], row: usize) {
    for member in members {
        member.truncate(row);
        member.null();
    }
}
