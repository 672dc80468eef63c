//! The plan of a query that selects the rows of a table by equalities on the leading columns of its
//! key. A node reads them from its copy of the table, and the select list is computed here.
//!
//! Whatever keeps a lookup from giving a scan's result leaves the query to a scan, which also
//! reports its errors.

use crate::stored::Client;
use crate::stored::protocol::Lookup;
use base64::prelude::{BASE64_STANDARD, Engine};
use std::sync::Arc;
use std::time::Duration;
use wellhead_expr::chunk::Chunk;
use wellhead_expr::expr::{Bound, Expr};
use wellhead_expr::failures::FailureScope;
use wellhead_expr::logical::SqlType;
use wellhead_expr::notice::Notice;
use wellhead_expr::{Field, Schema, Type};
use wellhead_sql::plan::{
    Body, BoundQuery, ColumnId, Distinct, Select, Source, arguments, conjuncts, is_volatile,
};
use wellhead_sql::{Parameters, Postgres};
use wellhead_streams_engine::state::rows;
use wellhead_streams_engine::state::rows::{Layout, Rows};
use wellhead_streams_sql::Catalog;

pub(crate) struct KeyLookup {
    pub table: String,
    pub revision: u64,
    key: Vec<(SqlType, KeyPart)>,
    limit: Option<usize>,
    /// The fields of the node's rows, named by their ids in the plan.
    row: Arc<Schema>,
    items: Vec<Bound>,
    result: Arc<Schema>,
    pub types: Vec<SqlType>,
}

enum KeyPart {
    Constant(Expr),
    /// Its name.
    Parameter(String),
}

impl KeyLookup {
    /// None unless the query is a lookup in a stored table.
    pub fn of(bound: &BoundQuery, catalog: &Catalog) -> Option<KeyLookup> {
        let BoundQuery { query, columns, .. } = bound;
        let Body::Select(select) = &query.body else { return None };
        let from = select.from.as_ref().filter(|from| from.window.is_none())?;
        let Source::Scan(scan) = &from.source else { return None };
        let is_plain = only_filters(select)
            && query.order_by.is_empty()
            && query.offset == 0
            && !bound.reads_clock
            && bound.warnings.is_empty();
        if !is_plain || !scan.is_table || scan.as_of.is_some() {
            return None;
        }

        let conditions = conjuncts(&select.filter.as_ref()?.expr);
        let key_columns = from.columns[..scan.key_len].get(..conditions.len())?;
        let part = |id: &ColumnId| {
            let ty = &columns[*id].ty;
            Some((ty.clone(), conditions.iter().find_map(|e| KeyPart::of(e, *id, ty))?))
        };
        let key = key_columns.iter().map(part).collect::<Option<_>>()?;

        let source = catalog.find(&scan.name).ok()?.0.source.as_ref()?;
        let stored = source.key.iter().chain(&source.fields).map(|field| {
            let id = from.columns.iter().find(|id| columns[**id].name == field.name)?;
            Some(Field::new(id.to_string(), field.ty.clone()))
        });
        let row = Schema::new(stored.collect::<Option<_>>()?, 0).ok()?;

        let mut items = Vec::new();
        let mut fields = Vec::new();
        let mut types = Vec::new();
        for item in &select.items {
            let column = &columns[item.id];
            let is_of_row = item.expr.columns().iter().all(|name| row.index(name).is_some());
            let value = Bound::new(&item.expr, &row).ok()?;
            if !is_of_row || is_volatile(&item.expr) || *value.ty() != column.ty.physical() {
                return None;
            }
            items.push(value);
            fields.push(Field::new(&column.name, column.ty.physical()));
            types.push(column.ty.clone());
        }

        Some(KeyLookup {
            table: scan.name.clone(),
            revision: catalog.revision(&scan.name)?,
            key,
            limit: query.limit.map(usize::try_from).transpose().ok()?,
            row,
            items,
            result: Schema::new(fields, 0).ok()?,
            types,
        })
    }

    pub fn parameter_count(&self) -> usize {
        self.key.iter().filter(|(_, part)| matches!(part, KeyPart::Parameter(_))).count()
    }

    /// With `fresh`, the rows reflect everything that was committed before the call.
    pub fn run(
        &self,
        client: &Client,
        (values, pg): (&Parameters, &Postgres),
        fresh: bool,
        timeout: Duration,
    ) -> Option<(Chunk, Vec<Notice>)> {
        let failures = FailureScope::enter();
        let request = Lookup {
            table: self.table.clone(),
            revision: self.revision,
            key: BASE64_STANDARD.encode(self.encoded_key(values, pg)?.get(0)),
            limit: self.limit,
            fresh,
        };
        let found = client.try_lookup(request, timeout)?;

        let encoded = found.rows.iter().map(|row| BASE64_STANDARD.decode(row).ok());
        let encoded: Vec<Vec<u8>> = encoded.collect::<Option<_>>()?;
        let types: Vec<Type> = self.row.fields().iter().map(|field| field.ty.clone()).collect();
        let stored = rows::decode(&types, encoded.iter().map(|row| Some(&row[..])), Layout::Plain);
        let stored = Chunk::new(self.row.clone(), stored.ok()?, vec![0; encoded.len()]);

        let items = self.items.iter().map(|item| item.eval(&stored).ok());
        let result = stored.replace(self.result.clone(), items.collect::<Option<_>>()?);
        failures.take().is_empty().then_some((result, found.warnings))
    }

    fn encoded_key(&self, values: &Parameters, pg: &Postgres) -> Option<Rows> {
        let nothing = Chunk::new(Schema::new(Vec::new(), 0).ok()?, Vec::new(), vec![0]);
        let mut types = Vec::new();
        let mut columns = Vec::new();
        for (ty, part) in &self.key {
            let value = match part {
                KeyPart::Constant(constant) => constant,
                KeyPart::Parameter(name) => &values.get(name)?.as_key(ty, pg)?,
            };
            let value = Bound::new(value, &nothing.schema).ok()?;
            let column = value.eval(&nothing).ok()?;
            if *value.ty() != ty.physical() || column.is_null(0) {
                return None;
            }
            types.push(ty.physical());
            columns.push(column);
        }

        let mut key = Rows::default();
        rows::encode(&types, &columns, 1, Layout::Ordered, &mut key);
        Some(key)
    }
}

fn only_filters(select: &Select) -> bool {
    let Select { joins, group_by, having, windows, qualify, unnests, subqueries, .. } = select;
    joins.is_empty()
        && group_by.is_none()
        && having.is_none()
        && windows.is_empty()
        && qualify.is_none()
        && unnests.is_empty()
        && subqueries.is_empty()
        && select.distinct == Distinct::No
        && select.partition_by.is_none()
}

impl KeyPart {
    /// The value that a condition gives to a column, if equal values have equal bytes.
    fn of(condition: &Expr, column: ColumnId, ty: &SqlType) -> Option<KeyPart> {
        let [a, b] = arguments(condition, "=")? else { return None };
        if matches!(ty.physical(), Type::Float | Type::Numeric | Type::Json)
            || ty.physical().is_nested()
        {
            return None;
        }

        let (a, b) = match (arguments(a, "_pg_micros"), arguments(b, "_pg_micros")) {
            (Some([a]), Some([b])) => (a, b),
            _ => (a, b),
        };
        let is_column = |e: &Expr| {
            let read = arguments(e, "_pg_uuid").filter(|_| *ty == SqlType::PgUuid);
            ColumnId::of(read.map_or(e, |text| &text[0])) == Some(column)
        };
        let value = [(a, b), (b, a)].into_iter().find(|(side, _)| is_column(side))?.1;

        match value {
            Expr::Col(name) => Some(KeyPart::Parameter(name.strip_prefix('$')?.to_owned())),
            _ if value.columns().is_empty() && !is_volatile(value) => {
                Some(KeyPart::Constant(value.clone()))
            }
            _ => None,
        }
    }
}
