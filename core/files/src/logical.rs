//! The logical types of columns that were converted from Arrow. A reader's batches hold nested
//! values as JSON and times as text; these types read them back from a topic.

use crate::arrow::type_of;
use crate::rows::Column;
use arrow_schema::{DataType, Field, Schema};
use wellhead_expr::Type;
use wellhead_formats::Format;
use wellhead_formats::topic_schema::{SqlType, TopicSchema};

/// Restores the types, time zones and index of `source`, except where an option has set the type.
pub fn restore(schema: &mut TopicSchema, source: &Schema, converted: &[Column]) {
    let is_text = !matches!(schema.format, Format::Registered(_));
    for ((column, field), converted) in schema.value.iter_mut().zip(source.fields()).zip(converted)
    {
        if converted.field.ty != type_of(field) {
            continue;
        }
        let ty = logical_type(field);
        if is_text || ty.physical() == converted.field.ty {
            column.ty = ty;
        }
        if let DataType::Timestamp(_, zone) = field.data_type() {
            let naive = source.metadata().contains_key("pandas").then_some("");
            column.zone = zone.as_deref().or(naive).map(str::to_owned);
        }
    }
    schema.index = pandas_index(source).unwrap_or_default();
}

pub fn has_zone(source: &Schema, column: usize) -> bool {
    let field = source.fields().get(column);
    field.is_some_and(|field| matches!(field.data_type(), DataType::Timestamp(_, Some(_))))
}

fn logical_type(field: &Field) -> SqlType {
    let member = |field: &Field| match logical_type(field) {
        SqlType::Null => SqlType::Json,
        ty => ty,
    };
    match field.data_type() {
        DataType::Null => SqlType::Null,
        DataType::Date32 | DataType::Date64 => SqlType::Date,
        DataType::Time32(_) | DataType::Time64(_) => SqlType::Time,
        DataType::Duration(_) => SqlType::Interval,
        DataType::Dictionary(_, of) => logical_type(&Field::new("", (**of).clone(), true)),
        DataType::List(of)
        | DataType::LargeList(of)
        | DataType::FixedSizeList(of, _)
        | DataType::ListView(of)
        | DataType::LargeListView(of) => SqlType::List(Box::new(member(of))),
        DataType::Struct(fields) if has_valid_names(fields) => {
            SqlType::Struct(fields.iter().map(|f| (f.name().clone(), member(f))).collect())
        }
        DataType::Map(entries, _) => match entries.data_type() {
            DataType::Struct(entry) if Type::map(type_of(&entry[0]), Type::Json).is_ok() => {
                SqlType::Map(Box::new(type_of(&entry[0]).into()), Box::new(member(&entry[1])))
            }
            _ => SqlType::Json,
        },
        _ => type_of(field).into(),
    }
}

fn has_valid_names(fields: &arrow_schema::Fields) -> bool {
    let members = fields.iter().map(|f| wellhead_expr::Field::new(f.name(), Type::Json));
    Type::structure(members.collect()).is_ok()
}

fn pandas_index(schema: &Schema) -> Option<Vec<String>> {
    let metadata: serde_json::Value =
        serde_json::from_str(schema.metadata().get("pandas")?).ok()?;
    let names = metadata["index_columns"].as_array()?.iter().filter_map(|name| name.as_str());
    Some(names.filter(|name| schema.index_of(name).is_ok()).map(str::to_owned).collect())
}
