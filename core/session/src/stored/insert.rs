//! Appends rows. The client encodes them, and a node writes them.

use super::protocol::{ClientRequest, InsertedRecord};
use super::{Client, response};
use base64::prelude::{BASE64_STANDARD, Engine};
use std::time::Duration;
use wellhead_base::props::purpose::Purpose;
use wellhead_base::{Error, Result, SqlState};
use wellhead_formats::format::Format;
use wellhead_formats::topic_schema;
use wellhead_formats::topic_schema::{Column, TopicSchema};
use wellhead_streams_plan::{Sink, Source, SourceKind};
use wellhead_streams_sql::{Catalog, EncodedRecord};

/// A request has at most 1 MiB.
const BATCH_BYTES_MAX: usize = 900 << 10;
/// The JSON around a record's key and value.
const RECORD_OVERHEAD_BYTES: usize = 64;

impl Client {
    /// Returns their number. An error says how many are stored.
    pub(crate) fn write_records(
        &self,
        topic: &str,
        records: Vec<EncodedRecord>,
        timeout: Duration,
    ) -> Result<usize> {
        let records = records.into_iter().map(|record| InsertedRecord {
            key: record.key.map(|bytes| BASE64_STANDARD.encode(bytes)),
            value: record.value.map(|bytes| BASE64_STANDARD.encode(bytes)),
            timestamp_ms: record.timestamp,
        });
        let records: Vec<_> = records.collect();
        let has_times = records.iter().any(|record| record.timestamp_ms.is_some());
        let batches = batches(records)?;
        if has_times
            && let Some(warning) = self.admin.declare_purpose(topic, Purpose::Output, timeout)
        {
            tracing::warn!("{warning}");
        }

        let mut written = 0;
        for records in batches {
            let count = records.len();
            let request = ClientRequest::Produce { topic: topic.to_owned(), records };
            let sent = response::decode(
                self.admin.extension_request(&response::encode_request(&request), timeout),
            );
            sent.map_err(|e| match written {
                0 => e,
                _ => e.reworded(format!("{}. The first {written} rows are stored", e.message())),
            })?;
            written += count;
        }

        Ok(written)
    }

    /// The cluster's definition of this name, or else its topic if that has a stored schema. Rows
    /// are never written by an inferred one.
    pub(crate) fn catalog_with_target(&self, name: &str, timeout: Duration) -> Result<Catalog> {
        let mut catalog = self.catalog_of(Some([name.to_owned()].into()), None, timeout)?;
        if catalog.name_of(name).is_some() {
            return Ok(catalog);
        }
        match topic_schema::fetch(&self.admin, name, timeout) {
            Ok(Some(schema)) => add_stream(&mut catalog, name, schema).map(|()| catalog),
            // The error for the missing name suggests one of the others.
            _ => self.catalog(None, timeout),
        }
    }
}

/// Adds a topic whose rows are written as `load` writes them: whole in the value, as JSON.
fn add_stream(catalog: &mut Catalog, topic: &str, mut schema: TopicSchema) -> Result<()> {
    schema.narrow();
    schema.use_microseconds(&|_| false);
    let (key_only, columns) = schema.source_columns();
    if schema.is_table || !key_only.is_empty() || schema.format != Format::Json {
        return Err(Error::invalid_arg(format!(
            "INSERT needs a declaration of the topic {topic}, because it is not a stream of JSON \
             rows: use CREATE STREAM or CREATE TABLE with its columns"
        )));
    }

    let names = |columns: &[Column]| Some(columns.iter().map(|c| c.name.clone()).collect());
    let sink = Sink {
        topic: topic.to_owned(),
        format: Format::Json,
        key_format: Some(schema.key_format.clone()),
        columns: names(&columns),
        key: names(&schema.key),
        partitions: None,
    };
    let source = Source {
        topic: topic.to_owned(),
        kind: SourceKind::Stream,
        key: Vec::new(),
        key_format: schema.key_format,
        fields: columns.iter().map(Column::field).collect(),
        format: Format::Json,
        time: schema.time,
        idle_after_ms: None,
        from_latest: false,
        strict: false,
        defaults: Vec::new(),
    };
    catalog.add_topic(topic, source, columns.into_iter().map(|c| (c.name, c.ty)).collect())?;
    catalog.set_sink(topic, sink)
}

/// Divides records into requests.
fn batches(records: Vec<InsertedRecord>) -> Result<Vec<Vec<InsertedRecord>>> {
    let (count, mut batches, mut room) = (records.len(), Vec::<Vec<_>>::new(), 0);
    for (record, number) in records.into_iter().zip(1..) {
        let parts = record.key.iter().chain(&record.value);
        let bytes = parts.map(String::len).sum::<usize>() + RECORD_OVERHEAD_BYTES;
        // The node decides about a statement of one row.
        if bytes > BATCH_BYTES_MAX && count > 1 {
            return Err(Error::sql(
                SqlState::StatementTooComplex,
                format!(
                    "row {number} is too large to be inserted with others: insert it alone, or use a \
                 producer"
                ),
            ));
        }
        match batches.last_mut().filter(|_| bytes <= room) {
            Some(batch) => batch.push(record),
            None => {
                batches.push(vec![record]);
                room = BATCH_BYTES_MAX;
            }
        }
        room = room.saturating_sub(bytes);
    }
    Ok(batches)
}
