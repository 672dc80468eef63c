//! Gives columns Parquet's logical types: UTC timestamps, dates and JSON, at any depth.

use arrow_array::cast::AsArray;
use arrow_array::types::{Date32Type, TimestampMillisecondType};
use arrow_array::{Array, ArrayRef, make_array};
use arrow_schema::{DataType, FieldRef, Schema};
use parquet::arrow::ArrowSchemaConverter;
use parquet::basic::{LogicalType, Type as PhysicalType};
use parquet::errors::{ParquetError, Result};
use parquet::schema::types::{SchemaDescriptor, Type, TypePtr};
use std::sync::Arc;
use wellhead_expr::calendar::DAY_MS;
use wellhead_expr::logical::SqlType;

/// The scalar types of the columns, in the depth-first order of Arrow and Parquet.
pub type Leaves<'a> = std::slice::Iter<'a, SqlType>;

pub fn leaves(ty: &SqlType) -> Vec<SqlType> {
    match ty {
        SqlType::List(of) => leaves(of),
        SqlType::Struct(members) => members.iter().flat_map(|(_, ty)| leaves(ty)).collect(),
        SqlType::Map(key, value) => [leaves(key), leaves(value)].concat(),
        scalar => vec![scalar.clone()],
    }
}

pub fn convert(array: &ArrayRef, leaves: &mut Leaves<'_>) -> Result<ArrayRef> {
    if !array.data_type().is_nested() {
        let times = || array.as_primitive::<TimestampMillisecondType>();
        let day = |ms: i64| ms.div_euclid(DAY_MS).clamp(i32::MIN.into(), i32::MAX.into()) as i32;
        return Ok(match leaves.next() {
            Some(SqlType::Timestamp) => Arc::new(times().clone().with_timezone("UTC")),
            Some(
                ty @ (SqlType::SmallInt | SqlType::Integer | SqlType::Real | SqlType::Numeric),
            ) => ty
                .export_to_file(array)
                .map_err(|e| ParquetError::General(e.message().to_owned()))?,
            Some(SqlType::Date) => Arc::new(times().unary::<_, Date32Type>(day)),
            _ => array.clone(),
        });
    }
    let (data, mut children) = (array.to_data(), Vec::new());
    for child in data.child_data() {
        children.push(convert(&make_array(child.clone()), leaves)?.to_data());
    }
    let field = |(i, old): (usize, &FieldRef)| {
        Arc::new((**old).clone().with_data_type(children[i].data_type().clone()))
    };
    let data_type = match data.data_type() {
        DataType::List(of) => DataType::List(field((0, of))),
        DataType::Map(entries, sorted) => DataType::Map(field((0, entries)), *sorted),
        DataType::Struct(all) => DataType::Struct(all.iter().enumerate().map(field).collect()),
        other => other.clone(),
    };
    Ok(make_array(data.into_builder().data_type(data_type).child_data(children).build()?))
}

pub fn descriptor(schema: &Schema, leaves: &mut Leaves<'_>) -> Result<SchemaDescriptor> {
    let root = ArrowSchemaConverter::new().convert(schema)?.root_schema_ptr();
    annotate_json(&root, leaves).map(SchemaDescriptor::new)
}

fn annotate_json(node: &TypePtr, leaves: &mut Leaves<'_>) -> Result<TypePtr> {
    if let Type::GroupType { basic_info, fields } = &**node {
        let fields = fields.iter().map(|f| annotate_json(f, leaves)).collect::<Result<_>>()?;
        return Ok(Arc::new(Type::GroupType { basic_info: basic_info.clone(), fields }));
    }
    if !leaves.next().is_some_and(SqlType::is_json) {
        return Ok(node.clone());
    }
    Type::primitive_type_builder(node.name(), PhysicalType::BYTE_ARRAY)
        .with_repetition(node.get_basic_info().repetition())
        .with_logical_type(Some(LogicalType::Json))
        .build()
        .map(Arc::new)
}
