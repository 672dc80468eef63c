//! The outermost SELECT: its row order, its column names, and its form in a data frame.

use super::Translator;
use super::value::{Definition, Origin, Value, identifier};

use super::scalar::ascending;
use super::scan::ROW_NUMBER;
use crate::export::Export;
use crate::function::Kernel;
use arrow_array::cast::AsArray;
use arrow_schema::{DataType, Field};
use std::sync::atomic::{AtomicBool, Ordering::Relaxed};
use wellhead_base::Result;
use wellhead_expr::Type;
use wellhead_sql::SqlType;
use wellhead_sql::plan::{Body, BoundQuery, Item, Naming, Query, Source};

/// Subqueries become joins, which reorder rows. This restores the order of the scan, unless the
/// sort would keep a LIMIT from ending it.
pub fn keep_scan_order(bound: &mut BoundQuery) {
    if let Query { body: Body::Select(select), order_by, limit: None, .. } = &mut bound.query
        && (order_by.is_empty() && !select.subqueries.is_empty() && select.unnests.is_empty())
        && let Some(item) = &mut select.from
        && let Source::Scan(_) = item.source
    {
        let [number, id] = [(); 2].map(|()| bound.columns.add(ROW_NUMBER, SqlType::Int));
        item.metadata.push((ROW_NUMBER, number));
        let position = select.position;
        select.items.push(Item { id, expr: number.expr(), naming: Naming::Hidden, position });
        order_by.push(ascending(id.expr()));
    }
}

impl Translator<'_> {
    pub fn result(
        &mut self,
        query: &Query,
        output: &mut [(String, SqlType)],
        export: Option<&Export>,
    ) -> Result<String> {
        let block = self.query(query, Vec::new())?;
        let mut list = Vec::new();
        let data_frame = self.catalog.request.is_data_frame && export.is_none();
        for (value, (name, ty)) in block.output.into_iter().zip(output) {
            let is_parquet = data_frame && value.origin == Origin::Parquet;
            let value = if is_parquet { self.with_loaded_type(value, ty)? } else { value };
            let value =
                if data_frame { self.for_data_frame(name, value, ty.clone())? } else { value };
            list.push(format!("{} AS {}", value.sql, identifier(name)));
        }
        Ok(block.rows.select(&list.join(", "), &block.tail))
    }

    /// Released programs get a Parquet column with the type that the file reader gives it. Only a
    /// timestamp keeps its digits below a millisecond.
    fn with_loaded_type(&mut self, value: Value, ty: &mut SqlType) -> Result<Value> {
        let field = Field::new("", value.ty.clone(), true);
        let loaded = wellhead_files::type_of(&field);
        if *ty == SqlType::Timestamp || loaded.arrow() == value.ty {
            return Ok(value);
        }
        *ty = SqlType::from(&loaded);
        let (description, to) = (format!("convert to {loaded}"), loaded.arrow());
        let convert: Kernel =
            Box::new(move |args| wellhead_files::convert(&args[0], &field, &loaded));
        let converted = self.apply(Definition::new(&description, to, convert), &[value])?;
        Ok(Value { origin: Origin::File, ..converted })
    }

    fn for_data_frame(&mut self, name: &str, value: Value, ty: SqlType) -> Result<Value> {
        match (&ty, &value.ty, value.origin) {
            // A member that is a JSON string loses its quotes.
            (SqlType::Json, _, Origin::Computed) => {
                let value = self.physical(&value, &ty)?;
                let value = self.apply(number_check(name), &[value])?;
                let json = self.define(value, ty);
                self.scalar(&json.cast(Type::String))
            }
            (SqlType::Null, ..) => Ok(Value::new("NULL", DataType::Null)),
            (SqlType::Timestamp, DataType::Timestamp(_, None), Origin::Frame) => Ok(value),
            (SqlType::Timestamp, DataType::Timestamp(unit, _), _) => {
                let utc = DataType::Timestamp(*unit, Some("UTC".into()));
                Ok(value.cast(&DataType::Int64).cast(&utc))
            }
            _ => self.exported(&value, &ty),
        }
    }
}

/// Passes JSON on, and logs the first number. As text, it would not sum or sort as one.
fn number_check(column: &str) -> Definition {
    let (column, is_reported) = (column.to_owned(), AtomicBool::new(false));
    let check: Kernel = Box::new(move |args| {
        let is_number = |json: &str| json.starts_with(|c: char| c.is_ascii_digit() || c == '-');
        if !is_reported.load(Relaxed)
            && args[0].as_string::<i32>().iter().flatten().any(is_number)
            && !is_reported.swap(true, Relaxed)
        {
            tracing::warn!(
                "column \"{column}\" is json, so a data frame has its numbers as text: cast it, as \
                 in CAST(... AS float)"
            );
        }
        Ok(args[0].clone())
    });
    Definition { identity: None, ..Definition::new("find numbers", DataType::Utf8, check) }
}
