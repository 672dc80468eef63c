//! `wellhead topic copy`: copies an event store to a topic with more partitions.
//!
//! The target is its own checkpoint. A run compares what the target has with the source
//! ([`ledger`]), writes the rest, and compares again. It writes in transactions, so the next run
//! fences it, and no request of a killed run can arrive after that comparison.

mod ledger;
mod reader;
mod settings;

use crate::args::TopicCopy;
use crate::connect::Cluster;
use crate::fail::{CommandResult, Failure, Result};
use crate::output::Out;
use crate::stderr::progress;
use ledger::{Comparison, Event, Ledger, Placement};
use reader::{Extent, Reader};
use serde_json::json;
use settings::Settings;
use std::collections::HashSet;
use wellhead::{Admin, Code, Producer, ProducerRecord, TopicMetadata};

/// A transaction ends at the first change of key after this size. An append has only one key.
const TRANSACTION_BYTES: usize = 1 << 20;
/// At this size it ends within a key's events.
const TRANSACTION_BYTES_MAX: usize = 16 << 20;

pub fn run(cluster: &Cluster, admin: &Admin, out: &mut Out, args: &TopicCopy) -> CommandResult {
    let source = super::one(cluster, admin, &args.source)?;
    check_arguments(args, &source)?;
    let settings = Settings::of(cluster, admin, &source)?;
    let target = settings.ensure_target(&args.target, args.partitions)?;
    let placement = Placement {
        partitioner: settings.partitioner,
        source_partitions: source.partitions.len() as u32,
        target_partitions: args.partitions as u32,
    };
    let producer = fencing_producer(cluster, &args.target)?;
    let reader = Reader::new(cluster, admin, "read_committed")?;
    let copy = StoreCopy { cluster, admin, reader, source, target, placement };

    let extent = copy.reader.extent(&copy.source)?;
    tracing::debug!(target: "wellhead_cli::topic", "copying offsets {extent:?}");
    let present = copy.read_target()?;
    let expected = copy.compare(&extent, &present)?;
    if expected.len() > present.len() {
        settings.admit_old_timestamps(&args.target)?;
        copy.write(&producer, &extent, &present)?;
        copy.verify(&expected)?;
    }
    settings.apply(&args.target)?;
    copy.check_unchanged(&extent)?;
    report(out, args, expected.len(), expected.len() - present.len())
}

struct StoreCopy<'a> {
    cluster: &'a Cluster,
    admin: &'a Admin,
    reader: Reader<'a>,
    source: TopicMetadata,
    target: TopicMetadata,
    placement: Placement,
}

impl StoreCopy<'_> {
    fn read_target(&self) -> Result<Ledger> {
        let mut ledger = Ledger::default();
        self.reader.read(&self.reader.extent(&self.target)?, &mut |partition, event| {
            ledger.add(self.placement.route_into(partition, event), event);
            Ok(())
        })?;
        Ok(ledger)
    }

    /// Returns the ledger of a complete copy. Fails unless the target has a prefix of it.
    fn compare(&self, extent: &Extent, present: &Ledger) -> Result<Ledger> {
        let (mut comparison, mut erased) = (Comparison::new(present), HashSet::new());
        self.reader.read(extent, &mut |partition, event| {
            if event.is_erasure_marker() {
                erased.insert(event.key.clone());
                return Ok(());
            }
            self.check_copyable(partition, event)?;
            comparison.add(self.placement.route_from(partition, event), event);
            Ok(())
        })?;

        let (source, target) = (&self.source.name, &self.target.name);
        let example = match comparison.finish() {
            Some(expected) if !self.has_aborted_events_of(&erased)? => return Ok(expected),
            _ if erased.is_empty() => "",
            _ => ", such as those of a key that was erased there",
        };
        let failure =
            format!("The topic {target} has records that {source} does not have{example}");
        Err(Failure::new(failure).hint(format!(
            "If it is an earlier copy that no other program has written to, delete it with \
             `wellhead topic delete {target}`, and start again. Otherwise choose another target."
        )))
    }

    fn check_copyable(&self, partition: i32, event: &Event) -> CommandResult {
        let problem = if self.placement.route_into(partition, event).source != partition {
            "its key belongs to another partition, so the order of the key's events is unknown"
        } else if event.timestamp_ms == 0 {
            "its timestamp is 0, which a producer replaces with the current time"
        } else {
            return Ok(());
        };
        let (source, offset) = (&self.source.name, event.offset);
        let record = format!("the record at offset {offset} of {source} [{partition}]");
        Err(Failure::new(format!("Cannot copy {record}: {problem}"))
            .hint("Nothing was copied. Copy this topic with a program of your own."))
    }

    /// An interrupted run leaves the bytes of its last transaction in the target.
    fn has_aborted_events_of(&self, keys: &HashSet<Option<Vec<u8>>>) -> Result<bool> {
        if keys.is_empty() {
            return Ok(false);
        }
        let extent = self.reader.extent(&self.target)?;
        let count = |reader: &Reader<'_>| -> Result<u64> {
            let mut count = 0;
            reader.read(&extent, &mut |_, event| {
                count += u64::from(keys.contains(&event.key));
                Ok(())
            })?;
            Ok(count)
        };
        let uncommitted = Reader::new(self.cluster, self.admin, "read_uncommitted")?;
        Ok(count(&uncommitted)? > count(&self.reader)?)
    }

    fn write(&self, producer: &Producer, extent: &Extent, present: &Ledger) -> CommandResult {
        let mut skipped = present.counts();
        let (mut pending, mut bytes) = (Vec::<(i32, Event)>::new(), 0);
        let bar = progress("Copying", None);
        self.reader.read(extent, &mut |partition, event| {
            let route = self.placement.route_from(partition, event);
            if event.is_erasure_marker() {
                return Ok(());
            } else if let Some(count @ 1..) = skipped.get_mut(&route) {
                *count -= 1;
                return Ok(());
            }
            let is_boundary = event.key.is_none()
                || pending.last().is_some_and(|(_, last)| last.key != event.key);
            if bytes >= if is_boundary { TRANSACTION_BYTES } else { TRANSACTION_BYTES_MAX } {
                self.commit(producer, &std::mem::take(&mut pending))?;
                bytes = 0;
            }
            bytes += event.bytes();
            pending.push((route.target, event.clone()));
            bar.inc(1);
            Ok(())
        })?;
        bar.finish_and_clear();
        self.commit(producer, &pending)
    }

    fn commit(&self, producer: &Producer, events: &[(i32, Event)]) -> CommandResult {
        let send = |(partition, event): &(i32, Event)| {
            let headers: Vec<_> = event.headers.iter().map(|h| (&*h.0, h.1.as_deref())).collect();
            producer.send(&ProducerRecord {
                key: event.key.as_deref(),
                value: event.value.as_deref(),
                headers: &headers,
                timestamp_ms: event.timestamp_ms,
                ..ProducerRecord::to(&self.target.name).partition(*partition)
            })
        };
        let sent = producer.transaction(self.cluster.timeout, |_| events.iter().try_for_each(send));
        sent.map_err(|e| {
            let why = match e.code {
                Code::FENCED | Code::PRODUCER_FENCED => {
                    "another run has taken over, or a transaction has timed out"
                }
                _ => e.message(),
            };
            Failure::new(format!("Cannot write to {}: {why}", self.target.name))
                .hint("Run the command again to continue.")
        })
    }

    fn verify(&self, expected: &Ledger) -> CommandResult {
        let found = self.read_target()?;
        if found == *expected {
            return Ok(());
        }
        let (source, target) = (&self.source.name, &self.target.name);
        Err(Failure::new(format!(
            "The {} events in {target} differ from the {} that {source} had: a writer, an erasure \
             or retention has changed one of the topics during the copy",
            found.len(),
            expected.len()
        ))
        .hint(format!("Delete it with `wellhead topic delete {target}`, and start again.")))
    }

    fn check_unchanged(&self, copied: &Extent) -> CommandResult {
        let mut added = 0;
        self.reader.read(&self.reader.extent(&self.source)?.after(copied), &mut |_, _| {
            added += 1;
            Ok(())
        })?;
        if added == 0 {
            return Ok(());
        }
        let (source, target) = (&self.source.name, &self.target.name);
        Err(Failure::new(format!(
            "The topic {source} has grown by {added} record(s) during the copy, so {target} is \
             incomplete"
        ))
        .hint("Stop its writers, and run the command again to add the rest."))
    }
}

fn check_arguments(args: &TopicCopy, source: &TopicMetadata) -> CommandResult {
    let (name, count) = (&args.source, source.partitions.len());
    if args.target == *name {
        Err(Failure::new(format!("Cannot copy {name} to itself")).hint("Name a new topic."))
    } else if (args.partitions as usize) < count {
        Err(Failure::new(format!("The topic {name} has {count} partitions"))
            .hint("A copy needs at least as many."))
    } else {
        Ok(())
    }
}

/// Stops any earlier run, and aborts its open transaction.
fn fencing_producer(cluster: &Cluster, target: &str) -> Result<Producer> {
    let id = format!("wellhead-copy-{target}");
    let producer = Producer::new(cluster.properties(&[
        ("transactional.id", &id),
        ("allow.auto.create.topics", "false"),
        ("message.max.bytes", "1000000000"),
        ("queue.buffering.max.messages", "1000000"),
    ]))?;
    producer.set_reports(false);
    producer.init_transactions(cluster.timeout).map_err(|e| cluster.failure(&e))?;
    Ok(producer)
}

fn report(out: &mut Out, args: &TopicCopy, events: u64, added: u64) -> CommandResult {
    let TopicCopy { source, target, partitions } = args;
    if out.json {
        let value = json!({
            "source": source,
            "topic": target,
            "partitions": partitions,
            "events": events,
            "added": added,
        });
        return out.value(&value);
    }
    out.line(&format!(
        "Copied {added} event(s). {target} has all {events} of {source}, in {partitions} \
         partition(s)."
    ))?;
    out.line(&format!("1. Give {target} the ACLs of {source}, and create its projections."))?;
    out.line(&format!("2. Discard snapshots and stored versions: they belong to {source}."))?;
    out.line(&format!("3. Start the writers and readers on {target}."))?;
    out.line(&format!("4. Delete {source}, which keeps the events of keys that you erase later."))
}
