//! The SQL types of the catalog's columns, and the catalog as the binder sees it.

use super::{Catalog, CatalogObject, Entry, object};
use crate::expr::{Expr, Signature};
use crate::plan::{NodeId, Plan, Source};
use crate::sql::facade::LogicalTypes;
use crate::sql::{EncodedRecord, Kind, Query, backend, values};
use crate::types::Field;
use wellhead_base::Result;
use wellhead_sql::plan::{Body, BoundQuery, TableOptions};
use wellhead_sql::{Relation, RelationKind, SqlType};

impl Catalog {
    /// Adds a topic that can only be read. `*` lists `columns`, in that order; the source's
    /// other columns can be selected by name.
    #[doc(hidden)]
    pub fn add_topic(
        &mut self,
        name: &str,
        source: Source,
        columns: Vec<(String, SqlType)>,
    ) -> Result<()> {
        self.check_name(name, false)?;
        let name = name.to_owned();
        let entry = Entry { name, node: None, source: Some(source), sink: None, grace_ms: 0 };
        let mut o = object(&Plan::default(), None, entry)?;
        let names = columns.iter().map(|(name, _)| name);
        let is_all = names.clone().eq(o.schema.fields().iter().map(|f| &f.name));
        o.listed = (!is_all).then(|| names.cloned().collect());
        o.types.extend(columns.into_iter().filter(|(_, ty)| !ty.is_physical()));
        self.add(o);
        Ok(())
    }

    /// The columns of `SELECT * FROM name`.
    #[doc(hidden)]
    pub fn columns(&self, name: &str) -> Result<Vec<(String, SqlType)>> {
        self.object(name)?;
        let plan = self.bind(&Query::select_all(name))?;
        let columns = plan.query.output.iter().map(|id| plan.columns[*id].clone());
        Ok(columns.map(|column| (column.name, column.ty)).collect())
    }

    /// Like [`crate::sql::encode_rows`], and converts the values of times and intervals.
    pub fn encode_rows(
        &self,
        into: &str,
        columns: Option<&[String]>,
        rows: &[Vec<Expr>],
    ) -> Result<Vec<EncodedRecord>> {
        let o = &self.objects[self.object(into)?];
        values::encode(&o.entry, &o.schema, &o.types, columns.or(o.listed.as_deref()), rows)
    }

    /// The SQL type of a field of a stream or table, also of one that `*` omits.
    #[doc(hidden)]
    pub fn field_type(&self, name: &str, field: &Field) -> Result<SqlType> {
        Ok(type_of(&self.objects[self.object(name)?].types, field))
    }

    /// The fields to show of the last SELECT. None: all of them.
    #[doc(hidden)]
    pub fn result_fields(&self) -> Option<&[String]> {
        self.last_select_list.as_deref()
    }

    /// The SQL type of a field of the node that the last SELECT returned.
    #[doc(hidden)]
    pub fn result_type(&self, node: NodeId, field: &Field) -> SqlType {
        let (selected, types) = &self.last_select;
        if *selected == node { type_of(types, field) } else { (&field.ty).into() }
    }
}

impl wellhead_sql::Catalog for Catalog {
    fn relation(&self, name: &str, _: &TableOptions) -> Result<Relation> {
        let o: &CatalogObject = &self.objects[self.object(name)?];
        Ok(Relation {
            name: o.entry.name.clone(),
            kind: match o.kind {
                _ if o.is_view() => RelationKind::View,
                Kind::Stream => RelationKind::Stream,
                Kind::Table | Kind::GlobalTable => RelationKind::Table,
            },
            columns: o
                .schema
                .fields()
                .iter()
                .map(|f| (f.name.clone(), type_of(&o.types, f)))
                .collect(),
            key_len: o.schema.key_len(),
            listed: o.listed.clone(),
            definition: o.definition.clone(),
        })
    }

    fn user_function(&self, name: &str) -> Option<Signature> {
        self.functions.iter().find(|f| f.name.eq_ignore_ascii_case(name)).cloned()
    }
}

/// The logical types of a query's fields. Its key has the groups that it does not select too.
pub(super) fn result_types(bound: &BoundQuery, rows: &backend::Relation) -> LogicalTypes {
    let mut types = LogicalTypes::new();
    if let Body::Select(select) = &bound.query.body {
        let keys = select.group_by.iter().flat_map(|group_by| &group_by.keys);
        types.extend(keys.map(|key| bound.columns[key.id].clone()).map(|c| (c.name, c.ty)));
    }
    for (field, id) in rows.outputs.iter().zip(&bound.query.output) {
        types.extend(field.clone().map(|field| (field, bound.columns[*id].ty.clone())));
    }
    types.retain(|name, ty| !ty.is_physical() && rows.schema.index(name).is_some());
    types
}

/// A logical type does not apply once a program has changed the physical one.
pub(in crate::sql) fn type_of(types: &LogicalTypes, field: &Field) -> SqlType {
    let logical = types.get(&field.name).filter(|ty| ty.physical() == field.ty);
    logical.cloned().unwrap_or_else(|| (&field.ty).into())
}
