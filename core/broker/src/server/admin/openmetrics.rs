//! Metric names, units, help texts and labels, encoded as OpenMetrics. Names follow the Prometheus
//! conventions: base units, and `_total` for counters.

use super::lag::Lag;
use super::snapshot::{GroupMetrics, MetricsSnapshot, PartitionMetrics, TopicMetrics};
use prometheus_client::collector::Collector;
use prometheus_client::encoding::{DescriptorEncoder, EncodeMetric, MetricEncoder, text::encode};
use prometheus_client::metrics::MetricType;
use prometheus_client::registry::{Registry, Unit};
use std::fmt;
use wellhead_base::meter::{BUCKETS_US, HistogramSnapshot};

pub fn write(page: MetricsSnapshot) -> Result<String, fmt::Error> {
    let mut registry = Registry::default();
    registry.register_collector(Box::new(page));
    let mut out = String::new();
    encode(&mut out, &registry)?;
    Ok(out)
}

type Labels<'a> = Vec<(&'static str, &'a str)>;

/// One metric with all its label sets.
struct MetricFamily<'a> {
    name: &'a str,
    help: &'static str,
    unit: Option<Unit>,
    rows: Vec<(Labels<'a>, Value)>,
}

enum Value {
    Gauge(i64),
    GaugeF(f64),
    Counter(u64),
    CounterF(f64),
    Histogram(HistogramSnapshot),
}

impl EncodeMetric for Value {
    fn encode(&self, mut encoder: MetricEncoder<'_>) -> fmt::Result {
        match self {
            Value::Gauge(v) => encoder.encode_gauge(v),
            Value::GaugeF(v) => encoder.encode_gauge(v),
            Value::Counter(v) => {
                encoder.encode_counter::<prometheus_client::encoding::NoLabelSet, _, u64>(v, None)
            }
            Value::CounterF(v) => {
                encoder.encode_counter::<prometheus_client::encoding::NoLabelSet, _, u64>(v, None)
            }
            Value::Histogram(d) => {
                let mut buckets: Vec<(f64, u64)> =
                    BUCKETS_US.iter().zip(d.buckets).map(|(us, n)| (*us as f64 / 1e6, n)).collect();
                let beyond = d.count.saturating_sub(d.buckets.iter().sum());
                buckets.push((f64::INFINITY, beyond));
                encoder.encode_histogram::<prometheus_client::encoding::NoLabelSet>(
                    d.sum_us as f64 / 1e6,
                    d.count,
                    &buckets,
                    None,
                )
            }
        }
    }
    fn metric_type(&self) -> MetricType {
        match self {
            Value::Gauge(_) | Value::GaugeF(_) => MetricType::Gauge,
            Value::Counter(_) | Value::CounterF(_) => MetricType::Counter,
            Value::Histogram(_) => MetricType::Histogram,
        }
    }
}

impl MetricFamily<'_> {
    fn write(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some((_, first)) = self.rows.first() else { return Ok(()) };
        let mut metric = encoder.encode_descriptor(
            self.name,
            self.help,
            self.unit.as_ref(),
            first.metric_type(),
        )?;
        for (labels, value) in &self.rows {
            if labels.is_empty() {
                return value.encode(metric);
            }
            value.encode(metric.encode_family(labels)?)?;
        }
        Ok(())
    }
}

impl Collector for MetricsSnapshot {
    fn encode(&self, mut encoder: DescriptorEncoder<'_>) -> Result<(), fmt::Error> {
        self.node(&mut encoder)?;
        self.file_system(&mut encoder)?;
        self.cluster(&mut encoder)?;
        self.topics(&mut encoder)?;
        if self.by_partition {
            self.partitions(&mut encoder)?;
        }
        self.groups(&mut encoder)?;
        self.listed(&mut encoder)?;
        self.process(&mut encoder)
    }
}

impl MetricsSnapshot {
    fn node(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let unlabeled = |v| vec![(Labels::new(), v)];
        let (version, commit) = (env!("CARGO_PKG_VERSION"), wellhead_base::build_info::commit());
        let families = [
            MetricFamily {
                name: "wellhead_build_info",
                help: "The version and git commit of this node",
                unit: None,
                rows: vec![(vec![("version", version), ("commit", commit)], Value::Gauge(1))],
            },
            MetricFamily {
                name: "wellhead_uptime",
                help: "Time since the node started",
                unit: Some(Unit::Seconds),
                rows: unlabeled(Value::GaugeF(self.uptime_seconds)),
            },
            MetricFamily {
                name: "wellhead_connections",
                help: "Open client connections",
                unit: None,
                rows: unlabeled(Value::Gauge(self.connections as i64)),
            },
            MetricFamily {
                name: "wellhead_ingest_requests",
                help: "HTTP ingest requests",
                unit: None,
                rows: self
                    .ingest_responses
                    .iter()
                    .map(|(status, n)| (vec![("status", &**status)], Value::Counter(*n)))
                    .collect(),
            },
            MetricFamily {
                name: "wellhead_ingest_records",
                help: "Records of successful HTTP ingest requests, by outcome",
                unit: None,
                rows: self
                    .ingest_records
                    .iter()
                    .map(|(outcome, n)| (vec![("outcome", *outcome)], Value::Counter(*n)))
                    .collect(),
            },
            MetricFamily {
                name: "wellhead_logins_failed",
                help: "Failed authentication attempts",
                unit: None,
                rows: unlabeled(Value::Counter(self.failed_authentications)),
            },
            MetricFamily {
                name: "wellhead_request_duration",
                help: "Time from a request's arrival until its response is ready, including \
                     fetch and rebalance waits",
                unit: Some(Unit::Seconds),
                rows: self
                    .requests
                    .iter()
                    .map(|(api, d)| (vec![("api", *api)], Value::Histogram(d.clone())))
                    .collect(),
            },
            MetricFamily {
                name: "wellhead_commit_duration",
                help: "Duration of group commits (fdatasync) for topics with fsync durability",
                unit: Some(Unit::Seconds),
                rows: unlabeled(Value::Histogram(self.commits.clone())),
            },
            MetricFamily {
                name: "wellhead_data_directory_online",
                help: "1 while records can be written; 0 after a failed sync, until a restart",
                unit: None,
                rows: unlabeled(Value::Gauge(i64::from(self.online))),
            },
            MetricFamily {
                name: "wellhead_recovering",
                help: "1 during log recovery after an unclean shutdown",
                unit: None,
                rows: unlabeled(Value::Gauge(i64::from(self.recovering))),
            },
            MetricFamily {
                name: "wellhead_transactions_open",
                help: "Incomplete transactions that this node coordinates",
                unit: None,
                rows: unlabeled(Value::Gauge(self.open_transactions as i64)),
            },
            MetricFamily {
                name: "wellhead_hanging_transactions_aborted",
                help: "Transactions that this node aborted because no coordinator knew them",
                unit: None,
                rows: unlabeled(Value::Counter(self.hanging_transactions_aborted)),
            },
        ];

        families.iter().try_for_each(|f| f.write(encoder))
    }

    fn file_system(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let Some((size, free)) = self.disk else { return Ok(()) };
        let bytes = |name, help, n: u64| MetricFamily {
            name,
            help,
            unit: Some(Unit::Bytes),
            rows: vec![(Labels::new(), Value::Gauge(n.min(i64::MAX as u64) as i64))],
        };
        bytes("wellhead_disk_size", "Size of the data directory's file system", size)
            .write(encoder)?;
        bytes("wellhead_disk_free", "Available space on the data directory's file system", free)
            .write(encoder)
    }

    fn listed(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        for metric in
            [&self.share, &self.key_index, &self.tier, &self.extension].into_iter().flatten()
        {
            let kind = if metric.counter { Value::CounterF } else { Value::GaugeF };
            let rows = metric.samples.iter().map(|(labels, value)| {
                (labels.iter().map(|(name, text)| (*name, &**text)).collect(), kind(*value))
            });
            let name = &format!("wellhead_{}", metric.name);
            MetricFamily { name, help: metric.help, unit: None, rows: rows.collect() }
                .write(encoder)?;
        }
        Ok(())
    }

    fn cluster(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let mut write = |name, help, unit, value| {
            MetricFamily { name, help, unit, rows: vec![(Labels::new(), value)] }.write(encoder)
        };
        for &(name, help, value) in &self.cluster {
            write(name, help, None, Value::Gauge(value as i64))?;
        }
        write(
            "wellhead_node_replicas_repaired",
            "Damaged replicas that were truncated to be fetched again",
            None,
            Value::Counter(self.replicas_repaired),
        )?;
        write(
            "wellhead_scrubbed",
            "Bytes whose checksums the background scrub has verified",
            Some(Unit::Bytes),
            Value::Counter(self.scrubbed_bytes),
        )
    }

    fn topics(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let known = self.topics.iter().filter(|t| !t.durability.is_empty());
        let durability = known
            .map(|t| (vec![("topic", &*t.name), ("durability", t.durability)], Value::Gauge(1)))
            .collect();
        MetricFamily {
            name: "wellhead_topic_info",
            help: "The topic's durability class (fsync: acks=all means on disk; page-cache: a \
                 power failure may lose acknowledged records)",
            unit: None,
            rows: durability,
        }
        .write(encoder)?;

        type Of = fn(&PartitionMetrics) -> u64;
        let counters: [(&'static str, &'static str, Option<Unit>, Of); 3] = [
            ("wellhead_produced_records", "Records produced", None, |p| p.records_in),
            ("wellhead_produced", "Bytes produced, as stored in the log", Some(Unit::Bytes), |p| {
                p.bytes_in
            }),
            ("wellhead_fetched", "Bytes sent to consumers", Some(Unit::Bytes), |p| p.bytes_out),
        ];
        for (name, help, unit, getter) in counters {
            let rows = self
                .topics
                .iter()
                .map(|t| {
                    (
                        vec![("topic", &*t.name)],
                        Value::Counter(t.partitions.iter().map(getter).sum()),
                    )
                })
                .collect();
            MetricFamily { name, help, unit, rows }.write(encoder)?;
        }

        type OfTopic = fn(&TopicMetrics) -> u64;
        let gauges: [(&'static str, &'static str, Option<Unit>, OfTopic); 4] = [
            (
                "wellhead_topic_size",
                "Size of the topic's partitions on this node",
                Some(Unit::Bytes),
                |t| t.partitions.iter().map(|p| p.size_bytes).sum(),
            ),
            (
                "wellhead_topic_partitions_offline",
                "Partitions of the topic that have no leader or are out of service on this node",
                None,
                |t| t.offline as u64,
            ),
            (
                "wellhead_topic_open_transactions",
                "Open transactions, summed over the partitions that this node leads",
                None,
                |t| t.open_transactions as u64,
            ),
            (
                "wellhead_topic_oldest_transaction_age",
                "Time since this leader first saw the topic's oldest open transaction",
                Some(Unit::Seconds),
                |t| t.oldest_transaction_ms as u64 / 1000,
            ),
        ];
        for (name, help, unit, getter) in gauges {
            let rows = self
                .topics
                .iter()
                .map(|t| (vec![("topic", &*t.name)], Value::Gauge(getter(t) as i64)))
                .collect();
            MetricFamily { name, help, unit, rows }.write(encoder)?;
        }
        Ok(())
    }

    fn partitions(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let numbers: Vec<(&str, String, &PartitionMetrics)> = self
            .topics
            .iter()
            .flat_map(|t| {
                t.partitions
                    .iter()
                    .filter(|p| !p.offline)
                    .map(|p| (&*t.name, p.partition.to_string(), p))
            })
            .collect();

        type OfPartition = fn(&PartitionMetrics) -> i64;
        let each: [(&'static str, &'static str, Option<Unit>, OfPartition); 5] = [
            ("wellhead_partition_size", "Size of the partition's log", Some(Unit::Bytes), |p| {
                p.size_bytes as i64
            }),
            (
                "wellhead_partition_log_start_offset",
                "Offset of the first retained record",
                None,
                |p| p.log_start,
            ),
            (
                "wellhead_partition_high_watermark",
                "Offset up to which consumers can read",
                None,
                |p| p.high_watermark,
            ),
            (
                "wellhead_partition_log_end_offset",
                "Offset of the next record to be appended",
                None,
                |p| p.log_end,
            ),
            (
                "wellhead_partition_last_stable_offset_lag",
                "Offsets that open transactions hold back from read_committed consumers",
                None,
                |p| p.last_stable_offset_lag,
            ),
        ];
        for (name, help, unit, getter) in each {
            let rows = numbers
                .iter()
                .map(|(t, n, p)| {
                    (vec![("topic", *t), ("partition", n.as_str())], Value::Gauge(getter(p)))
                })
                .collect();
            MetricFamily { name, help, unit, rows }.write(encoder)?;
        }
        Ok(())
    }

    fn groups(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let members = self
            .groups
            .iter()
            .map(|g| {
                (vec![("group", &*g.name), ("state", g.state)], Value::Gauge(g.members as i64))
            })
            .collect();
        MetricFamily {
            name: "wellhead_group_members",
            help: "Members of the group",
            unit: None,
            rows: members,
        }
        .write(encoder)?;

        let epochs = self.groups.iter().map(|g| {
            (vec![("group", &*g.name), ("protocol", g.protocol)], Value::Gauge(g.epoch.into()))
        });
        MetricFamily {
            name: "wellhead_group_epoch",
            help: "The group epoch or generation, which increases with each rebalance",
            unit: None,
            rows: epochs.collect(),
        }
        .write(encoder)?;

        let unknown = |g: &GroupMetrics| g.lags.iter().filter(|(_, lag)| lag.is_none()).count();
        MetricFamily {
            name: "wellhead_group_lag_unknown_partitions",
            help: "Partitions whose lag is missing because no leader answered",
            unit: None,
            rows: self
                .groups
                .iter()
                .map(|g| (vec![("group", &*g.name)], Value::Gauge(unknown(g) as i64)))
                .collect(),
        }
        .write(encoder)?;

        let mut lags = Vec::new();
        for group in &self.groups {
            for (at, lag) in &group.lags {
                lags.extend(
                    lag.map(|lag| (&*group.name, &*at.topic, at.partition.to_string(), lag)),
                );
            }
        }
        let rows = |getter: fn(&Lag) -> Option<Value>| -> Vec<(Labels<'_>, Value)> {
            lags.iter()
                .filter_map(|(group, topic, partition, lag)| {
                    let labels = vec![
                        ("group", *group),
                        ("topic", *topic),
                        ("partition", partition.as_str()),
                    ];
                    Some((labels, getter(lag)?))
                })
                .collect()
        };

        MetricFamily {
            name: "wellhead_group_lag_records",
            help: "Records that the group has not committed yet",
            unit: None,
            rows: rows(|l| Some(Value::Gauge(l.records))),
        }
        .write(encoder)?;
        MetricFamily {
            name: "wellhead_group_lag",
            help: "Age of the first batch that the group has not committed, by its earliest record",
            unit: Some(Unit::Seconds),
            rows: rows(|l| l.seconds.map(Value::GaugeF)),
        }
        .write(encoder)
    }

    fn process(&self, encoder: &mut DescriptorEncoder<'_>) -> fmt::Result {
        let p = &self.process;
        let one = |v: Option<Value>| v.map(|v| (Labels::new(), v)).into_iter().collect();
        let families = [
            MetricFamily {
                name: "process_cpu",
                help: "User and system time",
                unit: Some(Unit::Seconds),
                rows: one(p.cpu_seconds.map(Value::CounterF)),
            },
            MetricFamily {
                name: "process_resident_memory",
                help: "Resident memory",
                unit: Some(Unit::Bytes),
                rows: one(p.resident_bytes.map(|n| Value::Gauge(n as i64))),
            },
            MetricFamily {
                name: "process_open_fds",
                help: "Open file descriptors",
                unit: None,
                rows: one(p.open_files.map(|n| Value::Gauge(n as i64))),
            },
        ];
        families.iter().try_for_each(|f| f.write(encoder))
    }
}

#[cfg(test)]
mod tests {
    use super::super::lag::CommittedOffset;
    use super::*;

    #[test]
    fn names_of_groups_are_quoted() {
        let lag = |topic: &str| {
            (
                CommittedOffset { topic: topic.into(), partition: 0, offset: 0 },
                Some(Lag { records: 1, seconds: Some(0.5) }),
            )
        };
        let group = |name: &str| GroupMetrics {
            name: name.into(),
            state: "Empty",
            members: 0,
            protocol: "classic",
            epoch: 0,
            lags: vec![lag("t")],
        };
        let groups = vec![
            group("plain"),
            group("say \"hi\""),
            group("back\\slash\\"),
            group("two\nlines"),
            group("\"\\\n"),
            group("é"),
        ];
        let page = write(MetricsSnapshot { groups, ..MetricsSnapshot::default() }).unwrap();
        let members: Vec<&str> =
            page.lines().filter(|l| l.starts_with("wellhead_group_members{")).collect();
        let want = [r"plain", r#"say \"hi\""#, r"back\\slash\\", r"two\nlines", r#"\"\\\n"#, r"é"];
        let want: Vec<String> = want
            .iter()
            .map(|name| format!("wellhead_group_members{{group=\"{name}\",state=\"Empty\"}} 0"))
            .collect();
        assert_eq!(members, want);
        assert_eq!(
            page.lines().filter(|l| l.starts_with("wellhead_group_lag_records{")).count(),
            6,
            "{page}"
        );
    }
}
