//! Finds the timestamp columns that an Avro schema declares as dates.

use super::schema::{Id, Node, Schema};
use crate::format::Format;
use crate::format::logical::LogicalType;
use wellhead_expr::logical::SqlType;
use wellhead_expr::types::{Field, Type};

impl Format {
    /// The SQL types of columns that [`Format::fields`] inferred.
    #[doc(hidden)]
    pub fn sql_types(&self, fields: &[Field]) -> Vec<SqlType> {
        let (format, row) = match self.without_time_units() {
            Format::Debezium(of) => (&**of, Some("after")),
            other => (other, None),
        };
        let schema = format.avro_schema().ok().flatten();
        let declared = |field: &Field| {
            let schema = schema.as_ref()?;
            let mut path = row.into_iter().chain(field.name.split('.'));
            let id = path.try_fold(schema.root, |id, name| schema.member(id, name));
            // A schema that is not a record is one column.
            Some(schema.sql_type(id.unwrap_or(schema.root), &field.ty))
        };
        fields.iter().map(|field| declared(field).unwrap_or_else(|| (&field.ty).into())).collect()
    }
}

impl Schema {
    fn member(&self, record: Id, name: &str) -> Option<Id> {
        Some(self.record(record)?.iter().find(|(n, _)| n == name)?.1)
    }

    fn sql_type(&self, id: Id, ty: &Type) -> SqlType {
        let id = self.nullable(id).0;
        match (self.node(id), ty) {
            (Node::Date, Type::Timestamp) => SqlType::Date,
            (_, Type::Timestamp) if self.logical.get(&id) == Some(&LogicalType::Date) => {
                SqlType::Date
            }
            (Node::Array(of), Type::List(ty)) => SqlType::List(Box::new(self.sql_type(*of, ty))),
            (Node::Map(of), Type::Map(key, ty)) => {
                SqlType::Map(Box::new((&**key).into()), Box::new(self.sql_type(*of, ty)))
            }
            (Node::Record(_), Type::Struct(members)) => {
                let member = |Field { name, ty }: &Field| {
                    (
                        name.clone(),
                        self.member(id, name).map_or(ty.into(), |id| self.sql_type(id, ty)),
                    )
                };
                SqlType::Struct(members.iter().map(member).collect())
            }
            _ => ty.into(),
        }
    }
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn dates_are_told_from_timestamps() {
        let schema = r#"{"type":"record","name":"Change","fields":[{"name":"after","type":["null",
            {"type":"record","name":"Row","fields":[
                {"name":"days","type":{"type":"array","items":{"type":"int","logicalType":"date"}}},
                {"name":"day","type":{"type":"int","connect.name":"io.debezium.time.Date"}},
                {"name":"at","type":{"type":"long","logicalType":"timestamp-millis"}}]}]}]}"#;
        let types = |format: &Format| {
            let types = format.sql_types(&format.fields("value").unwrap().unwrap());
            types.iter().map(SqlType::to_string).collect::<Vec<_>>()
        };
        let avro = Format::Avro { schema: schema.to_owned(), framed: false, schema_id: None };
        assert_eq!(types(&avro), ["list<date>", "int", "timestamp"]);
        assert_eq!(types(&Format::Debezium(Box::new(avro))), ["list<date>", "date", "timestamp"]);
    }
}
