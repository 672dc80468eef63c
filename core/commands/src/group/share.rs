//! The parts of `wellhead group` that are specific to share groups.

use crate::args::{CreateQueue, Redrive};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::output::Out;
use crate::stderr::note;
use serde_json::{Value, json};
use wellhead::Admin;
use wellhead::admin::{NewQueue, RedriveOptions, SharePartitionOffset};

/// A share group's progress in all of its partitions.
pub struct QueueStatus {
    partitions: Vec<SharePartitionOffset>,
}

impl QueueStatus {
    pub fn fetch(cluster: &Cluster, admin: &Admin, group: &str) -> Result<Self> {
        let partitions = admin.list_share_group_offsets(group, cluster.timeout);
        Ok(Self { partitions: partitions.map_err(|e| cluster.failure(&e))? })
    }

    pub fn json(&self) -> Vec<Value> {
        let row = |p: &SharePartitionOffset| {
            json!({
                "topic": &*p.partition.topic,
                "partition": p.partition.partition,
                "start": p.start_offset,
                "lag": p.lag,
                "in_flight": p.in_flight,
                "waiting": p.waiting,
                "dead_letter_pending": p.dead_letter_pending,
                "dead_lettered": p.dead_lettered,
                "discarded": p.discarded,
                "lost": p.lost,
                "warnings": warnings(p),
            })
        };
        self.partitions.iter().map(row).collect()
    }

    pub fn print(&self, out: &mut Out) -> CommandResult {
        let row = |p: &SharePartitionOffset| {
            let counts = [
                p.start_offset,
                p.lag,
                p.in_flight,
                p.waiting,
                p.dead_lettered,
                p.discarded,
                p.lost,
            ];
            let mut row = vec![p.partition.topic.to_string(), p.partition.partition.to_string()];
            row.extend(counts.map(super::or_dash));
            row
        };
        let head = [
            "TOPIC",
            "PARTITION",
            "START",
            "LAG",
            "IN-FLIGHT",
            "WAITING",
            "DEAD",
            "DISCARDED",
            "LOST",
        ];
        out.table(&head, &self.partitions.iter().map(row).collect::<Vec<_>>())?;
        for p in &self.partitions {
            for warning in warnings(p) {
                out.line(&format!("Warning: {}: {warning}", p.partition))?;
            }
        }
        Ok(())
    }
}

fn warnings(p: &SharePartitionOffset) -> Vec<&str> {
    p.warnings
        .iter()
        .map(String::as_str)
        .chain(p.error.iter().map(wellhead::Error::message))
        .collect()
}

pub fn create(cluster: &Cluster, admin: &Admin, out: &mut Out, args: CreateQueue) -> CommandResult {
    let mut queue = NewQueue::new(&args.name);
    queue.topic = args.topic.unwrap_or(args.name);
    queue.partitions = args.partitions.unwrap_or(-1);
    queue.configs = args.configs;
    let NewQueue { group, topic, .. } = &queue;
    let dead_letters = admin
        .create_queue(&queue, cluster.timeout)
        .and_then(|()| admin.describe_queue(group, topic, cluster.timeout))
        .map_err(|e| cluster.failure(&e))?
        .dead_letter_topic;
    if out.json {
        return out
            .value(&json!({"group": group, "topic": topic, "dead_letter_topic": dead_letters}));
    }
    let failed = dead_letters.map_or("are discarded".to_owned(), |name| format!("go to {name}"));
    out.line(&format!("Share group {group} is ready for topic {topic}. Failed jobs {failed}."))
}

pub fn redrive(cluster: &Cluster, admin: &Admin, out: &mut Out, args: Redrive) -> CommandResult {
    let mut options = RedriveOptions::default();
    (options.max_records, options.to_topic, options.dry_run) = (args.max, args.to, args.dry_run);
    options.topic = args.topic;
    let report =
        admin.redrive(&args.name, &options, cluster.timeout).map_err(|e| cluster.failure(&e))?;
    let (count, topic) = (report.redriven, &report.dead_letter_topic);
    if out.json {
        out.value(&json!({
            "group": args.name,
            "dead_letter_topic": topic,
            "executed": !args.dry_run,
            "redriven": count,
            "duplicates": report.duplicates,
            "unrecoverable": report.unrecoverable,
        }))?;
    } else {
        let verb = if args.dry_run { "Would redrive" } else { "Redrove" };
        let plural = if count == 1 { "" } else { "s" };
        out.line(&format!("{verb} {count} record{plural} from {topic}."))?;
    }
    out.flush()?;
    if report.duplicates > 0 {
        note(format_args!("Duplicate dead letters skipped: {}", report.duplicates));
    }
    if report.unrecoverable == 0 {
        return Ok(());
    }
    let message = format!("Dead letters without a copy or an original: {}", report.unrecoverable);
    Err(Failure::new(message).hint(format!(
        "They remain in {topic}. errors.deadletterqueue.copy.record.enable=true keeps copies."
    )))
}
