//! Scans. Each is a table of its own for the executor.

use super::Translator;
use super::rows::{Block, Rows};
use super::value::{Value, identifier};
use crate::input::{Input, InputSource, Table};
use arrow_schema::{DataType, TimeUnit};
use std::collections::BTreeMap;
use wellhead_base::{Error, Result, SqlState, paths};
use wellhead_expr::expr::{Expr, PSEUDO, Scalar, call, lit};
use wellhead_expr::{Type, headers};
use wellhead_sql::SqlType;
use wellhead_sql::plan::{FromItem, Scan};
use wellhead_sql::typing::{Typed, scanned};

/// Metadata that numbers the rows of a scan.
pub const ROW_NUMBER: &str = "_row";

impl Translator<'_> {
    pub fn scan(&mut self, item: &FromItem, scan: &Scan, pushed: Vec<Expr>) -> Result<Rows> {
        let mut table = self.catalog.table(scan)?.as_of(scan.as_of_ms()?);
        self.row_bytes = self.row_bytes.max(table.row_bytes);
        if let Some(window) = &item.window {
            self.read.extend(window.partition_by.iter().chain([&window.time]));
        }

        let columns = item.columns.iter().copied().zip(table.columns.clone());
        let (ids, columns): (Vec<_>, Vec<_>) =
            columns.filter(|(id, _)| self.read.contains(id)).unzip();
        if let InputSource::Topic(topic) = &mut table.source {
            let declared = columns.iter().map(|(name, _)| name.as_str()).zip(ids.iter().copied());
            let named = declared.chain(item.metadata.iter().copied());
            let fields: Vec<_> =
                named.filter_map(|(name, id)| Some((id, topic.topic.find(name)?))).collect();
            self.push_into_scan(topic, &fields, pushed)?;
        }

        let mut parts = Vec::new();
        for (constants, source) in partitions(&table) {
            let mut rows = Rows::new(format!("input_{}", self.inputs.len()));
            if let InputSource::Topic(_) = source {
                rows.is_stream = !scan.is_table;
                for (name, ty) in PSEUDO {
                    rows.metadata.insert(name, self.stored(&table, name, &ty.into())?);
                }
                if self.reads_headers {
                    let value = self.stored(&table, headers::COLUMN, &SqlType::Json)?;
                    rows.metadata.insert(headers::COLUMN, value);
                }
            }

            let value = |(name, ty): &(String, SqlType)| match constants.get(name) {
                Some(text) => {
                    let text = Expr::Lit(text.clone().map_or(Scalar::Null, Scalar::String));
                    self.scalar(&text.cast(ty.physical()))
                }
                None => self.stored(&table, name, ty),
            };
            let values = columns.iter().map(value).collect::<Result<_>>()?;
            let (name, schema) = (scan.name.clone(), table.schema.clone());
            self.inputs.push(Input { table: rows.from.clone(), name, schema, source });
            parts.push(Block::new(rows, values));
        }

        let (mut rows, values) = self.combine(parts, "UNION ALL");
        if let Some((_, id)) = item.metadata.iter().find(|(name, _)| *name == ROW_NUMBER) {
            let number = match table.source {
                // Its rows have no order, and numbering them would prevent pruning.
                InputSource::Parquet(_) => Value::int("0"),
                _ => self.row_number(&mut rows, &[], ""),
            };
            self.values.insert(*id, number);
        }

        self.bind(&ids, values);
        Ok(rows)
    }

    fn stored(&mut self, table: &Table, name: &str, ty: &SqlType) -> Result<Value> {
        let missing =
            || Error::sql(SqlState::UndefinedColumn, format!("there is no column \"{name}\""));
        let (_, field) = table.schema.column_with_name(name).ok_or_else(missing)?;
        let value = Value::new(identifier(name), field.data_type().clone());
        if let (InputSource::Topic(scan), SqlType::Date) = (&table.source, ty)
            && scan.topic.source.fields.iter().any(|field| field.name == name)
        {
            // A producer may have written a time of day.
            let time = self.define(value, SqlType::Timestamp);
            return self.scalar(&call("date_trunc", [lit("day"), time]));
        }
        if let (InputSource::Files(_), SqlType::Time) = (&table.source, ty) {
            let text = Typed::new(self.define(value, SqlType::Time), SqlType::Time);
            return self.scalar(&scanned(text).expr);
        }
        if let (DataType::Timestamp(TimeUnit::Nanosecond, _), Type::Micros { .. }) =
            (&value.ty, ty.physical())
        {
            return self.physical(&value, ty);
        }
        if let (DataType::Duration(_), SqlType::PgInterval) = (&value.ty, ty) {
            let micros = value.cast(&DataType::Duration(TimeUnit::Microsecond));
            let micros = micros.cast(&DataType::Int64).cast(&DataType::Utf8);
            let micros = self.define(micros, SqlType::String);
            return self.scalar(&call("||", [micros, lit(" microseconds")]));
        }
        let is_uuid = *ty == SqlType::String && value.ty == DataType::FixedSizeBinary(16);
        if is_uuid { self.physical(&value, ty) } else { Ok(value) }
    }
}

type PartitionValues = BTreeMap<String, Option<String>>;

/// Groups Parquet files by the values of their Hive partition columns.
fn partitions(table: &Table) -> Vec<(PartitionValues, InputSource)> {
    let (InputSource::Parquet(files), Some(hive)) = (&table.source, &table.partitioning) else {
        return vec![(PartitionValues::new(), table.source.clone())];
    };
    let mut groups = BTreeMap::<_, Vec<_>>::new();
    for file in files {
        let value = |(name, _): &(String, _)| (name.clone(), hive.value(file, name).flatten());
        let values: PartitionValues = hive.columns.iter().map(value).collect();
        groups.entry(values).or_default().push(paths::resolve(file));
    }
    groups.into_iter().map(|(values, files)| (values, InputSource::Parquet(files))).collect()
}
