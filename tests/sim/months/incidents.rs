//! What goes wrong over the months. Each incident ends with all machines working again.

use super::client::{
    OFFSETS, TRANSACTIONS, offset_fetch_code, produce_code, produced, stable_offset_fetch,
};
use super::{Checked, DAY_MS, Months};
use crate::transactions::requests::{self, Session};
use crate::transactions::{COMPACTED, FSYNC, Protocol, Record, TopicPartition};
use std::path::Path;
use std::sync::atomic::Ordering;
use wellhead_base::Code;
use wellhead_log::sim::Chaos;
use wellhead_record::{BatchBuilder, BuilderOptions, NO_HEADERS};
use wellhead_wire::messages::*;

/// Several incidents create and delete a topic of this name.
const REUSED: TopicPartition = TopicPartition("reused", 0);
const RESERVE: &str = "/data/wellhead-reserve";

impl Months<'_> {
    pub fn incident(&mut self) -> Checked {
        self.until_in_sync()?;
        let slot = self.rng.below(self.machines.count() as u64) as usize;
        match self.rng.below(if self.is_cluster() { 7 } else { 4 }) {
            0 => self.outage(slot),
            1 => self.recreated_topic(slot),
            2 => self.reused_sequence(),
            3 => self.full_disk(slot),
            4 => self.deposed_coordinator(),
            _ => self.wrong_clock(),
        }
    }

    fn is_cluster(&self) -> bool {
        self.machines.count() > 1
    }

    fn crash(&mut self, slot: usize) {
        self.machines.crash(slot, self.rng.below(2) == 0);
    }

    fn restart(&mut self, slot: usize) -> Checked {
        self.crash(slot);
        self.machines.boot(slot)?;
        self.until_in_sync()
    }

    /// A node is down while the others write, expire and compact.
    fn outage(&mut self, slot: usize) -> Checked {
        self.machines.note("long outages");
        self.crash(slot);
        for _ in 0..2 {
            if self.is_cluster() {
                self.write()?;
            }
            self.pass_time()?;
        }
        self.machines.boot(slot)
    }

    /// The clock of a leader, a coordinator or a follower is wrong, also across its restart.
    fn wrong_clock(&mut self) -> Checked {
        self.machines.note("wrong clocks");
        let partition = self.pick(&[FSYNC, COMPACTED, OFFSETS, TRANSACTIONS]);
        let slot = self.leader(partition).ok_or("no leader")?;
        let error_ms = self.pick(&[-400, -8, 8, 40]) * DAY_MS;
        self.set_skew(Some((slot, error_ms)))?;
        self.write()?;
        if self.rng.below(2) == 0 {
            self.restart(slot)?;
        }
        self.check_kept()?;
        self.until("expiry on all nodes but the one with the wrong clock", &mut |months| {
            Ok(months
                .nodes()
                .iter()
                .all(|(s, node)| node.clock.expiry_ms().is_none() == (*s == slot)))
        })?;
        self.set_skew(None)
    }

    /// A node misses deletions and creations of a topic that may have no files.
    fn recreated_topic(&mut self, slot: usize) -> Checked {
        self.machines.note("recreated topics");
        self.create_topic(REUSED, 1 << 20)?;
        for generation in 0..=self.rng.below(2) {
            if self.rng.below(2) == 0 {
                self.produce(REUSED, &bulk(1))?;
            }
            if generation == 0 && self.is_cluster() {
                self.crash(slot);
                // A request that waits for a dead controller could take effect after later ones.
                self.until("the fencing of the node", &mut |months| {
                    let nodes = months.nodes();
                    Ok(nodes.iter().all(|(_, n)| n.metadata.image().nodes().any(|b| b.fenced)))
                })?;
            }
            self.delete_topic(REUSED)?;
            self.create_topic(REUSED, 1 << 20)?;
        }
        self.restart(slot)?;
        if let Some(log) = self.replicas(REUSED).iter().find(|log| log.log_end_offset() > 0) {
            return Err(format!("M-NAME the new topic has old records: {log:?}"));
        }
        self.produce(REUSED, &bulk(1))?;
        self.until("the new topic's record on every replica", &mut |months| {
            Ok(months.replicas(REUSED).iter().all(|log| log.high_watermark() > 0))
        })?;
        self.delete_topic(REUSED)
    }

    /// As librdkafka does, a producer reuses the sequence of a batch whose response it has missed.
    fn reused_sequence(&mut self) -> Checked {
        self.machines.note("sequences reused after an abort");
        let session = self.init('r', Protocol::V1)?;
        let batch = session.produce(FSYNC, 0, &[Record::default()]);
        self.enrol(session, FSYNC)?;
        let aborted = self.produce(FSYNC, &batch)?;
        self.end(session, false)?;
        if self.rng.below(2) == 0 {
            self.restart(self.leader(FSYNC).ok_or("no leader")?)?;
        }
        self.enrol(session, FSYNC)?;
        let response = self.try_request(FSYNC, &batch, &produce_code)?;
        if produce_code(&response) == 0 && produced(&response).base_offset == aborted {
            return Err(format!(
                "T-ATOMIC a batch was acknowledged at the aborted offset {aborted}"
            ));
        }
        self.end(session, false)
    }

    fn enrol(&mut self, session: Session, partition: TopicPartition) -> Checked {
        let added = self.request(TRANSACTIONS, &session.add_partition(partition), &|r| {
            r.results_by_topic_v3_and_below[0].results_by_partition[0].partition_error_code
        });
        added.map(drop)
    }

    /// A client still reaches the old group coordinator after the new one has taken a commit.
    fn deposed_coordinator(&mut self) -> Checked {
        self.machines.note("deposed group coordinators");
        let committed_offset = self.events.len() as i64;
        let topics = vec![offset_commit_request::OffsetCommitRequestTopic {
            name: FSYNC.0.into(),
            partitions: vec![offset_commit_request::OffsetCommitRequestPartition {
                committed_offset,
                ..Default::default()
            }],
            ..Default::default()
        }];
        let commit =
            (8, OffsetCommitRequest { group_id: "d".into(), topics, ..Default::default() });
        let deposed = self.leader(OFFSETS).ok_or("no coordinator")?;
        self.isolated = Some(deposed);
        self.machines.isolate(self.isolated);
        self.until("a new coordinator", &mut |months| Ok(months.leader(OFFSETS).is_some()))?;
        self.request(OFFSETS, &commit, &|r| r.topics[0].partitions[0].error_code)?;
        if let Some(response) = self.call(deposed, &stable_offset_fetch('d'))?
            && offset_fetch_code(&response) == 0
        {
            return Err(format!("T-OFFSET {committed_offset} is committed, but: {response:?}"));
        }
        self.isolated = None;
        self.machines.isolate(None);
        Ok(())
    }

    /// One disk or all of them fill up during a transaction, and only the brokers free space.
    fn full_disk(&mut self, slot: usize) -> Checked {
        self.machines.note("full disks");
        self.create_topic(REUSED, 1 << 30)?;
        // A node resumes once a megabyte is free.
        for _ in 0..2 {
            self.produce(REUSED, &bulk(650_000))?;
        }
        let session = self.init('f', Protocol::V2)?;
        self.produce(REUSED, &session.produce(REUSED, 0, &[Record::default()]))?;

        let all = !self.is_cluster() || self.rng.below(3) > 0;
        for slot in (0..self.machines.count()).filter(|other| all || *other == slot) {
            // Different amounts leave uncommitted records on some replicas.
            let free_bytes = self.pick(&[0, 0, 30_000, 50_000]);
            self.limit_disk(slot, Some(free_bytes));
        }
        if all {
            self.fill_all_disks()?;
        } else {
            self.fill_one_disk(slot)?;
        }

        if !self.is_cluster() && self.rng.below(2) == 0 {
            // The kernel has long written the reserve back, and another process takes what the
            // crash frees.
            self.machines.disk(slot).damage(Path::new(RESERVE), |_| {});
            self.crash(slot);
            self.limit_disk(slot, Some(0));
            self.machines.boot(slot)?;
            self.init('f', Protocol::V2)?;
        } else if !self.is_cluster() {
            self.exhaust_transaction_reserve(slot)?;
        }

        match self.rng.below(4) {
            0 => self.delete_topic(REUSED)?,
            // DeleteRecords needs min.insync.replicas.
            1 if !all || !self.is_cluster() => {
                self.request(REUSED, &delete_records(), &|r| r.topics[0].partitions[0].error_code)?;
            }
            _ => drop(self.request(FSYNC, &lower_retention(), &|r| r.responses[0].error_code)?),
        }
        self.until("M-SPACE on every disk", &mut |months| {
            Ok(months.nodes().iter().all(|(_, node)| node.dirs.full().is_none()))
        })?;

        (0..self.machines.count()).for_each(|slot| self.limit_disk(slot, None));
        self.until_in_sync()?;
        self.init('f', Protocol::V2)?;
        self.delete_topic(REUSED)
    }

    fn exhaust_transaction_reserve(&mut self, slot: usize) -> Checked {
        self.machines.note("exhausted reserves");
        // A new block of producer ids is metadata, which may release more of the reserve. The rest
        // of that space would then hold the transaction's record.
        self.init('g', Protocol::V2)?;
        self.machines
            .disk(slot)
            .damage(Path::new(RESERVE), |bytes| bytes.truncate(bytes.len() / 2));
        self.limit_disk(slot, Some(0));
        let response = self.call(slot, &Session::new('g', Protocol::V2).init(1_000))?;
        match response.map(|r| Code(r.error_code)) {
            Some(Code::KAFKA_STORAGE_ERROR) => Ok(()),
            other => Err(format!("M-SPACE InitProducerId on a full disk gives {other:?}")),
        }
    }

    fn limit_disk(&self, slot: usize, free_bytes: Option<u64>) {
        let disk = self.machines.disk(slot);
        let capacity = free_bytes.map(|free| disk.bytes() + free);
        disk.set_chaos(Chaos { capacity, ..Chaos::default() }, 0);
    }

    fn fill_all_disks(&mut self) -> Checked {
        self.until("a full disk", &mut |months| {
            let response = months.try_request(REUSED, &bulk(20_000), &produce_code)?;
            let message = produced(&response).error_message.as_deref().unwrap_or_default();
            match Code(produce_code(&response)) {
                Code::NO_ERROR => Ok(false),
                Code::POLICY_VIOLATION if message.contains("disk is full") => Ok(true),
                code => Err(format!("M-SPACE a full disk gives {code:?}: {message}")),
            }
        })
    }

    fn fill_one_disk(&mut self, slot: usize) -> Checked {
        for _ in 0..3 {
            self.produce(REUSED, &bulk(20_000))?;
        }
        self.until("the full node's report of its stalled replicas", &mut |months| {
            let node = months.machines.node(slot);
            Ok(node.is_some_and(|node| node.stalled_replicas.load(Ordering::Relaxed) > 0))
        })
    }
}

/// One plain record of this size.
fn bulk(bytes: usize) -> (i16, ProduceRequest) {
    let mut batch = BatchBuilder::new(BuilderOptions::default());
    batch.append(0, None, Some(&vec![1; bytes]), NO_HEADERS).expect("the record fits");
    let mut request = requests::produce(REUSED, BuilderOptions::default(), &[Record::default()]);
    request.1.topic_data[0].partition_data[0].records = batch.finish().ok().map(Into::into);
    request
}

fn delete_records() -> (i16, DeleteRecordsRequest) {
    let partitions =
        vec![delete_records_request::DeleteRecordsPartition { partition_index: 0, offset: -1 }];
    let topics =
        vec![delete_records_request::DeleteRecordsTopic { name: REUSED.0.into(), partitions }];
    (2, DeleteRecordsRequest { topics, timeout_ms: 500 })
}

fn lower_retention() -> (i16, AlterConfigsRequest) {
    const TOPIC: i8 = 2;
    let configs = [("retention.ms", "1"), ("min.insync.replicas", "2")].map(|(name, value)| {
        alter_configs_request::AlterableConfig { name: name.into(), value: Some(value.into()) }
    });
    let resources = vec![alter_configs_request::AlterConfigsResource {
        resource_type: TOPIC,
        resource_name: REUSED.0.into(),
        configs: configs.into(),
    }];
    (2, AlterConfigsRequest { resources, validate_only: false })
}
