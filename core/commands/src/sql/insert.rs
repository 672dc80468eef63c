//! INSERT INTO ... VALUES, which returns when its rows are acknowledged.

use super::error::{Outcome, StatementError};
use crate::connect::Cluster;
use crate::fail::Failure;
use crate::topic::declare_purpose;
use std::time::{Duration, Instant};
use wellhead::streams::{Expr, sql};
use wellhead::{Admin, Code, Error, Producer, ProducerRecord};
use wellhead_base::props::purpose::Purpose;

/// Produces the rows and returns the status message.
pub fn values(
    cluster: &Cluster,
    admin: &Admin,
    catalog: &sql::Catalog,
    into: &str,
    columns: Option<&[String]>,
    rows: &[Vec<Expr>],
) -> Outcome<String> {
    let (entry, ..) = catalog.find(into)?;
    let records = catalog.encode_rows(into, columns, rows)?;
    let topic = entry.sink.as_ref().map_or_default(|s| s.topic.clone());
    if records.iter().any(|record| record.timestamp.is_some()) {
        declare_purpose(cluster, admin, &topic, Purpose::Output);
    }

    let mut properties = vec![("message.timeout.ms", "30000"), ("linger.ms", "1")];
    // The default sends an empty key to any partition, which makes its readers repartition.
    if records.iter().all(|record| record.key.is_some()) {
        properties.push(("partitioner", "consistent"));
    }
    let producer = Producer::new(cluster.properties(&properties))?;

    let mut failed: Option<Error> = None;
    let until = Instant::now() + cluster.timeout.max(Duration::from_secs(30));
    // Reports make room for more, and must not pile up.
    let mut reports = |wait| {
        for r in producer.poll_reports(10_000, wait) {
            failed = failed.take().or(r.error);
        }
        failed.is_none()
    };

    'rows: for r in &records {
        let record = ProducerRecord {
            key: r.key.as_deref(),
            value: r.value.as_deref(),
            timestamp_ms: r.timestamp.unwrap_or(0),
            ..ProducerRecord::to(&topic)
        };
        while let Err(e) = producer.send(&record) {
            if e.code != Code::QUEUE_FULL || Instant::now() > until {
                return Err(e.into());
            }
            if !reports(Duration::from_millis(100)) {
                break 'rows;
            }
        }
    }

    let left = producer.flush(cluster.timeout);
    while producer.reports_waiting() > 0 && reports(Duration::ZERO) {}
    if let Some(e) = failed {
        return Err(StatementError::Other(cluster.topic_failure(admin, &topic, &e)));
    }
    if left > 0 {
        return Err(Failure::new(format!(
            "{left} of {} rows were not acknowledged in time",
            records.len()
        ))
        .into());
    }

    Ok(format!(
        "{} row{} into {}",
        records.len(),
        if records.len() == 1 { "" } else { "s" },
        entry.name
    ))
}
