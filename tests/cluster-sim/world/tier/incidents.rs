//! Faults of tiered storage that random ones would rarely add up to. Each begins in a settled
//! cluster, and the next settling restarts the machines and heals the bucket.

use crate::machine::Machine;
use crate::months::Machines;
use crate::tier::history::{Partition, Policy};
use crate::tier::options::{COMPACTED, PLAIN, REUSED};
use crate::tier::{Target, Tier};
use crate::world::{Step, World};
use std::path::PathBuf;
use wellhead_base::Code;
use wellhead_log::ReadUpTo;
use wellhead_log::sim::Chaos;

/// Longer than most failovers.
const FAILOVER_MS: i64 = 2_000;
/// Longer than any other leader waits for a silent bucket.
const BUCKET_PATIENCE_MS: i64 = 3_500;

impl World {
    /// Consecutive seeds and rounds have different incidents.
    pub(super) fn run_incident(&mut self, round: usize) -> Step {
        self.set_clients_busy(true);
        match (self.seed % 7 + round as u64) % 7 {
            5 | 2 if self.count() > 1 => self.unclean_election(),
            6 if self.count() > 1 => self.deposed_leader(),
            5 | 6 => self.power_failure(),
            3 => self.recreated_topic(),
            4 => self.full_disks(),
            _ => self.bucket_outage(),
        }
    }

    /// Producers and consumers of local records must not notice, even on a new leader.
    fn bucket_outage(&mut self) -> Step {
        self.note("long bucket outages");
        self.tier().bucket.take_down(None, i64::MAX);
        self.run_for(1_000)?;
        self.pass_time();
        for topic in [PLAIN, COMPACTED] {
            let slot = self.leader_of(self.target(topic)?)?;
            self.end(slot, !self.plan.page_cache);
            self.write_everywhere()?;
            self.run_for(500)?;
        }
        Ok(())
    }

    /// The new topic must not see the old one's archive. A node may miss the change.
    fn recreated_topic(&mut self) -> Step {
        self.note("recreated tiered topics");
        let old = self.create_reused(3, &[])?;
        self.wait_for_upload(old)?;
        if self.count() > 1 && self.rng.below(2) == 0 {
            let slot = self.leader_of(old)?;
            self.crash(slot, !self.plan.page_cache);
        }
        self.delete_tiered_topic(old)?;
        // No request for the old topic may be in flight, since requests name only the topic.
        self.run_for(1_000)?;
        let new = self.create_reused(2, &[])?;
        self.end_faults();
        self.wait_for_upload(new)?;
        self.finish_reused(new)
    }

    /// The disks fill up during an outage. Afterwards, uploads alone must free them.
    fn full_disks(&mut self) -> Step {
        self.note("full disks during a bucket outage");
        let one_segment = self.seed.is_multiple_of(2);
        let configs: &[_] = if one_segment {
            &[("segment.bytes", "9000000")]
        } else {
            &[("segment.bytes", "700000")]
        };
        let target = self.create_reused(4, configs)?;
        self.wait_for_upload(target)?;
        self.tier().bucket.take_down(None, i64::MAX);
        // A node resumes once a megabyte is free, so the last segment must go too, although it may
        // end in uncommitted records.
        for _ in 0..2 {
            self.produce_until(target, 650_000, Result::is_ok)?;
        }
        // Otherwise a follower may lack that megabyte, or need a larger reserve to keep it.
        self.run_until("all replicas have committed the large records", |w| {
            let nodes = w.machines.iter().filter_map(|machine| machine.node());
            nodes.filter_map(|node| node.partitions.get(target.topic_id, 0)).all(|replica| {
                let start = replica.log.log_start_offset();
                let committed = replica.log.read(start, 1_400_000, ReadUpTo::HighWatermark, true);
                committed.is_ok_and(|slice| slice.len() >= 1_300_000)
            })
        })?;
        for machine in &self.machines {
            let capacity = Some(machine.disk.bytes() + [0, 30_000][self.rng.below(2) as usize]);
            machine.disk.set_chaos(Chaos { capacity, ..Chaos::default() }, 0);
        }
        self.produce_until(target, 20_000, |result| *result == Err(Code::POLICY_VIOLATION))?;
        self.tier().bucket.heal();
        self.eventually(|w| {
            match w.machines.iter().find(|m| m.node().is_none_or(|n| n.dirs.full().is_some())) {
                Some(machine) => {
                    let Machine { slot, disk, .. } = machine;
                    let size = |path: PathBuf| Some((disk.content(&path)?.len(), path));
                    let largest = disk.files().into_iter().filter_map(size).max();
                    Err(format!("R-SPACE machine {slot} stays full; its largest file: {largest:?}"))
                }
                None => Ok(()),
            }
        })?;
        self.machines.iter().for_each(|machine| machine.disk.set_chaos(Chaos::default(), 0));
        self.finish_reused(target)
    }

    /// A single node loses what it has not synced. Its archive must continue by itself.
    fn power_failure(&mut self) -> Step {
        self.note("power failures of a tiered single node");
        let target = self.create_reused(1, &[("wellhead.durability", "page-cache")])?;
        // The other topics would lose records too, if they are of that class.
        let clients = self.tier_clients();
        for partition in clients.history.borrow_mut().partitions.values_mut() {
            partition.is_closed = partition.name != target.name;
        }
        self.wait_for_upload(target)?;
        self.run_for(500)?;
        for (topic, index, replica) in self.machines[0].node().ok_or("no node")?.partitions.all() {
            if (topic, index) != (target.topic_id, 0) {
                replica.log.flush().map_err(|e| e.to_string())?;
            }
        }
        self.change(target, |partition| partition.is_closed = true);
        self.end(0, true);
        let target = self.continue_from(target, 0)?;
        clients.history.borrow_mut().partitions.values_mut().for_each(|p| p.is_closed = false);
        self.produce_until(target, 10, Result::is_ok)?;
        self.finish_reused(target)
    }

    /// An isolated leader has records to upload, and reaches the bucket after its successor.
    fn deposed_leader(&mut self) -> Step {
        self.note("deposed leaders with records to upload");
        let slot = self.leader_of(self.target(PLAIN)?)?;
        let is_frozen = self.rng.below(2) == 0;
        if !is_frozen {
            self.tier().bucket.take_down(Some(slot), i64::MAX);
        }
        self.run_for(500)?;
        if self.leader_of(self.target(PLAIN)?)? != slot {
            // A reassignment has ended meanwhile, so no write would fail.
            self.tier().bucket.heal();
            return Ok(());
        }
        self.isolate(Some(slot));
        if is_frozen {
            self.machines[slot].paused_until = self.now_ms + FAILOVER_MS + 500;
        } else {
            self.tier_clients().is_writing.set(false);
            // It must truncate this write later, when its successor's log start has risen.
            self.produce_until(self.target(PLAIN)?, 10, Result::is_err)?;
        }
        self.run_for(FAILOVER_MS)?;
        self.tier().bucket.heal();
        self.run_for(FAILOVER_MS)
    }

    /// A replica that lacks uploaded records is elected. It continues from the archive, so it leads
    /// during an outage of the bucket only if its uploads are paused.
    fn unclean_election(&mut self) -> Step {
        self.note("unclean elections of tiered partitions");
        let configs = &[("unclean.leader.election.enable", "true"), ("min.insync.replicas", "1")];
        let target = self.create_reused(2, configs)?;
        self.wait_for_upload(target)?;
        let leader = self.leader_of(target)?;
        let topic = self.machines[leader].node().and_then(|node| node.topic(REUSED));
        let replicas = topic.ok_or("no topic")?.partitions[0].replicas.clone();
        let mut slots = replicas.iter().map(|id| *id as usize - 1);
        let survivor = slots.find(|slot| *slot != leader).ok_or("no follower")?;
        self.crash(survivor, false);
        self.produce_until(target, 10, Result::is_ok)?;
        self.wait_for_upload(target)?;
        self.change(target, |partition| partition.is_closed = true);
        self.run_for(1_000)?;
        self.crash(leader, false);
        let (has_outage, writes) =
            [(false, 0), (true, 0), (true, 1), (true, 30)][self.rng.below(4) as usize];
        if has_outage {
            self.tier().bucket.take_down(Some(survivor), i64::MAX);
        }
        self.machines[survivor].down_until = 0;
        if has_outage {
            self.expect_hold(survivor)?;
            self.call("paused uploads", async |c| c.pause_uploads(REUSED, true).await)?;
            self.leader_of(target)?;
            self.call("resumed uploads", async |c| c.pause_uploads(REUSED, false).await)?;
        }
        if writes == 0 {
            self.expect_catch_up(target, survivor, has_outage)?;
        }
        let target = self.continue_from(target, survivor)?;
        for _ in 0..writes {
            self.produce_until(target, 10, Result::is_ok)?;
        }
        self.tier().bucket.heal();
        self.wait_for_upload(target)?;
        self.finish_reused(target)
    }

    /// The elected replica must not lead while it cannot compare its log with the archive.
    fn expect_hold(&mut self, slot: usize) -> Step {
        self.note("unclean leaders that wait for the bucket");
        self.run_until("the unclean election", |w| {
            let topic = w.machines[slot].node().and_then(|node| node.topic(REUSED));
            topic.is_some_and(|topic| topic.partitions[0].leader == slot as i32 + 1)
        })?;
        self.run_for(BUCKET_PATIENCE_MS)?;

        let replica = self.machines[slot].node().and_then(|node| node.partition(REUSED, 0).ok());
        match replica.filter(|replica| replica.check_leader().is_ok()) {
            Some(_) => Err("R-KEEP an unclean leader has not waited for the bucket".to_owned()),
            None => Ok(()),
        }
    }

    /// The replica must get the archive's records before it leads, or else after the outage.
    fn expect_catch_up(&mut self, target: Target, slot: usize, has_outage: bool) -> Step {
        self.note("logs continued from their archive");
        let Tier { archives, clients, .. } = self.tier();
        let archive = archives.of(&clients.history.borrow().partitions[&target.name]);
        let end = archive.ok_or("no archive")?.manifest.end;
        let check = |w: &mut Self| {
            let replica = w.machines[slot].node().and_then(|node| node.partition(REUSED, 0).ok());
            match replica.filter(|r| r.check_leader().is_ok()).map(|r| r.log.high_watermark()) {
                Some(committed) if committed >= end => Ok(()),
                other => Err(format!("R-KEEP the leader has {other:?} of {end} archived offsets")),
            }
        };
        self.leader_of(target)?;
        self.tier().bucket.heal();
        if has_outage { self.eventually(check) } else { check(self) }
    }

    /// Waits until `slot` leads a closed partition, and reopens it with that replica's history.
    fn continue_from(&mut self, target: Target, slot: usize) -> Step<Target> {
        self.change(target, |partition| partition.survivor = Some(slot));
        let mut end = None;
        self.run_until("the surviving replica leads", |w| {
            let replica = w.machines[slot].node().and_then(|node| node.partition(REUSED, 0).ok());
            end = replica.filter(|r| r.check_leader().is_ok()).map(|r| r.log.log_end_offset());
            end.is_some()
        })?;
        self.change(target, |partition| {
            partition.truncate(end.unwrap_or_default());
            partition.is_closed = false;
        });
        let Tier { archives, clients, .. } = self.tier();
        archives.note_divergence(&clients.history.borrow().partitions[&target.name]);
        self.target(REUSED)
    }

    fn create_reused(
        &mut self,
        replicas: usize,
        configs: &'static [(&'static str, &'static str)],
    ) -> Step<Target> {
        let bytes = if replicas == 2 && self.rng.below(2) == 0 { 2_000 } else { 0 };
        let policy = Policy { local_retention_bytes: Some(bytes), ..Policy::default() };
        self.call("a topic", async move |c| c.create_topic(REUSED, policy, replicas, configs).await)
    }

    /// Reads the topic, and deletes it.
    fn finish_reused(&mut self, target: Target) -> Step {
        self.settle_tier()?;
        self.call("R-READ a read of the whole partition", async move |c| {
            c.read_all(target, false).await
        })?;
        self.delete_tiered_topic(target)
    }

    fn produce_until(
        &mut self,
        target: Target,
        bytes: usize,
        is_done: fn(&Result<i64, Code>) -> bool,
    ) -> Step {
        self.call("the expected response to a write", async move |c| {
            while !is_done(&c.produce(target, Some(bytes)).await?) {
                c.client.sleep_up_to(50).await;
            }
            Ok(())
        })
    }

    fn leader_of(&mut self, target: Target) -> Step<usize> {
        let mut leader = None;
        self.run_until("a leader", |w| {
            leader = w.machines.iter().position(|machine| {
                let node = machine.node();
                let replica = node.and_then(|n| n.partitions.get(target.topic_id, target.name.1));
                replica.is_some_and(|replica| replica.check_leader().is_ok())
            });
            leader.is_some()
        })?;
        Ok(leader.unwrap_or_default())
    }

    fn change(&self, target: Target, change: impl FnOnce(&mut Partition)) {
        self.tier_clients().history.borrow_mut().partitions.get_mut(&target.name).map(change);
    }
}
