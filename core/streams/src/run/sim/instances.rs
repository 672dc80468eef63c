//! The instances of a stored query: static members with fixed transactional ids, which a supervisor
//! restarts and retires.

use super::cluster::{Faults, World};
use super::{
    Guarantee, Id, NONE, Process, Rows, SCENARIO, Scenario, SimApplication, each_seed, plan,
};
use std::collections::BTreeMap;
use std::rc::Rc;
use std::sync::Arc;

struct Query {
    program: Rc<SimApplication>,
    /// The latest process of each instance.
    instances: BTreeMap<u16, Id>,
    /// They were frozen, and have been replaced or retired.
    zombies: Vec<(Id, Process)>,
    restarts: usize,
}

impl Query {
    fn new(seed: u64) -> Query {
        let rows = [Rows::Move, Rows::Stay, Rows::Move, Rows::Merge][seed as usize % 4];
        let scenario = Scenario { rows, guarantee: Guarantee::ExactlyOnce, ..SCENARIO };
        let ((plan, table), world) = (plan(rows), Rc::new(World::new(seed, NONE)));
        let program =
            SimApplication::new(world, Arc::new(plan.check().unwrap()), table, scenario, None);
        program.config.borrow_mut().client.push(("transactional.id".into(), "query".into()));
        // Only `run` gives turns, because it has to see the failures.
        program.world.other.take();
        Query { program, instances: BTreeMap::new(), zombies: Vec::new(), restarts: 0 }
    }

    fn start(&mut self, instance: u16) {
        let id = self.program.started.get();
        self.program.world.identities.borrow_mut().insert(id, instance);
        self.instances.insert(instance, id);
        self.program.start();
    }

    fn take(&self, instance: u16) -> Process {
        self.program.processes.borrow_mut().remove(&self.instances[&instance]).flatten().unwrap()
    }

    fn freeze(&mut self, instance: u16) {
        // One that is frozen before it has a producer ends when it asks for its confirmation.
        let process = Some(self.take(instance)).filter(|process| process.running.is_some());
        self.zombies.extend(process.map(|process| (self.instances[&instance], process)));
    }

    fn retire(&mut self, instance: u16) {
        let world = &self.program.world;
        self.instances.remove(&instance);
        for (id, _) in world.identities.borrow().iter().filter(|(_, of)| **of == instance) {
            world.coordinator.borrow_mut().fence(*id);
            world.group.borrow_mut().remove(*id);
        }
    }

    fn rescale(&mut self, count: u16) {
        for instance in 0..3 {
            match (instance < count, self.instances.contains_key(&instance)) {
                (true, false) => self.start(instance),
                (false, true) => {
                    self.freeze(instance);
                    self.retire(instance);
                }
                _ => {}
            }
        }
    }

    fn run(&mut self, turns: u64) {
        let world = self.program.world.clone();
        for _ in 0..turns {
            if world.below(10) == 0 {
                self.program.produce(world.below(30));
            }
            let nth = world.below(self.instances.len() as u64) as usize;
            let (instance, id) = self.instances.iter().nth(nth).map(|(n, id)| (*n, *id)).unwrap();
            let mut process = self.take(instance);
            if process.turn().is_ok() {
                self.program.processes.borrow_mut().insert(id, Some(process));
            } else {
                self.restarts += 1;
                self.start(instance);
            }
            world.clock.advance(world.below(20) as i64);
        }
    }

    /// The zombies thaw with rows in flight. Each runs until it fails or its node revokes it, and
    /// may have joined the group again by then.
    fn thaw(&mut self) {
        self.program.world.faults.set(NONE);
        self.run(60);
        for (id, mut zombie) in std::mem::take(&mut self.zombies) {
            for _ in 0..40 {
                self.run(1);
                if zombie.turn().is_err() {
                    break;
                }
            }
            self.program.world.group.borrow_mut().remove(id);
        }
    }

    fn check(&mut self) {
        self.thaw();
        self.run(100);
        self.program.settle();
        self.program.check_output();
        assert_eq!(self.program.counts_in(self.program.table), *self.program.want.borrow());
    }
}

#[test]
fn a_rebalance_makes_no_sibling_fail() {
    each_seed(4, |seed| {
        let mut query = Query::new(seed);
        for count in [1, 3, 2] {
            query.rescale(count);
            query.run(80);
            // A successor inherits its predecessor's partitions, and asks for a rebalance.
            drop(query.take(0));
            query.start(0);
            query.check();
        }
        assert_eq!(query.restarts, 0);
    });
}

#[test]
fn output_is_exact_through_rescaling_kills_and_freezes() {
    each_seed(8, |seed| {
        let mut query = Query::new(seed);
        let world = query.program.world.clone();
        for count in [1, 3, 2] {
            query.rescale(count);
            world.faults.set(Faults { crashes: 20, ..NONE });
            for _ in 0..3 {
                query.run(10 + world.below(60));
                let instance = world.below(count.into()) as u16;
                query.freeze(instance);
                if instance > 0 && world.below(2) == 0 {
                    query.retire(instance);
                    query.run(world.below(40));
                }
                query.start(instance);
            }
            query.thaw();
        }
        query.check();
    });
}
