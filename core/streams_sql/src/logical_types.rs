//! The SQL types of columns, beside a schema that has only their physical types.

use crate::types::Field;
use std::collections::BTreeMap;
use wellhead_sql::SqlType;
use wellhead_sql::syntax::Column;

/// The columns whose SQL type is not their physical type, such as dates.
pub(crate) type LogicalTypes = BTreeMap<String, SqlType>;

pub(crate) fn of_columns(columns: &[Column]) -> LogicalTypes {
    let mut types = LogicalTypes::new();
    let logical = columns.iter().filter(|c| !c.ty.is_physical());
    types.extend(logical.map(|c| (c.name.clone(), c.ty.clone())));
    types
}

/// The columns that are declared as `timestamptz`.
pub(crate) fn instants(columns: &[Column]) -> Vec<String> {
    columns.iter().filter(|c| c.is_instant).map(|c| c.name.clone()).collect()
}

/// A logical type does not apply once a program has changed the physical one.
pub(crate) fn type_of(types: &LogicalTypes, field: &Field) -> SqlType {
    let logical = types.get(&field.name).filter(|ty| ty.physical() == field.ty);
    logical.cloned().unwrap_or_else(|| (&field.ty).into())
}
