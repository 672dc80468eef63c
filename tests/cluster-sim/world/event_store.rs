//! Runs [`crate::event_store`] under the seed's faults.

use super::{Step, World};
use crate::admin::Admin;
use crate::event_store::{self, Erased, TOPIC};
use crate::machine::Machine;
use crate::months::Machines;
use crate::tier::bucket::Bucket;
use crate::transactions::{Options, Workload};
use std::rc::Rc;
use wellhead_broker::TierEnv;

/// Longer than most failovers.
const FAILOVER_MS: i64 = 2_000;
/// Covers a repair, the cleaner's interval, and the uploads with their backoff.
const ERASURE_MS: i64 = 45_000;

impl World {
    pub(super) fn prepare_store_bucket(&mut self) {
        let Some(options) = &self.plan.store_tier else { return };
        let bucket = Bucket::new(self.seed, self.plan.nodes, options.bucket_delay_ms.min(5));
        for machine in &mut self.machines {
            machine.tier =
                Some(TierEnv { bucket: bucket.connect(machine.slot), limits: options.limits });
        }
        self.store_bucket = Some(bucket);
    }

    pub(super) fn run_event_store(&mut self, admin: &mut Admin) -> Step {
        self.parts.clear();
        self.wait_for_voters()?;
        let reassignments = self.rng.below(3) == 0;
        let options = Options { reassignments, lost_indexes: true, ..Options::default() };
        let (erased, is_tiered) = (Rc::new(Erased::default()), self.store_bucket.is_some());
        let run = |client| event_store::run(client, erased.clone(), is_tiered);
        let workload = Workload::of(self.seed, self.plan.nodes, options, run);
        self.transactions = Some(workload);
        self.run_until("the accounts topic", |w| w.transactions.iter().all(Workload::is_ready))?;
        self.run_for(500)?;
        if let Some((bucket, options)) =
            self.store_bucket.as_mut().zip(self.plan.store_tier.as_ref())
        {
            bucket.faults = options.faults;
        }
        self.depose_leader()?;
        let until = self.now_ms + self.plan.faults_ms;
        while self.now_ms < until {
            self.step()?;
            if self.damage_disks() {
                self.go_wrong(admin)?;
            }
        }
        self.end_faults();
        self.store_bucket.iter_mut().for_each(Bucket::heal);
        self.plan.stalls = 0;
        self.transactions.iter().for_each(Workload::drain);
        self.run_until("E-LIVE a withdrawal by every writer", |w| {
            w.transactions.iter().all(|workload| workload.pending().is_none())
        })?;

        let deadline = self.now_ms + ERASURE_MS;
        while let Some(place) = self.find_erased(&erased) {
            if self.now_ms > deadline {
                return Err(format!("E-GONE {place}"));
            }
            self.run_for(500)?;
        }
        *self.marks.entry("erased events").or_default() += erased.count() as u64;
        Ok(())
    }

    /// A repair keeps the damaged files, and an object that arrives late awaits the next sweep.
    fn find_erased(&self, erased: &Erased) -> Option<String> {
        let is_quarantined = |path: &str| path.contains(".damaged-") || path.contains("-stray/");
        for Machine { slot, disk, .. } in &self.machines {
            for path in disk.files().iter().filter(|path| !is_quarantined(&path.to_string_lossy()))
            {
                if let Some(event) = erased.find(&disk.content(path).unwrap_or_default()) {
                    return Some(format!("machine {slot} has {event} in {}", path.display()));
                }
            }
        }
        let objects = self.store_bucket.iter().flat_map(|bucket| &bucket.objects);
        objects.filter(|(_, object)| !object.is_late).find_map(|(name, object)| {
            Some(format!("the object {name} has {}", erased.find(&object.content)?))
        })
    }

    /// Isolates a leader from the other nodes but not from its clients, until its successor has
    /// served for a while. In half of the seeds it is paused until then, and notices nothing.
    fn depose_leader(&mut self) -> Step {
        let leads = |machine: &Machine| {
            let partition = machine.node().and_then(|node| node.partition(TOPIC, 0).ok());
            partition.is_some_and(|p| p.check_leader().is_ok())
        };
        let Some(slot) = self.machines.iter().position(leads) else { return Ok(()) };
        self.isolate(Some(slot));
        if self.rng.below(2) == 0 {
            self.machines[slot].paused_until = self.now_ms + FAILOVER_MS;
        }
        self.run_for(FAILOVER_MS + 500)?;
        if self.machines.iter().filter(|machine| leads(machine)).count() > 1 {
            self.mark("deposed leaders that still serve keys");
        }
        self.isolate(None);
        Ok(())
    }

    pub(super) fn run_for(&mut self, ms: i64) -> Step {
        let until = self.now_ms + ms;
        self.run_until("time passes", |w| w.now_ms >= until)
    }
}
