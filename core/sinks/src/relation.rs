//! The stream or table that a sink reads.

use serde::{Deserialize, Serialize};
use std::collections::BTreeMap;
use wellhead_base::Result;
use wellhead_expr::expr::{Expr, col, lit};
use wellhead_expr::logical::SqlType;
use wellhead_expr::{Field, Schema, Type};
use wellhead_formats::format::SourceSchema;

#[derive(Clone, Debug)]
pub struct Relation {
    pub schema: SourceSchema,
    /// The defaults of the sink's options `strict` and `from`.
    pub strict: bool,
    pub from_latest: bool,
    pub details: RelationDetails,
}

/// What a sink stores about its relation besides the schema of the records.
#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
#[serde(default)]
pub struct RelationDetails {
    /// The columns that hold dates, times or intervals.
    pub logical_types: BTreeMap<String, SqlType>,
    pub metadata_columns: Vec<(String, Expr)>,
    /// The end of the topic when the sink was created, if it starts there.
    pub end: Option<TopicOffsets>,
}

#[derive(Clone, Debug, Default, PartialEq, Serialize, Deserialize)]
pub struct TopicOffsets {
    /// None applies to any topic of the name.
    pub topic_id: Option<String>,
    pub offsets: BTreeMap<i32, i64>,
}

#[derive(Clone, Debug)]
pub struct Column {
    pub name: String,
    pub ty: SqlType,
}

impl Relation {
    /// The key columns, then the value columns.
    pub(crate) fn stored_fields(&self) -> Vec<Field> {
        [&self.schema.key[..], &self.schema.fields].concat()
    }

    /// A sink of release 0.5.0 has stored its timestamps as strings with a logical type.
    pub(crate) fn with_typed_times(mut self) -> Relation {
        for field in self.schema.key.iter_mut().chain(&mut self.schema.fields) {
            let typed = self.details.logical_types.get(&field.name).map(SqlType::physical);
            if let Some(typed) = typed.filter(|ty| ty.with_text_times() == field.ty) {
                field.ty = typed;
            }
        }
        self
    }

    /// Gives a table without a key a last column, by which its only row can be upserted.
    pub(crate) fn with_constant_key(&self) -> Relation {
        let mut relation = self.clone();
        if !self.schema.is_stream && self.schema.key.is_empty() {
            relation.details.metadata_columns.push(("_row".to_owned(), lit(1)));
        }
        relation
    }

    /// The METADATA column that has exactly this pseudo-column, such as `_offset`.
    pub(crate) fn metadata_column(&self, pseudo: &str) -> Option<&str> {
        let is_shadowed = self.stored_fields().iter().any(|field| field.name == pseudo);
        let forms = [col(pseudo), col(pseudo).cast(Type::Int)];
        let found = self.details.metadata_columns.iter().find(|(_, value)| forms.contains(value));
        found.filter(|_| !is_shadowed).map(|(name, _)| name.as_str())
    }

    /// The stored columns, then the METADATA columns.
    pub(crate) fn columns(&self) -> Result<Vec<Column>> {
        let mut fields = self.stored_fields();
        let schema = Schema::new(fields.clone(), 0)?;
        for (name, value) in &self.details.metadata_columns {
            fields.push(Field::new(name, value.ty(&schema)?));
        }
        let column = |Field { name, ty }| {
            let logical = self.details.logical_types.get(&name).filter(|t| t.physical() == ty);
            Column { ty: logical.cloned().unwrap_or(ty.into()), name }
        };
        Ok(fields.into_iter().map(column).collect())
    }
}

impl From<SourceSchema> for Relation {
    fn from(schema: SourceSchema) -> Relation {
        Relation { schema, strict: false, from_latest: false, details: RelationDetails::default() }
    }
}
