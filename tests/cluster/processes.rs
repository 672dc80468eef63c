//! Processes of the command that are killed: each of three in turn, and two of five at once.

use parking_lot::Mutex;
use std::sync::Arc;
use std::sync::atomic::{AtomicBool, Ordering};
use wellhead_cluster_tests::nodes::{NODES, Nodes, Process, RunningNode};
use wellhead_cluster_tests::workload::{self, Group, Writer};
use wellhead_cluster_tests::{schemas, until};

const SOME: usize = 3_000;

#[test]
fn each_node_is_killed_in_turn_and_nothing_acknowledged_is_lost() {
    let mut nodes: Nodes<Process> = Nodes::start();
    let (bootstrap, admin) = workload::together_on_t(&nodes);
    let writer = Writer::start(&bootstrap, "t");
    let group = Group::start(&bootstrap, "t", "g", 2);
    writer.goes_on(SOME);
    for i in 0..NODES {
        writer.gap();
        nodes.take(i).kill();
        writer.goes_on(SOME);
        eprintln!("node {i} killed: nothing was acknowledged for {} ms", writer.gap().as_millis());
        nodes.again(i);
        workload::in_sync(&admin, "t", NODES);
    }
    let acknowledged = writer.finish();
    workload::check(&bootstrap, "t", &acknowledged);
    group.reads(&acknowledged);
    group.finish();
    assert_eq!(workload::committed(&bootstrap, "t", "g"), acknowledged.len() as i64);
}

#[test]
fn two_of_five_are_killed_at_once_and_nothing_acknowledged_is_lost() {
    let mut nodes: Nodes<Process> = Nodes::start();
    let first = nodes.life(0).address();
    let admin = workload::admin(&first);
    (NODES..5).for_each(|_| nodes.add());
    workload::brokers(&admin, 5);
    workload::voters(&first, 5);
    let (bootstrap, admin) = (nodes.bootstrap(), workload::admin(&nodes.bootstrap()));
    workload::create_on(&admin, "t", 5);
    workload::in_sync(&admin, "t", 5);
    let writer = Writer::start(&bootstrap, "t");
    let group = Group::start(&bootstrap, "t", "g", 2);
    writer.goes_on(SOME);
    // The first one led the metadata when the others came.
    for pair in [[0, 1], [2, 3]] {
        writer.gap();
        let both = pair.map(|i| nodes.take(i));
        both.into_iter().for_each(Process::kill);
        writer.goes_on(SOME);
        eprintln!(
            "nodes {pair:?} killed: nothing was acknowledged for {} ms",
            writer.gap().as_millis()
        );
        pair.iter().for_each(|i| nodes.again(*i));
        workload::in_sync(&admin, "t", 5);
    }
    let acknowledged = writer.finish();
    workload::check(&bootstrap, "t", &acknowledged);
    group.reads(&acknowledged);
    group.finish();
    assert_eq!(workload::committed(&bootstrap, "t", "g"), acknowledged.len() as i64);
}

#[test]
fn an_id_stays_with_its_schema_while_the_registrys_leaders_die_and_hang() {
    let mut nodes: Nodes<Process> = Nodes::start();
    let (_, admin) = workload::together(&nodes);
    let urls = |nodes: &Nodes<Process>| [0, 1, 2].map(|i| nodes.life(i).registry.clone());
    let (at, registered_ids) =
        (Arc::new(Mutex::new(urls(&nodes))), Arc::new(Mutex::new(Vec::new())));
    let enough = Arc::new(AtomicBool::new(false));

    // One client at each node, whatever becomes of it.
    let clients = [0, 1, 2].map(|i| {
        let (at, registered_ids, enough) = (at.clone(), registered_ids.clone(), enough.clone());
        std::thread::spawn(move || {
            for n in (0..).take_while(|_| !enough.load(Ordering::Relaxed)) {
                let (url, name) = (at.lock()[i].clone(), format!("s{i}_{n}"));
                if let Ok(id) = schemas::register(&url, &name) {
                    registered_ids.lock().push((name, id));
                }
                // Every schema is asked for in the end: thousands would take long.
                std::thread::sleep(std::time::Duration::from_millis(10));
            }
        })
    });

    let goes_on = || {
        let more = registered_ids.lock().len() + 10;
        until("more schemas are registered", || {
            (registered_ids.lock().len() >= more).then_some(())
        });
    };

    for hangs in [false, true, false] {
        goes_on();
        let leader = schemas::in_sync(&admin, NODES).leader as usize - 1;
        if hangs {
            nodes.life(leader).signal("STOP");
            goes_on();
            nodes.life(leader).signal("CONT");
        } else {
            nodes.take(leader).kill();
            goes_on();
            nodes.again(leader);
            *at.lock() = urls(&nodes);
        }
    }

    goes_on();
    enough.store(true, Ordering::Relaxed);
    clients.into_iter().for_each(|c| c.join().expect("no panic"));
    let urls = urls(&nodes);
    for (n, (name, id)) in registered_ids.lock().iter().enumerate() {
        schemas::knows(&urls[n % NODES], name, *id);
    }
}
