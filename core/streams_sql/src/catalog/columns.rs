//! The SQL types of the catalog's columns, and the catalog as the binder sees it.

use super::{Catalog, CatalogObject, Entry, object};
use crate::expr::Signature;
use crate::logical_types::{LogicalTypes, type_of};
use crate::plan::{NodeId, Plan, RecordDecoder, Sink, Source};
use crate::statement::select_all;
use crate::types::Field;
use crate::values::RecordForm;
use crate::{EncodedRecord, Kind, backend, values};
use arrow_array::ArrayRef;
use std::sync::Arc;
use wellhead_base::{Error, Result};
use wellhead_formats::topic_schema::{self, TopicSchema};
use wellhead_sql::plan::{Body, BoundQuery, TableOptions};
use wellhead_sql::{Mode, Relation, RelationKind, SqlType, with_large_stack};
use wellhead_streams_plan::SourceKind;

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

    /// See [`wellhead_sql::Catalog::has_text_times`].
    #[doc(hidden)]
    pub fn set_text_times(&mut self, has_text_times: bool) {
        self.has_text_times = has_text_times;
    }

    /// Lets INSERT write to a topic that was added for reading.
    #[doc(hidden)]
    pub fn set_sink(&mut self, name: &str, sink: Sink) -> Result<()> {
        let at = self.object(name)?;
        Arc::make_mut(&mut self.objects[at]).entry.sink = Some(sink);
        Ok(())
    }

    /// The columns of `SELECT * FROM name`.
    #[doc(hidden)]
    pub fn columns(&self, name: &str) -> Result<Vec<(String, SqlType)>> {
        self.object(name)?;
        let all = select_all(name)?;
        let plan = with_large_stack(|| wellhead_sql::bind(&all, self, Mode::Continuous))?;
        let columns = plan.query.output.iter().map(|id| plan.columns[*id].clone());
        Ok(columns.map(|column| (column.name, column.ty)).collect())
    }

    /// Encodes rows that have each field of the schema. With `deletes`, they are tombstones.
    #[doc(hidden)]
    pub fn encode_columns(
        &self,
        into: &str,
        fields: &[ArrayRef],
        deletes: bool,
    ) -> Result<Vec<EncodedRecord>> {
        let o = &self.objects[self.object(into)?];
        let form = RecordForm { deletes, repeats_key: o.declaration.is_some() };
        values::encode_cells(&o.entry, &o.schema, fields, form)
    }

    /// The fields of a table's records. Fails if one cannot be read.
    #[doc(hidden)]
    pub fn decode_records(
        &self,
        table: &str,
        keys: &[Option<&[u8]>],
        values: &[Option<&[u8]>],
    ) -> Result<Vec<ArrayRef>> {
        let o = &self.objects[self.object(table)?];
        let source = o.entry.source.as_ref().expect("a table has a topic");
        let lenient = Source { strict: false, ..source.clone() };
        let (fields, mut unreadable) =
            RecordDecoder::new(&lenient, &o.schema)?.decode(keys, values)?;
        match unreadable.pop_first() {
            Some((_, why)) => {
                Err(Error::invalid_arg(format!("a row of {table} cannot be read: {why}")))
            }
            None => Ok(fields),
        }
    }

    /// The SQL type of a field of a stream or table, also of one that `*` omits.
    #[doc(hidden)]
    pub fn field_type(&self, name: &str, field: &Field) -> Result<SqlType> {
        Ok(type_of(&self.objects[self.object(name)?].types, field))
    }

    /// What a query needs to read a declared topic without its declaration.
    #[doc(hidden)]
    pub fn declared_schema(&self, name: &str) -> Result<Option<TopicSchema>> {
        let Some(source) = &self.objects[self.object(name)?].entry.source else { return Ok(None) };
        let columns = |fields: &[Field]| -> Result<Vec<_>> {
            let column =
                |f: &Field| Ok(topic_schema::Column::new(&f.name, self.field_type(name, f)?));
            fields.iter().map(column).collect()
        };
        let mut schema = TopicSchema::new(source.format.clone(), columns(&source.fields)?);
        (schema.key, schema.key_format) = (columns(&source.key)?, source.key_format.clone());
        (schema.is_table, schema.time) = (source.kind != SourceKind::Stream, source.time.clone());
        Ok(Some(schema))
    }

    /// The fields to show of a live table, whose changes also have the rest of its key.
    #[doc(hidden)]
    pub fn table_fields(&self, schema: &crate::Schema) -> Option<Vec<String>> {
        self.last_select_list.clone().or_else(|| backend::without_ranking_key(schema))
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
            instants: o.instants.clone(),
            listed: o.listed.clone().or_else(|| o.without_ranking_key()),
            definition: o.definition.clone(),
        })
    }

    fn user_function(&self, name: &str) -> Option<Signature> {
        self.functions.iter().find(|f| f.name.eq_ignore_ascii_case(name)).cloned()
    }
}

/// The catalog of continuous queries. Released plans depend on the key of a ranking in their `*`.
pub(crate) struct WithRankingKeys<'a> {
    pub catalog: &'a Catalog,
    pub has_int_sums: bool,
}

impl wellhead_sql::Catalog for WithRankingKeys<'_> {
    fn relation(&self, name: &str, options: &TableOptions) -> Result<Relation> {
        let listed = self.catalog.objects[self.catalog.object(name)?].listed.clone();
        Ok(Relation { listed, ..wellhead_sql::Catalog::relation(self.catalog, name, options)? })
    }

    fn user_function(&self, name: &str) -> Option<Signature> {
        self.catalog.user_function(name)
    }

    fn has_int_sums(&self) -> bool {
        self.has_int_sums
    }

    fn has_text_times(&self) -> bool {
        self.catalog.has_text_times
    }
}

impl CatalogObject {
    /// The other columns of a query's result, if its key has a rank that it does not select.
    fn without_ranking_key(&self) -> Option<Vec<String>> {
        // A declaration always has a key format.
        self.entry.sink.as_ref().filter(|sink| sink.key_format.is_none())?;
        backend::without_ranking_key(&self.schema)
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

/// The fields of a query's result that are a `timestamptz`.
pub(super) fn result_instants(bound: &BoundQuery, rows: &backend::Relation) -> Vec<String> {
    let fields = rows.outputs.iter().zip(&bound.query.output);
    fields.filter(|(_, id)| bound.columns[**id].is_instant).filter_map(|(f, _)| f.clone()).collect()
}

/// The indexes of a source's DATE values. A key stays as it was written, like its partition.
pub(super) fn date_columns(source: &Source, types: &LogicalTypes) -> Vec<usize> {
    let values = source.fields.iter().zip(source.key.len()..);
    values.filter(|(field, _)| type_of(types, field) == SqlType::Date).map(|(_, at)| at).collect()
}
