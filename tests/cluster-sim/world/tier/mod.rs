//! The course of a seed with tiered topics: rounds of random faults and one of the [`incidents`],
//! and then the checks of the idle cluster.

mod incidents;
mod restore;

use super::{Step, World};
use crate::admin::Admin;
use crate::machine::Machine;
use crate::tier::archives::DELETED_RETENTION_MS;
use crate::tier::options::{EXPIRING, HOUR_MS, Options, PLAIN};
use crate::tier::readers::Position;
use crate::tier::{Clients, Target, Tier};
use crate::transactions::Workload;
use futures::future::try_join_all;
use std::cell::Cell;
use std::rc::Rc;

const MONTHS_ROUNDS: usize = 3;
/// Covers the longest back-off of a term, and the deadline of a listing.
const SETTLE_MS: i64 = 45_000;
const CHECK_INTERVAL_MS: i64 = 50;
/// Longer than the periods of retention and uploads.
const IDLE_MS: i64 = 1_600;

impl World {
    /// Called before the first node starts.
    pub(super) fn prepare_tier(&mut self, options: Options) {
        let (seed, tier) = (self.seed, &mut self.tier);
        self.parts.clear();
        self.transactions = Some(Workload::of(seed, self.plan.nodes, <_>::default(), |client| {
            *tier = Some(Tier::new(seed, options, client));
            async { Ok(()) }
        }));
        for machine in &mut self.machines {
            machine.tier = self.tier.as_ref().map(|tier| tier.env(machine.slot));
        }
    }

    pub(super) fn step_tier(&mut self) -> Step {
        let Some(tier) = &mut self.tier else { return Ok(()) };
        let damaged = (0..self.machines.len()).find(|slot| self.disk_faults.has_hit(*slot));
        tier.clients.damaged_slot.set(damaged);
        let nodes: Vec<_> =
            self.machines.iter().map(|m| m.node().filter(|_| !m.disk.is_off())).collect();
        tier.step((self.now_ms, self.machines[0].wall_ms()), &nodes, &mut self.trace)
    }

    pub(super) fn run_tier(&mut self, admin: &mut Admin) -> Step {
        let clients = self.tier_clients();
        let options = &clients.options;
        self.wait_for_voters()?;
        for (name, policy) in options.topics {
            self.call("a topic", async move |c| c.create_topic(name, policy, 3, &[]).await)?;
        }
        for round in 0..if options.lasts_months { MONTHS_ROUNDS } else { 1 } {
            self.run_faults(admin)?;
            self.settle_tier()?;
            self.run_incident(round)?;
            self.settle_tier()?;
            self.pass_time();
        }
        self.settle_tier()?;
        self.eventually(|w| match w.now_ms - w.tier().bucket.called_ms {
            ..IDLE_MS => Err("R-IDLE the bucket is in use".into()),
            _ => Ok(()),
        })?;
        self.read_everything()?;
        self.write_everywhere()?;
        self.settle_tier()?;
        self.eventually(|w| w.tier().check_manifests())?;
        if options.lasts_months { self.purge() } else { Ok(()) }
    }

    fn run_faults(&mut self, admin: &mut Admin) -> Step {
        let clients = self.tier_clients();
        self.set_clients_busy(true);
        clients.is_disturbing.set(true);
        // Otherwise most seeds would end their faults before the first upload.
        if self.rng.below(5) > 0 {
            self.wait_for_upload(self.target(PLAIN)?)?;
        }
        self.tier().bucket.faults = clients.options.faults;
        let until = self.now_ms + self.plan.faults_ms;
        let idle_from = until - self.rng.below(self.plan.faults_ms as u64 / 2) as i64;
        let idle_topic = [PLAIN, EXPIRING][self.rng.below(2) as usize];
        let mut restore_at = Some(until - self.rng.below(self.plan.faults_ms as u64) as i64);
        while self.now_ms < until {
            self.step()?;
            if restore_at.take_if(|at| *at <= self.now_ms).is_some() {
                self.rehearse_restore()?;
            }
            clients.idle_topic.set((self.now_ms > idle_from).then_some(idle_topic));
            if self.damage_disks() {
                self.go_wrong(admin)?;
            }
        }
        clients.is_disturbing.set(false);
        Ok(())
    }

    /// Ends the faults and the clients' work, and waits until everything is uploaded and deleted.
    fn settle_tier(&mut self) -> Step {
        self.trace.line(|| format!("{} quiet", self.now_ms));
        self.end_faults();
        self.disk_faults.cancel();
        self.machines.iter().for_each(|m| m.disk.power_off_at(u64::MAX));
        self.tier().bucket.heal();
        self.set_clients_busy(false);
        self.eventually(|w| {
            let running = w.machines.iter().filter(|m| m.runs(w.now_ms));
            let nodes: Vec<_> = running.filter_map(Machine::node).collect();
            if nodes.len() < w.machines.len()
                || nodes.iter().any(|n| n.metadata.applied() != nodes[0].metadata.applied())
                || nodes[0].metadata.image().nodes().any(|broker| !broker.active())
            {
                return Err(format!("R-LIVE {}", w.standing()));
            }
            w.tier.iter().try_for_each(|tier| tier.check_settled(&nodes))
        })?;
        self.wait_for_voters()?;
        let clients = self.tier_clients();
        clients.history.borrow().partitions.values().try_for_each(|p| p.check_acknowledged())
    }

    fn read_everything(&mut self) -> Step {
        self.call("R-READ a read of each whole partition", async |c| {
            let targets = c.targets(|partition| !partition.policy.is_compacted);
            let reads = targets.iter().flat_map(|t| [false, true].map(|rc| c.read_all(*t, rc)));
            try_join_all(reads).await.map(drop)
        })
    }

    /// Writes a batch to each partition, and fetches it.
    fn write_everywhere(&mut self) -> Step {
        self.call("R-LOCAL a write to each partition, and its fetch", async |c| {
            let probe = async |target: Target| loop {
                c.client.sleep_up_to(20).await;
                let Ok(offset) = c.produce(target, None).await? else { continue };
                if c.partition(target).is_some_and(|partition| partition.policy.is_compacted) {
                    return Step::Ok(());
                }
                let mut position = Position { offset, last_epoch: -1, is_committed: false };
                c.fetch(target, c.client.leader(target.name), &mut position, 1).await?;
                if position.offset > offset {
                    return Ok(());
                }
            };
            try_join_all(c.targets(|_| true).into_iter().map(probe)).await.map(drop)
        })
    }

    /// Deletes a topic. The archives of all deleted topics must go a week later.
    fn purge(&mut self) -> Step {
        self.delete_tiered_topic(self.target(PLAIN)?)?;
        self.eventually(|w| {
            let mut nodes = w.machines.iter().filter_map(Machine::node);
            if nodes.all(|n| n.metadata.image().release_archives(0).is_empty()) {
                Ok(())
            } else {
                Err("R-PURGE a deleted topic keeps its archive".into())
            }
        })?;
        self.leap(DELETED_RETENTION_MS + HOUR_MS);
        self.eventually(|w| {
            let Tier { bucket, archives, clients } = w.tier();
            let remnant = archives.remnant(&clients.history.borrow(), &bucket.objects);
            remnant.map_or(Ok(()), |name| Err(format!("R-PURGE {name} remains")))
        })?;
        self.mark("purged archives");
        Ok(())
    }

    /// Hours or weeks pass, in a seed that lasts for months.
    fn pass_time(&mut self) {
        if self.tier().clients.options.lasts_months {
            let hours = [5, 25, 100, 167, 169, 750][self.rng.below(6) as usize];
            self.leap(hours * HOUR_MS);
        }
    }

    fn leap(&mut self, ms: i64) {
        self.trace.line(|| format!("{} all clocks leap by {ms}", self.now_ms));
        self.machines.iter().for_each(|machine| machine.leap(ms));
    }

    fn set_clients_busy(&self, is_busy: bool) {
        let clients = self.tier_clients();
        clients.is_writing.set(is_busy);
        clients.is_reading.set(is_busy);
        clients.idle_topic.set(None);
    }

    /// Waits until the archive has a record that is not written yet.
    fn wait_for_upload(&mut self, target: Target) -> Step {
        let end = self.tier_clients().history.borrow().partitions[&target.name].end();
        self.eventually(|w| {
            let Tier { archives, clients, .. } = w.tier();
            let archive = archives.of(&clients.history.borrow().partitions[&target.name]);
            if archive.is_some_and(|archive| archive.manifest.end > end) {
                Ok(())
            } else {
                Err(format!("R-LIVE offset {end} of {} is not uploaded", target.name))
            }
        })
    }

    fn delete_tiered_topic(&mut self, target: Target) -> Step {
        self.call("a topic's deletion", async move |c| c.delete_topic(target).await)
    }

    /// Runs the machines until `check` succeeds, or else returns its last error.
    fn eventually(&mut self, mut check: impl FnMut(&mut Self) -> Step) -> Step {
        let deadline = self.now_ms + SETTLE_MS;
        loop {
            match check(self) {
                Err(_) if self.now_ms < deadline => self.run_for(CHECK_INTERVAL_MS)?,
                result => return result,
            }
        }
    }

    /// Runs a client task to its end.
    fn call<T: 'static>(
        &mut self,
        what: &'static str,
        task: impl AsyncFnOnce(&Clients) -> Step<T> + 'static,
    ) -> Step<T> {
        let (clients, result) = (self.tier_clients(), Rc::new(Cell::new(None)));
        let (client, output) = (clients.client.clone(), result.clone());
        client
            .spawn(what, async move { task(&clients).await.map(|value| output.set(Some(value))) });
        self.run_until(what, |_| Rc::strong_count(&result) == 1)?;
        Ok(result.take().expect("the task has succeeded"))
    }

    /// The first partition of a topic.
    fn target(&self, topic: &str) -> Step<Target> {
        let targets = self.tier_clients().targets(|partition| partition.name.0 == topic);
        targets.first().copied().ok_or(format!("there is no topic {topic}"))
    }

    fn tier(&mut self) -> &mut Tier {
        self.tier.as_mut().expect("the seed has tiered topics")
    }

    fn tier_clients(&self) -> Rc<Clients> {
        self.tier.as_ref().expect("the seed has tiered topics").clients.clone()
    }
}
