//! `wellhead consume --share`: prints records as a share group member, then acknowledges them.

use super::{ErrorTracker, POLL, Printer};
use crate::args::{Acknowledge, Consume};
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure};
use crate::stderr::note;
use crate::{stop, topic};
use wellhead::admin::SharePartitionOffset;
use wellhead::{AcknowledgeType, Admin, Code, ShareConsumer, ShareEvent};

/// Small enough that a slow pipe rarely outlasts the locks.
const RECORDS_PER_POLL: usize = 500;

pub(super) fn run(
    cluster: &Cluster,
    args: &Consume,
    group: &str,
    printer: Printer,
) -> CommandResult {
    let admin = cluster.admin()?;
    for name in &args.topics {
        topic::one(cluster, &admin, name)?;
    }
    let mut properties = cluster.properties(&[("group.id", group)]);
    properties.push(("share.acknowledgement.mode".into(), "explicit".into()));
    let consumer = ShareConsumer::new(properties)?;
    consumer.subscribe(&args.topics.iter().map(String::as_str).collect::<Vec<_>>())?;
    let printed = print(cluster, &admin, &consumer, args, group, printer);
    // Also after a broken pipe: this releases the records that were not printed.
    let closed = consumer.close(cluster.timeout).map_err(|e| cluster.failure(&e));
    printed.and(closed)
}

fn print(
    cluster: &Cluster,
    admin: &Admin,
    consumer: &ShareConsumer,
    args: &Consume,
    group: &str,
    mut printer: Printer,
) -> CommandResult {
    let (kind, reason) = match args.ack.unwrap_or(Acknowledge::Accept) {
        Acknowledge::Accept => (AcknowledgeType::Accept, None),
        Acknowledge::Release => (AcknowledgeType::Release, None),
        Acknowledge::Reject => (AcknowledgeType::Reject, Some("rejected by `wellhead consume`")),
    };

    let stop = stop::listen(|_| {})?;
    let (mut errors, mut result) = (ErrorTracker::new(cluster, args), Ok(()));
    while printer.left > 0 {
        if stop.requested() {
            return if errors.bounded { stop.early() } else { result };
        }

        errors.check()?;
        let max = printer.poll_max().min(RECORDS_PER_POLL);
        let events = consumer.poll(max, POLL).map_err(|e| cluster.failure(&e))?;
        if events.is_empty() && args.exit {
            let rows = match admin.list_share_group_offsets(group, cluster.timeout) {
                Err(e) if e.code == Code::GROUP_ID_NOT_FOUND => Vec::new(),
                result => result.map_err(|e| cluster.failure(&e))?,
            };
            if is_drained(&rows, &args.topics) {
                break;
            }
            let unread = rows.iter().filter(|p| {
                args.topics.iter().any(|topic| *p.partition.topic == **topic)
                    && p.in_flight.unwrap_or(0) == 0
                    && !is_finished(p)
            });
            let starts = unread.filter_map(|p| Some(p.partition.at(p.start_offset?)));
            errors.check_bucket(starts.collect())?;
        }

        for event in events {
            match event {
                ShareEvent::Records(batch) => {
                    errors.on_response();
                    printer.records(batch.records(), 0, i64::MAX)?;
                    printer.out.flush()?;
                    consumer.acknowledge(
                        batch.id(),
                        batch.iter().map(|r| (r.offset, kind)),
                        reason,
                    )?;
                }
                ShareEvent::Acknowledged(acknowledged) => {
                    if let Some(e) = acknowledged.error {
                        note(format_args!("records may be delivered again: {}", e.message()));
                        result = Err(Failure::already_reported(1));
                    }
                }
                ShareEvent::Error(e) => errors.tolerate(&e)?,
            }
        }
    }
    result
}

fn is_drained(rows: &[SharePartitionOffset], topics: &[String]) -> bool {
    topics.iter().all(|topic| {
        let mut rows = rows.iter().filter(|p| *p.partition.topic == **topic).peekable();
        rows.peek().is_some() && rows.all(is_finished)
    })
}

/// Whether every unfinished record is waiting, or on its way to the dead-letter topic. A locked
/// record may be on its way to this consumer.
fn is_finished(p: &SharePartitionOffset) -> bool {
    let unavailable = [p.waiting, p.dead_letter_pending];
    let unavailable = unavailable.into_iter().flatten().fold(0, i64::saturating_add);
    p.lag.is_some_and(|lag| lag <= unavailable)
}
