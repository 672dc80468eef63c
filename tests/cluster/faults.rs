//! Three processes in separate network namespaces, under a produce and consume workload. One is
//! partitioned, paused or out of disk space. `make test-suite ONLY=faults` runs this as root. A
//! fault can leave client state that only the next one exposes, so `WELLHEAD_SEED=n` selects
//! another order.

use std::time::Instant;
use wellhead_base::env::Rng;
use wellhead_client::Admin;
use wellhead_cluster_tests::net::{self, CLIENTS, Isolated, Net, SMALL_DISK};
use wellhead_cluster_tests::nodes::{NODES, Nodes, RunningNode};
use wellhead_cluster_tests::workload::{self, Group, Writer};
use wellhead_cluster_tests::{STUCK, isolation, until};

/// Enough to reach every partition's leader several times.
const SOME: usize = 1_000;

#[derive(Debug, Clone, Copy)]
enum Fault {
    /// A leader is isolated in both directions.
    CutOff,
    /// A leader can send but receives nothing.
    Deaf,
    /// A deposed leader still reaches its clients and is unaware of the failover.
    WithoutController,
    /// So does the controller itself.
    ControllerAlone,
    ControllerStill,
    /// Group members can learn of the new coordinator only from the other nodes.
    CoordinatorStill,
    FullDisk,
}

const FAULTS: [Fault; 7] = [
    Fault::CutOff,
    Fault::Deaf,
    Fault::WithoutController,
    Fault::ControllerAlone,
    Fault::ControllerStill,
    Fault::CoordinatorStill,
    Fault::FullDisk,
];

struct Cluster {
    nodes: Nodes<Isolated>,
    admin: Admin,
    writer: Writer,
    group: Group,
}

impl Cluster {
    fn start() -> Cluster {
        let nodes: Nodes<Isolated> = Nodes::start();
        let (bootstrap, admin) = workload::together_on_t(&nodes);
        let (writer, group) =
            (Writer::start(&bootstrap, "t"), Group::start(&bootstrap, "t", "g", 2));
        writer.goes_on(SOME);
        Cluster { nodes, admin, writer, group }
    }

    /// The controller and the leader of the first partition.
    fn heads(&self) -> (usize, usize) {
        until("a controller and a leader", || {
            let response = self.admin.metadata(Some("t"), STUCK).ok()?;
            let leader = response.topics.first()?.partitions.first()?.leader;
            Some((usize::try_from(response.controller_id).ok()?, usize::try_from(leader).ok()?))
        })
    }

    /// Waits until others lead all that this node led.
    fn others_lead(&self, id: usize) {
        until(&format!("others lead what node {id} led"), || {
            let response = self.admin.metadata(Some("t"), STUCK).ok()?;
            let partitions = &response.topics.first()?.partitions;
            (partitions.len() == workload::PARTITIONS as usize
                && partitions.iter().all(|p| p.leader >= 0 && p.leader != id as i32))
            .then_some(())
        });
    }

    /// Injects and heals a fault. Leadership must fail over, clients must keep making progress, and
    /// the node must recover.
    fn outlives(&self, what: &str, id: usize, begin: impl FnOnce(), end: impl FnOnce()) {
        // The node must lead a partition. A returning node may have reported a stale, full ISR, so
        // one election may not be enough.
        until(&format!("node {id} leads"), || {
            self.admin.elect_leaders(false, None, STUCK).expect("preferred leaders");
            let response = self.admin.metadata(Some("t"), STUCK).ok()?;
            response.topics.first()?.partitions.iter().any(|p| p.leader == id as i32).then_some(())
        });
        let began = Instant::now();
        self.writer.gap();
        begin();
        self.others_lead(id);
        let led = began.elapsed();
        // Writes are acknowledged while the fault lasts, and after it.
        self.writer.goes_on(SOME);
        end();
        workload::in_sync(&self.admin, "t", NODES);
        self.writer.goes_on(SOME);
        let gap = self.writer.gap();
        eprintln!(
            "{what}: others led after {} ms, nothing was acknowledged for {} ms",
            led.as_millis(),
            gap.as_millis()
        );
    }

    fn suffers(&self, fault: Fault, rng: &mut Rng) {
        let net = Net::get();
        let (controller, leader) = self.heads();
        let others = |id: usize| (1..=NODES).filter(move |other| *other != id);
        let everybody = |id: usize| others(id).chain([CLIENTS]);

        let cut = |what: &str, id: usize, ways: Vec<(usize, usize)>| {
            let begin = || ways.iter().for_each(|(from, to)| net.cut(*from, *to));
            let end = || {
                if !ways.contains(&(CLIENTS, id)) {
                    isolation::await_self_fencing(&self.nodes.life(id - 1).address(), id as i32);
                }
                net.heal_all();
            };
            self.outlives(what, id, begin, end);
        };

        match fault {
            Fault::CutOff => {
                let ways = everybody(leader).flat_map(|other| [(leader, other), (other, leader)]);
                cut("a leader that is cut off", leader, ways.collect());
            }
            Fault::Deaf => {
                let ways = everybody(leader).map(|other| (other, leader));
                cut("a leader that hears nobody", leader, ways.collect());
            }
            Fault::WithoutController => {
                let id = others(controller).nth(rng.below(2) as usize).expect("another node");
                cut(
                    "a leader without its controller",
                    id,
                    vec![(id, controller), (controller, id)],
                );
            }
            Fault::ControllerAlone => {
                let ways = others(controller).flat_map(|id| [(id, controller), (controller, id)]);
                cut("a controller that only clients reach", controller, ways.collect());
            }

            Fault::ControllerStill => {
                let process = &self.nodes.life(controller - 1).0;
                let (stop, go_on) = (|| process.signal("STOP"), || process.signal("CONT"));
                self.outlives("a controller that stands still", controller, stop, go_on);
            }
            Fault::CoordinatorStill => self.outlives_its_coordinator(),
            Fault::FullDisk => {
                let filler = self.nodes.dir(SMALL_DISK - 1).join("filler");
                let empty = || std::fs::remove_file(&filler).expect("the filler");
                self.outlives("a full disk", SMALL_DISK, || workload::fill(&filler), empty);
            }
        }
    }

    fn outlives_its_coordinator(&self) {
        let response = self.admin.describe_groups(&["g"], STUCK).expect("the group");
        let coordinator = response[0].1.as_ref().expect("its description").coordinator.id;
        let coordinator = usize::try_from(coordinator).expect("a node");
        let process = &self.nodes.life(coordinator - 1).0;
        let go_on = || {
            let committed = || workload::committed(&self.nodes.bootstrap(), "t", "g");
            let behind = committed();
            until("the group commits to another coordinator", || {
                (committed() > behind).then_some(())
            });
            process.signal("CONT");
        };
        let what = "a group's coordinator that stands still";
        self.outlives(what, coordinator, || process.signal("STOP"), go_on);
    }

    /// All that was acknowledged is there, was read, and is committed.
    fn lost_nothing(self) {
        let Cluster { nodes, writer, group, .. } = self;
        let (bootstrap, acknowledged) = (nodes.bootstrap(), writer.finish());
        workload::check(&bootstrap, "t", &acknowledged);
        group.reads(&acknowledged);
        group.finish();
        assert_eq!(workload::committed(&bootstrap, "t", "g"), acknowledged.len() as i64);
    }
}

#[test]
fn a_cluster_outlives_cuts_stops_and_a_full_disk() {
    if !net::within_namespaces("a_cluster_outlives_cuts_stops_and_a_full_disk") {
        return;
    }
    let seed = wellhead_base::testing::seed(0);
    let (mut faults, mut rng) = (FAULTS, Rng::seeded(seed));
    if seed != 0 {
        (1..faults.len()).rev().for_each(|i| faults.swap(i, rng.below(i as u64 + 1) as usize));
    }
    eprintln!("WELLHEAD_SEED={seed}: {faults:?}");
    let cluster = Cluster::start();
    faults.into_iter().for_each(|fault| cluster.suffers(fault, &mut rng));
    cluster.lost_nothing();
}
